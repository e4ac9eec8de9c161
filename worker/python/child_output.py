"""Tags what the child processes of jobs print. On a worker with several users, text without a tag reaches no job."""

from __future__ import annotations

import contextlib
import functools
import os
import select
import sys
import threading
import traceback
from typing import Any

from .job import Job, _wrap
from .output import _Tagger, _taggers
from .owners import _serves_only
from .stacks import _function_name
from .state import _worker


class _ChildPipe:
    """Stands in for one standard stream that a child would inherit. Its thread ends when all writers have closed it."""

    def __init__(self, job: Job, tagger: _Tagger, is_awaited: bool) -> None:
        self.job, self.tagger = job, tagger
        self.is_awaited = is_awaited  # The handler waits for the child, so that serves no other job.
        self.lock = threading.Lock()  # Keeps the text in order, and the descriptor open during a read.
        self.reader, self.writer = os.pipe()
        os.set_blocking(self.reader, False)
        _child_pipes.add(self)
        thread = threading.Thread(target=self.copy, name="child output", daemon=True)
        thread.start()
        setattr(thread, "_tandem_job", None)  # It is no leftover of the job.

    def copy(self) -> None:
        poll = select.poll()
        poll.register(self.reader, select.POLLIN)
        while poll.poll() and self.drain():
            pass
        with self.lock:
            _child_pipes.discard(self)
            os.close(self.reader)

    def drain(self) -> bool:
        """Passes on what the pipe holds, and reports whether more may come."""
        with self.lock, contextlib.suppress(OSError, ValueError):  # The pipe is empty, or the stream is closed.
            if self not in _child_pipes or not (text := os.read(self.reader, 1 << 20)):
                return False
            self.tagger.send(self.job if self.is_awaited or not self.job._has_met_others else None, text)
        return True


_child_pipes: set[_ChildPipe] = set()


def _drain_children(job: Job) -> None:
    """Passes on what the children of a job have printed so far."""
    for pipe in _child_pipes.copy():
        if pipe.job is job and not _worker.forked:
            job._shielded(pipe.drain)


def _tagger_for(target: Any) -> _Tagger | None:
    """Returns the tagger for a descriptor or file, if that still leads to the node."""
    with contextlib.suppress(Exception):  # Popen reports what is wrong with it.
        fd = target if isinstance(target, int) else target.fileno()
        return next((t for t in _taggers if t.fd == fd and str(os.fstat(fd).st_ino) in t.pipes), None)
    return None


@functools.lru_cache(maxsize=None)
def _tag_children() -> None:
    """From now on, gives a _ChildPipe to the processes that jobs start with the module subprocess or asyncio."""
    import subprocess

    def start(job: Job, init: Any, process: Any, /, *args: Any, **kwargs: Any) -> None:
        def redirect() -> None:
            for name, inherited in ("stdout", 1), ("stderr", 2):
                if tagger := _tagger_for(inherited if kwargs.get(name) is None else kwargs[name]):
                    kwargs[name] = _ChildPipe(job, tagger, is_run and _serves_only(job)).writer
                    writers.append(kwargs[name])

        callers = (_function_name(frame) for frame, _ in traceback.walk_stack(sys._getframe()))
        is_run = any(name in ("subprocess.run", "subprocess.call") for name in callers)
        writers: list[int] = []
        try:
            if not _worker.forked and len(args) < 5:  # The fifth would be stdout.
                job._shielded(redirect)
            init(process, *args, **kwargs)
        finally:
            for fd in writers:
                os.close(fd)

    def wait(job: Job, wait: Any, /, *args: Any, **kwargs: Any) -> Any:
        status = wait(*args, **kwargs)
        _drain_children(job)  # The child's text comes before what the handler prints next.
        return status

    _wrap(subprocess.Popen, "__init__", start)
    _wrap(subprocess.Popen, "wait", wait)
