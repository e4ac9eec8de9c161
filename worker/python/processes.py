"""Finds, signals and reaps child processes."""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import time


def _helper_processes() -> list[int]:
    """Returns the ids of the child processes that serve the whole program. The first lock of tqdm can start one."""
    packages = "multiprocessing", "multiprocess", "loky.backend", "joblib.externals.loky.backend"
    trackers = (getattr(sys.modules.get(f"{name}.resource_tracker"), "_resource_tracker", None) for name in packages)
    return [pid for tracker in trackers if (pid := getattr(tracker, "_pid", None))]


def _children(pid: int) -> list[int]:
    """Returns the children of the main thread of a process. Only Linux lists them."""
    with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{pid}/children") as children:
        return [int(child) for child in children.read().split()]
    return []


def _has_started(pid: int, since: float) -> bool:
    """Reports whether a process has started after since, by time.monotonic. Only Linux tells."""
    with contextlib.suppress(OSError, AttributeError), open(f"/proc/{pid}/stat", "rb") as file:
        uptime = time.clock_gettime(time.CLOCK_BOOTTIME) - (time.monotonic() - since)
        start_tick = int(file.read().rpartition(b")")[2].split()[19])  # The field starttime.
        return start_tick >= int(uptime * os.sysconf("SC_CLK_TCK"))
    return False


def _reap_children(since: float) -> None:
    """Reaps the ended children that started after since. A cancel can interrupt a handler before it waits for one."""
    for pid in _children(os.getpid()):
        if _has_started(pid, since):
            with contextlib.suppress(OSError):
                os.waitpid(pid, os.WNOHANG)


def _send_sigint(pid: int) -> None:
    """Signals a process and its descendants. Like Ctrl-C, it leaves out those in other process groups."""
    children = _children(pid)
    with contextlib.suppress(OSError):
        if os.getpgid(pid) == os.getpgrp():
            os.kill(pid, signal.SIGINT)
    for child in children:
        _send_sigint(child)


def _interrupt_children(since: float) -> None:
    """Sends SIGINT to the children that started after since, and waits a moment for their end.

    It runs only when the worker exits after a canceled job. The node would kill them without time to clean up.
    """
    left = {pid for pid in _children(os.getpid()) if _has_started(pid, since)} - set(_helper_processes())
    for pid in left:
        _send_sigint(pid)
    deadline = time.monotonic() + 0.25
    while left.intersection(_children(os.getpid())) and time.monotonic() < deadline:
        time.sleep(0.002)
        _reap_children(since)
