"""The work. Every system runs these same functions."""

import ctypes
import fcntl
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass

PATIENCE = 10  # Seconds that work gets to end after a cancel.
LIFE = PATIENCE + 0.6  # Then it ends by itself, so that its worker is free again.

if os.path.exists(os.environ["HOME"] + "/slow"):  # From now on, a new worker has a model to load.
    time.sleep(3)


@dataclass
class Point:
    id: int
    name: str
    x: float
    y: float


def echo[T](arg: T) -> T:
    return arg


def program(_: int) -> int:
    return subprocess.run(["/bin/true"]).returncode


def pid(_: int) -> int:
    time.sleep(0.05)
    return os.getpid()


def count(n: int) -> Iterator[int]:
    for item in range(n):  # noqa: UP028 - Ray calls send, which a range lacks.
        yield item


class Counter:
    """State that lives in a worker between calls."""

    def __init__(self) -> None:
        self.total = 0

    def add(self, n: int) -> int:
        self.total += n
        return self.total


def hold(arg: list[str]) -> None:
    """Works until it is stopped. Each part locks a file in the directory, so that others see when it is gone."""
    kind, directory = arg
    with open(f"{directory}/job", "w") as lock:
        end = time.time() + LIFE
        print(end, file=lock, flush=True)
        fcntl.flock(lock, fcntl.LOCK_EX)
        if kind == "sleep":
            time.sleep(LIFE)
        elif kind == "stuck":  # It waits for a mutex that it holds. Python's lock is free, but no signal ends the wait.
            libc, mutex = ctypes.CDLL(None), ctypes.create_string_buffer(64)
            libc.pthread_mutex_lock(mutex)
            libc.pthread_mutex_timedlock(mutex, (ctypes.c_long * 2)(int(end), int(end % 1 * 1e9)))
        elif kind == "tree":
            script = f"setsid flock -F grandchild sleep {LIFE} & exec flock -F child sleep {LIFE}"
            subprocess.run(["sh", "-c", script], cwd=directory)
        else:
            while time.time() < end:
                if kind == "naps":  # The easiest kind to stop.
                    time.sleep(0.005)


if __name__ == "__main__":  # For the worker of Temporal.
    hold(sys.argv[1:])
