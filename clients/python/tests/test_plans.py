"""A plan changes nothing but the time: messages, values and errors are those of the general way."""

import collections
import copy
import dataclasses
import enum
import json
import os
import random
import sys
from datetime import datetime, timedelta, tzinfo
from decimal import Decimal
from typing import Annotated, Any, Literal, NamedTuple, Optional, Union

import numpy as np
import pydantic
import pytest
from drawn import BUILT_IN, KEYS, Color, carried, exactly, send
from typing_extensions import NotRequired, TypedDict

import tandem
from tandem import _compare, _tagged
from tandem._signature import declare
from tandem._values import Codec

SEEDS = int(os.environ.get("TANDEM_TEST_SEEDS", 3))


class Text(str):
    pass


class Size(str, enum.Enum):
    S = "s"
    TAG = "$tuple"


class Bits(enum.IntFlag):
    A = 1
    B = 2


class Shifting(tzinfo):
    def utcoffset(self, when):
        return timedelta(hours=when.fold)


@dataclasses.dataclass
class Tree:
    size: int
    children: list["Tree"] = dataclasses.field(default_factory=list)


def tree(r, depth=3):
    return Tree(r.randrange(3), [tree(r, depth - 1) for _ in range(r.randrange(depth))])


def untyped(r):
    if r.random() < 0.2:
        return r.choice([r.randbytes(1), {"a": r.randbytes(1), "b": [r.randbytes(1)]}])
    return r.choice([None, 1, "é", 0.5, [1, {"a": (True,)}], {1: 2}, {"$set": []}, {"$fields.note": {}, "a": 1}])


LEAVES = {
    **{kind: draw for kind, draw in BUILT_IN.items() if kind is not np.ndarray},
    float: lambda r: r.choice([BUILT_IN[float](r), 0.0, 0, 7]),
    Any: untyped,
    Color: lambda r: r.choice(list(Color)),
    Size: lambda r: r.choice(list(Size)),
    Bits: lambda r: r.choice([Bits.A, Bits.B]),
    Literal["a", 1]: lambda r: r.choice(["a", 1]),
    Union[int, str, float, bool, None]: lambda r: r.choice([1, "1", 1.0, True, None]),
    Union[str, datetime, list[int]]: lambda r: r.choice(["2026-01-02T00:00:00", datetime(2026, 1, 2), [1]]),
    Union[str, Size]: lambda r: r.choice(["s", Size.S]),
    Annotated[int, pydantic.Field(ge=0)]: lambda r: r.randrange(-1, 9),
    Annotated[str, pydantic.AfterValidator(str.lower)]: lambda r: r.choice("abcdE"),
    Annotated[Union[int, float], pydantic.AfterValidator(int)]: lambda r: r.choice([1, 2, 1.0]),
    Annotated[bytes, pydantic.AfterValidator(bytes.lower)]: lambda r: r.choice([b"a", b"b", b"C"]),
    Annotated[int, pydantic.PlainSerializer(abs)]: lambda r: r.randrange(-1, 9),
    pydantic.StrictFloat: lambda r: r.choice([0.5, 1]),
    Tree: tree,
}
COMMON = [int, str, float, bool]
WRONG = [
    *(None, True, 0, 1, 1.0, 2**53 + 1, 10**400, float("nan"), "", "1", "a", "\ud800", Text("a"), b"a", bytearray(1)),
    *(Size.S, Bits.A | Bits.B, np.float64(1), np.int64(1), Decimal("NaN"), Decimal("1e99999"), Tree(1), object),
    *([], (), {}, set(), [True], (1, 2), {"a": 1}, {1: 1}, {"$float": "nan"}, collections.OrderedDict()),
    datetime(2026, 1, 2, tzinfo=Shifting()),
]
WRONG_DATA = [
    *(None, True, 0, 1, 1.0, 2**53 + 1, 10**400, "", "1", "a", "\ud800", [], {}, [1], [[1, 1]], {"a": 1}, ["a"]),
    *({"$float": "inf"}, {"$tuple": []}, {"$bytes": 0}, {"$dict": []}, {"$decimal": "Inf"}, {"$is:Size": "s"}),
    *({"unset": ["a"]}, {"unset": 1}, {"unset": [[]]}, {"class": "Other"}, {"unset": [], "set": ["a"]}),
]


