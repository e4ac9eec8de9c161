"""The worker of on_tandem.py."""

from collections.abc import Iterator
from typing import Any

import jobs
import worker


def echo(job: worker.Job, arg: Any) -> Any:
    return jobs.echo(arg)


def echo_bytes(job: worker.Job, data: bytes) -> Any:
    return jobs.echo(data)


def pid(job: worker.Job, arg: int) -> int:
    return jobs.pid(arg)


def hold(job: worker.Job, arg: list[str]) -> None:
    jobs.hold(arg)


def count(job: worker.Job, n: int) -> Iterator[int]:
    yield from jobs.count(n)


worker.serve(echo, echo_bytes, pid, hold, count)
