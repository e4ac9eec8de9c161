"""Sends the calls of an app's functions. They wait for room, where the client would give up."""

from __future__ import annotations

import contextvars
import copy
import math
import os
import random
import sys
import time
import types
from collections.abc import Awaitable, Callable, Generator
from typing import TYPE_CHECKING, Any, cast

from . import _offline, _raised, _repeats, _scope, _wire
from ._background import prove_awaited
from ._connection import Connection, Room
from ._data import Run
from ._definition import Definition
from ._errors import BadRequest, Error, RemoteError, Timeout, Unavailable
from ._gateway import Gateway
from ._handler import current_job
from ._io import T, Work
from ._job import AsyncJob
from ._map import AsyncResults
from ._options import Options
from ._queued import QueuedCall
from ._tagged import receive

if TYPE_CHECKING:
    from ._client import AsyncClient

# Limit (python): Wait of an app's call for a pool that is full or starting: {seconds}. The call raises `Timeout`.
# Setting: `timeout`.
LONGEST_WAIT = 3600.0  # For how many seconds a call without a timeout waits for room.
PAUSE = 0.1  # Seconds between two attempts, on average.
# Limit (python): Wait of a function for its own busy app, in a pool without `calls`: {seconds}. The call is
# refused with the code `cycle`. Setting: `timeout`.
CYCLE_WAIT = 30.0
_NO_OPTIONS = Options()
_NO_ROOM = ("busy", "starting")


