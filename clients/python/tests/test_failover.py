"""How a client goes on with the further gateways of a saved cluster. These tests need no cluster."""

import contextlib
import hashlib
import http.server
import socket
import threading
from collections.abc import Callable, Iterator

import pytest
from support import Relay
from test_saved import SECRET, Authority, Connect, save

import tandem
from tandem._saved import choose


class Handler(http.server.BaseHTTPRequestHandler):
    """Notes each path. The endpoint "drop" gives no answer, and "stream" stays open until it is canceled."""

    server: "Gateways"

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.paths.append(path := self.path.partition("?")[0])
        if path.endswith("/drop"):
            return
        if self.headers["X-Tandem-Failover"] and self.server.is_in_trouble(path):
            self.send_response(503)
            self.send_header("Content-Type", "application/problem+json")
            self.end_headers()
            self.wfile.write(b'{"status": 503, "code": "cannot-serve", "begun": false}')
            return
        self.send_response(200)
        if self.headers["X-Tandem-Servers"] == "old":
            self.send_header("X-Tandem-Servers", " ".join(["new", *self.server.news]))
        self.send_header("Content-Type", "application/" + ("json" if "/contexts/" in path else "x-ndjson"))
        self.end_headers()
        if path.endswith("/stream"):
            self.wfile.write(b'{"type": "started", "context": "id"}\n')
            self.rfile.read()
        else:
            self.wfile.write(b'{"type": "end", "result": 7}\n')

    do_DELETE = do_POST

    def log_message(self, *args: object) -> None:
        pass


class Gateways(http.server.ThreadingHTTPServer):
    """Stands for the two gateways of the current cluster, below /a/gateway and /b."""

    def __init__(self, authority: Authority) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.paths: list[str] = []
        self.is_in_trouble: Callable[[str], bool] = lambda _: False
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.a, self.b = (Relay(self.url, tls=authority[1]) for _ in range(2))
        self.login = {"gateway": self.a.url + "/a/gateway/", "token": SECRET, "ca": authority[0].read_text()}
        self.news = [self.login["gateway"], self.url + "/plain", self.b.url + "/new"]
        save(a={**self.login, "gateways": [self.url + "/plain", self.b.url + "/b"]})


@pytest.fixture
def gateways(authority: Authority) -> Iterator[Gateways]:
    with Gateways(authority) as server, contextlib.closing(server.a), contextlib.closing(server.b):
        threading.Thread(target=server.serve_forever, args=[0.005]).start()
        yield server
        server.shutdown()


