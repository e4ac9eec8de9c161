"""A large value has one copy in the caller, and one in the worker."""

import asyncio
import contextlib
import gc
import http.server
import random
import socket
import subprocess
import sys
import threading
import tracemalloc

import large
import numpy as np
import pytest
from support import Relay

import tandem
from tandem import _io_asyncio, _tagged, _wire
from tandem._signature import Signature

SIZE = 60 << 20
DATA = random.Random(0).randbytes(1_000_003)
HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: application/vnd.tandem.frames\r\nX-Tandem-Context: id\r\n"
BODY = b'{"type":"end","size":%d}\n%b' % (len(DATA), DATA)


@pytest.fixture(scope="module")
def app(command):
    with tandem.local(large.app):
        large.echo.remote(np.zeros(1))  # The worker imports numpy.
        yield


WAYS = {
    "bytes": large.echo_bytes.remote,
    "array": lambda data: large.echo.remote(np.frombuffer(data, "u1")),
    "timeout": lambda data: large.echo.options(timeout=600).remote(data),
    "asyncio": lambda data: asyncio.run(large.echo_bytes.remote.aio(data)),
    "map": lambda data: list(large.echo_bytes.map([data])).pop(),
    "stream": lambda data: list(large.once.stream(data)).pop(),
}


@pytest.mark.parametrize("way", WAYS)
def test_a_large_value_is_held_once_on_each_side(app, way):
    data = (DATA * 63)[:SIZE]
    large.peak.remote()
    tracemalloc.start()
    try:
        result = WAYS[way](data)
        _, in_caller = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert SIZE < in_caller < 1.2 * SIZE
    assert SIZE < large.peak.remote() < 1.2 * SIZE
    assert result.flags.writeable if way == "array" else type(result) is bytes
    is_equal = bytes(result) == data  # pytest would take long to show a difference.
    assert is_equal


def test_a_message_for_later_keeps_an_array_that_changes():
    signature, array = Signature(large.echo), np.zeros(1 << 16)
    message = signature.write_for_later([array], {})
    array += 1
    assert not signature.read_arguments(_tagged.copied(message))[1]["value"].any()


def chunked(*sizes):
    answer, rest = HEAD + b"Transfer-Encoding: chunked\r\n\r\n", BODY
    for size in *sizes, len(BODY) - sum(sizes), 0:
        answer, rest = answer + b"%x\r\n%b\r\n" % (size, rest[:size]), rest[size:]
    return answer


ANSWERS = {
    "length": HEAD + b"Content-Length: %d\r\n\r\n%b" % (len(BODY), BODY),
    "one chunk": chunked(),
    "chunks": chunked(5, 700_001, 1, 4096),
}


@pytest.fixture(params=["plain", "tls"])
def answering(request, connect):
    """Returns a client whose one connection gets these answers, and the relay for that."""
    context = request.getfixturevalue("authority")[1] if request.param == "tls" else None
    with socket.create_server(("127.0.0.1", 0)) as listener:
        relay = Relay(f"http://127.0.0.1:{listener.getsockname()[1]}", tls=context)

        def serve(answers):
            with listener.accept()[0] as peer, peer.makefile("rb") as file:
                for answer in answers:
                    while file.readline().strip():
                        pass
                    file.read(len("1"))
                    peer.sendall(answer)

        def start(*answers):
            threading.Thread(target=serve, args=[answers], daemon=True).start()
            return connect(relay.url, verify=False, retry=0), relay

        yield start
        relay.close()


@pytest.mark.parametrize("form", ANSWERS)
def test_a_large_result_is_read_directly_and_leaves_its_connection_open(answering, form, monkeypatch):
    direct, note_filled = [], _wire.FrameReader.note_filled
    monkeypatch.setattr(_wire.FrameReader, "note_filled", lambda self, n: (direct.append(n), note_filled(self, n)))
    monkeypatch.setattr("tandem._gateway.IDLE_TIMEOUT", 120)
    client, relay = answering(ANSWERS[form], ANSWERS[form])
    are_equal = [client.call("a/b", 1) == DATA for _ in range(2)]
    assert (are_equal, relay.connections) == ([True, True], 1)
    assert direct or not isinstance(client, tandem.Client)


@pytest.mark.parametrize("form", ANSWERS)
def test_a_large_result_that_breaks_off_is_an_error(answering, form):
    client, _ = answering(ANSWERS[form][:650_000])
    with pytest.raises(tandem.ConnectionLost):
        client.call("a/b", 1)
    gc.collect()  # It must not complain about what has come.


def test_a_large_argument_that_has_lost_its_worker_is_sent_once_more_even_without_retries(connect):
    resends = []

    class Busy(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            resends.append(self.headers["X-Tandem-Resend"])
            problem = b'{"code":"busy","status":429,"begun":false}'
            head = b"HTTP/1.1 429 Busy\r\nContent-Type: application/problem+json\r\nConnection: close\r\n"
            self.wfile.write(head + b"Content-Length: %d\r\n\r\n%b" % (len(problem), problem))

    with http.server.HTTPServer(("127.0.0.1", 0), Busy) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        client = connect(f"http://127.0.0.1:{server.server_port}", retry=0)
        for argument in DATA * 3, DATA:
            with pytest.raises(tandem.Unavailable):
                client.call("a/b", argument)
        server.shutdown()
    assert resends == ["true", None, None]


@pytest.mark.parametrize("connect", ["asyncio"], indirect=True)
def test_a_task_that_overtakes_another_damages_no_value(answering, monkeypatch):
    values, got, others = [bytes([i]) * 100_000 for i in range(40)], [], []
    body = b"".join(b'{"type":"value","size":%d}\n%b' % (len(value), value) for value in values)
    body = b'{"type":"started"}\n%b{"type":"end"}\n' % body
    _, relay = answering(HEAD + b"Content-Length: %d\r\n\r\n%b" % (len(body), body))
    data_received = _io_asyncio._Stream.data_received

    async def read(job):
        with contextlib.suppress(RuntimeError):  # Only one task can wait.
            got.append(await job.__anext__())

    async def main():
        async with tandem.AsyncClient(relay.url, verify=False, retry=0) as client, client.stream("a/b", 1) as job:

            def overtake(stream, data):
                if len(got) < 30 and not others:
                    others.append(asyncio.create_task(read(job)))
                data_received(stream, data)

            monkeypatch.setattr(_io_asyncio._Stream, "data_received", overtake)
            while len(got) < 30:
                await read(job)
                await asyncio.gather(*others)
                others.clear()
            got.extend([value async for value in job])

    asyncio.run(main())
    is_equal = got == values
    assert is_equal


READS_AT_EXIT = """
import atexit
atexit.register(lambda: (frames.feed(bytes(99_999)), print(len(frames.next()["result"]))))

from tandem import _wire
frames = _wire.FrameReader()
frames.feed(b'{"type":"end","size":100000}\\n1')
frames.next()
"""


def test_a_large_result_can_arrive_while_the_program_exits():
    done = subprocess.run([sys.executable, "-c", READS_AT_EXIT], capture_output=True, text=True, check=True)
    assert (done.stdout, done.stderr) == ("100000\n", "")
