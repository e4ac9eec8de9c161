"""The least that the work can cost: pickles over pipes to two Python processes, and xargs."""

import itertools
import pickle
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

import jobs
import system


class System(system.Launcher):
    def start(self) -> None:
        command = [sys.executable, __file__]
        self.servers = [subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) for _ in range(2)]
        self.turn: Iterator[Any] = itertools.cycle(self.servers)

    def submit(self, function: str, arg: Any) -> Any:
        worker = next(self.turn)
        pickle.dump((function, arg), worker.stdin, pickle.HIGHEST_PROTOCOL)
        worker.stdin.flush()
        return worker

    def result(self, job: Any) -> Any:
        return pickle.load(job.stdout)

    def stream(self, n: int) -> Iterator[int]:
        job = self.submit("count", n)
        return (self.result(job) for _ in range(n))

    def programs(self, n: int) -> None:
        subprocess.run(["xargs", "-n1", "-P2", "/bin/true"], input=b"x\n" * n, check=True)

    def command(self, function: str, arg: Any) -> list[str]:
        return ["/bin/true"]


def work() -> None:
    while True:
        function, arg = pickle.load(sys.stdin.buffer)
        result = getattr(jobs, function)(arg)
        for value in result if function == "count" else [result]:
            pickle.dump(value, sys.stdout.buffer, pickle.HIGHEST_PROTOCOL)
            sys.stdout.buffer.flush()


if __name__ == "__main__":
    work()
