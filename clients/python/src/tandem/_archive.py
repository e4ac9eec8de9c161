"""The files that a program gets and returns, as tar archives. No path or link leads out of a directory."""

from __future__ import annotations

import functools
import hashlib
import os
import re
import stat
import tarfile
import time
import warnings
from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from pathlib import Path, PurePath, PurePosixPath
from typing import IO, Union

from ._decide import DIRECTORY
from ._fetch import PART, Folder, refusal
from ._files import PIECE, Files, LocalPath, Paths
from ._manifest import Manifest, Sent
from ._patterns import selects

Entry = tuple[tarfile.TarInfo, Union[Path, bytes]]


def collect(files: Files, exclude: Paths, outputs: Iterable[LocalPath] = ()) -> list[Entry]:
    """Returns what the archive of files holds. It fails now if a file is missing, and not when the job has begun.

    A relative path keeps its name. A path that is absolute or has ".." is sent under its last element.
    A pattern in exclude that has no slash applies at any depth. One that ends in a slash is for directories.
    outputs are files that the job is about to overwrite. They are left out of directories, and may not be named.
    """
    overwritten = [os.stat(output) for output in outputs if os.path.isfile(output)]
    unwanted = [_exclusion(p) for p in ([exclude] if isinstance(exclude, (str, os.PathLike)) else exclude)]
    named: Iterable[tuple[str, LocalPath | bytes]]
    if isinstance(files, Mapping):
        named = files.items()
    else:
        paths = _paths(files)
        named = [(p.as_posix() if _is_inside(p) else os.path.basename(os.path.abspath(p)), p) for p in paths]
    entries: dict[str, Entry] = {}
    for name, content in named:
        if not _is_inside(remote := PurePosixPath(name)):
            raise ValueError(f"cannot send {name!r}: the name leads out of the job's directory")
        if isinstance(content, bytes):
            found: Iterable[Entry] = [(_header(remote, tarfile.REGTYPE, 0o644, time.time(), len(content)), content)]
        elif _is_among(status := os.stat(content), overwritten):  # A link that is named is followed.
            raise ValueError(f"{content} cannot be both input and output")
        else:
            found = _walk(remote, Path(content), status, unwanted, overwritten)
        for info, source in found:
            if entries.setdefault(info.name, (info, source))[1] != source and not info.isdir():
                raise ValueError(f"cannot send two files as {info.name!r}; a dict gives each a name")
    return list(entries.values())


def _paths(given: Paths) -> list[Path]:
    return [Path(given)] if isinstance(given, (str, os.PathLike)) else [Path(p) for p in given]


def _exclusion(pattern: LocalPath) -> str:
    path, slash = Path(pattern), "/" if os.fspath(pattern).endswith(("/", os.sep)) else ""
    text = path.as_posix().lstrip("/") if len(path.parts) > 1 else f"**/{path}"
    return re.sub(r"(?<![\\[])\[!(?=.+])", "[^", text) + slash  # A pattern may negate as in fnmatch.


def _is_excluded(name: PurePosixPath, path: Path, exclude: Sequence[str]) -> bool:
    return name.name.startswith(PART) or any(
        selects(pattern, name)
        and (not pattern.endswith("/") or selects(pattern, name.parent) or stat.S_ISDIR(path.lstat().st_mode))
        for pattern in exclude
    )


def _is_among(file: os.stat_result, files: Sequence[os.stat_result]) -> bool:
    return any(os.path.samestat(file, other) for other in files)


def _is_inside(path: PurePath) -> bool:
    return not path.anchor and ".." not in path.parts


def _stays_inside(link: PurePosixPath, target: str) -> bool:
    """Reports whether a link stays in its tree. After a name, ".." could follow another link to anywhere."""
    path = PurePosixPath(target)
    ups = path.parts.count("..")
    return bool(target) and not path.anchor and ups < len(link.parts) and ".." not in path.parts[ups:]


def _header(name: PurePosixPath, kind: bytes, mode: int, mtime: float, size: int = 0) -> tarfile.TarInfo:
    info = tarfile.TarInfo(str(name))
    info.type, info.mode, info.size = kind, mode & 0o777, size
    info.mtime = int(mtime * 1000) / 1000  # make needs the fraction.
    return info


