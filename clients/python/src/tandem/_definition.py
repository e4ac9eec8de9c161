"""What callers and workers both know about an app and its functions."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from . import _docstring, _signature
from ._around import Factory
from ._classes import Declared
from ._connection import Connection

if TYPE_CHECKING:
    from ._data import Run


class _AppState:
    """The part of an App that its functions and entities share."""

    _is_loaded = False  # Whether this process is a worker of the app, or of one of its entities.
    _queue_timeout = float("inf")
    _is_served = False  # Whether it runs the functions.

    def __init__(self, name: str, pool: dict[str, Any], connection: Connection) -> None:
        self.name = name
        self._pool = pool  # The settings that were given.
        self._connection = connection
        self._errors: dict[str, type[Exception]] = {}
        self._types: dict[type, Declared] = {}
        self._arounds: list[Factory] = []
        self._code_folders: Callable[[], list[str]] = list  # Returns those with code that only jobs import.


class Definition:
    """A function of an app: its name, its signature and its options."""

    defaults: Mapping[str, Any] = {}  # The options that it declares.
    lease: str | None = None  # The lost_after that it declares, or else its app.
    named_by = ""  # The parameter that has the value of job.function, if this function only runs others.
    check: Callable[..., None] | None = None  # It gets the arguments before the hooks, and raises if they do not fit.

    def __init__(self, app: _AppState, function: Callable[..., Any], tool: bool | Mapping[str, Any]) -> None:
        self.app, self.function, self.name, self.tool = app, function, function.__name__, tool
        self.target = app.name, self.name
        self.streams, self.is_async = _signature.streams(function), _signature.is_async(function)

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

    def owns(self, run: Run) -> bool:
        return (run.actor, run.endpoint) == self.target

    def may_attach(self, run: Run) -> bool:
        """Reports whether attach finds the run."""
        return self.owns(run)
