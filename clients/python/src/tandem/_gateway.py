"""Sends requests to a gateway: its token, the connections, and retries."""

from __future__ import annotations

import collections
import contextlib
import copy
import itertools
import logging
import math
import random
import re
import time
from collections.abc import Iterable, Mapping
from typing import Any

from . import _errors, _offline, _wire
from ._address import Verify, parse_gateway
from ._errors import ConnectionLost, Denied, Error, NotSentInTime, Timeout, Unavailable
from ._http import Response, header_lines
from ._io import BLOCK, IO, Extend, Stream
from ._route import Headers, Route
from ._saved import Saved, https_addresses
from ._token import Token, find_token, pin_of_header

# Limit (python): Silence of a gateway during a stream: {seconds}. The client raises `ConnectionLost`.
SILENCE = 60.0  # A gateway that says nothing for so long is gone. Streams have a heartbeat every 3 seconds.
PROBE_INTERVAL = 5.0  # How often a request without heartbeats asks whether its gateway still answers.
PROBE_TIMEOUT = 10.0  # For each request of a probe.
# Limit (python): Silence of a gateway during `start`, `send` or `cancel`: {seconds}. The client raises
# `ConnectionLost`.
PROBED_SILENCE = 45.0  # A gateway that answers no probe for so long is gone. A cancel is then sent once more.
FIRST_CONTACT = 1.0  # How long to retry if the gateway has never answered, because the address is then probably wrong.
HEADERS_TIMEOUT = 1.0  # How long a cancel waits for the id of its work. A gateway sends it within 100 ms.
LAST_ANSWER = 1.0  # How long a request that could not be sent in full waits for an answer.
MAX_IDLE = 256  # Connections that are kept for later requests.
IDLE_TIMEOUT = 5.0  # After that time, a proxy might close a connection just when a request is sent.
SHORT_BODY = 1 << 16  # A body up to this size is copied, to go out in one write with the headers.
MAX_REFUSALS = 6  # Then no server is asked again whether it can serve. Behind one address, each try may reach another.
SEARCH_TIMEOUT = 2.0  # How long a server may take for a connection, while one in trouble is at hand.
STAY_FACTOR = 10  # After a search that has found no better server, a client stays so many times as long.
MAX_STAY = 15.0
MAX_IN_TURN = 4  # Of a longer list, all servers may have been replaced, so the named gateway is tried early.

_FAILOVER = (("X-Tandem-Failover", "true"),)  # With it, a server in trouble refuses a request.
_PROBLEM = "application/problem+json"
_INPUT = re.compile("/(contexts|runs)/[^/]+/messages")  # Only there does a part of a body have an effect.

_log = logging.getLogger("tandem")


class _Connection:
    """A stream that is closed when nothing refers to it any more, because most programs never close their client."""

    idle_since = 0.0

    def __init__(self, stream: Stream, peer: str, pin: str, owner: object, route: Route) -> None:
        self.stream, self.peer, self.owner, self.route = stream, peer, owner, route
        self.pin = pin  # If it has one, only tokens with that pin may take it.

    def __del__(self) -> None:
        self.stream.close()


