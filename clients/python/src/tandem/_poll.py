"""Waiting for sockets, on any system."""

from __future__ import annotations

import select
from collections.abc import Callable, Collection, Sequence

READ, WRITE = getattr(select, "POLLIN", 1), getattr(select, "POLLOUT", 4)

# A thread wakes up this often. Otherwise it would miss Ctrl-C on Windows, and an exception from another thread.
LONGEST_WAIT = 1.0

_HAS_POLL = hasattr(select, "poll")  # Windows has only select, which elsewhere fails for high descriptors.
_MAX_SELECT = 500  # On Windows, select takes 512 sockets.


class Watch:
    """Watches whether a socket is ready for READ or WRITE. One that has failed counts as ready."""

    is_ready: Callable[[float], object]
    """Waits for so many milliseconds at most, and returns something true if the socket is ready."""

    def __init__(self, descriptor: int, event: int) -> None:
        self.descriptor, self.event = descriptor, event
        if _HAS_POLL:
            poll = select.poll()
            poll.register(descriptor, event)
            self.is_ready = poll.poll
        else:
            self.is_ready = lambda milliseconds: _select([self], milliseconds / 1000)


def ready(watches: Sequence[Watch], seconds: float) -> Collection[int]:
    """Waits until any socket is ready, and returns the descriptors of all that are. It may give up early."""
    seconds = min(max(seconds, 0), LONGEST_WAIT)
    if not _HAS_POLL:
        return _select(watches, seconds)
    poll = select.poll()
    for watch in watches:
        poll.register(watch.descriptor, watch.event)
    return dict(poll.poll(seconds * 1000))


def _select(watches: Sequence[Watch], seconds: float) -> set[int]:
    found: set[int] = set()
    if len(watches) > _MAX_SELECT:
        found = _select(watches[_MAX_SELECT:], 0)
        watches, seconds = watches[:_MAX_SELECT], 0 if found else min(seconds, 0.01)
    readers, writers = ([w.descriptor for w in watches if w.event == event] for event in (READ, WRITE))
    try:
        return found.union(*select.select(readers, writers, writers, seconds))  # The third has failed connects.
    except OSError:  # Another thread has closed a socket. Its next use will say so.
        return found.union(readers, writers)
