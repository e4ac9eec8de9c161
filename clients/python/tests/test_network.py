"""Retries, proxies and TLS. A scripted server stands in for a gateway where a real one cannot be made to fail."""

import contextlib
import http.server
import json
import os
import socket
import ssl
import threading
from pathlib import Path

import pytest
from support import SLEEPER, Relay, are_gone, eventually

import tandem
import tandem._wire

FRAMES, PROBLEM = "application/vnd.tandem.frames", "application/problem+json"


def frames(*all):
    return 200, FRAMES, "".join(json.dumps(frame) + "\n" for frame in all)


def refusal(status, code, **members):
    return status, PROBLEM, json.dumps({"status": status, "code": code, **members})


OK = frames({"type": "unknown to us"}, {"type": "end", "result": "done"})
BUSY = {"status": 429, "code": "busy", "begun": False}


@pytest.fixture
def script():
    """Starts a server that gives the answers in turn, and records the paths. For None, it closes the connection."""
    with contextlib.ExitStack() as stack:

        def start(*answers):
            paths = []

            class Handler(http.server.BaseHTTPRequestHandler):
                def do_GET(self):
                    self.rfile.read(int(self.headers.get("Content-Length", 0)))
                    paths.append(self.path)
                    if answer := answers[min(len(paths), len(answers)) - 1]:
                        self.send_response(answer[0])
                        self.send_header("Content-Type", answer[1])
                        self.end_headers()
                        self.wfile.write(answer[2].encode())

                do_POST = do_CONNECT = do_GET

                def log_message(self, *args):
                    pass

            server = stack.enter_context(http.server.HTTPServer(("127.0.0.1", 0), Handler))
            threading.Thread(target=server.serve_forever, args=[0.005]).start()
            stack.callback(server.shutdown)
            return f"127.0.0.1:{server.server_port}/prefix/", paths

        yield start


def test_work_that_has_not_begun_is_tried_again(connect, script):
    url, paths = script(refusal(503, "draining"), frames({"type": "end", "problem": BUSY}), OK)
    assert connect(url).call("a/b") == "done"
    assert paths == ["/prefix/v1/actors/a/b"] * 3


@pytest.mark.parametrize(
    ("answer", "kind"),
    [
        (None, tandem.ConnectionLost),
        (frames({"type": "heartbeat"}), tandem.ConnectionLost),
        ((200, FRAMES, '{"type":"end","size":9}\nhalf'), tandem.ConnectionLost),
        ((200, FRAMES, '{"type":"end","size":-1}\n'), tandem.ConnectionLost),
        ((200, FRAMES, "[]\n"), tandem.ConnectionLost),
        (refusal(503, "stopping", retry_after=1), tandem.ConnectionLost),
        (refusal(502, "link-lost"), tandem.ConnectionLost),
        ((503, "text/html", "<h1>No upstream</h1>"), tandem.ConnectionLost),
        ((200, "text/html", "<h1>Log in</h1>"), tandem.Error),
    ],
)
def test_work_that_may_have_begun_is_not(connect, script, answer, kind):
    url, paths = script(answer, OK)
    with pytest.raises(kind) as caught:
        connect(url).call("a/b")
    assert (type(caught.value), caught.value.begun, len(paths)) == (kind, True, 1)


def test_a_stalled_upload_is_sent_again_only_if_nothing_has_begun(connect, script):
    url, paths = script(refusal(400, "body", begun=False), refusal(400, "body"), OK)
    with pytest.raises(tandem.BadRequest):
        connect(url).call("a/b")
    assert len(paths) == 2


def test_a_submitted_call_is_tried_again_while_nobody_waits(connect, script):
    url, paths = script(refusal(**BUSY), OK)
    call = connect(url).submit("a/b")
    eventually(lambda: len(paths) == 2)
    assert call.result() == "done"


def test_a_cancel_ends_the_retries(connect, script):
    url, paths = script(refusal(**BUSY, retry_after=600))
    call = connect(url, retry=6000).submit("a/b")
    eventually(lambda: paths)
    call.cancel("no more")
    with pytest.raises(tandem.Canceled, match="no more"):
        call.result()


def test_retries_end(connect, script):
    url, _ = script(refusal(**BUSY))
    with pytest.raises(tandem.Unavailable):
        connect(url, retry=0.1).call("a/b")
    with pytest.raises(tandem.Unavailable):
        connect(url, retry=600).call("a/b", timeout=0.1)


def test_a_gap_is_reported_after_the_rest(connect, script):
    end = {"type": "end", "run": {"id": "x", "state": "ok"}}
    gap, value = {"type": "gap", "seq": 7, "dropped": 7}, {"type": "value", "seq": 8, "value": "rest"}
    url, paths = script(frames({"type": "started"}, gap, value), refusal(502, "link-lost"), frames(end))
    with connect(url).attach("x") as job:
        assert next(job) == "rest"
        with pytest.raises(tandem.OutputLost, match="7 frames"):
            next(job)
    assert paths[-1] == "/prefix/v1/runs/x/events?after=8"


