"""Guesses requests from a system's source code, its configuration and its pages."""
