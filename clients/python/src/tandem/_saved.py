"""Finds a cluster in the files that `tandem local` and `tandem login` write. They have tokens: no error quotes them."""

from __future__ import annotations

import contextlib
import json
import os
import socket
import sys
from pathlib import Path
from typing import Any

from ._address import Address, parse_gateway
from ._learned import Learned
from ._usertext import variable

VERSION = 1
LOCAL = "local"  # The name of the cluster of `tandem local`.

_NO_GATEWAY = "no gateway is known"
_NO_LOGIN = (
    "a job does not act with a login that is saved on its machine: "
    "name the actors that the job calls in the setting calls of its pool, or give the pool a TANDEM_TOKEN in env"
)


class Saved:
    """A saved cluster, or the local one. It is no tuple or dataclass, whose repr would show the token."""

    def __init__(self, name: str, file: Path, entry: object) -> None:
        self.name, self.file, self.is_local = name, file, name == LOCAL
        self.title = "the cluster of `tandem local`" if self.is_local else f'the saved cluster "{name}"'
        if not isinstance(entry, dict):
            raise _damaged(file, f"{self.title} is no object")
        gateway, self.token, self.ca = (_text(file, entry, key) for key in ("gateway", "token", "ca"))
        if not gateway:
            raise ValueError(f"{self.title} has no gateway in {file}, and this client needs one")
        if not self.token.isprintable():
            raise _damaged(file, f"the token of {self.title} is invalid")
        try:
            self.address = parse_gateway(gateway)
        except ValueError:
            raise _damaged(file, f"the gateway of {self.title} is no URL") from None
        self.has_keys = bool(entry.get("keys"))
        self.any_name = entry.get("any_name") is True  # Whether ca signs only the servers of this cluster.
        self.further = _further(file, entry)
        # Servers compare it with that of their own list, which no stamp "0" matches.
        self.stamp = (_text(file, entry, "stamp") or "0") if self.any_name else ""
        own = [self.stamp, *(entry.get("gateways") or [])]
        self._learned = Learned(file, gateway, self.ca, own) if self.stamp and not self.is_local else None
        if self._learned and (words := self._learned.read()):
            self.stamp = words[0]
            self.further = [other for other in https_addresses(words[1:]) if other.url != self.address.url]

    def read_token(self) -> str:
        """Returns the token that is saved now. It raises ValueError unless that is for the same gateway."""
        return self._read_again().token

    def keep_servers(self, servers: str) -> None:
        """Saves the header X-Tandem-Servers of an answer, if the login is still saved."""
        with contextlib.suppress(ValueError):
            if learned := self._read_again()._learned:
                learned.write(servers)

    def _read_again(self) -> Saved:
        now = _named(self.name, "the client")
        if (now.file, now.address, now.ca) != (self.file, self.address, self.ca):
            raise ValueError(f"{self.title} is another one now")
        return now

    def successor(self) -> Saved | None:
        """Returns the local cluster that runs in place of this one, if that has another address or authority."""
        try:
            now = _local() if self.is_local else None
        except ValueError:
            return None
        return now if now and now.file == self.file and (now.address, now.ca) != (self.address, self.ca) else None

    def invalid_authority(self) -> ValueError:
        return _damaged(self.file, f"the authority of {self.title} is no certificate")

    @property
    def remedy(self) -> str:
        """What to do if the gateway no longer fits the token or the authority."""
        return "start `tandem local` again, and then this program" if self.is_local else "run `tandem login` again"


def choose(url: str | None, use: str | Saved | None, has_token: bool = False) -> str | Saved:
    """Returns the URL of the gateway that the arguments or the variables name, or else a cluster from the files."""
    if url and use:
        raise ValueError("pass the URL of a gateway or use=, not both")
    if use:
        return use if isinstance(use, Saved) else _named(use, "use=")
    if url := url or variable("TANDEM_GATEWAY") or variable("GATEWAY"):
        return url
    for name in "TANDEM_CLUSTER", "REGISTRAR_ADDR":
        if variable(name):
            raise ValueError(
                f"{_NO_GATEWAY}: pass its URL, or set TANDEM_GATEWAY; "
                f"no local or saved cluster is used, because ${name} is set and may mean another one"
            )
    if use := variable("TANDEM_USE"):
        return _named(use, "$TANDEM_USE")
    if os.environ.get("TANDEM_JOB_NO_LOGIN"):
        return _without_login(has_token)
    if found := _local() or _current():
        return found
    raise ValueError(f"{_NO_GATEWAY}: run `tandem local` or `tandem login`, pass a URL, or set TANDEM_GATEWAY")


def names_cluster() -> bool:
    """Reports whether a variable names a cluster."""
    return any(variable(name) for name in ("TANDEM_GATEWAY", "GATEWAY", "TANDEM_CLUSTER", "REGISTRAR_ADDR"))


