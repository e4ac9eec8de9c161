"""What a function of an app offers besides a plain call."""

from __future__ import annotations

import math
import uuid
import warnings
from collections.abc import AsyncIterable, AsyncIterator, Callable, Generator, Iterable, Iterator
from typing import TYPE_CHECKING, Any, Generic, Literal, TypeVar, overload

from typing_extensions import Concatenate, ParamSpec, Self, Unpack

from . import _repeats
from ._background import RunOptions, headers_of
from ._cron import Cron, add_schedule, remove_schedule
from ._errors import BadValue, Error, OutputLost
from ._io import Work
from ._io_blocking import complete
from ._logs import Logs
from ._options import Options
from ._parent import _handler_job
from ._unformatted import format_of_arguments
from ._wire import TAGS, LostAfter, Seconds

if TYPE_CHECKING:
    from ._calls import Caller
    from ._data import Run, Schedule, Stopped
    from ._endpoint import Endpoint

P = ParamSpec("P")
R = TypeVar("R")  # What the caller of a remote call gets.
L = TypeVar("L")  # What a plain call returns.

_NO_TIMEOUT = "3650d"


class Method(Generic[P, R]):
    """Call it from blocking code, or await its aio."""

    def __init__(self, work: Callable[..., Work[R]]) -> None:
        self._work = work  # It takes whether the caller blocks, and then the arguments.

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        try:
            return complete(self._work(True, *args, **kwargs))
        except Error as error:  # The reader wants to see the call and the remote traceback, not this package.
            raise error.with_traceback(None)  # noqa: B904 # It is the same error.

    async def aio(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Does the same for asyncio."""
        try:
            return await self._work(False, *args, **kwargs)
        except Error as error:
            raise error.with_traceback(None)  # noqa: B904


class Values(Generic[R]):
    """Values that arrive one by one. Read them with `for` or `async for`; the work starts then.

    Leaving the loop cancels the work. A `with` or `async with` block around the loop also waits for its end.
    """

    _source: Any = None  # It is like an AsyncJob.
    _is_in_block = False

    def __init__(self, open: Callable[[bool], Any]) -> None:
        self._open = open  # It takes whether the reader blocks.

    @property
    def id(self) -> str:
        """Of a stream in a block: the id that `tandem cancel` and `tandem explain` take."""
        return str(getattr(self._source, "id", ""))

    @property
    def result(self) -> Any:
        """Of a stream that was read to its end: what the generator has returned. It may raise BadValue."""
        if not hasattr(self._source, "returned"):
            raise RuntimeError("only a stream that was read to its end has a result")
        if self._source.refusal:
            raise self._source.refusal
        return self._source.returned

    async def _enter(self, is_blocking: bool) -> Self:
        if self._source:
            raise RuntimeError("these values can be read only once")
        self._source = self._open(is_blocking)
        await self._source.__aenter__()
        self._is_in_block = True
        return self

    def __enter__(self) -> Self:
        return complete(self._enter(True))

    async def __aenter__(self) -> Self:
        return await self._enter(False)

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        complete(self.__aexit__(kind, error, traceback))

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self._is_in_block = False
        await self._source.__aexit__(kind, error, traceback)

    def __iter__(self) -> Iterator[R]:
        return self if self._is_in_block else self._in_own_block()

    def __aiter__(self) -> AsyncIterator[R]:
        return self if self._is_in_block else self._in_own_async_block()

    def _in_own_block(self) -> Generator[R, None, Any]:
        with self:
            return (yield from self)

    async def _in_own_async_block(self) -> AsyncIterator[R]:
        async with self:
            async for value in self:
                yield value

    def __await__(self) -> Generator[Any, None, AsyncIterator[R]]:
        """Waits for the first value, and returns all values. So a web app learns of an error before it answers."""
        return self._begun().__await__()

    async def _begun(self) -> AsyncIterator[R]:
        async def values() -> AsyncIterator[Any]:
            async with self:
                try:
                    first = [await self.__anext__()]
                except StopAsyncIteration:
                    first = []
                yield None
                for value in first:
                    yield value
                async for value in self:
                    yield value

        begun = values()
        await begun.__anext__()
        return begun

    def __next__(self) -> R:
        try:
            return complete(self.__anext__())
        except StopAsyncIteration:
            raise StopIteration(getattr(self._source, "returned", None)) from None

    async def __anext__(self) -> R:
        if not self._is_in_block:
            raise RuntimeError("the work does not run: read its values in a loop, or inside a with statement")
        value: R = await self._source.__anext__()
        return value


class _Stream:
    """Reads the values of a job by their annotation."""

    id = ""
    returned: Any  # It is set at the end.
    refusal: BadValue | None = None  # Why what the generator has returned did not arrive.

    def __init__(self, caller: Caller, open: Callable[[], Work[tuple[Any, bool | None]]]) -> None:
        self._caller, self._open = caller, open  # open returns an entered job, and whether its values have tags.

    async def __aenter__(self) -> None:
        self._job, self._is_exact = await self._open()
        self.id = self._job.id

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._job.__aexit__(kind, error, traceback)

    async def __anext__(self) -> Any:
        signature = self._caller.endpoint.signature
        try:
            message = await self._caller.restoring(self._job.__anext__())
        except StopAsyncIteration:
            if not hasattr(self, "returned"):
                try:
                    self.returned = signature.read_returned(await self._job.result(), self._is_exact)
                except BadValue as error:
                    self.returned, self.refusal = None, error
                    warnings.warn(str(error), stacklevel=1)
            raise
        return signature.read_result(message, self._is_exact)


class FunctionRun(Generic[R]):
    """A run of a function: it goes on without the program that has started it. Each method also has an aio."""

    def __init__(self, endpoint: Endpoint, id: str, options: Options | None = None) -> None:
        from ._claim import Claim  # Most workers call nothing, and do without the client.

        self._endpoint = endpoint
        # The other options are about the start of a run.
        self._options = Options(on_behalf_of=options.on_behalf_of, logs=options.logs) if options else Options()
        self._claim = Claim(endpoint, id)

    @property
    def id(self) -> str:
        """The id that `attach`, `tandem wait` and `tandem cancel` take. It raises NotFound for a part of an id."""
        return self._claim.for_others()

    def __repr__(self) -> str:
        return f"<run {self._claim.given} of {self._endpoint.name}>"

    def _caller(self, is_blocking: bool) -> Caller:
        return self._endpoint.caller(self._options, is_blocking)

    def _started(self) -> Self:
        """Notes that the id is the cluster's answer to a start, and needs no check."""
        self._claim.is_proved = True
        return self

    @property
    def result(self) -> Method[..., R]:
        """result(timeout=None) waits, and returns or raises as a call does. A timeout ends only the wait.

        Of a generator, it returns what that has returned.
        """
        return Method(self._result)

    @property
    def status(self) -> Method[[], Run]:
        """status() returns what is known about the run now."""
        return Method(lambda is_blocking: self._caller(is_blocking).client.get_run(self))

    @property
    def wait(self) -> Method[..., Run]:
        """wait(timeout=None, tree=False) waits for the end of the run, or of its whole tree, however that ends."""

        def wait(is_blocking: bool, timeout: Seconds | None = None, *, tree: bool = False) -> Work[Run]:
            return self._caller(is_blocking).client.wait(self, timeout=timeout, tree=tree)

        return Method(wait)

    @property
    def retry(self) -> Method[[], FunctionRun[R]]:
        """retry() queues the job of an ended run again, and returns the new run."""

        async def retry(is_blocking: bool) -> FunctionRun[R]:
            repeat = await self._caller(is_blocking).client.retry(self)
            return FunctionRun[R](self._endpoint, repeat.id, self._options)._started()

        return Method(retry)

    @property
    def cancel(self) -> Method[..., Stopped]:
        """cancel(reason="", kill=False, tree=False, chain=False) cancels the run, its tree or its chain, and waits."""

        async def cancel(is_blocking: bool, *args: Any, **kwargs: Any) -> Stopped:
            return await self._caller(is_blocking).client.cancel(self, *args, **kwargs)

        return Method(cancel)

    def stream(self) -> Values[R]:
        """Returns the values of a generator, from the first one on. Leaving them cancels nothing."""

        def open(is_blocking: bool) -> _Stream:
            caller = self._caller(is_blocking)

            async def attach() -> tuple[Any, bool | None]:
                is_exact = self._is_exact(await caller.client._find_run(self))
                job = caller.client.attach(self, logs=self._options.logs or False)
                return await job.__aenter__(), is_exact

            return _Stream(caller, attach)

        return Values(open)

    async def _result(self, is_blocking: bool, timeout: Seconds | None = None) -> Any:
        if awaited := _awaited_without_calls(self.id):
            return awaited[0]
        caller = self._caller(is_blocking)
        return await self._read(caller, await caller.client.wait(self, timeout=timeout), timeout is None)

    def _result_of(self, run: Run) -> Any:
        """Returns the result of a run that is known to be over, without a wait that would outlast an outage."""
        return Method(lambda is_blocking: self._read(self._caller(is_blocking), run, False))()

    async def _read(self, caller: Caller, run: Run, is_patient: bool) -> Any:
        is_exact, message = self._is_exact(run), run.result
        if run.state != "ok" or run.result_gone:  # Only the end of its output has the whole error.
            message = await caller.restoring(_end_of(caller.client.attach(run.id, tail=0, follow=is_patient)))
            if run.state != "ok":
                raise OutputLost(f"run {run.id} has ended as {run.state}: {run.reason}", code="result-gone", id=run.id)
        signature = self._endpoint.signature
        return (signature.read_returned if self._endpoint.streams else signature.read_result)(message, is_exact)

    def _is_exact(self, run: Run) -> bool | None:
        """Reports whether the run answers with tags, if that is known. Callers in other languages get plain JSON."""
        if not self._endpoint.owns(run):
            raise ValueError(f"run {run.id} is of {run.actor}/{run.endpoint}, not of {self._endpoint.name}")
        if not run.format and run.arguments is None:  # There were none, or they are not kept.
            return None
        return (run.format or format_of_arguments(run.arguments)) == TAGS


def _awaited_without_calls(id: str) -> list[Any]:
    """Returns the result of a run in a list, if the calling job has waited for that run and can reach no gateway."""
    job = _handler_job()
    if not (job and job.after and job.after._url) or job.token:
        return []
    return list(job.after._values(id))


async def _end_of(job: Any) -> Any:
    async with job:
        return await job.result()


class _Remote(Generic[P, R]):
    def __init__(self, endpoint: Endpoint, options: Options) -> None:
        self._endpoint, self._options = endpoint, options

    def options(
        self,
        *,
        timeout: Seconds | None = None,
        on_behalf_of: str | None = None,
        key: str | None = None,
        label: str | None = None,
        batch: str | uuid.UUID | None = None,
        unattended: Seconds | None = None,
        priority: int | None = None,
        group: str | None = None,
        replace: bool | None = None,
        at_once: int | None = None,
        lost_after: LostAfter | None = None,
        logs: Logs | None = None,
        **background: Unpack[RunOptions],
    ) -> Self:
        """Returns the function with options for its calls. Client.call, Client.start and RunOptions explain them.

        With a priority, a group or one of RunOptions, each call is a queued run. It still ends with its caller.
        Its timeout then starts with the work, and start is like queue.
        Inside a function of an app, batch and group raise Denied.
        With an option that implies the queue, the method of an entity runs in whichever process its key then has.
        A run from start, queue or attach keeps on_behalf_of for all its methods, and logs only for its stream.
        """
        headers_of(background)  # A wrong option fails now.
        if timeout == math.inf and "timeout" in self._endpoint.defaults:
            timeout = _NO_TIMEOUT  # A run that has none would get that of its function.
        more = _repeats.override(self._options.background, background)
        options = Options(
            timeout, on_behalf_of, key, label, batch, unattended, priority, group, replace, at_once, lost_after, more
        )
        given = options._replace(logs=logs)._asdict().items()
        return type(self)(self._endpoint, self._options._replace(**{k: v for k, v in given if v is not None}))

    @property
    def start(self) -> Method[P, FunctionRun[R]]:
        """Starts a run, and returns when a worker has taken it.

        Inside a function of the same app, it is like queue. Otherwise the run is not repeated after a drain or a crash,
        unless an option or the function's retries imply the queue.
        """
        return Method(lambda is_blocking, /, *args, **kwargs: self._start(is_blocking, False, args, kwargs))

    @property
    def queue(self) -> Method[P, FunctionRun[R]]:
        """Is like start, but returns at once. The run waits in the cluster.

        It starts again if a drain or a crash interrupts it, unless it has at_most_once.
        """
        return Method(lambda is_blocking, /, *args, **kwargs: self._start(is_blocking, True, args, kwargs))

    @property
    def schedule(self) -> Method[Concatenate[str, str | Cron, P], Schedule]:
        """schedule(name, cron, *args, **kwargs) has the cluster queue a run with these arguments at each tick.

        It replaces the owner's schedule of that name. cron is an expression in UTC, or a Cron.
        The runs get the options that Client.add_schedule takes. Any other is an error.
        """
        return Method(lambda is_blocking, /, *args, **kwargs: add_schedule(self._caller(is_blocking), *args, **kwargs))

    @property
    def unschedule(self) -> Method[[str], bool]:
        """unschedule(name) removes the owner's schedule of that name, and reports whether there was one."""
        return Method(lambda is_blocking, name: remove_schedule(self._caller(is_blocking), name))

    def _caller(self, is_blocking: bool) -> Caller:
        return self._endpoint.caller(self._options, is_blocking)

    def attach(self, id: str) -> FunctionRun[R]:
        """Returns the run of this function that has the whole id. It sends nothing, and the id may come from a user.

        For any other id, each use of the run raises NotFound, also by a Client or in the option after. The method of an
        entity finds only runs of its key.
        """
        return FunctionRun(self._endpoint, id, self._options)

    def schema(self) -> dict[str, Any]:
        """Returns the description of the function, and the JSON Schemas of its input and output.

        They come from its signature and its docstring, in the style of Google, NumPy or Sphinx.
        """
        return self._endpoint.schema()

    async def _start(self, is_blocking: bool, queue: bool, args: Any, kwargs: Any) -> FunctionRun[R]:
        message = self._endpoint.signature.write_arguments(args, kwargs)
        options = self._options
        if queue and (wait := self._endpoint.defaults.get("deploy_wait")):  # Running code may not declare it.
            options = options._replace(background={"deploy_wait": wait, **options.background})
        caller = self._endpoint.caller(options, is_blocking).for_arguments(args, kwargs)
        return self.attach(await caller.start(message, queue))._started()


class Function(_Remote[P, R], Generic[P, R, L]):
    """A function of an app, as type checkers see it. The decorator adds these members to the function itself."""

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> L:
        result: L = self._endpoint.function(*args, **kwargs)
        return result

    @property
    def remote(self) -> Method[P, R]:
        """Calls the function on a worker, and returns its result.

        A function that waits for its own app lends its seat, and a further worker starts if none is free. If that
        cannot be, and the call could never begin, it raises BadRequest with the code "cycle".
        """
        return Method(self._call)

    async def _call(self, is_blocking: bool, /, *args: Any, **kwargs: Any) -> Any:
        message = self._endpoint.signature.write_arguments(args, kwargs, shares=True)
        return await self._endpoint.caller(self._options, is_blocking).for_arguments(args, kwargs).call(message)

    @overload
    def map(
        self,
        *inputs: Iterable[Any] | AsyncIterable[Any],
        kwargs: dict[str, Any] | None = None,
        concurrency: int = 64,
        ordered: bool = True,
        return_exceptions: Literal[False] = False,
    ) -> Values[R]: ...

    @overload
    def map(
        self,
        *inputs: Iterable[Any] | AsyncIterable[Any],
        kwargs: dict[str, Any] | None = None,
        concurrency: int = 64,
        ordered: bool = True,
        return_exceptions: bool,
    ) -> Values[R | Exception]: ...

    def map(
        self,
        *inputs: Any,
        kwargs: dict[str, Any] | None = None,
        concurrency: int = 64,
        ordered: bool = True,
        return_exceptions: bool = False,
    ) -> Values[Any]:
        """Is like the built-in map, with up to concurrency calls at once. Each call also gets kwargs.

        Inputs are read as they are needed. Unless ordered, results come as soon as they are ready.
        The first failure cancels the rest and is raised. With return_exceptions, each one is a result instead.
        """
        if not inputs:
            raise TypeError("map needs an iterable with the first argument of each call")
        if self._options.key is not None:
            raise TypeError("a key names one call, so map takes none")
        if self._options.replace:
            raise TypeError("the calls of a map would replace each other, so map takes no replace")
        items = inputs[0] if len(inputs) == 1 else zip(*inputs)

        def write(item: Any) -> Any:
            return self._endpoint.signature.write_for_later((item,) if len(inputs) == 1 else item, kwargs or {})

        def open(is_blocking: bool) -> Any:
            caller = self._endpoint.caller(self._options, is_blocking)
            return caller.map(items, write, concurrency, ordered, return_exceptions)

        return Values(open)


class StreamFunction(_Remote[P, R], Generic[P, R, L]):
    """Is like Function, for a generator."""

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> L:
        result: L = self._endpoint.function(*args, **kwargs)
        return result

    def stream(self, /, *args: P.args, **kwargs: P.kwargs) -> Values[R]:
        """Runs the generator on a worker, and returns what it yields."""
        if self._options.key is not None:
            raise TypeError("a stream takes no key: start a run with it, and read that")
        message = self._endpoint.signature.write_for_later(args, kwargs)

        def open(is_blocking: bool) -> _Stream:
            caller = self._endpoint.caller(self._options, is_blocking)

            async def start() -> tuple[Any, bool]:
                return await caller.open(message), True

            return _Stream(caller, start)

        return Values(open)

    remote = stream


def add_members(endpoint: Endpoint) -> None:
    """Makes the endpoint's function look like a Function or a StreamFunction."""
    defaults = Options(endpoint.defaults.get("timeout"))
    remote: Any = (StreamFunction if endpoint.streams else Function)(endpoint, defaults)
    for name in dir(remote):
        if not name.startswith("_"):
            setattr(endpoint.function, name, getattr(remote, name))
