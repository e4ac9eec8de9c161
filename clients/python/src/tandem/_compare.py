"""Finds where a value would arrive changed. No error quotes a value, because it may be a secret."""

from __future__ import annotations

import collections
import dataclasses
import numbers
from collections.abc import Callable, Iterable, Mapping
from decimal import Decimal
from functools import cached_property
from typing import Any

from pydantic import BaseModel

from . import _frames
from ._classes import SECRETS, Declared, is_record, origin
from ._tagged import SIMPLE, WRITERS, Refused, at, is_array, is_scalar

_MISSING = object()
_CHANGED = "would arrive with another value: a validator changes it, or it is not sent"


class Comparison:
    """refuses_bool is asked when a bool would arrive as a number, which a strict annotation forbids.

    Without exact_frames, data frames have passed the user's own serializer, so their method equals decides.
    """

    def __init__(
        self,
        declared: Mapping[type, Declared],
        refuses_bool: Callable[[], bool] = lambda: False,
        exact_frames: bool = False,
    ) -> None:
        self._declared, self._refuses_bool, self._exact_frames = declared, refuses_bool, exact_frames
        self.difference = ""  # What differs although the values are equal.
        self.has_converted = False  # Whether a value has arrived as another type.
        self.has_converted_text = False  # Whether such a value has traveled as text, as a Timestamp of pandas does.

    def check(self, sent: Any, arrived: Any) -> None:
        """Raises Refused unless arrived equals sent, and has its type or a built-in type that may stand for it."""
        if sent is arrived:
            return
        if (kind := type(sent)) is type(arrived):
            if kind in self._declared:
                self._check_declared(sent, arrived)
                return
            if _is_flat_record(kind, sent, arrived):
                return
        if is_scalar(sent):
            sent = sent.item()
        if arrived is _MISSING:
            raise Refused("would not arrive")
        if kind is not type(arrived):
            self._check_conversion(sent, arrived)
        if isinstance(sent, BaseModel):
            self._check_each((name, value, getattr(arrived, name, _MISSING)) for name, value in _fields(sent))
            self.difference = self.difference or _difference_in_set_fields(sent, arrived)
        elif dataclasses.is_dataclass(sent):
            names = dict.fromkeys([*(field.name for field in dataclasses.fields(sent)), *_attributes(sent)])
            self._check_each((name, getattr(sent, name, _MISSING), getattr(arrived, name, _MISSING)) for name in names)
        elif isinstance(sent, Mapping):
            self._check_each((key, value, arrived.get(key, _MISSING)) for key, value in sent.items())
            self._check_items(list(sent), list(arrived), is_ordered=False)
        elif isinstance(sent, (list, tuple, collections.deque)):
            self._check_items(sent, arrived, is_ordered=True)
        elif isinstance(sent, (set, frozenset)):
            self._check_items(list(sent), list(arrived), is_ordered=False)
        elif isinstance(sent, SECRETS):
            if not arrives(sent.get_secret_value(), arrived.get_secret_value()):
                raise Refused(_CHANGED)
        elif _frames.name_of(sent):
            self._check_frame(sent, arrived)
        elif not _is_equal(sent, arrived):
            raise Refused(_CHANGED)

    def _check_conversion(self, sent: Any, arrived: Any) -> None:
        was, becomes = type(sent), type(arrived)
        breaks_strictness = was is bool and becomes in (int, float, complex) and self._refuses_bool()
        if breaks_strictness or not _keeps_type(sent, arrived):
            why = f"has the type {was.__name__}, but would arrive as {becomes.__name__}"
            # In its mode for JSON, pydantic would hide the bool.
            raise Refused(f"{why}: change the value or its annotation", is_final=breaks_strictness)
        self.has_converted = True
        if becomes in WRITERS or becomes is float:
            self.has_converted_text |= not isinstance(sent, (int, float))
        elif becomes is str:  # A subclass may have its own ==, as one that ignores case does.
            self.has_converted_text |= not str.__eq__(sent, arrived)

    def _check_frame(self, sent: Any, arrived: Any) -> None:
        try:
            _frames.check(sent, arrived, self.check)
        except Refused as refused:
            if self._exact_frames or not sent.equals(arrived):
                raise
            self.difference = self.difference or f"{type(sent).__name__}{refused.path} {refused.why}"

    def _check_declared(self, sent: Any, arrived: Any) -> None:
        """If == has no answer, as for tensors, NaN and classes without __eq__, both must be written alike."""
        kind: Any = type(sent)
        own = self._declared[kind]
        if is_same(sent, arrived):
            return
        written = own.write(sent)
        self.check(written, own.write(arrived))
        if kind.__eq__ is not object.__eq__ and is_same(own.read(written), arrived):
            raise Refused(f"would arrive with another value: writing and reading a {own.name} changes it")

    def _check_each(self, entries: Iterable[tuple[Any, Any, Any]]) -> None:
        for key, sent, arrived in entries:
            if sent is not arrived:
                at(key, self.check, sent, arrived)

    def _check_items(self, sent: Any, arrived: Any, is_ordered: bool) -> None:
        if len(sent) != len(arrived):
            raise Refused(f"has {len(sent)} items, but would arrive with {len(arrived)}")
        kinds = list(map(type, sent))
        if SIMPLE.issuperset(kinds) and kinds == list(map(type, arrived)) and sent == arrived:
            return
        if not is_ordered:
            equal = {item: item for item in arrived}
            arrived = [equal.get(item, _MISSING) for item in sent]
        self._check_each(zip(range(len(sent)) if is_ordered else sent, sent, arrived))


