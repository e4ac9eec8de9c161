"""Finds the addresses of a host, and connects to the first that answers (RFC 8305), within a deadline."""

from __future__ import annotations

import contextlib
import ipaddress
import itertools
import math
import os
import socket
import threading
import time
from collections.abc import Sequence
from typing import Any

from . import _fork
from ._io import IO, Attempt, Socket

LOOKUP_TIMEOUT = 30.0
ADDRESS_LIFE = 1.0  # For so many seconds, connections share a lookup.
HEAD_START = 0.25  # How long an address may be silent before the next one is tried, too.
GLANCE = 0.02  # How often a lookup, or an attempt besides the newest, is looked at.

# They end a connection whose path is broken after a minute of silence, and not after two hours.
_KEEPALIVE = {"TCP_KEEPIDLE": 30, "TCP_KEEPALIVE": 30, "TCP_KEEPINTVL": 10, "TCP_KEEPCNT": 3}

SocketAddress = tuple[int, Any]  # The family of a socket, and its address.


def new_socket(family: int) -> socket.socket:
    """Returns a socket for a connection to a gateway. It does not block."""
    made = _fork.new_socket(family)
    made.setblocking(False)
    made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    made.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in _KEEPALIVE.items():
        with contextlib.suppress(AttributeError, OSError):  # No system has all of them.
            made.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
    return made


class _Lookup:
    """Resolves a name. That cannot be interrupted, so it runs in a thread that nobody has to wait for."""

    outcome: Sequence[SocketAddress] | Exception | None = None

    def __init__(self, host: str, port: int) -> None:
        self._process, self._expiry = os.getpid(), time.monotonic() + LOOKUP_TIMEOUT
        try:
            ipaddress.ip_address(host)
        except ValueError:
            with contextlib.suppress(RuntimeError):  # A program that exits can start no thread.
                threading.Thread(target=self._run, args=(host, port), name="tandem", daemon=True).start()
                return
        self._run(host, port)

    def _run(self, host: str, port: int) -> None:
        families: dict[int, list[SocketAddress]] = {}
        try:
            for family, *_, address in socket.getaddrinfo(host, port, type=socket.SOCK_STREAM):
                families.setdefault(family, []).append((family, address))
        except Exception as error:
            self._expiry, self.outcome = 0, error
        else:  # The families take turns, because a whole one may be broken.
            self._expiry = time.monotonic() + ADDRESS_LIFE
            self.outcome = [each for turn in itertools.zip_longest(*families.values()) for each in turn if each]

    def is_current(self) -> bool:
        return time.monotonic() < self._expiry and self._process == os.getpid()


class Dialer:
    """Makes the connections of an IO. Threads may share it."""

    def __init__(self) -> None:
        self._lookups: dict[tuple[str, int], _Lookup] = {}
        self._silent: Sequence[SocketAddress] = ()  # Those that a later address has overtaken are tried last.

    async def connect(self, io: IO, host: str, port: int, timeout: float, deadline: float) -> Socket:
        """See IO.connect."""
        untried = sorted(await self._look_up(io, host, port, deadline), key=self._silent.__contains__)
        failure = OSError(f"{host} has no address")
        attempts: dict[Attempt, SocketAddress] = {}
        began = -math.inf  # When the newest attempt did.
        try:
            while untried or attempts:
                now = time.monotonic()
                due = min(deadline, began + (HEAD_START if untried else timeout))
                if now >= deadline or (now >= due and not untried):
                    raise TimeoutError
                try:
                    if now >= due or not attempts:
                        address = untried.pop(0)
                        attempts[io.attempt(*address)], began = address, now
                    elif connected := await self._await_any(attempts, due - now):
                        return connected
                except OSError as error:
                    failure = error
            raise failure
        finally:
            for attempt in attempts:
                attempt.close()

    async def _await_any(self, attempts: dict[Attempt, SocketAddress], seconds: float) -> Socket | None:
        """Removes an attempt that ends within that time, and returns its connection or raises its error."""
        for attempt in reversed(list(attempts)):
            try:
                connected = await attempt.result(seconds if len(attempts) == 1 else min(seconds, GLANCE))
            except OSError:
                del attempts[attempt]
                attempt.close()
                raise
            if connected:
                self._silent = list(attempts.values())[: list(attempts).index(attempt)] or self._silent
                del attempts[attempt]
                return connected
            seconds = 0
        return None

    async def _look_up(self, io: IO, host: str, port: int, deadline: float) -> Sequence[SocketAddress]:
        lookup, began = self._lookups.get((host, port)), time.monotonic()
        if not lookup or not lookup.is_current():
            lookup = self._lookups[host, port] = _Lookup(host, port)
        while (outcome := lookup.outcome) is None:
            if (now := time.monotonic()) >= min(deadline, began + LOOKUP_TIMEOUT):
                raise TimeoutError(f"the lookup of {host} gets no answer")
            await io.sleep(min(GLANCE, 0.0005 + (now - began) / 8))
        if isinstance(outcome, Exception):
            raise outcome
        return outcome