class _Target:
    """Where a gateway is, and how it is asked."""

    def __init__(self, where: str | Saved, token: str | None, verify: Verify) -> None:
        address, saved = (where.address, where) if isinstance(where, Saved) else (parse_gateway(where), None)
        self.saved, self._given = saved, (token, verify)
        self.name = f"{address.url} ({saved.title})" if saved else address.url
        self.token = find_token(address, token, saved)
        trust = saved if saved and saved.ca and verify is True else verify
        self.has_saved_authority = trust is saved
        self.route = Route(address, trust)  # The one that a request tries first.
        # The token may go only to servers that the saved authority has signed.
        further = saved.further if saved and self.has_saved_authority else []
        self.routes = [self.route, *(Route(other, trust) for other in further)]
        self._trust = trust
        self.stamp = saved.stamp if saved and self.has_saved_authority and address.scheme == "https" else ""

    def learn(self, servers: str) -> None:
        """Takes the gateways that a server has sent. The named one stays, and so does the one that is in use."""
        stamp, *urls = servers.split()
        if self.saved and stamp != self.stamp:  # All requests that were under way get the same news.
            self.saved.keep_servers(servers)
        known = {route.url: route for route in self.routes}
        sent = (known.get(address.url) or Route(address, self._trust) for address in https_addresses(urls))
        self.stamp, self.routes = stamp, list(dict.fromkeys([self.routes[0], self.route, *sent]))

    def in_turn(self) -> list[Route]:
        """Returns the routes in the order in which a request tries them."""
        route, routes = self.route, self.routes  # Another thread may learn new ones.
        first = routes.index(route) if route in routes else 0
        early = [routes[first], routes[0]] if len(routes) > MAX_IN_TURN else []
        return list(dict.fromkeys(early + routes[first:] + routes[:first]))

    def pass_over(self, route: Route) -> None:
        """Notes that route has given no connection, so that later requests begin with the next one."""
        routes = self.routes
        if route is self.route and route in routes:
            self.route = routes[(routes.index(route) + 1) % len(routes)]

    def current(self) -> _Target:
        """Returns this target, or the new one after a restart of `tandem local`."""
        successor = self.saved.successor() if self.saved else None
        return _Target(successor, *self._given) if successor else self


class _Shared:
    """What a gateway and its views learn together."""

    is_closed = False
    has_right_clock = False  # Whether the gateway has accepted a fresh id for a run.
    stay_until = -math.inf  # Until then, requests look for no better server.
    last_probe = "", -math.inf  # The peer that has answered, and when.

    def __init__(self, target: _Target) -> None:
        self.target = target
        # Whether the address is known to be right: the gateway has answered, or `tandem local` has announced it.
        self.is_known = bool(target.saved and target.saved.is_local)


