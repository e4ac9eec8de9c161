"""Patterns of paths, by the same rules as in a node."""

from __future__ import annotations

import fnmatch
import re
from collections.abc import Sequence
from pathlib import PurePosixPath


def selects(pattern: str, name: PurePosixPath) -> bool:
    """Reports whether pattern matches name, or a directory above it."""
    return _selects(PurePosixPath(pattern).parts, name.parts)


def is_name(pattern: str) -> bool:
    """Reports whether pattern has no wildcards, and is not the whole directory."""
    return pattern != "." and not re.search(r"[*?[]", re.sub(r"\\.", "", pattern))


def _selects(pattern: Sequence[str], name: Sequence[str]) -> bool:
    if not pattern:
        return True
    if pattern[0] == "**":  # It stands for any number of elements.
        return any(_selects(pattern[1:], name[skipped:]) for skipped in range(len(name) + 1))
    is_match = bool(name) and (pattern[0] == name[0] or fnmatch.fnmatchcase(name[0], _as_fnmatch(pattern[0])))
    return is_match and _selects(pattern[1:], name[1:])


def _as_fnmatch(pattern: str) -> str:
    """Converts a pattern of Go's path.Match, which escapes with a backslash and negates with ^."""
    text, characters, in_class = "", iter(pattern), False
    for c in characters:
        if c == "\\":
            c = next(characters, c)
            text += f"[{c}]" if c in "*?[" and not in_class else c
        else:
            text += "!" if c == "^" and in_class and text.endswith("[") else c
            in_class = c == "[" or (in_class and c != "]")
    return text
