"""A class of an app, with one instance and one process for each key."""

from __future__ import annotations

import functools
import inspect
import os
import re
import types
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, NoReturn, TypeVar, cast, overload
from urllib.parse import unquote

from typing_extensions import Concatenate, Self

from . import _wire
from ._endpoint import Endpoint
from ._function import Function, P, R, StreamFunction
from ._handler import current_job, helper

if TYPE_CHECKING:
    from ._app import App

NOT_STARTED = "The entity could not start.\n"  # This begins the traceback of a failed __init__.

F = TypeVar("F")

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


class EntityInfo(NamedTuple):
    """What the process of an entity knows about itself."""

    key: str
    owner: str
    """Whose key it is. It is empty with shared_keys."""
    fence: int
    """A number that is higher for each later process of the key."""


def current_entity() -> EntityInfo | None:
    """Returns the key that this process serves, or None if it serves no entity of an app."""
    return Kind.info


class Kind:
    """A class of an app, and its pool."""

    info: EntityInfo | None = None  # Of the entity that this process serves.
    is_served = False  # Whether that is one of this class.

    def __init__(self, app: App, cls: type, pool: dict[str, Any]) -> None:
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

    # The worker's side

    def start(self) -> None:
        """Makes the instance, and enters it. If that fails, the first call gets the error, and ends the process."""
        key, owner = (
            unquote(os.environ[name], errors="surrogateescape") for name in ("TANDEM_KEY", "TANDEM_KEY_OWNER")
        )
        Kind.info, self.is_served = EntityInfo(key, owner, int(os.environ["TANDEM_FENCE"])), True
        self._exit: Callable[..., Any] | None = None
        for endpoint in self.endpoints.values():
            endpoint.signature  # noqa: B018 # It is that of the method, whatever takes its place.
        try:
            instance = self.cls()
            if hasattr(instance, "__aenter__"):
                helper()._worker.get_loop().run_until_complete(instance.__aenter__())
            elif hasattr(instance, "__enter__"):
                instance.__enter__()
        except Exception as error:
            vars(error)["_tandem_heading"] = NOT_STARTED
            for endpoint in self.endpoints.values():
                endpoint.function = functools.partial(_fail, error)
            return
        self._exit = getattr(instance, "__aexit__", None) or getattr(instance, "__exit__", None)
        for name, endpoint in self.endpoints.items():
            endpoint.function = getattr(self.cls, name).__get__(instance)

    def end(self) -> Any:
        return self._exit and self._exit(None, None, None)


def _fail(error: Exception, /, *args: Any, **kwargs: Any) -> NoReturn:
    current_job().retire(f"the entity could not start: {type(error).__name__}")
    raise error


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


class Entity:
    """A base class that tells type checkers about `of`. A class with @app.entity works without it."""

    @classmethod
    def of(cls, key: str) -> Self:
        """Returns a handle for the instance that has the key. The first call through any handle starts it.

        The handle has the public methods of the class, and no attributes, properties, static methods or class methods.
        You can copy or pickle it, but not pass it to a remote call: pass the key. A key of 3000 bytes always fits.
        It remembers the process that first answers it, for each owner, and raises StateGone once if that is gone.
        A call that loses its machine raises ConnectionLost, and the next one StateGone.
        """
        if not (kind := vars(cls).get("_tandem_kind")):
            raise TypeError(f"{cls.__name__} belongs to no app: put @app.entity above it")
        from ._handle import Handle  # Most workers call nothing, and do without the client.

        return cast("Self", Handle(kind, key))


def attach(kind: Kind) -> None:
    """Gives the class its method of."""
    of = vars(Entity)["of"]
    if inspect.getattr_static(kind.cls, "of", of) is not of:
        raise TypeError(f"{kind.cls.__name__}.of must return a handle for a key, so give that member another name")
    cls: Any = kind.cls
    cls.of, cls._tandem_kind = of, kind


if TYPE_CHECKING:

    class _Method(Generic[F]):
        def __get__(self, instance: object, owner: type | None = None) -> F: ...


@overload
def method(  # type: ignore[overload-overlap]
    f: Callable[Concatenate[Any, P], AsyncIterator[R]], /
) -> _Method[StreamFunction[P, R, AsyncIterator[R]]]: ...
@overload
def method(f: Callable[Concatenate[Any, P], Iterator[R]], /) -> _Method[StreamFunction[P, R, Iterator[R]]]: ...  # type: ignore[overload-overlap]
@overload
def method(
    f: Callable[Concatenate[Any, P], Coroutine[Any, Any, R]], /
) -> _Method[Function[P, R, Coroutine[Any, Any, R]]]: ...
@overload
def method(f: Callable[Concatenate[Any, P], R], /) -> _Method[Function[P, R, R]]: ...
def method(f: Any, /) -> Any:
    """Tells type checkers about the remote calls of a method of an Entity. It returns f as it is."""
    return f
