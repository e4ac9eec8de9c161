"""An app whose name is $WAY, and a caller that measures it. The arguments are the ids of the cluster's processes."""

import os
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import tandem

app = tandem.App(os.environ["WAY"], workers=2)


@app.function
def echo(x: int) -> int:
    """Returns its argument."""
    return x


def processor_time() -> float:
    """Returns the seconds for which this process and those of the arguments have run."""
    files = (file for pid in sys.argv[1:] for file in Path("/proc", pid, "task").glob("*/schedstat"))
    return time.process_time() + sum(int(file.read_text().split()[0]) for file in files) / 1e9


def arguments(seconds: float) -> Iterator[int]:
    """Yields zeros for that long."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        yield 0


def main() -> None:
    """Prints the calls in a second, and the microseconds of processor time for each."""
    list(echo.map(range(500), concurrency=64))
    used = processor_time()
    begun = time.monotonic()
    calls = len(list(echo.map(arguments(3), concurrency=64)))
    rate = calls / (time.monotonic() - begun)
    print("measured", round(rate), round((processor_time() - used) / calls * 1e6))
