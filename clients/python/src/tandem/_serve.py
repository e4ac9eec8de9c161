"""An app as a pool: the settings that start its workers, and what a worker does."""

from __future__ import annotations

import importlib
import importlib.machinery
import importlib.util
import inspect
import os
import sys
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from types import ModuleType
from typing import Any

from . import _around
from ._app import APPS, App
from ._code_hash import code_hash
from ._connection import Connection
from ._endpoint import Endpoint
from ._entity import ServedEntity
from ._handler import helper
from ._kind import Kind
from ._tagged import receive

QUEUE = 1024  # So many jobs may wait for the pool of one machine, unless the app says otherwise.

_BOOT = f"import sys; sys.path[:] = sys.argv.pop(1).split({os.pathsep!r}); import tandem.__main__ as m; m.main()"

is_loading = False  # Whether this process is importing an app in order to serve it.


class NoApp(Exception):
    """An app cannot be found, or cannot be served."""


def settings(apps: Iterable[App]) -> dict[str, Any]:
    """Returns the pools and tools of apps, as a settings file has them."""
    pools: dict[str, Any] = {}
    tools: dict[str, Any] = {}
    names: set[str] = set()
    for app in apps:
        own = _pools(app)
        if both := names & {app.name, *own}:
            raise NoApp(f"two apps have the name {min(both)}")
        names.update([app.name], own)
        pools.update(own)
        for endpoint in app._endpoints.values():
            if endpoint.tool is not False:
                name, tool = _tool(endpoint)
                if tools.setdefault(name, tool) is not tool:
                    raise NoApp(f'two functions are the tool {name}: give one of them tool={{"name": "..."}}')
    return {"pools": pools, "tools": tools}


def _pools(app: App) -> dict[str, Any]:
    """Returns the pool for the functions of app, if it has any, and one for each of its entities."""
    if not app._endpoints and not app._kinds:
        raise NoApp(f"the app {app.name} has no function: add one with @app.function, or a class with @app.entity")
    for endpoint in app._endpoints.values():
        _check_endpoint(endpoint)
        _check_outermost(endpoint.function)
    pools = {app.name: _pool(app, app.name, app._pool)} if app._endpoints else {}
    for name, kind in app._kinds.items():
        _check_kind(kind)
        pools[kind.name] = _pool(app, f"{app.name}:{name}", kind.pool)
    return pools


def _pool(app: App, part: str, given: dict[str, Any]) -> dict[str, Any]:
    modules = dict.fromkeys(map(_source, app._modules))
    # The worker imports as this process does. PYTHONPATH would also reach the programs that the functions start.
    path = os.pathsep.join(os.path.abspath(entry) for entry in sys.path)
    command = [sys.executable, "-c", _BOOT, path, "work", part, *modules]
    calls = dict.fromkeys(name for callee in (*app._calls, *given.get("calls", ())) for name in _names_of(callee))
    return {"queue": QUEUE, "dir": os.getcwd(), **given, "calls": list(calls), "command": command}


def _names_of(callee: App | str) -> list[str]:
    """Returns what the setting calls needs for callee."""
    if not isinstance(callee, App):
        return [callee]
    from ._data import entity  # Workers do without that module.

    return [callee.name, *(entity(kind.name, "").rstrip(":") for kind in callee._kinds.values())]


def _check_endpoint(endpoint: Endpoint) -> None:
    endpoint.signature  # noqa: B018 # A wrong annotation fails now.
    if not endpoint.is_async:
        _around.check(endpoint.app._arounds, endpoint.name)


def _check_kind(kind: Kind) -> None:
    kind.check()
    for endpoint in kind.endpoints.values():
        _check_endpoint(endpoint)
    cls = kind.cls
    named = getattr(sys.modules.get(cls.__module__), cls.__name__, cls)
    if named is not cls and getattr(named, "_tandem_kind", None) is kind:
        raise NoApp(f"workers would skip a decorator of {cls.__name__}: put @app.entity above all others")


def _check_outermost(function: Callable[..., Any]) -> None:
    """A decorator around the app's would copy the member remote, but workers would not run it."""
    named = getattr(sys.modules.get(function.__module__), function.__name__, function)
    if named is not function and inspect.unwrap(named, stop=lambda inner: inner is function) is function:
        raise NoApp(f"workers would skip a decorator of {function.__name__}: put @app.function above all others")


def _source(name: str) -> str:
    """Returns the name or the file by which a worker imports a module."""
    module = sys.modules.get(name)
    spec, file = getattr(module, "__spec__", None), getattr(module, "__file__", None)
    if not file or not os.path.isfile(file):
        raise NoApp("workers import an app from its file, so define the app and its functions in a file, and import it")
    if spec and spec.name != "__main__" and (name in ("__main__", "__mp_main__") or _is_found(spec.name)):
        return str(spec.name)
    return os.path.abspath(str(file))


def _is_found(name: str) -> bool:
    """Reports whether a new process with this sys.path would import name. Modules can also be loaded from any file."""
    top = name.partition(".")[0]
    return any(getattr(finder, "find_spec", lambda *_: None)(top, None) for finder in sys.meta_path)


