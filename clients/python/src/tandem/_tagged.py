"""Writes Python's built-in values as JSON, exactly. Bytes and arrays stay out of the JSON, and follow it as they are.

A value that JSON lacks is an object with one member, whose name is a tag: {"$tuple": [1, 2]}. Reading a tag makes only
the value that this file says, and never runs code that the sender names.

A message without bytes or arrays is that JSON. Any other message is bytes: MAGIC, the length of a head in 4 bytes, the
head, and the parts. The head is the JSON [value, [the length of each part]]. Zeros before each part align it.
"""

from __future__ import annotations

import base64
import collections
import enum
import io
import json
import math
import sys
from collections.abc import Callable, Generator, Iterator, Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from pathlib import PurePath
from typing import Any, NamedTuple
from uuid import UUID

import pydantic_core

from ._wire import Pieces

MAGIC = b"\x89TANDEM\x00\x01"  # The last byte is the version. Nine bytes have the same base64 whatever follows.
_MAGIC_TEXT = base64.b64encode(MAGIC).decode()  # A run keeps bytes as base64 text.

_ALIGNMENT = 16
_LARGE = 1 << 16  # A part of so many bytes is not copied.
_START = 1 << 12  # The parts of a message get memory of their own only if its head is within so many bytes.

_EXACT = frozenset((type(None), bool, int))
_NESTING = frozenset((list, dict))


class Refused(Exception):
    """A value cannot be sent. path leads to it."""

    def __init__(self, why: str, path: str = "", is_final: bool = False) -> None:
        self.why, self.path, self.is_final = why, path, is_final  # With is_final, no other way must be tried.


def step(key: object) -> str:
    """Returns a key or an index as a part of a path."""
    return f".{key}" if isinstance(key, str) and key.isidentifier() else f"[{key!r:.40}]"


def at(key: object, function: Callable[..., Any], *args: Any) -> Any:
    """Calls function for the item of a value that has key, and adds key to the path of a refusal."""
    try:
        return function(*args)
    except Refused as refused:
        refused.path = step(key) + refused.path
        raise


def is_array(value: object) -> bool:
    numpy = sys.modules.get("numpy")  # A program that has not imported it has no arrays.
    return numpy is not None and isinstance(value, numpy.ndarray)


def is_scalar(value: object) -> bool:
    """Reports whether value is a number or a text of numpy."""
    numpy = sys.modules.get("numpy")
    return numpy is not None and isinstance(value, numpy.generic) and value.dtype.kind in "biufcSU"


def write(value: Any, parts: list[Any]) -> Any:
    """Returns value as JSON with tags, and appends its bytes and arrays to parts."""
    kind = type(value)
    if kind in _EXACT:
        return value
    if kind is str:
        return _checked(value)
    if kind is float:
        return value if math.isfinite(value) else {"$float": repr(value)}
    if kind is list:
        return _write_items(value, parts)
    if isinstance(value, dict):
        return _write_dict(value, parts)
    if kind in _WRITERS:
        tag, convert = _WRITERS[kind]
        return {tag: convert(value)}
    if isinstance(value, enum.Enum):
        return write(value.value, parts)
    if is_scalar(value) and not is_scalar(item := value.item()):
        return write(item, parts)
    if isinstance(value, (bytes, bytearray, memoryview)):
        parts.append(value if kind is bytes else bytes(value))
        return {"$bytes": len(parts) - 1}
    if is_array(value):
        return _write_array(value, parts)
    for base in tuple, set, frozenset:
        if isinstance(value, base):
            return {"$" + base.__name__: _write_items(value, parts)}
    if isinstance(value, (list, collections.deque)):
        return _write_items(value, parts)
    return write(_simplified(value), parts)


def _simplified(value: Any) -> Any:
    """Returns the JSON that pydantic has for a value, such as the text of a path."""
    if isinstance(value, PurePath) or type(value).__module__ in ("ipaddress", "fractions"):
        return str(value)
    if isinstance(value, Iterator):  # Writing it would use it up.
        raise Refused("is an iterator, which cannot be sent: use a list", is_final=True)
    try:
        return pydantic_core.to_jsonable_python(value)
    except ValueError:
        kind = type(value).__name__
        raise Refused(f"has the type {kind}, which cannot be sent: use a dataclass, a model or bytes") from None


def _checked(text: str) -> str:
    if not text.isascii():
        try:
            text.encode()
        except UnicodeEncodeError:
            raise Refused("is text with a surrogate, which is no Unicode: send bytes") from None
    return text