def reverse_a(self):
    if type(self.a) is list:
        self.a.reverse()


def add_attribute(self):
    self.more = 1


def dataclass(r, a, x, b, y, name="Data"):
    default = r.choice([None, 0, 0.0, "", False, (), 5])
    field = r.choice([{}, {}, {"default": default}, {"default_factory": list}, {"default": default, "init": False}])
    hook = r.choice([None] * 6 + [reverse_a, add_attribute, lambda _: None])
    options = {"slots": True} if sys.version_info >= (3, 10) and hook is None and r.random() < 0.3 else {}
    namespace = {"__eq__": lambda *_: False, **({"__post_init__": hook} if hook else {})}
    fields = [("a", a), ("b", b, dataclasses.field(**field))]
    kind = dataclasses.make_dataclass(name, fields, namespace=namespace, frozen=hook is None, eq=False, **options)

    def draw(r):
        value = object.__new__(kind)
        for name, item in r.sample([("a", x(r)), ("b", y(r))], 2):
            object.__setattr__(value, name, item)
        return value

    return kind, draw


def model(r, a, x, b, y, name="Model"):
    options = [{"extra": "forbid"}, {"extra": "allow"}, {"strict": True}, {"alias_generator": str.upper}]
    config = r.choice([{}] * 6 + options + [{"str_to_upper": True}, {"use_enum_values": True}])
    if config.get("extra") == "allow" and not (a in LEAVES and b in LEAVES):  # pydantic refuses it for init=False.
        config = {}
    kind = pydantic.create_model(name, __config__=config, a=(a, ...), b=(Optional[b], None))
    return kind, lambda r: kind.model_construct(a=x(r), **r.choice([{}, {"b": y(r)}]))


def generate(r, depth):
    """Returns an annotation, and a function that draws values for it."""
    if depth == 0:
        annotation = r.choice(r.choice([COMMON, list(LEAVES)]))
        return annotation, LEAVES[annotation]
    (a, x), (b, y) = (generate(r, r.randrange(depth)) for _ in range(2))
    key = r.choice([*KEYS, str, str, Color, Size, Bits])

    def some(r, draw):
        return [draw(r) for _ in range(r.randrange(4))]

    def either():
        kinds, draws = zip(*(r.choice([dataclass, model])(r, a, x, b, y, name) for name in ("One", "Other")))
        return Union[kinds], lambda r: r.choice(draws)(r)

    ways = [
        lambda: (list[a], lambda r: some(r, x)),
        lambda: (tuple[a, ...], lambda r: tuple(some(r, x))),
        lambda: (tuple[a, b], lambda r: (x(r), y(r))),
        lambda: (dict[key, a], lambda r: {k: x(r) for k in some(r, LEAVES[key])}),
        lambda: (frozenset[key], lambda r: frozenset(some(r, LEAVES[key]))),
        lambda: (Optional[a], lambda r: r.choice([x(r), None])),
        lambda: (kind := NamedTuple("Pair", [("a", a), ("b", b)]), lambda r: kind(x(r), y(r))),
        lambda: (
            TypedDict("Members", {"a": a, "b": NotRequired[b]}),
            lambda r: {**r.choice([{}, {"b": y(r)}]), "a": x(r)},
        ),
        lambda: dataclass(r, a, x, b, y),
        lambda: dataclass(r, a, x, b, y),
        lambda: model(r, a, x, b, y),
        either,
    ]
    return r.choice(ways)()


def spoiled(r, value, wrong):
    """Returns a copy of a value or of JSON with one change."""
    kind = type(value)
    if r.random() < 0.15:
        return r.choice(wrong)
    if isinstance(value, (list, tuple)) and value:
        items, i = list(value), r.randrange(len(value))
        items[i : i + 1] = r.choice([[spoiled(r, items[i], wrong)]] * 8 + [[], [items[i]] * 2])
        return items if kind is list else tuple.__new__(kind, items)
    if kind is dict and value:
        key, other = r.choice(list(value)), r.choice(["c", "$fields.note", "\ud800"])
        without = {k: item for k, item in value.items() if k is not key}
        changed = {**value, key: spoiled(r, value[key], wrong)}
        return r.choice([changed] * 5 + [without, {**value, other: r.choice(wrong)}, {**without, other: value[key]}])
    if dataclasses.is_dataclass(value) or isinstance(value, pydantic.BaseModel):
        value, name = copy.copy(value), r.choice(["size", "children"] if kind is Tree else "ab")
        if not hasattr(value, "__dict__") or r.random() < 0.7:
            object.__setattr__(value, name, spoiled(r, getattr(value, name), wrong))
        elif r.random() < 0.5:
            vars(value)["more"] = vars(value).pop(name) if r.random() < 0.5 else 1
        else:
            object.__setattr__(value, "__class__", type(kind.__name__, (kind,), {"__module__": __name__}))
        return value
    return r.choice(wrong)


