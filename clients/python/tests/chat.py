"""The app of test_entities.py."""

import asyncio
import functools
import os
import signal
import sys
import time
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import tandem

app = tandem.App("chat", workers=1, ladder={"ask": "2m"}, env={"OF_APP": "yes"})


@app.error
class Refused(Exception):
    pass


def passing(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function(*args, **kwargs)

    return wrapper


class Base:
    def who(self) -> tuple[str, str, int, int]:
        return (*tandem.current_entity(), os.getpid())


@app.entity
class Session(Base):
    def __init__(self) -> None:
        self.items: list[bytes] = []
        self.file = None
        key = tandem.current_entity().key
        if key == "broken":
            self._load()
        if key == "refused":
            raise Refused("no such user")
        if key == "exits":
            raise SystemExit("no licence")

    def _load(self) -> None:
        raise OSError("no disk")

    def __exit__(self, *error) -> None:
        if self.file:
            self.file.write_text(f"{len(self.items)}\n")

    @passing
    def add(self, item: bytes) -> list[bytes]:
        if item == b"loud":
            print("adding")
        self.items.append(item)
        return self.items

    def each(self) -> Iterator[bytes]:
        yield from self.items

    def save_to(self, file: Path) -> None:
        self.file = file

    def refuse(self) -> None:
        raise Refused("not now")

    def die(self, begun: Path = None, gate: Path = None) -> None:  # noqa: RUF013
        if begun and gate:
            begun.write_text("\n")
            while not gate.exists():
                time.sleep(0.01)
        os._exit(3)

    def terminate(self) -> None:
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
        signal.raise_signal(signal.SIGTERM)

    def finish(self) -> str:
        tandem.current_job().retire("finished")
        return os.environ["OF_APP"]

    def forward(self, key: str) -> int:
        return len(Session.of(key).add.remote(b"forwarded")) + double.remote(10)


@app.entity(idle=0.2, shared_keys=True, workers=4)
class Brief(Base):
    async def __aenter__(self) -> None:
        self.loop, self.cancels = asyncio.get_running_loop(), 0

    async def __aexit__(self, *error) -> None:
        self.file.write_text(f"{self.loop is asyncio.get_running_loop()}\n")

    async def save_to(self, file: Path) -> None:
        self.file = file


@app.entity
class Talker:
    cancels = 0

    async def talk(self) -> AsyncIterator[int]:
        try:
            yield self.cancels
            await asyncio.sleep(600)
        except asyncio.CancelledError:
            self.cancels += bool(tandem.current_job().canceled)
            raise

    async def count(self) -> int:
        return self.cancels


@app.function
def double(number: int) -> int:
    return 2 * number


@app.function
def tell(key: str) -> int:
    return len(Session.of(key).add.remote(b"told"))


NOTES = Session.of("notes")


@app.function
def note() -> int:
    return len(NOTES.add.remote(b"noted"))
