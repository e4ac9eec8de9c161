"""Lets callers in other languages read an answer with tags.

A gateway makes plain JSON by removing the tags; see Plain in Go's package tagged. It does not know the classes, which
may have JSON of their own, such as a computed field, or may have none. The answer then also says what differs.

That goes into the note of its first record, which all readers of tags ignore. So the answer keeps its
shape. Only an answer without any object gets one more part, to which no tag refers.
"""

from __future__ import annotations

import base64
import itertools
import json
import zlib
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from . import _libraries, _schema, _tagged
from ._classes import encoder_of, is_record, is_users
from ._errors import BadValue
from ._marks import COLLECTIONS, SEQUENCES
from ._plan import UNUSUAL
from ._tagged import NOTE
from ._values import Codec, _warn_once
from ._wire import to_json

_FEW_BYTES = 1 << 16  # More bytes and arrays are slow to compare, so their annotation alone decides.
# Limit (python): JSON that a class writes itself, in the result of a run that Python has started: {bytes}.
# Other languages get no computed fields, or an error if other values differ.
_MAX_OWN = 8 << 20
_TOO_LARGE = to_json({"refused": "the JSON of its classes is too large to keep"})


def pack(codec: Codec, value: Any, data: Any, parts: Sequence[Any]) -> Any:
    """Is like _tagged.pack for what codec has written for value."""
    bare = _tagged.pack(data, parts)
    if not (forms := _forms_or_refusal(codec, value, data, parts)):
        return bare
    if converted := _converted(codec, value):
        return converted[0]
    data = json.loads(to_json(data))  # It may share a dict with value.
    hosts = itertools.chain(_objects(value, data, only_records=True), _objects(value, data, only_records=False))
    unused: dict[str, Any] = {}
    host = next(hosts, unused)
    note = host.pop(NOTE, {})
    if form := next((form for form in forms if len(form) <= _MAX_OWN), None):
        host[NOTE] = {"json": base64.b64encode(zlib.compress(form)).decode(), **note}
        return _tagged.pack(data, [*parts, form] if host is unused else parts)
    _warn_once(
        "other languages get a large result without the JSON of its classes, such as computed fields: return less"
    )
    return bare


def _converted(codec: Codec, value: Any) -> list[Any]:
    """Returns a message that needs no addition, in a list, if value only lacks the annotated types, as 1 for True."""
    if _has_own_json(codec.core_schema(), set()):
        return []
    parts: list[Any] = []
    try:
        arrived = codec._write(value, []).arrived
        data = codec.encode(arrived, parts)
    except (_tagged.Refused, *_tagged.DAMAGE):  # A validator may take only the first form.
        return []
    return [] if _forms_or_refusal(codec, arrived, data, parts) else [_tagged.pack(data, parts)]


def _objects(value: Any, data: Any, only_records: bool) -> Iterator[dict[str, Any]]:
    """Yields the objects in data that can take a note. A reader of tags in another language may loop over a dict."""
    if getattr(type(value), "__pydantic_root_model__", False):
        value = value.root
    tag = next(iter(data)) if type(data) is dict and len(data) == 1 else ""
    inner: Any = ()
    if tag == "$dict" and (is_record(type(value)) or isinstance(value, Mapping)):
        pairs = data[tag]
        if len(pairs) > 1 and pairs[0][0] == pairs[1][0]:
            yield pairs[0][1]  # It is a note, and gets one of its own.
        elif isinstance(value, Mapping):
            inner = zip(value.values(), (item for _, item in pairs))
    elif tag in ("$tuple", "$set", "$frozenset") or (tag.startswith("$is:") and tag[4:] not in _libraries.NAMES):
        inner = [(value, data[tag])]
    elif type(data) is dict and data and not tag.startswith("$"):  # A note without other members would be a tag.
        if is_record(type(value)) or not only_records:
            yield data
        if isinstance(value, Mapping):
            inner = ((value.get(key), item) for key, item in data.items())
    elif type(data) is list and isinstance(value, COLLECTIONS):
        inner = zip(value, data)
    for item, written in inner:
        if type(written) in (dict, list):
            yield from _objects(item, written, only_records)


