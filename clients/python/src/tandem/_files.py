"""Where input comes from and where output goes: bytes, paths, file objects and iterators."""

from __future__ import annotations

import codecs
import inspect
import io
import os
import select
from collections.abc import AsyncIterable, AsyncIterator, Iterable, Iterator, Mapping
from typing import Any, NamedTuple, Protocol, Union

from . import _json, _wire
from ._errors import BadRequest
from ._io import IO


class Readable(Protocol):
    def read(self, size: int, /) -> Any: ...


class Writable(Protocol):
    def write(self, data: Any, /) -> Any: ...


Input = Union[bytes, str, "os.PathLike[str]", Readable, Iterable[Any], AsyncIterable[Any]]
Destination = Union[str, "os.PathLike[str]", Writable]
LocalPath = Union[str, "os.PathLike[str]"]
Paths = Union[LocalPath, Iterable[LocalPath]]
Files = Union[Paths, Mapping[str, Union[LocalPath, bytes]]]

PIECE = 1 << 20  # Bytes in one request with input. By default, nginx takes no more.
MAX_ARGUMENT = 1 << 30  # No cluster takes a larger argument, so reading it would only fill the memory.

_END = object()


class Piece(NamedTuple):
    """A part of a job's input."""

    data: bytes
    type: str = _wire.BYTES
    is_whole: bool = False  # The bytes are one message, so they are neither cut nor joined with others.


def piece_of(value: Any, for_program: bool) -> Piece:
    """Returns a message for a worker, or a part of a program's standard input."""
    if isinstance(value, (bytes, bytearray, memoryview)):
        return Piece(bytes(value), is_whole=not for_program)
    if not for_program:
        return Piece(_json.encode(value, "message") + b"\n", _wire.LINES)
    if isinstance(value, str):
        return Piece(value.encode())
    raise TypeError(f"a program reads bytes or text, not {type(value).__name__}")


class Source:
    """Reads the input of a job, piece by piece."""

    def __init__(self, runtime: IO, input: Any, for_program: bool) -> None:
        self._io, self._for_program = runtime, for_program
        self._file: Any = None
        self._items: Iterator[Any] | AsyncIterator[Any]
        self._opened: io.IOBase | None = None
        if isinstance(input, str) and for_program:
            input = input.encode()
        if isinstance(input, (str, Mapping)):
            raise TypeError(f"input takes a Path or many messages; put a single {type(input).__name__} into a list")
        if isinstance(input, os.PathLike):
            self._file = self._opened = open(input, "rb")  # noqa: SIM115
        elif isinstance(input, (bytes, bytearray, memoryview)):
            self._file = io.BytesIO(input)
        elif hasattr(input, "read"):
            self._file = input.buffer if isinstance(input, io.TextIOWrapper) and not input.seekable() else input
        else:
            self._items = input.__aiter__() if hasattr(input, "__aiter__") else iter(input)

    async def next(self) -> Piece | None:
        """Returns the next piece, or None at the end. A piece is empty if a pipe has nothing yet."""
        if self._file is not None:
            return await self._read()
        if isinstance(self._items, Iterator):
            item = next(self._items, _END)
        else:
            try:
                item = await self._io.resolve(self._items.__anext__())
            except StopAsyncIteration:
                return None
        return None if item is _END else piece_of(item, self._for_program)

    async def _read(self) -> Piece | None:
        if inspect.iscoroutinefunction(self._file.read):
            data = await self._io.resolve(self._file.read(PIECE))
        elif (data := await self._io.blocking(_read_what_is_ready, self._file)) is None:
            return Piece(b"")
        return piece_of(data, for_program=True) if data else None

    def close(self) -> None:
        if self._opened:
            self._opened.close()


def _read_what_is_ready(file: Any) -> bytes | str | None:
    """Returns None if a pipe or terminal has nothing for a while. A thread that waited longer could not be ended."""
    if isinstance(getattr(file, "raw", file), io.FileIO) and not file.seekable() and hasattr(select, "poll"):
        poll = select.poll()
        poll.register(file, select.POLLIN)
        if not poll.poll(100):
            return None
    data: bytes | str | None = (file.read1 if isinstance(file, io.BufferedReader) else file.read)(PIECE)
    return data


async def read_argument(runtime: IO, arg: Any) -> Any:
    """Returns the bytes of an argument that is a path, a file or an iterator, and any other argument as it is."""
    if not (isinstance(arg, (os.PathLike, Iterator, AsyncIterator)) or hasattr(arg, "read")):
        return arg
    too_large = BadRequest("the argument is too large", code="too-large", hint="stream it with input=", begun=False)
    if isinstance(arg, os.PathLike) and await runtime.blocking(os.path.getsize, arg) > MAX_ARGUMENT:
        raise too_large
    source, data = Source(runtime, arg, for_program=True), bytearray()
    try:
        while piece := await source.next():
            data += piece.data
            if len(data) > MAX_ARGUMENT:
                raise too_large
    finally:
        source.close()
    return data


class Sink:
    """Writes output to a path or a file object as it arrives. Without a destination, it collects the output."""

    def __init__(self, runtime: IO, destination: Destination | None) -> None:
        self._io = runtime
        self._memory = io.BytesIO()
        self._file: Any = self._memory if destination is None else destination
        self._opened: io.IOBase | None = None
        self._decoder: codecs.IncrementalDecoder | None = None
        if isinstance(destination, (str, os.PathLike)):
            self._file = self._opened = open(destination, "wb")  # noqa: SIM115
        elif isinstance(destination, io.TextIOWrapper):
            destination.flush()
            self._file = destination.buffer
        elif isinstance(destination, io.TextIOBase):
            self._decoder = codecs.getincrementaldecoder("utf-8")(errors="replace")
        elif not hasattr(self._file, "write"):
            raise TypeError(f"output goes to a path or a file object, not to {type(destination).__name__}")
        self._is_plain = destination is None or self._opened is not None

    async def write(self, data: bytes) -> None:
        if self._is_plain:  # Most output goes this way, and the checks below would take longer than the write.
            self._file.write(data)
            self._file.flush()
            return
        await self._io.resolve(self._file.write(self._decoder.decode(data) if self._decoder else data))
        if isinstance(self._file, io.IOBase):
            self._file.flush()

    def collected(self) -> bytes:
        return self._memory.getvalue()

    def close(self) -> None:
        if self._opened:
            self._opened.close()
