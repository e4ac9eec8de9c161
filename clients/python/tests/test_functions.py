"""The functions of an app, in a real cluster."""

import asyncio
import inspect
import json
import pickle
import urllib.request
from datetime import date

import numpy as np
import pytest
import shop
from support import Relay, written

import tandem

pytestmark = pytest.mark.usefixtures("shop_cluster")

PHOTO = shop.Photo(b"\xff\x00\x80", np.arange(3, dtype="float32"), date(2026, 1, 2))


def is_cropped(photo):
    is_same = (photo.data, photo.taken, photo.pixels.dtype) == (b"\xff\x00", PHOTO.taken, "float32")
    return type(photo) is shop.Photo and is_same and photo.pixels.tolist() == [1, 1]


def test_a_function_stays_plain():
    assert shop.double(2) == 4
    assert inspect.isfunction(shop.double)
    assert inspect.iscoroutinefunction(shop.triple)
    assert pickle.loads(pickle.dumps(shop.double)) is shop.double


def test_calls_keep_their_types():
    assert is_cropped(shop.crop.remote(PHOTO))
    assert is_cropped(asyncio.run(shop.crop.remote.aio(photo=PHOTO, width=2)))
    assert shop.echo.remote({1: b"a"}, 2, self=PHOTO.taken) == ({1: b"a"}, (2,), {"self": PHOTO.taken})


def test_large_arrays_are_not_shared():
    def reused():
        for n in range(3):
            array[:] = n
            yield shop.Photo(b"", array)

    array = np.zeros(1 << 17)
    assert [photo.pixels[-1] for photo in shop.crop.map(reused(), kwargs={"width": len(array)})] == [0, 1, 2]
    pair = (b"odd", array, array[::2].astype("c16"))
    for _, first, second in shop.echo.remote(pair), asyncio.run(shop.echo.options(timeout=100).remote.aio(pair)):
        first += 1
        assert (first.sum(), second.sum(), array.sum()) == (3 * len(array), len(array), 2 * len(array))
    assert shop.size.remote(array.tobytes()) == array.nbytes


def test_large_arrays_stay_where_they_have_arrived():
    array = np.zeros(1 << 19)
    assert not shop.is_copy.remote(array)
    assert not shop.is_copy(shop.echo.remote(array))


def test_wrong_values_name_their_field():
    with pytest.raises(tandem.BadValue, match=r"photo\.data has the type str") as sent:
        shop.crop.remote(shop.Photo("text", PHOTO.pixels))
    assert (sent.value.field, sent.value.begun) == ("photo.data", False)
    with pytest.raises(TypeError, match=r"crop\(\): .*height"):
        shop.crop.remote(PHOTO, height=1)
    with pytest.raises(tandem.RemoteError, match="result has the type dict, but would arrive as Item"):
        shop.fail.remote("result")


def test_exceptions_arrive_with_their_traceback():
    with pytest.raises(shop.OutOfStock) as caught:
        shop.fail.remote("stock")
    error = caught.value
    assert (str(error), error.item, error.left) == ("only 3 of tea", shop.Item(name="tea"), 3)
    assert "in fail" in error.__cause__.traceback
    assert error.__cause__.traceback.endswith("OutOfStock: only 3 of tea\n")
    with pytest.raises(FileNotFoundError) as missing:
        shop.fail.remote("file")
    assert (missing.value.errno, missing.value.filename) == (2, "/no/such/file")
    with pytest.raises(ImportError) as module:
        shop.fail.remote("import")
    assert module.value.name == "no_such_module"
    with pytest.raises(tandem.Unavailable, match=r"try 1$"):  # It is no refusal, so the function does not run again.
        shop.fail.remote("busy")
    with pytest.raises(tandem.RemoteError, match="in fail") as other:
        shop.fail.remote("undeclared")
    assert other.value.type == "KeyError"
    with pytest.raises(tandem.BadRequest, match="no tea"):
        shop.fail.remote("input")