class Gateway:
    """A view from with_headers is a shallow copy, so all that changes must be in objects that the copies share."""

    _held: Route | None = None  # In a view from `at`, the only route.
    patience = math.inf  # In a view from `impatient`, for how many seconds a request bears silence.
    is_offline = False  # Whether its client was made in a block of tandem.testing.

    def __init__(
        self, io: IO, where: str | Saved, token: str | None, verify: Verify, retry: float, headers: Mapping[str, str]
    ) -> None:
        self.io, self.retry = io, retry
        self.headers = _added((), headers)
        self._idle: collections.deque[_Connection] = collections.deque(maxlen=MAX_IDLE)  # Threads need no lock for it.
        self.shared = _Shared(_Target(where, token, verify))

    @property
    def name(self) -> str:
        target = self.shared.target
        if target.saved and self._held and self._held is not target.routes[0]:
            return f"{self._held.url} ({target.saved.title})"
        return target.name

    @name.setter
    def name(self, name: str) -> None:
        self.shared.target.name = name

    @property
    def route(self) -> Route:
        return self._held or self.shared.target.route

    @property
    def token(self) -> Token:
        return self.shared.target.token

    @property
    def saved(self) -> Saved | None:
        return self.shared.target.saved

    def with_headers(self, headers: Mapping[str, str]) -> Gateway:
        """Returns a view whose requests also have these headers."""
        view = copy.copy(self)
        view.headers = _added(self.headers, headers)
        return view

    def at(self, route: Route) -> Gateway:
        """Returns a view that does not fail over, for requests that belong to the gateway behind route."""
        if len(self.shared.target.routes) == 1 and not self.shared.target.stamp:
            return self
        view = copy.copy(self)
        view._held = route
        return view

    def impatient(self, seconds: float) -> Gateway:
        """Returns a view whose requests fail after so many seconds without a sign of life, or of failed tries."""
        if seconds == math.inf:
            return self
        view = copy.copy(self)
        view.patience, view.retry = seconds, min(float(self.retry), seconds)
        return view

    @property
    def waits(self) -> bool:
        """Whether work may wait for a worker, or be tried again for that."""
        return not any(name.lower() == "x-tandem-wait" and value.lower() == "false" for name, value in self.headers)

    def for_caller(self) -> Gateway:
        """Returns the gateway for work that the calling code begins now."""
        return self

    def take_idle(self) -> _Connection | None:
        """Returns the connection that was used last, if it can still carry a request."""
        while self._idle:
            try:
                connection = self._idle.pop()
            except IndexError:  # Another thread was faster.
                break
            is_recent = time.monotonic() - connection.idle_since < IDLE_TIMEOUT
            is_usable = is_recent and connection.route is self.route and connection.owner == self.io.owner()
            if is_usable and connection.stream.is_quiet():
                return connection
            connection.stream.close()
        return None

    def close_idle(self) -> None:
        while connection := self.take_idle():
            connection.stream.close()

    async def connect(self, deadline: float, peer: str = "") -> _Connection:
        """Connects to the first gateway that answers. If none does, the error is about the one that was named."""
        if not peer:
            self.shared.target = self.shared.target.current()
        target = self.shared.target
        failures: dict[Route, Unavailable] = {}
        pin = pin_of_header(target.token.header())
        for route in [self._held] if self._held else target.in_turn():
            try:
                connection = _Connection(*await route.connect(self.io, deadline, peer, pin), self.io.owner(), route)
            except OSError as error:
                failures[route] = self.at(route)._unreachable(error)
            else:
                if failures:
                    target.route = route
                return connection
            target.pass_over(route)
            if time.monotonic() >= deadline:
                break
        failure = failures.get(target.routes[0], failures[route])
        raise _too_late(failure) if failure.code == "connect" and time.monotonic() >= deadline else failure

    def _unreachable(self, error: OSError) -> Unavailable:
        proxy = self.route.proxy
        way = f" through the proxy {proxy.host_and_port}" if proxy else ""
        message = f"cannot connect to {self.name}{way}: {str(error) or 'it does not answer'}"
        if "CERTIFICATE_VERIFY_FAILED" not in message:
            return Unavailable(message, code="connect")
        hint = "pass the file of your authority as verify="
        if self.saved and self.shared.target.has_saved_authority:
            hint = f"only the saved authority is trusted; if the cluster has a new one, {self.saved.remedy}"
        elif self.route.takes_pins and pin_of_header(self.token.header()):
            hint = (
                "the token was not sent; check the address, and that the token is whole and from this cluster; "
                "for a proxy in front of it, pass the file of the proxy's authority as verify="
            )
        if proxy and proxy.scheme == "https":
            hint += "; pass the file of the proxy's authority as $SSL_CERT_FILE"
        return Unavailable(message, code="certificate", hint=hint)

    def refused(self, error: Error) -> Error:
        """Returns the error of a request. If the token is at fault, it names a cluster that came from a file."""
        if self.saved and isinstance(error, Denied):
            error.args = (f"{self.name}: {error.args[0]}",)
            if error.code == "token" and not self.token.is_saved:
                error.hint = "the token is from token=, TANDEM_TOKEN or TANDEM_TOKEN_FILE, which override a saved one"
            elif error.code == "token":
                error.hint = f"{self.saved.remedy}, or {error.hint}"
        return error

    def put_back(self, connection: _Connection) -> None:
        if self.shared.is_closed:
            connection.stream.close()
        else:
            connection.idle_since = time.monotonic()
            self._idle.append(connection)

    async def ask(
        self,
        request: _wire.Request,
        *,
        silence: float = SILENCE,
        probes: bool = False,
        deadline: float = math.inf,
        late: float = 0,
        attempt: float = math.inf,
        retry: Retry | None = None,
    ) -> dict[str, Any]:
        """Returns the JSON that answers a request. A GET or DELETE may run twice, so it is retried in more cases.

        Exchange explains the limits. attempt limits each attempt to so many seconds, but does not limit the retries.
        """
        retry = retry or Retry(self, deadline)
        while True:
            exchange = Exchange(self, silence, min(deadline, time.monotonic() + attempt), late, probes)
            try:
                await exchange.send(request)
                retry.accepted()
                return await exchange.json()
            except Error as error:
                if exchange.is_overdue(error):
                    raise Timeout(f"not done in time, and {error}", code="deadline", id=error.id) from None
                delay = retry.delay(error, is_repeatable=request.method != "POST")
            finally:
                exchange.close()
            await self.io.sleep(delay)

    async def ask_briefly(self, request: _wire.Request, *, probes: bool = False) -> dict[str, Any]:
        """Is like ask, for a request that takes no time if all is well. The patience limits all of it."""
        if self.patience == math.inf:
            return await self.ask(request, probes=probes)
        deadline = time.monotonic() + self.patience
        try:
            return await self.ask(request, deadline=deadline)
        except Timeout as error:
            if error.http_status or not error.begun:
                raise
            message = f"{self.name} has got the request, but has not answered within the queue_timeout"
            hint = "that server, its store or the machine of the run is silent; tandem check says which"
            raise Timeout(message, code="deadline", id=error.id, hint=hint) from None

    async def is_alive(self, peer: str, deadline: float) -> bool:
        """Reports whether the gateway behind that IP address answers another request."""
        last_peer, answered_at = self.shared.last_probe
        if peer == last_peer and time.monotonic() < answered_at + min(PROBE_INTERVAL, self.patience / 8):
            return True
        for path in "/livez", "/v1/":  # A proxy may pass on only the API, where a gateway answers with a problem.
            due = min(deadline, time.monotonic() + PROBE_TIMEOUT)
            exchange = Exchange(self, deadline=due)
            with contextlib.closing(exchange), contextlib.suppress(Error):
                await exchange.send(_wire.Request("GET", path), await self.connect(due, peer))
            status, kind = exchange.response.status, exchange.response.type
            if (kind == _PROBLEM and status < 500) or (status, kind) == (200, _wire.JSON):
                self.shared.last_probe = peer, time.monotonic()
                return True
        return False

    async def close(self) -> None:
        self.shared.is_closed = True
        await self.io.close()
        self.close_idle()
        await self.io.sleep(0)  # asyncio closes sockets in its next round.


