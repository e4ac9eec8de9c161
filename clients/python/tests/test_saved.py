"""How a client finds `tandem local` and saved clusters. conftest.py gives each test an empty $XDG_CONFIG_HOME."""

import asyncio
import contextlib
import http.server
import json
import logging
import os
import re
import socket
import ssl
import subprocess
import threading
import traceback
from collections.abc import Callable
from pathlib import Path

import certifi
import pytest
from support import Relay, openssl

import tandem
from tandem._connection import Connection

SECRET = "admin~secret"

Connect = Callable[..., tandem.Client]
Authority = tuple[Path, ssl.SSLContext]


def write(name, content):
    file = Path(os.environ["XDG_CONFIG_HOME"], "tandem", name)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content if isinstance(content, bytes) else json.dumps(content).encode())
    return file


def save(current="a", **clusters):
    return write("clusters.json", {"version": 1, "current": current, "clusters": clusters, "unknown": []})


def local(**fields):
    running = {"version": 1, "host": socket.gethostname(), "pid": os.getpid(), "gateway": "127.0.0.1:3", "unknown": []}
    return write("local.json", {**running, **fields})


def chosen(*args, **kwargs):
    """Returns the port of the gateway that a client takes. Nothing is sent there."""
    return int(re.search(r"127\.0\.0\.1:(\d+)", repr(tandem.Client(*args, **kwargs)))[1])


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers a call with its Authorization. The endpoint "refuse" refuses that, and "drop" gives no answer."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        status, kind, body = 200, "vnd.tandem.frames", {"type": "end", "result": self.headers["Authorization"]}
        if self.path.endswith("/refuse"):
            status, kind, body = 401, "problem+json", {"status": 401, "code": "token", "detail": "unknown token"}
        if not self.path.endswith("/drop"):
            self.send_response(status)
            self.send_header("Content-Type", "application/" + kind)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode() + b"\n")

    def log_message(self, *args):
        pass


@pytest.fixture(scope="module")
def mock():
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.005]).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_each_source_overrides_the_earlier_ones(monkeypatch):
    with pytest.raises(ValueError, match="run `tandem local` or `tandem login`"):
        chosen()
    save(a={"gateway": "127.0.0.1:1"}, b={"gateway": "127.0.0.1:2"})
    assert chosen() == 1
    local()
    assert chosen() == 3
    monkeypatch.setenv("TANDEM_USE", "b")
    assert chosen() == 2
    for variable in "REGISTRAR_ADDR", "TANDEM_CLUSTER":
        monkeypatch.setenv(variable, "127.0.0.1:9")
        with pytest.raises(ValueError, match=rf"set TANDEM_GATEWAY; no local or saved .* because \${variable} is set"):
            chosen()
    for port, variable in enumerate(("GATEWAY", "TANDEM_GATEWAY"), 4):
        monkeypatch.setenv(variable, f"127.0.0.1:{port}")
        assert chosen() == port
    assert (chosen("127.0.0.1:6"), chosen(use="a"), chosen(use="local")) == (6, 1, 3)
    with pytest.raises(ValueError, match="not both"):
        chosen("127.0.0.1:6", use="a")


def test_an_unknown_name_never_means_another_cluster(connect, monkeypatch):
    with pytest.raises(ValueError, match="has saved no cluster"):
        connect(use="a")
    save(b={"gateway": "127.0.0.1:2"}, a={"gateway": "127.0.0.1:1"})
    with pytest.raises(ValueError, match="`tandem local` does not run; saved are a, b"):
        connect(use="local")
    local()
    monkeypatch.setenv("TANDEM_USE", "c")
    with pytest.raises(ValueError, match=r'TANDEM_USE names "c", .* saved are a, b'):
        connect()


def test_a_local_cluster_counts_only_while_it_runs_here(monkeypatch):
    save(a={"gateway": "127.0.0.1:1"})
    for fields in {"host": "another"}, {"pid": 2**31 - 1}:
        local(**fields)
        assert chosen() == 1

    def of_another_user(pid, signal):
        raise PermissionError

    local()
    monkeypatch.setattr("os.kill", of_another_user)
    assert chosen() == 1


