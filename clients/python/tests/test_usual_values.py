"""What programs usually have at hand can be sent, and equal arguments are equal in every process."""

import asyncio
import dataclasses
import enum
import io
import json
import uuid
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path, PurePosixPath
from typing import Annotated, Any, Optional

import pydantic
import pytest
import shop
from background import Stop, gather, span, tour
from drawn import answer, exactly, send, signature

import tandem
import tandem.testing
from tandem import _json


class Color(enum.Enum):
    RED = "red"


@dataclasses.dataclass
class Page:
    seen: datetime
    price: float = 10
    tags: set[str] = dataclasses.field(default_factory=set)
    data: bytes = b""
    more: Any = None


class Shelf(pydantic.BaseModel):
    page_ids: set[int] = pydantic.Field(alias="pageIds")
    more: Any = None


@dataclasses.dataclass
class Unresolved:
    size: "OnlyForTypeCheckers"  # noqa: F821


@dataclasses.dataclass(frozen=True)
class Point:
    x: int
    data: bytes = b""


@dataclasses.dataclass
class Route:
    stops: list[int]
    seen: set[Point]


@dataclasses.dataclass
class Login:
    password: Annotated[str, pydantic.Field(exclude=True)]


@dataclasses.dataclass
class Visit:
    user_id: Annotated[int, pydantic.Field(alias="userId")]
    count: int


class LazyText:
    """Has the methods of str without being one, as the result of Django's gettext_lazy does."""

    casefold = __iter__ = None


NOON = datetime(2026, 1, 2, 12, tzinfo=timezone.utc)
PAGE = {"seen": "2026-01-02T12:00:00Z", "price": 10.0, "tags": [], "data": "", "more": None}


@pytest.mark.parametrize(
    "value",
    [
        *(NOON, date(2026, 1, 2), timedelta(seconds=5), Decimal("1.10"), uuid.UUID(int=1), Color.RED, Path("a/b")),
        *(Page(NOON, data=b"\xff"), Shelf(pageIds={1}), {"a"}, {uuid.UUID(int=1): b"\xff", date.min: (NOON,)}),
    ],
)
def test_a_client_sends_what_a_function_would_answer(value):
    answered = signature(list[type(value)]).write_result([value], is_exact=False)
    assert _json.encode([value], "arg") == json.dumps(answered, separators=(",", ":")).encode()


@pytest.mark.parametrize(
    ("value", "plain"),
    [
        ({*"hgfedcba"}, [*"abcdefgh"]),
        (Shelf(pageIds={8, 1, 10}), {"pageIds": [1, 8, 10], "more": None}),
        (Page(NOON, tags={*"hgfedcba"}, data=b"a"), {**PAGE, "tags": [*"abcdefgh"], "data": "YQ=="}),
        (Page(NOON, 10.0, more=Point(1)), {**PAGE, "more": {"x": 1, "data": ""}}),
        (Unresolved(1), {"size": 1}),
        ({"b": 0, 2: 0, None: 0, False: 0}, {"b": 0, "2": 0, "null": 0, "false": 0}),
        ({"b": NOON, 2: 0, None: 0, False: 0}, {"b": PAGE["seen"], "2": 0, "null": 0, "false": 0}),
    ],
)
def test_plain_json_has_sorted_sets_and_keeps_the_order_of_dicts(value, plain):
    assert repr(json.loads(_json.encode(value, "arg"))) == repr(plain)


@pytest.mark.parametrize(
    ("value", "field", "advice"),
    [
        (float("inf"), "", "None or a string"),
        (object(), "", "a dataclass"),
        (LazyText(), "", r"use str\(value\)$"),
        (io.BytesIO(b"a"), "", r"use value.getvalue\(\)$"),
        (iter([1]), "", "use a list"),
        (pydantic.SecretStr("a"), "", "get_secret_value"),
        ({1: "a", "1": "b"}, "", "give all keys one type"),
        ({(1, 2): "a"}, "[(1, 2)]", "list of pairs"),
        (Page(NOON, more=[object()]), ".more[0]", "a dataclass"),
        (Page(NOON, more={1: "a", "1": "b"}), ".more", "give all keys one type"),
        (Shelf(pageIds=set(), more={1: "a", "1": "b"}), ".more", "give all keys one type"),
    ],
)
def test_a_client_names_the_field_that_has_no_plain_form(client, value, field, advice):
    for call in client.call, client.start, lambda *args: client.add_schedule("never", *args, cron="@daily"):
        with pytest.raises(tandem.BadValue, match=advice) as caught:
            call("test/echo", {"a": [value]})
        assert caught.value.field == "arg.a[0]" + field
        assert isinstance(caught.value, TypeError)


@pytest.mark.parametrize(("value", "field"), [(Login("secret"), "arg.password"), (Visit(1, None), "arg.count")])
def test_a_dataclass_never_loses_its_aliases_or_shows_an_excluded_field(value, field):
    with pytest.raises(tandem.BadValue) as caught:
        _json.encode(value, "arg")
    assert caught.value.field == field


def test_each_way_of_a_client_takes_a_dataclass(client, logged_in):
    page = Page(NOON)
    assert client.call("test/echo", page) == PAGE
    with client.map("test/echo", [page]) as results:
        assert list(results) == [PAGE]
    with client.stream("test/mirror", input=[page]) as job:
        assert list(job) == [PAGE]

    async def call():
        async with tandem.AsyncClient() as own:
            return await own.call("test/echo", page)

    assert asyncio.run(call()) == PAGE
    with tandem.testing.Recorder() as recorder, tandem.Client() as offline:
        offline.start("test/echo", page, queue=True)
        offline.add_schedule("daily", "test/echo", page, cron="@daily")
    assert [run.arguments for run in recorder.queued + recorder.scheduled] == [PAGE, PAGE]


