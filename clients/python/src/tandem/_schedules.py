"""The methods of a client for schedules."""

from __future__ import annotations

import math
import os
import time
from collections.abc import Collection, Mapping, Sequence
from typing import Any, cast

from . import _json, _offline, _parent, _repeats, _wire
from ._background import list_text, time_text
from ._data import Schedule, parse_schedule
from ._gateway import Gateway
from ._wire import LostAfter, Request, Seconds, Target

_PAGE = 1024  # How many schedules one request asks for, so that no proxy times out.


class _Schedules:
    _gateway: Gateway
    _queue_timeout: float

    def _patience(self) -> float:
        """Returns the limit of short requests. In a job, they outlast the restart of a server."""
        is_limited = self._queue_timeout < math.inf and not _parent._handler_job()
        return self._queue_timeout if is_limited and "TANDEM_JOB_ID" not in os.environ else math.inf

    def _impatient(self) -> Gateway:
        return self._gateway.for_caller().impatient(self._patience())

    async def add_schedule(
        self,
        name: str,
        target: Target,
        arg: Any = None,
        *,
        cron: str,
        timezone: str | None = None,
        overlap: str | None = None,
        args: Sequence[str] | None = None,
        env: Mapping[str, str] | None = None,
        at_most_once: bool | None = None,
        at_least_once: bool | None = None,
        retries: int | None = None,
        retry_on: str | Collection[str] | None = None,
        retry_delay: Seconds | None = None,
        requeue_on_drain: bool | None = None,
        deploy_wait: Seconds | None = None,
        timeout: Seconds | None = None,
        lost_after: LostAfter | None = None,
        priority: int | None = None,
        label: str | None = None,
        unique: str | None = None,
        expires: Seconds | None = None,
    ) -> Schedule:
        """Has the cluster queue a run of "ACTOR/ENDPOINT" at the times of cron. It replaces a schedule of that name.

        For the program of a pool, target is the pool, and args and env take the place of arg.
        Cron explains cron, timezone, overlap, unique and expires. The other options are those of start.
        """
        actor, endpoint = (target, None) if isinstance(target, str) and "/" not in target else _wire.split(target)
        body: dict[str, Any] = {"cron": cron, "timezone": timezone, "overlap": overlap}
        body.update(actor=actor, endpoint=endpoint, arg=arg, args=args, env=dict(env) if env else None)
        body.update(retries=retries, retry_on=list_text(retry_on), retry_delay=time_text(retry_delay))
        body.update(deploy_wait=time_text(deploy_wait), requeue_on_drain=requeue_on_drain)
        body.update(at_most_once=at_most_once, at_least_once=at_least_once)
        _repeats.check(body)
        body.update(timeout=time_text(timeout), lost_after=time_text(lost_after), priority=priority, label=label)
        body.update(unique=unique, expires=time_text(expires))
        data = _json.encode({key: value for key, value in body.items() if value is not None}, "")
        request = Request("PUT", _wire.path("schedules", name), {"Content-Type": _wire.json_type(arg)}, data)
        if recorder := _offline.recorder():
            return cast(Schedule, recorder._add_schedule(name, data))
        return await self._change_schedule(request)

    async def schedules(self, *, by: str | None = None, name: str | None = None) -> list[Schedule]:
        """Returns the schedules that you may see, or only those with that name.

        Here and in the next methods, by selects those of one owner.
        """

        async def get(**query: object) -> Any:
            return await self._impatient().ask_briefly(Request("GET", _wire.path("schedules", by=by, **query)))

        pages = [await get(name=name, limit=_PAGE)]
        while after := pages[-1].get("next"):
            pages.append(await get(name=name, limit=_PAGE, after=after))
        return [parse_schedule(each) for page in pages for each in page.get("schedules") or ()]

    async def pause_schedule(self, name: str, *, by: str | None = None) -> Schedule:
        """Keeps a schedule from queueing runs. Those that it has queued go on."""
        return await self._ask_schedule("POST", by, name, "pause")

    async def resume_schedule(self, name: str, *, by: str | None = None) -> Schedule:
        """Lets a paused schedule queue runs again."""
        return await self._ask_schedule("POST", by, name, "resume")

    async def run_schedule(self, name: str, *, by: str | None = None) -> Schedule:
        """Queues a run of a schedule now. Its id is last_run of the result."""
        return await self._ask_schedule("POST", by, name, "run")

    async def remove_schedule(self, name: str, *, by: str | None = None) -> None:
        """Removes a schedule. The runs that it has queued go on."""
        await self._ask_schedule("DELETE", by, name)

    async def _change_schedule(self, request: Request) -> Schedule:
        deadline = time.monotonic() + self._queue_timeout
        return parse_schedule(await self._gateway.for_caller().ask(request, deadline=deadline))

    async def _ask_schedule(self, method: str, by: str | None, *segments: str) -> Schedule:
        request = Request(method, _wire.path("schedules", *segments, by=by))
        return await self._change_schedule(request)
