"""Notices the signals that may cut a job short, so that such a job does not count as a success."""

from __future__ import annotations

import _thread
import contextlib
import signal
import sys
from typing import Any, Callable, Iterator

from .frames import _frame, _members
from .job import Job, _jobs
from .state import _worker

_TERMINATING = "SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT"  # Others, such as SIGALRM, may be meant for one job.
_STOPPING = "SIGTERM", "SIGINT"  # The other two may only ask to reload settings, or to print stacks.
_NOTICES = signal.SIGCHLD, signal.SIGWINCH, signal.SIGCONT  # These ask nobody to stop.
_simulated: set[int] = set()  # The program has faked these with interrupt_main, as a job does that limits its own time.


class _SignalHandler:
    """Wraps a signal handler of the program. Python raises the handler's exception in whatever code is running."""

    def __init__(self, handler: Callable[[int, Any], Any]) -> None:
        self.handler = handler
        self.is_of_loop = str(getattr(handler, "__module__", "")).startswith(("asyncio.", "uvloop."))

    def __call__(self, number: int, frame: Any) -> None:
        name = _signal_name(number)
        if number in _simulated:
            _simulated.remove(number)
        else:
            self.note(number, name)
        try:
            self.handler(number, frame)
        except BaseException as error:
            if isinstance(error, SystemExit) or name in _TERMINATING:  # A job may handle the error of its own alarm.
                vars(error)["_tandem_signal"] = name  # A process pool pickles it with the error.
            if isinstance(error, SystemExit) and name in _TERMINATING and not _worker.forked:
                _worker.signal_exit = error  # The worker must end even if a job catches the exception.
                _worker.post(None)
            raise

    def note(self, number: int, name: str) -> None:
        for job in _jobs.copy().values():
            # A loop calls the real handler later. If a job runs that loop, the job gets its exit.
            is_deferred = self.is_of_loop and number not in _NOTICES and job._handler_thread == _worker.main
            if is_deferred or name in _TERMINATING:
                job._signal = name
        if name in _STOPPING:
            _note_stop(name)


def _note_stop(name: str) -> None:
    """Retires the worker, whose program may have set a flag that also ends its later jobs early."""
    if _worker.stop_signal or _worker.forked:
        return
    _worker.stop_signal = name
    if not _worker.has_greeted:
        return
    # This thread may hold the lock for writing, or one of threading.
    with contextlib.suppress(RuntimeError):  # The interpreter is ending.
        _thread.start_new_thread(_retire_if_signaled, ())


def _retire_if_signaled() -> None:
    if _worker.stop_signal:
        _worker.write(_frame('"retire"' + _members(reason=f"it has got {_worker.stop_signal}")))


def _signal_name(number: int) -> str:
    return next((known.name for known in signal.Signals if known == number), f"signal {number}")


def _watch_signal_handlers() -> None:
    """Wraps the present and future signal handlers. The module signal still returns the program's own functions."""
    native: Any = sys.modules["_signal"]  # This also covers `from signal import signal`.
    set_handler, get_handler = native.signal, native.getsignal

    def needs_wrapper(number: int, handler: Any) -> bool:
        return callable(handler) and number != signal.SIGURG

    def unwrap(handler: Any) -> Any:
        return handler.handler if isinstance(handler, _SignalHandler) else handler

    def install(number: int, handler: Any) -> Any:
        return unwrap(set_handler(number, _SignalHandler(handler) if needs_wrapper(number, handler) else handler))

    _watch_interrupt_main()
    native.signal, native.getsignal = install, lambda number: unwrap(get_handler(number))
    for number in range(1, signal.NSIG):
        if needs_wrapper(number, handler := get_handler(number)):
            with _keeping_action(number):
                install(number, handler)


def _watch_interrupt_main() -> None:
    """Wraps _thread.interrupt_main, also in the modules that have imported it by name."""
    simulate = _thread.interrupt_main

    def interrupt_main(*args: Any) -> None:
        number = args[0] if args else signal.SIGINT
        if callable(signal.getsignal(number)):  # Otherwise the call does nothing.
            _simulated.add(number)
        simulate(*args)

    for module in list(sys.modules.values()):
        names = vars(module) if type(module) is type(sys) else {}  # A look at a lazy module would load it.
        if names.get("interrupt_main") is simulate:
            names["interrupt_main"] = interrupt_main


@contextlib.contextmanager
def _keeping_action(number: int) -> Iterator[None]:
    """Restores what signal.signal resets: the flag of siginterrupt, and a native handler such as faulthandler's."""
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(Exception):  # Not every Python has ctypes.
            import ctypes

            sigaction, action = ctypes.CDLL(None).sigaction, ctypes.create_string_buffer(512)  # Fits on any system.
            if sigaction(number, None, action) == 0:
                stack.callback(sigaction, number, action, None)
        yield


def _signal_behind(job: Job, error: BaseException | None) -> str | None:
    """Names the signal that has led to the exit error: by an exception of its handler, or perhaps by a flag."""
    seen = set()
    while error is not None and id(error) not in seen:
        if name := vars(error).get("_tandem_signal"):
            return str(name)
        if type(error) is KeyboardInterrupt:
            return "SIGINT"
        seen.add(id(error))
        error = error.__context__
    return job._signal


def _cut_short(signal_name: str | None) -> str:
    return f"the job was cut short: its process got {signal_name}, and then the program exited"


def _signal_failure() -> str:
    """Returns the members of the last frame of a job that has returned after SIGTERM or SIGINT."""
    return _members(type="Signal", message=f"the job may have been cut short: its process got {_worker.stop_signal}")
