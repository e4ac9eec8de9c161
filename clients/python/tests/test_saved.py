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

import cases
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


def chosen():
    """Returns the port of the gateway that a client takes. Nothing is sent there."""
    return int(re.search(r"127\.0\.0\.1:(\d+)", repr(tandem.Client()))[1])


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers a call with its Authorization. "where" adds the cluster, "refuse" refuses, and "drop" gives no answer."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        status, kind, body = 200, "vnd.tandem.frames", {"type": "end", "result": self.headers["Authorization"]}
        if self.path.endswith("/where"):
            body["result"] = self.path.split("/")[1] + (body["result"] or "").removeprefix("Bearer")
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


ERRORS = {
    "no cluster": "run `tandem local` or `tandem login`",
    "another cluster": r"set TANDEM_GATEWAY; no local or saved .* because \$(TANDEM_CLUSTER|REGISTRAR_ADDR) is set",
    "both": "not both",
    "unknown name": r'(names "\w+", but no saved .*|clusters\.json: choose one with `tandem use`); saved are a, b',
    "nothing saved": "has saved no cluster",
    "no local cluster": "`tandem local` does not run; saved are a, b",
    "version": r"\.json is not of version 1",
    "unreadable": r"cannot read .*local\.json",
    "damaged": r"\.json is damaged",
    "no gateway": r"has no gateway in .*clusters\.json",
    "token file": "must hold exactly one token",
    "no job": "runs for no job",
    "no pool": "no pool with the setting calls",
    "no login": "does not act with a login .* the setting calls",
}


def fails(kind: str, step: Callable[[], object]) -> None:
    with pytest.raises(tandem.Denied if kind == "no job" else ValueError, match=ERRORS[kind]) as caught:
        step()
    shown = "".join(traceback.format_exception(caught.type, caught.value, None))
    assert "secret" not in shown.replace(os.getcwd(), "")  # That has the name of the case.


@cases.each("clusters.txt")
def test_shared_case(case: cases.Case, mock: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def expand(text: str) -> str:
        return text.replace("$URL", mock).replace("$HOME", str(tmp_path)).replace("%20", " ")

    def find() -> object:
        with tandem.Client(**{name: expand(case[name]) for name in ("url", "use", "token") if case[name]}) as client:
            return client.call("a/where")

    monkeypatch.setenv("XDG_CONFIG_HOME", ".config")  # For write.
    if case["saved"]:
        write("clusters.json", expand(case["saved"]).encode())
    if case["local"]:
        pid = os.getpid() if case["local"] == "runs" else 2**31 - 1
        local(**{"gateway": mock + "/local", "pid": pid, **json.loads(case["local-fields"])})
    monkeypatch.delenv("XDG_CONFIG_HOME")
    cases.shell(case["before"])
    for variable in "HOME=$HOME", *case["env"].split():
        monkeypatch.setenv(*expand(variable).split("=", 1))
    if case["finds"].startswith("error: "):
        fails(case["finds"].removeprefix("error: "), find)
    else:
        assert find() == case["finds"]


def test_the_process_of_another_user_is_no_local_cluster(monkeypatch):
    def of_another_user(pid, signal):
        raise PermissionError

    save(a={"gateway": "127.0.0.1:1"})
    local()
    monkeypatch.setattr("os.kill", of_another_user)
    assert chosen() == 1


def test_the_authority_and_the_process_id_are_checked_before_they_are_used():
    for ca in f"a:{SECRET}\nb", f"é:{SECRET}\0":
        save(a={"gateway": "https://127.0.0.1:1", "ca": ca})
        fails("damaged", chosen)
    for pid in -1, 2**31, None:
        local(pid=pid)
        fails("damaged", chosen)


def test_an_empty_token_or_a_header_overrides_a_saved_token(connect, mock):
    save(a={"gateway": mock, "token": SECRET})
    assert connect(token="").call("a/b") is None
    assert connect(headers={"authorization": "Basic mine"}).call("a/b") == "Basic mine"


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


def test_an_authority_may_lack_the_extensions_that_new_pythons_want(connect, mock, authority):
    file, context = authority
    plain = ["req", "-x509", "-subj", "/CN=authority", "-key", file.with_name("ca.key")]  # It has no key usage.
    ca = subprocess.check_output([openssl(), *plain], text=True)
    with contextlib.closing(Relay(mock, tls=context)) as front:
        save(a={"gateway": front.url, "ca": ca})
        assert connect().call("a/b") is None
