"""Tandem: a registrar, and a node that is the gateway and has the pools. The client is the one in clients/python.

tandem-hop: the gateway is another node, as for most jobs in a cluster of many machines.
tandem-kill: a cancel is a kill.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import system
import tandem

NODE = os.environ["BIN"] + "/node"


def target(function: str, arg: Any) -> str:
    return "py/echo_bytes" if isinstance(arg, bytes) else f"py/{function}"


class System(system.Base):
    def start(self) -> None:
        Path("worker.py").write_bytes(subprocess.check_output([NODE, "worker", "helper", "python"]))
        pools = {
            "py": {"command": [sys.executable, f"{system.HERE}/on_tandem_worker.py"], "workers": 2},
            "program": {"command": ["/bin/true"], "protocol": "lines", "workers": 2},
        }
        Path("node.yaml").write_text(json.dumps({"pools": pools}))
        self.spawn([os.environ["BIN"] + "/registrar", "serve"], 4222)
        workers, gateway = ["--config", "node.yaml"], ["--http", "127.0.0.1:8080"]
        for flags in [workers, gateway] if self.variant == "hop" else [workers + gateway]:
            self.spawn([NODE, "run", *flags])
        system.until(lambda: system.listens(8080))
        self.client = tandem.Client("127.0.0.1:8080", retry=0)  # It would wait for seconds, as the gateway advises.
        system.until(self.has_pools)

    def has_pools(self) -> bool:
        try:
            self.call("echo", 0)
        except (tandem.NotFound, tandem.Unavailable):
            return False
        return True

    def connect(self) -> None:
        self.client = tandem.Client("127.0.0.1:8080")

    def call(self, function: str, arg: Any) -> Any:
        return self.client.call(target(function, arg), arg)

    def submit(self, function: str, arg: Any) -> Any:
        if function == "program":
            return self.client.submit_exec("program")
        return self.client.submit(target(function, arg), arg)

    def result(self, job: Any) -> Any:
        result = job.result()
        return result.status if isinstance(result, tandem.Completed) else result

    def cancel(self, job: Any) -> None:
        job.cancel("benchmark", kill=self.variant == "kill")

    def stream(self, n: int) -> Iterator[int]:
        return iter(self.client.stream("py/count", n))

    def command(self, function: str, arg: Any) -> list[str]:
        return [NODE, "exec", "program"] if function == "program" else super().command(function, arg)
