"""Client, which blocks. Its methods are those of AsyncClient, with their signatures and documentation."""

from __future__ import annotations

import copy
import functools
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Generic, TypeVar, cast

from ._address import Verify
from ._client import AsyncClient
from ._data import Output
from ._io import IO, Work
from ._io_blocking import BlockingIO, complete
from ._job import AsyncJob
from ._map import AsyncResults
from ._outage import DEFAULT_RETRY
from ._submit import AsyncCall
from ._wire import Seconds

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
    name = method.__name__

    @functools.wraps(method)
    def converted(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return convert(getattr(self._inner, name)(*args, **kwargs))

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

    def __next__(self) -> V:
        if values := self._inner._values:  # A coroutine for each value would take longer than parsing it.
            value: V = values.popleft()
            return value
        return super().__next__()

    @property
    def id(self) -> str:
        """The id that `tandem cancel` and `tandem explain` take."""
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


class Call(Generic[R]):
    """Work that `submit` or `submit_exec` has started. Any thread may wait for it or cancel it."""

    def __init__(self, inner: AsyncCall[R]) -> None:
        self._inner = inner

    def __repr__(self) -> str:
        return repr(self._inner)

    @property
    def id(self) -> str:
        """The id that `tandem cancel` and `tandem explain` take. It is empty until the gateway has answered."""
        return self._inner.id

    def result(self, timeout: Seconds | None = None) -> R:
        return complete(self._inner.result(timeout))

    result.__doc__ = AsyncCall.result.__doc__
    done = _blocking(AsyncCall[Any].done)
    cancel = _blocking(AsyncCall[Any].cancel)


def _submitted(work: Work[AsyncCall[R]]) -> Call[R]:
    return Call(complete(work))


class _BlockingClient(AsyncClient):
    @staticmethod
    def _new_io() -> IO:
        return BlockingIO()


class Client:
    """A client of a Tandem gateway. Any number of threads may share it. AsyncClient documents the arguments.

    The client raises ValueError if it finds no cluster. It sends a saved token only to the saved gateway, and trusts
    only the saved authority there. It follows changes of $TANDEM_TOKEN_FILE and of a saved token. It finds
    `tandem local` again after a restart. Make a new client if a saved cluster has a new address or authority.

    If the gateway has never answered, retries end after one second. The logger "tandem" reports each retry as INFO.
    wait and attach outlast any outage, and log a WARNING. If the gateway has never answered, that needs a saved
    cluster or a timeout.
    A silent gateway raises ConnectionLost after about a minute, or after two for requests that read or cancel.
    Behind a load balancer, let the balancer close the connections of a gateway that fails its checks.

    The client follows $HTTPS_PROXY, $HTTP_PROXY, $ALL_PROXY and $NO_PROXY, except for a gateway on this machine.
    A proxy may be http://, https:// or socks5://. Its certificate is checked against the default authorities.

    If the program uses OpenTelemetry, work joins the active span and gets the active baggage.
    A forked child may use the client for work of its own. It shares no connection and no job with its parent.

    In a job, a URL, a token or use replaces the job's token. A task that serves several jobs needs such a token, and
    parent=False. With the header "X-Tandem-Wait": "false", a call raises Unavailable at once if no worker is free.
    """

    def __init__(
        self,
        url: str | None = None,
        token: str | None = None,
        *,
        use: str | None = None,
        on_behalf_of: str | None = None,
        verify: Verify = True,
        retry: Seconds = DEFAULT_RETRY,
        queue_timeout: Seconds | None = None,
        parent: bool = True,
        headers: Mapping[str, str] | None = None,
        max_submitted: int = 64,
    ) -> None:
        self._inner = _BlockingClient(
            url,
            token,
            use=use,
            on_behalf_of=on_behalf_of,
            verify=verify,
            retry=retry,
            queue_timeout=queue_timeout,
            parent=parent,
            headers=headers,
            max_submitted=max_submitted,
        )

    def __repr__(self) -> str:
        return repr(self._inner)

    def with_options(self, *, on_behalf_of: str | None = None, headers: Mapping[str, str] | None = None) -> Self:
        view = copy.copy(self)
        view._inner = self._inner.with_options(on_behalf_of=on_behalf_of, headers=headers)
        return view

    with_options.__doc__ = AsyncClient.with_options.__doc__

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        complete(self._inner.__aexit__(kind, error, traceback))

    close = _blocking(AsyncClient.close)
    call = _blocking(AsyncClient.call)
    submit = _converting(AsyncClient.submit, _submitted)
    stream = _converting(AsyncClient.stream, Job[Any])
    exec = _blocking(AsyncClient.exec)
    submit_exec = _converting(AsyncClient.submit_exec, _submitted)
    spawn = _converting(AsyncClient.spawn, Job[Output])
    map = _converting(AsyncClient.map, Results)
    start = _blocking(AsyncClient.start)
    start_exec = _blocking(AsyncClient.start_exec)
    runs = _blocking(AsyncClient.runs)
    get_run = _blocking(AsyncClient.get_run)
    wait = _blocking(AsyncClient.wait)
    attach = _converting(AsyncClient.attach, Job[Any])
    cancel = _blocking(AsyncClient.cancel)
    retry = _blocking(AsyncClient.retry)
    get_batch = _blocking(AsyncClient.get_batch)
    pause_batch = _blocking(AsyncClient.pause_batch)
    resume_batch = _blocking(AsyncClient.resume_batch)
    limit_batch = _blocking(AsyncClient.limit_batch)
    set_batch_size = _blocking(AsyncClient.set_batch_size)
    retry_batch = _blocking(AsyncClient.retry_batch)
    add_schedule = _blocking(AsyncClient.add_schedule)
    schedules = _blocking(AsyncClient.schedules)
    pause_schedule = _blocking(AsyncClient.pause_schedule)
    resume_schedule = _blocking(AsyncClient.resume_schedule)
    run_schedule = _blocking(AsyncClient.run_schedule)
    remove_schedule = _blocking(AsyncClient.remove_schedule)
