"""The IO of AsyncClient."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import inspect
import math
import os
import socket
from collections.abc import Callable
from typing import Any, cast

from ._dial import Dialer, new_socket
from ._io import BLOCK, Attempt, Event, Extend, OnCancel, Socket, T, Task, Tasks, Work, host_of
from ._poll import READ, Watch


class _Event:
    def __init__(self) -> None:
        self._event = asyncio.Event()
        self._queue = asyncio.Lock()  # Waking thousands of waiters for each set would take quadratic time.

    def set(self) -> None:
        self._event.set()

    async def wait(self) -> None:
        async with self._queue:
            await self._event.wait()
            self._event.clear()


class _Task:
    def __init__(self, work: Work[None]) -> None:
        self._task = asyncio.create_task(work)

    def cancel(self, reason: str) -> None:
        # A task that is canceled before its first step would skip the finally clauses of its work.
        self._task.get_loop().call_soon(self._task.cancel, reason)

    async def join(self, timeout: float | None = None) -> None:
        if not self._task.done():
            await asyncio.wait([self._task], timeout=timeout)


class _Stream(asyncio.Protocol):
    """Keeps what arrives until it is asked for, so a canceled read loses nothing."""

    def __init__(self, loop: asyncio.AbstractEventLoop, own: socket.socket, peer: str) -> None:
        self._loop, self._own, self.peer, self._process = loop, own, peer, os.getpid()
        self._received: collections.deque[bytes] = collections.deque()
        self._size = 0  # Of _received.
        self._is_reading = self._has_room = True
        self._has_ended = False
        self._error: Exception | None = None
        self._waiter: asyncio.Future[None] | None = None
        self._deadline = math.inf  # Of the waiter.
        self._timer: asyncio.Handle | None = None
        self._due = math.inf  # Of the timer.

    # What the transport calls

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._socket = transport.get_extra_info("socket")
        self._readable = Watch(self._socket.fileno(), READ)

    def data_received(self, data: bytes) -> None:
        self._received.append(data)
        self._size += len(data)
        if self._size > BLOCK and self._is_reading:
            self._is_reading = False
            self._transport.pause_reading()
        self._wake()

    def eof_received(self) -> None:
        self._has_ended = True
        self._wake()

    def connection_lost(self, error: Exception | None) -> None:
        self._has_ended, self._error = True, error
        if error:  # After a failed write the transport reads no more, but the answer may have come and say why.
            with contextlib.suppress(OSError), self._socket.dup() as copy:
                if data := copy.recv(BLOCK):
                    self._received.append(data)
        if self._timer:
            self._timer.cancel()
        self._wake()

    def pause_writing(self) -> None:
        self._has_room = False

    def resume_writing(self) -> None:
        self._has_room = True
        self._wake()

    # Waiting

    def _wake(self) -> None:
        if self._waiter and not self._waiter.done():
            self._waiter.set_result(None)

    def _change(self, deadline: float) -> asyncio.Future[None]:
        """Returns a future for the next call from the transport. One timer serves many waits, which is cheaper."""
        if self._waiter and not self._waiter.done():
            raise RuntimeError("another task is reading the job")
        self._waiter, self._deadline = self._loop.create_future(), deadline
        if deadline < self._due:
            self._set_timer()
        return self._waiter

    def _set_timer(self) -> None:
        if self._timer:
            self._timer.cancel()
        self._timer, self._due = self._loop.call_at(self._deadline, self._ring), self._deadline

    def _ring(self) -> None:
        when, self._timer, self._due = self._due, None, math.inf
        if self._waiter and not self._waiter.done():
            if self._deadline <= when:
                self._waiter.set_exception(TimeoutError())
            elif self._deadline < math.inf:
                self._set_timer()

    async def _wait_longer(self, is_ready: Callable[[], object], extend: Extend | None) -> None:
        """Goes on with a wait whose time is up, for as long as extend allows."""
        while True:
            seconds = await extend() if extend else 0
            if is_ready() or self._has_ended:
                return
            if not seconds:
                raise TimeoutError
            with contextlib.suppress(TimeoutError):
                await self._change(self._loop.time() + seconds)
                return

    # Stream

    async def send(self, data: bytes, timeout: float, extend: Extend | None = None) -> None:
        for start in range(0, len(data), BLOCK):  # The transport may copy what it cannot send at once.
            if self._transport.is_closing():
                raise self._error or BrokenPipeError("the connection is closed")
            self._transport.write(data if len(data) <= BLOCK else memoryview(data)[start : start + BLOCK])
            while not (self._has_room or self._has_ended):
                try:
                    await self._change(self._loop.time() + timeout)
                except TimeoutError:
                    await self._wait_longer(lambda: self._has_room, extend)

    async def receive(self, timeout: float, extend: Extend | None = None) -> bytes:
        while not self._received:
            if self._error:
                raise self._error
            if self._has_ended:
                return b""
            try:
                await self._change(self._loop.time() + timeout)
            except TimeoutError:
                await self._wait_longer(lambda: self._received, extend)
        data = self._received.popleft()
        self._size -= len(data)
        if not self._is_reading and not self._received:
            self._is_reading = True
            self._transport.resume_reading()
        return data

    async def receive_into(self, room: memoryview, timeout: float, extend: Extend | None = None) -> int:
        """Is never called, because AsyncIO.reads_directly is false."""
        raise NotImplementedError

    def is_quiet(self) -> bool:
        if self._received or self._transport.is_closing() or self._transport.get_write_buffer_size():
            return False
        return not self._readable.is_ready(0)  # The loop may not have looked for a while.

    def close(self) -> None:
        if self._process != os.getpid():  # A forked child shares the selector of the loop with its parent.
            return
        if asyncio._get_running_loop() is self._loop:
            self._abort()
        else:
            with contextlib.suppress(RuntimeError):  # The loop is closed.
                self._loop.call_soon_threadsafe(self._abort)

    def _abort(self) -> None:
        if not self._transport.is_closing() or self._transport.get_write_buffer_size():
            with contextlib.suppress(OSError):  # This ends it even if a child that C code has forked has a copy.
                self._own.shutdown(socket.SHUT_RDWR)
            self._transport.abort()


class _Attempt:
    def __init__(self, family: int, address: Any) -> None:
        self._socket = new_socket(family)
        self._task = asyncio.create_task(self._connect(address))

    async def _connect(self, address: Any) -> _Stream:
        loop = asyncio.get_running_loop()
        await loop.sock_connect(self._socket, address)
        stream = _Stream(loop, self._socket, host_of(address))
        await loop.create_connection(lambda: stream, sock=self._socket)
        return stream

    async def result(self, timeout: float) -> Socket | None:
        if timeout and not self._task.done():
            await asyncio.wait([self._task], timeout=timeout)  # Before Python 3.12, wait_for may swallow a cancel.
        return self._task.result() if self._task.done() else None

    def close(self) -> None:
        self._task.cancel()
        self._task.add_done_callback(self._discard)

    def _discard(self, task: asyncio.Task[_Stream]) -> None:
        if task.cancelled() or task.exception():
            self._socket.close()
        else:
            task.result().close()


class AsyncIO:
    canceled: type[BaseException] = asyncio.CancelledError
    resumes_reads = True
    reads_directly = False  # During a wait, another task could fill the room. The transport saves no copy anyway.

    def __init__(self) -> None:
        self._cleanups: set[asyncio.Future[None]] = set()
        self._dialer = Dialer()

    def owner(self) -> object:
        return asyncio.get_running_loop()

    def spawn(self, work: Work[None]) -> Task:
        return _Task(work)

    def event(self) -> Event:
        return _Event()

    def light_tasks(self) -> Tasks:
        return self

    async def connect(self, host: str, port: int, timeout: float, deadline: float = math.inf) -> Socket:
        return await self._dialer.connect(self, host, port, timeout, deadline)

    def attempt(self, family: int, address: Any) -> Attempt:
        return _Attempt(family, address)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def blocking(self, function: Callable[..., T], *args: Any) -> T:
        return await asyncio.to_thread(function, *args)

    async def resolve(self, value: Any) -> Any:
        return await value if inspect.isawaitable(value) else value

    async def finish(self, cleanup: Work[None]) -> None:
        # In a canceled scope of anyio, and so in Starlette, every further await is canceled, too.
        task = asyncio.ensure_future(cleanup)
        self._cleanups.add(task)
        task.add_done_callback(self._cleanups.discard)
        await asyncio.shield(task)

    async def close(self) -> None:
        loop = asyncio.get_running_loop()  # Other loops may never run again, as in a forked child.
        if cleanups := [task for task in self._cleanups.copy() if task.get_loop() is loop]:
            await asyncio.wait(cleanups)

    def watch(self, on_cancel: OnCancel) -> None:
        return None  # asyncio interrupts the task itself.
