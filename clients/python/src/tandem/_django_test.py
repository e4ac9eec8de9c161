"""Tells the processes of a local cluster about the Django test that has started it. _django_follower is their side.

A worker imports the project anew, so it would use the real database and send real mail. The test's settings change
while the cluster runs, and a schedule starts jobs without a call. So the workers ask, through a private socket.
"""

from __future__ import annotations

import atexit
import contextlib
import logging
import os
import pickle
import shutil
import socketserver
import sys
import tempfile
import threading
import traceback
from pathlib import Path
from typing import Any

from . import _django_follower
from ._app import VARIABLES_AT_IMPORT
from ._django_follower import NO_TEST_YET, TIMEOUT, VARIABLE, Database, is_in_memory, is_sqlite, pickled

_OUTBOX = "django.core.mail.backends.locmem.EmailBackend"
_TEST_MODULES = frozenset(("unittest", "pytest"))  # django.test imports the first.
_MAX_TEMP_PATH = 70  # The whole path of a socket may have about 100 bytes.

# It reaches programs that do not import this package, such as manage.py. It then runs the module that it hides.
_SITECUSTOMIZE = """\
import importlib.util, os, sys
sys.path.remove(os.path.dirname(__file__))
spec = importlib.util.spec_from_file_location({0.__name__!r}, {0.__file__!r})
follower = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
spec.loader.exec_module(follower)
follower.install()
del sys.modules["sitecustomize"]
import sitecustomize
"""


class Sharing:
    """Answers workers until it is closed. env has the environment variables that make them ask.

    The jobs of a program that is no test must not wait for it. So the socket opens only when it imports a test module.
    """

    def __init__(self) -> None:
        parent = "/tmp" if len(tempfile.gettempdir()) > _MAX_TEMP_PATH else None
        self._directory, self._owner = tempfile.mkdtemp(prefix="tandem-", dir=parent), os.getpid()
        self.env = {VARIABLE: os.path.join(self._directory, "socket"), NO_TEST_YET: "1"}
        self._server: _Server | None = None
        changed = os.environ.items() - VARIABLES_AT_IMPORT.items()
        self._passed_on = " ".join(value for key, value in changed if not key.startswith("PYTEST_"))
        if not (_TEST_MODULES & sys.modules.keys() or _has_test_runner()):
            sys.meta_path.insert(0, self)
        elif self._serve().is_isolated():
            self.env[NO_TEST_YET] = ""
            code = _SITECUSTOMIZE.format(_django_follower)
            Path(self._directory, "sitecustomize.py").write_text(code, encoding="utf-8")
            self.env["PYTHONPATH"] = os.pathsep.join(filter(None, [self._directory, os.environ.get("PYTHONPATH")]))
        atexit.register(self._close_at_exit)

    def find_spec(self, name: str, path: Any, target: Any = None) -> None:
        """Watches the imports of the program."""
        if name in _TEST_MODULES and not self._server and os.getpid() == self._owner:
            self._serve()

    def _serve(self) -> _Server:
        self._server = _Server(self.env[VARIABLE], self._passed_on)
        threading.Thread(target=self._server.serve_forever, args=[0.1], name="tandem", daemon=True).start()
        return self._server

    def _close_at_exit(self) -> None:
        """The cluster ends only after this process, and its workers must follow a test until then."""
        if not (self._server and self._server.is_isolated()):
            self.close()

    def close(self) -> None:
        if os.getpid() != self._owner:  # A forked child may leave the cluster's block, too.
            return
        atexit.unregister(self._close_at_exit)
        with contextlib.suppress(ValueError):
            sys.meta_path.remove(self)
        if self._server:
            self._server.shutdown()
            self._server.server_close()
        shutil.rmtree(self._directory, ignore_errors=True)


class _Request(socketserver.StreamRequestHandler):
    timeout = TIMEOUT

    def handle(self) -> None:
        with contextlib.suppress(EOFError, ConnectionError):  # The worker was canceled or killed.
            method, arguments = pickle.load(self.rfile)  # Only this user can enter the socket's directory.
            self.wfile.write(pickled(getattr(self.server, f"on_{method}")(*arguments)))


