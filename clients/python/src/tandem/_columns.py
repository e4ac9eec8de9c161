"""Writes and reads values that have exactly the types of their annotation. For any other, it raises Unusual.

A node gets a column: all values at its position in the annotation, such as the field x of each point in a list.
So the loops run in C. A node changes no column, and shares no list or dict between a value and its message.
"""

from __future__ import annotations

import abc
import collections
import math
import operator
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import datetime, time, timezone
from decimal import Decimal
from itertools import chain, islice, repeat
from typing import Any, NoReturn

from . import _tagged

Column = list[Any]

NONE = type(None)
JSON_SCALARS = frozenset((NONE, bool, int, float, str))

_MAX_DEPTH = 24  # Deeper values may meet the limits of pydantic or of Python, and must then fail.
_MAX_WIDENED = 1 << 53  # A float holds any int up to this.
_KEYS = frozenset((str, int))


class Unusual(Exception):
    """A value or a message needs the general way, which also says what is wrong with it."""


def require(condition: object) -> None:
    if not condition:
        raise Unusual


def require_type(column: Iterable[Any], kind: type) -> None:
    if not {kind}.issuperset(map(type, column)):
        raise Unusual


def run(steps: Iterable[Any]) -> None:
    """Exhausts an iterator for its effects, faster than a for loop would."""
    collections.deque(steps, maxlen=0)


def grouped(column: Column, keys: Column, convert: Callable[[Any, Column], Column]) -> Column:
    """Converts the values with the same key together, and keeps their order."""
    if len(distinct := set(keys)) == 1:
        return convert(keys[0], column)
    groups: dict[Any, Column] = {key: [] for key in distinct}
    run(map(list.append, map(groups.__getitem__, keys), column))
    results = {key: iter(convert(key, group)) for key, group in groups.items()}
    return list(map(next, map(results.__getitem__, keys)))


def member(rows: Column, key: Any) -> Column:
    return list(map(operator.itemgetter(key), rows))


def _tag(tag: str, contents: Iterable[Any]) -> Column:
    return [{tag: content} for content in contents]


def _untag(tag: str, column: Column) -> Column:
    """Returns the contents of values like {tag: content}."""
    require_type(column, dict)
    require(sum(map(len, column)) == len(column))
    return member(column, tag)


def _refuse_class(*_: Any) -> NoReturn:
    raise Unusual


class Walk:
    """The state of one pass over a value or a message."""

    depth = 0
    seen: set[int] | None = None  # The ids of the objects that are within their own class.
    _reader: _tagged.Reader | None = None

    def __init__(self, parts: Any) -> None:
        self.parts, self.first_part = parts, len(parts)

    def read(self, column: Column) -> Column:
        """Reads data that may have any tag but the name of a class."""
        reader = self._reader = self._reader or _tagged.Reader(self.parts, _refuse_class)
        values: Column = reader.read(column)
        require(not reader.notes and not reader.secrets)
        return values


class Node(abc.ABC):
    plain: frozenset[type] = frozenset()  # A value with one of these types stays as it is, if is_plain holds for it.

    @abc.abstractmethod
    def write(self, column: Column, walk: Walk) -> Column: ...

    @abc.abstractmethod
    def read(self, column: Column, walk: Walk) -> Column: ...


class Scalar(Node):
    """None, bool, int or str."""

    def __init__(self, kind: type) -> None:
        self._kind, self.plain = kind, frozenset([kind])

    def write(self, column: Column, walk: Walk) -> Column:
        require_type(column, self._kind)
        if self._kind is str and not all(map(str.isascii, column)):
            run(map(str.encode, column))  # It fails for a surrogate.
        return column

    read = write


class Float(Node):
    plain = frozenset([float])

    def write(self, column: Column, walk: Walk) -> Column:
        self._has_ints(column)
        return column if all(map(math.isfinite, column)) else [_tagged.write(item, []) for item in column]

    def read(self, column: Column, walk: Walk) -> Column:
        if self.plain.issuperset(map(type, column)):
            return column
        column = walk.read(column)
        return list(map(float, column)) if self._has_ints(column) else column

    def _has_ints(self, column: Column) -> bool:
        """Reports whether column has ints. It raises Unusual for an item that is no float, or no int that fits one."""
        if self.plain.issuperset(map(type, column)):
            return False
        require(all(type(item) is float or (type(item) is int and abs(item) <= _MAX_WIDENED) for item in column))
        return True


