"""What a client can do. Client runs the same methods without an event loop; see _io."""

from __future__ import annotations

import copy
import time
import uuid
from collections.abc import AsyncIterable, Callable, Iterable, Mapping
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, cast

from . import _job, _json, _offline, _outage, _parent, _saved, _scope, _trace, _wire
from ._address import Verify
from ._attach import Attachment
from ._background import HasId, RunOptions, claim_of, id_of, prove, prove_awaited, queue_seconds
from ._cancel import cancel
from ._data import Batch, Completed, Output, Retried, Run, Stopped, parse_batch, parse_retried, parse_run
from ._errors import ConnectionLost, NotFound, Timeout, Unavailable
from ._files import Destination, Files, Input, LocalPath, Paths, read_argument
from ._gateway import Gateway
from ._io import IO
from ._job import AsyncJob
from ._job_gateway import JobGateway, job_gateway_url
from ._logs import Logs
from ._map import AsyncResults
from ._order import Order
from ._outage import DEFAULT_RETRY
from ._program import Program, ProgramJob
from ._reason import reason_of
from ._schedules import _Schedules
from ._start import StartRetry
from ._submit import AsyncCall, Submitter
from ._wire import Argument, LostAfter, Request, Seconds, Target

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack  # Type checkers bring it along.

PAGE = 1000  # Runs in one answer.
MAX_LAG = 1.0  # A start that is sent within so many seconds waits for the gateway to report its timeout.
WEB_POLL = 2.0  # Replaces POLL for a wait that ends when the visitor of a web app leaves.
POLL = 10.0  # Seconds that one request waits for the end of a run.


