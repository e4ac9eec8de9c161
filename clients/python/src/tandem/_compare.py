"""Finds where a value would arrive changed. No error quotes a value, because it may be a secret.

The sender compares what it has read back with the original. The receiver may have another version of the annotation,
so it compares what it has read with the message, in which a record is a dict with a note; see _marks.
"""

from __future__ import annotations

import dataclasses
import enum
import numbers
import operator
from collections.abc import Callable, Collection, Iterator, Mapping
from decimal import Decimal
from functools import cached_property
from itertools import repeat
from pathlib import PurePath
from typing import Any

from pydantic import BaseModel
from pydantic_core import SchemaValidator, ValidationError, to_jsonable_python

from . import _libraries
from ._classes import SECRETS, Classes, Declared, ignores_extra, is_record, origin
from ._marks import COLLECTIONS, SETS, is_empty, member, members
from ._tagged import SIMPLE, WRITERS, Reader, Refused, at, each, is_array, is_built_in, is_scalar, step

_HINT = "the sender may have another version of the app"
UNKNOWN = f"is unknown to the receiver, and would be lost: {_HINT}"
_CHANGED = "would arrive with another value: a validator changes it, or it is not sent"
_DATETIME = SchemaValidator({"type": "datetime"})
_MISSING = object()


@dataclasses.dataclass
class Comparison:
    """Compares one value with its original or, given the reader of that, with its message."""

    classes: Classes
    declared: Mapping[type, Declared]
    refuses_bool: Callable[[], bool]  # Whether a strict part of the annotation forbids a bool that became a number.
    reader: Reader | None = None
    exact: Collection[str] = ()  # Objects of libraries with other names have passed a serializer, so equality decides.
    is_lax: bool = False  # Whether an original tuple may arrive as a list, and a path as text.

    difference = ""  # What differs although the values are equal.
    dropped: set[str] = dataclasses.field(default_factory=set)  # The fields of a result that its class lacks.
    has_converted = False  # Whether a value has arrived as another type.
    has_converted_text = False  # Whether such a value has traveled as text, as a Timestamp of pandas does.

    def check(self, sent: Any, arrived: Any, dumped: Any) -> None:
        """Raises Refused unless arrived stands for sent. It applies the notes of a message to the models in arrived.

        dumped is arrived or, for a message, pydantic's dump of it. That shows where a serializer is at work, behind
        which the message and the value need not look alike.
        """
        kind, reader = type(arrived), self.reader
        if sent is arrived or (type(sent) is kind in SIMPLE and sent == arrived):
            return
        if self.is_lax and kind is list and type(sent) is tuple:
            sent = list(sent)
        elif self.is_lax and kind is str and isinstance(sent, PurePath):
            sent = str(sent)
        if not reader and type(sent) is not kind:
            self._conversion(sent := sent.item() if is_scalar(sent) else sent, arrived)
        if not reader and kind in self.declared and type(sent) is kind:
            self._declared(sent, arrived)
        elif is_record(kind):
            self._record(sent, arrived, dumped)
        elif _are_all(Mapping, sent, arrived, dumped):
            self._mapping(sent, arrived, dumped)
        elif _are_all(COLLECTIONS, sent, arrived, dumped):
            self._items(sent, arrived, dumped)
        elif not reader:
            self._object(sent, arrived)
        elif type(dumped) is kind and (dumped is arrived or is_same(dumped, arrived)):
            self._built_in(sent, arrived)

    def _refuse(self, why: str = f"would arrive changed: {_HINT}", path: str = "") -> None:
        """Raises Refused, except for the sender's own message: the original tells more exactly what has changed."""
        if not (self.reader and self.reader.is_own):
            raise Refused(why, path)

    def _conversion(self, sent: Any, arrived: Any) -> None:
        if arrived is _MISSING:
            raise Refused("would not arrive")
        was, becomes = type(sent), type(arrived)
        breaks_strictness = was is bool and becomes in (int, float, complex) and self.refuses_bool()
        if breaks_strictness or not _keeps_type(sent, arrived):
            why = f"has the type {was.__name__}, but would arrive as {becomes.__name__}"
            # In its mode for JSON, pydantic would hide the bool.
            advice = "use value.tolist(), or change" if hasattr(sent, "tolist") else "change the value or"
            raise Refused(f"{why}: {advice} its annotation", is_final=breaks_strictness)
        self.has_converted = True
        if becomes in WRITERS or becomes is float:
            self.has_converted_text |= not isinstance(sent, (int, float))
        elif becomes is str:  # A subclass may have its own ==, as one that ignores case does.
            self.has_converted_text |= not str.__eq__(sent, arrived)

    def _object(self, sent: Any, arrived: Any) -> None:
        """Compares an original that is neither a record nor a container."""
        if isinstance(sent, SECRETS):
            try:
                self._whole(sent.get_secret_value(), arrived.get_secret_value())
            except Refused:  # Its keys are secret, too.
                raise Refused(_CHANGED) from None
        elif type(sent) is type(arrived) and (name := _libraries.name_of(sent)):
            try:
                _libraries.check(name, sent, arrived, self._whole)
            except Refused as refused:
                if name in self.exact or not _is_equal(sent, arrived):
                    raise
                self.difference = self.difference or f"{type(sent).__name__}{refused.path} {refused.why}"
        elif not _is_equal(sent, arrived):
            raise Refused(_CHANGED)

    def _whole(self, sent: Any, arrived: Any) -> None:
        self.check(sent, arrived, arrived)

    def _built_in(self, sent: Any, arrived: Any) -> None:
        """Compares a single value of a message. One that is not built in travels in another form, as a path does."""
        if isinstance(arrived, enum.Enum) and type(sent) in SIMPLE and type(arrived.value) in SIMPLE:
            arrived = arrived.value
        if not is_built_in(arrived) or (type(sent) is str and _is_text_of(arrived, sent)):
            return
        if type(sent) is bool and type(arrived) is not bool and self.refuses_bool():
            self._refuse(f"has the type bool, but the annotation is strict and wants {type(arrived).__name__}")
        if not is_same(sent, arrived) and not (_keeps_type(sent, arrived) and _is_equal(sent, arrived)):
            self._refuse()

    def _declared(self, sent: Any, arrived: Any) -> None:
        """If == has no answer, as for tensors, NaN and classes without __eq__, both must be written alike."""
        kind: Any = type(sent)
        own = self.declared[kind]
        if is_same(sent, arrived):
            return
        written = own.write(sent)
        self._whole(written, own.write(arrived))
        if kind.__eq__ is not object.__eq__ and is_same(own.read(written), arrived):
            raise Refused(f"would arrive with another value: writing and reading a {own.name} changes it")

    def _record(self, sent: Any, arrived: Any, dumped: Any) -> None:
        if not self.reader:
            for name, item in _state(sent, arrived).items():
                if item is not (other := getattr(arrived, name, _MISSING)):
                    at(name, self.check, item, other, other)
            self.difference = self.difference or _difference_in_set_fields(sent, arrived)
        elif getattr(type(arrived), "__pydantic_root_model__", False) and type(sent) is not type(arrived):
            self.check(sent, arrived.root, arrived.root if dumped is arrived else dumped)
        elif type(sent) is dict:
            self._fields(self.reader, sent, arrived, members(arrived) if dumped is arrived else dumped)

    def _fields(self, reader: Reader, sent: dict[Any, Any], arrived: Any, dumped: Any) -> None:
        kind, note = origin(type(arrived)), reader.note_of(sent)
        if note.get("class", kind.__name__) != kind.__name__:
            self._refuse(f"has the type {note['class']:.80}, but would arrive as {kind.__name__}: {_HINT}")
        if type(dumped) is not dict:
            return
        names, unset = self.classes.fields.get(kind, {}), set(note.get("unset", ()))
        by_name = {names.get(key, key): item for key, item in dumped.items()}
        for key, item in sent.items():
            if key in names or key in dumped:
                name = names.get(key, key)
                if name in by_name and (field := member(arrived, name)) is not item:
                    at(name, self.check, item, field, by_name[name])
            elif reader.dropped is not None or not (key in unset and is_empty(item)):
                self._drop(kind, key)
        _apply_note(note, arrived, names)

    def _drop(self, kind: type | None, key: Any) -> None:
        """Records a field that a result loses because its class lacks it. It refuses any other loss of a key."""
        if kind is None or not self.reader or self.reader.dropped is None:
            self._refuse(UNKNOWN if self.reader else "would not arrive", step(key))
        elif not ignores_extra(kind):
            self.dropped.add(kind.__name__ + step(key))

    def _mapping(self, sent: Any, arrived: Any, dumped: Any) -> None:
        """A key that validation has changed is paired with the next new key."""
        if len(arrived) != len(dumped) or _are_identical([*sent, *sent.values()], [*arrived, *arrived.values()]):
            return
        own_keys, dumped_keys = dict(zip(dumped, arrived)), dict(zip(arrived, dumped))  # A TypedDict may have aliases.
        new_keys = (key for key in dumped if key not in sent and own_keys[key] not in sent)
        for key, item in sent.items():
            found = key if key in dumped else dumped_keys[key] if key in arrived else next(new_keys, _MISSING)
            if found is _MISSING:
                self._drop(self.classes.typed_dict_of(arrived, key), key)
                continue
            own = found if self.reader and found in arrived else own_keys[found]
            if key is not own:
                at(key, self.check, key, own, found if self.reader else own)
            if item is not arrived[own]:
                at(key, self.check, item, arrived[own], dumped[found])
        if not self.reader and len(sent) != len(arrived):
            raise Refused(f"has {len(sent)} items, but would arrive with {len(arrived)}")

    def _items(self, sent: Any, arrived: Any, dumped: Any) -> None:
        if len(arrived) != len(dumped):
            return
        if not self.reader and len(sent) != len(arrived):
            raise Refused(f"has {len(sent)} items, but would arrive with {len(arrived)}")
        has_grown = hasattr(arrived, "_fields") and len(sent) < len(arrived)  # A named tuple has a new field.
        if (len(sent) != len(arrived) and not has_grown) or _form(sent) not in (_form(arrived), _form(dumped)):
            self._refuse()
        if _are_identical(sent, arrived):
            return
        if not isinstance(arrived, SETS):
            each(self.check, sent, arrived, dumped)
        elif not self.reader:
            equal = {item: item for item in arrived}
            for item in sent:
                at(item, self._whole, item, equal.get(item, _MISSING))
        elif not isinstance(sent, SETS):
            self._unordered(sent, list(zip(arrived, dumped)))
        elif dumped == arrived and any(_is_new_member(item, sent) for item in arrived - sent):
            self._refuse()

    def _unordered(self, data: Any, pairs: list[tuple[Any, Any]]) -> None:
        """Compares a set that has traveled as a list, as one of records does. Sorting finds the item for each."""
        sent = {path for item in data for path, _ in _leaves(item)}
        shared = sent & {path for _, dumped in pairs for path, _ in _leaves(dumped)}  # A version may lack a field.

        def order(item: Any) -> Any:
            leaves = [leaf for leaf in _leaves(item) if leaf[0] in shared]
            return sorted(leaves), leaves  # An inner set has any order, so that only breaks ties.

        for item, pair in zip(sorted(data, key=order), sorted(pairs, key=lambda pair: order(pair[1]))):
            self.check(item, *pair)


