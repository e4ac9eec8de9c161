"""Calls that go on while their caller does something else."""

from __future__ import annotations

import copy
import math
import threading
import weakref
from collections.abc import Iterable
from typing import Any, Generic, TypeVar

from . import _fork, _wire
from ._errors import Canceled, Timeout
from ._io import IO, Task
from ._job import AsyncJob
from ._reason import reason_of
from ._wire import Request

R = TypeVar("R")

FEW_CALLS = 8  # Up to so many calls ask for their ids early. With more, short calls would often need two writes.


class AsyncCall(Generic[R]):
    """Work that `submit` or `submit_exec` has started. Closing its client cancels it."""

    _task: Task
    _result: R
    _error: BaseException | None = None
    _is_done = False

    def __init__(self, job: AsyncJob[Any], group: _Group, scopes: tuple[_Scope, ...]) -> None:
        self._job, self._group, self._scopes = job, group, scopes

    def __repr__(self) -> str:
        return f"<tandem call {self.id or 'without an id yet'}>"

    @property
    def id(self) -> str:
        """The id that `tandem cancel` and `tandem explain` take. It is empty until the gateway has answered."""
        return self._job.id

    async def _run(self, request: Request) -> None:
        job = self._job
        try:
            self._result = await job._run_as_task(request)
        except Exception as error:
            self._error = error
        except BaseException as error:
            self._error = job._canceled(error)
            if not isinstance(error, job._io.canceled):
                raise
        finally:
            self._is_done = True
            self._group.remove(self)

    async def done(self) -> bool:
        """Reports whether the work has ended, in whatever way. It does not wait."""
        await self._task.join(0)
        return self._is_done

    async def result(self, timeout: _wire.Seconds | None = None) -> R:
        """Waits for the end of the work, and returns its result or raises its error.

        After timeout seconds it raises Timeout, and the work goes on. Any other interruption cancels the work.
        """
        seconds = _wire.seconds(timeout)
        if not self._is_done:
            io, unwatch = self._job._io, None
            try:
                unwatch = io.watch(self._end)
                await self._task.join(seconds if seconds < math.inf else None)
            except BaseException as error:
                if self._group.owner == io.owner():
                    await io.finish(self._end(reason_of(error)))
                raise
            finally:
                if unwatch:
                    unwatch()
            if not self._is_done:
                raise Timeout(f"the work has not ended within {seconds:g} s, and goes on", code="wait", id=self.id)
        if self._error:
            raise self._error
        return self._result

    async def cancel(self, reason: str = "", *, kill: bool = False) -> None:
        """Cancels the work, and waits for its end. kill leaves it no time to clean up."""
        if self._is_done:
            return
        job = self._job
        job._withdraw(reason, kill)
        if id := job.id:
            await job._cancel_by_id(id, reason, kill)
        else:  # The task waits for the id, unless the request is not on its way.
            self._task.cancel(reason)
        await self._task.join()

    async def _end(self, reason: str) -> None:
        await _end_all([self], reason)


async def _end_all(calls: Iterable[AsyncCall[Any]], reason: str) -> None:
    tasks = [call._task for call in calls if hasattr(call, "_task")]
    for task in tasks:
        task.cancel(reason)
    for task in tasks:
        await task.join()


class _Group:
    """The calls of one thread that have not ended."""

    def __init__(self, io: IO) -> None:
        self.owner, self.tasks = io.owner(), io.light_tasks()
        self.calls: dict[AsyncCall[Any], None] = {}
        self.shrunk = self.tasks.event()

    def remove(self, call: AsyncCall[Any]) -> None:
        self.calls.pop(call, None)
        self.shrunk.set()


class _Scope:
    """A client, or a view of one. It can be used again after close."""

    closings = 0  # Of a client: how often it and its views were closed.
    closed_at = 0  # That number after the latest close of this scope.
    reason = ""


class Submitter:
    """Starts the calls of a client, and ends those that are left."""

    def __init__(self, io: IO, limit: int) -> None:
        if limit < 1:
            raise ValueError(f"max_submitted must be at least 1, not {limit}")
        self._io, self._limit = io, limit
        self._local, self._lock = threading.local(), _fork.lock
        self._groups: weakref.WeakSet[_Group] = weakref.WeakSet()
        self._scopes: tuple[_Scope, ...] = (_Scope(),)  # Closing any of them ends the calls. The last is its own.

    def view(self) -> Submitter:
        """Returns a submitter with the same limit, whose close ends only its own calls."""
        view = copy.copy(self)
        view._scopes = (*self._scopes, _Scope())
        return view

    async def submit(self, job: AsyncJob[Any]) -> AsyncCall[Any]:
        closings = self._scopes[0].closings
        group: _Group | None = getattr(self._local, "group", None)
        if not group or group.owner != self._io.owner():
            group = self._local.group = _Group(self._io)
            with self._lock:
                self._groups.add(group)
        call: AsyncCall[Any] = AsyncCall(job, group, self._scopes)
        while len(group.calls) >= self._limit:
            await group.shrunk.wait()
            if len(group.calls) < self._limit - 1:  # Several calls have ended, but only one waiter was woken.
                group.shrunk.set()
        group.calls[call] = None  # Other tasks may submit while the argument is read.
        try:
            request, _ = await job._begin()
            if reason := self._closed_since(closings):
                raise Canceled(f"canceled: {reason}", code="canceled", reason=reason, begun=False)
            if len(group.calls) <= FEW_CALLS:
                request.headers["X-Tandem-Early-Id"] = "true"
            call._task = group.tasks.spawn(call._run(request))
            if reason := self._closed_since(closings):  # By another thread, or by a signal's handler.
                call._task.cancel(reason)
        except BaseException:
            group.remove(call)
            raise
        return call

    def _closed_since(self, closings: int) -> str:
        """Returns the reason if a scope has been closed since the client had so many closings, or else ""."""
        for scope in self._scopes:
            if scope.closed_at > closings:
                return scope.reason
        return ""

    async def close(self, reason: str) -> None:
        client, scope = self._scopes[0], self._scopes[-1]
        with self._lock:
            client.closings += 1
            scope.reason, scope.closed_at = reason, client.closings
            groups = [group for group in self._groups if group.owner == self._io.owner()]
        if calls := [call for group in groups for call in list(group.calls) if scope in call._scopes]:
            await self._io.finish(_end_all(calls, reason))
