"""A value arrives equal, or the sender gets an error that names the field."""

import collections
import dataclasses
import enum
import json
import math
import random
import traceback
import uuid
from collections.abc import Iterable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from fractions import Fraction
from pathlib import PurePosixPath
from typing import Annotated, Any, Optional, Union

import numpy as np
import pydantic
import pytest
from drawn import BUILT_IN, OF_ANNOTATIONS, exactly, generate, send, signature

import tandem
from tandem import _docstring, _raised, _tagged
from tandem._signature import Signature


@pytest.mark.parametrize("seed", range(3))
def test_generated_values_arrive_the_same(seed):
    r = random.Random(seed)
    for _ in range(60):
        annotation, value = generate(r, r.randrange(4), {**BUILT_IN, **OF_ANNOTATIONS})
        assert exactly(send(annotation, value)) == exactly(value), annotation


def is_widened(value, arrived):
    """Reports whether only numbers have become equal ones of a wider type, or tuples plain ones or lists."""
    if type(value) is tuple and type(arrived) is list:
        value = list(value)
    if isinstance(value, PurePosixPath) and type(arrived) is str:
        return str(value) == arrived
    if isinstance(value, (list, tuple, dict)) and isinstance(value, type(arrived)) and len(value) == len(arrived):
        items = (list(v.items() if isinstance(v, dict) else v) for v in (value, arrived))
        return all(exactly(a) == exactly(b) or is_widened(a, b) for a, b in zip(*items))
    return (type(value), type(arrived)) in ((bool, int), (bool, float), (int, float)) and value == arrived


@pytest.mark.parametrize("seed", range(3))
def test_no_value_changes_in_silence(seed):
    """Here the annotation belongs to another value, or is a union with one."""
    r, outcomes = random.Random(seed), collections.Counter()
    for _ in range(100):
        (own, value), (other, _) = (generate(r, r.randrange(2), {**BUILT_IN, **OF_ANNOTATIONS}) for _ in range(2))
        annotation = r.choice([other, Union[other, own], Any])
        try:
            arrived = send(annotation, value)
        except tandem.BadValue as error:
            outcomes[error.field[0]] += 1
        else:
            assert exactly(arrived) == exactly(value) or is_widened(value, arrived), (annotation, value)
            outcomes["arrived"] += 1
    assert set(outcomes) == {"x", "arrived"}


@dataclasses.dataclass
class Pet:
    name: str
    letters: int = dataclasses.field(init=False)

    def __post_init__(self):
        self.letters = len(self.name)


@dataclasses.dataclass
class Dog(Pet):
    pass


@dataclasses.dataclass
class Scaled:
    factor: dataclasses.InitVar[int] = 1

    def __post_init__(self, factor):
        self.scale = factor


class Masked(pydantic.BaseModel):
    card: Annotated[str, pydantic.PlainSerializer(lambda _: "****", when_used="json")]
    photo: bytes


class Account(pydantic.BaseModel):
    password: pydantic.SecretStr = pydantic.SecretStr("**********")
    note: str = pydantic.Field("", exclude=True)
    _cache: int = 0


def tell(secret):
    raise ValueError(f"{secret.get_secret_value()} is weak")


def cached():
    account = Account()
    account._cache = 1
    return account


def circle():
    items = []
    items.append(items)
    return items


