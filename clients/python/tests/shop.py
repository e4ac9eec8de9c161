"""The apps that the tests of functions call."""

import asyncio
import os
import time
from collections.abc import AsyncIterator, Generator, Iterator
from dataclasses import dataclass
from datetime import date
from pathlib import Path
from typing import Optional

import numpy as np
import pydantic

import tandem

app = tandem.App("shop", workers=1, concurrency=32, ladder={"ask": "2m"})
narrow = tandem.App("narrow", workers=1, queue=2, calls=[app], ladder={"ask": "2m"})
state = {}
app.connect(max_calls=2)


@dataclass
class Photo:
    data: bytes
    pixels: np.ndarray
    taken: Optional[date] = None


class Item(pydantic.BaseModel):
    name: str
    label: bytes = b""


@app.error
class OutOfStock(Exception):
    def __init__(self, item: Item, left: int):
        super().__init__(f"only {left} of {item.name}")
        self.item, self.left = item, left


app.error(FileNotFoundError)
narrow.error(OutOfStock)
app.error(ImportError)
app.error(tandem.Unavailable)


@app.setup
async def open_shop():
    state["loop"] = asyncio.get_running_loop()


@app.function(tool=True)
def crop(photo: Photo, width: int = 2) -> Photo:
    """Cuts a photo.

    Args:
        width: how many pixels
            to keep
    """
    photo.pixels[0] += 1  # An array that has arrived can be changed.
    return Photo(photo.data[:width], photo.pixels[:width], photo.taken)


@app.function
async def echo(value, /, *more: int, **named: date):
    assert asyncio.get_running_loop() is state["loop"]
    return (value, more, named) if more or named else value


@app.function
def is_copy(array: np.ndarray) -> bool:
    return array.flags.owndata


@app.function
def size(data: bytes) -> int:
    return len(data)


@app.function
def export(photo: Photo, password: Optional[pydantic.SecretStr] = None) -> Generator[tuple[int, int], None, Photo]:
    yield 1, 2
    return photo if photo.data else object()


@app.function
async def export_later(photo: Photo) -> Generator[tuple[int, int], None, Photo]:
    return export(photo)


@app.function
def fail(how: str) -> Item:
    if how == "result":
        return {"name": "a dict"}
    if how == "import":
        __import__("no_such_module")
    if how == "busy":
        state["tries"] = state.get("tries", 0) + 1
        raise tandem.Unavailable(f"try {state['tries']}", code="busy")
    if how == "file":
        Path("/no/such/file").read_text()
    raise {"stock": OutOfStock(Item(name="tea"), 3), "input": tandem.BadRequest("no tea")}.get(how, KeyError(how))


@app.function
def items(count: int) -> Iterator[Item]:
    if count < 0:
        raise tandem.BadRequest("too few")
    for i in range(count):
        yield Item(name=str(i), label=b"\xff" * i)
    if count == 3:
        raise OutOfStock(Item(name="tea"), 0)


@app.function
async def wait(file: Path) -> None:
    file.with_suffix(".begun").write_text("begun\n")
    try:
        await asyncio.sleep(600)
    finally:
        file.write_text(f"{tandem.current_job().canceled}\n")


@app.function
async def drip(file: Path) -> AsyncIterator[str]:
    yield "first"
    await wait(file)


@app.function
def label() -> Item:
    return Item(name="a", label=b"\xff")


@app.function
def squares(count: int) -> Iterator[int]:
    return iter([n * n for n in range(count)])


@app.function
async def depth(n: int) -> int:
    return n and 1 + await depth.remote.aio(n - 1)


@app.function
def caller() -> str:
    return tandem.current_job().caller


@narrow.function
def double(n: int, pause: float = 0) -> int:
    time.sleep(pause)
    if n < 0:
        raise OutOfStock(Item(name="tea"), n)
    return 2 * n


@narrow.function
async def triple(n: int) -> int:
    await asyncio.sleep(0)
    return 3 * n


@narrow.function
def count(n: int) -> Iterator[int]:
    yield from range(n)


@narrow.function
async def count_async(n: int) -> AsyncIterator[int]:
    for i in range(n):
        yield i


@narrow.function
def nested(n: int) -> list:
    try:
        double.remote(-1)
    except OutOfStock as error:
        left = error.left
    streams = list(count.stream(2)), list(count_async.stream(2))
    deeper = nested.remote(n - 1)[0] if n > 1 else 0
    return [double.remote(n) + deeper, triple.remote(n), list(double.map(range(3))), *streams, left]


@narrow.function
async def nested_async(n: int) -> list:
    calls = await asyncio.gather(double.remote.aio(n), triple.remote.aio(n), double.remote.aio(1))
    streams = [i async for i in count.stream(2)], [i async for i in count_async.stream(2)]
    return [calls, [i async for i in triple.map(range(3))], *streams]


@narrow.function
async def blocks() -> int:
    return double.remote(1)


@narrow.function
def delegate(file: Path) -> None:
    wait.remote(file)


@narrow.function
def spin(file: Optional[Path] = None) -> int:
    if file:
        file.write_text("begun\n")
    while file:
        time.sleep(0.01)
    return os.getpid()


@narrow.function
def whose() -> str:
    return caller.remote()
