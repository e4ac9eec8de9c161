"""Runs a job's handler, and sends the job's last frame."""

from __future__ import annotations

import base64
import contextlib
import contextvars
import functools
import inspect
import os
import sys
import threading
import time
import traceback
import types
from typing import Any, AsyncGenerator, Generator, NoReturn

from .cancels import _allow_tracing, _enable_signal, _other_processes, _remember_unclean
from .child_output import _child_pipes, _drain_children, _tag_children
from .errors import BadRequest, Canceled, _retry_members
from .exits import _cut_short, _retire_if_signaled, _signal_behind, _signal_failure
from .frames import _PIECE, _frame, _members, _Raw
from .job import Job, _current, _jobs, current
from .output import _flush_output, _write_mark
from .owners import _note_owner, _users
from .processes import _helper_processes
from .state import _worker
from .tracing import _join_trace, _leave_trace
from .tracking import _end_feeders


def _begin_job(job: Job, call: dict[str, Any]) -> None:
    """Hands a new job to the event loop, the main thread, or a thread for jobs, which it starts if none is free."""
    _note_owner(job)
    if len(_users) > 1:
        _tag_children()
    _jobs[job.id] = job
    if call.get("endpoint") in _worker.are_async:
        _worker.post(functools.partial(_worker.context.copy().run, _start_task, job, call, None))
    elif _worker.concurrency == 1:
        _worker.post(functools.partial(_worker.context.copy().run, _run_plain, job, call))
    else:
        _worker.for_threads.put(functools.partial(_worker.context.copy().run, _run_plain, job, call))
        if _worker.threads < len(_jobs):
            _worker.threads += 1
            threading.Thread(target=_run_thread, name=f"job-{_worker.threads}", daemon=True).start()


def _call_handler(job: Job, call: dict[str, Any]) -> Any:
    """Marks the start of a job's output, and calls its handler. It decodes base64 for a handler that takes bytes."""
    _write_mark(job)  # If the worker dies, the caller reads only what standard error gets from here on.
    name, arg = call.get("endpoint"), call.pop("arg", None)
    if isinstance(arg, BadRequest):
        raise arg
    if name not in _worker.handlers:
        raise LookupError(f"the worker has no endpoint {name!r}")
    if name in _worker.take_bytes and arg is not None and not isinstance(arg, bytes):
        try:
            arg = base64.b64decode(arg, validate=True)
        except (TypeError, ValueError):
            raise BadRequest("the argument must be bytes, or a JSON string in base64") from None
    return _worker.handlers[name](job, arg)


def _run_plain(job: Job, call: dict[str, Any]) -> None:
    """Runs a plain handler, and ends its job."""
    _current.set(job)
    if "opentelemetry.context" in sys.modules:
        _join_trace(job)
    job._tracer, job._handler_thread = sys.gettrace(), threading.get_ident()
    _enable_signal(True)
    try:
        try:
            job._resume(True)
            value = _call_handler(job, call)
            if isinstance(value, types.GeneratorType) and call["endpoint"] in _worker.stream:
                value = _relay(job, value)
        finally:
            job._shield()
            job._handler_thread = None
            if job._stop and not _worker.forked:
                with job._lock:
                    job._stop.thread = job._exposed = None
                    job._stop.unwatch()
                _end_feeders()
        if hasattr(value, "__await__") or isinstance(value, types.AsyncGeneratorType):
            _current.set(None)  # A decorator has hidden an async handler. Its task is no leftover of the job.
            _worker.post(functools.partial(contextvars.copy_context().run, _start_task, job, call, value))
            return
        end = _result(job, value)
    except BaseException as error:
        end = _outcome(job, error)
    while (left := job._leftover()) and time.monotonic() < job._wait_until:
        time.sleep(0.002)
    if job._outbox:
        with job._lock:
            job._wait(lambda: not job._outbox)
    # The end of a stream may have to wait for room.
    if not _worker.loop and call.get("endpoint") not in _worker.stream:
        _worker.let_main_read(True)  # The next call can arrive before this thread is back from its write.
    _end_job(job, left, *end)


_worker.job_root = _run_plain.__code__


def _run_thread() -> None:
    """Runs plain handlers one after the other, if concurrency is above 1."""
    _allow_tracing()
    while True:
        _worker.for_threads.get()()


def _start_task(job: Job, call: dict[str, Any], value: Any) -> None:
    """Starts _run_async as a task. Before Python 3.12, it also has the loop record which job starts each task."""
    loop = _worker.get_loop()
    if sys.version_info < (3, 12) and not hasattr(factory := loop.get_task_factory(), "tracks_jobs"):
        import asyncio

        def new_task(loop: Any, coro: Any, **kwargs: Any) -> Any:
            task = factory(loop, coro, **kwargs) if factory else asyncio.Task(coro, loop=loop, **kwargs)
            if owner := current():
                owner._adopt(task, lambda t: not t.done())
            return task

        setattr(new_task, "tracks_jobs", True)
        loop.set_task_factory(new_task)
    task = loop.create_task(_run_async(job, call, value))
    _worker.tasks.add(task)
    task.add_done_callback(_worker.tasks.discard)


