"""The HTTP API of a gateway, without I/O: what requests look like, and how answers are read."""

from __future__ import annotations

import base64
import collections
import contextlib
import functools
import io
import json
import math
import os
import re
import weakref
import zlib
from collections.abc import Callable, Generator, Iterable, Mapping
from datetime import datetime, timedelta, timezone
from typing import Any, Literal, Union
from urllib.parse import quote, urlencode

JSON = "application/json"
LINES = "application/x-ndjson"
BYTES = "application/octet-stream"
LARGE = 2 << 20  # With RESEND, a gateway passes on more bytes than these while they arrive.
RESEND = "X-Tandem-Resend"  # After the code "busy", the client owes one more try without it, even with retry=0.
FRAMES = "application/vnd.tandem.frames"

# This begins a packed value of a function; see _tagged. The last byte is the version.
MAGIC = b"\x89TANDEM\x00\x01"
MAGIC_TEXT = base64.b64encode(MAGIC).decode()  # As a run keeps it. Nine bytes have the same base64 whatever follows.
# The formats of a job, which hold for its argument and its answers. See Go's package tagged.
PLAIN, FROM_GO, GO_DURATIONS, GO_MIXED, TAGS = "plain", "go", "go-durations", "go-mixed", "tandem-values"
READS = "X-Tandem-Reads"  # This header names the format that a client wants for the answers of runs.
_TAGGED = f"; format={TAGS}"

Frame = dict[str, Any]
Target = Union[str, tuple[str, str]]
Argument = Union[str, bytes, int, float, "os.PathLike[str]"]
Seconds = Union[float, timedelta, str]
LostAfter = Union[Seconds, Literal["never"]]
# Reads a value of the given size: it yields views that its caller fills with the next bytes, and returns the value.
Receive = Callable[[int], Generator[memoryview, None, Any]]

# A reader may pause, as in a debugger. If its machine is gone, the gateway notices that by other means.
STREAM_HEADERS = {"Accept": f"{FRAMES}, {LINES};q=0.5", "X-Tandem-Max-Pause": "1h"}

MAX_REASON = 1024  # The gateway refuses a cancel with more characters.
MAX_USER = 255  # The gateway takes so many bytes for a user together with the name in the token.
SAFE_USER = 190  # A name of so many bytes fits with any token.

_INVISIBLE = "[ \u034f\u115f\u1160\u17b4\u17b5\u180b-\u180f\u2800\u3164\ufe00-\ufe0f\uffa0\U000e0100-\U000e01ef]+"


class Pieces:
    """A packed value of a function. It is sent one piece after the other, because joining them would take long."""

    def __init__(self, pieces: list[Any]) -> None:
        self._tandem_pieces, self._size = pieces, sum(map(len, pieces))  # The worker helper knows the name, too.

    def __len__(self) -> int:
        return self._size

    def __bytes__(self) -> bytes:
        return b"".join(self._tandem_pieces)


class _Tagged(dict[str, Any]):
    """The arguments of a function, with tags."""


def as_argument(message: Any) -> Any:
    """Returns the arguments of a function in the form for which the client names the format in the content type."""
    if type(message) is dict:
        return _Tagged(message)
    return Pieces([message]) if type(message) is bytes else message


def json_type(arg: Any) -> str:
    """Returns the content type of JSON that has the argument arg."""
    return JSON + _TAGGED if isinstance(arg, (_Tagged, Pieces)) else JSON


class Request:
    sends_time_left = False  # Whether the gateway gets the time until the deadline as the timeout of the work.
    on_time = math.inf  # If it is sent later, the gateway's own timeout would end too late to wait for.

    def __init__(
        self, method: str, path: str, headers: dict[str, str] | None = None, body: bytes | Pieces = b""
    ) -> None:
        self.method, self.path, self.headers, self.body = method, path, headers or {}, body

    def add_query(self, parameter: str) -> None:
        self.path += ("&" if "?" in self.path else "?") + parameter


def path(*segments: str, **query: object) -> str:
    """Returns a path under /v1. The query leaves out what is None or False."""
    for segment in segments:
        if not isinstance(segment, str) or not segment:
            raise ValueError(f"{segment!r} is neither a name nor an id")
    escaped = _escape(segments)
    given = {name: "true" if v is True else v for name, v in query.items() if v is not None and v is not False}
    return f"/v1/{escaped}?{urlencode(given, errors='replace')}" if given else f"/v1/{escaped}"


@functools.lru_cache(maxsize=256)
def _escape(segments: tuple[str, ...]) -> str:
    # URLs drop the segments "." and "..", unless they are escaped.
    return "/".join(quote(s, safe="") if s.strip(".") else "%2E" * len(s) for s in segments)


