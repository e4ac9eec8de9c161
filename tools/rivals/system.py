"""What the on_*.py files have in common.

As a command, this is a client that runs one job: system.py SYSTEM FUNCTION JSON
"""

import contextlib
import importlib
import json
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))


class Base:
    """A system with two workers. A function is the name of one in jobs.py, and a job is what submit returns."""

    has_workers = True

    def __init__(self, name: str, variant: str) -> None:
        self.name, self.variant = name, variant
        self.options = variant.split("-")
        self.servers: list[subprocess.Popen[bytes]] = []

    def start(self) -> None:
        """Starts the servers and the workers."""

    def connect(self) -> None:
        """Prepares the client."""

    def submit(self, function: str, arg: Any) -> Any:
        raise NotImplementedError

    def result(self, job: Any) -> Any:
        raise NotImplementedError

    def cancel(self, job: Any) -> None:
        raise NotImplementedError

    def stream(self, n: int) -> Iterator[int]:
        """Yields the items of jobs.count as they arrive."""
        raise NotImplementedError

    def counter(self) -> Callable[[int], int]:
        """Starts a jobs.Counter on a worker, and returns a function that calls its add."""
        raise NotImplementedError

    def enqueue(self) -> None:
        """Queues jobs.echo, and returns when the job is on disk. Many threads call this at once."""
        raise NotImplementedError

    def have_ended(self, n: int) -> bool:
        """Reports whether the n jobs that enqueue has queued have all ended. It must cost little."""
        raise NotImplementedError

    def count_successes(self) -> int:
        """Returns how many of those jobs the system has on record as successful."""
        raise NotImplementedError

    def results(self, jobs: list[Any]) -> list[Any]:
        return [self.result(job) for job in jobs]

    def call(self, function: str, arg: Any) -> Any:
        return self.result(self.submit(function, arg))

    def flood(self, function: str, seconds: float) -> int:
        """Keeps up to 64 jobs in flight for so long. Returns their number when all have ended."""
        flying: list[Any] = []
        done, end = 0, time.monotonic() + seconds
        while time.monotonic() < end:
            flying += [self.submit(function, 0) for _ in range(64 - len(flying))]
            assert self.results(flying[:16]) == [0] * 16
            flying, done = flying[16:], done + 16
        return done + len(self.results(flying))

    def command(self, function: str, arg: Any) -> list[str]:
        """Returns the command that runs one job from a shell, and waits for it."""
        return [sys.executable, f"{HERE}/system.py", self.name, function, json.dumps(arg)]

    def spawn(self, command: str | list[str], port: int | None = None) -> None:
        """Starts a server, and waits until it listens on the port."""
        self.servers.append(subprocess.Popen(command.split() if isinstance(command, str) else command))
        if port:
            until(lambda: listens(port) or self.has_exited())
            assert not self.has_exited(), f"a server has exited before the port {port} was open"

    def has_exited(self) -> bool:
        """Reports whether any of the servers has exited."""
        return any(server.poll() is not None for server in self.servers)


class Launcher(Base):
    """A system that runs many programs with one command."""

    def programs(self, n: int) -> None:
        raise NotImplementedError


def load(name: str) -> Base:
    module, _, variant = name.partition("-")
    system: Base = importlib.import_module(f"on_{module}").System(name, variant)
    return system


def until(is_ready: Callable[[], bool], seconds: float = 180) -> None:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        with contextlib.suppress(ConnectionError):
            if is_ready():
                return
        time.sleep(0.005)
    raise TimeoutError(f"not ready after {seconds} s")


def listens(port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


if __name__ == "__main__":
    chosen = load(sys.argv[1])
    chosen.connect()
    chosen.call(sys.argv[2], json.loads(sys.argv[3]))
