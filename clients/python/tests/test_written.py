"""A reader in Python gets the declared value, even if a run has its result as plain JSON."""

import dataclasses
import enum
import json
from datetime import date, datetime
from decimal import Decimal
from typing import Annotated, Literal, NamedTuple, Optional, Union

import pydantic
import pytest

import tandem
from tandem import _wire
from tandem._signature import Signature

DAY = date(2026, 1, 2)


class Closed(pydantic.BaseModel, extra="forbid"):
    side: int = 3

    @pydantic.computed_field
    @property
    def area(self) -> int:
        return self.side**2


class Open(Closed, extra="allow"): ...


class Renamed(pydantic.BaseModel, strict=True):
    kind: Literal["renamed"] = "renamed"
    page_count: int = pydantic.Field(0, serialization_alias="pageCount")
    data: bytes = pydantic.Field(b"", validation_alias="in", serialization_alias="out")
    day: date = DAY
    parts: list["Renamed"] = []


class Other(pydantic.BaseModel):
    kind: Literal["other"] = "other"
    page_count: int = pydantic.Field(0, serialization_alias="pages")


class Nested(pydantic.BaseModel):
    numbers: pydantic.Json[list[int]]


class Pair(NamedTuple):
    first: Other
    second: int


@dataclasses.dataclass
class Late:
    data: bytes
    day: date = dataclasses.field(init=False, default=date.min)


class Size(enum.Enum):
    SMALL = 1
    WIDE = (2, 1)


class Level(enum.Enum):
    LOW = 1


LATE = Late(b"\xff")
LATE.day = DAY
RENAMED = Renamed(page_count=2, parts=[Renamed(page_count=3)], **{"in": b"\xff"})
VALUES = [
    (Closed, Closed()),
    (Optional[Open], Open(more=1)),
    (dict[str, list[Renamed]], {"a": [RENAMED]}),
    (list[Union[Renamed, Other, Closed, int]], [Other(page_count=1), RENAMED, Closed(), 1]),
    (Annotated[Union[Renamed, Other], pydantic.Field(discriminator="kind")], Other(page_count=1)),
    (Nested, Nested(numbers="[1]")),
    (Pair, Pair(Other(page_count=1), 2)),
    (tuple[Late, ...], (LATE, LATE)),
    (list[Size], list(Size)),
    (dict[Level, int], {Level.LOW: 1}),
    (dict[Literal[1, "a"], int], {1: 1, "a": 2}),
    (dict[tuple[int, date], int], {(1, DAY): 1}),
    (dict[Optional[int], int], {None: 1, 2: 2}),
    (list[Union[date, datetime]], [DAY, datetime(2026, 1, 2)]),
    (list[Union[datetime, date]], [DAY, datetime(2026, 1, 2)]),
    (list[Union[float, Decimal]], [0.1, Decimal("0.1")]),
]


def signature(annotation):
    def function(): ...

    function.__annotations__["return"] = annotation
    return Signature(function)


@pytest.mark.parametrize(("annotation", "value"), VALUES, ids=range(len(VALUES)))
def test_a_plain_result_is_read_as_it_was_returned(annotation, value):
    own = signature(annotation)
    assert own.read_result(json.loads(_wire.to_json(own.write_result(value, False))), False) == value


def test_an_array_without_dimensions_is_an_array():
    numpy = pytest.importorskip("numpy")
    assert signature(numpy.ndarray).read_result(3, False).shape == ()


def test_a_result_of_another_version_is_still_noticed():
    with pytest.warns(UserWarning, match="Other.more in the result"):
        assert signature(Other).read_result({"pages": 1, "more": 1}, False).page_count == 1
    with pytest.raises(tandem.BadValue, match="page_count is not valid"):
        signature(Other).read_result({"pages": "many"}, False)
