"""A large value is read straight into its own memory."""

import json
import random
import tracemalloc

import numpy as np
import pytest

import tandem
from tandem import _tagged, _wire, worker
from tandem._signature import Signature


def function(x):
    pass


SIGNATURE = Signature(function)


def framed(message):
    return json.dumps({"type": "value", "size": len(message)}).encode() + b"\n" + message


def at_client(message, step):
    """Returns message as a client gets it in pieces of step bytes, and checks that the next frame is whole."""
    data, reader, frames = framed(message) + framed(b"next"), _wire.FrameReader(_tagged.receive), []
    for start in range(0, len(data), step):
        reader.feed(data[start : start + step])
        frames += iter(reader.next, None)
    assert [frame["value"] for frame in frames[1:]] == [b"next"]
    return frames[0]["value"]


def at_worker(message, step, monkeypatch):
    """Is like at_client, for a worker."""
    rest, pipe = memoryview(message + b"next")[step:], worker._Input()
    pipe.data = (message + b"next")[:step]

    def readv(_, views):
        nonlocal rest
        count = min(step, len(views[0]))
        views[0][:count], rest = rest[:count], rest[count:]
        return count

    monkeypatch.setattr(worker.os, "readv", readv)
    arrived = pipe.read(len(message), _tagged.receive)
    assert pipe.read(4) == b"next"
    return arrived


@pytest.fixture(params=["client", "worker"])
def arrive(request, monkeypatch):
    return at_client if request.param == "client" else lambda message, step: at_worker(message, step, monkeypatch)


@pytest.mark.parametrize("count", [1, 3, 1000])  # The last has a head that is too long.
@pytest.mark.parametrize("step", [7, 4096, 100_000])
def test_parts_arrive_equal(arrive, count, step):
    rng = random.Random(count)
    sizes = [70_001] + [rng.choice([0, 1, 16, 50]) for _ in range(count - 1)]
    value = [[rng.randbytes(size), np.frombuffer(rng.randbytes(size * 2), "u2")] for size in sizes]
    arrived = SIGNATURE.read_arguments(arrive(SIGNATURE.write_arguments([value], {}), step))[1]["x"]
    assert [(type(data), data, array.tolist()) for data, array in arrived] == [(bytes, d, a.tolist()) for d, a in value]
    assert all(array.flags.writeable and array.flags.aligned for _, array in arrived)


@pytest.mark.parametrize("size", [1, 9, 4096, 4097, 70_000])
def test_other_bytes_arrive_as_they_are(arrive, size):
    message = random.Random(size).randbytes(size)
    arrived = arrive(message, 5)
    assert (type(arrived), arrived) == (bytes, message)


@pytest.mark.parametrize("head", [b"[1,[70001]]", b"[1,[1e400]]", b"[1,[140000,-70000]]", b"[1,5]", b"{", b"7"])
def test_a_damaged_message_is_read_to_its_end_and_refused(arrive, head):
    start = _tagged.MAGIC + len(head).to_bytes(4, "big") + head
    with pytest.raises(tandem.BadValue, match="damaged"):
        SIGNATURE.read_arguments(arrive(start + bytes(-len(start) % 16 + 70_000), 1000))


VALUES = {
    "bytes": lambda: bytes(8 << 20),
    "both": lambda: {"a": np.zeros(1 << 19), "b": bytes(4 << 20)},
    "above the default limit": lambda: np.zeros(65 << 20, "u1"),
}


@pytest.mark.parametrize("name", VALUES)
def test_a_value_takes_its_memory_once(arrive, name):
    message = SIGNATURE.write_arguments([VALUES[name]()], {})
    arrived = arrive(message, 1 << 16)
    tracemalloc.start()
    try:
        SIGNATURE.read_arguments(arrived)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 1 << 20


def test_an_impossible_size_reserves_no_memory():
    reader = _wire.FrameReader(_tagged.receive)
    reader.feed(json.dumps({"type": "value", "size": 1 << 60}).encode() + b"\n" + bytes(70_000))
    assert reader.next() is None
