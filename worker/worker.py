"""Turns a Python program into a worker of a Tandem pool. Needs only Python 3.8 or later.

    def resize(job, arg):          # Callers call it: it gets an argument and returns a result.
        return {"width": arg["width"] // 2}

    def count(job, n):             # Callers open it: a generator streams what it yields.
        yield from range(n)

    @worker.stream
    async def double(job, arg):    # A stream can also receive messages, and send them without yield.
        async for n in job:
            await job.send(n * 2)

    worker.serve(resize, count, double)

Values are JSON. A handler may also return bytes and numpy values. It gets bytes if its argument is annotated so.

A cancel raises asyncio.CancelledError where an async handler awaits, and worker.Canceled in a plain handler, at any
line that is not known to be unsafe; see _Stop. Clean up in `finally`. The worker stays if the job leaves no thread,
task or process behind. To know that, serve wraps Thread.start and a few similar methods; see _track_work.

What a handler prints or logs belongs to its job, and so does the output of its tasks and threads; see _Tagger.

Each job has its own copy of the context variables, as they are after setup. If the program has imported
OpenTelemetry, the job's span and baggage are current, also in the threads that it starts; see _join_trace.

All async handlers share one event loop. With `concurrency` above 1, plain handlers run in threads. There, a cancel
ends a wait for a query, an HTTP/1 answer, a child process, a queue.Queue, an event or a future. It cannot end other
blocking calls, such as time.sleep and Lock.acquire. It arrives when the call returns, unless that place is unsafe.
"""
from __future__ import annotations

import _thread, base64, binascii, collections, concurrent.futures, contextlib, contextvars, dis, functools, gc, inspect
import io, json, math, os, queue, re, select, signal, stat, sys, threading, time, traceback, types
from typing import TYPE_CHECKING, Any, AsyncGenerator, Callable, Generator, Iterator, NamedTuple, NoReturn, Tuple
from typing import TypeVar, Union

if TYPE_CHECKING:
    import asyncio  # Other imports of it are inside functions, because it is slow to load.
    import datetime

Handler = TypeVar("Handler", bound=Callable[..., Any])
_Raw = Union[bytes, str]  # What follows the JSON of a frame. A str is ASCII.
_Frame = Tuple[bytes, _Raw]  # The length and the JSON, and the raw bytes.

slot = int(os.environ.get("TANDEM_WORKER_SLOT", 0))
"""The number of this worker in its pool, from 0. In a pool with `slots`, no two live workers have the same slot.

In a pool with `fork` and without `slots`, it exists only from setup on.
"""

_MAX_FRAME = 16 << 20  # Bytes of JSON in a frame, unless the node allows more.
_MAX_UNREAD = 16 << 20  # Bytes of messages that wait for a handler, if the node has no flow control.
_MAX_UNSENT = 4 << 20  # Bytes of messages that wait for the caller, if an async handler does not await job.send.
_OWN_THREADS = 2  # How many threads serve starts.
_PATIENCE = 0.2  # Seconds that a cancel waits at most of the places where it could do harm.
_BLOCKED = 0.01  # Seconds after which the main thread counts as blocked if it has not moved.
_SMALL = 16 << 10  # So many bytes are cheap to copy: they are read ahead, or joined for one write.
_BURST = 10  # So many reports of progress in a tenth of a second are sent at once. Of further ones, only the last is.
_PIECE = 192 << 10  # Larger values are converted in pieces, because fresh memory is slow. A multiple of 3, for base64.


class Canceled(BaseException):
    """Raised in a plain handler whose job is canceled. The text says who canceled the job, and why.

    In the handler's own thread, the exception is also a KeyboardInterrupt, so libraries clean up as they do at Ctrl-C.
    A child process that the handler waits for gets SIGINT. A query of psycopg, psycopg2, sqlite3 or duckdb is canceled.
    """

    _stop: _Stop | None = None

    def __reduce__(self) -> tuple[Any, ...]:
        return Canceled if type(self) is _Interrupt else type(self), self.args  # A copy has no _stop.

    def __del__(self) -> None:
        if self._stop and self.__traceback__:
            self._stop.repeat_if_lost(self.__traceback__)


# Only the handler's own thread gets it. Elsewhere, a KeyboardInterrupt could end an event loop that other jobs need.
_Interrupt: type[Canceled] = type("Canceled", (Canceled, KeyboardInterrupt), {})


class BadRequest(ValueError):
    """Raise it if the caller is at fault. A gateway answers with status 422 and the text of the error."""


class NoRetry(Exception):
    """Raise it to fail a run for good, even if the run has retries left."""

    _tandem_retry = {"no_retry": True}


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


def _seconds(delay: Any) -> float:
    units, part = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}, r"(\d+(?:\.\d+)?)(ms|[smhd])"
    if isinstance(delay, str) and re.fullmatch(f"(?:{part})+", delay):
        return sum(float(count) * units[unit] for count, unit in re.findall(part, delay))
    seconds = delay.total_seconds() if hasattr(delay, "total_seconds") else delay
    if not isinstance(seconds, (int, float)) or not 0 <= seconds < math.inf:
        raise ValueError(f'a delay is seconds, a timedelta, or a text like "1m30s", unlike {delay!r}')
    return float(seconds)


def _retry_members(error: BaseException) -> dict[str, Any]:
    """Returns what a NoRetry or Retry adds to an error frame, also if it is from another copy of this module."""
    return dict(inspect.getattr_static(error, "_tandem_retry", {}))


class After(NamedTuple):
    """How the run, batch or tree has ended for which a run has waited."""

    id: str
    state: str  # Like "ok", "error" or "canceled".
    canceller: str = ""
    reason: str = ""


