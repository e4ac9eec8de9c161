"""Draws annotations with values, and has an app with a function for each of some."""

import collections
import dataclasses
import enum
import ipaddress
import json
import math
import random
import uuid
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import PurePosixPath
from typing import Any, Literal, NamedTuple, Optional, Union
from zoneinfo import ZoneInfo

import numpy as np
import pydantic
from typing_extensions import TypedDict

import tandem
from tandem._signature import Signature
from tandem._tagged import copied


class Color(enum.Enum):
    RED = 1
    BLUE = "blue"


def signature(annotation, declared=None):
    return Signature(identity(annotation), declared)


def identity(annotation):
    def function(x):
        return x

    function.__annotations__.update({"x": annotation, "return": annotation})
    return function


def carried(message):
    """Returns a message as it is after the gateway."""
    message = copied(message)
    return message if isinstance(message, bytes) else json.loads(json.dumps(message, allow_nan=False))


def send(annotation, value, to=None, declared=None):
    """Returns the argument that a worker gets. to is its annotation, if it has another."""
    message = signature(annotation, declared).write_arguments([value], {})
    return signature(to or annotation, declared).read_arguments(carried(message))[1]["x"]


def answer(annotation, value, to=None, declared=None):
    """Is like send, for a result."""
    message = signature(annotation, declared).write_result(value, is_exact=True)
    return signature(to or annotation, declared).read_result(carried(message))


def exactly(value):
    """Returns a description that is equal only for the same types and the same contents."""
    kind = type(value)
    if isinstance(value, np.ndarray):
        return kind, value.dtype, value.shape, value.tobytes()
    if isinstance(value, pydantic.BaseModel) or dataclasses.is_dataclass(value):
        return kind, frozenset(getattr(value, "model_fields_set", ())), exactly(vars(value))
    if hasattr(value, "get_secret_value"):
        return kind, exactly(value.get_secret_value())
    if isinstance(value, dict):
        return kind, frozenset(map(exactly, value.items()))
    if isinstance(value, (set, frozenset)):
        return kind, frozenset(map(exactly, value))
    if isinstance(value, (list, tuple, collections.deque)):
        return kind, tuple(map(exactly, value))
    return kind, repr(value)


def array(r):
    dtype = r.choice(["u1", ">i4", "f2", "c16", "?", "<U3", "S2", "M8[ms]", [("a", "i2"), ("b", "f8", (2,))]])
    shape = r.choice([(), (0,), (5,), (2, 3), (2, 0, 2)])
    values = np.array([r.randrange(100) for _ in range(math.prod(shape))]).astype(dtype).reshape(shape)
    return r.choice([values, values.T, values[::2] if shape else values])


ZONES = [None, timezone.utc, timezone(timedelta(minutes=-90)), ZoneInfo("Europe/Berlin")]
KEYS = {
    int: lambda r: r.choice([0, -1, 2**53 + 1, -(10**30)]),
    str: lambda r: r.choice(["", "1", "NaN", "$tuple", "$exact", "\0\n", "é😀", "2026-01-02", "iVRBTkRFTQAB"]),
    bytes: lambda r: r.choice([b"", b"text", b"\x89TANDEM\x00\x01", r.randbytes(9)]),
    date: lambda r: r.choice([date.min, date.max, date(2026, 2, 28)]),
    uuid.UUID: lambda r: uuid.UUID(int=r.getrandbits(128)),
}
BUILT_IN = {
    **KEYS,
    bool: lambda r: r.random() < 0.5,
    float: lambda r: r.choice([0.1, -0.0, 1e16, 1.0, 5e-324, math.inf, math.nan]),
    datetime: lambda r: datetime(2026, 10, 25, 2, 30, 0, r.randrange(10**6), r.choice(ZONES), fold=r.randrange(2)),
    time: lambda r: time(23, 59, 59, r.randrange(10**6), r.choice(ZONES)),
    timedelta: lambda r: r.choice([timedelta.max, timedelta(microseconds=-1)]),
    Decimal: lambda r: Decimal(r.choice(["1.10", "-0", "1E+30"])),
    np.ndarray: array,
}
OF_ANNOTATIONS = {
    pydantic.SecretStr: lambda r: pydantic.SecretStr(KEYS[str](r)),
    pydantic.SecretBytes: lambda r: pydantic.SecretBytes(r.randbytes(3)),
    Union[str, PurePosixPath, Color]: lambda r: r.choice(["blue", PurePosixPath("blue"), Color.BLUE]),
    Color: lambda r: r.choice(list(Color)),
    Literal["a", 1]: lambda r: r.choice(["a", 1]),
    PurePosixPath: lambda r: PurePosixPath("/a/é"),
    ipaddress.IPv4Address: lambda r: ipaddress.IPv4Address(r.getrandbits(32)),
}


