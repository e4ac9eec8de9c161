"""The format of frames, and the two descriptors on which they travel."""

from __future__ import annotations

import base64
import binascii
import inspect
import io
import json
import os
from typing import Any, Generator, Tuple, Union

_Raw = Union[bytes, str]  # What follows the JSON of a frame. A str is ASCII.
_Frame = Tuple[bytes, _Raw]  # The length and the JSON, and the raw bytes.

_MAX_FRAME = 16 << 20  # Bytes of JSON in a frame, unless the node allows more.
_SMALL = 16 << 10  # So many bytes are cheap to copy: they are read ahead, or joined for one write.
_PIECE = 192 << 10  # Larger values are converted in pieces, because fresh memory is slow. A multiple of 3, for base64.


def _at_most(length: int, limit: int) -> int:
    if length > limit:
        raise ValueError(f"the value is {length} bytes long, more than {limit}")
    return length


class _Input:
    """Reads descriptor 3. Only fill reads ahead, so no frame stays in the buffer, where epoll would not see it."""

    def __init__(self) -> None:
        self.data, self.at = b"", 0

    def fill(self) -> None:
        """Waits for the next frames."""
        self.data, self.at = os.read(3, _SMALL), 0
        if not self.data:
            raise EOFError

    def read(self, size: int, receive: Any = None) -> Any:
        """Returns the next size bytes.

        If some have yet to arrive and receive is given, it fills the views that receive(size) yields instead, and
        returns what that generator returns.
        """
        if self.at + size <= len(self.data):
            self.at += size
            return self.data[self.at - size : self.at]
        return _Arrival((receive or _receive_bytes)(size)).add(self, size)

    def read_into(self, view: memoryview) -> None:
        start = self.data[self.at : self.at + len(view)]
        self.at += (done := len(start))
        view[:done] = start
        while done < len(view):
            if not (count := os.readv(3, [view[done:]])):
                raise EOFError
            done += count


class _Arrival:
    """The raw bytes of a value, which may come in parts. They fill the views of a generator that returns the value."""

    def __init__(self, views: Generator[memoryview, None, Any]) -> None:
        self.views = views
        self.value: Any = None
        self.next_view()

    def next_view(self) -> None:
        self.at = 0
        try:
            self.view: memoryview | None = next(self.views)
        except StopIteration as end:
            self.view, self.value = None, end.value

    def add(self, pipe: _Input, size: int) -> Any:
        """Reads the next size bytes. After the last ones, it returns the value."""
        while self.view is not None:
            count = min(size, len(self.view) - self.at)
            with self.view[self.at : self.at + count] as room:
                pipe.read_into(room)
            self.at += count
            size -= count
            if self.at < len(self.view):
                break
            self.next_view()
        return self.value


def _receive_bytes(size: int) -> Generator[memoryview, None, bytes]:
    whole = io.BytesIO(bytes(size))  # Unlike a bytearray, it becomes bytes without a copy.
    with whole.getbuffer() as view:
        yield view
    return whole.getvalue()


def _receive_base64(size: int) -> Generator[memoryview, None, str]:
    text, piece = "", memoryview(bytearray(min(_PIECE, size)))
    for start in range(0, size, _PIECE):
        yield (view := piece[: size - start])
        text += binascii.b2a_base64(view, newline=False).decode()  # Python extends the string in place.
    return text


class _NoValue:
    """An object that travels as null."""


def _as_json_type(value: Any) -> Any:
    if isinstance(value, (bytes, bytearray, memoryview)):
        return base64.b64encode(bytes(value)).decode()
    if hasattr(value, "tolist"):  # Scalars and arrays of numpy, and tensors.
        return value.tolist()
    if isinstance(value, _NoValue):  # The handler ends with `return job.send(...)`.
        return None
    hint = "; mark the handler with @worker.stream" if inspect.isgenerator(value) or inspect.isasyncgen(value) else ""
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable{hint}")


_from_json = json.JSONDecoder().raw_decode
_to_json = json.JSONEncoder(allow_nan=False, separators=(",", ":"), default=_as_json_type).encode


def _members(**members: Any) -> str:
    """Returns JSON members with a leading comma, to append to the content of a frame."""
    return "," + _to_json(members)[1:-1]


def _frame(content: str, raw: _Raw = b"") -> _Frame:
    """content is the kind of the frame and its other members, as JSON."""
    body = f'{{"frame":{content}}}'.encode()
    return len(body).to_bytes(4, "big") + body, raw


def _size(frame: _Frame) -> int:
    """Returns how much credit a frame takes: all of its bytes but the four of its length."""
    return len(frame[0]) - 4 + len(frame[1])


def _write_all(data: bytes) -> None:
    done = os.write(4, data)
    while done < len(data):
        done += os.write(4, memoryview(data)[done:])
