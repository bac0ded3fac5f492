"""The certificate authority of one run.  Its key never leaves this process."""

from __future__ import annotations

import ssl

import trustme


class Authority:
    """Issues a certificate for each stand-in."""

    def __init__(self) -> None:
        self._issuer = trustme.CA(organization_name="Polyarch stand-ins", path_length=0)
        self.certificate = self._issuer.cert_pem.bytes()
        self._contexts: dict[str, ssl.SSLContext] = {}

    def context(self, host: str) -> ssl.SSLContext:
        """That of a server with this name."""
        if host not in self._contexts:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.set_alpn_protocols(["http/1.1"])
            self._issuer.issue_cert(host).configure_cert(context)
            self._contexts[host] = context
        return self._contexts[host]
