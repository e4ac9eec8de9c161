"""Classes with a process for each key."""

import asyncio
import copy
import dataclasses
import json
import os
import pickle
import signal
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import chat
import pytest
from chat import Brief, Refused, Session, Talker
from support import are_gone, eventually, written

import tandem
from tandem import _serve
from tandem._io_blocking import complete
from tandem._wire import Request


@pytest.fixture(scope="module")
def local(command):
    with tandem.local(chat.app) as cluster:
        yield cluster


def kill(session):
    """Ends the process of a key behind the back of its handles, and waits until the key has another."""
    key, _, _, pid = session.who.remote()
    os.kill(pid, signal.SIGKILL)

    def has_another():
        try:
            return Session.of(key).who.remote()[3] != pid
        except tandem.StateGone:
            return False

    eventually(has_another)


def test_queue_without_options_stores_the_run(local):
    session = Session.of("stored")
    session.add.remote(b"gone")
    kill(session)
    assert session.add.queue(b"a").result() == [b"a"]  # A run that started at once would raise StateGone.


def test_a_queued_run_starts_its_key(local):
    session = Session.of("reminded / 100%")
    never = session.add.options(delay=3600).queue(b"never")
    assert session.add.options(delay=0.1).queue(b"a").result() == [b"a"]
    assert session.add.options(priority=1).remote(b"b") == [b"a", b"b"]
    assert list(session.each.options(priority=1).stream()) == [b"a", b"b"]
    never.cancel()
    printed = []
    Session.of("loud").add.options(priority=1, logs=printed.append).remote(b"loud")
    assert b"".join(text for _, text in printed) == b"adding\n"
    assert session.add.remote(b"c") == [b"a", b"b", b"c"]
    with pytest.raises(Refused, match="not now"):  # A retry would take an hour.
        session.refuse.options(retries=1, retry_delay=3600).queue().result(timeout=60)


def test_each_key_has_its_state(local):
    one = Session.of("one")
    assert one.add.remote(b"a") == [b"a"]
    assert Session.of("other").add.remote(b"x") == [b"x"]
    assert asyncio.run(Session.of("one").add.remote.aio(item=b"b")) == [b"a", b"b"]
    assert list(one.each.stream()) == [b"a", b"b"]
    with pytest.raises(Refused, match="not now"):
        one.refuse.remote()
    assert one.add.queue(b"c").result() == [b"a", b"b", b"c"]
    assert [len(items) for items in one.add.map([b"e", b"f"], concurrency=1)] == [4, 5]
    with local.client() as client:
        actor = tandem.entity("chat.Session", "one")
        assert client.call((actor, "who"))[0] == "one"
        with pytest.raises(tandem.NotFound):
            client.call((actor, "_load"))


@pytest.mark.parametrize("key", ["", "a/b:c %2F+ü😀\n\0", "é" * 500], ids=["empty", "odd", "long"])
def test_any_text_is_a_key(local, key):
    session = Session.of(key)
    got, owner, _, pid = session.who.start().result()
    assert (got, owner) == (key, "anyone")
    tandem.cancel_entity(session)
    eventually(lambda: are_gone(str(pid)))


def test_a_key_with_a_space_learns_that_its_process_has_died(local):
    with pytest.raises(tandem.StateGone, match="exit status 3"):
        Session.of("a b/c").die.remote()


def test_an_exit_at_sigterm_fails_the_call_and_ends_the_entity(local, tmp_path):
    session = Session.of("terminated")
    session.add.remote(b"a")
    session.save_to.remote(tmp_path / "saved")
    with pytest.raises(tandem.StateGone, match="cut short: its process got SIGTERM"):
        session.terminate.remote()
    written(tmp_path / "saved")
    assert (tmp_path / "saved").read_text() == "1\n"
    assert session.add.remote(b"b") == [b"b"]


def test_a_handle_learns_once_that_the_state_is_gone(local):
    handles = calls, streams, runs = [Session.of("lost") for _ in range(3)]
    fence = calls.who.remote()[2]
    list(streams.each.stream())
    runs.who.start().result()
    kill(calls)
    for use in lambda: calls.add.remote(b"a"), lambda: list(streams.each.stream()), lambda: runs.add.start(b"a"):
        with pytest.raises(tandem.StateGone, match=r"Session.of\('lost'\) has a new process") as caught:
            use()
        assert not caught.value.begun
    assert [len(handle.add.remote(b"b")) for handle in handles] == [1, 2, 3]
    assert calls.who.remote()[2] > fence

    with pytest.raises(tandem.StateGone, match="exit status 3") as caught:
        calls.die.remote()
    assert caught.value.begun
    assert calls.add.remote(b"c") == [b"c"]
    with pytest.raises(tandem.StateGone, match="exit status 3"):
        calls.die.start().result()
    assert calls.add.remote(b"d") == [b"d"]


def test_users_share_the_keys_of_their_owner_as_on_a_server(local):
    session, users = Session.of("owned"), ["ann", "bob", None, "bob/phone"]
    assert [len(session.add.options(on_behalf_of=user).remote(b"a")) for user in users] == [1, 2, 3, 4]
    assert [chat.note.options(on_behalf_of=user).remote() for user in users] == [1, 2, 3, 4]
    with pytest.raises(Refused):
        session.refuse.options(on_behalf_of="ann").start().result()
    with pytest.raises(tandem.StateGone):
        session.die.options(on_behalf_of="ann").start().result()
    assert session.add.options(on_behalf_of="bob").remote(b"a") == [b"a"]


def test_a_handle_keeps_the_keys_of_owners_apart(local):
    with local.client(owner="ann") as ann, local.client(owner="bob") as bob:
        assert [client.call((chat.app.name, "note"), {}) for client in (ann, bob, ann, bob)] == [1, 1, 2, 2]