class AsyncClient(_Schedules):
    """A client of a Tandem gateway, for asyncio. Any number of tasks may share it.

    url and token default to $TANDEM_GATEWAY or $GATEWAY, and to $TANDEM_TOKEN or the file $TANDEM_TOKEN_FILE.
    Without a URL, the client takes the cluster that $TANDEM_USE names, or that of a running `tandem local`, or the
    current one of `tandem login`, with its token and its authority. If its gateway takes no connection, the client
    tries those of the other servers. In a job, it takes no saved token unless use or the pool names the cluster.
    use names a saved cluster, or "local". It overrides the variables that name a cluster.
    In a pool with the setting calls, the default is use="job": each request has the token of the job that makes it.
    on_behalf_of names the user for whom the client asks; others see it after the name in the token.
    A single call can have its own. The name may be any text, and gives no rights. A very long one is shortened.
    verify is the file of a private certificate authority, or an ssl.SSLContext. Without it, the client trusts the
    authorities of the system, and that of the cluster which has made its token.
    retry is for how many seconds a request is tried again while its work has certainly not begun; by default 30.
    If it is given, it also limits how long wait and attach bear an outage.
    queue_timeout limits the whole start of a queued run, whatever holds it up. Give it a few seconds in a web app.
    It also limits each request about runs, batches and schedules. For cancel, retry_batch and attach without follow,
    it limits only silence, so a cancel still waits for a job that cleans up.
    With parent=False, work that a job starts does not inherit that job's cancel, deadline and trace.
    headers are added to each request.
    max_submitted is how many calls that a thread has submitted may be unfinished. Each needs a connection.

    Client documents how both clients treat tokens, retries, proxies and traces.
    """

    _is_view = False

    @staticmethod
    def _new_io() -> IO:
        from ._io_asyncio import AsyncIO  # Client does without asyncio, which takes long to load.

        return AsyncIO()

    def __init__(
        self,
        url: str | None = None,
        token: str | None = None,
        *,
        use: str | None = None,
        on_behalf_of: str | None = None,
        verify: Verify = True,
        retry: Seconds = DEFAULT_RETRY,
        queue_timeout: Seconds | None = None,
        parent: bool = True,
        headers: Mapping[str, str] | None = None,
        max_submitted: int = 64,
    ) -> None:
        headers = _wire.client_headers(on_behalf_of, headers)
        io, seconds = self._new_io(), _wire.seconds(retry)
        if _offline.recorder():
            self._gateway: Gateway = Gateway(io, _offline.URL, "", True, seconds, headers)
            self._gateway.is_offline = True
        elif for_jobs := job_gateway_url(url, token, use):
            self._gateway = JobGateway(io, for_jobs, seconds, headers)
        else:
            self._gateway = Gateway(io, _saved.choose(url, use, token is not None), token, verify, seconds, headers)
        self._queue_timeout = queue_seconds(queue_timeout)
        self._program_job = _parent.of_program() if parent else None
        self._submitter = Submitter(self._gateway.io, max_submitted)

    def __repr__(self) -> str:
        return f"<tandem client of {self._gateway.name}>"

    def with_options(self, *, on_behalf_of: str | None = None, headers: Mapping[str, str] | None = None) -> Self:
        """Returns a view of the client whose requests have that name and those headers. It is cheap to make.

        The view shares the client's connections and its limit max_submitted, and needs no close. Closing it cancels
        only the calls that were submitted through it. An empty on_behalf_of removes the client's.
        """
        view = copy.copy(self)
        view._gateway = self._gateway.with_headers(_wire.user_headers(on_behalf_of, headers))
        view._submitter, view._is_view = self._submitter.view(), True
        return view

    def _gateway_for(self, user: str | None) -> Gateway:
        gateway = self._gateway.for_caller()
        return gateway if user is None else gateway.with_headers(_wire.user_headers(user, None))

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._close(reason_of(error))

    async def close(self) -> None:
        """Cancels the submitted calls that still run, and closes the connections. Jobs end with their own blocks."""
        await self._close("the client was closed")

    async def _close(self, reason: str) -> None:
        try:
            await self._submitter.close(reason)
        finally:
            if not self._is_view:
                await self._gateway.close()

    # Work that ends with its scope

    async def call(
        self,
        target: Target,
        arg: Any = None,
        *,
        timeout: Seconds | None = None,
        key: str | None = None,
        on_behalf_of: str | None = None,
        logs: Logs = False,
    ) -> Any:
        """Calls "ACTOR/ENDPOINT", and returns its result.

        arg is a JSON value, or bytes. A Path, a file object or an iterator stands for its bytes.
        A dataclass, a model, a datetime, a set or the like becomes the plain JSON that a function would answer, and so
        does a Path within arg. What has no such form raises BadValue.
        After timeout seconds, the work is canceled. A repeated call with the same key gets the first one's answer.
        The target is split at its last slash. It may also be a pair, like (tandem.entity("room", key), "say").
        logs=True writes what the function prints to sys.stderr. A function in its place gets each piece as an Output.
        """
        job: AsyncJob[Any] = AsyncJob(
            self._gateway_for(on_behalf_of), target, arg, timeout=timeout, key=key, program_job=self._program_job
        )
        async with job._showing(logs):
            return await job._outcome()

    async def submit(
        self,
        target: Target,
        arg: Any = None,
        *,
        timeout: Seconds | None = None,
        key: str | None = None,
        on_behalf_of: str | None = None,
        logs: Logs = False,
    ) -> AsyncCall[Any]:
        """Is like call, but does not wait for the result. It waits only while max_submitted calls are unfinished."""
        job: AsyncJob[Any] = AsyncJob(
            self._gateway_for(on_behalf_of), target, arg, timeout=timeout, key=key, program_job=self._program_job
        )
        return await self._submitter.submit(job._showing(logs))

    def stream(
        self,
        target: Target,
        arg: Any = None,
        *,
        input: Input | None = None,
        timeout: Seconds | None = None,
        on_behalf_of: str | None = None,
        logs: Logs = False,
    ) -> AsyncJob[Any]:
        """Returns the job for an endpoint that streams. It starts when its block is entered.

        input is sent in the background, and then ended: each item of an iterable as one message, or bytes, a Path or a
        file object in pieces. Without it, the job's methods send and end_input do that.
        """
        gateway = self._gateway_for(on_behalf_of)
        job: AsyncJob[Any] = AsyncJob(gateway, target, arg, input=input, timeout=timeout, program_job=self._program_job)
        return job._showing(logs)

    async def exec(
        self,
        pool: Target,
        args: Iterable[Argument] = (),
        *,
        input: Input | None = None,
        stdout: Destination | None = None,
        stderr: Destination | None = None,
        merge: bool = False,
        env: Mapping[str, str] | None = None,
        dir: str | None = None,
        send: Files | None = None,
        exclude: Paths = (),
        fetch: Paths = (),
        into: LocalPath = ".",
        check: bool = True,
        timeout: Seconds | None = None,
        on_behalf_of: str | None = None,
    ) -> Completed:
        """Runs the program of a pool with more arguments, and waits for its end. It is like subprocess.run.

        input is its standard input: bytes, text, a Path, a file object or an iterable of bytes.
        stdout and stderr are paths or file objects. Output without one is captured. merge sends both to stdout.
        env and dir are its variables and its directory.
        send names files and directories for its scratch directory. A dict maps names there to paths or bytes.
        exclude has patterns for what to leave out of the directories. One that ends in a slash is for directories.
        fetch names files, directories or patterns there, which are then written below the directory into.
        A result replaces no file that has changed meanwhile. It goes beside that, and FetchConflict is raised, also
        without check. The rules are those of `tandem exec`.
        With check, a status other than 0 raises ExitError, and a path to fetch that matches nothing raises NotFound.

        The pool must accept env, dir, send and fetch. A relative path is sent under its name, and one that is absolute
        or has ".." under its last element. A link that leads out is skipped with a warning.
        Fetched files are written when the program has ended, whatever its status.
        If a node has no room for the files, exec tries the others, unless input can be read only once. If none takes
        them, it raises Unavailable with the code "no-storage".
        """
        program = Program(pool, args, merge, env, dir, send, exclude, fetch, into, check)
        job = ProgramJob(self._gateway_for(on_behalf_of), program, input, timeout, self._program_job)
        async with job.write_to(stdout, stderr):
            return await job._outcome()

    async def submit_exec(
        self,
        pool: Target,
        args: Iterable[Argument] = (),
        *,
        merge: bool = False,
        env: Mapping[str, str] | None = None,
        dir: str | None = None,
        check: bool = True,
        timeout: Seconds | None = None,
        on_behalf_of: str | None = None,
    ) -> AsyncCall[Completed]:
        """Is like submit, for the program of a pool. Its standard input is empty, and its output is captured."""
        program = Program(pool, args, merge, env, dir, None, (), (), ".", check)
        job = ProgramJob(self._gateway_for(on_behalf_of), program, None, timeout, self._program_job)
        return await self._submitter.submit(job.write_to(None, None))

    def spawn(
        self,
        pool: Target,
        args: Iterable[Argument] = (),
        *,
        input: Input | None = None,
        merge: bool = False,
        env: Mapping[str, str] | None = None,
        dir: str | None = None,
        send: Files | None = None,
        exclude: Paths = (),
        fetch: Paths = (),
        into: LocalPath = ".",
        check: bool = True,
        timeout: Seconds | None = None,
        on_behalf_of: str | None = None,
    ) -> AsyncJob[Output]:
        """Is like exec, but returns a job that yields the output as it arrives.

        Without input, the program's standard input stays open for the job's methods send and end_input.
        """
        program = Program(pool, args, merge, env, dir, send, exclude, fetch, into, check)
        return ProgramJob(self._gateway_for(on_behalf_of), program, input, timeout, self._program_job)

    def map(
        self,
        work: Target | Callable[[Any], Any],
        inputs: Iterable[Any] | AsyncIterable[Any],
        *,
        concurrency: int = 8,
        ordered: bool = True,
        return_exceptions: bool = False,
        timeout: Seconds | None = None,
        on_behalf_of: str | None = None,
    ) -> AsyncResults:
        """Calls an endpoint, or a function that uses the client, for each input. Iterate over the results.

        Inputs are read as they are needed. Unless ordered, results come as soon as they are ready.
        The first failure cancels the rest and is raised. With return_exceptions, each one is a result instead.
        timeout and on_behalf_of are for each call of an endpoint.
        Client runs a function in threads, and can interrupt it only where it waits for the cluster.
        """
        io = self._gateway.io
        if callable(work):
            for name, value in ("timeout", timeout), ("on_behalf_of", on_behalf_of):
                if value is not None:
                    raise TypeError(f"{name} is for an endpoint; a function passes it to its own calls")

            async def apply(arg: Any) -> Any:
                return await io.resolve(work(arg))

            return AsyncResults(io, lambda: io, apply, inputs, concurrency, ordered, return_exceptions)
        target, gateway = _wire.split(work), self._gateway_for(on_behalf_of)

        async def call(arg: Any) -> Any:
            job: AsyncJob[Any] = AsyncJob(gateway, target, arg, timeout=timeout, program_job=self._program_job)
            request, _ = await job._begin()
            return await job._run_as_task(request)

        return AsyncResults(io, io.light_tasks, call, inputs, concurrency, ordered, return_exceptions)

    # Runs: work that goes on without its client

    async def start(
        self,
        target: Target,
        arg: Any = None,
        *,
        queue: bool = False,
        priority: int | None = None,
        group: str | None = None,
        replace: bool = False,
        at_once: int | None = None,
        label: str | None = None,
        batch: str | uuid.UUID | None = None,
        key: str | None = None,
        run_id: str | uuid.UUID | None = None,
        unattended: Seconds | None = None,
        lost_after: LostAfter | None = None,
        timeout: Seconds | None = None,
        on_behalf_of: str | None = None,
        **background: Unpack[RunOptions],
    ) -> Run:
        """Starts a run of an endpoint, and returns when a worker has taken it or, with queue, at once.

        Of your queued runs, those with a higher priority begin first, and one of each group works at a time.
        With replace, the run cancels the older ones of its group, and begins when their processes are gone.
        batch is a UUID of your choice, by which runs are listed and canceled together.
        at_once is how many runs of that batch may work at once. It implies queue, as do priority and group.
        A repeated start with the same key, or the same run_id from new_run_id, returns the first one's run.
        With either, or with queue, the client itself repeats a start whose answer is lost.
        A full queue raises Unavailable at once, except for a batch or in a job.
        Error.may_exist says whether a run may exist.
        The run is canceled when nobody has been attached for unattended seconds, or after timeout seconds.
        With lost_after, it is killed and counts as lost when its machine has been cut off for so many seconds.
        "never" turns that off. The default is that of its function or machine, or else 15 minutes if the run may
        start again after a crash, is in a group, or is queued for an entity.
        Without queue, timeout also limits the start itself, with its wait for a worker.
        RunOptions has the options for retries, for later and unique runs, and for runs that wait for others.
        """
        request = _json.request(_wire.run_request, target, await read_argument(self._gateway.io, arg))
        if key is not None or run_id is not None or background.get("id") is not None:
            _json.add_digest(request, self._gateway.headers, is_run_id=key is None and run_id is not None)
        _wire.add_lost_after(request, lost_after)
        order = Order(priority, group, replace, at_once, background)
        return await self._start(request, queue, order, label, batch, key, run_id, unattended, timeout, on_behalf_of)

    async def start_exec(
        self,
        pool: Target,
        args: Iterable[Argument] = (),
        *,
        merge: bool = False,
        env: Mapping[str, str] | None = None,
        dir: str | None = None,
        queue: bool = False,
        priority: int | None = None,
        group: str | None = None,
        replace: bool = False,
        at_once: int | None = None,
        label: str | None = None,
        batch: str | uuid.UUID | None = None,
        key: str | None = None,
        run_id: str | uuid.UUID | None = None,
        unattended: Seconds | None = None,
        lost_after: LostAfter | None = None,
        timeout: Seconds | None = None,
        on_behalf_of: str | None = None,
        **background: Unpack[RunOptions],
    ) -> Run:
        """Is like start, for the program of a pool. Its standard input is empty."""
        request = _wire.program_request(pool, args, env, dir=dir, merge=merge)
        _wire.add_lost_after(request, lost_after)
        order = Order(priority, group, replace, at_once, background)
        return await self._start(request, queue, order, label, batch, key, run_id, unattended, timeout, on_behalf_of)

    async def _start(
        self,
        request: Request,
        queue: bool,
        order: Order,
        label: str | None,
        batch: str | uuid.UUID | None,
        key: str | None,
        run_id: str | uuid.UUID | None,
        unattended: Seconds | None,
        timeout: Seconds | None,
        on_behalf_of: str | None,
    ) -> Run:
        queue = queue or order.is_given
        argument = request.body  # A long list for after goes in front of it.
        order.add_to(request)
        request.headers.update(_wire.run_headers(queue, label, batch, key, unattended, timeout))
        gateway = self._gateway_for(on_behalf_of)
        parent = _trace.join(_parent.find_parent(self._program_job), gateway.headers)
        request.headers.update(parent.headers())
        seconds = _wire.seconds(timeout)
        deadline = time.monotonic() + (self._queue_timeout if queue else seconds)
        retry = StartRetry(gateway, request, run_id, deadline)
        if recorder := _offline.recorder():
            given = dict(order._asdict(), label=label, batch=batch, key=key, unattended=unattended, timeout=timeout)
            given.update(given.pop("background"))
            request.body = argument
            return cast(Run, recorder._add_run(request, gateway.headers, retry.id, given))
        await prove_awaited(self, order.background)
        if queue:  # Its time begins with its work, and may be too short for a request.
            run = parse_run(await retry.send(attempt=seconds + _job.LATE))
            if error := order.error_for(run):
                await cancel(gateway, parent, "runs", run.id, error.args[0], False)
                raise error
            return run
        request.on_time = time.monotonic() + MAX_LAG  # Each attempt has the whole timeout, because the run needs that.
        return parse_run(await retry.send(late=_job.LATE))

    async def runs(
        self,
        *,
        state: str | Iterable[str] | None = None,
        label: str | None = None,
        batch: str | uuid.UUID | None = None,
        by: str | None = None,
        since: datetime | timedelta | None = None,
        until: datetime | timedelta | None = None,
        tree: HasId | str | uuid.UUID | None = None,
        actor: str | None = None,
        endpoint: str | None = None,
        limit: int | None = 100,
    ) -> list[Run]:
        """Returns the newest runs that match, up to limit; None means all. A timedelta is the time so long ago.

        tree selects a run and its descendants. actor is the name of an app or a pool, and endpoint that of a function.
        These two have no index, so add state, label or since if the history is large.
        """
        await prove(self, tree)
        states = state if state is None or isinstance(state, str) else ",".join(state)
        query = {
            "state": states,
            "label": label,
            "batch": batch,
            "by": by,
            "tree": None if tree is None else id_of(tree),
            "actor": actor,
            "endpoint": endpoint,
        }
        query.update(since=_wire.moment(since), until=_wire.moment(until))
        found: list[Run] = []
        after = None
        while (wanted := PAGE if limit is None else min(PAGE, limit - len(found))) > 0:
            path = _wire.path("runs", **query, limit=wanted, after=after)
            page = await self._impatient().ask_briefly(Request("GET", path))
            found += map(parse_run, page.get("runs") or ())
            if not (after := page.get("next")):
                break
        return found

    async def get_run(self, run: HasId | str) -> Run:
        """Returns what is known about a run now, with its result."""
        if claim := claim_of(run):
            return cast(Run, await claim.prove(self, self.get_run))
        return parse_run(await self._impatient().ask_briefly(Request("GET", _wire.path("runs", id_of(run)))))

    async def _find_run(self, run: HasId | str) -> Run:
        """Is like get_run, but outlasts an outage."""
        if claim := claim_of(run):
            return cast(Run, await claim.prove(self, self._find_run))
        gateway, id = self._gateway.for_caller(), id_of(run)
        return parse_run(await gateway.ask(Request("GET", _wire.path("runs", id)), retry=_outage.OutageRetry(gateway)))

    async def wait(self, run: HasId | str, *, timeout: Seconds | None = None, tree: bool = False) -> Run:
        """Waits until a run is over, however it ends. After timeout seconds it raises Timeout, and the run goes on.

        It keeps waiting while the cluster cannot be reached, and while the run is unknown.
        With tree, it also waits for all descendants. Run.tree then says how many runs have failed.
        """
        if claim := claim_of(run):
            return cast(Run, await claim.prove(self, lambda id: self._wait(id, timeout, tree, claim.check)))
        return await self._wait(run, timeout, tree, None)

    async def _wait(
        self, run: HasId | str, timeout: Seconds | None, tree: bool, check: Callable[[Run], None] | None
    ) -> Run:
        """Is like wait. Before it waits, check gets the run, and may raise."""
        gateway, deadline = self._gateway.for_caller(), time.monotonic() + _wire.seconds(timeout)
        retry, scope = _outage.OutageRetry(gateway, deadline), _scope.current_visit()
        last_answer = deadline + min(_job.LATE, self._patience())
        while True:
            if scope and scope.is_closed:
                raise scope.canceled(begun=True)
            wait = 0 if check else min(WEB_POLL if scope else POLL, deadline - time.monotonic())
            path = _wire.path("runs", id_of(run), wait=_wire.duration(wait), tree=tree)
            try:
                answer = await _outage.ask_once(gateway, path, last_answer, retry)
            except Timeout as error:
                if time.monotonic() < deadline:
                    raise
                id = id_of(run)
                raise Timeout(f"the state of run {id} is unknown: {error}", code="wait", id=id) from None
            if answer is None:
                continue
            run = parse_run(answer)
            if check:
                check(run)
            if run.tree.is_over if run.tree else run.is_over:
                return run
            if time.monotonic() >= deadline:
                why = "has descendants that go on" if run.is_over else f"is still {run.state}"
                raise Timeout(f"run {run.id} {why}", code="wait", id=run.id)
            if not check:
                await self._gateway.io.sleep(0.1)  # The answer comes at once if the run's node is silent.
            check = None

    def attach(
        self,
        run: HasId | str,
        *,
        after: int = 0,
        tail: int | None = None,
        follow: bool = True,
        attempt: int | None = None,
        logs: Logs = False,
    ) -> AsyncJob[Any]:
        """Returns a job that yields the output of a run: values, or Output of a program. Leaving it cancels nothing.

        If the connection is lost, it attaches again, and nothing is lost or repeated.
        after is the seq of an earlier job. tail skips all but so many values or lines of what exists already.
        Without follow, the job ends after the output that exists already.
        attempt selects the output of one attempt, from 1. By default, the job follows all from the current one on.
        If a part of the output is no longer kept, the job yields the rest and then raises OutputLost.
        logs is as for call. It changes the numbers of a function's values, so keep it when you pass after.
        """
        gateway = self._gateway.for_caller()
        id = cast(str, getattr(run, "id", run)) if claim_of(run) else id_of(run)
        job = Attachment(gateway, id, after, tail, follow, attempt, self._patience(), lambda: prove(self, id))
        return job._showing(logs)

    async def cancel(
        self,
        work: HasId | str | uuid.UUID,
        reason: str = "",
        *,
        kill: bool = False,
        tree: bool = False,
        chain: bool = False,
    ) -> Stopped:
        """Cancels a run, a batch or a job by its id, and waits for its end. kill leaves it no time to clean up.

        With tree, it also cancels the runs that the work has queued, and theirs, even if the work itself has ended.
        With chain, it does so for each step of the run's chain: the runs that wait for it by after, and all that these
        still wait for. That includes the steps with after_any.
        """
        gateway, parent = self._impatient(), _parent.find_parent(self._program_job)
        try:
            await prove(self, work)
        except (ConnectionLost, Timeout, Unavailable) as error:
            error.begun, error.hint = False, f"the cancel is not stored; {error.hint or 'cancel again later'}"
            raise
        try:
            return Stopped(*await cancel(gateway, parent, "runs", id_of(work), reason, kill, tree, chain))
        except NotFound:
            return Stopped(*await cancel(gateway, parent, "contexts", id_of(work), reason, kill, tree, chain))

    async def retry(self, run: HasId | str, *, env: Mapping[str, str] | None = None, no_input: bool = False) -> Run:
        """Queues the job of an ended run again, as a new run. A second call returns the same one.

        env and no_input are as for retry_batch.
        """
        data = _wire.to_json({"no_input": no_input} | _wire.env_members(env))
        await prove(self, run)
        request = Request("POST", _wire.path("runs", id_of(run), "retry"), {"Content-Type": _wire.JSON}, data)
        return parse_run(await self._impatient().ask_briefly(request, probes=True))

    # Batches. Each method takes the id of a batch, or a label. by selects the runs of one owner.

    async def get_batch(self, batch: str | uuid.UUID, *, by: str | None = None) -> Batch:
        """Counts the runs of the batch that has this id or label."""
        return await self._ask_batch("GET", _wire.path("batches", str(batch), by=by))

    async def pause_batch(self, batch: str | uuid.UUID, *, by: str | None = None) -> Batch:
        """Keeps the queued runs of a batch from beginning. Those that have begun go on."""
        return await self._ask_batch("POST", _wire.path("batches", str(batch), "pause", by=by))

    async def resume_batch(self, batch: str | uuid.UUID, *, by: str | None = None) -> Batch:
        """Lets the runs of a paused batch begin."""
        return await self._ask_batch("POST", _wire.path("batches", str(batch), "resume", by=by))

    async def limit_batch(self, batch: str | uuid.UUID, at_once: int, *, by: str | None = None) -> Batch:
        """Sets how many runs of a batch may work at once. 0 removes the limit."""
        return await self._ask_batch("POST", _wire.path("batches", str(batch), "limit", at_once=at_once, by=by))

    async def set_batch_size(self, batch: str | uuid.UUID, size: int) -> None:
        """Says how many runs you will start in the batch with this UUID. Call it before the first one.

        The batch is not ok until it has that many, so nobody takes a part for the whole if your program dies.
        It waits for missing runs until 15 seconds after the last start, or after the last call of this method.
        """
        await self._impatient().ask_briefly(Request("POST", _wire.path("batches", str(batch), "size", size=size)))

    async def _ask_batch(self, method: str, path: str) -> Batch:
        return parse_batch(await self._impatient().ask_briefly(Request(method, path)))

    async def retry_batch(
        self,
        batch: str | uuid.UUID,
        *,
        also: str | Iterable[str] = (),
        env: Mapping[str, str] | None = None,
        no_input: bool = False,
        dry_run: bool = False,
        by: str | None = None,
    ) -> Retried:
        """Queues the failed runs of a batch again. A second call queues no job twice. The result says what it skipped.

        also adds runs that are "lost" and may have begun, "canceled" or "replaced".
        env has the values of the variables that the runs had, because the cluster does not keep these.
        With no_input, runs that had input get an empty one. With dry_run, nothing is queued.
        """
        body = {"also": [also] if isinstance(also, str) else list(also), "no_input": no_input, "dry_run": dry_run}
        path, data = _wire.path("batches", str(batch), "retry", by=by), _wire.to_json(body | _wire.env_members(env))
        request = Request("POST", path, {"Content-Type": _wire.JSON}, data)
        return parse_retried(await self._impatient().ask(request, probes=True))