def _write_items(items: Any, parts: list[Any]) -> list[Any]:
    kinds = set(map(type, items))
    if kinds <= _EXACT or (kinds == {float} and all(map(math.isfinite, items))):
        return list(items)
    return [at(i, write, item, parts) for i, item in enumerate(items)]


def is_plain(value: Any) -> bool:
    """Reports whether value is a number, text or the like that JSON has as it is. It may miss some."""
    kind = type(value)
    return kind in _EXACT or (kind is str and value.isascii()) or (kind is float and math.isfinite(value))


def _write_dict(value: dict[Any, Any], parts: list[Any]) -> Any:
    for key, item in value.items():
        if not (type(key) is str and key.isascii() and key.isidentifier() and is_plain(item)):
            break
    else:  # Most are such.
        return dict(value)
    keys, items = _write_items(value, parts), [at(key, write, item, parts) for key, item in value.items()]
    if all(type(key) is str for key in keys) and not (len(keys) == 1 and keys[0].startswith("$")):
        return dict(zip(keys, items))
    return {"$dict": [[key, item] for key, item in zip(keys, items)]}


def _write_array(array: Any, parts: list[Any]) -> Any:
    import numpy
    from numpy.lib.format import dtype_to_descr

    if type(array) not in (numpy.ndarray, numpy.memmap):  # A subclass has more, such as a mask or a unit.
        raise Refused(f"has the type {type(array).__name__}, which cannot be sent: use a plain array")
    if array.dtype.hasobject:
        raise Refused(f"is an array with the dtype {array.dtype}, which cannot be sent: use a list, or another dtype")
    parts.append(array)
    return {"$array": [len(parts) - 1, list(array.shape), write(dtype_to_descr(array.dtype), parts)]}


def _write_time(value: datetime | time) -> list[Any]:
    zoneinfo = sys.modules.get("zoneinfo")
    if zoneinfo and isinstance(value.tzinfo, zoneinfo.ZoneInfo) and (zone := getattr(value.tzinfo, "key", None)):
        return [value.replace(tzinfo=None).isoformat(), value.fold, zone]
    return [value.isoformat(), value.fold, None]


def _read_time(kind: type[datetime | time], text: str, fold: int, zone: str | None) -> datetime | time:
    value = kind.fromisoformat(text).replace(fold=fold)
    if not zone:
        return value
    import zoneinfo

    return value.replace(tzinfo=zoneinfo.ZoneInfo(zone))


_WRITERS: dict[type, tuple[str, Callable[[Any], Any]]] = {
    datetime: ("$datetime", _write_time),
    time: ("$time", _write_time),
    date: ("$date", date.isoformat),
    timedelta: ("$timedelta", lambda span: [span.days, span.seconds, span.microseconds]),
    Decimal: ("$decimal", str),
    UUID: ("$uuid", str),
    complex: ("$complex", repr),
}

_READERS: dict[str, Callable[[Any], Any]] = {
    "$datetime": lambda members: _read_time(datetime, *members),
    "$time": lambda members: _read_time(time, *members),
    "$date": date.fromisoformat,
    "$timedelta": lambda members: timedelta(*members),
    "$decimal": Decimal,
    "$uuid": UUID,
    "$complex": complex,
    "$float": float,
    "$tuple": tuple,
    "$set": set,
    "$frozenset": frozenset,
    "$dict": dict,
}


def has_tags(data: Any) -> bool:
    """Reports whether JSON has a tag that needs no part."""
    if type(data) is dict:
        return (len(data) == 1 and next(iter(data)) in _READERS) or any(map(has_tags, data.values()))
    return type(data) is list and any(map(has_tags, data))


def read(data: Any, parts: Sequence[Any]) -> Any:
    """Undoes write. parts are those of write or of unpack."""
    kind = type(data)
    if kind is list:
        return list(data) if _NESTING.isdisjoint(map(type, data)) else [read(item, parts) for item in data]
    if kind is not dict:
        return data
    if len(data) != 1 or not (tag := next(iter(data))).startswith("$"):
        if _NESTING.isdisjoint(map(type, data.values())):
            return dict(data)
        return {key: read(item, parts) for key, item in data.items()}
    content = read(data[tag], parts)
    if tag == "$bytes":
        return part.getvalue() if type(part := parts[content]) is io.BytesIO else bytes(part)
    if tag == "$array":
        return _read_array(parts[content[0]], *content[1:])
    if tag not in _READERS:
        raise ValueError(f"the tag {tag!r:.40} is unknown: update the package tandem")
    return _READERS[tag](content)


