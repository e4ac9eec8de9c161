"""Records the work that jobs give to pools of threads. All jobs share such threads, and an idle one is no leftover."""

from __future__ import annotations

import contextlib
import functools
import queue
import sys
import threading
from typing import Any, Callable

from .job import Job, _current, _wrap, current
from .tracing import _current_trace

_POOL_LOOPS = ("worker", "_handle_workers", "_handle_tasks", "_handle_results")  # Those of multiprocessing.pool.


def _as_job(job: Job, function: Callable[..., Any]) -> Callable[..., Any]:
    """Returns function for a thread of a pool. During the call, that thread works for the job, and has its trace."""
    is_cleanup, trace = bool(job.canceled), _current_trace()

    def as_job(*args: Any, **kwargs: Any) -> Any:
        with contextlib.ExitStack() as undo:
            undo.callback(_current.reset, _current.set(job))
            if trace:
                context = sys.modules["opentelemetry.context"]
                undo.callback(context.detach, context.attach(trace))
            if not is_cleanup:
                job._borrowed.add(threading.get_ident())
                undo.callback(job._borrowed.discard, threading.get_ident())
            return function(*args, **kwargs)

    return as_job


class _Call:
    """A call that a job has given to a pool which has no future for it."""

    def __init__(self, function: Any) -> None:
        self._tandem_name = getattr(getattr(function, "func", function), "__qualname__", None)


def _track_pool_of(thread: Any) -> None:
    """If the thread serves a known pool, it marks it as shared, and records the work of that pool from now on.

    Any other thread may be waiting for more of its job's work, however idle it looks.
    """
    kind, target = type(thread), getattr(thread, "_target", None)
    if (kind.__module__, kind.__name__) == ("anyio._backends._asyncio", "WorkerThread"):  # Starlette uses these, too.
        if isinstance(getattr(thread, "queue", None), queue.Queue):
            _track_anyio(thread.queue)
            thread._tandem_is_shared = True
    elif getattr(target, "__module__", "") == "multiprocessing.pool" and getattr(target, "__name__", "") in _POOL_LOOPS:
        _track_multiprocessing(sys.modules["multiprocessing.pool"])
        if (job := current()) and getattr(target, "__name__") == "worker":
            _track_initializer(job, thread)
        thread._tandem_is_shared = True


def _track_anyio(calls: Any) -> None:
    """Records the calls in the queue of one thread of anyio. Their futures end at a cancel, while the calls go on."""
    put, count = calls.put, calls.unfinished_tasks

    def put_call(item: Any, *args: Any, **kwargs: Any) -> None:
        nonlocal count
        if (job := current()) and item is not None:  # None ends the thread.
            function = item[1] if isinstance(item, tuple) and len(item) > 1 else None
            if callable(function):
                item = (item[0], _as_job(job, function), *item[2:])
            number = count + 1  # The thread takes the calls in order, and says task_done after each.
            job._adopt(_Call(function), lambda _: count - calls.unfinished_tasks < number)
        put(item, *args, **kwargs)
        count += 1  # Any earlier, the call would look done.

    calls.put = put_call


def _track_initializer(job: Job, thread: Any) -> None:
    """Records the first call of a new thread of a ThreadPool."""
    inbox, outbox, initializer, *rest = thread._args
    if initializer:
        ended, call = threading.Event(), _as_job(job, initializer)

        def initialize(*args: Any) -> None:
            try:
                call(*args)
            finally:
                ended.set()

        thread._args = (inbox, outbox, initialize, *rest)
        job._adopt(_Call(initializer), lambda _: not ended.is_set())


@functools.lru_cache(maxsize=None)
def _track_multiprocessing(module: Any) -> None:
    """Records the work that jobs give to a Pool or a ThreadPool. module is multiprocessing.pool."""

    def may_work(pool: Any) -> bool:  # terminate ends processes, but lets each thread finish its call.
        threads = {*pool._pool, pool._task_handler, pool._result_handler}
        return pool._state != module.TERMINATE or not threads.isdisjoint(threading.enumerate())

    def new_result(job: Job, init: Any, result: Any, pool: Any, /, *args: Any, **kwargs: Any) -> None:
        init(result, pool, *args, **kwargs)
        for name in "_callback", "_error_callback":
            if callback := getattr(result, name, None):
                setattr(result, name, _as_job(job, callback))
        job._adopt(result, lambda r: r._job in pool._cache and may_work(pool))

    def apply(job: Job, apply: Any, pool: Any, /, func: Any, *args: Any, **kwargs: Any) -> Any:
        return apply(pool, _as_job(job, func), *args, **kwargs)

    def generate(job: Job, generate: Any, pool: Any, number: int, func: Any, inputs: Any, /) -> Any:
        tasks = generate(pool, number, _as_job(job, func) if isinstance(pool, module.ThreadPool) else func, inputs)
        return iter(_as_job(job, functools.partial(next, tasks, None)), None)  # A thread of the pool reads the inputs.

    for cls in module.ApplyResult, module.IMapIterator:
        _wrap(cls, "__init__", new_result)
    _wrap(module.ThreadPool, "apply_async", apply)
    _wrap(module.Pool, "_guarded_task_generation", generate)  # All kinds of map use it.
