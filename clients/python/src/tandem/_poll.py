"""Waiting for sockets, on any system."""

from __future__ import annotations

import select
import time
from collections.abc import Collection, Sequence

READ, WRITE = getattr(select, "POLLIN", 1), getattr(select, "POLLOUT", 4)
NO_SOCKET = -1

# A thread wakes up this often. Otherwise it would miss Ctrl-C on Windows, and an exception from another thread.
LONGEST_WAIT = 1.0

_MAX_SELECT = 500  # On Windows, select takes 512 sockets.


def _with_poll(sockets: Sequence[tuple[int, int]], timeout: float) -> Collection[int]:
    poll = select.poll()
    for descriptor, event in sockets:
        poll.register(descriptor, event)
    return dict(poll.poll(timeout * 1000))


def _with_select(sockets: Sequence[tuple[int, int]], timeout: float) -> Collection[int]:
    found: set[int] = set()
    if len(sockets) > _MAX_SELECT:
        found.update(_with_select(sockets[_MAX_SELECT:], 0))
        sockets, timeout = sockets[:_MAX_SELECT], 0 if found else min(timeout, 0.01)
    readers, writers = ([d for d, event in sockets if event == wanted] for wanted in (READ, WRITE))
    try:
        return found.union(*select.select(readers, writers, writers, timeout))  # The third has failed connects.
    except OSError:  # Another thread has closed a socket. Its next use will say so.
        return found.union(readers, writers)


_wait = _with_poll if hasattr(select, "poll") else _with_select  # Elsewhere, select fails for high descriptors.


def ready(sockets: Sequence[tuple[int, int]], deadline: float) -> Collection[int]:
    """Waits for pairs of a descriptor and READ or WRITE, and returns the descriptors that are ready or have failed.

    It may return none before the deadline, which is by time.monotonic.
    """
    left = deadline - time.monotonic()
    return _wait(sockets, 0 if left < 0 else left if left < LONGEST_WAIT else LONGEST_WAIT)


def is_ready(descriptor: int, event: int) -> bool:
    return bool(_wait(((descriptor, event),), 0))
