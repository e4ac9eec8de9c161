"""A run records the format of its values, and each reader gets one that it knows."""

import json
import shutil
import sys
import urllib.request
from datetime import date

import answers
import pytest
from support import ROOT

import tandem
from tandem import _wire

LIKE_TAGS = {"a": {"$tuple": [1]}, "$exact": 1}
PLAIN_STEP = (
    "import worker\ndef show(job, _): return job.after.result\ndef echo(_, x): return x\nworker.serve(show, echo)"
)


@pytest.fixture(scope="module")
def cluster(command, tmp_path_factory):
    directory = tmp_path_factory.mktemp("steps")
    pools = {"plain": {"command": [sys.executable, "-c", PLAIN_STEP], "dir": str(directory), "workers": 1}}
    shutil.copy(ROOT / "worker/worker.py", directory)
    with tandem.local(answers.app, pools=pools) as cluster:
        yield cluster


@pytest.fixture
def client(cluster):
    with cluster.client() as client:
        yield client


def ask(cluster, path, body=None, method=None, **headers):
    headers = {"Accept": _wire.JSON, **{name.replace("_", "-"): value for name, value in headers.items()}}
    request = urllib.request.Request(cluster.url + path, body and json.dumps(body).encode(), headers, method=method)
    with urllib.request.urlopen(request) as answer:
        return json.load(answer)


def result_of(client, target, arg=None, **options):
    run = client.wait(client.start(target, arg, queue=True, **options).id)
    assert (run.state, run.reason, run.result_gone) == ("ok", "", False)
    return run.result


@pytest.mark.parametrize("name", answers.VALUES)
def test_others_read_what_a_plain_caller_gets(client, name):
    run, want = getattr(answers, name).queue(), json.dumps(result_of(client, f"answers/{name}"))
    assert json.dumps(client.wait(run.id).result) == want
    assert json.dumps(result_of(client, "plain/show", after=run.id)) == want
    assert repr(run.result()) == repr(getattr(answers, name).remote())


@pytest.mark.parametrize("name", answers.WITHOUT_JSON)
def test_a_value_without_plain_json_is_an_error(cluster, client, name):
    run = getattr(answers, name).queue()
    assert run.result() == answers.WITHOUT_JSON[name][1]
    state = ask(cluster, f"/v1/runs/{run.id}")
    assert (state["state"], state["result_gone"], "result" in state) == ("ok", True, False)
    assert "has no plain JSON" in state["no_plain_json"]
    assert "hunter2" not in state["no_plain_json"]
    assert "has no plain JSON" in client.wait(client.start("plain/show", queue=True, after=run.id).id).reason
    with pytest.raises(tandem.Error, match="has no plain JSON"), client.attach(run.id) as job:
        job.result()


def test_streamed_values_are_plain(client):
    run = answers.stream.queue()
    with client.attach(run.id) as job:
        assert (list(job), job.result()) == ([[1, "UE5H"], 1.0], "2026-01-02")
    assert (list(run.stream()), run.result()) == ([(1, b"PNG"), 1.0], date(2026, 1, 2))
    with pytest.raises(tandem.Error, match="has no plain JSON"), client.attach(answers.stream.queue(False).id) as job:
        list(job)


@pytest.mark.parametrize("value", [LIKE_TAGS, _wire.MAGIC_TEXT + "AAAA"], ids=["tags", "magic"])
@pytest.mark.parametrize("target", ["plain/echo", "answers/echo"])
def test_a_plain_value_that_looks_like_tags_stays(client, target, value):
    run = client.wait(client.start(target, value if target == "plain/echo" else {"value": value}, queue=True).id)
    assert (run.format, run.result) == ("plain", value)
    assert result_of(client, "plain/show", after=run.id) == value
    assert answers.earlier.options(after=run.id).queue().result() == repr(value)


def test_a_plain_caller_cannot_pass_for_python(client):
    with pytest.raises(tandem.BadRequest, match=r"'\$exact' is no parameter"):
        client.call("answers/echo", {"value": {"$tuple": [1]}, "$exact": 1})


def test_a_python_step_gets_its_own_types(client):
    run = answers.echo.queue((1, date(2026, 1, 2)))
    assert answers.earlier.options(after=run).queue().result() == repr((1, date(2026, 1, 2)))


def test_a_python_step_reads_the_same_whoever_has_queued_the_run(client):
    today = answers.Calendar.of("a").today
    for function, target in (answers.rows, "answers/rows"), (today, (tandem.entity("answers.Calendar", "a"), "today")):
        want = function.remote()
        for run in function.queue(), client.start(target, queue=True):
            assert function.attach(run.id).result() == want
            assert answers.reads.options(after=run).queue(function is today).result()


def test_sets_are_sorted_unless_a_serializer_has_chosen_an_order(client):
    assert client.wait(answers.sets.queue()).result[1] == [-1, 0, 8, 16]
    assert client.wait(answers.ranking.queue()).result == {"best_first": [3, 2, 1], "others": [-1, 0, 8, 16]}


def test_a_result_with_computed_fields_is_stored_as_json(cluster, client):
    run = answers.squares.queue(24000)  # It has 350 KB without them.
    assert client.wait(run).result[-1] == {"side": 23999, "area": 23999**2}
    stored = ask(cluster, f"/v1/runs/{run.id}", X_Tandem_Reads=_wire.TAGS)["result"]
    assert stored[-1] == {"side": 23999}
    assert len(_wire.to_json(stored)) <= 512 << 10


def test_a_schedule_keeps_its_format(cluster, client):
    answers.echo.schedule("tags", "@yearly", (1, b"PNG"))
    assert answers.echo.attach(client.run_schedule("tags").last_run).result() == (1, b"PNG")
    schedule = {"cron": "@yearly", "actor": "answers", "endpoint": "seconds", "arg": {"span": 5 * 10**9}}
    ask(cluster, "/v1/schedules/go", schedule, "PUT", Content_Type="application/json; format=go-durations")
    assert client.wait(client.run_schedule("go").last_run).result == 5


@pytest.mark.parametrize("queue", ["true", "false"])
@pytest.mark.parametrize(
    ("kind", "span"),
    [("application/json; format=go-durations", 5 * 10**9), ("application/json; format=go", 5), ("application/json", 5)],
)
def test_a_run_and_its_retry_keep_the_unit_of_durations(cluster, client, queue, kind, span):
    path = "/v1/actors/answers/seconds"
    assert ask(cluster, path, {"span": span}, Content_Type=kind) == 5
    options = {"X_Tandem_Queue": queue, "X_Tandem_Unattended": "forever", "Prefer": "respond-async"}
    id = ask(cluster, path, {"span": span, "fails": True}, Content_Type=kind, **options)["id"]
    assert "5.0 seconds" in client.wait(id).reason
    assert "5.0 seconds" in client.wait(client.retry(id).id).reason