def test_a_copy_of_a_handle_remembers_its_process(local):
    session = Session.of("copied")
    session.add.remote(b"a")
    copies = pickle.loads(pickle.dumps(session)), copy.deepcopy(session)
    kill(session)
    for handle in copies:
        with pytest.raises(tandem.StateGone):
            handle.who.remote()
        assert handle.who.remote()[0] == "copied"


def test_a_waiting_call_does_not_run_on_new_state(local, tmp_path):
    session = Session.of("waits")
    session.add.remote(b"a")
    with ThreadPoolExecutor() as threads, local.client() as client:
        dying = threads.submit(session.die.remote, tmp_path / "begun", tmp_path / "gate")
        written(tmp_path / "begun")
        waiting = threads.submit(session.add.remote, b"b")
        ask = client._inner._gateway.ask
        eventually(lambda: '"add"' in json.dumps(complete(ask(Request("GET", "/v1/contexts")))))
        (tmp_path / "gate").touch()
        assert [type(call.exception()) for call in (dying, waiting)] == [tandem.StateGone] * 2
    assert session.add.remote(b"c") == [b"c"]


def test_a_failed_start_reaches_the_caller(local):
    broken, refused = Session.of("broken"), Session.of("refused")
    for _ in range(2):
        with pytest.raises(tandem.RemoteError, match=r"(?s)no disk.*in __init__.*in _load"):
            broken.who.remote()
        with pytest.raises(Refused, match="no such user"):
            list(refused.each.stream())
    with pytest.raises(tandem.RemoteError, match="no licence") as caught:
        Session.of("exits").who.remote()
    assert not caught.value.begun


def test_a_key_saves_at_its_end(local, tmp_path):
    brief, session = Brief.of("k"), Session.of("saves")
    brief.save_to.remote(tmp_path / "idle")
    session.save_to.remote(tmp_path / "canceled")
    session.add.remote(b"a")
    asyncio.run(tandem.cancel_entity.aio(session, "enough"))
    session.save_to.remote(tmp_path / "retired")
    assert (tmp_path / "canceled").read_text() == "1\n"
    tandem.cancel_entity(Session.of("never called"))
    assert session.finish.remote() == "yes"
    with pytest.raises(tandem.StateGone):
        session.who.remote()
    assert (written(tmp_path / "retired"), written(tmp_path / "idle")) == ("0", "True")


def test_a_safe_cancel_keeps_the_state(local):
    async def main():
        talker = Talker.of("k")
        async with talker.talk.stream() as values:
            assert await values.__anext__() == 0
        assert await asyncio.gather(*(talker.count.remote.aio() for _ in range(100))) == [1] * 100

    asyncio.run(main())


def test_functions_and_entities_call_each_other(local):
    assert chat.tell.remote("callee") == 1
    assert Session.of("caller").forward.remote("callee") == 22
    with pytest.raises(tandem.RemoteError, match="would wait for itself"):
        Session.of("caller").forward.remote("caller")


def test_a_wrong_use_of_a_handle_is_explained(local):
    class Child(Session):
        pass

    session = Session.of("k")
    for use, kind, complaint in [
        (lambda: Session.of(17), TypeError, "must be text, not int"),
        (lambda: Session.of("\ud800"), ValueError, "no Unicode text"),
        (lambda: Child.of("k"), TypeError, "belongs to no app"),
        (lambda: session.items, AttributeError, "no method items, only add, die"),
        (lambda: setattr(session, "items", []), AttributeError, "only its methods can set items"),
        (lambda: session._load, AttributeError, "only the public methods"),
        (lambda: session.add(b"a"), TypeError, r"call add.remote"),
        (lambda: session.add.remote(), TypeError, r"add\(\): missing a required argument: 'item'"),
        (lambda: session.add.remote("a"), tandem.BadValue, "item"),
        (lambda: tandem.cancel_entity("k"), TypeError, "takes what `of` returns"),
    ]:
        with pytest.raises(kind, match=complaint):
            use()


@pytest.mark.parametrize(
    ("options", "members", "complaint"),
    [
        *(({"idle": idle}, {}, "idle is a time") for idle in ("10", "soon", "0s", "-1m", 0, -1, True, float("inf"))),
        ({"workers": 0}, {}, "at least 1"),
        ({"concurrency": 2}, {}, "one call at a time"),
        ({"idle_timeout": "1m"}, {}, "called idle"),
        ({}, {"__init__": lambda self, key: None}, "missing a required argument: 'key'"),
        ({}, {"run": None}, "no public method"),
        ({}, {"run": lambda: None}, "lacks the parameter self"),
        ({}, {"of": lambda self: None}, "another name"),
    ],
)
def test_a_wrong_class_is_explained(options, members, complaint):
    with pytest.raises((TypeError, ValueError), match=complaint):
        tandem.App("wrong").entity(**options)(type("Wrong", (), {"run": Session.add, **members}))


def test_the_pool_of_an_entity():
    app = tandem.App("own", workers=2, concurrency=4, allow=["alice"], tmp=True, calls=[chat.app])

    @dataclasses.dataclass
    class Game:
        score: int = 0

        def play(self) -> None: ...

    app.entity(idle=timedelta(minutes=1), tmp=False, calls="other")(Game)
    app._modules = {"chat": None}
    ((name, pool),) = _serve.settings([app])["pools"].items()
    assert (name, pool["idle_timeout"], pool["allow"], pool["tmp"]) == ("own.Game", "60.000s", ["alice"], False)
    assert not pool.keys() & {"workers", "concurrency"}
    assert {"entity:own.Game", "chat", "entity:chat.Session", "other"} <= set(pool["calls"])
    assert Game(3).score == 3
