"""Starts one system and measures it: measure.py SYSTEM ROW...

It writes one line for each value to the file "figures". bench.py runs it in namespaces of its own, so /proc shows only
this client and the system.
"""

import contextlib
import fcntl
import json
import math
import operator
import os
import signal
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from time import perf_counter as now
from typing import Any

import jobs
import parts
import system
from system import Base

Submit = Callable[[str, Any], Any]


def note(figure: str, value: float) -> None:
    with open("figures", "a") as figures:
        print(json.dumps([figure, value]), file=figures)


def of_all(name: str) -> Iterator[tuple[int, str]]:
    """Yields the id of each process, and the text of its file in /proc."""
    for path in Path("/proc").glob(f"[0-9]*/{name}"):
        with contextlib.suppress(OSError):  # It has ended.
            if text := path.read_text():
                yield int(path.parent.name), text


# The ticks of processes whose parent ignores SIGCHLD, as Ray's does. When they end, /proc forgets them.
unwaited: dict[int, int] = {}


def cpu() -> float:
    """Returns the seconds of all processes, with the client and those that have ended."""
    stats = {pid: stat.rpartition(")")[2].split() for pid, stat in of_all("stat")}
    ticks: dict[int, int] = {}
    for pid, stat in stats.items():
        parent = stats.get(int(stat[1]))
        is_unwaited = parent and int(parent[30]) & 1 << (signal.SIGCHLD - 1)
        (unwaited if is_unwaited else ticks)[pid] = sum(map(int, stat[11:15]))
    return sum((unwaited | ticks).values()) / os.sysconf("SC_CLK_TCK")


def repeat(work: Callable[[], object], seconds: float = 1) -> tuple[list[float], float]:
    """Returns how long each call of work took, and the processor time for one."""
    times, before, end = [], cpu(), now() + seconds
    while (begun := now()) < end:
        work()
        times.append(now() - begun)
    return times, (cpu() - before) / len(times)


def flood(s: Base, function: str, seconds: float = 1) -> tuple[float, float]:
    """Keeps up to 64 jobs in flight. Returns jobs per second, and the processor time for one."""
    before, begun = cpu(), now()
    done = s.flood(function, seconds)
    return done / (now() - begun), (cpu() - before) / done


def row_start(s: Base) -> None:
    time.sleep(5)  # Some systems go on starting after their first result.
    texts = [text for pid, text in of_all("smaps_rollup") if pid not in (1, os.getpid())]
    note("start: idle memory, PSS MB", sum(int(text.split("Pss:")[1].split()[0]) for text in texts) / 1000)


def row_noop(s: Base) -> None:
    repeat(lambda: s.call("echo", 0), 0.2)
    times, used = repeat(lambda: s.call("echo", 0))
    note("noop: one at a time, p50 ms", statistics.median(times) * 1e3)
    note("noop: one at a time, cpu ms", used * 1e3)
    rate, used = flood(s, "echo")
    note("noop: 64 in flight, jobs/s", rate)
    note("noop: 64 in flight, cpu ms", used * 1e3)


def queue_all(s: Base, n: int, earlier: int) -> tuple[float, float]:
    """Queues n jobs from 16 threads. Returns the seconds until all are accepted, and until all have ended."""

    def client(share: range) -> None:
        for _ in share:
            s.enqueue()

    begun = now()
    with ThreadPoolExecutor(16) as clients:
        list(clients.map(client, [range(first, n, 16) for first in range(16)]))
    accepted = now() - begun
    while not s.have_ended(earlier + n):
        time.sleep(0.02)
    return accepted, now() - begun


def row_queued(s: Base) -> None:
    warm_up, n = 32, int(os.environ["RUNS"])
    queue_all(s, warm_up, 0)
    before = parts.cpu()
    accepted, ended = queue_all(s, n, warm_up)
    used = {part: (seconds - before[part]) / n * 1e3 for part, seconds in parts.cpu().items()}
    system.until(lambda: s.count_successes() == warm_up + n, 60)
    note("queued: accepted/s", n / accepted)
    note("queued: ended/s", n / ended)
    note("queued: cpu ms", sum(used.values()))
    for part, ms in used.items():
        note(f"queued: {part}", ms)
    # The option only allows prefetch. The log of Tandem's node tells how often it happened.
    note("queued: prefetched %", Path("log").read_bytes().count(b'"prefetched":true') / (warm_up + n) * 100)
    if directory := os.environ["PROFILE"]:  # Sampling slows the system, so it gets runs of its own.
        with parts.profile(Path(directory)):
            queue_all(s, n, warm_up + n)


