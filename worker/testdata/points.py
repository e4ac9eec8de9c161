"""The worker of points_test.go. Its handlers get their cancel at chosen points."""
from __future__ import annotations

import asyncio, concurrent.futures, contextlib, contextvars, functools, gc, importlib.util, multiprocessing, subprocess
import queue, sys, threading, time, types, weakref
from typing import Any, AsyncIterator, Callable, Iterator

import worker
from worker import Job

worker._MAX_DELAY = 1000  # The test may be slow.
lock, other_lock, gate = threading.Lock(), threading.Lock(), threading.Event()
taken = threading.Lock()
taken.acquire()
steps: queue.SimpleQueue[None] = queue.SimpleQueue()
done: list[str] = []
user = contextvars.ContextVar("user", default="nobody")


def ask_for_cancel() -> Job:
    job = worker.current()
    assert job
    worker._worker.write(worker._frame(f'"message","id":{job.id},"value":0'))  # job.send would raise Canceled.
    return job

def notice_blocking(notices: bool) -> None:
    """A thread that gets no processor seems blocked, too. That must not decide a test."""
    worker._BLOCKED = 0.01 if notices else 1000

def stay(blocks: bool = True) -> None:
    """Asks for the cancel, and stays until the worker has tried several times to deliver it."""
    notice_blocking(blocks)
    job = ask_for_cancel()
    while not job.canceled:
        time.sleep(0.001)
    end = time.monotonic() + 0.05
    while time.monotonic() < end:
        if blocks:
            time.sleep(0.05)
    done.append("stayed")

@contextlib.contextmanager
def device(where: str) -> Iterator[None]:
    if where == "enter":
        stay()
    lock.acquire()
    try:
        yield
    finally:
        if where == "exit":
            stay()
        lock.release()

def in_enter() -> None:
    with device("enter"):
        spin()

def in_exit() -> None:
    with device("exit"):
        pass

def in_finally() -> None:
    lock.acquire()
    try:
        pass
    finally:
        stay()
        lock.release()

def in_except() -> None:
    try:
        raise KeyError
    except KeyError:
        stay(False)

def short_except() -> None:
    try:
        raise KeyError
    except KeyError: done.append(cleanup_or_not(sys._getframe()))
    ask_for_cancel()

def cleanup_or_not(frame: Any) -> str:
    return "cleanup" if worker._risk(frame, frame.f_lasti) == worker._CLEANING else "stayed"

def take() -> None:
    lock.acquire()
    stay(False)

def before_try() -> None:
    take()
    try:
        spin()
    except KeyError:
        pass
    finally:
        lock.release()

def after_acquire() -> None:
    lock.acquire()
    stay()
    try:
        spin()
    finally:
        lock.release()

def in_import() -> None:
    class Loader:
        def find_spec(self, name: str, *_: Any) -> Any:
            return importlib.util.spec_from_loader(name, self) if name == "slow" else None
        def create_module(self, spec: Any) -> None:
            stay()
        def exec_module(self, module: Any) -> None:
            pass
    sys.meta_path.append(Loader())
    importlib.import_module("slow")

def in_callback() -> None:
    def callback(_: Any) -> None:  # Python drops its exceptions, as much code in C does.
        done.append("stayed")
        ask_for_cancel()
        spin()
    sys.unraisablehook = id
    target = Job()
    reference = weakref.ref(target, callback)
    del target

def in_callback_with_try() -> None:
    def callback(_: Any) -> None:
        done.append("stayed")
        try:
            ask_for_cancel()
            spin()
        except KeyError:  # The frame goes on after the exception, as if it had caught it.
            pass
    sys.unraisablehook = id
    target = Job()
    reference = weakref.ref(target, callback)
    del target

def in_finalizer() -> None:
    importlib.import_module("multiprocessing.util").Finalize(Job(), stay, [False])

def in_lookup_with_try() -> None:
    in_lookup(catches=KeyError)

def in_lookup_with_raise() -> None:
    in_lookup(catches=BaseException)

