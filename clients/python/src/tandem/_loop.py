"""Runs many requests of a Client at once, without a thread for each.

Each thread has a Loop. The thread runs the tasks itself while it waits for one of them, because handing every answer
from one thread to another would cost more than the rest of a call. While the thread does something else, a thread in
the background takes over, so that uploads and retries go on.
"""

from __future__ import annotations

import contextlib
import math
import os
import socket
import threading
import time
import types
import weakref
from collections.abc import Callable, Generator
from typing import Optional

from . import _poll
from ._io import Event, Interrupted, Task, Work
from ._poll import READ, Watch
from ._reason import reason_of

NEGLECT = 0.01  # For how many seconds a task that is ready may have to wait.
MANY = 16  # From so many tasks on, a round takes much longer than waiting for one socket.
GUESS = 0.001  # For how many seconds the oldest of them is then expected to be the next.

Wait = tuple[Optional[Watch], float]

_local = threading.local()


@types.coroutine
def wait_for(watch: Watch | None, deadline: float) -> Generator[Wait, bool, bool]:
    """Reports whether a socket has become ready before the deadline. Without one, it sleeps."""
    return (yield watch, deadline)


class _Task:
    wait: Wait = None, math.inf
    is_done = is_canceled = False
    is_running = False  # A signal's handler that has interrupted a step can neither run nor await that task.
    interruption: Interrupted | None = None  # What the next step raises in the work.

    def __init__(self, loop: Loop, work: Work[None]) -> None:
        self._loop, self.work = loop, work

    def cancel(self, reason: str) -> None:
        if not self.is_canceled:  # A second cancel would interrupt the cleanup.
            self.is_canceled, self.interruption = True, Interrupted(reason)
            self._loop.wake()

    async def join(self, timeout: float | None = None) -> None:
        if not self.is_done:
            self._loop.run_until(lambda: self.is_done, math.inf if timeout is None else timeout, self)


class _Event:
    def __init__(self, loop: Loop) -> None:
        self._loop, self._is_set = loop, False

    def set(self) -> None:
        self._is_set = True

    async def wait(self) -> None:
        self._loop.run_until(lambda: self._is_set, math.inf, None)
        self._is_set = False