def row_program(s: Base) -> None:
    if isinstance(s, system.Launcher):
        times, used = repeat(lambda: s.programs(300))
        rate, used = 300 / statistics.mean(times), used / 300
    else:
        rate, used = flood(s, "program")
    note("program: jobs/s", rate)
    note("program: cpu ms", used * 1e3)


def row_shell(s: Base) -> None:
    times, used = repeat(lambda: subprocess.run(s.command("program", 0), check=True), 0.7)
    note("shell: one command, ms", statistics.median(times) * 1e3)
    note("shell: one command, cpu ms", used * 1e3)


def row_stream(s: Base) -> None:
    count, firsts = 10_000, []

    def read() -> None:
        begun, items = now(), s.stream(count)
        first = next(items)
        firsts.append(now() - begun)
        assert [first, *items] == list(range(count))

    assert list(s.stream(3)) == [0, 1, 2]
    times, used = repeat(read, 0.5)
    note("stream: items/s", count / statistics.median(times))
    note("stream: first item, ms", statistics.median(firsts) * 1e3)
    note("stream: cpu us per item", used / count * 1e6)


def there_and_back(s: Base, figure: str, value: Any, count: int, is_equal: Callable[[Any, Any], Any]) -> None:
    """Sends value to a worker and gets it back, count times in a row."""

    def send() -> None:
        for _ in range(count):
            assert is_equal(s.call("echo", value), value)

    try:
        send()  # The first value also pays for connections, imports and new memory.
        times, used = repeat(send)
    except Exception as refusal:
        print(f"NOTE {figure}: {refusal!r:.300}", flush=True)
        times, used = [math.inf], math.inf
    note(f"{figure}, ms", statistics.median(times) * 1e3)
    note(f"{figure}, cpu ms", used * 1e3)


def row_typed(s: Base) -> None:
    """Measures the cpu time of an echo of many dataclasses. The floor's figure for the caller is that of pickle."""
    points = [jobs.Point(i, f"point {i}", i / 3, i / 7) for i in range(100_000)]
    assert s.call("echo", points) == points
    own: list[float] = []

    def send() -> None:
        begun = time.process_time()
        s.call("echo", points)
        own.append(time.process_time() - begun)

    _, used = repeat(send, 2)
    note("typed: 100,000 dataclasses in and out, caller's cpu ms", statistics.median(own) * 1e3)
    note("typed: 100,000 dataclasses in and out, cpu ms", used * 1e3)


def row_bytes(s: Base) -> None:
    there_and_back(s, "bytes: 30 x 1 MB in and out", os.urandom(1_000_000), 30, operator.eq)
    there_and_back(s, "bytes: 30 MB in and out", os.urandom(30_000_000), 1, operator.eq)


def row_array(s: Base) -> None:
    import numpy  # Only now, because it starts threads that use the processor.

    array = numpy.random.default_rng(1).random((1000, 3750))
    there_and_back(s, "array: 30 MB in and out", array, 1, numpy.array_equal)


def memory(field: str) -> dict[int, int]:
    """Returns a size in /proc/*/status, in bytes, by process."""
    key = f"\n{field}:"
    return {pid: int(text.split(key)[1].split()[0]) << 10 for pid, text in of_all("status") if key in text}


def row_peak(s: Base) -> None:
    """Counts how many copies of a value each process holds at most, beyond the caller's argument."""
    value = os.urandom(60 << 20)
    for path in Path("/proc").glob("[0-9]*/clear_refs"):
        with contextlib.suppress(OSError):  # It has ended.
            path.write_text("5")  # This resets the peak.
    before = memory("VmRSS")
    assert s.call("echo", value) == value
    copies = {pid: (peak - before[pid]) / len(value) for pid, peak in memory("VmHWM").items() if pid in before}
    note("peak: 60 MiB in and out, copies in the caller", copies.pop(os.getpid()))
    note("peak: 60 MiB in and out, copies in all others", sum(copies.values()))


