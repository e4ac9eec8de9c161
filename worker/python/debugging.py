"""Lets a crash show its Python line, and breakpoint() say how to debug a worker."""

from __future__ import annotations

import contextlib
import faulthandler
import os
import signal
import sys
from typing import Any


def _report_crashes() -> None:
    """Enables faulthandler, unless the program handles faults itself, as a Java runtime does."""
    with contextlib.suppress(Exception):  # Not every Python has ctypes.
        import ctypes

        if ctypes.pythonapi.PyOS_getsig(signal.SIGSEGV):
            return
    faulthandler.enable(2, all_threads=False)  # A list of all threads ends after 100, and the main one comes last.


def _refuse_breakpoint(*args: Any, **kwargs: Any) -> Any:
    if os.environ.get("PYTHONBREAKPOINT") or (sys.stdin and sys.stdin.isatty()):  # The program has arranged that.
        return sys.__breakpointhook__(*args, **kwargs)
    raise RuntimeError(
        "breakpoint() needs a terminal, and a worker has none: call the function directly, as f(x) in place of "
        "f.remote(x), or name a remote debugger in PYTHONBREAKPOINT; PYTHONBREAKPOINT=0 skips all breakpoints"
    )


if "TANDEM_WORKER" in os.environ:  # The import of the program may crash, too.
    _report_crashes()
    if sys.breakpointhook is sys.__breakpointhook__ and not os.environ.get("PYTHONBREAKPOINT"):
        sys.breakpointhook = _refuse_breakpoint
