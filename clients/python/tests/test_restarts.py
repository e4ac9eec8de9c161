"""Calls wait while the only machine of their app restarts."""

import contextlib
import importlib
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support import eventually

import tandem

APP = """
from collections.abc import Iterator
import tandem
app = tandem.App("restarting", workers=1)

@app.function
def same(n: int) -> int:
    return n

@app.function
def count(n: int) -> Iterator[int]:
    yield from range(n)

@app.entity
class Key:
    def same(self, n: int) -> int:
        return n
"""


@contextlib.contextmanager
def serving(cluster, stop):
    command = ["tandem", "start", "restarting:app", "--python", sys.executable, "--nats", cluster.address]
    with open("log", "w") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        try:
            eventually(lambda: "serving apps" in Path("log").read_text(), Path("log").read_text)
            yield
        finally:
            process.send_signal(stop)


def test_all_kinds_of_calls_wait_for_a_restart(command, monkeypatch):
    Path("restarting.py").write_text(APP)
    monkeypatch.syspath_prepend(Path.cwd())
    app = importlib.import_module("restarting")
    with ThreadPoolExecutor(8) as threads, tandem.local() as cluster, cluster.client() as client:
        with serving(cluster, signal.SIGINT):
            pass  # The gateway has never used the names.
        with pytest.raises(tandem.NotFound):
            client.call("typo/same", timeout=30)
        with pytest.raises(tandem.Timeout):
            app.same.options(timeout=0.3).remote(1)
        calls = [
            threads.submit(app.same.remote, 1),
            threads.submit(lambda: sum(app.count.remote(2))),
            threads.submit(lambda: sum(app.same.map([1]))),
            threads.submit(app.Key.of("k").same.remote, 1),
            client.submit("restarting/same", {"n": 1}),
        ]
        unwanted = threads.submit(app.same.options(on_behalf_of="bob").remote, 1)
        eventually(lambda: subprocess.getoutput("tandem ps").count(" waiting") == 6)
        subprocess.run(["tandem", "cancel", "--by", "anyone/bob"], check=True)
        assert isinstance(unwanted.exception(), tandem.Canceled)
        with serving(cluster, signal.SIGINT):
            assert [call.result() for call in calls] == [1] * 5