async def _run_async(job: Job, call: dict[str, Any], value: Any) -> None:
    """Runs an async handler, and ends its job. If the handler was called already, value is what it returned."""
    import asyncio

    _current.set(job)
    if "opentelemetry.context" in sys.modules:
        _join_trace(job)
    job._task = job._handler_task = asyncio.current_task()
    try:
        if job.canceled:
            raise asyncio.CancelledError
        value = _call_handler(job, call) if value is None else value
        if isinstance(value, types.AsyncGeneratorType) and call["endpoint"] in _worker.stream:
            value = _relay_async(job, value)
        if hasattr(value, "__await__"):
            value = await value
        end = _result(job, value)
    except BaseException as error:
        end = _outcome(job, error)
    job._task = job._handler_task = None
    await job._until(lambda: not job._outbox)
    while (left := job._leftover()) and time.monotonic() < job._wait_until:
        await asyncio.sleep(0.002)
    _end_job(job, left, *end)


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


def _result(job: Job, value: Any) -> tuple[str, str, _Raw]:
    """Returns the kind, members and raw bytes of the last frame of a job whose handler has returned value."""
    if _worker.stop_signal:  # The handler may have returned early.
        return "error", _signal_failure(), b""
    try:
        return ("result", *job._encode(value))
    except Exception as error:
        vars(error)["_tandem_done"] = True
        raise


def _outcome(job: Job, error: BaseException) -> tuple[str, str, _Raw]:
    """Returns the kind, members and raw bytes of the last frame of a job whose handler has raised error.

    It raises error again if that must end the worker, as Ctrl-C does. In a child of os.fork, it exits.
    """
    if _worker.forked:
        _exit_forked(error)
    ends_worker = isinstance(error, (KeyboardInterrupt, GeneratorExit)) and not isinstance(error, Canceled)
    if ends_worker and threading.get_ident() == _worker.main:
        job.canceled = job.canceled or "the worker is ending"  # The threads of the job may be watching for it.
        del _jobs[job.id]
        raise error
    if isinstance(error, SystemExit) and error.code in (None, 0):  # argparse and click call sys.exit, too.
        if name := _signal_behind(job, error):
            trace = traceback.format_exc()[-_PIECE:]
            return "error", _members(type="SystemExit", message=_cut_short(name), trace=trace), b""
        return _result(job, None)
    if job._stop:
        job._stop.examine(error)
    return "error", _failure(job, error), b""


def _failure(job: Job, error: BaseException) -> str:
    """Returns the members of the frame that ends a job with the error that is being handled."""
    code: dict[str, Any] = {"code": "bad_request"} if isinstance(error, BadRequest) else _retry_members(error)
    if inspect.getattr_static(error, "_tandem_mismatch", False):
        code["mismatch"] = True
    if inspect.getattr_static(error, "_tandem_interrupted", False):  # It is from work that the job has called.
        code["interrupted"] = True
    if inspect.getattr_static(error, "_tandem_done", False):  # It is from after the work.
        if _worker.stop_signal:
            return _signal_failure()
        code = {"done": True}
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


def _end_job(job: Job, left: str | None, kind: str, members: str, raw: _Raw) -> None:
    """Sends the rest of a job's output and progress, and then its last frame, of that kind, members and raw bytes.

    left names a thread or task of the job that still runs. If it is None, the job is clean. After a cancel, the kind is
    "canceled", and the worker retires if the cancel may have broken something. If a signal handler is ending the
    worker, the job fails, whatever it has made of the handler's exception.
    """
    if _worker.forked:
        _exit_forked(None)
    if job._has_traced_threads:
        _leave_trace(job)
    if _child_pipes:
        _drain_children(job)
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
        job._is_tracked = bool(left) and _worker.concurrency > 1
        if job._is_tracked and not job.canceled:
            _remember_unclean(job)
        stop = job._stop
    _retire_if_signaled()  # The node must know before it sends the next job.
    if _worker.signal_exit and not job._cancel:
        name = _signal_behind(job, _worker.signal_exit)
        _worker.write(_frame('"retire"' + _members(reason=f"its handler of {name} has exited")))
        kind, members, raw = "error", _members(type="SystemExit", message=_cut_short(name)), b""
    elif stop:
        _worker.has_interrupted |= not stop.is_safe
        if stop.damage:
            _worker.write(_frame('"retire"' + _members(id=job.id, reason=stop.damage)))
        if _worker.concurrency == 1:  # Otherwise the children could be those of other jobs.
            _worker.reap_since = job._began
            _write_mark(job)  # The node need not wait for more of the job's standard error.
        kind, members, raw = "canceled", members if kind == "error" else "", b""
        members += _members(safe=stop.is_safe, left=(left or "")[:200], helpers=_helper_processes())
    if _worker.children:  # A result needs them too, because a cancel may be on its way.
        members += _other_processes(job)
    del _jobs[job.id]
    _worker.write(_frame(f'"{kind}","id":{job.id},"clean":{"false" if left else "true"}{members}', raw))
    if job._is_tracked:
        job._has_answered = True


def _exit_forked(error: BaseException | None) -> NoReturn:
    """Ends a child of os.fork that has left the handler. It must neither answer the job nor wait for the next one."""
    code = error.code if isinstance(error, SystemExit) else error and traceback.format_exc()
    if code is not None and not isinstance(code, int):
        with contextlib.suppress(Exception):
            print(code, file=sys.stderr, flush=True)
        code = 1
    os._exit(code or 0)
