"""The exceptions that handlers get and raise."""

from __future__ import annotations

import inspect
import math
import re
import types
from typing import TYPE_CHECKING, Any, Callable, ClassVar

if TYPE_CHECKING:
    import datetime


class Canceled(BaseException):
    """Raised in a plain handler whose job is canceled. The text says who canceled the job, and why.

    In the handler's own thread, the exception is also a KeyboardInterrupt, so libraries clean up as they do at Ctrl-C.
    A child process that the handler waits for gets SIGINT. A query of psycopg, psycopg2, sqlite3 or duckdb is canceled.
    """

    _on_drop: Callable[[types.TracebackType | None], None] | None = None  # Called when the exception is dropped.

    def __reduce__(self) -> tuple[Any, ...]:
        return Canceled if type(self) is _Interrupt else type(self), self.args  # A copy has no _on_drop.

    def __del__(self) -> None:
        if self._on_drop and self.__traceback__:
            self._on_drop(self.__traceback__)


# Only the handler's own thread gets it. Elsewhere, a KeyboardInterrupt could end an event loop that other jobs need.
_Interrupt: type[Canceled] = type("Canceled", (Canceled, KeyboardInterrupt), {})


class BadRequest(ValueError):
    """Raise it if the caller is at fault. A gateway answers with status 422 and the text of the error."""


class Mismatch(BadRequest):
    """Raise it before any work, if the argument may be meant for another version of the handler.

    A queued run then goes to other machines, and uses no retry. If none takes it, it fails as a BadRequest.
    """

    _tandem_mismatch = True


class NoRetry(Exception):
    """Raise it to fail a run for good, even if the run has retries left."""

    _tandem_retry: ClassVar[dict[str, bool]] = {"no_retry": True}


class Retry(Exception):
    """Raise it to fail an attempt, and to choose the pause before the next one. The run needs a retry left.

    delay is seconds, a timedelta, or a text like "1m30s". Without it, the pause is the usual one.
    """

    def __init__(self, delay: float | datetime.timedelta | str | None = None, message: str = "") -> None:
        self.delay = None if delay is None else _seconds(delay)
        self._tandem_retry = {} if self.delay is None else {"retry_ms": max(1, round(min(self.delay, 1e9) * 1000))}
        super().__init__(message or "the job has asked for another attempt")

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.delay, str(self))


class Snooze(Exception):
    """Raise it in a queued run to run again after delay. That is no failure, and neither needs nor uses up a retry.

    delay is seconds, a timedelta, or a text like "1m30s". The attempt and the retries of the job both rise by one.
    """

    def __init__(self, delay: float | datetime.timedelta | str) -> None:
        self.delay = _seconds(delay)
        self._tandem_retry = {"snooze": True, **Retry(self.delay)._tandem_retry}
        super().__init__(  # Only a caller gets this text.
            "the job has asked to snooze, which only a queued run can do: queue the work"
        )

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.delay,)


def _seconds(delay: Any) -> float:
    units, part = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}, r"(\d+(?:\.\d+)?)(ms|[smhd])"
    if isinstance(delay, str) and re.fullmatch(f"(?:{part})+", delay):
        return sum(float(count) * units[unit] for count, unit in re.findall(part, delay))
    seconds = delay.total_seconds() if hasattr(delay, "total_seconds") else delay
    if not isinstance(seconds, (int, float)) or not 0 <= seconds < math.inf:
        raise ValueError(f'a delay is seconds, a timedelta, or a text like "1m30s", unlike {delay!r}')
    return float(seconds)


def _retry_members(error: BaseException) -> dict[str, Any]:
    """Returns what a NoRetry, Retry or Snooze adds to an error frame, also one from another copy of this module."""
    return dict(inspect.getattr_static(error, "_tandem_retry", {}))
