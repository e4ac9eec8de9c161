"""The class of an entity as a pool: its methods and its settings."""

from __future__ import annotations

import functools
import inspect
import re
import types
from collections.abc import Callable, Iterator
from datetime import timedelta
from typing import Any

from . import _wire
from ._definition import _AppState
from ._endpoint import Endpoint

NOT_STARTED = "The entity could not start.\n"  # This begins the traceback of a failed __init__.

# A pool with per_key refuses these settings. An entity does not inherit them from its app.
_REFUSED = {
    "concurrency": "each key takes one call at a time",
    "slots": "its processes have keys; workers limits how many a machine runs",
    "further_workers": "each key has one process",
    "recycle": "that would end a key and its state between two calls; use idle, or limits",
    "fair": "each key has its own process and queue",
    "per_owner": "each key has its own process and queue",
    "idle_timeout": "that setting is called idle here",
    **dict.fromkeys(("command", "protocol", "endpoints", "per_key"), "it sets that itself"),
}
_DURATION = re.compile(r"(?=.*[1-9])((\d+\.?\d*|\.\d+)(ns|us|µs|ms|s|m|h))+", re.ASCII)


class Kind:
    """A class of an app, and its pool."""

    served_key: str | None = None  # The key of this class that this process serves.

    def __init__(self, app: _AppState, cls: type, pool: dict[str, Any]) -> None:
        self.app, self.cls, self.name = app, cls, f"{app.name}.{cls.__name__}"
        inherited = {key: value for key, value in app._pool.items() if key not in (*_REFUSED, "workers", "queue")}
        self.pool = {**inherited, **pool, "per_key": True}
        self.endpoints = {name: Endpoint(app, _as_method(cls, name, f), False) for name, f in _methods(cls)}
        self.check()

    def check(self) -> None:
        """Raises TypeError if the class cannot be an entity. Another decorator may still change it after the app's."""
        name = self.cls.__name__
        if not self.endpoints:
            raise TypeError(f"the entity {name} has no public method, so nobody could call it")
        if inspect.isabstract(self.cls):
            raise TypeError(f"the entity {name} is abstract, so no process could make an instance")
        try:
            inspect.signature(self.cls).bind()
        except TypeError as error:
            why = "a key starts without arguments; __init__ gets its key from tandem.current_entity()"
            raise TypeError(f"{name}(): {error}: {why}") from None
        except ValueError:  # It has the __init__ of a built-in class.
            pass


def _methods(cls: type) -> Iterator[tuple[str, Any]]:
    """Yields the public methods of instances, also the inherited ones."""
    for name in dir(cls):
        member = inspect.getattr_static(cls, name, None)
        is_public = not name.startswith("_") and not isinstance(member, (staticmethod, classmethod))
        if is_public and callable(member) and hasattr(member, "__get__") and inspect.isfunction(inspect.unwrap(member)):
            yield name, member


def _as_method(cls: type, name: str, function: Any) -> Callable[..., Any]:
    """Returns something that has the signature of function without self. Nobody calls it."""
    first = next(iter(inspect.signature(function).parameters.values()), None)
    if not first or first.kind in (first.KEYWORD_ONLY, first.VAR_KEYWORD):
        raise TypeError(f"{cls.__name__}.{name} lacks the parameter self")
    if hasattr(function, "remote"):
        raise TypeError(f"{cls.__name__}.{name} needs no @app.function: each public method of an entity can be called")
    named = functools.update_wrapper(functools.partial(function), function)
    named.__name__ = name  # An alias or a decorator may have another.
    return types.MethodType(named, cls)


def settings_of(idle: str | _wire.Seconds | None, pool: dict[str, Any]) -> dict[str, Any]:
    """Checks the arguments of App.entity, and returns those that are given as settings of a pool."""
    if refused := pool.keys() & _REFUSED.keys():
        raise TypeError(f"an entity takes no {min(refused)}: {_REFUSED[min(refused)]}")
    if (workers := pool["workers"]) is not None and (type(workers) is not int or workers < 1):
        raise ValueError(f"workers is the most keys on one machine, and at least 1, unlike {workers!r}")
    seconds = idle.total_seconds() if isinstance(idle, timedelta) else idle
    text = f"{seconds:.3f}s" if isinstance(seconds, (int, float)) and not isinstance(seconds, bool) else seconds
    if text is not None and not (isinstance(text, str) and _DURATION.fullmatch(text)):
        raise ValueError(f'idle is a time above zero, like "90s", "1h30m", 600 or a timedelta, unlike {idle!r}')
    return {key: value for key, value in {**pool, "idle_timeout": text}.items() if value is not None}
