"""A real cluster with keys, and both clients. ../python_test.go builds the commands and runs pytest."""

import asyncio
import inspect
import os
import re
import signal
import ssl
import subprocess
import sys
import threading
import traceback
from pathlib import Path

import pytest
from support import ROOT, Relay, eventually, openssl

import tandem

POOLS = """
  test:
    command: [python3, {tests}/handlers.py]
    workers: 1
    concurrency: 256
    queue: 256
  "a/b ?#%é":
    command: [echo]
    protocol: lines
  "..":
    command: [echo]
    protocol: lines
  middle:
    command: [python3, middle.py]
    dir: .
    env: {{TANDEM_GATEWAY: "{gateway}", TANDEM_TOKEN_FILE: service.token}}
    workers: 2
    ladder: {{ask: 2m}}
  calling:
    command: [python3, {tests}/calling.py]
    calls: [test, calling]
    concurrency: 2
  calling-python:
    command: [python3, -c]
    protocol: lines
    calls: [test]
  python:
    command: [python3, -c]
    protocol: lines
    env: {{TANDEM_GATEWAY: "{gateway}", TANDEM_TOKEN_FILE: "{directory}/service.token"}}
"""


class Cluster:
    def __init__(self, commands, directory):
        self.commands, self.directory = commands, directory
        self.env = {**os.environ, "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}
        self.env.pop("TANDEM_GATEWAY", None)  # That of shop_cluster.
        self.env["XDG_CONFIG_HOME"] = str(directory / "config")
        self.run("registrar", "keys", "new", "keys")
        for name in "ca.crt", "ca.key":  # The relay, and the tests with a TLS of their own, need plain HTTP.
            (directory / "keys" / name).unlink()
        self.token = self.run("registrar", "keys", "token", "keys", "alice", "--scope", "call").split()[-1]
        service = self.run("registrar", "keys", "token", "keys", "service", "--scope", "call").split()[-1]
        (directory / "service.token").write_text(service + "\r\n")
        self.relay = Relay()  # The pools need an address of the gateway before that listens.
        self.write_pools()
        log = directory / "log"
        with log.open("wb") as out:
            command = [commands / "node", "local", "--nodes", "1", "--keys", "keys", "--config", "node.yaml"]
            self.process = subprocess.Popen(command, cwd=directory, env=self.env, stdout=out, stderr=out)
        eventually(lambda: "TANDEM_GATEWAY=" in log.read_text() or self.process.poll() is not None)
        assert self.process.poll() is None, log.read_text()
        self.env.update(re.findall(r"(\w+)=(\S+)", "\n".join(re.findall(r"export .*", log.read_text()))))
        self.url = self.env.pop("TANDEM_GATEWAY")
        self.relay.target = self.url

    def write_pools(self):
        tests, example, directory = Path(__file__).parent, ROOT / "examples/python", self.directory
        for source in example / "text.py", tests / "middle.py":
            (directory / source.name).write_bytes(source.read_bytes())
        (directory / "saved_helper.py").write_text(self.run("node", "worker", "helper", "python"))
        pools = (example / "node.yaml").read_text()
        more = POOLS.format(tests=tests, gateway=self.relay.url, directory=directory)
        (directory / "node.yaml").write_text(pools + more, encoding="utf-8")

    def run(self, command, *args):
        done = subprocess.run([self.commands / command, *args], cwd=self.directory, env=self.env, capture_output=True)
        return done.stdout.decode() or done.stderr.decode()

    def explains(self, id, *texts):
        """Waits until node explain has all texts. Events reach the registrar in batches."""
        said = ""

        def has_all():
            nonlocal said
            said = self.run("node", "explain", id, "--keys", "keys")
            return all(text in said for text in texts)

        eventually(has_all, lambda: f"want {texts} in:\n{said}")

    def stop(self):
        self.process.terminate()
        self.process.wait()
        self.relay.close()


@pytest.fixture(scope="session")
def cluster(tmp_path_factory):
    if not (commands := os.environ.get("TANDEM_TEST_BIN")):
        pytest.skip("TANDEM_TEST_BIN must name the directory with node, registrar and shim")
    cluster = Cluster(Path(commands).resolve(), tmp_path_factory.mktemp("cluster"))
    yield cluster
    cluster.stop()


@pytest.fixture(scope="session")
def command():
    """Puts the command tandem into PATH, for tandem.local."""
    if not (commands := os.environ.get("TANDEM_TEST_BIN")):
        pytest.skip("TANDEM_TEST_BIN must name the directory with the command tandem")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", str(Path(commands).resolve()), prepend=os.pathsep)
        yield


@pytest.fixture(scope="session")
def shop_cluster(command):
    """Runs the apps of shop.py and background.py."""
    import background
    import shop

    with tandem.local(shop.app, shop.narrow, background.app) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def authority(tmp_path_factory):
    """Returns the file of a private authority, and a server's context with a certificate that it has signed."""
    if not openssl():
        pytest.skip("needs openssl")
    directory = tmp_path_factory.mktemp("tls")
    new = "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
    for command in (
        f"{new} -subj /CN=authority -keyout ca.key -out ca.pem -addext keyUsage=critical,keyCertSign",
        f"{new} -subj /CN=gateway -keyout key.pem -out cert.pem -CA ca.pem -CAkey ca.key"
        " -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:gateway.test,IP:127.0.0.1",
    ):
        subprocess.run([openssl(), *command.split()], cwd=directory, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "cert.pem", directory / "key.pem")
    return directory / "ca.pem", context


@pytest.fixture(autouse=True)
def environment(monkeypatch, tmp_path, tmp_path_factory):
    """Each test has a directory of its own, and gets no gateway, saved cluster, token or proxy from outside."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path_factory.mktemp("config")))
    for name in list(os.environ):
        if re.fullmatch(r"TANDEM_(?!TEST).*|GATEWAY|REGISTRAR_ADDR|.*_PROXY", name.upper()):
            monkeypatch.delenv(name)


def places_of_threads():
    """Returns a line for each thread, innermost call first, which is short enough for the summary of CI."""
    lines = []
    for frame in sys._current_frames().values():
        calls = [f"{Path(f.f_code.co_filename).stem}:{line}" for f, line in traceback.walk_stack(frame)]
        lines.append(" ".join(calls[:28]))
    return "\n".join(sorted(lines, key=lambda line: "test_" not in line))


@pytest.fixture(autouse=True)
def deadline(monkeypatch):
    """Ends a test that hangs. The client waits just as long, because a busy machine must not change a result."""
    for name in "_gateway.HEADERS_TIMEOUT", "_job.END_TIMEOUT", "_job.LATE", "_client.MAX_LAG":
        monkeypatch.setattr("tandem." + name, 120)
    signal.signal(signal.SIGALRM, lambda *_: pytest.fail(f"the test hangs\n{places_of_threads()}"))
    signal.alarm(int(os.environ.get("TANDEM_TEST_TIMEOUT", 120)))
    yield
    signal.alarm(0)


@pytest.fixture
def logged_in(cluster, monkeypatch):
    monkeypatch.setenv("TANDEM_GATEWAY", cluster.url)
    monkeypatch.setenv("TANDEM_TOKEN", cluster.token)


@pytest.fixture(scope="session")
def loop():
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    yield loop
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


class Awaiting:
    """Makes an AsyncClient, or what it returns, look like its blocking twin, so that one test covers both."""

    def __init__(self, inner, loop):
        self._inner, self._loop = inner, loop

    def _wait(self, value):
        if inspect.iscoroutine(value):
            value = asyncio.run_coroutine_threadsafe(value, self._loop).result()
        return (
            Awaiting(value, self._loop)
            if isinstance(value, (tandem.AsyncClient, tandem.AsyncCall, tandem.AsyncJob, tandem.AsyncResults))
            else value
        )

    def __getattr__(self, name):
        member = getattr(self._inner, name)
        return (lambda *args, **kwargs: self._wait(member(*args, **kwargs))) if callable(member) else member

    def __enter__(self):
        return self._wait(self._inner.__aenter__())

    def __exit__(self, *error):
        self._wait(self._inner.__aexit__(*error))

    def __iter__(self):
        return self

    def __next__(self):
        try:
            return self._wait(self._inner.__anext__())
        except StopAsyncIteration:
            raise StopIteration from None


@pytest.fixture(params=["blocking", "asyncio"])
def connect(request, loop):
    """Makes clients of one kind, and closes them."""
    clients = []

    def connect(*args, **kwargs):
        if request.param == "blocking":
            clients.append(tandem.Client(*args, **kwargs))
        else:
            clients.append(Awaiting(tandem.AsyncClient(*args, **kwargs), loop))
        return clients[-1]

    yield connect
    for client in clients:
        client.close()


@pytest.fixture
def client(connect, logged_in):
    return connect()
