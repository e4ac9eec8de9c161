"""The values that the client returns, and the names of entities."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any, Literal, NamedTuple
from urllib.parse import quote


def entity(kind: str, key: str | bytes) -> str:
    """Returns the name under which the one actor of that kind and key is called. The first call starts the actor."""
    return f"entity:{quote(kind, safe='')}:{quote(key, safe='')}"


class Output(NamedTuple):
    """A piece of a program's output. It may begin or end anywhere in a line."""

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
    label: str
    batch: str
    since: datetime | None
    """When it was accepted."""
    begun: datetime | None
    ended: datetime | None
    canceller: str
    """Who asked first for its cancel, as name@node."""
    reason: str
    """Why it was canceled, or what went wrong."""
    status: int | None
    """The exit status of a program."""
    summary: str
    """The beginning of its arguments, on one line."""
    arguments: Any
    """Only `get_run` and `wait` return the whole arguments and the result."""
    result: Any
    result_gone: bool
    """Whether result is None only because the cluster no longer has it."""

    @property
    def is_over(self) -> bool:
        return self.state not in ("queued", "running", "unknown")


def parse_run(run: dict[str, Any]) -> Run:
    get = run.get
    canceller = get("canceller")
    return Run(
        id=run["id"],
        state=run["state"],
        actor=get("actor", {}).get("name", ""),
        endpoint=get("endpoint", ""),
        by=get("by", ""),
        node=get("node", {}).get("name", ""),
        label=get("label", ""),
        batch=get("batch", ""),
        since=_time(get("since")),
        begun=_time(get("begun")),
        ended=_time(get("ended")),
        canceller=f"{canceller['name']}@{canceller['node']['name']}" if canceller else "",
        reason=get("reason", ""),
        status=get("exit_status"),
        summary=get("summary", ""),
        arguments=get("arguments"),
        result=get("result"),
        result_gone=get("result_gone", False),
    )


def _time(text: str | None) -> datetime | None:
    """Parses RFC 3339. Before Python 3.11, fromisoformat takes neither Z nor nanoseconds."""
    if not text:
        return None
    text = re.sub(r"\.(\d+)", lambda fraction: "." + fraction[1][:6].ljust(6, "0"), text)
    return datetime.fromisoformat(text.replace("Z", "+00:00"))
