"""The apps of test_nesting.py."""

import asyncio
import itertools
import os
import time
from collections.abc import Iterator
from pathlib import Path

import tandem

app = tandem.App("nesting", workers=1, further_workers=6, calls=["device"], ladder={"ask": "2m"})
device = tandem.App("device", slots=[{"DEVICE": "0"}], calls=[app])


def meet(own: Path, other: Path) -> None:
    own.write_text("here\n")
    while not other.exists():
        time.sleep(0.01)


@app.function
def pid() -> int:
    return os.getpid()


@app.function
def pids() -> Iterator[int]:
    while True:
        yield os.getpid()
        time.sleep(0.01)


def beside_a_stream() -> int:
    with pids.stream() as values:
        return [pid.remote() for _ in itertools.islice(values, 2)][0]  # noqa: RUF015


def polled(function, count: int) -> int:
    runs = [function.queue() for _ in range(count)]
    while {run.status().state for run in runs} & {"queued", "running"}:
        time.sleep(0.05)
    return runs[0].result()


WAYS = {
    "remote": lambda: pid.remote(),
    "timeout": lambda: pid.options(timeout=100).remote(),
    "key": lambda: pid.options(key=os.urandom(8).hex()).remote(),
    "priority": lambda: pid.options(priority=1).remote(),
    "aio": lambda: asyncio.run(pid.remote.aio()),
    "stream": beside_a_stream,
    "start": lambda: pid.start().result(),
    "queue": lambda: pid.queue().result(),
    "polls": lambda: polled(pid, 17),  # More than a job waits for at once.
    "polls of an app": lambda: polled(back, 1),
    "entity": lambda: Key.of("back").back.remote(),
    "run of an entity": lambda: Key.of("back").back.start().result(),
    "app": lambda: back.remote(),
    "run of an app": lambda: back.queue().result(),
}


@app.function
def runs_elsewhere(way: str) -> bool:
    return WAYS[way]() != os.getpid()


@app.function
def after(own: Path, other: Path, ways: list[str]) -> list[bool]:
    meet(own, other)
    return [runs_elsewhere(way) for way in ways]


@app.function
def as_without_lending() -> int:
    from unittest.mock import patch

    with patch.dict(os.environ), patch("tandem._calls.CYCLE_WAIT", 0):
        del os.environ["TANDEM_JOB_LENDS"]
        return pid.remote()


@app.function
def fib(n: int) -> int:
    return n if n < 2 else sum(fib.map([n - 1, n - 2]))


@app.function
def hold(file: Path, depth: int) -> None:
    if depth:
        return hold.remote(file, depth - 1)
    try:
        meet(file, file.with_name("never"))
    finally:
        file.write_text("ended\n")


@device.function
def back() -> int:
    return pid.remote()


@device.function
def needs_two(queues: bool) -> str:
    run = back.queue() if queues else None
    try:
        return str(run.result() if run else back.remote())
    except tandem.BadRequest as error:
        return f"{error.code}: {error}"


@app.function
def visit(key: str) -> int:
    return Key.of(key).pid.remote()


@app.entity(workers=2)
class Key:
    def pid(self) -> int:
        return os.getpid()

    def back(self) -> int:
        return pid.remote()

    def back_after(self, own: Path, other: Path) -> int:
        meet(own, other)
        return pid.remote()

    def through(self, keys: list[str]) -> int:
        return Key.of(keys[0]).through.remote(keys[1:]) if keys else os.getpid()

    def around(self) -> int:
        return visit.remote(tandem.current_entity().key)

    def visit_after(self, own: Path, other: Path, key: str) -> int:
        meet(own, other)
        return visit(key)
