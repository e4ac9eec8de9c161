"""The IO of Client.

Its coroutines wait by yielding what they wait for. `complete` runs one of them, and a Loop runs many in one thread.
"""

from __future__ import annotations

import contextlib
import contextvars
import math
import os
import socket
import threading
import time
from collections.abc import Awaitable, Callable
from typing import Any

from ._dial import Dialer, new_socket
from ._io import BLOCK, Attempt, Event, Extend, Interrupted, OnCancel, Socket, T, Task, Tasks, Work, host_of
from ._loop import Loop, wait_for
from ._poll import LONGEST_WAIT, READ, WRITE, Watch

_NOT_BLOCKING = "Client cannot wait for asynchronous code; use AsyncClient"
_SMALL_BLOCK = 1 << 15


def complete(work: Work[T]) -> T:
    """Runs a coroutine that waits only through BlockingIO."""
    interruption = None
    while True:
        try:
            wait = work.throw(interruption) if interruption else work.send(None)
            while type(wait) is tuple:
                wait = work.send(_block(*wait))
            break
        except StopIteration as end:
            result: T = end.value
            return result
        except BaseException as error:
            if not getattr(work, "cr_frame", None):  # The work has raised it.
                raise
            interruption = error  # Such as Ctrl-C. The work must clean up.
    work.close()
    raise TypeError(_NOT_BLOCKING)


def _block(watch: Watch | None, deadline: float) -> bool:
    if not watch:
        thread, seconds = threading.current_thread(), max(deadline - time.monotonic(), 0)
        if isinstance(thread, _Thread):
            thread.sleep(seconds)
            thread.check()
        elif seconds:
            time.sleep(seconds)
        return False
    while (left := deadline - time.monotonic()) > LONGEST_WAIT:
        if watch.is_ready(LONGEST_WAIT * 1000):
            return True
    return bool(watch.is_ready(max(left, 0) * 1000))


async def _wait_longer(watch: Watch, extend: Extend | None) -> None:
    """Goes on with a wait whose time is up, for as long as extend allows."""
    while extend:
        seconds = await extend()
        if await wait_for(watch, time.monotonic() + seconds):  # The socket may have become ready during extend.
            return
        if not seconds:
            break
    raise TimeoutError


class _Socket:
    """An Attempt, and then its Socket."""

    def __init__(self, family: int, address: Any) -> None:
        self._socket, self.peer = new_socket(family), host_of(address)
        self._readable, self._writable = Watch(self._socket.fileno(), READ), Watch(self._socket.fileno(), WRITE)
        self._stirring = Watch(self._socket.fileno(), READ)  # A signal's handler may ask while _readable waits.
        self._process, self._block = os.getpid(), _SMALL_BLOCK
        try:
            with contextlib.suppress(BlockingIOError, InterruptedError):
                self._socket.connect(address)
        except BaseException:
            self._socket.close()
            raise

    async def result(self, timeout: float) -> Socket | None:
        if not self._writable.is_ready(0) and not await wait_for(self._writable, time.monotonic() + timeout):
            return None
        if code := self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
        return self

    async def send(self, data: bytes, timeout: float, extend: Extend | None = None) -> None:
        rest: bytes | memoryview = data
        while True:
            try:
                if (sent := self._socket.send(rest)) == len(rest):
                    return
                rest = memoryview(rest)[sent:]
            except BlockingIOError:
                pass
            if not await wait_for(self._writable, time.monotonic() + timeout):
                await _wait_longer(self._writable, extend)

    async def receive(self, timeout: float, extend: Extend | None = None) -> bytes:
        deadline = time.monotonic() + timeout
        while True:
            if not await wait_for(self._readable, deadline):
                await _wait_longer(self._readable, extend)
            try:
                data = self._socket.recv(self._block)
            except BlockingIOError:
                continue
            # recv allocates the whole block, and for a large one that takes longer than a short answer.
            self._block = BLOCK if len(data) >= _SMALL_BLOCK else _SMALL_BLOCK
            return data

    async def receive_into(self, room: memoryview, timeout: float, extend: Extend | None = None) -> int:
        deadline = time.monotonic() + timeout
        while True:
            if not await wait_for(self._readable, deadline):
                await _wait_longer(self._readable, extend)
            with contextlib.suppress(BlockingIOError):
                return self._socket.recv_into(room)

    def is_quiet(self) -> bool:
        return not self._stirring.is_ready(0)

    def close(self) -> None:
        # This ends the connection even if a thread waits for it or a forked child has a copy. A child leaves it alone.
        if self._process == os.getpid():
            with contextlib.suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()


