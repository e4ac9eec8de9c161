"""Plain JSON from Go has null for a nil slice or map. Stored runs may have its durations in nanoseconds."""

from __future__ import annotations

import dataclasses
import pickle
from datetime import datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Annotated, Any, Literal, Optional, Union

import pydantic
import pytest

from tandem import BadRequest, BadValue, RemoteError, _schema
from tandem._durations import durations_of
from tandem._errors import from_problem
from tandem._signature import Signature
from tandem._values import Codec

FIVE = timedelta(seconds=5)
NANOS = 5_000_000_000


@dataclasses.dataclass
class Plan:
    wait: timedelta
    ids: list[int]


@dataclasses.dataclass
class Named:
    wait: str
    ids: list[int]


class Strict(pydantic.BaseModel, strict=True):
    wait: timedelta
    ids: list[int]
    count: int = 0


class InSeconds(pydantic.BaseModel, ser_json_timedelta="float"):
    wait: timedelta


@pytest.mark.parametrize(
    ("annotation", "data", "want"),
    [
        (timedelta, NANOS, FIVE),
        (timedelta, 0, timedelta()),
        (timedelta, -1000, timedelta(microseconds=-1)),
        (timedelta, 9223372036854775000, timedelta(microseconds=9223372036854775)),
        (timedelta, 5.0, FIVE),  # No time.Duration is a float.
        (timedelta, "PT5S", FIVE),
        (Annotated[timedelta, pydantic.Field(lt=timedelta(days=1))], NANOS, FIVE),
        (Optional[timedelta], NANOS, FIVE),
        (Optional[timedelta], None, None),
        (Union[str, timedelta], NANOS, FIVE),
        (Union[float, timedelta], NANOS, FIVE),
        (Union[float, timedelta], 5.0, 5.0),
        (Union[timedelta, int], 7, 7),
        (Union[Literal[-1], timedelta], -1, -1),
        (Union[Literal[-1], timedelta], NANOS, FIVE),
        (Union[list[str], list[timedelta]], [NANOS], [FIVE]),
        (Union[Named, Plan], {"wait": NANOS, "ids": None}, Plan(FIVE, [])),
        (tuple[int, timedelta], [NANOS, NANOS], (NANOS, FIVE)),
        (dict[str, list[Plan]], {"a": [{"wait": NANOS, "ids": None}], "b": None}, {"a": [Plan(FIVE, [])], "b": []}),
        (dict[timedelta, int], {str(NANOS): 1}, {FIVE: 1}),
        (Strict, {"wait": NANOS, "ids": None}, Strict(wait=FIVE, ids=[])),
        (InSeconds, {"wait": NANOS}, InSeconds(wait=FIVE)),
        (pydantic.Json[Plan], {"wait": NANOS, "ids": None}, Plan(FIVE, [])),
        (pydantic.Json[dict[timedelta, timedelta]], {str(NANOS): "PT5S"}, {FIVE: FIVE}),
        (pydantic.Json[list[pydantic.Base64Bytes]], ["YmlyZA=="], [b"bird"]),
        (tuple[pydantic.Json[list[int]], bytes], [[1], "YmlyZA=="], ([1], b"bird")),
        (list[int], None, []),
        (set[int], None, set()),
        (tuple[int, ...], None, ()),
        (dict[str, int], None, {}),
        (dict, None, {}),
        (bytes, None, b""),
        (Union[str, list[str]], None, []),
        (Optional[list[int]], None, None),
        (Optional[bytes], None, None),
        (Any, None, None),
        (dict[str, Any], {"a": None, "b": NANOS}, {"a": None, "b": NANOS}),
    ],
)
def test_a_value_of_go_keeps_its_meaning(annotation: Any, data: Any, want: Any) -> None:
    got = Codec("x", annotation).read_plain(data, is_from_go=True, durations=durations_of("go-durations"))
    assert (got, type(got)) == (want, type(want))