def _added(headers: Headers, more: Mapping[str, str]) -> Headers:
    header_lines(more.items())  # A wrong header fails now.
    return tuple({name.lower(): (name, value) for name, value in (*headers, *more.items())}.values())


def _too_late(why: object) -> NotSentInTime:
    return NotSentInTime(f"the time was up before the request was sent: {why}", code="deadline")


class _Search:
    """Finds a server for a request that one has refused with the code cannot-serve.

    If all that run refuse, it asks those to serve as well as they can, because calls work without a majority.
    """

    def __init__(self, gateway: Gateway, refuser: Route, may_leave: bool) -> None:
        self._gateway, self._target = gateway, gateway.shared.target
        self._queue = [route for route in self._target.in_turn() if route is not refuser]
        self._refusals: list[Route] = []
        self._began = time.monotonic()
        self.may_leave = may_leave

    async def after(self, refuser: Route, deadline: float) -> _Connection | None:
        """Returns a new connection for the next try, or None if no server is left."""
        self._refusals.append(refuser)
        self._gateway.close_idle()  # They may lead to the same server.
        if self.may_leave and len(self._refusals) + len(self._queue) < MAX_REFUSALS:
            self._queue.append(refuser)
        while self._queue or self.may_leave:
            now = time.monotonic()
            if not self._queue:
                self._queue, self.may_leave = list(dict.fromkeys(self._refusals)), False
                self._gateway.shared.stay_until = now + min(STAY_FACTOR * (now - self._began), MAX_STAY)
            route = self._queue.pop(0)
            due = deadline if route in self._refusals else now + min(SEARCH_TIMEOUT, (deadline - now) / 4)
            with contextlib.suppress(Unavailable, NotSentInTime):
                connection = await self._gateway.at(route).connect(due)
                if route in self._target.routes:  # After a restart of `tandem local`, it is not.
                    self._target.route = route
                return connection
        return None