class _Event:
    def __init__(self) -> None:
        self._event = threading.Event()

    def set(self) -> None:
        self._event.set()

    async def wait(self) -> None:
        while not self._event.wait(LONGEST_WAIT):
            pass
        self._event.clear()


class _Thread(threading.Thread):
    """A Task. Nothing can interrupt a thread, so cancel ends the jobs that it waits for, and it can begin no others."""

    def __init__(self, work: Work[None]) -> None:
        super().__init__(name="tandem", daemon=True)
        self._work, self._variables = work, contextvars.copy_context()
        self.reason = ""
        self._is_canceled = False
        # A cancel unlocks it. An Event would not let a finalizer sleep in this thread, too. And in some versions of
        # Python, SimpleQueue.get waits for ever if its timeout passes before it has begun to wait.
        self._until_cancel = threading.Lock()
        self._until_cancel.acquire()
        self.watchers: set[OnCancel] = set()

    def run(self) -> None:
        with contextlib.suppress(Interrupted):
            self._variables.run(complete, self._work)

    def cancel(self, reason: str) -> None:
        self.reason, self._is_canceled = reason, True
        self._wake()

    def _wake(self) -> None:
        with contextlib.suppress(RuntimeError):  # It is unlocked already.
            self._until_cancel.release()

    def sleep(self, seconds: float) -> None:
        if not self._is_canceled and self._until_cancel.acquire(timeout=seconds):
            self._wake()  # This sleep may have interrupted another.

    def check(self) -> None:
        if self._is_canceled:
            raise Interrupted(self.reason)


class _ThreadTask:
    def __init__(self, work: Work[None]) -> None:
        self._thread = _Thread(work)
        self._cancels: list[_ThreadTask] = []
        self._thread.start()

    def cancel(self, reason: str) -> None:
        self._thread.cancel(reason)
        self._cancels += [_ThreadTask(on_cancel(reason)) for on_cancel in self._thread.watchers.copy()]

    async def join(self, timeout: float | None = None) -> None:
        self._thread.join(timeout)
        for cancel in self._cancels:
            await cancel.join(timeout)


class BlockingIO:
    canceled: type[BaseException] = Interrupted
    resumes_reads = False  # A signal may arrive between reading bytes and keeping them.
    reads_directly = True

    def __init__(self) -> None:
        self._dialer = Dialer()

    def owner(self) -> object:
        return os.getpid()  # After a fork, two processes must not share a connection.

    def spawn(self, work: Work[None]) -> Task:
        return _ThreadTask(work)

    def event(self) -> Event:
        return _Event()

    def light_tasks(self) -> Tasks:
        return Loop.of_this_thread()

    async def connect(self, host: str, port: int, timeout: float, deadline: float = math.inf) -> Socket:
        return await self._dialer.connect(self, host, port, timeout, deadline)

    def attempt(self, family: int, address: Any) -> Attempt:
        return _Socket(family, address)

    async def sleep(self, seconds: float) -> None:
        await wait_for(None, time.monotonic() + seconds)

    async def blocking(self, function: Callable[..., T], *args: Any) -> T:
        return function(*args)

    async def resolve(self, value: Any) -> Any:
        if isinstance(value, Awaitable):
            if close := getattr(value, "close", None):  # Otherwise Python warns that it was never awaited.
                close()
            raise TypeError(_NOT_BLOCKING)
        return value

    async def finish(self, cleanup: Work[None]) -> None:
        await cleanup

    async def close(self) -> None:
        pass

    def watch(self, on_cancel: OnCancel) -> Callable[[], object] | None:
        thread = threading.current_thread()
        if not isinstance(thread, _Thread):
            return None
        thread.watchers.add(on_cancel)  # Before the check, so that no cancel falls in between.
        thread.check()
        return lambda: thread.watchers.discard(on_cancel)
