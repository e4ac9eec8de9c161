"""No short request holds a web request. Where a limit must pass, the other side never answers."""

import asyncio
import socket
import threading
import time
import uuid

import pytest
from test_timeouts import BUSY, RUN, answer, server  # noqa: F401

import tandem

PROBLEM = b"application/problem+json"
FULL = answer({"status": 429, "code": "busy", "error_type": "queue_full", "begun": False}, 429, PROBLEM)
NO_MAJORITY = answer({"status": 503, "code": "no-dispatcher", "begun": False}, 503, PROBLEM)
LOST = answer({"status": 502, "code": "link-lost"}, 502, PROBLEM)


@pytest.fixture(params=["client", "function", "aio"])
def queue(request):
    """Queues a run through one entrance."""

    def queue(url, limit=None, **options):
        if request.param == "client":
            with tandem.Client(url, retry=6000, queue_timeout=limit) as client:
                return client.start("mail/send", queue=True, **options)
        app = tandem.App("mail", queue_timeout=limit)
        app.connect(url, retry=6000)

        @app.function
        def send() -> None: ...

        method = send.options(**options).queue
        return asyncio.run(method.aio()) if request.param == "aio" else method()

    return queue


@pytest.fixture
def answering(server):  # noqa: F811
    """Starts a server that gives the answers in turn, and repeats the last."""

    def start(*answers):
        left = list(answers)

        def handle(peer):
            while peer.request():
                peer.socket.sendall(left.pop(0) if len(left) > 1 else left[0])

        return server(handle)

    return start


def test_a_full_queue_is_an_error_at_once_except_for_a_batch(queue, answering):
    url = answering(BUSY, FULL, LOST, FULL, FULL, answer(RUN))
    with pytest.raises(tandem.Unavailable, match="nothing was queued") as caught:
        queue(url)
    assert (caught.value.type, caught.value.may_exist) == ("queue_full", False)
    with pytest.raises(tandem.ConnectionLost, match="may exist") as caught:
        queue(url)
    assert caught.value.may_exist
    assert queue(url, batch=uuid.uuid4()).id == "x"


def test_a_job_waits_for_room(answering, monkeypatch):
    app = tandem.App("mail", queue_timeout=0.001)
    app.connect(answering(FULL, answer(RUN)), retry=0)

    @app.function
    def send() -> None: ...

    monkeypatch.setattr("tandem._connection.Connection.is_worker", True)
    assert send.queue().id == "x"


def test_start_waits_for_room_until_the_limit_even_if_it_uses_the_queue(answering):
    url = answering(FULL, answer(RUN), FULL)

    def start(limit):
        app = tandem.App("mail", queue_timeout=limit)
        app.connect(url, retry=0)

        @app.function(retries=1)
        def send() -> None: ...

        return send.start()

    assert start(None).id == "x"
    with pytest.raises((tandem.Unavailable, tandem.Timeout)):
        start(0.1)


def test_a_frozen_server_may_have_the_run(queue, answering):
    url, id, limit = answering(b""), str(uuid.uuid4()), 0.05
    while True:  # On a busy machine, the time may be up before the request is sent.
        with pytest.raises(tandem.Timeout) as caught:
            queue(url, limit := 2 * limit, id=id)
        if caught.value.begun:
            break
    assert (caught.value.may_exist, caught.value.id) == (True, id)
    assert id in str(caught.value)


@pytest.mark.parametrize("refusal", [FULL, NO_MAJORITY], ids=["full", "no majority"])
def test_the_limit_ends_all_retries(queue, answering, refusal):
    with pytest.raises((tandem.Unavailable, tandem.Timeout)):
        queue(answering(refusal), 0.1, batch=uuid.uuid4())


def test_the_limit_ends_a_change_of_a_schedule(answering):
    app = tandem.App("mail", queue_timeout=0.05)
    app.connect(answering(b""), retry=6000)

    @app.function
    def send() -> None: ...

    with pytest.raises(tandem.Timeout):
        send.schedule("ann", "@daily")
    with pytest.raises(tandem.Timeout):
        send.unschedule("ann")


