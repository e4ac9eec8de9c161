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


def test_a_failed_run_has_its_traceback(client):
    run = client.start("test/fail", "the key")
    assert run.error is None
    for error in client.wait(run).error, client.get_run(run).error:
        assert isinstance(error, tandem.RunError)
        assert "KeyError" in error.type
        assert "the key" in error.message
        assert "raise KeyError(arg)" in error.stack
        assert error.source.startswith("test@")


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


def test_runs_batches_and_errors_have_their_links(client, cluster):
    dashboard, batch = cluster.env["REGISTRAR_ADDR"], str(uuid.uuid4())
    run = client.start_exec("sh", ["exit 4"], queue=True, batch=batch)
    assert run.link == client.wait(run).link == f"{dashboard}/runs/{run.id}"
    assert client.get_batch(batch).link == f"{dashboard}/batches/{batch}"
    with client.attach(run) as job, pytest.raises(tandem.ExitError) as failed:
        job.result()
    assert failed.value.link == run.link
    with pytest.raises(tandem.ExitError) as failed:
        client.exec("sh", ["exit 4"])
    assert failed.value.link == f"{dashboard}/explain/{failed.value.id}"
    run = client.start_exec("sh", ["sleep 1000"])
    client.cancel(run)
    with client.attach(run) as job, pytest.raises(tandem.Canceled) as canceled:
        job.result()
    assert canceled.value.link == run.link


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


def test_a_batch_is_not_ok_before_it_has_its_size(client):
    batch = uuid.uuid4()
    client.set_batch_size(batch, 2)
    for want in [("unknown", 1), ("ok", 0)]:
        client.wait(client.start("test/echo", 1, queue=True, batch=batch))
        eventually(lambda want=want: ((b := client.get_batch(batch)).state, b.missing) == want)


def test_a_batch_is_paused_limited_and_repeated(client, tmp_path):
    batch, label = uuid.uuid4(), f"a/é {uuid.uuid4()}"
    options = {"batch": batch, "label": label, "at_once": 1}
    first = client.start_exec("sh", [f"while [ ! -e {tmp_path}/go ]; do sleep 0.05; done"], **options)
    second = client.start_exec("sh", [f"test -e {tmp_path}/fixed"], **options)
    eventually(lambda: client.get_run(first).state == "running")
    assert client.pause_batch(label).paused
    assert client.limit_batch(batch, 0).at_once == 0
    (tmp_path / "go").touch()
    client.wait(first)
    assert client.get_run(second).state == "queued"
    assert not client.resume_batch(batch).paused
    eventually(lambda: client.get_batch(batch).is_over)
    (tmp_path / "fixed").touch()
    assert client.retry_batch(batch, also="lost", dry_run=True).skipped == 0
    assert client.retry_batch(batch).queued == 1
    eventually(lambda: client.get_batch(label).state == "ok")
    state = client.get_batch(batch)
    assert (state.id, state.label, state.total, state.counts["ok"], state.repeated) == (str(batch), label, 2, 2, 1)
    assert client.runs(batch=batch, limit=1)[0].repeats == second.id
    with pytest.raises(tandem.NotFound):
        client.get_batch("no such label")


@pytest.mark.parametrize("queue", [False, True])
def test_an_id_starts_one_run(client, queue):
    run_id = tandem.new_run_id()
    assert [client.start("test/echo", 1, queue=queue, run_id=run_id).id for _ in range(2)] == [run_id] * 2
    with pytest.raises(tandem.BadRequest, match="another request"):
        client.start("test/echo", 2, queue=queue, run_id=run_id)