def matches(classes: Classes, reader: Reader, data: Any, value: Any) -> bool:
    """Reports whether value plainly has the items and fields of its message, as most have, and applies the notes."""
    kind = type(value)
    if kind is list and type(data) is list:
        return len(data) == len(value) and all(map(matches, repeat(classes), repeat(reader), data, value))
    if type(data) is not dict:
        return data is value or (kind is type(data) and is_built_in(value) and is_same(data, value))
    names, note = classes.fields.get(kind), reader.note_of(data)
    fields = getattr(value, "__dict__", None)
    if not names or not fields or data.keys() != fields.keys():
        return False
    if "class" in note and note["class"] != kind.__name__:
        return False
    for key, item in data.items():
        if item is not fields[key] and not (names.get(key) == key and matches(classes, reader, item, fields[key])):
            return False
    _apply_note(note, value, names)
    return True


def is_same(one: Any, other: Any) -> bool:
    """Reports whether == clearly says so."""
    try:
        return (one == other) is True
    except Exception:  # polars, for one, has errors of its own.
        return False


def _are_all(kind: Any, sent: Any, arrived: Any, dumped: Any) -> bool:
    return isinstance(sent, kind) and isinstance(arrived, kind) and isinstance(dumped, kind)


def _are_identical(sent: Any, arrived: Any) -> bool:
    return len(sent) == len(arrived) and all(map(operator.is_, sent, arrived))


