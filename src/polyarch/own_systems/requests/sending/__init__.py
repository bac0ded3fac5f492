"""Sends requests as a browser does: connections, cookies, redirects and logins."""