class Loop:
    """Any thread may call its methods. Other threads than its own only wait, so their signals reach no task."""

    @staticmethod
    def of_this_thread() -> Loop:
        loop: Loop | None = getattr(_local, "loop", None)
        if not loop or loop._process != os.getpid():
            loop = _local.loop = Loop()
        return loop

    def __init__(self) -> None:
        self._process, self._thread = os.getpid(), threading.get_ident()
        self._tasks: dict[_Task, None] = {}
        self._turn = threading.RLock()  # Its holder runs the tasks. A handler of a signal may take it again.
        self._is_wanted = False  # The loop's own thread has the turn, or waits for it.
        self._is_polling = False
        self._last_round = 0.0  # When all tasks last had their chance.
        self._changed = threading.Condition()  # Other threads wait for it.
        self._guests = 0  # How many do.
        self._has_background = False  # Whether the thread in the background runs. It changes under _changed.
        self._background: int | None = None  # The id of that thread.
        self._bell, self._button = socket.socketpair()
        for end in self._bell, self._button:
            end.setblocking(False)
            weakref.finalize(self, end.close)
        self._ringing = Watch(self._bell.fileno(), READ)

    def event(self) -> Event:
        return _Event(self)

    def spawn(self, work: Work[None]) -> Task:
        """Runs work until it first waits. A request is then usually on its way."""
        task = _Task(self, work)
        self._step(task, None)
        if not task.is_done:
            if not self._tasks:
                self._last_round = time.monotonic()
            self._tasks[task] = None
            self.wake()
            if not self._has_background:
                try:
                    self._start_background()
                except BaseException as error:  # The caller gets no task that it could cancel.
                    task.cancel(reason_of(error))
                    raise
        return task

    def wake(self) -> None:
        """Makes a round that waits for sockets look at the tasks again."""
        if self._is_polling:
            self._ring()

    def _ring(self) -> None:
        with contextlib.suppress(OSError):  # The bell rings already, or the program exits.
            self._button.send(b"!")

    def run_until(self, is_done: Callable[[], bool], timeout: float, favorite: _Task | None) -> None:
        """Returns when a task has made is_done true, or after timeout. favorite is that task, if it is known."""
        if self._process != os.getpid():
            raise RuntimeError("the job belongs to the process from which this one was forked")
        deadline = time.monotonic() + timeout
        thread = threading.get_ident()
        if thread != self._thread and thread != self._background:
            return self._wait_as_guest(is_done, deadline)
        # A handler of a signal or a finalizer may wait while its thread is in the middle of another wait.
        is_nested = self._is_wanted or thread != self._thread
        try:
            if not is_nested:
                self._is_wanted = True
                self.wake()
            with self._turn:
                while not is_done() and not (favorite and favorite.is_running):
                    if is_nested or not self._run_alone(favorite, deadline):
                        self._round(deadline)
                        if time.monotonic() >= deadline:
                            break
        finally:
            if is_nested:
                self._ring()
            else:
                self._is_wanted = False

    def _wait_as_guest(self, is_done: Callable[[], bool], deadline: float) -> None:
        with self._changed:
            self._guests += 1
            try:
                while not is_done() and (left := deadline - time.monotonic()) > 0:
                    self._changed.wait(min(left, _poll.LONGEST_WAIT))
            finally:
                self._guests -= 1

    def _run_alone(self, task: _Task | None, deadline: float) -> bool:
        """Runs task if it can go on before the others are due. Waiting for one socket is cheaper than a round."""
        now = time.monotonic()
        if not task:
            if len(self._tasks) < MANY:
                return False
            task, deadline = next(iter(self._tasks.copy())), min(deadline, now + GUESS)
        watch = task.wait[0]
        left = min(deadline, self._last_round + NEGLECT) - now
        if left <= 0 or task.interruption or not watch or not watch.is_ready(left * 1000):
            return False
        self._step(task, True)
        return True

    def _round(self, deadline: float, in_background: bool = False) -> None:
        """Waits until any task can go on, and runs all that can."""
        try:
            self._is_polling = True  # From here on, every change rings the bell.
            if in_background and self._is_wanted:
                return
            tasks, watches = list(self._tasks), [self._ringing]
            for task in tasks:
                if task.is_running:
                    continue
                watch, due = task.wait
                if task.interruption:
                    deadline = 0
                elif due < deadline:
                    deadline = due
                if watch:
                    watches.append(watch)
            ready = _poll.ready(watches, deadline - time.monotonic())
        finally:
            self._is_polling = False
        if self._ringing.descriptor in ready:
            with contextlib.suppress(OSError):
                self._bell.recv(4096)
        now = self._last_round = time.monotonic()
        for task in tasks:
            watch, due = task.wait
            is_ready = watch is not None and watch.descriptor in ready
            if is_ready or due <= now or task.interruption:
                self._step(task, is_ready)

    def _step(self, task: _Task, is_ready: bool | None) -> None:
        if task.is_running:
            return
        try:
            task.is_running = True
            try:
                if task.is_done:  # A handler of a signal has waited for it meanwhile.
                    return
                if interruption := task.interruption:
                    task.interruption = None
                    task.wait = task.work.throw(interruption)
                else:
                    task.wait = task.work.send(is_ready)
            except (StopIteration, Interrupted):
                self._end(task)
        except BaseException:  # A signal has hit the thread, in the work or after it.
            task.work.close()
            self._end(task)
            raise
        finally:
            task.is_running = False

    def _end(self, task: _Task) -> None:
        task.is_done = True
        self._tasks.pop(task, None)
        if self._guests:
            with self._changed:
                self._changed.notify_all()

    def _start_background(self) -> None:
        with self._changed:
            if not self._has_background:
                threading.Thread(target=self._stand_in, name="tandem", daemon=True).start()
                self._has_background = True

    def _stand_in(self) -> None:
        """Runs the tasks whenever the loop's own thread does not, until none is left."""
        while True:
            self._background = threading.get_ident()
            time.sleep(NEGLECT)
            if self._is_neglected():
                with self._turn:
                    if self._is_neglected():
                        while self._tasks and not self._is_wanted:
                            self._round(math.inf, in_background=True)
            with self._changed:
                self._background = None
                self._has_background = False  # First, because spawn adds its task before it looks.
                if not self._tasks:
                    return
                self._has_background = True

    def _is_neglected(self) -> bool:
        return self._guests > 0 or time.monotonic() >= self._last_round + NEGLECT
