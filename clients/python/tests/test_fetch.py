"""Fetching never destroys."""

import contextlib
import io
import os
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tarfile import TarInfo

import pytest

import tandem
from tandem import _fetch
from tandem._decide import DIRECTORY, Facts, decide


@pytest.mark.parametrize(
    ("fetched", "sent", "local", "flags", "action"),
    [
        ("a", "a", "a", "from_here", "skip"),
        ("a", "a", "edit", "from_here newer", "skip"),
        ("a", "a", None, "from_here copy", "skip"),
        ("a", "a", "a", "from_here touched", "touch"),
        ("a", "a", "edit", "from_here touched", "skip"),
        ("a", "a", None, "from_here touched", "write"),
        ("a", "a", None, "", "skip"),
        ("a", "a", "old", "touched", "write"),
        ("a", "a", None, "touched", "write"),
        ("a", "a", "edit", "touched newer", "skip"),
        ("a", "a", None, "copy", "write"),
        ("a", "a", "old", "copy", "write"),
        ("a", "a", "edit", "copy newer", "skip"),
        ("a", "a", "old", "copy broken", "keep both"),
        ("b", "a", "a", "from_here newer", "write"),
        ("b", "a", "edit", "from_here", "keep both"),
        ("b", "a", "b", "from_here newer", "write"),
        ("b", "a", None, "from_here", "write"),
        ("b", "a", "old", "", "write"),
        ("b", "a", "a", "newer", "keep both"),
        ("b", None, "old", "", "write"),
        ("b", None, "edit", "copy newer", "keep both"),
        ("b", None, "b", "newer", "write"),
        ("b", None, DIRECTORY, "", "keep both"),
        ("b", None, "old", "broken", "keep both"),
        ("b", "a", "a", "from_here broken", "keep both"),
        ("b", None, "b", "broken", "write"),
        ("b", None, None, "broken", "write"),
    ],
)
def test_decide(fetched, sent, local, flags, action):
    assert decide(Facts(fetched, sent, local, **{f"is_{flag}": True for flag in flags.split()})) == action


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def tree():
    """Returns the files and links here. The digits in the name of a conflict's result become a question mark."""
    paths = [Path(top, name) for top, directories, files in os.walk(".") for name in directories + files]
    found = {str(p): f"-> {os.readlink(p)}" if p.is_symlink() else p.is_file() and p.read_text() for p in paths}
    return {re.sub(r"\.tandem-[0-9a-f]{8}\b", "?", name): text for name, text in found.items() if text is not False}


@contextlib.contextmanager
def meanwhile(client, script, **options):
    """Runs its block after the files were sent, and before the script."""
    with client.spawn("sh", [f"echo; cat; {script}"], **options) as job:
        next(job)
        time.sleep(0.02)  # The clock of a file system moves in steps.
        yield job
        job.end_input()
        job.result()


def test_what_the_job_has_not_touched_stays_as_it_is_here(client):
    write({"a.go": "old", "b.go": "old", "gone/c.go": "old", "d.go": "old"})
    inode = Path("d.go").stat().st_ino
    with meanwhile(client, "printf new > a.go", send=".", fetch=["**/*.go", "gone", "b.go"]) as job:
        write({"b.go": "edit"})
        Path("gone/c.go").unlink()
        Path("gone").rmdir()
    assert tree() == {"a.go": "new", "b.go": "edit", "d.go": "old"}
    assert not Path("gone").exists()
    assert Path("d.go").stat().st_ino == inode
    assert job.result().files == [Path("a.go"), Path("b.go"), Path("d.go")]


def test_a_new_mode_or_time_is_applied(client):
    write({"run": "", "stamp": "", "edited": ""})
    with meanwhile(client, "chmod u+x run edited; touch -t 200106150000 stamp", send=".", fetch="."):
        write({"edited": "edit"})
    assert [name for name in os.listdir() if os.stat(name).st_mode & 0o100] == ["run"]
    assert [name for name in os.listdir() if os.stat(name).st_mtime < 1e9] == ["stamp"]


def test_an_untouched_file_is_copied_only_to_a_named_directory(client):
    write({"src/a": "a", "src/b": "b", "out/a": "old", "out/b": "old"})
    assert client.exec("sh", [":"], send={".": "src"}, fetch=[".", "[a]"]).files == []
    with meanwhile(client, ":", send={".": "src", "c": b"c"}, fetch=".", into="out") as job:
        write({"out/b": "edit"})
    assert tree() == {"src/a": "a", "src/b": "b", "out/a": "a", "out/b": "edit", "out/c": "c"}
    assert job.result().files == [Path("out/a"), Path("out/c")]


