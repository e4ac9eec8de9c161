"""What type checkers must know about the functions of an app. mypy and pyright read this file, and nothing runs it."""

from collections.abc import AsyncIterator, Iterator
from typing import assert_type

import tandem

app = tandem.App("typed")


@app.function
def plain(text: str, times: int = 1) -> bytes:
    return text.encode() * times


@app.function(tool=True, retries=3, timeout="10m")
async def awaited(number: int) -> float:
    return number / 2


@app.function
def lines(count: int) -> Iterator[str]:
    yield from map(str, range(count))


@app.function
async def tokens(prompt: str) -> AsyncIterator[int]:
    yield len(prompt)


async def use() -> None:
    assert_type(plain("a"), bytes)
    assert_type(plain.remote("a", times=2), bytes)
    assert_type(await plain.options(timeout=1).remote.aio("a"), bytes)
    assert_type(plain.queue("a").result(), bytes)
    assert_type(list(plain.map(["a"])), list[bytes])
    assert_type(await awaited(1), float)
    assert_type(awaited.remote(1), float)
    assert_type(next(lines(1)), str)
    assert_type(list(lines.stream(1)), list[str])
    assert_type([token async for token in tokens.stream("a")], list[int])
    assert_type(await tokens.stream("a"), AsyncIterator[int])
    run = plain.options(delay="5s", unique="a", id=tandem.new_id(), after=plain.queue("a")).queue("a")
    assert_type(run.wait(tree=True).progress, tandem.Progress | None)
    assert_type(tandem.Client().start("a/b", retries=1, after_tree=run), tandem.Run)
    with tandem.Executor() as executor:
        assert_type(executor.submit(plain, "a").result(), bytes)
        assert_type(executor.submit(awaited, 1).result(), float)
    # An ignore that is not needed is an error, too.
    plain.remote(1)  # type: ignore[arg-type]
    plain.start("a", time=2)  # type: ignore[call-arg]
    plain.options(retries="3")  # type: ignore[arg-type]
    tokens.stream()  # type: ignore[call-arg]


@app.entity(idle="10m")
class Session(tandem.Entity):
    @tandem.method
    def run(self, code: str) -> str:
        return code

    @tandem.method
    async def count(self) -> int:
        return len(self.run("a"))

    @tandem.method
    def lines(self) -> Iterator[bytes]:
        yield b""


async def use_entity() -> None:
    session = Session.of("k")
    assert_type(session.run.remote("x = 1"), str)
    assert_type(await session.count.remote.aio(), int)
    assert_type(list(session.lines.stream()), list[bytes])
    assert_type(await Session().count(), int)
    session.run.remote(1)  # type: ignore[arg-type]
    session.walk.remote()  # type: ignore[attr-defined]
    Session.of(17)  # type: ignore[arg-type]
