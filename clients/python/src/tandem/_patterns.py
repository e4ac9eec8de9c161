"""Patterns of paths, by the same rules as in a node."""

from __future__ import annotations

import functools
import re
from collections.abc import Sequence
from pathlib import PurePosixPath

_ESCAPED = r"\[([*?[])]|\\(.)"
_CLASS = r"\[(\^?)(]?(?:\\.|[^]])*)]"


def selects(pattern: str, name: PurePosixPath) -> bool:
    """Reports whether pattern matches name, or a directory above it."""
    return _selects(PurePosixPath(pattern).parts, name.parts)


def is_name(pattern: str) -> bool:
    """Reports whether pattern has no wildcards, and is not the whole directory."""
    return pattern != "." and stem_of(pattern)[1]


def stem_of(pattern: str) -> tuple[str, bool]:
    """Returns the text with which each match of pattern begins, and whether that is the whole path."""
    stem = ""
    for in_class, escaped, other in re.findall(rf"(?s){_ESCAPED}|(.)", pattern):
        if other in ("*", "?", "["):
            return stem, False
        stem += in_class or escaped or other
    return stem, True


def _selects(pattern: Sequence[str], name: Sequence[str]) -> bool:
    if not pattern:
        return True
    if pattern[0] == "**":  # It stands for any number of elements.
        return any(_selects(pattern[1:], name[skipped:]) for skipped in range(len(name) + 1))
    is_match = bool(name) and (pattern[0] == name[0] or bool(_compile(pattern[0]).fullmatch(name[0])))
    return is_match and _selects(pattern[1:], name[1:])


@functools.lru_cache(maxsize=4096)
def _compile(pattern: str) -> re.Pattern[str]:
    """Converts a pattern of Go's path.Match. Unlike fnmatch, that escapes with a backslash and negates with ^."""
    text = ""
    for negation, members, wildcard, other in re.findall(rf"(?s){_CLASS}|(\*+|\?)|\\?(.)", pattern):
        if other:
            text += re.escape(other)
        elif wildcard:
            text += "." if wildcard == "?" else ".*"
        else:
            text += f"(?!{_one_of(members)})." if negation else _one_of(members)
    return re.compile(text, re.DOTALL)


def _one_of(members: str) -> str:
    """Converts what is between the brackets of a class. A range in the wrong order matches nothing."""
    ranges = [(low, high or low) for low, high in re.findall(r"(?s)\\?(.)(?:-\\?(.))?", members)]
    text = "".join(f"{re.escape(low)}-{re.escape(high)}" for low, high in ranges if low <= high)
    return f"[{text}]" if text else "(?!)"