@pytest.mark.parametrize(
    ("annotation", "value", "field"),
    [
        (list[Pet], [Pet("a"), Dog("b")], "x[1]"),
        (Any, {"a b": [Pet("a")]}, "x['a b'][0]"),
        (pydantic.SecretStr, "hunter2", "x"),
        (Annotated[pydantic.SecretStr, pydantic.AfterValidator(tell)], pydantic.SecretStr("hunter2"), "x"),
        (pydantic.Secret[dict], pydantic.Secret[dict]({"hunter2": object()}), "x"),
        (list[pydantic.StrictInt], [1, True], "x[1]"),
        (list[int], [Decimal("1e999999")], "x[0]"),
        (Account, Account(note="hunter2"), "x.note"),
        (Account, cached(), "x._cache"),
        (Scaled, Scaled(7), "x.scale"),
        (Iterable[int], iter([1]), "x"),
        (float, 2**53 + 1, "x"),
        (bool, 1, "x"),
        (tuple[int, int], [1, 2], "x"),
        (dict[str, str], {"a": b"hunter2"}, "x.a"),
        (Annotated[str, pydantic.AfterValidator(str.strip)], " hunter2", "x"),
        (Annotated[int, pydantic.Field(gt=0)], 0, "x"),
        (Any, ["\ud83d\ude00"], "x[0]"),
        (Any, {"f": object()}, "x.f"),
        (Any, [np.array([object()])], "x[0][0]"),
        (np.ndarray, np.ma.array([1], mask=[True]), "x"),
        (Any, circle(), "x"),
    ],
)
def test_refusals_name_the_field_and_not_the_value(annotation, value, field):
    with pytest.raises(tandem.BadValue) as caught:
        send(annotation, value)
    assert caught.value.field == field
    assert "hunter2" not in "".join(traceback.format_exception(caught.type, caught.value, None))


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (float, 3),
        (float, np.float32(0.1)),
        (int, np.int64(3)),
        (bytes, bytearray(b"a")),
        (dict[str, int], collections.Counter("aab")),
        (Iterable[int], [1, 2]),
        (Optional[Iterable[int]], (1, 2)),
        (Pet, Pet("rex")),
        (Union[str, date], date(2026, 1, 2)),
    ],
)
def test_values_that_may_stand_for_their_annotation(annotation, value):
    assert send(annotation, value) == value


@dataclasses.dataclass(frozen=True)
class Point:
    x: int = 0


class Level(enum.IntEnum):
    LOW = 1


class Patch(pydantic.BaseModel, extra="forbid"):
    id: uuid.UUID = pydantic.Field(default_factory=uuid.uuid4)
    size: int = None
    name: Optional[str] = pydantic.Field(None, serialization_alias="Name")
    inner: Optional["Patch"] = None


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (Account, Account(password="hunter2", note="")),
        (pydantic.Secret[date], pydantic.Secret[date](date.min)),
        (Patch, Patch(name=None, inner=Patch(size=1))),
        (list[Union[Pet, Dog]], [Dog("a"), Pet("b")]),
        (Union[str, Fraction], Fraction(1, 3)),
        (Union[str, pydantic.HttpUrl], pydantic.HttpUrl("https://example.com/")),
        (Union[dict, Point], Point()),
        (Union[str, collections.deque[int]], collections.deque([1])),
        (dict[Union[str, PurePosixPath], int], {"a": 1, PurePosixPath("a"): 2}),
        (set[Point], {Point(i) for i in range(20)}),
        (dict[Point, bytes], {Point(1): b"\xff"}),
        (pydantic.RootModel[list[Account]], pydantic.RootModel[list[Account]]([Account(password="a")])),
        (Any, {"$fields.note": {}, "a": {"$is:Path": 1}}),
        (tuple[str, Decimal], ("12e4567890", Decimal("1e-9999"))),
    ],
)
def test_well_annotated_values_arrive(annotation, value):
    assert exactly(send(annotation, value)) == exactly(value)


def test_secrets_stay_out_of_text():
    error = KeyError()
    error.key = secret = pydantic.SecretStr("hunter2")
    assert "Not sent: key has a secret" in _raised.describe(error, {"KeyError": KeyError}, True)["trace"]
    with pytest.raises(tandem.BadValue, match=r"result\.password is a secret"):
        signature(Account).write_result(Account(password=secret), is_exact=False)
    with pytest.raises(tandem.BadValue, match="reason is left out"):
        signature(Annotated[pydantic.SecretStr, pydantic.AfterValidator(tell)]).read_arguments({"x": "hunter2"})


class Strict(pydantic.BaseModel, strict=True):
    count: int
    day: date
    data: bytes = b""


@pytest.mark.parametrize("more", [{}, {"data": "/w=="}])
def test_strict_annotations_hold_for_plain_json(more):
    def read(count):
        return signature(Strict).read_arguments({"x": {"count": count, "day": "0001-01-01", **more}})[1]["x"]

    assert read(5) == Strict(count=5, day=date.min, data=b"\xff" if more else b"")
    for count in "5", True:
        with pytest.raises(tandem.BadValue, match=r"x\.count is not valid"):
            read(count)


def packed(value, part=b""):
    return _tagged.pack({"x": value, "$exact": 1}, [part])


