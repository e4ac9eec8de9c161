"""How the options about repeats override each other. Only the servers know what at_least_once stands for."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

WORDS = ("at_least_once", "at_most_once")


def check(options: Mapping[str, Any]) -> None:
    """Raises TypeError if one of the words is no bool, because a text like "no" would count as true."""
    for word in WORDS:
        if (value := options.get(word)) is not None and not isinstance(value, bool):
            raise TypeError(f"{word}: want True or False, not {value!r:.80}")


def forbids(options: Mapping[str, Any]) -> bool:
    """Reports whether options say "at most once", in any of its spellings."""
    return _has_word_against(options) or options.get("retries") == 0


def asks_for_retries(options: Mapping[str, Any]) -> bool:
    retries = options.get("retries")
    return bool(options.get("at_least_once") if retries is None else retries)


def override(earlier: Mapping[str, Any], later: Mapping[str, Any]) -> dict[str, Any]:
    """Returns both as one set of options, in which later wins. None is unset.

    The servers refuse options that contradict each other, so those of earlier go.
    """
    given = {name: value for name, value in later.items() if value is not None}
    kept = {name: value for name, value in earlier.items() if name not in _contradicted_by(given)}
    if given.get("requeue_on_drain") and kept.pop("at_most_once", None):
        kept["retries"] = 0  # A crash is still not repeated.
    return {**kept, **given}


def _has_word_against(options: Mapping[str, Any]) -> bool:
    return options.get("at_most_once") is True or options.get("at_least_once") is False


def _contradicted_by(options: Mapping[str, Any]) -> tuple[str, ...]:
    if _has_word_against(options):
        return (*WORDS, "retries", "requeue_on_drain")
    if options.get("retries") == 0:
        return ("at_least_once", "requeue_on_drain")
    return ("at_most_once",) if asks_for_retries(options) else ()
