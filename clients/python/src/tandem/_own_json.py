"""Lets callers in other languages read an answer with tags.

A gateway makes plain JSON by removing the tags; see Plain in Go's package tagged. It does not know the classes, which
may have JSON of their own, such as a computed field, or may have none. The answer then gets one more part that says so.
No tag refers to that part, so readers of tags ignore it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from . import _libraries, _schema, _tagged
from ._classes import is_users
from ._errors import BadValue
from ._plan import UNUSUAL
from ._values import Codec
from ._wire import to_json

_FEW_BYTES = 1 << 16  # More bytes and arrays are slow to compare, so their annotation alone decides.
# Limit (python): JSON that a class writes itself, in the result of a run that Python has started: {bytes}. Other
# languages get an error.
_MAX_OWN = 8 << 20
_TOO_LARGE = "its classes write their own JSON, and it is too large to keep in both forms"


def parts_for(codec: Codec, value: Any, data: Any, parts: Sequence[Any]) -> list[bytes]:
    """Returns that part, or none if removing the tags is enough. codec has written value as data and parts."""
    try:
        own = _own_form(codec, value, data, parts)
    except BadValue as error:
        own = to_json({"refused": str(error)})
    except Exception as error:  # A serializer that only other languages need must not fail the run.
        own = to_json({"refused": f"writing it has raised {type(error).__name__}"})
    return [own] if own else []


def _own_form(codec: Codec, value: Any, data: Any, parts: Sequence[Any]) -> bytes | None:
    if _tagged.is_plain(value) and type(value) in codec._simple:
        return None
    if (plan := codec._plan) and plan.is_sure and plan.write(value, []) is not UNUSUAL:
        return None
    size = sum(part.nbytes if _tagged.is_array(part) else len(part) for part in parts)
    if size > _FEW_BYTES and not _has_own_json(codec.core_schema(), set()):
        return None
    if size > _MAX_OWN:
        raise BadValue(_TOO_LARGE)
    plain = to_json(codec.write_plain(value))
    if plain == _without_tags(data, parts):
        return None
    if len(plain) > _MAX_OWN:
        raise BadValue(_TOO_LARGE)
    return b'{"plain":%s}' % plain


def _without_tags(data: Any, parts: Sequence[Any]) -> bytes | None:
    """Returns the JSON that a gateway makes, or None if that may have none."""

    def unnamed(reader: _tagged.Reader, name: str, content: Any) -> Any:
        value = reader.read(content)
        if name in _libraries.NAMES or isinstance(value, tuple):  # A gateway takes no named tuple for a key.
            raise _tagged.Refused("needs its class")
        return value

    reader = _tagged.Reader(parts, unnamed, is_own=True)
    try:
        plain = to_json(_schema.flatten(reader.read(data), {}))
    except (_tagged.Refused, *_tagged.DAMAGE):
        return None
    return None if reader.secrets else plain


def _has_own_json(node: Any, seen: set[int]) -> bool:
    """Reports whether a part of pydantic's schema has a serializer of the user, a computed field, or a JSON setting."""
    if type(node) not in (dict, list, tuple) or id(node) in seen:
        return False
    seen.add(id(node))
    if type(node) is not dict:
        return any(_has_own_json(item, seen) for item in node)
    serializer = node.get("serialization")
    if node.get("computed_fields") or (type(serializer) is dict and is_users(serializer.get("function"))):
        return True
    return any(str(key).startswith("ser_json_") or _has_own_json(item, seen) for key, item in node.items())