class Job:
    """One run of a handler. Iterate over it, with `for` or `async for`, to read the messages of the caller."""

    slot = slot  # The number of the worker in its pool.
    canceled: str | None = None  # After a cancel: who canceled the job, and why.
    _binary = False  # Whether the handler wants raw bytes.
    _task: asyncio.Task[None] | None = None  # Runs an async handler, until a cancel has reached it.
    _exposed: int | None = None  # The thread of a plain handler, while a cancel may interrupt it.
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
        self.job_id: str | None = get("job_id")  # The id that `node cancel` takes.
        self.node: str | None = get("node")  # The name of the node that runs the job.
        self.caller: str | None = get("caller")  # The name of the caller.
        self.caller_id: str | None = get("caller_id")  # The id of the request, run or calling actor.
        self.token: str | None = get("token")  # For $TANDEM_JOB_GATEWAY, if the pool has the setting calls.
        self.traceparent: str | None = get("traceparent")  # The W3C header of that name.
        self.baggage: str | None = get("baggage")  # The W3C header of that name.
        self.deadline_ms: int | None = get("deadline_ms")  # How long the caller will wait.
        self.attempt: int = get("attempt", 1)  # Counts the attempts of a run, from 1.
        self.retries: int = get("retries", 0)  # How often the run may be repeated. The last attempt is retries + 1.
        after = get("after")
        self.after: After | None = After._make(after.get(name, "") for name in After._fields) if after else None
        self.id: int = get("id", 0)  # Matches frames to the job.
        self.mark: str | None = get("mark")  # The line of standard error at which the job's output begins.
        self._window: int = get("window", 0)  # 0 if the node has no flow control.
        self._max_bytes: int = get("max_bytes", 0)  # 0 if the node takes no raw bytes.
        self._is_plain: bool = get("plain", False)  # The argument only looks like a message of the package tandem.
        self._work: dict[Any, Callable[[Any], bool]] = {}  # What the job has started, and how to ask if it still runs.
        self._borrowed: set[int] = set()  # The threads of executors that run what the job began before any cancel.
        self._began = time.monotonic()
        self._earlier_threads = _raw_threads()
        self._lock = threading.Lock()  # Guards the messages, the progress, the credit and the waiters.
        self._inbox: collections.deque[tuple[Any, int]] = collections.deque()  # Values, with the sizes of their frames.
        self._outbox: collections.deque[_Frame] = collections.deque()  # Messages that wait for credit.
        self._credit = self._window  # Bytes that the job may send.
        self._waiters: list[Callable[[], Any]] = []  # Each wakes a thread or coroutine at the next change.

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
        if self.id and _worker.can_report:
            self._shielded(self._report, (int(done), int(total or 0), str(text or "")[:256]))

    def _report(self, progress: tuple[int, int, str]) -> None:
        with self._lock:
            if (now := time.monotonic()) > self._burst_end:
                self._reports, self._burst_end = 0, now + 0.1
            self._reports += 1
            unsent, self._progress = self._progress, progress
            if self._reports <= _BURST or _worker.forked:
                self._send_progress()
            elif not unsent:
                _worker.to_follow.put(None)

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
                self._stop = _Stop(self, frame.get("grace_ms", 0) / 1000 or 1)
                if "canceller" in frame:
                    self._cancel = time.time_ns(), frame["canceller"], frame.get("reason", "")
                self.canceled = frame.get("why") or f"canceled by {frame.get('canceller')}: {frame.get('reason')}"
                _worker.interrupt(self)
            elif frame["frame"] == "message" and frame.get("end"):
                self._input_ended = True
            elif frame["frame"] == "message":
                self._wait(lambda: self._window > 0 or self._unread < _MAX_UNREAD or self._over)
                self._inbox.append((frame.get("value"), size))
                self._unread += size
            self._flush()
            self._notify()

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
        """Calls function. If a cancel would interrupt it, Canceled is raised at a later place instead."""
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
        if (kind := type(value)) is int or kind is float and math.isfinite(value):  # The encoder is slow to start.
            return f',"value":{value!r}', b""
        if value is None:
            return ',"value":null', b""
        if isinstance(value, (bytes, bytearray, memoryview)) and self._max_bytes:
            raw = bytes(value)
            return f',"bytes":{_checked(len(raw), self._max_bytes)}', raw
        if hasattr(value, "_tandem_pieces"):  # The package tandem sends the arrays in a value without a copy.
            return self._encode(bytes(value)) if not self._max_bytes else (
                f',"bytes":{_checked(len(value), self._max_bytes)}', value)
        if isinstance(value, str) and len(value) > _PIECE and self._max_bytes and value.isascii():  # Probably base64.
            return f',"text":{_checked(len(value), self._json_limit())}', value
        text = _to_json(value)
        if len(text) > _PIECE:
            _checked(len(text), self._json_limit())
        return ',"value":' + text, b""

    def _json_limit(self) -> int:
        return max(_MAX_FRAME - 80, self._max_bytes * 4 // 3 + 1024)  # The rest is for the other members.

    def _adopt(self, work: Any, runs: Callable[[Any], bool]) -> None:
        """Records that the job has started work: a task, a future, or the like."""
        if self._is_tracked:
            self._work[work] = runs
            if hasattr(work, "add_done_callback"):
                work.add_done_callback(lambda done: self._work.pop(done, None))
            elif len(self._work) % 16 == 0:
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


class _Sent:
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
            deadline = time.monotonic() + (block and timeout or 0)
            while not self.job._readable():
                if time.monotonic() >= deadline:
                    raise queue.Empty
                time.sleep(0.001)
        return next(iter(self.job), self.job)


_END = object()  # Marks the end of a job's messages.


def _wake(waiter: asyncio.Future[None]) -> None:
    with contextlib.suppress(RuntimeError):  # The waiter's loop is closed.
        waiter.get_loop().call_soon_threadsafe(lambda: None if waiter.done() else waiter.set_result(None))


def _checked(length: int, limit: int) -> int:
    if length > limit:
        raise ValueError(f"the value is {length} bytes long, more than {limit}")
    return length


class _Input:
    """Reads descriptor 3. Only fill reads ahead, so no frame stays in the buffer, where epoll would not see it."""

    def __init__(self) -> None:
        self.data, self.at = b"", 0

    def fill(self) -> None:
        """Waits for the next frames."""
        self.data, self.at = os.read(3, _SMALL), 0
        if not self.data:
            raise EOFError

    def read(self, size: int, receive: Any = None) -> Any:
        """Returns the next size bytes.

        If some have yet to arrive and receive is given, it fills the views that receive(size) yields instead, and
        returns what that generator returns.
        """
        if self.at + size <= len(self.data):
            self.at += size
            return self.data[self.at - size:self.at]
        return _Arrival((receive or _receive_bytes)(size)).add(self, size)

    def read_into(self, view: memoryview) -> None:
        start = self.data[self.at:self.at + len(view)]
        self.at += (done := len(start))
        view[:done] = start
        while done < len(view):
            if not (count := os.readv(3, [view[done:]])):
                raise EOFError
            done += count


class _Arrival:
    """The raw bytes of a value, which may come in parts. They fill the views of a generator that returns the value."""

    def __init__(self, views: Generator[memoryview, None, Any]) -> None:
        self.views = views
        self.value: Any = None
        self.next_view()

    def next_view(self) -> None:
        self.at = 0
        try:
            self.view: memoryview | None = next(self.views)
        except StopIteration as end:
            self.view, self.value = None, end.value

    def add(self, pipe: _Input, size: int) -> Any:
        """Reads the next size bytes. After the last ones, it returns the value."""
        while self.view is not None:
            count = min(size, len(self.view) - self.at)
            with self.view[self.at:self.at + count] as room:
                pipe.read_into(room)
            self.at += count
            size -= count
            if self.at < len(self.view):
                break
            self.next_view()
        return self.value


def _receive_bytes(size: int) -> Generator[memoryview, None, bytes]:
    whole = io.BytesIO(bytes(size))  # Unlike a bytearray, it becomes bytes without a copy.
    with whole.getbuffer() as view:
        yield view
    return whole.getvalue()


def _receive_base64(size: int) -> Generator[memoryview, None, str]:
    text, piece = "", memoryview(bytearray(min(_PIECE, size)))
    for start in range(0, size, _PIECE):
        yield (view := piece[:size - start])
        text += binascii.b2a_base64(view, newline=False).decode()  # Python extends the string in place.
    return text


def _as_json_type(value: Any) -> Any:
    if isinstance(value, (bytes, bytearray, memoryview)):
        return base64.b64encode(bytes(value)).decode()
    if hasattr(value, "tolist"):  # Scalars and arrays of numpy, and tensors.
        return value.tolist()
    if isinstance(value, _Sent):  # The handler ends with `return job.send(...)`.
        return None
    hint = "; mark the handler with @worker.stream" if inspect.isgenerator(value) or inspect.isasyncgen(value) else ""
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable{hint}")


_from_json = json.JSONDecoder().raw_decode
_to_json = json.JSONEncoder(allow_nan=False, separators=(",", ":"), default=_as_json_type).encode


def _members(**members: Any) -> str:
    return "," + _to_json(members)[1:-1]


def _frame(content: str, raw: _Raw = b"") -> _Frame:
    """content is the kind of the frame and its other members, as JSON."""
    body = f'{{"frame":{content}}}'.encode()
    return len(body).to_bytes(4, "big") + body, raw


def _size(frame: _Frame) -> int:
    return len(frame[0]) - 4 + len(frame[1])


def _write_all(data: bytes) -> None:
    done = os.write(4, data)
    while done < len(data):
        done += os.write(4, memoryview(data)[done:])


def _write_mark(job: Job) -> None:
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
        job, data = current(), bytes(memoryview(data))
        key = job, threading.get_ident()
        if len(text := self.unsent.pop(key, b"") + data) < self.room and job and not job._over:
            self.unsent[key] = text
        else:
            self.send(job, text)
        return len(data)

    def flush(self) -> None:
        if self.unsent and not _worker.forked:
            self.send(job := current(), self.unsent.pop((job, threading.get_ident()), b""))
        self.flush_plain()

    def finish(self, job: Job) -> None:
        """Sends the unfinished lines of a job that ends."""
        for owner, thread in list(self.unsent):
            if owner and (owner is job or owner._over):
                with contextlib.suppress(OSError, ValueError):  # The program has closed the stream.
                    self.send(owner, self.unsent.pop((owner, thread), b""))

    def send(self, job: Job | None, text: bytes) -> None:
        if text and str(os.fstat(self.fd).st_ino) not in self.pipes:  # The program has redirected the descriptor.
            self.write_plain(text)
            self.flush_plain()
            return
        for start in range(0, len(text), self.room):
            piece = text[start:start + self.room]
            while not self.try_write(f"{self.secret}>{job.id if job else 0} {len(piece)}\n".encode() + piece):
                time.sleep(0.001)

    def try_write(self, data: bytes) -> bool:
        with contextlib.suppress(BlockingIOError):  # A child process may have made the pipe nonblocking.
            return bool(os.write(self.fd, data))
        return False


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
                    _worker.taggers.append(_Tagger(out.buffer, secret, pipes))
    with contextlib.suppress(Exception):  # Not every Python has ctypes.
        import ctypes
        libc = ctypes.CDLL(None)
        stdout = ctypes.c_void_p.in_dll(libc, "__stdoutp" if sys.platform == "darwin" else "stdout")
        libc.fflush(stdout)
        libc.setvbuf(stdout, None, 1, ctypes.c_size_t(0))  # 1 is _IOLBF.


def _unbuffer_new_streams() -> None:
    """Prepares streams that the program has put in place of the standard ones. Else a later job would get their text."""
    out: Any
    for out in sys.stdout, sys.stderr:
        if out not in _worker.streams:
            with contextlib.suppress(Exception):  # It need not be a file.
                if out.fileno() in (1, 2):
                    out.reconfigure(line_buffering=True, write_through=True)  # That also flushes it.


def _flush_output(job: Job) -> None:
    """Sends what a job that ends has printed without a newline."""
    _unbuffer_new_streams()
    for tagger in _worker.taggers:
        if tagger.unsent:
            tagger.finish(job)
    for out in _worker.streams if not _worker.taggers else ():
        try:
            out.flush()
        except Exception:
            pass  # The program has closed it.


def _failure(job: Job, error: BaseException) -> str:
    """Returns the members of the frame that ends a job with the error that is being handled."""
    code = {"code": "bad_request"} if isinstance(error, BadRequest) else _retry_members(error)
    with contextlib.suppress(Exception):  # The package tandem describes the errors of its functions itself.
        return _members(**{**getattr(error, "_tandem_members"), **code})
    trace, kind = traceback.format_exc()[-_PIECE:], type(error).__name__
    try:
        message = str(error)
    except Exception:
        message = kind
    if isinstance(error, SystemExit):
        message = f"exit status {error.code}" if isinstance(error.code, int) else f"exit status 1: {error.code}"
    elif kind in ("Canceled", "CancelledError") and not isinstance(error, Exception) and not job.canceled:
        kind, message = "RuntimeError", "the handler was canceled by itself"
    return _members(type=kind, message=message[:_PIECE], trace=trace, **code)


# The client in the package tandem finds the job by the name of this variable, and reads its _began and _over.
_current: contextvars.ContextVar[Job | None] = contextvars.ContextVar("tandem_job", default=None)


def current() -> Job | None:
    """Returns the job for which the calling code runs: in a handler, and in the tasks and threads that it starts."""
    return _current.get() or getattr(threading.current_thread(), "_tandem_job", None)


def _raw_threads() -> set[int]:
    """Returns the ids of the threads that module _thread has started without module threading."""
    if _thread._count() == _OWN_THREADS:
        return set()
    known = [t.ident for t in threading.enumerate() if t.ident and type(t).__name__ != "_DummyThread"]
    if _thread._count() < len(known):  # The count leaves out the main thread.
        return set()  # _thread_frames is slow.
    return _thread_frames().keys() - known


def _exit_forked(error: BaseException | None) -> NoReturn:
    """Ends a child of os.fork that has left the handler. It must neither answer the job nor wait for the next one."""
    code = error.code if isinstance(error, SystemExit) else error and traceback.format_exc()
    if code is not None and not isinstance(code, int):
        with contextlib.suppress(Exception):
            print(code, file=sys.stderr, flush=True)
        code = 1
    os._exit(code or 0)


def _wrap(cls: type, name: str, wrapper: Callable[..., Any]) -> None:
    """Makes the calls that jobs make to a method go through wrapper(job, method, self, ...)."""
    method = getattr(cls, name)

    @functools.wraps(method)
    def wrapped(*args: Any, **kwargs: Any) -> Any:
        job = current()
        return wrapper(job, method, *args, **kwargs) if job else method(*args, **kwargs)
    setattr(cls, name, wrapped)


# The daemon threads of these modules serve the whole program, although the first job that needs them starts them.
_HELPER_MODULES = (
    "tqdm._monitor.", "logging.handlers.", "multiprocessing.queues.", "multiprocessing.resource_sharer.",
    "opentelemetry.sdk.", "sentry_sdk.", "ddtrace.", "pymongo.periodic_executor.", "loguru.", "posthog.consumer.",
    "huggingface_hub.utils._telemetry.")


def _track_work() -> None:
    """Records the threads and futures that each job starts. Python itself does not know who has started them."""
    def start_thread(job: Job, start: Any, thread: Any, /) -> None:
        origin = getattr(thread, "_target", None) or type(thread)
        module = f"{getattr(origin, '__module__', '')}."
        # Executors share their threads among jobs. Their futures tell whose work they do.
        if not module.startswith("concurrent.futures.") and not (thread.daemon and module.startswith(_HELPER_MODULES)):
            thread._tandem_job = job
            if trace := _current_trace():
                thread._tandem_trace, job._has_traced_threads = type(trace)(trace), True  # A copy, for _leave_trace.
                thread.run = functools.partial(run_thread, thread, thread.run)
        job._shielded(start, thread)  # Until it runs, the thread has its starter's id and could get its exception.

    def run_thread(thread: Any, run: Any) -> None:
        vars(thread).pop("run", None)  # It is a cycle, which would keep the thread's data alive.
        sys.modules["opentelemetry.context"].attach(thread._tandem_trace)
        run()

    def new_future(job: Job, init: Any, future: Any, /) -> None:
        init(future)
        job._adopt(future, lambda f: not f.done())

    def submit(job: Job, submit: Any, executor: Any, fn: Any, /, *args: Any, **kwargs: Any) -> Any:
        def as_job() -> Any:
            _current.set(job)
            if trace:
                sys.modules["opentelemetry.context"].attach(trace)
            if not is_cleanup:
                job._borrowed.add(threading.get_ident())
            try:
                return fn(*args, **kwargs)
            finally:
                job._borrowed.discard(threading.get_ident())
        is_cleanup, trace = bool(job.canceled), _current_trace()
        if type(executor).__name__ == "InterpreterPoolExecutor":  # It cannot take a closure.
            return submit(executor, fn, *args, **kwargs)
        future = job._shielded(submit, executor, lambda: contextvars.copy_context().run(as_job))
        is_to_thread = isinstance(fn, functools.partial) and getattr(fn.func, "__qualname__", "") == "Context.run"
        future._tandem_name = getattr(fn.args[0] if is_to_thread and fn.args else fn, "__qualname__", None)
        return future

    _wrap(threading.Thread, "start", start_thread)
    _wrap(concurrent.futures.Future, "__init__", new_future)
    _wrap(concurrent.futures.ThreadPoolExecutor, "submit", submit)


@functools.lru_cache(maxsize=None)
def _track_pools(module: Any) -> None:
    """Records the work that jobs give to a multiprocessing.Pool. module is multiprocessing.pool."""
    def new_result(job: Job, init: Any, result: Any, pool: Any, /, *args: Any, **kwargs: Any) -> None:
        init(result, pool, *args, **kwargs)
        job._adopt(result, lambda r: r._job in pool._cache and pool._state != module.TERMINATE)
    for cls in module.ApplyResult, module.IMapIterator:
        _wrap(cls, "__init__", new_result)


def _join_trace(job: Job) -> None:
    """Makes the span and the baggage of the job current. The program has imported OpenTelemetry."""
    with contextlib.suppress(Exception):  # Tracing must not fail a job.
        from opentelemetry import baggage, context, trace
        from urllib.parse import unquote
        if sdk_span := getattr(sys.modules.get("opentelemetry.sdk.trace"), "Span", None):
            _track_spans(sdk_span)
        joined = context.get_current()
        if job.traceparent:
            trace_id, span_id, flags = (int(part, 16) for part in job.traceparent.split("-")[1:4])
            parent = trace.SpanContext(trace_id, span_id, True, trace.TraceFlags(flags))
            joined = trace.set_span_in_context(trace.NonRecordingSpan(parent), joined)
        for member in job.baggage.split(",") if job.baggage else ():  # Their own parser takes a plus for a space.
            key, _, value = member.partition(";")[0].partition("=")
            joined = baggage.set_baggage(unquote(key.strip()), unquote(value.strip()), joined)
        context.attach(joined)  # It ends with the job's context variables.


def _leave_trace(job: Job) -> None:
    """Takes the span and the baggage of a job that ends from its threads, which may work for other owners next."""
    for thread in threading.enumerate():
        if getattr(thread, "_tandem_job", None) is job:
            dict.clear(getattr(thread, "_tandem_trace", {}))  # Only the thread itself could detach it.


def _current_trace() -> Any:
    """Returns the current context of OpenTelemetry, or None."""
    get_current = getattr(sys.modules.get("opentelemetry.context"), "get_current", None)
    return get_current and get_current()


@functools.lru_cache(maxsize=None)
def _track_spans(cls: type) -> None:
    """Names the canceller on the spans that are open when their job is canceled. Later spans are cleanup."""
    def end(job: Job, end: Any, span: Any, /, *args: Any, **kwargs: Any) -> Any:
        if (cancel := job._cancel) and span.is_recording() and (span.start_time or 0) <= cancel[0]:
            _, who, why = cancel
            span.set_attributes(
                {"tandem.cancel.origin": who, "tandem.cancel.canceller": who, "tandem.cancel.reason": why})
        return end(span, *args, **kwargs)
    _wrap(cls, "end", end)


def _track_children(children: dict[int, int]) -> None:
    """Records in children, by process id, which job has started each child process."""
    import multiprocessing.process, subprocess

    def start(job: Job, start: Any, process: Any, /, *args: Any, **kwargs: Any) -> None:
        start(process, *args, **kwargs)
        children[process.pid] = job.id
        for pid in list(children) if len(children) % 16 == 0 else ():
            if not os.path.exists(f"/proc/{pid}"):  # Only on Linux does the node look for processes.
                children.pop(pid, None)
    _wrap(subprocess.Popen, "__init__", start)
    _wrap(multiprocessing.process.BaseProcess, "start", start)


def _helper_processes() -> list[int]:
    """Returns the ids of the child processes that serve the whole program. The first lock of tqdm can start one."""
    tracker = getattr(sys.modules.get("multiprocessing.resource_tracker"), "_resource_tracker", None)
    return [pid] if (pid := getattr(tracker, "_pid", None)) else []


def _children(pid: int) -> list[int]:
    """Returns the children of the main thread of a process. Only Linux lists them."""
    with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{pid}/children") as children:
        return [int(child) for child in children.read().split()]
    return []


def _has_started(pid: int, since: float) -> bool:
    """Reports whether a process has started after since, by time.monotonic. Only Linux tells."""
    with contextlib.suppress(OSError, AttributeError), open(f"/proc/{pid}/stat", "rb") as file:
        uptime = time.clock_gettime(time.CLOCK_BOOTTIME) - (time.monotonic() - since)
        start_tick = int(file.read().rpartition(b")")[2].split()[19])
        return start_tick >= int(uptime * os.sysconf("SC_CLK_TCK"))
    return False


def _reap_children(since: float) -> None:
    """Reaps the ended children that started after since. A cancel can interrupt a handler before it waits for one."""
    for pid in _children(os.getpid()):
        if _has_started(pid, since):
            with contextlib.suppress(OSError):
                os.waitpid(pid, os.WNOHANG)


def _send_sigint(pid: int) -> None:
    """Signals a process and its descendants. Like Ctrl-C, it leaves out those in other process groups."""
    children = _children(pid)
    with contextlib.suppress(OSError):
        if os.getpgid(pid) == os.getpgrp():
            os.kill(pid, signal.SIGINT)
    for child in children:
        _send_sigint(child)


def _interrupt_children(since: float) -> None:
    """Gives the children that a canceled job has left a moment to stop their work. The node would only kill them."""
    left = {pid for pid in _children(os.getpid()) if _has_started(pid, since)} - set(_helper_processes())
    for pid in left:
        _send_sigint(pid)
    deadline = time.monotonic() + 0.25
    while left.intersection(_children(os.getpid())) and time.monotonic() < deadline:
        time.sleep(0.002)
        _reap_children(since)


def _relay(job: Job, items: Generator[Any, None, Any]) -> Any:
    """Sends what a generator yields, and returns its result. If sending fails, the yield raises the error."""
    with contextlib.closing(items):
        try:
            item = next(items)
            while True:
                try:
                    job.send(item)
                except BaseException as error:
                    item = items.throw(error)
                else:
                    item = next(items)
        except StopIteration as stop:
            return stop.value


async def _relay_async(job: Job, items: AsyncGenerator[Any, None]) -> None:
    with contextlib.suppress(StopAsyncIteration):
        item = await items.__anext__()
        while True:
            try:
                await job.send(item)
            except BaseException as error:
                item = await items.athrow(error)
            else:
                item = await items.__anext__()


def _streams(handler: Any) -> bool:
    return hasattr(handler, "streams") or inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler)


