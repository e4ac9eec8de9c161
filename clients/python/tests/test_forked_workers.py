"""Apps with fork=True."""

import ctypes.util
import importlib
import socket
import sys

import forked
import pytest

import tandem

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")


@pytest.fixture(scope="module")
def local(command):
    with tandem.local(forked.app) as cluster:
        yield cluster


@pytest.mark.parametrize("call", [lambda _: forked.about.remote(), lambda key: forked.Key.of(key).about.remote()])
def test_workers_share_only_their_import(local, call):
    (importer, *own), (same, *other) = call("a"), call("b")
    assert importer == same != own[0]
    assert all(a != b for a, b in zip(own, other))


def test_a_forked_worker_calls_others(local):
    assert forked.ask_key.remote("a/b") == "a/b"


@pytest.fixture
def app_with(tmp_path, monkeypatch):
    """Returns a function that imports an app with a further statement."""

    def load(statement, definition="@app.function\ndef one() -> int: return 1"):
        text = f"import socket, tandem\napp = tandem.App('odd', workers=1, fork=True)\n{statement}\n{definition}\n"
        (tmp_path / "odd_fork.py").write_text(text)
        monkeypatch.syspath_prepend(tmp_path)
        return importlib.import_module("odd_fork")

    yield load
    sys.modules.pop("odd_fork", None)


@pytest.mark.parametrize("definition", ["@app.function\ndef one(): pass", "@app.entity\nclass A:\n def one(_): pass"])
def test_an_open_connection_is_refused_at_the_start(command, app_with, definition):
    with socket.create_server(("127.0.0.1", 0)) as server:
        module = app_with(f"DATABASE = socket.create_connection({server.getsockname()})", definition)
        refused = pytest.raises(tandem.Error, match=r"a connection to .*127.0.0.1.*do that in setup")
        with module.DATABASE, refused, tandem.local(module.app):
            pass


@pytest.mark.parametrize(
    ("library", "statement"),
    [
        ("odd_fork", "import concurrent.futures as f; POOL = f.ThreadPoolExecutor(); POOL.submit(int)"),
        ("polars", "import polars; polars.DataFrame({'a': [1, 2]}).group_by('a').len()"),
        ("libgomp", "import ctypes as c; c.CDLL('libgomp.so.1').GOMP_parallel(c.CDLL(None).getpid, None, 2, 0)"),
    ],
)
def test_a_refusal_names_the_library_behind_the_threads(command, app_with, library, statement):
    if library == "polars":
        pytest.importorskip(library)
    if library == "libgomp" and not ctypes.util.find_library("gomp"):
        pytest.skip("needs the OpenMP library of GCC")
    module = app_with(f"import os\nif 'TANDEM_WORKER' in os.environ: {statement}")
    with pytest.raises(tandem.Error, match=rf"started threads \(.*\) through \S*{library}"), tandem.local(module.app):
        pass


@pytest.mark.parametrize("library", ["pandas", "pyarrow"])
def test_libraries_and_a_log_file_pass_the_checks(command, app_with, tmp_path, library):
    pytest.importorskip(library)
    statement = f"import logging, numpy, {library}; LOG = logging.FileHandler({str(tmp_path / 'log')!r})"
    module = app_with(statement, "@app.function\ndef one() -> None: LOG.emit(logging.makeLogRecord({'msg': 'hi'}))")
    with tandem.local(module.app):
        module.one.remote()
    module.LOG.close()
    assert (tmp_path / "log").read_text() == "hi\n"


def test_keys_draw_different_numbers_from_unseeded_generators(command, app_with):
    statement = "import numpy, random; DICE = random.Random(), numpy.random.default_rng()"
    module = app_with(statement, "@app.entity\nclass Game:\n def draw(_): return [d.random() for d in DICE]")
    with tandem.local(module.app):
        assert len({number for key in "ab" for number in module.Game.of(key).draw.remote()}) == 4


def test_the_client_drops_its_own_connections(command, cluster, app_with):
    client = f"tandem.Client({cluster.url!r}, {cluster.token!r})"
    echo = "@app.function\ndef echo() -> int: return CLIENT.call('test/echo', 2)"
    module = app_with(f"CLIENT = {client}; CLIENT.call('test/echo', 1)", echo)
    with module.CLIENT, tandem.local(module.app):
        assert module.echo.remote() == 2
