"""What `tandem start` and the pool of an app run. `python -m tandem settings MODULE:APP` prints that pool."""

from __future__ import annotations

import faulthandler
import json
import os
import sys

from . import _serve
from ._connection import Connection


def main() -> None:
    arguments, sys.argv[1:] = sys.argv[1:], []  # The app's module may parse its arguments while it is imported.
    if not faulthandler.is_enabled():  # The app may crash before it imports tandem.worker, which does the same.
        faulthandler.enable(2, all_threads=False)
    try:
        if len(arguments) == 2 and arguments[0] == "settings":
            _print_settings(arguments[1])
        elif len(arguments) > 2 and arguments[0] == "work":
            if snapshot := os.environ.pop("TANDEM_CODE_SNAPSHOT", ""):
                from ._sources import use_snapshot

                use_snapshot(snapshot)
            _serve.work(arguments[1], arguments[2:])
        else:
            sys.exit("usage: python -m tandem settings MODULE:APP")
    except _serve.NoApp as error:
        sys.exit(str(error))


def _print_settings(target: str) -> None:
    from ._code import Code  # Workers do without that module.

    Connection.prints_settings = True
    code = Code(target) if os.environ.pop("TANDEM_CODE_REPORT", "") else None
    with os.fdopen(os.dup(1), "w") as out:
        os.dup2(2, 1)  # The module may print, too.
        try:
            settings = _serve.settings([_serve.find(target)])
        except _serve.NoApp:
            raise
        except Exception as error:
            sys.exit(_explain(error))
        finally:
            if code:  # After an error, the node watches these files for the correction.
                print(f"\ncode {json.dumps(code.report())}\n", file=out)
        print(json.dumps(settings, default=str), file=out)


def _explain(error: Exception) -> str:
    """Returns the traceback of error without the frames that only import the app."""
    import importlib
    import traceback

    hidden = "<frozen ", os.path.dirname(__file__) + os.sep, importlib.__file__
    trace = traceback.TracebackException.from_exception(error)
    trace.stack[:] = [frame for frame in trace.stack if not frame.filename.startswith(hidden)]
    return "".join(trace.format()).rstrip()


if __name__ == "__main__":
    main()
