"""Waiting for a run, and following it, while the cluster is away."""

from __future__ import annotations

import logging
import math
import random
import time
from typing import Any

from ._errors import ConnectionLost, Error, NotFound, Timeout, Unavailable
from ._gateway import Gateway, Retry
from ._wire import Request

SILENCE = 30.0  # A reader gives up a silent connection after that time. Runs wait that long for it.
MAX_PAUSE = 2.0  # Between two attempts.
WARN_AFTER = 3.0  # A shorter outage gets no warning.
REMIND_EVERY = 300.0
RELEARN = 20.0  # A server that has lost its history denies a run until the run's node has connected again.

_log = logging.getLogger("tandem")


class DefaultRetry(float):
    """A value of the option retry that the user has not given."""


DEFAULT_RETRY = DefaultRetry(30)


class OutageRetry(Retry):
    """Repeats the requests about one run until the deadline. The option retry limits that, if the user has given it."""

    def __init__(self, gateway: Gateway, deadline: float = math.inf) -> None:
        super().__init__(gateway, deadline)
        self._is_found = False
        self._failed_at = self._warned_at = -math.inf

    def accepted(self) -> None:
        self._is_found = True

    def delay(self, error: Error, is_repeatable: bool = False) -> float:
        gateway, now = self._gateway, time.monotonic()
        may_be_wrong = not (gateway.shared.is_known or gateway.saved) and self._deadline == math.inf
        if may_be_wrong or not isinstance(gateway.retry, DefaultRetry):
            return super().delay(error, is_repeatable)
        if self._is_passing(error):
            self._failed_at = now
        elif not (self._is_found and isinstance(error, NotFound) and now < self._failed_at + RELEARN):
            raise error
        if now >= self._deadline:
            raise Timeout(error.args[0], code="deadline") from None
        self._first_failure = self._first_failure or now
        is_long = error.code == "silent" or now >= self._first_failure + WARN_AFTER
        if is_long and now >= self._warned_at + REMIND_EVERY:
            self._warned_at = now
            _log.warning("still waiting for a run: %s", error.args[0])
        self._backoff = min(max(2 * self._backoff, error.retry_after), MAX_PAUSE)
        delay = min(self._backoff * random.uniform(0.5, 1), self._deadline - now)
        _log.info("trying again in %.1f s: %s", delay, error)
        return delay

    def _is_passing(self, error: Error) -> bool:
        """Reports whether error looks like an outage, which waiting may cure."""
        if isinstance(error, NotFound):  # Some proxies answer so while they have no gateway.
            return self._is_found and not error.code
        is_away = isinstance(error, (Unavailable, ConnectionLost)) or error.http_status == 504
        return is_away and error.code != "certificate"


async def ask_once(gateway: Gateway, path: str, deadline: float, retry: OutageRetry) -> dict[str, Any] | None:
    """Returns the answer to a GET, or None when the next attempt is due. That may have less time left to wait."""
    try:
        answer = await gateway.ask(Request("GET", path), silence=SILENCE, deadline=deadline, retry=Retry(gateway, 0))
    except Error as error:
        delay = retry.delay(error, is_repeatable=True)
    else:
        retry.accepted()
        retry.reset()
        return answer
    await gateway.io.sleep(delay)
    return None
