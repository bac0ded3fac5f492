"""Servers inside a run that answer in place of the outside hosts which its services ask for."""
