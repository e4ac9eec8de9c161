"""Finds what the import of a program has left that forked workers could not share."""

from __future__ import annotations

import contextlib
import os
import re
import stat
import sys
import threading
import time
import traceback
from typing import Callable, NoReturn

from .frames import _frame, _members
from .seeds import _seeds
from .state import _worker

_GPUS = "/dev/nvidia", "/dev/kfd", "/dev/dri/", "/dev/dxg", "/dev/accel"
_SHIM_SPACE = 4 << 30  # So much address space is enough for a shim, which reserves far more than it uses.
_RUNTIMES = r"/(ld-|python|lib(python|(c|m|pthread|gcc_s|stdc\+\+|c\+\+)[.-]))[^/]*$"  # Any thread may run their code.


def _check_parent(fork: Callable[[], int]) -> None:
    """Tells the node and exits if forks of this process would not work."""

    def refuse(what: str) -> NoReturn:
        message = f"the import of the program has {what}; do that in setup, or leave fork out"
        _worker.write(_frame('"error"' + _members(message=message)))
        os._exit(1)

    import resource

    if 0 <= (space := resource.getrlimit(resource.RLIMIT_AS)[1]) < _SHIM_SPACE:
        refuse(f"a hard RLIMIT_AS of {space >> 20} MiB, which is too little for the shim of a worker")
    files, mappings = _open_files(), _mappings()
    paths = [*files.values(), *(mapping[-1] for mapping in mappings)]
    if device := next((path for path in paths if path.startswith(_GPUS)), None):
        refuse(f"opened a GPU ({device}), which a forked worker cannot use")
    gate, go = os.pipe()  # Threads are checked first, because they show which library has opened a pipe or a loop.
    if not (trial := fork()):  # Some libraries end their threads before a fork, or drop their connections after it.
        try:
            os.close(go)
            if not os.read(gate, 1):
                os._exit(0)
            for fd, path in files.items() & _open_files().items():
                if what := _unshareable(fd, path):
                    refuse(f"opened {what}, which all workers would share")
                try:
                    _reopen(fd)
                except OSError as error:
                    refuse(f"opened {path}, which a worker cannot open again ({error.strerror})")
            for _, mode, *_, path in mappings & _mappings():
                if mode[1] + mode[3] == "ws":  # Writable and shared.
                    what = "a lock or queue of multiprocessing" if "/sem." in path else f"shared memory ({path})"
                    refuse(f"made {what}, which all workers would share")
        finally:
            os._exit(0)
    deadline = time.monotonic() + 1  # The kernel lists a thread for a moment after its end.
    while threads := _other_threads():
        if time.monotonic() > deadline:
            names = ", ".join(sorted(set(threads.values()))[:8])
            libraries = " and ".join(sorted(set(map(_library_of, threads))))
            refuse(f"started threads ({names}) through {libraries}, which a forked worker would lack")
        time.sleep(0.005)
    os.write(go, b"1")
    os.close(go)
    os.close(gate)
    with contextlib.suppress(ChildProcessError):  # The program ignores SIGCHLD.
        if os.waitpid(trial, 0)[1]:
            os._exit(1)
    with contextlib.suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
        refuse("started a process that still runs, which all workers would share")


def _open_files() -> dict[int, str]:
    """Returns what the program's own descriptors lead to."""
    files = {}
    for fd in map(int, os.listdir("/proc/self/fd")):
        with contextlib.suppress(OSError):  # The descriptor of the listing is closed by now.
            files[fd] = os.readlink(f"/proc/self/fd/{fd}")
    # 3 and 4 are for frames. The node's lock would be lost if a worker opened its file anew.
    return {fd: path for fd, path in files.items() if fd > 4 and (fd, os.path.basename(path)) != (47, "processes.lock")}


def _outputs() -> dict[str, int]:
    """Returns the descriptors 1 and 2 by what they lead to."""
    links = {fd: f"/proc/self/fd/{fd}" for fd in (1, 2)}
    return {os.readlink(link): fd for fd, link in links.items() if os.path.exists(link)}


def _mappings() -> set[tuple[str, ...]]:
    """Returns the fields of each mapping of memory. The second is its mode, and the last its path."""
    with open("/proc/self/maps", errors="replace") as maps:
        return {tuple(line.rstrip().split(None, 5)) for line in maps}


