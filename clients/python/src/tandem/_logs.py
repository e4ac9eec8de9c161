"""What a function prints, for a caller that wants to see it."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import TYPE_CHECKING, Union

if TYPE_CHECKING:  # Workers import this module, and need no client.
    from ._data import Output

Logs = Union[bool, Callable[["Output"], object]]
"""True writes what a function prints to sys.stderr. A function gets each piece instead, and should not block."""


def show(logs: Logs, output: Output) -> None:
    if callable(logs):
        logs(output)
    elif sys.stderr:  # pytest and notebooks replace it, and take only text.
        sys.stderr.write(output.data.decode(errors="replace"))
        sys.stderr.flush()
