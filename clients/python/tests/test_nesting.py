"""Functions that wait for their own app."""

import contextlib
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import nesting
import pytest
from nesting import Key
from support import ROOT, eventually, written

import tandem

NODEJS = shutil.which("nodejs")
DEPTH = """
require(process.argv[1]).serve({
  async depth(n, job) {
    if (n === 0) return 0;
    const headers = { authorization: `Bearer ${job.token}`, "content-type": "application/json" };
    const request = { method: "POST", headers, body: `${n - 1}` };
    return 1 + (await (await fetch(`${process.env.TANDEM_JOB_GATEWAY}/v1/actors/js/depth`, request)).json());
  },
});
"""


@pytest.fixture(scope="class")
def local(command):
    js = {"command": [NODEJS, "-e", DEPTH, str(ROOT / "worker/worker.cjs")], "workers": 1, "calls": ["js"]}
    with tandem.local(nesting.app, nesting.device, pools={"js": js} if NODEJS else None) as cluster:
        yield cluster


@pytest.mark.usefixtures("local")
class TestOneMachine:
    @pytest.mark.parametrize("way", nesting.WAYS)
    def test_a_call_of_the_only_worker_gets_another_process(self, way):
        assert nesting.runs_elsewhere.remote(way)

    @pytest.mark.skipif(not NODEJS, reason="needs nodejs")
    def test_workers_in_other_languages_lend_their_seats(self, local):
        with local.client() as client:
            assert client.call("js/depth", 2) == 2

    def test_a_call_does_not_hang_on_a_node_that_lends_nothing(self):
        with pytest.raises(tandem.RemoteError, match=r"(?s)nesting -> nesting/pid: .* setting calls"):
            nesting.as_without_lending.remote()

    def test_trees_of_calls_give_the_plain_result_under_load(self):
        sizes = [7, 3, 4, 5, 2, 4, 3, 4]  # The first needs all further workers, and only depth first.
        assert list(nesting.fib.map(sizes)) == [nesting.fib(n) for n in sizes] == [13, 2, 3, 5, 1, 3, 2, 3]

    def test_an_awaited_run_passes_the_runs_that_would_wait_too(self, tmp_path):
        runs = [nesting.after.queue(tmp_path / "begun", tmp_path / "go", ["queue"]) for _ in range(10)]
        (tmp_path / "go").touch()
        assert [run.result() for run in runs] == [[True]] * 10

    def test_a_cancel_ends_the_calls_below(self, tmp_path):
        run = nesting.hold.start(tmp_path / "leaf", 2)
        written(tmp_path / "leaf")
        run.cancel()
        assert written(tmp_path / "leaf") == "ended"

    def test_the_limit_names_the_cycle(self, tmp_path):
        with pytest.raises(tandem.RemoteError, match=r"nesting/hold -> nesting/hold; .* only 6 further workers"):
            nesting.hold.remote(tmp_path / "leaf", 7)

    @pytest.mark.parametrize("queues", [False, True])
    def test_slots_name_the_cycle(self, queues):
        said = nesting.needs_two.remote(queues)
        assert said.startswith("cycle: ")
        assert "device/needs_two -> device/back; all slots" in said

    def test_a_key_that_calls_itself_through_others_is_refused_and_stays(self):
        key = Key.of("a")
        before = key.pid.remote()
        with pytest.raises(tandem.RemoteError, match=r"a/around -> nesting/visit -> \S+a/pid; an entity takes one"):
            key.around.remote()
        assert key.pid.remote() == before

    def test_a_new_key_is_refused_if_all_keys_wait_for_it(self):
        assert Key.of("a").through.remote(["back"])
        with pytest.raises(tandem.RemoteError, match=r"back/through -> \S+third/through; there is no room"):
            Key.of("a").through.remote(["back", "third"])

    def test_of_two_keys_that_call_each_other_one_is_refused(self, tmp_path):
        with ThreadPoolExecutor() as threads:
            pairs = ("a", "back"), ("back", "a")
            calls = [threads.submit(Key.of(a).visit_after.remote, tmp_path / a, tmp_path / b, b) for a, b in pairs]
        (error,) = filter(None, (call.exception() for call in calls))
        assert "wait for each other" in str(error)

    def test_a_key_gets_a_worker_while_all_wait_behind_its_call(self, tmp_path):
        run = Key.of("back").back_after.start(tmp_path / "key", tmp_path / "function")
        assert nesting.after.remote(tmp_path / "function", tmp_path / "key", ["entity"]) == [True]
        assert run.result()

    def test_an_exception_after_a_cancel_keeps_the_process_of_a_key(self, tmp_path):
        key = Key.of("a")
        before, run = key.pid.remote(), key.back_after.start(tmp_path / "begun", tmp_path / "never")
        written(tmp_path / "begun")
        run.cancel()
        for _ in range(5):
            with pytest.raises(tandem.RemoteError, match="FileNotFoundError"):
                key.back_after.remote(tmp_path / "no/such", tmp_path)
        assert key.pid.remote() == before


@contextlib.contextmanager
def serving(cluster, name):
    command = ["tandem", "start", f"{nesting.__file__}:{name}", "--python", sys.executable, "--nats", cluster.address]
    with open(name, "w") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        try:
            eventually(lambda: "serving apps" in Path(name).read_text(), Path(name).read_text)
            yield process
        finally:
            process.send_signal(signal.SIGINT)


def test_seats_are_lent_across_machines_and_during_a_drain(command, tmp_path):
    with tandem.local(nesting.device) as cluster, serving(cluster, "app") as machine:
        assert all(nesting.runs_elsewhere.map(["app", "run of an app"]))
        run = nesting.after.start(tmp_path / "begun", tmp_path / "go", ["remote", "queue"])
        machine.terminate()
        eventually(lambda: "drain" in Path("app").read_text().partition("stopping")[2], Path("app").read_text)
        (tmp_path / "go").touch()
        assert run.result() == [True, True]
