"""An app whose functions return values with tags. Each has the name of its entry in VALUES."""

import dataclasses
import enum
import math
import uuid
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any
from zoneinfo import ZoneInfo

import numpy as np
import pydantic

import tandem

app = tandem.App("answers", workers=1)
BERLIN = ZoneInfo("Europe/Berlin")


class Color(enum.Enum):
    RED = 1


@dataclasses.dataclass
class Page:
    day: date
    size: tuple[int, int]
    png: bytes = b""
    color: Color = Color.RED


class Person(pydantic.BaseModel):
    first_name: str = pydantic.Field("Ann", alias="firstName")
    born: date = date(2000, 1, 2)


class Square(pydantic.BaseModel):
    side: int = 3

    @pydantic.computed_field
    @property
    def area(self) -> int:
        return self.side**2


class Card(pydantic.BaseModel):
    number: str = "1234"

    @pydantic.field_serializer("number", when_used="json")
    def hide(self, _):
        return "****"


class Lap(pydantic.BaseModel, ser_json_timedelta="float"):
    took: timedelta = timedelta(seconds=90)


class Scan(Square):
    png: bytes = bytes(1 << 17)


class Encoded(pydantic.BaseModel):
    data: pydantic.Base64Bytes


class Row(Square, extra="forbid"):
    tags: set[str] = {"b", "d", "a", "c", "e"}
    rank: int = pydantic.Field(0, serialization_alias="Rank")


class Total(pydantic.BaseModel):
    @pydantic.computed_field
    @property
    def total(self) -> int:
        return 1


class Ranking(pydantic.BaseModel):
    best_first: Annotated[set[int], pydantic.PlainSerializer(lambda ranks: sorted(ranks, reverse=True))]
    others: set[int]


Rounded = Annotated[float, pydantic.PlainSerializer(round, when_used="json")]
SECONDS = 0, 5, 60, 3600.5, 86400, 400 * 86400 + 61, -1, -0.25, -86400, 1e-6
VALUES = {
    "page": (Page, Page(date(2026, 1, 2), (3, 4), b"\xff\xfePNG")),
    "large": (list[bytes], [bytes(range(256)) * 4096]),
    "whole_bytes": (bytes, b"\x89TANDEM\x00\x01"),
    "magic_text": (str, "iVRBTkRFTQABAAAA"),
    "like_tags": (Any, [{"$tuple": [1]}, {"$exact": 1}, {"$fields.note": 1, "a": (2,)}]),
    "like_own_form": (list[bytes], [b'{"plain":1}']),
    "keys": (Any, {1: 0, None: 0, 1.5: 0, False: 0, (1, "a"): 0, date(2026, 1, 2): 0}),
    "scalars": (Any, [Decimal("1.50"), uuid.UUID(int=1), {1}, frozenset(), 10.0, 2**70, time(1, 2, 3, 4000)]),
    "others": (tuple[Path, complex], (Path("a/b"), 1 + 2j)),
    "spans": (list[timedelta], [timedelta(seconds=seconds) for seconds in SECONDS]),
    "times": (
        list[datetime],
        [
            *(datetime(2026, 1, 2, 3, 4, 5, 6000, zone) for zone in (None, timezone.utc, BERLIN, ZoneInfo("UTC"))),
            datetime(2026, 1, 2, tzinfo=timezone(-timedelta(hours=3, minutes=30))),
            *(datetime(2026, 10, 25, 2, 30, tzinfo=BERLIN, fold=fold) for fold in (0, 1)),
            *(datetime(2026, 3, 29, hour, 30, tzinfo=BERLIN) for hour in (1, 2, 3)),
        ],
    ),
    "arrays": (Any, [np.arange(-2, 4).reshape(2, 3).astype(kind) for kind in ("i1", ">i4", "f2", "f4", "?", "U2")]),
    "large_array": (np.ndarray, np.linspace(0, 1, 20000)),
    "person": (Person, Person()),
    "square": (Square, Square()),
    "scan": (Scan, Scan()),
    "encoded": (Encoded, Encoded(data=b"+/8=")),
    "large_encoded": (Encoded, Encoded(data=b"+/8A" * (1 << 15))),
    "card": (Card, Card()),
    "lap": (Lap, Lap()),
    "rows": (dict[str, list[Row]], {"a": [Row(rank=2), Row(side=4)], "b": []}),
    "only_computed": (Total, Total()),
    "rounded": (list[Rounded], [1.25, 2.75]),
    "rounded_members": (dict[str, Rounded], {"a": 1.25}),
    "sets": (Any, [{"b", "é", "a", 10, 9.5, None, True, (10,), (9, "a"), date(2026, 1, 2)}, {8, 0, 16, -1}]),
    "ranking": (Ranking, Ranking(best_first={1, 2, 3}, others={8, 0, 16, -1})),
    "converted": (tuple[int, float], (True, 5)),
    "named": (Any, [Path("a"), {"path": Path("b")}, {Path("key"): 1}]),
}
WITHOUT_JSON = {
    "infinity": (dict[str, float], {"ratio": math.inf}),
    "secret": (pydantic.SecretStr, pydantic.SecretStr("hunter2")),
    "same_keys": (Any, {1: 0, "1": 0}),
}


def _add(name, annotation, value):
    def function():
        return value

    function.__name__, function.__annotations__["return"] = name, annotation
    globals()[name] = app.function(function)


for _name, _entry in {**VALUES, **WITHOUT_JSON}.items():
    _add(_name, *_entry)


@app.function
def echo(value):
    return value


@app.function
def squares(count: int) -> list[Square]:
    return [Square(side=side) for side in range(count)]


@app.entity
class Calendar:
    def today(self) -> date:
        return date(2026, 1, 2)


@app.function
def stream(is_finite: bool = True):
    yield (1, b"PNG")
    yield 1.0 if is_finite else math.nan
    return date(2026, 1, 2)


@app.function
def seconds(span: timedelta, fails: bool = False) -> float:
    if fails:
        raise ValueError(f"{span.total_seconds()} seconds")
    return span.total_seconds()


@app.function
def reads(is_date: bool) -> bool:
    return tandem.current_job().after.result == (date(2026, 1, 2) if is_date else VALUES["rows"][1])


@app.function
def earlier() -> str:
    return repr(tandem.current_job().after.result)