def _read_array(part: Any, shape: list[int], description: Any) -> Any:
    if is_array(part):  # The sender checks its own message.
        return part
    import numpy
    from numpy.lib.format import descr_to_dtype

    dtype, part = descr_to_dtype(description), part.getbuffer() if type(part) is io.BytesIO else part
    if dtype.hasobject or math.prod(shape) * dtype.itemsize != len(part):
        raise ValueError("an array does not fit its bytes")
    array = numpy.ndarray(shape, dtype, part)
    # A small array must not keep a large message in memory.
    return array if len(part) >= _LARGE and array.flags.writeable and array.flags.aligned else array.copy()


def pack(data: Any, parts: Sequence[Any]) -> Any:
    """Returns the message for what write has returned. It may share the memory of arrays; see copied."""
    if not parts and not (type(data) is str and data.startswith(_MAGIC_TEXT)):
        return data
    buffers = [_bytes_of(part) if is_array(part) else part for part in parts]
    head = json.dumps([data, [len(buffer) for buffer in buffers]], separators=(",", ":")).encode()
    pieces: list[Any] = []
    small = bytearray(MAGIC + len(head).to_bytes(4, "big") + head)
    size = len(small)
    for buffer in buffers:
        small += bytes(gap := -size % _ALIGNMENT)
        size += gap + len(buffer)
        if len(buffer) < _LARGE:
            small += buffer
        else:
            pieces += small, buffer
            small = bytearray()
    return Pieces([piece for piece in (*pieces, small) if piece]) if pieces else bytes(small)


def copied(message: Any) -> Any:
    """Returns a message that stays as it is when the program changes the arrays that it has sent."""
    return bytes(message) if isinstance(message, Pieces) else message


def _bytes_of(array: Any) -> Any:
    return array.ravel().view("u1").data if array.nbytes else b""


class Unpacked(NamedTuple):
    """A message that receive has taken apart."""

    data: Any
    parts: Sequence[io.BytesIO]  # Unlike a bytearray, each becomes bytes or an array without a copy.


def is_packed(message: Any) -> bool:
    """Reports whether message has the form for bytes."""
    if type(message) is str:
        return message.startswith(_MAGIC_TEXT)
    return type(message) is Unpacked or (type(message) in (bytes, memoryview) and message[: len(MAGIC)] == MAGIC)


def unpack(message: Any) -> tuple[Any, Sequence[Any]]:
    """Undoes pack."""
    if type(message) is Unpacked:
        return message
    if not is_packed(message):
        return message, ()
    whole = memoryview(base64.b64decode(message) if type(message) is str else message)
    data, bounds = _read_head(whole, len(whole))
    return data, [whole[start:end] for start, end in zip(bounds[1::2], bounds[2::2])]


def _read_head(first: memoryview, size: int) -> tuple[Any, list[int]]:
    """Returns the value in the head, and the offsets at which the head ends and each part starts and ends.

    first is the beginning of a message of size bytes.
    """
    start = len(MAGIC) + 4
    bounds = [start + int.from_bytes(first[len(MAGIC) : start], "big")]
    if bounds[0] > len(first):
        raise ValueError("its head is cut off")
    data, lengths = json.loads(bytes(first[start : bounds[0]]))
    for length in lengths:
        if type(length) is not int or length < 0:
            raise ValueError(f"a part has the length {length!r:.40}")
        start = bounds[-1] + -bounds[-1] % _ALIGNMENT
        bounds += start, start + length
    if bounds[-1] != size:
        raise ValueError(f"the message has {size} bytes, not {bounds[-1]}")
    return data, bounds


def receive(size: int) -> Generator[memoryview, None, Any]:
    """Reads a message of size bytes, for unpack. The caller fills each view that it yields with the next bytes.

    Each part arrives in memory of its own, so no value has to be copied out of the message.
    """
    first = memoryview(bytearray(min(size, _START)))
    yield first

    def take(start: int, end: int) -> Generator[memoryview, None, io.BytesIO]:
        piece, known = io.BytesIO(bytes(end - start)), first[start:end]
        with piece.getbuffer() as view, view[len(known) :] as missing:  # While they exist, getvalue would copy.
            view[: len(known)] = known
            if missing:
                yield missing
        return piece

    if not is_packed(first):
        return (yield from take(0, size)).getvalue()
    try:
        data, bounds = _read_head(first, size)
    except (ValueError, TypeError, RecursionError):  # The head is long, or unpack will say what is wrong with it.
        return (yield from take(0, size)).getbuffer()
    pieces = []
    for start, end in zip(bounds, bounds[1:]):
        pieces.append((yield from take(start, end)))
    return Unpacked(data, pieces[1::2])  # The others are the zeros between them.
