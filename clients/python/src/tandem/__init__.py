"""Runs work on the machines of a Tandem cluster, and stops it reliably.

    with tandem.Client() as client:
        with client.stream("llm/generate", {"prompt": prompt}) as job:
            for token in job:
                ...  # Leaving the block ends the remote work, and says why.

AsyncClient does the same for asyncio. The module tandem.worker turns a program into a worker.
"""

from importlib import import_module as _import
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._blocking import Call, Client, Job, Results
    from ._client import AsyncClient
    from ._data import Completed, Output, Run, entity
    from ._errors import (
        BadRequest,
        Canceled,
        ConnectionLost,
        Denied,
        Error,
        ExitError,
        FetchConflict,
        NotFound,
        OutputLost,
        RemoteError,
        Timeout,
        Unavailable,
    )
    from ._job import AsyncJob
    from ._map import AsyncResults
    from ._submit import AsyncCall
else:

    def __getattr__(name):
        """Imports a name when it is first used, so that a worker starts without the client."""
        if name == "worker":
            return _import(".worker", __name__)
        if name in __all__:
            for module in "._errors", "._data", "._job", "._map", "._submit", "._client", "._blocking":
                if value := getattr(_import(module, __name__), name, None):
                    globals()[name] = value
                    return value
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")

    def __dir__():
        return [*__all__, "worker"]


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
    "entity",
    "Error",
    "BadRequest",
    "Canceled",
    "ConnectionLost",
    "Denied",
    "ExitError",
    "FetchConflict",
    "NotFound",
    "OutputLost",
    "RemoteError",
    "Timeout",
    "Unavailable",
]
