"""What to do with an entry that a job has returned. The rules are those of docs/batches.md, "Fetching"."""

from __future__ import annotations

from typing import Literal, NamedTuple

# A content is one of these, or "file " and a hash, or "link " and a target.
DIRECTORY = "directory"  # As a local content, it also stands for a named pipe or the like.
OTHER = "other"  # A local content that equals no other one.

Action = Literal["skip", "touch", "write", "keep both"]


class Facts(NamedTuple):
    """What is known about one name."""

    fetched: str
    """The content that the job has returned."""
    sent: str | None = None
    """The content that was sent under the name."""
    local: str | None = None
    """The content at the destination."""
    is_from_here: bool = False
    """The destination is the path from which the name was sent."""
    is_copy: bool = False
    """The caller has named this path, or a directory other than the current one."""
    is_newer: bool = False
    """The destination has changed since the call began."""
    is_touched: bool = False
    """The mode or the time differs from what was sent."""
    is_broken: bool = False
    """The entry is a link that would not lead to a file of the job."""


def decide(f: Facts) -> Action:
    """Returns what to do. "touch" applies only the mode and the time."""
    is_same = f.fetched == f.sent
    if is_same and not f.is_touched and (f.is_from_here or not f.is_copy):
        return "skip"
    if is_same and f.is_from_here and f.local == f.sent:
        return "touch"
    if f.local in (None, f.fetched):
        return "write"
    has_changed = f.local != f.sent if f.is_from_here else f.is_newer
    if is_same and has_changed:
        return "skip"
    return "keep both" if has_changed or f.is_broken or f.local == DIRECTORY else "write"
