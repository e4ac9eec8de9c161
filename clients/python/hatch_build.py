"""Adds files from other parts of the repository to the package, so that the repository has only one copy of each."""

from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class SharedFiles(BuildHookInterface):  # type: ignore[type-arg]
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        root = Path(self.root)
        if (root / "PKG-INFO").exists():  # This is an unpacked sdist, which has the files already.
            return
        repository = root.parent.parent
        prefix = "src/" if self.target_name == "sdist" else ""
        for source, target in ("worker/worker.py", "tandem/worker.py"), ("LICENSE", "tandem/LICENSE"):
            build_data["force_include"][str(repository / source)] = prefix + target
