"""A job as its handler sees it: messages, progress and flow control."""

from __future__ import annotations

import _thread
import collections
import contextlib
import contextvars
import functools
import math
import os
import queue
import signal
import sys
import threading
import time
from typing import TYPE_CHECKING, Any, Callable, Generator, Iterator

from .after import After, _after_of
from .errors import BadRequest, Canceled, _Interrupt
from .frames import _MAX_FRAME, _PIECE, _at_most, _Frame, _frame, _members, _NoValue, _Raw, _size, _to_json
from .stacks import _raw_threads
from .state import _OWN_THREADS, _worker
from .stop import _Stop

if TYPE_CHECKING:
    import asyncio  # Other imports of it are inside functions, because it is slow to load.
    import datetime

slot = int(os.environ.get("TANDEM_WORKER_SLOT", 0))
"""The number of this worker in its pool, from 0. In a pool with `slots`, no two live workers have the same slot.

In a pool with `fork` and without `slots`, it exists only from setup on.
"""

_MAX_UNREAD = 16 << 20  # Bytes of messages that wait for a handler, if the node has no flow control.
_MAX_UNSENT = 4 << 20  # Bytes of messages that wait for the caller, if an async handler does not await job.send.
_BURST = 10  # So many reports of progress in a tenth of a second are sent at once. Of further ones, only the last is.