def _is_async(handler: Any) -> bool:
    return inspect.iscoroutinefunction(handler) or inspect.isasyncgenfunction(handler)


def _takes_bytes(handler: Any) -> bool:
    try:
        return list(inspect.signature(handler).parameters.values())[1].annotation in (bytes, "bytes")
    except Exception:  # The handler has no signature, or its annotations cannot be evaluated.
        return False


# Places at which an exception could break something that later jobs need. _Stop says how long a cancel waits there.
_BUSY = "in code that manages shared resources"
_TAKING = "while it took a lock"
_ENTERING = "while it entered a with block"
_HOLDING = "while it held a lock that no try protects"
_CLEANING = "while it cleaned up"
_STARTING = "while it started a process"
_IMPORTING = "during an import"

_RISKY_FUNCTIONS = {
    "__enter__": _ENTERING, "enter_context": _ENTERING, "__exit__": _CLEANING, "__aexit__": _CLEANING,
    "__del__": _CLEANING, "acquire": _BUSY, "release": _BUSY, "close": _BUSY, "rollback": _BUSY}
_RISKY_MODULES = (
    "threading.", "queue.", "logging.", "weakref.", "_weakrefset.", "concurrent.futures.", "multiprocessing.pool.",
    "multiprocessing.queues.", "http.client.", "httpx.", "httpcore.", "urllib3.", "requests.", "sqlalchemy.pool.",
    "sqlalchemy.engine.", "psycopg_pool.", "psycopg2.pool.", "redis.", "pymongo.")
_LAST_OPS = ("RETURN_VALUE", "RETURN_CONST", "RAISE_VARARGS", "RERAISE", "JUMP_FORWARD", "JUMP_BACKWARD",
             "JUMP_ABSOLUTE", "BEGIN_FINALLY", "END_FINALLY")  # The next instruction does not follow from these.
_NAME_OPS = ("LOAD_GLOBAL", "LOAD_NAME", "LOAD_DEREF", "LOAD_FAST")
_monitoring: Any = getattr(sys, "monitoring", None)  # Since Python 3.12.


@functools.lru_cache(maxsize=1024)
def _risky_offsets(code: types.CodeType) -> dict[int, str]:
    """Returns the risky places of a function, by their offsets in its bytecode. Its source may be gone or changed."""
    reraise = dis.opmap["RERAISE" if sys.version_info >= (3, 9) else "END_FINALLY"]
    if reraise not in code.co_code[::2] and "acquire" not in code.co_names:
        return {}  # It has no try and no with.
    ops = list(dis.get_instructions(code))
    index, starts = {op.offset: i for i, op in enumerate(ops)}, dict(dis.findlinestarts(code))
    jumps = set(dis.hasjrel + dis.hasjabs)
    lines: list[int | None] = []
    before: dict[int, list[int]] = collections.defaultdict(list)  # What leads to an instruction, without an exception.
    for i, op in enumerate(ops):
        lines.append(starts.get(op.offset, lines[-1] if lines else None))
        if not op.opname.startswith(_LAST_OPS):
            before[i + 1].append(i)
        if op.opcode in jumps and not op.opname.startswith(("SETUP_", "CALL_FINALLY")):
            before[index[op.argval]].append(i)

    def back(found: set[int], passes: Callable[[int], bool]) -> set[int]:
        todo = list(found)
        while todo:
            new = set(before[todo.pop()]) - found
            found |= new
            todo += filter(passes, new)
        return found

    # One copy of a finally block ends by raising the exception again. Since Python 3.9, there is an ordinary one, too.
    raising = back({i for i, op in enumerate(ops) if op.opcode == reraise}, lambda _: True)
    loads = {i for i, op in enumerate(ops) if op.opname.startswith(_NAME_OPS)}
    names = {(lines[i], ops[i].argval) for i in loads & raising}
    if sys.version_info >= (3, 9):
        names &= {(lines[i], ops[i].argval) for i in loads - raising}
    final = {line for line, _ in names} - {lines[i] for i, op in enumerate(ops) if op.argval == "exception match"}
    tries = {i + 1 for i, op in enumerate(ops) if op.opname == "SETUP_FINALLY"}
    entries = [entry for entry in getattr(dis.Bytecode(code), "exception_entries", ()) if not entry.lasti]
    for target, first in {entry.target: index[entry.start] for entry in reversed(entries)}.items():
        continues = ops[first - 1].opname != "NOP" and any(e.start <= ops[first - 1].offset < e.end for e in entries)
        if ops[index[target]].opname == "PUSH_EXC_INFO" and not continues:
            tries.add(first)

    risks: dict[int, str] = {}
    for first in tries if final else ():  # The statement before a try often takes what its finally gives back.
        for last in back({first}, lambda i: ops[i].opname in ("NOP", "SETUP_FINALLY", "NOT_TAKEN")) - {first}:
            while last >= 0 and lines[last] == lines[last - 1] and last not in tries:
                risks[last], last = _BUSY, last - 1
    for i, op in enumerate(ops):
        if op.opname in ("SETUP_WITH", "BEFORE_WITH") or op.opname == "CALL" and ops[i - 1].opname == "LOAD_SPECIAL":
            risks[i] = _TAKING
        elif op.argval == "acquire" and op.opname in ("LOAD_ATTR", "LOAD_METHOD"):
            rest = range(i, len(ops))
            taken = next((k for k in rest if ops[k].opname.startswith(("POP_", "STORE_", "RETURN_", "BEFORE_"))), i)
            releases = {k for k in rest if ops[k].argval == "release" and ops[k - 1].argval == ops[i - 1].argval}
            end = min((k for k in tries | releases if k >= taken), default=taken)
            if releases and (end in tries or lines[end] not in final):
                risks.update((k, _HOLDING) for k in back({end}, lambda k: k > taken) if taken <= k < end)
            risks.update((k, _TAKING) for k in range(i, taken) if risks.get(k) != _HOLDING)
    risks.update((i, _CLEANING) for i, line in enumerate(lines) if line in final)
    ends = [op.offset for op in ops[1:]] + [len(code.co_code)]  # A frame may point at the cache of its instruction.
    return {offset: risk for i, risk in risks.items() for offset in range(ops[i].offset, ends[i], 2)}


def _risk(frame: Any, offset: int) -> str | None:
    """Returns why an exception at that offset of the frame could do harm, as far as that is known."""
    code, module = frame.f_code, f"{frame.f_globals.get('__name__')}."
    if frame.f_globals is globals():
        return None
    if code.co_filename.startswith("<frozen importlib._bootstrap"):  # It also runs the code of C extensions.
        return _IMPORTING
    if module == "subprocess." and code.co_name == "__init__":  # The handler could not kill the child yet.
        return _STARTING
    if module.startswith(("subprocess.", "concurrent.futures.")) and code.co_name == "__exit__":
        return _BUSY  # It only waits for the job's own work.
    of_name = _RISKY_FUNCTIONS.get(code.co_name)
    try:
        of_place = _risky_offsets(code).get(offset)
    except Exception:  # A later Python, or a tool that writes bytecode, must not make the cancel fail.
        of_place = None
    if of_name == _CLEANING or of_name == _ENTERING and of_place not in (_HOLDING, _CLEANING):
        return of_name
    return of_place or of_name or (_BUSY if module.startswith(_RISKY_MODULES) else None)


