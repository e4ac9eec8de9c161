"""The options for retries, for later and unique runs, and for runs that wait for others. The cluster checks them."""

from __future__ import annotations

import operator
import uuid
from collections.abc import Callable, Collection, Mapping
from datetime import datetime
from typing import Any, Literal, Protocol, TypedDict
from urllib.parse import quote

from . import _wire
from ._wire import Seconds


class HasId(Protocol):
    @property
    def id(self) -> str: ...


class ClaimedId(str):
    """The whole id in a run from a function's attach, before the cluster has shown that it is a run of that function.

    A client has the claim proved before it uses the id.
    """

    claim: Any  # See _claim.

    def __reduce__(self) -> tuple[Any, ...]:
        return str, (str(self),)


class RunOptions(TypedDict, total=False):
    """Further arguments of `options`, `start` and `start_exec`. Each implies the queue."""

    at_most_once: bool | None
    """A queued run starts again if a drain or a crash interrupts it. True forbids that, and False is like None.
    A call is repeated only with retries or at_least_once."""
    at_least_once: bool | None
    """With True, the run is also retried after an error, and starts again about a minute after a crash. That stands for
    retries=25 and lost_after="45s", each of which you can also give yourself. False means at_most_once."""
    retries: int | None
    """How often the run is tried again after an error or a crash. 0 means at_most_once. The default is none after an
    error, and 3 after crashes. The run keeps its id. A stream then begins again with its first value."""
    retry_on: str | Collection[str] | None
    """Which ends are tried again: "error", "timeout", "drained" or "lost". The default is "error,drained,lost"."""
    retry_delay: Seconds | None
    """The pause before the first retry; by default a second. It doubles with each retry."""
    requeue_on_drain: bool | None
    """Whether the run waits again if the stop of its machine cancels it. That neither needs nor uses up a retry.
    By default it does, unless it is a call, or retry_on lacks "drained"."""
    deploy_wait: Seconds | None
    """How long the run waits for a deploy, if no machine has its function or takes its arguments. The default is
    an hour, except for a call."""
    delay: Seconds | None
    """How long the run waits before it may begin."""
    at: datetime | str | None
    """When it may begin. The time needs a zone."""
    expires: Seconds | datetime | None
    """When it ends in the state deadline, unless it has begun."""
    unique: str | None
    """While a run of yours with this text is open, a start returns that run, unless it is canceled.
    If that run is of another function or key, the start raises BadRequest with the code "unique-held"."""
    unique_while: Literal["open", "waiting"] | None
    """With "waiting", a start does not return a unique run that works. It queues one more, which follows that run."""
    id: str | uuid.UUID | None
    """The id of the run: any UUID. The same start returns that run while the history has it."""
    after: HasId | str | uuid.UUID | Collection[HasId | str | uuid.UUID] | None
    """A run, a list of runs or a batch that must succeed first. `current_job().after` then has the results."""
    after_tree: HasId | str | uuid.UUID | None
    """Is like after for one run, but also waits for all of its descendants."""
    after_any: bool | None
    """Whether the run begins after any end. Its job learns which from `current_job().after`."""


def time_text(time: Seconds | None) -> str | None:
    """Returns a span of time as the cluster takes it."""
    return time if time is None or isinstance(time, str) else _wire.duration(_wire.seconds(time))


def queue_seconds(timeout: Seconds | None) -> float:
    """Returns the option queue_timeout in seconds."""
    if not (limit := _wire.seconds(timeout)):
        raise ValueError("with a queue_timeout of 0, nothing could be queued; pass a few seconds, or None")
    return limit


def list_text(words: str | Collection[str] | None) -> str | None:
    return words if words is None or isinstance(words, str) else ",".join(words)


def id_of(work: HasId | str | uuid.UUID) -> str:
    return str(getattr(work, "id", work))


def claim_of(work: object) -> Any:
    """Returns the claim that must be proved before the id of work is used, or None."""
    id = getattr(work, "id", work)
    return id.claim if isinstance(id, ClaimedId) and not id.claim.is_proved else None


async def prove(client: object, *works: object) -> None:
    """Raises NotFound if one of works is from the attach of a function, and is no run of that."""
    for claim in filter(None, map(claim_of, works)):
        await claim.prove(client, lambda _, claim=claim: claim.glance(client))


