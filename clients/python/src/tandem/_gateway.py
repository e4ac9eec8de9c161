"""Sends requests to a gateway: its address, token, proxy and certificates, the connections, and retries."""

from __future__ import annotations

import base64
import codecs
import functools
import ipaddress
import json
import logging
import math
import os
import random
import re
import socket
import ssl
import time
import urllib.request
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Union

import httpx

from . import _errors, _wire
from ._errors import ConnectionLost, Error, Unavailable
from ._io import IO, Connection

Verify = Union[bool, str, "os.PathLike[str]", ssl.SSLContext]

CONNECT_TIMEOUT = 10.0
SILENCE = 60.0  # A gateway that says nothing for so long is gone. Streams have a heartbeat every 3 seconds.
FIRST_CONTACT = 1.0  # How long to retry if the gateway has never answered, because the address is then probably wrong.
MAX_IDLE = 256  # Connections that are kept for later requests.

_log = logging.getLogger("tandem")
_parse_url = functools.lru_cache(maxsize=256)(httpx.URL)


class Gateway:
    def __init__(
        self, io: IO, url: str | None, token: str | None, verify: Verify, retry: float, headers: Mapping[str, str]
    ) -> None:
        self.io, self.retry = io, retry
        address = _find_address(url)
        self.url = str(address.copy_with(userinfo=b"")).rstrip("/")
        self._headers = {"User-Agent": "tandem-python", **_authorization(address, token), **headers}
        self._options: dict[str, Any] = {
            "verify": _tls(address, verify),
            "proxy": _find_proxy(address),
            "limits": httpx.Limits(max_connections=None, keepalive_expiry=5),
            "socket_options": [(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)],
        }
        # The pool of httpx looks at all of its connections for each request. So each connection has a pool of its own.
        self._idle: list[Connection] = []
        self._owner: object = None
        self._is_closed = self.has_answered = False

    def exchange(self) -> Exchange:
        """Returns a connection for one request. The caller must close the result."""
        if (owner := self.io.owner()) != self._owner:
            self._owner, self._idle = owner, []
        try:
            connection = self._idle.pop()
        except IndexError:
            connection = self.io.connection(self._options)
        return Exchange(self, connection)

    def prepare(self, request: _wire.Request, silence: float | None) -> httpx.Request:
        headers = [(name.encode(), _header(name, v)) for name, v in {**self._headers, **request.headers}.items()]
        timeouts = {"connect": CONNECT_TIMEOUT, "read": silence, "write": None, "pool": None}
        url = _parse_url(self.url + request.path)
        return httpx.Request(
            request.method, url, headers=headers, content=request.body or None, extensions={"timeout": timeouts}
        )

    async def put_back(self, connection: Connection) -> None:
        is_kept = False
        try:
            await connection.release()  # A cancel may interrupt this.
            is_kept = not self._is_closed and len(self._idle) < MAX_IDLE
        finally:
            if is_kept:
                self._idle.append(connection)
            else:
                await connection.close()

    async def ask(
        self, request: _wire.Request, *, silence: float | None = SILENCE, retry: Retry | None = None
    ) -> dict[str, Any]:
        """Returns the JSON that answers a request. A GET or DELETE may run twice, so it is retried in more cases."""
        retry = retry or Retry(self)
        while True:
            exchange = self.exchange()
            try:
                await exchange.send(request, silence)
                return await exchange.json()
            except Error as error:
                delay = retry.delay(error, is_repeatable=request.method != "POST")
            finally:
                await exchange.close()
            await self.io.sleep(delay)

    async def close(self) -> None:
        self._is_closed = True
        await self.io.close()
        while self._idle and self._owner == self.io.owner():
            await self._idle.pop().close()


