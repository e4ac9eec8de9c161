"""Client, which blocks. Its methods are those of AsyncClient, with their signatures and documentation."""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Generic, TypeVar, cast

from ._client import AsyncClient
from ._data import Output
from ._gateway import Verify
from ._io import BlockingIO, Work, complete
from ._job import AsyncJob
from ._map import AsyncResults
from ._wire import Seconds, Target

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec, Self  # Type checkers bring it along.

    P = ParamSpec("P")

T = TypeVar("T")
R = TypeVar("R")
V = TypeVar("V")


def _converting(
    method: Callable[Concatenate[Any, P], T], convert: Callable[[T], R]
) -> Callable[Concatenate[Any, P], R]:
    """Returns a method that calls method on self._inner, and converts the result."""

    @functools.wraps(method)
    def converted(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return convert(getattr(self._inner, method.__name__)(*args, **kwargs))

    return converted


def _blocking(method: Callable[Concatenate[Any, P], Work[T]]) -> Callable[Concatenate[Any, P], T]:
    return _converting(method, complete)


class _Block(Generic[V]):
    """A with block to iterate over. A loop without a with statement is a block of its own."""

    _inner: AsyncJob[V] | AsyncResults

    def __enter__(self) -> Self:
        complete(self._inner.__aenter__())
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        complete(self._inner.__aexit__(kind, error, traceback))

    def __iter__(self) -> Iterator[V]:
        return self if self._inner._is_entered else self._in_own_block()

    def _in_own_block(self) -> Iterator[V]:
        with self:
            yield from self

    def __next__(self) -> V:
        try:
            return cast(V, complete(self._inner.__anext__()))
        except StopAsyncIteration:
            raise StopIteration from None


class Job(_Block[V]):
    """Work that runs while its `with` block does. Iterate over it to get its values as they arrive.

    If the block is left before the work has ended, the work is canceled with the reason, and the block waits for its
    end. One thread may read a job while others send to it or cancel it.
    """

    _inner: AsyncJob[V]

    def __init__(self, inner: AsyncJob[V]) -> None:
        self._inner = inner

    def __repr__(self) -> str:
        return repr(self._inner)

    @property
    def id(self) -> str:
        """The id that `node cancel` and `node explain` take."""
        return self._inner.id

    @property
    def first(self) -> Any:
        """The value with which an endpoint in Go has started."""
        return self._inner.first

    @property
    def seq(self) -> int:
        """Of a run: the number of the last frame that was read. `attach` takes it as `after`."""
        return self._inner.seq

    result = _blocking(AsyncJob[Any].result)
    save = _blocking(AsyncJob[Any].save)
    send = _blocking(AsyncJob[Any].send)
    end_input = _blocking(AsyncJob[Any].end_input)
    cancel = _blocking(AsyncJob[Any].cancel)


class Results(_Block[Any]):
    """The results of `map`. Leaving its block cancels the work that still runs, and waits for its end."""

    def __init__(self, inner: AsyncResults) -> None:
        self._inner = inner


class _BlockingClient(AsyncClient):
    _new_io = BlockingIO

    def _caller(self, target: Target, timeout: Seconds | None) -> Callable[[Any], Any]:
        return lambda arg: complete(self.call(target, arg, timeout=timeout))


class Client:
    """A client of a Tandem gateway. Any number of threads may share it. AsyncClient documents the arguments."""

    def __init__(
        self,
        url: str | None = None,
        token: str | None = None,
        *,
        on_behalf_of: str | None = None,
        verify: Verify = True,
        retry: Seconds = 30,
        parent: bool = True,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        self._inner = _BlockingClient(
            url, token, on_behalf_of=on_behalf_of, verify=verify, retry=retry, parent=parent, headers=headers
        )

    def __repr__(self) -> str:
        return repr(self._inner)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    close = _blocking(AsyncClient.close)
    call = _blocking(AsyncClient.call)
    stream = _converting(AsyncClient.stream, Job[Any])
    exec = _blocking(AsyncClient.exec)
    spawn = _converting(AsyncClient.spawn, Job[Output])
    map = _converting(AsyncClient.map, Results)
    start = _blocking(AsyncClient.start)
    start_exec = _blocking(AsyncClient.start_exec)
    runs = _blocking(AsyncClient.runs)
    get_run = _blocking(AsyncClient.get_run)
    wait = _blocking(AsyncClient.wait)
    attach = _converting(AsyncClient.attach, Job[Any])
    cancel = _blocking(AsyncClient.cancel)
