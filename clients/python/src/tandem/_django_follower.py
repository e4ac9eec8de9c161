"""Gives a process of a local cluster the settings of the Django test that has started it; see _django_test.

Django has no hook between loading its settings and using them, or before it connects. So this module wraps those
methods when Django is imported. It needs only the standard library, because any Python program of a pool loads it.
"""

from __future__ import annotations

import copy
import functools
import importlib
import os
import pickle
import socket
import sys
import threading
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    Database = dict[str, Any]  # An entry of the setting DATABASES.
else:
    Database = dict  # A pool may have Python 3.8.

VARIABLE = "TANDEM_DJANGO_SOCKET"
NO_TEST_YET = "TANDEM_DJANGO_NO_TEST_YET"  # If it is set, a missing socket means that no test has begun.
TIMEOUT = 60.0  # For how many seconds each side waits for the other.

_NO_DATABASE = os.path.join(os.devnull, "no-test-database")  # For code that connects by the settings, without Django.
_IN_MEMORY = (
    "the test has it in memory, where no other process can reach it: "
    'give it a file in DATABASES, like "TEST": {"NAME": "test.sqlite3"}'
)
_SPAWNED = (
    "Django keeps SQLite in memory when --parallel uses spawn or forkserver, and no other process can reach it there: "
    "run this test without --parallel"
)
_SHARED = "each process of --parallel has its own copy: start tandem.local in the test or in setUpClass"
_REAL = (
    "it is not a test database at this time: name it in `databases` of a TransactionTestCase, or of the mark "
    'django_db(transaction=True). If tests may change this very database, give it "TEST": {"TANDEM_ALLOW": True}'
)


class State(NamedTuple):
    """The test's process at one moment."""

    settings: dict[str, bytes]  # Each is pickled by itself, and is empty if that fails.
    databases: dict[str, Database]
    for_tests: list[str]  # The aliases that have the name of a test database.
    passed_on: list[str]  # Those whose name the test has put into an environment variable for its workers.
    is_isolated: bool  # Whether the test is kept from the real databases. Plain pytest does not do that.
    is_shared: bool  # Whether several processes of tests share the cluster.

    def refusal(self, alias: str, own: Database) -> str:
        """Returns why the test's database must not be used, or "". own is what this process would use by itself."""
        if (database := self.databases.get(alias)) is None:
            return _REAL if self.is_isolated or own else ""
        if is_in_memory(database):
            return _SPAWNED if name_of(database).startswith(f"file:memorydb_{alias}_") else _IN_MEMORY
        if self.is_shared:
            return _SHARED
        test, name = database.get("TEST", {}), name_of(database)
        is_own = _location(database) == _location(own)
        if test.get("TANDEM_ALLOW") or (is_own and not self.is_isolated):
            return ""
        if alias not in self.for_tests:
            return _REAL
        may_be_real = name == name_of(own) and not test.get("NAME")  # A real name can begin with test_, too.
        return _REAL if may_be_real and alias not in self.passed_on else ""


def is_sqlite(database: Database) -> bool:
    return any(engine in database.get("ENGINE", "") for engine in ("sqlite", "spatialite"))


def is_in_memory(database: Database) -> bool:
    name = str(database.get("NAME"))
    return name == ":memory:" or "mode=memory" in name


def name_of(database: Database) -> str:
    name = str(database.get("NAME") or "")
    is_path = name and is_sqlite(database) and not name.startswith((":memory:", "file:"))
    return os.path.abspath(name) if is_path else name


def _location(database: Database) -> tuple[str, str, str]:
    return name_of(database), str(database.get("HOST") or ""), str(database.get("PORT") or "")


def pickled(value: Any) -> bytes:
    """Returns no bytes for a value that cannot be pickled, such as a lambda or an open file."""
    try:
        return pickle.dumps(value, protocol=4)
    except Exception:
        return b""


def _is_own_socket(path: str) -> bool:
    """Answers are unpickled, and another user could make the directory anew once it has been removed."""
    try:
        return os.lstat(os.path.dirname(path)).st_uid == os.geteuid() and os.path.exists(path)
    except OSError:
        return False


