"""Reports on the choice of an architecture or a placement."""
