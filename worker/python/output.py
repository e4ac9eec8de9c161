"""Tells the node which job has printed what."""

from __future__ import annotations

import contextlib
import os
import select
import sys
import threading
import time
from typing import Any

from .job import Job
from .owners import _printing_job
from .state import _worker


def _write_mark(job: Job) -> None:
    """Writes the line by which the node tells the job's standard error from that before or after it."""
    try:
        sys.stderr.flush()
    except Exception:
        pass  # The program has closed or replaced its standard error.
    try:
        if job.mark:
            os.write(2, f"{job.mark}\n".encode())
    except OSError:
        pass  # The program has closed its standard error.


class _Tagger:
    """Says whose output it is; see "Output of jobs" in the protocol.

    It replaces two methods of the buffer of a standard stream. So it also gets the output of those who hold the stream
    already, such as the handlers of logging.
    """

    def __init__(self, buffer: Any, secret: str, pipes: list[str]) -> None:
        self.fd, self.secret, self.pipes = buffer.fileno(), secret, pipes
        self.write_plain, self.flush_plain = buffer.write, buffer.flush
        self.room = getattr(select, "PIPE_BUF", 512) - len(secret) - 32  # Bytes of text after one tag.
        self.unsent: dict[tuple[Job | None, int], bytes] = {}  # The unfinished line of each job and thread.
        buffer.write, buffer.flush = self.write, self.flush

    def write(self, data: Any) -> Any:
        if _worker.forked:  # It may belong to a pool of processes that all jobs use.
            return self.write_plain(data)
        job, data = _printing_job(), bytes(memoryview(data))
        key = job, threading.get_ident()
        if len(text := self.unsent.pop(key, b"") + data) < self.room and job and not job._over:
            self.unsent[key] = text
        else:
            self.send(job, text)
        return len(data)

    def flush(self) -> None:
        if self.unsent and not _worker.forked:
            self.send(job := _printing_job(), self.unsent.pop((job, threading.get_ident()), b""))
        self.flush_plain()

    def finish(self, job: Job) -> None:
        """Sends the unfinished lines of a job that ends."""
        for owner, thread in list(self.unsent):
            if owner and (owner is job or owner._over):
                with contextlib.suppress(OSError, ValueError):  # The program has closed the stream.
                    self.send(owner, self.unsent.pop((owner, thread), b""))

    def send(self, job: Job | None, text: bytes) -> None:
        """Writes text in pieces that each have the job's tag, and are too short to mix with others in the pipe."""
        if text and str(os.fstat(self.fd).st_ino) not in self.pipes:  # The program has redirected the descriptor.
            self.write_plain(text)
            self.flush_plain()
            return
        for start in range(0, len(text), self.room):
            piece = text[start : start + self.room]
            while not self.try_write(f"{self.secret}>{job.id if job else 0} {len(piece)}\n".encode() + piece):
                time.sleep(0.001)

    def try_write(self, data: bytes) -> bool:
        with contextlib.suppress(BlockingIOError):  # A child process may have made the pipe nonblocking.
            return bool(os.write(self.fd, data))
        return False


_taggers: list[_Tagger] = []

# A handler that prints in a loop gets nearly all of its signals in these functions, because they release the GIL.
_PRINTING = {method.__code__ for method in (_Tagger.write, _Tagger.flush, _Tagger.send, _Tagger.try_write)}


def _prepare_output() -> None:
    """Lets each line reach the node at once, so that it goes to the right job, and a crash does not lose it."""
    secret, pipes = os.environ.pop("TANDEM_WORKER_OUTPUT", ""), os.environ.pop("TANDEM_WORKER_PIPES", "").split(",")
    out: Any
    for out in sys.__stdout__, sys.__stderr__, sys.stdout, sys.stderr:
        with contextlib.suppress(Exception):  # A library may have replaced it.
            out.reconfigure(line_buffering=True)
            if out not in _worker.streams:
                _worker.streams.append(out)
            if secret and str(os.fstat(out.fileno()).st_ino) in pipes:
                out.reconfigure(write_through=True)  # The thread that prints must be the one that calls the buffer.
                if "write" not in vars(out.buffer):
                    _taggers.append(_Tagger(out.buffer, secret, pipes))
    with contextlib.suppress(Exception):  # Not every Python has ctypes.
        import ctypes

        libc = ctypes.CDLL(None)
        stdout = ctypes.c_void_p.in_dll(libc, "__stdoutp" if sys.platform == "darwin" else "stdout")
        libc.fflush(stdout)
        libc.setvbuf(stdout, None, 1, ctypes.c_size_t(0))  # 1 is _IOLBF.


def _unbuffer_new_streams() -> None:
    """Prepares streams that have replaced the standard ones. Otherwise a later job would get their text."""
    out: Any
    for out in sys.stdout, sys.stderr:
        if out not in _worker.streams:
            with contextlib.suppress(Exception):  # It need not be a file.
                if out.fileno() in (1, 2):
                    out.reconfigure(line_buffering=True, write_through=True)  # That also flushes it.


def _flush_output(job: Job) -> None:
    """Sends what a job that ends has printed without a newline."""
    _unbuffer_new_streams()
    for tagger in _taggers:
        if tagger.unsent:
            tagger.finish(job)
    for out in _worker.streams if not _taggers else ():
        try:
            out.flush()
        except Exception:
            pass  # The program has closed it.