def _walk(
    name: PurePosixPath, path: Path, status: os.stat_result, exclude: Sequence[str], skip: Sequence[os.stat_result]
) -> Iterator[Entry]:
    if _is_among(status, skip):
        return
    mode = status.st_mode
    if stat.S_ISDIR(mode):
        if name.parts:
            yield _header(name, tarfile.DIRTYPE, mode, status.st_mtime), path
        for child in sorted(path.iterdir()):
            if not _is_excluded(name / child.name, child, exclude):
                yield from _walk(name / child.name, child, child.lstat(), exclude, skip)
    elif stat.S_ISREG(mode):
        yield _header(name, tarfile.REGTYPE, mode, status.st_mtime, status.st_size), path
    elif stat.S_ISLNK(mode):
        info = _header(name, tarfile.SYMTYPE, mode, status.st_mtime)
        info.linkname = os.readlink(path).replace(os.sep, "/")
        if _stays_inside(name, info.linkname):
            yield info, path
        else:
            warnings.warn(f"{path} is not sent: its link leads out of the job's directory", stacklevel=1)
    else:
        warnings.warn(f"{path} is not sent: it is neither a file, a directory nor a link", stacklevel=1)


def pack(entries: Iterable[Entry], wanted: Sequence[str], manifest: Manifest) -> Generator[bytes, None, None]:
    """Yields the archive, and notes in manifest what the patterns in wanted can bring back.

    Unlike tarfile, it adds no padding after the end, because standard input follows there.
    """
    real = functools.lru_cache(maxsize=64)(os.path.realpath)
    for info, source in entries:
        name = PurePosixPath(info.name)
        is_noted = isinstance(source, Path) and any(selects(pattern, name) for pattern in wanted)
        digest = hashlib.sha256() if is_noted else None
        yield info.tobuf(tarfile.PAX_FORMAT, "utf-8", "surrogateescape")
        for data in _pieces(info, source):
            if digest:
                digest.update(data)
            yield data
        if wanted:
            manifest.sources[name] = None if isinstance(source, bytes) else Path(real(source.parent), source.name)
        if digest:
            content = f"file {digest.hexdigest()}" if info.isreg() else f"link {info.linkname}"
            manifest.sent[name] = Sent(DIRECTORY if info.isdir() else content, info)
        yield bytes(-info.size % tarfile.BLOCKSIZE)
    yield bytes(2 * tarfile.BLOCKSIZE)


def _pieces(info: tarfile.TarInfo, source: Path | bytes) -> Iterator[bytes]:
    if isinstance(source, bytes):
        yield source
    elif info.isreg():
        with source.open("rb") as file:
            left = info.size
            while left:
                if not (data := file.read(min(left, PIECE))):
                    raise OSError(f"{source} has become shorter while it was sent")
                left -= len(data)
                yield data


def patterns(given: Paths) -> list[str]:
    """Returns the patterns to fetch, as a pool takes them."""
    paths = _paths(given)
    for path in paths:
        if not _is_inside(path):
            raise ValueError(f"the path {str(path)!r} leads out of the job's directory")
    return [path.as_posix() for path in paths]


def unpack(archive: IO[bytes], folder: Folder, wanted: Sequence[str]) -> list[str]:
    """Gives the entries of an archive to folder. It returns the patterns in wanted that nothing matches.

    The archive comes from another machine, so it may hold only what was asked for.
    """
    missing = [pattern for pattern in wanted if pattern != "."]
    if not archive.tell():
        return missing
    archive.seek(0)
    with tarfile.open(fileobj=archive, mode="r:", encoding="utf-8") as tar:
        for info in tar:
            name = PurePosixPath(info.name)
            # The rules of this system count, too: on Windows, a backslash or a drive could lead out.
            if not _is_inside(name) or PurePath(info.name).parts != name.parts or not name.parts:
                raise refusal(info, "the path leads out of the directory")
            if not (matched := [pattern for pattern in wanted if selects(pattern, name)]):
                raise refusal(info, "it was not asked for")
            if not (info.isreg() or info.isdir() or info.issym()):
                raise refusal(info, "it is neither a file, a directory nor a symbolic link")
            if info.issym() and not _stays_inside(name, info.linkname):
                raise refusal(info, f"its link to {info.linkname} leads out of the directory")
            missing = [pattern for pattern in missing if pattern not in matched]
            folder.add(name, info, tar.extractfile(info) if info.isreg() else None)
    folder.finish()
    return missing
