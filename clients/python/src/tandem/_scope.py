"""The jobs that were started for one request of a web app."""

from __future__ import annotations

import contextvars
import threading
import weakref
from typing import Any, Generic, TypeVar

from ._errors import Canceled

J = TypeVar("J")


class Scope(Generic[J]):
    """Any task or thread may add jobs to it."""

    reason = ""  # Why its jobs were last canceled.
    is_closed = False

    def __init__(self, visit: Visit[J] | None = None) -> None:
        self.visit = visit
        self._jobs: weakref.WeakSet[J] = weakref.WeakSet()
        self._lock = threading.Lock()

    def add(self, job: J) -> None:
        with self._lock:
            if self.is_closed:
                raise self.canceled()
            self._jobs.add(job)

    def take(self, reason: str, closes: bool) -> list[J]:
        """Removes the jobs, and returns them. With closes, it refuses further ones."""
        with self._lock:
            jobs, self._jobs = self._jobs, weakref.WeakSet()
            self.reason, self.is_closed = reason, self.is_closed or closes
            return list(jobs)

    def canceled(self, begun: bool = False) -> Canceled:
        """Returns the error for work that has not begun, or for the reader of a run."""
        hint = "this code runs for that request; start a task that serves many in the app's lifespan"
        return Canceled(f"canceled: {self.reason}", code="canceled", reason=self.reason, begun=begun, hint=hint)


class Visit(Scope[J]):
    """Ends only if the visitor leaves. The scope of its request may also end with a failed handler."""


current: contextvars.ContextVar[Scope[Any] | None] = contextvars.ContextVar("tandem_scope", default=None)


def current_visit() -> Visit[Any] | None:
    """Returns the scope for waits and executors. A request has one only if its middleware is set to cancel these."""
    scope = current.get()
    return scope if scope is None or isinstance(scope, Visit) else scope.visit
