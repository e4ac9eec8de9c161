"""What hatch_build.py puts into a wheel, with a script in place of go. TestLongModel builds the real command."""

import os
import re
import shutil
import subprocess
import zipfile
from pathlib import Path

import pytest
from support import ROOT

import tandem

backend = pytest.importorskip("hatchling.build")

GO = """#!/bin/sh
[ $1 = env ] && echo $2 && exit
fail() { echo "$1" >&2; exit 1; }
eval "$FAULT"
while [ "$1" != -o ]; do shift; done
[ -d $3 ] && echo "$GOOS $GOARCH $GOWORK" >"$2"
"""


@pytest.fixture(autouse=True)
def clone(environment, monkeypatch, tmp_path):
    """Enters the project in a small clone. PATH has only go."""
    for name in "LICENSE", "worker/worker.py", "cmd/tandem/main.go", "clients/python/src/tandem/__init__.py":
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).touch()
    for name in "README.md", "hatch_build.py", "pyproject.toml":
        shutil.copy(ROOT / "clients/python" / name, "clients/python")
    Path("go").write_text(GO)
    Path("go").chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.chdir("clients/python")


def unpack(build=backend.build_wheel):
    """Builds a wheel, and unpacks it into site. It returns the wheel's name, and the text of its command, if any."""
    name = build("dist")
    with zipfile.ZipFile(Path("dist", name)) as wheel:
        wheel.extractall("site")
    return name, "".join(path.read_text() for path in Path("site").glob("*.data/scripts/tandem"))


def first_use(monkeypatch, build=backend.build_wheel):
    """Returns the error of tandem.local after a build that must leave out the command."""
    name, command = unpack(build)
    assert name.endswith("-py3-none-any.whl")
    assert not command
    monkeypatch.syspath_prepend(Path("site").absolute())
    with pytest.raises(tandem.Error) as caught:
        tandem.local().start()
    version = re.search(r"(?m)^go (\d+\.\d+)", (ROOT / "go.mod").read_text())[1]
    assert f"Go {version} or later" in caught.value.hint
    return str(caught.value)


@pytest.mark.parametrize(
    "fault",
    ["", '[ "$CGO_ENABLED" = 0 ] || fail "# runtime/cgo"', '[ "$2" = -buildvcs=false ] || fail "Use -buildvcs=false"'],
    ids=["plain", "no C headers", "clone of another user"],
)
def test_the_command_is_built_for_this_machine(monkeypatch, fault):
    monkeypatch.setenv("FAULT", fault)
    monkeypatch.setenv("GOOS", "plan9")
    name, command = unpack()
    assert re.search(r"-py3-none-(linux|macosx)_\w+\.whl$", name)
    assert command == "GOHOSTOS GOHOSTARCH off\n"


def test_an_editable_install_has_the_command():
    pytest.importorskip("editables")
    assert unpack(backend.build_editable)[1]


def test_a_release_brings_its_own_command(monkeypatch):
    Path("built").write_text("release")
    for name, value in ("PLATFORM", "macosx_12_0_arm64"), ("COMMAND", "built"), ("LICENSES", "README.md"):
        monkeypatch.setenv("WHEEL_" + name, value)
    name, command = unpack()
    assert name.endswith("-py3-none-macosx_12_0_arm64.whl")
    assert command == "release"


@pytest.mark.parametrize(
    ("variable", "value", "reason"),
    [
        ("PATH", os.devnull, "go was not in PATH"),
        ("TANDEM_BUILD_COMMAND", "0", "TANDEM_BUILD_COMMAND was 0"),
        ("FAULT", "fail 'go.mod requires go >= 1.26.0 (running go 1.22.2)'", "running go 1.22.2"),
        ("FAULT", "printf 'go: downloading %s\\nno such host \\377\\n' 1 2 3 4 5 6 7 >&2; exit 1", "1:\n    no such"),
        ("FAULT", "kill -9 $$", "go build failed with status -9"),
    ],
    ids=["no Go", "opt-out", "old Go", "offline", "killed"],
)
def test_the_first_use_says_why_the_command_is_missing(monkeypatch, variable, value, reason):
    monkeypatch.setenv(variable, value)
    assert reason in first_use(monkeypatch)


def test_a_broken_go_does_not_fail_an_editable_install(monkeypatch, tmp_path):
    pytest.importorskip("editables")
    (tmp_path / "go").write_bytes(b"\0")
    assert "go could not be run" in first_use(monkeypatch, backend.build_editable)


def test_a_build_has_a_deadline(monkeypatch):
    def run(command, *, timeout, **_):
        raise subprocess.TimeoutExpired(command, timeout)

    monkeypatch.setattr(subprocess, "run", run)
    assert "took more than 20 minutes" in first_use(monkeypatch)


def test_an_sdist_builds_no_code_from_the_directories_around_it(monkeypatch):
    Path("PKG-INFO").write_text("Metadata-Version: 2.4\nName: tandem-actors\nVersion: 0\n")
    assert "no Go code" in first_use(monkeypatch)
