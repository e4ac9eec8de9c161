"""Programs, and their files."""

import asyncio
import gzip
import io
import os
import tracemalloc
from pathlib import Path

import pytest

import tandem


def test_output_and_status(client):
    done = client.exec("sh", [r"printf 'a\377'; echo b >&2; exit 3"], check=False)
    assert (done.status, done.stdout, done.stderr) == (3, b"a\xff", b"b\n")
    assert client.exec("sh", ["echo a; echo b >&2; echo c"], merge=True).stdout == b"a\nb\nc\n"
    assert client.exec("sh", ["cat"]).stdout == b""  # Its input is ended.
    with pytest.raises(tandem.ExitError, match="last words") as caught:
        client.exec("sh", ["echo last words >&2; kill -TERM $$"], stderr="log")
    assert (caught.value.status, Path("log").read_text()) == (143, "last words\n")
    assert "TERM" in caught.value.signal.upper()


def test_arguments_arrive_unchanged(client):
    args = ["a b", "", "é", b"\xff", Path("p/q"), 7]
    done = client.exec("sh", ['printf "%s|" "$GREETING" "$@"', "sh", *args], env={"GREETING": "hi"})
    assert done.stdout == "hi|a b||é|".encode() + b"\xff|p/q|7|"


def test_input_comes_from_anywhere(client):
    data = b"line\r\n" * 1000
    Path("in").write_bytes(data)
    Path("in.gz").write_bytes(gzip.compress(data))
    reader, writer = os.pipe()
    os.write(writer, data)
    os.close(writer)
    with open("in", "rb") as file, open("in", newline="") as text, gzip.open("in.gz") as packed, open(reader) as pipe:
        for input in data, data.decode(), Path("in"), file, text, packed, pipe, data.splitlines(keepends=True):
            assert client.exec("sh", ["cat"], input=input).stdout == data


def test_asyncio_takes_asynchronous_input(logged_in):
    class Upload:
        def __init__(self):
            self.file = io.BytesIO(b"ab")

        async def read(self, size):
            return self.file.read(1)

    async def letters():
        yield "a"
        yield b"b"

    async def main():
        async with tandem.AsyncClient() as client:
            results = client.map(lambda input: client.exec("sh", ["cat"], input=input), [letters(), Upload()])
            return [done.stdout async for done in results]

    assert asyncio.run(main()) == [b"ab", b"ab"]


def test_output_goes_anywhere(client):
    binary, text = io.BytesIO(), io.StringIO()
    assert client.exec("sh", ["echo é; echo é >&2"], stdout=binary, stderr=text).stdout == b""
    assert (binary.getvalue(), text.getvalue()) == ("é\n".encode(), "é\n")
    client.exec("sh", ["echo a; echo a >&2"], stdout="both", stderr="both")
    with pytest.raises(ValueError, match="both input and output"):
        client.exec("gzip", input=Path("both"), stdout="both")
    assert Path("both").read_text() == "a\na\n"


def test_the_output_is_not_among_the_files_that_are_sent(client):
    Path("source").write_text("text")
    for _ in range(2):
        client.exec("sh", ["ls"], send=".", stdout="log")
        assert Path("log").read_text() == "source\n"
    with pytest.raises(ValueError, match="both input and output"):
        client.exec("sh", ["cat source"], send="source", stdout="source")
    assert Path("source").read_text() == "text"


def test_large_input_and_output_are_never_held_whole(client):
    block = os.urandom(1 << 20)
    tracemalloc.start()
    try:
        client.exec("sh", ["cat"], input=(block + b"!" for _ in range(32)), stdout="out")
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 16 << 20
    assert Path("out").read_bytes() == (block + b"!") * 32


def test_a_program_need_not_read_all_input(client):
    assert client.exec("sh", ["head -c 3"], input=iter(lambda: b"y" * 65536, None)).stdout == b"yyy"
    reader, writer = os.pipe()
    with open(reader, "rb") as silent, open(writer, "wb"):
        assert client.exec("sh", ["echo done"], input=silent).stdout == b"done\n"


def test_a_dialog_after_files(client):
    with client.spawn("sh", ["cat first -"], send={"first": b"1\n"}) as job:
        assert next(job) == ("stdout", b"1\n")
        job.send("2\n")
        assert next(job) == ("stdout", b"2\n")
        job.end_input()
        assert job.result().status == 0


def test_a_directory_goes_there_and_back(client):
    odd = "é " + "x" * 200
    Path("src/empty").mkdir(parents=True)
    Path("src", odd).write_bytes(b"data")
    Path("src/run").write_text('#!/bin/sh\ncat > "from stdin"\n')
    Path("src/run").chmod(0o755)
    Path("src/link").symlink_to(odd)
    done = client.exec("sh", ["./run"], input=b"in", dir="src", send="src", fetch="src", into="back/here")
    back = Path("back/here/src")
    assert sorted(done.files) == sorted(back / name for name in (odd, "run", "link", "from stdin"))
    assert (back / "link").is_symlink()
    assert (back / "link").read_bytes() + (back / "from stdin").read_bytes() == b"datain"
    assert os.access(back / "run", os.X_OK)
    assert (back / "empty").is_dir()


def test_fetch_says_what_is_missing(client):
    with pytest.raises(tandem.NotFound, match=r"no 'b\.png'"):
        client.exec("sh", ["touch a.txt"], fetch=["*.txt", "b.png"])
    with pytest.raises(tandem.ExitError) as caught:
        client.exec("sh", ["touch report; exit 1"], fetch=["report", "b.png"])
    assert caught.value.completed.files == [Path("report")]
    assert sorted(os.listdir()) == ["a.txt", "report"]


def test_names_need_not_be_utf_8(client):
    name = os.fsdecode(b"caf\xe9")
    try:
        Path(name).mkdir()
    except OSError as error:
        pytest.skip(f"the file system takes only UTF-8: {error}")
    done = client.exec(
        "sh", ['printf new > "$0"; touch ../plain', name], dir=name, send=name, fetch=[Path(name, name), "plain"]
    )
    assert done.files == [Path(name, name), Path("plain")]
    assert done.files[0].read_text() == "new"
    assert client.exec("sh", ['printf %s "$GREETING"'], env={"GREETING": name}).stdout == b"caf\xe9"