def _without_login(has_token: bool) -> Saved:
    """Returns the cluster for a job. A token of its own replaces that of a login."""
    local = _local()
    if local and not local.has_keys:
        return local
    has_token = has_token or bool(os.environ.get("TANDEM_TOKEN") or variable("TANDEM_TOKEN_FILE"))
    if has_token and (found := local or _current()):
        return found
    raise ValueError(f"{_NO_GATEWAY}: set TANDEM_GATEWAY in the pool's env" if has_token else _NO_LOGIN)


def _further(file: Path, entry: dict[str, Any]) -> list[Address]:
    """Returns the further gateways of a cluster. Without https, nothing would prove that one belongs to it."""
    urls = entry.get("gateways") or []
    if not isinstance(urls, list) or not all(isinstance(url, str) for url in urls):
        raise _damaged(file, '"gateways" is no list of strings')
    return https_addresses(urls)


def https_addresses(urls: list[str]) -> list[Address]:
    """Returns the addresses of those URLs that are valid and have https."""
    addresses = []
    for url in urls:
        with contextlib.suppress(ValueError):
            addresses.append(parse_gateway(url))
    return [address for address in addresses if address.scheme == "https"]


def _named(name: str, source: str) -> Saved:
    if name == LOCAL and (local := _local()):
        return local
    file, _, clusters = _clusters()
    if name != LOCAL and name in clusters:
        return Saved(name, file, clusters[name])
    if name == "job":
        raise ValueError(f'{source} names "job", but no pool with the setting calls has started this process')
    what = "`tandem local` does not run" if name == LOCAL else "no saved cluster has that name"
    raise ValueError(f'{source} names "{name}", but {what}; {_listed(clusters)}')


def _current() -> Saved | None:
    file, current, clusters = _clusters()
    if current and current not in clusters:
        raise ValueError(f"the current cluster is not in {file}: choose one with `tandem use`; {_listed(clusters)}")
    return Saved(current, file, clusters[current]) if current else None


def _listed(clusters: dict[str, Any]) -> str:
    return "saved are " + ", ".join(sorted(clusters)) if clusters else "`tandem login` has saved no cluster"


def _clusters() -> tuple[Path, str, dict[str, Any]]:
    """Returns the file of the saved clusters, the name of the current one, and all by name."""
    file, content = _read("clusters.json")
    clusters = content.get("clusters")
    if not isinstance(clusters, (dict, type(None))):
        raise _damaged(file, '"clusters" is no object')
    return file, _text(file, content, "current"), clusters or {}


def _local() -> Saved | None:
    """Returns the cluster of `tandem local`, if that runs. Its file outlasts a kill, and hosts may share a home."""
    file, content = _read("local.json")
    if not content:
        return None
    host, pid = _text(file, content, "host"), content.get("pid")
    if type(pid) is not int or not 0 < pid < 1 << 31:
        raise _damaged(file, '"pid" is no process id')
    return Saved(LOCAL, file, content) if host == socket.gethostname() and _is_alive(pid) else None


def _is_alive(pid: int) -> bool:
    """Reports whether a process has that id, and this one may signal it."""
    if sys.platform == "win32":  # There, os.kill would send Ctrl-C or end the process.
        import _winapi

        terminate, query, still_active = 0x1, 0x1000, 259  # The first is only a right, which others' processes deny.
        try:
            handle = _winapi.OpenProcess(terminate | query, False, pid)
        except OSError:
            return False
        try:
            return _winapi.GetExitCodeProcess(handle) == still_active
        finally:
            _winapi.CloseHandle(handle)
    try:
        os.kill(pid, 0)
    except OSError:
        return False
    return True


def _read(name: str) -> tuple[Path, dict[str, Any]]:
    """Returns the path of a file and its content, which is empty if the file does not exist."""
    base = os.environ.get("XDG_CONFIG_HOME", "")
    file = Path(base if os.path.isabs(base) else os.path.expanduser("~/.config"), "tandem", name)
    if not file.is_absolute():  # The user has no home.
        return file, {}
    try:
        content = json.loads(file.read_bytes())
    except (FileNotFoundError, NotADirectoryError):
        return file, {}
    except OSError as error:
        raise ValueError(f"cannot read {file}: {error.strerror}") from None
    except (ValueError, RecursionError):  # These errors hold the text, so they may not become the context of ours.
        content = None
    if not isinstance(content, dict) or type(content.get("version")) is not int:
        raise _damaged(file, "it is no JSON object with a version")
    if content["version"] != VERSION:
        raise ValueError(f"{file} is not of version {VERSION}, which this client reads: update the package")
    return file, content


def _text(file: Path, entry: dict[str, Any], key: str) -> str:
    value = entry.get(key)
    if not isinstance(value, (str, type(None))):
        raise _damaged(file, f'"{key}" is no string')
    return value or ""


def _damaged(file: Path, why: str) -> ValueError:
    command = "local" if file.name == "local.json" else "login"
    return ValueError(f"{file} is damaged: {why}; repair it, or remove it and run `tandem {command}` again")