PATHS = {"file": Path("a"), "all": [1, [PurePosixPath("b")]], "inner": {"file": Path("c")}, "text": "a"}


@pytest.mark.parametrize(
    ("annotation", "value", "arrived"),
    [
        *((annotation, PATHS, PATHS) for annotation in (dict, dict[str, Any], Any)),
        (Page, Page(NOON, 1.0, more=PATHS), Page(NOON, 1.0, more=PATHS)),
        (
            Any,
            [Path("a"), {1: Path("b"), Path("c"): (Path("d"),)}],
            [Path("a"), {1: Path("b"), Path("c"): (Path("d"),)}],
        ),
        (dict[str, str], {"file": Path("a")}, {"file": "a"}),
        (list[int], (1, 2), [1, 2]),
        (Optional[dict[str, list[list[float]]]], {"a": ((1,), [2.5], ())}, {"a": [[1.0], [2.5], []]}),
        (list[Any], ((1,), {"file": Path("a")}), [(1,), {"file": Path("a")}]),
        (list[Point], (Point(1, b"\xff"),), [Point(1, b"\xff")]),
        (Route, Route((1,), {Point(1)}), Route([1], {Point(1)})),
    ],
)
def test_a_function_takes_paths_and_tuples(annotation, value, arrived):
    assert exactly(send(annotation, value)) == exactly(arrived)
    assert exactly(answer(annotation, value)) == exactly(arrived)


def test_other_languages_get_paths_as_text():
    plain = {"file": "a", "all": [1, ["b"]], "inner": {"file": "c"}, "text": "a"}
    assert signature(dict).write_result(PATHS, is_exact=False) == json.loads(_json.encode(PATHS, "arg")) == plain


def test_released_workers_can_read_paths_in_dicts_and_tuples_for_lists():
    assert signature(list[int]).write_arguments([(1, 2)], {})["x"] == [1, 2]
    written = signature(dict).write_arguments([{"file": Path("a")}], {})["x"]
    assert dict(written["$dict"]) == {"file": "a"}


@pytest.mark.parametrize("annotation", [Any, str, bytes])
@pytest.mark.parametrize(("value", "advice"), [(LazyText(), "str(value)"), (io.BytesIO(b"a"), "value.getvalue()")])
def test_the_advice_fits_the_value(annotation, value, advice):
    with pytest.raises(tandem.BadValue) as caught:
        send(dict[str, annotation], {"a": value})
    assert caught.value.field == "x.a"
    assert str(caught.value).endswith("use " + advice)


def colliding(kind):
    """Returns two equal sets that have different orders."""
    pairs = (({kind(0), kind(x)}, {kind(x), kind(0)}) for x in range(1, 1000))
    return next((one, other) for one, other in pairs if list(one) != list(other))


def test_a_set_of_records_has_one_digest():
    one, other = colliding(Point)

    def digest(route):
        return signature(Route).headers_for_repeats([route], {})

    assert digest(Route([1, 2], one)) == digest(Route([1, 2], other))
    assert digest(Route([1, 2], one)) != digest(Route([2, 1], one))
    assert digest(Route([], {Point(1, b"a"), Point(2, b"b")})) != digest(Route([], {Point(1, b"b"), Point(2, b"a")}))
    assert signature(set[str]).headers_for_repeats([{"a"}], {}) == {}


@pytest.mark.usefixtures("shop_cluster")
@pytest.mark.parametrize("option", ["id", "key"])
@pytest.mark.parametrize("kind", [int, Stop])
def test_equal_arguments_give_the_first_run(option, kind):
    one, other = ({"stops" if kind is Stop else "numbers": each} for each in colliding(kind))
    same = tour.options(**{option: str(uuid.uuid4())})
    run = same.queue({"b": b"1", "a": b"2"}, **one)
    assert run.result() == ["b", "a"]
    assert same.queue({"a": b"2", "b": b"1"}, **other).id == run.id
    with pytest.raises(tandem.BadRequest, match="another request"):
        same.queue({"a": b"1", "b": b"2"}, **other)


@pytest.mark.usefixtures("shop_cluster")
def test_a_set_of_runs_to_wait_for_has_one_order():
    ids = sorted(span.queue(1).id for _ in range(6))
    id = uuid.uuid4()
    assert gather.options(id=id, after=set(ids)).queue().id == gather.options(id=id, after=ids).queue().id


@pytest.mark.parametrize(("option", "count"), [("id", 20000), ("key", 20000), ("run_id", 100)])
def test_a_large_repeat_may_have_another_order(shop_cluster, option, count):
    one = {f"{i:060}": {"a": i, "b": 1.0} for i in range(count)}
    other = {key: {"b": 1, "a": item["a"]} for key, item in reversed(one.items())}

    def check(start, one, other):
        same = {option: tandem.new_id()}
        assert start(one, same) == start(other, same)
        with pytest.raises(tandem.BadRequest, match="another request"):
            start({**one, "c": 1}, same)

    with shop_cluster.client() as client:
        check(lambda value, same: client.start("shop/echo", {"value": value}, queue=True, **same).id, one, other)
        if option == "key":
            check(lambda value, same: client.call("shop/echo", {"value": value}, **same), one, other)
    if option != "run_id":
        first, second = colliding(int)
        one, other = {**one, "x": b"x", "y": b"y", "set": first}, {"set": second, "y": b"y", "x": b"x", **other}
        check(lambda value, same: shop.echo.options(**same).queue(value).id, one, other)
    if option == "key":
        check(lambda value, same: shop.echo.options(**same).remote(value), one, other)
        check(lambda value, same: shop.echo.options(priority=1, **same).remote(value), one, other)