def _stack_risks(frames: list[Any]) -> Iterator[tuple[int, int, str]]:
    """Yields the depth, the id and the risk of each risky frame, from the last frame to the first."""
    for depth, frame in enumerate(reversed(frames)):
        if risk := _risk(frame, frame.f_lasti):
            yield depth, id(frame), risk
        if risk == _IMPORTING:
            return  # Nothing counts for more, and the code of a module is slow to read.


def _job_frames(frame: Any) -> list[Any]:
    """Returns the frame and its callers, up to the one that has started the job."""
    frames = []
    while frame and frame.f_code is not _Worker.run.__code__:
        frames.append(frame)
        frame = frame.f_back
    return frames


def _thread_frames() -> dict[int, Any]:
    """Is sys._current_frames, which in Python 3.11 can deadlock with the garbage collector."""
    if not gc.isenabled():  # Another thread may be about to enable it again.
        return sys._current_frames()
    gc.disable()
    try:
        return sys._current_frames()
    finally:
        gc.enable()


def _operation(frame: Any) -> str:
    return str(dis.opname[frame.f_code.co_code[frame.f_lasti]])


def _function_name(frame: Any) -> str:
    return f"{frame.f_globals.get('__name__')}.{frame.f_code.co_name}"


def _receiver(frames: list[Any], *functions: str) -> Any:
    """Returns self of the first frame that runs one of the functions, or None."""
    return next((frame.f_locals.get("self") for frame in frames if _function_name(frame) in functions), None)


def _is_a(value: Any, module: str, name: str) -> bool:
    """Is like isinstance, but neither imports the module nor runs the code of a proxy."""
    return getattr(sys.modules.get(module), name, None) in type(value).__mro__


@functools.lru_cache(maxsize=256)
def _statement_names(code: types.CodeType, offset: int) -> frozenset[str]:
    """Returns the variables and attributes that a statement has read when it reaches that offset."""
    names: set[str] = set()
    previous = ""
    for op in dis.get_instructions(code):
        if op.offset >= offset:
            break
        if op.opname == "POP_TOP" or op.opname.startswith("STORE_") and previous != "FOR_ITER":
            names = set(op.argval[1:] if op.opname == "STORE_FAST_LOAD_FAST" else ())
        elif op.opname.startswith(_NAME_OPS + ("LOAD_ATTR", "LOAD_METHOD", "LOAD_SUPER_ATTR")):
            names.update(op.argval if isinstance(op.argval, tuple) else [op.argval])
        previous = op.opname
    return frozenset(names | {"self"} if "super" in names else names)


def _operands(frame: Any, names: frozenset[str]) -> Iterator[Any]:
    """Yields what the names may stand for, as variables of the frame and as their attributes. It runs no properties."""
    variables = frame.f_locals
    values = [variables.get(name, frame.f_globals.get(name)) for name in names]
    for _ in range(4):
        parents, values = [value for value in values if value is not None][:64], []
        yield from parents
        for parent in parents:
            if type(parent) is functools.partial:
                values += parent.func, *parent.args[:1]
            elif type(parent) in (types.MethodType, types.BuiltinMethodType):
                values.append(parent.__self__)
            else:
                values += (inspect.getattr_static(parent, name, None) for name in names)


def _awaited_descriptor(thread: int) -> int | None:
    """Returns the one descriptor that a thread polls without a timeout, as libpq does. Only Linux tells."""
    with contextlib.suppress(OSError, ValueError, LookupError):
        native_id = {t.ident: t.native_id for t in threading.enumerate()}[thread]
        with open(f"/proc/self/task/{native_id}/syscall") as file:
            call, address, count, timeout = (int(word, 0) for word in file.read().split()[:4])
        endless_poll = {"x86_64": (7, 0xFFFFFFFF), "aarch64": (73, 0)}[os.uname().machine]
        if (call, timeout & 0xFFFFFFFF) == endless_poll and count == 1:
            with open("/proc/self/mem", "rb") as memory:
                return int.from_bytes(os.pread(memory.fileno(), 4, address), sys.byteorder)
    return None


def _connections(thread: int, top: Any) -> set[Any]:
    """Returns the database connections for which a thread may be waiting.

    A call in C has no frame, and Python does not show its arguments. So the statement that makes the call must tell.
    """
    if connection := _receiver(_job_frames(top)[:4], "psycopg.connection.wait"):
        return {connection}
    if not any(driver in sys.modules for driver in ("psycopg2", "sqlite3", "duckdb")):
        return set()
    found, names = set(), _statement_names(top.f_code, top.f_lasti)
    for value in _operands(top, names):
        if _is_a(value, "sqlite3", "Cursor") or _is_a(value, "psycopg2.extensions", "cursor"):
            found.add(value.connection)
        elif _is_a(value, "sqlite3", "Connection") or _is_duckdb(value) or _is_psycopg2(value):
            found.add(value)
    if not found and "psycopg2" in sys.modules and (fd := _awaited_descriptor(thread)):  # As in cursor().execute(…).
        kind = sys.modules["psycopg2.extensions"].connection
        return {c for c in gc.get_objects() if issubclass(type(c), kind) and not c.closed and c.fileno() == fd}
    return found


def _is_psycopg2(value: Any) -> bool:
    return _is_a(value, "psycopg2.extensions", "connection")


def _is_duckdb(value: Any) -> bool:
    return _is_a(value, "duckdb", "DuckDBPyConnection") or value is sys.modules.get("duckdb")


def _cancel_query(connection: Any) -> None:
    if hasattr(connection, "interrupt"):
        connection.interrupt()
    elif connection.info.transaction_status != 1:  # That is PQTRANS_ACTIVE.
        return
    elif hasattr(connection, "cancel_safe"):
        connection.cancel_safe(timeout=1)
    else:
        connection.cancel()


def _end_wait(frames: list[Any]) -> bool:
    """Makes the blocking call of a thread return early, if it knows how. The thread must then get its exception."""
    if loop := _receiver(frames[1:2], "asyncio.base_events._run_once"):
        loop.call_soon_threadsafe(lambda: None)
        return True
    owner = _receiver(frames[:1], "threading.wait", "socket.readinto", "ssl.read", "httpcore._backends.sync.read")
    if isinstance(owner, threading.Condition):  # Queues, events, semaphores and futures wait for one.
        if not owner.acquire(False):
            return False
        try:
            waiter = frames[0].f_locals["waiter"]
            getattr(owner, "_waiters").remove(waiter)
            waiter.release()
        finally:
            owner.release()
        return True
    # Other protocols share their connections, or need them to stop the work.
    if owner and any(_function_name(frame).startswith(("http.client.", "httpcore._sync.http11.")) for frame in frames):
        import socket
        socket.socket.shutdown(getattr(owner, "_sock", owner), socket.SHUT_RDWR)
        return True
    return False


@functools.lru_cache(maxsize=None)
def _monitoring_tool() -> int | None:
    """Returns the id by which sys.monitoring calls _Stop.step, or None if it cannot."""
    def on_instruction(code: types.CodeType, offset: int) -> None:
        if stop := _Stop.watching.get(threading.get_ident()):
            stop.step(sys._getframe(1))

    def on_raise(code: types.CodeType, offset: int, error: BaseException) -> None:
        if stop := _Stop.watching.get(threading.get_ident()):
            stop.on_error(sys._getframe(1))
    for tool in (4, 3) if _monitoring else ():  # The others are for debuggers, profilers and the like.
        with contextlib.suppress(ValueError):
            _monitoring.use_tool_id(tool, "tandem")
            _monitoring.register_callback(tool, _monitoring.events.INSTRUCTION, on_instruction)
            _monitoring.register_callback(tool, _monitoring.events.RAISE, on_raise)
            return tool
    return None


def _monitor_errors(monitors: bool) -> None:
    """Decides whether sys.monitoring calls _Stop.on_error. It can do that only for all threads and functions."""
    if _worker.monitors_errors != monitors and (tool := _monitoring_tool()) is not None:
        _worker.monitors_errors = monitors
        _monitoring.set_events(tool, _monitoring.events.RAISE if monitors else 0)


def _thread_tracer() -> Callable[[Any], Any] | None:
    """Returns a function with which other threads can do sys.settrace for this one, in Python 3.9 to 3.11."""
    if _monitoring:
        return None
    import ctypes
    if not hasattr(ctypes.pythonapi, "_PyEval_SetTrace"):
        return None
    state = ctypes.PYFUNCTYPE(ctypes.c_void_p)(("PyThreadState_Get", ctypes.pythonapi))()
    set_trace = ctypes.PYFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_void_p, ctypes.py_object)(
        ("_PyEval_SetTrace", ctypes.pythonapi))
    previous, marker = sys.gettrace(), lambda *_: None
    sys.settrace(marker)
    words = (ctypes.c_void_p * 16).from_address(state)[:]
    sys.settrace(previous)
    if id(marker) not in words:
        return None
    trampoline = words[words.index(id(marker)) - 2]  # The state has c_tracefunc two words before c_traceobj.
    return functools.partial(set_trace, state, trampoline)


