"""Sealed messages between two nodes that have only an authority in common.

Guarantees.  A *member* is a node whose public key and address an *authority* has certified.  Only the two
members of a session can read its messages, change them, or send any, and no message is accepted twice.
Messages stay secret even if long-term keys are stolen later (each session has its own keys, which are then
forgotten).  Addresses, and the number and sizes of messages, are not hidden.  An attacker on the network can
still drop or delay messages.

The parts are libsodium's (PyNaCl): X25519, ChaCha20-Poly1305 (RFC 8439), Ed25519; and BLAKE2b (RFC 7693).

* **Handshake.**  Each side sends its certificate and a fresh public key.  Three Diffie-Hellman secrets (fresh
  with fresh, and each side's long-term key with the other's fresh one) are hashed together with all that
  was sent: only nodes with the long-term keys get the session's keys, and two nodes that saw different
  messages get different ones.  (Kudla and Paterson, "Modular security proofs for key agreement protocols",
  ASIACRYPT 2005; the triple Diffie-Hellman of Signal's X3DH.)
* **Messages.**  A session is for calls in one direction and their answers, with one key for each.  A call's
  number is its nonce, and its answer's: it is never used twice under a key, and needs no randomness.
* **Replay.**  The receiver remembers the numbers that it has seen (a sliding window, RFC 4303, section
3.4.3).  The session's keys depend on fresh keys of both sides, so recorded messages are useless after a
restart.

The only random values are keys, from ``Node.secret``: in a simulation they depend on the seed, so that runs
are reproducible to the byte; live they come from the operating system.  Nonces are not random, and no secret
comes from ``Node.random``, whose seed is in the record of a run.
"""

from __future__ import annotations

from hashlib import blake2b

from nacl.bindings import (
    crypto_aead_chacha20poly1305_ietf_decrypt,
    crypto_aead_chacha20poly1305_ietf_encrypt,
    crypto_scalarmult,
    crypto_scalarmult_base,
)
from nacl.exceptions import CryptoError
from nacl.signing import SigningKey, VerifyKey

from polyarch.core import Record, Refused
from polyarch.core.messages import encode

CALL, TELL, ANSWER = b"call", b"tell", b"answer"
"""The kind of a sealed message, which its tag covers."""

_PROTOCOL = "polyarch sealed messages 1"
_WIDTH = 1024  # width of the window


class Forged(Refused, code="forged-message"):
    """The message does not come from its claimed sender, or was changed in transit."""


class Replayed(Refused, code="replayed"):
    """The message was received before, or is too old to check."""


class Certificate(Record, array_like=True):
    """An authority's statement that a public key belongs to the node at an address."""

    address: str
    public: bytes
    signature: bytes

    def check(self, authority: bytes) -> None:
        """``Forged`` unless the authority with this public key has signed it."""
        try:
            VerifyKey(authority).verify(_claim(self.address, self.public), self.signature)
        except CryptoError, ValueError, TypeError:
            raise Forged(f"the authority has not signed the certificate of {self.address}") from None


def _claim(address: str, public: bytes) -> bytes:
    return encode((_PROTOCOL, "certificate", address, public))


class Authority:
    """Certifies members; its secret key is not on any of them."""

    def __init__(self, secret: bytes) -> None:
        """``secret``: 32 bytes from ``Node.secret``."""
        self._key = SigningKey(secret)
        self.public = bytes(self._key.verify_key)

    def certify(self, address: str, public: bytes) -> Certificate:
        """Make the node at an address a member."""
        return Certificate(address, public, self._key.sign(_claim(address, public)).signature)


def public_key(secret: bytes) -> bytes:
    """The public key of a secret one (32 bytes from ``Node.secret``)."""
    return crypto_scalarmult_base(secret)


# -- agreeing on keys ---------------------------------------------------------------------------------------


class Hello(Record, array_like=True):
    """The message that each side of a handshake sends."""

    certificate: Certificate
    fresh: bytes
    """A public key for this session only."""


class Envelope(Record, array_like=True):
    """A sealed message."""

    session: bytes
    number: int
    box: bytes


def agree_calling(secret: bytes, fresh: bytes, mine: Hello, other: Hello) -> Keys:
    """The session's keys for the side that calls, from its own secret keys and both hellos."""
    return _keys(
        (
            _shared(fresh, other.fresh),
            _shared(secret, other.fresh),
            _shared(fresh, other.certificate.public),
        ),
        mine,
        other,
    )


def agree_called(secret: bytes, fresh: bytes, mine: Hello, other: Hello) -> Keys:
    """The same keys for the side that is called."""
    return _keys(
        (
            _shared(fresh, other.fresh),
            _shared(fresh, other.certificate.public),
            _shared(secret, other.fresh),
        ),
        other,
        mine,
    )


def _shared(secret: bytes, public: bytes) -> bytes:
    try:
        return crypto_scalarmult(secret, public)
    except CryptoError, ValueError, TypeError, RuntimeError:
        raise Forged("invalid public key") from None


def _keys(secrets: tuple[bytes, bytes, bytes], calling: Hello, called: Hello) -> Keys:
    transcript = blake2b(encode((_PROTOCOL, calling, called))).digest()
    material = blake2b(b"".join(secrets), key=transcript).digest()
    return Keys(transcript[:8], material[:32], material[32:])


class Keys:
    """The keys of a session: for calls in one direction, and for their answers."""

    def __init__(self, session: bytes, calls: bytes, answers: bytes) -> None:
        self.session = session
        self._calls = calls
        self._answers = answers

    def seal(self, kind: bytes, number: int, text: bytes) -> Envelope:
        """Seal a text.  A number must not be used twice for calls, nor for answers."""
        key = self._answers if kind == ANSWER else self._calls
        nonce = number.to_bytes(12, "big")
        box = crypto_aead_chacha20poly1305_ietf_encrypt(text, self.session + kind, nonce, key)
        return Envelope(self.session, number, box)

    def open(self, kind: bytes, envelope: Envelope) -> bytes:
        """The text of an envelope; ``Forged`` if the other side did not seal it with this number."""
        key = self._answers if kind == ANSWER else self._calls
        try:
            nonce = envelope.number.to_bytes(12, "big")
            return crypto_aead_chacha20poly1305_ietf_decrypt(envelope.box, self.session + kind, nonce, key)
        except CryptoError, OverflowError, ValueError, TypeError:
            raise Forged("the seal is broken") from None


class Window:
    """The numbers of recently received messages."""

    def __init__(self) -> None:
        self._highest = 0
        self._seen = 0  # bit i: the number highest - i

    def accept(self, number: int) -> None:
        """Add a number; ``Replayed`` if it was there already.  Only for opened messages, because forged ones
        must not move the window."""
        ahead = number - self._highest
        if ahead > 0:
            self._seen = (self._seen << min(ahead, _WIDTH) | 1) & ((1 << _WIDTH) - 1)
            self._highest = number
        elif -ahead >= _WIDTH or self._seen >> -ahead & 1:
            raise Replayed(f"number {number}")
        else:
            self._seen |= 1 << -ahead
