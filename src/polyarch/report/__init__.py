"""Renders records as sentences, tables, charts and pages."""
