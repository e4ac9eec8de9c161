"""The same work as an app and as a plain worker. Run it to compare their speed."""

import statistics
import sys
import time
from dataclasses import dataclass

import numpy as np

import tandem

app = tandem.App("typed", workers=2)


@dataclass
class Point:
    name: str
    x: int


@dataclass
class Image:
    pixels: np.ndarray


@app.function
def number(n: int) -> int:
    return n


@app.function
def point(p: Point) -> Point:
    return p


@app.function
def image(i: Image) -> Image:
    return i


@app.function
def blob(data: bytes) -> bytes:
    return data


def compare(name, rounds, plain, typed):
    """Prints the median ratio of two times, which are taken in turn."""
    times = [], []
    for _ in range(rounds):
        for found, work in zip(times, (plain, typed)):
            begun = time.perf_counter()
            work()
            found.append(time.perf_counter() - begun)
    print(f"{name}: {statistics.median(b / a for a, b in zip(*times)):.2f} times as long")


def measure(client):
    array, members, few, many = np.ones(1 << 20), {"name": "a", "x": 1}, range(50), range(1000)
    data = array.tobytes()

    def plain(arg):
        return client.call("plain/echo", arg)

    compare("an int", 61, lambda: [*map(plain, few)], lambda: [*map(number.remote, few)])
    compare("64 at once", 15, lambda: [*client.map("plain/echo", many, concurrency=64)], lambda: [*number.map(many)])
    compare(
        "a dataclass", 61, lambda: [plain(members) for _ in few], lambda: [point.remote(Point("a", 1)) for _ in few]
    )
    compare("8 MB as an array", 25, lambda: plain(data), lambda: image.remote(Image(array)))
    compare("8 MB as bytes", 25, lambda: plain(data), lambda: blob.remote(data))


if __name__ == "__main__":
    worker = "from tandem import worker\ndef echo(job, arg): return arg\nworker.serve(echo, binary=True)"
    with tandem.local(app, pools={"plain": {"command": [sys.executable, "-c", worker], "workers": 2}}) as cluster:
        measure(cluster.client())
