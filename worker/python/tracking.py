"""Records the threads, futures and processes that each job starts."""

from __future__ import annotations

import concurrent.futures
import contextlib
import contextvars
import functools
import os
import sys
import threading
from typing import Any

from .job import Job, _wrap
from .owners import _awaited_thread, _serves_only
from .pools import _as_job, _track_pool_of
from .tracing import _current_trace

# The daemon threads of these modules serve the whole program, although the first job that needs them starts them.
_HELPER_MODULES = (
    "tqdm._monitor.",
    "logging.handlers.",
    "multiprocessing.queues.",
    "multiprocessing.resource_sharer.",
    "opentelemetry.sdk.",
    "sentry_sdk.",
    "ddtrace.",
    "pymongo.periodic_executor.",
    "loguru.",
    "posthog.consumer.",
    "huggingface_hub.utils._telemetry.",
)


def _track_work() -> None:
    """Records the threads and futures that each job starts. Python itself does not know who has started them."""

    def start_thread(job: Job, start: Any, thread: Any, /) -> None:
        origin = getattr(thread, "_target", None) or type(thread)
        module = f"{getattr(origin, '__module__', '')}."
        # Executors share their threads among jobs. Their futures tell whose work they do.
        is_shared = module.startswith("concurrent.futures.") or hasattr(thread, "_tandem_is_shared")
        if not is_shared and not (thread.daemon and module.startswith(_HELPER_MODULES)):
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
        def call() -> Any:
            if is_awaited:  # fn is the method run of a context.
                fn.func(_awaited_thread.set, threading.get_ident())
            return fn(*args, **kwargs)

        if type(executor).__name__ == "InterpreterPoolExecutor":  # It cannot take a closure.
            return submit(executor, fn, *args, **kwargs)
        is_to_thread = isinstance(fn, functools.partial) and getattr(fn.func, "__qualname__", "") == "Context.run"
        is_awaited = is_to_thread and _serves_only(job)
        as_job = _as_job(job, call)
        future = job._shielded(submit, executor, lambda: contextvars.copy_context().run(as_job))
        future._tandem_name = getattr(fn.args[0] if is_to_thread and fn.args else fn, "__qualname__", None)
        return future

    _wrap(threading.Thread, "start", start_thread)
    _notice_pools()
    _wrap(concurrent.futures.Future, "__init__", new_future)
    _wrap(concurrent.futures.ThreadPoolExecutor, "submit", submit)


def _notice_pools() -> None:
    """Looks at each thread, whoever starts it, because jobs also use the pools of setup and of other jobs."""
    start = threading.Thread.start

    @functools.wraps(start)
    def start_any(thread: threading.Thread) -> None:
        _track_pool_of(thread)
        start(thread)

    setattr(threading.Thread, "start", start_any)
    for thread in threading.enumerate():
        _track_pool_of(thread)


def _end_feeders() -> None:
    """Ends the threads that still write tasks to processes which joblib has killed at a cancel.

    This process also has the reading end of the pipe, so such a thread would wait forever, and keep the job's data.
    """
    for thread in threading.enumerate():
        for argument in getattr(thread, "_args", ()) if thread.name == "QueueFeederThread" else ():
            with contextlib.suppress(AttributeError, OSError):
                queue = argument.__self__
                if type(queue).__module__.endswith("loky.process_executor") and queue._closed:
                    queue._reader.close()


def _track_children(children: dict[int, int]) -> None:
    """Records in children, by process id, which job has started each child process."""
    import multiprocessing.process
    import subprocess

    def start(job: Job, start: Any, process: Any, /, *args: Any, **kwargs: Any) -> None:
        start(process, *args, **kwargs)
        children[process.pid] = job.id
        for pid in list(children) if len(children) % 16 == 0 else ():
            if not os.path.exists(f"/proc/{pid}"):  # Only on Linux does the node look for processes.
                children.pop(pid, None)

    _wrap(subprocess.Popen, "__init__", start)
    _wrap(multiprocessing.process.BaseProcess, "start", start)
