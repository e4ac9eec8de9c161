"""A stored run may have no format. Only its values are judged by their content, and only here."""

from __future__ import annotations

from typing import Any

from . import _tagged
from ._wire import PLAIN, TAGS

EXACT = "$exact"  # Without a format, this last member says that arguments have tags, and that the caller reads them.


def format_of_arguments(message: Any) -> str:
    has_tags = EXACT in message if isinstance(message, dict) else _tagged.is_packed(message)
    return TAGS if has_tags else PLAIN


def format_of_answer(message: Any) -> str:
    """Is for a run whose arguments are not at hand. Without tags, both formats mean the same."""
    return TAGS if _tagged.is_packed(message) or _tagged.has_tags(message) else PLAIN
