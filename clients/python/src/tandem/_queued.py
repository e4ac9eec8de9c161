"""A call that waits in the queue of the cluster."""

from __future__ import annotations

import math
from typing import Any

from . import _errors, _json, _scope, _wire
from ._attach import RunReader
from ._data import parse_run
from ._errors import ConnectionLost, Unavailable
from ._files import Source
from ._gateway import Gateway
from ._options import Options
from ._parent import Parent
from ._wire import Frame, Request


class QueuedCall(RunReader):
    """The gateway queues a run for it, and ends that run with the request or with the calling job."""

    def __init__(
        self, gateway: Gateway, target: _wire.Target, arg: Any, options: Options, program_job: Parent | None
    ) -> None:
        super().__init__(gateway, target, arg, timeout=options.timeout, key=options.key, program_job=program_job)
        self._options = options

    async def _prepare(self) -> tuple[Request, list[Source]]:
        if scope := _scope.current.get():
            scope.add(self)
        request = _wire.run_request(self._target, self._arg)
        if self._key is not None:
            _json.add_digest(request, self._gateway.headers)
        self._deadline = math.inf  # The timeout starts with the work.
        if self._timeout < math.inf:
            request.headers["X-Request-Timeout"] = _wire.duration(self._timeout)
        _wire.add_lost_after(request, self._options.lost_after)
        self._options.order.add_to(request)
        request.add_query("call=true")
        return request, []

    async def _handle(self, frame: Frame) -> tuple[Any] | None:
        if frame["type"] == "started" and (error := self._options.order.error_for(parse_run(frame["run"]))):
            await self._end_work(error.args[0])
            raise error
        return await super()._handle(frame)

    async def _conclude(self, end: Frame) -> Any:
        if not self._has_started or "run" in end:
            return await super()._conclude(end)
        error = _errors.from_problem(end.get("problem") or {"status": 502}, self.id)  # Only the reading has ended.
        raise self._unreadable(error) if isinstance(error, Unavailable) else error

    def _unreadable(self, error: Unavailable) -> ConnectionLost:
        """Replaces error, which the caller would take for a refusal, so that it would queue the run again."""
        return ConnectionLost(f"cannot read run {self.id}: {error}", code="disconnected", id=self.id)

    async def _outcome(self) -> Any:
        return await self.result()