def _tool(endpoint: Endpoint) -> tuple[str, dict[str, Any]]:
    given = {} if isinstance(endpoint.tool, bool) else dict(endpoint.tool)
    name, schema = given.pop("name", endpoint.name), endpoint.schema()
    tool = {"description": schema["description"], "input": schema["input"], **given}
    if not tool["description"]:
        raise NoApp(f"the tool {endpoint.name} needs a docstring, because agents choose tools by it")
    if not endpoint.streams and "properties" in schema["output"] and not tool.keys() & {"detach", "returns"}:
        tool.setdefault("output", schema["output"])
    return name, {**tool, "actor": endpoint.app.name, "endpoint": endpoint.name}


def load(source: str) -> ModuleType:
    """Imports a module by its name or its file."""
    global is_loading
    is_loading = True
    try:
        return _load_file(Path(source).absolute()) if _is_file(source) else importlib.import_module(source)
    finally:
        is_loading = False


def _is_file(source: str) -> bool:
    return source.endswith(".py") or os.sep in source


def _load_file(file: Path) -> ModuleType:
    if not file.is_file():
        raise NoApp(f"there is no file {file}")
    for module in list(sys.modules.values()):
        if module.__dict__.get("__file__") == str(file) and module.__name__ != "__main__":
            return module
    if str(file.parent) not in sys.path:
        sys.path.insert(0, str(file.parent))
    name = file.stem.replace(".", "_")
    while name in sys.modules:  # The file has the name of another module, like queue.py.
        name += "_"
    loader = importlib.machinery.SourceFileLoader(name, str(file))
    spec = importlib.util.spec_from_file_location(name, file, loader=loader)
    assert spec
    module = sys.modules[name] = importlib.util.module_from_spec(spec)
    loader.exec_module(module)
    return module


def find(target: str) -> App:
    """Returns the app for MODULE:APP. If the module has only one, APP may be left out."""
    source, _, variable = target.rpartition(":") if target.rpartition(":")[2].isidentifier() else ("", "", "")
    source, variable = (source, variable) if source else (target, "")
    try:
        module = load(source)
    except ModuleNotFoundError as error:
        if not (source + ".").startswith(f"{error.name}."):
            raise
        raise NoApp(f"{sys.executable} finds no module {source} in {os.getcwd()} or among its packages") from None
    apps = {name: value for name, value in vars(module).items() if isinstance(value, App)}
    if (
        not variable
        and len(own := [app for app in apps.values() if app._module == module.__name__] or [*apps.values()]) == 1
    ):
        return own[0]
    if variable in apps:
        return apps[variable]
    has = f"name one of {', '.join(f'{source}:{name}' for name in apps)}" if apps else "it has no tandem.App at all"
    raise NoApp(f"{source} has no app {variable}: {has}" if variable else f"cannot choose an app in {source}: {has}")


def work(part: str, sources: Sequence[str]) -> None:
    """Runs the jobs of APP, or of one key of APP:CLASS, until the node no longer needs this process."""
    name, _, cls = part.partition(":")
    Connection.is_worker = True
    if "TANDEM_WORKER_FORK" in os.environ:
        helper()  # From its import on, it records which random generators the app seeds.
    if follows_django := "TANDEM_DJANGO_SOCKET" in os.environ:
        from . import _django_follower  # Only the workers of tandem.local in a program with Django need it.

        _django_follower.install()
    modules = [load(source).__name__ for source in sources]
    found = [app for app in APPS if app.name == name and app._module in modules]
    if len(found) != 1:
        raise NoApp(f"importing {sources[0]} makes {len(found)} apps named {name}, not one: define it at the top level")
    app = found[0]
    if follows_django:
        app._arounds.insert(0, _django_follower.AroundJob)
        app._setups.append(_django_follower.close_connections)
    app._is_loaded, app._is_served, app._connection = True, not cls, Connection(app._connection.max_calls)
    endpoints, setup, teardown = app._endpoints, _in_order(app._setups), _in_order(app._teardowns)
    if cls:
        if not (kind := app._kinds.get(cls)):
            raise NoApp(f"importing {sources[0]} gives the app {name} no entity {cls}: define it at the top level")
        entity = ServedEntity(kind)
        endpoints, setup, teardown = kind.endpoints, entity.start, entity.end
    else:
        helper()._worker.code_hash = code_hash(app)
    if "TANDEM_WORKER_FORK" in os.environ:
        for endpoint in endpoints.values():
            endpoint.signature  # noqa: B018 # Otherwise each forked worker would make it, and import what that takes.
    helper().After._parse = lambda text: _parse_after(app, text)
    helper()._worker.receive_bytes = receive
    helper().serve(*(endpoint.handler for endpoint in endpoints.values()), setup=setup, teardown=teardown, binary=True)


def _parse_after(app: App, text: bytes) -> Any:
    from ._after import parse_line  # Most workers do without it.

    return parse_line(app, text)


def _in_order(hooks: Sequence[Callable[[], Any]]) -> Callable[[], Any]:
    """Returns one hook for many. Plain hooks run outside of the event loop, so they may run loops of their own."""

    def run() -> None:
        for hook in hooks:
            if inspect.isawaitable(pending := hook()):
                helper()._worker.get_loop().run_until_complete(pending)

    return run
