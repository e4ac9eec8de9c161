"""A function of an app as a handler of the worker helper."""

from __future__ import annotations

import contextlib
import inspect
import sys
from collections.abc import AsyncGenerator, AsyncIterable, Callable, Generator, Iterator, Sequence
from typing import Any

from . import _raised
from ._around import Around
from ._definition import Definition
from ._errors import BadRequest, BadValue
from ._tagged import frozen
from ._wire import TAGS


def helper() -> Any:
    """Returns the module tandem.worker, which joins the package only when that is built."""
    return sys.modules[__package__].worker


def current_job() -> Any:
    """Returns the job for which the calling code runs, or None outside of a worker. It is a tandem.worker.Job."""
    return helper().current()


def mismatch(error: BaseException) -> BaseException:
    """Marks error as proof that the function has not begun, so that a queued run may go to other code."""
    vars(error)["_tandem_mismatch"] = True
    return error


@contextlib.contextmanager
def after_work(is_done: bool = True) -> Iterator[None]:
    """Marks an error as a failure after the function has returned, for which the function must not run again."""
    try:
        yield
    except Exception as error:
        if is_done:
            vars(error)["_tandem_done"] = True
        raise


class Invocation:
    """One run of a function. As a context manager, it describes the function's exception for the caller."""

    _refusal: BaseException | None = None  # Why the arguments are wrong.
    _unread: tuple[dict[str, Any], Sequence[Any], str] | None = None  # If the names were checked before the hooks.
    _arguments: tuple[Sequence[Any], dict[str, Any], bool] | None = None  # If they were read before the hooks.

    def __init__(self, endpoint: Definition, job: Any, message: Any) -> None:
        self._endpoint, self._signature = endpoint, endpoint.signature
        self._message = message
        self._may_move = job._may_move
        self._format = job._format
        self._is_exact = self._format == TAGS
        self._is_shared = job._is_run
        if endpoint.named_by and type(message) is dict:
            job.function = str(message.get(endpoint.named_by, endpoint.name))

    def __enter__(self) -> Invocation:
        """Checks what it can before the hooks, so that they do not run for a job that goes to another machine."""
        if not self._may_move:  # The error is final, so the hooks must see it.
            return self
        try:
            self._unread = self._signature.check_names(self._message, self._format)
            if check := self._endpoint.check:
                self._arguments = self._signature.read_values(*self._unread)
        except BadValue as error:
            raise mismatch(helper().BadRequest(str(error))) from None
        if check and self._arguments:
            try:
                check(*self._arguments[0], **self._arguments[1])
            except Exception as error:
                self.__exit__(type(error), mismatch(error), None)
                raise
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if isinstance(error, BadRequest) and not error.code:  # With a code, it is from a call of the function.
            raise helper().BadRequest(str(error)) from error
        if isinstance(error, Exception) and error is not self._refusal:
            vars(error)["_tandem_members"] = _raised.describe(error, self._endpoint.app._errors, self._is_exact)

    def call(self) -> Any:
        """Reads the arguments, and calls the function. It runs inside the hooks, which validators may need."""
        try:
            unread = self._unread or self._signature.check_names(self._message, self._format)
            args, kwargs, _ = self._arguments or self._signature.read_values(*unread)
        except BadValue as error:
            refusal = self._refusal = mismatch(helper().BadRequest(str(error)))
            raise refusal from None
        return self._endpoint.function(*args, **kwargs)

    def result(self, value: Any) -> Any:
        """Returns the message for what the function has returned."""
        with after_work():
            return self._signature.write_result(value, self._is_exact, self._is_shared)

    def message(self, value: Any) -> Any:
        """Returns the message for one value of a stream."""
        return frozen(self._signature.write_result(value, self._is_exact, self._is_shared))

    def returned(self, value: Any) -> Any:
        """Returns the message for what a generator has returned."""
        with after_work():
            return frozen(self._signature.write_returned(value, self._is_exact, self._is_shared))


def handler_of(endpoint: Definition) -> Callable[[Any, Any], Any]:
    """Returns a handler of the function's own kind, since that decides how the worker runs and cancels it."""
    hooks = endpoint.app._arounds

    def call(job: Any, message: Any) -> Any:
        with Invocation(endpoint, job, message) as run, Around(hooks):
            return run.result(run.call())

    async def call_async(job: Any, message: Any) -> Any:
        with Invocation(endpoint, job, message) as run:
            async with Around(hooks):
                result = run.call()
                return run.result(await result if inspect.isawaitable(result) else result)

    def stream(job: Any, message: Any) -> Generator[Any, None, Any]:
        run = Invocation(endpoint, job, message)
        with run, Around(hooks), contextlib.closing(_generator(run.call())) as values:
            try:
                value = next(values)
                while True:
                    try:
                        yield run.message(value)
                    except BaseException as error:  # The function sees a cancel at its own yield.
                        value = values.throw(error)
                    else:
                        value = next(values)
            except StopIteration as end:
                result = end.value
            return run.returned(result)

    async def stream_async(job: Any, message: Any) -> Any:
        with Invocation(endpoint, job, message) as run:
            async with Around(hooks):
                return await _send_all(job, run)

    vars(stream_async)["streams"] = True  # As worker.stream does. An async generator could have no result.
    handler: Any = ((call, call_async), (stream, stream_async))[endpoint.streams][endpoint.is_async]
    handler.__name__ = endpoint.name
    return handler  # type: ignore[no-any-return]


async def _send_all(job: Any, run: Invocation) -> Any:
    """Sends the values of an async stream, and returns its result."""
    returned: list[Any] = []
    values = run.call()
    values = await values if inspect.isawaitable(values) else values
    values = values if inspect.isasyncgen(values) else _async_generator(values, returned)
    try:
        value = await values.__anext__()
        while True:
            try:
                await job.send(run.message(value))
            except BaseException as error:
                value = await values.athrow(error)
            else:
                value = await values.__anext__()
    except StopAsyncIteration:
        pass
    finally:
        await values.aclose()
    return run.returned(returned[0]) if returned else None


def _generator(values: Any) -> Generator[Any, None, Any]:
    return (yield from values)


def _keeping_result(values: Any, returned: list[Any]) -> Iterator[Any]:
    returned.append((yield from values))


async def _async_generator(values: Any, returned: list[Any]) -> AsyncGenerator[Any, None]:
    """Yields the items of any iterable. What a plain generator returns is appended to returned."""
    if isinstance(values, AsyncIterable):
        async for value in values:
            yield value
    else:
        for value in _keeping_result(values, returned):
            yield value