def in_lookup(catches: Any = None) -> None:
    import ctypes
    class Slow:
        def __hash__(self) -> int:
            sys.unraisablehook = id
            done.append("stayed")
            try:
                if catches:
                    ask_for_cancel()
                    spin()
            except catches:
                raise
            ask_for_cancel()
            spin()
    ctypes.pythonapi.PyDict_GetItem(ctypes.py_object({}), ctypes.py_object(Slow()))  # Before 3.13, it tells no hook.

def in_submit() -> None:
    def submit() -> None: stay()
    types.FunctionType(submit.__code__, {"__name__": "joblib.externals.loky.process_executor", "stay": stay})()

def caught() -> None:
    try:
        ask_for_cancel()
        spin()
    except worker.Canceled:
        pass
    time.sleep(0.05)  # A handler that has caught the exception does not get another one.
    done.append("stayed")
    raise worker.Canceled

def translate() -> None:
    try:
        ask_for_cancel()
        spin()
    except worker.Canceled as error:
        raise RuntimeError from error
    finally:
        pass

def translated() -> None:
    try:
        translate()
    except RuntimeError:
        pass
    time.sleep(0.05)  # The first exception is freed by now. It was not lost, so no second one comes.
    done.append("stayed")
    raise worker.Canceled

def translated_and_kept() -> None:
    errors = []
    try:
        translate()
    except RuntimeError as error:
        errors.append(error)
    errors.clear()
    time.sleep(0.05)
    done.append("stayed")
    raise worker.Canceled

in_pool = types.FunctionType((lambda: stay(False)).__code__, {"__name__": "httpcore._sync.connection_pool", "stay": stay})

def spin() -> None:
    while True:
        pass

@worker.stream
def risky(job: Job, point: str) -> None:
    done.clear()
    notice_blocking(False)
    globals()[point]()
    spin()

def is_whole(job: Job, arg: None) -> bool:
    return done == ["stayed"] and not lock.locked() and sys.gettrace() is None

@worker.stream
def churn(job: Job, arg: None) -> None:
    done[:] = ["stayed"]
    notice_blocking(False)
    job.send(0)
    while True:
        with device("nowhere"):
            pass
        with lock:
            pass

def report_wait(is_waiting: Callable[[Any], bool]) -> None:
    """Starts a thread that asks for the cancel when the top frame of this one is waiting."""
    def report(thread: int) -> None:
        while not is_waiting(worker._thread_frames()[thread]):
            time.sleep(0.001)
        job = ask_for_cancel()
        while not job.canceled or job._exposed and job._stop and not job._stop.was_blocked:
            time.sleep(0.001)
        if thread != worker._worker.main:  # There, the cancel cannot end the call.
            steps.put(None)
    notice_blocking(True)
    threading.Thread(target=report, args=(threading.get_ident(),)).start()

def step() -> None: steps.get()

def work() -> None:
    step()
    taken.acquire()

@worker.stream
def blocked(job: Job, arg: None) -> None:
    """Must get its cancel in the first of two calls that block, or after it."""
    report_wait(lambda top: top.f_code is step.__code__ and worker._operation(top).startswith(("CALL", "PRECALL")))
    work()
    try:
        spin()
    finally:
        done.clear()

@worker.stream
def restarts_wait(job: Job, milliseconds: int) -> None:
    """Waits in C, and begins anew after each signal. These iterators run no bytecode, so Python handles none meanwhile."""
    import ctypes
    poll = functools.partial(ctypes.CDLL(None).poll, None, 0, milliseconds)
    timeouts = filter((0).__eq__, iter(poll, None))
    checks = zip(timeouts, iter(ctypes.pythonapi.PyErr_CheckSignals, None))
    def wait() -> None: all(checks)
    report_wait(lambda top: top.f_code is wait.__code__ and worker._operation(top).startswith(("CALL", "PRECALL")))
    try:
        wait()
    finally:
        done[:] = ["stayed"]

@worker.stream
def in_executor_exit(job: Job, arg: None) -> None:
    stop = threading.Event()
    try:
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            pool.submit(stop.wait)
            report_wait(lambda top: is_in(top, "shutdown"))
    finally:
        stop.set()