def test_an_untouched_file_is_copied_if_a_pattern_names_it(client):
    write({"src/a": "a", "src/b": "b", "src/d/c": "c", "src/e*": "e"})
    done = client.exec("sh", [":"], send={".": "src"}, fetch=["a", "b*", "d", r"e\*"])
    assert done.files == [Path("a"), Path("d/c"), Path("e*")]


def test_a_file_that_the_job_has_written_with_the_same_bytes_is_a_result(client):
    write({"src/z": "z\n", "gone": "g\n", "v1": "v\n"})
    Path("latest").symlink_to("v1")
    send = {"z": "src/z", "gone": "gone", "latest": "latest", "bytes": b"b"}
    with meanwhile(client, "sort -o z z; touch gone latest", send=send, fetch="*"):
        Path("gone").unlink()
    assert tree() == {"src/z": "z\n", "z": "z\n", "gone": "g\n", "v1": "v\n", "latest": "v\n", "bytes": "b"}


def test_a_time_that_was_rounded_down_is_unchanged(client):
    write({"src/rounded": "", "src/older": ""})
    for name in os.listdir("src"):
        os.utime(f"src/{name}", (10**9, 10**9))
    script = "export TZ=UTC; touch -t 200109090146.38 rounded; touch -t 200109090146.36 older"
    assert client.exec("sh", [script], send={".": "src"}, fetch=".").files == [Path("older")]


@pytest.mark.parametrize(("into", "below"), [(".", "o/"), ("o", "")])
def test_a_directory_that_is_moved_into_place_keeps_its_files(client, into, below):
    write({"n/b": "mine", "n/d/c": "mine", "n/same": "new"})
    script = f"mkdir -p {below}A {below}d; for f in a b d/c same; do printf new > {below}$f; done"
    with pytest.raises(tandem.FetchConflict), meanwhile(client, script, fetch=".", into=into):
        Path("n").rename("o")
    results = dict.fromkeys(["o/a", "o/b?", "o/d/c?", "o/same"], "new")
    assert tree() == {"o/b": "mine", "o/d/c": "mine", **results}


def test_a_directory_that_was_moved_earlier_or_has_new_files_is_no_conflict(client):
    write({"n/a": "old", "p/a": "old"})
    time.sleep(0.02)
    Path("n").rename("o")
    with meanwhile(client, "mkdir o p q; for f in o/a p/a q/a q/b; do printf new > $f; done", fetch="."):
        client.exec("sh", ["mkdir p q; printf new > p/b; printf new > q/a"], fetch=".")
    assert tree() == dict.fromkeys(["o/a", "p/a", "p/b", "q/a", "q/b"], "new")


def test_the_place_of_a_sent_file_may_have_another_name(client):
    write({"src/a": "old", "src/b": "old"})
    Path("alias").symlink_to("src")
    with meanwhile(client, "printf new > a", send={".": "alias"}, fetch=".", into="src"):
        write({"src/a": "old"})
        Path("src/b").unlink()
    assert tree() == {"src/a": "new", "alias": "-> src"}


def test_a_link_that_was_sent_as_a_file_is_no_conflict(client):
    write({"v1": "old"})
    Path("latest").symlink_to("v1")
    client.exec("sh", [":"], send="latest", fetch="latest")
    assert tree() == {"v1": "old", "latest": "-> v1"}
    client.exec("sh", ["printf new > latest"], send="latest", fetch="latest")
    assert tree() == {"v1": "old", "latest": "new"}


def test_a_conflict_keeps_both_and_fails(client):
    long = "é" * 127
    write({"sent": "old", "other": "old", "z": "old", "dir/a": "mine", "file": "mine"})
    script = f"mkdir file; for f in sent other same z dir file/a {long}; do printf new > $f; done; echo out; exit 3"
    options = {"send": "sent", "fetch": ".", "check": False}
    with pytest.raises(tandem.FetchConflict) as caught, meanwhile(client, script, **options):
        write({"sent": "odd", "other": "edit", "same": "new", long: "edit"})
    mine = {"sent": "odd", "other": "edit", "dir/a": "mine", "file": "mine", long: "edit"}
    results = ["sent?", "other?", "same", "z", "dir?", "file?/a", "é" * 119 + "?"]
    assert tree() == {**mine, **dict.fromkeys(results, "new")}
    assert caught.value.completed.status == 3
    assert len(caught.value.conflicts) == 5
    assert f"local sent, and wrote the result to {caught.value.conflicts[Path('sent')]}" in str(caught.value)


