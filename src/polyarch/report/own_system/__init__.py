"""Reports on a user's own system."""
