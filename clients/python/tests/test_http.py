"""HTTP as servers and proxies speak it, and as they must not."""

import asyncio
import contextlib
import os
import queue
import select
import shutil
import socket
import subprocess
import sys
import threading

import pytest
from support import SLEEPER, are_gone, eventually

import tandem
from tandem import _route
from tandem._dial import Dialer
from tandem._http import ProtocolError, Response, _parse_head
from tandem._io_asyncio import AsyncIO

END = b'{"type":"end","result":"done"}\n'
HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: application/vnd.tandem.frames\r\nX-Tandem-Context: id\r\n"
DONE = HEAD + b"Content-Length: %d\r\n\r\n%b" % (len(END), END)
CHUNKED = HEAD + b"Transfer-Encoding: chunked\r\n\r\n"


def parse(answer, size):
    response, body = Response(), b""
    for start in range(0, len(answer), size):
        body += response.feed(answer[start : start + size])
    if not response.is_complete:
        response.feed(b"")
    return response, body


@pytest.mark.parametrize(
    ("answer", "keeps_alive"),
    [
        (HEAD + b"Content-Length: 5\r\n\r\nhe\r\no", True),
        (HEAD + b"Content-Length: 5\r\ncontent-length:5 \r\nConnection: x, Close\r\n\r\nhe\r\no", False),
        (HEAD.lower().replace(b"http", b"HTTP").replace(b"\r", b"") + b"content-length: 5\n\nhe\r\no", True),
        (HEAD.replace(b"1.1 200 OK", b"1.0 200") + b"Content-Length: 5\r\n\r\nhe\r\no", False),
        (HEAD + b"\r\nhe\r\no", False),
        (CHUNKED + b"2\r\nhe\r\n003 ;a=b\r\n\r\no\r\n0\r\nTrailer: x\r\n\r\n", True),
        (
            b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Hints\r\nConnection: close\r\n\r\n"
            + CHUNKED
            + b"5\r\nhe\r\no\r\n0\r\n\r\n",
            True,
        ),
    ],
)
def test_an_answer_may_be_cut_anywhere(answer, keeps_alive):
    for size in range(1, len(answer) + 1):
        response, body = parse(answer, size)
        assert (response.status, response.type, response.id) == (200, "application/vnd.tandem.frames", "id")
        assert (body, response.keeps_alive) == (b"he\r\no", keeps_alive)


