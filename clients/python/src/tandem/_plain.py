"""Converts what a client sends into the plain JSON that a function would answer for it.

A set becomes a sorted list, so that equal values have equal JSON in every process.
"""

from __future__ import annotations

import dataclasses
import enum
import functools
import json
from collections.abc import Iterator, Mapping
from typing import Any

import pydantic

from . import _schema, _sets, _tagged
from ._classes import SECRETS, is_record, nodes
from ._errors import BadValue
from ._marks import COLLECTIONS, SETS, members
from ._tagged import DAMAGE, Refused, at, each
from ._values import Codec

_JSON_KEYS = int, float, type(None)  # The package json writes them as text.
_FIELD_SETTINGS = "serialization_alias", "serialization_exclude", "serialization_exclude_if"


class _NoJSON(BadValue, TypeError):
    """It is also a TypeError, because programs catch that of the package json."""


def convert(value: Any, name: str) -> Any:
    """Returns value with only the types of JSON, or raises BadValue for a field of name."""
    try:
        return _convert(value)
    except Refused as error:
        refused = error
    except RecursionError:
        refused = Refused("contains itself, or is nested too deeply: send a flatter value")
    field = (name + refused.path).lstrip(".")
    raise _NoJSON(f"{field} {refused.why}".lstrip(), code="bad-value", field=field)


def _convert(value: Any) -> Any:
    if type(value) is str or _tagged.is_plain(value):
        return value
    if isinstance(value, enum.Enum):
        return _convert(value.value)
    if isinstance(value, Mapping):
        return _dict(value)
    if isinstance(value, COLLECTIONS):
        items = each(_convert, value)
        return _sets.ordered(items) if isinstance(value, SETS) else items
    if is_record(type(value)):
        return _record(value)
    if hasattr(value, "tolist") and not isinstance(value, memoryview):  # Scalars and arrays of numpy, and tensors.
        return _convert(value.tolist())
    if isinstance(value, SECRETS):
        raise Refused("is a secret, which plain JSON would show: use value.get_secret_value()")
    if not isinstance(value, Iterator):  # Writing it would use it up.
        try:
            return _schema.flatten(value, {})
        except (TypeError, ValueError):
            pass
    raise _tagged.unsendable(value, "a dict, a dataclass or a model")


def _dict(value: Mapping[Any, Any]) -> dict[str, Any]:
    converted = {}
    for key, item in value.items():
        if (text := at(key, _key, key)) in converted:
            raise Refused(f"has two keys that are both {text!r:.40} in JSON: give all keys one type")
        converted[text] = at(key, _convert, item)
    return converted


def _key(key: Any) -> str:
    converted = key if isinstance(key, bytes) else _convert(key)  # Nobody would take a key for base64.
    if isinstance(converted, str):
        return converted
    if not isinstance(converted, _JSON_KEYS):
        raise Refused(f"has a key of the type {type(key).__name__}, which JSON lacks: use text, or a list of pairs")
    return json.dumps(converted)


@functools.lru_cache(maxsize=256)
def _codec(kind: type) -> Codec | None:
    """Returns None if pydantic cannot use the annotations of a class, as with names that only type checkers import."""
    codec = Codec("", kind)
    try:
        codec.prepare(kind.__name__)
    except DAMAGE:
        return None
    return codec


def _record(value: Any) -> Any:
    kind: Any = type(value)
    if codec := _codec(kind):
        codec.check_argument(value)
        try:
            return codec.encode_plain(value)
        except Refused:
            if isinstance(value, pydantic.BaseModel) or _hides_or_renames(codec):
                raise
    if not dataclasses.is_dataclass(value):
        raise Refused(f"has the type {type(value).__name__}, which is not fully defined: call its model_rebuild()")
    return _dict(members(value))  # The receiver has its own types, so the fields need not fit their annotations.


def _hides_or_renames(codec: Codec) -> bool:
    """Reports whether the JSON of a dataclass may differ from its fields, so that only pydantic can write it."""
    fields = (node for node in nodes(codec.core_schema()) if node["type"] == "dataclass-field")
    return codec._classes.has_serializer or any(field.get(name) for field in fields for name in _FIELD_SETTINGS)
