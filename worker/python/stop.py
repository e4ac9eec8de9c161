"""Raises Canceled in a plain handler, at a safe point."""

from __future__ import annotations

import _thread
import contextlib
import functools
import math
import signal
import sys
import threading
import time
import types
from typing import TYPE_CHECKING, Any, Callable, ClassVar, Mapping, Protocol

from .errors import Canceled, _Interrupt
from .processes import _has_started, _send_sigint
from .risks import (
    _BUSY,
    _CLEANING,
    _HOLDING,
    _IMPORTING,
    _NAME_OPS,
    _RISKY_MODULES,
    _STARTING,
    _TAKING,
    _risk,
    _stack_risks,
)
from .stacks import _function_name, _job_frames, _operation, _receiver, _thread_frames
from .state import _OWN_THREADS, _worker
from .waits import _cancel_query, _connections, _end_wait, _is_duckdb

if TYPE_CHECKING:
    import asyncio  # Other imports of it are inside functions, because it is slow to load.

_MAX_DELAY = 0.2  # The usual limit, in seconds, for the wait of a cancel at a point where it could do harm.
_BLOCKED = 0.01  # Seconds after which the main thread counts as blocked if it has not moved.
_QUICK_SIGNALS = 3  # So many signals are repeated without a pause, although Python has handled none of them.
_monitoring: Any = getattr(sys, "monitoring", None)  # Since Python 3.12.


class _Stoppable(Protocol):
    """What a _Stop uses of a Job."""

    canceled: str | None
    _stop: _Stop | None
    _exposed: int | None
    _task: asyncio.Task[None] | None
    _tracer: Any
    _borrowed: set[int]
    _began: float


