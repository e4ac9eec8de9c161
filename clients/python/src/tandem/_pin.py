"""The end of a token from `tandem server` is a pin: a hash of the public key of the cluster's authority."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Iterator

_PINNED = re.compile(r"[\w.-]+~tdm_[A-Z2-7]{26,}\.([A-Z2-7]{26})", re.ASCII)
_HANDSHAKE, _CERTIFICATE = 22, 11  # In TLS, the type of a record, and that of a message.
_VERSION = b"\xa0"  # The tag of the field that certificates of version 1 lack.


def pin_in(token: str) -> str:
    """Returns the pin of a token, or "" if it has none."""
    return found[1] if (found := _PINNED.fullmatch(token)) else ""


def pin_of(certificate: bytes) -> str:
    """Returns the pin of an authority whose certificate is in DER, or "" if that is none."""
    import hashlib  # Clients without TLS do not load it.

    try:
        fields = _elements(_elements(certificate)[0])
        key = fields[6 if fields[0].startswith(_VERSION) else 5]
    except IndexError:
        return ""
    return base64.b32encode(hashlib.sha256(key).digest()[:16]).decode().rstrip("=")


def protocols(pins: Iterable[str]) -> list[str]:
    """Returns the protocols (ALPN) that ask a server for the certificate of its cluster, and not for its operator's."""
    return ["http/1.1", *(f"tandem-ca/{pin}" for pin in pins)]


def certificates_in(handshake: bytes) -> list[bytes]:
    """Returns the certificates among all that a server has sent in a handshake of TLS 1.2."""
    messages = b"".join(body for head, body in _counted(handshake, 3, 2) if head[0] == _HANDSHAKE)
    chain = next((body for head, body in _counted(messages, 1, 3) if head[0] == _CERTIFICATE), b"")
    return [body for _, body in _counted(chain[3:], 0, 3)]


def _counted(data: bytes, head: int, digits: int) -> Iterator[tuple[bytes, bytes]]:
    """Yields the head and the body of each item: `head` bytes, the body's size in `digits` bytes, and the body."""
    at = 0
    while (start := at + head + digits) <= len(data):
        end = start + int.from_bytes(data[at + head : start], "big")
        yield data[at : at + head], data[start:end]
        at = end


def _elements(sequence: bytes) -> list[bytes]:
    """Returns the elements of a sequence in DER. It may raise IndexError."""
    (at, end), found = _content(sequence, 0), []
    while at < end:
        start, at = at, _content(sequence, at)[1]
        found.append(sequence[start:at])
    return found


def _content(data: bytes, at: int) -> tuple[int, int]:
    """Returns where the content of the element at that position begins and ends."""
    size, start = data[at + 1], at + 2
    # OpenSSL takes these forms of BER, and could find another key than we do.
    if size == 0x80 or data[at] & 0x1F == 0x1F:
        raise IndexError("not DER")
    if size < 0x80:
        return start, start + size
    start += size - 0x80
    return start, start + int.from_bytes(data[at + 2 : start], "big")