class Bytes(Node):
    def write(self, column: Column, walk: Walk) -> Column:
        require_type(column, bytes)
        require(not column or len(walk.parts) == walk.first_part)  # Parts are in the order of the message.
        walk.parts += column
        return _tag("$bytes", range(len(walk.parts) - len(column), len(walk.parts)))

    def read(self, column: Column, walk: Walk) -> Column:
        _untag("$bytes", column)
        return walk.read(column)


class Tagged(Node):
    """A date, a UUID or the like."""

    def __init__(self, kind: type) -> None:
        self._kind = kind
        self._tag, self._write = _tagged.WRITERS[kind]

    def write(self, column: Column, walk: Walk) -> Column:
        require_type(column, self._kind)
        data = _tag(self._tag, map(self._write, column))
        has_zones = self._kind in (datetime, time) and any(item.tzinfo not in (None, timezone.utc) for item in column)
        if has_zones or self._kind is Decimal:  # Not all of these arrive.
            require(self.read(data, walk) == column)
        return data

    def read(self, column: Column, walk: Walk) -> Column:
        contents = _untag(self._tag, column)
        require({str, list}.issuperset(map(type, contents)))
        values = list(map(_tagged.READERS[self._tag], contents))
        require(self._kind is not Decimal or all(map(Decimal.is_finite, values)))
        return values


class Choice(Node):
    """An enum or a literal. members has the member for each text or number."""

    def __init__(self, members: dict[Any, Any]) -> None:
        self._members = members
        self._values = {id(item): value for value, item in members.items()}  # The hash of an enum is slow.
        self._is_literal = _KEYS.issuperset(map(type, members.values()))

    def write(self, column: Column, walk: Walk) -> Column:
        return self.read(column, walk) if self._is_literal else list(map(self._values.__getitem__, map(id, column)))

    def read(self, column: Column, walk: Walk) -> Column:
        require(_KEYS.issuperset(map(type, column)))
        return list(map(self._members.__getitem__, column))


class Untyped(Node):
    """Any, with a value that is like JSON, except for tuples and bytes."""

    plain = JSON_SCALARS

    def write(self, column: Column, walk: Walk) -> Column:
        _require_like_json(column, walk.depth)
        count = len(walk.parts)
        data: Column = _tagged.write(column, walk.parts)
        require(count in (walk.first_part, len(walk.parts)))  # As for Bytes.
        return data

    def read(self, column: Column, walk: Walk) -> Column:
        return walk.read(column)


def _require_like_json(items: Collection[Any], depth: int) -> None:
    require(depth < _MAX_DEPTH)
    for item in items:
        if (kind := type(item)) in _tagged.SIMPLE:
            continue
        if kind is dict and _KEYS.issuperset(map(type, item)):
            item = item.values()
        elif kind is not list and kind is not tuple:
            raise Unusual
        if not _tagged.SIMPLE.issuperset(map(type, item)):
            _require_like_json(item, depth + 1)


class Nullable(Node):
    def __init__(self, inner: Node) -> None:
        self._inner, self.plain = inner, inner.plain | {NONE}

    def write(self, column: Column, walk: Walk) -> Column:
        return self._convert(self._inner.write, column, walk)

    def read(self, column: Column, walk: Walk) -> Column:
        return self._convert(self._inner.read, column, walk)

    def _convert(self, convert: Callable[[Column, Walk], Column], column: Column, walk: Walk) -> Column:
        present = [item for item in column if item is not None]
        if not present or (converted := convert(present, walk)) is present:
            return column
        results = iter(converted)
        return [None if item is None else next(results) for item in column]


class Either(Node):
    """A union, whose member follows from the type of a value. It reads only unions of JSON's scalars."""

    def __init__(self, members: Mapping[type, Node]) -> None:
        self._members, self.plain = members, JSON_SCALARS.intersection(members)

    def write(self, column: Column, walk: Walk) -> Column:
        return grouped(column, list(map(type, column)), lambda kind, group: self._members[kind].write(group, walk))

    def read(self, column: Column, walk: Walk) -> Column:
        return grouped(column, list(map(type, column)), lambda kind, group: self._members[kind].read(group, walk))


