"""Values that real libraries make, each with an annotation under which it arrived in release 0.4.0."""

import collections
import dataclasses
import enum
import http
import ipaddress
import json
import re
import time as clock
import urllib.parse
from collections import abc
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from fractions import Fraction
from pathlib import Path, PurePosixPath
from typing import Annotated, Any, Generic, Literal, NamedTuple, Optional, TypeVar, Union
from uuid import UUID
from zoneinfo import ZoneInfo

import pydantic
import pytest
from pydantic import AfterValidator, BaseModel, BeforeValidator, Field, PlainSerializer
from typing_extensions import TypedDict

T = TypeVar("T")
Pairs = list[tuple[Any, Any]]

BERLIN = ZoneInfo("Europe/Berlin")
NOON = datetime(2024, 5, 6, 12, tzinfo=timezone.utc)


def subclass(base: type) -> Any:
    return type(f"Own{base.__name__}", (base,), {})


def enum_of(value: Any, mixin: Optional[type] = None) -> tuple[Any, Any]:
    kind = enum.Enum("Choice", {"ONE": value}, type=mixin)
    return kind, kind.ONE


def parsed(annotation: Any, given: Any) -> tuple[Any, Any]:
    return annotation, pydantic.TypeAdapter(annotation).validate_python(given)


class Point(NamedTuple):
    x: int
    y: float = 0


class Caseless(str):
    __hash__ = None

    def __eq__(self, other):
        return self.lower() == str(other).lower()


def of_subclasses() -> Pairs:
    return [
        (datetime, subclass(datetime)(2024, 5, 6, 7, 8, 9)),
        (datetime, subclass(datetime)(2024, 5, 6, 7, 8, 9, 120000, timezone.utc)),
        (datetime, subclass(datetime)(2024, 5, 6, tzinfo=BERLIN)),
        (date, subclass(date)(2024, 5, 6)),
        (time, subclass(time)(7, 8, 9, 10)),
        (time, subclass(time)(7, tzinfo=timezone.utc)),
        (timedelta, subclass(timedelta)(hours=1)),
        (timedelta, subclass(timedelta)(-400, 1, 1)),
        (Decimal, subclass(Decimal)("1.10")),
        (UUID, subclass(UUID)(int=7)),
        (complex, subclass(complex)(1, 2)),
        (Fraction, subclass(Fraction)(1, 3)),
        (str, subclass(str)("é")),
        (Annotated[str, pydantic.StringConstraints(to_lower=True)], Caseless("A")),
        (int, subclass(int)(7)),
        (float, subclass(int)(7)),
        (float, subclass(float)(0.1)),
        (bytes, subclass(bytes)(b"\xff")),
        (list[int], subclass(list)([1])),
        (tuple[int, ...], subclass(tuple)([1])),
        (set[int], subclass(set)([1])),
        (frozenset[int], subclass(frozenset)([1])),
        (dict[str, int], subclass(dict)(a=1)),
        (PurePosixPath, subclass(PurePosixPath)("a/b")),
    ]


def of_the_standard_library() -> Pairs:
    return [
        *(enum_of(value) for value in (1, "a", 0.5, b"a", (1, 2), [1], {"a": 1}, NOON, Decimal("1.5"), Point(1))),
        *(enum_of(value, type(value)) for value in (1, "a", 0.5, b"a", (1, 2), Decimal("1.5"))),
        (http.HTTPStatus, http.HTTPStatus.OK),
        (int, http.HTTPStatus.OK),
        (re.RegexFlag, re.IGNORECASE | re.MULTILINE),
        (re.Pattern, re.compile("a+")),
        (int, True),
        (float, True),
        (float, 1),
        (float, Fraction(30)),
        (complex, 1.5),
        (bytes, bytearray(b"\xff")),
        *((Decimal, Decimal(text)) for text in ("1E+30", "1E+20000", "0." + "3" * 20000)),
        (dict, {"a": [Decimal("1E-20000")]}),
        (Fraction, Fraction(1, 3)),
        (datetime, datetime(2024, 10, 27, 2, 30, tzinfo=BERLIN, fold=1)),
        (ZoneInfo, BERLIN),
        (Path, Path("a/b")),
        (ipaddress.IPv6Address, ipaddress.ip_address("::1")),
        (ipaddress.IPv4Interface, ipaddress.ip_interface("10.0.0.1/30")),
        (ipaddress.IPv4Network, ipaddress.ip_network("10.0.0.0/30")),
        (Point, Point(1)),
        (tuple[int, float], Point(1)),
        (tuple, clock.gmtime(0)),
        (tuple[int, int, int], NOON.isocalendar()),
        (urllib.parse.SplitResult, urllib.parse.urlsplit("a/b?c")),
        (collections.Counter[str], collections.Counter("aab")),
        (collections.OrderedDict[str, int], collections.OrderedDict(b=1, a=2)),
        (collections.defaultdict[str, list[int]], collections.defaultdict(list, a=[1])),
        (collections.deque[int], collections.deque([1], maxlen=2)),
        (abc.Mapping[str, int], collections.Counter("aab")),
        (abc.Sequence[int], (1, 2)),
        (abc.Set[int], frozenset([1])),
        (abc.MutableSet[int], {1}),
        (dict[tuple[int, int], float], {(1, 2): 3}),
        (Literal[http.HTTPStatus.OK], http.HTTPStatus.OK),
    ]


