"""Retries, later and unique runs, schedules, trees and after."""

import json
import math
import subprocess
import uuid
from datetime import datetime, timedelta, timezone

import pytest
import test_network
from background import Declared, delegate, doze, flaky, learn, miscount, poll, rarely, remind, slow, split
from support import eventually, written
from test_network import frames

import tandem

script = test_network.script


@pytest.fixture
def local(shop_cluster):
    with shop_cluster.client() as client:
        yield client


def test_a_function_has_defaults_which_options_override(local):
    run = flaky.queue(2)
    assert run.result() == 3
    status = run.status()
    assert (status.attempt, status.retries, status.progress) == (3, 2, (3, 3, "é"))
    assert [(a.number, a.state, a.node) for a in status.attempts] == [(n, "error", status.node) for n in (1, 2)]
    assert "attempt 2" in status.attempts[1].reason
    assert local.wait(local.start("background/flaky", {"failures": 1}, queue=True)).result == 2
    assert flaky.options(retries=3).remote(3) == 4
    for once in flaky.options(retries=0), flaky.options(retry_on=["timeout", "drained"]):
        with pytest.raises(tandem.RemoteError, match="attempt 1"):
            once.remote(1)


def submit(function, argument):
    with tandem.Executor() as executor:
        return executor.submit(function, argument).result()


@pytest.mark.parametrize(
    "call",
    [lambda f, n: f.remote(n), lambda f, n: f.start(n).result(), lambda f, n: sum(f.map([n])), submit],
    ids=["remote", "start", "map", "submit"],
)
def test_the_defaults_hold_for_each_kind_of_call(shop_cluster, call):
    assert call(flaky, 2) == 3
    with pytest.raises(tandem.Timeout):
        call(slow, 30)
    assert call(slow.options(timeout=math.inf), 0.1) == 0.1


def test_a_job_decides_about_its_retry(local):
    assert flaky.queue(1, "final").wait().state == "error"
    with pytest.raises(Declared):
        flaky.queue(1, "declared").result()
    run = flaky.queue(1, "later")
    (first,) = eventually(lambda: run.status().attempts)
    assert run.status().not_before - first.ended > timedelta(minutes=30)
    run.cancel("enough")
    assert run.status().state == "canceled"


def test_a_function_is_not_repeated_for_its_result(local):
    end = miscount.queue().wait()
    assert (end.state, end.attempt) == ("error", 1)
    assert "its work was done" in end.reason


def test_only_a_queued_run_snoozes(local):
    run = doze.options(unique="doze", unique_while="waiting", requeue_on_drain=True).queue(2)
    assert run.result() == doze.queue(2).result() == 3
    assert [attempt.state for attempt in run.status().attempts] == ["ok", "ok"]
    for call in doze.remote, lambda times: doze.start(times).result():
        with pytest.raises(tandem.RemoteError, match="only a queued run"):
            call(1)
    with pytest.raises(tandem.BadRequest, match="open or waiting"):
        doze.options(unique="doze", unique_while="ever").queue(0)


@pytest.mark.parametrize(("given", "want"), [(None, True), (False, False)])
def test_an_app_has_a_default_for_drains(given, want):
    @tandem.App("drained", requeue_on_drain=True).function(requeue_on_drain=given)
    def work() -> None: ...

    assert work.options()._endpoint.defaults.get("requeue_on_drain") is want


@pytest.mark.parametrize("prefetch", [True, False])
def test_prefetch_is_declared_and_not_sent_with_runs(prefetch):
    @tandem.App("quick").function(prefetch=prefetch, retries=1)
    def work() -> None: ...

    assert work.options()._endpoint.defaults["prefetch"] is prefetch
    with tandem.testing.Recorder() as recorded:
        work.queue()
    assert recorded.queued[0].options == {"retries": 1}


def test_prefetch_of_an_app_is_a_flag_of_its_pool():
    assert "prefetch" not in tandem.App("quick")._pool
    assert tandem.App("quick", prefetch=False)._pool["prefetch"] is False
    with pytest.raises(TypeError, match="prefetch is True or False, unlike 4"):
        tandem.App("quick", prefetch=4)


def test_a_program_snoozes_and_each_attempt_has_its_output(client):
    script = 'echo $TANDEM_ATTEMPT; [ $TANDEM_ATTEMPT = 2 ] || { echo "$TANDEM_JOB_REPORT snooze 1ms" >&2; exit 1; }'
    run = client.wait(client.start_exec("sh", [script], retries=0))
    assert (run.state, run.attempts[0].state) == ("ok", "ok")
    with client.attach(run, attempt=1) as job:
        assert b"1\n" in [output.data for output in job]