def test_two_calls_that_fetch_to_one_path_keep_both_results(client):
    with pytest.raises(tandem.FetchConflict) as caught, meanwhile(client, "printf 2 > out; exit 1", fetch="out"):
        client.exec("sh", ["printf 1 > out"], fetch="out")
    assert tree() == {"out": "1", "out?": "2"}
    assert caught.value.__cause__.status == 1
    client.exec("sh", ["printf 3 > out"], fetch="out")
    assert tree()["out"] == "3"


def place(ledger, text):
    """Fetches the file out with that text, and returns the number of conflicts."""
    folder, info = _fetch.Folder(Path(), ledger), TarInfo("out")
    info.size = len(text)
    folder.add(Path("out"), info, io.BytesIO(text.encode()))
    return len(folder.conflicts)


def test_no_thread_writes_between_the_look_and_the_rename_of_another(monkeypatch):
    ledger, both, replace = _fetch.Ledger(began=0), threading.Barrier(2), Path.replace

    def slow_replace(path, target):
        with contextlib.suppress(threading.BrokenBarrierError):
            both.wait(0.3)
        replace(path, target)

    monkeypatch.setattr(Path, "replace", slow_replace)
    with ThreadPoolExecutor() as threads:
        assert sum(threads.map(place, [ledger] * 2, "12")) == 1
    assert sorted(tree().values()) == ["1", "2"]


@pytest.mark.parametrize("hours", [-1, 1])
def test_the_clock_of_the_file_system_may_be_wrong(monkeypatch, hours):
    now = time.time_ns
    monkeypatch.setattr(time, "time_ns", lambda: now() + hours * 3600 * 10**9)
    write({"out": "old"})
    assert place(_fetch.Ledger(began=time.time_ns() + 60 * 10**9), "1") == 0
    assert place(_fetch.Ledger(began=time.time_ns() - 60 * 10**9), "2") == 1


def test_a_link_to_a_file_that_is_not_fetched_brings_the_content(client):
    write({"latest": "yesterday"})
    client.exec("sh", ["printf today > epoch; ln -s epoch latest"], fetch="latest")
    assert tree() == {"latest": "today"}


def test_links_are_placed_after_their_targets(client):
    write({"a": "old", "b": "old", "c": "old", "sent": "sent"})
    script = "mkdir z; printf new > z/f; ln -s b a; ln -s y/f b; ln -s z y; ln -s sent c"
    client.exec("sh", [script], send="sent", fetch=["[abcyz]"])
    assert tree() == {"a": "-> b", "b": "-> y/f", "c": "-> sent", "y": "-> z", "z/f": "new", "sent": "sent"}


def test_a_link_that_leads_to_no_file_of_the_job_replaces_nothing(client):
    write({"a": "mine", "b": "mine", "c": "mine", "loop": "mine", "unrelated": "mine", "elsewhere": "mine"})
    Path("back").symlink_to("c")
    Path("d").symlink_to("a")
    write({"e": "mine"})
    os.link("e", "twin")  # Two names of one file, as "e" and "E" are on some file systems.
    links = {"a": "unrelated", "b": "elsewhere", "c": "back", "d": "none", "e": "twin", "loop": "loop"}
    script = "".join(f"ln -s {target} {name}; " for name, target in links.items()) + "ln -s none new"
    before = tree()
    with pytest.raises(tandem.FetchConflict, match="new is a link to none"):
        client.exec("sh", [script], send={"elsewhere": b"", "back": "back", "twin": "twin"}, fetch=[*links, "new"])
    assert tree() == {**before, "new": "-> none", **{f"{name}?": f"-> {target}" for name, target in links.items()}}


@pytest.mark.parametrize(("pattern", "link"), [("l", "l"), ("*", "l"), ("d/*", "d/l")])
def test_a_new_link_to_nothing_fails_if_it_is_asked_for_itself(client, pattern, link):
    script = f"mkdir d; ln -s none {link}"
    for _ in range(2):  # The second call finds the link here.
        with pytest.raises(tandem.FetchConflict, match=f"{link} is a link to none"):
            client.exec("sh", [script], fetch=pattern, check=False)
    with pytest.warns(UserWarning, match=f"{link} is a link to none"):
        client.exec("sh", [script], fetch=[pattern, Path(link).parent], into="whole")
