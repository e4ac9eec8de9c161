"""Middleware for FastAPI, Starlette and other ASGI apps."""

from __future__ import annotations

import asyncio
import concurrent.futures
import functools
import json
import logging
import math
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any

from . import _scope
from ._errors import BadRequest, Canceled, ConnectionLost, Error, Timeout, Unavailable
from ._io_blocking import BlockingIO, complete
from ._job import AsyncJob
from ._reason import reason_of

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]

GONE = "the visitor has left"
# So many pieces of a body wait for a handler. Only after the last one can a server report a disconnect.
READ_AHEAD = 16

# Visitors get these texts. Those of the errors name nodes, users and files.
_ANSWERS: tuple[tuple[type[Error], int, str], ...] = (
    (Canceled, 409, "the work was canceled"),
    (Timeout, 504, "the work was not done in time"),
    (Unavailable, 503, "the work has not begun; try again in a moment"),
    (ConnectionLost, 502, "the connection to the work was lost; it may have been done"),
)

_log = logging.getLogger("tandem")
_threads = concurrent.futures.ThreadPoolExecutor(32, "tandem")  # Handlers may occupy all threads of the event loop.


class Middleware:
    """Cancels the calls and streams of a request when its visitor leaves, and turns their errors into statuses.

    Add it with `api.add_middleware(tandem.Middleware)`. It covers plain and async handlers, and WebSockets.
    It also cancels the work when a handler fails, or answers with a status of 400 or more. That includes the work of
    a Client. Runs go on, and so do waits for them, calls in executors, and background tasks after a complete answer.

    With cancel_waits_and_executors, a visitor who leaves also ends the request's waits for runs, its reading of runs,
    and its calls in a ThreadPoolExecutor, whose submit the middleware then wraps. To detach a function from the
    request, use `pool.submit(contextvars.Context().run, function)`.

    BadRequest becomes 422, or 413 for a value that is too large. Canceled becomes 409, ConnectionLost 502,
    Unavailable 503 with Retry-After, and Timeout 504. The framework handles other errors, also the declared ones.
    An error after the answer has begun ends the connection.

    The server reports no disconnect while a handler leaves a large body unread. A task belongs to the request that
    has started it, so start one that serves many requests in the app's lifespan.
    """

    def __init__(
        self, app: Callable[[Any, Receive, Send], Awaitable[None]], *, cancel_waits_and_executors: bool = False
    ) -> None:
        if not isinstance(cancel_waits_and_executors, bool):  # The text "false" from a variable would turn it on.
            raise TypeError(f"cancel_waits_and_executors must be True or False, not {cancel_waits_and_executors!r}")
        self._app, self._has_visits = app, cancel_waits_and_executors
        if cancel_waits_and_executors:
            _wrap_executors()

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        if scope["type"] not in ("http", "websocket"):
            return await self._app(scope, receive, send)
        request = _Request(receive, send, _scope.Visit() if self._has_visits else None)
        token = _scope.current.set(request.jobs)
        # Reading tells a client that has sent "Expect: 100-continue" to go on, which is the handler's decision.
        if not any(name == b"expect" for name, _ in scope.get("headers", ())):
            request.watch()
        try:
            await self._app(scope, request.receive, request.send)
        except BaseException as error:
            has_left = request.has_left or not request.is_connected
            request.cancel_jobs(GONE if has_left else reason_of(error))
            cause = _only_cause(error)
            if has_left and isinstance(cause, Canceled):
                if not request.has_begun and scope["type"] == "http":  # Servers log a handler that has not answered.
                    await request.answer(499, GONE, cause)
            elif request.has_begun or scope["type"] != "http" or not (answer := _answer_to(cause)):
                raise
            else:
                _log.log(logging.WARNING if answer[0] >= 500 else logging.INFO, "%s: %s", scope["path"], cause)
                await request.answer(*answer, cause)
        finally:
            _scope.current.reset(token)
            await request.close()


@functools.cache
def _wrap_executors() -> None:
    """Makes a function in a thread pool belong to the visit that submits it. Pools pass on no context variables."""
    submit: Callable[..., Any] = concurrent.futures.ThreadPoolExecutor.submit

    @functools.wraps(submit)
    def submit_in_scope(pool: Any, fn: Any, /, *args: Any, **kwargs: Any) -> Any:
        if not (visit := _scope.current_visit()):  # The process may also serve an app without the setting.
            return submit(pool, fn, *args, **kwargs)
        is_isolated = any(cls.__name__ == "InterpreterPoolExecutor" for cls in type(pool).__mro__)  # It pickles fn.
        if not is_isolated:
            fn = functools.partial(_run_in, visit, fn)  # It may be meant to outlast a failed request.
        return _run_in(None, submit, pool, fn, *args, **kwargs)  # A new thread must not inherit the request.

    concurrent.futures.ThreadPoolExecutor.submit = submit_in_scope  # type: ignore[method-assign]