@worker.stream
def in_popen_exit(job: Job, arg: None) -> None:
    try:
        with subprocess.Popen(["sleep", "1000"]) as child:
            report_wait(lambda top: is_in(top, "_try_wait"))
    finally:
        child.kill()

def is_in(top: Any, function: str) -> bool:
    return any(frame.f_code.co_name == function for frame in worker._job_frames(top))

@worker.stream
def stuck(job: Job, arg: None) -> None:
    try:
        pass
    finally:
        ask_for_cancel()
        spin()

def unprotected(job: Job, arg: None) -> Iterator[int]:
    other_lock.acquire()
    yield from range(1 << 60)
    other_lock.release()

@worker.stream
def wait_for_lock(job: Job, threads_count: bool) -> None:
    worker._OWN_THREADS = 2 if threads_count else 1000
    report_wait(lambda top: top.f_code is wait_for_lock.__code__ and worker._risk(top, top.f_lasti) == worker._TAKING)
    with taken:
        pass

@worker.stream
async def wait_for_own_lock(job: Job, arg: None) -> None:
    worker._OWN_THREADS = 1000
    own = asyncio.Lock()
    await own.acquire()
    asyncio.get_running_loop().call_soon(job.send, 0)
    async with own:
        pass

def keeps_collector(job: Job, arg: None) -> bool:
    """Acts as if another thread in _thread_frames enabled the collector just after this one has found it disabled."""
    worker.gc = types.SimpleNamespace(isenabled=lambda: bool(gc.enable()), disable=gc.disable, enable=gc.enable)
    worker._thread_frames()
    worker.gc = gc
    return gc.isenabled()

def finds_points(job: Job, arg: None) -> bool:
    return sys.version_info >= (3, 9) or threading.current_thread() is threading.main_thread()

async def awaits(job: Job, arg: None) -> AsyncIterator[int]:
    async with guarded():
        yield 0
        await asyncio.sleep(1000)

@contextlib.asynccontextmanager
async def guarded() -> AsyncIterator[None]:
    try:
        yield
    finally:
        await asyncio.sleep(0)

async def late(job: Job, ends: bool) -> AsyncIterator[int]:
    """Leaves a thread that ends with the next call of open_gate."""
    gate.clear()
    threading.Thread(target=gate.wait, name="step", daemon=True).start()
    yield 0
    if not ends:
        await asyncio.sleep(1000)

def open_gate(job: Job, arg: None) -> None:
    gate.set()

async def progress(job: Job, arg: None) -> AsyncIterator[int]:
    """Does what the first progress bar of tqdm does, and sends the process that this starts."""
    monitor = type("TMonitor", (threading.Thread,), {"__module__": "tqdm._monitor", "run": lambda _: time.sleep(1000)})
    monitor(daemon=True).start()
    multiprocessing.get_context("spawn").RLock()
    yield sys.modules["multiprocessing.resource_tracker"]._resource_tracker._pid
    await asyncio.sleep(1000)

def swap(name: str) -> str:
    seen = user.get()
    user.set(name)
    return seen

def hide(handler: Callable[..., Any]) -> Callable[..., Any]:
    return functools.wraps(handler)(lambda job, arg: handler(job, arg))

def user_plain(job: Job, name: str) -> str:
    return swap(name)

async def user_async(job: Job, name: str) -> str:
    return swap(name)

@hide
async def user_hidden(job: Job, name: str) -> str:
    return swap(name)

def user_generator(job: Job, name: str) -> Any:
    return swap(name)
    yield

def user_executor(job: Job, name: str) -> str:
    return executor.submit(swap, name).result()

async def setup() -> None:
    user.set("setup")


executor = concurrent.futures.ThreadPoolExecutor(1, initializer=user.set, initargs=("setup",))
worker.serve(risky, is_whole, churn, blocked, in_executor_exit, in_popen_exit, stuck, unprotected, wait_for_lock,
             wait_for_own_lock, keeps_collector, finds_points, awaits, late, open_gate, progress, user_plain,
             user_async, user_hidden, user_generator, user_executor, restarts_wait, setup=setup)
