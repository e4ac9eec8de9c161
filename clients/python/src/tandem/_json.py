"""Writes the JSON that a client sends. Most values need only the package json, and _plain converts the others."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable
from typing import Any, TypeVar

from . import _wire
from ._wire import Request, Target

T = TypeVar("T")

# What json makes of a key that is no text. It does not notice if the dict has that text as a key, too.
_CONVERTED_KEY = re.compile(rb'"(?:-?\d[\d.e+-]*|true|false|null)":')
_MAX_COMPARED, _MAX_COMPARED_CHEAPLY = 1 << 20, 4 << 10  # As in Go's package gateway.


def encode(value: Any, name: str) -> bytes:
    """Returns value as plain JSON, or raises BadValue for a field of name."""
    return _write(_wire.to_json, _repeats_key, value, name)


def request(make: Callable[[Target, Any], Request], target: Target, arg: Any) -> Request:
    """Returns the request that make has for arg, or raises BadValue for a field of that."""

    def loses_key(made: Request) -> bool:
        return made.headers["Content-Type"] == _wire.JSON and _repeats_key(bytes(made.body))

    return _write(lambda value: make(target, value), loses_key, arg, "arg")


def add_digest(request: Request, given: Iterable[tuple[str, str]], is_run_id: bool = False) -> None:
    """Lets a repeat of request have another order, even if its argument is too large for a gateway to compare.

    given are the headers of the client. With is_run_id, only that option makes it a repeat.
    """
    limit = _MAX_COMPARED_CHEAPLY if is_run_id else _MAX_COMPARED
    if len(request.body) > limit // 2:  # An equal argument may be twice as long: 1.0 for 1.
        from . import _digest  # It takes long to load.

        if _digest.HEADER not in dict(given):
            request.headers.update(_digest.headers_of_body(request))


def _write(write: Callable[[Any], T], loses_key: Callable[[T], bool], value: Any, name: str) -> T:
    try:
        if not loses_key(written := write(value)):
            return written
    except (TypeError, ValueError):
        pass  # _plain converts value, or finds the field. Any other error comes again.
    from . import _plain  # It loads pydantic, which takes long.

    return write(_plain.convert(value, name))


def _repeats_key(text: bytes) -> bool:
    repeats: list[bool] = []
    if _CONVERTED_KEY.search(text):
        json.loads(text, object_pairs_hook=lambda pairs: repeats.append(len(dict(pairs)) < len(pairs)))
    return any(repeats)
