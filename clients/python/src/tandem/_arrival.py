"""Compares a value that has arrived with its message, since the sender may have another version of the annotation."""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from pydantic_core import SchemaValidator, ValidationError, to_jsonable_python

from . import _compare
from ._classes import Classes, config_of, is_record, origin
from ._marks import SEQUENCES, SETS, is_empty, is_flat, member, members
from ._tagged import SIMPLE, WRITERS, Reader, Refused, at, is_built_in, step

_HINT = "the sender may have another version of the app"
UNKNOWN = f"is unknown to the receiver, and would be lost: {_HINT}"
_CHANGED = f"would arrive changed: {_HINT}"
_DATETIME = SchemaValidator({"type": "datetime"})
_OPAQUE = object()  # A serializer stands between the message and the value, so they need not look alike.


class Arrival:
    """To settle a value is to check it against data, its message, and to apply the notes in that; see _marks."""

    def __init__(self, classes: Classes, reader: Reader, refuses_bool: Callable[[], bool] = lambda: False) -> None:
        self._classes, self._reader, self._refuses_bool = classes, reader, refuses_bool

    def settle_quickly(self, data: Any, value: Any) -> bool:
        """Is like settle if value plainly has the items and fields of data, as most have. Else it returns False."""
        kind = type(value)
        if kind is list and type(data) is list:
            return len(data) == len(value) and all(map(self.settle_quickly, data, value))
        if type(data) is not dict:
            return data is value or (kind is type(data) and is_built_in(value) and _compare.is_same(data, value))
        names, note = self._classes.fields.get(kind), self._reader.note_of(data)
        fields = getattr(value, "__dict__", None)
        if not names or not fields or data.keys() != fields.keys():
            return False
        if "class" in note and note["class"] != kind.__name__:
            return False
        for key, item in data.items():
            if item is not fields[key] and not (names.get(key) == key and self.settle_quickly(item, fields[key])):
                return False
        _apply_note(note, value, names)
        return True

    def settle(self, data: Any, value: Any, dumped: Any) -> None:
        """Raises Refused if value has lost or changed a part of data, and applies the notes to its models.

        dumped is pydantic's dump of value, or else value. It shows where a serializer is at work.
        """
        if data is value or dumped is _OPAQUE:
            return
        kind = type(value)
        if kind is type(data) and kind in SIMPLE and data == value:
            return
        if getattr(kind, "__pydantic_root_model__", False) and type(data) is not kind:
            self.settle(data, value.root, value.root if dumped is value else dumped)
        elif type(data) is dict and is_record(kind):
            self._record(data, value, members(value) if dumped is value else dumped)
        elif isinstance(data, dict) and isinstance(value, Mapping) and isinstance(dumped, Mapping):
            self._mapping(data, value, dumped)
        elif all(isinstance(each, SEQUENCES + SETS) for each in (data, value, dumped)):
            self._items(data, value, dumped)
        elif type(dumped) is kind and (dumped is value or _compare.is_same(dumped, value)):
            self._leaf(data, value)

    def _refuse(self, why: str, path: str = "") -> None:
        """Raises Refused, unless the sender is reading its own message."""
        if not self._reader.is_own:  # The sender has the original, and so tells more exactly what has changed.
            raise Refused(why, path)

    def _leaf(self, data: Any, value: Any) -> None:
        if isinstance(value, enum.Enum) and type(data) in SIMPLE and type(value.value) in SIMPLE:
            value = value.value
        if not is_built_in(value):  # It travels in another form, as a path does.
            return
        if type(data) is bool and type(value) is not bool and self._refuses_bool():
            self._refuse(f"has the type bool, but the annotation is strict and wants {type(value).__name__}")
        if type(data) is str and _is_text_of(value, data):
            return
        if not _compare.is_same(data, value) and not _compare.arrives(data, value):
            self._refuse(_CHANGED)

    def _record(self, data: dict[Any, Any], value: Any, dumped: Any) -> None:
        kind, note = origin(type(value)), self._reader.note_of(data)
        if note.get("class", kind.__name__) != kind.__name__:
            self._refuse(f"has the type {note['class']:.80}, but would arrive as {kind.__name__}: {_HINT}")
        if type(dumped) is not dict:
            return
        names, unset = self._classes.fields.get(kind, {}), set(note.get("unset", ()))
        if self._classes.is_strict or not (is_flat(value) and _compare.is_same(data, vars(value))):
            self._fields(data, value, dumped, unset)
        _apply_note(note, value, names)

    def _fields(self, data: dict[Any, Any], value: Any, dumped: dict[Any, Any], unset: set[str]) -> None:
        kind = origin(type(value))
        names = self._classes.fields.get(kind, {})
        by_name = {names.get(key, key): item for key, item in dumped.items()}
        for key, item in data.items():
            name = names.get(key, key)
            if key in names or key in dumped:
                if (field := member(value, name)) is not item:
                    at(name, self.settle, item, field, by_name.get(name, _OPAQUE))
            elif self._reader.dropped is not None or not (key in unset and is_empty(item)):
                self._drop(kind, key)

    def _drop(self, kind: type | None, key: Any) -> None:
        """Records a field that a result loses because its class lacks it. It refuses any other loss of a key."""
        if kind is None or self._reader.dropped is None:
            self._refuse(UNKNOWN, step(key))
        elif not ignores_extra(kind):
            self._reader.dropped.add(kind.__name__ + step(key))

    def _mapping(self, data: dict[Any, Any], value: Mapping[Any, Any], dumped: Mapping[Any, Any]) -> None:
        """Settles each key and item. A key that validation has changed is paired with the next new key."""
        if len(value) != len(dumped):
            return
        own_keys = dict(zip(dumped, value))  # A TypedDict may have aliases.
        new_keys = (key for key in dumped if key not in data and own_keys[key] not in data)
        dumped_keys = dict(zip(value, dumped))
        for key, item in data.items():
            found = key if key in dumped else dumped_keys[key] if key in value else next(new_keys, _OPAQUE)
            if found is _OPAQUE:
                self._drop(self._classes.typed_dict_of(value, key), key)
                continue
            own = found if found in value else own_keys[found]
            at(key, self.settle, key, own, found)
            at(key, self.settle, item, value[own], dumped[found])

    def _items(self, data: Any, value: Any, dumped: Any) -> None:
        if len(value) != len(dumped):
            return
        has_grown = hasattr(value, "_fields") and len(data) < len(value)  # A named tuple has a new field.
        if (len(data) != len(value) and not has_grown) or _form(data) not in (_form(value), _form(dumped)):
            self._refuse(_CHANGED)
        if not isinstance(value, SETS):
            for i, each in enumerate(zip(data, value, dumped)):
                at(i, self.settle, *each)
        elif not isinstance(data, SETS):
            self._unordered(data, list(zip(value, dumped)))
        elif dumped == value and any(_is_new_member(item, data) for item in value - data):
            self._refuse(_CHANGED)

    def _unordered(self, data: Any, pairs: list[tuple[Any, Any]]) -> None:
        """Settles a set that has traveled as a list, as one of records does. Sorting finds the item for each."""
        sent = {path for item in data for path, _ in _leaves(item)}
        shared = sent & {path for _, dumped in pairs for path, _ in _leaves(dumped)}  # A version may lack a field.

        def order(item: Any) -> Any:
            leaves = [leaf for leaf in _leaves(item) if leaf[0] in shared]
            return sorted(leaves), leaves  # An inner set has any order, so that only breaks ties.

        for item, pair in zip(sorted(data, key=order), sorted(pairs, key=lambda pair: order(pair[1]))):
            self.settle(item, *pair)


