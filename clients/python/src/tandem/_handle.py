"""Calls one key of an entity, and notices when its state is gone."""

from __future__ import annotations

import base64
import contextlib
import hashlib
import re
import threading
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from . import _parent, _trace, _wire
from ._calls import Caller
from ._data import Run, entity
from ._endpoint import Endpoint
from ._errors import BadRequest, Error, NotFound, RemoteError, StateGone, Unavailable
from ._function import Function, Method, StreamFunction
from ._gateway import Gateway
from ._handler import current_job
from ._io import T
from ._job import AsyncJob
from ._job_gateway import JobGateway
from ._kind import NOT_STARTED, Kind
from ._options import Options
from ._wire import Frame, Request

if TYPE_CHECKING:
    from ._client import AsyncClient

_HEADER = "X-Tandem-Instance"
# A pool says these only in words.
_ENDED = re.compile(r"(entity:\S+@\S+: )?the state of entity:\S+ is gone, and its next call starts a new worker: ")
_NO_WORKER = "no worker can start"


class Handle:
    """What `of` returns. Its attributes are the public methods of the class, so it has no public names of its own."""

    _key: _Key

    def __init__(self, kind: Kind, key: str) -> None:
        vars(self)["_key"] = _Key(kind, key)

    def __setattr__(self, name: str, value: object) -> None:
        raise AttributeError(f"{self!r} runs in another process, so only its methods can set {name}")

    def __reduce__(self) -> tuple[Any, ...]:
        return _copy, (self._key.kind.cls, self._key.text, dict(self._key.instances))

    def __repr__(self) -> str:
        return self._key.title

    def __dir__(self) -> list[str]:
        return [*self._key.kind.endpoints]

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(f"only the public methods of an entity can be called, unlike {name}")
        kind = self._key.kind
        if not (endpoint := kind.endpoints.get(name)):
            raise AttributeError(f"the entity {kind.cls.__name__} has no method {name}, only {', '.join(dir(self))}")
        return (StreamFunction if endpoint.streams else Function)(_KeyEndpoint(endpoint, self._key), Options())


def _copy(cls: Any, key: str, instances: dict[str, str]) -> Handle:
    handle: Handle = cls.of(key)
    handle._key.instances = instances
    return handle


class _Key:
    """A key, and the instance that its handle has met for each owner. Threads may share it."""

    def __init__(self, kind: Kind, key: str) -> None:
        if not isinstance(key, str):
            raise TypeError(f"the key of {kind.cls.__name__} must be text, not {type(key).__name__}")
        self.kind, self.text, self.title = kind, key, f"{kind.cls.__name__}.of({key!r})"
        try:
            self.actor = entity(kind.name, key)
        except UnicodeEncodeError:
            raise ValueError(f"the key {key!r} has a surrogate, so it is no Unicode text") from None
        self.instances: dict[str, str] = {}  # By owner. Any will do for an owner that has none.
        self._lock = threading.Lock()

    def owner_at(self, gateway: Gateway) -> str:
        """Returns a text that differs for calls that reach the keys of different owners."""
        if self.kind.pool["shared_keys"] or not isinstance(gateway, JobGateway):
            return ""
        name: str = getattr(current_job(), "caller", None) or ""
        return name.partition("/")[0]

    def replace(self, owner: str, old: str, new: str) -> None:
        """Goes on with new, unless another call has already met a later instance than old."""
        with self._lock:
            if self.instances.get(owner, "") in ("", old):
                self.instances[owner] = new

    def forget(self, instance: str) -> None:
        """Accepts any instance in place of this one."""
        with self._lock:
            self.instances = {owner: met for owner, met in self.instances.items() if met != instance}


class _KeyEndpoint(Endpoint):
    """A method, for one handle."""

    def __init__(self, method: Endpoint, key: _Key) -> None:
        self.signature, self._method, self.key = method.signature, method, key
        self.app, self.name, self.streams, self.target = (
            method.app,
            method.name,
            method.streams,
            (key.actor, method.name),
        )
        self.function, self.defaults = self._refuse, method.defaults

    def _refuse(self, /, *args: Any, **kwargs: Any) -> None:
        raise TypeError(f"{self.key.title} runs in another process: call {self.name}.remote(...)")

    def schema(self) -> dict[str, Any]:
        return self._method.schema()

    def caller(self, options: Options, is_blocking: bool) -> Caller:
        return _KeyCaller(self, options, is_blocking)

    def owns(self, run: Run) -> bool:
        return run.endpoint == self.name and run.actor.startswith(entity(self.key.kind.name, ""))  # It has an owner.

    def may_attach(self, run: Run) -> bool:
        kind, key = self.key.kind, self.key.text
        keys = [key] if kind.pool["shared_keys"] else [key, f"{run.by.partition('/')[0]}/{key}"]  # With its owner.
        return self.owns(run) and any(_is_name_of(run.actor, entity(kind.name, each)) for each in keys)


def _is_name_of(name: str, address: str) -> bool:
    """Reports whether the entity with that address has the name. A long one is cut, and ends in a hash of the whole."""
    digest = base64.urlsafe_b64encode(hashlib.sha256(address.encode()).digest()).rstrip(b"=").decode()
    return name == address or name.endswith("%%" + digest)


