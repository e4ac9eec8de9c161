"""Keeps the text that a shared thread or task prints from the job that happened to start it."""

from __future__ import annotations

import contextlib
import contextvars
import sys
import threading
from typing import Any, Iterator

from .job import Job, _jobs, current
from .state import _worker

_users: set[str] = set()  # The first two owners of this worker's jobs. The schedule of an app is no user.

# In a function that asyncio.to_thread runs for a handler: the id of its thread.
_awaited_thread: contextvars.ContextVar[int] = contextvars.ContextVar("tandem_awaited_thread", default=0)


def _owner_of(job: Job) -> str:
    return (job.caller or "").partition("/")[0]


def _note_owner(job: Job) -> None:
    """Records which jobs run beside a job of another owner, now that job begins."""
    owner = _owner_of(job)
    if len(_users) < 2 and not owner.startswith("app:"):
        _users.add(owner)
    for other in _jobs.copy().values():
        if _owner_of(other) != owner:
            for one in job, other:  # With one user, the job of an app keeps its tag, which hides its late text.
                one._has_met_others = len(_users) > 1 or _owner_of(one) in _users


def _printing_job() -> Job | None:
    """Returns the job that may read what the calling code prints; see the feature "owners" in the protocol."""
    job = current()
    return None if job and job._has_met_others and not _serves_only(job) else job


def _serves_only(job: Job) -> bool:
    """Reports whether the calling code is the job's handler, or is awaited by that handler and by no other."""
    thread = threading.get_ident()
    if thread in (job._handler_thread, _awaited_thread.get()):
        return True
    if thread != _worker.main or not _worker.loop:
        return False
    reached, pending = set(), [sys.modules["asyncio"].current_task(_worker.loop)]
    while pending:
        if (future := pending.pop()) not in reached:
            reached.add(future)
            pending.extend(_awaiters(future))
    return reached & _worker.tasks == {job._handler_task}


def _awaiters(future: Any) -> Iterator[Any]:
    """Yields the tasks and futures that wait for future. Before Python 3.14, only its callbacks tell."""
    for callback, _ in getattr(future, "_callbacks", None) or ():
        receiver = getattr(callback, "__self__", None)  # A task or a TaskGroup.
        found = [receiver, getattr(receiver, "_parent_task", None), *getattr(callback, "args", ())]
        for index, cell in enumerate(getattr(callback, "__closure__", None) or ()):
            if callback.__code__.co_freevars[index] in ("outer", "waiter"):  # Those of gather, shield and wait.
                with contextlib.suppress(ValueError):  # The variable is not set yet.
                    found.append(cell.cell_contents)
        yield from filter(sys.modules["asyncio"].isfuture, found)