@pytest.mark.parametrize(
    ("answer", "text"),
    [
        (b'INFO {"server_id":"NATS"}\r\n', "not HTTP"),
        (b"HTTP/2 200\r\n\r\n", "not HTTP"),
        (b"HTTP/1.1 101 Switching\r\n\r\n", "not HTTP"),
        (HEAD, "without an answer"),
        (HEAD + b"A: " + b"b" * 101_000, "too long"),
        (HEAD + b"Content-Length: -1\r\n\r\n", "length"),
        (HEAD + b"Content-Length: 1\r\nContent-Length: 2\r\n\r\nab", "length"),
        (HEAD + b"Transfer-Encoding: gzip, chunked\r\n\r\n", "encoding"),
        (DONE[:-1], "cut off"),
        (CHUNKED + b"1\r\na\r\n", "cut off"),
        (CHUNKED + b"1\r\nab\r\n0\r\n\r\n", "between its chunks"),
        (CHUNKED + b"2\r\na\r\n0\r\n\r\n", "between its chunks"),
        (CHUNKED + b"-1\r\n", "between its chunks"),
        (CHUNKED + b"1" * 101_000, "too long"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_wrong_answer_is_an_error(answer, text):
    for size in 1 + len(answer) // 200, len(answer):
        with pytest.raises(ProtocolError, match=text):
            parse(answer, size)


class Peer:
    """A connection of a client, as its server sees it."""

    def __init__(self, connected):
        self.socket, self.file = connected, connected.makefile("rb")

    def head(self):
        return [line.decode().rstrip("\r\n") for line in iter(lambda: self.file.readline() or b"\r\n", b"\r\n")]

    def request(self):
        head = self.head()
        self.file.read(sum(int(line.split()[1]) for line in head if line.startswith("Content-Length")))
        return head

    def answer(self, data=DONE):
        head = self.request()
        self.socket.sendall(data)
        return head


@pytest.fixture
def serve():
    """Starts a server that runs one function for each connection. It returns its URL, and a queue of their results."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        results = queue.SimpleQueue()

        def handle(function, connected):
            peer = Peer(connected)
            with connected, peer.file:
                result = function(peer)
            results.put(result)

        def accept(functions):
            with contextlib.suppress(OSError):  # A client that gives up can end the test before it is accepted.
                for function in functions:
                    threading.Thread(target=handle, args=[function, listener.accept()[0]], daemon=True).start()

        def start(*functions):
            threading.Thread(target=accept, args=[functions], daemon=True).start()
            return f"127.0.0.1:{listener.getsockname()[1]}", results

        yield start


def test_headers_cannot_change_the_request(connect, serve):
    for headers in {"A": "b\r\nC: d"}, {"A: b\r\nC": "d"}, {"": "b"}, {"content-length": "0"}, {"A": "\0"}:
        with pytest.raises(ValueError, match="header"):
            connect("127.0.0.1:1", headers=headers)
    for url in "127.0.0.1:1/a\r\nB: c", "a b":
        with pytest.raises(ValueError, match="invalid"):
            connect(url)
    url, results = serve(Peer.answer)
    client = connect(f"http://a%40b:c@{url}/é x/", headers={"user-agent": " mine ", "accept": "*/*"})
    assert client.call("a b/c\r\n") == "done"
    first, *headers = results.get()
    assert first == "POST /%C3%A9%20x/v1/actors/a%20b/c%0D%0A HTTP/1.1"
    assert {f"Host: {url}", "user-agent: mine", "Authorization: Basic YUBiOmM="} < set(headers)
    assert len({line.partition(":")[0].lower() for line in headers}) == len(headers)


def test_a_connection_that_was_closed_while_idle_is_replaced(connect, serve):
    url, results = serve(Peer.answer, Peer.answer)
    client = connect(url, retry=0)
    assert client.call("a/b") == "done"
    results.get()
    (idle,) = client._inner._gateway._idle
    eventually(lambda: not idle.stream.is_quiet())  # The kernel may take a moment to deliver the end.
    assert client.call("a/b") == "done"


@pytest.mark.parametrize("first", [DONE + DONE, DONE.replace(b"OK\r\n", b"OK\r\nConnection: close\r\n")])
def test_a_doubtful_connection_is_not_used_again(connect, serve, first):
    url, results = serve(lambda peer: peer.answer(first) and peer.request(), Peer.answer)
    client = connect(url)
    assert [client.call("a/b"), client.call("a/b")] == ["done", "done"]
    assert [] in [results.get(), results.get()]


def test_a_request_that_was_sent_is_not_repeated(connect, serve):
    url, _ = serve(lambda peer: peer.answer() and peer.request(), Peer.answer)
    client = connect(url)
    client.call("a/b")
    with pytest.raises(tandem.ConnectionLost, match="without an answer"):
        client.call("a/b")
    assert client.call("a/b") == "done"


@pytest.mark.parametrize("last_words", [b"", b"HTTP/1.1 408 Timeout\r\n\r\n"])
def test_a_new_connection_that_was_closed_during_a_stall_is_replaced(connect, serve, monkeypatch, last_words):
    async def stall(*args):
        monkeypatch.setattr(Dialer, "connect", dial)
        stream = await dial(*args)
        eventually(lambda: not stream.is_quiet())  # This blocks the event loop.
        return stream

    dial = Dialer.connect
    monkeypatch.setattr(Dialer, "connect", stall)
    url, _ = serve(lambda peer: peer.socket.sendall(last_words), Peer.answer)
    assert connect(url).call("a/b") == "done"


def test_a_stale_connection_gets_no_request_before_its_close(connect, serve, monkeypatch):
    def close_soon(peer):
        select.select([peer.socket], [], [], 0.05)

    monkeypatch.setattr("tandem._route.STALE_AGE", 0)
    monkeypatch.setattr("tandem._route.CLOSE_WAIT", 60)
    url, results = serve(*[close_soon] * 4)
    with pytest.raises(tandem.Unavailable):
        connect(url, retry=0).call("a/b")
    eventually(lambda: results.qsize() == 4)


def test_a_close_is_noticed_if_a_timer_fires_first(connect, serve, monkeypatch):
    async def time_out(stream, seconds):
        monkeypatch.setattr(_route, "_check_open", check)
        waits.put(seconds)
        eventually(lambda: not stream.is_quiet())

    check, waits = _route._check_open, queue.Queue()
    monkeypatch.setattr(_route, "_check_open", time_out)
    monkeypatch.setattr(_route, "STALE_AGE", 0)
    monkeypatch.setattr(_route, "CLOSE_WAIT", 0)
    url, _ = serve(lambda _: waits.get(timeout=60), Peer.answer)
    assert connect(url).call("a/b") == "done"


def test_an_upload_that_breaks_off_is_sent_again(connect, serve):
    url, _ = serve(Peer.head, Peer.answer)
    assert connect(url).call("a/b", bytes(20_000_000)) == "done"


def test_input_that_breaks_off_is_not_sent_again(connect, serve):
    started = HEAD + b'\r\n{"type":"started"}\n'
    url, _ = serve(lambda peer: peer.answer(started) and peer.file.read(), Peer.head, Peer.answer)
    with connect(url).stream("a/b") as job, pytest.raises(tandem.ConnectionLost):
        job.send(bytes(20_000_000))


def test_silence_has_a_limit(connect, serve, monkeypatch):
    monkeypatch.setattr("tandem._job.SILENCE", 0.02)
    url, _ = serve(*[lambda peer: peer.file.read()] * 2)
    client = connect(url)
    for wait in lambda: client.call("a/b"), lambda: client.submit("a/b").result():
        with pytest.raises(tandem.ConnectionLost, match="does not answer"):
            wait()


def test_the_limit_of_an_earlier_read_does_not_end_a_later_one(serve):
    async def main():
        stream = await AsyncIO().connect("127.0.0.1", int(url.partition(":")[2]), 60)
        with pytest.raises((asyncio.TimeoutError, TimeoutError)):
            await asyncio.wait_for(stream.receive(0.02), 0.001)
        asyncio.get_running_loop().call_later(0.03, may_answer.set)
        assert await stream.receive(120) == b"!"
        stream.close()

    may_answer = threading.Event()
    url, _ = serve(lambda peer: may_answer.wait() and peer.socket.sendall(b"!"))
    asyncio.run(main())


def test_an_upload_that_nobody_reads_has_a_limit(connect, serve, monkeypatch):
    monkeypatch.setattr("tandem._job.SILENCE", 0.02)
    has_failed = threading.Event()
    url, _ = serve(lambda peer: has_failed.wait())
    with pytest.raises(tandem.ConnectionLost, match="does not answer"):
        connect(url).call("a/b", bytes(20_000_000))
    has_failed.set()


def test_connections_that_are_made_together_share_a_lookup(serve, monkeypatch):
    url, _ = serve(*[lambda peer: peer.answer(HEAD + b"\r\n" + END)] * 3)
    names, look_up = [], socket.getaddrinfo
    monkeypatch.setattr("socket.getaddrinfo", lambda *args, **more: names.append(args) or look_up(*args, **more))
    monkeypatch.setattr("tandem._dial.ADDRESS_LIFE", 600)
    assert list(tandem.Client(url).map("a/b", range(3))) == ["done"] * 3
    assert len(names) == 1


def test_a_refusal_arrives_although_the_body_was_not_read(connect, serve):
    url, _ = serve(lambda peer: peer.head() and peer.socket.sendall(b"HTTP/1.1 413 No\r\nContent-Length: 2\r\n\r\nno"))
    with pytest.raises(tandem.BadRequest, match="413"):
        connect(url).call("a/b", bytes(20_000_000))


def test_a_refusal_arrives_although_a_write_has_failed(serve):
    async def main():
        stream = await AsyncIO().connect("127.0.0.1", int(url.partition(":")[2]), 60)
        may_answer.set()
        results.get()  # This blocks the loop, so that it writes before it reads.
        with pytest.raises(ConnectionError):
            await stream.send(bytes(20_000_000), 120)
        assert await stream.receive(120) == b"no"
        stream.close()

    may_answer = threading.Event()
    url, results = serve(lambda peer: may_answer.wait() and peer.socket.sendall(b"no"))
    asyncio.run(main())


def test_names_of_hosts():
    for name, want in {"Bücher": "xn--bcher-kva", "straße": "xn--strae-oqa", "a_b": "a_b"}.items():
        assert repr(tandem.Client(f"{name}.test:80/")) == f"<tandem client of http://{want}.test>"


def test_a_forked_child_leaves_the_connections_of_its_parent_alone(logged_in):
    code = """if True:
        import os, sys, tandem
        with tandem.Client() as client:
            first = client.submit("test/meet", 2)
            client.call("test/echo")
            if os.fork() == 0:
                assert client.call("test/echo", 1) == client.submit("test/echo", 1).result() == 1
                try:
                    first.result()
                except RuntimeError:
                    sys.exit(0)
                sys.exit("the child has got the result")
            assert os.wait()[1] == 0
            client.call("test/meet", 2)
            first.result()
    """
    done = subprocess.run([sys.executable, "-W", "ignore::DeprecationWarning", "-c", code], capture_output=True)
    assert (done.returncode, done.stderr) == (0, b"")


NGINX = """
daemon off; master_process off; pid pid; error_log stderr;
events {}
http {
  access_log off; keepalive_requests 3;
  client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
  server { listen 127.0.0.1:%d reuseport; location /below/ { proxy_pass %s/; } }
}
"""


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def test_behind_nginx(connect, cluster, tmp_path):
    if not (nginx := shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")):
        pytest.skip("needs nginx")
    with contextlib.ExitStack() as stack:
        reservation = stack.enter_context(socket.socket())  # It keeps the port from others.
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        reservation.bind(("127.0.0.1", 0))
        port = reservation.getsockname()[1]
        (tmp_path / "conf").write_text(NGINX % (port, cluster.url))
        process = stack.enter_context(subprocess.Popen([nginx, "-e", "stderr", "-p", tmp_path, "-c", "conf"]))
        stack.callback(process.kill)
        eventually(lambda: process.poll() is not None or listens(port))
        assert process.poll() is None
        client, data = connect(f"127.0.0.1:{port}/below", cluster.token), os.urandom(900_000)
        with client.map("test/echo", range(20)) as results:
            assert list(results) == list(range(20))
        assert client.call("test/reverse", data) == data[::-1]
        with pytest.raises(tandem.BadRequest, match="413"):
            client.call("test/reverse", data * 2)
        with client.spawn("sh", [SLEEPER]) as job:
            pids = next(job).data
        assert are_gone(pids)


def test_answers_to_starts_are_parsed_once():
    head = b"HTTP/1.1 202 Accepted\r\nLocation: /v1/runs/@\r\nX-Tandem-Context: @\r\nX-Tandem-Run: @\r\n"
    misses = _parse_head.cache_info().misses
    for id in range(100):
        response, body = parse(head.replace(b"@", b"%d" % id) + b"Content-Length: 2\r\n\r\n{}", 1000)
        assert (response.status, response.id, body) == (202, str(id), b"{}")
    assert _parse_head.cache_info().misses - misses < 50  # Other threads may use it, too.
