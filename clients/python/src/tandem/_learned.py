"""Keeps the servers of which a client has learned, for the next program with the same login.

Only commands and the Go client change a login, under a lock. So the list has a file of its own beside the logins, with
one line: the stamp that the login had, and the header X-Tandem-Servers. The TypeScript client uses the same file.
"""

from __future__ import annotations

import contextlib
import os
import re
import sys
from pathlib import Path

_LINE = re.compile(rb"[!-~]+( [!-~]+)+\n")


class Learned:
    """The file of one login. stamp is that of the login's own list."""

    def __init__(self, logins: Path, gateway: str, ca: str, stamp: str) -> None:
        import hashlib  # Clients without TLS do not load it.

        digest = hashlib.sha256(f"{gateway}\n{ca}".encode(errors="replace")).hexdigest()
        self._logins, self._file, self._stamp = logins, logins.with_name(f"servers-{digest[:16]}"), stamp

    def read(self) -> list[str]:
        """Returns a stamp and URLs. It returns nothing if the file is damaged, or the login has a newer list."""
        try:
            line = self._file.read_bytes()
        except OSError:
            return []
        words = line.decode().split() if _LINE.fullmatch(line) else []
        return words[1:] if words[:1] == [self._stamp] else []

    def write(self, servers: str) -> None:
        """Replaces the list, unless the logins are read-only, or belong to another user, as under sudo."""
        temporary = self._file.with_suffix(f".{os.urandom(8).hex()}")
        try:
            info = self._logins.stat()
            if info.st_mode & 0o200 and (sys.platform == "win32" or info.st_uid == os.geteuid()):
                temporary.touch(0o600)
                temporary.write_bytes(f"{self._stamp} {servers}\n".encode())
                temporary.replace(self._file)
        except OSError:  # The request has worked, and this program knows the list.
            with contextlib.suppress(OSError):
                temporary.unlink()
