"""Repeats a cancel until its job has ended, and reports when the job has become clean."""

from __future__ import annotations

import contextlib
import signal
import threading
import time
from typing import Any

from .frames import _frame, _members
from .job import Job, _jobs, _to_follow
from .output import _PRINTING
from .processes import _helper_processes
from .state import _worker
from .stop import _monitor_errors, _thread_tracer

_unclean: dict[int, Job] = {}  # The latest jobs that have left something. A cancel may be on its way.


def _cancel_all(why: str) -> None:
    for job in _jobs.copy().values():
        job._receive({"frame": "cancel", "why": why}, 0)


def _follow_cancels() -> None:
    """Looks after each canceled job every 20 ms, until it has ended and has become clean. Also sends progress."""
    jobs: set[Job | None] = set()
    while True:
        jobs = {job for job in jobs if job and job._is_tracked}
        if not jobs:
            _monitor_errors(False)
            jobs.add(_to_follow.get())
        jobs.update(_to_follow.get() for _ in range(_to_follow.qsize()))
        time.sleep(0.02)  # A thread that streams soon reaches job.send, which is a safer point to stop.
        for job in filter(None, jobs):
            _follow_cancel(job)
        for job in _jobs.copy().values():
            if job._progress:
                with job._lock:
                    job._send_progress()


def _follow_cancel(job: Job) -> None:
    """Interrupts the handler again. If the job has answered and has become clean since, it tells the node."""
    with job._lock:
        if job._stop and (thread := job._exposed):
            job._stop.interrupt(thread)
        if job._stop and job._is_tracked:
            job._stop.unblock()
    if job._is_tracked and job._has_answered and not job._leftover():
        job._is_tracked = False
        processes = _other_processes(job) + _members(helpers=_helper_processes())
        _worker.write(_frame(f'"clean","id":{job.id}{processes}'))


def _remember_unclean(job: Job) -> None:
    """Keeps tracking a job that has ended with leftovers. Only the latest `concurrency` of them are kept."""
    _unclean[job.id] = job
    for old in list(_unclean)[: -_worker.concurrency]:
        if forgotten := _unclean.pop(old, None):
            forgotten._is_tracked = False


def _other_processes(job: Job) -> str:
    """Returns the member "others" of a frame, with the child processes of other jobs, or "" if they have none."""
    others = [pid for pid, owner in _worker.children.copy().items() if owner != job.id]
    return _members(others=others) if others else ""


def _on_signal(_: int, frame: Any) -> None:
    """Handles SIGURG, which the node sends before a cancel frame, and the thread for frames after it."""
    job = next(iter(_jobs.copy().values()), None)
    if job and job._stop:
        job._stop.unanswered = 0
    if not job or job._exposed != _worker.main:
        return
    if frame.f_globals is globals() and frame.f_code not in _PRINTING:
        return  # This may be a second signal, or a step. Otherwise the handler is about to send, read or end.
    # The signal may have cut a call in C short, so the handler must not go on before the frame has arrived.
    deadline = time.monotonic() + _worker.signal_wait
    while not job.canceled and time.monotonic() < deadline:
        time.sleep(0.0001)  # A handler that computes would keep the GIL from the other thread for 5 ms.
    if not job.canceled:  # Others send this signal, too, such as libraries in Go. They must not slow the jobs down.
        _worker.signal_wait /= 10
    elif job._stop:
        job._stop.on_signal(frame)


def _enable_signal(handles: bool) -> None:
    """Decides whether SIGURG interrupts the main thread. It would only disturb the code on the event loop."""
    if _worker.handles_signal != handles:
        _worker.handles_signal = handles
        signal.signal(signal.SIGURG, _on_signal if handles else signal.SIG_DFL)


def _allow_tracing() -> None:
    """Lets a cancel in another thread set a trace function for the calling one, to stop it at a safe point."""
    with contextlib.suppress(ImportError, AttributeError):  # Not every Python has ctypes.pythonapi.
        _worker.tracers[threading.get_ident()] = _thread_tracer()