class Caller:
    """Calls one function, from blocking code or from asyncio. Its coroutines wait only through the client's IO."""

    def __init__(self, endpoint: Definition, options: Options, is_blocking: bool) -> None:
        app = endpoint.app
        has_order = options != _NO_OPTIONS and options.order.is_given
        self._is_queued = has_order or _repeats.asks_for_retries(endpoint.defaults)
        self.endpoint, self._is_blocking = endpoint, is_blocking
        self.given = options  # Without what the function declares.
        self.options = _with_declared(options, endpoint) if self._is_queued else options
        self._loop = None if is_blocking else app._connection.on_loop()
        self.client = self._loop.client if self._loop else app._connection.blocking()
        if options.on_behalf_of is not None:
            self.client = self.client.with_options(on_behalf_of=options.on_behalf_of)
        if app._queue_timeout < self.client._queue_timeout and not Connection.is_worker:
            self.client = copy.copy(self.client)
            self.client._queue_timeout = app._queue_timeout
        self._is_nested = app._is_served and current_job() is not None
        if recorder := _offline.recorder():
            recorder._functions[endpoint.target] = endpoint
        self._last_answer = 0.0  # When a call of this caller last got a worker or a result, by time.monotonic.
        if app._is_loaded and is_blocking and _is_on_event_loop() and current_job():
            raise RuntimeError(f"a blocking call of {endpoint.name} would stop the worker's event loop: await its .aio")

    def for_arguments(self, args: Any, kwargs: Any) -> Caller:
        """Prepares for a single call or start with these arguments, and returns self."""
        may_repeat = self.options.key is not None or self.options.background.get("id") is not None
        if may_repeat and (headers := self.endpoint.signature.headers_for_repeats(args, kwargs)):
            self.client = self.client.with_options(headers=headers)
        return self

    async def call(self, message: Any) -> Any:
        deadline = self._deadline()
        sending = self._in_room(deadline, self._send, _result, message, deadline)
        return await self.finish(await self.restoring(sending))

    async def open(self, message: Any) -> AsyncJob[Any]:
        """Returns a stream whose block is entered."""
        deadline = self._deadline()
        return await self.restoring(self._in_room(deadline, self._send, AsyncJob.__aenter__, message, deadline))

    def map(
        self, inputs: Any, write: Callable[[Any], Any], concurrency: int, ordered: bool, return_exceptions: bool
    ) -> AsyncResults:
        """write returns the message for an input."""
        io = self.client._gateway.io

        def call(item: Any) -> Work[Any]:
            return self.as_task(write(item))

        return AsyncResults(io, io.light_tasks, call, inputs, concurrency, ordered, return_exceptions, self.finish)

    def as_task(self, message: Any) -> Work[Any]:
        """Is like call without finish, for one of IO.light_tasks."""
        call = self.restoring(self._send(_result_as_task, message, self._deadline()))
        # Another thread may repeat the request, for the same job and span.
        return _within(contextvars.copy_context(), call) if self._is_blocking else call

    async def start(self, message: Any, queue: bool) -> str:
        """Starts a run, and returns its id."""
        # The run of a nested start gets the seat of its caller only while that waits.
        if queue or self._is_nested or self._is_queued:
            self.options = _with_declared(self.given, self.endpoint)
            return await self._queue(message, waits=not queue)
        deadline = time.monotonic() + LONGEST_WAIT

        async def start() -> str:
            while True:
                try:
                    return (await self._start_run(self.client, message, False)).id
                except Unavailable as error:
                    await self._pause(error, deadline)

        return await self._in_room(math.inf, start)

    async def _queue(self, message: Any, waits: bool) -> str:
        """Queues a run within queue_timeout. Jobs and batches always wait for room: they may have too many runs."""
        client, began = self.client, time.monotonic()
        waits = waits or Connection.is_worker or self.options.batch is not None
        if (deadline := began + client._queue_timeout) < math.inf:
            client = copy.copy(client)

        async def queue() -> str:
            while True:
                client._queue_timeout = deadline - time.monotonic()
                try:
                    return (await self._start_run(client, message, True)).id
                except Unavailable as error:
                    if not waits or deadline < time.monotonic() + 2 * error.retry_after:
                        raise
                    await self._pause(error, min(deadline, began + LONGEST_WAIT))

        return await self._in_room(deadline, queue, to_queue=True)

    async def _start_run(self, client: AsyncClient, message: Any, queue: bool) -> Run:
        arguments = self.options._replace(on_behalf_of=None, replace=bool(self.options.replace))._asdict()
        arguments.update(arguments.pop("background"))
        del arguments["logs"]  # A run keeps them.
        return await client.start(self.endpoint.target, _wire.as_argument(message), queue=queue, **arguments)

    async def _in_room(
        self, deadline: float, work: Callable[..., Awaitable[T]], *args: Any, to_queue: bool = False
    ) -> T:
        """Awaits work(*args) when fewer than max_calls calls of this event loop, or of this job, are in the cluster."""
        if not self._loop:  # Threads are few.
            return await work(*args)
        room = self._loop.room_to_queue if to_queue else self._loop.room
        if Connection.is_worker and current_job():  # The calls that other functions have made may wait for this one.
            room = vars(current_job()).setdefault("_rooms", {}).setdefault(room, Room(room.size))
        scope = _scope.current.get()
        was_canceled = scope and scope.reason
        await room.take(deadline)
        try:
            if scope and scope.reason and not was_canceled:  # Its request has ended meanwhile.
                raise scope.canceled()
            return await work(*args)
        finally:
            room.leave()

    async def finish(self, answer: Any) -> Any:
        """Returns the result for what _send has returned."""
        return self.endpoint.signature.read_result(answer)

    async def restoring(self, work: Awaitable[T]) -> T:
        """Awaits work, and raises an exception of the function as its own class, if the app declares that."""
        try:
            return await work
        except RemoteError as remote:
            error = _raised.restore(remote, self.endpoint.app._errors)
            if error is remote:
                raise
        raise error

    def _deadline(self) -> float:
        """Returns when a call times out, by time.monotonic. It raises TypeError for an option that only runs take."""
        options = self.options
        if (options.label, options.batch, options.unattended, options.at_once) != (None, None, None, None):
            raise TypeError("label, batch, unattended and at_once are options of runs: use start or queue")
        if "unique" in options.background or "id" in options.background:  # A call must not end another's run.
            raise TypeError("unique and id are options of runs: use start or queue")
        if options.lost_after is not None and not self._is_queued:
            raise TypeError("lost_after is an option of runs: use start or queue, or give a priority or a group")
        return math.inf if self._is_queued else time.monotonic() + _wire.seconds(options.timeout)

    def _job(self, gateway: Gateway, message: Any, timeout: float | None) -> AsyncJob[Any]:
        target, program_job = self.endpoint.target, self.client._program_job
        return AsyncJob(gateway, target, message, timeout=timeout, key=self.options.key, program_job=program_job)

    async def _send(self, use: Callable[[AsyncJob[Any]], Awaitable[T]], message: Any, deadline: float) -> T:
        """Returns what use does for the first job that is not refused."""
        message = _wire.as_argument(message)
        if self._is_queued and not _offline.recorder():
            await prove_awaited(self.client, self.options.background)
        gateway, began = self.client._gateway.for_caller(), time.monotonic()
        if may_hang := self._may_hang(deadline):
            gateway = gateway.with_headers({"X-Tandem-Wait": "false"})
            gateway.retry = 0
        patience = min(deadline, began + LONGEST_WAIT)
        while True:
            timeout = None if deadline == math.inf else max(deadline - time.monotonic(), 0)
            job: AsyncJob[Any]
            if self._is_queued:
                job = QueuedCall(gateway, self.endpoint.target, message, self.options, self.client._program_job)
            else:
                job = self._job(gateway, message, timeout)
                job._receive = receive
            try:
                answer = await use(job._showing(self.options.logs or False))
                self._last_answer = time.monotonic()
                return answer
            except Unavailable as error:
                if may_hang and time.monotonic() > max(began, self._last_answer) + CYCLE_WAIT:
                    raise self._cycle() from None
                await self._pause(error, patience)

    def _may_hang(self, deadline: float) -> bool:
        """Reports whether a plain call could wait forever for its caller's worker, because the node lends no seats."""
        is_plain = deadline == math.inf and self.options.key is None and not self._is_queued
        return self._is_nested and is_plain and "TANDEM_JOB_LENDS" not in os.environ

    def _cycle(self) -> Error:
        app = self.endpoint.app.name
        message = f"{app} -> {app}/{self.endpoint.name}: no worker has become free, so all may wait for each other"
        hint = "only a pool with the setting calls starts further workers; add that, or give the call a timeout"
        return BadRequest(message, code="cycle", begun=False, hint=hint)

    async def _pause(self, error: Error, deadline: float) -> None:
        """Waits before the next attempt, or raises error if there must be none."""
        left = deadline - time.monotonic()
        if error.code not in _NO_ROOM:
            raise error
        if left <= 0:
            raise Timeout(f"not begun in time: {error.args[0]}", code="deadline", begun=False) from None
        await self.client._gateway.io.sleep(min(left, max(error.retry_after, PAUSE) * random.uniform(0.5, 1.5)))