class Job:
    """One run of a handler. Iterate over it, with `for` or `async for`, to read the messages of the caller."""

    slot = slot  # The number of the worker in its pool.
    canceled: str | None = None  # After a cancel: who canceled the job, and why.
    _binary = False  # Whether the handler wants raw bytes.
    _task: asyncio.Task[None] | None = None  # Runs an async handler, until a cancel has reached it.
    _exposed: int | None = None  # The thread of a plain handler, while a cancel may interrupt it.
    _handler_thread: int | None = None  # That thread, until the handler has ended.
    _handler_task: asyncio.Task[None] | None = None  # Runs an async handler, until that has ended.
    _signal: str | None = None  # A signal during the job, after which its exit is no success.
    _has_met_others = False  # Whether a job of another owner has run at the same time.
    _stop: _Stop | None = None  # Set by a cancel.
    _cancel: tuple[int, str, str] | None = None  # Its time.time_ns, canceller and reason, if the node has sent it.
    _tracer: Any = None  # What sys.gettrace returned before the job.
    _is_tracked = True  # Whether the worker records what the job starts. The node may still ask after the job's end.
    _wait_until = 0.0  # How long a canceled job waits for its threads and tasks, by time.monotonic.
    _unread = _unsent = 0  # Bytes in the inbox and in the outbox.
    _consumed = 0  # Bytes of messages that were read, but not yet returned as credit.
    _progress: tuple[int, int, str] | None = None  # The latest report, until it is sent.
    _reports, _burst_end = 0, 0.0  # See _BURST.
    _input_ended = _over = _has_answered = _has_traced_threads = False

    def __init__(self, call: dict[str, Any] | None = None) -> None:
        get = (call or {}).get
        self.job_id: str | None = get("job_id")  # The id that `tandem cancel` takes.
        self.function: str = get("endpoint", "")  # The name of the function, or the path of a Django task.
        self._tick_ms: int = get("tick_ms", 0)
        self.node: str | None = get("node")  # The name of the node that runs the job.
        self.caller: str | None = get("caller")  # The name of the caller.
        self.caller_id: str | None = get("caller_id")  # The id of the request, run or calling actor.
        self.token: str | None = get("token")  # For $TANDEM_JOB_GATEWAY, if the pool has the setting calls.
        self.traceparent: str | None = get("traceparent")  # The W3C header of that name.
        self.tracestate: str | None = get("tracestate")  # The W3C header of that name.
        self.baggage: str | None = get("baggage")  # The W3C header of that name.
        self.deadline_ms: int | None = get("deadline_ms")  # How long the caller will wait.
        self.attempt: int = get("attempt", 1)  # Counts the attempts of a run, from 1.
        self.retries: int = get("retries", 0)  # How often the run may be repeated. The last attempt is retries + 1.
        self.after: After | None = _after_of(call) if call and get("after") else None
        self.id: int = get("id", 0)  # Matches frames to the job.
        self.mark: str | None = get("mark")  # The line of standard error at which the job's output begins.
        self._window: int = get("window", 0)  # 0 if the node has no flow control.
        self._max_bytes: int = get("max_bytes", 0)  # 0 if the node takes no raw bytes.
        self._may_move: bool = get("may_move", False)  # A mismatch returns its run to the queue.
        self._format: str = get("format", "")  # Of the argument.
        self._is_run = get("attempt") is not None
        self._work: dict[Any, Callable[[Any], bool]] = {}  # What the job has started, and how to ask if it still runs.
        self._borrowed: set[int] = set()  # The threads of pools that run what the job began before any cancel.
        self._began = time.monotonic()
        self._earlier_threads = _raw_threads()
        self._lock = threading.Lock()  # Guards the messages, the progress, the credit and the waiters.
        self._inbox: collections.deque[tuple[Any, int]] = collections.deque()  # Values, with the sizes of their frames.
        self._outbox: collections.deque[_Frame] = collections.deque()  # Messages that wait for credit.
        self._credit = self._window  # Bytes that the job may send.
        self._waiters: list[Callable[[], Any]] = []  # Each wakes a thread or coroutine at the next change.

    @property
    def tick(self) -> datetime.datetime | None:
        """The time for which a schedule has queued the run, in UTC. Other jobs, and a run by hand, have None."""
        import datetime

        return datetime.datetime.fromtimestamp(self._tick_ms / 1000, datetime.timezone.utc) if self._tick_ms else None

    def send(self, value: Any) -> Any:
        """Sends a message to the caller, and waits while the caller does not keep up. In async code, await it."""
        members, raw = self._encode(value)
        frame = _frame(f'"message","id":{self.id}{members}', raw)
        on_loop = _worker.looping and threading.get_ident() == _worker.main
        exposed = self._shield()
        if not self._window:
            _worker.write(frame)
        else:
            with self._lock:
                if self._credit > 0 and not self._outbox:
                    self._credit -= len(frame[0]) - 4 + len(raw)
                    _worker.write(frame)
                else:
                    self._queue(frame, on_loop)
        if on_loop:
            return _Sent(self)
        self._resume(exposed)
        running_loop = "asyncio" in sys.modules and getattr(sys.modules["asyncio"], "_get_running_loop", None)
        return _Sent(self) if running_loop and running_loop() else None  # The handler may run a loop of its own.

    def _queue(self, frame: _Frame, on_loop: bool) -> None:
        """Puts a message into the outbox. Unless that would block the loop, it waits for credit. The lock is held."""
        full = self._unsent > _MAX_UNSENT
        if on_loop and full and _worker.concurrency > 1:
            raise BufferError("the caller reads too slowly: use `await job.send(...)` to wait for it")
        self._outbox.append(frame)
        self._unsent += _size(frame)
        self._flush()
        if full or not on_loop:
            self._wait(lambda: not self._outbox)

    def progress(self, done: int, total: int | None = None, text: str = "") -> None:
        """Says how far the job is, in whole numbers. Its run shows the latest report. Async code does not await it."""
        if not (0 <= done < 1 << 63 and 0 <= (total or 0) < 1 << 63):
            raise ValueError(f"progress takes counts from 0, unlike {done!r} of {total!r}")
        if self.id:
            self._shielded(self._report, (int(done), int(total or 0), str(text or "")[:256]))

    def _report(self, progress: tuple[int, int, str]) -> None:
        """Sends progress. After a burst of reports, it leaves the latest one to the thread that follows cancels."""
        with self._lock:
            if (now := time.monotonic()) > self._burst_end:
                self._reports, self._burst_end = 0, now + 0.1
            self._reports += 1
            unsent, self._progress = self._progress, progress
            if self._reports <= _BURST or _worker.forked:
                self._send_progress()
            elif not unsent:
                _to_follow.put(None)

    def _send_progress(self) -> None:
        """Sends the latest report, unless that has happened. The lock is held."""
        if self._progress and not self._over:
            value = dict(zip(("done", "total", "text"), self._progress))
            self._progress = None
            _worker.write(_frame('"progress"' + _members(id=self.id, value=value)))

    def retire(self, reason: str) -> None:
        """Asks the node to replace this worker when its jobs have ended, for example because its device has failed."""
        self._shielded(_worker.write, _frame('"retire"' + _members(reason=str(reason)[:_PIECE])))

    @property
    def inbox(self) -> _Inbox:
        """The messages of the caller as a queue, for reading with a timeout. The job itself marks their end."""
        return _Inbox(self)

    def __iter__(self) -> Iterator[Any]:
        return iter(self._read, _END)

    def __aiter__(self) -> Job:
        return self

    async def __anext__(self) -> Any:
        await self._until(self._readable)
        self._check_task()
        if (value := self._take()) is _END:
            raise StopAsyncIteration
        return value

    def _readable(self) -> bool:
        return bool(self._inbox or self._input_ended or self._over or self.canceled)

    def _read(self) -> Any:
        """Waits for the next message, or for _END. After a cancel, it raises Canceled."""
        exposed = self._shield()
        try:
            with self._lock:
                self._wait(self._readable)
            return self._take()
        finally:
            self._resume(exposed)

    def _take(self) -> Any:
        """Returns the next message or _END, and returns credit to the node after half a window."""
        with self._lock:
            if not self._inbox:
                return _END
            value, size = self._inbox.popleft()
            self._unread -= size
            self._consumed += size
            if not self._window:
                self._notify()  # The thread that reads frames may be waiting for room.
            elif self._consumed >= self._window // 2:
                _worker.write(_frame(f'"credit","id":{self.id},"credit":{self._consumed}'))
                self._consumed = 0
        if isinstance(value, BadRequest):
            raise value
        return value

    def _receive(self, frame: dict[str, Any], size: int) -> None:
        """Handles a message, credit or cancel."""
        with self._lock:
            if frame["frame"] == "credit":
                self._credit += frame.get("credit", 0)
            elif frame["frame"] == "cancel" and not self.canceled:
                self._wait_until = time.monotonic() + frame.get("grace_ms", 0) / 2000  # Half of the grace period.
                self._stop = _Stop(self, frame.get("grace_ms", 0) / 1000 or 1, _jobs)
                if "canceller" in frame:
                    self._cancel = time.time_ns(), frame["canceller"], frame.get("reason", "")
                self.canceled = frame.get("why") or f"canceled by {frame.get('canceller')}: {frame.get('reason')}"
                self._interrupt()
            elif frame["frame"] == "message" and frame.get("end"):
                self._input_ended = True
            elif frame["frame"] == "message":
                self._wait(lambda: self._window > 0 or self._unread < _MAX_UNREAD or self._over)
                self._inbox.append((frame.get("value"), size))
                self._unread += size
            self._flush()
            self._notify()

    def _interrupt(self) -> None:
        """Makes the handler of a canceled job raise an exception."""
        if self._task and _worker.loop:
            _worker.loop.call_soon_threadsafe(self._cancel_task)
        elif self._exposed == _worker.main:
            signal.pthread_kill(_worker.main, signal.SIGURG)
        _to_follow.put(self)

    def _flush(self) -> None:
        """Sends what the credit allows. A job that is canceled or over drops the rest. The lock is held."""
        while self._outbox and (self._credit > 0 or self.canceled or self._over):
            frame = self._outbox.popleft()
            self._unsent -= _size(frame)
            if self._credit > 0 and not self._over:
                self._credit -= _size(frame)
                _worker.write(frame)

    def _notify(self) -> None:
        """Wakes the threads and coroutines that wait for this job's state to change. The lock is held."""
        while self._waiters:
            self._waiters.pop()()

    def _wait(self, ready: Callable[[], bool]) -> None:
        """Blocks until ready returns true. The lock is held, except while it blocks."""
        while not ready():
            waiter = threading.Lock()
            waiter.acquire()
            self._waiters.append(waiter.release)
            self._lock.release()
            try:
                waiter.acquire()
            finally:
                self._lock.acquire()

    async def _until(self, ready: Callable[[], bool]) -> None:
        """Is like _wait for async code. The lock is not held."""
        while not ready():
            import asyncio

            waiter = asyncio.get_running_loop().create_future()
            wake = functools.partial(_wake, waiter)
            with self._lock:
                if ready():
                    return
                self._waiters.append(wake)
            try:
                await waiter
            finally:
                with self._lock, contextlib.suppress(ValueError):
                    self._waiters.remove(wake)  # It is still there after a timeout.

    def _shield(self) -> bool:
        """Keeps a cancel from interrupting this thread, as it must not cut a frame. Returns whether it could before."""
        thread = threading.get_ident()
        if self._exposed != thread:
            return False
        if thread == _worker.main:
            self._exposed = None
        else:
            with self._lock:  # In Python 3.8, another thread holds it while it raises an exception in this one.
                self._exposed = None
            (lambda: None)()  # Python delivers such an exception at the latest when it enters a function.
        return True

    def _resume(self, exposed: bool) -> None:
        """Undoes _shield, and raises Canceled if the job is canceled, except in a thread that is not the job's."""
        if exposed and not self.canceled:
            self._exposed = threading.get_ident()
        if self.canceled and (exposed or current() is self):
            self._shield()
            raise (_Interrupt if exposed else Canceled)(self.canceled)

    def _shielded(self, function: Callable[..., Any], *args: Any) -> Any:
        """Calls function. If a cancel would interrupt it, Canceled is raised at a later point instead."""
        exposed = self._shield()
        try:
            return function(*args)
        finally:
            if exposed:
                self._exposed = threading.get_ident()
                if self._stop:
                    self._stop.poke(sys._getframe(), threading.get_ident())

    def _check_task(self) -> None:
        """Is like _resume for async code. Task.cancel is not enough: before Python 3.12, wait_for can swallow it."""
        if self.canceled and current() is self:
            import asyncio

            if self._task is asyncio.current_task():
                self._task = None
            raise asyncio.CancelledError

    def _cancel_task(self) -> None:
        task, self._task = self._task, None
        if task:
            task.cancel()

    def _encode(self, value: Any) -> tuple[str, _Raw]:
        """Returns the members and the raw bytes of a frame with that value."""
        if (kind := type(value)) is int or (kind is float and math.isfinite(value)):  # The encoder is slow to start.
            return f',"value":{value!r}', b""
        if value is None:
            return ',"value":null', b""
        if isinstance(value, (bytes, bytearray, memoryview)) and self._max_bytes:
            raw = bytes(value)
            return f',"bytes":{_at_most(len(raw), self._max_bytes)}', raw
        if hasattr(value, "_tandem_pieces"):  # The package tandem sends the arrays in a value without a copy.
            return (
                self._encode(bytes(value))
                if not self._max_bytes
                else (f',"bytes":{_at_most(len(value), self._max_bytes)}', value)
            )
        if isinstance(value, str) and len(value) > _PIECE and self._max_bytes and value.isascii():  # Probably base64.
            return f',"text":{_at_most(len(value), self._json_limit())}', value
        text = _to_json(value)
        if len(text) > _PIECE:
            _at_most(len(text), self._json_limit())
        return ',"value":' + text, b""

    def _json_limit(self) -> int:
        return max(_MAX_FRAME - 80, self._max_bytes * 4 // 3 + 1024)  # The rest is for the other members.

    def _adopt(self, work: Any, runs: Callable[[Any], bool]) -> None:
        """Records that the job has started a task, a future, or the like. runs(work) tells whether it still runs."""
        if self._is_tracked:
            self._work[work] = runs
            if hasattr(work, "add_done_callback"):
                work.add_done_callback(lambda done: self._work.pop(done, None))
            elif len(self._work) % 16 == 0:  # Only now and then, because it looks at all work.
                self._forget_finished()

    def _forget_finished(self) -> None:
        for work, runs in self._work.copy().items():
            if not runs(work):
                self._work.pop(work, None)

    def _leftover(self) -> str | None:
        """Names something that the job has started and that has not ended."""
        if _thread._count() == _OWN_THREADS and not self._work and not _worker.loop:
            return None
        if self._work:
            self._forget_finished()
            if left := self._left_work():
                return left
        for thread in threading.enumerate():  # Thread.is_alive can be wrong after a cancel has interrupted join.
            if getattr(thread, "_tandem_job", None) is self:
                return f"the thread {thread.name!r}"
        if _raw_threads() - self._earlier_threads:  # Such a thread may belong to any job.
            return "a thread of the module _thread"
        if sys.version_info >= (3, 12) and _worker.loop:  # Before 3.12, the task factory records tasks.
            import asyncio

            for task in asyncio.all_tasks(_worker.loop) - _worker.tasks:
                if task.get_context().get(_current) is self:
                    return _name_work(task)
        return self._left_work()  # A thread may have handed on its work just before it ended.

    def _left_work(self) -> str | None:
        return next(map(_name_work, self._work.copy()), None)


def _name_work(work: Any) -> str:
    if hasattr(work, "get_coro"):
        return f"the task {getattr(work.get_coro(), '__qualname__', work.get_name())!r}"
    name = getattr(work, "_tandem_name", None)
    return f"the function {name!r} in a thread of an executor" if name else "work in an executor or a process pool"


class _Sent(_NoValue):
    """What job.send returns on the event loop. Unlike a coroutine, it does not have to be awaited."""

    last_pause = 0.0

    def __init__(self, job: Job) -> None:
        self.job = job

    def __await__(self) -> Generator[Any, None, None]:
        if self.job._outbox:
            yield from self.job._until(lambda: not self.job._outbox).__await__()
        if time.monotonic() > _Sent.last_pause + 0.001:
            import asyncio

            yield from asyncio.sleep(0).__await__()  # A handler that awaits nothing else must not starve the loop.
            _Sent.last_pause = time.monotonic()
        self.job._check_task()


class _Inbox:
    """The reading methods of a queue.SimpleQueue."""

    def __init__(self, job: Job) -> None:
        self.job = job

    def qsize(self) -> int:
        return len(self.job._inbox) + self.job._input_ended

    def empty(self) -> bool:
        return not self.qsize()

    def get_nowait(self) -> Any:
        return self.get(False)

    def get(self, block: bool = True, timeout: float | None = None) -> Any:
        if timeout is not None or not block:
            deadline = time.monotonic() + ((block and timeout) or 0)
            while not self.job._readable():
                if time.monotonic() >= deadline:
                    raise queue.Empty
                time.sleep(0.001)
        return next(iter(self.job), self.job)


_END = object()  # Marks the end of a job's messages.


def _wake(waiter: asyncio.Future[None]) -> None:
    with contextlib.suppress(RuntimeError):  # The waiter's loop is closed.
        waiter.get_loop().call_soon_threadsafe(lambda: None if waiter.done() else waiter.set_result(None))


_jobs: dict[int, Job] = {}  # The jobs that have not ended, by id.
_to_follow: queue.SimpleQueue[Job | None] = queue.SimpleQueue()  # Canceled jobs. None says that progress is unsent.


# The client in the package tandem finds the job by the name of this variable, and reads its _began and _over.
_current: contextvars.ContextVar[Job | None] = contextvars.ContextVar("tandem_job", default=None)


def current() -> Job | None:
    """Returns the job for which the calling code runs: in a handler, and in the tasks and threads that it starts."""
    return _current.get() or getattr(threading.current_thread(), "_tandem_job", None)


def _set_slot(number: int) -> None:
    global slot
    slot = Job.slot = number


if "TANDEM_WORKER_FORK" in os.environ and "TANDEM_WORKER_SLOT" not in os.environ:
    del slot  # All workers would have the same value.


def _wrap(cls: type, name: str, wrapper: Callable[..., Any]) -> None:
    """Makes the calls that jobs make to a method go through wrapper(job, method, self, ...)."""
    method = getattr(cls, name)

    @functools.wraps(method)
    def wrapped(*args: Any, **kwargs: Any) -> Any:
        job = current()
        return wrapper(job, method, *args, **kwargs) if job else method(*args, **kwargs)

    setattr(cls, name, wrapped)