def split(target: Target) -> tuple[str, str]:
    """Returns the actor and the endpoint of a target."""
    actor, endpoint = target.rpartition("/")[::2] if isinstance(target, str) else target
    if not actor or not endpoint:
        raise ValueError(f'want "ACTOR/ENDPOINT" or (ACTOR, ENDPOINT), not {target!r}')
    return actor, endpoint


@functools.lru_cache(maxsize=256)
def _endpoint_path(target: Target) -> str:
    return path("actors", *split(target))


def endpoint_request(target: Target, arg: Any) -> Request:
    """Returns the request that runs an endpoint. Bytes travel as they are, and everything else as JSON."""
    url = _endpoint_path(target if isinstance(target, str) else split(target))
    if isinstance(arg, (bytes, bytearray, memoryview)):
        return Request("POST", url, {"Content-Type": BYTES}, bytes(arg))
    if isinstance(arg, Pieces):
        return Request("POST", url, {"Content-Type": BYTES + _TAGGED}, arg)
    return run_request(target, arg)


def run_request(target: Target, arg: Any) -> Request:
    """Is like endpoint_request for a run, whose argument is always JSON."""
    url = _endpoint_path(target if isinstance(target, str) else split(target))
    return Request("POST", url, {"Content-Type": json_type(arg)}, to_json(arg))


def program_request(pool: Target, args: Iterable[Argument], env: Mapping[str, str] | None, **members: Any) -> Request:
    """Returns the request that runs the program of a pool. members are those of its body."""
    if isinstance(args, (str, bytes)):
        raise TypeError(f"args must be a list of arguments, as no shell splits {args!r}")
    raw = [str(a).encode() if isinstance(a, (int, float)) else _encode_argument(a) for a in args]
    for name, values in ("args", raw), ("fetch", [_encode_argument(p) for p in members.pop("fetch", ())]):
        try:
            members[name] = [value.decode() for value in values]
        except UnicodeDecodeError:
            members[f"{name}_base64"] = values
    directory = _encode_argument(members.pop("dir", None) or "")
    try:
        members["dir"] = directory.decode()
    except UnicodeDecodeError:
        members["dir_base64"] = directory
    members.update(env_members(env))
    url = path("exec", pool) if isinstance(pool, str) else path("exec", pool[0], endpoint=pool[1])
    return Request("POST", url, {"Content-Type": JSON}, to_json({name: v for name, v in members.items() if v}))


def env_members(env: Mapping[str, str] | None) -> dict[str, Any]:
    """Returns the members of a body for the variables of a program."""
    if env and any(isinstance(value, str) and re.search("[\udc80-\udcff]", value) for value in env.values()):
        return {"env_base64": {name: _encode_argument(value) for name, value in env.items()}}
    return {"env": dict(env)} if env else {}


def user_headers(user: str | None, headers: Mapping[str, str] | None, limit: int = SAFE_USER) -> dict[str, str]:
    """Returns the headers for the options on_behalf_of and headers. A name of more than limit bytes is shortened."""
    return {**({} if user is None else {"X-Tandem-For": _user_name(user, limit)}), **(headers or {})}


def client_headers(user: str | None, headers: Mapping[str, str] | None) -> dict[str, str]:
    """Is like user_headers for a client's own options. That changes no name which a gateway might take as it is."""
    return user_headers((user.strip(" ") if isinstance(user, str) else user) or None, headers, MAX_USER)


def _user_name(text: str, limit: int) -> str:
    """Returns any text as a name that the gateway takes. Users choose their names, and must not make calls fail."""
    if not isinstance(text, str):
        raise TypeError(f"on_behalf_of must be text, not {type(text).__name__}")
    is_invisible = re.fullmatch(_INVISIBLE, text)
    if is_invisible or not text.isprintable():
        text = "".join(quote(c, errors="surrogatepass") if is_invisible or not c.isprintable() else c for c in text)
    if len(data := text.encode()) > limit:  # The checksum keeps long names apart.
        return f"{data[: SAFE_USER - 9].decode(errors='ignore')}~{zlib.crc32(data):08x}"
    return text


def run_headers(
    queue: bool, label: str | None, batch: object, key: str | None, unattended: Seconds | None, timeout: Seconds | None
) -> dict[str, str]:
    """Returns the headers that make the work of a request a run."""
    alone, limit = seconds(unattended), seconds(timeout)
    headers = {
        "Prefer": "respond-async",
        "X-Tandem-Queue": "true" if queue else None,
        "X-Tandem-Label": label and quote(label, safe=""),
        "X-Tandem-Batch": str(batch) if batch else None,
        "Idempotency-Key": key,
        "X-Tandem-Unattended": duration(alone) if alone < math.inf else "forever",
        "X-Request-Timeout": duration(limit) if limit < math.inf else None,
    }
    return {name: value for name, value in headers.items() if value}


