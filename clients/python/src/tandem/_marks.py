"""Adds to pydantic's dump of a value what that leaves out.

A note on a record says which fields are unset, and which member of a union it is.
If that is not enough, each object names its class.
"""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Collection, Mapping
from pathlib import PurePath
from typing import Any

from pydantic import BaseModel

from . import _libraries, _tagged
from ._classes import SECRETS, Classes, Declared, is_record, origin
from ._tagged import PATHS, SIMPLE, Marked, Refused, at, attempt, each, is_scalar, named

SEQUENCES = list, tuple, collections.deque
SETS = set, frozenset
COLLECTIONS = SEQUENCES + SETS
_MAY_BE_EMPTY = SIMPLE | {list, tuple, dict, *SETS}


@dataclasses.dataclass
class Marker:
    """With is_explicit, all objects name their class. Without it, only those of declared classes do."""

    classes: Classes
    declared: Mapping[type, Declared]
    is_explicit: bool
    names: Collection[str]  # The classes of libraries that it may name. Within their objects, it may name all.
    is_inside: bool = False  # Whether it is within an object of a library, where no annotation applies.

    def mark(self, value: Any, dumped: Any) -> Any:
        """Returns dumped with marks. If pydantic cannot dump value, dumped is value."""
        kind = type(value)
        if kind in SIMPLE or kind is Marked:
            return dumped
        if own := self.declared.get(kind):
            written = attempt(f"cannot be written as {own.name}", own.write, value)
            return named(own.name, written, own.codec().encode)
        if is_record(kind):
            return self._record(value, dumped)
        if not self.is_explicit:
            return self._items(value, dumped)
        if (name := _libraries.name_of(value)) and (self.is_inside or name in self.names):
            return self._of_library(name, value) if dumped is value else dumped
        if not (name := self.classes.name_of(kind)):
            return _mark_path(value) if isinstance(value, PurePath) and dumped == value else self._items(value, dumped)
        if isinstance(value, SECRETS):
            return named(name, self.mark(value.get_secret_value(), value.get_secret_value()), _tagged.write_secret)
        if type(dumped) is kind or isinstance(value, (*SEQUENCES, dict)) or str(value) == str(dumped):
            return named(name, self._items(value, dumped))
        return dumped  # It has a serializer.

    def _of_library(self, name: str, value: Any) -> Any:
        """Names the class of value, unless an equal value of a built-in type will do."""
        if self.is_inside or self.classes.wanted.isdisjoint(type(value).__mro__):
            may_be_time = name in _libraries.TIMES and self.classes.has_times and not self.is_inside
            if is_scalar(value) or (may_be_time and not _libraries.has_nanoseconds(value)):
                return value
        inside = dataclasses.replace(self, is_inside=True)
        content = attempt(f"cannot be written as {name}", _libraries.write, name, value, inside._objects)
        return named(name, inside.mark(content, content))

    def _objects(self, items: list[Any]) -> Any:
        """Marks the objects in a column or an array. It tries to write them now, while an error can say where."""
        _tagged.write(marked := self.mark(items, items), [])
        return marked

    def _items(self, value: Any, dumped: Any) -> Any:
        if isinstance(value, Mapping) and isinstance(dumped, dict) and len(value) == len(dumped):
            if SIMPLE.issuperset(map(type, value.values())) and SIMPLE.issuperset(map(type, value)):
                return dumped
            keys = dumped if value.keys() == dumped.keys() and SIMPLE.issuperset(map(type, value)) else value
            marked = {self.mark(k, key): at(k, self.mark, value[k], dumped[key]) for k, key in zip(keys, dumped)}
            return _with_noted_paths(marked) if self.is_explicit else marked
        if not isinstance(value, COLLECTIONS) or SIMPLE.issuperset(map(type, value)):
            return dumped
        if isinstance(dumped, SETS) and dumped == value:
            return type(dumped)(self.mark(item, item) for item in value)
        if not isinstance(dumped, SEQUENCES) or len(value) != len(dumped):
            return dumped
        items = each(self.mark, value, dumped)
        return tuple(items) if isinstance(dumped, tuple) else items

    def _record(self, value: Any, dumped: Any) -> Any:
        kind = type(value)
        if getattr(kind, "__pydantic_root_model__", False):
            marked = self.mark(value.root, value.root if dumped is value else dumped)
        elif dumped is value or type(dumped) is dict:
            marked = self._fields(value, members(value) if dumped is value else dumped)
        else:
            return dumped
        name = self.is_explicit and self.classes.name_of(kind)
        if not name and dumped is value:
            raise Refused(f"has the type {kind.__name__}, which its annotation does not have")
        return named(name, marked) if name else marked

    def _fields(self, value: Any, dumped: dict[str, Any]) -> Any:
        kind = origin(type(value))
        if (names := self.classes.fields.get(kind)) is None:
            return dumped
        marked = dumped
        if self.is_explicit or not _is_flat(value):
            marked = {}
            for key, item in dumped.items():
                name = names.get(key, key)
                marked[name if self.is_explicit else key] = at(name, self.mark, member(value, name), item)
        note = _note_of(value, marked, {} if self.is_explicit else names)
        if kind in self.classes.in_unions and not self.is_explicit:
            note["class"] = kind.__name__
        return Marked(_tagged.write_noted, marked, note, self.classes.sees_all_keys) if note and marked else marked


