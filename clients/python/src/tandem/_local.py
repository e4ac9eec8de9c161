"""A cluster on this machine that lives as long as a with block, or until it is closed."""

from __future__ import annotations

import collections
import contextlib
import json
import os
import shutil
import subprocess
import sys
import sysconfig
import threading
from collections.abc import Callable, Mapping
from importlib import metadata
from typing import IO, Any

from . import _serve
from ._app import App
from ._blocking import Client
from ._connection import Connection
from ._errors import Error

STOP_TIMEOUT = 60.0  # After so many seconds, a cluster that has not ended is killed.

_lock = threading.Lock()
_replaced: dict[App | str, dict[object, object]] = {}  # What each override of a target has replaced, oldest first.


class Cluster:
    """What `tandem.local` returns. It runs while its `with` or `async with` block does, or from start to close."""

    url = ""
    """The URL of its gateway."""
    dashboard = ""
    """The URL of its dashboard."""
    address = ""
    """What the commands take as --nats, or as $TANDEM_CLUSTER."""

    _stop: contextlib.ExitStack | None = None

    def __init__(self, apps: tuple[App, ...], pools: Mapping[str, Any], owner: str | None = None) -> None:
        for app in apps:
            if not isinstance(app, App):
                raise TypeError(f"tandem.local takes apps, not {app!r}")
        self._apps, self._pools, self._owner = apps, pools, owner
        self._default_owner = ""  # It is known once the cluster has started.

    def client(self, *, owner: str | None = None, **arguments: Any) -> Client:
        """Returns a client of this cluster. With owner, it acts like one whose token has that name."""
        return Client(self.url, self._token(owner or self._owner), **arguments)

    def _token(self, owner: str | None) -> str:
        """Returns the token by which a local cluster knows an owner, or "" before it has started."""
        if owner and not self._default_owner:
            raise ValueError("owner= needs a cluster that has started")
        return f"{owner or self._default_owner}~local" if self._default_owner else ""

    def start(self) -> Cluster:
        """Starts the cluster without a block, as in a notebook, and returns it when it is ready."""
        if _serve.is_loading:
            raise RuntimeError('a worker imports this file, so put tandem.local below `if __name__ == "__main__":`')
        if self._stop:
            raise RuntimeError("this cluster runs already")
        try:
            settings = _serve.settings(self._apps)
        except _serve.NoApp as error:
            raise ValueError(str(error)) from None
        if both := settings["pools"].keys() & self._pools.keys():
            raise ValueError(f"{min(both)} is the name of an app and of a pool")
        settings["pools"].update(self._pools)
        with contextlib.ExitStack() as stop:
            env = _share_django_settings(stop)
            command = stop.enter_context(contextlib.closing(_Command(env)))
            addresses = command.start(settings)
            self.url, self.dashboard, self.address = (addresses[key] for key in ("gateway", "dashboard", "cluster"))
            named = _only_owner(settings["pools"])
            self._default_owner = named or addresses["owner"]
            stop.callback(_override("TANDEM_GATEWAY", self.url))
            if self._owner or named or "TANDEM_TOKEN" in _replaced:  # Another local cluster may have set its owner.
                stop.callback(_override("TANDEM_TOKEN", self._token(self._owner)))
            for app in self._apps:
                token = self._token(self._owner or app._pool.get("owner"))
                stop.callback(_override(app, Connection(app._connection.max_calls, url=self.url, token=token)))
            self._stop = stop.pop_all()
        return self

    def close(self) -> None:
        """Ends the cluster and its work. Any thread or task may call it, also twice."""
        with _lock:
            stop, self._stop = self._stop, None
        if stop:
            stop.close()

    def __enter__(self) -> Cluster:
        return self.start()

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self.close()

    async def __aenter__(self) -> Cluster:
        import asyncio

        start = asyncio.ensure_future(asyncio.to_thread(self.__enter__))
        try:
            return await asyncio.shield(start)
        except asyncio.CancelledError:  # The thread goes on.
            await asyncio.wait([start])
            await self.__aexit__(None, None, None)
            raise

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        import asyncio

        await asyncio.to_thread(self.__exit__, kind, error, traceback)


def local(*apps: App, pools: Mapping[str, Any] | None = None, owner: str | None = None) -> Cluster:
    """Returns a cluster on this machine that runs the apps, and further pools as a settings file has them.

    Inside its block, the functions of the apps and new clients use it. It also ends if this process is killed.
    $TANDEM_GATEWAY is set there, too. What the workers print goes to standard error.
    In a notebook, call `cluster = tandem.local(app).start()` in one cell, and `cluster.close()` in another.

    Calls have an owner, as with a token on a server. If owner is given, all calls have that one.
    Otherwise an app that names its owner is called as that. Clients and other apps use it, too,
    unless the apps name several owners or none: they then call as "anyone".
    So on_behalf_of neither separates the keys of entities nor counts for the setting allow.
    """
    return Cluster(apps, pools or {}, owner)


