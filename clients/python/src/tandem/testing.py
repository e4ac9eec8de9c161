"""Unit tests without a cluster. A test calls a function with a job of its own, and sees what it would have queued.

    with tandem.testing.Job(attempt=2) as job:
        ingest(pages=2)
    assert [run.arguments for run in job.queued] == [{"page": 1}, {"page": 2}]

Recorder does the same for code that runs outside of jobs, such as a web view.
"""

from __future__ import annotations

import asyncio
import dataclasses
import inspect
import threading
import uuid
from collections.abc import Collection, Mapping
from datetime import datetime
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

from typing_extensions import Self

from . import _offline, _wire
from ._app import APPS
from ._background import id_of
from ._calls import _is_on_event_loop
from ._data import Progress, Run, Schedule, parse_run, parse_schedule
from ._definition import Definition
from ._errors import Canceled, ConnectionLost, Timeout
from ._handler import helper
from ._start import new_id

__all__ = ["Job", "Queued", "Recorder", "after"]

_worker = helper()
_STATES = {Canceled: "canceled", Timeout: "deadline", ConnectionLost: "lost", Exception: "error"}


@dataclasses.dataclass(frozen=True)
class Queued:
    """A run or a schedule that the tested code has asked for."""

    actor: str
    """The name of the app or pool."""
    function: str
    """The name of the function, or the path of a Django task."""
    arguments: Any
    """The given arguments by name, as a worker would read them. Unless the app is imported, it is the JSON value."""
    options: dict[str, Any]
    """The options that are set, by name. Runs in them are ids. lost_after and the times of a schedule are texts."""
    id: str = dataclasses.field(default="", compare=False)
    """The id of the run, or the name of the schedule."""


class Recorder:
    """In its `with` block, all apps and clients of the process record new runs and schedules, and send nothing.

    Arguments are checked as for a real run. The rules of servers do not apply, so a duplicate is recorded, too.
    Any other request, such as remote, result or cancel, raises RuntimeError.
    The block also covers async code and other threads.
    """

    queued: list[Queued]
    """The runs from queue, start and Django's enqueue, in order. None of them runs."""
    scheduled: list[Queued]
    """The schedules that were added, in order."""

    def __init__(self) -> None:
        self.queued, self.scheduled = [], []
        self._functions: dict[tuple[str, str], Definition] = {}  # Those that were used. Several apps may share a name.

    def __enter__(self) -> Self:
        if self in _offline.entered:
            raise RuntimeError("the block of this recorder is open already")
        self._outer = _offline.own.get()
        _offline.own.set(self)
        _offline.entered.append(self)
        return self

    def __exit__(self, *error: object) -> None:
        _offline.entered.remove(self)
        _offline.own.set(self._outer)

    def _add_run(self, request: _wire.Request, headers: Any, id: str, options: Mapping[str, Any]) -> Run:
        """Stands in for the gateway's answer to a start. headers are those of the client."""
        url = urlsplit(request.path)
        actor, endpoint, *_ = *map(unquote, url.path.split("/")[3:]), ""  # A program may have no endpoint.
        given = {**options, "lost_after": dict(parse_qsl(url.query)).get("lost_after")}
        given["on_behalf_of"] = dict(headers).get("X-Tandem-For")
        given["replace"] = given["replace"] or None  # Its default is False.
        given = {name: _plain(value) for name, value in given.items() if value is not None}
        function, arguments = self._read(actor, endpoint, _wire.from_json(bytes(request.body)))
        self.queued.append(run := Queued(actor, function, arguments, given, _run_id(id)))
        return parse_run({"id": run.id, "state": "queued", "actor": {"name": actor}, "endpoint": endpoint})

    def _add_schedule(self, name: str, body: bytes) -> Schedule:
        """Stands in for the gateway's answer to add_schedule."""
        options = _wire.from_json(body)
        schedule = parse_schedule({**options, "name": name})
        actor, endpoint = options.pop("actor"), options.pop("endpoint", "")
        function, arguments = self._read(actor, endpoint, options.pop("arg", None))
        self.scheduled.append(Queued(actor, function, arguments, options, name))
        return schedule

    def _read(self, actor: str, endpoint: str, message: Any) -> tuple[str, Any]:
        """Returns the function and the arguments that a worker would find. It raises what a worker would refuse."""
        imported = (app._endpoints.get(endpoint) for app in APPS if app.name == actor)
        found = self._functions.get((actor, endpoint)) or next(filter(None, imported), None)
        if not found:
            return endpoint, message
        args, kwargs, _ = found.signature.read_arguments(message)
        if found.named_by:
            return _read_task(**kwargs)
        return endpoint, dict(inspect.signature(found.function).bind(*args, **kwargs).arguments)


