"""Shows where a queue spends its processor time. Like measure.py, it sees only the processes of one system."""

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

# The script is measure.py, which is also the client of the systems in Python.
PARTS = ["script", "client", "database", "registrar", "node", "workers"]


def part_of(process: Path) -> str:
    """Returns the part to which a directory in /proc belongs."""
    name = (process / "comm").read_text().strip()
    if int(process.name) in (1, os.getpid()) or name == "psql":
        return "script"
    if name in ("postgres", "redis-server"):
        return "database"
    arguments = (process / "cmdline").read_text().split("\0")
    command = arguments[1] if len(arguments) > 1 else ""
    return {"queue": "client", "registrar": "registrar", "start": "node"}.get(command, "workers")


def processes() -> Iterator[tuple[str, str, float]]:
    """Yields the part, the id and the processor seconds of each process, with those of its ended children."""
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # It has ended.
            stat = (process / "stat").read_text().rpartition(")")[2].split()
            yield part_of(process), process.name, sum(map(int, stat[11:15])) / os.sysconf("SC_CLK_TCK")


def cpu() -> dict[str, float]:
    """Returns the processor seconds of each part."""
    used = dict.fromkeys(PARTS, 0.0)
    for part, _, seconds in processes():
        used[part] += seconds
    return used


@contextlib.contextmanager
def profile(directory: Path) -> Iterator[None]:
    """Samples each part with perf, which also sees the kernel. Writes PART.data, and its summary PART.txt."""
    directory.mkdir(parents=True, exist_ok=True)
    pids: dict[Path, list[str]] = {}
    for part, pid, _ in processes():
        pids.setdefault(directory / f"{part}.data", []).append(pid)
    record = ["perf", "record", "--no-buildid", "--no-bpf-event", "-e", "cpu-clock", "-F", "999", "-g"]
    recorders = [subprocess.Popen([*record, "-o", str(data), "-p", ",".join(each)]) for data, each in pids.items()]
    time.sleep(1)  # They attach to each thread.
    assert all(recorder.poll() is None for recorder in recorders), "perf cannot record; its error is above"
    yield
    for recorder in recorders:
        recorder.send_signal(signal.SIGINT)
        recorder.wait(60)
    for data in pids:
        summarize(data)


def summarize(data: Path) -> None:
    """Lists the shares of the kernel and each binary, of each function alone, and of each with its callees."""
    report = ["perf", "report", "-i", str(data), "--stdio", "--no-inline", "-g", "none", "--percent-limit", "0.5"]
    with open(data.with_suffix(".txt"), "w") as summary:
        for view in "--no-children --sort dso", "--no-children --sort symbol", "--children --sort symbol":
            lines = subprocess.check_output([*report, *view.split()], text=True).splitlines()
            summary.writelines(" ".join(line.split()) + "\n" for line in lines if line.strip("#. "))
