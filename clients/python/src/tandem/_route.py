"""Connects to a gateway, with TLS and through a proxy if need be."""

from __future__ import annotations

import contextlib
import functools
import ipaddress
import socket
import time
from typing import TYPE_CHECKING

from ._address import Address, Verify, find_proxy
from ._http import ProtocolError, Response, header_lines
from ._io import IO, Stream

if TYPE_CHECKING:
    from ._saved import Saved
    from ._tls import Context

VERSION = "0.8.0"  # Gateways refuse a package that is too old for them.
CONNECT_TIMEOUT = 10.0  # For each address, and for each handshake.
STALE_AGE = 4.5  # A gateway closes a new connection that gets no request for 5 seconds.
CLOSE_WAIT = 1.0  # How long such a connection must stay open before it is used, so that no request meets that close.
MAX_STALLS = 3  # How often a connection is made again at once, if a stall of this process may have broken it.


class Route:
    """Makes connections to a gateway, and the heads of the requests that they carry."""

    def __init__(self, address: Address, verify: Verify | Saved) -> None:
        self._address, self.url = address, address.url
        self.proxy = proxy = find_proxy(address)
        self._tls = self._proxy_tls = None
        if address.scheme == "https" or (proxy and proxy.scheme == "https"):
            from ._tls import Context  # Loading ssl and the authorities takes longer than many calls.

            self._tls = Context(verify) if address.scheme == "https" else None
            self._proxy_tls = Context(True) if proxy and proxy.scheme == "https" else None
        self.takes_pins = verify is True and address.scheme == "https"  # A given or saved authority overrides them.
        self._known: tuple[str, Context | None] = "", None  # A pin, and its authority if the server has that.
        # With X-Tandem-Part, the bare address of a server leads to its gateway.
        prefix = address.path
        common = {"Host": address.authority, "User-Agent": "tandem-python", "X-Tandem-Part": "gateway"}
        common["X-Tandem-Client"] = VERSION
        if proxy and proxy.scheme.startswith("http") and not self._tls:  # The proxy reads each request.
            prefix, common = address.url, {**proxy.credentials("Proxy-Authorization"), **common}
        # Most requests of a program have the same headers. The path of a start has the id of its run.
        self._prefix = prefix
        self._lines = functools.lru_cache(maxsize=256)(functools.partial(_lines, tuple(common.items())))

    def head(self, method: str, path: str, *headers: Headers) -> bytes:
        """Returns a request up to its Content-Length."""
        return f"{method} {self._prefix}{path} HTTP/1.1\r\n".encode() + self._lines(*headers)

    async def connect(self, io: IO, deadline: float, peer: str = "", pin: str = "") -> tuple[Stream, str, str]:
        """Returns a connection that is ready for a request, and the IP address of its peer. It raises OSError.

        If peer is such an address, the connection goes there. pin is that of the token. It is also the third result, if
        only its authority vouches for the server.
        """
        for _ in range(MAX_STALLS):
            stale_at = time.monotonic() + STALE_AGE
            try:
                return await self._open_trusted(io, deadline, peer, pin)
            except OSError as error:
                if time.monotonic() < stale_at or isinstance(error, (TimeoutError, socket.gaierror)):
                    raise
        return await self._open_trusted(io, deadline, peer, pin)

    async def _open_trusted(self, io: IO, deadline: float, peer: str, pin: str) -> tuple[Stream, str, str]:
        if not (pin and self.takes_pins):
            return *await self._open(io, deadline, peer, self._tls), ""
        known, authority = self._known
        if known != pin:
            from ._tls import find_authority

            stream, _ = await self._open(io, deadline, peer, None)
            with contextlib.closing(stream):
                authority = await find_authority(stream, self._address.host, pin, _due(deadline))
        try:
            opened = await self._open(io, deadline, peer, authority or self._tls)
        except OSError:
            self._known = "", None  # A proxy may have taken the place of the server, or the other way round.
            raise
        self._known = pin, authority
        return *opened, pin if authority else ""

    async def _open(self, io: IO, deadline: float, peer: str, tls: Context | None) -> tuple[Stream, str]:
        address, proxy = self._address, self.proxy
        first, stale_at = proxy or address, time.monotonic() + STALE_AGE
        connected = await io.connect(peer or first.host, first.port, CONNECT_TIMEOUT, deadline)
        stream: Stream = connected
        try:
            if self._proxy_tls:
                stream = await self._proxy_tls.wrap(stream, first.host, _due(deadline))
            if proxy and proxy.scheme.startswith("socks"):
                await _pass_socks(stream, proxy, address, _due(deadline))
            elif proxy and self._tls:
                await _open_tunnel(stream, proxy, address, _due(deadline))
            if tls:
                stream = await tls.wrap(stream, address.host, _due(deadline))
            if not stream.is_quiet():
                await _check_open(stream, 0)
            if time.monotonic() >= stale_at:
                await _check_open(stream, min(CLOSE_WAIT, (deadline - time.monotonic()) / 2))
                if not stream.is_quiet():  # After a stall, a timer may fire before the event loop reads the close.
                    await _check_open(stream, 0)
            return stream, connected.peer
        except BaseException:
            stream.close()
            raise


