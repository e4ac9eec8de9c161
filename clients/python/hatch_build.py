"""Adds the command tandem to a wheel, and files of which the repository keeps its only copy elsewhere.

Go builds the command, unless $TANDEM_BUILD_COMMAND is 0. If that fails, the wheel is still built, because clients
and workers need no command. pip hides the output of a build, so the wheel records the reason for tandem.local.

With $WHEEL_PLATFORM, a wheel is for that platform, and installs the program $WHEEL_COMMAND as the command tandem.
$WHEEL_LICENSES names the file with the licenses of what that program contains. tools/dist/build sets all three.
"""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from packaging.tags import platform_tags

GO_TIMEOUT = 20 * 60  # In seconds. With empty caches, a build takes a few minutes.


class NotBuilt(Exception):
    """Says why a wheel has no command."""


class SharedFiles(BuildHookInterface):  # type: ignore[type-arg]
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        self._scratch = tempfile.TemporaryDirectory()
        root = Path(self.root)
        if not (root / "PKG-INFO").exists():  # An unpacked sdist has the files already.
            root = root.parent.parent
            prefix = "src/" if self.target_name == "sdist" else ""
            for source, target in ("worker/worker.py", "tandem/worker.py"), ("LICENSE", "tandem/LICENSE"):
                build_data["force_include"][str(root / source)] = prefix + target
        if self.target_name != "wheel":
            return
        try:
            self._add_command(root, build_data)
        except NotBuilt as reason:
            self.app.display_warning(f"the command tandem is left out, because {reason}")
            note = Path(self._scratch.name, "no-command")
            note.write_text(str(reason), encoding="utf-8")
            build_data["extra_metadata"][str(note)] = note.name

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._scratch.cleanup()

    def _add_command(self, root: Path, build_data: dict[str, Any]) -> None:
        if platform := os.environ.get("WHEEL_PLATFORM"):
            command = Path(os.environ["WHEEL_COMMAND"]).resolve(strict=True)
            build_data["force_include"][os.environ["WHEEL_LICENSES"]] = "tandem/THIRD_PARTY_LICENSES"
        else:
            command = Path(self._scratch.name, "tandem")
            build_command(root, command)
            # The command may need the C library of this machine, so the tag promises no other distribution.
            platform = next(tag for tag in platform_tags() if not tag.startswith(("manylinux", "musllinux")))
        build_data.update(tag=f"py3-none-{platform}", pure_python=False)
        build_data["shared_scripts"][str(command)] = "tandem"


def build_command(root: Path, command: Path) -> None:
    """Builds the command for this machine. It compiles as `go install` does, so that the two share Go's cache."""
    if os.environ.get("TANDEM_BUILD_COMMAND") == "0":
        raise NotBuilt("TANDEM_BUILD_COMMAND was 0")
    if os.name != "posix":
        raise NotBuilt("the command does not support Windows")
    if not (root / "cmd/tandem").is_dir():
        raise NotBuilt("its source had no Go code, which only a clone or a git URL has")
    if not shutil.which("go"):
        raise NotBuilt("go was not in PATH")
    host = {"GOOS": go(root, "env", "GOHOSTOS"), "GOARCH": go(root, "env", "GOHOSTARCH")}
    arguments = "-ldflags=-s -w", "-o", str(command), "./cmd/tandem"
    try:
        go(root, "build", *arguments, **host)
    except NotBuilt as error:
        if "cgo" not in str(error) and "-buildvcs" not in str(error):
            raise
        # The C compiler lacks its headers, or git refuses the clone of another user. The command needs neither.
        go(root, "build", "-buildvcs=false", *arguments, **host, CGO_ENABLED="0")


def go(root: Path, *arguments: str, **variables: str) -> str:
    """Runs go in root, and returns its output."""
    env = {**os.environ, **variables, "GOWORK": "off"}  # The clone may lie inside a workspace that does not list it.
    try:
        done = subprocess.run(
            ["go", *arguments], cwd=root, env=env, capture_output=True, errors="replace", timeout=GO_TIMEOUT
        )
    except subprocess.TimeoutExpired:
        raise NotBuilt(f"go {arguments[0]} took more than {GO_TIMEOUT // 60} minutes") from None
    except OSError as error:
        raise NotBuilt(f"go could not be run: {error}") from None
    if done.returncode:
        lines = [line for line in done.stderr.splitlines() if not line.startswith("go: downloading")]
        if len(lines) > 6:  # Without a network, each import fails in the same way.
            lines[3:-2] = ["..."]
        raise NotBuilt("\n    ".join([f"go {arguments[0]} failed with status {done.returncode}:", *lines]))
    return done.stdout.strip()
