"""Ray: a head with two CPUs. The client is a driver on that machine, so large values go through shared memory.

ray-force: ray.cancel(force=True), which kills the worker, and the setting with which Ray kills what dead workers have
left, every 10 s.
"""

import os
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

# Ray reads these when it is imported. The second keeps it on 127.0.0.1.
os.environ.update(RAY_USAGE_STATS_ENABLED="0", RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER="0")

import ray

import jobs
import system


class System(system.Base):
    def start(self) -> None:
        # Without this file, Ray asks the metadata services of clouds, even with its statistics off.
        Path("~/ray_bootstrap_config.yaml").expanduser().write_text("{}")
        if self.variant == "force":
            os.environ.update(RAY_kill_child_processes_on_worker_exit_with_raylet_subreaper="true")
        flags = "--num-cpus 2 --num-gpus 0 --node-ip-address 127.0.0.1 --include-dashboard false --disable-usage-stats"
        subprocess.run(["ray", "start", "--head", *flags.split()], check=True)

    def connect(self) -> None:
        ray.init("127.0.0.1:6379", _node_ip_address="127.0.0.1")
        self.tasks = {f.__name__: ray.remote(f) for f in (jobs.echo, jobs.program, jobs.pid, jobs.count, jobs.hold)}

    def submit(self, function: str, arg: Any) -> Any:
        return self.tasks[function].remote(arg)

    def result(self, job: Any) -> Any:
        return ray.get(job)

    def results(self, jobs: list[Any]) -> list[Any]:
        return list(ray.get(jobs))

    def cancel(self, job: Any) -> None:
        ray.cancel(job, force=self.variant == "force")

    def stream(self, n: int) -> Iterator[int]:
        return map(ray.get, self.submit("count", n))

    def counter(self) -> Callable[[int], int]:
        actor = ray.remote(jobs.Counter).remote()
        return lambda n: ray.get(actor.add.remote(n))
