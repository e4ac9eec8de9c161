"""Measures Tandem beside other systems, in interleaved rounds, and prints one table. See README.md."""

import argparse
import json
import math
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from pathlib import Path

HERE = Path(__file__).resolve().parent
TREE = HERE.parents[1]
BEFORE = "before:"  # In front of a system's name, it selects the checkout that -before names.

SPEED = ["start", "noop", "program", "shell", "stream", "typed", "bytes", "array", "entity"]
PEAK = ["peak"]  # It has a start of its own, because processes keep memory from other rows.
STOP = ["cancel", "kill", "next"]  # These mostly wait, so they have one round.
DURABLE = ["queued"]  # Systems that write each job to disk before they accept it.
ROWS = SPEED + PEAK + DURABLE + STOP


def without(*lacking: str) -> list[str]:
    return [row for row in SPEED + PEAK + STOP if row not in lacking]


FUNCS = [
    f"tandem_func{store}{width}{mode}"
    for width in ("", "-wide")
    for store in ("", "-disk")
    for mode in ("", "-prefetch", "-retry")
]

SYSTEMS = {
    "tandem": SPEED + PEAK + STOP,
    "tandem-hop": SPEED + PEAK,
    "tandem-plain": SPEED + PEAK,
    "tandem-plain-hop": ["bytes", "array"],
    "tandem-kill": ["cancel", "next"],
    "tandem-fork": ["start", "next"],
    "tandem-disk": DURABLE,
    "tandem-disk-prefetch": DURABLE,
    "tandem-postgres": DURABLE,
    "tandem_go": DURABLE,
    "tandem_go-prefetch": DURABLE,
    "tandem_go-wide": DURABLE,
    "tandem_go-wide-prefetch": DURABLE,
    **dict.fromkeys(FUNCS, DURABLE),
    "floor": without("entity", *STOP),
    "ray": SPEED + PEAK + STOP,
    "ray-force": ["cancel", "next"],
    "dask": SPEED + PEAK + STOP,
    "celery": without("stream", "entity"),
    "celery-kill": ["cancel", "next"],
    "celery-fsync": DURABLE,
    "river": DURABLE,
    "river-wide": DURABLE,
    "river-wide-batched": DURABLE,
    "temporal": without("stream", "typed", "array", "peak", "entity"),
    "parallel": ["program", "shell"],
}

# "-systems queue" stands for these.
QUEUE = [
    *("tandem_func", "tandem_func-prefetch", "river"),
    *("tandem_func-wide", "tandem_func-wide-prefetch", "river-wide", "river-wide-batched"),
    *("tandem-disk", "tandem-disk-prefetch", "celery-fsync"),
]

Figures = dict[str, dict[str, list[float]]]  # By figure and system, the value of each round.