class _Stop:
    """The cancel of a job. It finds a place at which a plain handler can get Canceled without harm to later jobs.

    The handler's own thread decides, so it cannot move on between the decision and the exception. It does so in the
    handler of a signal, or in a step: a call by sys.monitoring or sys.settrace before an instruction or a line.

    A cancel waits for the end of an import. In cleanup, it waits for half of the grace period, and at the other risky
    places for _PATIENCE. It does not wait for a call that blocks at a place that is only _BUSY or _TAKING, because such
    a call has taken nothing yet, and could also fail by a timeout. In a thread, the exception follows such a call.

    No signal reaches such a thread, or a driver that waits in C. There, unblock ends the call from outside.
    """

    watching: dict[int, _Stop] = {}  # By thread.

    def __init__(self, job: Job, grace: float) -> None:
        self.job, self.grace = job, grace
        self.arrived = time.monotonic()
        self.began = 0.0  # When the thread first looked at its place. A call in C may have kept it from that.
        self.since: dict[Any, float] = {}  # When each risk of the latest look was first seen.
        self.outer: list[Any] = []  # The outermost risky frame and its callers. Steps of other frames change nothing.
        self.codes: dict[int, types.CodeType] = {}  # All that sys.monitoring was asked to watch.
        self.passed: set[tuple[int, int]] = set()  # The places of the latest steps, none of which could raise.
        self.seen: tuple[Any, float] = (None, 0.0)  # Where the thread was seen and since when, if no step has followed.
        self.looking = self.poked = self.traces = False
        self.was_blocked = False  # Whether a thread other than the main one was in a call that blocks.
        self.thread: int | None = None  # The handler's thread, from its exception until its end.
        self.has_threads = _thread._count() > _OWN_THREADS  # Those of other jobs count.
        self.is_safe = True  # Whether the handler got its exception only where it had to expect one.
        self.damage: str | None = None  # Why the worker must retire.
        self.helpers = [t for t in threading.enumerate() if getattr(t, "_tandem_job", None) is job]
        self.places: dict[int, tuple[int, int]] = {}  # Where unblock has last seen each thread.
        self.unblocking = threading.Lock()  # Keeps the handler from going on, and from giving its connection away.
        self.cut: int | None = None  # The id of the handler's frame whose query was canceled.
        self.signaled: dict[int, float] = {}  # When each child has got SIGINT.

    def patience(self, risk: str, blocked: bool) -> float:
        if blocked and risk in (_BUSY, _TAKING):
            return 0
        if risk == _IMPORTING:
            return math.inf
        return self.grace / 2 if risk in (_CLEANING, _STARTING) else min(_PATIENCE, self.grace / 4)

    def look(self, top: Any, blocked: bool) -> bool:
        """Reports whether the cancel need not wait at this place."""
        with self.unblocking:
            now, frames = time.monotonic(), _job_frames(top)
        self.began = self.began or now
        risks = list(_stack_risks(frames))
        if sys.exc_info()[1]:  # Clauses with except clean up, too.
            risks.append((len(frames), 0, _BUSY))
        self.since = {key: self.since.get(key, now) for key in risks}
        is_late = now >= self.began + self.grace / 2
        depths = [depth for (depth, _, risk), since in self.since.items()
                  if now < since + self.patience(risk, blocked) and (risk == _IMPORTING or not is_late)]
        self.outer = frames[::-1][:min(depths, default=len(frames)) + 1]
        return not depths and top.f_globals is not globals()

    def fire(self) -> Canceled:
        """Returns the exception for the place of the latest look."""
        self.job._exposed, self.is_safe = None, False
        for _, _, risk in self.since:
            if risk in (_HOLDING, _CLEANING):
                self.damage = f"a cancel had to interrupt a job {risk}"
        self.unwatch()
        error = _Interrupt(self.job.canceled)
        error._stop, self.thread = self, threading.get_ident()
        return error

    def repeat_if_lost(self, last: types.TracebackType) -> None:
        """Tries again if the exception is gone, although the last frame that it has reached has not caught it.

        Code in C can drop an exception: pandas and numpy do that when they look for an attribute, for example.
        """
        is_caught = last.tb_frame.f_lasti != last.tb_lasti or last.tb_frame in _job_frames(sys._getframe())
        if self.thread == threading.get_ident() and not is_caught:
            self.job._exposed = self.thread

    def on_signal(self, frame: Any) -> None:
        if self.looking or self.decodes_error(frame):
            return
        self.looking = True
        try:
            place, (earlier, then) = (id(frame), frame.f_lasti), self.seen
            blocked = place == earlier and time.monotonic() > then + _BLOCKED
            # After other instructions, such as a jump, some versions of Python would skip a finally or __exit__.
            if self.look(frame, blocked) and (blocked or _operation(frame).startswith(("CALL", "PRECALL"))):
                if not self.interrupt_duckdb(frame):
                    self.interrupt_child(_job_frames(frame))
                    raise self.fire()
            self.poke(frame, _worker.main)
            if place != earlier:
                self.seen = place, time.monotonic()
        finally:
            self.looking = False

    def step(self, frame: Any) -> None:
        if self.looking or self.job._exposed != threading.get_ident() or frame.f_globals is globals():
            return
        if self.decodes_error(frame):
            return
        self.looking, self.seen = True, (None, 0.0)
        try:
            if not self.poked and frame not in self.outer:
                return
            self.poked, place, op = False, (id(frame), frame.f_lasti), _operation(frame)
            # Python protects these instructions, because they can fail anyway. A loop may have none of them.
            can_fail = op.startswith(_NAME_OPS + ("FOR_ITER", "PUSH_NULL")) and op != "LOAD_FAST_AND_CLEAR"
            may_raise = can_fail or place in self.passed
            self.passed = set() if may_raise else self.passed | {place}
            with self.unblocking:
                blocked, self.cut = self.was_blocked, None
            if self.look(frame, blocked) and may_raise:
                self.interrupt_child(_job_frames(frame))
                raise self.fire()
            self.watch(self.outer)
        finally:
            self.looking = False

    def decodes_error(self, frame: Any) -> bool:
        """Reports whether a driver in C has called frame for the error of the canceled query. on_error comes next."""
        return self.cut == id(frame.f_back) and _function_name(frame).startswith("encodings.")

    def on_error(self, frame: Any) -> None:
        """Replaces the error of a query that the cancel has ended. The handler expects Canceled, and might retry."""
        if self.looking or self.job._exposed != threading.get_ident() or self.cut != id(frame):
            return
        self.looking, self.cut = True, None
        try:
            self.look(frame, True)
            raise self.fire()
        finally:
            self.looking = False

    def trace(self, frame: Any, event: str, _: Any) -> None:
        try:
            if event == "line":
                self.step(frame)
            elif event == "exception":
                self.on_error(frame)
            if event != "call" and not self.poked and frame not in self.outer:
                frame.f_trace = None
        finally:
            if sys.version_info < (3, 11):
                frame.f_locals  # Python writes them back, which must not undo what other threads did to a closure.

    def watch(self, frames: list[Any]) -> None:
        """Has these frames take steps."""
        if (tool := _monitoring_tool()) is None:
            for frame in frames:
                frame.f_trace = self.trace
            return
        wanted = {id(frame.f_code): frame.f_code for frame in frames if frame.f_globals is not globals()}
        self.codes.update(wanted)
        for key, code in self.codes.copy().items():
            _monitoring.set_local_events(tool, code, _monitoring.events.INSTRUCTION if key in wanted else 0)

    def unwatch(self) -> None:
        """Ends the steps. Only the handler's thread may call it."""
        self.outer = []
        self.watch([])
        _Stop.watching.pop(threading.get_ident(), None)
        if self.traces:
            self.traces = False
            sys.settrace(self.job._tracer)

    def poke(self, top: Any, thread: int) -> bool:
        """Has a thread look at its place as soon as it goes on. Returns False if this Python cannot do that."""
        frames, self.poked = _job_frames(top), True
        if _monitoring_tool() is not None:  # Each watched function slows down in all threads.
            _Stop.watching[thread] = self
            self.watch(self.outer + [frame for frame in frames if frame.f_globals is not globals()][:1])
            return True
        if not self.traces:
            if not (settrace := sys.settrace if thread == threading.get_ident() else _worker.tracers.get(thread)):
                return False
            self.traces = True
            settrace(self.trace)
        self.watch(frames)
        return True

    def interrupt_thread(self, thread: int) -> None:
        """Interrupts a thread other than the main one, which gets no signals. The job's lock is held."""
        top = _thread_frames()[thread]
        place, (earlier, then) = (id(top), top.f_lasti), self.seen
        if place != earlier or self.looking or top.f_globals is globals():
            self.seen = place, time.monotonic()
        elif time.monotonic() > then + 3 * _BLOCKED:  # It may only be waiting for the GIL, so this takes longer.
            self.was_blocked |= _risk(top, top.f_lasti) != _TAKING  # When a wait for a lock ends, the lock is taken.
        if not self.poke(top, thread) and self.look(top, self.was_blocked):  # In Python 3.8, it may move on meanwhile.
            import ctypes
            error = type("Canceled", (_Interrupt,), {"__str__": lambda _, text=str(self.fire()): text})
            ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(error))

    def helper_threads(self) -> set[int]:
        """Returns the other threads that run what the job began before its cancel."""
        return self.job._borrowed | {t.ident for t in threading.enumerate() if t.ident and t in self.helpers}

    def unblock(self) -> None:
        """Ends the calls in which the job's threads stay. A query would outlast even the worker. The lock is held."""
        job, waited = self.job, time.monotonic() - self.arrived
        threads = {job._exposed}
        if waited > self.grace / 4:  # These get no exception, so they may first end by themselves.
            threads.update(self.helper_threads())
            if job._task and job._task is sys.modules["asyncio"].current_task(_worker.loop):  # It blocks the loop.
                threads.add(_worker.main)
        for thread in filter(None, threads):
            # If a library is not as expected, the job goes on, and the node takes its next step.
            with self.unblocking, contextlib.suppress(Exception):
                top = _thread_frames()[thread]
                earlier, self.places[thread] = self.places.get(thread), (id(top), top.f_lasti)
                if earlier == self.places[thread] and not self.looking:
                    self.unblock_thread(thread, top, waited)

    def unblock_thread(self, thread: int, top: Any, waited: float) -> None:
        frames, is_handler = _job_frames(top), thread == self.job._exposed
        patience = max((self.patience(risk, True) for _, _, risk in _stack_risks(frames)), default=0)
        if waited < patience:
            return
        connections = self.own_connections(thread, top)
        if self.places[thread] != (id(_thread_frames()[thread]), top.f_lasti):
            return
        for connection in connections:
            self.end_query(connection, top, thread)
        if is_handler and thread == _worker.main:
            return  # The signal ends all other waits.
        if self.interrupt_child(frames) or is_handler and not patience and self.poke(top, thread) and _end_wait(frames):
            self.was_blocked |= is_handler
            self.is_safe = False

    def end_query(self, connection: Any, top: Any, thread: int) -> None:
        self.is_safe = False
        if thread == self.job._exposed:
            self.cut = id(top)
            self.poke(top, thread)
            _monitor_errors(True)
        _cancel_query(connection)

    def interrupt_duckdb(self, top: Any) -> bool:
        """Ends the main thread's query, if it has one. DuckDB would turn an exception into a RuntimeError."""
        if "duckdb" in sys.modules and time.monotonic() < self.began + self.grace / 4:
            with contextlib.suppress(Exception):
                for connection in filter(_is_duckdb, self.own_connections(_worker.main, top)):
                    self.end_query(connection, top, _worker.main)
                    return True
        return False

    def own_connections(self, thread: int, top: Any) -> set[Any]:
        """Is like _connections, without those on which a query may be running that nobody has canceled."""
        if not (connections := _connections(thread, top)):
            return connections
        spared = _thread_frames()
        for job in {self.job, *_worker.jobs.copy().values()}:
            for canceled in (job._exposed, *job._stop.helper_threads()) if job._stop else ():
                spared.pop(canceled or 0, None)
        spared.pop(threading.get_ident(), None)
        return connections.difference(*(_connections(other, at) for other, at in spared.items() if other != thread))

    def interrupt_child(self, frames: list[Any]) -> bool:
        """Does what Ctrl-C does to the job's child process that the frames wait for. Returns whether there is one."""
        child = _receiver(frames, "subprocess.wait", "subprocess.communicate")
        is_run = any(_function_name(frame) in ("subprocess.run", "subprocess.call") for frame in frames)
        if not child or child.returncode is not None or not (is_run or _has_started(child.pid, self.job._began)):
            return False
        child._sigint_wait_secs = min(1, self.grace / 4)  # So long Popen waits for it after a KeyboardInterrupt.
        if child.pid not in self.signaled:
            self.signaled[child.pid] = time.monotonic()
            _send_sigint(child.pid)
        elif is_run and time.monotonic() > self.signaled[child.pid] + child._sigint_wait_secs:
            with contextlib.suppress(OSError):
                child.kill()  # Both functions would do that if an exception reached them.
        return True

    def examine(self, error: BaseException) -> None:
        """Learns from the exception that has ended the handler what the cancel may have broken."""
        names, risks, entry = [], [], error.__traceback__
        while entry:
            frame = entry.tb_frame  # Some versions of contextlib add their __exit__ to a traceback that passes.
            if frame.f_globals is not globals() and frame.f_globals.get("__name__") != "contextlib":
                names.append(_function_name(frame))
                risks.append(_risk(frame, entry.tb_lasti))
            entry = entry.tb_next
        if _CLEANING in risks or _IMPORTING in risks:
            self.is_safe = False
        waited = (
            "queue.get" in names or any(name.endswith(("threading.acquire", ".wait_for_connection")) for name in names)
            or risks[-1:] == [_TAKING] and not self.is_safe and not names[-1].startswith(_RISKY_MODULES))
        if _HOLDING in risks:
            self.damage = f"a cancel has ended a job {_HOLDING}"
        elif waited and isinstance(error, Canceled) and _worker.has_interrupted and not self.has_threads:
            self.damage = "after a cancel, a job waited for a lock or queue that no other thread could release"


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
        self.receive_bytes: Any = None  # The package tandem sets it, to get large values without a copy; see _Input.
        self.arrivals: dict[int, _Arrival] = {}  # The arguments that come in parts, until their calls.
        self.jobs: dict[int, Job] = {}
        self.children: dict[int, int] = {}  # The job of each child process, if concurrency is above 1.
        self.reap_since: float | None = None  # When the latest canceled job began, until its children are reaped.
        self.loop: asyncio.AbstractEventLoop | None = None
        self.looping = False  # Whether run_main is running the loop.
        self.tasks: set[asyncio.Task[None]] = set()  # The loop itself has only weak references to its tasks.
        self.for_main: queue.SimpleQueue[Callable[[], Any] | None] = queue.SimpleQueue()
        self.for_threads: queue.SimpleQueue[Callable[[], Any]] = queue.SimpleQueue()
        self.threads = 0  # How many threads take jobs from for_threads.
        self.tracers: dict[int, Callable[[Any], Any] | None] = {}  # By thread; see _thread_tracer.
        self.to_follow: queue.SimpleQueue[Job | None] = queue.SimpleQueue()  # None says that progress is unsent.
        self.can_report = False  # Whether the node takes progress.
        self.unclean: dict[int, Job] = {}  # The latest jobs that have left something. A cancel may be on its way.
        self.has_interrupted = False  # Whether any cancel was not safe.
        self.context = contextvars.Context()  # Each job gets a copy.
        self.main = threading.main_thread().ident or 0
        self.input = _Input()
        self.reading = threading.Lock()  # Guards the input.
        self.epoll: Any = None  # What the thread for frames waits on, if the main thread may read, too.
        self.main_reads = False  # Whether that epoll ignores the input.
        self.handles_signal = False  # See handle_signal.
        self.monitors_errors = False  # See _monitor_errors.
        self.signal_wait = 0.5  # How many seconds on_signal waits for the cancel frame.
        self.writing = threading.Lock()
        self.streams: list[Any] = []  # Standard output and error.
        self.taggers: list[_Tagger] = []
        self.forked = False  # Whether this is a child process of the worker.

    def after_fork(self) -> None:
        """Lets a child process send messages. It gets no credit, and lacks the threads that may hold the locks."""
        self.forked, self.looping, self.writing = True, False, threading.Lock()
        self.epoll = None  # A change would affect the parent.
        if signal.getsignal(signal.SIGURG) == self.on_signal:  # The node sends it to the whole process group.
            signal.signal(signal.SIGURG, signal.SIG_DFL)
        for job in self.jobs.values():
            job._window, job._lock, job._outbox = 0, threading.Lock(), collections.deque()

    def write(self, frame: _Frame) -> None:
        head, raw = frame
        with self.writing:
            try:
                if not raw:
                    _write_all(head)
                elif isinstance(raw, str):
                    _write_all(head)
                    for start in range(0, len(raw), _PIECE):
                        _write_all(raw[start:start + _PIECE].encode())
                elif len(raw) <= _SMALL:
                    _write_all(head + bytes(raw))
                else:
                    for piece in (head, *getattr(raw, "_tandem_pieces", [raw])):
                        _write_all(piece)
            except BrokenPipeError:
                pass  # The node is gone, which also ends the input.

    def read(self) -> None:
        """Runs the thread for frames."""
        try:
            while True:
                if self.epoll:
                    self.epoll.poll(-1, 1)
                with self.reading:
                    self.receive_next()
        except EOFError:
            pass
        finally:
            self.cancel_all("the node is gone")
            self.post(None)

    def let_main_read(self, main_reads: bool) -> None:
        """Decides which thread wakes up when a frame arrives."""
        if self.epoll and self.main_reads != main_reads:
            self.main_reads = main_reads
            self.epoll.modify(3, 0 if main_reads else select.EPOLLIN)

    def receive_next(self) -> None:
        """Waits for frames, and handles those that have arrived. The lock reading is held."""
        pipe = self.input
        pipe.fill()
        while pipe.at < len(pipe.data):
            self.receive(pipe.read(int.from_bytes(pipe.read(4), "big")), pipe)

    def receive(self, body: bytes, pipe: _Input) -> None:
        try:
            frame, _ = _from_json(body.decode())
        except (ValueError, RecursionError) as error:  # The value has too many digits or levels, for example.
            if not (start := re.match(rb'{"frame":"(call|message)","id":(\d+)', body)):
                raise
            bad = BadRequest(f"Python cannot decode the value: {error}")
            frame = {"frame": start[1].decode(), "id": int(start[2]), "arg": bad, "value": bad}
        kind = frame["frame"]
        if self.reap_since is not None and kind in ("call", "ping"):  # The node has seen the job's processes end.
            _reap_children(self.reap_since)
            self.reap_since = None
        if kind == "part":
            self.receive_part(frame, pipe)
            return
        job = Job(frame) if kind == "call" else self.jobs.get(frame.get("id", 0))
        if job and kind == "call":
            job._binary = self.binary or frame.get("endpoint") in self.take_bytes
        size = frame.get("bytes", 0)
        if "bytes" in frame:
            member = "arg" if kind == "call" else "value"
            receive = None if "plain" in frame else self.receive_bytes
            is_binary = job and job._binary
            frame[member] = pipe.read(size, receive) if is_binary else _Arrival(_receive_base64(size)).add(pipe, size)
        elif "arg_size" in frame:
            frame["arg"] = self.arrivals.pop(frame["id"]).value
        if kind == "ping" and self.jobs and self.concurrency == 1:
            self.write(_frame('"pong"'))  # The job may have the main thread.
        elif kind == "ping":  # The answer proves that the main thread could start a job.
            self.post(lambda: self.write(_frame('"pong"')))
        elif job and kind == "call":
            self.begin(job, frame)
        elif job:
            job._receive(frame, len(body) + size)
        if kind == "cancel" and (job := self.unclean.pop(frame.get("id", 0), None)):
            self.to_follow.put(job)

    def receive_part(self, part: dict[str, Any], pipe: _Input) -> None:
        if "end" in part:  # The argument has broken off.
            self.arrivals.pop(part["id"], None)
            return
        if part["id"] not in self.arrivals:
            receive: Any = _receive_base64
            if self.binary or part["endpoint"] in self.take_bytes:
                receive = _receive_bytes if "plain" in part else self.receive_bytes or _receive_bytes
            self.arrivals[part["id"]] = _Arrival(receive(part["arg_size"]))
        self.arrivals[part["id"]].add(pipe, part["bytes"])

    def begin(self, job: Job, call: dict[str, Any]) -> None:
        self.jobs[job.id] = job
        if (pools := sys.modules.get("multiprocessing.pool")) and hasattr(pools, "ThreadPool"):  # It is fully imported.
            _track_pools(pools)
        if call.get("endpoint") in self.are_async:
            self.post(functools.partial(self.context.copy().run, self.spawn, job, call, None))
        elif self.concurrency == 1:
            self.post(functools.partial(self.context.copy().run, self.run, job, call))
        else:
            self.for_threads.put(functools.partial(self.context.copy().run, self.run, job, call))
            if self.threads < len(self.jobs):
                self.threads += 1
                threading.Thread(target=self.run_thread, name=f"job-{self.threads}", daemon=True).start()

    def call(self, job: Job, call: dict[str, Any]) -> Any:
        """Calls the handler of a job."""
        _write_mark(job)  # If the worker dies, the caller reads only what standard error gets from here on.
        name, arg = call.get("endpoint"), call.pop("arg", None)
        if isinstance(arg, BadRequest):
            raise arg
        if name not in self.handlers:
            raise LookupError(f"the worker has no endpoint {name!r}")
        if name in self.take_bytes and arg is not None and not isinstance(arg, bytes):
            try:
                arg = base64.b64decode(arg, validate=True)
            except (TypeError, ValueError):
                raise BadRequest("the argument must be bytes, or a JSON string in base64") from None
        return self.handlers[name](job, arg)

    def run(self, job: Job, call: dict[str, Any]) -> None:
        """Runs a plain handler, and ends its job."""
        _current.set(job)
        if "opentelemetry.context" in sys.modules:
            _join_trace(job)
        job._tracer = sys.gettrace()
        self.handle_signal(True)
        try:
            try:
                job._resume(True)
                value = self.call(job, call)
                if isinstance(value, types.GeneratorType) and call["endpoint"] in self.stream:
                    value = _relay(job, value)
            finally:
                job._shield()
                if job._stop and not self.forked:
                    with job._lock:
                        job._stop.thread = job._exposed = None
                        job._stop.unwatch()
            if hasattr(value, "__await__") or isinstance(value, types.AsyncGeneratorType):
                _current.set(None)  # A decorator has hidden an async handler. Its task is no leftover of the job.
                return self.post(functools.partial(contextvars.copy_context().run, self.spawn, job, call, value))
            end = "result", *job._encode(value)
        except BaseException as error:
            end = self.outcome(job, error)
        while (left := job._leftover()) and time.monotonic() < job._wait_until:
            time.sleep(0.002)
        if job._outbox:
            with job._lock:
                job._wait(lambda: not job._outbox)
        if not self.loop and call.get("endpoint") not in self.stream:  # The end of a stream may have to wait for room.
            self.let_main_read(True)  # The next call can arrive before this thread is back from its write.
        self.end(job, left, *end)

    async def run_async(self, job: Job, call: dict[str, Any], value: Any) -> None:
        """Runs an async handler, and ends its job. If the handler was called already, value is what it returned."""
        import asyncio
        _current.set(job)
        if "opentelemetry.context" in sys.modules:
            _join_trace(job)
        job._task = asyncio.current_task()
        try:
            if job.canceled:
                raise asyncio.CancelledError
            value = self.call(job, call) if value is None else value
            if isinstance(value, types.AsyncGeneratorType) and call["endpoint"] in self.stream:
                value = _relay_async(job, value)
            if hasattr(value, "__await__"):
                value = await value
            end = "result", *job._encode(value)
        except BaseException as error:
            end = self.outcome(job, error)
        job._task = None
        await job._until(lambda: not job._outbox)
        while (left := job._leftover()) and time.monotonic() < job._wait_until:
            await asyncio.sleep(0.002)
        self.end(job, left, *end)

    def outcome(self, job: Job, error: BaseException) -> tuple[str, str, _Raw]:
        """Returns the kind, members and raw bytes of the last frame of a job whose handler has raised error."""
        if self.forked:
            _exit_forked(error)
        ends_worker = isinstance(error, (KeyboardInterrupt, GeneratorExit)) and not isinstance(error, Canceled)
        if ends_worker and threading.get_ident() == self.main:
            job.canceled = job.canceled or "the worker is ending"  # The threads of the job may be watching for it.
            del self.jobs[job.id]
            raise error
        if isinstance(error, SystemExit) and error.code in (None, 0):  # argparse and click call sys.exit, too.
            return "result", ',"value":null', b""
        if job._stop:
            job._stop.examine(error)
        return "error", _failure(job, error), b""

    def end(self, job: Job, left: str | None, kind: str, members: str, raw: _Raw) -> None:
        if self.forked:
            _exit_forked(None)
        if job._has_traced_threads:
            _leave_trace(job)
        _flush_output(job)
        with job._lock:
            if job._progress:
                job._send_progress()
            job._over = True
            job._credit = 0  # Threads that outlive the job send nothing.
            if job._outbox:
                job._flush()
            if job._waiters:
                job._notify()
            job._is_tracked = bool(left) and self.concurrency > 1
            if job._is_tracked and not job.canceled:
                self.remember_unclean(job)
            stop = job._stop
        if stop:
            self.has_interrupted |= not stop.is_safe
            if stop.damage:
                self.write(_frame('"retire"' + _members(id=job.id, reason=stop.damage)))
            if self.concurrency == 1:  # Otherwise the children could be those of other jobs.
                self.reap_since = job._began
                _write_mark(job)  # The node need not wait for more of the job's standard error.
            kind, members, raw = "canceled", members if kind == "error" else "", b""
            members += _members(safe=stop.is_safe, left=(left or "")[:200], helpers=_helper_processes())
        if self.children:  # A result needs them too, because a cancel may be on its way.
            members += self.other_processes(job)
        del self.jobs[job.id]
        self.write(_frame(f'"{kind}","id":{job.id},"clean":{"false" if left else "true"}{members}', raw))
        if job._is_tracked:
            job._has_answered = True

    def other_processes(self, job: Job) -> str:
        """Returns the member others, or nothing."""
        others = [pid for pid, owner in self.children.copy().items() if owner != job.id]
        return _members(others=others) if others else ""

    def remember_unclean(self, job: Job) -> None:
        self.unclean[job.id] = job
        for old in list(self.unclean)[:-self.concurrency]:
            if forgotten := self.unclean.pop(old, None):
                forgotten._is_tracked = False

    def cancel_all(self, why: str) -> None:
        for job in self.jobs.copy().values():
            job._receive({"frame": "cancel", "why": why}, 0)

    def interrupt(self, job: Job) -> None:
        """Makes the handler of a canceled job raise an exception."""
        if job._task and self.loop:
            self.loop.call_soon_threadsafe(job._cancel_task)
        elif job._exposed == self.main:
            signal.pthread_kill(self.main, signal.SIGURG)
        self.to_follow.put(job)

    def follow_cancels(self) -> None:
        """Looks after each canceled job every 20 ms, until it has ended and has become clean. Also sends progress."""
        jobs: set[Job | None] = set()
        while True:
            jobs = {job for job in jobs if job and job._is_tracked}
            if not jobs:
                _monitor_errors(False)
                jobs.add(self.to_follow.get())
            jobs.update(self.to_follow.get() for _ in range(self.to_follow.qsize()))
            time.sleep(0.02)  # A thread that streams soon reaches job.send, which is a safer place to stop.
            for job in filter(None, jobs):
                self.follow(job)
            for job in self.jobs.copy().values():
                if job._progress:
                    with job._lock:
                        job._send_progress()

    def follow(self, job: Job) -> None:
        with job._lock:
            if (thread := job._exposed) == self.main:  # A signal is lost if it comes just before a blocking call.
                signal.pthread_kill(self.main, signal.SIGURG)
            elif thread and job._stop:
                job._stop.interrupt_thread(thread)
            if job._stop and job._is_tracked:
                job._stop.unblock()
        if job._is_tracked and job._has_answered and not job._leftover():
            job._is_tracked = False
            processes = self.other_processes(job) + _members(helpers=_helper_processes())
            self.write(_frame(f'"clean","id":{job.id}{processes}'))

    def on_signal(self, _: int, frame: Any) -> None:
        """Handles SIGURG, which the node sends before a cancel frame, and the thread for frames after it."""
        job = next(iter(self.jobs.copy().values()), None)
        if not job or job._exposed != self.main:
            return
        if frame.f_globals is globals() and frame.f_code not in _PRINTING:
            return  # This may be a second signal, or a step. Otherwise the handler is about to send, read or end.
        # The signal may have cut a call in C short, so the handler must not go on before the frame has arrived.
        deadline = time.monotonic() + self.signal_wait
        while not job.canceled and time.monotonic() < deadline:
            time.sleep(0.0001)  # A handler that computes would keep the GIL from the other thread for 5 ms.
        if not job.canceled:  # Others send this signal, too, such as libraries in Go. They must not slow the jobs down.
            self.signal_wait /= 10
        elif job._stop:
            job._stop.on_signal(frame)

    def handle_signal(self, handles: bool) -> None:
        """Decides whether SIGURG interrupts the main thread. It would only disturb the code on the event loop."""
        if self.handles_signal != handles:
            self.handles_signal = handles
            signal.signal(signal.SIGURG, self.on_signal if handles else signal.SIG_DFL)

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

    def spawn(self, job: Job, call: dict[str, Any], value: Any) -> None:
        loop = self.get_loop()
        if sys.version_info < (3, 12) and not hasattr(factory := loop.get_task_factory(), "tracks_jobs"):
            import asyncio

            def new_task(loop: Any, coro: Any, **kwargs: Any) -> Any:
                task = factory(loop, coro, **kwargs) if factory else asyncio.Task(coro, loop=loop, **kwargs)
                if owner := current():
                    owner._adopt(task, lambda t: not t.done())
                return task
            setattr(new_task, "tracks_jobs", True)
            loop.set_task_factory(new_task)
        task = loop.create_task(self.run_async(job, call, value))
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)

    def post(self, action: Callable[[], Any] | None) -> None:
        """Has the main thread call action, outside of the event loop. None ends run_main."""
        self.for_main.put(action)
        if self.loop:
            self.loop.call_soon_threadsafe(self.leave_loop)

    def leave_loop(self) -> None:
        if self.loop and self.looping:  # Otherwise a plain handler runs the loop for its own purposes.
            self.loop.stop()

    def run_main(self) -> None:
        while True:
            if self.epoll and not self.loop and self.for_main.empty():
                self.let_main_read(True)
                with self.reading:
                    try:
                        if self.for_main.empty():  # The other thread may have read a call meanwhile.
                            self.receive_next()
                    except EOFError:
                        return
                continue
            self.let_main_read(False)
            if self.loop and self.for_main.empty():
                if self.concurrency == 1:  # Otherwise the node sends no signal, and run is not on the main thread.
                    self.handle_signal(False)
                try:
                    self.looping = True
                    self.loop.run_forever()
                except Canceled:  # A task has got it from a future that it shares with a plain handler.
                    pass
                except SystemExit:  # If a task of a job has called sys.exit, that ends only the job.
                    if not self.jobs:
                        raise
                finally:
                    self.looping = False
            elif action := self.for_main.get():
                action()
                del action
            else:
                return

    def allow_tracing(self) -> None:
        with contextlib.suppress(ImportError, AttributeError):  # Not every Python has ctypes.pythonapi.
            self.tracers[threading.get_ident()] = _thread_tracer()

    def run_thread(self) -> None:
        self.allow_tracing()
        while True:
            self.for_threads.get()()

    def call_hook(self, hook: Callable[[], Any]) -> contextvars.Context:
        """Calls setup or teardown, and returns the context variables as it leaves them."""
        async def finish() -> contextvars.Context:
            await pending
            return contextvars.copy_context()
        if inspect.isawaitable(pending := hook()):
            return self.get_loop().run_until_complete(finish())
        return contextvars.copy_context()

    def shut_down(self, teardown: Callable[[], Any] | None) -> None:
        """Ends the jobs, calls teardown, and then ends the other tasks, which teardown may still need."""
        self.cancel_all("the worker is ending")
        self.linger(lambda: self.tasks or self.threads and self.jobs)
        try:
            if teardown and not self.forked:
                self.context.copy().run(self.call_hook, teardown)
        finally:
            if self.loop:
                import asyncio
                for task in asyncio.all_tasks(self.loop) - self.tasks:
                    task.cancel()
                self.linger(lambda: asyncio.all_tasks(self.loop) - self.tasks)
            if self.reap_since is not None and not self.forked:
                _interrupt_children(self.reap_since)

    def linger(self, is_busy: Callable[[], Any]) -> None:
        """Lets tasks and threads run while is_busy returns true, for a second at most."""
        deadline = time.monotonic() + 1
        while is_busy() and time.monotonic() < deadline:
            if self.loop:
                self.looping = True
                self.loop.call_later(0.002, self.leave_loop)
                self.loop.run_forever()
                self.looping = False
            else:
                time.sleep(0.002)


