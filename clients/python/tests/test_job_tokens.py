"""Jobs that call others with the token that their pool gives them."""

import concurrent.futures
import types

import pytest
from support import written

import tandem
from tandem import _gateway, _job_gateway


@pytest.fixture
def alice(logged_in):
    with tandem.Client() as client:
        yield client


def test_jobs_that_share_a_client_act_for_their_own_callers(alice, cluster):
    token = (cluster.directory / "service.token").read_text()
    with tandem.Client(token=token) as service, concurrent.futures.ThreadPoolExecutor() as executor:
        other = executor.submit(service.call, "calling/callers")
        assert alice.call("calling/callers", on_behalf_of="carol") == ["alice/carol"] * 5
        assert other.result() == ["service"] * 5


def test_a_program_has_the_token_of_its_job(alice):
    done = alice.exec("calling-python", ["import tandem; print(tandem.Client().call('test/about')['caller'])"])
    assert done.stdout == b"alice\n"


def test_a_cancel_passes_on(alice, tmp_path):
    run = alice.start("calling/coroutine", str(tmp_path / "leaf"))
    written(tmp_path / "leaf.begun")
    alice.cancel(run, "wrong input")
    assert written(tmp_path / "leaf.ended") == f"canceled by {alice.wait(run).canceller}: wrong input"


def test_a_job_cancels_its_own_call(alice, tmp_path):
    alice.call("calling/stops", str(tmp_path / "leaf"))
    assert written(tmp_path / "leaf.ended").endswith(": enough")


def test_refusals_say_what_to_do(alice):
    at_import, other_actor, listing = alice.call("calling/refusals")
    assert at_import.startswith("Denied token: this code runs for no job")
    assert "Denied not-allowed" in other_actor
    assert "add middle to calls of the pool calling" in other_actor
    assert listing.startswith("Denied scope")


def test_a_job_does_not_wait_for_its_own_worker(alice):
    assert alice.call("calling/recurses") == ["busy", False]


def test_work_that_must_not_wait_is_not_tried_again():
    busy = tandem.Unavailable("busy", code="busy", begun=False)
    with tandem.Client("http://127.0.0.1:1") as client:
        assert _gateway.Retry(client._inner._gateway).delay(busy) > 0
        with pytest.raises(tandem.Unavailable):
            _gateway.Retry(client.with_options(headers={"x-tandem-wait": "false"})._inner._gateway).delay(busy)


@pytest.mark.parametrize(
    ("variables", "arguments", "is_used"),
    [
        ({}, {}, True),
        ({"TANDEM_CLUSTER": "nats://node", "TANDEM_USE": "job"}, {}, True),
        ({"TANDEM_GATEWAY": "http://other", "TANDEM_TOKEN": "secret"}, {"use": "job"}, True),
        ({"TANDEM_GATEWAY": "http://other", "TANDEM_TOKEN": "secret", "TANDEM_USE": "job"}, {}, True),
        ({"TANDEM_GATEWAY": "http://other"}, {}, False),
        ({"TANDEM_TOKEN": "secret"}, {}, False),
        ({"TANDEM_TOKEN_FILE": "file"}, {}, False),
        ({"TANDEM_USE": "other"}, {}, False),
        ({}, {"url": "http://other"}, False),
        ({}, {"token": "secret"}, False),
        ({}, {"use": "local"}, False),
    ],
)
def test_another_gateway_or_token_comes_first(monkeypatch, variables, arguments, is_used):
    for name, value in {"TANDEM_JOB_GATEWAY": "http://127.0.0.1:1", **variables}.items():
        monkeypatch.setenv(name, value)
    url = _job_gateway.job_gateway_url(**{"url": None, "token": None, "use": None, **arguments})
    assert url == ("http://127.0.0.1:1" if is_used else None)


def test_use_job_needs_a_pool_with_calls():
    with pytest.raises(ValueError, match="no pool with the setting calls"):
        tandem.Client(use="job")


@pytest.mark.parametrize(
    ("job", "want"),
    [({"_over": True, "token": "old"}, "has ended"), ({"_over": False, "token": None}, "has no token")],
)
def test_a_job_without_a_valid_token_borrows_none(monkeypatch, job, want):
    monkeypatch.setenv("TANDEM_JOB_GATEWAY", "http://127.0.0.1:1")
    monkeypatch.setenv("TANDEM_JOB_TOKEN", "another")
    monkeypatch.setattr(_job_gateway, "_handler_job", lambda: types.SimpleNamespace(**job))
    with tandem.Client() as client, pytest.raises(tandem.Denied, match=want):
        client.call("test/echo")
