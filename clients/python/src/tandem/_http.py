"""As much of HTTP/1.1 (RFC 9112) as a client of a gateway needs, without I/O."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterable

MAX_HEAD = 100_000  # Bytes in the headers of an answer, and in a line between its chunks.

_NAME = re.compile(r"[-!#$%&'*+.^_`|~0-9A-Za-z]+")
_STATUS = re.compile(r"http/1\.(\d) ([1-9]\d\d)\s", re.ASCII)
_EMPTY_LINE = re.compile(rb"\n\r?\n")
_FOLD = re.compile(r"\r?\n[ \t]+")  # The value of a header goes on in the next line.
_HEADER = re.compile(
    r"\n(content-length|content-type|connection|transfer-encoding|x-tandem-context|x-tandem-instance|x-tandem-servers)"
    r":[ \t]*([^\r\n]*)"
)
_ID = b"\r\nX-Tandem-Context: "
_OF_RUN = re.compile(rb"\n(?:Location|X-Tandem-Run):[^\r\n]*")  # These repeat the id.
_CHUNK_SIZE = re.compile(rb"([0-9A-Fa-f]{1,16})[ \t]*(?:;.*)?\r")

# What an answer waits for.
_HEAD, _LENGTH, _CLOSE, _SIZE, _CHUNK, _CHUNK_END, _TRAILER, _NOTHING = range(8)


class ProtocolError(OSError):
    """The other side has broken the rules, or has broken off."""


def header_lines(headers: Iterable[tuple[str, str]]) -> bytes:
    """Returns a line for each header. It raises ValueError for one that would change the rest of the request."""
    lines = []
    for name, value in headers:
        if not _NAME.fullmatch(name):
            raise ValueError(f"{name!r} is not the name of a header")
        if name.lower() in ("content-length", "transfer-encoding"):
            raise ValueError(f"the header {name} is set by the client")
        if not isinstance(value, str):
            raise TypeError(f"the header {name} must be text, not {type(value).__name__}")
        if not value.isprintable():  # The message leaves out the value, which may be a token.
            raise ValueError(f"the header {name} cannot have control characters")
        lines.append(f"{name}: {value.strip()}\r\n")
    return "".join(lines).encode()


class Response:
    """Parses the answer to one request."""

    status = 0  # It is 0 until all headers have arrived.
    type = ""  # The media type.
    id = ""  # The id of the work, if the answer has one.
    instance = ""  # The id of the entity's actor, if the answer has one.
    servers = ""  # The stamp and the gateways of the cluster, if the request had another stamp.
    is_complete = False
    keeps_alive = False  # Whether the connection can carry another request, once the answer is complete.

    _state = _HEAD
    _rest = b""  # The beginning of the headers, or of a line.
    _missing = 0  # Bytes of the body or the chunk that have not come yet.

    def feed(self, data: bytes) -> bytes:
        """Takes the next bytes of the connection, or none at its end. It returns those that belong to the body."""
        if not data:
            if self._state != _CLOSE:
                raise ProtocolError("the answer was cut off" if self.status else "it was closed without an answer")
            self._end(has_more=False)
            return data
        if self._rest:
            data, self._rest = self._rest + data, b""
        if self._state == _HEAD:
            data = self._read_head(data)
        if self._state == _LENGTH:
            body = data[: self._missing]
            self._missing -= len(body)
            if not self._missing:
                self._end(has_more=len(data) > len(body))
            return body
        return data if self._state in (_HEAD, _CLOSE) else self._read_chunks(data)

    def due(self) -> int:
        """Returns how many of the next bytes are certain to be of the body. They may go to skip instead of feed."""
        return self._missing if self._state in (_LENGTH, _CHUNK) else 0

    def skip(self, count: int) -> None:
        """Notes that count bytes of the body have come, or none at the end of the connection."""
        if not count:
            self.feed(b"")
        self._missing -= count
        if not self._missing and self._state == _CHUNK:
            self._state = _CHUNK_END
        elif not self._missing:
            self._end(has_more=False)

    def _end(self, has_more: bool) -> None:
        self._state, self.is_complete = _NOTHING, True
        if has_more:  # The next request must not take those bytes for its answer.
            self.keeps_alive = False

    def _keep(self, rest: bytes) -> None:
        if len(rest) > MAX_HEAD:
            raise ProtocolError("the headers of the answer are too long")
        self._rest = rest

    def _read_head(self, data: bytes) -> bytes:
        """Returns what follows the headers."""
        while end := _EMPTY_LINE.search(data):
            head, data = data[: end.end()], data[end.end() :]
            # Apart from their ids, most answers of a second have the same headers. Those are parsed once.
            before, name, rest = head.partition(_ID)
            id, _, after = rest.partition(b"\n")
            if name:
                head = b"%b\n%b" % (before, after)
            if head.startswith(b"HTTP/1.1 202 "):
                head = _OF_RUN.sub(b"\nUnused:", head)
            status, self.type, other_id, own, self.keeps_alive, state, self._missing = _parse_head(head)
            self.instance, self.servers = own
            if status >= 200:  # The answer itself follows an informational one.
                self.id, self._state, self.status = id.decode("latin-1").strip() or other_id, state, status
                return data
        if not b"HTTP/".startswith(data[:5]):
            raise _not_http(data)
        self._keep(data)
        return b""

    def _read_chunks(self, data: bytes) -> bytes:
        if self._state == _CHUNK and len(data) < self._missing:  # Most of a large chunk passes without a copy.
            self._missing -= len(data)
            return data
        parts, view, at = [], memoryview(data), 0
        while at < len(data) and not self.is_complete:
            if self._state == _CHUNK:
                parts.append(part := view[at : at + self._missing])
                at += len(part)
                self._missing -= len(part)
                if not self._missing:
                    self._state = _CHUNK_END
            elif (end := data.find(b"\n", at)) < 0:
                self._keep(data[at:])
                break
            else:
                line, at = data[at:end], end + 1
                self._take_line(line, has_more=at < len(data))
        return b"".join(parts)

    def _take_line(self, line: bytes, has_more: bool) -> None:
        # Only CRLF ends the other lines. Otherwise a chunk that has lost a byte would take the CR in its place.
        if self._state == _TRAILER:
            if line in (b"", b"\r"):
                self._end(has_more)
        elif self._state == _CHUNK_END and line == b"\r":
            self._state = _SIZE
        elif self._state == _SIZE and (size := _CHUNK_SIZE.fullmatch(line)):
            self._missing = int(size[1], 16)
            self._state = _CHUNK if self._missing else _TRAILER
        else:
            raise ProtocolError(f"the answer has {line[:80]!r} between its chunks")


@functools.lru_cache(maxsize=32)
def _parse_head(head: bytes) -> tuple[int, str, str, tuple[str, str], bool, int, int]:
    """Returns the status, the media type, id, instance and servers, keeps_alive, the body's first state and length."""
    text = _FOLD.sub(" ", head.lower().decode("latin-1"))
    if not (first := _STATUS.match(text)) or first[2] == "101":
        raise _not_http(head)
    status, found = int(first[2]), _HEADER.findall(text)
    headers = {name: value.strip(" \t") for name, value in found}
    if len(headers) < len(found):  # A repeated header is a list.
        headers = {name: ",".join(dict.fromkeys(v.strip(" \t") for n, v in found if n == name)) for name in headers}
    if status < 200 or status in (204, 304):
        state, length = _LENGTH, "0"
    elif "transfer-encoding" in headers:
        state, length = _SIZE, "0"
        if headers["transfer-encoding"] != "chunked":
            raise ProtocolError(f"the answer has the transfer encoding {headers['transfer-encoding'][:80]!r}")
    else:
        state, length = _LENGTH if "content-length" in headers else _CLOSE, headers.get("content-length", "0")
        if not length.isdecimal() or len(length) > 18:
            raise ProtocolError(f"the answer has the length {length[:80]!r}")
    options = [option.strip() for option in headers.get("connection", "").split(",")]
    keeps_alive = first[1] != "0" and state != _CLOSE and "close" not in options
    kind = headers.get("content-type", "").partition(";")[0].strip()
    id, instance = headers.get("x-tandem-context", ""), headers.get("x-tandem-instance", "")
    return status, kind, id, (instance, headers.get("x-tandem-servers", "")), keeps_alive, state, int(length)


def _not_http(data: bytes) -> ProtocolError:
    return ProtocolError(f"the answer is not HTTP/1: {data[:80]!r}")