def test_work_that_its_input_cannot_reach_is_canceled(connect, cluster, monkeypatch):
    """Behind a load balancer, a gateway may not know the work of another one."""
    path = tandem._wire.path

    def astray(*segments, **query):
        return path("contexts", "unknown", "messages", **query) if "messages" in segments else path(*segments, **query)

    monkeypatch.setattr("tandem._wire.path", astray)
    client = connect(cluster.url, cluster.token)
    with pytest.raises(tandem.NotFound, match="unknown"):
        client.exec("sh", ["cat"], input=b"lost")
    with client.stream("test/mirror") as job:
        assert not job.send("lost")
        with pytest.raises(tandem.NotFound, match="unknown"):
            job.result()


def test_a_token_file_may_come_from_any_editor(connect, cluster, monkeypatch):
    monkeypatch.setenv("TANDEM_TOKEN_FILE", "token")
    for encoding, line in ("utf-8", "{}"), ("utf-8-sig", "call {}"), ("utf-16", "observe,call {} expires=2099-01-31"):
        Path("token").write_bytes(f"# of alice\r\n{line.format(cluster.token)}\r\n".encode(encoding))
        assert connect(cluster.url).call("test/about")["caller"] == "alice"
    Path("token").write_text("admin one\ncall two\n")
    with pytest.raises(ValueError, match="token must hold exactly one token"):
        connect(cluster.url)


def test_the_address_is_checked(connect):
    for url, text in (None, "TANDEM_GATEWAY"), ("nats://127.0.0.1:4222", "URL of a gateway"), ("http://a:b", "invalid"):
        with pytest.raises(ValueError, match=text):
            connect(url)
    assert "secret" not in repr(tandem.Client("http://user:secret@127.0.0.1:1", "secret"))


def test_calls_share_a_connection_until_it_is_lost(connect, cluster):
    with contextlib.closing(Relay(cluster.url)) as relay:
        client = connect(relay.url, cluster.token)
        assert [client.call("test/echo", n) for n in range(20)] == list(range(20))
        assert relay.connections < 20
        with client.spawn("sh", [SLEEPER]) as job:
            pids = next(job).data
            relay.cut()
            with pytest.raises(tandem.ConnectionLost):
                job.result()
    eventually(lambda: are_gone(pids))


def test_tls_with_a_private_authority(connect, cluster, authority):
    with contextlib.closing(Relay(cluster.url, tls=authority[1])) as front:
        with pytest.raises(tandem.Unavailable, match="verify="):
            connect(front.url, cluster.token).call("test/echo")
        with connect(front.url, cluster.token, verify=authority[0]).stream("test/mirror", input=[1]) as job:
            assert list(job) == [1]
        client, data = connect(front.url, cluster.token, verify=False), os.urandom(1_000_000)
        assert [client.submit("test/reverse", data).result() for _ in range(2)] == [data[::-1]] * 2
        with pytest.raises(tandem.Unavailable, match="mismatch"):
            connect(f"https://localhost:{front.port}", cluster.token, verify=authority[0]).call("test/echo")


def test_proxies_come_from_the_environment(connect, cluster, authority, monkeypatch):
    with contextlib.ExitStack() as stack:
        front = stack.enter_context(contextlib.closing(Relay(cluster.url, tls=authority[1])))
        for scheme, target, request in ("http", cluster.url, "POST http://"), ("https", front.url, "CONNECT "):
            proxy = stack.enter_context(contextlib.closing(Relay(target, is_proxy=True)))
            monkeypatch.setenv(f"{scheme}_proxy", proxy.url)
            assert connect(f"{scheme}://gateway.test", cluster.token, verify=authority[0]).call("test/echo", 1) == 1
            assert connect(cluster.url, cluster.token).call("test/echo", 1) == 1  # It is on this host.
            assert len(proxy.requests) == 1
            assert proxy.requests[0].startswith(request + "gateway.test")


@pytest.mark.parametrize(
    ("host", "covering", "others"),
    [
        ("a.b.test", "* a.b.test B.test .test *.test b.test:80", "test.b est a.b b.test:81 10.0.0.0/8 :80"),
        ("192.0.2.1:81", "* 192.0.2.1 192.0.2.1:81 192.0.2.7/24", "192.0.2.10 192.0.2.1:80 192.0.3.0/24 ::/0"),
        ("[2001:db8::80]", "2001:db8::80 [2001:db8::80] [2001:db8:0::80]:80 2001:db8::/32", "[2001:db8::80]:1 ::1"),
    ],
)
def test_no_proxy_has_the_forms_of_the_commands(monkeypatch, host, covering, others):
    monkeypatch.setenv("http_proxy", "127.0.0.1:1")
    for entry in covering.split() + others.split():
        monkeypatch.setenv("no_proxy", f"other.test, {entry},")
        assert (tandem.Client(host)._inner._gateway.route.proxy is None) == (entry in covering.split()), entry