def add_lost_after(request: Request, lost_after: LostAfter | None) -> None:
    """Gives the run of a request a lease. The gateway checks its range."""
    if lost_after is None:
        return
    try:
        limit = math.inf if lost_after == "never" else seconds(lost_after)
    except ValueError:
        raise ValueError(f'lost_after must be a time like 300 or "5m", or "never", not {lost_after!r}') from None
    request.add_query("lost_after=" + ("never" if limit == math.inf else duration(limit)))


def _encode_argument(argument: str | bytes | os.PathLike[str]) -> bytes:
    text = os.fspath(argument)
    return text if isinstance(text, bytes) else text.encode(errors="surrogateescape")


def _as_json_type(value: Any) -> Any:
    if isinstance(value, Pieces):
        value = bytes(value)
    if isinstance(value, (bytes, bytearray, memoryview)):
        return base64.b64encode(value).decode()
    if hasattr(value, "tolist"):  # Scalars and arrays of numpy, and tensors.
        return value.tolist()
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")


_encode = json.JSONEncoder(allow_nan=False, separators=(",", ":"), default=_as_json_type).encode


def to_json(value: Any) -> bytes:
    return _encode(value).encode()


_UNITS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
_SPAN = r"(\d+(?:\.\d+)?)(ms|[smhd])"


def seconds(time: Seconds | None) -> float:
    """Returns a timeout in seconds. None becomes infinity."""
    if time is None:
        return math.inf
    if isinstance(time, str):
        if not re.fullmatch(f"(?:{_SPAN})+", time):
            raise ValueError(f'want seconds, a timedelta, or a text like "1m30s", not {time!r}')
        return sum(float(count) * _UNITS[unit] for count, unit in re.findall(_SPAN, time))
    number = time.total_seconds() if isinstance(time, timedelta) else time
    if not number >= 0:
        raise ValueError(f"want a time that is not negative, not {time!r}")
    return number


def duration(time: float) -> str:
    """Returns seconds as a header takes them, which is never zero."""
    return f"{max(time, 0.001):.3f}s"


def moment(time: datetime | timedelta | None) -> str | None:
    """Returns a time, or the time so long ago, as a query takes it."""
    if isinstance(time, timedelta):  # The gateway's clock may differ from ours.
        return duration(time.total_seconds())
    return time.astimezone(timezone.utc).isoformat() if time else None


_RESERVED = 1 << 26  # Memory that the size in a frame may reserve before its bytes have come.
_LARGEST = 1 << 30  # The same for a reader with a Receive. No cluster allows a larger message.
_LONG = 1 << 16  # Fewer bytes are read together with what follows them, and then copied.

# JavaScript writes E0 after the digits of a large number, so that it does not come back as a BigInt.
_MARKED = re.compile(r"(-?\d{16,})E0")
_MARK = r"E0(?<=\d{16}E0)"  # It is quick to look for.
_MARK_IN_TEXT, _MARK_IN_BYTES = re.compile(_MARK), re.compile(_MARK.encode())


def _parse_float(text: str) -> float:
    return int(marked[1]) if (marked := _MARKED.fullmatch(text)) else float(text)


_PLAIN, _UNMARKING = json.JSONDecoder(), json.JSONDecoder(parse_float=_parse_float)


def _decoder_for(text: str) -> json.JSONDecoder:
    return _UNMARKING if _MARK_IN_TEXT.search(text) else _PLAIN


def from_json(data: bytes) -> Any:
    return json.loads(data, parse_float=_parse_float if _MARK_IN_BYTES.search(data) else None)


# Frames that have nothing but a value, written as a gateway does.
_VALUE_LINES = re.compile(rb'(?:\{"type":"value","value":.*\n)+')