def test_each_attempt_has_its_output_and_an_ended_run_can_be_repeated(client):
    run = client.wait(client.start_exec("sh", ["echo $TANDEM_ATTEMPT; exit 3"], retries=1, retry_delay=0.001))
    assert (run.state, run.attempts[0].status) == ("error", 3)
    with client.attach(run, attempt=1) as job:
        assert next(job).data == b"1\n"
    repeat = client.retry(run)
    assert (repeat.repeats, client.retry(run).id) == (run.id, repeat.id)
    assert client.get_run(run.id).retried_as == repeat.id


def test_a_later_run_is_unique_and_has_the_chosen_id(local):
    id, at = tandem.new_id(), datetime.now(timezone(timedelta(hours=2))).replace(microsecond=0) + timedelta(hours=1)
    once = flaky.options(unique=f"é %{id}")
    run = once.options(id=id, at=at, expires=at + timedelta(hours=1)).queue(0)
    assert run.id == once.options(priority=3).queue(0).id == id
    status = run.status()
    assert (status.state, status.not_before, status.unique) == ("queued", at, f"é %{id}")
    assert (status.waits.cause, status.waits.until) == ("delay", at)
    assert status.expires == at + timedelta(hours=1)
    assert flaky.options(after=run, expires=0.01).queue(0).wait().state == "deadline"
    run.cancel()
    assert once.queue(0).result() == 1
    with pytest.raises(TypeError, match="options of runs"):
        once.remote(0)


def test_a_run_keeps_the_user_of_its_function(local, tmp_path):
    first = delegate.options(on_behalf_of="ann").queue(tmp_path / "call")
    first.cancel()
    second = delegate.options(on_behalf_of="ann").queue(tmp_path / "call")
    delegate.options(on_behalf_of="omar").attach(second.id).cancel()
    third = first.retry()
    third.cancel()
    cancellers = [run.wait().canceller.partition("@")[0] for run in (first, second, third)]
    assert cancellers == ["anyone/ann", "anyone/omar", "anyone/ann"]


def test_a_run_learns_how_another_has_ended(local):
    first = flaky.options(delay="1h").queue(0)
    picky, always = learn.options(after=first).queue(), learn.options(after=first.id, after_any=True).queue()
    first.cancel("Stop")
    assert (picky.wait().state, always.result()) == ("canceled", ("canceled", "Stop"))


def test_one_cancel_stops_the_runs_that_a_run_has_queued(local, tmp_path):
    root = split.queue(tmp_path / "page")
    pages = root.result()
    last = learn.options(after_tree=root, after_any=True).queue()
    written(tmp_path / "page.begun")
    assert {run.id for run in local.runs(tree=root) if run.parent == root.id} == set(pages)
    with pytest.raises(tandem.Timeout, match="descendants"):
        root.wait(0.01, tree=True)
    assert root.cancel().go_on == 2
    assert root.cancel("Stop", tree=True).descendants == 2
    assert [local.get_run(id).state for id in pages] == ["canceled"] * 2
    assert "Stop" in written(tmp_path / "page")
    assert root.wait(tree=True).tree.failed
    assert last.result()[0] == "canceled"


def test_a_job_with_a_token_of_its_own_is_the_parent_of_its_runs(cluster):
    with tandem.Client(cluster.url, (cluster.directory / "service.token").read_text()) as client:
        root = client.start_exec("python", ["import tandem; tandem.Client().start('test/about', delay=3600)"])
        assert client.wait(root).state == "ok"
        assert client.cancel(root, tree=True).descendants == 1


def test_a_canceled_job_queues_no_successor_for_a_canceled_owner(shop_cluster, tmp_path):
    with shop_cluster.client(owner="leaver") as client:
        client.start(("background", poll.__name__), {"file": str(tmp_path / "turn")}, queue=True)
        written(tmp_path / "turn.begun")
        subprocess.run(["tandem", "cancel", "--by", "leaver", "--nats", shop_cluster.address], check=True)
        assert written(tmp_path / "turn").startswith("refused")
        assert not client.runs(by="leaver", state=["queued", "running"])


def test_a_call_with_a_priority_ends_with_its_killed_job(local, tmp_path):
    run = delegate.start(tmp_path / "call")
    written(tmp_path / "call.begun")
    local.with_options(on_behalf_of="alice").cancel(run, "wrong file", kill=True)
    (call,) = [local.wait(other) for other in local.runs(tree=run) if other.parent == run.id]
    assert (call.state, call.canceller, call.reason) == ("canceled", run.status().canceller, "wrong file")


def test_a_function_declares_its_schedule(local):
    (found,) = eventually(lambda: local.schedules(by="app:background"))
    assert (found.name, found.timezone, found.declared) == ("background/rarely", "Europe/Berlin", True)
    assert rarely.attach(local.run_schedule(found.name, by=found.owner).last_run).result() == "tick"


