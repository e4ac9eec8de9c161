"""Lets the process that imports an app for its settings go on as a worker; see Early in the node's package pool."""

from __future__ import annotations

import contextlib
import json
import os
import stat
from collections.abc import Iterator
from typing import Any

from ._handler import helper


class Early:
    """The import runs without the variables of a worker. If it could have noticed that, the process is no worker."""

    def __init__(self, variables: dict[str, str]) -> None:
        self._variables = variables
        self._has_noticed = False

    @classmethod
    def take(cls) -> Early | None:
        """Returns None if the node has not asked for a worker, or if a launcher has closed its descriptors."""
        if not (text := os.environ.pop("TANDEM_WORKER_EARLY", "")):
            return None
        variables = dict(entry.split("=", 1) for entry in json.loads(text))
        variables["TANDEM_WORKER_PIPES"] = os.environ.pop("TANDEM_WORKER_PIPES", "")
        return cls(variables) if _is_pipe(3) and _is_pipe(4) else None

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        """Notes whether its block reads one of the variables, or lists all."""
        early, usual = self, type(os.environ)

        class Watched(usual):  # type: ignore[misc, valid-type]
            def __getitem__(self, name: Any) -> Any:
                early._has_noticed |= isinstance(name, (str, bytes)) and os.fsdecode(name) in early._variables
                return super().__getitem__(name)

            def __iter__(self) -> Any:
                early._has_noticed = True
                return super().__iter__()

        both = os.environ, os.environb
        for each in both:
            each.__class__ = Watched
        try:
            yield
        finally:
            for each in both:
                each.__class__ = usual

    def become_worker(self) -> bool:
        """Reports whether this process now has the variables of a worker, and a pool has taken it."""
        if self._has_noticed or _may_have_children():
            return False
        os.write(4, b"\nworker waits\n")
        os.environ.update(self._variables)
        helper()  # It loads while the node starts.
        return bool(os.read(3, 1))


def _is_pipe(descriptor: int) -> bool:
    try:
        return stat.S_ISFIFO(os.fstat(descriptor).st_mode)
    except OSError:
        return False


def _may_have_children() -> bool:
    """Reports whether the import may have started a process, which would lack the variables of a worker."""
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return False
    except AttributeError:  # macOS has the function from Python 3.13 on.
        pass
    return True
