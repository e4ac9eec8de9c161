"""Writes Python's built-in values as JSON, exactly. Bytes and arrays stay out of the JSON, and follow it as they are.

A value that JSON lacks is an object with one member, whose name is a tag: {"$tuple": [1, 2]}. Reading a tag makes only
the value that this file says, or an object of a class that the receiver expects: {"$is:Path": "a.txt"}.

A message without bytes or arrays is that JSON. Any other message is bytes: MAGIC, the length of a head in 4 bytes, the
head, and the parts. The head is the JSON [value, [the length of each part]]. Zeros before each part align it.
The content type of a request says that it is such. Go's package tagged shows these values, and must know each tag.
"""

from __future__ import annotations

import base64
import collections
import enum
import functools
import io
import itertools
import json
import math
import sys
from collections.abc import Callable, Generator, Iterator, Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path, PurePath, PurePosixPath, PureWindowsPath
from typing import Any, NamedTuple
from uuid import UUID

import pydantic_core

from ._wire import MAGIC, MAGIC_TEXT, Pieces

_ALIGNMENT = 16
_LARGE = 1 << 16  # A part of so many bytes is not copied.
_START = 1 << 12  # The parts of a message get memory of their own only if its head is within so many bytes.

# Limit (python): Digits of a decimal in a function's value, and its exponent: {} each. The value is refused.
MAX_DECIMAL_DIGITS = 100000
# Limit (python): Digits and exponent of a fraction, or of a decimal that its annotation may convert: {} each. The value
# is refused.
MAX_DIGITS = 10000
# Limit (python): Items of an array or a data frame that take no bytes, such as empty rows: {}. The value is refused.
MAX_FREE_ITEMS = 1 << 20

_NAMED = "$is:"
NOTE = "$fields.note"
ITERATOR = "is an iterator, which cannot be sent: use a list"
# These need no annotation. The first that fits gives a path its name.
PATHS: dict[str, type[PurePath]] = {kind.__name__: kind for kind in (Path, PurePosixPath, PureWindowsPath)}

# What Python and pydantic raise for a message that cannot be read.
DAMAGE = ValueError, TypeError, LookupError, ArithmeticError, AttributeError, ImportError, RuntimeError

SIMPLE = frozenset((type(None), bool, int, float, str, bytes))
_EXACT = frozenset((type(None), bool, int))
_NESTING = frozenset((list, dict))

# How to convert an object of a library, by a method that tells its kind.
_CONVERSIONS = {
    "toarray": "value.toarray()",
    "collect": "value.collect()",
    "requires_grad_": "value.detach().cpu().numpy()",
    "filled": "value.tolist()",  # It has None for what is masked.
    "to_pylist": "value.to_pylist()",
    "__array__": "numpy.asarray(value)",
    "base_type": "str(value)",
    "items": "dict(value.items())",
    "__iter__": "list(value)",
}


class Refused(Exception):
    """A value cannot be sent. path leads to it."""

    def __init__(self, why: str, path: str = "", is_final: bool = False) -> None:
        self.why, self.path, self.is_final = why, path, is_final  # With is_final, no other way must be tried.


class Marked(functools.partial[Any]):
    """Stands for a value that has its own writer. It lacks only that function's last argument, the parts."""


def attempt(what: str, function: Callable[..., Any], *args: Any) -> Any:
    """Calls the code of a library or of the user, and turns its exception into a refusal."""
    try:
        return function(*args)
    except Refused:
        raise
    except Exception as error:
        raise Refused(f"{what}: {type(error).__name__}: {error!s:.300}", is_final=True) from None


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


def each(function: Callable[..., Any], *items: Any) -> list[Any]:
    """Is like map, and adds the index to the path of a refusal."""
    results: list[Any] = []
    try:
        for result in map(function, *items):
            results.append(result)
    except Refused as refused:
        refused.path = step(len(results)) + refused.path
        raise
    return results


def is_array(value: object) -> bool:
    numpy = sys.modules.get("numpy")  # A program that has not imported it has no arrays.
    return numpy is not None and isinstance(value, numpy.ndarray)


def is_scalar(value: object) -> bool:
    """Reports whether value is a number or a text of numpy."""
    numpy = sys.modules.get("numpy")
    return numpy is not None and isinstance(value, numpy.generic) and value.dtype.kind in "biufcSU"