def row_entity(s: Base) -> None:
    add = s.counter()
    assert add(0) == 0  # It waits for the start.
    warm_up, _ = repeat(lambda: add(1), 0.2)
    times, used = repeat(lambda: add(1))
    assert add(0) == len(warm_up) + len(times)
    note("entity: one call at a time, p50 ms", statistics.median(times) * 1e3)
    note("entity: one call at a time, cpu ms", used * 1e3)


def is_locked(path: Path) -> bool:
    with open(path, "a") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def released(path: Path) -> float:
    """Waits until nobody holds the lock of a file, and returns the time."""
    with open(path) as file:
        fcntl.flock(file, fcntl.LOCK_SH)
    return time.time()


def since(begun: float, ended: float, paths: list[Path]) -> float:
    """Returns milliseconds. They are infinite if that is too late, or if the job had time to end by itself."""
    latest = min(begun + jobs.PATIENCE, float(paths[0].read_text()) - 0.05)
    return (ended - begun) * 1e3 if ended < latest else math.inf


def begin(kind: str, submit: Submit) -> tuple[Any, list[Path]]:
    """Starts jobs.hold. When all its parts run, returns the job and the files that they lock."""
    directory = tempfile.mkdtemp()
    job = submit("hold", [kind, directory])
    paths = [Path(directory, part) for part in (["job", "child", "grandchild"] if kind == "tree" else ["job"])]
    system.until(lambda: all(map(is_locked, paths)))
    return job, paths


def stop(kind: str, submit: Submit, cancel: Callable[[Any], object]) -> tuple[float, int]:
    """Returns the milliseconds from the cancel until all parts are gone, and how many parts survive."""
    job, paths = begin(kind, submit)
    with ThreadPoolExecutor() as watchers:
        ends = [watchers.submit(released, path) for path in paths]
        time.sleep(0.3)
        begun = time.time()
        cancel(job)
    times = [since(begun, end.result(), paths) for end in ends]
    return max(times), times.count(math.inf)


def row_cancel(s: Base) -> None:
    for kind in "sleep", "busy", "stuck", "tree":
        for _ in range(7):
            ms, survivors = stop(kind, s.submit, s.cancel)
            note(f"cancel: {kind}, ms until gone", ms)
            if kind == "tree":
                note("cancel: tree, survivors of 3", survivors)
            if ms > 500:  # Then once is enough.
                break


def row_kill(s: Base) -> None:
    ms, _ = stop("naps", lambda function, arg: subprocess.Popen(s.command(function, arg)), subprocess.Popen.kill)
    note("kill: client, ms until gone", ms)


def row_next(s: Base) -> None:
    time.sleep(3)  # In its first second, a Tandem server may take 500 ms to confirm a cancel.
    running = [begin("naps", s.submit) for _ in range(2)]
    Path("slow").touch()
    begun = time.time()
    for job, _ in running:
        s.cancel(job)
    s.call("echo", 0)
    note("next: job after a cancel, ms", since(begun, time.time(), running[0][1]))


def isolate() -> None:
    """Completes the namespaces: loopback is up, and no name server elsewhere is asked, as Ray would do."""
    if os.getppid() != 1 or [name for _, name in socket.if_nameindex()] != ["lo"]:
        sys.exit("measure.py runs only in the namespaces that bench.py makes")
    siocsifflags, iff_up = 0x8914, 1
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, siocsifflags, struct.pack("16sH22x", b"lo", iff_up))
    socket.sethostname("localhost")
    Path("resolv.conf").write_text("nameserver 127.0.0.1\n")
    subprocess.run(["mount", "--bind", "resolv.conf", "/etc/resolv.conf"], check=True)


def main(name: str, *rows: str) -> None:
    isolate()
    s = system.load(name)
    try:
        begun = now()
        s.start()
        s.connect()
        s.call("echo", 0)
        if "start" in rows:
            note("start: to the first result, ms", (now() - begun) * 1e3)
        if s.has_workers:  # Both shall be up.
            system.until(lambda: len(set(s.results([s.submit("pid", 0) for _ in range(4)]))) > 1)
        for row in rows:
            globals()[f"row_{row}"](s)
        note("done", 1)
    except Exception:
        traceback.print_exc()
    for server in reversed(s.servers):
        server.terminate()
    time.sleep(0.2)
    os._exit(0)  # The kernel ends whatever is left in the namespace.


if __name__ == "__main__":
    main(*sys.argv[1:])