class Box(BaseModel, Generic[T]):
    item: T


class Order(BaseModel, alias_generator=str.upper, populate_by_name=True):
    count: int = 1
    price: float = 2

    @pydantic.computed_field
    def total(self) -> float:
        return self.count * self.price


class Derived(BaseModel):
    name: str
    slug: str = ""

    @pydantic.model_validator(mode="after")
    def derive(self):
        self.slug = self.name.lower()
        return self


class Prepared(BaseModel):
    size: int = 1

    @pydantic.model_validator(mode="before")
    @classmethod
    def edit_in_place(cls, given):
        given.update(size=str(given["size"]).strip(), checked=True)
        return given


class Versioned(BaseModel):
    size: int = 1

    @pydantic.model_serializer(mode="wrap")
    def add_version(self, handler):
        return {**handler(self), "version": 2}


class Sparse(BaseModel):
    name: Optional[str] = None
    size: int = 1

    @pydantic.model_serializer(mode="wrap")
    def without_none(self, handler):
        return {key: item for key, item in handler(self).items() if item is not None}


class Settings(BaseModel, use_enum_values=True, extra="allow"):
    status: http.HTTPStatus = http.HTTPStatus.OK
    hidden: int = Field(0, exclude=True)


class Cat(BaseModel, frozen=True):
    kind: Literal["cat"] = "cat"


class Dog(BaseModel, frozen=True):
    kind: Literal["dog"] = "dog"


@dataclasses.dataclass
class Counted:
    id: pydantic.StrictInt
    hits: int


def unary(function: Any) -> Any:
    """Hides the further parameters of a function from pydantic."""
    return lambda given: function(given)


def serialized(kind: Any, write: Any, read: Any = lambda given: given, when: Any = "always") -> Any:
    return Annotated[kind, PlainSerializer(unary(write), when_used=when), BeforeValidator(unary(read))]


def of_pydantic() -> Pairs:
    return [
        parsed(pydantic.HttpUrl, "https://example.com"),
        parsed(pydantic.PostgresDsn, "postgres://a@b,c/d"),
        parsed(pydantic.ByteSize, "1KiB"),
        parsed(pydantic.Base64Bytes, "/w=="),
        parsed(pydantic.Base64Str, "YQ=="),
        parsed(pydantic.Json[list[int]], "[1]"),
        parsed(pydantic.Json[str], '"a"'),
        parsed(pydantic.Json[Cat], "{}"),
        parsed(pydantic.JsonValue, {"a": [1, None]}),
        parsed(pydantic.ImportString, "math.cos"),
        parsed(pydantic.ImportString, "math.pi"),
        parsed(pydantic.IPvAnyAddress, "::1"),
        parsed(pydantic.AwareDatetime, "2024-05-06T07:08:09+02:00"),
        parsed(pydantic.RootModel[set[date]], ["2024-05-06"]),
        parsed(pydantic.SerializeAsAny[Cat], {}),
        parsed(Annotated[Union[Cat, Dog], Field(discriminator="kind")], {"kind": "dog"}),
        parsed(Annotated[list[int], AfterValidator(unary(tuple))], [1]),
        parsed(Annotated[list[int], AfterValidator(unary(sorted))], [2, 1]),
        parsed(Annotated[str, AfterValidator(unary(PurePosixPath))], "a"),
        (Box[int], Box(item=1)),
        (Order, Order(count=2)),
        (Derived, Derived(name="A")),
        (Prepared, Prepared(size=2)),
        (Versioned, Versioned()),
        (Sparse, Sparse(name=None)),
        (Settings, Settings(hidden=0, more=[1])),
        (frozenset[Union[Cat, Dog]], frozenset([Cat(), Dog()])),
        (Counted, Counted(1, True)),
        (tuple[pydantic.StrictBool, float], (True, True)),
        (serialized(int, str), 7),
        (serialized(float, lambda number: str(number) if type(number) is int else number), 7),
        (serialized(Decimal, float), Decimal("1.5")),
        (serialized(datetime, datetime.timestamp), NOON),
        (serialized(datetime, datetime.timestamp, when="json"), NOON),
        (serialized(datetime, str, when="json"), subclass(datetime)(2024, 5, 6)),
        (serialized(set[int], sorted), {8, 1}),
        (serialized(set[int], list), {8, 0, 16}),
        (serialized(set[str], lambda items: sorted(items, reverse=True)), {"a", "b"}),
        (serialized(list[str], ",".join, lambda text: text.split(",")), ["a", "b"]),
        (serialized(list[int], lambda items: items[::-1], lambda items: items[::-1]), [1, 2]),
        (serialized(dict[str, int], lambda given: list(given.items()), dict), {"a": 1}),
        (serialized(Cat, lambda cat: cat.model_dump_json(), json.loads), Cat()),
        (serialized(Cat, lambda cat: {"data": cat.model_dump()}, lambda given: given["data"]), Cat()),
        (serialized(Cat, lambda cat: cat.kind, lambda kind: {"kind": kind}), Cat()),
        (serialized(http.HTTPStatus, lambda code: code.name, http.HTTPStatus.__members__.get), http.HTTPStatus.OK),
    ]