class _KeyCaller(Caller):
    """Its requests expect the instance that the handle had when the call was made, however long they wait."""

    _has_sent = False  # Otherwise it follows a run, which may be of another owner or key.

    def __init__(self, endpoint: _KeyEndpoint, options: Options, is_blocking: bool) -> None:
        super().__init__(endpoint, options, is_blocking)
        self.key, self._owner = endpoint.key, endpoint.key.owner_at(self.client._gateway)
        self._expected = self.key.instances.get(self._owner, "")
        self._is_nested = False  # The call needs no worker of the functions.
        self._is_own = bool(self.key.kind.served_key == self.key.text and current_job())

    def headers(self) -> dict[str, str]:
        self._expected, self._has_sent = self._expected or self.key.instances.get(self._owner, ""), True
        return {_HEADER: self._expected} if self._expected else {}

    def meet(self, instance: str) -> None:
        """Notes the instance that has answered, if it is the first."""
        if self._has_sent:
            self.key.replace(self._owner, "", instance)

    async def _send(self, use: Callable[[AsyncJob[Any]], Awaitable[T]], message: Any, deadline: float) -> T:
        self._check_not_own()
        return await super()._send(use, message, deadline)

    def _job(self, gateway: Gateway, message: Any, timeout: float | None) -> AsyncJob[Any]:
        target, program_job = self.endpoint.target, self.client._program_job
        job = _KeyJob(gateway, target, message, timeout=timeout, key=self.options.key, program_job=program_job)
        job.caller = self
        return job

    def _check_not_own(self) -> None:
        if self._is_own:
            raise RuntimeError(f"{self.key.title} would wait for itself: call self.{self.endpoint.name}(...)")

    async def _start_run(self, client: AsyncClient, message: Any, queue: bool) -> Run:
        """Only a run that starts at once checks the instance of the key."""
        if queue or self._is_queued:  # It is for whichever instance the key has when the run is due.
            return await super()._start_run(client, message, queue)
        self._check_not_own()
        self.options = self.given  # Such a run is never repeated, and at_most_once would take it to the queue.
        run = await self.restoring(super()._start_run(client.with_options(headers=self.headers()), message, False))
        self.meet(run.instance)
        return run

    async def restoring(self, work: Awaitable[T]) -> T:
        return await super().restoring(self._noting(work))

    async def _noting(self, work: Awaitable[T]) -> T:
        try:
            return await work
        except Error as error:
            if (explained := self._explain(error)) is error:
                raise
            raise explained from (error.with_traceback(None) if isinstance(error, RemoteError) else None)

    def _explain(self, error: Error) -> Error:
        """Notes what error says about the instance, and returns the error for the user."""
        key, ended = self.key, _ENDED.match(error.args[0])
        same = {"id": error.id, "http_status": error.http_status, "instance": error.instance, "code": "state-gone"}
        hint = "restore the state; this handle goes on with the new process"
        if isinstance(error, StateGone):
            key.replace(self._owner, self._expected, error.instance)
            message = f"{key.title} has a new process, so its state is gone, and {self.endpoint.name} has not run"
            return StateGone(message, begun=False, hint=hint, **same)
        has_not_started = error.traceback.startswith(NOT_STARTED)
        if not ended and not has_not_started:
            self.meet(error.instance)
            return _without_worker(error)
        key.forget(error.instance)
        why = error.args[0][ended.end() if ended else 0 :]
        if has_not_started or isinstance(error, BadRequest):  # There was no state.
            error.args = (f"{key.title} could not start: {why}" if has_not_started else why,)
            return error
        message = f"the process of {key.title} has ended during {self.endpoint.name}, so its state is gone: {why}"
        return StateGone(message, hint=hint, traceback=error.traceback, **same)


def _without_worker(error: Error) -> Error:
    """Returns an error that is not retried, if the program of a key starts on no node. Otherwise it returns error."""
    if not (isinstance(error, Unavailable) and _NO_WORKER in error.args[0]):
        return error
    return RemoteError(error.args[0], code="no-start", begun=False, http_status=error.http_status, id=error.id)


class _KeyJob(AsyncJob[Any]):
    caller: _KeyCaller

    async def _connect(self, request: Request) -> None:
        request.headers.update(self.caller.headers())
        try:
            await super()._connect(request)
        except Unavailable as error:
            raise _without_worker(error) from None

    async def _handle(self, frame: Frame) -> tuple[Any] | None:
        if "instance" in frame and "problem" not in frame:
            self.caller.meet(frame["instance"])
        found = await super()._handle(frame)
        if isinstance(self._error, Unavailable):
            self._error = _without_worker(self._error)
        return found


async def _cancel(is_blocking: bool, handle: Any, reason: str = "", *, kill: bool = False) -> None:
    if not isinstance(handle, Handle):
        raise TypeError(f"cancel_entity takes what `of` returns, not {handle!r}")
    key = handle._key
    connection = key.kind.app._connection
    client = connection.blocking() if is_blocking else connection.on_loop().client
    gateway = client._gateway.for_caller()
    trace = _trace.headers_of(_parent.find_parent(client._program_job), gateway.headers)
    instance = key.instances.get(key.owner_at(gateway), "")
    path = _wire.path("actors", key.actor, reason=reason[: _wire.MAX_REASON] or None, kill=kill)
    with contextlib.suppress(NotFound):  # The key does not run.
        await gateway.ask(Request("DELETE", path, trace), probes=True)
    key.forget(instance)


cancel_entity: Method[..., None] = Method(_cancel)
"""cancel_entity(handle, reason="", kill=False) ends the process of a key, if it has one. It also has an aio.

It does not wait for that end. The next call does, and then starts a new process.
"""
