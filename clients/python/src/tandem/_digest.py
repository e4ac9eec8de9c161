"""Tells a gateway which arguments are equal, where it cannot see that itself.

A gateway ignores the order of a $set. But a set of records, or one behind a serializer, travels as a list. That list
keeps the order of its process, because the ids and keys that are stored match only the same bytes.
For that reason, no argument is sorted. So one that is too large for a gateway to compare needs a digest, too.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from ._tagged import Refused, bytes_of, is_array, unpack
from ._wire import JSON, TAGS, Request

if TYPE_CHECKING:
    from ._values import Codec

HEADER = "X-Tandem-Argument-Digest"
_UNORDERED = "$set", "$frozenset", "$dict"


def headers(codecs: Mapping[str, Codec], given: Mapping[str, Any]) -> dict[str, str]:
    """Returns the header for a request with an id or a key, if its arguments may need one. They must be sendable."""
    if not any(codecs[name].may_list_sets for name in given):
        return {}
    forms = {name: _forms(codecs[name], value) for name, value in given.items()}
    return {HEADER: hashlib.sha256(_text(forms).encode()).hexdigest()}


def headers_of_body(request: Request) -> dict[str, str]:
    """Returns the header for the argument in the body of request. Plain bytes need none."""
    kind, body = request.headers["Content-Type"], bytes(request.body)
    is_json, has_tags = kind.startswith(JSON), kind.endswith(TAGS)
    if not is_json and not has_tags:
        return {}
    data = json.loads(body, parse_float=_number) if is_json else body
    form = [TAGS, _normal(*unpack(data), False)] if has_tags else [JSON, data]
    return {HEADER: hashlib.sha256(_text(form).encode()).hexdigest()}


def _number(text: str) -> float:
    return int(number) if (number := float(text)).is_integer() else number


def _forms(codec: Codec, value: Any) -> list[Any]:
    """The message shows all that is sent, and the description shows the order of the lists that are no sets."""
    parts: list[Any] = []
    message = codec.write(value, parts, with_secrets=True)
    if codec.may_list_sets:
        with contextlib.suppress(Refused):  # Only a serializer can write it, so the order counts.
            return [_normal(codec.describe(value, parts), parts, False), _normal(message, parts, True)]
    return [_normal(message, parts, False)]


def _normal(data: Any, parts: Sequence[Any], sorts_lists: bool) -> Any:
    """Returns JSON with tags in one order, and with the hash of each part in place of its index."""
    if type(data) is list:
        items = [_normal(item, parts, sorts_lists) for item in data]
        return sorted(items, key=_text) if sorts_lists else items
    if type(data) is not dict:
        return int(data) if type(data) is float and data.is_integer() else data
    tag = next(iter(data)) if len(data) == 1 else ""
    content: Any = data.get(tag)
    if tag == "$bytes":
        content = _hash(parts[content])
    elif tag == "$array":
        content = [_hash(parts[content[0]]), *content[1:]]
    elif tag == "$secret":
        content = _normal(json.loads(parts[content]), parts, sorts_lists)
    elif tag in _UNORDERED:
        if tag == "$dict" and len(content) > 1 and content[0][0] == content[1][0]:  # The key of a note is any one.
            content = [[content[0][1]], *content[1:]]
        tag, content = tag.replace("frozen", ""), sorted(_normal(content, parts, sorts_lists), key=_text)
    else:
        return {key: _normal(item, parts, sorts_lists) for key, item in data.items()}
    return {tag: content}


def _hash(part: Any) -> str:
    return hashlib.sha256(bytes_of(part) if is_array(part) else part).hexdigest()


def _text(data: Any) -> str:
    return json.dumps(data, sort_keys=True)
