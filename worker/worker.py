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

A cancel raises worker.Canceled in a plain handler, at any line, and asyncio.CancelledError where an async handler
awaits. Clean up in `finally`. The worker stays if the job leaves no thread, task or process behind. To know that,
serve wraps Thread.start and a few similar methods; see _track_work.

All async handlers share one event loop. With `concurrency` above 1, plain handlers run in threads. There, a cancel
cannot end a blocking call such as time.sleep, and arrives when the call returns.
"""
from __future__ import annotations

import base64, collections, concurrent.futures, contextlib, contextvars, functools, inspect, json
import os, queue, re, signal, sys, threading, time, traceback
from typing import TYPE_CHECKING, Any, AsyncGenerator, Callable, Generator, Iterator, Sequence, TypeVar

if TYPE_CHECKING:
    import asyncio  # Other imports of it are inside functions, because it is slow to load.

Handler = TypeVar("Handler", bound=Callable[..., Any])

slot = int(os.environ.get("TANDEM_WORKER_SLOT", 0))
"""The number of this worker in its pool, from 0. No two live workers of a pool have the same slot."""

_MAX_FRAME = 16 << 20  # Bytes of JSON in a frame, unless the node allows more.
_MAX_UNREAD = 16 << 20  # Bytes of messages that wait for a handler, if the node has no flow control.
_MAX_UNSENT = 4 << 20  # Bytes of messages that wait for the caller, if an async handler does not await job.send.
_LARGE = 64 << 10  # Values above this size are not copied into their frame.


class Canceled(BaseException):
    """Raised in a plain handler whose job is canceled. The text says who canceled the job, and why."""


class BadRequest(ValueError):
    """Raise it if the caller is at fault. A gateway answers with status 422 and the text of the error."""


class Job:
    """One run of a handler. Iterate over it, with `for` or `async for`, to read the messages of the caller."""

    def __init__(self, **call: Any) -> None:
        self.job_id: str | None = call.get("job_id")  # The id that `node cancel` takes.
        self.node: str | None = call.get("node")  # The name of the node that runs the job.
        self.caller: str | None = call.get("caller")  # The name of the caller.
        self.caller_id: str | None = call.get("caller_id")  # The id of the request, run or calling actor.
        self.traceparent: str | None = call.get("traceparent")  # The W3C header of that name.
        self.baggage: str | None = call.get("baggage")  # The W3C header of that name.
        self.deadline_ms: int | None = call.get("deadline_ms")  # How long the caller will wait.
        self.slot = slot
        self.canceled: str | None = None  # After a cancel: who canceled the job, and why.
        self.id: int = call.get("id", 0)  # Matches frames to the job.
        self._mark: str | None = call.get("mark")
        self._window: int = call.get("window", 0)  # 0 if the node has no flow control.
        self._max_bytes: int = call.get("max_bytes", 0)  # 0 if the node takes no raw bytes.
        self._binary = False  # Whether the handler wants raw bytes.
        self._task: asyncio.Task[None] | None = None  # Runs an async handler, until a cancel has reached it.
        self._exposed: int | None = None  # The thread of a plain handler, while a cancel may interrupt it.
        self._wait_until = 0.0  # How long a canceled job waits for its threads and tasks, by time.monotonic.
        self._work: dict[Any, Callable[[Any], bool]] = {}  # What the job has started, and how to ask if it still runs.
        self._earlier_threads = set(sys._current_frames())
        self._waiters: list[asyncio.Future[None]] = []  # Like _changed, for coroutines.
        self._lock = threading.Lock()  # Guards what follows.
        self._changed = threading.Condition(self._lock)
        self._inbox: collections.deque[tuple[Any, int]] = collections.deque()  # Values, with the sizes of their frames.
        self._outbox: collections.deque[tuple[list[bytes], int]] = collections.deque()  # Frames that wait for credit.
        self._unread = self._unsent = 0  # Bytes in the inbox and in the outbox.
        self._credit, self._consumed = self._window, 0  # Bytes that the job may send, and that it owes to the node.
        self._input_ended = self._over = False

    def send(self, value: Any) -> Any:
        """Sends a message to the caller, and waits while the caller does not keep up. In async code, await it."""
        frame = _frame(f'"message","id":{self.id}', *self._encode(value))
        on_loop = _worker.on_loop()
        exposed = self._shield()
        if not self._window:
            _worker.write(frame)
        else:
            with self._lock:
                if on_loop and self._unsent > _MAX_UNSENT:
                    if _worker.concurrency > 1:  # To block the loop would stall the other jobs.
                        raise BufferError("the caller reads too slowly: use `await job.send(...)` to wait for it")
                    self._changed.wait_for(lambda: not self._outbox)
                self._outbox.append(frame)
                self._unsent += frame[1]
                self._flush()
                while self._outbox and not on_loop:
                    self._changed.wait()
        if on_loop:
            return _Sent(self)
        self._resume(exposed)

    def retire(self, reason: str) -> None:
        """Asks the node to replace this worker when its jobs have ended, for example because its device has failed."""
        exposed = self._shield()
        _worker.write(_frame('"retire"', [_members(reason=str(reason)[:_LARGE])]))
        if exposed:
            self._resume(exposed)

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
                self._changed.wait_for(self._readable)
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
                self._changed.notify_all()  # The thread that reads frames may be waiting for room.
            elif self._consumed >= self._window // 2:
                _worker.write(_frame(f'"credit","id":{self.id},"credit":{self._consumed}'))
                self._consumed = 0
        if isinstance(value, BadRequest):
            raise value
        return self._decode(value)

    def _receive(self, frame: dict[str, Any], size: int) -> None:
        """Handles a message, credit or cancel."""
        with self._lock:
            if frame["frame"] == "credit":
                self._credit += frame.get("credit", 0)
            elif frame["frame"] == "cancel" and not self.canceled:
                self._wait_until = time.monotonic() + frame.get("grace_ms", 0) / 2000  # Half of the grace period.
                self.canceled = frame.get("why") or f"canceled by {frame.get('canceller')}: {frame.get('reason')}"
                _worker.interrupt(self)
            elif frame["frame"] == "message" and frame.get("end"):
                self._input_ended = True
            elif frame["frame"] == "message":
                self._changed.wait_for(lambda: self._window or self._unread < _MAX_UNREAD or self._over)
                self._inbox.append((frame.get("value"), size))
                self._unread += size
            self._flush()
            self._notify()

    def _flush(self) -> None:
        """Sends what the credit allows. A job that is canceled or over drops the rest. The lock is held."""
        while self._outbox and (self._credit > 0 or self.canceled or self._over):
            frame = self._outbox.popleft()
            self._unsent -= frame[1]
            if self._credit > 0 and not self._over:
                self._credit -= frame[1]
                _worker.write(frame)

    def _notify(self) -> None:
        """Wakes the threads and coroutines that wait for this job's state to change. The lock is held."""
        self._changed.notify_all()
        while self._waiters:
            waiter = self._waiters.pop()
            with contextlib.suppress(RuntimeError):  # The waiter's loop is closed.
                waiter.get_loop().call_soon_threadsafe(_wake, waiter)

    async def _until(self, ready: Callable[[], bool]) -> None:
        import asyncio
        while not ready():
            waiter = asyncio.get_running_loop().create_future()
            with self._lock:
                if ready():
                    return
                self._waiters = [w for w in self._waiters if not w.done()] + [waiter]
            await waiter

    def _shield(self) -> bool:
        """Keeps a cancel from interrupting this thread, as it must not cut a frame. Returns whether it could before."""
        if self._exposed != threading.get_ident():
            return False
        with self._lock:
            self._exposed = None
        (lambda: None)()  # Python delivers an exception that is already on its way when it enters a function.
        return True

    def _resume(self, exposed: bool) -> None:
        """Undoes _shield, and raises Canceled if the job is canceled, except in a thread that is not the job's."""
        if exposed and not self.canceled:
            self._exposed = threading.get_ident()
        if self.canceled and (exposed or _owner() is self):
            self._shield()
            raise Canceled(self.canceled)

    def _check_task(self) -> None:
        """Is like _resume for async code. Task.cancel is not enough: before Python 3.12, wait_for can swallow it."""
        if self.canceled and _owner() is self:
            import asyncio
            if self._task is asyncio.current_task():
                self._task = None
            raise asyncio.CancelledError

    def _cancel_task(self) -> None:
        task, self._task = self._task, None
        if task:
            task.cancel()

    def _decode(self, value: Any) -> Any:
        return base64.b64encode(value).decode() if isinstance(value, bytes) and not self._binary else value

    def _encode(self, value: Any) -> tuple[list[bytes], bytes]:
        """Returns the members and the raw bytes of a frame with that value."""
        if self._max_bytes and isinstance(value, (bytes, bytearray, memoryview)):
            if len(raw := bytes(value)) > self._max_bytes:
                raise ValueError(f"the value is {len(raw)} bytes long, more than {self._max_bytes}")
            return [b',"bytes":%d' % len(raw)], raw
        if isinstance(value, str) and len(value) > _LARGE and _needs_no_escapes(value):  # Probably base64.
            members = [b',"value":"', text := value.encode(), b'"']
        else:
            members = [b',"value":', text := _to_json(value).encode()]
        if len(text) > _MAX_FRAME - 80 and len(text) > (limit := max(_MAX_FRAME - 80, self._max_bytes * 4 // 3 + 1024)):
            raise ValueError(f"the value is {len(text)} bytes long as JSON, more than {limit}")
        return members, b""

    def _adopt(self, work: Any, runs: Callable[[Any], bool]) -> None:
        """Records that the job has started work: a task, a future, or the like."""
        if not self._over:
            self._work[work] = runs
            if hasattr(work, "add_done_callback"):
                work.add_done_callback(lambda done: self._work.pop(done, None))
            elif len(self._work) % 16 == 0:
                self._forget_finished()

    def _forget_finished(self) -> None:
        for work, runs in self._work.copy().items():
            if not runs(work):
                self._work.pop(work, None)

    def _is_clean(self) -> bool:
        """Reports whether everything that the job has started has ended."""
        if self._work:
            self._forget_finished()
            if self._work:
                return False
        threads = threading.enumerate()  # Thread.is_alive can be wrong after a cancel has interrupted join.
        if any(getattr(thread, "_tandem_job", None) is self for thread in threads):
            return False
        # A new thread that module threading has not started may belong to any job.
        if new := sys._current_frames().keys() - self._earlier_threads:
            if new - {thread.ident for thread in threads if type(thread).__name__ != "_DummyThread"}:
                return False
        if sys.version_info >= (3, 12) and _worker.loop:  # Before 3.12, the task factory records tasks.
            import asyncio
            this = asyncio.current_task() if _worker.on_loop() else None
            if any(t is not this and t.get_context().get(_current) is self for t in asyncio.all_tasks(_worker.loop)):
                return False
        return not self._work  # A thread may have handed on its work just before it ended.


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


_END = object()  # Marks the end of a job's messages.
_ESCAPED = bytes(range(32)) + b'"\\'


def _wake(waiter: asyncio.Future[None]) -> None:
    if not waiter.done():
        waiter.set_result(None)


def _needs_no_escapes(text: str) -> bool:
    pieces = (text[i:i + _LARGE].encode() for i in range(0, len(text), _LARGE))
    return text.isascii() and all(len(piece.translate(None, _ESCAPED)) == len(piece) for piece in pieces)


def _as_json_type(value: Any) -> Any:
    if isinstance(value, (bytes, bytearray, memoryview)):
        return base64.b64encode(bytes(value)).decode()
    if hasattr(value, "tolist"):  # Scalars and arrays of numpy, and tensors.
        return value.tolist()
    if isinstance(value, _Sent):  # The handler ends with `return job.send(...)`.
        return None
    hint = "; mark the handler with @worker.stream" if inspect.isgenerator(value) or inspect.isasyncgen(value) else ""
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable{hint}")


_to_json = json.JSONEncoder(allow_nan=False, separators=(",", ":"), default=_as_json_type).encode


def _members(**members: Any) -> bytes:
    return b"," + _to_json(members)[1:-1].encode()


def _frame(start: str, members: Sequence[bytes] = (), raw: bytes = b"") -> tuple[list[bytes], int]:
    """Returns the parts of a frame, and its size. start is the kind of the frame, as JSON, and maybe some members."""
    head = b'{"frame":' + start.encode()
    length = len(head) + sum(map(len, members)) + 1
    return [length.to_bytes(4, "big"), head, *members, b"}", raw], length + len(raw)


def _failure(job: Job, error: BaseException) -> list[bytes]:
    """Returns the members of the frame that ends a job with the error that is being handled."""
    trace, kind = traceback.format_exc()[-4 * _LARGE:], type(error).__name__
    try:
        message = str(error)
    except Exception:
        message = kind
    if isinstance(error, SystemExit):
        message = f"exit status {error.code}" if isinstance(error.code, int) else f"exit status 1: {error.code}"
    elif kind in ("Canceled", "CancelledError") and not isinstance(error, Exception) and not job.canceled:
        kind, message = "RuntimeError", "the handler was canceled by itself"
    code = {"code": "bad_request"} if isinstance(error, BadRequest) else {}
    return [_members(type=kind, message=message[:4 * _LARGE], trace=trace, **code)]


_current: contextvars.ContextVar[Job | None] = contextvars.ContextVar("tandem_job", default=None)


def _owner() -> Job | None:
    """Returns the job for which the calling code runs."""
    return _current.get() or getattr(threading.current_thread(), "_tandem_job", None)


def _wrap(cls: type, name: str, wrapper: Callable[..., Any]) -> None:
    """Makes the calls that jobs make to a method go through wrapper(job, method, self, ...)."""
    method = getattr(cls, name)

    @functools.wraps(method)
    def wrapped(*args: Any, **kwargs: Any) -> Any:
        job = _owner()
        return wrapper(job, method, *args, **kwargs) if job else method(*args, **kwargs)
    setattr(cls, name, wrapped)


def _track_work() -> None:
    """Records the threads and futures that each job starts. Python itself does not know who has started them."""
    def start_thread(job: Job, start: Any, thread: Any, /) -> None:
        origin = getattr(thread, "_target", None) or type(thread)
        # Executors share their threads among jobs. Their futures tell whose work they do.
        if not str(getattr(origin, "__module__", "")).startswith("concurrent.futures"):
            thread._tandem_job = job
        start(thread)

    def new_future(job: Job, init: Any, future: Any, /) -> None:
        init(future)
        job._adopt(future, lambda f: not f.done())

    def submit(job: Job, submit: Any, executor: Any, fn: Any, /, *args: Any, **kwargs: Any) -> Any:
        def as_job() -> Any:
            token = _current.set(job)
            try:
                return fn(*args, **kwargs)
            finally:
                _current.reset(token)
        if type(executor).__name__ == "InterpreterPoolExecutor":  # It cannot take a closure.
            return submit(executor, fn, *args, **kwargs)
        return submit(executor, as_job)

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


def _holds_lock_unguarded(frame: Any) -> bool:
    """Reports whether an exception in this frame could leave a lock held for good, or would be ignored."""
    name, module = frame.f_code.co_name, frame.f_globals.get("__name__")
    risky = re.match("__enter__|__exit__|_?acquire|_?release|notify", name) and module in ("threading", "logging")
    return bool(risky) or name == "__del__"


class _Worker:
    """The state of serve. One thread reads frames. The main thread runs the event loop, or else one plain handler."""

    def __init__(self) -> None:
        self.concurrency = max(1, int(os.environ.get("TANDEM_WORKER_CONCURRENCY", 1)))
        self.handlers: dict[str, tuple[Any, bool, bool]] = {}  # With each: whether it is async, and takes only bytes.
        self.binary = False
        self.jobs: dict[int, Job] = {}
        self.children: dict[int, int] = {}  # The job of each child process, if concurrency is above 1.
        self.loop: asyncio.AbstractEventLoop | None = None
        self.looping = False  # Whether run_main is running the loop.
        self.tasks: set[asyncio.Task[None]] = set()  # The loop itself has only weak references to its tasks.
        self.for_main: queue.SimpleQueue[Callable[[], Any] | None] = queue.SimpleQueue()
        self.for_threads: queue.SimpleQueue[Callable[[], Any]] = queue.SimpleQueue()
        self.threads = 0  # How many threads take jobs from for_threads.
        self.main = threading.main_thread().ident or 0
        self.writing = threading.Lock()

    def write(self, frame: tuple[list[bytes], int]) -> None:
        parts, size = frame
        with self.writing:
            try:
                for part in parts if size > _LARGE else (b"".join(parts),):
                    done = os.write(4, part)
                    while done < len(part):
                        done += os.write(4, memoryview(part)[done:])
            except BrokenPipeError:
                pass  # The node is gone, which also ends the input.

    def read(self) -> None:
        try:
            pipe = open(3, "rb", closefd=False)
            while len(length := pipe.read(4)) == 4:
                self.receive(pipe.read(int.from_bytes(length, "big")), pipe)
        finally:
            self.cancel_all("the node is gone")
            self.post(None)

    def receive(self, body: bytes, pipe: Any) -> None:
        try:
            frame = json.loads(body.decode())
        except (ValueError, RecursionError) as error:  # The value has too many digits or levels, for example.
            if not (start := re.match(rb'{"frame":"(call|message)","id":(\d+)', body)):
                raise
            bad = BadRequest(f"Python cannot decode the value: {error}")
            frame = {"frame": start[1].decode(), "id": int(start[2]), "arg": bad, "value": bad}
        if "bytes" in frame:
            frame["arg"] = frame["value"] = pipe.read(frame["bytes"])
        if frame["frame"] == "call":
            self.begin(frame)
        elif frame["frame"] == "ping" and self.jobs and self.concurrency == 1:
            self.write(_frame('"pong"'))  # The job may have the main thread.
        elif frame["frame"] == "ping":  # The answer proves that the main thread could start a job.
            self.post(lambda: self.write(_frame('"pong"')))
        elif job := self.jobs.get(frame.get("id", 0)):
            job._receive(frame, len(body) + frame.get("bytes", 0))

    def begin(self, call: dict[str, Any]) -> None:
        job = Job(**call)
        self.jobs[job.id] = job
        if pools := sys.modules.get("multiprocessing.pool"):
            if hasattr(pools, "ThreadPool"):  # Otherwise the module is still being imported.
                _track_pools(pools)
        handler, is_async, _ = self.handlers.get(call.get("endpoint", ""), (None, False, False))
        start = functools.partial(self.call, job, call)
        if is_async:
            self.post(lambda: self.spawn(job, handler, start))
        elif self.concurrency == 1:
            self.post(lambda: self.run(job, handler, start))
        else:
            self.for_threads.put(lambda: self.run(job, handler, start))
            if self.threads < len(self.jobs):
                self.threads += 1
                threading.Thread(target=self.run_thread, name=f"job-{self.threads}", daemon=True).start()

    def call(self, job: Job, call: dict[str, Any]) -> Any:
        """Calls the handler of a job."""
        with contextlib.suppress(Exception):  # The program may have closed or replaced its standard error.
            sys.stderr.flush()
        if job._mark:  # If the worker dies, the caller reads only what standard error gets from here on.
            with contextlib.suppress(OSError):
                os.write(2, f"{job._mark}\n".encode())
        arg, _ = call.pop("arg", None), call.pop("value", None)
        if isinstance(arg, BadRequest):
            raise arg
        if call.get("endpoint") not in self.handlers:
            raise LookupError(f"the worker has no endpoint {call.get('endpoint')!r}")
        handler, _, takes_bytes = self.handlers[call["endpoint"]]
        job._binary = self.binary or takes_bytes
        if takes_bytes and arg is not None and not isinstance(arg, bytes):
            try:
                arg = base64.b64decode(arg, validate=True)
            except (TypeError, ValueError):
                raise BadRequest("the argument must be bytes, or a JSON string in base64") from None
        arg = job._decode(arg)
        return handler(job, arg)

    def run(self, job: Job, handler: Any, start: Callable[[], Any]) -> None:
        """Runs a plain handler, and ends its job."""
        _current.set(job)
        try:
            try:
                job._resume(True)
                value = start()
                if inspect.isgenerator(value) and _streams(handler):
                    value = _relay(job, value)
            finally:
                job._shield()
            if hasattr(value, "__await__") or inspect.isasyncgen(value):  # A decorator has hidden an async handler.
                return self.post(lambda: self.spawn(job, handler, lambda: value))
            end = "result", *job._encode(value)
        except BaseException as error:
            end = self.outcome(job, error)
        finally:
            _current.set(None)
        while not (clean := job._is_clean()) and time.monotonic() < job._wait_until:
            time.sleep(0.002)
        if job._outbox:
            with job._lock:
                job._changed.wait_for(lambda: not job._outbox)
        self.end(job, clean, *end)

    async def run_async(self, job: Job, handler: Any, start: Callable[[], Any]) -> None:
        """Runs an async handler, and ends its job."""
        import asyncio
        _current.set(job)
        job._task = asyncio.current_task()
        try:
            if job.canceled:
                raise asyncio.CancelledError
            value = start()
            if inspect.isasyncgen(value) and _streams(handler):
                value = _relay_async(job, value)
            if hasattr(value, "__await__"):
                value = await value
            end = "result", *job._encode(value)
        except BaseException as error:
            end = self.outcome(job, error)
        job._task = None
        await job._until(lambda: not job._outbox)
        while not (clean := job._is_clean()) and time.monotonic() < job._wait_until:
            await asyncio.sleep(0.002)
        self.end(job, clean, *end)

    def outcome(self, job: Job, error: BaseException) -> tuple[str, list[bytes], bytes]:
        """Returns the kind, members and raw bytes of the last frame of a job whose handler has raised error."""
        if isinstance(error, (KeyboardInterrupt, GeneratorExit)) and threading.get_ident() == self.main:
            del self.jobs[job.id]
            raise error  # The worker is ending.
        if isinstance(error, SystemExit) and error.code in (None, 0):  # argparse and click call sys.exit, too.
            return "result", [b',"value":null'], b""
        return "error", _failure(job, error), b""

    def end(self, job: Job, clean: bool, kind: str, members: list[bytes], raw: bytes) -> None:
        with job._lock:
            job._over = True
            job._inbox.clear()
            job._flush()
            job._notify()
        if job.canceled:
            kind, members, raw = "canceled", members if kind == "error" else [], b""
            if others := [pid for pid, owner in self.children.copy().items() if owner != job.id]:
                members.append(_members(others=others))
        del self.jobs[job.id]
        self.write(_frame(f'"{kind}","id":{job.id},"clean":{"true" if clean else "false"}', members, raw))

    def cancel_all(self, why: str) -> None:
        for job in self.jobs.copy().values():
            job._receive({"frame": "cancel", "why": why}, 0)

    def interrupt(self, job: Job) -> None:
        """Makes the handler of a canceled job raise an exception."""
        if job._task and self.loop:
            self.loop.call_soon_threadsafe(job._cancel_task)
        elif job._exposed:
            if job._exposed == self.main:
                signal.pthread_kill(self.main, signal.SIGURG)
            threading.Thread(target=self.keep_interrupting, args=(job,), daemon=True).start()

    def keep_interrupting(self, job: Job) -> None:
        while job._exposed:
            time.sleep(0.02)  # A thread that streams soon reaches job.send, which is a safer place to stop.
            with job._lock:
                if (thread := job._exposed) == self.main:  # A signal is lost if it comes just before a blocking call.
                    signal.pthread_kill(self.main, signal.SIGURG)
                elif thread:
                    import ctypes
                    error = type("Canceled", (Canceled,), {"__str__": lambda _: job.canceled})
                    if not _holds_lock_unguarded(sys._current_frames()[thread]):
                        ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(error))
                        job._exposed = None

    def on_signal(self, _: int, frame: Any) -> None:
        job = next(iter(self.jobs.copy().values()), None)
        if job and job.canceled and job._exposed == self.main and not _holds_lock_unguarded(frame):
            job._exposed = None
            raise Canceled(job.canceled)

    def on_loop(self) -> bool:
        return self.looping and threading.get_ident() == self.main

    def get_loop(self) -> asyncio.AbstractEventLoop:
        if not self.loop:
            import asyncio
            loop = None
            if sys.version_info < (3, 10):  # There, queues and locks that exist already are tied to this loop.
                with contextlib.suppress(RuntimeError):
                    loop = asyncio.get_event_loop()
            self.loop = loop if loop and not loop.is_closed() else asyncio.new_event_loop()
            asyncio.set_event_loop(self.loop)
        return self.loop

    def spawn(self, job: Job, handler: Any, start: Callable[[], Any]) -> None:
        loop = self.get_loop()
        if sys.version_info < (3, 12) and not hasattr(factory := loop.get_task_factory(), "tracks_jobs"):
            import asyncio

            def new_task(loop: Any, coro: Any, **kwargs: Any) -> Any:
                task = factory(loop, coro, **kwargs) if factory else asyncio.Task(coro, loop=loop, **kwargs)
                if owner := _owner():
                    owner._adopt(task, lambda t: not t.done())
                return task
            setattr(new_task, "tracks_jobs", True)
            loop.set_task_factory(new_task)
        task = loop.create_task(self.run_async(job, handler, start))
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
            if self.loop and self.for_main.empty():
                try:
                    self.looping = True
                    self.loop.run_forever()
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

    def run_thread(self) -> None:
        while True:
            self.for_threads.get()()

    def shut_down(self) -> None:
        """Gives jobs and tasks a second to clean up."""
        self.cancel_all("the worker is ending")
        deadline = time.monotonic() + 1
        if self.loop:
            import asyncio
            for task in asyncio.all_tasks(self.loop) - self.tasks:
                task.cancel()
            while asyncio.all_tasks(self.loop) and time.monotonic() < deadline:
                self.looping = True
                self.loop.call_later(0.002, self.loop.stop)
                self.loop.run_forever()
        while self.threads and self.jobs and time.monotonic() < deadline:
            time.sleep(0.002)


_worker = _Worker()


def stream(handler: Handler) -> Handler:
    """Marks a handler that sends or receives messages. Generators do not need it."""
    setattr(handler, "streams", True)
    return handler


def serve(*handlers: Callable[..., Any], setup: Callable[[], Any] | None = None, binary: bool = False) -> None:
    """Runs jobs, and returns when the node no longer needs this process. Each handler is an endpoint of its name.

    setup is called before the first job. If it is async, it runs on the handlers' event loop, and its tasks go on.
    With binary, all handlers get bytes when a caller sends bytes. Otherwise they get base64 text, unless their argument
    is annotated as `bytes`.
    """
    if sys.modules.get("__mp_main__", sys.modules["__main__"]) is not sys.modules["__main__"]:
        return  # This is a child process of multiprocessing, which imports the program again.
    if not os.environ.pop("TANDEM_WORKER", None):
        sys.exit("not started by a node: add the program to a pool, or test it with: node worker check COMMAND")
    for fd in 3, 4:
        try:
            os.set_inheritable(fd, False)  # Programs that handlers start must not inherit it.
        except OSError:
            sys.exit(f"descriptor {fd} is closed: the launcher of this program must pass on descriptors 3 and 4")
    for out in sys.stdout, sys.__stdout__:
        with contextlib.suppress(Exception):  # A library may have replaced it.
            getattr(out, "reconfigure")(line_buffering=True)
    _worker.handlers = {h.__name__: (h, _is_async(h), _takes_bytes(h)) for h in handlers}
    _worker.binary = binary
    _track_work()
    if _worker.concurrency > 1:
        _track_children(_worker.children)
    if any(map(_is_async, handlers)):
        _worker.get_loop()
    if setup and inspect.isawaitable(pending := setup()):
        _worker.get_loop().run_until_complete(pending)
    signal.signal(signal.SIGURG, _worker.on_signal)
    endpoints = [{"name": h.__name__, "streams": _streams(h)} for h in handlers]
    features = ["clean", "concurrent", "flow", "binary", "ping"]
    _worker.write(_frame('"hello"', [_members(version=1, endpoints=endpoints, features=features)]))
    threading.Thread(target=_worker.read, name="frames", daemon=True).start()
    try:
        _worker.run_main()
    finally:
        _worker.shut_down()
