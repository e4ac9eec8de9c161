"""The values that the client returns, and the names of entities."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any, Literal, NamedTuple, TypeVar
from urllib.parse import quote

T = TypeVar("T")

_ZEROS = {"str": "", "int": 0, "bool": False}  # By annotation. A gateway leaves out members with these values.
_empty: dict[type, dict[str, object]] = {}  # The fields of each dataclass, with those values.


def entity(kind: str, key: str | bytes) -> str:
    """Returns the name under which the one actor of that kind and key is called. The first call starts the actor."""
    return f"entity:{quote(kind, safe='')}:{quote(key, safe='')}"


class Output(NamedTuple):
    """A piece of what a program or a function has printed. It may begin or end anywhere in a line."""

    stream: Literal["stdout", "stderr"]
    data: bytes


@dataclass(frozen=True)
class Completed:
    """How a program has ended."""

    status: int
    """As in shells: the exit status, or 128 plus the number of the signal."""
    signal: str = ""
    """The name of the signal that has ended it, if one has."""
    stdout: bytes = b""
    """What `exec` has captured. It is empty if the output went elsewhere."""
    stderr: bytes = b""
    files: list[Path] = field(default_factory=list)
    """The local paths of the files that were fetched, with those that the job has left as they were sent."""
    leftovers: int = 0
    """How many processes were killed because they went on after the program."""


@dataclass(frozen=True)
class RunError:
    """Why a run has failed."""

    type: str
    """The type of the error in the language of the worker, such as KeyError. It may be empty."""
    message: str
    source: str
    """The actor in which it arose, as name@node."""
    stack: str
    """The traceback. A very long one lacks its middle."""


@dataclass(frozen=True)
class Attempt:
    """An earlier attempt of a run. Its state is "ok" if its job has snoozed."""

    number: int
    node: str
    begun: datetime | None
    ended: datetime | None
    state: str
    reason: str
    status: int | None
    """The exit status of a program."""
    drained: bool


class Progress(NamedTuple):
    """The latest report of a job."""

    done: int
    total: int
    """It is 0 if the job has given none."""
    text: str


@dataclass(frozen=True)
class Wait:
    """Why a queued run has not begun."""

    cause: str
    """busy, no_pool, group, paused, limit, delay, after or hold."""
    text: str
    """The cause, for people."""
    pool: str = ""
    """The pool that is busy or missing, or whose machines are at their limit."""
    run: str = ""
    """The id of the run that must end first."""
    batch: str = ""
    """The id of the batch that is paused, is at its limit, or must end first."""
    until: datetime | None = None
    """When the delay ends."""


class Tree(NamedTuple):
    """Counts a run and its descendants."""

    open: int
    failed: int
    """It is above 0 if any has ended in another state than ok."""
    is_over: bool


class Stopped(NamedTuple):
    """What a cancel has done about the descendants of its work."""

    descendants: int
    """With tree or chain: how many it has canceled."""
    go_on: int
    """Without tree: how many are still open."""


@dataclass(frozen=True)
class Run:
    """What was known about a run when the client asked."""

    id: str
    state: str
    """queued, running, ok, error, canceled, deadline, lost, or unknown if its node does not answer."""
    actor: str
    endpoint: str
    by: str
    """Who has started it."""
    node: str
    """The node that has it. It is empty while the run waits at the registrars, and if it has ended there."""
    label: str
    batch: str
    since: datetime | None
    """When it was accepted."""
    begun: datetime | None
    ended: datetime | None
    canceller: str
    """Who asked first for its cancel, as name@node."""
    reason: str
    """Why it was canceled, what went wrong, or why a queued run is on hold."""
    status: int | None
    """The exit status of a program."""
    summary: str
    """The beginning of its arguments, on one line."""
    arguments: Any
    """Only `get_run` and `wait` return the whole arguments and the result."""
    result: Any
    result_gone: bool
    """Whether result is None only because the cluster no longer has it, or because it has no plain JSON."""
    priority: int = 0
    group: str = ""
    repeats: str = ""
    """The id of the earlier run whose job it does again."""
    instance: str = ""
    """Of a run of an entity: the id of the actor that has got it."""
    error: RunError | None = None
    """Of a run in the state error. Only `get_run` and `wait` return it, and only to its owner and admins."""
    link: str = field(default="", compare=False)
    """Its page in the dashboard, if the gateway knows that address. Runs in a list have none."""
    settles_at: datetime | None = field(default=None, compare=False)
    """When an unknown run becomes lost, unless its node comes back. An outage of the servers delays that."""
    attempt: int = 1
    """The number of the current or last attempt."""
    retries: int = 0
    attempts: tuple[Attempt, ...] = ()
    """The last 20 attempts before that one."""
    not_before: datetime | None = None
    """When it may begin, after a delay or the pause before a retry."""
    expires: datetime | None = None
    unique: str = ""
    parent: str = ""
    """The id of the run or the call that has started it."""
    after: str = ""
    """The id of the run, list, batch or tree that must end first."""
    schedule: str = ""
    """The name of the schedule that has queued it."""
    tick: datetime | None = None
    """The time of that schedule for which it was queued."""
    drained: bool = False
    """Whether it was canceled because its node has stopped."""
    progress: Progress | None = None
    tree: Tree | None = field(default=None, compare=False)
    """Only `wait` with tree returns it."""
    waits: Wait | None = field(default=None, compare=False)
    """Why a queued run has not begun, if the servers can tell."""
    retried_as: str = field(default="", compare=False)
    """Of a run that did not succeed: the id of the run that repeats it, if the servers can tell."""
    format: str = field(default="", compare=False)
    """How its caller has written the arguments: plain, go, go-durations, or tandem-values. It may be empty."""

    @property
    def is_over(self) -> bool:
        return self.state not in ("queued", "running", "unknown")


def parse_run(run: dict[str, Any]) -> Run:
    get = run.get
    actor, canceller, error = get("actor", {}), get("canceller"), get("error")
    progress, tree = get("progress"), get("tree")
    return _parse(
        Run,
        run,
        id=run["id"],
        state=run["state"],
        actor=actor.get("name", ""),
        node=get("node", {}).get("name", ""),
        canceller="@".join(filter(None, (canceller["name"], canceller["node"]["name"]))) if canceller else "",
        status=get("exit_status"),
        instance=actor.get("uuid", "") if actor.get("name", "").startswith("entity:") else "",
        error=_parse(RunError, error) if error else None,
        attempt=get("attempt") or 1,
        attempts=tuple(map(_parse_attempt, get("attempts") or ())),
        progress=progress and Progress(progress.get("done", 0), progress.get("total", 0), progress.get("text", "")),
        tree=tree and Tree(tree["open"], tree["failed"], tree["over"]),
        waits=_parse(Wait, run["waits"]) if get("waits") else None,
    )


def _parse_attempt(attempt: dict[str, Any]) -> Attempt:
    node = attempt.get("node", {}).get("name", "")
    return _parse(Attempt, attempt, number=attempt["attempt"], node=node, status=attempt.get("exit_status"))


@dataclass(frozen=True)
class Batch:
    """What was known about a batch when the client asked."""

    id: str
    """It is empty if a label stands for runs without a batch."""
    label: str
    """The label, the owner and the actor are empty unless all runs have the same one."""
    by: str
    actor: str
    state: str
    """The first of running, queued, unknown, canceled, lost, deadline, error and ok in which a run is."""
    is_over: bool
    total: int
    done: int
    """How many runs have ended."""
    counts: dict[str, int]
    """How many runs are in each state."""
    repeated: int
    """Failed runs that a later run repeats. No other number includes them."""
    since: datetime | None
    ended: datetime | None
    paused: bool
    at_once: int
    """How many of its runs may work at once, or 0 for any number."""
    held: int
    """How many queued runs are on hold, because they may have run already."""
    doubt: str
    """Why runs may be missing, or why paused, at_once and held may be wrong."""
    link: str = field(default="", compare=False)
    """Its page in the dashboard, if the gateway knows that address. Batches in a list have none."""
    size: int = 0
    """How many jobs its client has announced, or 0."""
    missing: int = 0
    """How many of these have no run. The state is not ok while there are any."""
    is_adding: bool = False
    """Whether its client still seems to add the missing runs."""


def parse_batch(batch: dict[str, Any]) -> Batch:
    return _parse(Batch, batch, is_over=batch["over"], is_adding=batch.get("adding", False))


@dataclass(frozen=True)
class Retried:
    """What `retry_batch` has done."""

    queued: int
    repeated: int
    """How many failed runs another run repeats already."""
    left_out: dict[str, int]
    """How many runs were left alone, by the value of also that would repeat them."""
    skipped: int
    """How many runs should have been repeated, and could not be."""
    reasons: dict[str, str]
    """Why, for the ids of the first 100 of these."""
    unused: list[str]
    """The variables in env that none of the runs had."""


def parse_retried(answer: dict[str, Any]) -> Retried:
    reasons = {each["run"]: each["why"] for each in answer.get("reasons", ())}
    left_out, unused = answer.get("left_out", {}), answer.get("unused", [])
    return _parse(Retried, answer, left_out=left_out, reasons=reasons, unused=unused)


@dataclass(frozen=True)
class Schedule:
    """What was known about a schedule when the client asked."""

    name: str
    """That of a function is APP/FUNCTION."""
    owner: str
    cron: str
    timezone: str
    overlap: str
    actor: str
    endpoint: str
    declared: bool
    """Whether it comes from the code of a function."""
    paused: bool
    next: datetime | None
    last_run: str
    """The id of the latest run that it has queued."""
    last_at: datetime | None
    last_state: str
    skipped: int
    """How many of its times have had no run."""
    reason: str
    """Why it has queued no run, or is paused."""
    failures: int = 0
    """How many of its runs have failed since the last success."""


def parse_schedule(schedule: dict[str, Any]) -> Schedule:
    return _parse(Schedule, schedule)


def _parse(kind: type[T], members: dict[str, Any], /, **given: Any) -> T:
    """Makes a dataclass from a JSON object. Each field that is not given comes from the member with its name."""
    types = kind.__annotations__
    if kind not in _empty:
        _empty[kind] = {name: _ZEROS.get(annotation) for name, annotation in types.items()}
    parsed = object.__new__(kind)  # The __init__ of a frozen dataclass makes a call for each field.
    fields = vars(parsed)
    fields.update(_empty[kind])
    for name, value in members.items():
        if name in types and name not in given and value is not None:
            fields[name] = _time(value) if types[name] == "datetime | None" else value
    fields.update(given)
    return parsed


def _time(text: str | None) -> datetime | None:
    """Parses RFC 3339. Before Python 3.11, fromisoformat takes neither Z nor nanoseconds."""
    if not text:
        return None
    text = re.sub(r"\.(\d+)", lambda fraction: "." + fraction[1][:6].ljust(6, "0"), text)
    return datetime.fromisoformat(text.replace("Z", "+00:00"))
