"""Running a function for many inputs, a few at a time."""

from __future__ import annotations

import collections
import os
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable, Iterator
from typing import Any

from ._errors import Canceled
from ._io import IO, Task, Tasks, Work
from ._reason import reason_of

# Limit (python): Results of `map` that run or wait for an earlier one: {} times `concurrency`. No further input begins.
# Setting: `ordered=False`.
AHEAD = 8  # So many times the concurrency may be begun while the results wait for an earlier one.

_END = object()


class AsyncResults:
    """The results of `map`. Leaving its block cancels the work that still runs, and waits for its end."""

    def __init__(
        self,
        io: IO,
        tasks: Callable[[], Tasks],
        function: Callable[[Any], Work[Any]],
        inputs: Iterable[Any] | AsyncIterable[Any],
        concurrency: int,
        ordered: bool,
        return_exceptions: bool,
        finish: Callable[[Any], Work[Any]] | None = None,
    ) -> None:
        """The reader applies finish to what function has returned."""
        if concurrency < 1:
            raise ValueError(f"concurrency must be at least 1, not {concurrency}")
        self._io, self._function, self._concurrency = io, function, concurrency
        self._find_tasks, self._finish = tasks, finish
        self._is_ordered, self._returns_exceptions = ordered, return_exceptions
        self._inputs: Iterator[Any] | AsyncIterator[Any] | None
        self._inputs = inputs.__aiter__() if isinstance(inputs, AsyncIterable) else iter(inputs)
        # Tasks only append to _finished. All else belongs to the reader, so threads need no lock.
        self._finished: collections.deque[tuple[int, Any, BaseException | None]] = collections.deque()
        self._running: dict[int, Task] = {}  # By the position of the input.
        self._ready: dict[int, Any] = {}  # Likewise, in the order in which they have finished.
        self._begun = self._returned = 0
        self._is_entered = False
        self._process = 0  # The one that has entered the block.

    async def __aenter__(self) -> AsyncResults:
        self._tasks, self._process = self._find_tasks(), os.getpid()
        self._is_entered, self._changed = True, self._tasks.event()
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if self._process == os.getpid():  # A forked child leaves the work to its parent.
            await self._stop(reason_of(error))

    def __aiter__(self) -> AsyncIterator[Any]:
        return self if self._is_entered else self._in_own_block()

    async def _in_own_block(self) -> AsyncIterator[Any]:
        async with self:
            async for result in self:
                yield result

    async def __anext__(self) -> Any:
        while True:
            await self._collect()
            await self._begin_more()
            position = self._returned if self._is_ordered else next(iter(self._ready), -1)
            if position in self._ready:
                self._returned += 1
                return self._ready.pop(position)
            if not self._running:
                raise StopAsyncIteration
            unwatch = self._io.watch(self._cancel)  # This map may run in a function of another one.
            try:
                await self._changed.wait()
            finally:
                if unwatch:
                    unwatch()

    async def _cancel(self, reason: str) -> None:
        for task in list(self._running.values()):
            task.cancel(reason)

    async def _collect(self) -> None:
        """Moves finished work to _ready. The first failure ends the rest."""
        while self._finished:
            position, result, error = self._finished.popleft()
            await self._running.pop(position).join()
            if self._finish and not error:
                try:
                    result = await self._finish(result)
                except Exception as failure:
                    error = failure
            if error and not (self._returns_exceptions and isinstance(error, Exception)):
                await self._stop(f"input {position} of the map has failed with {type(error).__name__}")
                raise error
            self._ready[position] = error or result

    async def _begin_more(self) -> None:
        while (
            self._inputs is not None
            and len(self._running) < self._concurrency
            and self._begun - self._returned < AHEAD * self._concurrency
        ):
            try:
                if isinstance(self._inputs, Iterator):
                    item = next(self._inputs, _END)
                else:
                    item = await self._io.resolve(self._inputs.__anext__())
            except StopAsyncIteration:
                item = _END
            if item is _END:
                self._inputs = None
            else:
                self._running[self._begun] = self._tasks.spawn(self._run(self._begun, item))
                self._begun += 1

    async def _run(self, position: int, item: Any) -> None:
        try:
            self._finished.append((position, await self._function(item), None))
        except (Exception, self._io.canceled, SystemExit) as error:
            self._finished.append((position, None, error))
        except BaseException as error:  # Such as Ctrl-C, which also goes its own way to the reader.
            self._finished.append((position, None, Canceled(reason_of(error), code="canceled")))
            raise
        finally:
            self._changed.set()

    async def _stop(self, reason: str) -> None:
        tasks, self._running, self._inputs = list(self._running.values()), {}, None
        for task in tasks:
            task.cancel(reason)
        await self._io.finish(self._join(tasks))

    async def _join(self, tasks: list[Task]) -> None:
        for task in tasks:
            await task.join()
        self._finished.clear()
        self._ready.clear()
