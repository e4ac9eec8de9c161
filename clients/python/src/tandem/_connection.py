"""The clients through which an app is called. Users never see them, so they open and close by themselves."""

from __future__ import annotations

import math
import time
import weakref
from collections.abc import AsyncGenerator
from typing import TYPE_CHECKING, Any

from . import _offline, _wire
from ._errors import Timeout
from ._io_blocking import complete

if TYPE_CHECKING:
    import asyncio

    from ._client import AsyncClient
    from ._saved import Saved


class Connection:
    """It has one client for blocking code, and one for each event loop."""

    is_worker = False  # Whether this process serves an app.
    prints_settings = False  # Whether it imports an app only to print its settings for a node.

    def __init__(self, max_calls: int = 256, **arguments: Any) -> None:
        if max_calls < 1:
            raise ValueError(f"max_calls must be at least 1, not {max_calls}")
        self._given, self.max_calls = arguments, max_calls
        self._blocking: AsyncClient | None = None
        self._local: Saved | None = None  # The cluster of `tandem local`, if a client has found that.
        self._loops: dict[asyncio.AbstractEventLoop, OnLoop] = {}

    def _arguments(self) -> dict[str, Any]:
        from ._saved import names_cluster

        if self._local and not names_cluster():  # While it restarts, a new client would take a saved cluster.
            return {**self._given, "use": self._local}
        return self._given or ({"use": "job"} if self.is_worker else {})

    def _adopt(self, client: AsyncClient) -> AsyncClient:
        """Returns a new client, which reads tags. If it has found `tandem local`, later ones stay with that cluster."""
        client._gateway = client._gateway.with_headers({_wire.READS: _wire.TAGS})
        if (saved := client._gateway.saved) and saved.is_local:
            self._local = saved
        return client

    def blocking(self) -> AsyncClient:
        """Returns a client whose coroutines are for `complete`."""
        if not self._blocking or _is_left_from_test(self._blocking):
            from ._blocking import Client  # Most workers call nothing, and do without the client.

            client = Client(**self._arguments())
            weakref.finalize(self, client.close)
            self._blocking = self._adopt(client._inner)
        return self._blocking

    def on_loop(self) -> OnLoop:
        import asyncio

        loop = asyncio.get_running_loop()
        if not (found := self._loops.get(loop)) or _is_left_from_test(found.client):
            from ._client import AsyncClient

            for closed in [other for other in list(self._loops) if other.is_closed()]:
                self._loops.pop(closed, None)
            found = self._loops[loop] = OnLoop(self._adopt(AsyncClient(**self._arguments())), self.max_calls)
        return found


def _is_left_from_test(client: AsyncClient) -> bool:
    return client._gateway.is_offline and not _offline.recorder()


class OnLoop:
    """The client of one event loop."""

    def __init__(self, client: AsyncClient, max_calls: int) -> None:
        self.client, self.room = client, Room(max_calls)
        self.room_to_queue = Room(max_calls)  # Calls may take hours, and queue must not wait for them.
        self._closer = _close_with_loop(client)
        complete(_begin(self._closer))


class Room:
    """Limits the calls of many tasks. Each needs a connection, and so an open file."""

    def __init__(self, size: int) -> None:
        import asyncio

        self.size, self._free = size, asyncio.Semaphore(size)

    async def take(self, deadline: float) -> None:
        import asyncio

        if deadline == math.inf or not self._free.locked():
            await self._free.acquire()
        else:
            try:
                await asyncio.wait_for(self._free.acquire(), deadline - time.monotonic())
            except asyncio.TimeoutError:
                message = f"not begun in time, because {self.size} other calls were unfinished"
                raise Timeout(message, code="deadline", begun=False, hint="raise max_calls of app.connect") from None

    def leave(self) -> None:
        self._free.release()


async def _close_with_loop(client: AsyncClient) -> AsyncGenerator[None, None]:
    """An event loop has no hook for its end, but it closes the generators that have begun on it."""
    try:
        yield
    finally:
        await client.close()


async def _begin(generator: AsyncGenerator[None, None]) -> None:
    await generator.__anext__()
