"""The nodes of _columns for dataclasses, models and TypedDicts. They write the same notes as _marks."""

from __future__ import annotations

import operator
import types
from collections.abc import Iterable, Sequence
from itertools import chain, compress, repeat
from typing import Any, NamedTuple

from ._columns import Column, Node, Walk, grouped, member, require, require_type, run
from ._marks import empty_default
from ._tagged import NOTE, is_plain

_FEW = 8  # For fewer rows, a loop is done before a column has begun.

_new: Any = object.__new__
_set = object.__setattr__


class Field(NamedTuple):
    name: str
    key: str  # In a message.
    node: Node


class _Conversion:
    """Makes a new dict for each row, with the fields written or read."""

    def __init__(self, fields: Sequence[Field], is_writing: bool) -> None:
        self._steps = [
            (name, key, node.write, node.plain) if is_writing else (key, name, node.read, node.plain)
            for name, key, node in fields
        ]
        self._empty = dict.fromkeys(step[1] for step in self._steps)

    def apply(self, rows: Column, walk: Walk) -> Column:
        results, are_few = list(map(dict.copy, [self._empty] * len(rows))), len(rows) < _FEW
        for source, target, convert, plain in self._steps:
            if are_few:
                for i, row in enumerate(rows):
                    item = results[i][target] = row[source]
                    if type(item) not in plain or not is_plain(item):
                        break
                else:
                    continue
            run(map(operator.setitem, results, repeat(target), convert(member(rows, source), walk)))
        return results


class TypedDict(Node):
    def __init__(self, fields: Sequence[Field], required: set[str]) -> None:
        self._fields, self._required = {field.name: field for field in fields}, required
        self._names = tuple(self._fields)
        self._whole = {is_writing: _Conversion(fields, is_writing) for is_writing in (True, False)}

    def write(self, column: Column, walk: Walk) -> Column:
        return self._convert(column, walk, is_writing=True)

    def read(self, column: Column, walk: Walk) -> Column:
        return self._convert(column, walk, is_writing=False)

    def _convert(self, column: Column, walk: Walk, is_writing: bool) -> Column:
        def convert(keys: tuple[str, ...], rows: Column) -> Column:
            if keys == self._names:
                return self._whole[is_writing].apply(rows, walk)
            require(self._required <= set(keys) <= self._fields.keys())
            order = keys if is_writing else filter(keys.__contains__, self._names)
            return _Conversion([self._fields[key] for key in order], is_writing).apply(rows, walk)

        require_type(column, dict)
        require_type(chain.from_iterable(column), str)
        return grouped(column, list(map(tuple, column)), convert)


class _Record(Node):
    """note is what each record says about its class. Without takes_notes, one that needs a note is unusual."""

    def __init__(self, kind: Any, fields: Sequence[Field], note: dict[str, str], takes_notes: bool) -> None:
        self._kind, self._fields, self._note, self._takes_notes = kind, fields, note, takes_notes
        self._names = [field.name for field in fields]
        self._name_set, self._has_dict = frozenset(self._names), bool(kind.__dictoffset__)
        self._writing, self._reading = _Conversion(fields, is_writing=True), _Conversion(fields, is_writing=False)

    def _check_class(self) -> None:
        """Requires that no code runs when a record is made, read or dropped. A class can change at any time."""
        kind = self._kind
        require(kind.__new__ is _new and kind.__getattribute__ is object.__getattribute__)
        for base in kind.__mro__[:-1]:
            members = base.__dict__
            require("__del__" not in members)
            for name in self._names:
                if name in members:
                    found = type(members[name])
                    is_data = hasattr(found, "__set__") or hasattr(found, "__delete__")
                    require(not is_data if self._has_dict else found is types.MemberDescriptorType)

    def _add_notes(self, rows: Column, unset: Iterable[Iterable[str]]) -> None:
        """Adds a note to each row that needs one. unset has, for each row, the keys of its unset fields."""
        for row, keys in zip(rows, map(list, unset)):
            if keys or self._note:
                require(self._takes_notes)
                row[NOTE] = {"unset": keys, **self._note} if keys else self._note

    def _read(self, rows: Column, walk: Walk) -> Column:
        """Returns a dict with the fields of each record."""
        self._check_class()
        require_type(rows, dict)
        if surplus := sum(map(len, rows)) - len(rows) * len(self._names):
            require(self._takes_notes)
            for row in rows:
                if NOTE in row:
                    note, surplus = row[NOTE], surplus - 1
                    require(type(note) is dict and len(note) == 1 and type(note["unset"]) is list)
                    require_type(note["unset"], str)
            require(not surplus)
        return self._reading.apply(rows, walk)


class Dataclass(_Record):
    def __init__(self, kind: Any, fields: Sequence[Field], note: dict[str, str], takes_notes: bool) -> None:
        super().__init__(kind, fields, note, takes_notes)
        defaults = {name: empty_default(kind.__dataclass_fields__[name]) for name in self._names}
        self._empty_defaults = {name: default for name, default in defaults.items() if default}

    def write(self, column: Column, walk: Walk) -> Column:
        self._check_class()
        require_type(column, self._kind)
        fields: Column
        if self._has_dict:
            fields = list(map(vars, column))
            require(sum(map(len, fields)) == len(column) * len(self._names))  # Other attributes would be lost.
        else:
            fields = [{name: getattr(record, name) for name in self._names} for record in column]
        rows = self._writing.apply(fields, walk)
        if defaults := self._empty_defaults:
            unset = [[type(row[n]) is kind and not row[n] for row in fields] for n, kind in defaults.items()]
            self._add_notes(rows, map(compress, repeat(defaults), zip(*unset)))
        elif self._note:
            self._add_notes(rows, repeat(()))
        return rows

    def read(self, column: Column, walk: Walk) -> Column:
        records = []
        for fields in self._read(column, walk):
            records.append(record := _new(self._kind))  # pydantic calls no __init__ either.
            if self._has_dict:
                _set(record, "__dict__", fields)
            else:
                for name, item in fields.items():
                    _set(record, name, item)
        return records


class Model(_Record):
    def write(self, column: Column, walk: Walk) -> Column:
        self._check_class()
        require_type(column, self._kind)
        fields, unset = list(map(vars, column)), []
        require(list(chain.from_iterable(fields)) == self._names * len(column))  # The message has their order.
        for record in column:
            given = record.__pydantic_fields_set__
            require(record.__pydantic_extra__ is record.__pydantic_private__ is None and given <= self._name_set)
            is_whole = len(given) == len(self._names)
            unset.append(() if is_whole else [key for name, key, _ in self._fields if name not in given])
        rows = self._writing.apply(fields, walk)
        if self._note or any(unset):
            self._add_notes(rows, unset)
        return rows

    def read(self, column: Column, walk: Walk) -> Column:
        records = []
        for row, fields in zip(column, self._read(column, walk)):
            given = set(fields)
            if NOTE in row:
                given.difference_update(row[NOTE]["unset"])
            records.append(record := _new(self._kind))  # As model_construct does, but faster.
            _set(record, "__dict__", fields)
            _set(record, "__pydantic_fields_set__", given)
            _set(record, "__pydantic_extra__", None)
            _set(record, "__pydantic_private__", None)
        return records