class FrameReader:
    """Cuts a stream of bytes into frames. A frame with a size gets the bytes that follow it as its value or result."""

    _data, _at = b"", 0  # What was fed last, and how much of it is read.
    _frame: Frame | None = None  # It waits for its bytes.
    _bytes: io.BytesIO  # Those that have come.
    _receiver: Generator[memoryview, None, Any] | None = None  # If set, it gets the bytes instead of _bytes.
    _room: memoryview  # The view that _receiver has yielded last.
    _filled = 0  # How many bytes of _room have come.
    _line: bytes | bytearray = b""  # The beginning of a line.
    _reads_many = True

    def __init__(self, receive: Receive | None = None) -> None:
        self._receive = receive  # It makes the value of bytes that do not arrive at once.

    def feed(self, data: bytes) -> None:
        self._data, self._at = self._data[self._at :] + data, 0

    def has_room(self) -> bool:
        """Reports whether the next bytes can go to room instead of feed. next must have returned None."""
        return self._receiver is not None and len(self._room) - self._filled >= _LONG

    def room(self) -> memoryview:
        """Returns where the next bytes belong. The view must be gone before next, or the value would be copied."""
        return self._room[self._filled :]

    def note_filled(self, count: int) -> None:
        self._filled += count

    def next(self) -> Frame | None:
        """Returns the next frame, or None if it is not complete yet. It raises ValueError for anything else."""
        data, frame = self._data, self._frame
        while frame is None:
            start, end = self._at, data.find(b"\n", self._at)
            if end < 0:
                if start < len(data):
                    self._line = self._line or bytearray()
                    self._line += data[start:]
                    self._at = len(data)
                return None
            line, self._at = data[start:end], end + 1
            if self._line:
                line, self._line = b"".join((self._line, line)), b""
            if line:
                frame = _parse_frame(line)
        if "size" in frame:
            if (value := self._take_bytes(frame)) is None:
                return None
            frame["result" if frame["type"] == "end" else "value"] = value
        elif frame["type"] in ("stdout", "stderr", "files"):  # Plain NDJSON has text, and bytes if that is not exact.
            frame["value"] = base64.b64decode(frame["bytes"]) if "bytes" in frame else frame.get("value", "").encode()
        return frame

    def _take_bytes(self, frame: Frame) -> Any:
        """Returns the bytes of frame if all have come. Each is copied once, so large ones need no memory twice."""
        size, start = frame["size"], self._at
        if self._frame is None:
            if type(size) is not int or size < 0:
                raise ValueError(f"a frame has the size {size!r:.80}")
            if start + size <= len(self._data):
                self._at += size
                return self._data[start : self._at]
            self._frame = frame
            receive = self._receive or (_receive_bytes if _LONG < size <= _RESERVED else None)
            if receive and size <= _LARGEST:
                self._receiver = receive(size)
                # If the bytes break off, the collector must not meet a BytesIO before its views. It would complain.
                self._abandon = weakref.finalize(self, self._receiver.close)
                self._abandon.atexit = False  # type: ignore[misc]  # An atexit hook may wait for the value.
                self._room, self._filled = next(self._receiver), 0
            else:
                self._bytes = io.BytesIO(bytes(min(size, _RESERVED)))
        if self._receiver:
            return self._pass_bytes(self._receiver)
        self._at += self._bytes.write(memoryview(self._data)[start : start + size - self._bytes.tell()])
        if self._bytes.tell() < size:
            return None
        self._frame = None
        with self._bytes:
            return self._bytes.getvalue()  # It returns its buffer, and no copy.

    def _pass_bytes(self, receiver: Generator[memoryview, None, Any]) -> Any:
        """Gives receiver the bytes that have come, and returns its value if they were the last."""
        while True:
            count = min(len(self._room) - self._filled, len(self._data) - self._at)
            self._room[self._filled : self._filled + count] = memoryview(self._data)[self._at : self._at + count]
            self._at, self._filled = self._at + count, self._filled + count
            if self._filled < len(self._room):
                return None
            try:
                self._room, self._filled = next(receiver), 0
            except StopIteration as end:
                self._frame = self._receiver = None
                self._abandon.detach()
                return end.value

    def values(self) -> collections.deque[Any] | None:
        """Takes the frames with nothing but a value that directly follow a frame from next, and returns the values.

        Parsing them together is several times faster. Whatever it leaves, next returns or rejects.
        """
        if not self._reads_many or not (found := _VALUE_LINES.match(self._data, self._at)):
            return None
        lines = found[0].decode(errors="replace")
        with contextlib.suppress(ValueError, TypeError, KeyError):
            frames = _decoder_for(lines).decode("[" + lines[:-1].replace("\n", ",\n") + "]")
            if len(frames) == lines.count("\n") and sum(map(len, frames)) == 2 * len(frames):
                values = collections.deque([frame["value"] for frame in frames])
                self._at = found.end()
                return values
        self._reads_many = False
        return None


def _receive_bytes(size: int) -> Generator[memoryview, None, bytes]:
    whole = io.BytesIO(bytes(size))
    with whole.getbuffer() as view:
        yield view
    return whole.getvalue()


def _parse_frame(line: bytes) -> Frame:
    text = line.decode("utf-8", "replace").strip()
    frame, end = _decoder_for(text).raw_decode(text)
    if end < len(text) or not isinstance(frame, dict) or "type" not in frame:
        raise ValueError(f"{line[:80]!r} is no frame")
    return frame
