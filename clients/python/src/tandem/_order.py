"""The options that say when a queued run may begin."""

from __future__ import annotations

import operator
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import quote

from ._background import NO_RUNS, headers_of
from ._errors import Error
from ._wire import Request

if TYPE_CHECKING:
    from ._data import Run

_MAX_HEADER_IDS = 100  # So many fit into a header that proxies accept.


class Order(NamedTuple):
    priority: int | None = None
    group: str | None = None
    replace: bool = False
    at_once: int | None = None
    background: Mapping[str, Any] = {}  # RunOptions.

    @property
    def is_given(self) -> bool:
        """Whether the work must be a queued run."""
        return self[:-1] != Order()[:-1] or bool(headers_of(self.background))

    def add_to(self, request: Request) -> None:
        if self.group == "":
            raise ValueError("group is empty; pass None for a run without a group")
        if self.replace and self.group is None:
            raise TypeError("replace needs a group")
        headers = {
            "X-Tandem-Priority": _number(self.priority),
            "X-Tandem-Group": "" if self.group is None else quote(self.group, safe=""),
            "X-Tandem-Replace": "true" if self.replace else "",
            "X-Tandem-At-Once": _number(self.at_once),
        }
        request.headers.update((name, value) for name, value in headers.items() if value)
        if given := headers_of(self.background):
            _place_list(given, request)
            request.headers.update(given)

    def error_for(self, run: Run) -> Error | None:
        """Returns the error for a run that lacks its priority or its group. The caller must then cancel it."""
        if run.unique or run.id == str(self.background.get("id")):  # It may be the run of an earlier start.
            return None
        if not self.is_given or (run.priority, run.group) == (self.priority or 0, self.group or ""):
            return None
        hint = "let proxies pass on all headers that begin with X-Tandem"
        return Error("the gateway has ignored the priority or the group", code="headers-lost", hint=hint, id=run.id)


def _place_list(headers: dict[str, str], request: Request) -> None:
    """Moves a list for after to the start of the body, if it is empty or too long for its header."""
    text = headers.get("X-Tandem-After", "")
    ids = [] if text == NO_RUNS else text.split(",")
    if not 0 < len(ids) <= _MAX_HEADER_IDS:
        del headers["X-Tandem-After"]
        headers["X-Tandem-After-Count"] = str(len(ids))
        request.body = "".join(f"{id}\n" for id in ids).encode() + bytes(request.body)


def _number(n: int | None) -> str:
    """Returns the header for a whole number. Zero is the default, and needs none."""
    return "" if n is None else str(operator.index(n) or "")