class _Follower:
    """Keeps Django's settings in this process equal to those of the test."""

    def __init__(self) -> None:
        self.path = os.environ.get(VARIABLE, "")
        self.settings: Any = None  # django.conf.settings, once that is loaded.
        self._is_isolated, self._has_connected = not os.environ.get(NO_TEST_YET), False
        self._lock = threading.RLock()  # Jobs may run in threads.
        self._own: dict[str, Database] = {}
        self._applied: dict[str, bytes] = {}

    @property
    def must_close(self) -> bool:
        return self._is_isolated and self._has_connected

    def ask(self, method: str, *arguments: Any) -> Any:
        """Returns the answer of the test's process, or None if there is no test to ask."""
        if not _is_own_socket(self.path):
            if self._is_isolated:
                raise RuntimeError(f"cannot get the Django test's settings: this user has no socket {self.path}")
            return None
        try:
            with socket.socket(socket.AF_UNIX) as link, link.makefile("rb") as answer:
                link.settimeout(TIMEOUT)
                link.connect(self.path)
                link.sendall(pickle.dumps((method, arguments), protocol=4))
                return pickle.load(answer)
        except (OSError, EOFError) as error:
            raise RuntimeError(f"the process of tandem.local does not answer about Django's {method}") from error

    def begin(self, settings: Any) -> None:
        """Takes over settings that have just been loaded, so that the import of the project already has the test's."""
        self.settings = settings
        self._own = {alias: dict(database) for alias, database in settings.DATABASES.items()}
        if state := self._fetch():
            self._apply(state, is_loading=True)
            if settings.TIME_ZONE and "TZ" in os.environ:  # Django has set the variable from the former value.
                os.environ["TZ"] = settings.TIME_ZONE
                time.tzset()

    def refresh(self) -> None:
        with self._lock:
            if self.settings is None or not (state := self._fetch()):
                return
            for name in self._apply(state, is_loading=False):
                # The receivers in that module reset caches, storages, templates and so on.
                changed = importlib.import_module("django.test.signals").setting_changed
                changed.send(type(self.settings), setting=name, value=getattr(self.settings, name, None), enter=True)

    def direct(self, connection: Any) -> None:
        """Points a connection that is about to open at the test's database, or raises ImproperlyConfigured."""
        from django.core.exceptions import ImproperlyConfigured

        self._has_connected = True
        if not (state := self._fetch()):
            return
        if refusal := self._point(state, connection.alias, connection.settings_dict):
            text = f"a worker cannot use the database {connection.alias!r} in this test, because {refusal}"
            self.ask("warning", text)  # The test may never look at the result of a task.
            raise ImproperlyConfigured(text)

    def _fetch(self) -> State | None:
        if not (fields := self.ask("state")):
            return None
        self._is_isolated = fields["is_isolated"]
        return State(**fields)

    def _point(self, state: State, alias: str, database: Database) -> str:
        """Changes database in place, because the connections of all threads share it. Returns a refusal, or ""."""
        own = self._own.get(alias, {})
        refusal = state.refusal(alias, own)
        if refusal and is_in_memory(own):  # That one holds no real data.
            database.update(own)
            return ""
        wanted = {**database, **state.databases.get(alias, {})}
        if state.is_isolated:  # A pool would keep the first name, and connections that block DROP DATABASE.
            wanted["OPTIONS"] = {key: value for key, value in wanted.get("OPTIONS", {}).items() if key != "pool"}
        database.update({**wanted, "NAME": _NO_DATABASE} if refusal else wanted)
        return refusal

    def _apply(self, state: State, is_loading: bool) -> list[str]:
        """Sets what the test has changed since the last time, and returns the names of those settings."""
        databases = self.settings.DATABASES
        for alias in {**databases, **state.databases}:
            self._point(state, alias, databases.setdefault(alias, {}))
        changed = list(self._applied.keys() - state.settings.keys())
        for name in changed:
            del self._applied[name]
            if hasattr(self.settings, name):
                delattr(self.settings, name)
        for name, value in state.settings.items():
            if value and value != self._applied.get(name) and self._set(name, value, is_loading):
                changed.append(name)
        return changed

    def _set(self, name: str, value: bytes, is_loading: bool) -> bool:
        """Reports whether it has changed the setting."""
        holder = self.settings._wrapped  # Unlike settings, it does not warn of deprecated names.
        is_new = not hasattr(holder, name) or value != pickled(getattr(holder, name))
        try:
            if is_new:
                setattr(self.settings, name, pickle.loads(value))
        except Exception as error:
            if not is_loading:  # A value may need the models, so it gets another try before the first job.
                self.ask("warning", f"workers keep their own setting {name}, because the test's fails: {error!r}")
            return False
        self._applied[name] = value
        return is_new


