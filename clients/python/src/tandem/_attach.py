"""Reading the output of a run."""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Callable
from typing import Any

from . import _errors, _scope, _wire
from ._cancel import cancel
from ._data import parse_run
from ._errors import Error, NotFound, OutputLost
from ._files import Source
from ._gateway import Gateway, Retry
from ._job import AsyncJob
from ._outage import SILENCE, OutageRetry
from ._wire import Frame, Request


class RunReader(AsyncJob[Any]):
    """A job whose frames come from the output of a run, which may have gaps."""

    _kind = "runs"
    _dropped = 0

    async def _handle(self, frame: Frame) -> tuple[Any] | None:
        self._dropped += frame.get("dropped", 0)
        return await super()._handle(frame)

    async def __anext__(self) -> Any:
        try:
            return await super().__anext__()
        except StopAsyncIteration:
            self._check_complete()
            raise

    async def save(self, destination: Any) -> Any:
        result = await super().save(destination)
        self._check_complete()
        return result

    def _check_complete(self) -> None:
        """Raises OutputLost after a gap. That comes last, so that the reader gets all that is left."""
        if self._dropped:
            message = f"{self._dropped} frames of the output of run {self.id} are no longer kept"
            raise OutputLost(message, code="gap", id=self.id) from None


class Attachment(RunReader):
    """A job that reads a run and does not own it. After a lost connection, it goes on after the last frame it has."""

    _max_silence = SILENCE

    def __init__(
        self,
        gateway: Gateway,
        id: str,
        after: int,
        tail: int | None,
        follow: bool,
        attempt: int | None,
        patience: float,
        prove: Callable[[], Awaitable[None]],
    ) -> None:
        self._prove = prove  # It raises unless the id may be used.
        self._impatient = gateway.impatient(patience)
        gateway = gateway if follow else self._impatient
        super().__init__(gateway, id)
        self.id, self.seq, self._tail, self._follow = id, after, tail, follow
        self._attempt = attempt
        self._retry = OutageRetry(gateway) if follow else Retry(gateway)
        self._is_connected = False

    async def _cancel_by_id(self, id: str, reason: str, kill: bool) -> None:
        await self._prove()
        with contextlib.suppress(NotFound):
            await cancel(self._impatient, self._parent, self._kind, id, reason, kill)

    def _request(self) -> Request:
        tail, follow = None if self.seq else self._tail, None if self._follow else "false"
        query = {"after": self.seq or None, "tail": tail, "follow": follow, "attempt": self._attempt}
        return Request("GET", _wire.path("runs", self.id, "events", logs=bool(self._logs), **query))

    async def _prepare(self) -> tuple[Request, list[Source]]:
        await self._prove()
        self._scope = _scope.current_visit()
        return self._request(), []

    async def _start(self, request: Request) -> None:
        while not (self._has_started or self._has_ended):
            await self._handle(await self._read_frame())

    async def _read_frame(self) -> Frame:
        while True:
            if self._scope and self._scope.is_closed:  # Heartbeats bring the reader of a silent run here, too.
                await self._disconnect()
                raise self._scope.canceled(begun=True)
            try:
                if not self._is_connected:
                    await self._connect(self._request())
                    self._is_connected = True
                frame = await super()._read_frame()
                if frame["type"] == "end" and "run" not in frame:  # Only the reading has ended.
                    raise _errors.from_problem(frame.get("problem") or {"status": 502}, self.id)
                if frame["type"] == "started":
                    self._retry.accepted()
                    self._tail = None  # Another tail would leave out what the run writes during an outage.
                else:
                    self._retry.reset()
                return frame
            except Error as error:
                self._is_connected = False
                await self._disconnect()
                if self._interruption:
                    raise self._interruption from None
                if self._withdrawal and isinstance(self._retry, OutageRetry):  # It must not keep a canceled run going.
                    self._retry = Retry(self._gateway)
                delay = self._retry.delay(error, is_repeatable=True)
            await self._io.sleep(delay)

    async def _handle(self, frame: Frame) -> tuple[Any] | None:
        self.seq = frame.get("seq", self.seq)
        if frame["type"] == "end":
            run = parse_run(frame["run"])  # It is not over if the client does not follow.
            frame = {**frame, "instance": run.instance} if run.is_over else {"type": "end"}
        return await super()._handle(frame)
