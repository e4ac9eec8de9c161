"""Puts the entries that a job has returned into a local directory, and destroys nothing there."""

from __future__ import annotations

import contextlib
import hashlib
import os
import shutil
import stat
import tarfile
import threading
import time
import uuid
import warnings
from collections.abc import Iterator, Sequence
from pathlib import Path, PurePosixPath
from typing import IO, NamedTuple

from ._decide import DIRECTORY, OTHER, Facts, decide
from ._errors import Error
from ._files import PIECE
from ._manifest import Manifest, change_time
from ._patterns import is_name, selects

PART = ".tandem-part-"  # The names of temporary files begin so.
MAX_NAME = 255  # Bytes.
MAX_LINKS = 40  # How many links a path may pass, as in Linux.
MAX_SKEW = 3 * 10**9  # Nanoseconds. Some file systems round times to two seconds.

_lock = threading.Lock()  # Held from the look at a local file to its replacement.

if hasattr(os, "register_at_fork"):  # The thread that holds the lock does not exist in a child.
    os.register_at_fork(after_in_child=lambda: globals().update(_lock=threading.Lock()))


class _Part(NamedTuple):
    """A temporary file or link."""

    path: Path
    mode: int
    began: int
    """The start of the call, by the clock of its file system."""


class Folder:
    """The directory into which one call fetches. It takes only names that stay inside."""

    def __init__(self, root: Path, manifest: Manifest, wanted: Sequence[str] = ()) -> None:
        root.mkdir(parents=True, exist_ok=True)  # It may have been moved away meanwhile.
        self.files: list[Path] = []
        self.conflicts: dict[Path, Path] = {}  # From what has stayed to the result beside it.
        self.dangling: list[str] = []  # A sentence for each new link that was asked for, and leads to nothing.
        self._wanted, self._named = wanted, [pattern for pattern in wanted if is_name(pattern)]
        self._root, self._real_root, self._manifest = root, root.resolve(), manifest
        self._is_copy = not root.samefile(".")
        self._links: dict[PurePosixPath, tarfile.TarInfo] = {}  # They wait for finish.
        self._fetched = {PurePosixPath()}  # The names that are installed, and the directories above them.
        self._made: list[tuple[Path, float]] = []  # The new directories, and the times that finish gives them.
        self._changes = manifest.changes
        if self._is_copy:
            self._changes.meet(root, root.stat())

    def add(self, name: PurePosixPath, info: tarfile.TarInfo, data: IO[bytes] | None) -> None:
        """Installs a file, which has data, or a directory. It keeps a link for finish."""
        if self._links and (links := self._links.keys() & name.parents):
            raise refusal(info, f"{self._root / links.pop()} is a link")
        if info.issym():
            self._links[name] = info
        elif data:
            self._install(name, info, self._facts(name, info, content_of(data)), data)
        elif decide(self._facts(name, info, DIRECTORY)) != "skip":
            self._make_directory(name, info)
            self._note(name)

    def finish(self) -> None:
        """Installs the links, and gives the new directories their times."""
        self._install_links()
        for path, mtime in self._made:
            with contextlib.suppress(OSError):  # Not all file systems allow that.
                os.utime(path, (mtime, mtime))

    def _install_links(self) -> None:
        """Installs each link after those through which it leads."""
        waiting = 0
        while waiting != len(self._links):
            waiting = len(self._links)
            for name, info in list(self._links.items()):
                if self._resolves(name, info.linkname):
                    self._install_link(name, self._links.pop(name), is_broken=False)
        dangling = [name for name, info in self._links.items() if self._install_link(name, info, is_broken=True)]
        for name in dangling:
            target, sent = self._links[name].linkname, self._manifest.sent.get(name)
            sentence = f"{self._root / name} is a link to {target}, which was not fetched"
            # A directory may have any links, and the user's own link is no result.
            is_own = sent and sent.content == f"link {target}"
            if is_own or any(selects(pattern, name.parent) for pattern in self._wanted):
                warnings.warn(sentence, stacklevel=1)
            else:
                self.dangling.append(sentence)

    def _note(self, name: PurePosixPath) -> None:
        while name not in self._fetched:
            self._fetched.add(name)
            name = name.parent

    def _is_from_here(self, name: PurePosixPath) -> bool:
        source = self._manifest.sources.get(name)
        return source is not None and (source == self._real_root / name or source == location_of(self._root / name))

    def _is_of_job(self, name: PurePosixPath) -> bool:
        """Reports whether what has that name here was fetched, or sent from here."""
        return self._root / name not in self.conflicts and (name in self._fetched or self._is_from_here(name))

    def _facts(self, name: PurePosixPath, info: tarfile.TarInfo, content: str) -> Facts:
        """Returns the facts as they are if the destination has that content already."""
        if not (sent := self._manifest.sent.get(name)):
            return Facts(content, local=content)
        is_touched = info.isreg() and (info.mode & 0o777 != sent.info.mode or _has_new_time(info, sent.info))
        is_copy = self._is_copy or any(selects(pattern, name) for pattern in self._named)
        return Facts(content, sent.content, content, self._is_from_here(name), is_copy, is_touched=is_touched)

    def _install_link(self, name: PurePosixPath, info: tarfile.TarInfo, is_broken: bool) -> bool:
        facts = self._facts(name, info, f"link {info.linkname}")._replace(is_broken=is_broken)
        if decide(facts) != "skip":  # The link may pass one that was there before.
            target = Path(os.path.realpath(self._root / name.parent / info.linkname))
            if not target.is_relative_to(self._real_root):
                raise refusal(info, f"its link to {info.linkname} leads out of the directory")
        return self._install(name, info, facts, None)

    def _install(self, name: PurePosixPath, info: tarfile.TarInfo, facts: Facts, data: IO[bytes] | None) -> bool:
        """Installs a file or a link, and reports whether it has got its name without replacing other content."""
        path, is_new = self._root / name, False
        if (action := decide(facts)) != "skip":
            with self._part(name, info, data) as part, _lock:
                status = _status(path) if self._nearest_directory(name) == path.parent else None
                facts = self._look(name, info, facts, status, part.began) if status else facts._replace(local=None)
                action = decide(facts)
                if action == "touch" and status and _is_any_link(status):  # Nothing is written through a link.
                    action = "write"
                if action == "touch":
                    _touch(path, info, self._manifest.sent[name].info, part.mode)
                elif action != "skip":
                    path = self._make_directory(name.parent, info) / name.name
                    is_new = facts.local in (None, facts.fetched)
                    if action == "keep both":
                        path = self.conflicts[self._root / name] = _beside(path, facts.fetched, info.size)
                    elif status:
                        self._changes.note_unlink(status)
                    part.path.replace(path)
        if action == "write":
            self._note(name)
        if action != "skip" or (facts.is_from_here and os.path.lexists(path)):
            self.files.append(path)
        return is_new

    @contextlib.contextmanager
    def _part(self, name: PurePosixPath, info: tarfile.TarInfo, data: IO[bytes] | None) -> Iterator[_Part]:
        """Writes an entry under a temporary name. Writing in place would follow a link, or leave half a file."""
        path = self._nearest_directory(name) / f"{PART}{uuid.uuid4().hex}"
        try:
            before = time.time_ns()
            if data:
                with open(path, "xb", opener=lambda p, flags: os.open(p, flags, info.mode & 0o777 | 0o600)) as file:
                    status, after = os.fstat(file.fileno()), time.time_ns()
                    data.seek(0)
                    shutil.copyfileobj(data, file, PIECE)
                os.utime(path, (info.mtime, info.mtime))
            else:
                path.symlink_to(info.linkname)
                status, after = path.lstat(), time.time_ns()
            yield _Part(path, status.st_mode, self._manifest.began + skew(before, change_time(status), after))
        finally:
            path.unlink(missing_ok=True)

    def _look(
        self, name: PurePosixPath, info: tarfile.TarInfo, facts: Facts, status: os.stat_result, began: int
    ) -> Facts:
        """Adds the facts about the destination."""
        path = self._root / name
        is_newer, sent = self._changes.latest(path, status) >= began, self._manifest.sent.get(name)
        local = OTHER
        if stat.S_ISLNK(status.st_mode):
            local = _read_link(path)
            if sent and sent.info.isreg() and facts.is_from_here and not is_newer and local != facts.fetched:
                local = _read(path, {sent.info.size})  # send has named this link, and followed it.
        elif not stat.S_ISREG(status.st_mode):
            local = DIRECTORY
        elif facts.is_from_here or is_newer:  # Otherwise its content changes nothing.
            local = _read(path, {info.size, sent.info.size if sent else info.size})
        return facts._replace(local=local, is_newer=is_newer)

    def _nearest_directory(self, name: PurePosixPath) -> Path:
        """Returns the deepest directory above name that exists and is not reached through a link."""
        path = self._root
        for element in name.parts[:-1]:
            if not (status := _status(path / element)) or not stat.S_ISDIR(status.st_mode):
                break
            path /= element
            self._changes.meet(path, status)
        return path

    def _make_directory(self, name: PurePosixPath, info: tarfile.TarInfo) -> Path:
        """Returns the directory for name. If a local file is in its way, the directory is beside that."""
        path = self._root
        for depth, element in enumerate(name.parts, 1):
            path /= element
            status = _status(path)
            if status and stat.S_ISLNK(status.st_mode):
                raise refusal(info, f"{path} is a link")
            if status and stat.S_ISDIR(status.st_mode):
                self._changes.meet(path, status)
                continue
            if status:
                path = self.conflicts.setdefault(path, _beside(path))
            is_entry = info.isdir() and depth == len(name.parts)
            path.mkdir(info.mode & 0o777 | 0o700 if is_entry else 0o777, exist_ok=True)
            if is_entry:
                self._made.append((path, info.mtime))
        return path

    def _resolves(self, link: PurePosixPath, target: str) -> bool:
        """Reports whether a link would lead to something of the job, and not through its own name."""
        own, at, hops = _status(self._root / link), link.parent, 0
        rest = list(PurePosixPath(target).parts)
        passed_sent_link = False  # The target of such a link is up to the user.
        while rest:
            if (element := rest.pop(0)) == "..":
                if not at.parts:
                    return False
                at = at.parent
                continue
            at /= element
            if at in link.parents:
                continue
            status = None if at.anchor or at in self._links else _status(self._root / at)
            if not status or (own and os.path.samestat(own, status)) or hops > MAX_LINKS:
                return False
            is_link = stat.S_ISLNK(status.st_mode)
            if (is_link or not rest) and not passed_sent_link and not self._is_of_job(at):
                return False
            if is_link:
                passed_sent_link = passed_sent_link or at not in self._fetched
                rest[:0] = Path(os.readlink(self._root / at)).parts
                at, hops = at.parent, hops + 1
        return True


