"""Tries the remedies that only change configuration."""
