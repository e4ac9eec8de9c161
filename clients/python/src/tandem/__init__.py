"""Runs work on the machines of a Tandem cluster, and stops it reliably.

    app = tandem.App("images")

    @app.function
    def resize(photo: Photo, width: int = 100) -> Photo: ...

    if __name__ == "__main__":
        with tandem.local(app):
            small = resize.remote(photo, width=50)

Client and AsyncClient call any pool or actor by its name. The module tandem.worker turns a program into a worker.
"""

import os as _os
from importlib import import_module as _import
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._app import App as App
    from ._asgi import Middleware as Middleware
    from ._background import RunOptions as RunOptions
    from ._blocking import Call, Client, Job, Results
    from ._client import AsyncClient
    from ._cron import Cron as Cron
    from ._data import Attempt as Attempt
    from ._data import Batch, Completed, Output, Retried, Run, RunError, entity
    from ._data import Progress as Progress
    from ._data import Schedule as Schedule
    from ._data import Stopped as Stopped
    from ._data import Tree as Tree
    from ._data import Wait as Wait
    from ._entity import Entity as Entity
    from ._entity import EntityInfo as EntityInfo
    from ._entity import current_entity as current_entity
    from ._entity import method as method
    from ._errors import (
        BadRequest,
        BadValue,
        Canceled,
        ConnectionLost,
        Denied,
        Error,
        ExitError,
        FetchConflict,
        NotFound,
        OutputLost,
        RemoteError,
        StateGone,
        Timeout,
        Unavailable,
    )
    from ._executor import Executor as Executor
    from ._function import Function as Function
    from ._function import FunctionRun as FunctionRun
    from ._function import StreamFunction as StreamFunction
    from ._function import Values as Values
    from ._handle import cancel_entity as cancel_entity
    from ._handler import current_job as current_job
    from ._job import AsyncJob
    from ._local import Cluster as Cluster
    from ._local import local as local
    from ._map import AsyncResults
    from ._retry import NoRetry as NoRetry
    from ._retry import Retry as Retry
    from ._retry import Snooze as Snooze
    from ._start import new_id as new_id
    from ._start import new_run_id
    from ._submit import AsyncCall
else:
    # Only the modules of apps need pydantic. Any other name is in the first module of the client that has it.
    _MODULES = {"App": "._app", "Middleware": "._asgi", "Cluster": "._local", "local": "._local"}
    _MODULES.update(current_job="._handler", cancel_entity="._handle")
    _MODULES.update(dict.fromkeys(("Entity", "EntityInfo", "current_entity", "method"), "._entity"))
    _MODULES.update(dict.fromkeys(("Function", "FunctionRun", "StreamFunction", "Values"), "._function"))
    _MODULES.update(dict.fromkeys(("Attempt", "Progress", "Schedule", "Stopped", "Tree", "Wait"), "._data"))
    _MODULES.update(Executor="._executor", NoRetry="._retry", Retry="._retry", Snooze="._retry")
    _MODULES.update(RunOptions="._background", Cron="._cron", new_id="._start")
    _OF_CLIENT = "._errors", "._data", "._job", "._map", "._submit", "._start", "._client", "._blocking"

    if not _os.path.exists(_os.path.join(__path__[0], "worker.py")):  # In a checkout, it is beside Go's package worker.
        __path__.append(_os.path.normpath(_os.path.join(__path__[0], "../../../../worker")))

    def __getattr__(name):
        """Imports a name when it is first used, so that a worker starts without the client."""
        if name in ("worker", "testing"):
            return _import("." + name, __name__)
        if name in _MODULES or name in __all__:
            for module in [_MODULES[name]] if name in _MODULES else _OF_CLIENT:
                if value := getattr(_import(module, __name__), name, None):
                    globals()[name] = value
                    return value
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")

    def __dir__():
        return [*__all__, *_MODULES, "testing", "worker"]


# The names in _MODULES are left out. `from tandem import *` would load pydantic, and hide names such as local or Retry.
__all__ = [
    "Client",
    "Call",
    "Job",
    "Results",
    "AsyncClient",
    "AsyncCall",
    "AsyncJob",
    "AsyncResults",
    "Completed",
    "Output",
    "Run",
    "RunError",
    "Batch",
    "Retried",
    "entity",
    "new_run_id",
    "Error",
    "BadRequest",
    "BadValue",
    "Canceled",
    "ConnectionLost",
    "Denied",
    "ExitError",
    "FetchConflict",
    "NotFound",
    "OutputLost",
    "RemoteError",
    "StateGone",
    "Timeout",
    "Unavailable",
]
