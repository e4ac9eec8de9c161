"""The back end for django.tasks."""

from datetime import datetime, timedelta, timezone

import pytest
from support import eventually, written

import tandem
import tandem.testing

exceptions = pytest.importorskip("django.tasks.exceptions")


@pytest.fixture(scope="module")
def site(command, tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TANDEM_TEST_DATABASE", str(tmp_path_factory.mktemp("site") / "db"))
        import django_site

        with tandem.local(django_site.app) as cluster, cluster.client() as django_site.client:
            yield django_site


def finished(result):
    eventually(lambda: result.refresh() or result.is_finished)
    return result


def test_a_result_has_the_task_its_arguments_and_its_value(site):
    task, kwargs = site.echo.using(priority=7), {"task": {"$tuple": [1]}}
    result = site.echo.get_result(finished(task.enqueue((1, "é"), **kwargs)).id)
    assert (result.task, result.args, result.kwargs) == (task, [[1, "é"]], kwargs)
    assert (result.return_value, result.attempts, result.errors) == ([[[1, "é"]], kwargs], 1, [])
    assert site.client.get_run(result).priority == 7
    assert site.echo.get_result(result.id.upper().replace("-", "")).id == result.id
    for id in tandem.new_id(), result.id[-8:], "", site.no_task.queue().id:
        with pytest.raises(exceptions.TaskResultDoesNotExist):
            site.echo.get_result(id)


def test_a_task_has_the_options_of_runs(site):
    id = tandem.new_id()
    result = finished(tandem.django.options(site.flaky, id=id).using(priority=1).enqueue(1))
    assert (result.return_value, result.attempts) == (id, 2)
    first, last = finished(site.flaky.enqueue(2)).errors
    assert "attempt 1" in first.traceback
    assert last.exception_class is site.Broken


@pytest.mark.parametrize("where", ["result", "receiver", "connection"])
def test_a_task_that_has_returned_is_not_repeated(site, where):
    result = finished(site.fails_afterwards.enqueue(where))
    assert (result.status, result.attempts) == ("FAILED", 1)
    assert "its work was done" in site.client.get_run(result).reason


def test_a_snooze_is_no_error(site):
    result = finished(site.doze.enqueue())
    assert (result.status, result.attempts, result.errors) == ("SUCCESSFUL", 2, [])


def test_the_back_end_has_a_default_for_drains(site, monkeypatch):
    backend = site.echo.get_backend()
    monkeypatch.setitem(backend.options, "requeue_on_drain", True)
    for task, want in (site.echo, True), (tandem.django.options(site.echo, requeue_on_drain=False), False):
        function, _ = backend._prepare(task, (), {})
        assert function._options.background["requeue_on_drain"] is want


def test_the_back_end_has_a_default_for_the_preset(site, monkeypatch):
    monkeypatch.setitem(site.echo.get_backend().options, "at_least_once", True)
    with tandem.testing.Recorder() as recorded:
        for given in {}, {"retries": 2}, {"at_least_once": False}, {"at_most_once": True}:
            tandem.django.options(site.echo, **given).enqueue()
    got = [tuple(map(run.options.get, ("at_least_once", "at_most_once", "retries"))) for run in recorded.queued]
    assert got == [(True, None, None), (True, None, 2), (False, None, None), (None, True, None)]


@pytest.mark.parametrize(("word", "value"), [("at_most_once", True), ("at_least_once", False)])
def test_the_back_end_can_forbid_repeats(site, monkeypatch, word, value):
    monkeypatch.setitem(site.echo.get_backend().options, word, value)
    retried = tandem.django.options(tandem.django.options(site.echo, at_most_once=True), at_least_once=True)
    with tandem.testing.Recorder() as recorded:
        site.echo.enqueue()
        retried.enqueue()
    plain, overridden = (run.options for run in recorded.queued)
    assert plain[word] is value
    assert (overridden["at_least_once"], overridden.get("at_most_once")) == (True, None)


def test_a_task_can_be_stopped_before_and_after_it_begins(site, tmp_path):
    later = site.echo.using(run_after=datetime.now(timezone.utc) + timedelta(hours=1)).enqueue()
    running = site.wait.enqueue(str(tmp_path / "begun"))
    written(tmp_path / "begun")
    for result in later, running:
        site.client.cancel(result, "Stop")
        result.refresh()
        assert (result.status, result.errors[0].exception_class) == ("FAILED", tandem.Canceled)
    assert (later.attempts, running.attempts) == (0, 1)


def test_a_task_is_scheduled_with_arguments_and_knows_its_path(site):
    tandem.django.schedule(site.greet, "ann", "0 3 29 2 *", name="Ann")
    result = finished(site.greet.get_result(site.client.run_schedule("ann").last_run))
    assert result.return_value == ["Ann", "django_site.greet"]
    assert tandem.django.unschedule(site.greet, "ann")


def test_a_lost_connection_fails_no_later_job(site):
    assert [finished(site.lose_connection.enqueue()).errors for _ in range(2)] == [[], []]


@pytest.mark.parametrize(("path", "why"), [("os.getpid", "is no task"), ("this.s", "cannot find")])
def test_a_caller_can_run_only_tasks(site, path, why):
    with pytest.raises(tandem.RemoteError, match=why):
        site.client.call("site/django_task", {"task": path})


def test_a_task_that_does_not_fit_waits_for_a_deploy(site):
    def queue(name, **kwargs):
        task = {"task": f"django_site.{name}", "kwargs": kwargs}
        return site.client.start("site/django_task", task, queue=True)

    for run in queue("added"), queue("lose_connection", added=1), queue("decorated", added=1):
        eventually(lambda run=run: "waits for a deploy" in str(site.client.get_run(run.id).waits))
        site.client.cancel(run.id, "no deploy comes")
    begun = site.decorated.enqueue(recurses=True)
    for result in begun, tandem.django.options(site.lose_connection, deploy_wait=0).enqueue(added=1):
        assert finished(result).errors[0].exception_class is TypeError
