"""Dask: a scheduler, and two worker processes of one thread each."""

import queue
from collections.abc import Callable, Iterator
from typing import Any

import distributed

import jobs
import system


def publish(n: int) -> None:
    """Dask has no generators. Events are its way from a running task to the client."""
    for item in jobs.count(n):
        distributed.get_worker().log_event("items", item)


class System(system.Base):
    def start(self) -> None:
        local = "--host 127.0.0.1 --no-dashboard --dashboard-address 127.0.0.1:0"
        self.spawn(f"dask scheduler {local}")
        self.spawn(f"dask worker 127.0.0.1:8786 {local} --nworkers 2 --nthreads 1")
        system.until(lambda: system.listens(8786))

    def connect(self) -> None:
        self.client = distributed.Client("127.0.0.1:8786")
        self.items: queue.SimpleQueue[int] = queue.SimpleQueue()
        self.client.subscribe_topic("items", lambda event: self.items.put(event[1]))

    def submit(self, function: str, arg: Any) -> Any:
        if not isinstance(arg, (int, list)):  # As its docs advise for large values.
            arg = self.client.scatter(arg, direct=True, hash=False)
        return self.client.submit(getattr(jobs, function), arg, pure=False)

    def result(self, job: Any) -> Any:
        return self.client.gather(job)

    def results(self, jobs: list[Any]) -> list[Any]:
        return list(self.client.gather(jobs))

    def cancel(self, job: Any) -> None:
        job.cancel()

    def stream(self, n: int) -> Iterator[int]:
        job = self.client.submit(publish, n, pure=False)
        yield from (self.items.get(timeout=30) for _ in range(n))
        job.result()

    def counter(self) -> Callable[[int], int]:
        actor = self.client.submit(jobs.Counter, actor=True).result()
        return lambda n: actor.add(n).result()
