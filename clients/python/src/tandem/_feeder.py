"""Sends input to running work. It travels in requests of its own, because proxies may hold back a long one."""

from __future__ import annotations

import collections
import time
from collections.abc import Callable, Sequence

from . import _wire
from ._errors import ConnectionLost, Error, Timeout, Unavailable
from ._files import PIECE, Piece, Source
from ._gateway import Gateway
from ._io import IO, Work

STOP_TIMEOUT = 0.5

# These problems say that the work has ended or reads no more. Its own stream says why. context-not-found is not among
# them: the work may be at a gateway that this one cannot reach, and would then wait for ever.
_NO_READER = ("no-stream", "canceled")


async def post(gateway: Gateway, route: Sequence[str], piece: Piece, end: bool, deadline: float, late: float) -> bool:
    """Sends a piece to the work at route, and reports whether the work takes input. It waits while the work is slow.

    After the deadline of the work, each request gets late seconds.
    """
    data = piece.data
    is_cut = piece.type == _wire.BYTES and not piece.is_whole and len(data) > PIECE
    starts = range(0, len(data), PIECE) if is_cut else range(1)
    for start in starts:
        path = _wire.path(*route, "messages", whole=piece.is_whole, end=end and start == starts[-1])
        body = data[start : start + PIECE] if is_cut else data
        request = _wire.Request("POST", path, {"Content-Type": piece.type}, body)
        try:
            await gateway.ask(request, probes=True, deadline=max(deadline, time.monotonic()) + late)
        except Error as error:
            if error.code in _NO_READER:
                return False
            if isinstance(error, Unavailable) and (start or isinstance(error, Timeout)):
                kind = Timeout if isinstance(error, Timeout) else ConnectionLost
                raise kind(f"a part of the input may be missing: {error}", code=error.code, id=route[-1]) from None
            raise
    return True


class Feeder:
    """Sends sources to work, in the background.

    One task reads ahead while another sends. So a slow source is passed on at once, and a fast one in few requests.
    """

    def __init__(
        self,
        io: IO,
        post: Callable[[Piece, bool], Work[bool]],
        sources: Sequence[Source],
        end: Piece | None,
        on_failure: Callable[[BaseException], Work[None]],
    ) -> None:
        """end is the empty piece that ends the input after the sources, or None if the input stays open."""
        self._io, self._post, self._end, self._on_failure = io, post, end, on_failure
        self._pieces: collections.deque[Piece] = collections.deque()
        self._read = self._taken = 0  # Bytes. Each task changes only one of the two, so threads need no lock.
        self._is_read = self._is_stopped = False
        self._more, self._room = io.event(), io.event()
        self._reader = io.spawn(self._guard(self._read_all(sources)))
        self._sender = io.spawn(self._guard(self._send_all()))

    async def _guard(self, work: Work[None]) -> None:
        try:
            await work
        except (Exception, SystemExit) as error:
            if not self._is_stopped:
                self._halt()
                await self._on_failure(error)

    async def _read_all(self, sources: Sequence[Source]) -> None:
        for source in sources:
            while not self._is_stopped and (piece := await source.next()):
                if piece.data or piece.is_whole:
                    self._read += len(piece.data) or 1  # Empty messages must not pile up either.
                    self._pieces.append(piece)
                    self._more.set()
                await self._io.sleep(0)  # An iterator that never waits must not starve the event loop.
                while self._read - self._taken >= PIECE and not self._is_stopped:
                    await self._room.wait()
        self._is_read = True
        self._more.set()

    async def _send_all(self) -> None:
        while not self._is_stopped:
            is_read = self._is_read  # If it is set now, no more pieces are added.
            if not self._pieces and not is_read:
                await self._more.wait()
                continue
            batch = self._take() if self._pieces else self._end
            is_last = is_read and not self._pieces
            if not batch or not await self._post(batch, is_last and bool(self._end)) or is_last:
                self._halt()

    def _take(self) -> Piece:
        """Removes the first piece, and joins to it the following ones that can travel in the same request."""
        first = self._pieces.popleft()
        parts, size = [first.data], len(first.data)
        while self._pieces and not first.is_whole:
            following = self._pieces[0]
            if following.is_whole or following.type != first.type or size + len(following.data) > PIECE:
                break
            parts.append(self._pieces.popleft().data)
            size += len(following.data)
        self._taken += size or 1
        self._room.set()
        return first._replace(data=b"".join(parts))

    def _halt(self) -> None:
        self._is_stopped = True
        self._more.set()
        self._room.set()

    async def wait(self) -> None:
        """Waits until all is sent, or nothing more can be."""
        await self._sender.join()

    async def stop(self) -> None:
        """Ends both tasks. A thread that is stuck in the user's source is left behind, until that returns."""
        self._halt()
        self._reader.cancel("the job has ended")
        await self._sender.join(STOP_TIMEOUT)  # Its last request ends with the work, and leaves its connection open.
        self._sender.cancel("the job has ended")
        for task in self._sender, self._reader:
            await task.join(STOP_TIMEOUT)