class Exchange:
    """One request and its answer. Its methods raise the errors of this package. The caller must close it.

    It fails if the gateway is silent for silence seconds. With probes, it waits instead while the gateway answers other
    requests. That is for answers that may take any time and have no heartbeats.
    The request is not sent after deadline. From then on, the gateway may be silent for only late seconds.
    """

    _connection: _Connection | None = None
    _first = b""  # The part of the body that has come with the headers.
    _is_sent = _is_reading = _may_leave = False
    _may_have_arrived = False  # Whether the last byte of the request was given to the connection.

    def __init__(
        self,
        gateway: Gateway,
        silence: float = SILENCE,
        deadline: float = math.inf,
        late: float = 0,
        probes: bool = False,
    ) -> None:
        self._gateway, self.response = gateway, Response()
        self._silence, self._deadline, self._late, self._probes = min(silence, gateway.patience), deadline, late, probes
        self._connect_by = min(deadline, time.monotonic() + gateway.patience)

    @property
    def gateway(self) -> Gateway:
        """The gateway that has got the request, once that is sent. This view does not fail over."""
        return self._gateway

    async def send(self, request: _wire.Request, connection: _Connection | None = None) -> None:
        """Returns when the headers of a successful answer have arrived. It takes a connection unless it gets one."""
        gateway, may_renew = self._gateway, not connection
        if gateway.is_offline or _offline.recorder():
            raise _offline.refusal(request.method, request.path)
        is_tied = bool(connection or gateway._held)
        self._may_leave = not is_tied and time.monotonic() >= gateway.shared.stay_until
        search = None
        while True:
            try:
                return await self._send_to(gateway, request, connection, may_renew)
            except Unavailable as error:
                if error.code != "cannot-serve" or is_tied:
                    raise
                refuser = self._gateway.route
                self._reset()
                search = search or _Search(gateway, refuser, self._may_leave)
                if not (connection := await search.after(refuser, self._connect_by)):
                    raise
                self._may_leave = search.may_leave

    def _reset(self) -> None:
        """Forgets a try that has had no effect."""
        self.close()
        self.response = Response()
        self._is_sent = self._may_have_arrived = False

    async def _send_to(
        self, gateway: Gateway, request: _wire.Request, connection: _Connection | None, may_renew: bool
    ) -> None:
        """Is send for one server. With may_renew, it tries a new token if that server refuses the old one."""
        while True:
            token, response, route = gateway.token.header(), self.response, gateway.route
            head = self._head(request, token, route)
            self._connection = connection = connection or gateway.take_idle()
            if not connection or connection.route is not route:
                self._connection = connection = connection or await gateway.connect(self._connect_by)
                token = gateway.token.header()  # It may be another cluster now.
                head = self._head(request, token, connection.route)  # Connecting has taken a part of the time.
            if connection.pin and connection.pin != pin_of_header(token):  # Its file has that of another cluster now.
                self.close()
                connection = None
                continue
            self._gateway = gateway.at(connection.route)
            try:
                await self._write(connection, head, request.body)
                if time.monotonic() > request.on_time:
                    self._late = 0
                # The answer may say why the server has not taken the whole request.
                timeout, extend = self._patience(connection) if self._is_sent else (LAST_ANSWER, None)
                while not response.status:
                    self._first = response.feed(await connection.stream.receive(timeout, extend))
            except OSError as error:
                raise self._failure(error, request) from None
            gateway.shared.is_known = True
            if response.servers and gateway.shared.target.stamp:
                gateway.shared.target.learn(response.servers)
            if response.status != 401 or not may_renew or not await gateway.token.renew(gateway.io, token):
                break
            self._reset()
            connection, may_renew = None, False
        if response.type == _PROBLEM:
            raise gateway.refused(_errors.from_problem(await self.json(), response.id, response.instance))
        if response.status >= 300:
            raise await self.stranger()

    def _head(self, request: _wire.Request, token: Headers, route: Route) -> bytes:
        gateway, headers = self._gateway, tuple(request.headers.items())
        if request.sends_time_left and self._deadline < math.inf:
            headers += (("X-Request-Timeout", _wire.duration(self._deadline - time.monotonic())),)
        failover: Headers = _FAILOVER if self._may_leave else ()
        if stamp := gateway.shared.target.stamp:
            failover += (("X-Tandem-Servers", stamp),)
        head = route.head(request.method, request.path, token, failover, gateway.headers, headers)
        has_body = request.method in ("POST", "PUT")
        return head + (b"Content-Length: %d\r\n\r\n" % len(request.body) if has_body else b"\r\n")

    async def _write(self, connection: _Connection, head: bytes, body: bytes | _wire.Pieces) -> None:
        """Sets _is_sent, unless the connection fails. It raises TimeoutError if the deadline passes."""
        pieces: Iterable[Any]
        parts = body._tandem_pieces if isinstance(body, _wire.Pieces) else [body]
        if len(body) <= SHORT_BODY:
            pieces = (head + bytes(body),)
        elif self._deadline == math.inf:
            pieces = head, *filter(len, parts)
        else:  # The deadline may pass during an upload that never stalls.
            blocks = (memoryview(part)[at : at + BLOCK] for part in parts for at in range(0, len(part), BLOCK))
            pieces = itertools.chain([head], blocks)
        unsent = len(head) + len(body)
        for piece in pieces:
            if (left := self._deadline - time.monotonic()) <= 0:
                raise TimeoutError
            unsent -= len(piece)
            self._may_have_arrived = not unsent
            timeout, extend = self._patience(connection)
            try:
                await connection.stream.send(piece, min(timeout, left) if unsent else timeout, extend)
            except OSError as error:
                self._may_have_arrived &= isinstance(error, TimeoutError)  # Then the piece may still be in a buffer.
                return
        self._is_sent = True

    def _patience(self, connection: _Connection) -> tuple[float, Extend | None]:
        """Returns the arguments for a wait that begins now."""
        if self._deadline == math.inf and not self._probes:
            return self._silence, None
        now = time.monotonic()
        end = max(self._deadline, now) + self._late
        if not self._probes:
            return min(self._silence, end - now), None
        heard_at, patience = now, self._gateway.patience
        interval, silence = min(PROBE_INTERVAL, patience / 4), min(PROBED_SILENCE, patience)

        async def extend() -> float:
            nonlocal heard_at
            is_alive = await self._gateway.is_alive(connection.peer, min(end, heard_at + patience))
            now = time.monotonic()
            heard_at = now if is_alive else heard_at
            return max(0, min(interval, min(end, heard_at + silence) - now))

        return min(interval, end - now), extend

    def _failure(self, error: OSError, request: _wire.Request) -> Error:
        if not self._may_have_arrived and time.monotonic() >= self._deadline:
            return _too_late(f"{self._gateway.name} has not got all of it")
        if self._may_have_arrived or isinstance(error, TimeoutError) or _INPUT.search(request.path):
            return self.lost(error)
        return Unavailable(f"{self._gateway.name} has not got the whole request: {error}", code="connect")

    def is_overdue(self, error: Error) -> bool:
        """Reports whether error means that the gateway has been silent until after the deadline."""
        return error.code == "silent" and time.monotonic() >= self._deadline

    async def interrupted(self) -> str:
        """Returns the id of the work after send was interrupted, or "" if it does not come soon."""
        response, deadline = self.response, time.monotonic() + HEADERS_TIMEOUT
        with contextlib.suppress(OSError):
            while self._connection and self._is_sent and not response.status:
                response.feed(await self._connection.stream.receive(deadline - time.monotonic()))
        return response.id

    async def read(self) -> bytes:
        """Returns the next bytes of the body, or none at its end."""
        data, self._first = self._first, b""
        while not data and not self.response.is_complete:
            connection = self._begin_read()
            try:
                data = self.response.feed(await connection.stream.receive(*self._patience(connection)))
            except OSError as error:
                raise self.lost(error) from None
            self._is_reading = False
        return data

    async def read_into(self, room: memoryview) -> int:
        """Puts the next bytes of the body straight into room, and returns their number. If that is 0, use read."""
        if self._first or not self._gateway.io.reads_directly:
            return 0
        if (due := self.response.due()) < BLOCK:  # Short chunks are quicker to read together.
            return 0
        connection = self._begin_read()
        try:
            count = await connection.stream.receive_into(room[:due], *self._patience(connection))
            self.response.skip(count)
        except OSError as error:
            raise self.lost(error) from None
        self._is_reading = False
        return count

    def _begin_read(self) -> _Connection:
        if not (connection := self._connection):  # Another thread has left the job's block.
            raise self.lost("the request was closed")
        if self._is_reading and not self._gateway.io.resumes_reads:
            raise self.lost("an earlier read was interrupted")
        self._is_reading = True
        return connection

    async def body(self) -> bytes:
        chunks = []
        while chunk := await self.read():
            chunks.append(chunk)
        return b"".join(chunks)

    async def json(self) -> dict[str, Any]:
        if not self.response.type.endswith("json"):
            raise await self.stranger()
        body = await self.body()
        try:
            return dict(_wire.from_json(body))
        except (TypeError, ValueError):
            raise self._strange(body) from None

    async def stranger(self) -> Error:
        """Returns the error for an answer that no gateway would give."""
        return self._strange(await self.read())

    def _strange(self, body: bytes) -> Error:
        return _errors.from_stranger(self._gateway.name, self.response.status, body[:1000].decode(errors="replace"))

    def lost(self, why: object) -> ConnectionLost:
        is_silent = isinstance(why, TimeoutError)
        why = "it does not answer" if is_silent else str(why) or type(why).__name__
        code = "silent" if is_silent else "disconnected"
        return ConnectionLost(f"lost the connection to {self._gateway.name}: {why}", code=code, id=self.response.id)

    def close(self) -> None:
        """Ends the request. If its answer was read to the end, the connection stays open for the next one."""
        # One step takes the connection, because two threads must not both put it back.
        if connection := self.__dict__.pop("_connection", None):
            if self._is_sent and self.response.is_complete and self.response.keeps_alive:
                self._gateway.put_back(connection)
            else:
                connection.stream.close()


