"""Carries the exception of a function to its caller. Only a class that the app declares is made there."""

from __future__ import annotations

import contextlib
import inspect
import json
import traceback
import typing
from collections.abc import Mapping
from typing import Any

from . import _tagged, _wire
from ._errors import BadValue, RemoteError
from ._values import Codec, warn_of

Declared = Mapping[str, type[Exception]]  # By name.

_DETAILS = "\nThe exception as data: "  # This begins the last line of a traceback.
# Limit (python): Message, traceback and data of a function's exception: {} characters each. Text is cut, and attributes
# are left out.
_MAX_TEXT = 24 << 10  # Characters of a message, of a traceback, and of the data. Together they fit into any error.


def describe(error: Exception, declared: Declared, is_exact: bool) -> dict[str, Any]:
    """Returns the members of the worker's frame for error."""
    frames = error.__traceback__
    while frames and frames.tb_next and frames.tb_frame.f_globals.get("__package__") == __package__:
        frames = frames.tb_next  # The reader wants to see the function, not how it was called.
    trace = "".join(traceback.format_exception(type(error), error, frames))[-_MAX_TEXT:]
    trace = vars(error).get("_tandem_heading", "") + trace
    kind = next((kind for kind in type(error).__mro__ if declared.get(kind.__name__) is kind), None)
    if kind and is_exact:
        data, unsent = _write(error, kind)
        trace += "".join(f"Not sent: {why}\n" for why in unsent) + _DETAILS + data
    name = vars(error).get("_tandem_type") or (kind or type(error)).__name__  # Django wants the whole path.
    members = {"type": name, "message": _text(error)[:_MAX_TEXT], "trace": trace}
    return {**members, "code": "expected"} if kind else members


def _text(error: Exception) -> str:
    try:
        return str(error.args[0] if isinstance(error, RemoteError) else error)  # Its traceback is in the trace.
    except Exception:
        return type(error).__name__


def _write(error: Exception, kind: type) -> tuple[str, list[str]]:
    """Returns the arguments and the attributes of error as JSON, and why some are left out."""
    hints, written, unsent = _hints(kind), {"args": {"$tuple": [_text(error)[:1000]]}}, []
    args = OSError.__reduce__(error)[1] if isinstance(error, OSError) else error.args  # These include a file's name.
    for name, value in {**_slots(error), **vars(error), "args": args}.items():
        if name.startswith("_tandem"):
            continue
        parts: list[Any] = []
        try:
            data = Codec(name, hints.get(name, Any)).write(value, parts)
            more = {**written, name: _tagged.copied(_tagged.pack(data, parts))}
            if len(_wire.to_json(more)) > _MAX_TEXT:
                raise BadValue(f"{name} is too large for an error")
            written = more
        except Exception as why:  # The function's exception must not give way to this one.
            unsent.append(str(why) if isinstance(why, BadValue) else f"{name} has an annotation that pydantic refuses")
    return _wire.to_json(written).decode(), unsent


def _slots(error: Exception) -> dict[str, Any]:
    """Returns the attributes that are not in its __dict__, such as the name of an ImportError."""
    members = [item for kind in type(error).__mro__ for item in vars(kind).items()]
    names = [name for name, member in members if inspect.ismemberdescriptor(member) and name[:2] != "__"]
    is_own = hasattr(error, "__slots__")  # For a built-in class, None stands for a missing value.
    return {n: getattr(error, n) for n in names if hasattr(error, n) and (is_own or getattr(error, n) is not None)}


def _hints(kind: type) -> dict[str, Any]:
    """Returns the annotations of the class, and else those of its __init__."""
    hints: dict[str, Any] = {}
    for source in kind.__init__, kind:  # type: ignore[misc]
        with contextlib.suppress(NameError, TypeError):
            hints.update(typing.get_type_hints(source, include_extras=True))
    hints.pop("args", None)
    return hints


def restore(remote: RemoteError, declared: Declared) -> Exception:
    """Returns the declared exception that the function has raised, with remote as its cause; or else remote."""
    trace, found, data = remote.traceback.rpartition(_DETAILS)
    if not found or not (kind := declared.get(remote.type)):
        return remote
    dropped: set[str] = set()
    try:
        hints, members = _hints(kind), json.loads(data).items()
        state = {name: Codec(name, hints.get(name, Any)).read(*_tagged.unpack(item), dropped) for name, item in members}
        args = state.pop("args")
        built_in: Any = next(base for base in kind.__mro__ if base.__module__ == "builtins")
        error: Exception = built_in.__new__(kind, *args)
        built_in.__init__(error, *args)  # Its own __init__ may take other arguments than it keeps.
        for name, value in state.items():
            BaseException.__setattr__(error, name, value)  # A frozen dataclass refuses assignments.
    except (ValueError, TypeError, LookupError, AttributeError):  # The worker has another version of the class.
        return remote
    warn_of(dropped, f"the exception {kind.__name__}")
    remote.traceback = trace
    BaseException.__setattr__(error, "__cause__", remote.with_traceback(None))
    return error
