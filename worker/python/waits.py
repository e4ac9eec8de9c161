"""Ends the blocking call of another thread: a query, an HTTP answer, or a wait for a condition."""

from __future__ import annotations

import contextlib
import dis
import functools
import gc
import inspect
import os
import sys
import threading
import types
from typing import Any, Iterator

from .risks import _NAME_OPS
from .stacks import _function_name, _job_frames, _receiver


def _is_a(value: Any, module: str, name: str) -> bool:
    """Is like isinstance, but neither imports the module nor runs the code of a proxy."""
    return getattr(sys.modules.get(module), name, None) in type(value).__mro__


@functools.lru_cache(maxsize=256)
def _statement_names(code: types.CodeType, offset: int) -> frozenset[str]:
    """Returns the variables and attributes that a statement has read when it reaches that offset."""
    names: set[str] = set()
    previous = ""
    for op in dis.get_instructions(code):
        if op.offset >= offset:
            break
        if op.opname == "POP_TOP" or (op.opname.startswith("STORE_") and previous != "FOR_ITER"):
            names = set(op.argval[1:] if op.opname == "STORE_FAST_LOAD_FAST" else ())
        elif op.opname.startswith((*_NAME_OPS, "LOAD_ATTR", "LOAD_METHOD", "LOAD_SUPER_ATTR")):
            names.update(op.argval if isinstance(op.argval, tuple) else [op.argval])
        previous = op.opname
    return frozenset(names | {"self"} if "super" in names else names)


def _operands(frame: Any, names: frozenset[str]) -> Iterator[Any]:
    """Yields what the names may stand for, as variables of the frame and as their attributes. It runs no properties."""
    variables = frame.f_locals
    values = [variables.get(name, frame.f_globals.get(name)) for name in names]
    for _ in range(4):  # As deep as a.b.c.d. The limit of 64 keeps the search short.
        parents, values = [value for value in values if value is not None][:64], []
        yield from parents
        for parent in parents:
            if type(parent) is functools.partial:
                values += [parent.func, *parent.args[:1]]
            elif type(parent) in (types.MethodType, types.BuiltinMethodType):
                values.append(parent.__self__)
            else:
                values += (inspect.getattr_static(parent, name, None) for name in names)


def _awaited_descriptor(thread: int) -> int | None:
    """Returns the one descriptor that a thread polls without a timeout, as libpq does. Only Linux tells."""
    with contextlib.suppress(OSError, ValueError, LookupError):
        native_id = {t.ident: t.native_id for t in threading.enumerate()}[thread]
        with open(f"/proc/self/task/{native_id}/syscall") as file:
            call, address, count, timeout = (int(word, 0) for word in file.read().split()[:4])
        endless_poll = {"x86_64": (7, 0xFFFFFFFF), "aarch64": (73, 0)}[os.uname().machine]  # poll, or ppoll.
        if (call, timeout & 0xFFFFFFFF) == endless_poll and count == 1:
            with open("/proc/self/mem", "rb") as memory:
                return int.from_bytes(os.pread(memory.fileno(), 4, address), sys.byteorder)
    return None


def _connections(thread: int, top: Any) -> set[Any]:
    """Returns the database connections for which a thread may be waiting.

    A call in C has no frame, and Python does not show its arguments. So the statement that makes the call must tell.
    """
    if connection := _receiver(_job_frames(top)[:4], "psycopg.connection.wait"):
        return {connection}
    if not any(driver in sys.modules for driver in ("psycopg2", "sqlite3", "duckdb")):
        return set()
    found, names = set(), _statement_names(top.f_code, top.f_lasti)
    for value in _operands(top, names):
        if _is_a(value, "sqlite3", "Cursor") or _is_a(value, "psycopg2.extensions", "cursor"):
            found.add(value.connection)
        elif _is_a(value, "sqlite3", "Connection") or _is_duckdb(value) or _is_psycopg2(value):
            found.add(value)
    if not found and "psycopg2" in sys.modules and (fd := _awaited_descriptor(thread)):  # As in cursor().execute(…).
        kind = sys.modules["psycopg2.extensions"].connection
        return {c for c in gc.get_objects() if issubclass(type(c), kind) and not c.closed and c.fileno() == fd}
    return found


def _is_psycopg2(value: Any) -> bool:
    return _is_a(value, "psycopg2.extensions", "connection")


def _is_duckdb(value: Any) -> bool:
    return _is_a(value, "duckdb", "DuckDBPyConnection") or value is sys.modules.get("duckdb")


def _cancel_query(connection: Any) -> None:
    if hasattr(connection, "interrupt"):
        connection.interrupt()
    elif connection.info.transaction_status != 1:  # That is PQTRANS_ACTIVE.
        return
    elif hasattr(connection, "cancel_safe"):
        connection.cancel_safe(timeout=1)
    else:
        connection.cancel()


def _end_wait(frames: list[Any]) -> bool:
    """Makes the blocking call of a thread return early, if it knows how. The thread must then get its exception."""
    if loop := _receiver(frames[1:2], "asyncio.base_events._run_once"):
        loop.call_soon_threadsafe(lambda: None)
        return True
    owner = _receiver(frames[:1], "threading.wait", "socket.readinto", "ssl.read", "httpcore._backends.sync.read")
    if isinstance(owner, threading.Condition):  # Queues, events, semaphores and futures wait for one.
        if not owner.acquire(False):
            return False
        try:
            waiter = frames[0].f_locals["waiter"]
            getattr(owner, "_waiters").remove(waiter)
            waiter.release()
        finally:
            owner.release()
        return True
    # Other protocols share their connections, or need them to stop the work.
    if owner and any(_function_name(frame).startswith(("http.client.", "httpcore._sync.http11.")) for frame in frames):
        import socket

        socket.socket.shutdown(getattr(owner, "_sock", owner), socket.SHUT_RDWR)
        return True
    return False