def _only_owner(pools: Mapping[str, Any]) -> str:
    """Returns the owner that pools name, or "" if they name none or several."""
    named = {str(pool["owner"]) for pool in pools.values() if isinstance(pool, Mapping) and pool.get("owner")}
    return named.pop() if len(named) == 1 else ""


def _share_django_settings(stop: contextlib.ExitStack) -> dict[str, str]:
    """Returns further variables for the cluster. Any program with Django may begin a test later."""
    if "django" not in sys.modules or os.name != "posix":
        return {}
    from ._django_test import Sharing

    return stop.enter_context(contextlib.closing(Sharing())).env


def _override(target: App | str, value: object) -> Callable[[], None]:
    """Sets the connection of an app, or a variable. The result undoes that. Clusters may close in any order."""
    key = object()
    with _lock:
        before = target._connection if isinstance(target, App) else os.environ.get(target)
        _replaced.setdefault(target, {})[key] = before
        _put(target, value)

    def undo() -> None:
        with _lock:
            values = _replaced[target]
            later = list(values)[list(values).index(key) + 1 :]
            if later:
                values[later[0]] = values.pop(key)
            else:
                _put(target, values.pop(key))
            if not values:
                del _replaced[target]

    return undo


def _put(target: App | str, value: Any) -> None:
    if isinstance(target, App):
        target._connection = value
    elif value is None:
        os.environ.pop(target, None)
    else:
        os.environ[target] = value


def _find_command() -> str:
    """Returns the command that was installed with this package, or else the one in PATH."""
    package = next(iter(metadata.distributions(name="tandem-actors")), None)
    files = (package and package.files) or []
    directories = [
        os.path.join(os.path.dirname(os.path.dirname(__file__)), "bin"),  # pip install --target records a wrong path.
        *(os.path.dirname(os.path.realpath(file.locate())) for file in files if file.name == "tandem"),
        sysconfig.get_path("scripts"),
        sysconfig.get_path("scripts", f"{os.name}_user"),
    ]
    if found := shutil.which("tandem", path=os.pathsep.join(directories + os.get_exec_path())):
        return found
    message = "tandem.local cannot find the command tandem"
    if reason := package and package.read_text("extra_metadata/no-command"):  # hatch_build.py writes it.
        message += f": the package was built without it, because {reason}"
    hint = (
        "it needs Go 1.26 or later, from https://go.dev/dl; with that, install the package again from its clone or"
        " git URL, with `pip install --force-reinstall --no-deps --no-cache-dir`; or put a built command into PATH"
    )
    raise Error(message, code="no-command", hint=hint, begun=False)


class _Command:
    """The process of `tandem local --supervised`. It ends when its input does, or when this process dies."""

    def __init__(self, env: Mapping[str, str]) -> None:
        self._path, self._owner, pipe = _find_command(), os.getpid(), subprocess.PIPE
        # In a session of its own, it gets no Ctrl-C. This process then cancels its calls first, and says why.
        command = [self._path, "local", "--supervised"]
        env = {**os.environ, **env, "TANDEM_OWNER_PID": str(self._owner)}
        self._process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, env=env, start_new_session=True)
        self._last_lines: collections.deque[str] = collections.deque(maxlen=60)
        self._printer = threading.Thread(target=self._print, args=[self._process.stderr], name="tandem", daemon=True)
        self._printer.start()

    def _print(self, pipe: IO[bytes]) -> None:
        """Passes on what workers print. pytest and notebooks replace sys.stderr, not the descriptor."""
        with pipe:
            while data := pipe.readline(1 << 16):
                self._last_lines.append(line := data.decode(errors="replace"))
                with contextlib.suppress(Exception):  # The pipe must be read, even if nothing can be shown.
                    print(line, end="", file=sys.stderr, flush=True)

    def start(self, settings: dict[str, Any]) -> dict[str, str]:
        """Returns the addresses of the cluster when it is ready. start_timeout of its pools limits the wait."""
        assert self._process.stdin
        assert self._process.stdout
        with contextlib.suppress(BrokenPipeError):  # It has failed already.
            self._process.stdin.write(json.dumps(settings, default=str).encode() + b"\n")
            self._process.stdin.flush()
        if line := self._process.stdout.readline():
            return dict(json.loads(line))
        self.close()
        said = "".join(self._last_lines).strip() or f"exit status {self._process.returncode}"
        hint = f"{self._path} is older than this package: update it" if "unknown flag" in said else ""
        raise Error(f"the local cluster has not started: {said}", code="no-cluster", hint=hint, begun=False)

    def close(self) -> None:
        process = self._process
        assert process.stdin
        assert process.stdout
        if os.getpid() != self._owner:  # A forked child has left the block.
            return
        with contextlib.suppress(BrokenPipeError):
            process.stdin.close()
        try:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(0.5)
            process.terminate()  # A forked child may keep the input open.
            process.wait(STOP_TIMEOUT)
        finally:
            process.kill()
            process.wait()
            process.stdout.close()
        self._printer.join(STOP_TIMEOUT)
