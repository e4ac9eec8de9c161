"""All that differs between Client and AsyncClient.

The rest of the package is written once, as coroutines that wait only through an IO. _io_asyncio waits as asyncio does.
_io_blocking needs no event loop: its `complete` runs a coroutine, and blocks the thread whenever that waits.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Coroutine
from typing import Any, Protocol, TypeVar

T = TypeVar("T")
Work = Coroutine[Any, Any, T]
OnCancel = Callable[[str], Work[None]]
Extend = Callable[[], Work[float]]  # After a timeout, it returns how many more seconds to wait, or 0.

BLOCK = 1 << 18  # Bytes that a Stream reads at once, or holds in a buffer.


class Interrupted(BaseException):
    """Ends a canceled Task of a Client, as CancelledError does in asyncio. Its argument is the reason."""


class Event(Protocol):
    def set(self) -> None: ...

    async def wait(self) -> None:
        """Waits until set has been called since wait last returned. Each set wakes one waiter."""


class Task(Protocol):
    def cancel(self, reason: str) -> None:
        """Ends the task and the jobs that it has open. It does not wait."""

    async def join(self, timeout: float | None = None) -> None: ...


class Tasks(Protocol):
    def spawn(self, work: Work[None]) -> Task:
        """Runs work concurrently. It must handle its own errors."""

    def event(self) -> Event:
        """Returns an event for such work to set."""


class Stream(Protocol):
    """A connection. Its methods raise OSError.

    It stays open if an exception interrupts a wait. The gateway would take its end for a disconnect, and a cancel must
    give its reason first.
    """

    async def send(self, data: bytes, timeout: float, extend: Extend | None = None) -> None:
        """It raises TimeoutError if the other side takes nothing for that many seconds."""

    async def receive(self, timeout: float, extend: Extend | None = None) -> bytes:
        """Returns the next bytes, or none at the end. It raises TimeoutError after that many seconds of silence."""

    async def receive_into(self, room: memoryview, timeout: float, extend: Extend | None = None) -> int:
        """Is like receive, but puts the bytes at the start of room, which is not empty. It returns their number.

        It needs IO.reads_directly.
        """

    def is_quiet(self) -> bool:
        """Reports whether the other side has neither sent anything more nor closed the connection."""

    def close(self) -> None: ...


class Socket(Stream, Protocol):
    """A Stream without TLS."""

    peer: str
    """The IP address of the other side."""


class Attempt(Protocol):
    """A connection that is being made."""

    async def result(self, timeout: float) -> Socket | None:
        """Returns the connection, or None after timeout. It raises OSError."""

    def close(self) -> None: ...


def host_of(address: Any) -> str:
    """Returns the host in the address of a socket, with its zone if it has one."""
    return f"{address[0]}%{address[3]}" if len(address) > 3 and address[3] and "%" not in address[0] else address[0]


class IO(Tasks, Protocol):
    canceled: type[BaseException]
    """What a canceled Task raises."""
    resumes_reads: bool
    """Whether an interrupted read has certainly lost nothing."""
    reads_directly: bool
    """Whether its Streams have receive_into."""

    def owner(self) -> object:
        """Returns what the connections that are made now belong to."""

    def light_tasks(self) -> Tasks:
        """Returns where to spawn work that runs no code of the user, and so needs no thread of its own."""

    async def connect(self, host: str, port: int, timeout: float, deadline: float = math.inf) -> Socket:
        """Gives each address of host at least timeout seconds, and ends by deadline in any case. It raises OSError."""

    def attempt(self, family: int, address: Any) -> Attempt:
        """Begins to connect to one address. It may raise OSError."""

    async def sleep(self, seconds: float) -> None: ...

    async def blocking(self, function: Callable[..., T], *args: Any) -> T:
        """Calls a function that may block."""

    async def resolve(self, value: Any) -> Any:
        """Returns what a function of the user has returned, after awaiting it if need be."""

    async def finish(self, cleanup: Work[None]) -> None:
        """Runs cleanup to its end, even if the task is canceled again."""

    async def close(self) -> None:
        """Waits for the cleanup that goes on without its task."""

    def watch(self, on_cancel: OnCancel) -> Callable[[], object] | None:
        """Runs on_cancel if the current Task is canceled while it blocks, until the result is called."""
