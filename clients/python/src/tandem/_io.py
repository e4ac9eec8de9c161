"""All that differs between Client and AsyncClient.

The rest of the package is written once, as coroutines that wait only through an IO. AsyncIO waits as asyncio does.
BlockingIO blocks its thread instead, so its coroutines never suspend, and `complete` runs them without an event loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import inspect
import os
import socket
import threading
from collections.abc import Callable, Coroutine
from typing import Any, Protocol, TypeVar, cast

import httpx

T = TypeVar("T")
Work = Coroutine[Any, Any, T]
OnCancel = Callable[[str], Work[None]]

HEADERS_TIMEOUT = 1.0  # How long a cancel waits for the id of its work. A gateway sends it within 100 ms.


class Event(Protocol):
    def set(self) -> None: ...

    async def wait(self) -> None:
        """Waits until set has been called since wait last returned."""


class Task(Protocol):
    def cancel(self, reason: str) -> None:
        """Ends the task and the jobs that it has open. It does not wait."""

    async def join(self, timeout: float | None = None) -> None: ...


class Connection(Protocol):
    """Carries one request at a time.

    httpx closes its socket when an exception interrupts a read, and the gateway takes that for a disconnect. So that a
    cancel can give its reason first, a Connection stays open after such an exception, until it is released.
    """

    def __init__(self, options: dict[str, Any]) -> None:
        """options are those of a transport of httpx."""

    async def send(self, request: httpx.Request, hold: bool) -> httpx.Response:
        """Returns the headers of the answer. hold says that the request owns work."""

    async def interrupted(self) -> httpx.Response | None:
        """Returns the headers that an interrupted send would have returned, if they come soon."""

    async def read(self, hold: bool) -> bytes:
        """Returns the next bytes of the answer, or none at its end. With hold, an interrupted read can be repeated."""

    async def release(self) -> None:
        """Ends the request. If its answer was read to the end, the socket stays open for the next one."""

    async def close(self) -> None: ...


class IO(Protocol):
    connection: type[Connection]
    event: Callable[[], Event]

    def owner(self) -> object:
        """Returns what the connections that are made now belong to."""

    def spawn(self, work: Work[None]) -> Task:
        """Runs work concurrently. It must handle its own errors."""

    async def sleep(self, seconds: float) -> None: ...

    async def blocking(self, function: Callable[..., T], *args: Any) -> T:
        """Calls a function that may block."""

    async def resolve(self, value: Any) -> Any:
        """Returns what a function of the user has returned, after awaiting it if need be."""

    async def finish(self, cleanup: Work[None]) -> None:
        """Runs cleanup to its end, even if the task is canceled again."""

    async def close(self) -> None:
        """Waits for the cleanup that goes on without its task."""

    def watch(self, on_cancel: OnCancel) -> Callable[[], object]:
        """Runs on_cancel if the current Task is canceled while it blocks, until the result is called."""


# asyncio


class _AsyncEvent:
    def __init__(self) -> None:
        self._event = asyncio.Event()

    def set(self) -> None:
        self._event.set()

    async def wait(self) -> None:
        await self._event.wait()
        self._event.clear()


class _AsyncTask:
    def __init__(self, work: Work[None]) -> None:
        self._task = asyncio.ensure_future(work)

    def cancel(self, reason: str) -> None:
        # A task that is canceled before its first step would skip the finally clauses of its work.
        self._task.get_loop().call_soon(self._task.cancel, reason)

    async def join(self, timeout: float | None = None) -> None:
        if not self._task.done():
            await asyncio.wait([self._task], timeout=timeout)


class _AsyncConnection:
    """Waits for httpx in a separate task, which a cancel of the caller does not reach."""

    def __init__(self, options: dict[str, Any]) -> None:
        self._transport = httpx.AsyncHTTPTransport(**options)
        self._response: httpx.Response | None = None
        self._pending: asyncio.Future[Any] | None = None  # What a caller waits for, or was interrupted in.

    async def _shielded(self, begin: Callable[[], Work[T]]) -> T:
        pending = self._pending = self._pending or asyncio.ensure_future(begin())
        result: T = await asyncio.shield(pending)
        self._pending = None
        return result

    async def send(self, request: httpx.Request, hold: bool) -> httpx.Response:
        return await (self._shielded(lambda: self._send(request)) if hold else self._send(request))

    async def _send(self, request: httpx.Request) -> httpx.Response:
        self._response = await self._transport.handle_async_request(request)
        self._chunks = cast(httpx.AsyncByteStream, self._response.stream).__aiter__()
        return self._response

    async def interrupted(self) -> httpx.Response | None:
        if self._pending and not self._response:
            await asyncio.wait([self._pending], timeout=HEADERS_TIMEOUT)
        return self._response

    async def read(self, hold: bool) -> bytes:
        return await (self._shielded(self._read) if hold else self._read())

    async def _read(self) -> bytes:
        async for chunk in self._chunks:
            if chunk:
                return chunk
        return b""

    async def release(self) -> None:
        pending, self._pending = self._pending, None
        if pending:
            pending.cancel()
            await asyncio.gather(pending, return_exceptions=True)
        response, self._response = self._response, None
        if response:
            await cast(Any, self._chunks).aclose()
            await response.aclose()

    async def close(self) -> None:
        await self._transport.aclose()


class AsyncIO:
    connection: type[Connection] = _AsyncConnection
    event: Callable[[], Event] = _AsyncEvent

    def __init__(self) -> None:
        self._cleanups: set[asyncio.Future[None]] = set()

    def owner(self) -> object:
        return asyncio.get_running_loop()

    def spawn(self, work: Work[None]) -> Task:
        return _AsyncTask(work)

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
        if self._cleanups:
            await asyncio.wait(self._cleanups)

    def watch(self, on_cancel: OnCancel) -> Callable[[], object]:
        return _nothing  # asyncio interrupts the task itself.


def _nothing() -> None:
    pass


# Threads


def complete(work: Work[T]) -> T:
    """Runs a coroutine that waits only through BlockingIO."""
    try:
        work.send(None)
    except StopIteration as end:
        return cast(T, end.value)
    work.close()
    raise TypeError("Client cannot wait for asynchronous code; use AsyncClient")


class _ThreadEvent:
    def __init__(self) -> None:
        self._event = threading.Event()

    def set(self) -> None:
        self._event.set()

    async def wait(self) -> None:
        while not self._event.wait(1):  # On Windows, Ctrl-C does not interrupt a wait.
            pass
        self._event.clear()


class _Thread(threading.Thread):
    """A Task. Nothing can interrupt a thread, so cancel ends the jobs that it waits for, and it can begin no others."""

    def __init__(self, work: Work[None]) -> None:
        super().__init__(name="tandem", daemon=True)
        self._work, self._variables = work, contextvars.copy_context()
        self.reason = ""
        self.canceled = threading.Event()
        self.watchers: set[OnCancel] = set()

    def run(self) -> None:
        with contextlib.suppress(asyncio.CancelledError):
            self._variables.run(complete, self._work)

    def check(self) -> None:
        if self.canceled.is_set():
            raise asyncio.CancelledError(self.reason)


class _ThreadTask:
    def __init__(self, work: Work[None]) -> None:
        self._thread = _Thread(work)
        self._cancels: list[_ThreadTask] = []
        self._thread.start()

    def cancel(self, reason: str) -> None:
        self._thread.reason = reason
        self._thread.canceled.set()
        self._cancels += [_ThreadTask(on_cancel(reason)) for on_cancel in self._thread.watchers.copy()]

    async def join(self, timeout: float | None = None) -> None:
        self._thread.join(timeout)
        for cancel in self._cancels:
            await cancel.join(timeout)


class _BlockingConnection:
    """Keeps a second descriptor of the socket, so that the socket stays open if httpx closes the first."""

    def __init__(self, options: dict[str, Any]) -> None:
        self._transport = httpx.HTTPTransport(**options)
        self._response: httpx.Response | None = None
        self._descriptor: int | None = None

    async def send(self, request: httpx.Request, hold: bool) -> httpx.Response:
        response = self._response = self._transport.handle_request(request)
        self._chunks = iter(cast(httpx.SyncByteStream, response.stream))
        if hold:
            self._descriptor = socket.dup(response.extensions["network_stream"].get_extra_info("socket").fileno())
        return response

    async def interrupted(self) -> httpx.Response | None:
        return self._response

    async def read(self, hold: bool) -> bytes:
        return next(filter(None, self._chunks), b"")

    async def release(self) -> None:
        descriptor, self._descriptor = self._descriptor, None
        response, self._response = self._response, None
        if descriptor is not None:
            socket.close(descriptor)
        if response:
            response.close()

    async def close(self) -> None:
        self._transport.close()


class BlockingIO:
    connection: type[Connection] = _BlockingConnection
    event: Callable[[], Event] = _ThreadEvent

    def owner(self) -> object:
        return os.getpid()  # After a fork, two processes must not share a connection.

    def spawn(self, work: Work[None]) -> Task:
        return _ThreadTask(work)

    async def sleep(self, seconds: float) -> None:
        thread = threading.current_thread()
        if isinstance(thread, _Thread):
            thread.canceled.wait(seconds)
            thread.check()
        elif seconds:
            threading.Event().wait(seconds)

    async def blocking(self, function: Callable[..., T], *args: Any) -> T:
        return function(*args)

    async def resolve(self, value: Any) -> Any:
        if inspect.isawaitable(value):
            getattr(value, "close", _nothing)()  # Otherwise Python warns that it was never awaited.
            raise TypeError("Client cannot wait for asynchronous code; use AsyncClient")
        return value

    async def finish(self, cleanup: Work[None]) -> None:
        await cleanup

    async def close(self) -> None:
        pass

    def watch(self, on_cancel: OnCancel) -> Callable[[], object]:
        thread = threading.current_thread()
        if not isinstance(thread, _Thread):
            return _nothing
        thread.watchers.add(on_cancel)  # Before the check, so that no cancel falls in between.
        thread.check()
        return lambda: thread.watchers.discard(on_cancel)