class _Stop:
    """The cancel of a job. It finds a point at which a plain handler can get Canceled without harm to later jobs.

    The handler's own thread decides, so it cannot move on between the decision and the exception. It does so in the
    handler of a signal, or in a step: a call by sys.monitoring or sys.settrace before an instruction or a line.

    A cancel waits for the end of an import. In cleanup, it waits for half of the grace period, and at the other risky
    points for _MAX_DELAY. It does not wait for a call that blocks at a point that is only _BUSY or _TAKING, because
    such a call has taken nothing yet, and could also fail by a timeout. In a thread, the exception follows the call.

    No signal reaches such a thread, or a driver that waits in C. There, unblock ends the call from outside.
    """

    watching: ClassVar[dict[int, _Stop]] = {}  # By thread.

    def __init__(self, job: _Stoppable, grace: float, jobs: Mapping[int, _Stoppable]) -> None:
        self.job, self.grace = job, grace
        self.jobs = jobs  # All that run in this worker. Other threads change it.
        self.arrived = time.monotonic()
        self.began = 0.0  # When the thread first looked at its point. A call in C may have kept it from that.
        self.since: dict[Any, float] = {}  # When each risk of the latest look was first seen.
        self.outer: list[Any] = []  # The outermost risky frame and its callers. Steps of other frames change nothing.
        self.codes: dict[int, types.CodeType] = {}  # All that sys.monitoring was asked to watch.
        self.passed: set[tuple[int, int]] = set()  # The points of the latest steps, none of which could raise.
        self.seen: tuple[Any, float] = (None, 0.0)  # Where the thread was seen and since when, if no step has followed.
        self.unanswered = 0  # How often the signal was repeated since Python last handled it.
        self.quiet_until = 0.0  # When the pause after the latest of those signals ends.
        self.looking = self.poked = self.traces = False
        self.was_blocked = False  # Whether a thread other than the main one was in a call that blocks.
        self.thread: int | None = None  # The handler's thread, from its exception until its end.
        self.raised_at: set[tuple[int, int]] = set()  # The point of each frame at that exception.
        self.has_threads = _thread._count() > _OWN_THREADS  # Those of other jobs count.
        self.is_safe = True  # Whether the handler got its exception only where it had to expect one.
        self.damage: str | None = None  # Why the worker must retire.
        self.helpers = [t for t in threading.enumerate() if getattr(t, "_tandem_job", None) is job]
        self.points: dict[int, tuple[int, int]] = {}  # Where unblock has last seen each thread.
        self.unblocking = threading.Lock()  # Keeps the handler from going on, and from giving its connection away.
        self.cut: int | None = None  # The id of the handler's frame whose query was canceled.
        self.signaled: dict[int, float] = {}  # When each child has got SIGINT.

    def max_delay(self, risk: str, blocked: bool) -> float:
        """Returns for how many seconds the cancel waits at a point with that risk. blocked is as for look."""
        if blocked and risk in (_BUSY, _TAKING):
            return 0
        if risk == _IMPORTING:
            return math.inf
        return self.grace / 2 if risk in (_CLEANING, _STARTING) else min(_MAX_DELAY, self.grace / 4)

    def look(self, top: Any, blocked: bool) -> bool:
        """Records the risks of the stack that ends in top, and reports whether the cancel need not wait there.

        blocked says that the thread stays in a call that blocks.
        """
        with self.unblocking:
            now, frames = time.monotonic(), _job_frames(top)
        self.began = self.began or now
        risks = list(_stack_risks(frames))
        if sys.exc_info()[1]:  # Clauses with except clean up, too.
            risks.append((len(frames), 0, _BUSY))
        self.since = {key: self.since.get(key, now) for key in risks}
        is_late = now >= self.began + self.grace / 2
        depths = [
            depth
            for (depth, _, risk), since in self.since.items()
            if now < since + self.max_delay(risk, blocked) and (risk == _IMPORTING or not is_late)
        ]
        self.outer = frames[::-1][: min(depths, default=len(frames)) + 1]
        return not depths and top.f_globals is not globals()

    def fire(self) -> Canceled:
        """Ends the steps, notes any damage at the point of the latest look, and returns the exception to raise."""
        self.job._exposed, self.is_safe = None, False
        for _, _, risk in self.since:
            if risk in (_HOLDING, _CLEANING):
                self.damage = f"a cancel had to interrupt a job {risk}"
        self.unwatch()
        error = _Interrupt(self.job.canceled)
        error._on_drop = self.repeat_if_lost
        self.raised_at = {(id(frame), frame.f_lasti) for frame in _job_frames(sys._getframe())}
        if getattr(sys.unraisablehook, "func", None) is not _on_ignored:  # The program may set its hook at any time.
            sys.unraisablehook = functools.partial(_on_ignored, sys.unraisablehook)
        self.thread = threading.get_ident()
        return error

    def repeat_if_lost(self, last: types.TracebackType | None) -> None:
        """Tries again if the exception is gone, although the last frame that it has reached has not caught it.

        Code in C can drop an exception: pandas and numpy do that when they look for an attribute, for example.
        last is None if Python has reported the loss.
        """
        if self.thread == threading.get_ident() and not (last and self.has_caught(last)):
            self.job._exposed = self.thread

    def has_caught(self, last: types.TracebackType) -> bool:
        """Reports whether the frame of last has handled the exception, or has given its caller another one."""
        frame, running = last.tb_frame, _job_frames(sys._getframe())
        if any(frame.f_code is raiser.__code__ for raiser in (_Stop.on_signal, _Stop.trace)):
            return False  # Before Python 3.12, a traceback ends at the last try that the exception has met.
        if frame in running:
            return True
        # A try moves its frame even if it lets the exception pass. Then the caller is still within the same call.
        has_raised = _operation(frame) in ("RERAISE", "END_FINALLY", "RAISE_VARARGS")
        points = {(id(each), each.f_lasti) for each in running if each.f_globals is not globals()}
        return frame.f_lasti != last.tb_lasti and not (has_raised and points <= self.raised_at)

    def on_signal(self, frame: Any) -> None:
        """Raises Canceled in the main thread if frame is at a safe point. Otherwise it has the thread take steps."""
        if self.looking or self.decodes_error(frame):
            return
        self.looking = True
        try:
            point, (earlier, then) = (id(frame), frame.f_lasti), self.seen
            blocked = point == earlier and time.monotonic() > then + _BLOCKED
            # A call that has held the signal back for so long would not look for another one in time.
            is_last_chance = not self.began and time.monotonic() > self.arrived + 0.4 * self.grace
            # After other instructions, such as a jump, some versions of Python would skip a finally or __exit__.
            is_call = blocked or _operation(frame).startswith(("CALL", "PRECALL"))
            may_raise = self.look(frame, blocked or is_last_chance) and is_call
            if may_raise and not self.interrupt_duckdb(frame):
                self.interrupt_child(_job_frames(frame))
                raise self.fire()
            self.poke(frame, _worker.main)
            if point != earlier:
                self.seen = point, time.monotonic()
        finally:
            self.looking = False

    def step(self, frame: Any) -> None:
        """Raises Canceled if the next instruction of frame is a safe point. Otherwise it asks for further steps."""
        if self.looking or self.job._exposed != threading.get_ident() or frame.f_globals is globals():
            return
        if self.decodes_error(frame):
            return
        self.looking, self.seen = True, (None, 0.0)
        try:
            if not self.poked and frame not in self.outer:
                return
            self.poked, point, op = False, (id(frame), frame.f_lasti), _operation(frame)
            # Python protects these instructions, because they can fail anyway. A loop may have none of them.
            can_fail = op.startswith((*_NAME_OPS, "FOR_ITER", "PUSH_NULL")) and op != "LOAD_FAST_AND_CLEAR"
            may_raise = can_fail or point in self.passed
            self.passed = set() if may_raise else self.passed | {point}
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
        """Is the function for sys.settrace, which gives the steps where sys.monitoring cannot."""
        try:
            if event == "line":
                self.step(frame)
            elif event == "exception":
                self.on_error(frame)
            if event != "call" and not self.poked and frame not in self.outer:
                frame.f_trace = None
        finally:
            if sys.version_info < (3, 11):
                # Python writes them back, which must not undo what other threads did to a closure.
                frame.f_locals  # noqa: B018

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
        """Has a thread look at its point as soon as it goes on. Returns False if this Python cannot do that."""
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

    def interrupt(self, thread: int) -> None:
        """Interrupts the handler's thread again. The job's lock is held.

        A signal does not end a blocking call that begins just after it, so it must be repeated. But code in C may begin
        its wait anew after each one, and tell Python only when the wait is over. So the pauses grow until it does.
        """
        if thread != _worker.main:
            self.interrupt_thread(thread)
        elif self.unanswered < _QUICK_SIGNALS or time.monotonic() > self.quiet_until:
            self.unanswered += 1
            self.quiet_until = time.monotonic() + min(0.7 * self.grace, 1.5) * 2 ** (self.unanswered - _QUICK_SIGNALS)
            signal.pthread_kill(thread, signal.SIGURG)

    def interrupt_thread(self, thread: int) -> None:
        """Interrupts a thread other than the main one, which gets no signals. The job's lock is held."""
        top = _thread_frames()[thread]
        point, (earlier, then) = (id(top), top.f_lasti), self.seen
        if point != earlier or self.looking or top.f_globals is globals():
            self.seen = point, time.monotonic()
        elif time.monotonic() > then + 3 * _BLOCKED:  # It may only be waiting for the GIL, so this takes longer.
            self.was_blocked |= _risk(top, top.f_lasti) != _TAKING  # When a wait for a lock ends, the lock is taken.
        if not self.poke(top, thread) and self.look(top, self.was_blocked):  # In Python 3.8, it may move on meanwhile.
            import ctypes

            text = str(self.fire())
            error = type("Canceled", (_Interrupt,), {"__str__": lambda _: text})
            ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(error))
            self.interrupt_child(_job_frames(top))  # The exception arrives only when the wait for it has ended.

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
                earlier, self.points[thread] = self.points.get(thread), (id(top), top.f_lasti)
                if earlier == self.points[thread] and not self.looking:
                    self.unblock_thread(thread, top, waited)

    def unblock_thread(self, thread: int, top: Any, waited: float) -> None:
        """Ends the query or wait of a thread that stays in the frame top. waited is the seconds since the cancel."""
        frames, is_handler = _job_frames(top), thread == self.job._exposed
        max_delay = max((self.max_delay(risk, True) for _, _, risk in _stack_risks(frames)), default=0)
        if waited < max_delay:
            return
        connections = self.own_connections(thread, top)
        if self.points[thread] != (id(_thread_frames()[thread]), top.f_lasti):
            return
        for connection in connections:
            self.end_query(connection, top, thread)
        if is_handler and thread == _worker.main:
            return  # The signal ends all other waits.
        if self.interrupt_child(frames) or (
            is_handler and not max_delay and self.poke(top, thread) and _end_wait(frames)
        ):
            self.was_blocked |= is_handler
            self.is_safe = False

    def end_query(self, connection: Any, top: Any, thread: int) -> None:
        """Cancels a query. If the handler's thread waits for it, on_error then turns its error into Canceled."""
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
        for job in {self.job, *dict(self.jobs).values()}:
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
            "queue.get" in names
            or any(name.endswith(("threading.acquire", ".wait_for_connection")) for name in names)
            or (risks[-1:] == [_TAKING] and not self.is_safe and not names[-1].startswith(_RISKY_MODULES))
        )
        if _HOLDING in risks:
            self.damage = f"a cancel has ended a job {_HOLDING}"
        elif waited and isinstance(error, Canceled) and _worker.has_interrupted and not self.has_threads:
            self.damage = "after a cancel, a job waited for a lock or queue that no other thread could release"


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
        ("_PyEval_SetTrace", ctypes.pythonapi)
    )
    previous, marker = sys.gettrace(), lambda *_: None
    sys.settrace(marker)
    words = (ctypes.c_void_p * 16).from_address(state)[:]
    sys.settrace(previous)
    if id(marker) not in words:
        return None
    trampoline = words[words.index(id(marker)) - 2]  # The state has c_tracefunc two words before c_traceobj.
    return functools.partial(set_trace, state, trampoline)


def _on_ignored(report: Callable[[Any], object] | None, ignored: Any) -> None:
    """Wraps sys.unraisablehook. It repeats a cancel that was raised in a finalizer, whose exceptions Python ignores."""
    try:
        (report or sys.__unraisablehook__)(ignored)
    finally:
        if isinstance(error := ignored.exc_value, Canceled) and (repeat := error._on_drop):
            error._on_drop = None
            repeat(None)
