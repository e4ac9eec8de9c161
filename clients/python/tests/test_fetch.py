"""Fetching never destroys."""

import contextlib
import io
import os
import re
import threading
import time
import warnings
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tarfile import TarInfo

import cases
import pytest

import tandem
from tandem import _archive, _fetch, _manifest


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def tree() -> str:
    """Describes the files and links here, as the field files of a case does."""
    paths = [Path(top, name) for top, directories, files in os.walk(".") for name in directories + files]
    found = [f"{p}->{os.readlink(p)}" for p in paths if p.is_symlink()]
    found += [f"{p}={p.read_text().strip()}" for p in paths if not p.is_symlink() and p.is_file()]
    return " ".join(sorted(re.sub(r"\.tandem-[0-9a-f]{8}\b", "~", text) for text in found))


@contextlib.contextmanager
def meanwhile(client, script, **options):
    """Runs its block after the files were sent, and before the script."""
    with client.spawn("sh", [f"echo; cat; {script}"], **options) as job:
        next(job)
        time.sleep(0.02)  # The clock of a file system moves in steps.
        yield job
        job.end_input()
        job.result()


@pytest.fixture
def here(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    os.mkdir("here")
    monkeypatch.chdir("here")
    umask = os.umask(0o022)
    yield
    os.umask(umask)


def fetch(case: cases.Case) -> None:
    wanted, into = case["fetch"].split(), Path(case["into"])
    if case["archive"]:
        archive = io.BytesIO()
        archive.write(cases.shell("mkdir ../pool; cd ../pool; " + case["archive"]))
        _archive.unpack(archive, _fetch.Folder(into, _manifest.Manifest(), wanted), wanted)
        return
    send = {"." if path.endswith("/.") else path: path for path in case["send"].split()}
    script = "set -e; umask 022; " + case["job"]
    with tandem.Client() as client, meanwhile(client, script, send=send or None, fetch=wanted, into=into):
        cases.shell(case["meanwhile"])


def outcome(case: cases.Case) -> str:
    try:
        with warnings.catch_warnings(record=True) as said:
            warnings.filterwarnings("always", ".* is a link to .*, which was not fetched")
            fetch(case)
    except tandem.FetchConflict:
        return "conflict"
    except tandem.Error as error:
        if error.code != "fetch":
            raise
        return "missing" if isinstance(error, tandem.NotFound) else "refused"
    return "warning" if any(each.category is UserWarning for each in said) else "ok"


@cases.each("fetch.txt")
@pytest.mark.usefixtures("logged_in", "here")
def test_shared_case(case: cases.Case) -> None:
    cases.shell(case["before"])
    for _ in range(int(case["times"])):
        assert outcome(case) == case["outcome"]
    assert tree() == case["files"]
    cases.shell(case["check"])


def test_the_result_lists_the_files_that_are_here(client):
    write({"a": "old", "b": "old", "gone": "old", "src/c": "old", "src/d": "old"})
    send = {"a": "a", "b": "b", "gone": "gone", ".": "src", "bytes": b"always a result"}
    with meanwhile(client, "printf new > a", send=send, fetch=["*", "d"]) as job:
        Path("gone").unlink()
    assert job.result().files == [Path("a"), Path("b"), Path("bytes"), Path("d")]
    with meanwhile(client, ":", send={".": "src"}, fetch=".", into="out") as job:
        write({"out/c": "edit"})
    assert job.result().files == [Path("out/d")]


def test_a_conflict_says_where_the_results_are(client):
    write({"file": "mine"})
    script = "mkdir file; touch a file/a file/b; ln -s none link; exit 3"
    with pytest.raises(tandem.FetchConflict) as caught, meanwhile(client, script, fetch="*", check=False):
        write({"a": "edit"})
    assert caught.value.completed.status == 3
    assert list(caught.value.conflicts) == [Path("a"), Path("file")]
    assert f"local a, and wrote the result to {caught.value.conflicts[Path('a')]}" in str(caught.value)
    assert "link is a link to none" in str(caught.value)


def test_two_calls_that_fetch_to_one_path_keep_both_results(client):
    with pytest.raises(tandem.FetchConflict) as caught, meanwhile(client, "printf 2 > out; exit 1", fetch="out"):
        client.exec("sh", ["printf 1 > out"], fetch="out")
    assert tree() == "out=1 out~=2"
    assert caught.value.__cause__.status == 1
    client.exec("sh", ["printf 3 > out"], fetch="out")
    assert tree() == "out=3 out~=2"


def install(manifest, text):
    """Fetches the file out with that text, and returns the number of conflicts."""
    folder, info = _fetch.Folder(Path(), manifest), TarInfo("out")
    info.size = len(text)
    folder.add(Path("out"), info, io.BytesIO(text.encode()))
    return len(folder.conflicts)


def test_no_thread_writes_between_the_look_and_the_rename_of_another(monkeypatch):
    manifest, both, replace = _manifest.Manifest(began=0), threading.Barrier(2), Path.replace

    def slow_replace(path, target):
        with contextlib.suppress(threading.BrokenBarrierError):
            both.wait(0.3)
        replace(path, target)

    monkeypatch.setattr(Path, "replace", slow_replace)
    with ThreadPoolExecutor() as threads:
        assert sum(threads.map(install, [manifest] * 2, "12")) == 1
    assert tree() in ("out=1 out~=2", "out=2 out~=1")


@pytest.mark.parametrize("hours", [-1, 1])
def test_the_clock_of_the_file_system_may_be_wrong(monkeypatch, hours):
    now = time.time_ns
    monkeypatch.setattr(time, "time_ns", lambda: now() + hours * 3600 * 10**9)
    write({"out": "old"})
    assert install(_manifest.Manifest(began=time.time_ns() + 60 * 10**9), "1") == 0
    assert install(_manifest.Manifest(began=time.time_ns() - 60 * 10**9), "2") == 1
