"""Starts and ends the processes of a live run, so that none outlives it."""