class _Server(socketserver.UnixStreamServer):
    request_queue_size = 1024

    def __init__(self, path: str, passed_on: str) -> None:
        super().__init__(path, _Request)
        self._was_isolated, self._passed_on = False, passed_on
        self._warnings: set[str] = set()

    def is_isolated(self) -> bool:
        """Reports whether this process keeps its tests from the real databases.

        It stays true, because Django restores the real names after the last test, when runs may still be queued.
        """
        self._was_isolated = self._was_isolated or _has_test_runner() or _has_made_test_database()
        return self._was_isolated

    def on_state(self) -> dict[str, Any] | None:
        """Returns the fields of a _django_follower.State, or None if this process is no test."""
        is_isolated, settings = self.is_isolated(), _current_settings()
        if not is_isolated and not (settings and _runs_pytest()):
            return None
        databases = settings.pop("DATABASES", {})
        if is_isolated and not _has_test_environment():  # It is before the first test, or after the last.
            _disable_mail(settings)
        values = {name: pickled(value) for name, value in settings.items()}
        for name, value in values.items():
            if not value and _is_overridden_by_test(name):
                self.on_warning(f"workers keep their own setting {name}, because the test's value cannot be pickled")
        return {
            "settings": values,
            "databases": {alias: _portable(database) for alias, database in databases.items()},
            "for_tests": [alias for alias in databases if _has_test_name(databases, alias)],
            "passed_on": [alias for alias in databases if str(databases[alias].get("NAME")) in self._passed_on],
            "is_isolated": is_isolated,
            "is_shared": _runs_parallel_tests(),
        }

    def on_mail(self, messages: list[Any]) -> None:
        if (outbox := _loaded("django.core.mail", "outbox")) is not None:
            outbox.extend(messages)

    def on_warning(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            logging.getLogger("tandem").warning("tandem.local: %s", text)


def _current_settings() -> dict[str, Any]:
    """Reads past the cache of django.conf.settings, which this thread could fill with an override that has ended."""
    holder = _holder()
    return {name: getattr(holder, name) for name in dir(holder) if name.isupper() and name != "SETTINGS_MODULE"}


def _holder() -> Any:
    return getattr(_loaded("django.conf", "settings"), "_wrapped", None)


def _loaded(module: str, name: str) -> Any:
    """Returns a member of a module if the program has imported that, or else None."""
    return getattr(sys.modules.get(module), name, None)


def _is_overridden_by_test(name: str) -> bool:
    """Each override_settings wraps the settings before it, and the innermost are those of the project."""
    holder = _holder()
    while hasattr(inner := vars(holder).get("default_settings"), "SETTINGS_MODULE"):
        if name in vars(holder):
            return True
        holder = inner
    return False


def _has_test_environment() -> bool:
    return hasattr(_loaded("django.test.utils", "_TestState"), "saved_data")


def _disable_mail(settings: dict[str, Any]) -> None:
    if "MAILERS" in settings:
        settings["MAILERS"] = {alias: {"BACKEND": _OUTBOX} for alias in settings["MAILERS"]}
    else:
        settings["EMAIL_BACKEND"] = _OUTBOX


def _has_test_runner() -> bool:
    """Reports whether Django's runner or pytest-django is at work, even if it has not made the test databases yet."""
    if _has_test_environment():
        return True
    if sys.argv[1:2] == ["test"] and os.path.basename(sys.argv[0]) in ("manage.py", "django-admin"):
        return True
    wrapper = _loaded("django.db.backends.base.base", "BaseDatabaseWrapper")
    is_blocked = wrapper is not None and wrapper.ensure_connection.__module__.startswith("pytest_django")
    return is_blocked or _is_running("django.core.management.commands.test", "handle")


def _has_made_test_database() -> bool:
    """Recognizes a test that calls setup_databases by itself."""
    databases = getattr(_holder(), "DATABASES", {})
    is_test = _runs_pytest() or _is_running("unittest.suite", "run")
    return is_test and any(_has_test_name(databases, alias) for alias in databases)


def _runs_pytest() -> bool:
    """Any program may import pytest, but it sets these variables only while it runs."""
    return "pytest" in sys.modules and ("PYTEST_VERSION" in os.environ or "PYTEST_CURRENT_TEST" in os.environ)


def _runs_parallel_tests() -> bool:
    """Reports whether this is the main process of `test --parallel`, whose children each have their own databases."""
    return not _loaded("django.test.runner", "_worker_id") and _is_running("django.test.runner", "run", "pool")


def _is_running(module: str, function: str, variable: str = "self") -> bool:
    """Reports whether the main thread is within a method that has this variable. Django keeps no other record."""
    stack = traceback.walk_stack(sys._current_frames().get(threading.main_thread().ident or 0))
    codes = (frame.f_code for frame, _ in stack if frame.f_globals.get("__name__") == module)
    return any(code.co_name == function and variable in code.co_varnames for code in codes)


def _has_test_name(databases: dict[str, Database], alias: str) -> bool:
    """Reports whether a database has the name that Django gives it for tests, or for one process of --parallel."""
    database = databases[alias]
    name, test = str(database.get("NAME")), database.get("TEST", {})
    if primary := databases.get(test.get("MIRROR")):
        test = primary.get("TEST", {})
    if is_in_memory(database):
        return True
    if not test.get("NAME"):
        return not is_sqlite(database) and name.startswith("test_")
    stem, extension = os.path.splitext(test["NAME"]) if is_sqlite(database) else (test["NAME"], "")
    clone = _loaded("django.test.runner", "_worker_id")
    return name in (stem + extension, f"{stem}_{clone}{extension}")


def _portable(database: Database) -> Database:
    """Returns the settings of a database for a process that may have another working directory."""
    portable = {key: value for key, value in database.items() if pickled(value)}
    if is_sqlite(database):
        portable["NAME"] = _django_follower.name_of(database)
    return portable