@pytest.mark.parametrize(
    ("annotation", "message", "complaint"),
    [
        (int, packed({"$decimal": "1e99999"}), "digits"),
        (Any, packed({"$decimal": [0, [1], -999999]}), "digits"),
        (Optional[Decimal], {"x": "1e999_999 "}, "digits"),
        (Fraction, packed({"$decimal": "1e99999"}), "digits"),
        (tuple[Decimal, dict[str, int]], packed([1, {"a": {"$decimal": "1e99999"}}]), "digits"),
        (pydantic.Secret[int], packed({"$is:Secret": {"$decimal": "1e99999"}}), "digits"),
        (list[Fraction], {"x": ["1e-99999"]}, "digits"),
        (dict[Fraction, int], packed({"1e99999": 1}), "digits"),
        (Fraction, packed({"$is:Fraction": "1e99999"}), "digits"),
        (Any, packed({"$array": [0, [10**9, 0], "u1"]}), "empty items"),
        (Any, packed({"$array": [0, ["a", 10**7], "u1"]}), "shape"),
        (Any, packed([{"$bytes": 0}] * 2), "twice"),
        (np.ndarray, {"x": ["a" * 9000] + [""] * 9000}, "lengths"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_small_values_that_would_cost_much_are_refused(annotation, message, complaint):
    with pytest.raises(tandem.BadValue, match=complaint):
        signature(annotation).read_arguments(message)


def test_a_message_names_only_classes_of_the_annotation():
    with pytest.raises(tandem.BadValue, match="does not expect"):
        signature(Pet).read_arguments(packed({"$is:Dog": {"name": "rex"}}))


@pytest.mark.parametrize(
    ("annotation", "value", "result", "schema"),
    [
        (datetime, datetime.min, "0001-01-01T00:00:00", {"type": "string"}),
        (time, time.min, "00:00:00", {"type": "string"}),
        (timedelta, timedelta(seconds=1.5), "PT1.5S", {"type": "string"}),
        (date, date.min, "0001-01-01", {"type": "string", "format": "date"}),
        (Decimal, Decimal("1E+30"), "1E+30", {"type": "string"}),
        (int, True, 1, {"type": "integer"}),
        (Annotated[int, pydantic.PlainSerializer(lambda n: f"{n}")], 1, "1", {}),
        (dict[Level, int], {Level.LOW: 1}, {"1": 1}, {"type": "object", "additionalProperties": {"type": "integer"}}),
    ],
)
def test_results_fit_their_schema(annotation, value, result, schema):
    announced = signature(annotation).output_schema()
    announced.pop("description", None)
    assert announced == schema
    assert json.dumps(signature(annotation).write_result(value, is_exact=False)) == json.dumps(result)


def test_arrays_travel_as_bytes():
    def function(x: dict[str, np.ndarray]):
        pass

    values = np.random.default_rng(1).random(75_000)
    assert len(Signature(function).write_arguments([{"a": values}], {})) < values.nbytes + 200


def test_a_message_keeps_an_array_that_changes_later():
    def function(x: np.ndarray):
        pass

    values, signature = np.zeros(1 << 17), Signature(function)
    message = signature.write_arguments([values], {})
    values[:] = 1
    assert not signature.read_arguments(bytes(message))[1]["x"].any()


def test_plain_json_skips_no_serializer():
    def function() -> Masked:
        pass

    with pytest.raises(tandem.BadValue, match="beside a serializer"):
        Signature(function).write_result(Masked(card="1234", photo=b""), is_exact=False)


def test_annotations_that_cannot_work_fail_at_once():
    def undefined() -> dataclasses.make_dataclass("Data", [("a", "Missing")]):
        pass

    def field(x: int = pydantic.Field(3)):
        pass

    with pytest.raises(TypeError, match="annotation of result in undefined"):
        Signature(undefined)
    with pytest.raises(TypeError, match="Annotated"):
        Signature(field)


def test_plain_json_refuses_what_it_lacks():
    def function() -> dict[str, float]:
        pass

    with pytest.raises(tandem.BadValue, match=r"result\.a is nan"):
        Signature(function).write_result({"a": math.nan}, is_exact=False)


@pytest.mark.parametrize(
    "text",
    [
        "Adds.\n\nArgs:\n    a (int): the first\n        one\n    b: the other\n\nReturns:\n    a sum",
        "Adds.\n\nParameters\n----------\na : int\n    the first\n    one\nb\n    the other\n\nReturns\n-------\na sum",
        "Adds.\n\n:param int a: the first\n    one\n:param b: the other\n:return: a sum",
    ],
)
def test_docstrings_describe_parameters(text):
    rest, parameters = _docstring.parse(text)
    assert parameters == {"a": "the first one", "b": "the other"}
    assert "a sum" in rest
    assert "first" not in rest