def _as_text(value: Any) -> Any:
    """Returns a date, a decimal or the like as pydantic's text, and any other value as it is.

    Released packages send that text for an object of a subclass, such as a Timestamp of pandas. It loses nothing.
    """
    return to_jsonable_python(value) if type(value) in WRITERS else value


def _texts(value: Any) -> list[Any]:
    """Is like _as_text, and adds the text that released packages send for a whole Fraction."""
    is_whole = type(value) in (float, complex) and not value.imag and value.real.is_integer()
    return [_as_text(value), str(int(value.real))] if is_whole else [_as_text(value)]


def _is_text_of(value: Any, text: str) -> bool:
    if text in _texts(value):
        return True
    try:
        sent = _DATETIME.validate_python(text)  # A validator may have moved value to another zone.
    except ValidationError:
        return False
    return bool(sent == value and text == _as_text(sent))


def _is_new_member(item: Any, sent: set[Any] | frozenset[Any]) -> bool:
    """Reports whether validation has made a member of a set. NaN is in no set, because it differs from itself."""
    return is_built_in(item) and item == item and sent.isdisjoint(_texts(item))


def _apply_note(note: dict[str, Any], record: Any, names: dict[str, str]) -> None:
    """Tells a model which of its fields are set."""
    if note and (given := getattr(record, "__pydantic_fields_set__", None)) is not None:
        for key in note.get("unset", ()):
            given.discard(names.get(key, key))
        if "set" in note:
            given.update([name for name in note["set"] if name in names])


def _leaves(item: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """Yields the path and the text of each single value in item, whatever the order of its fields."""
    if isinstance(item, enum.Enum):
        yield from _leaves(item.value, path)
    elif is_record(type(item)):
        yield from _leaves(members(item), path)
    elif isinstance(item, dict):
        for key in sorted(item, key=repr):
            yield from _leaves(item[key], path + step(key))
    elif isinstance(item, SEQUENCES + SETS):
        yield path, f"{len(item)} items"
        for each in item:
            yield from _leaves(each, path)
    else:  # An int may arrive as a float.
        yield path, repr(int(item) if type(item) is float and item.is_integer() else _as_text(item))


def _form(items: Any) -> type:
    return set if isinstance(items, SETS) else tuple if isinstance(items, tuple) else list


def ignores_extra(kind: Any) -> bool:
    """Reports whether the author of a class has asked to drop unknown fields."""
    return config_of(kind).get("extra") == "ignore"
