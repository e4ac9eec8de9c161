"""Calls, streams and map."""

import hashlib
import io
import itertools
import os
import pickle
import queue
from pathlib import Path

import pytest
from support import written

import tandem


def test_any_key_addresses_an_entity(client):
    assert tandem.entity("a:b", "c/d %é") == "entity:a%3Ab:c%2Fd%20%25%C3%A9"
    for key in "", "..", "a/b ", b"\xff", "x" * 1000:
        with pytest.raises(tandem.NotFound, match='entities of kind "room"'):
            client.call((tandem.entity("room", key), "say"), "hi")


def test_bytes_come_from_anywhere(client):
    data = bytes(range(256)) * 1000
    Path("file").write_bytes(data)
    for arg in data, bytearray(data), Path("file"), io.BytesIO(data), iter([data[:5], data[5:]]):
        assert client.call("test/reverse", arg) == data[::-1]
    assert client.call("test/reverse", b"") == b""
    assert client.call("text/checksum", data) == hashlib.sha256(data).hexdigest()[:8]


def test_names_may_have_any_characters(client):
    for name in "a/b ?#%é", "..":
        with client.stream(f"{name}/run", {"args": ["hi"]}) as job:
            assert list(job) == ["hi"]
        assert client.exec(name, ["hi"]).stdout == b"hi\n"


def test_a_failure_has_its_traceback(client):
    with pytest.raises(tandem.RemoteError) as caught:
        client.call("test/fail", "the key")
    for error in caught.value, pickle.loads(pickle.dumps(caught.value)):
        assert "raise KeyError(arg)" in error.traceback
        assert "raise KeyError(arg)" in str(error)
        assert "KeyError" in error.type
        assert error.source.startswith("test@")
        assert error.begun


def test_errors_are_typed(client, connect):
    for kind, code, attempt in [
        (tandem.NotFound, "actor-not-found", lambda: client.call("nobody/echo")),
        (tandem.NotFound, "endpoint-not-found", lambda: client.call("test/nothing")),
        (tandem.NotFound, "endpoint-not-found", lambda: client.exec("test")),
        (tandem.BadRequest, "bad-request", lambda: client.call("text/count", 1)),
        (tandem.BadRequest, "streams", lambda: client.call("test/mirror")),
        (tandem.Denied, "token", lambda: connect(token="wrong").call("test/echo")),
        (tandem.Denied, "not-allowed", lambda: client.exec("sh", ["true"], env={"PATH": "/"})),
    ]:
        with pytest.raises(kind) as caught:
            attempt()
        assert caught.value.code == code


def test_wrong_use_fails_before_any_work(client):
    for kind, text, attempt in [
        (ValueError, "ACTOR/ENDPOINT", lambda: client.call("test")),
        (TypeError, "cannot be sent", lambda: client.call("test/echo", object())),
        (ValueError, "negative", lambda: client.call("test/echo", timeout=-1)),
        (ValueError, "control characters", lambda: client.call("test/echo", key="a\nb")),
        (FileNotFoundError, "missing", lambda: client.exec("gzip", input=Path("missing"))),
        (TypeError, "list of arguments", lambda: client.exec("sh", "echo hi")),
        (TypeError, "into a list", lambda: client.stream("test/mirror", input="file.txt").__enter__()),
        (RuntimeError, "with statement", lambda: client.stream("test/mirror").send(1)),
        (ValueError, "at least 1", lambda: client.map("test/echo", [1], concurrency=0)),
    ]:
        with pytest.raises(kind, match=text):
            attempt()


def test_a_client_asks_for_a_user(connect, logged_in):
    assert connect(on_behalf_of="Zoë").call("test/about")["caller"] == "alice/Zoë"


def test_a_key_runs_a_call_once(client):
    key = os.urandom(8).hex()
    assert client.call("test/about", key=key, timeout=600) == client.call("test/about", key=key, timeout=60)


def test_each_message_is_passed_on_at_once(client):
    with client.stream("test/mirror") as job:
        for message in "a", None, {"b": [1]}, b"\xff\n", b"", b"x" * 3_000_000:
            assert job.send(message)
            assert next(job) == message
        job.end_input()
        assert job.result() == 6
        assert not job.send("late")


def test_input_that_waits_for_output_is_not_held_back(logged_in):
    answers = queue.SimpleQueue()

    def questions():
        for n in range(3):
            yield n
            assert answers.get() == n

    with tandem.Client() as client, client.stream("test/mirror", input=questions()) as job:
        for answer in job:
            answers.put(answer)
        assert job.result() == 3


def test_input_keeps_its_order(client):
    messages = [*range(500), b"bytes", b"", b"more", *"text"]
    with client.stream("test/mirror", input=iter(messages)) as job:
        assert list(job) == messages
    with client.stream("test/mirror", input=[]) as job:
        assert job.result() == 0


def test_files_stream_to_a_worker_and_back(client):
    data = os.urandom(3_500_000)
    Path("in").write_bytes(data)
    with client.stream("test/mirror", input=Path("in")) as job:
        job.save("out")
    assert Path("out").read_bytes() == data
    with client.stream("test/digest", input=data) as job:
        assert job.result() == hashlib.sha256(data).hexdigest()


def test_map_keeps_the_order_and_reads_lazily(client):
    inputs = itertools.count()
    with client.map("test/echo", inputs, concurrency=3) as results:
        assert list(itertools.islice(results, 30)) == list(range(30))
    assert next(inputs) <= 30 + 3 * 8


def test_map_is_not_limited_by_a_pool_of_connections(client):
    with client.map("test/meet", [110] * 110, concurrency=110, ordered=False) as results:
        assert len(list(results)) == 110


def test_map_can_return_failures(client):
    with client.map("text/count", ["a b", 1, "c"], return_exceptions=True) as results:
        two, failure, one = results
    assert (two, type(failure), one) == (2, tandem.BadRequest, 1)


def test_a_failure_in_a_map_cancels_the_rest(logged_in, tmp_path):
    def inputs():
        yield str(tmp_path / "job")
        written(tmp_path / "job.begun")
        yield None  # No path.

    with tandem.Client() as client, pytest.raises(tandem.RemoteError, match="TypeError"):
        list(client.map("test/wait", inputs()))
    assert written(tmp_path / "job.ended").endswith("input 1 of the map has failed with RemoteError")
