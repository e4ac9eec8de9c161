"""The app of on_tandem.py."""

import os
from collections.abc import Iterator
from typing import Any

import jobs
import tandem

app = tandem.App("py", workers=2, fork=True) if os.environ.get("FORK") else tandem.App("py", workers=2)
options: dict[str, Any] = {"prefetch": True} if os.environ.get("PREFETCH") else {}


@app.function(**options)
def echo(arg: int) -> int:
    return jobs.echo(arg)


@app.function
def echo_bytes(arg: bytes) -> bytes:
    return jobs.echo(arg)


@app.function
def echo_points(arg: list[jobs.Point]) -> list[jobs.Point]:
    return jobs.echo(arg)


@app.function
def echo_array(arg: Any) -> Any:  # With the annotation ndarray, idle workers would have imported numpy.
    return jobs.echo(arg)


@app.function
def pid(arg: int) -> int:
    return jobs.pid(arg)


@app.function
def hold(arg: list[str]) -> None:
    jobs.hold(arg)


@app.function
def count(arg: int) -> Iterator[int]:
    yield from jobs.count(arg)


@app.entity
class Counter(jobs.Counter, tandem.Entity):
    @tandem.method
    def add(self, n: int) -> int:
        return super().add(n)
