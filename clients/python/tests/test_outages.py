"""Waiting for a run and following it while the cluster is away, and the lease of a run."""

import inspect
import json
import math
from datetime import timedelta

import pytest
import test_network
from test_network import frames, refusal

import tandem
from tandem._outage import DefaultRetry

script = test_network.script

UNKNOWN_ID = refusal(404, "run-not-found")
OUTAGE = [None, *[(status, "text/html", "") for status in (502, 503, 504, 404)], refusal(503, "not-ready"), UNKNOWN_ID]
SHORT = DefaultRetry(0.001)
END = {"type": "end", "run": {"id": "x", "state": "ok"}}


def run(state, **members):
    return 200, "application/json", json.dumps({"id": "x", "state": state, **members})


@pytest.fixture(autouse=True)
def every_outage_is_long(monkeypatch):
    for name in "_outage.WARN_AFTER", "_outage.MAX_PAUSE":
        monkeypatch.setattr("tandem." + name, 0.001)


def test_wait_outlasts_an_outage_and_says_so(connect, script, caplog):
    url, _ = script(run("running"), *OUTAGE, run("unknown"), run("ok"))
    assert connect(url, retry=SHORT).wait("x").state == "ok"
    assert caplog.text.count("still waiting for a run") == 1


def test_attach_goes_on_where_it_was(connect, script):
    started, value = {"type": "started"}, {"type": "value", "seq": 8, "value": "new"}
    url, paths = script(frames(started, {"type": "heartbeat", "seq": 7}), *OUTAGE, frames(started, value, END))
    with connect(url, retry=SHORT).attach("x", tail=0) as job:
        assert list(job) == ["new"]
    assert paths[-1].endswith("/events?after=7")


def test_a_wait_that_begins_in_an_outage_ends_at_its_timeout(connect, script):
    with pytest.raises(tandem.Timeout) as caught:
        connect(script(None)[0]).wait("x", timeout=0.1)
    assert caught.value.code == "wait"


@pytest.mark.parametrize(
    ("answer", "retry", "error"),
    [
        (refusal(401, "token"), SHORT, tandem.Denied),
        (UNKNOWN_ID, SHORT, tandem.NotFound),
        (None, 0, tandem.ConnectionLost),
    ],
)
def test_a_lasting_error_or_the_option_retry_ends_a_wait(connect, script, answer, retry, error):
    url, _ = script(run("running"), answer, run("ok"))
    with pytest.raises(error):
        connect(url, retry=retry).wait("x")


def test_retry_is_30_by_default_and_none_sets_no_limit():
    for kind in tandem.Client, tandem.AsyncClient:
        default = inspect.signature(kind).parameters["retry"].default
        assert (default, type(default)) == (30, DefaultRetry)
    assert tandem.AsyncClient("http://127.0.0.1:0", retry=None)._gateway.retry == math.inf


def test_a_reader_that_has_canceled_does_not_outlast_an_outage(connect, script):
    url, _ = script(frames({"type": "started"}), *[None] * 10, frames(END))
    with connect(url, retry=SHORT).attach("x") as job:
        with pytest.raises(tandem.ConnectionLost):
            job.cancel()
        with pytest.raises(tandem.ConnectionLost):
            job.result()


def test_lost_after_is_sent(connect, script):
    url, paths = script(run("unknown", settles_at="2030-01-02T03:04:05Z"))
    client = connect(url)
    for given, sent in (90, "90.000s"), (timedelta(minutes=1), "60.000s"), ("never", "never"), (math.inf, "never"):
        assert client.start("a/b", lost_after=given).settles_at.year == 2030
        client.start_exec("p", lost_after=given, queue=True)
        assert all(f"lost_after={sent}" in path for path in paths[-2:])
    with pytest.raises(ValueError, match="lost_after"):
        client.start("a/b", lost_after="soon")
