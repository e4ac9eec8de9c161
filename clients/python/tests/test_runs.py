"""Runs."""

import uuid
from datetime import timedelta

import pytest
from support import SLEEPER, Relay, are_gone, eventually

import tandem


def test_a_run_has_its_result(client):
    label, key = f"é, {uuid.uuid4()}", str(uuid.uuid4())
    run = client.start("test/echo", {"a": 1}, label=label, key=key)
    assert client.start("test/echo", {"a": 1}, label=label, key=key).id == run.id
    ended = client.wait(run.id)
    assert (ended.state, ended.result, ended.label, ended.by, ended.actor) == ("ok", {"a": 1}, label, "alice", "test")
    assert ended.since <= ended.ended
    assert [r.id for r in eventually(lambda: client.runs(label=label, since=timedelta(hours=1)))] == [run.id]
    assert client.get_run(run).arguments == {"a": 1}
    with pytest.raises(tandem.NotFound):
        client.get_run("no such id")


def test_leaving_a_run_cancels_nothing(client):
    run = client.start_exec("sh", [SLEEPER])
    with client.attach(run) as job:
        pids = next(job).data
    with client.attach(run, follow=False) as job:
        assert list(job) == [("stdout", pids)]
    with pytest.raises(tandem.Timeout):
        client.wait(run, timeout=0.01)
    client.cancel(run, "enough")
    assert are_gone(pids)
    ended = client.wait(run)
    assert (ended.state, ended.canceller.split("@")[0], ended.reason) == ("canceled", "alice", "enough")
    with client.attach(run) as job, pytest.raises(tandem.Canceled, match="enough"):
        job.result()


def test_a_program_that_fails(client):
    run = client.start_exec("sh", ["echo why >&2; exit 4"], queue=True)
    with client.attach(run) as job, pytest.raises(tandem.ExitError, match="why"):
        job.result()
    assert client.wait(run).status == 4


def test_attach_goes_on_after_a_lost_connection(client, connect, cluster):
    run, relay = client.start("test/mirror"), Relay(cluster.url)
    with client.attach(run) as sender, connect(relay.url).attach(run) as job:
        for n in range(3):
            sender.send(n)
            assert next(job) == n
            relay.cut()
        sender.end_input()
        assert list(job) == []
        assert job.result() == 3
    relay.close()
    with client.attach(run, after=job.seq - 1) as job:
        assert list(job) == [2]


def test_lists_have_pages(client, monkeypatch):
    monkeypatch.setattr("tandem._client.PAGE", 2)
    batch = uuid.uuid4()
    ids = {client.start("test/echo", n, queue=True, batch=batch).id for n in range(5)}
    eventually(lambda: sorted(run.id for run in client.runs(batch=batch, limit=None)) == sorted(ids))
    assert len(client.runs(batch=batch, limit=3)) == 3