def test_a_wrong_file_of_authorities_is_named(monkeypatch):
    with pytest.raises(FileNotFoundError, match=r"missing\.pem"):
        tandem.Client("https://127.0.0.1:1", verify="missing.pem")
    Path("empty.pem").touch()
    monkeypatch.setenv("SSL_CERT_FILE", "empty.pem")
    with pytest.raises(ssl.SSLError, match=r"SSL_CERT_FILE, empty\.pem"):
        tandem.Client("https://127.0.0.1:1")


@pytest.mark.parametrize(
    ("kind", "scheme", "text"),
    [
        ("http", "http", "\r\nProxy-Authorization: Basic bWU6YUBi\r\n"),
        ("https", "https", "CONNECT gateway.test:443 HTTP/1.1\r\nHost: gateway.test:443\r\nProxy-Authorization: Basic"),
        ("socks5", "https", "\1\2me\3a@b\5\1\0\3\x0cgateway.test\1\xbb"),
    ],
    ids=["http", "https", "socks5"],
)
def test_proxies_with_a_password(connect, cluster, authority, monkeypatch, kind, scheme, text):
    with contextlib.ExitStack() as stack:
        front = stack.enter_context(contextlib.closing(Relay(cluster.url, tls=authority[1])))
        proxy = Relay(front.url if scheme == "https" else cluster.url, kind == "https" and authority[1], is_proxy=True)
        stack.callback(proxy.close)
        monkeypatch.setenv("ALL_PROXY", f"{kind}://me:a%40b@127.0.0.1:{proxy.port}")
        monkeypatch.setenv("SSL_CERT_FILE", str(authority[0]))
        assert connect(f"{scheme}://gateway.test", cluster.token).call("test/echo", 1) == 1
        assert text in proxy.requests[0]


def test_a_proxy_that_refuses(connect, script, monkeypatch):
    url, _ = script((407, "text/plain", "who are you?"))
    monkeypatch.setenv("HTTPS_PROXY", url)
    with pytest.raises(tandem.Unavailable, match=r"the proxy .* 407"):
        connect("https://gateway.test", verify=False, retry=0).call("a/b")
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        monkeypatch.setenv("HTTPS_PROXY", proxy := f"127.0.0.1:{deaf.getsockname()[1]}")
        monkeypatch.setattr("tandem._route.CONNECT_TIMEOUT", 0.1)  # macOS does not refuse the connection.
        with pytest.raises(tandem.Unavailable, match=f"through the proxy {proxy}"):
            connect("https://gateway.test", verify=False, retry=0).call("a/b")
    monkeypatch.setenv("HTTPS_PROXY", "ftp://me:secret@127.0.0.1")
    with pytest.raises(ValueError, match=r"not ftp://127\.0\.0\.1$"):
        connect("https://gateway.test")


QUEUED = 202, "application/json", '{"id": "abcdef", "state": "queued"}'
NO_IDS = refusal(422, "run-id", begun=False)


def test_a_start_in_doubt_is_repeated_with_its_id(connect, script):
    url, paths = script(None, refusal(502, "link-lost"), QUEUED)
    connect(url).start("a/b", queue=True)
    assert paths == [paths[1] + "&fresh=true", paths[1], paths[1]]
    url, paths = script(None, NO_IDS, QUEUED)
    with pytest.raises(tandem.ConnectionLost, match="run_id=") as caught:
        connect(url).start("a/b", queue=True)
    assert paths == [f"/prefix/v1/actors/a/b?run={caught.value.id}{rest}" for rest in ("&fresh=true", "")]


def test_a_start_without_an_id_is_not_repeated(connect, script):
    url, paths = script(NO_IDS, None, NO_IDS, QUEUED)
    with pytest.raises(tandem.ConnectionLost):
        connect(url).start("a/b", queue=True)
    assert paths[1:] == ["/prefix/v1/actors/a/b"]
    with pytest.raises(tandem.BadRequest):
        connect(url).start("a/b", run_id=tandem.new_run_id())


def test_a_start_has_an_id_only_if_the_clock_is_right(connect, script):
    url, paths = script(refusal(422, "run-id", begun=False), QUEUED, QUEUED, QUEUED)
    client = connect(url)
    for _ in range(3):
        client.start("a/b", queue=True)
    assert ["run=" in path for path in paths] == [True, False, True, True]
    assert ["fresh=" in path for path in paths] == [True, False, True, False]