def is_built_in(value: object) -> bool:
    """Reports whether value is a single one that travels with its own type."""
    return type(value) in SIMPLE or type(value) in WRITERS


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
    if kind is Marked:
        return value(parts)
    if isinstance(value, dict):
        return _write_dict(value, parts)
    if kind in WRITERS:
        tag, convert = WRITERS[kind]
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


def named(name: str, content: Any, encode: Callable[[Any, list[Any]], Any] = write) -> Marked:
    """Returns an object that names its class. encode writes its content."""
    return Marked(lambda parts: {_NAMED + name: encode(content, parts)})


def write_noted(fields: dict[str, Any], note: dict[str, Any], is_hidden: bool, parts: list[Any]) -> Any:
    """Writes the fields of a record with a note, which is one more member. A validator drops it as an unknown field.

    With is_hidden, it would not drop the note. The note then comes first in a $dict, under a key that occurs again.
    """
    data = _write_dict(fields, parts)
    has_pairs = len(data) == 1 and "$dict" in data
    if not is_hidden and not has_pairs:
        data[NOTE] = note
        return data
    pairs = data["$dict"] if has_pairs else [list(pair) for pair in data.items()]
    return {"$dict": [[pairs[0][0], note], *pairs]}


def write_secret(content: Any, parts: list[Any]) -> Any:
    """Writes the JSON of a secret as a part, so that lists of runs do not show it as text."""
    try:
        parts.append(json.dumps(write(content, parts)).encode())
    except Refused as refused:
        refused.path = ""  # Its keys are secret, too.
        raise
    return {"$secret": len(parts) - 1}


def _simplified(value: Any) -> Any:
    """Returns the JSON that pydantic has for a value, such as the text of a path."""
    if isinstance(value, PurePath) or type(value).__module__ in ("ipaddress", "fractions"):
        return str(value)
    if isinstance(value, Iterator):  # Writing it would use it up.
        raise unsendable(value)
    try:
        return pydantic_core.to_jsonable_python(value)
    except (ValueError, TypeError):
        raise unsendable(value) from None


def unsendable(value: Any, declaration: str = "") -> Refused:
    """Returns a refusal with the code that would make value travel. declaration says what else would."""
    kind = type(value).__name__
    if hasattr(type(value), "casefold"):
        return Refused("is a lazy string or the like, which cannot be sent: use str(value)")
    if reader := next((name for name in ("getvalue", "read") if hasattr(value, name) and hasattr(value, "seek")), None):
        return Refused(f"is a file of the type {kind}, which cannot be sent: use value.{reader}()", is_final=True)
    if isinstance(value, Iterator):
        return Refused(ITERATOR, is_final=True)
    declaration = declaration or f"a dataclass, a model or app.type({kind}, write=..., read=...)"
    advice = next((code for method, code in _CONVERSIONS.items() if hasattr(type(value), method)), None)
    return Refused(f"has the type {kind}, which cannot be sent: use {advice + ', ' if advice else ''}{declaration}")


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
    return each(write, items, itertools.repeat(parts))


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
    if all(type(key) is str for key in keys) and NOTE not in keys and not (len(keys) == 1 and keys[0].startswith("$")):
        return dict(zip(keys, items))
    return {"$dict": [[key, item] for key, item in zip(keys, items)]}


def _write_array(array: Any, parts: list[Any]) -> Any:
    import numpy
    from numpy.lib.format import dtype_to_descr

    if type(array) not in (numpy.ndarray, numpy.memmap):  # A subclass has more, such as a mask or a unit.
        raise unsendable(array)
    if array.dtype.hasobject:
        raise Refused(f"is an array with the dtype {array.dtype}, which cannot be sent: use value.tolist()")
    parts.append(array)
    return {"$array": [len(parts) - 1, list(array.shape), write(dtype_to_descr(array.dtype), parts)]}


def _write_time(value: datetime | time) -> list[Any]:
    zoneinfo = sys.modules.get("zoneinfo")
    if zoneinfo and isinstance(value.tzinfo, zoneinfo.ZoneInfo) and (zone := getattr(value.tzinfo, "key", None)):
        return [value.replace(tzinfo=None).isoformat(), value.fold, zone]
    return [value.isoformat(), value.fold, None]


def _read_time(kind: type[datetime | time], text: str, fold: int, zone: str | None) -> datetime | time:
    value = kind.fromisoformat(text) if fold == 0 else kind.fromisoformat(text).replace(fold=fold)  # replace is slow.
    if not zone:
        return value
    import zoneinfo

    return value.replace(tzinfo=zoneinfo.ZoneInfo(zone))