class Retry:
    """Decides whether a request is sent again, and when."""

    def __init__(self, gateway: Gateway, deadline: float = math.inf) -> None:
        self._gateway, self._deadline = gateway, deadline
        self.reset()

    def reset(self) -> None:
        """Notes that the request has made progress."""
        self._first_failure: float | None = None
        self._backoff, self._progress_at = 0.05, time.monotonic()

    def accepted(self) -> None:
        """Is called when the gateway has accepted the request."""

    def delay(self, error: Error, is_repeatable: bool = False) -> float:
        """Returns the seconds to wait after error, or raises error if the request must not be sent again."""
        if error.code == "busy" and not (is_repeatable or self._gateway.waits):
            raise error
        is_passing = isinstance(error, Unavailable) and error.code != "certificate"
        if not (is_passing or (is_repeatable and isinstance(error, ConnectionLost))):
            raise error
        now, gateway = time.monotonic(), self._gateway
        # Only a connection that is refused or breaks has not used up a part of the patience.
        if error.code not in ("connect", "disconnected") and now >= self._progress_at + gateway.patience / 2:
            raise error
        self._first_failure = self._first_failure or now
        limit = gateway.retry if gateway.shared.is_known else min(gateway.retry, FIRST_CONTACT)
        delay = max(self._backoff, error.retry_after) * random.uniform(1, 1.5)
        if now + delay > min(self._deadline, self._first_failure + limit):
            raise error
        self._backoff = min(2 * self._backoff, 2)
        _log.info("trying again in %.1f s: %s", delay, error)
        return delay
