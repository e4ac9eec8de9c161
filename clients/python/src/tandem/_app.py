"""An app: functions that one pool runs, and classes that have a process for each key."""

from __future__ import annotations

import builtins
import functools
import inspect
import os
import re
import sys
import traceback
import weakref
from collections.abc import AsyncIterator, Callable, Collection, Coroutine, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, Protocol, TypeVar, overload

from . import _around, _entity, _repeats, _signature
from ._background import list_text, queue_seconds, time_text
from ._connection import Connection
from ._cron import Cron
from ._definition import _AppState
from ._endpoint import Endpoint
from ._function import Function, P, R, StreamFunction, add_members
from ._handler import helper
from ._kind import Kind, settings_of
from ._wire import Seconds

Hook = TypeVar("Hook", bound=Callable[[], Any])
E = TypeVar("E", bound=type[Exception])
C = TypeVar("C", bound=type)
T = TypeVar("T")

APPS: weakref.WeakSet[App] = weakref.WeakSet()  # A worker finds its app here.
VARIABLES_AT_IMPORT = dict(os.environ)  # They show which ones a test has set for its workers.


if TYPE_CHECKING:

    class _Decorator(Protocol):
        @overload
        def __call__(self, f: Callable[P, AsyncIterator[R]], /) -> StreamFunction[P, R, AsyncIterator[R]]: ...  # type: ignore[overload-overlap]
        @overload
        def __call__(self, f: Callable[P, Iterator[R]], /) -> StreamFunction[P, R, Iterator[R]]: ...  # type: ignore[overload-overlap]
        @overload
        def __call__(self, f: Callable[P, Coroutine[Any, Any, R]], /) -> Function[P, R, Coroutine[Any, Any, R]]: ...
        @overload
        def __call__(self, f: Callable[P, R], /) -> Function[P, R, R]: ...