def _due(deadline: float) -> float:
    """Returns when a handshake that begins now must end."""
    return min(deadline, time.monotonic() + CONNECT_TIMEOUT)


Headers = tuple[tuple[str, str], ...]


def _lines(*headers: Headers) -> bytes:
    """Returns the lines of headers. Of two with the same name, the later one counts."""
    distinct = {name.lower(): (name, value) for group in headers for name, value in group}
    return header_lines(distinct.values())


async def _check_open(stream: Stream, seconds: float) -> None:
    """Raises OSError if an unused connection closes or answers within seconds. A session ticket of TLS is no answer."""
    with contextlib.suppress(TimeoutError):
        Response().feed(await stream.receive(seconds))  # It raises for a close, or for another protocol.
        raise ProtocolError("it has answered before the request was sent")


async def _open_tunnel(stream: Stream, proxy: Address, to: Address, deadline: float) -> None:
    headers = {"Host": to.host_and_port, **proxy.credentials("Proxy-Authorization")}
    head = f"CONNECT {to.host_and_port} HTTP/1.1\r\n".encode() + header_lines(headers.items())
    await stream.send(head + b"\r\n", deadline - time.monotonic())
    response = Response()
    while not response.status:  # In TLS the client speaks first, so nothing follows the headers.
        response.feed(await stream.receive(deadline - time.monotonic()))
    if response.status >= 300:
        raise ProtocolError(f"the proxy answers with status {response.status}")


async def _pass_socks(stream: Stream, proxy: Address, to: Address, deadline: float) -> None:
    """Asks a SOCKS5 proxy for a connection (RFC 1928 and 1929). The proxy resolves the name."""
    received = bytearray()

    async def take(size: int) -> bytes:
        while len(received) < size:
            if not (data := await stream.receive(deadline - time.monotonic())):
                raise ProtocolError("the proxy has closed the connection")
            received.extend(data)
        taken, received[:size] = bytes(received[:size]), b""
        return taken

    async def ask(question: bytes, want: int, what: str) -> None:
        await stream.send(question, deadline - time.monotonic())
        if (code := (await take(2))[1]) != want:
            raise ProtocolError(f"the proxy refuses {what}, with the SOCKS code {code}")

    def counted(text: str) -> bytes:
        if len(data := text.encode()) > 255:
            raise ProtocolError("SOCKS takes names and passwords of up to 255 bytes")
        return bytes([len(data)]) + data

    method = 2 if proxy.user else 0
    await ask(bytes([5, 1, method]), method, "a login with a password" if method else "clients without a password")
    if method:
        await ask(b"\1" + counted(proxy.user) + counted(proxy.password), 0, "the password")
    try:
        ip = ipaddress.ip_address(to.host)
        host = (b"\1" if ip.version == 4 else b"\4") + ip.packed
    except ValueError:
        host = b"\3" + counted(to.host)
    await ask(b"\5\1\0" + host + to.port.to_bytes(2, "big"), 0, "the connection")
    _, kind, first = await take(3)  # The rest is the proxy's own address and port.
    await take({1: 3, 4: 15}.get(kind, first) + 2)