def content_of(file: IO[bytes]) -> str:
    digest = hashlib.sha256()
    while data := file.read(PIECE):
        digest.update(data)
    return f"file {digest.hexdigest()}"


def location_of(path: Path) -> Path:
    """Returns the one spelling of a path that does not follow its last element."""
    return Path(os.path.realpath(path.parent), path.name)


def skew(before: int, stamp: int, after: int) -> int:
    """Returns how far the clock of a file system is ahead, from the time that it gave a file between two of ours."""
    return 0 if before - MAX_SKEW <= stamp <= after + MAX_SKEW else stamp - before


def refusal(info: tarfile.TarInfo, why: str) -> Error:
    return Error(f"will not unpack {info.name!r}: {why}", code="fetch")


def _status(path: Path) -> os.stat_result | None:
    try:
        return path.lstat()
    except (FileNotFoundError, NotADirectoryError):
        return None


def _is_any_link(status: os.stat_result) -> bool:
    return stat.S_ISLNK(status.st_mode) or status.st_nlink > 1


def _read_link(path: Path) -> str:
    return "link " + os.readlink(path).replace(os.sep, "/")


def _read(path: Path, sizes: set[int]) -> str:
    """Returns the content of a local file, if it has one of these sizes and stays the same while it is read."""
    with contextlib.suppress(OSError):
        before = path.stat()
        if stat.S_ISREG(before.st_mode) and before.st_size in sizes:
            with path.open("rb") as file:
                content = content_of(file)
            if os.path.samestat(before, after := path.stat()) and change_time(before) == change_time(after):
                return content
    return OTHER


