"""The token of a client. One from a file follows that file, because tokens are replaced while programs run."""

from __future__ import annotations

import codecs
import contextlib
import math
import os
import re
import time
from pathlib import Path

from ._address import Address
from ._http import header_lines
from ._io import IO
from ._pin import pin_in
from ._route import Headers
from ._saved import Saved, names_cluster
from ._usertext import clean, variable

RECENT = 2.0  # For so many seconds after a change, a file may change again and keep its time.
SETTLE = 0.25  # How long the writer of a file gets to finish, if the gateway refuses what it has written so far.
SAVED_INTERVAL = 1.0  # Seconds between two looks at the file of a saved cluster.

_COMMENT = r"^\s*#.*|\s#(?!\S{15}).*"  # A token may begin with #, but has 16 characters at least.


class Token:
    """A token that does not change. Threads may share it and its subclasses."""

    is_saved = False

    def __init__(self, address: Address, text: str | None) -> None:
        self._address = address
        self._set(text)

    def _set(self, text: str | None) -> None:
        if text := clean(text or ""):
            header = {"Authorization": "Bearer " + text}
        else:
            header = self._address.credentials("Authorization")  # A proxy checks the password, and adds the token.
        header_lines(header.items())
        self._header: Headers = tuple(header.items())

    def header(self) -> Headers:
        """Returns the header for a request that is sent now, if it needs one."""
        return self._header

    async def renew(self, io: IO, refused: Headers) -> bool:
        """Reports whether there now is another header than the one that a gateway has refused."""
        return False


class _FileToken(Token):
    """While the file is missing or has no token, the last token holds."""

    _interval = 0.0
    _next_look = 0.0
    _version: object = None  # Of the file that was read last, unless it may change unnoticed.
    _changed_at = -math.inf

    def __init__(self, address: Address, text: str, file: Path) -> None:
        super().__init__(address, text)
        self._file = file.absolute()  # Links stay as they are, because Kubernetes replaces one.

    def _read(self) -> str:
        return _read_token(self._file)

    def header(self) -> Headers:
        if (now := time.monotonic()) >= self._next_look:
            self._next_look = now + self._interval
            self._look(self._version)
        return self._header

    def _look(self, known: object) -> None:
        with contextlib.suppress(OSError, ValueError):
            stat = os.stat(self._file)
            if (version := (stat.st_dev, stat.st_ino, stat.st_size, stat.st_mtime_ns, stat.st_ctime_ns)) != known:
                self._changed_at = stat.st_mtime
                is_recent = self._is_recent()
                self._set(self._read())
                self._version = None if is_recent else version

    def _is_recent(self) -> bool:
        return abs(time.time() - self._changed_at) < RECENT

    async def renew(self, io: IO, refused: Headers) -> bool:
        self._look(None)
        if self._header == refused and self._is_recent():
            await io.sleep(SETTLE)
            self._look(None)
        return self._header != refused


class _SavedToken(_FileToken):
    is_saved = True
    _interval = SAVED_INTERVAL

    def __init__(self, saved: Saved) -> None:
        super().__init__(saved.address, saved.token, saved.file)
        self._saved = saved

    def _read(self) -> str:
        return self._saved.read_token()


def pin_of_header(header: Headers) -> str:
    """Returns the pin of the token in a result of Token.header, or ""."""
    return pin_in(header[0][1].removeprefix("Bearer ")) if header else ""


def find_token(address: Address, given: str | None, saved: Saved | None) -> Token:
    """Returns the token that an argument, a variable or a saved cluster has."""
    if given is not None:
        return Token(address, given)
    if not (saved and names_cluster()):  # Otherwise the token in a variable is that cluster's.
        if text := os.environ.get("TANDEM_TOKEN"):
            return Token(address, text)
        if name := variable("TANDEM_TOKEN_FILE"):
            text = _read_token(file := Path(name))
            return _FileToken(address, text, file) if file.is_file() else Token(address, text)  # A pipe is read once.
    return _SavedToken(saved) if saved else Token(address, None)


def _read_token(file: Path) -> str:
    """Returns the token in a file, where it stands alone or as in a line of the file tokens."""
    data = file.read_bytes()
    text = re.sub("[\ufeff\u200b\x1a]", " ", data.decode(_encoding_of(data), errors="replace"))  # These are invisible.
    text = "\n".join(re.sub(_COMMENT, "", line) for line in text.splitlines())
    found = re.fullmatch(r"(?:[a-z, ]+?[ \t]+)?(\S+)(?:[ \t]+expires=\S+)?", text.strip())
    if not found or "\N{REPLACEMENT CHARACTER}" in found[1]:
        raise ValueError(f"$TANDEM_TOKEN_FILE: {file} must hold exactly one token")
    return found[1]


def _encoding_of(data: bytes) -> str:
    """Recognizes UTF-16, which PowerShell writes."""
    if data.startswith(codecs.BOM_UTF16_LE) or data[1:2] == b"\0":
        return "utf-16-le"
    return "utf-16-be" if data.startswith((codecs.BOM_UTF16_BE, b"\0")) else "utf-8"
