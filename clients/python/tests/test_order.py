"""Priorities and groups."""

import asyncio
import json
import uuid

import pytest
import shop
from support import SLEEPER, are_gone, eventually, written
from test_http import serve  # noqa: F401 # It is a fixture.

import tandem

NOWHERE = {"name": "", "uuid": str(uuid.UUID(int=0))}


def answering(status, kind, /, **body):
    data = json.dumps(body).encode()
    head = f"HTTP/1.1 {status} X\r\nContent-Type: {kind}\r\nConnection: close\r\nContent-Length: {len(data)}\r\n\r\n"
    return lambda peer: peer.answer(head.encode() + data)


def test_a_run_replaces_the_older_one_of_its_group(client):
    group = f"é {uuid.uuid4()}%"
    older = client.start_exec("sh", [SLEEPER], group=group, priority=-3)
    assert (older.group, older.priority) == (group, -3)
    with client.attach(older) as job:
        pids = next(job).data
        script = f"for pid in {pids.decode().strip()}; do ! kill -0 $pid || exit 1; done"
        newer = client.start_exec("sh", [script], group=group, replace=True)
        with pytest.raises(tandem.Canceled, match=f"replaced by run {newer.id[-8:]}"):
            job.result()
    assert client.wait(newer).state == "ok"
    assert are_gone(pids)


def test_a_batch_has_a_limit(client, tmp_path):
    batch, script = uuid.uuid4(), f"mkdir {tmp_path}/lock && sleep 0.05 && rmdir {tmp_path}/lock"
    runs = [client.start_exec("sh", [script], batch=batch, at_once=1) for _ in range(3)]
    assert [client.wait(run).state for run in runs] == ["ok"] * 3


def test_wrong_options_send_nothing(connect):
    client = connect("127.0.0.1:1")
    for options, error in ({"group": ""}, ValueError), ({"replace": True}, TypeError), ({"priority": 1.5}, TypeError):
        with pytest.raises(error):
            client.start("a/b", **options)


def test_the_order_is_sent_in_headers(connect, serve):  # noqa: F811
    url, heads = serve(answering(422, "application/problem+json", status=422, code="invalid"))
    with pytest.raises(tandem.BadRequest):
        connect(url).start_exec(("a", "b"), priority=2, group="a b", replace=True, at_once=3)
    head = heads.get()
    assert head[0].startswith("POST /v1/exec/a?endpoint=b&run=")
    assert {"Queue: true", "Priority: 2", "Group: a%20b", "Replace: true", "At-Once: 3"} <= {h[9:] for h in head}


def test_a_run_without_its_group_is_canceled(connect, serve):  # noqa: F811
    run = {"id": "abcdef", "state": "queued", "node": NOWHERE, "canceller": {"name": "alice", "node": NOWHERE}}
    url, heads = serve(*[answering(202, "application/json", **run)] * 3)
    client = connect(url)
    waiting = client.start("a/b", priority=0)
    assert (waiting.node, waiting.canceller) == ("", "alice")
    with pytest.raises(tandem.Error, match="ignored"):
        client.start("a/b", group="g")
    assert "DELETE" in {heads.get()[0].split()[0] for _ in range(3)}


@pytest.mark.usefixtures("shop_cluster")
def test_calls_of_a_function_wait_in_the_queue():
    group = str(uuid.uuid4())
    assert shop.double.options(priority=1).remote(2) == 4
    assert shop.echo.options(group=group).remote(b"\xff") == b"\xff"
    assert list(shop.double.options(group=group).map(range(3))) == [0, 2, 4]
    assert [item.label for item in shop.items.options(priority=1).stream(2)] == [b"", b"\xff"]
    with pytest.raises(shop.OutOfStock):
        shop.fail.options(priority=1).remote("stock")
    run = shop.double.options(priority=7, group=group).start(4)
    assert (run.result(), run.status().priority, run.status().group) == (8, 7, group)
    with pytest.raises(TypeError, match="replace each other"):
        shop.double.options(group=group, replace=True).map([1])


@pytest.mark.usefixtures("shop_cluster")
def test_a_queued_call_ends_with_its_caller_or_is_replaced(tmp_path):
    wait = shop.wait.options(group=str(uuid.uuid4()), replace=True)

    async def main():
        older = asyncio.ensure_future(wait.remote.aio(tmp_path / "older"))
        await asyncio.to_thread(written, tmp_path / "older.begun")
        newer = asyncio.ensure_future(wait.remote.aio(tmp_path / "newer"))
        with pytest.raises(tandem.Canceled, match="replaced by run"):
            await older
        await asyncio.to_thread(written, tmp_path / "newer.begun")
        newer.cancel("enough")
        await asyncio.wait([newer])

    asyncio.run(main())
    assert "replaced by run" in written(tmp_path / "older")
    assert "enough" in written(tmp_path / "newer")
    with shop.drip.options(priority=1).stream(tmp_path / "left") as values:
        assert next(values) == "first"
        eventually((tmp_path / "left.begun").exists)
    assert "left the block" in written(tmp_path / "left")
