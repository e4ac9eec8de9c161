"""Tells clients that they are in a block of tandem.testing, where no request may reach a cluster."""

from __future__ import annotations

import contextvars
from typing import Any

URL = "http://tandem-testing.invalid"  # That of a client which is made in a block. Nothing connects to it.

own: contextvars.ContextVar[Any] = contextvars.ContextVar("tandem_recorder", default=None)
entered: list[Any] = []  # The recorders of all open blocks, the newest last.


def recorder() -> Any:
    """Returns the testing.Recorder of the calling code, or None. Threads inherit no context, and get the newest."""
    return own.get() or (next(reversed(entered), None) if entered else None)


def refusal(method: str, path: str) -> RuntimeError:
    """Returns the error for a request. It is no tandem.Error, which the tested code may take for an outage."""
    why = "tandem.testing records only new runs and schedules: mock this call, or test with tandem.local"
    if not recorder():
        why = "this client was made in a block of tandem.testing, and has none: make a new client"
    return RuntimeError(f"{method} {path.partition('?')[0]} needs a cluster, but {why}")
