"""The files that a program gets and returns, as tar archives. No path or link leads out of a directory."""

from __future__ import annotations

import contextlib
import os
import shutil
import stat
import tarfile
import time
import uuid
import warnings
from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from pathlib import Path, PurePath, PurePosixPath
from typing import IO, Union

from ._errors import Error
from ._files import PIECE, Files, LocalPath, Paths
from ._patterns import selects

Entry = tuple[tarfile.TarInfo, Union[Path, bytes]]


def collect(files: Files, exclude: Paths, outputs: Iterable[LocalPath] = ()) -> list[Entry]:
    """Returns what the archive of files holds. It fails now if a file is missing, and not when the job has begun.

    A relative path keeps its name. A path that is absolute or has ".." is sent under its last element.
    A pattern in exclude that has no slash applies at any depth.
    outputs are files that the job is about to overwrite. They are left out of directories, and may not be named.
    """
    overwritten = [os.stat(output) for output in outputs if os.path.isfile(output)]
    unwanted = [p.as_posix().lstrip("/") if len(p.parts) > 1 else f"**/{p}" for p in _paths(exclude)]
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
    info.type, info.mode, info.mtime, info.size = kind, mode & 0o777, int(mtime), size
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
            if not any(selects(pattern, name / child.name) for pattern in exclude):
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


def pack(entries: Iterable[Entry]) -> Generator[bytes, None, None]:
    """Yields the archive. Unlike tarfile, it adds no padding after the end, because standard input follows there."""
    for info, source in entries:
        yield info.tobuf(tarfile.PAX_FORMAT, "utf-8", "surrogateescape")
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
        yield bytes(-info.size % tarfile.BLOCKSIZE)
    yield bytes(2 * tarfile.BLOCKSIZE)


def patterns(given: Paths) -> list[str]:
    """Returns the patterns to fetch, as a pool takes them."""
    paths = _paths(given)
    for path in paths:
        if not _is_inside(path):
            raise ValueError(f"the path {str(path)!r} leads out of the job's directory")
    return [path.as_posix() for path in paths]


def unpack(archive: IO[bytes], into: Path, wanted: Sequence[str]) -> tuple[list[Path], list[str]]:
    """Writes the files of an archive below into. It returns them, and the patterns in wanted that nothing matches.

    The archive comes from another machine, so it may hold only what was asked for.
    """
    files, missing = [], [pattern for pattern in wanted if pattern != "."]
    if not archive.tell():
        return [], missing
    archive.seek(0)
    with tarfile.open(fileobj=archive, mode="r:", encoding="utf-8") as tar:
        for info in tar:
            name = PurePosixPath(info.name)
            # The rules of this system count, too: on Windows, a backslash or a drive could lead out.
            if not _is_inside(name) or PurePath(info.name).parts != name.parts or not name.parts:
                raise _refusal(info, "the path leads out of the directory")
            if not (matched := [pattern for pattern in wanted if selects(pattern, name)]):
                raise _refusal(info, "it was not asked for")
            missing = [pattern for pattern in missing if pattern not in matched]
            _make_directory(into, name if info.isdir() else name.parent, info)
            if not info.isdir():
                _write(tar, info, into, name)
                files.append(into / name)
    return files, missing


def _make_directory(into: Path, name: PurePosixPath, info: tarfile.TarInfo) -> None:
    for part in name.parts:
        into /= part
        if into.is_symlink():
            raise _refusal(info, f"{into} is a link")
        into.mkdir(exist_ok=True)


def _write(tar: tarfile.TarFile, info: tarfile.TarInfo, into: Path, name: PurePosixPath) -> None:
    """Replaces a file. Writing to it would follow a link, and could leave half a file."""
    path = into / name
    new = path.with_name(f".tandem-{uuid.uuid4().hex}")
    try:
        if info.issym():
            target = Path(os.path.realpath(path.parent / info.linkname))  # It may pass a link that was there before.
            if not _stays_inside(name, info.linkname) or not target.is_relative_to(into.resolve()):
                raise _refusal(info, f"its link to {info.linkname} leads out of the directory")
            new.symlink_to(info.linkname)
        elif info.isreg() and (content := tar.extractfile(info)):
            with open(new, "xb", opener=lambda name, flags: os.open(name, flags, info.mode & 0o777 | 0o600)) as file:
                shutil.copyfileobj(content, file, PIECE)
            os.utime(new, (info.mtime, info.mtime))
        else:
            raise _refusal(info, "it is neither a file, a directory nor a symbolic link")
        new.replace(path)
    finally:
        with contextlib.suppress(FileNotFoundError):
            new.unlink()


def _refusal(info: tarfile.TarInfo, why: str) -> Error:
    return Error(f"will not unpack {info.name!r}: {why}", code="fetch")