def arrives(sent: Any, arrived: Any) -> bool:
    """Reports whether arrived may stand for sent, by the rules of Comparison.check."""
    comparison = Comparison({})
    try:
        comparison.check(sent, arrived)
    except Refused:
        return False
    return not comparison.difference


def is_same(one: Any, other: Any) -> bool:
    """Reports whether == clearly says so."""
    try:
        return (one == other) is True
    except Exception:  # polars, for one, has errors of its own.
        return False


def _difference_in_set_fields(sent: BaseModel, arrived: BaseModel) -> str:
    if sent.__pydantic_root_model__ or sent.__pydantic_decorators__.model_serializers:  # They need not send fields.
        return ""
    changed = (sent.model_fields_set ^ arrived.model_fields_set) & type(sent).model_fields.keys()
    advice = "if a serializer dumps the model, use exclude_unset=True"
    return f"{type(sent).__name__}.{min(changed)} counts as set on only one side: {advice}" if changed else ""


def _is_flat_record(kind: type, sent: Any, arrived: Any) -> bool:
    """Reports quickly whether two dataclasses or models have only simple fields, and the same ones. Most have."""
    if not is_record(kind):
        return False
    if BaseModel not in kind.__mro__:  # isinstance takes longer.
        fields = getattr(kind, "__dataclass_fields__", {})
    elif sent.__pydantic_private__ is None and sent.__pydantic_extra__ is None:
        if sent.__pydantic_fields_set__ != arrived.__pydantic_fields_set__:
            return False
        fields = kind.__pydantic_fields__  # type: ignore[attr-defined]
    else:
        return False
    if getattr(sent, "__dict__", fields).keys() != fields.keys():
        return False
    for name in fields:
        was, becomes = getattr(sent, name, _MISSING), getattr(arrived, name, _MISSING)
        if type(was) not in SIMPLE or type(was) is not type(becomes) or was != becomes:
            return False
    return True


def _keeps_type(sent: Any, arrived: Any) -> bool:
    was, becomes = origin(type(sent)), origin(type(arrived))
    if was is becomes:
        return True
    if isinstance(sent, BaseModel) or dataclasses.is_dataclass(sent) or sent is _MISSING:
        return False
    if becomes is bytes:
        return was in (bytearray, memoryview) or isinstance(sent, bytes)
    if becomes in (float, complex):  # As for type checkers, an int may stand for a float.
        return isinstance(sent, numbers.Complex)
    return isinstance(sent, becomes)


def _fields(model: BaseModel) -> Iterable[tuple[str, Any]]:
    """Returns all that makes two models equal. Their __dict__ also has cached properties."""
    for name in type(model).model_fields:
        yield name, getattr(model, name, _MISSING)
    yield from (model.__pydantic_private__ or {}).items()
    yield "model_extra", model.model_extra


def _attributes(value: Any) -> Iterable[str]:
    """Returns the names of all that an object holds, except for its cached properties."""
    names = getattr(value, "__dict__", ())
    return (n for n in names if n[:2] != "__" and not isinstance(getattr(type(value), n, None), cached_property))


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
