"""Reports shared state and code that was never reached.  Nothing here chooses a schedule."""
