"""Joins the two sides of a function: the handler that runs it, and the callers that ask for that."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from ._definition import Definition, _AppState
from ._handler import handler_of

if TYPE_CHECKING:
    from ._calls import Caller
    from ._options import Options


class Endpoint(Definition):
    """A function of an app that can be served and called."""

    def __init__(self, app: _AppState, function: Callable[..., Any], tool: bool | Mapping[str, Any]) -> None:
        super().__init__(app, function, tool)
        self.handler = handler_of(self)
        for mark in "_tandem_lost_after", "_tandem_defaults", "_tandem_schedule":  # Of the decorators of tandem.worker.
            vars(self.handler)[mark] = getattr(function, mark, None)

    def caller(self, options: Options, is_blocking: bool) -> Caller:
        from ._calls import Caller  # Most workers call nothing, and do without the client.

        return Caller(self, options, is_blocking)
