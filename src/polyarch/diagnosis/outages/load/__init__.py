"""The users of a diagnosis, and the search for requests that work."""
