"""The state that all threads of a worker share."""

from __future__ import annotations

import contextlib
import contextvars
import os
import queue
import select
import sys
import threading
import types
from typing import TYPE_CHECKING, Any, Callable

from .frames import _PIECE, _SMALL, _Arrival, _Frame, _Input, _write_all

if TYPE_CHECKING:
    import asyncio  # Other imports of it are inside functions, because it is slow to load.

_OWN_THREADS = 2  # How many threads serve starts.


class _Worker:
    """The state of serve. One thread reads frames. The main thread runs the event loop, or else one plain handler.

    Waking another thread costs more than a short job. So if the main thread has nothing else to do between two jobs, it
    reads the frames itself. That needs epoll, with which it can tell the other thread to ignore the input meanwhile.
    """

    def __init__(self) -> None:
        self.concurrency = max(1, int(os.environ.get("TANDEM_WORKER_CONCURRENCY", 1)))
        self.handlers: dict[Any, Any] = {}  # By name. The next three are sets of names.
        self.stream: set[str] = set()
        self.are_async: set[str] = set()
        self.take_bytes: set[str] = set()
        self.binary = False
        self.code_hash = ""  # The package tandem sets it, for the member of hello with that name.
        self.receive_bytes: Any = None  # The package tandem sets it, to get large values without a copy; see _Input.
        self.arrivals: dict[int, _Arrival] = {}  # The arguments that come in parts, until their calls.
        self.children: dict[int, int] = {}  # The job of each child process, if concurrency is above 1.
        self.reap_since: float | None = None  # When the latest canceled job began, until its children are reaped.
        self.loop: asyncio.AbstractEventLoop | None = None
        self.looping = False  # Whether _run_main is running the loop.
        self.tasks: set[asyncio.Task[None]] = set()  # The loop itself has only weak references to its tasks.
        self.for_main: queue.SimpleQueue[Callable[[], Any] | None] = queue.SimpleQueue()
        self.for_threads: queue.SimpleQueue[Callable[[], Any]] = queue.SimpleQueue()
        self.threads = 0  # How many threads take jobs from for_threads.
        self.tracers: dict[int, Callable[[Any], Any] | None] = {}  # By thread; see _thread_tracer.
        self.has_interrupted = False  # Whether any cancel was not safe.
        self.context = contextvars.Context()  # Each job gets a copy.
        self.main = threading.main_thread().ident or 0
        self.input = _Input()
        self.reading = threading.Lock()  # Guards the input.
        self.epoll: Any = None  # What the thread for frames waits on, if the main thread may read, too.
        self.main_reads = False  # Whether that epoll ignores the input.
        self.handles_signal = False  # See _enable_signal.
        self.monitors_errors = False  # See _monitor_errors.
        self.signal_wait = 0.5  # How many seconds _on_signal waits for the cancel frame.
        self.writing = threading.Lock()
        self.streams: list[Any] = []  # Standard output and error.
        self.forked = False  # Whether this is a child process of the worker.
        self.signal_exit: SystemExit | None = None  # Set when a signal handler has asked the process to end.
        self.has_greeted = False  # Whether hello was sent.
        self.stop_signal = ""  # The first SIGTERM or SIGINT that the program has caught.
        self.job_root: types.CodeType | None = None  # The function at which the stack of a plain handler ends.

    def write(self, frame: _Frame) -> None:
        head, raw = frame
        with self.writing:
            try:
                if not raw:
                    _write_all(head)
                elif isinstance(raw, str):
                    _write_all(head)
                    for start in range(0, len(raw), _PIECE):
                        _write_all(raw[start : start + _PIECE].encode())
                elif len(raw) <= _SMALL:
                    _write_all(head + bytes(raw))
                else:
                    for piece in (head, *getattr(raw, "_tandem_pieces", [raw])):
                        _write_all(piece)
            except BrokenPipeError:
                pass  # The node is gone, which also ends the input.

    def let_main_read(self, main_reads: bool) -> None:
        """Decides which thread wakes up when a frame arrives."""
        if self.epoll and self.main_reads != main_reads:
            self.main_reads = main_reads
            self.epoll.modify(3, 0 if main_reads else select.EPOLLIN)

    def get_loop(self) -> asyncio.AbstractEventLoop:
        if not self.loop:
            import asyncio

            loop = None
            if sys.version_info < (3, 10):  # There, queues and locks that exist already are tied to this loop.
                with contextlib.suppress(RuntimeError):
                    loop = asyncio.get_event_loop()
            self.loop = loop if loop and not (loop.is_closed() or loop.is_running()) else asyncio.new_event_loop()
            asyncio.set_event_loop(self.loop)
        return self.loop

    def post(self, action: Callable[[], Any] | None) -> None:
        """Has the main thread call action, outside of the event loop. None ends _run_main."""
        self.for_main.put(action)
        if self.loop:
            self.loop.call_soon_threadsafe(self.leave_loop)

    def leave_loop(self) -> None:
        if self.loop and self.looping:  # Otherwise a plain handler runs the loop for its own purposes.
            self.loop.stop()


_worker = _Worker()
