"""How the pin in a token decides which server gets it. e2e has the test with a real server."""

import contextlib
import http.server
import json
import ssl
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
from support import Relay, openssl
from test_saved import Authority, Connect

import tandem
from tandem._pin import pin_of

OTHER = "alice~tdm_" + "A" * 26 + "." + "B" * 26


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers a call with its Authorization, and keeps the connection."""

    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        body = json.dumps({"type": "end", "result": self.headers["Authorization"]}).encode() + b"\n"
        self.send_response(200)
        self.send_header("Content-Type", "application/x-ndjson")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args: object) -> None:
        pass


@pytest.fixture
def mock() -> Iterator[str]:
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.005]).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
def token(authority: Authority) -> str:
    return OTHER[:-26] + pin_of(ssl.PEM_cert_to_DER_cert(authority[0].read_text()))


@contextlib.contextmanager
def showing(target: str, directory: Path, authority: Path) -> Iterator[Relay]:
    """Serves with the certificate in directory, followed by that of authority."""
    Path("chain.pem").write_text((directory / "cert.pem").read_text() + authority.read_text())
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("chain.pem", directory / "key.pem")
    with contextlib.closing(Relay(target, tls=context)) as relay:
        yield relay


def test_only_the_token_of_its_cluster_reaches_a_server(
    connect: Connect, mock: str, authority: Authority, token: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TANDEM_TOKEN_FILE", "token")
    Path("token").write_text(token)
    with showing(mock, authority[0].parent, authority[0]) as server:
        client = connect(server.url.replace("127.0.0.1", "localhost"))  # Its certificate lacks that name.
        assert client.call("a/b") == "Bearer " + token
        Path("token").write_text(OTHER)
        with pytest.raises(tandem.Unavailable, match="the token was not sent"):
            client.call("a/b")


def test_a_copy_of_the_authority_proves_nothing(
    connect: Connect, mock: str, authority: Authority, token: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    new = "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=proxy -keyout key.pem -out cert.pem"
    subprocess.run([openssl(), *new.split(), "-addext", "subjectAltName=IP:127.0.0.1"], check=True, capture_output=True)
    with showing(mock, Path(), authority[0]) as stranger, pytest.raises(tandem.Unavailable, match="CERTIFICATE"):
        connect(stranger.url, token=token).call("a/b")
    monkeypatch.setenv("SSL_CERT_FILE", str(authority[0]))
    with showing(mock, authority[0].parent, authority[0]) as proxy:
        assert connect(proxy.url, token=OTHER).call("a/b") == "Bearer " + OTHER  # The system vouches for it.
        with pytest.raises(tandem.Unavailable, match="CERTIFICATE"):
            connect(proxy.url, token=token, verify="cert.pem").call("a/b")


def test_a_certificate_that_is_not_der_has_no_pin():
    def certificate(first):
        fields = first + bytes([4, 1, 7]) * 5
        return bytes([0x30, len(fields) + 2, 0x30, len(fields)]) + fields

    assert pin_of(certificate(b"\x30\x00"))
    assert pin_of(certificate(b"\x30\x80")) == ""
    assert pin_of(certificate(b"\xbf\x00")) == ""
