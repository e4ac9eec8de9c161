"""The functions of apps behind the interface of concurrent.futures."""

from __future__ import annotations

import concurrent.futures
import contextvars
import functools
from collections.abc import Callable, Coroutine
from typing import Any, Literal, overload

from ._function import Function, P, R
from ._io import Interrupted, Task, Work
from ._io_blocking import complete
from ._loop import Loop
from ._reason import reason_of


class Executor(concurrent.futures.Executor):
    """A concurrent.futures.Executor for the functions of apps. The cancel of a future also stops work that runs.

    max_workers is how many calls are in the cluster at once. Further ones wait in this process.

    Future.cancel does not wait for the end of the work; concurrent.futures.wait and shutdown do.
    A `with` block waits for all calls. If an exception leaves the block, it cancels them first.
    """

    def __init__(self, max_workers: int | None = None) -> None:
        self._threads = concurrent.futures.ThreadPoolExecutor(64 if max_workers is None else max_workers, "tandem")
        self._loop = Loop()  # It runs the calls, because nothing could interrupt a thread.
        self._open: dict[_Future, None] = {}  # In the order of submit.

    @overload
    def submit(
        self, fn: Callable[P, Coroutine[Any, Any, R]], /, *args: P.args, **kwargs: P.kwargs
    ) -> concurrent.futures.Future[R]: ...
    @overload
    def submit(self, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> concurrent.futures.Future[R]: ...
    def submit(self, fn: Any, /, *args: Any, **kwargs: Any) -> concurrent.futures.Future[Any]:
        """Calls a function of an app on a worker. fn may have options, and may be a functools.partial."""
        while isinstance(fn, functools.partial):
            args, kwargs = (*fn.args, *args), {**fn.keywords, **kwargs}
            fn = fn.func
        function = getattr(getattr(fn, "options", None), "__self__", None)
        if not isinstance(function, Function) or fn not in (function, function._endpoint.function):
            raise TypeError(f"Tandem sends no code: submit a function with @app.function and no yield, unlike {fn!r}")
        endpoint = function._endpoint
        message = endpoint.signature.write_for_later(args, kwargs)

        async def call() -> Any:
            caller = endpoint.caller(function._options, True)
            return await caller.finish(await caller.as_task(message))

        future = _Future()
        self._open[future] = None
        future.add_done_callback(lambda _: self._open.pop(future, None))
        try:
            self._threads.submit(contextvars.copy_context().run, future.run, self._loop, call)
        except BaseException:
            future.cancel()
            raise
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Takes no further calls. With cancel_futures, it cancels all that are unfinished, also those that run."""
        if cancel_futures:
            self._cancel_all("the executor was shut down")
        try:
            self._threads.shutdown(wait)
        except BaseException as error:  # Such as Ctrl-C.
            self._cancel_all(reason_of(error))
            raise

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> Literal[False]:
        if error:
            self._cancel_all(reason_of(error))
        self.shutdown()
        return False

    def _cancel_all(self, reason: str) -> None:
        self._threads.shutdown(wait=False)
        for future in reversed(self._open.copy()):  # A waiting call must not take the place of a canceled one.
            future.cancel(reason)


class _Future(concurrent.futures.Future[Any]):
    """For its base class, it is pending until its end, because that refuses to cancel a running one."""

    _task: Task | None = None
    _reason = ""

    def __init__(self) -> None:
        super().__init__()
        self.add_done_callback(lambda _: self._forward_cancel())  # Before the user's callbacks, which may wait.

    def cancel(self, reason: str = "the future was canceled") -> bool:
        self._reason = self._reason or reason
        return super().cancel()

    def running(self) -> bool:
        return self._task is not None and not self.done()

    def _forward_cancel(self) -> None:
        if self._task and self.cancelled():
            self._task.cancel(self._reason)

    def run(self, loop: Loop, call: Callable[[], Work[Any]]) -> None:
        """Makes the call, and returns when its work has ended."""
        settle: list[Callable[[], None]] = []  # Callbacks must not run on the loop.

        async def work() -> None:
            try:
                settle.append(functools.partial(self.set_result, await call()))
            except (Exception, Interrupted) as error:
                settle.append(functools.partial(self.set_exception, error))

        try:
            if not self.cancelled():
                self._task = loop.spawn(work())
                self._forward_cancel()  # A cancel may have come meanwhile.
                complete(self._task.join())
        except BaseException as error:
            settle.append(functools.partial(self.set_exception, error))
        if self.set_running_or_notify_cancel():
            settle[0]()
