"""Running work, and the scope that owns it."""

from __future__ import annotations

import collections
import contextlib
import functools
import logging
import math
import os
import time
from collections.abc import AsyncIterator, Callable
from typing import Any, Generic, TypeVar, cast

from . import _errors, _json, _scope, _trace, _wire
from ._cancel import cancel
from ._data import Completed, Output
from ._errors import BadRequest, Canceled, ConnectionLost, Error, NotFound, Timeout, Unavailable
from ._feeder import Feeder, post
from ._files import Destination, Input, Piece, Sink, Source, piece_of, read_argument
from ._gateway import SILENCE, Exchange, Gateway, Retry
from ._io import Interrupted, Work
from ._logs import Logs, show
from ._parent import NO_PARENT, Parent, find_parent
from ._reason import reason_of
from ._wire import Frame, Request

V = TypeVar("V")

# Limit (python): Wait for canceled work at the end of a `with` block: {seconds}. The block ends, although the work has
# not ended yet.
END_TIMEOUT = 10.0  # How long leaving a block waits for the end of the work.
LATE = 10.0  # How long after a deadline the client still waits for the gateway to report it.
ID_INTERVAL = 0.002  # How often a cancel looks whether the id has arrived.
LAST_WORDS = 4096  # Bytes of standard error in the text of an ExitError.

_PLAIN = frozenset(
    (type(None), bool, int, float, str, bytes, list, tuple, dict, _wire.Pieces)
)  # Such arguments are no files.

_log = logging.getLogger("tandem")


