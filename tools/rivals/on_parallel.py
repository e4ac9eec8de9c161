"""GNU parallel, on this machine and so without ssh."""

import subprocess
from typing import Any

import system


class System(system.Launcher):
    has_workers = False

    def call(self, function: str, arg: Any) -> None:
        self.programs(1)

    def programs(self, n: int) -> None:
        subprocess.run(["parallel", "-j2", "/bin/true"], input=b"x\n" * n, check=True)

    def command(self, function: str, arg: Any) -> list[str]:
        return ["parallel", "/bin/true", ":::", "x"]