@pytest.mark.parametrize(
    ("annotation", "data", "text"),
    [
        (list[Plan], [{"wait": 1500, "ids": []}], r"x\[0\].wait is 1500 nanoseconds.*Round\(time.Microsecond\)"),
        (list[Plan], [{"wait": "PT0.0000015S", "ids": []}], r"x\[0\].wait is PT0.0000015S.*Round"),
        (Optional[timedelta], "-P1DT0.000000001S", "only whole microseconds"),
        (dict[timedelta, int], {"PT0.0000015S": 1}, "only whole microseconds"),
        (timedelta, 10**30, "too large"),
        (Plan, None, "x is not valid"),
        (str, None, "x is not valid"),
        (Strict, {"wait": NANOS, "ids": None, "count": "1"}, "x.count is not valid"),
    ],
)
def test_a_value_of_go_that_does_not_fit_is_refused(annotation: Any, data: Any, text: str) -> None:
    with pytest.raises(BadValue, match=text):
        Codec("x", annotation).read_plain(data, is_from_go=True, durations=durations_of("go-durations"))


def test_an_integer_is_in_seconds_unless_the_argument_has_a_duration() -> None:
    def wait(plan: Plan, spans: Union[list[str], list[timedelta]]) -> None: ...  # noqa: UP007 # For Python 3.9.

    for format, span in ("go", timedelta(seconds=3000)), ("go-durations", timedelta(microseconds=3)):
        _, given, _ = Signature(wait).read_arguments({"plan": {"wait": 3000, "ids": None}, "spans": [3000]}, format)
        assert given == {"plan": Plan(span, []), "spans": [span]}


def test_only_the_integers_at_the_places_of_durations_are_nanoseconds() -> None:
    def wait(
        pause: timedelta, plans: list[Plan], spans: list[timedelta], by: dict[str, dict[timedelta, timedelta]]
    ) -> None: ...

    short, long = timedelta(microseconds=3), timedelta(seconds=3000)
    sent = {
        "pause": 3000,
        "plans": [{"wait": 3000, "ids": None}],
        "spans": [3000, 3000],
        "by": {"a.é *~": {"3000": 3000}},
    }
    _, given, _ = Signature(wait).read_arguments(sent, "go-durations~.plans.*.wait~.spans.1~.by.a%2E%C3%A9%20%2A%7E.!")
    assert given == {"pause": long, "plans": [Plan(short, [])], "spans": [long, short], "by": {"a.é *~": {short: long}}}
    with pytest.raises(BadValue, match=r"pause may be seconds or a time\.Duration.*float64"):
        Signature(wait).read_arguments(sent, "go-mixed")


def test_other_senders_have_seconds_and_no_nil() -> None:
    assert Codec("x", timedelta).read_plain(5) == FIVE
    with pytest.raises(BadValue):
        Codec("x", list[int]).read_plain(None)