def generate(r, depth, leaves):
    """Returns an annotation and a value for it."""
    if depth == 0:
        annotation = r.choice(list(leaves))
        return annotation, leaves[annotation](r)
    (a, x), (b, y) = (generate(r, r.randrange(depth), leaves) for _ in range(2))
    key = r.choice(list(KEYS))
    ways = [
        lambda: (list[a], [x] * r.randrange(3)),
        lambda: (tuple[a, b], (x, y)),
        lambda: (dict[key, a], {KEYS[key](r): x for _ in range(r.randrange(3))}),
        lambda: (set[key], {KEYS[key](r) for _ in range(3)}),
        lambda: (Optional[a], r.choice([x, None])),
    ]
    if leaves is not BUILT_IN:
        config = pydantic.ConfigDict(arbitrary_types_allowed=True, strict=r.random() < 0.5, alias_generator=str.upper)
        ways += [
            lambda: partly_set(r, a, x, b, y),
            lambda: set_later(a, x),
            lambda: one_of_twins(r, a, x),
            lambda: (Any, generate(r, depth, BUILT_IN)[1]),
            lambda: (kind := dataclasses.make_dataclass("Data", [("a", a), ("b", b)]), kind(x, y)),
            lambda: (kind := NamedTuple("Pair", [("a", a), ("b", b)]), kind(x, y)),
            lambda: (TypedDict("Members", {"a": a, "b": b}), {"a": x, "b": y}),
            lambda: (
                kind := pydantic.create_model("Model", __config__=config, a=(a, ...), b=(b, ...)),
                kind.model_construct(a=x, b=y),
            ),
        ]
    return r.choice(ways)()


def partly_set(r, a, x, b, y):
    extra, alias = (
        r.choice([None, "allow" if a in BUILT_IN and b in BUILT_IN else None, "forbid"]),
        r.choice([None, str.upper]),
    )
    config = pydantic.ConfigDict(arbitrary_types_allowed=True, extra=extra, alias_generator=alias)
    fields = {"a": (Optional[a], None), "b": (b, pydantic.Field(default_factory=lambda: y))}
    kind = pydantic.create_model("Patch", __config__=config, **fields)
    return kind, kind.model_construct(**dict(r.sample([("a", x), ("b", y)], r.randrange(3))))


def set_later(a, x):
    kind = dataclasses.make_dataclass("Task", [("a", Optional[a], dataclasses.field(default=None, init=False))])
    value = kind()
    value.a = x
    return kind, value


def one_of_twins(r, a, x):
    twins = tuple(dataclasses.make_dataclass(name, [("a", a)]) for name in ("Question", "Answer"))
    return Union[twins], r.choice(twins)(x)


class Money:
    def __init__(self, cents):
        self.cents = cents

    def __repr__(self):
        return f"Money({self.cents})"

    def amount(self) -> int:
        return self.cents


app = tandem.App("drawn", workers=1)
app.type(Money, write=Money.amount, read=Money)
CALLS = []
_drawn = [generate(random.Random(seed), 2, {**BUILT_IN, **OF_ANNOTATIONS}) for seed in range(30)]
for _annotation, _value in *_drawn, (list[Money], [Money(5)]):
    _function = identity(_annotation)
    _function.__name__ = f"echo{len(CALLS)}"
    CALLS.append((app.function(_function), _value))


@app.function
def differences() -> list[str]:
    """Returns the functions whose plain and remote calls differ."""
    return [f.__name__ for f, value in CALLS if exactly(f.remote(value)) != exactly(f(value))]
