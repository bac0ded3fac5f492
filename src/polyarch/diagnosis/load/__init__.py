"""The users of a diagnosis, and the proof of what their requests reach and cost."""
