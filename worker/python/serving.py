"""The life of a worker, from setup to teardown."""

from __future__ import annotations

import collections
import contextlib
import contextvars
import inspect
import os
import select
import signal
import stat
import sys
import threading
import time
import traceback
from typing import Any, Callable

from .cancels import _allow_tracing, _cancel_all, _enable_signal, _follow_cancels, _on_signal
from .errors import Canceled
from .exits import _retire_if_signaled, _watch_signal_handlers
from .fork import _fork_workers
from .frames import _frame, _members
from .handlers import _declarations, _is_async, _streams, _takes_bytes
from .job import _jobs
from .output import _prepare_output, _unbuffer_new_streams
from .processes import _interrupt_children
from .receiving import _read_frames, _receive_next
from .state import _worker
from .tracing import _flush_spans
from .tracking import _track_children, _track_work


def serve(
    *handlers: Callable[..., Any],
    setup: Callable[[], Any] | None = None,
    teardown: Callable[[], Any] | None = None,
    binary: bool = False,
) -> None:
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
        sys.exit("not started by a node: add the program to a pool, or test it with: tandem worker check COMMAND")
    _take_descriptors()
    if os.environ.pop("TANDEM_WORKER_FORK", None):
        _import_before_fork(handlers)
        _fork_workers()
    _prepare_output()
    _worker.handlers = {h.__name__: h for h in handlers}
    _worker.stream, _worker.are_async, _worker.take_bytes = (
        {h.__name__ for h in handlers if test(h)} for test in (_streams, _is_async, _takes_bytes)
    )
    _worker.binary = binary
    declared = _declarations()
    if _worker.code_hash:
        declared["code_hash"] = _worker.code_hash
    os.register_at_fork(after_in_child=_after_fork)
    _watch_signal_handlers()
    _track_work()
    if _worker.concurrency > 1:
        _track_children(_worker.children)
    if _worker.are_async:
        _worker.get_loop()
    _worker.context = _call_hook(setup) if setup else contextvars.copy_context()
    _unbuffer_new_streams()
    _enable_signal(True)
    endpoints = [{"name": h.__name__, "streams": _streams(h)} for h in handlers]
    features = ["clean", "concurrent", "flow", "binary", "parts", "ping", "tags", "owners", "floats", "repeats"]
    if _worker.concurrency > 1:
        features.append("settle")
    if _worker.concurrency == 1 and _worker.handlers.keys() - _worker.are_async:  # The main thread runs plain handlers.
        features.append("signal")
        _allow_tracing()
        if hasattr(select, "epoll"):
            _worker.epoll = select.epoll()
            _worker.epoll.register(3, select.EPOLLIN)
    threading.Thread(target=_follow_cancels, name="cancels", daemon=True).start()
    _worker.write(_frame('"hello"' + _members(version=1, endpoints=endpoints, features=features, **declared)))
    _worker.has_greeted = True
    _retire_if_signaled()
    threading.Thread(target=_read_frames, name="frames", daemon=True).start()
    try:
        _run_main()
        if _worker.signal_exit:
            raise _worker.signal_exit
    finally:
        _shut_down(teardown)


def _take_descriptors() -> None:
    """Keeps the descriptors for frames from child processes. It exits if they are not open."""
    for fd in 3, 4:
        with contextlib.suppress(OSError):  # If the descriptor was closed, a file of the program may have its number.
            if stat.S_IFMT(os.fstat(fd).st_mode) in (stat.S_IFIFO, stat.S_IFSOCK):
                os.set_inheritable(fd, False)  # Programs that handlers start must not inherit it.
                continue
        sys.exit(f"descriptor {fd} is closed: the launcher of this program must pass on descriptors 3 and 4")


def _import_before_fork(handlers: tuple[Callable[..., Any], ...]) -> None:
    """Imports once what each forked worker would import."""
    __import__("concurrent.futures.thread")
    if any(map(_is_async, handlers)):
        __import__("asyncio")
    if _worker.concurrency > 1:
        __import__("multiprocessing.process")
        __import__("subprocess")


def _is_importing() -> bool:
    """Reports whether the import of a module has led to this call, and not the code of the main program."""
    modules = (frame for frame, _ in traceback.walk_stack(sys._getframe()) if frame.f_code.co_name == "<module>")
    return next((frame.f_globals.get("__name__") != "__main__" for frame in modules), False)


def _run_main() -> None:
    """Calls what is posted to the main thread, until the node is gone. In between, it runs the loop or reads frames."""
    while not _worker.signal_exit:
        if _worker.epoll and not _worker.loop and _worker.for_main.empty():
            _worker.let_main_read(True)
            with _worker.reading:
                try:
                    if _worker.for_main.empty():  # The other thread may have read a call meanwhile.
                        _receive_next()
                except EOFError:
                    return
            continue
        _worker.let_main_read(False)
        if _worker.loop and _worker.for_main.empty():
            if _worker.concurrency == 1:  # Otherwise the node sends no signal, and plain handlers run in threads.
                _enable_signal(False)
            try:
                _worker.looping = True
                _worker.loop.run_forever()
            except Canceled:  # A task has got it from a future that it shares with a plain handler.
                pass
            except SystemExit:  # If a task of a job has called sys.exit, that ends only the job.
                if not _jobs:
                    raise
            finally:
                _worker.looping = False
        elif action := _worker.for_main.get():
            action()
            del action
        else:
            return


def _call_hook(hook: Callable[[], Any]) -> contextvars.Context:
    """Calls setup or teardown, and returns the context variables as it leaves them."""

    async def finish() -> contextvars.Context:
        await pending
        return contextvars.copy_context()

    if inspect.isawaitable(pending := hook()):
        return _worker.get_loop().run_until_complete(finish())
    return contextvars.copy_context()


def _after_fork() -> None:
    """Lets a child process send messages. It gets no credit, and lacks the threads that may hold the locks."""
    _worker.forked, _worker.looping, _worker.writing = True, False, threading.Lock()
    _worker.epoll = None  # A change would affect the parent.
    if signal.getsignal(signal.SIGURG) == _on_signal:  # The node sends it to the whole process group.
        signal.signal(signal.SIGURG, signal.SIG_DFL)
    for job in _jobs.values():
        job._window, job._lock, job._outbox = 0, threading.Lock(), collections.deque()


def _shut_down(teardown: Callable[[], Any] | None) -> None:
    """Ends the jobs and calls teardown. Then it ends the other tasks, and the children that a canceled job has left."""
    _cancel_all("the worker is ending")
    _linger(lambda: _worker.tasks or (_worker.threads and _jobs))
    try:
        if teardown and not _worker.forked:
            _worker.context.copy().run(_call_hook, teardown)
    finally:
        if _worker.loop:
            import asyncio

            for task in asyncio.all_tasks(_worker.loop) - _worker.tasks:
                task.cancel()
            _linger(lambda: asyncio.all_tasks(_worker.loop) - _worker.tasks)
        if _worker.reap_since is not None and not _worker.forked:
            _interrupt_children(_worker.reap_since)
        if not _worker.forked:
            _flush_spans()


def _linger(is_busy: Callable[[], Any]) -> None:
    """Lets tasks and threads run while is_busy returns true, for a second at most."""
    deadline = time.monotonic() + 1
    while is_busy() and time.monotonic() < deadline:
        if _worker.loop:
            _worker.looping = True
            _worker.loop.call_later(0.002, _worker.leave_loop)
            _worker.loop.run_forever()
            _worker.looping = False
        else:
            time.sleep(0.002)