def _with_declared(options: Options, endpoint: Definition) -> Options:
    """Returns the options of a queued run with what its function declares about repeats.

    The workers may still have older code, and at_least_once of a run would override the function's single options.
    """
    given, declared = options.background, endpoint.defaults
    if _repeats.asks_for_retries(declared):
        names = declared.keys() - {"timeout", "prefetch"}
    elif _repeats.forbids(declared) or given.get("at_least_once"):
        names = declared.keys() - {"timeout", "prefetch", "retry_delay"}
    else:
        return options
    background = _repeats.override({name: declared[name] for name in names}, given)
    lease = options.lost_after
    if background.get("at_least_once") and lease is None and endpoint.lease:  # The word has a lease of its own.
        if declared.get("at_least_once"):
            del background["at_least_once"]  # The workers declare both. A run's lease would be refused on macOS.
        else:
            lease = endpoint.lease
    return options._replace(lost_after=lease, background=background)


def _is_on_event_loop() -> bool:
    asyncio = sys.modules.get("asyncio")
    return bool(asyncio and asyncio._get_running_loop())


async def _result(job: AsyncJob[Any]) -> Any:
    async with job:
        return await job._outcome()


async def _result_as_task(job: AsyncJob[Any]) -> Any:
    request, _ = await job._begin()
    return await job._run_as_task(request)


async def _within(context: contextvars.Context, work: Work[T]) -> T:
    return await cast("Awaitable[T]", _steps(context, work))


@types.coroutine
def _steps(context: contextvars.Context, work: Work[Any]) -> Generator[Any, Any, Any]:
    """Runs each step of work in context, as asyncio does for a task."""
    step: Callable[[Any], Any] = work.send
    value: Any = None
    while True:
        try:
            wait = context.run(step, value)
        except StopIteration as end:
            return end.value
        try:
            step, value = work.send, (yield wait)
        except BaseException as error:
            step, value = work.throw, error
