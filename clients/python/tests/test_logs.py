"""What functions print."""

import asyncio

import pytest
from printing import count, train

import tandem


@pytest.fixture(scope="module")
def local(command):
    import printing

    with tandem.local(printing.app) as cluster, cluster.client() as client:
        yield client


@pytest.mark.parametrize(
    "call",
    [
        lambda client, logs: client.call("printing/train", {}, logs=logs),
        lambda client, logs: client.submit("printing/train", {}, logs=logs).result(),
        lambda client, logs: train.options(logs=logs).remote(),
        lambda client, logs: train.options(logs=logs, priority=1).remote(),
        lambda client, logs: asyncio.run(train.options(logs=logs).remote.aio()),
    ],
    ids=["call", "submit", "remote", "queued", "aio"],
)
def test_a_caller_can_see_what_a_function_prints(local, call):
    pieces = []
    assert call(local, pieces.append) == 7
    assert set(pieces) == {("stdout", "époque 1\n".encode()), ("stderr", b"WARNING:root:careful\n")}


def test_logs_go_to_standard_error(local, capsys):
    assert local.call("printing/train", {}, logs=True) == 7
    out, err = capsys.readouterr()
    assert not out
    assert "époque 1\n" in err


def test_logs_are_no_values(local):
    run, pieces = count.queue(), []
    assert list(local.attach(run.id)) == list(local.attach(run.id, logs=pieces.append)) == [1, 2]
    assert list(count.stream()) == list(count.options(logs=pieces.append).stream()) == [1, 2]
    assert list(count.options(logs=pieces.append).attach(run.id).stream()) == [1, 2]
    assert pieces == [("stdout", b"between\n")] * 3