def described(value):
    """Is like exactly, but also knows slots, and the order of keys."""
    if dataclasses.is_dataclass(value) or isinstance(value, pydantic.BaseModel):
        fields = vars(value) if hasattr(value, "__dict__") else {"a": value.a, "b": value.b}
        hidden = [getattr(value, f"__pydantic_{name}__", None) for name in ("fields_set", "extra", "private")]
        return type(value), described(fields), hidden
    if isinstance(value, (list, tuple, dict)):
        return type(value), [described(item) for item in (value.items() if isinstance(value, dict) else value)]
    return exactly(value)


def in_order(data):
    """Returns JSON as text. The items of a set have no order."""

    def sort(members):
        items = members.get("$frozenset")
        return {**members, "$frozenset": sorted(items, key=repr)} if type(items) is list else members

    return json.dumps(json.loads(json.dumps(data), object_hook=sort))


def outcome(function, *args):
    try:
        return function(*args)
    except tandem.BadValue as error:
        return str(error), error.field


def written(codec, value):
    parts = [b"of another argument"]
    return [in_order(codec.write(value, parts)), parts]


def read(codec, data, parts, dropped):
    return described(codec.read(data, parts, dropped)), dropped


def both(annotation, declared=None):
    planned, general = Codec("x", annotation, declared), Codec("x", annotation, declared)
    general._plan = None
    return planned, general


def assert_agree(codecs, value):
    """Returns the message for value, if it has one."""
    planned, general = (outcome(written, codec, value) for codec in codecs)
    assert planned == general
    if type(general) is not list:
        return None
    data, parts = json.loads(general[0]), general[1]
    assert_read_alike(codecs, data, parts)
    return data, parts


def assert_read_alike(codecs, data, parts):
    before = json.dumps(data)
    for dropped in None, set():
        planned, general = (outcome(read, codec, data, parts, copy.copy(dropped)) for codec in codecs)
        assert planned == general
    assert json.dumps(data) == before


@pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")
@pytest.mark.parametrize("seed", range(SEEDS))
def test_a_plan_agrees_with_the_general_way(seed):
    r, kinds = random.Random(seed), collections.Counter()
    for _ in range(60):
        item, draw = generate(r, r.randrange(4))
        codecs = both(list[item])
        kinds[codecs[0]._plan and codecs[0]._plan.is_sure] += 1
        for _ in range(3):
            value = [draw(r) for _ in range(r.choice([1, 2, 3, 9]))]
            if message := assert_agree(codecs, value):
                for _ in range(4):
                    assert_read_alike(codecs, spoiled(r, message[0], WRONG_DATA), message[1])
            for _ in range(3):
                assert_agree(codecs, spoiled(r, value, WRONG))
    assert kinds[True] > 0 < kinds[False]


@pytest.mark.parametrize("annotation", LEAVES, ids=str)
def test_a_plan_agrees_about_each_wrong_leaf(annotation):
    codecs = both(list[annotation])
    for value in WRONG:
        assert_agree(codecs, [value])
    for data in WRONG_DATA:
        assert_read_alike(codecs, [data], [b"a"])


@dataclasses.dataclass
class Point:
    x: float
    label: Optional[str] = None


class Span(NamedTuple):
    start: datetime
    points: dict[int, Point]


class Row(TypedDict):
    size: Size
    more: NotRequired[dict[str, Any]]


class User(pydantic.BaseModel):
    name: str
    rows: list[Row] = []


@dataclasses.dataclass
class Positive:
    n: Annotated[int, pydantic.Field(gt=0)]

    def __post_init__(self):
        assert self.n < 10