def _state(record: Any, other: Any) -> dict[str, Any]:
    """Returns all that a record holds and the other must have, too. Cached properties do not count."""
    kind, state = type(record), getattr(record, "__dict__", {})
    if BaseModel in kind.__mro__:  # isinstance takes longer.
        if state.keys() != kind.__pydantic_fields__.keys():
            state = {name: state.get(name, _MISSING) for name in kind.__pydantic_fields__}
        if record.__pydantic_private__ is record.__pydantic_extra__ is other.__pydantic_extra__ is None:
            return state
        return {**state, **(record.__pydantic_private__ or {}), "model_extra": record.__pydantic_extra__}
    names = kind.__dataclass_fields__
    if state.keys() != names.keys():
        others = (n for n in state if n[:2] != "__" and not isinstance(getattr(kind, n, None), cached_property))
        names = [*(field.name for field in dataclasses.fields(record)), *others]
    return {name: getattr(record, name, _MISSING) for name in names}


def _difference_in_set_fields(sent: Any, arrived: Any) -> str:
    if BaseModel not in type(sent).__mro__ or sent.__pydantic_fields_set__ == arrived.__pydantic_fields_set__:
        return ""
    if sent.__pydantic_root_model__ or sent.__pydantic_decorators__.model_serializers:  # They need not send fields.
        return ""
    changed = (sent.model_fields_set ^ arrived.model_fields_set) & type(sent).model_fields.keys()
    advice = "if a serializer dumps the model, use exclude_unset=True"
    return f"{type(sent).__name__}.{min(changed)} counts as set on only one side: {advice}" if changed else ""