def _forms_or_refusal(codec: Codec, value: Any, data: Any, parts: Sequence[Any]) -> list[bytes]:
    """Returns ownForms of Go's package tagged, the best first, or none if removing the tags is enough."""
    try:
        return _forms(codec, value, data, parts)
    except BadValue as error:
        why = str(error)
    except Exception as error:  # A serializer that only other languages need must not fail the run.
        why = f"writing it has raised {type(error).__name__}"
    if b'{"$float":' in to_json(data):  # A gateway refuses NaN itself.
        return []
    return [to_json({"refused": why}), _TOO_LARGE]


def _forms(codec: Codec, value: Any, data: Any, parts: Sequence[Any]) -> list[bytes]:
    if _tagged.is_plain(value) and type(value) in codec._simple:
        return []
    if (plan := codec._plan) and plan.is_sure and plan.write(value, []) is not UNUSUAL:
        return []
    size = sum(part.nbytes if _tagged.is_array(part) else len(part) for part in parts)
    if size > _FEW_BYTES and not _has_own_json(codec.core_schema(), set()):
        return []
    plain = codec.write_plain(value)
    if not (without := _without_tags(data, parts)):
        return [to_json({"plain": plain}), _TOO_LARGE]
    if (patch := _patch(*without, plain)) is None:
        return []
    # If the patch is too large, readers may do without computed fields, but must get no other value.
    return [to_json({"patch": patch}), *([] if _only_adds(without[1], plain) else [_TOO_LARGE])]


def _only_adds(made: Any, plain: Any) -> bool:
    if type(made) is type(plain) is dict:
        return all(key in plain and _only_adds(item, plain[key]) for key, item in made.items())
    if type(made) is type(plain) is list:
        return len(made) == len(plain) and all(map(_only_adds, made, plain))
    return bool(made == plain)


def _without_tags(data: Any, parts: Sequence[Any]) -> tuple[Any, Any] | None:
    """Returns data as built-in values, and the JSON that a gateway makes of it. It returns None if that may fail."""

    def unnamed(reader: _tagged.Reader, name: str, content: Any) -> Any:
        if name in _libraries.NAMES:
            raise _tagged.Refused("needs its class")
        value = reader.read(content)
        return list(value) if isinstance(value, tuple) else value  # A gateway takes no named tuple for a key.

    reader = _tagged.Reader(parts, unnamed, is_own=True)
    try:
        value = reader.read(data)
        made = _schema.flatten(value, {})
    except (_tagged.Refused, *_tagged.DAMAGE):
        return None
    return None if reader.secrets else (value, made)


def _patch(value: Any, made: Any, plain: Any) -> Any:
    """Returns what turns made, the JSON of value, into plain; see patched in Go's package tagged."""
    if type(value) is dict and type(plain) is dict and [*plain] == [key for key in made | plain if key in plain]:
        changes = {
            key: _patch(item, made[key], plain[key]) if key in plain else [] for key, item in zip(made, value.values())
        }
        changes.update({key: [item] for key, item in plain.items() if key not in made})
        return {key: change for key, change in changes.items() if change is not None} or None
    if isinstance(value, SEQUENCES) and type(plain) is list and len(made) == len(plain):
        items = list(map(_patch, value, made, plain))
        return {"items": items} if any(items) else None
    if type(made) is type(plain) and type(made) in (str, int):
        return None if made == plain else [plain]
    return None if to_json(made) == to_json(plain) else [plain]


def _has_own_json(node: Any, seen: set[int]) -> bool:
    """Reports whether a part of pydantic's schema has its own serializer or encoder, computed field or setting."""
    if type(node) not in (dict, list, tuple) or id(node) in seen:
        return False
    seen.add(id(node))
    if type(node) is not dict:
        return any(_has_own_json(item, seen) for item in node)
    serializer = node.get("serialization")
    is_own = type(serializer) is dict and (is_users(serializer.get("function")) or encoder_of(node))
    if is_own or node.get("computed_fields"):
        return True
    return any(str(key).startswith("ser_json_") or _has_own_json(item, seen) for key, item in node.items())
