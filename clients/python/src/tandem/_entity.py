"""A class of an app, with one instance and one process for each key."""

from __future__ import annotations

import functools
import inspect
import os
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, NoReturn, TypeVar, cast, overload
from urllib.parse import unquote

from typing_extensions import Concatenate, Self

from ._function import Function, P, R, StreamFunction
from ._handler import current_job, helper
from ._kind import NOT_STARTED, Kind

F = TypeVar("F")


class EntityInfo(NamedTuple):
    """What the process of an entity knows about itself."""

    key: str
    owner: str
    """Whose key it is. It is empty with shared_keys."""
    fence: int
    """A number that is higher for each later process of the key."""


def current_entity() -> EntityInfo | None:
    """Returns the key that this process serves, or None if it serves no entity of an app."""
    return ServedEntity.info


class ServedEntity:
    """The entity that this process serves."""

    info: EntityInfo | None = None

    def __init__(self, kind: Kind) -> None:
        self._kind = kind

    def start(self) -> None:
        """Makes the instance, and enters it. If that fails, the first call gets the error, and ends the process."""
        key, owner = (
            unquote(os.environ[name], errors="surrogateescape") for name in ("TANDEM_KEY", "TANDEM_KEY_OWNER")
        )
        ServedEntity.info = EntityInfo(key, owner, int(os.environ["TANDEM_FENCE"]))
        self._kind.served_key = key
        self._exit: Callable[..., Any] | None = None
        for endpoint in self._kind.endpoints.values():
            endpoint.signature  # noqa: B018 # It is that of the method, whatever takes its place.
        try:
            instance = self._kind.cls()
            if hasattr(instance, "__aenter__"):
                helper()._worker.get_loop().run_until_complete(instance.__aenter__())
            elif hasattr(instance, "__enter__"):
                instance.__enter__()
        except Exception as error:
            vars(error)["_tandem_heading"] = NOT_STARTED
            for endpoint in self._kind.endpoints.values():
                endpoint.function = functools.partial(_fail, error)
            return
        self._exit = getattr(instance, "__aexit__", None) or getattr(instance, "__exit__", None)
        for name, endpoint in self._kind.endpoints.items():
            endpoint.function = getattr(self._kind.cls, name).__get__(instance)

    def end(self) -> Any:
        """Calls __exit__ or __aexit__ of the instance, if it has started. The worker awaits the result if need be."""
        return self._exit and self._exit(None, None, None)


def _fail(error: Exception, /, *args: Any, **kwargs: Any) -> NoReturn:
    """Replaces each method of an entity that could not start."""
    current_job().retire(f"the entity could not start: {type(error).__name__}")
    raise error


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
