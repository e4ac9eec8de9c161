"""A cancel stops the work that real libraries wait for, and the next job can use their connections."""

import http.server
import os
import select
import signal
import subprocess
import tempfile
import threading
import time
from pathlib import Path

import pytest
from support import eventually

import tandem
from tandem._reason import reason_of

waiting = pytest.importorskip("waiting", reason="needs psycopg, psycopg2, SQLAlchemy and requests; see .ci/python")
LONG = 1000


def table(ways):
    missing = {"asyncpg", "duckdb"} - vars(waiting).keys()
    return [pytest.param(way, marks=pytest.mark.skipif(way in missing, reason=f"needs {way}")) for way in ways]


class Outside(http.server.ThreadingHTTPServer):
    """Answers HTTP requests, and knows what runs there and in PostgreSQL."""

    def __init__(self, directory):
        super().__init__(("127.0.0.1", 0), Slow)
        self.begun, self.peers, self.database = directory / "begun", [], None

    def connect(self):
        try:
            self.database = waiting.psycopg.connect(autocommit=True)
        except waiting.psycopg.OperationalError:
            return False
        return True

    def work(self):
        queries = self.database.execute("select query from pg_stat_activity where wait_event = 'PgSleep'").fetchall()
        return queries + [peer for peer in self.peers if not select.select([peer], [], [], 0)[0]]

    def start(self, function, *args):
        self.begun.unlink(missing_ok=True)
        run = function.start(*args)
        eventually(lambda: self.work() or self.begun.exists())
        return run

    def cancel(self, function, way):
        run = self.start(function, way, LONG)
        pids = self.database.execute("select pid from pg_stat_activity where wait_event = 'PgSleep'").fetchall()
        run.cancel()
        if way == "asyncpg":  # It waits until the query's process has its signal. That may still wait for a processor.
            eventually(lambda: ") R " not in Path(f"/proc/{pids[0][0]}/stat").read_text())
        assert not self.work()


class Slow(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/0":
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
        else:
            self.server.peers.append(self.connection.dup())
            self.rfile.read(1)


@pytest.fixture(scope="module")
def outside(command):
    launcher = ["unshare", "--map-user=1"] if os.getuid() == 0 else []  # PostgreSQL refuses to run as root.
    if not (waiting.BIN / "postgres").exists():
        pytest.skip("needs PostgreSQL beside the interpreter; see .ci/python")
    with tempfile.TemporaryDirectory() as name, pytest.MonkeyPatch.context() as patch, Outside(Path(name)) as outside:
        variables = {"PGHOST": name, "PGPORT": "5432", "PGUSER": "test", "PGDATABASE": "postgres", "no_proxy": "*"}
        variables.update(WAITS_BEGUN=str(outside.begun), WAITS_URL=f"http://127.0.0.1:{outside.server_port}")
        for key in [key for key in os.environ if key.startswith("PG")]:
            patch.delenv(key)
        for key, value in variables.items():
            patch.setenv(key, value)
        data = ["-D", f"{name}/data"]
        subprocess.run([*launcher, waiting.BIN / "initdb", *data, "-NUtest", "-Atrust", "-EUTF8"], check=True)
        with subprocess.Popen([*launcher, waiting.BIN / "postgres", *data, "-F", "-h", "", "-k", name]) as server:
            threading.Thread(target=outside.serve_forever, args=[0.05], daemon=True).start()
            try:
                eventually(outside.connect)
                with outside.database, tandem.local(waiting.alone, waiting.threads, waiting.hasty, waiting.brief):
                    outside.database.execute("create table done (seconds int)")
                    yield outside
            finally:
                server.send_signal(signal.SIGQUIT)
                outside.shutdown()
                for peer in outside.peers:
                    peer.close()


@pytest.mark.parametrize("way", table(waiting.PLAIN))
def test_a_plain_function(outside, way):
    outside.cancel(waiting.wait_alone, way)
    if way in ("sqlite3", "duckdb"):
        assert waiting.cores_in_use.remote() < 0.2
    assert waiting.wait_alone.remote(way, 0) == [way]


@pytest.mark.parametrize("way", table(way for way in waiting.PLAIN if way != "lock"))  # Nothing can end that wait.
def test_a_function_in_a_thread(outside, way):
    outside.cancel(waiting.wait_in_thread, way)
    assert waiting.wait_in_thread.remote(way, 0) == [way]


@pytest.mark.parametrize("way", table(waiting.ASYNC))
def test_an_async_function(outside, way):
    worker = waiting.wait_async.remote(way, 0)
    outside.cancel(waiting.wait_async, way)
    assert waiting.wait_async.remote(way, 0) == worker


@pytest.mark.parametrize("way", waiting.BEHIND_ASYNC)
def test_a_blocking_driver_in_an_async_function(outside, way):
    outside.cancel(waiting.wait_behind_async, way)
    waiting.wait_behind_async.remote(way, 0)


def test_a_child_that_the_function_leaves_behind(outside):
    outside.cancel(waiting.leave_child, "psql")
    waiting.leave_child.remote("psql", 0)


def test_a_generator(outside):
    outside.cancel(waiting.stream, "psycopg")
    assert waiting.wait_alone.remote("psycopg", 0) == ["psycopg"]


def test_the_deadline_of_an_entity(outside):
    session, timeout = waiting.Session.of("ann"), 0.2
    while not session.wait.remote("psycopg2", 0):  # On a busy machine, the time may be up before the method runs.
        with pytest.raises(tandem.Timeout):
            session.wait.options(timeout=timeout).remote("psycopg2", LONG)
        assert not outside.work()
        timeout *= 2


@pytest.mark.parametrize("way", ["psycopg", "psycopg2"])
def test_the_query_of_another_job_on_the_same_connection_goes_on(outside, way):
    first = outside.start(waiting.wait_in_thread, way, LONG)
    second = threading.Timer(0.1, waiting.wait_in_thread.start(way, LONG + 1).cancel)
    second.start()
    time.sleep(0.5)
    assert outside.work() == [(waiting.insert(LONG),)]
    first.cancel()
    second.join()
    assert not outside.work()
    assert way in waiting.wait_in_thread.remote(way, 0)


def test_the_query_of_another_job_on_another_connection_goes_on(outside):
    first = outside.start(waiting.wait_in_thread, "psycopg2 behind a call", LONG)
    second = waiting.wait_in_thread.start("psycopg2 without a variable", LONG + 1)
    eventually(lambda: len(outside.work()) == 2)
    second.cancel()
    assert outside.work() == [(waiting.insert(LONG),)]
    first.cancel()
    assert len(waiting.wait_in_thread.remote("psycopg2", 0)) == 2


def test_the_calls_of_a_canceled_job_do_not_blame_ctrl_c():
    assert reason_of(tandem.worker._Interrupt("canceled by ann")).endswith("canceled by ann")


def test_a_cancel_ends_no_event_loop_of_another_thread(outside):
    outside.start(waiting.read_on_another_loop).cancel()
    assert waiting.read_on_another_loop.remote()