def _has_new_time(fetched: tarfile.TarInfo, sent: tarfile.TarInfo) -> bool:
    return not 0 <= (sent.mtime - fetched.mtime) * 10**9 <= MAX_SKEW  # The node's file system may round down.


def _touch(path: Path, fetched: tarfile.TarInfo, sent: tarfile.TarInfo, allowed: int) -> None:
    """Applies what the job has changed of the mode and the time. A new permission must be among those allowed."""
    if changed := (fetched.mode ^ sent.mode) & 0o777:
        path.chmod(stat.S_IMODE(path.stat().st_mode) & ~changed | fetched.mode & changed & allowed)
    if _has_new_time(fetched, sent):
        os.utime(path, (fetched.mtime, fetched.mtime))


def _beside(path: Path, content: str = DIRECTORY, size: int = 0) -> Path:
    """Returns a name for the result that may not replace path.

    The name is free or has the same content, so that repeating a call adds no copies.
    """
    kind, _, text = content.partition(" ")
    text = text or uuid.uuid4().hex  # Two calls must not share a directory.
    digits = text if kind == "file" else hashlib.sha224(os.fsencode(text)).hexdigest()  # As in the command.
    while True:
        name, suffix = path.name, f".tandem-{digits[:8]}"
        while len(os.fsencode(name + suffix)) > MAX_NAME:
            name = name[:-1]
        side = path.with_name(name + suffix)
        if not os.path.lexists(side) or content == (_read_link(side) if side.is_symlink() else _read(side, {size})):
            return side
        digits = uuid.uuid4().hex
