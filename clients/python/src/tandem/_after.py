"""Gives the results and errors in `job.after` the types that their functions declare."""

from __future__ import annotations

import functools
from collections.abc import Mapping
from typing import Any

from . import _errors, _raised, _wire
from ._app import APPS, App
from ._endpoint import Endpoint
from ._signature import Signature


def parse_line(own: App, text: bytes) -> Any:
    """Reads a line of the node's answer, for a job of the app own."""
    line = _wire.from_json(text)
    app, endpoints = _find(own, line.get("actor", ""))
    if problem := line.get("problem"):
        error = _errors.from_problem(problem, line.get("id", ""))
        declared = (app or own)._errors
        line["error"] = _raised.restore(error, declared) if isinstance(error, _errors.RemoteError) else error
    elif not line.get("end"):
        endpoint = endpoints.get(line.get("endpoint", ""))
        signature = endpoint.signature if endpoint else _untyped()
        read = signature.read_returned if endpoint and endpoint.streams else signature.read_result
        line["result"] = read(line.get("result"), line["format"] == _wire.TAGS if "format" in line else None)
    return line


def _find(own: App, actor: str) -> tuple[App | None, Mapping[str, Endpoint]]:
    """Returns the app of an actor, and its functions or the methods of its entity, if those are imported."""
    from ._data import entity  # Most workers do without that module.

    for app in own, *APPS:
        if app.name == actor:
            return app, app._endpoints
        for kind in app._kinds.values():
            if actor.startswith(entity(kind.name, "")):
                return app, kind.endpoints
    return None, {}


@functools.cache
def _untyped() -> Signature:
    """Returns the signature for a function that this process has not imported."""

    def earlier_run() -> Any: ...

    return Signature(earlier_run)
