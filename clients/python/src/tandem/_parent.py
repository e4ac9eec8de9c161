"""Finds the job in which the calling code runs, so that its requests inherit the job's cancel, deadline and trace."""

from __future__ import annotations

import contextvars
import math
import os
import threading
from typing import Any, NamedTuple
from urllib.parse import quote


class Parent(NamedTuple):
    """The job that sends a request. The default stands for none."""

    id: str | None = None
    node: str | None = None
    traceparent: str | None = None
    baggage: str | None = None
    deadline: float = math.inf  # By time.monotonic.
    job: Any = None  # The worker.Job, if the parent is a handler.
    tracestate: str | None = None

    @property
    def is_canceled(self) -> bool:
        return bool(self.job and self.job.canceled)

    def headers(self) -> dict[str, str]:
        """Returns the headers of a request. A run outlives its parent, but belongs to its tree."""
        headers = {"Traceparent": self.traceparent, "Tracestate": self.tracestate, "Baggage": self.baggage}
        if self.id and self.node:
            headers["X-Tandem-Parent"] = f"{self.id}@{quote(self.node, safe='')}"
        return {name: value for name, value in headers.items() if value}


NO_PARENT = Parent()


def of_program() -> Parent:
    """Returns the job that runs this program. Its pool has set the variables."""
    found = [os.environ.get(name) for name in ("TANDEM_JOB_ID", "TANDEM_JOB_NODE", "TRACEPARENT", "BAGGAGE")]
    tracestate = os.environ.get("TRACESTATE")
    return Parent(found[0], found[1], found[2], found[3], tracestate=tracestate) if any(found) else NO_PARENT


def find_parent(program: Parent | None) -> Parent:
    """Returns the job of the calling handler, or else program. For None, the client wants no parent."""
    if program is None:
        return NO_PARENT
    if (job := _handler_job()) is None:
        return program
    if job._over:  # The calling task or thread has outlived the job that started it.
        return NO_PARENT
    # After a cancel, the job cleans up. The deadline may be what has canceled it.
    deadline = job._began + job.deadline_ms / 1000 if job.deadline_ms and not job.canceled else math.inf
    return Parent(job.job_id, job.node, job.traceparent, job.baggage, deadline, job, job.tracestate)


def _handler_job() -> Any:
    """Returns the worker.Job of the calling code, or None.

    It does not import the worker helper, because the program may have saved a copy of its own, under any name.
    """
    for variable, job in contextvars.copy_context().items():
        if variable.name == "tandem_job" and job:
            return job
    return getattr(threading.current_thread(), "_tandem_job", None)