def test_a_declared_error_after_a_cancel_keeps_the_worker(tmp_path):
    pid, run = shop.spin.remote(), shop.spin.start(tmp_path / "spin")
    written(tmp_path / "spin")
    run.cancel()
    with pytest.raises(shop.OutOfStock):
        shop.double.remote(-1)
    assert shop.spin.remote() == pid


def test_streams():
    async def read(count):
        return [item.label async for item in shop.items.stream(count)]

    assert [item.label for item in shop.items.stream(2)] == asyncio.run(read(2)) == [b"", b"\xff"]
    with pytest.raises(shop.OutOfStock):
        asyncio.run(read(3))
    assert list(shop.squares.stream(3)) == [0, 1, 4]


def test_leaving_stops_the_work(tmp_path):
    with shop.drip.stream(tmp_path / "stream") as values:
        assert next(values) == "first"
        written(tmp_path / "stream.begun")
    assert written(tmp_path / "stream").endswith("the client left the block")

    async def give_up():
        task = asyncio.create_task(shop.delegate.options(on_behalf_of="ann").remote.aio(tmp_path / "nested"))
        await asyncio.to_thread(written, tmp_path / "nested.begun")
        task.cancel("not needed")
        await asyncio.wait([task])

    asyncio.run(give_up())
    assert "ann@" in written(tmp_path / "nested")
    with pytest.raises(tandem.Timeout):
        shop.wait.options(timeout=0.05).remote(tmp_path / "late")


def test_map():
    assert list(shop.double.map([1, 2], kwargs={"pause": 0})) == list(shop.double.map([1, 2], [0, 0])) == [2, 4]
    good, bad, unsent = shop.double.map([1, -1, "2"], return_exceptions=True)
    assert (good, bad.left, unsent.field) == (2, -1, "n")
    with pytest.raises(shop.OutOfStock):
        list(shop.double.map([1, -1]))
    once = shop.double.map([1])
    assert list(once) == [2]
    with pytest.raises(RuntimeError, match="only once"):
        list(once)


def test_calls_wait_for_room(shop_cluster, monkeypatch):
    # The pool takes three calls, and the client would give up at the first refusal.
    monkeypatch.setattr(shop.narrow, "_connection", shop.narrow._connection)
    shop.narrow.connect(shop_cluster.url, retry=0, max_calls=8)

    async def gather():
        return await asyncio.gather(*(shop.double.remote.aio(n, 0.005) for n in range(20)))

    want = [2 * n for n in range(20)]
    assert asyncio.run(gather()) == list(shop.double.map(range(20), [0.005] * 20, concurrency=8)) == want


def test_gather_needs_few_connections(shop_cluster, monkeypatch):
    relay = Relay(shop_cluster.url)
    monkeypatch.setattr(shop.app, "_connection", shop.app._connection)
    shop.app.connect(relay.url, max_calls=4)

    async def gather():
        return await asyncio.gather(*map(shop.echo.remote.aio, range(100)))

    assert asyncio.run(gather()) == list(range(100))
    assert relay.connections < 50
    relay.close()


def test_runs(tmp_path):
    run = shop.crop.options(label="holiday").start(PHOTO)
    assert is_cropped(shop.crop.attach(run.id).result())
    assert run.status().label == "holiday"
    with pytest.raises(shop.OutOfStock):
        shop.fail.queue("stock").result()
    assert [item.label for item in shop.items.queue(2).stream()] == [b"", b"\xff"]

    async def cancel():
        run = await shop.wait.start.aio(tmp_path / "run")
        await run.cancel.aio("too late")
        await run.result.aio()

    with pytest.raises(tandem.Canceled, match="too late"):
        asyncio.run(cancel())