class Exchange:
    """One request and its answer. Its methods raise the errors of this package, and none of httpx."""

    def __init__(self, gateway: Gateway, connection: Connection) -> None:
        self._gateway, self._connection = gateway, connection
        self._is_closed = False
        self._status = 0
        self.type = ""  # The media type of the answer.
        self.id = ""  # The id of the work, if the answer has one.

    async def send(self, request: _wire.Request, silence: float | None, hold: bool = False) -> None:
        """Returns when the headers of a successful answer have arrived."""
        gateway = self._gateway
        try:
            response = await self._connection.send(gateway.prepare(request, silence), hold)
        except (httpx.ConnectError, httpx.ConnectTimeout, httpx.ProxyError) as error:
            raise _unreachable(gateway.url, error) from None
        except httpx.TransportError as error:
            raise self.lost(error) from None
        gateway.has_answered, self._status = True, response.status_code
        self.type = response.headers.get("Content-Type", "").partition(";")[0].strip()
        self.id = response.headers.get("X-Tandem-Context", "")
        if self.type == "application/problem+json":
            raise _errors.from_problem(await self.json(), self.id)
        if not response.is_success:
            raise await self.stranger()

    async def interrupted(self) -> str:
        """Returns the id of the work after send was interrupted, or "" if it is not known."""
        response = await self._connection.interrupted()
        return str(response.headers.get("X-Tandem-Context", "")) if response else ""

    async def read(self, hold: bool = False) -> bytes:
        if self._is_closed:  # Another thread has left the job's block, and the connection may serve another request.
            raise self.lost("the request was closed")
        try:
            return await self._connection.read(hold)
        except httpx.TransportError as error:
            raise self.lost(error) from None

    async def body(self) -> bytes:
        chunks = []
        while chunk := await self.read():
            chunks.append(chunk)
        return b"".join(chunks)

    async def json(self) -> dict[str, Any]:
        if not self.type.endswith("json"):
            raise await self.stranger()
        body = await self.body()
        try:
            return dict(json.loads(body))
        except (TypeError, ValueError):
            raise _errors.from_stranger(self._gateway.url, self._status, body[:1000].decode(errors="replace")) from None

    async def stranger(self) -> Error:
        """Returns the error for an answer that no gateway would give."""
        return _errors.from_stranger(self._gateway.url, self._status, (await self.read()).decode(errors="replace"))

    def lost(self, why: object) -> ConnectionLost:
        is_silent = isinstance(why, httpx.TimeoutException)
        why = "it does not answer" if is_silent else str(why) or type(why).__name__
        code = "silent" if is_silent else "disconnected"
        return ConnectionLost(f"lost the connection to {self._gateway.url}: {why}", code=code, id=self.id)

    async def close(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            await self._gateway.put_back(self._connection)


class Retry:
    """Decides whether a request is sent again, and when."""

    def __init__(self, gateway: Gateway, deadline: float = math.inf) -> None:
        self._gateway, self._deadline = gateway, deadline
        self.reset()

    def reset(self) -> None:
        """Notes that the request has made progress."""
        self._first_failure: float | None = None
        self._backoff = 0.05

    def delay(self, error: Error, is_repeatable: bool = False) -> float:
        """Returns the seconds to wait after error, or raises error if the request must not be sent again."""
        is_passing = isinstance(error, Unavailable) and error.code != "certificate"
        if not (is_passing or (is_repeatable and isinstance(error, ConnectionLost))):
            raise error
        now, gateway = time.monotonic(), self._gateway
        self._first_failure = self._first_failure or now
        limit = gateway.retry if gateway.has_answered else min(gateway.retry, FIRST_CONTACT)
        delay = max(self._backoff, error.retry_after) * random.uniform(1, 1.5)
        if now + delay > min(self._deadline, self._first_failure + limit):
            raise error
        self._backoff = min(2 * self._backoff, 2)
        _log.info("trying again in %.1f s: %s", delay, error)
        return delay


def _unreachable(url: str, error: httpx.TransportError) -> Unavailable:
    message = f"cannot connect to {url}: {str(error) or 'it does not answer'}"
    if "CERTIFICATE_VERIFY_FAILED" in message:
        return Unavailable(message, code="certificate", hint="pass the file of your authority as verify=")
    return Unavailable(message, code="connect")


def _header(name: str, value: str) -> bytes:
    if not value.isprintable():  # The message leaves out the value, which may be a token.
        raise ValueError(f"the header {name} cannot have control characters")
    return value.strip().encode()


def _find_address(url: str | None) -> httpx.URL:
    url = (url or os.environ.get("TANDEM_GATEWAY") or os.environ.get("GATEWAY") or "").strip()
    if not url:
        raise ValueError("no gateway is known: pass its URL, or set TANDEM_GATEWAY")
    try:
        address = httpx.URL(url if "://" in url else "http://" + url)
    except httpx.InvalidURL as error:
        raise ValueError(f"the URL of the gateway is invalid: {error}") from None
    if address.scheme not in ("http", "https") or not address.host or address.query or address.fragment:
        raise ValueError(f"want the URL of a gateway, like http://127.0.0.1:8080, not {address!r}")
    return address


def _authorization(address: httpx.URL, token: str | None) -> dict[str, str]:
    if token is None:
        token = os.environ.get("TANDEM_TOKEN")
        if not token and (file := os.environ.get("TANDEM_TOKEN_FILE")):
            token = _read_token(file)
    if token and token.strip():
        return {"Authorization": "Bearer " + token.strip()}
    if address.userinfo:  # A proxy checks the password, and adds the token.
        return {
            "Authorization": "Basic " + base64.b64encode(f"{address.username}:{address.password}".encode()).decode()
        }
    return {}


def _read_token(file: str) -> str:
    """Returns the token in a file, where it stands alone or as in a line of the file tokens."""
    data = Path(file).read_bytes()
    is_wide = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))  # As PowerShell writes it.
    lines = data.decode("utf-16" if is_wide else "utf-8-sig", errors="replace").splitlines()
    text = "\n".join(line for line in lines if not line.lstrip().startswith("#"))
    if not (found := re.fullmatch(r"(?:[a-z, ]+?[ \t]+)?(\S+)(?:[ \t]+expires=\S+)?", text.strip())):
        raise ValueError(f"$TANDEM_TOKEN_FILE: {file} must hold exactly one token")
    return found[1]


def _tls(address: httpx.URL, verify: Verify) -> ssl.SSLContext:
    if isinstance(verify, ssl.SSLContext):
        return verify
    if address.scheme == "http":  # Loading authorities takes longer than many calls.
        return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if not isinstance(verify, bool):
        return ssl.create_default_context(cafile=os.fspath(verify))
    context = httpx.create_ssl_context(verify=verify)
    context.load_default_certs()  # Those of the system, beside those of httpx.
    return context


def _find_proxy(address: httpx.URL) -> httpx.Proxy | None:
    """Returns the proxy that the environment names. As for the commands, this host is never reached through one."""
    try:
        is_local = ipaddress.ip_address(address.host).is_loopback
    except ValueError:
        is_local = address.host == "localhost"
    proxies = {} if is_local else urllib.request.getproxies()
    proxy = proxies.get(address.scheme) or proxies.get("all")
    if not proxy or urllib.request.proxy_bypass(address.netloc.decode()):
        return None
    return httpx.Proxy(proxy if "://" in proxy else "http://" + proxy)