class App(_AppState):
    """Functions that run on the workers of one pool, which has the name of the app.

    owner is the name in the token of your application, like "shop". The runs of cron= then belong to that owner.
    Its jobs may do to this app, and to its calls, all that this token may, also after the token is replaced.
    Without it, and for other owners, a job reaches only the work that it has started.
    workers is how many processes each machine starts; the default is one for each core.
    concurrency is how many calls each of them runs at once.
    With more than one, plain functions run in threads.
    slots has the environment variables of each worker, like [{"CUDA_VISIBLE_DEVICES": "0"}].
    calls names the other apps and actors that the functions may call. They may always call each other,
    and the entities of the app.
    With fork, on Linux, the app is imported once, and workers and entities are forked from that process.
    The import must then leave no thread, process, connection or open GPU; start those in setup.
    at_most_once, at_least_once, deploy_wait, requeue_on_drain and prefetch are the defaults of these options for all
    functions of the app. at_most_once also holds for the methods of its entities.
    queue_timeout limits queue, schedule, status, retry and a cancel's silence. Give it a few seconds in a web app.
    It does not apply in workers, so that a job outlasts the restart of a server.
    Further arguments are settings of the pool, like start_timeout="5m".
    The default of queue is 1024.
    """

    def __init__(
        self,
        name: str,
        *,
        owner: str | None = None,
        workers: int | None = None,
        concurrency: int | None = None,
        slots: Sequence[Mapping[str, str | int]] | None = None,
        calls: Iterable[App | str] = (),
        fork: bool = False,
        at_most_once: bool | None = None,
        at_least_once: bool | None = None,
        deploy_wait: Seconds | None = None,
        requeue_on_drain: bool | None = None,
        prefetch: bool | None = None,
        queue_timeout: Seconds | None = None,
        **pool: Any,
    ) -> None:
        if not isinstance(name, str) or not re.fullmatch(r"[\w.-]+", name):
            raise ValueError(f"the name of an app has letters, digits, dots, dashes and underscores, unlike {name!r}")
        if own := pool.keys() & {"command", "protocol", "endpoints"}:
            raise TypeError(f"an app sets {min(own)} of its pool itself")
        if prefetch is not None and not isinstance(prefetch, bool):
            raise TypeError(f"prefetch is True or False, unlike {prefetch!r}")
        _check_owner(owner)
        defaults: dict[str, Any] = {"at_most_once": at_most_once, "at_least_once": at_least_once}
        defaults.update(deploy_wait=time_text(deploy_wait), requeue_on_drain=requeue_on_drain)
        _repeats.check(defaults)
        self._defaults = {name: value for name, value in defaults.items() if value is not None}
        self._calls = [self, *_listed(calls)]
        given: dict[str, Any] = {"owner": owner, "workers": workers, "concurrency": concurrency, "slots": slots}
        given["fork"] = fork or None
        given["prefetch"] = prefetch
        given["lost_after"] = time_text(pool.pop("lost_after", None))
        pool.update((key, value) for key, value in given.items() if value is not None)
        super().__init__(name, pool, Connection())
        self._queue_timeout = queue_seconds(queue_timeout)
        _import_client()
        self._module = _running_module()
        self._modules = {self._module: None}  # All that have added something, in order.
        self._endpoints: dict[str, Endpoint] = {}
        self._kinds: dict[str, Kind] = {}  # By the name of the class.
        self._setups: list[Callable[[], Any]] = []
        self._teardowns: list[Callable[[], Any]] = []
        APPS.add(self)

    def __repr__(self) -> str:
        return f"<tandem app {self.name}>"

    @overload
    def function(self, f: Callable[P, AsyncIterator[R]], /) -> StreamFunction[P, R, AsyncIterator[R]]: ...  # type: ignore[overload-overlap]
    @overload
    def function(self, f: Callable[P, Iterator[R]], /) -> StreamFunction[P, R, Iterator[R]]: ...  # type: ignore[overload-overlap]
    @overload
    def function(self, f: Callable[P, Coroutine[Any, Any, R]], /) -> Function[P, R, Coroutine[Any, Any, R]]: ...
    @overload
    def function(self, f: Callable[P, R], /) -> Function[P, R, R]: ...
    @overload
    def function(
        self,
        /,
        *,
        tool: bool | Mapping[str, Any] = False,
        at_most_once: bool | None = None,
        at_least_once: bool | None = None,
        lost_after: Seconds | None = None,
        retries: int | None = None,
        retry_on: str | Collection[str] | None = None,
        retry_delay: Seconds | None = None,
        requeue_on_drain: bool | None = None,
        prefetch: bool | None = None,
        deploy_wait: Seconds | None = None,
        timeout: Seconds | None = None,
        cron: str | Cron | None = None,
        timezone: str | None = None,
        overlap: Literal["skip", "wait", "replace"] | None = None,
    ) -> _Decorator: ...

    def function(
        self,
        f: Any = None,
        /,
        *,
        tool: bool | Mapping[str, Any] = False,
        at_most_once: bool | None = None,
        at_least_once: bool | None = None,
        lost_after: Seconds | None = None,
        retries: int | None = None,
        retry_on: str | Collection[str] | None = None,
        retry_delay: Seconds | None = None,
        requeue_on_drain: bool | None = None,
        prefetch: bool | None = None,
        deploy_wait: Seconds | None = None,
        timeout: Seconds | None = None,
        cron: str | Cron | None = None,
        timezone: str | None = None,
        overlap: Literal["skip", "wait", "replace"] | None = None,
    ) -> Any:
        """Adds a function to the app. It returns the same function, with members such as remote and map.

        With tool, agents can call it through MCP. A dict gives settings of the tool, like {"timeout": "1m"}.
        It may also have the tool's name. Put this decorator above any others.

        A queued run starts again if a drain or a crash interrupts it. at_most_once forbids that. With at_least_once,
        runs are also retried after an error, and start again sooner after a crash. RunOptions explains both. A run's
        word overrides that of its function, and that one the app's.

        lost_after gives its runs a lease, like "5m" or 300: a run is killed and lost when no server has confirmed its
        machine for that long. It is from 10 seconds to 6 days, or "never". It overrides the lost_after of the app.

        retries, retry_on, retry_delay and timeout are defaults, which `options` overrides and explains.
        So with retries or at_least_once, remote, stream, map and start use the queue.
        They also hold for runs that others queue.
        deploy_wait and requeue_on_drain are defaults for queued runs, too. They override those of the app.

        prefetch lets a machine take short queued runs before its workers are free. If it never returns, they are lost
        like those that had begun. It is off by default.

        cron has the cluster queue a run without arguments at these times, like "0 3 * * *" or "@every 5m".
        timezone is like "Europe/Berlin"; the default is UTC.
        overlap applies if the last run is still open: "skip" the new one (default), let it "wait", or "replace" that.
        In place of these three, cron can be a Cron, which also has unique and expires.
        """
        marks = []  # The node checks their values when the pool starts.
        given = {
            "at_most_once": at_most_once,
            "at_least_once": at_least_once,
            "retries": retries,
            "retry_on": list_text(retry_on),
            "retry_delay": time_text(retry_delay),
            "timeout": time_text(timeout),
            "deploy_wait": time_text(deploy_wait),
            "requeue_on_drain": requeue_on_drain,
            "prefetch": prefetch,
        }
        _repeats.check(given)
        given = _repeats.override(self._defaults, given)
        lease = time_text(lost_after)
        if given.get("at_least_once"):  # Its lease would override that of the pool.
            lease = lease or self._pool.get("lost_after")
        if lease:
            marks.append(helper().lost_after(lease))
        if given:
            marks.append(helper().defaults(**given))
        if isinstance(cron, Cron):
            if timezone is not None or overlap is not None:
                raise TypeError("give timezone and overlap to the Cron")
            timing = cron.expression, cron.timezone and str(cron.timezone), cron.overlap
            marks.append(helper().schedule(*timing, unique=cron.unique, expires=time_text(cron.expires)))
        elif cron is not None:
            marks.append(helper().schedule(cron, getattr(timezone, "key", timezone), overlap))
        elif timezone is not None or overlap is not None:
            raise TypeError("timezone and overlap are options of a schedule: give cron, too")
        add = functools.partial(self._add_function, tool, marks)
        return add if f is None else add(f)

    def _add_function(self, tool: bool | Mapping[str, Any], marks: Iterable[Callable[[Any], object]], f: Any) -> Any:
        """Checks f, and makes it an endpoint. marks are decorators of tandem.worker, which its handler gets."""
        if inspect.isclass(f) or not inspect.isfunction(inspect.unwrap(f)) or not f.__name__.isidentifier():
            raise TypeError(f"an app takes functions that are defined with def, unlike {f!r}")
        if (other := self._endpoints.get(f.__name__)) and not _is_redefinition(other.function, f):
            raise ValueError(
                f"the app {self.name} has a function {f.__name__} already, in {other.function.__module__}: "
                "give each its own name; a decorator keeps the name with functools.wraps"
            )
        if hasattr(f, "remote"):
            raise ValueError(f"{f.__name__} belongs to an app already")
        endpoint = Endpoint(self, f, tool)
        for mark in marks:
            mark(endpoint.handler)
        endpoint.defaults = vars(endpoint.handler)["_tandem_defaults"] or {}
        endpoint.lease = vars(endpoint.handler)["_tandem_lost_after"] or self._pool.get("lost_after")
        if vars(endpoint.handler)["_tandem_schedule"]:
            _check_needs_no_argument(f)
        self._endpoints[f.__name__] = endpoint
        add_members(endpoint)
        self._modules[_running_module()] = None
        return f

    @overload
    def entity(self, cls: C, /) -> C: ...
    @overload
    def entity(
        self,
        /,
        *,
        idle: str | Seconds | None = None,
        workers: int | None = None,
        shared_keys: bool = False,
        at_most_once: bool | None = None,
        calls: Iterable[App | str] = (),
        **pool: Any,
    ) -> Callable[[C], C]: ...

    def entity(
        self,
        cls: Any = None,
        /,
        *,
        idle: str | Seconds | None = None,
        workers: int | None = None,
        shared_keys: bool = False,
        at_most_once: bool | None = None,
        calls: Iterable[App | str] = (),
        **pool: Any,
    ) -> Any:
        """Adds a class that has one instance for each key, in a process of its own. It returns the same class.

        Chat.of(key).ask.remote(...) then calls the method ask of that instance.
        idle is how long a key lives without a call; the default is 10 minutes.
        workers is the most keys on one machine; the default is 100.
        With shared_keys, all owners reach the same instance with the same key.
        at_most_once keeps the runs and schedules that are queued through this class from starting again after a drain
        or a crash. Other clients must give it to each run.
        calls adds to those of the app. Further arguments are settings of the pool, and override those of the app.
        It does not inherit queue, idle_timeout, concurrency, slots, further_workers, recycle, fair and per_owner.
        queue is for each key.

        __init__ takes no arguments, and runs before the first call. __enter__ or __aenter__ follows, if there is one.
        If they raise an exception, the first call gets it, and the next call starts a new process. If the process ends
        or exceeds start_timeout before that, the call raises RemoteError with the code "no-start".
        __exit__ or __aexit__ runs when the key ends in an orderly way, and has one second unless ladder gives it more.
        The hooks setup and teardown do not run in the process of an entity.

        Only methods can call functions and entities; __init__ and __exit__ get Denied. A key that calls itself gets
        RuntimeError. If keys wait for each other, also through functions, one call gets BadRequest with the code
        "cycle".
        """
        _repeats.check({"at_most_once": at_most_once})
        if at_most_once is None:
            at_most_once = _repeats.forbids(self._defaults)
        pool["lost_after"] = time_text(pool.get("lost_after"))
        given = settings_of(idle, {**pool, "workers": workers, "shared_keys": shared_keys})

        def add(cls: Any) -> Any:
            if not inspect.isclass(cls) or not cls.__name__.isidentifier():
                raise TypeError(f"@app.entity takes a class, and its options by name, unlike {cls!r}")
            if "_tandem_kind" in vars(cls):
                raise ValueError(f"{cls.__name__} belongs to an app already")
            if (other := self._kinds.get(cls.__name__)) and not _is_redefinition(other.cls, cls):
                raise ValueError(f"the app {self.name} has an entity {cls.__name__} already, in {other.cls.__module__}")
            kind = Kind(self, cls, {**given, "calls": _listed(calls)})
            for method in kind.endpoints.values() if at_most_once else ():
                method.defaults = {"at_most_once": True}  # Callers send it, because the queue asks no key's process.
            _entity.attach(kind)
            self._kinds[cls.__name__] = kind
            self._modules[_running_module()] = None
            return cls

        return add if cls is None else add(cls)

    def error(self, kind: E) -> E:
        """Declares an exception class, so that callers can catch it. It is also a decorator.

        A subclass arrives as the declared class, and the RemoteError is its __cause__. Arguments and attributes travel
        as values, by the annotations of the class or its __init__, up to 24 KiB. The traceback names those left out.
        """
        if not (inspect.isclass(kind) and issubclass(kind, Exception)):
            raise TypeError(f"want a subclass of Exception, not {kind!r}")
        if (other := self._errors.get(kind.__name__)) and other is not kind and not _is_redefinition(other, kind):
            raise ValueError(f"the app {self.name} has an error {kind.__name__} already, in {other.__module__}")
        self._errors[kind.__name__] = kind
        self._modules[_running_module()] = None
        return kind

    def type(self, kind: builtins.type[T], /, *, write: Callable[[T], Any], read: Callable[[Any], T]) -> None:
        """Declares how the objects of a class travel, wherever they are in an argument or a result.

        write returns a value that can travel, by its annotation if it has one. read makes the object from that value,
        which comes from a caller and must not be trusted. Other languages send and get the value itself.
        If the class has ==, the sender checks that the object arrives equal. A subclass needs its own declaration.
        """
        if not inspect.isclass(kind) or not callable(write) or not callable(read):
            raise TypeError(f"app.type takes a class and two functions, unlike {kind!r}, {write!r} and {read!r}")
        if kind in (bool, int, float, str, bytes, list, tuple, dict):
            raise TypeError(f"{kind.__name__} travels as it is, and cannot be declared")
        if other := next((other for other in self._types if other.__name__ == kind.__name__), None):
            if other is not kind and not _is_redefinition(other, kind):
                raise ValueError(f"the app {self.name} has a type {kind.__name__} already, in {other.__module__}")
            del self._types[other]
        self._types[kind] = _signature.declare(kind, write, read, self._types)
        self._modules[_running_module()] = None

    def setup(self, hook: Hook) -> Hook:
        """Has each worker call hook before its first job. If hook is async, it runs on the functions' event loop."""
        self._setups.append(hook)
        self._modules[_running_module()] = None
        return hook

    def teardown(self, hook: Hook) -> Hook:
        """Has each worker call hook when it ends in an orderly way. The hook that was added last runs first.

        The hooks may be async. They have one second, unless the app has more, as with ladder={"ask": "30s"}.
        """
        self._teardowns.insert(0, hook)
        self._modules[_running_module()] = None
        return hook

    def around(self, hook: Hook) -> Hook:
        """Runs each job inside a context manager. hook is a function that yields once, or that returns a manager.

        It runs in the thread or task of the job, for each attempt, for the whole of a stream, and for the methods of
        entities. The hook that was added first is the outermost. An async hook needs all functions to be async.
        The hook sees the exception or the cancel of the job. It may raise another exception, but cannot swallow one.
        """
        self._arounds.append(_around.factory_of(hook))
        self._modules[_running_module()] = None
        return hook

    def connect(self, url: str | None = None, token: str | None = None, *, max_calls: int = 256, **client: Any) -> None:
        """Says where the functions run, with the arguments of Client. Without it, they find the cluster as Client does.

        max_calls is how many calls the tasks of one event loop have in the cluster. Further ones wait in this process.
        """
        given = {name: value for name, value in {"url": url, "token": token, **client}.items() if value is not None}
        connection = Connection(max_calls, **given)
        if not self._is_loaded:  # A worker calls its own app as the owner of its job.
            self._connection = connection


