"""Forks workers from a process that has imported the program once."""

from __future__ import annotations

import contextlib
import gc
import io
import json
import os
import signal
import sys
import threading
import traceback
from typing import Any, Callable, NoReturn

from .fork_checks import _check_parent, _open_files, _outputs, _reopen
from .frames import _frame, _Input, _members
from .job import _set_slot
from .seeds import _plan_seeds
from .state import _worker

_inherited: list[object] = []  # Keeps the objects of the import alive that have a weakref.finalize.


def _fork_workers() -> None:
    """Forks a worker whenever the node asks; see "Forked workers" in the protocol. It returns only in a new worker."""
    import ctypes
    import socket
    import warnings

    libc, node = ctypes.CDLL(None), socket.socket(fileno=3)
    node.setblocking(True)

    def fork() -> int:
        for out in sys.__stdout__, sys.__stderr__, sys.stdout, sys.stderr:  # Each child would print their rest again.
            with contextlib.suppress(Exception):
                out.flush()  # type: ignore[union-attr]
        libc.fflush(None)
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)  # It is about threads, which _other_threads judges.
            return os.fork()

    _prepare_files()
    _check_parent(fork)
    seeding = _plan_seeds()
    outputs, space = _outputs(), socket.CMSG_SPACE(7 * 4)  # A request has 7 descriptors; see _split_off_shim.
    on_child = signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # The kernel then reaps the shims.
    gc.freeze()  # A collection would copy the pages that the workers share.
    _worker.write(_frame('"hello"' + _members(version=1, features=["fork"])))
    try:
        while True:
            length, rights, _, _ = node.recvmsg(4, space, socket.MSG_WAITALL | socket.MSG_CMSG_CLOEXEC)
            if not length:
                _end_parent()
            files = memoryview(rights[0][2]).cast("i").tolist()
            request = json.loads(_Input().read(int.from_bytes(length, "big")))
            try:
                if not fork():
                    break
            except OSError as error:  # The next one may work.
                os.write(2, f"cannot fork a worker: {error}\n".encode())
            for fd in files:
                os.close(fd)
    except BaseException:  # The exit hooks must not run, because the workers go on.
        try:
            traceback.print_exc()
        finally:
            os._exit(1)
    node.detach()
    _split_off_shim(fork, request["shim"], files)
    libc.prctl(1, ctypes.c_ulong(signal.SIGKILL))  # 1 is PR_SET_PDEATHSIG.
    signal.signal(signal.SIGCHLD, on_child or signal.SIG_DFL)
    _leave_parent(request["env"], request["dir"], outputs)
    for step in seeding:
        step()


def _end_parent() -> NoReturn:
    """Runs the exit hooks of the import when no worker is left, and exits."""
    import atexit

    with contextlib.suppress(ChildProcessError):
        while True:
            os.wait()
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # A hook may wait for a process.
    atexit._run_exitfuncs()
    for out in sys.stdout, sys.stderr:
        with contextlib.suppress(Exception):
            out.flush()
    os._exit(0)


def _drop_exit_hooks() -> None:
    """Leaves the exit hooks of the import to the parent. Those of Python itself also serve what a worker adds."""
    import atexit
    import weakref

    atexit._clear()
    finalize: Any = weakref.finalize
    for inherited in list(finalize._registry):
        inherited.atexit = False
        _inherited.append(inherited.peek())
    for module, hook in ("logging", "shutdown"), ("multiprocessing.util", "_exit_function"):
        if module in sys.modules:
            atexit.register(getattr(sys.modules[module], hook))
    if finalize._registered_with_atexit:
        atexit.register(finalize._exitfunc)


def _prepare_files() -> None:
    """Lets all workers append to the files of logging, and writes what each worker would otherwise write again."""
    import fcntl

    logging: Any = sys.modules.get("logging")
    for handler in (reference() for reference in getattr(logging, "_handlerList", ())):
        with contextlib.suppress(Exception):  # Its file may not be open.
            if isinstance(handler, logging.FileHandler):
                fcntl.fcntl(handler.stream, fcntl.F_SETFL, fcntl.fcntl(handler.stream, fcntl.F_GETFL) | os.O_APPEND)
    for file in gc.get_objects() if _open_files() else ():
        if type(file) in (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom):
            with contextlib.suppress(Exception):  # It may be closed.
                file.flush()


def _split_off_shim(fork: Callable[[], int], command: list[str], files: list[int]) -> None:
    """Forks, and turns this process into the shim of its child. It returns in the child, when that may begin.

    The shim is the node's program that supervises a worker. files are the descriptors that the node has sent.
    """
    import resource

    stdout, stderr, calls, answers, host, shim, gate = files
    try:
        os.setsid()
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        os.dup2(stdout, 1)
        os.dup2(stderr, 2)
        if fork():
            for fd, given in enumerate((host, calls, answers), 3):
                os.dup2(given, fd)
            for limit in resource.RLIMIT_AS, resource.RLIMIT_DATA, resource.RLIMIT_NOFILE:  # They are for the program.
                hard = resource.getrlimit(limit)[1]
                resource.setrlimit(limit, (hard, hard))
            os.execve(shim, command, {})
        os.dup2(calls, 3, inheritable=False)
        os.dup2(answers, 4, inheritable=False)
        for fd in files[:-1]:
            os.close(fd)
        if os.read(gate, 1):
            return os.close(gate)
    except BaseException:
        os.write(2, traceback.format_exc().encode())
    os._exit(1)


def _leave_parent(env: dict[str, str | None], folder: str, outputs: dict[str, int]) -> None:
    """Gives a forked worker what a new process would not share. outputs is what _outputs returned in the parent."""
    for name, value in env.items():
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value
    _set_slot(int(os.environ["TANDEM_WORKER_SLOT"]))
    if folder:
        os.chdir(folder)
    if "TMPDIR" in env and "tempfile" in sys.modules:
        setattr(sys.modules["tempfile"], "tempdir", None)
    for fd, path in _open_files().items():
        if path in outputs:
            os.dup2(outputs[path], fd, os.get_inheritable(fd))
        else:
            _reopen(fd)
    _drop_exit_hooks()
    setattr(threading.main_thread(), "_native_id", threading.get_native_id())  # Older Pythons keep that of the parent.
    if "numpy.random" in sys.modules:  # The module random does that by itself.
        sys.modules["numpy.random"].seed()
    if generator := getattr(sys.modules.get("torch"), "default_generator", None):
        generator.seed()
