"""The context managers that an app puts around each job."""

from __future__ import annotations

import contextlib
import inspect
from collections.abc import Callable, Sequence
from typing import Any

Factory = Callable[[], Any]  # It returns a context manager.


def factory_of(hook: Callable[[], Any]) -> Factory:
    if inspect.isasyncgenfunction(hook):
        return contextlib.asynccontextmanager(hook)
    if inspect.isgeneratorfunction(hook):
        return contextlib.contextmanager(hook)
    is_manager = hasattr(type(hook), "__enter__") or hasattr(type(hook), "__aenter__")
    if not callable(hook) or is_manager or inspect.iscoroutinefunction(hook):
        raise TypeError(f"app.around takes a function that yields once or returns a context manager, unlike {hook!r}")
    return hook


def check(factories: Sequence[Factory], plain: str) -> None:
    """Raises TypeError if a hook cannot run around the plain function with that name."""
    for factory in factories:
        if inspect.isasyncgenfunction(inspect.unwrap(factory)):
            raise TypeError(f"{factory.__name__} is async, so it cannot run around {plain}: make both plain, or async")


class Around:
    """Enters a context manager of each factory. None of them can swallow an exception, since the job has no result."""

    _stack: Any = None

    def __init__(self, factories: Sequence[Factory]) -> None:
        self._factories = factories

    def __enter__(self) -> None:
        if self._factories:
            with contextlib.ExitStack() as stack:
                for factory in self._factories:
                    stack.enter_context(_Passing(factory))
                self._stack = stack.pop_all()

    def __exit__(self, *error: object) -> None:
        if self._stack:
            self._stack.__exit__(*error)

    async def __aenter__(self) -> None:
        if self._factories:
            async with contextlib.AsyncExitStack() as stack:
                for factory in self._factories:
                    await stack.enter_async_context(_Passing(factory))
                self._stack = stack.pop_all()

    async def __aexit__(self, *error: object) -> None:
        if self._stack:
            await self._stack.__aexit__(*error)


class _Passing:
    """One context manager, plain or async, whose result of __exit__ is ignored."""

    def __init__(self, factory: Factory) -> None:
        self._factory, self._inner = factory, factory()
        self._is_async = hasattr(self._inner, "__aenter__")

    def __enter__(self) -> None:
        if not hasattr(self._inner, "__enter__"):
            name = getattr(self._factory, "__name__", self._factory)
            raise TypeError(f"app.around: {name} must yield once or return a context manager, not {self._inner!r}")
        self._inner.__enter__()

    def __exit__(self, *error: object) -> None:
        self._inner.__exit__(*error)

    async def __aenter__(self) -> None:
        if self._is_async:
            await self._inner.__aenter__()
        else:
            self.__enter__()

    async def __aexit__(self, *error: object) -> None:
        if self._is_async:
            await self._inner.__aexit__(*error)
        else:
            self.__exit__(*error)