_follower = _Follower()


def close_connections() -> None:
    """Closes those of this thread. PostgreSQL cannot drop a test database while a worker is connected to it."""
    if _follower.must_close:
        for connection in sys.modules["django.db"].connections.all():
            if not connection.in_atomic_block:
                connection.close()


class AroundJob:
    """Starts a job with the test's current settings. Async code has its connections in the thread of sync_to_async."""

    def __enter__(self) -> None:
        _follower.refresh()
        close_connections()

    def __exit__(self, *error: object) -> None:
        close_connections()

    async def __aenter__(self) -> None:
        _follower.refresh()
        await self.__aexit__()

    async def __aexit__(self, *error: object) -> None:
        if _follower.must_close:
            from asgiref.sync import sync_to_async

            await sync_to_async(close_connections)()


def _load_settings(original: Callable[..., None], settings: Any, /, *args: Any, **kwargs: Any) -> None:
    original(settings, *args, **kwargs)
    _follower.begin(settings)


def _connect(original: Callable[..., None], connection: Any) -> None:
    _follower.direct(connection)
    original(connection)


def _send_mail(original: Callable[..., int], backend: Any, messages: list[Any]) -> int:
    """Adds the messages to the test's mail.outbox, too."""
    messages = list(messages)
    count = original(backend, messages)
    if pickled(messages):
        _follower.ask("mail", messages)
    else:
        _follower.ask("warning", "a worker's message is missing from mail.outbox, because it cannot be pickled")
    return count


# For each module, a class and the wrappers of its methods.
_WRAPPERS: dict[str, tuple[str, dict[str, Callable[..., Any]]]] = {
    "django.conf": ("LazySettings", {"_setup": _load_settings, "configure": _load_settings}),
    "django.db.backends.base.base": ("BaseDatabaseWrapper", {"connect": _connect}),
    "django.core.mail.backends.locmem": ("EmailBackend", {"send_messages": _send_mail}),
}


def _wrap(module: Any) -> None:
    name, wrappers = _WRAPPERS[module.__name__]
    kind = getattr(module, name)
    for method, wrapper in wrappers.items():
        setattr(kind, method, _wrapped(getattr(kind, method), wrapper))


def _wrapped(original: Callable[..., Any], wrapper: Callable[..., Any]) -> Callable[..., Any]:
    return functools.wraps(original)(lambda *args, **kwargs: wrapper(original, *args, **kwargs))


class _Finder:
    """An import hook that wraps the methods of a module as soon as the module has run."""

    def find_spec(self, name: str, path: Any, target: Any = None) -> Any:
        if name not in _WRAPPERS:
            return None
        later = sys.meta_path[sys.meta_path.index(self) + 1 :]
        spec: Any = next(filter(None, (finder.find_spec(name, path, target) for finder in later)), None)
        if spec:
            spec.loader = copy.copy(spec.loader)  # Other modules may have the same loader.
            spec.loader.exec_module = _wrapped(spec.loader.exec_module, _run_and_wrap)
        return spec


def _run_and_wrap(original: Callable[[Any], None], module: Any) -> None:
    original(module)
    _wrap(module)


@functools.lru_cache  # The worker of an app calls it after sitecustomize has.
def install() -> None:
    """Makes Django follow the test in this process, if the process ever imports Django."""
    if not _follower.path:
        return
    sys.meta_path.insert(0, _Finder())
    for name in _WRAPPERS.keys() & sys.modules.keys():
        _wrap(sys.modules[name])
    if (conf := sys.modules.get("django.conf")) and conf.settings.configured:
        _follower.begin(conf.settings)
