"""What a call remembers until it fetches: the files that it has sent, and when local files have changed."""

from __future__ import annotations

import contextlib
import dataclasses
import math
import os
import tarfile
import time
from collections.abc import Sequence
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from ._patterns import stem_of


class Sent(NamedTuple):
    """What was sent under a name."""

    content: str
    info: tarfile.TarInfo


class Changes:
    """Tells when a local file has last changed.

    Its change time says so, with two exceptions: that stays when a directory above the file is moved, and it advances
    when another name of the file is replaced.
    """

    def __init__(self) -> None:
        self._watched: dict[Path, os.stat_result | None] = {}  # What had these paths when the call began.
        self._moved: dict[Path, float] = {}  # For each directory that was met, when it may have got its path, or 0.
        self._unlinked: dict[tuple[int, ...], int] = {}  # The change times of files before they lost a name.

    def watch(self, root: Path, patterns: Sequence[str]) -> None:
        """Looks at root and at the directories that the patterns name, before the job runs."""
        for pattern in patterns:
            stem = PurePosixPath(stem_of(pattern)[0])
            for name in stem, *stem.parents:
                self._watched[root / name] = None
        for path in self._watched:
            with contextlib.suppress(OSError, ValueError):
                self._watched[path] = path.stat()

    def meet(self, directory: Path, status: os.stat_result) -> None:
        """Notes whether a directory may have been moved. Call it before anything is written there."""
        if directory in self._watched:
            first = self._watched[directory]
            is_replaced = not first or first.st_ino != status.st_ino  # An automounter changes the device.
            moved = math.inf if is_replaced else 0  # Its own times stay if a link or a directory above it has changed.
        else:  # Unlike a new entry, a move leaves the modification time.
            moved = change_time(status) if change_time(status) > status.st_mtime_ns else 0
        self._moved.setdefault(directory, moved)

    def note_unlink(self, status: os.stat_result) -> None:
        """Notes a file that is about to lose a name."""
        if status.st_nlink > 1:
            self._unlinked.setdefault(_version(status), change_time(status))

    def latest(self, path: Path, status: os.stat_result) -> float:
        """Returns when the file has last changed, or got its path."""
        own = self._unlinked.get(_version(status), change_time(status))
        return max(own, *(self._moved.get(above, 0) for above in path.parents))


@dataclasses.dataclass
class Manifest:
    """What a call must remember until it fetches."""

    began: int = dataclasses.field(default_factory=time.time_ns)
    sources: dict[PurePosixPath, Path | None] = dataclasses.field(default_factory=dict)
    """For all that was sent, where it came from. The directories in these paths are no links."""
    sent: dict[PurePosixPath, Sent] = dataclasses.field(default_factory=dict)
    """The part that can come back. Bytes are left out: no file has them, so they are always a result."""
    changes: Changes = dataclasses.field(default_factory=Changes)


def change_time(status: os.stat_result) -> int:
    return status.st_mtime_ns if os.name == "nt" else status.st_ctime_ns  # On Windows, ctime is the creation.


def _version(status: os.stat_result) -> tuple[int, ...]:
    return status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns
