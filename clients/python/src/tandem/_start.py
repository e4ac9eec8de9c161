"""Gives a run its id, so that its start can be repeated."""

from __future__ import annotations

import math
import os
import time
import uuid
from typing import Any
from urllib.parse import quote

from ._background import ID_HEADER
from ._errors import ConnectionLost, Error, Timeout, Unavailable
from ._gateway import Gateway, Retry
from ._wire import Request

_FRESH = "&fresh=true"  # The gateway refuses the id if our clock would put the run in the wrong position.

_NOT_QUEUED = "nothing was queued"

_last_ticks = 0


def new_run_id() -> str:
    """Returns a value for the option run_id: a UUID of version 7. Gateways accept it for an hour."""
    global _last_ticks
    ticks = _last_ticks = max(time.time_ns() * 4096 // 1_000_000, _last_ticks + 1)  # The queue orders runs by id.
    high = (ticks >> 12) << 16 | 0x7000 | ticks & 0xFFF
    return str(uuid.UUID(int=high << 64 | 1 << 63 | int.from_bytes(os.urandom(8), "big") >> 2))


def new_id() -> str:
    """Returns a value for the option id. You can store it at any time before you queue the run."""
    return new_run_id()


new_id.__module__ = "tandem"  # A migration of Django stores the path of a default.


class StartRetry(Retry):
    """Adds an id to the request that starts a run, and then also repeats it while it is in doubt.

    A run without a queue or a key gets only an id that the caller has chosen, because the gateway must look it up.
    """

    is_in_doubt = False

    def __init__(self, gateway: Gateway, request: Request, chosen: object = None, deadline: float = math.inf) -> None:
        super().__init__(gateway, deadline)
        self._request, self._path, self._is_chosen = request, request.path, chosen is not None
        self.id = ""
        if chosen == "":
            raise ValueError("run_id is empty; pass None, or the result of tandem.new_run_id()")
        self._option = "id" if ID_HEADER in request.headers else "run_id"
        if ID_HEADER in request.headers:
            if self._is_chosen:
                raise TypeError("pass id or run_id, not both")
            self.id, self._is_chosen = request.headers[ID_HEADER], True
        elif self._is_chosen or "X-Tandem-Queue" in request.headers or "Idempotency-Key" in request.headers:
            self.id = str(chosen) if self._is_chosen else new_run_id()
            request.add_query("run=" + quote(self.id, safe=""))
            if not self._is_chosen and not gateway.shared.has_right_clock:
                request.path += _FRESH

    async def send(self, *, attempt: float = math.inf, late: float = 0) -> dict[str, Any]:
        """Returns the answer to the request. Gateway.ask explains the limits."""
        try:
            return await self._gateway.ask(
                self._request, probes=True, deadline=self._deadline, attempt=attempt, late=late, retry=self
            )
        except Error as error:
            self._explain(error)
            raise

    def accepted(self) -> None:
        if self._request.path.endswith(_FRESH):
            self._gateway.shared.has_right_clock = True

    def delay(self, error: Error, is_repeatable: bool = False) -> float:
        """Is like Retry.delay, but tries again without an id of its own that the gateway refuses.

        If it gives up while the run may exist, it raises ConnectionLost with the run's id.
        """
        if self.id and error.code == "run-id" and not self._is_chosen and not self.is_in_doubt:
            self.id, self._request.path = "", self._path  # A wrong clock, or the token of a job.
            return 0
        is_full = isinstance(error, Unavailable) and error.type == "queue_full"
        if is_full and "X-Tandem-Batch" not in self._request.headers:  # A batch may be larger than the queue.
            self._deadline = -math.inf
        is_lost = bool(self.id) and isinstance(error, ConnectionLost) and error.code != "key-in-doubt"
        self.is_in_doubt = self.is_in_doubt or is_lost
        if is_lost:
            self._request.path = self._request.path.removesuffix(_FRESH)
        try:
            return super().delay(error, is_lost and error.code != "silent")  # Silence has used up the time.
        except Error:
            if not self.is_in_doubt or (error.begun and not is_lost):
                raise
        raise ConnectionLost(error.args[0], code=error.code, http_status=error.http_status, id=self.id)

    def _explain(self, error: Error) -> None:
        """Makes the last error of the start say whether the run may exist."""
        is_queued = "X-Tandem-Queue" in self._request.headers
        is_lost = error.begun and isinstance(error, (ConnectionLost, Timeout))
        error.may_exist = self.is_in_doubt or is_lost or error.code == "key-running"
        if error.may_exist and error.code != "key-in-doubt":
            error.id = error.id if error.code == "key-running" else self.id or error.id
            how = "the same key" if "Idempotency-Key" in self._request.headers else f"{self._option}={self.id!r}"
            error.hint = "the run may exist" + (f"; a start with {how} returns it, or starts it" if self.id else "")
        elif isinstance(error, Unavailable) and is_queued and _NOT_QUEUED not in error.hint:
            error.hint = f"{_NOT_QUEUED}; {error.hint or 'try again later'}"
