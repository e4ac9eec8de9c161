"""Keeps the servers of which a client has learned, for the next program with the same login.

Only commands and the Go client change a login, under a lock. So the list has a file of its own beside the logins, with
one line: a digest of the list that the login had, and the header X-Tandem-Servers. The TypeScript client uses the same
file, and `tandem login` removes it.
"""

from __future__ import annotations

import contextlib
import os
import re
import sys
from pathlib import Path

_LINE = re.compile(rb"[!-~]+( [!-~]+)+\n")


class Learned:
    """The file of one login. own has the stamp and the URLs of the login's list, because a login may have no stamp."""

    def __init__(self, logins: Path, gateway: str, ca: str, own: list[str]) -> None:
        self._logins, self._own = logins, _digest(*own)
        self._file = logins.with_name("servers-" + _digest(gateway, ca))

    def read(self) -> list[str]:
        """Returns a stamp and URLs. It returns nothing if the file is damaged, or the login has a newer list.

        The server that has answered goes last, because it is mostly the named one by another name.
        """
        try:
            line = self._file.read_bytes()
        except OSError:
            return []
        words = line.decode().split() if _LINE.fullmatch(line) else []
        return words[1:2] + words[3:] + words[2:3] if words[:1] == [self._own] else []

    def write(self, servers: str) -> None:
        """Replaces the list, unless the logins are read-only, or belong to another user, as under sudo."""
        temporary = self._file.with_suffix(f".{os.urandom(8).hex()}")
        try:
            info = self._logins.stat()
            if info.st_mode & 0o200 and (sys.platform == "win32" or info.st_uid == os.geteuid()):
                temporary.touch(0o600)
                temporary.write_bytes(f"{self._own} {servers}\n".encode())
                temporary.replace(self._file)
        except OSError:  # The request has worked, and this program knows the list.
            with contextlib.suppress(OSError):
                temporary.unlink()


def _digest(*lines: str) -> str:
    import hashlib  # Clients without TLS do not load it.

    return hashlib.sha256("\n".join(lines).encode(errors="replace")).hexdigest()[:16]
