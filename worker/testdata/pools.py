"""The worker of pools_test.go. Its jobs give work to pools of threads."""
from __future__ import annotations

import asyncio, concurrent.futures, importlib, importlib.util, queue, threading
from typing import Any, AsyncIterator, Callable

import worker
from worker import Job

kept: list[Any] = []  # A pool ends when nothing refers to it.
gate = threading.Event()


def thread_pool(*args: Any) -> Any:
    kept.append(importlib.import_module("multiprocessing.pool").ThreadPool(1, *args))  # A job is the first to import it.
    return kept[-1]

def busy_pool() -> Any:
    """Returns a pool whose only thread does the work of no job."""
    pool = thread_pool()
    outside.put(lambda: pool.apply_async(gate.wait))
    outside.join()
    return pool

def run_outside() -> None:
    while True:
        outside.get()()
        outside.task_done()

def terminated(call: Callable[[], None]) -> None:
    begun = threading.Event()
    with thread_pool() as pool:
        pool.apply_async(lambda: (begun.set(), call()))
        begun.wait()

def start_thread(call: Callable[[], None]) -> None:
    threading.Thread(target=call, daemon=True).start()

def in_executor(call: Callable[[], None]) -> None:
    kept.append(concurrent.futures.ThreadPoolExecutor(1))
    kept[-1].submit(call)

def in_anyio(call: Callable[[], None]) -> Any:
    return importlib.import_module("anyio.to_thread").run_sync(call)

async def in_earlier_anyio(call: Callable[[], None]) -> None:
    """Uses a thread that no job has started, and that lives on."""
    async def own_thread() -> None:
        await in_anyio(int)
        started.set()
        await asyncio.sleep(1000)
    started, loop = asyncio.Event(), asyncio.get_running_loop()
    outside.put(lambda: kept.append(asyncio.run_coroutine_threadsafe(own_thread(), loop)))
    await started.wait()
    await in_anyio(call)

WAYS: dict[str, Callable[[Any], Any]] = {
    "executor": in_executor,
    "apply": lambda call: thread_pool().apply_async(call),
    "map": lambda call: thread_pool().map_async(lambda _: call(), [1]),
    "inputs": lambda call: thread_pool().imap(str, (call() for _ in "a")),
    "callback": lambda call: thread_pool().apply_async(int, callback=lambda _: call()),
    "initializer": thread_pool,
    "terminated": terminated,
    "thread of apply": lambda call: thread_pool().apply(start_thread, (call,)),
    "thread of map": lambda call: thread_pool().map(start_thread, [call]),
    "thread of inputs": lambda call: list(thread_pool().imap(str, map(start_thread, [call]))),
    "thread of a callback": lambda call: thread_pool().apply_async(lambda: call, callback=start_thread).wait(),
    "anyio": in_anyio,
    "anyio in an earlier thread": in_earlier_anyio,
    "anyio with a thread": lambda call: in_anyio(lambda: start_thread(call)),
    "starlette": lambda call: importlib.import_module("starlette.concurrency").run_in_threadpool(call),
    "asgiref": lambda call: importlib.import_module("asgiref.sync").sync_to_async(call)(),
}

def ways(job: Job, arg: None) -> list[str]:
    missing = tuple(name for name in ("anyio", "starlette", "asgiref") if not importlib.util.find_spec(name))
    return [way for way in WAYS if not way.startswith(missing)]

async def use(job: Job, arg: dict[str, Any]) -> None:
    """Has a pool make a call, which sends a message. That call ends at the cancel, or else only at release."""
    def call() -> None:
        job.send(0)
        while not (job.canceled and arg["ends"]) and not until.wait(0.001):
            pass
    until = gate
    if asyncio.iscoroutine(waiting := WAYS[arg["way"]](call)):
        await waiting
    await asyncio.sleep(1000)

async def leave(job: Job, what: str) -> AsyncIterator[int]:
    if what == "queued call":
        busy_pool().apply_async(int)
    else:
        start_thread(queue.Queue().get)
    yield 0
    await asyncio.sleep(1000)

def release(job: Job, arg: None) -> None:
    global gate
    gate.set()
    gate = threading.Event()


outside: queue.Queue[Callable[[], Any]] = queue.Queue()
start_thread(run_outside)
worker.serve(ways, worker.stream(use), leave, release)
