"""What the compiled functions of a plan call while they write or read one value; see _plan."""

from __future__ import annotations

import math
import types
from collections.abc import Collection, Iterable
from decimal import Decimal
from itertools import chain
from operator import itemgetter
from typing import Any, NoReturn

from . import _tagged

MAX_DEPTH = 24  # Deeper values may meet the limits of pydantic or of Python, and must then fail.
KEYS = frozenset((str, int))


class Unusual(Exception):
    """A value or a message needs the general way, which also says what is wrong with it."""


def unusual(*_: Any) -> NoReturn:
    raise Unusual


def require(condition: object) -> None:
    if not condition:
        raise Unusual


class Walk:
    """The state of one pass over a value or a message."""

    _reader: _tagged.Reader | None = None

    def __init__(self, parts: Any) -> None:
        self.parts = parts
        self.checked: set[type] = set()  # A class can change at any time, so each pass checks it once.

    def write(self, value: Any, depth: int) -> Any:
        """Writes a value without an annotation. It must be like JSON, except for tuples and bytes."""
        _require_like_json([value], depth)
        return _tagged.write(value, self.parts)

    def read(self, data: Any) -> Any:
        """Reads data that may have any tag but the name of a class."""
        reader = self._reader = self._reader or _tagged.Reader(self.parts, unusual)
        value = reader.read(data)
        return unusual() if reader.notes or reader.secrets else value

    def check_class(self, kind: Any, names: list[str]) -> None:
        """Requires that no code of the user runs when a record or a named tuple is made, read or dropped."""
        self.checked.add(kind)
        if tuple in kind.__mro__:
            require(str(kind.__new__.__module__).startswith("namedtuple_") and kind.__init__ is tuple.__init__)
            require(kind.__iter__ is tuple.__iter__ and kind.__getitem__ is tuple.__getitem__)
            return
        require(kind.__new__ is object.__new__ and kind.__getattribute__ is object.__getattribute__)
        for members in map(vars, kind.__mro__[:-1]):
            require("__del__" not in members)
            for name in names:
                if name in members:
                    found = type(members[name])
                    is_data = hasattr(found, "__set__") or hasattr(found, "__delete__")
                    require(not is_data if kind.__dictoffset__ else found is types.MemberDescriptorType)


def _require_like_json(items: Collection[Any], depth: int) -> None:
    require(depth < MAX_DEPTH)
    for item in items:
        if (kind := type(item)) in _tagged.SIMPLE:
            continue
        if kind is dict and KEYS.issuperset(map(type, item)):
            item = item.values()
        elif kind is not list and kind is not tuple:
            raise Unusual
        if not _tagged.SIMPLE.issuperset(map(type, item)):
            _require_like_json(item, depth + 1)


def are_plain(items: Collection[Any], kinds: set[type], is_writing: bool) -> bool:
    """Reports whether all items have one of the types, and are the same in a message. Its loops run in C."""
    if not kinds.issuperset(map(type, items)):
        return False
    present = filter(None, items) if len(kinds) > 1 else items  # A second type is that of None.
    if float in kinds and is_writing:
        return math.isfinite(sum(present))
    return str not in kinds or all(map(str.isascii, present))


def plain_list(items: Iterable[Any], kinds: set[type], has_rows: bool, is_writing: bool) -> list[Any] | None:
    """Returns a copy of plain items, or with has_rows of lists of them. For anything else, it returns None."""
    leaves = copy = list(items)
    if has_rows:
        require({list}.issuperset(map(type, copy)))
        copy = list(map(list.copy, copy))
        leaves = list(chain.from_iterable(copy))
    return copy if are_plain(leaves, kinds, is_writing) else None


def plain_dict(items: dict[Any, Any], kinds: set[type], has_rows: bool, is_writing: bool) -> dict[str, Any] | None:
    """Is like plain_list, for the values of a dict with keys that are text."""
    copy = items.copy()  # Another thread must not move a value to another key.
    if not are_plain(copy, {str}, is_writing) or "$" in "".join(copy):
        return None
    if not (values := plain_list(copy.values(), kinds, has_rows, is_writing)):
        return None
    return dict(zip(copy, values)) if has_rows else copy


def write_plain_tuples(items: Iterable[Any], kinds: list[type]) -> list[Any] | None:
    """Writes tuples with a plain item of each type. For anything else, it returns None."""
    rows = list(items)
    require({tuple}.issuperset(map(type, rows)) and {len(kinds)}.issuperset(map(len, rows)))
    is_plain = all(are_plain(list(map(itemgetter(i), rows)), {kind}, True) for i, kind in enumerate(kinds))
    return [{"$tuple": [*row]} for row in rows] if is_plain else None


def arrives(value: Any, tag: str, content: Any) -> Any:
    """Returns the content for a time with a zone, or for a decimal, if it is read as value. Not all are."""
    is_finite = type(value) is not Decimal or value.is_finite()
    return content if is_finite and _tagged.READERS[tag](content) == value else unusual()


def unset_keys(note: Any) -> Any:
    """Returns the keys in a note that says nothing but which fields are unset."""
    keys = note["unset"]
    return keys if len(note) == 1 and type(keys) is list and {str}.issuperset(map(type, keys)) else unusual()