def _check_owner(owner: object) -> None:
    if owner is None:
        return
    if not isinstance(owner, str):
        raise TypeError(f"owner is the name in a token, so it must be str, not {type(owner).__name__}")
    if "~" in owner:
        raise ValueError(f"owner looks like a whole token: give only the name before ~, {owner.partition('~')[0]!r}")
    if not re.fullmatch(r"(?!token-)[\w.-]{1,64}", owner, re.ASCII):
        raise ValueError(
            f"no token can have the owner {owner!r}: "
            "give 1 to 64 letters of English, digits, dots, dashes and underscores, without token- at the start"
        )


def _check_needs_no_argument(f: Callable[..., Any]) -> None:
    try:
        inspect.signature(f).bind()
    except TypeError as error:
        raise TypeError(f"{f.__name__}(): {error}: a schedule passes no arguments, so give each a default") from None


def _listed(calls: Iterable[App | str]) -> list[App | str]:
    return [calls] if isinstance(calls, (str, App)) else list(calls)


def _is_redefinition(old: Any, new: Any) -> bool:
    """Reports whether new comes from running the source of old again, as after a reload."""
    files = {getattr(sys.modules.get(each.__module__), "__file__", each.__module__) for each in (old, new)}
    return old.__qualname__ == new.__qualname__ and "<locals>" not in new.__qualname__ and len(files) == 1


def _import_client() -> None:
    """Imports what calls need, except under a node. A child that is forked during such an import would wait forever."""
    if not Connection.is_worker and not Connection.prints_settings:
        from . import _blocking, _calls, _handle  # noqa: F401


def _running_module() -> str:
    """Returns the name of the module whose import has led to this call. A worker imports it, to get the same effect."""
    frames = (frame for frame, _ in traceback.walk_stack(sys._getframe()) if frame.f_code.co_name == "<module>")
    return next((str(frame.f_globals.get("__name__")) for frame in frames), "")
