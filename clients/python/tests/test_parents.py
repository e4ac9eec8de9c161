"""Jobs that call jobs."""

import re

import pytest
from support import are_gone, written

import tandem

PROGRAM = "import sys, tandem; tandem.Client().call('test/wait', sys.argv[1])"


@pytest.fixture
def alice(logged_in):
    with tandem.Client() as client:
        yield client


@pytest.mark.parametrize("middle", ["plain", "threads", "coroutine", "program"])
def test_the_leaf_names_who_asked_first(alice, tmp_path, middle):
    path = str(tmp_path / "leaf")
    run = alice.start_exec("python", [PROGRAM, path]) if middle == "program" else alice.start(("middle", middle), path)
    written(tmp_path / "leaf.begun")
    alice.cancel(run, "wrong input")
    assert written(tmp_path / "leaf.ended") == f"canceled by {alice.wait(run).canceller}: wrong input"


def test_even_if_the_middle_is_killed(alice, cluster, tmp_path):
    run = alice.start("middle/frozen", str(tmp_path / "leaf"))
    leaf, pid = written(tmp_path / "leaf.begun"), written(tmp_path / "leaf.pid")
    alice.cancel(run, "wrong input", kill=True)
    assert are_gone(pid)
    cluster.explains(leaf, "alice", "wrong input", "middle@", "work of service", "test@")


def test_a_failure_cancels_the_calls_of_a_job_but_not_its_runs(alice, cluster, tmp_path):
    with pytest.raises(tandem.RemoteError, match="bad part"):
        alice.call("middle/fails", str(tmp_path / "leaf"))
    assert re.match(
        r"canceled by middle@.*the calling job has failed: ValueError: bad part", written(tmp_path / "leaf.ended")
    )
    cluster.explains(written(tmp_path / "leaf.begun"), "middle@", "bad part")
    with tandem.Client(token=(cluster.directory / "service.token").read_text()) as service:
        run = (tmp_path / "leaf.run").read_text()
        service.cancel(run, "the test is over")
        assert service.wait(run).reason == "the test is over"


def test_cleanup_may_call_jobs(alice, tmp_path):
    run = alice.start("middle/cleans_up", str(tmp_path / "leaf"))
    written(tmp_path / "leaf.begun")
    alice.cancel(run)
    assert written(tmp_path / "leaf.cleaned") == "clean"


def test_the_deadline_and_the_trace_are_passed_on(logged_in):
    trace = "0af7651916cd43dd8448eb211c80319c"
    with tandem.Client(headers={"traceparent": f"00-{trace}-b7ad6b7169203331-01", "baggage": "user=bob"}) as client:
        leaf, detached = client.call("middle/about", timeout=600)
    assert leaf["deadline_ms"] < 610_000 < detached["deadline_ms"]
    assert (leaf["caller"], leaf["baggage"], detached["baggage"]) == ("service", "user=bob", None)
    assert trace in leaf["traceparent"]