@contextlib.contextmanager
def refusing(relay: Relay) -> Iterator[None]:
    """Refuses new connections to relay. Those that it has stay open."""
    real = socket.getaddrinfo

    def look_up(host: str, port: int, **options: int) -> object:
        if port == relay.port:
            raise ConnectionRefusedError("refused")
        return real(host, port, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("socket.getaddrinfo", lambda host, port, *_, **options: look_up(host, port, **options))
        patch.setattr("tandem._dial._Lookup.is_current", lambda _: False)
        yield


def test_a_client_stays_with_the_gateway_that_answers(connect: Connect, gateways: Gateways) -> None:
    client = connect(retry=0)
    client.call("x/1")
    with refusing(gateways.a):
        client.call("x/2")
    client.call("x/3")
    with refusing(gateways.b):
        client.call("x/4")
        with refusing(gateways.a), pytest.raises(tandem.Unavailable, match="/a/gateway"):
            client.call("x/5")
    assert gateways.paths == [
        f"{at}/v1/actors/x/{n}" for n, at in enumerate(("/a/gateway", "/b", "/b", "/a/gateway"), 1)
    ]


def test_a_client_learns_of_new_servers_from_an_answer(connect: Connect, gateways: Gateways) -> None:
    save(a={**gateways.login, "any_name": True, "stamp": "old", "gateways": [gateways.b.url + "/retired"]})
    client = connect(retry=0)
    client.call("x/1")
    with refusing(gateways.a):
        client.call("x/2")
    with refusing(gateways.b):
        client.call("x/3")
    assert gateways.paths == ["/a/gateway/v1/actors/x/1", "/new/v1/actors/x/2", "/a/gateway/v1/actors/x/3"]


@pytest.mark.parametrize(
    ("change", "used"), [("", "/new"), ("login", "/later"), ("damage", "/retired"), ("read-only", "/retired")]
)
def test_the_next_client_has_the_latest_servers(connect: Connect, gateways: Gateways, change: str, used: str) -> None:
    login = {**gateways.login, "any_name": True}
    logins = save(a={**login, "stamp": "old", "gateways": [gateways.b.url + "/retired"]})
    if change == "read-only":
        logins.chmod(0o400)
    connect(retry=0).call("x/1")
    if change == "login":
        save(a={**login, "stamp": "old", "gateways": [gateways.b.url + "/later"]})
    if change == "damage":
        digest = hashlib.sha256("{gateway}\n{ca}".format(**login).encode()).hexdigest()  # As in the command.
        kept = logins.with_name("servers-" + digest[:16])
        kept.write_bytes(kept.read_bytes()[:-2])
    assert [other.url for other in choose(None, None).further] == [gateways.b.url + used]
    with refusing(gateways.a):
        connect(retry=0).call("x/2")
    assert gateways.paths[1:] == [used + "/v1/actors/x/2"]


def test_a_client_writes_nothing_beside_the_logins_of_another_user(
    connect: Connect, gateways: Gateways, monkeypatch: pytest.MonkeyPatch
) -> None:
    logins = save(a={**gateways.login, "any_name": True, "stamp": "old"})
    monkeypatch.setattr("os.geteuid", lambda: logins.stat().st_uid + 1)  # As under sudo.
    connect(retry=0).call("x/1")
    assert not list(logins.parent.glob("servers-*"))


def test_a_client_leaves_a_server_in_trouble(connect: Connect, gateways: Gateways) -> None:
    gateways.is_in_trouble = lambda path: path.startswith("/a/")
    client = connect(retry=0)
    assert [client.call("x/1"), client.call("x/2")] == [7, 7]
    assert gateways.paths == ["/a/gateway/v1/actors/x/1", "/b/v1/actors/x/1", "/b/v1/actors/x/2"]


def test_behind_one_address_a_client_connects_again(connect: Connect, gateways: Gateways) -> None:
    save(a=gateways.login)
    gateways.is_in_trouble = lambda _: len(gateways.paths) < 3
    assert connect(retry=0).call("x/1") == 7
    assert len(gateways.paths) == 3


def test_a_client_stays_if_no_server_is_better(
    connect: Connect, gateways: Gateways, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tandem._gateway.STAY_FACTOR", 1e9)
    gateways.is_in_trouble = lambda _: True
    client = connect(retry=0)
    with refusing(gateways.b):
        assert [client.call("x/1"), client.call("x/2")] == [7, 7]
    assert gateways.paths == 7 * ["/a/gateway/v1/actors/x/1"] + ["/a/gateway/v1/actors/x/2"]


def test_a_request_that_was_sent_never_fails_over(connect: Connect, gateways: Gateways) -> None:
    with pytest.raises(tandem.ConnectionLost):
        connect().call("x/drop")
    assert gateways.paths == ["/a/gateway/v1/actors/x/drop"]


def test_input_and_cancels_go_to_the_gateway_of_the_work(connect: Connect, gateways: Gateways) -> None:
    client = connect()
    with client.stream("x/stream") as job:
        with refusing(gateways.a):
            client.call("x/y")
        job.send(1)
        job.cancel()
    first = "/a/gateway/v1/"
    follow_ups = [first + "contexts/id/messages", first + "contexts/id", first + "contexts/id"]
    assert gateways.paths == [first + "actors/x/stream", "/b/v1/actors/x/y", *follow_ups]


def test_only_the_saved_authority_vouches_for_further_gateways(
    connect: Connect, gateways: Gateways, authority: Authority, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(authority[0]))
    given = connect(verify=authority[0], retry=0)
    save(a={**gateways.login, "ca": "", "gateways": [gateways.b.url]})
    for client in given, connect(retry=0):
        with refusing(gateways.a), pytest.raises(tandem.Unavailable):
            client.call("x/y")
    assert not gateways.paths