def read_decimal(text: str | Decimal, limit: int = MAX_DECIMAL_DIGITS) -> Decimal:
    """Returns a decimal of a sane size. It takes minutes to turn 1e9999999 into an integer or a fraction."""
    number = Decimal(text)
    if is_long(number, limit):
        raise Refused(f"is a number with more than {limit} digits", is_final=True)
    return number


def is_long(number: Decimal, limit: int = MAX_DIGITS) -> bool:
    return abs(number.adjusted()) > limit or len(number.as_tuple().digits) > limit


WRITERS: dict[type, tuple[str, Callable[[Any], Any]]] = {
    datetime: ("$datetime", _write_time),
    time: ("$time", _write_time),
    date: ("$date", date.isoformat),
    timedelta: ("$timedelta", lambda span: [span.days, span.seconds, span.microseconds]),
    Decimal: ("$decimal", str),
    UUID: ("$uuid", str),
    complex: ("$complex", repr),
}

READERS: dict[str, Callable[[Any], Any]] = {
    "$datetime": lambda members: _read_time(datetime, *members),
    "$time": lambda members: _read_time(time, *members),
    "$date": date.fromisoformat,
    "$timedelta": lambda members: timedelta(*members),
    "$decimal": read_decimal,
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
        tag = next(iter(data)) if len(data) == 1 else ""
        return tag in READERS or tag.startswith(_NAMED) or NOTE in data or any(map(has_tags, data.values()))
    return type(data) is list and any(map(has_tags, data))


class Reader:
    """Undoes write. parts are those of write or of unpack. make gets the reader, the name of a class, and its JSON."""

    def __init__(self, parts: Sequence[Any], make: Callable[[Reader, str, Any], Any], is_own: bool = False) -> None:
        self._parts, self.make = parts, make
        self.is_own = is_own  # Whether the sender checks its own message.
        self._used: set[int] = set()
        self._free_items = 0
        self.has_long_decimal = False  # Validation must not convert such a number.
        self.notes: dict[int, tuple[Any, dict[str, Any]]] = {}  # Each keeps its dict, so that the id stays unique.
        self.secrets: list[Any] = []
        self.dropped: set[str] | None = None  # The unknown fields of a result. If None, such fields are refused.

    def note_of(self, fields: Any) -> dict[str, Any]:
        return found[1] if (found := self.notes.get(id(fields))) else {}

    def read(self, data: Any) -> Any:
        kind = type(data)
        if kind is list:
            if _NESTING.isdisjoint(map(type, data)):
                return list(data)
            return each(self.read, data)
        if kind is not dict:
            return data
        if len(data) == 1 and (tag := next(iter(data))).startswith("$"):
            return self._read_tag(tag, data[tag])
        fields = data.copy()
        if NOTE in fields:
            self.notes[id(fields)] = fields, fields.pop(NOTE)
        if not _NESTING.isdisjoint(map(type, fields.values())):
            for key, item in fields.items():
                if type(item) in _NESTING:
                    fields[key] = at(key, self.read, item)
        return fields

    def copy(self, data: Any) -> Any:
        """Returns what read has returned in new containers, which have the same notes."""
        kind = type(data)
        if kind in (list, tuple, set):
            return kind(map(self.copy, data))
        if kind is not dict:
            return data
        fields = {key: self.copy(item) for key, item in data.items()}
        if note := self.note_of(data):
            self.notes[id(fields)] = fields, note
        return fields

    def _read_tag(self, tag: str, content: Any) -> Any:
        if tag.startswith(_NAMED):
            return self.make(self, tag[len(_NAMED) :], content)
        if tag == "$bytes":
            return part.getvalue() if type(part := self._take(content)) is io.BytesIO else bytes(part)
        if tag == "$secret":
            self.secrets.append(self.read(json.loads(self._read_tag("$bytes", content))))
            return self.secrets[-1]
        if tag == "$array":
            return self._array(*content)
        if tag not in READERS:
            raise ValueError(f"the tag {tag!r:.40} is unknown: update the package tandem")
        if type(content) not in (str, list):
            raise ValueError(f"the tag {tag} wants text or a list")
        value = self._dict(content) if tag == "$dict" else READERS[tag](self.read(content))
        if type(value) is Decimal and is_long(value):
            self.has_long_decimal = True
        return value

    def _dict(self, pairs: list[Any]) -> dict[Any, Any]:
        """Reads the pairs of a $dict. If its first key occurs again, the first pair has a note; see write_noted."""
        fields: dict[Any, Any] = {}
        if len(pairs) > 1 and type(pairs[0][0]) is str and pairs[0][0] == pairs[1][0] and type(pairs[0][1]) is dict:
            self.notes[id(fields)] = fields, pairs[0][1]
        for written, item in pairs:
            key = self.read(written)
            fields[key] = at(key, self.read, item)
        for key, paths in self.note_of(fields).get("paths", {}).items():
            for name, *indexes in paths:  # See _marks.
                around, last = fields, key
                for index in indexes:
                    around, last = around[last], index
                around[last] = PATHS[name](around[last])
        return fields

    def _take(self, index: int) -> Any:
        if index < 0 or index in self._used:  # A small message could stand for many copies.
            raise ValueError("it uses the same bytes twice")
        self._used.add(index)
        return self._parts[index]

    def count_free(self, items: int) -> None:
        """Counts items that take no bytes in the message, and refuses too many."""
        self._free_items += max(0, items)
        if self._free_items > MAX_FREE_ITEMS:
            raise Refused(f"has more than {MAX_FREE_ITEMS} empty items", is_final=True)

    def _array(self, index: int, shape: list[int], description: Any) -> Any:
        if len(shape) > 64 or not all(type(length) is int and length >= 0 for length in shape):
            raise ValueError("an array has no valid shape")
        part = self._take(index)
        array = part if is_array(part) else _read_array(part, shape, self.read(description))
        if not array.nbytes or array.dtype.names:
            self.count_free(_count(array.shape, array.dtype) - array.nbytes)
        if array is part:  # The sender checks its own message.
            return array
        # A small array must not keep a large message in memory.
        return array if array.nbytes >= _LARGE and array.flags.writeable and array.flags.aligned else array.copy()


def _count(shape: tuple[int, ...], dtype: Any) -> int:
    """Returns how many items a loop over an array meets."""
    if 0 in shape:
        return math.prod(shape[: shape.index(0)])
    return math.prod(shape) * max(1, sum(_count(dtype[name].shape, dtype[name].base) for name in dtype.names or ()))


def _check_dtype(description: Any) -> None:
    """Requires a description as numpy writes it. A unit with a divisor, as in M8[s/0], crashes the process."""
    if type(description) is list:
        for _, dtype, *shape in description:
            _check_dtype((dtype, *shape) if shape else dtype)
    elif type(description) is tuple and type(description[1]) is tuple and {int}.issuperset(map(type, description[1])):
        _check_dtype(description[0])
    elif type(description) is not str or "/" in description:
        raise ValueError("an array has no valid dtype")


def _read_array(part: Any, shape: list[int], description: Any) -> Any:
    import numpy
    from numpy.lib.format import descr_to_dtype

    _check_dtype(description)
    dtype, part = descr_to_dtype(description), part.getbuffer() if type(part) is io.BytesIO else part
    if dtype.hasobject or math.prod(shape) * dtype.itemsize != len(part):
        raise ValueError("an array does not fit its bytes")
    return numpy.ndarray(shape, dtype, part)


def pack(data: Any, parts: Sequence[Any]) -> Any:
    """Returns the message for what write has returned. It may share the memory of arrays; see frozen."""
    if not parts and not (type(data) is str and data.startswith(MAGIC_TEXT)):
        return data
    buffers = [bytes_of(part) if is_array(part) else part for part in parts]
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
    """Returns a message in one piece, which shares no memory with the value."""
    return bytes(message) if isinstance(message, Pieces) else message


def frozen(message: Any) -> Any:
    """Returns a message that stays as it is when the program changes its arrays. Bytes need no copy for that."""
    if not isinstance(message, Pieces):
        return message
    return Pieces([bytes(piece) if type(piece) is memoryview else piece for piece in message._tandem_pieces])


def bytes_of(array: Any) -> Any:
    return array.ravel().view("u1").data if array.nbytes else b""


class Unpacked(NamedTuple):
    """A message that receive has taken apart."""

    data: Any
    parts: Sequence[io.BytesIO]  # Unlike a bytearray, each becomes bytes or an array without a copy.


def is_packed(message: Any) -> bool:
    """Reports whether message has the form for bytes."""
    if type(message) is str:
        return message.startswith(MAGIC_TEXT)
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
