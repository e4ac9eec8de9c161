"""Jobs that run the program of a pool. Only those with files import _archive, which takes long to load."""

from __future__ import annotations

import contextlib
import dataclasses
import os
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any
from urllib.parse import quote

from . import _errors, _wire
from ._data import Completed, Output
from ._errors import BadRequest, Error, NotFound, Unavailable
from ._files import Destination, Files, Input, LocalPath, Paths, Sink, Source
from ._gateway import Gateway, Retry
from ._job import AsyncJob
from ._parent import Parent
from ._wire import Frame, Request

if TYPE_CHECKING:
    from ._archive import Entry
    from ._manifest import Manifest


@dataclasses.dataclass
class Program:
    """What to run. `AsyncClient.exec` documents the fields."""

    pool: _wire.Target
    args: Iterable[_wire.Argument]
    merge: bool
    env: Mapping[str, str] | None
    dir: str | None
    send: Files | None
    exclude: Paths
    fetch: Paths
    into: LocalPath
    check: bool


class ProgramJob(AsyncJob[Output]):
    _is_program = True
    _request: Request
    _entries: list[Entry] | None = None  # The files to send.
    _manifest: Manifest  # Only a job with files has one.

    def __init__(
        self,
        gateway: Gateway,
        program: Program,
        input: Input | None,
        timeout: _wire.Seconds | None,
        program_job: Parent | None,
    ) -> None:
        super().__init__(gateway, program.pool, input=input, timeout=timeout, program_job=program_job)
        self._program, self._checks_exit = program, program.check
        self._wanted: list[str] = []
        if program.fetch != ():
            from . import _archive

            self._wanted = _archive.patterns(program.fetch)
        self._fetched: IO[bytes] | None = None  # Holds the archive, so that a job that is cut off changes no file.
        self._destinations: dict[str, Destination | None] = {}  # By stream; empty without write_to.
        self._sinks: dict[str, Sink] = {}

    def write_to(self, stdout: Destination | None, stderr: Destination | None) -> ProgramJob:
        """Makes this a job whose output is not read, but written or captured. It returns the job."""
        self._destinations = {"stdout": stdout, "stderr": stderr}
        return self

    async def _outcome(self) -> Completed:
        await self._read_to_end(self._sinks)
        if _lacks_storage(self._error) and self._entries is not None and _can_be_read_again(self._input):
            await self._repeat()
        completed: Completed = await self.result()
        return completed

    async def _repeat(self) -> None:
        """Runs the job again while nodes have no room for its files. The gateway cannot, as it keeps no files."""
        retry = Retry(self._gateway, self._deadline)
        avoided: dict[str, Unavailable] = {}  # By pool.
        while isinstance(error := self._error, Unavailable) and _lacks_storage(error):
            avoided[error.source] = error
            while not await self._start_again(retry.delay(error), avoided):
                # No other pool is left. Those where other jobs took the room get another try.
                full = {pool: e for pool, e in avoided.items() if e.type != "storage_in_use"}
                if full == avoided:
                    raise error
                avoided = full
            self._feed(self._sources())
            await self._read_to_end(self._sinks)

    async def _start_again(self, delay: float, avoid: Iterable[str]) -> bool:
        """Is like _start after an attempt that has ended. It returns False if there are only the pools to avoid."""
        await self._disconnect()
        if self._feeder:
            await self._feeder.stop()
        if isinstance(self._interruption, Error):  # Input could not be sent, because the attempt had ended.
            self._interruption, self._must_leave = None, False
        self.id, self._feeder, self._error = "", None, None
        self._has_started = self._has_ended = False
        await self._io.sleep(delay)
        self._request.headers["X-Tandem-Avoid"] = ",".join(quote(pool, safe="@") for pool in avoid)
        try:
            await self._start(self._request)
        except BadRequest as error:
            if error.code != "avoided":
                raise
            return False
        return True

    def _sources(self) -> list[Source]:
        sources = []
        if self._entries is not None:
            from . import _archive

            sources.append(self._open(_archive.pack(self._entries, self._wanted, self._manifest)))
        return sources if self._input is None else [*sources, self._open(self._input)]

    def _keeps_input_open(self) -> bool:
        return self._input is None and not self._destinations

    async def _prepare(self) -> tuple[Request, list[Source]]:
        p = self._program
        has_files, has_input = p.send is not None, self._input is not None or self._keeps_input_open()
        self._request = _wire.program_request(
            p.pool, p.args, p.env, dir=p.dir, merge=p.merge, input=has_input, files=has_files, fetch=self._wanted
        )
        if has_files or self._wanted:
            from ._manifest import Manifest

            self._manifest = Manifest()
        if p.send is not None:
            from . import _archive

            outputs = [d for d in self._destinations.values() if isinstance(d, (str, os.PathLike))]
            self._entries = await self._io.blocking(_archive.collect, p.send, p.exclude, outputs)
        sources = self._sources()
        if self._wanted:
            self._fetched = _scratch_file(Path(p.into))
            self._at_end(self._fetched.close)
            self._manifest.changes.watch(Path(p.into), self._wanted)
        for destination in self._destinations.values():  # Before the first one is emptied.
            _check_distinct(self._input, destination)
        for stream, destination in self._destinations.items():
            is_shared = destination is not None and stream == "stderr" and destination == self._destinations["stdout"]
            sink = self._sinks[stream] = self._sinks["stdout"] if is_shared else Sink(self._io, destination)
            self._at_end(sink.close)
        return self._request, sources

    async def _handle(self, frame: Frame) -> tuple[Any] | None:
        if frame["type"] == "files" and self._fetched:
            self._fetched.write(frame["value"])
        return await super()._handle(frame)

    async def _complete(self, exit: dict[str, Any]) -> Completed:
        output = {stream: sink.collected() for stream, sink in self._sinks.items()}
        completed = dataclasses.replace(
            await super()._complete(exit), stdout=output.get("stdout", b""), stderr=output.get("stderr", b"")
        )
        return await self._io.blocking(self._unpack, self._fetched, completed) if self._fetched else completed

    def _unpack(self, archive: IO[bytes], completed: Completed) -> Completed:
        from . import _archive, _fetch

        folder = _fetch.Folder(Path(self._program.into), self._manifest, self._wanted)
        failure: Error | None = None
        try:
            missing = _archive.unpack(archive, folder, self._wanted)
        except Exception as error:
            if folder.conflicts:  # The caller must still learn where those results are.
                raise error from _errors.from_conflicts(folder.conflicts, folder.dangling, completed, self.id)
            raise
        completed = dataclasses.replace(completed, files=folder.files)
        if self._checks_exit and completed.status:
            failure = _errors.from_exit(completed, self._last_words, self.id, self._link)
        elif self._checks_exit and missing:
            message = f"the program has left no {', '.join(map(repr, missing))} to fetch"
            failure = NotFound(message, code="fetch", id=self.id)
        if folder.conflicts or folder.dangling:
            raise _errors.from_conflicts(folder.conflicts, folder.dangling, completed, self.id) from failure
        if failure:
            raise failure
        return completed


def _lacks_storage(error: BaseException | None) -> bool:
    return isinstance(error, Unavailable) and error.code == "no-storage"


def _can_be_read_again(input: Input | None) -> bool:
    if isinstance(input, os.PathLike):
        return os.path.isfile(input)  # A named pipe cannot.
    return input is None or isinstance(input, (str, bytes, bytearray, memoryview, list, tuple))


def _scratch_file(directory: Path) -> IO[bytes]:
    """Returns a file without a name. It is where the fetched files go, because /tmp may be small."""
    import tempfile

    from ._fetch import PART

    directory.mkdir(parents=True, exist_ok=True)
    return tempfile.TemporaryFile(prefix=PART, dir=directory)


def _check_distinct(input: Any, destination: Any) -> None:
    """Keeps the output from emptying the file that holds the input."""
    if isinstance(input, Path) and isinstance(destination, (str, Path)):
        with contextlib.suppress(OSError):
            if input.is_file() and input.samefile(destination):
                raise ValueError(f"{input} cannot be both input and output")