_worker = _Worker()

if "TANDEM_WORKER_FORK" in os.environ and "TANDEM_WORKER_SLOT" not in os.environ:
    del slot  # All workers would have the same value.

_GPUS = "/dev/nvidia", "/dev/kfd", "/dev/dri/", "/dev/dxg", "/dev/accel"
_SHIM_SPACE = 4 << 30  # So much address space is enough for a shim, which reserves far more than it uses.
_inherited: list[object] = []  # Keeps the objects of the import alive that have a weakref.finalize.


def _fork_workers() -> None:
    """Forks a worker whenever the node asks; see "Forked workers" in the protocol. It returns only in a new worker."""
    import ctypes, socket, warnings
    libc, node = ctypes.CDLL(None), socket.socket(fileno=3)
    node.setblocking(True)

    def fork() -> int:
        for out in sys.__stdout__, sys.__stderr__, sys.stdout, sys.stderr:  # Each child would print their rest again.
            with contextlib.suppress(Exception):
                out.flush()  # type: ignore[union-attr]
        libc.fflush(None)
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)  # It is about threads, which _other_threads judges.
            return os.fork()

    _prepare_files()
    _check_parent(fork)
    outputs, space = _outputs(), socket.CMSG_SPACE(7 * 4)
    on_child = signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # The kernel then reaps the shims.
    gc.freeze()  # A collection would copy the pages that the workers share.
    _worker.write(_frame('"hello"' + _members(version=1, features=["fork"])))
    try:
        while True:
            length, rights, _, _ = node.recvmsg(4, space, socket.MSG_WAITALL | socket.MSG_CMSG_CLOEXEC)
            if not length:
                _end_parent()
            files = memoryview(rights[0][2]).cast("i").tolist()
            request = json.loads(_Input().read(int.from_bytes(length, "big")))
            try:
                if not fork():
                    break
            except OSError as error:  # The next one may work.
                os.write(2, f"cannot fork a worker: {error}\n".encode())
            for fd in files:
                os.close(fd)
    except BaseException:  # The exit hooks must not run, because the workers go on.
        try:
            traceback.print_exc()
        finally:
            os._exit(1)
    node.detach()
    _split_off_shim(fork, request["shim"], files)
    libc.prctl(1, ctypes.c_ulong(signal.SIGKILL))  # 1 is PR_SET_PDEATHSIG.
    signal.signal(signal.SIGCHLD, on_child or signal.SIG_DFL)
    _leave_parent(request["env"], request["dir"], outputs)


