"""Reads the tokens, addresses and variables that users give. The way in which a value has arrived is no part of it."""

from __future__ import annotations

import os
import re

_BLANKS = r"[\s\ufeff\u200b\x1a]*"  # The last three are invisible.


def clean(text: str) -> str:
    """Returns text without blanks and a pair of quotes around it, which `docker run --env-file` keeps."""
    text = re.sub(f"^{_BLANKS}|{_BLANKS}$", "", text)
    return text[1:-1].strip() if re.fullmatch("'[^']*'|\"[^\"]*\"", text) else text


def variable(name: str) -> str:
    """Returns the clean value of a variable, or "" if it is not set."""
    return clean(os.environ.get(name, ""))
