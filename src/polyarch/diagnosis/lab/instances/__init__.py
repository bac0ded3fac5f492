"""Runs several instances or versions of the programs, and sends a journey to them."""
