"""Measures one Go program that embeds its server, beside River in one program. See README.md.

It needs Linux, Go and PostgreSQL. It builds the programs in embeddedgo, and gives each start a new database.

Tandem has its default settings. River has several, and its best median counts for each figure. The cooldown between its
fetches also limits how often an insert notifies the workers. So 1 ms, the least that it allows, suits the workers, and
100 ms, its default, suits the inserts. It polls each 20 ms, as in its own benchmark, or once in a longer cooldown.
Its bulk insert is one call of InsertManyFast. Both systems store each result.
"""

import argparse
import contextlib
import glob
import os
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import bench
import system

SOURCE = bench.HERE / "embeddedgo"
LARGE = "tandem-10x"  # Its backlog is ten times as long, so it has only one round.

# The phases of each system. The name of a River has its cooldown and its number of connections.
SYSTEMS = {
    "tandem": "begin queue drain wait bulk",
    "river-1ms-16": "begin queue drain bulk",
    "river-10ms-32": "queue drain",
    "river-100ms-64": "queue bulk",
    "before": "begin wait",
    LARGE: "begin queue drain",
}


def build(module: Path, program: Path, *files: str) -> None:
    """Compiles a program with the packages and dependencies of a module."""
    sources = [str(SOURCE / file) for file in ("main.go", *files)]
    subprocess.run(["go", "build", "-o", str(program), *sources], cwd=module, check=True)


@contextlib.contextmanager
def database(home: str) -> Iterator[tuple[str, int]]:
    """Runs PostgreSQL with its defaults. Yields its URL and the id of its main process."""
    env = os.environ | {"PATH": ":".join([os.environ["PATH"], *glob.glob("/usr/lib/postgresql/*/bin")])}
    as_user = "unshare --user --map-user=1 --map-group=1" if os.getuid() == 0 else ""  # It does not run as root.
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    create = f"{as_user} initdb --no-sync --auth trust --username bench database"
    subprocess.run(create.split(), env=env, cwd=home, stdout=subprocess.DEVNULL, check=True)
    os.sync()  # Otherwise the new files would be written during the measurement.
    serve = f"{as_user} postgres -D database -h 127.0.0.1 -p {port} -k {home} -c log_min_messages=panic"
    with subprocess.Popen(serve.split(), env=env, cwd=home) as server:
        try:
            ask = f"pg_isready --quiet --host 127.0.0.1 --port {port}"
            system.until(lambda: subprocess.run(ask.split(), env=env).returncode == 0, 30)
            yield f"postgres://bench@127.0.0.1:{port}/postgres?sslmode=disable", server.pid
        finally:
            server.send_signal(signal.SIGQUIT)


def measure(name: str, programs: Path, runs: int) -> dict[str, float]:
    """Starts a system once, and returns its figures."""
    program, *settings = name.split("-")
    env = os.environ | dict(zip(["COOLDOWN", "CONNECTIONS"], settings if program == "river" else [], strict=False))
    with tempfile.TemporaryDirectory() as home, database(home) as (url, pid), open(f"{home}/log", "w+") as log:
        command = [str(programs / program), url, str(pid), str(runs), *SYSTEMS[name].split()]
        done = subprocess.run(command, env=env, cwd=home, stdout=subprocess.PIPE, stderr=log, text=True, timeout=600)
        if done.returncode:
            log.seek(0)
            sys.exit(f"{''.join(log.readlines()[-40:])}{name} has failed; its log is above")
    return {figure: float(value) for figure, value in (line.split("\t") for line in done.stdout.splitlines())}


def print_table(figures: bench.Figures, names: list[str]) -> None:
    table = [["", *names, "tandem/river", "tandem/before", "10x/tandem"]]
    for figure, of in figures.items():
        median = {name: statistics.median(values) for name, values in of.items()}
        rivers = [value for name, value in median.items() if name.startswith("river")]
        river = (max if figure.endswith("/s") else min)(rivers, default=None)
        ours = median.get("tandem")
        pairs = [(ours, river), (ours, median.get("before")), (median.get(LARGE), ours)]
        cells = [bench.show(median[name]) if name in median else "-" for name in names]
        table.append([figure, *cells, *(f"{a / b:.2f}" if a and b else "-" for a, b in pairs)])
    bench.print_aligned(table)


def main() -> None:
    flags = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    flags.add_argument("-systems", default=",".join(SYSTEMS), help="default: %(default)s")
    flags.add_argument("-rounds", type=int, default=5, help="default: %(default)s")
    flags.add_argument("-runs", type=int, default=10_000, help="the size of a backlog; default: %(default)s")
    flags.add_argument("-before", type=Path, help="another checkout, for the system before")
    args = flags.parse_args()
    names = [name for name in args.systems.split(",") if args.before or name != "before"]
    if unknown := set(names) - set(SYSTEMS):
        flags.error(f"no such system: {', '.join(sorted(unknown))}; -h lists them")
    if min(args.runs, args.rounds) < 1:
        flags.error("-runs and -rounds must be 1 or more")

    figures: bench.Figures = defaultdict(lambda: defaultdict(list))
    with tempfile.TemporaryDirectory() as directory:
        programs = Path(directory)
        build(bench.TREE, programs / "tandem", "tandem.go")
        build(bench.HERE / "river", programs / "river", "river.go")
        if args.before:
            build(args.before, programs / "before", "tandem.go")
        begun = time.monotonic()
        for number in range(args.rounds):
            for name in names[::-1] if number % 2 else names:
                if name == LARGE and number != args.rounds // 2:
                    continue
                print(f"{time.monotonic() - begun:4.0f} s  round {number + 1}  {name}", file=sys.stderr, flush=True)
                for figure, value in measure(name, programs, args.runs * (10 if name == LARGE else 1)).items():
                    figures[figure][name].append(value)
    print_table(figures, names)
    print(f"{time.monotonic() - begun:.0f} s, load {os.getloadavg()[1]:.1f}. A ratio divides two medians.")


if __name__ == "__main__":
    main()