def _keeps_type(sent: Any, arrived: Any) -> bool:
    was, becomes = origin(type(sent)), origin(type(arrived))
    if was is becomes:
        return True
    if is_record(was) or sent is _MISSING:
        return False
    if becomes is bytes:
        return was in (bytearray, memoryview) or isinstance(sent, bytes)
    if becomes in (float, complex):  # As for type checkers, an int may stand for a float.
        return isinstance(sent, numbers.Complex)
    return isinstance(sent, becomes)


def _is_equal(sent: Any, arrived: Any) -> bool:
    if is_array(sent):
        return bool((sent.dtype, sent.shape, sent.tobytes()) == (arrived.dtype, arrived.shape, arrived.tobytes()))
    if isinstance(sent, Decimal):
        return bool(sent.as_tuple() == arrived.as_tuple())
    if isinstance(sent, (float, complex)) and sent != sent:  # It is NaN.
        return repr(complex(sent)) == repr(complex(arrived))
    try:
        return bool(sent == arrived)
    except (TypeError, ValueError, RuntimeError):  # Tables and tensors compare their elements, and have no truth.
        return bool(sent.equals(arrived)) if hasattr(sent, "equals") else bool((sent == arrived).all())


def _as_text(value: Any) -> Any:
    """Returns a date, a decimal or the like as pydantic's text, and any other value as it is.

    A stored run may have that text for an object of a subclass, such as a Timestamp of pandas. It loses nothing.
    """
    return to_jsonable_python(value) if type(value) in WRITERS else value


def _texts(value: Any) -> list[Any]:
    """Is like _as_text, and adds the text that a stored run may have for a whole Fraction."""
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
    elif isinstance(item, COLLECTIONS):
        yield path, f"{len(item)} items"
        for inner in item:
            yield from _leaves(inner, path)
    else:  # An int may arrive as a float.
        yield path, repr(int(item) if type(item) is float and item.is_integer() else _as_text(item))


def _form(items: Any) -> type:
    return set if isinstance(items, SETS) else tuple if isinstance(items, tuple) else list
