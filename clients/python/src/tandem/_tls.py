"""TLS on top of any Stream. So it is the same for both clients, and also works inside the TLS of a proxy."""

from __future__ import annotations

import contextlib
import os
import ssl
import time
from collections.abc import Iterator
from typing import Any

from ._address import Verify
from ._http import ProtocolError
from ._io import BLOCK, Extend, Stream
from ._pin import certificates_in, pin_of, protocols
from ._saved import Saved

_PARTIAL_CHAIN = 0x80000  # ssl.VERIFY_X509_PARTIAL_CHAIN, which Python 3.9 lacks.
_MAX_NAMED = 8  # How many of its authorities a client names to a server.
_MAX_HANDSHAKE = 1 << 18  # Bytes from a server that are searched for its certificates.
_RECORD = 1 << 14  # The most that one read decrypts.


class Context:
    def __init__(self, verify: Verify | Saved) -> None:
        if isinstance(verify, ssl.SSLContext):
            self._context = verify
        elif isinstance(verify, Saved):
            try:
                self._context = _trusting(verify.ca, verify.any_name)
            except (ssl.SSLError, TypeError, ValueError):
                raise verify.invalid_authority() from None
        elif not isinstance(verify, bool):
            with _naming(os.fspath(verify)):
                self._context = ssl.create_default_context(cafile=os.fspath(verify))
            _name_authorities(self._context)
        elif not verify:
            self._context = _unverified()
        else:
            self._context = ssl.create_default_context()  # It has the system's authorities, or those of the variables.
            if file := os.environ.get("SSL_CERT_FILE"):
                with _naming(f"$SSL_CERT_FILE, {file}"):
                    self._context.load_verify_locations(file)  # A wrong file is an error only here.
            elif not os.environ.get("SSL_CERT_DIR"):
                import certifi  # On macOS, Python may find no others.

                self._context.load_verify_locations(certifi.where())

    async def wrap(self, below: Stream, host: str, deadline: float) -> Stream:
        stream = _Encrypted(below, self._context, host)
        await stream.shake_hands(deadline)
        return stream


async def find_authority(below: Stream, host: str, pin: str, deadline: float) -> Context | None:
    """Returns a context that trusts only the authority with that pin, if the server shows it. It sends no request.

    Before Python 3.13, ssl does not tell the chain of a server. So this takes TLS 1.2, which sends that in plain text.
    """
    context = _unverified()
    context.minimum_version = context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.set_alpn_protocols(protocols([pin]))
    try:
        chain = certificates_in(await _Encrypted(below, context, host).shake_hands(deadline))
        authority = next((certificate for certificate in chain if pin_of(certificate) == pin), None)
        return Context(_trusting(authority, any_name=True)) if authority else None
    except (ssl.SSLError, ProtocolError, ConnectionError):  # A proxy may have only TLS 1.3.
        return None


def _trusting(authority: str | bytes, any_name: bool) -> ssl.SSLContext:
    context = ssl.create_default_context(cadata=authority)  # It has no other authority.
    # As for `tandem login`, and on every Python, the authority may be no root, or lack extensions.
    context.verify_flags = (context.verify_flags | _PARTIAL_CHAIN) & ~ssl.VERIFY_X509_STRICT
    # Without an authority in cadata, the context would have those of the system.
    context.check_hostname = not (any_name and authority)
    _name_authorities(context)
    return context


def _name_authorities(context: ssl.SSLContext) -> None:
    """Has context tell servers which authorities it trusts, so that they show the matching certificate."""
    context.set_alpn_protocols(protocols(map(pin_of, context.get_ca_certs(binary_form=True)[:_MAX_NAMED])))


def _unverified() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


@contextlib.contextmanager
def _naming(file: str) -> Iterator[None]:
    """Adds the name of a file of authorities to the errors of ssl, which leave it out."""
    try:
        yield
    except OSError as error:
        raise type(error)(error.errno, f"cannot load the authorities in {file}: {error.strerror}") from None


class _Encrypted:
    def __init__(self, below: Stream, context: ssl.SSLContext, host: str) -> None:
        self._below = below
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=host.rstrip("."))
        self._has_ended = False
        self._has_more = False  # Whether receive_into may have left bytes that have come.

    async def shake_hands(self, deadline: float) -> bytes:
        """Returns what the server has sent."""
        received = b""
        while True:
            with contextlib.suppress(ssl.SSLWantReadError):
                self._tls.do_handshake()  # Its last message goes out with the first request.
                return received
            await self._flush(deadline - time.monotonic(), None)
            if not (data := await self._below.receive(deadline - time.monotonic())):
                raise ProtocolError("it was closed during the TLS handshake")
            self._incoming.write(data)
            received += data[: _MAX_HANDSHAKE - len(received)]

    async def _flush(self, timeout: float, extend: Extend | None) -> None:
        if self._outgoing.pending:
            await self._below.send(self._outgoing.read(), timeout, extend)

    async def send(self, data: bytes, timeout: float, extend: Extend | None = None) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[self._tls.write(rest[:BLOCK]) :]
            await self._flush(timeout, extend)

    async def receive(self, timeout: float, extend: Extend | None = None) -> bytes:
        while self._has_more or await self._fill(timeout, extend):
            self._has_more = False
            if plain := self._decrypt():
                return plain
        return b""

    async def receive_into(self, room: memoryview, timeout: float, extend: Extend | None = None) -> int:
        while self._has_more or await self._fill(timeout, extend):
            count = self._decrypt_into(room)
            self._has_more = count == len(room)
            if count:
                return count
        return 0

    async def _fill(self, timeout: float, extend: Extend | None) -> bool:
        """Waits for more to decrypt, and reports whether it has come."""
        if self._has_ended:
            return False
        await self._flush(timeout, extend)  # The server may have asked for new keys.
        # Many servers end without a word. HTTP and the frames show whether anything is missing.
        return bool(self._incoming.write(await self._below.receive(timeout, extend)))

    def _decrypt_into(self, room: memoryview) -> int:
        count = 0
        read: Any = self._tls.read  # With a buffer, it returns a number.
        try:
            while count < len(room) and not self._has_ended:
                count += (more := read(_RECORD, room[count : count + _RECORD]))
                self._has_ended = not more
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLZeroReturnError:
            self._has_ended = True
        return count

    def _decrypt(self) -> bytes:
        parts = []
        try:
            while not self._has_ended:
                parts.append(part := self._tls.read(_RECORD))
                self._has_ended = not part
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLZeroReturnError:
            self._has_ended = True
        return b"".join(parts)

    def is_quiet(self) -> bool:
        has_more = self._has_more and (self._incoming.pending or self._tls.pending())
        return not self._has_ended and not has_more and self._below.is_quiet()

    def close(self) -> None:
        self._below.close()