def _run_in(scope: _scope.Scope[Any] | None, function: Any, /, *args: Any, **kwargs: Any) -> Any:
    token = _scope.current.set(scope)
    try:
        return function(*args, **kwargs)
    finally:
        _scope.current.reset(token)


def _only_cause(error: BaseException) -> BaseException:
    """Returns the exception that task groups have wrapped, if it is alone."""
    while len(inner := list(getattr(error, "exceptions", ()))) == 1:
        error = inner[0]
    return error


def _answer_to(error: BaseException) -> tuple[int, str] | None:
    """Returns the status and the text for an error. Any other is a fault of the app, which the framework reports."""
    if isinstance(error, BadRequest) and error.http_status == 413:
        return 413, "the request is too large"
    if isinstance(error, BadRequest) and error.code in ("bad-request", ""):  # The function has rejected its input.
        return 422, str(error.args[0])
    return next(((status, text) for kind, status, text in _ANSWERS if isinstance(error, kind)), None)


class _Request:
    """Reads from the server all the time, because only so does it learn of a disconnect."""

    has_begun = has_left = False  # Whether the answer has begun, and whether the visitor has left before its end.
    is_connected = True
    _is_answered = False
    _watcher: asyncio.Task[None] | None = None

    def __init__(self, receive: Receive, send: Send, visit: _scope.Visit[AsyncJob[Any]] | None) -> None:
        self._receive, self._send = receive, send
        self.jobs = _scope.Scope(visit)
        self._messages: asyncio.Queue[Message | Exception] = asyncio.Queue(READ_AHEAD)
        self._cancels: list[asyncio.Future[None]] = []

    def watch(self) -> None:
        self._watcher = self._watcher or asyncio.create_task(self._read())

    async def _read(self) -> None:
        try:
            while not (message := await self._receive())["type"].endswith(".disconnect"):
                await self._messages.put(message)
        except Exception as error:
            return await self._messages.put(error)
        if not self._is_answered:  # Background tasks go on after the answer.
            self.has_left = True
            self.cancel_jobs(GONE)
        return await self._messages.put(message)

    async def receive(self) -> Message:
        self.watch()
        message = await self._messages.get()
        if isinstance(message, Exception) or message["type"].endswith(".disconnect"):
            self._messages.put_nowait(message)  # Every later reader gets it, too.
        if isinstance(message, Exception):
            raise message
        return message

    async def send(self, message: Message) -> None:
        self.has_begun, kind = True, message["type"]
        is_last_body = kind == "http.response.body" and not message.get("more_body")
        if message.get("status", 0) >= 400:  # The framework has handled the exception of a handler.
            self.cancel_jobs(f"the request has failed with status {message['status']}", closes=False)
        self._is_answered = self._is_answered or is_last_body or kind in ("http.response.pathsend", "websocket.close")
        try:
            await self._send(message)
        except OSError:
            self.is_connected = False
            raise

    async def answer(self, status: int, text: str, error: BaseException) -> None:
        body = json.dumps({"detail": text}).encode()
        headers = [(b"content-type", b"application/json"), (b"content-length", b"%d" % len(body))]
        if isinstance(error, Unavailable):
            headers.append((b"retry-after", b"%d" % max(1, math.ceil(error.retry_after))))
        try:
            await self.send({"type": "http.response.start", "status": status, "headers": headers})
            await self.send({"type": "http.response.body", "body": body})
        except OSError:
            pass  # The visitor has left.

    def cancel_jobs(self, reason: str, closes: bool = True) -> None:
        """Unless closes, further jobs may begin, such as those of a background task."""
        jobs = self.jobs.take(reason, closes)
        if self.jobs.visit and reason == GONE:
            jobs += self.jobs.visit.take(reason, closes)
        self._cancels += [asyncio.ensure_future(_cancel(job, reason)) for job in jobs if not job._has_ended]

    async def close(self) -> None:
        if self._watcher:
            self._watcher.cancel()
        if self._cancels:
            await asyncio.wait(self._cancels)


async def _cancel(job: AsyncJob[Any], reason: str) -> None:
    try:
        if isinstance(job._io, BlockingIO):
            job._withdraw(reason, kill=False)
            await asyncio.get_running_loop().run_in_executor(_threads, lambda: complete(job.cancel(reason)))
        else:
            await job.cancel(reason)
    except Error as error:
        _log.warning("job %s may still run, because its cancel has failed: %s", job.id, error)