@pytest.mark.parametrize("number", [NANOS, -NANOS, NANOS + 1, 250_000_000, 1_000_000])
def test_an_integer_that_may_be_a_defined_duration_is_not_read_as_seconds(number: int) -> None:
    def read(annotation: Any) -> Any:
        return Codec("x", list[annotation]).read_plain([number], is_from_go=True)[0]

    for annotation in timedelta, Optional[timedelta], Union[str, timedelta]:
        with pytest.raises(BadValue, match=rf"x\[0\] is the integer {number}, which may be seconds or nanoseconds"):
            read(annotation)
    assert read(Union[timedelta, int]) == read(Union[timedelta, float]) == read(Any) == number
    own = Annotated[timedelta, pydantic.BeforeValidator(lambda n: timedelta(microseconds=n // 1000))]
    assert read(own) == timedelta(microseconds=number // 1000)


@pytest.mark.parametrize(
    ("inner", "data", "text"),
    [
        (dict[str, timedelta], {"a": NANOS}, "may be seconds or nanoseconds"),
        (dict[int, int], {"7": 1, "007": 2}, "x has two keys that are the same"),
        (list[bytes], ["YmlyZA=="], r"x\[0\] is bytes in a Json.*Base64Bytes"),
        (list[float], [2**53 + 1], "a float would round"),
    ],
)
def test_the_value_of_a_json_is_checked_like_any_other(inner: Any, data: Any, text: str) -> None:
    with pytest.raises(BadValue, match=text):
        Codec("x", pydantic.Json[inner]).read_plain(data, is_from_go=True)


def test_large_integers_cost_no_search_for_a_duration_that_the_schema_lacks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(_schema, "_choices")
    assert Codec("x", list[Optional[int]]).read_plain([NANOS], is_from_go=True) == [NANOS]


def test_usual_seconds_of_go_stay_seconds() -> None:
    seconds = [0, 1000, 30 * 86400, 10 * 365 * 86400, 5e9]
    assert Codec("x", list[timedelta]).read_plain(seconds, is_from_go=True) == [timedelta(seconds=n) for n in seconds]


def test_text_like_a_duration_stays_text_in_a_union() -> None:
    assert Codec("x", Union[timedelta, str]).read_plain("PT0.0000015S") == "PT0.0000015S"


@pytest.mark.parametrize(
    ("annotation", "data"),
    [
        (dict[datetime, int], {"2026-01-02T03:04:05.000000001Z": 1, "2026-01-02T03:04:05.000000002Z": 2}),
        (set[datetime], ["2026-01-02T03:04:05.000000001Z", "2026-01-02T03:04:05.000000002Z"]),
        (dict[int, int], {"7": 1, "007": 2}),
        (dict[timedelta, int], {"PT60S": 1, "PT1M": 2}),
    ],
)
def test_two_keys_never_become_one(annotation: Any, data: Any) -> None:
    with pytest.raises(BadValue, match=r"x has two (keys|items) that are the same"):
        Codec("x", annotation).read_plain(data, is_from_go=True)


@pytest.mark.parametrize(
    ("annotation", "data"), [(time, "03:04:05.123456789"), (dict[datetime, int], {"2026-01-02T03:04:05.123456789Z": 1})]
)
def test_no_nanoseconds_are_dropped_in_silence(annotation: Any, data: Any, caplog: pytest.LogCaptureFixture) -> None:
    Codec(f"some {annotation}", annotation).read_plain(data)
    assert "has a time with nanoseconds" in caplog.text


def test_a_datetime_drops_nanoseconds_with_a_warning(caplog: pytest.LogCaptureFixture) -> None:
    codec, want = Codec("stamp", Optional[datetime]), datetime(2026, 1, 2, 3, 4, 5, 123456, timezone.utc)
    assert codec.read_plain("2026-01-02T03:04:05.123456Z", is_from_go=True) == want
    assert not caplog.text
    assert codec.read_plain("2026-01-02T03:04:05.123456789Z", is_from_go=True) == want
    assert "stamp has a time with nanoseconds" in caplog.text


@pytest.mark.parametrize("is_from_go", [False, True])
def test_a_float_rounds_no_integer(is_from_go: bool) -> None:
    def read(annotation: Any, data: Any) -> Any:
        return Codec("x", annotation).read_plain(data, is_from_go=is_from_go)

    odd = 2**53 + 1
    for annotation in list[float], list[Optional[float]]:
        with pytest.raises(BadValue, match=r"x\[0\] is an integer that a float would round"):
            read(annotation, [odd])
    assert read(list[Union[float, int]], [odd]) == read(list[Any], [odd]) == read(list[Decimal], [odd]) == [odd]
    assert read(list[float], [2**60, 1234567890123456800]) == [2.0**60, 1.2345678901234568e18]


def test_the_rejection_of_a_go_actor_is_a_bad_request_and_still_a_remote_error() -> None:
    problem = {"status": 500, "code": "failed", "detail": "no such item", "source": "shop@a"}
    assert not isinstance(from_problem(problem), BadRequest)
    error = pickle.loads(pickle.dumps(from_problem({**problem, "rejected": True})))
    assert isinstance(error, BadRequest)
    assert isinstance(error, RemoteError)
    assert (error.code, error.source) == ("failed", "shop@a")


def test_the_stored_bytes_of_a_run_reach_the_first_parameter() -> None:
    def size(data: bytes, unit: int = 1) -> None: ...
    def maybe(data: Optional[bytes] = None) -> None: ...  # noqa: UP045 # Python 3.9 evaluates it.
    def either(data: Union[bytes, str]) -> None: ...  # noqa: UP007 # The same.
    def untyped(data: Any) -> None: ...

    for function in size, maybe:
        assert Signature(function).read_arguments("AP8B")[1] == {"data": b"\0\xff\1"}
    assert Signature(size).read_arguments(None, "go")[1] == {"data": b""}
    assert Signature(maybe).read_arguments(None, "go")[1] == {}
    with pytest.raises(BadValue, match="data is missing"):
        Signature(size).read_arguments(None, "plain")
    for function in either, untyped:  # It may be text.
        with pytest.raises(BadValue, match="annotate data with bytes"):
            Signature(function).read_arguments("AP8B")