def _end_parent() -> NoReturn:
    """Runs the exit hooks of the import when no worker is left, and exits."""
    import atexit
    with contextlib.suppress(ChildProcessError):
        while True:
            os.wait()
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # A hook may wait for a process.
    atexit._run_exitfuncs()
    for out in sys.stdout, sys.stderr:
        with contextlib.suppress(Exception):
            out.flush()
    os._exit(0)


def _drop_exit_hooks() -> None:
    """Leaves the exit hooks of the import to the parent. Those of Python itself also serve what a worker adds."""
    import atexit, weakref
    atexit._clear()
    finalize: Any = weakref.finalize
    for inherited in list(finalize._registry):
        inherited.atexit = False
        _inherited.append(inherited.peek())
    for module, hook in ("logging", "shutdown"), ("multiprocessing.util", "_exit_function"):
        if module in sys.modules:
            atexit.register(getattr(sys.modules[module], hook))
    if finalize._registered_with_atexit:
        atexit.register(finalize._exitfunc)


def _prepare_files() -> None:
    """Lets all workers append to the files of logging, and writes what each worker would otherwise write again."""
    import fcntl
    logging: Any = sys.modules.get("logging")
    for handler in (reference() for reference in getattr(logging, "_handlerList", ())):
        with contextlib.suppress(Exception):  # Its file may not be open.
            if isinstance(handler, logging.FileHandler):
                fcntl.fcntl(handler.stream, fcntl.F_SETFL, fcntl.fcntl(handler.stream, fcntl.F_GETFL) | os.O_APPEND)
    for file in gc.get_objects() if _open_files() else ():
        if type(file) in (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom):
            with contextlib.suppress(Exception):  # It may be closed.
                file.flush()


def _check_parent(fork: Callable[[], int]) -> None:
    """Tells the node and exits if forks of this process would not work."""
    def refuse(what: str) -> NoReturn:
        message = f"the import of the program has {what}; do that in setup, or leave fork out"
        _worker.write(_frame('"error"' + _members(message=message)))
        os._exit(1)

    import resource
    if 0 <= (space := resource.getrlimit(resource.RLIMIT_AS)[1]) < _SHIM_SPACE:
        refuse(f"a hard RLIMIT_AS of {space >> 20} MiB, which is too little for the shim of a worker")
    files, mappings = _open_files(), _mappings()
    paths = [*files.values(), *(mapping[-1] for mapping in mappings)]
    if device := next((path for path in paths if path.startswith(_GPUS)), None):
        refuse(f"opened a GPU ({device}), which a forked worker cannot use")
    if not (trial := fork()):  # Some libraries end their threads before a fork, or drop their connections after it.
        try:
            for fd, path in files.items() & _open_files().items():
                if what := _unshareable(fd, path):
                    refuse(f"opened {what}, which all workers would share")
                try:
                    _reopen(fd)
                except OSError as error:
                    refuse(f"opened {path}, which a worker cannot open again ({error.strerror})")
            for _, mode, *_, path in mappings & _mappings():
                if mode[1] + mode[3] == "ws":
                    what = "a lock or queue of multiprocessing" if "/sem." in path else f"shared memory ({path})"
                    refuse(f"made {what}, which all workers would share")
        finally:
            os._exit(0)
    with contextlib.suppress(ChildProcessError):  # The program ignores SIGCHLD.
        if os.waitpid(trial, 0)[1]:
            os._exit(1)
    deadline = time.monotonic() + 1  # The kernel lists a thread for a moment after its end.
    while threads := _other_threads():
        if time.monotonic() > deadline:
            refuse(f"started threads ({', '.join(threads[:8])}), which a forked worker would lack")
        time.sleep(0.005)
    with contextlib.suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
        refuse("started a process that still runs, which all workers would share")