def _unshareable(fd: int, path: str) -> str | None:
    """Describes a descriptor if processes that share it would disturb each other."""
    import fcntl
    import socket

    if path == "anon_inode:[eventpoll]":
        return "an event loop"
    if path.startswith("anon_inode:"):
        return f"a descriptor of the kind {path[11:].strip('[]')}"
    if path.startswith("pipe:"):
        return None if path in _outputs() else "a pipe, or a queue of multiprocessing"
    if path.startswith("socket:"):
        with contextlib.suppress(OSError), socket.socket(fileno=os.dup(fd)) as copy:  # It may have no peer.
            if not (peer := copy.getpeername()):
                return "an event loop or a socket pair"
            if copy.type != socket.SOCK_DGRAM:
                return f"a connection to {peer}"
    flags = fcntl.fcntl(fd, fcntl.F_GETFL)
    if stat.S_ISREG(os.fstat(fd).st_mode) and flags & (os.O_WRONLY | os.O_RDWR) and not flags & os.O_APPEND:
        return f"{path} for writing, and not for appending"
    with contextlib.suppress(OSError), open(f"/proc/self/fdinfo/{fd}") as info:
        if any(line.startswith("lock:") and " WRITE " in line for line in info):
            return f"and locked {path}"
    return None


def _reopen(fd: int) -> None:
    """Gives this process its own position and locks in a file or directory. Inherited ones are the same for all."""
    import fcntl

    flags = fcntl.fcntl(fd, fcntl.F_GETFL)
    if stat.S_IFMT(os.fstat(fd).st_mode) in (stat.S_IFREG, stat.S_IFDIR) and not flags & os.O_PATH:
        own = os.open(f"/proc/self/fd/{fd}", flags & ~(os.O_NOFOLLOW | os.O_TMPFILE))
        with contextlib.suppress(OSError):  # Some files of the kernel have no position.
            os.lseek(own, os.lseek(fd, 0, os.SEEK_CUR), os.SEEK_SET)
        os.dup2(own, fd, os.get_inheritable(fd))
        os.close(own)


def _other_threads() -> dict[int, str]:
    """Returns the names of the other threads by id. It leaves out those of jemalloc, which a fork does not need."""
    names = {thread.native_id: thread.name for thread in threading.enumerate()}
    found = {}
    for thread in set(map(int, os.listdir("/proc/self/task"))) - {os.getpid()}:
        with contextlib.suppress(OSError), open(f"/proc/self/task/{thread}/comm", errors="replace") as comm:
            found[thread] = names.get(thread) or comm.read().strip()
    return {thread: name for thread, name in found.items() if name != "jemalloc_bg_thd"}


def _library_of(native_id: int) -> str:
    """Names the module that has started a thread, or else the module or shared library whose code it runs."""
    for thread in threading.enumerate():
        if thread.native_id == native_id and type(thread).__name__ != "_DummyThread":
            module = getattr(vars(thread).get("_target"), "__module__", None) or type(thread).__module__
            return str(vars(thread).get("_tandem_starter") or module)
    with contextlib.suppress(OSError, IndexError, ValueError):  # The thread is busy, or the kernel does not tell.
        return _library_on_stack(native_id).rpartition("-packages/")[2]
    return "an unknown library"


def _library_on_stack(native_id: int) -> str:
    """Returns the library to which the stack of a waiting thread points most. Many native threads have no name."""
    with open(f"/proc/self/task/{native_id}/syscall") as call, open("/proc/self/mem", "rb", buffering=0) as memory:
        memory.seek(int(call.read().split()[-2], 16))  # The stack pointer.
        words = memoryview(memory.read(2048)).cast("P")
    found = []
    for addresses, mode, *_, path in _mappings():
        if "x" in mode and path.startswith("/") and not re.search(_RUNTIMES, path):
            start, end = (int(address, 16) for address in addresses.split("-"))
            found += [path for word in words if start <= word < end]
    return max(found, key=found.count)


def _note_starter(thread: threading.Thread, start: Callable[..., None] = threading.Thread.start) -> None:
    """Replaces Thread.start during the import. The thread of an executor or a timer does not show whom it serves."""
    modules = (str(frame.f_globals.get("__name__")) for frame, _ in traceback.walk_stack(sys._getframe(1)))
    general = "threading", "concurrent", "multiprocessing", "asyncio", "logging"
    vars(thread)["_tandem_starter"] = next((name for name in modules if name.partition(".")[0] not in general), "")
    start(thread)


if _seeds:
    _seeds.replace(threading.Thread, "start", _note_starter)