def _mark_path(path: PurePath) -> Marked:
    """Marks a path whose class the annotation lacks."""
    return Marked(_write_path, next(name for name, kind in PATHS.items() if isinstance(path, kind)), str(path))


def _write_path(name: str, text: str, parts: list[Any]) -> Any:
    return named(name, text)(parts)


def _with_noted_paths(marked: dict[Any, Any]) -> Any:
    """Turns the paths in a dict and its lists into text, and notes where they are."""
    paths: dict[str, list[Any]] = {}

    def as_text(item: Any, key: str, *indexes: int) -> Any:
        if type(item) is list:
            return [as_text(inner, key, *indexes, i) for i, inner in enumerate(item)]
        if type(item) is not Marked or item.func is not _write_path:
            return item
        paths.setdefault(key, []).append([item.args[0], *indexes])
        return item.args[1]

    if not all(type(key) is str for key in marked):
        return marked
    fields = {key: as_text(item, key) for key, item in marked.items()}
    return Marked(_tagged.write_noted, fields, {"paths": paths}, True) if paths else marked


def _note_of(record: Any, sent: dict[str, Any], names: dict[str, str]) -> dict[str, Any]:
    """Lists the keys that are sent although they are unset, and the fields that are set although they are not sent."""
    note = {}
    if (given := getattr(record, "__pydantic_fields_set__", None)) is None:
        fields = record.__dataclass_fields__
        unset = [key for key, item in sent.items() if is_empty(item) and type(item) is empty_default(fields.get(key))]
    else:
        unset = [key for key in sent if names.get(key, key) not in given]
        if len(sent) - len(unset) < len(given):
            note["set"] = sorted(given - {names.get(key, key) for key in sent})
    return {**note, "unset": unset} if unset else note


def empty_default(field: Any) -> type | None:
    """Returns the type of the default of a dataclass's field, if that default is empty."""
    if field is None:
        return None
    if type(field.default_factory) is type and field.default_factory in _MAY_BE_EMPTY:
        return field.default_factory
    return type(field.default) if is_empty(field.default) else None


def _is_flat(record: Any) -> bool:
    """Reports quickly whether a record has only simple fields. Most have."""
    fields = getattr(record, "__dict__", None)
    if not fields or getattr(record, "__pydantic_extra__", None):
        return False
    return SIMPLE.issuperset(map(type, fields.values()))


def is_empty(value: Any) -> bool:
    return type(value) in _MAY_BE_EMPTY and not value


def member(record: Any, name: Any) -> Any:
    """Returns a field of a record, or None. Unlike getattr, it does not warn about a deprecated field."""
    if name in (fields := getattr(record, "__dict__", {})):
        return fields[name]
    if isinstance(record, BaseModel):
        return (record.model_extra or {}).get(name)
    return getattr(record, str(name), None)


def members(record: Any) -> dict[str, Any]:
    if isinstance(record, BaseModel):
        excluded = {name for name, field in type(record).model_fields.items() if field.exclude}
        return {name: item for name, item in record if name not in excluded}
    return {f.name: getattr(record, f.name) for f in dataclasses.fields(record) if hasattr(record, f.name)}