def forbid(monkeypatch, owner, name):
    monkeypatch.setattr(owner, name, lambda *_: pytest.fail(f"{name} was called"))


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (list[Point], [Point(0.5, "é"), Point(1), Point(float("inf"))]),
        (dict[str, Span], {"a": Span(datetime(2026, 1, 2), {1: Point(0.5)})}),
        (list[User], [User(name="a"), User(name="b", rows=[{"size": Size.S}, {"size": Size.S, "more": {"a": [1]}}])]),
        (Tree, Tree(1, [Tree(2, [Tree(3)]), Tree(4)])),
        (list[Optional[bytes]], [b"a", None, b"b"]),
    ],
)
def test_plain_classes_are_neither_validated_nor_compared(annotation, value, monkeypatch):
    forbid(monkeypatch, Codec, "_read")
    assert send(annotation, value) == value


def test_classes_with_checks_are_compared_as_they_are_written(monkeypatch):
    forbid(monkeypatch, _compare.Comparison, "check")
    assert send(list[Union[Positive, Point]], value := [Positive(1), Point(0.5)]) == value
    with pytest.raises(tandem.BadValue, match=r"x\[0\]\.n"):
        send(list[Positive], [Positive(0)])


def test_a_class_may_have_aliases_in_only_one_position():
    loud = pydantic.create_model("Loud", __config__={"alias_generator": str.upper}, tree=(Tree, ...))
    quiet = pydantic.create_model("Quiet", tree=(Tree, ...))
    assert_agree(both(tuple[loud, quiet]), (loud.model_construct(tree=Tree(1)), quiet(tree=Tree(1))))


@pytest.mark.parametrize("kind", [bytes, Any])
def test_parts_keep_their_order(kind):
    assert_agree(both(list[tuple[kind, kind]]), [(b"a", b"b"), (b"c", b"d")])


def test_deep_values_and_cycles_fail_as_before():
    cycle, deep, nested = Tree(0), Tree(0), []
    cycle.children += cycle, cycle
    for _ in range(300):
        deep, nested = Tree(0, [deep]), [nested]
    for annotation, value in (Tree, cycle), (Tree, deep), (Any, nested):
        planned, general = (outcome(written, codec, value) for codec in both(annotation))
        assert type(planned) is type(general)


CHANGES = {
    "a": property(lambda _: 2, lambda *_: None),
    "__getattribute__": lambda self, name: 2 if name == "a" else object.__getattribute__(self, name),
    "__new__": lambda *_, **__: 1 / 0,
    "__post_init__": add_attribute,
}


@pytest.mark.parametrize("name", CHANGES)
@pytest.mark.parametrize("make", [dataclasses.make_dataclass, NamedTuple])
def test_a_class_may_change_after_its_plan_is_made(make, name):
    kind = make("Late", [("a", int), ("b", int)])
    codecs, value = both(kind), kind(1, 1)
    message = assert_agree(codecs, value)
    setattr(kind, name, CHANGES[name])
    assert_agree(codecs, value)
    assert_read_alike(codecs, *message)


def test_a_class_may_be_declared_after_its_plan_is_made():
    declared = {}
    codecs = both(list[Point], declared)
    assert_agree(codecs, [Point(0.5)])
    declared[Point] = declare(Point, lambda point: point.x, Point, declared)
    assert assert_agree(codecs, [Point(0.5)])[0] == [{"$is:Point": 0.5}]


def test_a_plan_makes_no_record_that_notices_its_end():
    ended = []
    kind = dataclasses.make_dataclass("File", [("a", int)], namespace={"__del__": lambda _: ended.append(1)})
    value = Codec("x", tuple[kind, float]).read({"$tuple": [{"a": 1}, True]}, ())  # True is unusual.
    assert (value[0].a, ended) == (1, [])


def test_a_missing_package_is_a_bad_value(monkeypatch):
    monkeypatch.setitem(sys.modules, "numpy", None)
    with pytest.raises(tandem.BadValue, match="numpy"):
        Codec("x", list[Any]).read([{"$array": [0, [1], "|u1"]}], [b"a"])


def test_a_value_shares_nothing_with_its_message():
    codec, value = Codec("x", list[dict[str, list[int]]]), [{"a": [1]}, {"a": [2]}]
    data = codec.write(value, [])
    value[0]["a"].clear()
    codec.read(data, ())[1]["a"].clear()
    assert carried(_tagged.pack(data, [])) == [{"a": [1]}, {"a": [2]}]
