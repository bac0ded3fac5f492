"""The local runtime on several machines, which Ray provides."""