def of_numpy() -> Pairs:
    np = pytest.importorskip("numpy")
    return [
        *((int, kind(7)) for kind in (np.int8, np.int64, np.uint64)),
        *((float, kind(1.1)) for kind in (np.float16, np.float32, np.float64, np.int32)),
        (float, np.float64("inf")),
        (bool, np.True_),
        (int, np.True_),
        (complex, np.complex64(1j)),
        (str, np.str_("a")),
        (bytes, np.bytes_(b"a")),
        (dict[int, int], dict(zip(*np.unique([1, 1, 2], return_counts=True)))),
        (np.ndarray, np.array(["2024-05-06"], "datetime64[D]")),
        (serialized(np.ndarray, lambda array: array.tolist(), np.array), np.array([1.5])),
    ]


def of_pandas() -> Pairs:
    pd = pytest.importorskip("pandas")
    days = pd.Series(pd.date_range("2024-05-06", periods=3))
    return [
        (datetime, days.max()),
        (datetime, pd.Timestamp("2024-05-06 07:08:09.123456")),
        *((datetime, pd.Timestamp("2024-05-06", tz=zone)) for zone in ("UTC", "Europe/Berlin", "+05:30", BERLIN)),
        (datetime, pd.Timestamp("2024-05-06", tz="dateutil/Asia/Tokyo")),
        (pydantic.NaiveDatetime, days.min()),
        (pydantic.AwareDatetime, pd.Timestamp(NOON)),
        (Annotated[datetime, AfterValidator(unary(pd.Timestamp))], days.min()),
        (Annotated[pd.Timestamp, BeforeValidator(unary(pd.Timestamp))], days.min()),
        (Annotated[datetime, BeforeValidator(unary(datetime.fromisoformat))], days.min()),
        (timedelta, days.max() - days.min()),
        (timedelta, pd.Timedelta("-1.5s")),
        (list[datetime], days.tolist()),
        (dict[datetime, int], days.value_counts().to_dict()),
        (tuple[int, datetime], next(days.to_frame().itertuples())),
        (serialized(pd.Series, list, pd.Series), pd.Series([1, 2], name="sales")),
        (serialized(pd.Period, str, pd.Period), pd.Period("2024-05")),
    ]


def of_polars() -> Pairs:
    pl = pytest.importorskip("polars")
    frame = pl.DataFrame({"at": [NOON], "span": [timedelta(1)], "price": [Decimal("1.10")]})
    return [
        (serialized(pl.DataFrame, pl.DataFrame.to_dicts, pl.DataFrame), pl.DataFrame({"a": [1, 2]}, {"a": pl.Int32})),
        (datetime, frame["at"].max()),
        (tuple[datetime, timedelta, Decimal], frame.row(0)),
        (Any, frame.to_dicts()),
    ]


def of_django() -> Pairs:
    safestring, models = (pytest.importorskip(f"django.{name}") for name in ("utils.safestring", "db.models"))
    size, level = models.TextChoices("Size", "BIG"), models.IntegerChoices("Level", "LOW")
    return [(str, safestring.mark_safe("<b>")), (size, size.BIG), (str, size.BIG), (level, level.LOW), (int, level.LOW)]


LIBRARIES = [of_subclasses, of_the_standard_library, of_pydantic, of_numpy, of_pandas, of_polars, of_django]


def positions(annotation: Any, value: Any) -> dict[str, tuple[Any, Any]]:
    """Returns the pair by itself, and within containers and records."""
    config = pydantic.ConfigDict(arbitrary_types_allowed=True)
    model = pydantic.create_model("Model", __config__=config, field=(annotation, ...), unset=(int, 0))
    record = dataclasses.make_dataclass("Record", [("field", annotation)])
    return {
        "alone": (annotation, value),
        "containers": (dict[str, list[Optional[annotation]]], {"a": [value, None]}),
        "model": (model, model.model_construct(field=value)),
        "dataclass": (record, record(value)),
        "typed dict": (TypedDict("Members", {"field": annotation}), {"field": value}),
    }
