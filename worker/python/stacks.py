"""Looks at the threads of this process, and at their stacks."""

from __future__ import annotations

import _thread
import dis
import gc
import sys
import threading
from typing import Any

from .state import _OWN_THREADS, _worker


def _job_frames(frame: Any) -> list[Any]:
    """Returns the frame and its callers, up to the one that has started the job."""
    frames = []
    while frame and frame.f_code is not _worker.job_root:
        frames.append(frame)
        frame = frame.f_back
    return frames


def _thread_frames() -> dict[int, Any]:
    """Is sys._current_frames, which in Python 3.11 can deadlock with the garbage collector."""
    if not gc.isenabled():  # Another thread may be about to enable it again.
        return sys._current_frames()
    gc.disable()
    try:
        return sys._current_frames()
    finally:
        gc.enable()


def _operation(frame: Any) -> str:
    return str(dis.opname[frame.f_code.co_code[frame.f_lasti]])


def _function_name(frame: Any) -> str:
    return f"{frame.f_globals.get('__name__')}.{frame.f_code.co_name}"


def _receiver(frames: list[Any], *functions: str) -> Any:
    """Returns self of the first frame that runs one of the functions, or None."""
    return next((frame.f_locals.get("self") for frame in frames if _function_name(frame) in functions), None)


def _raw_threads() -> set[int]:
    """Returns the ids of the threads that module _thread has started without module threading."""
    if _thread._count() == _OWN_THREADS:
        return set()
    known = [t.ident for t in threading.enumerate() if t.ident and type(t).__name__ != "_DummyThread"]
    if _thread._count() < len(known):  # The count leaves out the main thread.
        return set()  # _thread_frames is slow.
    return _thread_frames().keys() - known