def test_a_function_calls_its_own_app_on_the_only_worker():
    assert shop.nested.remote(2) == [6, 6, [0, 2, 4], [0, 1], [0, 1], -1]
    assert shop.nested_async.remote(2) == [[4, 6, 2], [0, 3, 6], [0, 1], [0, 1]]
    with pytest.raises(tandem.RemoteError, match=r"await its \.aio"):
        shop.blocks.remote()


def test_nested_calls_do_not_wait_for_the_room_of_their_parents():
    assert shop.depth.remote(5) == 5  # The app has max_calls=2.


def test_a_function_calls_as_its_caller():
    assert shop.whose.options(on_behalf_of="bob").remote() == "anyone/bob"


def test_other_languages_use_plain_json(shop_cluster):
    with shop_cluster.client() as client:
        photo = {"data": "/wCA", "pixels": [0, 1, 2], "taken": "2026-01-02"}
        assert client.call("shop/crop", {"photo": photo}) == {**photo, "data": "/wA=", "pixels": [1, 1]}
        assert client.call("shop/size", b"\xff\xff") == 2
        assert client.call("shop/size", bytes(1 << 20)) == 1 << 20
        assert list(client.stream("shop/items", {"count": 2}))[1] == {"name": "1", "label": "/w=="}
        assert shop.crop.attach(client.start("shop/crop", {"photo": photo}).id).result().data == b"\xff\x00"
        assert shop.label.attach(client.start("shop/label").id).result().label == b"\xff"
        for argument, complaint in (
            ({"photo": {**photo, "data": "!"}}, r"photo\.data must be bytes"),
            ({"photo": {**photo, "pixels": [1, "a"]}}, r"photo\.pixels must be an array"),
            ({"photo": photo, "width": "wide"}, "width is not valid"),
            ({"photo": photo, "height": 1}, "'height' is no parameter of crop"),
            (None, "photo is missing"),
            ("text", "must be an object"),
        ):
            with pytest.raises(tandem.BadRequest, match=complaint):
                client.call("shop/crop", argument)


def test_one_argument_makes_a_tool(shop_cluster):
    def ask(method, **params):
        body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode()
        headers = {"Content-Type": "application/json", "Accept": "application/json, text/event-stream"}
        with urllib.request.urlopen(urllib.request.Request(shop_cluster.url + "/mcp", body, headers)) as answer:
            text = answer.read().decode()
        return json.loads(text[text.index("{") :])["result"]

    (tool,) = ask("tools/list")["tools"]
    assert (tool["name"], tool["description"]) == ("crop", "Cuts a photo.")
    width = {"type": "integer", "default": 2, "description": "how many pixels to keep"}
    assert tool["inputSchema"]["properties"]["width"] == width
    result = ask("tools/call", name="crop", arguments={"photo": {"data": "/wCA", "pixels": [1, 2, 3]}})
    assert result["structuredContent"] == {"data": "/wA=", "pixels": [2, 2], "taken": None}


def test_what_a_generator_returns_arrives():
    def relay(values):
        yield (yield from values).data

    values = shop.export.stream(PHOTO)
    with pytest.raises(RuntimeError, match="read to its end"):
        values.result  # noqa: B018
    assert list(relay(values)) == [(1, 2), PHOTO.data]
    assert values.result.taken == PHOTO.taken
    run = shop.export.queue(PHOTO)
    assert run.result().data == PHOTO.data
    for values in run.stream(), shop.export.options(priority=1).stream(PHOTO), shop.export_later.stream(PHOTO):
        assert list(relay(values)) == [(1, 2), PHOTO.data]


def test_what_a_generator_cannot_return_fails_only_those_who_ask_for_it():
    empty, why = shop.Photo(b"", PHOTO.pixels), "result has the type object"
    values, run = shop.export.stream(empty), shop.export.queue(empty)
    with pytest.warns(UserWarning, match=why):
        assert list(values) == [(1, 2)]
    for ask in run.result, lambda: values.result:
        with pytest.raises(tandem.BadValue, match=why):
            ask()
    assert run.status().state == "ok"
