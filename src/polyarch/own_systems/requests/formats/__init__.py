"""Reads requests from files and commands: OpenAPI, Postman, HAR, access logs and curl."""