def _open_files() -> dict[int, str]:
    """Returns what the program's own descriptors lead to."""
    files = {}
    for fd in map(int, os.listdir("/proc/self/fd")):
        with contextlib.suppress(OSError):  # The descriptor of the listing is closed by now.
            files[fd] = os.readlink(f"/proc/self/fd/{fd}")
    return {fd: path for fd, path in files.items() if fd > 4}


def _outputs() -> dict[str, int]:
    """Returns the descriptors 1 and 2 by what they lead to."""
    links = {fd: f"/proc/self/fd/{fd}" for fd in (1, 2)}
    return {os.readlink(link): fd for fd, link in links.items() if os.path.exists(link)}


def _mappings() -> set[tuple[str, ...]]:
    """Returns the fields of each mapping of memory. The second is its mode, and the last its path."""
    with open("/proc/self/maps", errors="replace") as maps:
        return {tuple(line.rstrip().split(None, 5)) for line in maps}


def _unshareable(fd: int, path: str) -> str | None:
    """Describes a descriptor if processes that share it would disturb each other."""
    import fcntl, socket
    if path == "anon_inode:[eventpoll]":
        return "an event loop"
    if path.startswith("anon_inode:"):
        return f"a descriptor of the kind {path[11:].strip('[]')}"
    if path.startswith("pipe:"):
        return None if path in _outputs() else "a pipe, or a queue of multiprocessing"
    if path.startswith("socket:"):
        with contextlib.suppress(OSError), socket.socket(fileno=os.dup(fd)) as copy:  # It may have no peer.
            if not (peer := copy.getpeername()):
                return "an event loop or a socket pair"
            if copy.type != socket.SOCK_DGRAM:
                return f"a connection to {peer}"
    flags = fcntl.fcntl(fd, fcntl.F_GETFL)
    if stat.S_ISREG(os.fstat(fd).st_mode) and flags & (os.O_WRONLY | os.O_RDWR) and not flags & os.O_APPEND:
        return f"{path} for writing, and not for appending"
    with contextlib.suppress(OSError), open(f"/proc/self/fdinfo/{fd}") as info:
        if any(line.startswith("lock:") and " WRITE " in line for line in info):
            return f"and locked {path}"
    return None


def _reopen(fd: int) -> None:
    """Gives this process its own position and locks in a file or directory. Inherited ones are the same for all."""
    import fcntl
    flags = fcntl.fcntl(fd, fcntl.F_GETFL)
    if stat.S_IFMT(os.fstat(fd).st_mode) in (stat.S_IFREG, stat.S_IFDIR) and not flags & os.O_PATH:
        own = os.open(f"/proc/self/fd/{fd}", flags & ~(os.O_NOFOLLOW | os.O_TMPFILE))
        with contextlib.suppress(OSError):  # Some files of the kernel have no position.
            os.lseek(own, os.lseek(fd, 0, os.SEEK_CUR), os.SEEK_SET)
        os.dup2(own, fd, os.get_inheritable(fd))
        os.close(own)


def _other_threads() -> list[str]:
    """Returns the names of the other threads. It leaves out those of jemalloc, which does without them after a fork."""
    names = {thread.native_id: thread.name for thread in threading.enumerate()}
    found = []
    for thread in set(map(int, os.listdir("/proc/self/task"))) - {os.getpid()}:
        with contextlib.suppress(OSError), open(f"/proc/self/task/{thread}/comm", errors="replace") as comm:
            found.append(names.get(thread) or comm.read().strip())
    return sorted(name for name in found if name != "jemalloc_bg_thd")


def _split_off_shim(fork: Callable[[], int], command: list[str], files: list[int]) -> None:
    """Forks, and turns this process into the shim of its child. It returns in the child, when that may begin."""
    import resource
    stdout, stderr, calls, answers, host, shim, gate = files
    try:
        os.setsid()
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        os.dup2(stdout, 1)
        os.dup2(stderr, 2)
        if fork():
            for fd, given in enumerate((host, calls, answers), 3):
                os.dup2(given, fd)
            for limit in resource.RLIMIT_AS, resource.RLIMIT_DATA, resource.RLIMIT_NOFILE:  # They are for the program.
                hard = resource.getrlimit(limit)[1]
                resource.setrlimit(limit, (hard, hard))
            os.execve(shim, command, {})
        os.dup2(calls, 3, inheritable=False)
        os.dup2(answers, 4, inheritable=False)
        for fd in files[:-1]:
            os.close(fd)
        if os.read(gate, 1):
            return os.close(gate)
    except BaseException:
        os.write(2, traceback.format_exc().encode())
    os._exit(1)


def _leave_parent(env: dict[str, str | None], folder: str, outputs: dict[str, int]) -> None:
    """Gives a forked worker what a new process would not share. outputs has the parent's descriptors 1 and 2 by path."""
    global slot
    for name, value in env.items():
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value
    slot = Job.slot = int(os.environ["TANDEM_WORKER_SLOT"])
    if folder:
        os.chdir(folder)
    if "TMPDIR" in env and "tempfile" in sys.modules:
        setattr(sys.modules["tempfile"], "tempdir", None)
    for fd, path in _open_files().items():
        if path in outputs:
            os.dup2(outputs[path], fd, os.get_inheritable(fd))
        else:
            _reopen(fd)
    _drop_exit_hooks()
    setattr(threading.main_thread(), "_native_id", threading.get_native_id())  # Older Pythons keep that of the parent.
    if "numpy.random" in sys.modules:  # The module random does that by itself.
        sys.modules["numpy.random"].seed()
    if generator := getattr(sys.modules.get("torch"), "default_generator", None):
        generator.seed()


def stream(handler: Handler) -> Handler:
    """Marks a handler that sends or receives messages. Generators do not need it."""
    setattr(handler, "streams", True)
    return handler


def lost_after(lease: str) -> Callable[[Handler], Handler]:
    """Gives the runs of a handler a lease from "10s" to "6d", or none with "never": `@worker.lost_after("5m")`.

    A run is killed and lost when no registrar has confirmed its machine for that long. A run can override it.
    """
    if not isinstance(lease, str):
        raise TypeError(f'lost_after takes a time like "5m", or "never", unlike {lease!r}')
    return _marker("_tandem_lost_after", lease)


def defaults(*, retries: int | None = None, retry_on: str | None = None, retry_delay: str | None = None,
             timeout: str | None = None) -> Callable[[Handler], Handler]:
    """Sets options for the queued runs of a handler: `@worker.defaults(retries=3, timeout="10m")`.

    The texts are as for the flags with these names. A run can override each option.
    """
    if retries is not None and type(retries) is not int:
        raise TypeError(f"retries is a whole number, unlike {retries!r}")
    texts = _given_texts(retry_on=retry_on, retry_delay=retry_delay, timeout=timeout)
    return _marker("_tandem_defaults", texts if retries is None else {"retries": retries, **texts})


def schedule(cron: str, timezone: str | None = None, overlap: str | None = None) -> Callable[[Handler], Handler]:
    """Has the cluster queue a run of a handler at these times, with the argument None: `@worker.schedule("0 3 * * *")`.

    timezone is UTC by default. overlap applies if the last run is still open: "skip" (default), "wait" or "replace".
    """
    return _marker("_tandem_schedule", _given_texts(cron=cron or "", timezone=timezone, overlap=overlap))


def _given_texts(**options: object) -> dict[str, object]:
    for name, value in options.items():
        if value is not None and not isinstance(value, str):
            raise TypeError(f"{name} is a text, unlike {value!r}")
    return {name: value for name, value in options.items() if value is not None}


def _marker(name: str, value: object) -> Callable[[Handler], Handler]:
    def mark(handler: Handler) -> Handler:
        setattr(handler, name, value)
        return handler

    return mark


def _declarations() -> dict[str, Any]:
    """Returns the members of hello that come from decorators. It exits if the node would ignore one."""
    def marks(mark: str, kind: type) -> dict[str, Any]:
        return {name: v for name, h in _worker.handlers.items() if isinstance(v := getattr(h, mark, None), kind)}

    options = {name: given for name, given in marks("_tandem_defaults", dict).items() if any(given.values())}
    schedules = [{"endpoint": name, **given} for name, given in marks("_tandem_schedule", dict).items() if given]
    if (options or schedules) and not _worker.can_report:
        sys.exit("the node is of an earlier release, which would ignore the retries, timeouts and schedules of "
                 "functions: upgrade the node")
    return {"lost_after": marks("_tandem_lost_after", str), "defaults": options, "schedules": schedules}


def _is_importing() -> bool:
    """Reports whether the import of a module has led to this call, and not the code of the main program."""
    modules = (frame for frame, _ in traceback.walk_stack(sys._getframe()) if frame.f_code.co_name == "<module>")
    return next((frame.f_globals.get("__name__") != "__main__" for frame in modules), False)


def serve(*handlers: Callable[..., Any], setup: Callable[[], Any] | None = None,
          teardown: Callable[[], Any] | None = None, binary: bool = False) -> None:
    """Runs jobs, and returns when the node no longer needs this process. Each handler is an endpoint of its name.

    setup is called before the first job. If it is async, it runs on the handlers' event loop, and its tasks go on.
    teardown is called in the same way after the last job, unless setup has failed. It has the pool's `ladder.ask` for
    that, a second by default, and then gets KeyboardInterrupt.
    With binary, all handlers get bytes when a caller sends bytes. Otherwise they get base64 text, unless their argument
    is annotated as `bytes`.

    In a pool with `fork`, the program runs once up to this call, and each worker goes on from here.
    If no node has started the process, serve does nothing in a module that is being imported, for example by a test.
    """
    if sys.modules.get("__mp_main__", sys.modules["__main__"]) is not sys.modules["__main__"]:
        return  # This is a child process of multiprocessing, which imports the program again.
    if not os.environ.pop("TANDEM_WORKER", None):
        if _is_importing():
            return
        sys.exit("not started by a node: add the program to a pool, or test it with: node worker check COMMAND")
    for fd in 3, 4:
        with contextlib.suppress(OSError):  # If the descriptor was closed, a file of the program may have its number.
            if stat.S_IFMT(os.fstat(fd).st_mode) in (stat.S_IFIFO, stat.S_IFSOCK):
                os.set_inheritable(fd, False)  # Programs that handlers start must not inherit it.
                continue
        sys.exit(f"descriptor {fd} is closed: the launcher of this program must pass on descriptors 3 and 4")
    if os.environ.pop("TANDEM_WORKER_FORK", None):
        import concurrent.futures.thread  # Each worker would import these.
        if any(map(_is_async, handlers)):
            import asyncio
        if _worker.concurrency > 1:
            import multiprocessing.process, subprocess
        _fork_workers()
    _prepare_output()
    _worker.handlers = {h.__name__: h for h in handlers}
    _worker.stream, _worker.are_async, _worker.take_bytes = (
        {h.__name__ for h in handlers if test(h)} for test in (_streams, _is_async, _takes_bytes))
    _worker.binary = binary
    _worker.can_report = "background" in os.environ.get("TANDEM_WORKER_FEATURES", "").split(",")
    declared = _declarations()
    os.register_at_fork(after_in_child=_worker.after_fork)
    _track_work()
    if _worker.concurrency > 1:
        _track_children(_worker.children)
    if _worker.are_async:
        _worker.get_loop()
    _worker.context = _worker.call_hook(setup) if setup else contextvars.copy_context()
    _unbuffer_new_streams()
    _worker.handle_signal(True)
    endpoints = [{"name": h.__name__, "streams": _streams(h)} for h in handlers]
    features = ["clean", "concurrent", "flow", "binary", "parts", "ping", "tags"]
    if _worker.concurrency > 1:
        features.append("settle")
    if _worker.concurrency == 1 and _worker.handlers.keys() - _worker.are_async:  # The main thread runs plain handlers.
        features.append("signal")
        _worker.allow_tracing()
        if hasattr(select, "epoll"):
            _worker.epoll = select.epoll()
            _worker.epoll.register(3, select.EPOLLIN)
    threading.Thread(target=_worker.follow_cancels, name="cancels", daemon=True).start()
    _worker.write(_frame('"hello"' + _members(version=1, endpoints=endpoints, features=features, **declared)))
    threading.Thread(target=_worker.read, name="frames", daemon=True).start()
    try:
        _worker.run_main()
    finally:
        _worker.shut_down(teardown)
