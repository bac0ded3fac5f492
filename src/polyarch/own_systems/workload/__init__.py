"""The users of an own system: the ``job``, and the ``sources`` of its requests (templates, OpenAPI
documents, HAR files, logs, and routes found in the code)."""