def test_the_limit_ends_a_lookup(queue, monkeypatch):
    over = threading.Event()
    monkeypatch.setattr(socket, "getaddrinfo", lambda *args, **kwargs: over.wait() and [])
    monkeypatch.setattr("tandem._dial.LOOKUP_TIMEOUT", 6000)
    with pytest.raises(tandem.Unavailable, match="nothing was queued") as caught:
        queue("http://localhost:1", 0.05)
    over.set()
    assert not caught.value.may_exist


def mail_run(url, limit):
    app = tandem.App("mail", queue_timeout=limit)
    app.connect(url, retry=6000)

    @app.function
    def send() -> None: ...

    return send.attach("x")._started()  # As queue returns it.


def read_output(client):
    with client.attach("x", follow=False) as job:
        return list(job)


SHORT_REQUESTS = {
    "get_run": lambda client: client.get_run("x"),
    "runs": lambda client: client.runs(tree="x"),
    "wait": lambda client: client.wait("x", timeout=0.01),
    "attach": read_output,
    "cancel": lambda client: client.cancel("x", chain=True),
    "retry": lambda client: client.retry("x"),
    "get_batch": lambda client: client.get_batch("x"),
    "set_batch_size": lambda client: client.set_batch_size("x", 1),
    "retry_batch": lambda client: client.retry_batch("x"),
    "schedules": lambda client: client.schedules(),
}


@pytest.mark.parametrize("reply", [b"", NO_MAJORITY], ids=["frozen", "no store"])
@pytest.mark.parametrize("name", SHORT_REQUESTS)
def test_the_limit_ends_each_short_request(name, reply, answering, monkeypatch):
    monkeypatch.setattr("tandem._gateway.PROBED_SILENCE", 6000)
    client = tandem.Client(answering(reply), retry=6000, queue_timeout=0.1)
    with client, pytest.raises((tandem.Timeout, tandem.Unavailable, tandem.ConnectionLost)):
        SHORT_REQUESTS[name](client)


@pytest.mark.parametrize("name", ["status", "cancel", "retry"])
def test_the_limit_of_an_app_holds_for_its_runs(name, answering):
    method = getattr(mail_run(answering(b""), 0.1), name)
    for ask in method, lambda: asyncio.run(method.aio()):
        with pytest.raises((tandem.Timeout, tandem.ConnectionLost)):
            ask()


def test_a_job_outlasts_the_limit(answering, monkeypatch):
    monkeypatch.setenv("TANDEM_JOB_ID", "j")
    with tandem.Client(answering(NO_MAJORITY, answer(RUN)), queue_timeout=0.001) as client:
        assert client.get_run("x").id == "x"


def test_a_cancel_waits_while_the_gateway_lives(server):  # noqa: F811
    limit, heads = 1.0, []

    def handle(peer):
        while head := peer.request():
            if "DELETE" in str(head):
                heads.append(str(head).lower())
                time.sleep(2 * limit)
            peer.socket.sendall(answer({"descendants": 3}))

    assert mail_run(server(handle), limit).cancel(tree=True).descendants == 3
    assert len(heads) == 1
    assert "x-tandem-max-silence" in heads[0]


KEPT = {"status": 502, "code": "unreachable", "detail": "the cancel is kept", "hint": "see node w"}


@pytest.mark.parametrize(
    ("replies", "text"),
    [
        ([NO_MAJORITY], "is not stored"),
        ([LOST, NO_MAJORITY], "may have arrived"),
        ([answer(KEPT, 502, PROBLEM)], r"is kept \(see node w\)"),
    ],
)
def test_a_failed_cancel_says_whether_it_is_stored(answering, replies, text):
    with pytest.raises(tandem.Error, match=text):
        mail_run(answering(*replies), 1).cancel()
