"""The spans that functions start with OpenTelemetry."""

import json
import os

import pytest
from support import written

import tandem

pytest.importorskip("opentelemetry.sdk.trace")
import traced


@pytest.fixture(scope="module")
def local(command):
    with tandem.local(traced.app) as cluster:
        yield cluster


def in_new_trace(local):
    trace = os.urandom(16).hex()
    headers = {"traceparent": f"00-{trace}-b7ad6b7169203331-01", "baggage": "user=Zo%C3%AB+1;private"}
    return trace, local.client().with_options(headers={**headers, "tracestate": "a=1,b=2"})


def check(seen, trace):
    assert trace in seen["job"]
    assert seen["state"] == "a=1,b=2"
    assert (seen["parent"], seen["baggage"]) == (seen["job"], {"user": "Zoë+1"})


@pytest.mark.parametrize("name", ["plain", "coroutine", "in_thread", "in_executor", "calling", "queuing"])
def test_a_span_is_a_child_of_its_job(local, name):
    for _ in range(2):
        trace, client = in_new_trace(local)
        with client:
            check(client.call(f"traced/{name}", {}), trace)
    with local.client() as client:
        seen = client.call(f"traced/{name}", {})
    assert trace not in (seen["parent"] or "")
    assert not seen["baggage"]


@pytest.mark.parametrize("name", ["generator", "async_generator"])
def test_the_spans_of_a_stream_are_children_of_its_job(local, name):
    trace, client = in_new_trace(local)
    with client, client.stream(f"traced/{name}", {}) as values:
        first, second = values
    check(first, trace)
    check(second, trace)


def test_a_thread_that_outlives_its_job_leaves_the_trace(local):
    trace, client = in_new_trace(local)
    with client:
        check(client.call("traced/in_shared_thread", {}), trace)
    with local.client() as client:
        seen = client.call("traced/in_shared_thread", {})
    assert (seen["parent"], seen["baggage"]) == (None, {})


def test_a_call_passes_the_baggage_on_unchanged_unless_it_has_no_parent(local):
    trace, client = in_new_trace(local)
    with client:
        tied, detached = (client.call("traced/calling_with", {"parent": parent}) for parent in (True, False))
    assert trace in tied[0]
    assert tied[1].endswith(";private")
    assert detached == [None, None]


def test_each_call_of_a_key_has_its_own_trace(local):
    for _ in range(2):
        with traced.tracer.start_as_current_span("request") as span:
            seen = traced.Session.of("key").method.remote()
        assert seen["parent"] == seen["job"]
        assert f"{span.get_span_context().trace_id:032x}" in seen["job"]


def test_the_spans_that_a_cancel_ends_name_the_canceller(local, tmp_path):
    with local.client() as client:
        job = client.submit("traced/waiting_for_a_call", {"directory": str(tmp_path)})
        written(tmp_path / "begun")
        job.cancel("wrong input")
    spans = {name: json.loads(written(tmp_path / name)) for name in ("before", "outer", "inner", "cleanup")}
    assert [name for name, span in spans.items() if "tandem.cancel.canceller" in span] == ["outer", "inner"]
    assert spans["inner"]["tandem.cancel.origin"] == spans["outer"]["tandem.cancel.canceller"]
    assert "wrong input" in spans["outer"]["tandem.cancel.reason"]
    assert "wrong input" in spans["inner"]["tandem.cancel.reason"]