def test_a_function_is_scheduled_with_typed_arguments(local, tmp_path):
    when = tandem.Cron("0 0 3 * February fri#5", timezone="europe/berlin")
    assert remind.options(label="x").schedule("ann", when, tmp_path / "a.txt", b"\xff").timezone == "Europe/Berlin"
    run = remind.attach(local.run_schedule("ann").last_run)
    assert (run.result(), run.status().label) == (r"remind None a b'\xff'", "x")

    remind.schedule("bob", "* * * * * *", name=tmp_path / "b.txt")
    run = remind.attach(eventually(lambda: local.schedules(name="bob")[0].last_run))
    assert [remind.unschedule(name) for name in ("ann", "bob", "bob")] == [True, True, False]
    assert run.result() == f"remind {run.status().tick} b b''"
    with pytest.raises(TypeError, match="option delay"):
        remind.options(delay=1).schedule("ann", "@daily", tmp_path)


def test_the_unique_text_of_another_function_is_refused(local, tmp_path):
    holder = remind.options(unique="held", delay="1h").queue(tmp_path)
    with pytest.raises(tandem.BadRequest, match=holder.id) as refused:
        doze.options(unique="held").queue(0)
    assert (refused.value.code, refused.value.begun) == ("unique-held", False)
    holder.cancel()


def test_a_schedule_shares_a_unique_run(local, tmp_path):
    button = remind.options(unique="sync", delay="1h").queue(tmp_path)
    remind.schedule("sync", tandem.Cron("0 3 29 2 *", unique="sync", expires="1h"), tmp_path)
    assert local.run_schedule("sync").last_run == button.id
    local.cancel(button)
    own = local.wait(local.run_schedule("sync").last_run)
    assert (own.schedule, own.unique, own.expires is not None) == ("sync", "sync", True)
    remind.unschedule("sync")


def test_a_function_declares_a_cron():
    app = tandem.App("a")

    @app.function(cron=tandem.Cron("@daily", unique="u", expires="1m"))
    def sync() -> None: ...

    assert app._endpoints["sync"].handler._tandem_schedule == {"cron": "@daily", "unique": "u", "expires": "1m"}


def test_schedules_come_in_pages(connect, script):
    def page(names, after=""):
        return 200, "application/json", json.dumps({"schedules": [{"name": name} for name in names], "next": after})

    url, paths = script(page("a", "ann/a"), page("b"), page("b"))
    client = connect(url)
    assert [schedule.name for schedule in client.schedules()] == ["a", "b"]
    assert [schedule.name for schedule in client.schedules(name="b")] == ["b"]
    assert "after=ann%2Fa" in paths[1]
    assert "name=b" in paths[2]


def test_a_client_manages_schedules(client):
    name = f"night-{uuid.uuid4()}"
    assert client.add_schedule(name, "sh", args=["exit 3"], cron="0 3 29 2 *", timeout=600).next.day == 29
    run = client.wait(client.run_schedule(name).last_run)
    assert (run.status, run.schedule) == (3, name)
    assert [client.pause_schedule(name).paused, client.resume_schedule(name).paused] == [True, False]
    client.remove_schedule(name)
    assert name not in [schedule.name for schedule in client.schedules()]
    with pytest.raises(tandem.BadRequest, match="cron"):
        client.add_schedule(name, "test/about", cron="at night")


@pytest.mark.parametrize(
    ("name", "value"),
    {"retrys": 1, "retries": 1.5, "delay": -1, "at": datetime(2030, 1, 1), "unique": "", "after_tree": True}.items(),
)
def test_a_wrong_option_is_named(name, value):
    with pytest.raises((TypeError, ValueError), match=name):
        flaky.options(**{name: value})


def test_a_schedule_needs_cron_and_no_argument():
    def report(day): ...

    with pytest.raises(TypeError, match="passes no arguments"):
        tandem.App("a").function(cron="@daily")(report)
    with pytest.raises(TypeError, match="give cron"):
        tandem.App("a").function(timezone="UTC")


def test_a_queued_call_is_never_sent_twice(script):
    app, started = tandem.App("queued"), {"type": "started", "run": {"id": "x", "state": "queued", "priority": 1}}

    @app.function
    def one() -> int: ...

    ok = {"type": "end", "result": 1, "run": {"id": "x", "state": "ok"}}
    busy = {"type": "end", "problem": {"status": 503, "code": "busy"}}
    url, paths = script(frames(started, ok), frames(started, busy))
    app.connect(url)
    assert one.options(priority=1).remote() == 1
    with pytest.raises(tandem.ConnectionLost):
        one.options(priority=1).remote()
    assert ["call=true" in path for path in paths] == [True, True]
