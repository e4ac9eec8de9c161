"""Gives the results and errors in `job.after` the types that their functions declare."""

from __future__ import annotations

import functools
from typing import Any

from . import _errors, _raised, _wire
from ._app import APPS, App
from ._signature import Signature


def parse_line(own: App, text: bytes) -> Any:
    """Reads a line of the node's answer, for a job of the app own."""
    line = _wire.from_json(text)
    app = next((app for app in (own, *APPS) if app.name == line.get("actor")), None)
    if problem := line.get("problem"):
        error = _errors.from_problem(problem, line.get("id", ""))
        declared = (app or own)._errors
        line["error"] = _raised.restore(error, declared) if isinstance(error, _errors.RemoteError) else error
    elif not line.get("end"):
        endpoint = app._endpoints.get(line.get("endpoint")) if app else None
        signature = endpoint.signature if endpoint else _untyped()
        read = signature.read_returned if endpoint and endpoint.streams else signature.read_result
        line["result"] = read(line.get("result"), line["format"] == _wire.TAGS if "format" in line else None)
    return line


@functools.cache
def _untyped() -> Signature:
    """Returns the signature for a function that this process has not imported."""

    def earlier_run() -> Any: ...

    return Signature(earlier_run)