def test_without_a_current_cluster_none_is_taken():
    write("clusters.json", {"version": 1, "clusters": {"a": {"gateway": "127.0.0.1:1"}}})
    with pytest.raises(ValueError, match="tandem login"):
        chosen()
    save("gone", a={"gateway": "127.0.0.1:1"})
    with pytest.raises(ValueError, match=r"clusters\.json: choose one with `tandem use`; saved are a"):
        chosen()


def test_only_an_absolute_config_home_counts(monkeypatch, tmp_path):
    monkeypatch.setenv("HOME", str(tmp_path))
    for port, directory in enumerate((".config", "relative"), 1):
        monkeypatch.setenv("XDG_CONFIG_HOME", directory)
        save(a={"gateway": f"127.0.0.1:{port}"})
    assert chosen() == 1
    monkeypatch.delenv("XDG_CONFIG_HOME")
    assert chosen() == 1


def test_a_damaged_file_is_named_and_never_quoted():
    def check(file):
        with pytest.raises(ValueError, match=re.escape(str(file))) as caught:
            chosen()
        assert "secret" not in "".join(traceback.format_exception(caught.type, caught.value, None))
        assert chosen("127.0.0.1:6") == 6

    cut = b'{"version":1,"token":"%b' % SECRET.encode()
    for name in "clusters.json", "local.json":
        for content in b"", cut, cut + b'\xff"}', b"[" * 200_000, [SECRET], {}, {"version": 2}, {"version": True}:
            check(write(name, content))
        write(name, b"").unlink()
    check(write("clusters.json", {"version": 1, "clusters": [SECRET]}))
    check(save([SECRET]))
    check(save(a=SECRET))
    for field in "gateway", "token", "ca":
        for value in [SECRET], f"a:{SECRET}\nb", f"é:{SECRET}\0":
            check(save(a={"gateway": "https://127.0.0.1:1", field: value}))
    check(save(a={"token": SECRET}))
    for pid in 0, -1, 2**31, 1.5, True, SECRET, None:
        check(file := local(pid=pid))
    file.unlink()
    file.mkdir()
    check(file)


def test_a_saved_token_goes_only_to_its_own_cluster(connect, mock, monkeypatch):
    save(a={"gateway": mock, "token": SECRET}, b={"gateway": mock})
    assert connect().call("a/b") == "Bearer " + SECRET
    assert connect(use="b").call("a/b") is None
    assert connect(mock).call("a/b") is None
    assert connect(token="").call("a/b") is None
    assert connect(headers={"authorization": "Basic mine"}).call("a/b") == "Basic mine"
    Path("token").write_text("file")
    for variable, value, sent in ("TANDEM_TOKEN_FILE", "token", "file"), ("TANDEM_TOKEN", "variable", "variable"):
        with monkeypatch.context() as patch:
            patch.setenv(variable, value)
            assert connect().call("a/b") == "Bearer " + sent
            assert connect(token="given").call("a/b") == "Bearer given"
    monkeypatch.setenv("TANDEM_GATEWAY", mock)
    assert connect().call("a/b") is None
    monkeypatch.setenv("TANDEM_TOKEN", "of-that-gateway")
    assert connect(use="a").call("a/b") == "Bearer " + SECRET


def test_errors_name_the_cluster_and_not_its_token(connect, mock, caplog, monkeypatch):
    caplog.set_level(logging.DEBUG)
    save(a={"gateway": mock, "token": SECRET})
    with pytest.raises(tandem.Denied, match=r'saved cluster "a".*unknown token.*`tandem login` again'):
        connect().call("a/refuse")
    with pytest.raises(tandem.Denied, match=r'saved cluster "a".*override a saved one'):
        connect(token="given").call("a/refuse")
    with pytest.raises(tandem.ConnectionLost, match='saved cluster "a"'):
        connect().call("a/drop")
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        local(gateway=f"127.0.0.1:{deaf.getsockname()[1]}", token=SECRET)
        monkeypatch.setattr("tandem._route.CONNECT_TIMEOUT", 0.1)  # macOS does not refuse the connection.
        with pytest.raises(tandem.Unavailable, match="`tandem local`") as caught:
            connect(retry=0.1).call("a/b")
    gateway = tandem.AsyncClient()._gateway
    shown = [caplog.text, caught.value, vars(caught.value), tandem.Client(), vars(gateway)]
    assert "secret" not in repr(shown)