class Recursion(Node):
    """A class within itself."""

    inner: Node

    def write(self, column: Column, walk: Walk) -> Column:
        seen = walk.seen = walk.seen or set()
        count = len(seen)
        seen.update(map(id, column))
        require(len(seen) == count + len(column))  # With a cycle, each column could be twice as long as the last.
        return self._descend(self.inner.write, column, walk)

    def read(self, column: Column, walk: Walk) -> Column:
        return self._descend(self.inner.read, column, walk)

    def _descend(self, convert: Callable[[Column, Walk], Column], column: Column, walk: Walk) -> Column:
        require(walk.depth < _MAX_DEPTH)
        walk.depth += 1
        column = column and convert(column, walk)
        walk.depth -= 1
        return column


def _convert_items(convert: Callable[[Column, Walk], Column], rows: Sequence[Any], walk: Walk) -> Column:
    """Converts the items of all rows as one column, and returns a new list for each row."""
    if len(rows) == 1:
        return [convert(list(rows[0]), walk)]
    rows = list(map(list, rows))
    items = list(chain.from_iterable(rows))
    if (converted := convert(items, walk)) is items:
        return rows
    return list(map(list, map(islice, repeat(iter(converted)), map(len, rows))))


class Items(Node):
    """A list, a set, or a tuple of any length."""

    def __init__(self, kind: type, item: Node) -> None:
        self._kind, self._item, self._tag = kind, item, "$" + kind.__name__

    def write(self, column: Column, walk: Walk) -> Column:
        require_type(column, self._kind)
        rows = _convert_items(self._item.write, column, walk)
        return rows if self._kind is list else _tag(self._tag, rows)

    def read(self, column: Column, walk: Walk) -> Column:
        rows = column if self._kind is list else _untag(self._tag, column)
        require_type(rows, list)
        rows = _convert_items(self._item.read, rows, walk)
        return rows if self._kind is list else list(map(self._kind, rows))


class Positions(Node):
    """A tuple with an annotation for each of its items, of which it has at least one. It may be a named one."""

    def __init__(self, kind: Any, items: Sequence[Node]) -> None:
        self._kind, self._items = kind, items

    def write(self, column: Column, walk: Walk) -> Column:
        require_type(column, self._kind)
        self._check(column)
        columns = [node.write(member(column, i), walk) for i, node in enumerate(self._items)]
        return _tag("$tuple", map(list, zip(*columns)))

    def read(self, column: Column, walk: Walk) -> Column:
        rows = _untag("$tuple", column)
        require_type(rows, list)
        self._check(rows)
        columns = [node.read(member(rows, i), walk) for i, node in enumerate(self._items)]
        return list(map(tuple.__new__, repeat(self._kind), zip(*columns)))

    def _check(self, rows: Column) -> None:
        """Requires that each row has all items, and that a named tuple runs no code of the user."""
        if (kind := self._kind) is not tuple:  # The class may have changed since the last time.
            require(str(kind.__new__.__module__).startswith("namedtuple_") and kind.__init__ is tuple.__init__)
            require(kind.__iter__ is tuple.__iter__ and kind.__getitem__ is tuple.__getitem__)
        require({len(self._items)}.issuperset(map(len, rows)))


class Entries(Node):
    """A dict. With has_text_keys, it is an object in JSON. Otherwise no key is written as text."""

    def __init__(self, key: Node, item: Node, has_text_keys: bool) -> None:
        self._key, self._item, self._has_text_keys = key, item, has_text_keys

    def write(self, column: Column, walk: Walk) -> Column:
        require_type(column, dict)
        column = list(map(dict.copy, column))  # Another thread must not move a value to another key.
        keys = _convert_items(self._key.write, column, walk)
        items = _convert_items(self._item.write, list(map(dict.values, column)), walk)
        if not self._has_text_keys:
            return [{"$dict": list(map(list, zip(*row)))} if row[0] else {} for row in zip(keys, items)]
        _require_no_tags(keys)
        return list(map(dict, map(zip, keys, items)))

    def read(self, column: Column, walk: Walk) -> Column:
        require_type(column, dict)
        items: Column
        if self._has_text_keys:
            _require_no_tags(column)
            keys, items = column, list(map(dict.values, column))
        else:
            rows = _untag("$dict", [row or {"$dict": []} for row in column])
            require_type(chain(rows, *rows), list)
            require({2}.issuperset(map(len, chain.from_iterable(rows))))
            keys, items = [member(row, 0) for row in rows], [member(row, 1) for row in rows]
        keys, items = _convert_items(self._key.read, keys, walk), _convert_items(self._item.read, items, walk)
        return list(map(dict, map(zip, keys, items)))


def _require_no_tags(rows: Column) -> None:
    require(not any(map(str.startswith, chain.from_iterable(rows), repeat("$"))))
