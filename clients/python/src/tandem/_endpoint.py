"""What callers and workers know about a function of an app."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from . import _docstring, _signature
from ._handler import handler_of

if TYPE_CHECKING:
    from ._app import App
    from ._calls import Caller
    from ._data import Run
    from ._options import Options


class Endpoint:
    """A function of an app."""

    defaults: Mapping[str, Any] = {}  # The options that it declares.

    def __init__(self, app: App, function: Callable[..., Any], tool: bool | Mapping[str, Any]) -> None:
        self.app, self.function, self.name, self.tool = app, function, function.__name__, tool
        self.target = app.name, self.name
        self.streams, self.is_async = _signature.streams(function), _signature.is_async(function)
        self.handler = handler_of(self)
        for mark in "_tandem_lost_after", "_tandem_defaults", "_tandem_schedule":  # Of the decorators of tandem.worker.
            vars(self.handler)[mark] = getattr(function, mark, None)

    @functools.cached_property
    def signature(self) -> _signature.Signature:
        return _signature.Signature(self.function, self.app._types)

    def schema(self) -> dict[str, Any]:
        description, parameters = _docstring.parse(inspect.getdoc(self.function) or "")
        signature = self.signature
        return {
            "description": description,
            "input": signature.input_schema(parameters),
            "output": signature.output_schema(),
        }

    def caller(self, options: Options, is_blocking: bool) -> Caller:
        from ._calls import Caller  # Most workers call nothing, and do without the client.

        return Caller(self, options, is_blocking)

    def owns(self, run: Run) -> bool:
        return (run.actor, run.endpoint) == self.target
