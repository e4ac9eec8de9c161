"""Frames and archives, without a cluster."""

import io
import os
import tarfile
from pathlib import Path

import pytest

import tandem
from tandem import _archive, _fetch, _manifest, _wire


def test_frames_may_be_cut_anywhere():
    stream = b'{"type":"stdout","size":3}\n\n{\xff{"type":"stderr","value":"\xc3\xa9"}\n{"type":"end","size":0}\n'
    for size in range(1, len(stream) + 1):
        reader, got = _wire.FrameReader(), []
        for start in range(0, len(stream), size):
            reader.feed(stream[start : start + size])
            got += [frame.get("value", frame.get("result")) for frame in iter(reader.next, None)]
        assert got == [b"\n{\xff", "é".encode(), b""]


@pytest.mark.parametrize(
    ("line", "values"),
    [
        (b'{"type":"value","value":{"a":"\\n"}}', [0, {"a": "\n"}, 2]),
        (b'{"type":"value","value":1,"seq":7}', None),
        (b'{"type":"value","value":1},{"type":"value","value":1}', None),
        (b'{"type":"value","value":', None),
    ],
)
def test_only_plain_values_are_parsed_together(line, values):
    reader = _wire.FrameReader()
    reader.feed(b'{"type":"value","value":0}\n%b\n{"type":"value","value":2}\n{"type":"value","value":3' % line)
    assert list(reader.values() or ()) == (values or [])
    assert reader.next() == (None if values else {"type": "value", "value": 0})


def unpack(wanted, *entries):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for name, kind, link in entries:
            info = tarfile.TarInfo(name)
            info.type, info.linkname, info.mode = kind, link, 0o4777
            tar.addfile(info)
    return _archive.unpack(archive, _fetch.Folder(Path("into"), _manifest.Manifest()), wanted)


def file(name):
    return name, tarfile.REGTYPE, ""


def link(name, target):
    return name, tarfile.SYMTYPE, target


@pytest.fixture
def outside(tmp_path):
    """Makes the directory into, with links that lead to the directory outside, which must not change."""
    outside = tmp_path / "outside"
    outside.mkdir()
    (outside / "file").write_text("mine")
    Path("into").mkdir()
    Path("into/old").symlink_to(outside)
    Path("into/old-file").symlink_to(outside / "file")
    yield outside
    assert (os.listdir(outside), (outside / "file").read_text()) == (["file"], "mine")


@pytest.mark.parametrize("entries", [[link("a/up", ".."), link("a/up/b", "../outside")], [file(".")]])
def test_entries_that_no_directory_can_have_are_refused(outside, entries):
    with pytest.raises(tandem.Error, match="will not unpack"):
        unpack(["."], *entries)


def test_names_of_sent_files(outside):
    Path("src").mkdir()
    Path("src/a").touch()

    def names(files, *exclude):
        return [info.name for info, _ in _archive.collect(files, exclude)]

    assert names(["./src/", "src/a", outside / "file"]) == ["src", "src/a", "file"]
    assert names({".": "src", "b/c": b""}) == ["a", "b/c"]
    assert names("src", "a") == names("src", "s*/a") == names("src", "/src/a") == ["src"]
    assert names("src", "src/[!b]") == names("src", "src/[a-]") == names("src", "src/[]a]") == ["src"]
    assert names("src", "/a") == ["src", "src/a"]
    Path("src/.tandem-part-1").touch()
    assert names("src") == ["src", "src/a"]
    assert names("src/.tandem-part-1") == ["src/.tandem-part-1"]
    with pytest.raises(FileNotFoundError):
        names(".tandem-part-2")
    with pytest.warns(UserWarning, match="leads out"):
        assert names("into") == ["into"]
    for files, text in ({"../a": b""}, "leads out"), ({"a": b"", ".": "src"}, "two files"):
        with pytest.raises(ValueError, match=text):
            names(files)


def test_a_pattern_that_ends_in_a_slash_excludes_only_directories():
    Path("a/build").mkdir(parents=True)
    Path("a/build/x").touch()
    Path("a/y").touch()
    Path("b").mkdir()
    Path("b/build").symlink_to("../a")
    Path("build").touch()

    def names(exclude):
        return [info.name for info, _ in _archive.collect(".", exclude)]

    assert names("build/") == names(["*/build/"]) == names("/a/build/") == ["a", "a/y", "b", "b/build", "build"]
    assert names("build") == ["a", "a/y", "b"]
