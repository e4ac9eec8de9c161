"""A call that waits in the queue of the cluster."""

from __future__ import annotations

import copy
import math
from typing import Any

from . import _scope
from ._attach import Attachment
from ._data import parse_run
from ._errors import ConnectionLost, Error, Unavailable
from ._files import Source
from ._gateway import Exchange, Gateway
from ._order import Order
from ._parent import NO_PARENT, Parent
from ._start import StartRetry
from ._wire import Frame, Request

UNATTENDED = 60.0  # How long the run outlasts a client that dies. That is enough to attach again.


class TiedRun(Attachment):
    """A job that queues a run, reads it and owns it: leaving the job cancels the run."""

    def __init__(self, gateway: Gateway, queueing: Request, order: Order, program_job: Parent | None) -> None:
        super().__init__(gateway, "", 0, None, True)
        self._queueing, self._order, self._program_job = queueing, order, program_job

    async def _begin(self) -> tuple[Request, list[Source]]:
        await super()._begin()
        if scope := _scope.current.get():
            scope.add(self)
        self._queueing.headers.update(self._parent.headers(is_run=True))
        self._parent, self._deadline = NO_PARENT, math.inf  # No gateway ends a run with its parent.
        return self._queueing, []

    async def _prepare(self) -> tuple[Request, list[Source]]:
        return self._queueing, []

    async def _start(self, request: Request) -> None:
        run = parse_run(await self._queue(request))
        self.id = run.id
        if error := self._order.error_for(run):
            raise error
        await super()._start(request)

    async def _queue(self, request: Request) -> dict[str, Any]:
        """Is like Gateway.ask. If it is interrupted, the exchange stays open, so that the job can learn its id."""
        request = copy.copy(request)
        retry = StartRetry(self._gateway, request)
        while True:
            if self._withdrawal:
                raise self._canceled(None)
            self._exchange, self._owns_work = Exchange(self._gateway), True
            try:
                await self._exchange.send(request)
                retry.accepted()
                answer = await self._exchange.json()
                self._exchange.close()
                return answer
            except Error as error:
                self._owns_work = error.begun or retry.is_in_doubt
                delay = retry.delay(error)
                self.id = retry.id if retry.is_in_doubt else self.id
            self._exchange.close()
            await self._io.sleep(delay)

    async def _connect(self, request: Request) -> None:
        self._owns_work = True
        await super()._connect(request)

    async def _read_frame(self) -> Frame:
        try:
            return await super()._read_frame()
        except Unavailable as error:  # The caller would take it for a refusal, and queue the run again.
            raise ConnectionLost(f"cannot read run {self.id}: {error}", code="disconnected", id=self.id) from None

    def _lost(self, error: ConnectionLost) -> BaseException:
        why = super()._lost(error)
        self._owns_work = True  # A disconnect does not end a run.
        return why

    async def _outcome(self) -> Any:
        return await self.result()