def test_a_client_follows_a_restarted_local_cluster(connect, mock):
    with contextlib.closing(Relay(mock)) as first:
        local(gateway=first.url, token="first")
        view = connect().with_options(on_behalf_of="bob")
        assert view.call("a/b") == "Bearer first"
    local(gateway=mock, token="second")
    assert view.call("a/b") == "Bearer second"


def test_an_app_takes_no_saved_cluster_while_the_local_one_restarts(mock):
    save(a={"gateway": mock, "token": "production"})
    file, connection = local(gateway=mock, token="local"), Connection()

    async def call():
        return await connection.on_loop().client.call("a/b")

    assert asyncio.run(call()) == "Bearer local"
    file.unlink()
    assert asyncio.run(call()) == "Bearer local"


def test_only_the_saved_authority_is_trusted(connect, mock, authority, monkeypatch):
    file, context = authority
    other = re.search(r"-----BEGIN.*?-----END CERTIFICATE-----", Path(certifi.where()).read_text("utf-8"), re.S)[0]
    with contextlib.closing(Relay(mock, tls=context)) as front:
        save(
            a={"gateway": front.url, "ca": file.read_text(), "token": SECRET},
            other={"gateway": front.url, "ca": other},
            misnamed={"gateway": f"https://localhost:{front.port}", "ca": file.read_text()},
            leaf={"gateway": front.url, "ca": file.with_name("cert.pem").read_text()},
            public={"gateway": front.url},
        )
        assert connect().call("a/b") == "Bearer " + SECRET
        assert connect(use="leaf").call("a/b") is None
        with pytest.raises(tandem.Unavailable, match="mismatch"):
            connect(use="misnamed").call("a/b")
        for arguments in {"url": front.url}, {"use": "public"}, {"verify": ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)}:
            with pytest.raises(tandem.Unavailable, match="verify="):
                connect(**arguments).call("a/b")
        assert connect(use="other", verify=file).call("a/b") is None
        monkeypatch.setenv("SSL_CERT_FILE", str(file))
        assert connect(use="public").call("a/b") is None
        with pytest.raises(tandem.Unavailable, match=r'saved cluster "other".*`tandem login` again') as caught:
            connect(use="other").call("a/b")
        assert caught.value.code == "certificate"


def test_any_name_applies_only_to_the_saved_authority(
    connect: Connect, mock: str, authority: Authority, monkeypatch: pytest.MonkeyPatch
) -> None:
    file, context = authority
    other = re.findall(r"-----BEGIN.*?-----END CERTIFICATE-----", Path(certifi.where()).read_text("utf-8"), re.S)[0]
    monkeypatch.setenv("SSL_CERT_FILE", str(file))
    with contextlib.closing(Relay(mock, tls=context)) as front:
        public = {"gateway": f"https://localhost:{front.port}", "any_name": True}
        save(a={**public, "ca": file.read_text()}, other={**public, "ca": other}, public=public)
        assert connect().call("a/b") is None
        for arguments in {"use": "other"}, {"use": "public"}, {"verify": file}:
            with pytest.raises(tandem.Unavailable, match="CERTIFICATE_VERIFY_FAILED"):
                connect(**arguments).call("a/b")


def test_a_job_has_a_login_only_if_it_names_one(connect: Connect, mock: str, monkeypatch: pytest.MonkeyPatch) -> None:
    save(a={"gateway": mock, "token": SECRET})
    monkeypatch.setenv("TANDEM_JOB_NO_LOGIN", "1")
    monkeypatch.setenv("TANDEM_USE", "local")
    for _ in "saved", "local with keys":
        with pytest.raises(ValueError, match="the setting calls"):
            connect()
        assert connect(token="own").call("a/b") == "Bearer own"
        assert connect(use="a").call("a/b") == "Bearer " + SECRET
        local(gateway=mock, token=SECRET, keys="/keys")
    local()
    assert chosen() == 3


def test_an_authority_may_lack_the_extensions_that_new_pythons_want(connect, mock, authority):
    file, context = authority
    plain = ["req", "-x509", "-subj", "/CN=authority", "-key", file.with_name("ca.key")]  # It has no key usage.
    ca = subprocess.check_output([openssl(), *plain], text=True)
    with contextlib.closing(Relay(mock, tls=context)) as front:
        save(a={"gateway": front.url, "ca": ca})
        assert connect().call("a/b") is None