def measure(name: str, rows: list[str], runs: int, before: Path, profile: Path | None) -> tuple[dict[str, float], bool]:
    """Starts a system once. Returns its figures, and whether all rows ran.

    Some systems listen on all addresses or ask servers elsewhere, so each gets a network with nothing but loopback.
    The namespace for processes lets it be measured as a whole, and ends all of it afterwards.
    """
    tree, commands = (before, before / "bin") if name.startswith(BEFORE) else (TREE, Path(os.environ["BIN"]))
    isolated = ["timeout", "-s", "KILL", "900", "unshare", "--net", "--uts", "--pid", "--mount-proc", "--kill-child"]
    if os.getuid() != 0:
        isolated.append("--map-root-user")
    reaper = ["sh", "-c", '"$@"; :', "sh"]
    with tempfile.TemporaryDirectory() as home, open(f"{home}/log", "w+", errors="replace") as log:
        env = {
            "PATH": f"{sys.prefix}/bin:/usr/bin:/bin",
            "HOME": home,
            "TMPDIR": home,
            "LANG": "C.UTF-8",
            "USER": "bench",
            "RUNS": str(runs),
            "PROFILE": str(profile.absolute() / name) if profile else "",
            "BIN": str(commands.absolute()),
            "PYTHONPATH": f"{HERE}:{tree.absolute()}/clients/python/src:{home}",
        }
        command = [*isolated, *reaper, sys.executable, str(HERE / "measure.py"), name.removeprefix(BEFORE), *rows]
        subprocess.run(command, env=env, cwd=home, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        values, written = defaultdict(list), Path(home, "figures")
        for line in written.read_text().splitlines() if written.exists() else []:
            figure, value = json.loads(line)
            values[figure].append(value)
        is_done = bool(values.pop("done", False))
        log.seek(0)
        lines = log.readlines()
        sys.stderr.writelines([line for line in lines if line.startswith("NOTE")] if is_done else lines[-40:])
        return {figure: statistics.median(each) for figure, each in values.items()}, is_done


def cost(figure: str, value: float) -> float:
    """Returns the value in a form in which less is better."""
    return 1 / value if figure.endswith("/s") else value


def ratio(figure: str, ours: list[float], theirs: list[float]) -> float:
    """Returns the median over the rounds of our cost divided by theirs."""
    costs = [(cost(figure, a), cost(figure, b)) for a, b in zip(ours, theirs, strict=False)]
    return statistics.median(1 if a == b else a / b if b else math.inf for a, b in costs)


def show(value: float) -> str:
    if value == math.inf:
        return "fails"
    return f"{value:.0f}" if value >= 100 else f"{value:.3g}" if value >= 1 else f"{value:.2g}"


def compare(figure: str, of: dict[str, list[float]]) -> list[str]:
    """Returns the best other system, and Tandem's cost relative to it and to the floor."""
    others = [name for name in of if not name.startswith(("tandem", "floor", BEFORE))]
    cells = ["-", "-", "-"]
    if "tandem" in of and others:
        best = min(others, key=lambda name: cost(figure, statistics.median(of[name])))
        cells[0] = "all fail" if statistics.median(of[best]) == math.inf else best
        cells[1] = show(ratio(figure, of["tandem"], of[best]))
    if "tandem" in of and "floor" in of:
        cells[2] = show(ratio(figure, of["tandem"], of["floor"]))
    return cells


def print_table(figures: Figures, names: list[str]) -> None:
    names = [name for name in names if any(name in of for of in figures.values())]
    table = [["", *names, "best other", "tandem/best", "tandem/floor"]]
    for figure in in_order(figures):
        of = figures[figure]
        medians = [show(statistics.median(of[name])) if name in of else "-" for name in names]
        table.append([figure, *medians, *compare(figure, of)])
    print_aligned(table)


def rivals_of(name: str) -> list[str]:
    """Returns the queues with the same language and as many jobs at once."""
    if not name.startswith("tandem"):
        return []
    if name.startswith("tandem-"):
        return ["celery-fsync"]
    return ["river-wide", "river-wide-batched"] if "-wide" in name else ["river"]


def print_queues(figures: Figures, names: list[str]) -> None:
    """Prints a line for each queue, with Tandem's time and processor time relative to those of its best rival."""
    ended, used = "queued: ended/s", "queued: cpu ms"
    table = [["queued", *(figure.removeprefix("queued: ") for figure in figures), "range/s", "time/rival", "cpu/rival"]]
    for name in filter(figures[ended].get, names):
        cells = [show(statistics.median(of[name])) for of in figures.values()]
        cells.append(f"{min(figures[ended][name]):.0f}-{max(figures[ended][name]):.0f}")
        for figure in ended, used:
            of = figures[figure]
            ratios = [ratio(figure, of[name], of[each]) for each in rivals_of(name.removeprefix(BEFORE)) if each in of]
            cells.append(f"{max(ratios):.2f}" if ratios else "-")
        table.append([name, *cells])
    print()
    print_aligned(table)


def print_changes(figures: Figures, names: list[str]) -> None:
    """Prints the cost of each figure now, relative to the other checkout."""
    table = [["now/before", *names]]
    for figure in in_order(figures):
        of = figures[figure]
        pairs = [(of.get(name), of.get(BEFORE + name)) for name in names]
        table.append([figure, *(f"{ratio(figure, now, was):.2f}" if now and was else "-" for now, was in pairs)])
    print()
    print_aligned(table)


def in_order(figures: Figures) -> list[str]:
    return sorted(figures, key=lambda figure: ROWS.index(figure.split(":")[0]))


def print_aligned(table: list[list[str]]) -> None:
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    for first, *cells in table:
        print(first.ljust(widths[0]), *map(str.rjust, cells, widths[1:]), sep="  ")


def is_built(directory: Path) -> bool:
    return all((directory / name).is_file() for name in ("tandem", "tandem-rival"))


def main() -> int:
    flags = argparse.ArgumentParser(description=__doc__)
    flags.add_argument("-rows", default=",".join(ROWS), help="default: %(default)s")
    flags.add_argument("-systems", default=",".join(SYSTEMS), help="queue is a short list; default: %(default)s")
    flags.add_argument("-rounds", type=int, default=5, help="default: %(default)s")
    flags.add_argument("-runs", type=int, default=10_000, help="for the row queued; default: %(default)s")
    flags.add_argument("-before", type=Path, help="another checkout, with its commands in bin/, to measure beside this")
    flags.add_argument("-profile", type=Path, help="a directory for CPU profiles of the row queued; needs perf")
    args = flags.parse_args()
    rows = args.rows.split(",")
    names = [each for name in args.systems.split(",") for each in (QUEUE if name == "queue" else [name])]
    if unknown := (set(rows) - set(ROWS)) | (set(names) - set(SYSTEMS)):
        flags.error(f"no such row or system: {', '.join(sorted(unknown))}; -h lists them")
    if args.runs < 1:
        flags.error("-runs must be 1 or more")
    if not is_built(Path(os.environ.get("BIN", "/nonexistent"))):
        flags.error(f"set $BIN to the directory that has tandem and tandem-rival; {HERE}/build puts them into bin/")
    if args.before:
        if not is_built(args.before / "bin"):
            flags.error(f"-before: {args.before}/bin lacks tandem or tandem-rival; run {HERE}/build {args.before}")
        names = [each for name in names for each in ([BEFORE + name, name] if name.startswith("tandem") else [name])]
        if "WithPrefetch" not in (args.before / "cluster/api.txt").read_text():
            names = [name for name in names if not (name.startswith(BEFORE) and name.endswith("-prefetch"))]

    figures: Figures = defaultdict(lambda: defaultdict(list))
    failed, begun = set(), time.monotonic()
    for number, part in enumerate([STOP, PEAK] + [SPEED + DURABLE] * args.rounds):
        profile = args.profile if number == args.rounds + 1 else None  # Only the last round.
        for name in names[::-1] if number % 2 else names:
            if mine := [row for row in part if row in rows and row in SYSTEMS[name.removeprefix(BEFORE)]]:
                print(f"{time.monotonic() - begun:4.0f} s  round {number}  {name}", file=sys.stderr, flush=True)
                values, is_done = measure(name, mine, args.runs, args.before, profile)
                if not is_done:
                    failed.add(name)
                for figure, value in values.items():
                    figures[figure][name].append(value)

    queued = {figure: of for figure, of in figures.items() if figure.startswith("queued:")}
    if others := {figure: of for figure, of in figures.items() if figure not in queued}:
        print_table(others, names)
    if queued:
        print_queues(queued, names)
    if args.before:
        print_changes(figures, [name for name in names if BEFORE + name in names])
    print(
        f"{time.monotonic() - begun:.0f} s, load {os.getloadavg()[1]:.1f}. A ratio above 1 means that Tandem is behind."
    )
    if failed:
        print(f"These did not run to the end; their logs are above: {', '.join(sorted(failed))}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