class Job(Recorder, _worker.Job):  # type: ignore[misc, name-defined]
    """A Recorder that is also the `current_job()` in its block. The arguments are attributes of tandem.worker.Job.

    function is a name, a function or a Django task. tick needs a time zone. after comes from the function `after`.
    id is that of the job and its run. Give two jobs the same one to test a retry.
    """

    reports: list[Progress]
    """All that the function has passed to progress."""
    sent: list[Any]
    """All that it has passed to send."""
    retired: str | None = None
    """The reason that it has passed to retire."""

    _is_cancel_due = False
    _input_ended = True

    def __init__(
        self,
        function: Any = "",
        *,
        attempt: int = 1,
        retries: int | None = None,
        tick: datetime | None = None,
        after: Any = None,
        id: str | None = None,
        caller: str = "test",
    ) -> None:
        retries = attempt - 1 if retries is None else retries
        if not 1 <= attempt <= retries + 1:
            raise ValueError(f"attempt counts from 1 to retries + 1, unlike {attempt}")
        if tick and tick.utcoffset() is None:
            raise ValueError(f"the tick {tick} has no time zone: give it a tzinfo")
        if after is not None and not isinstance(after, _worker.After):
            raise TypeError(f"after takes the result of tandem.testing.after, not {after!r:.80}")
        name = getattr(function, "module_path", None) or getattr(function, "__name__", function)
        call: dict[str, Any] = dict.fromkeys(("job_id", "caller_id"), str(id or new_id()))
        call.update(endpoint=name, node="test", caller=caller, attempt=attempt, retries=retries)
        _worker.Job.__init__(self, {**call, "tick_ms": round(tick.timestamp() * 1000) if tick else 0})
        Recorder.__init__(self)
        self.after = after
        self.reports, self.sent = [], []

    def __enter__(self) -> Self:
        super().__enter__()
        self._outer_job = _worker._current.get()
        _worker._current.set(self)
        _share_newest_job()
        return self

    def __exit__(self, *error: object) -> None:
        super().__exit__(*error)
        _worker._current.set(self._outer_job)
        _share_newest_job()

    def cancel(self, reason: str = "", *, by: str = "test") -> None:
        """Sets canceled. The next progress or send raises tandem.worker.Canceled, or CancelledError in async code."""
        self.canceled = f"canceled by {by}: {reason}"
        self._is_cancel_due = True

    def progress(self, done: int, total: int | None = None, text: str = "") -> None:
        """Adds to reports."""
        super().progress(done, total, text)  # Without a node, it only checks the counts.
        self._raise_cancel()
        self.reports.append(Progress(int(done), int(total or 0), str(text or "")))

    def send(self, value: Any) -> Any:
        """Adds to sent."""
        self._encode(value)  # It fails for a value that cannot be sent.
        self._raise_cancel()
        self.sent.append(value)
        return _worker._Sent(self) if _is_on_event_loop() else None

    def retire(self, reason: str) -> None:
        """Sets retired."""
        self.retired = reason

    def _raise_cancel(self) -> None:
        """Raises only once, so that the function can clean up."""
        if self._is_cancel_due:
            self._is_cancel_due = False
            raise (asyncio.CancelledError if _is_on_event_loop() else _worker.Canceled)(self.canceled)


def after(*results: Any, error: Exception | None = None) -> Any:
    """Returns a `job.after` for earlier work that has these results, or has ended with error.

    The state follows from the error: Canceled, Timeout and ConnectionLost give "canceled", "deadline" and "lost".
    In a cluster, an exception that the app does not declare arrives as a RemoteError.
    """
    if error is not None and (results or not isinstance(error, Exception)):
        raise TypeError("after takes either results, or an exception as error")

    def answer(part: str) -> list[dict[str, Any]]:
        if error is not None:
            return [{"error": error}]
        if part == "result" and len(results) != 1:
            raise ValueError(f"the test has given the job {len(results)} results: read them as job.after.results")
        return [{"result": result} for result in results]

    state = next((state for kind, state in _STATES.items() if isinstance(error, kind)), "ok")
    reason = str(getattr(error, "reason", "") or error or "")
    ended = _worker.After(new_id(), state, getattr(error, "canceller", ""), reason)
    ended._lines = answer  # In place of the node.
    return ended


def _share_newest_job() -> None:
    """Gives all threads a job. A worker sets this attribute on each thread that a job starts."""
    jobs = (each for each in reversed(_offline.entered) if isinstance(each, Job))
    threading.Thread._tandem_job = next(jobs, None)  # type: ignore[attr-defined]


def _read_task(task: str, args: Any = (), kwargs: Any = None, using: Any = None) -> tuple[str, dict[str, Any]]:
    """Returns the path of a Django task, and its arguments by name."""
    from ._django_worker import _check_task, _signature_of, _unbound, find_task  # Django is optional.

    _check_task(True, task, args, kwargs, using)
    found, context = find_task(task), object()
    args, kwargs = [context] * bool(found.takes_context) + [*args], kwargs or {}
    inner = inspect.unwrap(found.func)
    signature = _signature_of(found.func if _unbound(inner, args, kwargs) else inner)  # A decorator may add arguments.
    arguments = signature.bind(*args, **kwargs).arguments
    return task, {name: value for name, value in arguments.items() if value is not context}


def _run_id(chosen: str) -> str:
    """Returns the id of a new run, spelled as a cluster would answer."""
    try:
        return str(uuid.UUID(chosen or new_id()))
    except ValueError:
        raise ValueError(f"the id {chosen!r:.80} is no UUID: derive one with uuid.uuid5") from None


def _plain(option: Any) -> Any:
    """Returns option with ids in place of runs."""
    if isinstance(option, Collection) and not isinstance(option, str):
        return [_plain(each) for each in option]
    return id_of(option) if hasattr(option, "id") else option
