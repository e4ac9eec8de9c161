"""An id from a browser reaches one run, of one function."""

import asyncio
import copy
import pickle
import uuid

import chat
import pytest
import shop
import test_queue_timeout

import tandem

answering, server = test_queue_timeout.answering, test_queue_timeout.server


async def read(run):
    return [value async for value in run.stream()]


def uses(run):
    """Yields each way to use a run."""
    for method in run.result, run.status, run.wait, run.retry, run.cancel:
        yield method
        yield lambda method=method: asyncio.run(method.aio())
    yield lambda: run.wait(0, tree=True)
    yield lambda: run.cancel("Stop", kill=True, tree=True, chain=True)
    yield lambda: list(run.stream())
    yield lambda: asyncio.run(read(run))


def uses_by_others(client, run):
    """Yields each way to hand a run, or its id, to something else."""

    def attach(work):
        with client.attach(work, follow=False) as job:
            list(job)

    others = (
        *(client.get_run, client.wait, client.cancel, client.retry, attach),
        lambda work: client.runs(tree=work),
        lambda work: client.start("shop/echo", {"value": 1}, after=work),
        lambda work: client.start_exec("shop", after=work),
        lambda work: shop.echo.options(after=[work]).queue(1),
        lambda work: shop.echo.options(after_tree=work).queue(1),
        lambda work: shop.echo.options(after=work).remote(1),
        lambda work: list(shop.echo.options(after=work).map([1])),
    )
    for other in others:
        yield lambda other=other: other(run)
        yield lambda other=other: other(run.id)
        yield lambda other=other: other(copy.copy(run))


def refusals(function, id):
    """Returns all that a caller can learn from the errors for an id."""
    found = set()
    for use in uses(function.attach(id)):
        with pytest.raises(tandem.NotFound) as caught:
            use()
        error = caught.value
        found.add((str(error).replace(repr(str(id)), "ID"), repr(vars(error)), error.__context__))
    return found


def test_any_other_id_looks_unknown_and_changes_nothing(shop_cluster):
    batch = tandem.new_id()
    own = shop.echo.options(delay=3600, batch=batch).queue(1)
    other, ended = shop.items.options(delay=3600).queue(1), shop.items.queue(1)
    ended.wait()
    unknown = refusals(shop.echo, tandem.new_id())
    assert len(unknown) == 1
    for id in own.id[-6:], own.id[1:], other.id, ended.id, batch, "", "../runs", None:
        assert refusals(shop.echo, id) == unknown, id
    assert [run.status().state for run in (own, other)] == ["queued", "queued"]
    own.cancel()
    other.cancel()


def test_a_run_gives_no_other_id_to_a_client_or_a_step(shop_cluster):
    own, other, ended = (
        shop.echo.options(delay=3600).queue(1),
        shop.items.options(delay=3600).queue(1),
        shop.items.queue(1),
    )
    ended.wait()
    with shop_cluster.client() as client:
        for id in ended.id[-6:], ended.id, own.id[-6:], other.id:
            for use in uses_by_others(client, shop.echo.attach(id)):
                with pytest.raises(tandem.NotFound, match="no run of echo"):
                    use()
        assert [run.status().state for run in (own, other)] == ["queued", "queued"]
        assert shop.echo.options(after=shop.items.attach(ended.id)).remote(1) == 1
        client.cancel(shop.echo.attach(own.id))
        client.cancel(shop.items.attach(other.id).id)
        assert [client.wait(run).state for run in (own, other)] == ["canceled", "canceled"]


def test_an_id_is_read_without_a_cluster():
    id = tandem.new_id()
    assert pickle.loads(pickle.dumps(shop.echo.attach(id).id)) == id
    assert repr(shop.echo.attach("abcdef")) == "<run abcdef of echo>"
    with pytest.raises(tandem.NotFound):
        _ = shop.echo.attach("abcdef").id


def test_the_id_of_a_call_cancels_nothing(shop_cluster):
    with shop.items.stream(2) as values:
        assert refusals(shop.items, values.id) == refusals(shop.items, tandem.new_id())
        assert len(list(values)) == 2


def test_each_spelling_of_the_whole_id_works(shop_cluster):
    run = shop.items.queue(2)
    for id in run.id, run.id.upper(), run.id.replace("-", ""), uuid.UUID(run.id), run:
        assert shop.items.attach(id).wait().id == shop.items.attach(id).status().id == run.id
        assert len(list(shop.items.attach(id).stream())) == 2
    later = shop.echo.options(delay=3600).queue(1)
    with pytest.raises(tandem.Timeout):
        shop.echo.attach(later.id).result(0.05)
    asyncio.run(shop.echo.attach(later.id.upper()).cancel.aio())
    assert later.wait().state == "canceled"
    shop.echo.attach(later.id).retry().cancel()


def test_the_run_of_another_owner_looks_unknown(cluster):
    app = tandem.App("test")
    app.connect(cluster.url, token=cluster.token)

    @app.function
    def wait(path: str) -> None: ...

    token = (cluster.directory / "service.token").read_text().strip()
    with tandem.Client(cluster.url, token=token) as service:
        run = service.start("test/wait", "never", delay=3600)
        assert refusals(wait, run.id) == refusals(wait, tandem.new_id())
        service.cancel(run)


@pytest.mark.parametrize("key", ["a/b 100% é", "long" * 100], ids=["short", "long"])
def test_the_method_of_an_entity_finds_only_runs_of_its_key(entities, key):
    session, other = chat.Session.of(key), chat.Session.of(key + "2")
    for run in session.add.queue(b"at once"), session.add.options(delay=3600).queue(b"later"):
        assert session.add.attach(run.id).status().id == run.id
        for method in other.add, session.who:
            assert refusals(method, run.id) == refusals(method, tandem.new_id())
        session.add.attach(run.id).cancel()


@pytest.fixture(scope="module")
def entities(command):
    with tandem.local(chat.app):
        yield


def test_a_cancel_without_a_lookup_says_that_it_is_not_stored(answering):
    app = tandem.App("mail", queue_timeout=0.1)
    app.connect(answering(b""), retry=6000)

    @app.function
    def send() -> None: ...

    run = send.attach(tandem.new_id())  # It does not wait for the frozen server.
    with pytest.raises(tandem.Error, match="the cancel is not stored"):
        run.cancel()


def test_a_refused_token_is_not_taken_for_an_unknown_id(answering):
    refusal = test_queue_timeout.answer({"status": 403, "code": "scope"}, 403, test_queue_timeout.PROBLEM)
    app = tandem.App("mail")
    app.connect(answering(refusal))

    @app.function
    def send() -> None: ...

    with pytest.raises(tandem.Denied):
        send.attach(tandem.new_id()).status()