async def prove_awaited(client: object, options: Mapping[str, Any]) -> None:
    """Is like prove for the runs in RunOptions."""
    after: Any = options.get("after")
    is_list = isinstance(after, Collection) and not isinstance(after, str)
    await prove(client, *(after if is_list else [after]), options.get("after_tree"))


def _at(time: datetime | str) -> str | None:
    if isinstance(time, str):
        return time
    if not isinstance(time, datetime):
        raise TypeError(f"want a datetime, not {time!r}")
    if time.utcoffset() is None:
        raise ValueError(f"{time} has no time zone: give it a tzinfo, or call astimezone() if it is local time")
    return _wire.moment(time)


def _id(work: Any) -> str:
    if not isinstance(getattr(work, "id", work), (str, uuid.UUID)):
        raise TypeError(f"want one run or id, not {work!r:.80}")
    return id_of(work)


def _ids(work: Any) -> str:
    """Returns the ids of a list with commas between them, or that of one run or batch."""
    if isinstance(work, (str, uuid.UUID)) or hasattr(work, "id"):
        return _id(work)
    if not isinstance(work, Collection):  # Options are read more than once, which would exhaust a generator.
        raise TypeError(f"want a run, an id or a list of them, not {work!r:.80}")
    ids = [_with_dashes(_id(run)) for run in work]
    return ",".join(sorted(ids) if isinstance(work, (set, frozenset)) else ids) or NO_RUNS  # Any process may repeat it.


def _with_dashes(id: str) -> str:
    """Returns the usual form of id, because the lines of a list in the body have a fixed length."""
    try:
        return str(uuid.UUID(id))
    except ValueError:
        raise ValueError(f"want the whole id of a run, not {id!r:.80}") from None


def _unique(text: str) -> str:
    if not isinstance(text, str):
        raise TypeError(f"want a text, not {text!r:.80}")
    return quote(text, safe="")


def _flag(is_set: bool) -> str:
    if not isinstance(is_set, bool):
        raise TypeError(f"want True or False, not {is_set!r:.80}")
    return "true" if is_set else "false"


ID_HEADER = "X-Tandem-Run"
NO_RUNS = ","  # An empty list for after.

_HEADERS: dict[str, tuple[str, Callable[[Any], object]]] = {
    "at_most_once": ("X-Tandem-At-Most-Once", lambda is_set: None if is_set is False else _flag(is_set)),
    "at_least_once": ("X-Tandem-At-Least-Once", _flag),
    "retries": ("X-Tandem-Retries", operator.index),
    "retry_on": ("X-Tandem-Retry-On", list_text),
    "retry_delay": ("X-Tandem-Retry-Delay", time_text),
    "requeue_on_drain": ("X-Tandem-Requeue-On-Drain", _flag),
    "deploy_wait": ("X-Tandem-Deploy-Wait", time_text),
    "delay": ("X-Tandem-Delay", time_text),
    "at": ("X-Tandem-At", _at),
    "expires": ("X-Tandem-Expires", lambda time: _at(time) if isinstance(time, datetime) else time_text(time)),
    "unique": ("X-Tandem-Unique", _unique),
    "unique_while": ("X-Tandem-Unique-While", _unique),
    "id": (ID_HEADER, _id),
    "after": ("X-Tandem-After", _ids),
    "after_tree": ("X-Tandem-After-Tree", _id),
    "after_any": ("X-Tandem-After-Any", lambda is_set: "true" if is_set else None),
}


def headers_of(options: Mapping[str, Any]) -> dict[str, str]:
    """Returns the headers for RunOptions. It raises TypeError or ValueError for one that cannot be sent."""
    headers = {}
    for name, value in options.items():
        if name not in _HEADERS:
            raise TypeError(f"unexpected keyword argument {name!r}")
        header, write = _HEADERS[name]
        try:
            text = None if value is None else write(value)
        except TypeError as error:
            raise TypeError(f"{name}: {error}") from None
        except ValueError as error:
            raise ValueError(f"{name}: {error}") from None
        if text == "":
            raise ValueError(f"{name} is empty; pass None for a run without it")
        if text is not None:
            headers[header] = str(text)
    return headers