class AsyncJob(Generic[V]):
    """Work that runs while its `async with` block does. Iterate over it to get its values as they arrive.

    If the block is left before the work has ended, the work is canceled with the reason, and the block waits for its
    end. One task may read a job while others send to it or cancel it.
    """

    id = ""
    """The id that `tandem cancel` and `tandem explain` take."""
    first: Any = None
    """The value with which an endpoint in Go has started."""
    seq = 0
    """Of a run: the number of the last frame that was read. `attach` takes it as `after`."""

    _kind = "contexts"  # Its routes are below /v1/contexts.
    _is_program = False
    _checks_exit = True
    _max_silence = math.inf
    _receive: _wire.Receive | None = None  # See FrameReader.
    _logs: Logs = False

    # The state of a new job. Setting all of it for each call would take time.
    _parent = NO_PARENT
    _deadline = math.inf
    _process = 0  # The one that has begun the job. A forked child leaves the work to that process.
    _exchange: Exchange | None = None
    _feeder: Feeder | None = None
    _resources: contextlib.ExitStack | None = None
    _values: collections.deque[Any] | None = None  # They have arrived, and come before the next frame.
    _is_entered = _has_started = _has_ended = False
    _owns_work = False  # Whether work may be running that this job must end.
    _is_answered = False  # Whether the exchange has delivered its last frame.
    _result: Any = None
    _error: BaseException | None = None
    _last_words = b""
    _interruption: BaseException | None = None  # Why another task has canceled the work.
    _must_leave = False  # That cancel may have failed, so the reader must not wait for its effect.
    _withdrawal: tuple[str, bool] | None = None  # The reason and the kill of the latest call of cancel.
    _link = ""  # The page of a program that has failed.
    _canceller = ""  # The name in which this job has canceled its work.

    def __init__(
        self,
        gateway: Gateway,
        target: _wire.Target,
        arg: Any = None,
        *,
        input: Input | None = None,
        timeout: _wire.Seconds | None = None,
        key: str | None = None,
        program_job: Parent | None = None,
    ) -> None:
        self._gateway, self._io = gateway, gateway.io
        self._target, self._arg, self._input, self._key = target, arg, input, key
        self._timeout, self._program_job = _wire.seconds(timeout), program_job

    def __repr__(self) -> str:
        return f"<tandem job {self.id or 'not started'}>"

    def _showing(self, logs: Logs) -> AsyncJob[V]:
        """Sets where the function's prints go, and returns this job."""
        self._logs = logs
        return self

    # The scope

    async def __aenter__(self) -> AsyncJob[V]:
        if self._is_entered:
            raise RuntimeError("a job runs only once")
        try:
            if unwatch := self._io.watch(self._cancel_thread):
                self._at_end(unwatch)
            request, sources = await self._begin()
            await self._start(request)
            self._feed(sources)
        except BaseException as error:
            await self._leave(error)
            raise
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._leave(error)

    async def _begin(self) -> tuple[Request, list[Source]]:
        """Does all that depends on the calling code, and returns what _prepare does."""
        self._is_entered, self._process = True, os.getpid()
        if (scope := _scope.current.get()) and self._kind == "contexts":  # A run outlives the request that reads it.
            scope.add(self)
        self._parent = _trace.join(find_parent(self._program_job), self._gateway.headers)
        self._deadline = min(time.monotonic() + self._timeout, self._parent.deadline)
        return await self._prepare()

    async def _prepare(self) -> tuple[Request, list[Source]]:
        """Returns the request and the sources of its input. What can fail here fails before the work begins."""
        arg = self._arg if type(self._arg) in _PLAIN else await read_argument(self._io, self._arg)
        self._arg = None
        request = _json.request(_wire.endpoint_request, self._target, arg)
        if self._key is not None:
            _json.add_digest(request, self._gateway.headers)
        return request, [] if self._input is None else [self._open(self._input)]

    async def _outcome(self) -> Any:
        """Returns the result of work that has started or ended, for a caller that reads no values."""
        if self._has_started:
            raise BadRequest(f"{self._target} returns a stream", code="streams", hint="use stream or exec", id=self.id)
        return self._result

    async def _run_as_task(self, request: Request) -> Any:
        """Is like a with block around _outcome, for one of IO.light_tasks. The request is from _begin."""
        try:
            await self._start(request)
            result = await self._outcome()
        except (Exception, self._io.canceled) as error:
            await self._leave(error)
            raise
        except BaseException:  # Ctrl-C must reach the caller now, and a task that is destroyed can no longer wait.
            if self._exchange:
                self._exchange.close()
            raise
        await self._leave(None)
        del self._frames  # The caller may keep many results, and should not keep their frames, too.
        return result

    def _canceled(self, error: BaseException | None) -> Canceled:
        """Returns the error for a cancel that no frame reports. Unless cancel was called, error is its cause."""
        reason = self._withdrawal[0] if self._withdrawal else reason_of(error)
        message = "canceled" + (self._canceller and f" by {self._canceller}") + (reason and f": {reason}")
        return Canceled(message, code="canceled", id=self.id, reason=reason, canceller=self._canceller)

    def _at_end(self, release: Callable[[], object]) -> None:
        self._resources = self._resources or contextlib.ExitStack()
        self._resources.callback(release)

    def _open(self, input: Input) -> Source:
        source = Source(self._io, input, self._is_program)
        self._at_end(source.close)
        return source

    def _keeps_input_open(self) -> bool:
        return self._input is None

    def _empty_piece(self) -> Piece:
        return Piece(b"", _wire.BYTES if self._is_program else _wire.LINES)

    async def _start(self, request: Request) -> None:
        """Returns when the work has started or ended. It tries again while the work has certainly not begun."""
        if self._parent is not NO_PARENT:
            request.headers.update(self._parent.headers())
        if self._key is not None:
            request.headers["Idempotency-Key"] = self._key
        is_large = len(request.body) > _wire.LARGE and request.headers.get("Content-Type", "").startswith(_wire.BYTES)
        if is_large and self._key is None and self._gateway.waits:
            request.headers[_wire.RESEND] = "true"
        retry = None
        while True:
            try:
                if self._withdrawal:
                    raise self._canceled(None)
                self._owns_work = True
                await self._connect(request)
                while not (self._has_started or self._has_ended):
                    await self._handle(await self._read_frame())
                if self._error:
                    raise self._error
                return
            except Error as error:
                self._owns_work = False
                retry = retry or Retry(self._gateway, self._deadline)
                if error.code == "key-running":  # Any other gateway would run the call again.
                    self._gateway = self._holder()
                must_resend = error.code == "busy" and request.headers.pop(_wire.RESEND, "") == "true"
                is_at_once = isinstance(error, Unavailable) and (self._withdrawal or must_resend)
                delay = 0 if is_at_once else retry.delay(error)
            self.id, self._has_ended, self._error = "", False, None
            await self._disconnect()
            await self._io.sleep(delay)

    def _feed(self, sources: list[Source]) -> None:
        if sources and not self._has_ended:
            end = None if self._keeps_input_open() else self._empty_piece()
            self._feeder = Feeder(self._io, self._poster(), sources, end, self._interrupt)

    def _poster(self) -> Callable[[Piece, bool], Work[bool]]:
        return functools.partial(post, self._holder(), (self._kind, self.id), deadline=self._deadline, late=LATE)

    def _holder(self) -> Gateway:
        """Returns the gateway for input and cancels. Unless the work is a run, that is the one that has begun it."""
        return self._exchange.gateway if self._exchange and self._kind == "contexts" else self._gateway

    async def _leave(self, error: BaseException | None) -> None:
        if self._values:
            self._values.clear()
        if not self._has_ended:
            self._has_ended, self._error = True, Canceled("the block of the job was left", id=self.id)
        if self._owns_work or self._feeder:
            await self._io.finish(self._clean_up(reason_of(error)))
        elif self._resources:
            await self._clean_up("")
        else:  # Most calls end this way.
            await self._disconnect()

    async def _clean_up(self, reason: str) -> None:
        if self._process != os.getpid():
            return
        with self._resources or contextlib.nullcontext():
            try:
                # If the parent is canceled, the gateway passes that on. Waiting would use up the parent's grace period.
                if self._owns_work and self._exchange and not self._parent.is_canceled:
                    self.id = self.id or await self._exchange.interrupted()
                    await self._end_work(*(self._withdrawal or (reason, False)))
            finally:
                self._owns_work = False
                await self._disconnect()  # This ends the work in any case.
                if self._feeder:
                    await self._feeder.stop()

    async def _end_work(self, reason: str, kill: bool = False) -> bool:
        """Cancels the work that this job owns, and reports whether that has ended."""
        if not self.id or not self._owns_work or self._process != os.getpid():
            return False
        try:
            request = Request("DELETE", _wire.path(self._kind, self.id, reason=reason or None, kill=kill))
            request.headers.update(_trace.headers_of(self._parent, self._gateway.headers))
            deadline, never = time.monotonic() + END_TIMEOUT, Retry(self._gateway, deadline=0)
            answer = await self._holder().ask(request, silence=END_TIMEOUT, deadline=deadline, retry=never)
        except NotFound:
            return True
        except Error as error:
            _log.info("job %s ends by a disconnect, as its cancel has failed: %s", self.id, error)
            return False
        self._canceller = answer.get("canceller", "")
        return not answer.get("ending")

    async def _cancel_thread(self, reason: str) -> None:
        await self._interrupt(Interrupted(reason))

    async def _interrupt(self, why: BaseException) -> None:
        """Ends the work from another task. The reader then raises why."""
        self._interruption = self._interruption or why
        self._must_leave = not await self._end_work(reason_of(why))

    # Frames

    async def _connect(self, request: Request) -> None:
        request.headers |= _wire.STREAM_HEADERS
        request.sends_time_left = True
        if self._logs:
            request.headers["X-Tandem-Logs"] = "true"
        self._frames = _wire.FrameReader(self._receive)
        exchange = self._exchange = Exchange(self._gateway, min(SILENCE, self._max_silence), self._deadline, LATE)
        try:
            await exchange.send(request)
        except ConnectionLost as error:
            raise self._lost(error) from None
        finally:
            self.id = self.id or exchange.response.id

    async def _disconnect(self) -> None:
        is_answered, self._is_answered = self._is_answered, False
        if exchange := self._exchange:
            try:
                # Only an answer that was read to its very end leaves the connection open.
                if is_answered and not exchange.response.is_complete:
                    with contextlib.suppress(ConnectionLost):
                        await exchange.read()
            finally:
                exchange.close()

    def _lost(self, error: ConnectionLost) -> BaseException:
        self._owns_work = False
        if self._process != os.getpid():
            return RuntimeError("the job belongs to the process from which this one was forked")
        if error.code == "silent" and time.monotonic() > self._deadline:
            return Timeout(f"not done in time, and {error}", code="deadline", id=self.id)
        return self._interruption or error

    async def _read_frame(self) -> Frame:
        exchange = self._exchange
        assert exchange
        if self._must_leave and self._interruption:
            raise self._interruption
        try:
            if exchange.response.type not in (_wire.FRAMES, _wire.LINES):
                raise await exchange.stranger()
            while (frame := self._frames.next()) is None:
                if self._frames.has_room() and (count := await exchange.read_into(self._frames.room())):
                    self._frames.note_filled(count)
                elif data := await exchange.read():
                    self._frames.feed(data)
                else:
                    raise exchange.lost("the stream was cut off")
            if frame["type"] == "end":
                self._owns_work, self._is_answered = False, True
        except ValueError as error:
            raise self._lost(exchange.lost(f"the stream is damaged: {error}")) from None
        except ConnectionLost as error:
            raise self._lost(error) from None
        return frame

    async def _handle(self, frame: Frame) -> tuple[Any] | None:
        """Takes note of a frame, and returns its value if it has one for the reader."""
        kind = frame["type"]
        if kind == "value":
            return (frame.get("value"),)
        if kind in ("stdout", "stderr") and self._logs:
            show(self._logs, Output(kind, frame["value"]))
        elif kind in ("stdout", "stderr"):
            if kind == "stderr":
                self._last_words = (self._last_words + frame["value"])[-LAST_WORDS:]
            return (Output(kind, frame["value"]),)
        if kind == "started":
            self._has_started, self.id, self.first = True, frame.get("context", self.id), frame.get("value")
        elif kind == "end":
            self._has_ended = True
            try:
                self._result = await self._conclude(frame)
            except BaseException as error:
                self._error = error
        return None

    async def _conclude(self, end: Frame) -> Any:
        """Returns the result in the last frame, or raises the error there."""
        problem, why = end.get("problem"), self._interruption
        # If input could not be sent because the work has ended, that end is the better explanation.
        if why and (not isinstance(why, Error) or (problem and problem.get("reason") == reason_of(why))):
            raise why
        if problem and not ("exit" in end and problem.get("code") == "failed"):
            raise _errors.from_problem(problem, self.id, end.get("instance", ""))
        if "exit" not in end:
            return end.get("result")
        self._link = end.get("link", "")
        completed = await self._complete(end["exit"])
        if completed.status and self._checks_exit:
            raise _errors.from_exit(completed, self._last_words, self.id, self._link)
        return completed

    async def _complete(self, exit: dict[str, Any]) -> Completed:
        return Completed(exit.get("status", 0), exit.get("signal", ""), leftovers=exit.get("leftovers", 0))

    def _check_entered(self) -> None:
        if not self._is_entered:
            raise RuntimeError("the job has not started: use it in a with statement")

    async def _read_to_end(self, outputs: dict[str, Sink]) -> None:
        """Reads the remaining frames. Values go to the sink for stdout, if there is one."""
        self._check_entered()
        if self._values and "stdout" in outputs:
            raise TypeError(f"only bytes can be saved, but the job has sent {type(self._values[0]).__name__}")
        self._values = None
        while not self._has_ended:
            if found := await self._handle(await self._read_frame()):
                stream, data = found[0] if isinstance(found[0], Output) else ("stdout", found[0])
                if sink := outputs.get(stream):
                    if not isinstance(data, bytes):
                        raise TypeError(f"only bytes can be saved, but the job has sent {type(data).__name__}")
                    await sink.write(data)

    # What users call

    def __aiter__(self) -> AsyncIterator[V]:
        return self if self._is_entered else self._in_own_block()

    async def _in_own_block(self) -> AsyncIterator[V]:
        async with self:
            async for value in self:
                yield value

    async def __anext__(self) -> V:
        if self._values:
            value: V = self._values.popleft()
            return value
        self._check_entered()
        while not self._has_ended:
            if found := await self._handle(await self._read_frame()):
                self._values = self._frames.values()
                return cast(V, found[0])
        if self._error:
            raise self._error
        raise StopAsyncIteration

    async def result(self) -> Any:
        """Waits for the end of the work, and returns its result: for a program, a Completed. Unread values are lost."""
        await self._read_to_end({})
        if self._error:
            raise self._error
        return self._result

    async def save(self, destination: Destination) -> Any:
        """Writes the bytes that the work sends, or a program's standard output, to a file. It returns the result."""
        with contextlib.closing(Sink(self._io, destination)) as sink:
            await self._read_to_end({"stdout": sink})
        if self._error:
            raise self._error
        return self._result

    async def send(self, value: Any) -> bool:
        """Sends a message, or bytes or text to a program. It waits while the work does not read.

        The result is False if the work takes no more input. Reading the job then tells why.
        """
        return await self._post(piece_of(value, self._is_program), end=False)

    async def end_input(self) -> None:
        """Tells the work that no more messages follow, or closes the standard input of a program."""
        await self._post(self._empty_piece(), end=True)

    async def _post(self, piece: Piece, end: bool) -> bool:
        self._check_entered()
        if not self._keeps_input_open():
            raise RuntimeError("the job gets its input from input=")
        if self._feeder:  # The files of a program come first.
            await self._feeder.wait()
        try:
            return not self._has_ended and await self._poster()(piece, end)
        except NotFound as error:
            if error.code != "context-not-found":
                raise
            await self._interrupt(error)
            return False

    async def cancel(self, reason: str = "", *, kill: bool = False) -> None:
        """Cancels the work, and waits for its end. kill leaves it no time to clean up.

        The job still yields what was sent until then, and then raises Canceled.
        """
        self._check_entered()
        self._withdraw(reason, kill)
        while not (id := self.id) and not self._has_ended:  # Another task is entering the block.
            await self._io.sleep(ID_INTERVAL)
        if not self._has_ended:
            await self._cancel_by_id(id, reason, kill)

    def _withdraw(self, reason: str, kill: bool) -> None:
        """Prevents further attempts. A cancel does that before it looks at the id, which each attempt changes."""
        self._withdrawal = reason[: _wire.MAX_REASON], kill

    async def _cancel_by_id(self, id: str, reason: str, kill: bool) -> None:
        with contextlib.suppress(NotFound):
            await cancel(self._holder(), self._parent, self._kind, id, reason, kill)
