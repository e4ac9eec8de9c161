"""The exceptions of the client, and how the problems of a gateway map to them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from pathlib import Path

    from ._data import Completed


class Error(Exception):
    """The base class of all errors that come from a cluster, or from the way there."""

    code = ""
    """The gateway's word for the problem, such as "busy"."""
    hint = ""
    """What to do now."""
    http_status = 0
    id = ""
    """The id of the job or run, if it has one. `tandem explain` takes it."""
    link = ""
    """The page of the failed or canceled work in the dashboard, if the gateway knows its address."""
    instance = ""
    """The id of the actor, if the work was for an entity and has reached one."""
    begun = True
    """False only if it is certain that the work has not begun."""
    may_exist = False
    """After queue or start: whether the run may exist all the same, or may still appear. id then names it, if known."""
    traceback = ""
    """Where the remote work was when it failed or was canceled."""
    retry_after = 0.0
    """How many seconds the gateway asks clients to wait."""
    _tandem_interrupted = False  # A job that lets such an error escape has not failed by itself, and is repeated.

    def __init__(self, message: str, **attributes: Any) -> None:
        super().__init__(message)
        self.__dict__.update(attributes)

    def __init_subclass__(cls) -> None:
        if cls.__module__ == __name__:
            cls.__module__ = "tandem"  # Tracebacks then show the name that users write.

    def __str__(self) -> str:
        return f"{self.args[0]} ({self.hint})" if self.hint else str(self.args[0])


Error.__module__ = "tandem"


class Canceled(Error):
    """Somebody has canceled the work."""

    canceller = ""
    """Who asked first, as name@node."""
    reason = ""


class Timeout(Error, TimeoutError):
    """The time was up. Unless the timeout was that of `wait`, or may_exist is set, the work was canceled.

    If the time was up before the request was sent, the error is also an Unavailable.
    """


class RemoteError(Error):
    """The work has failed. The text of the error includes the remote traceback."""

    type = ""
    """The type of the error at its source, such as "ValueError"."""
    source = ""
    """The actor that has failed, as name@node."""

    def __str__(self) -> str:
        text = super().__str__()
        return text if self.traceback.strip() in text else f"{text}\n\n{self.traceback.rstrip()}"


class ExitError(RemoteError):
    """A program has ended with a status other than 0."""

    completed: Completed
    """Its status, its output and the files that were fetched."""

    @property
    def status(self) -> int:
        return self.completed.status

    @property
    def signal(self) -> str:
        return self.completed.signal

    @property
    def stderr(self) -> bytes:
        return self.completed.stderr


class FetchConflict(Error):
    """Results are beside local files that they may not replace, or are links to nothing. The rest is in place."""

    conflicts: dict[Path, Path]
    """For each local file that has stayed, the path of the result."""
    completed: Completed
    """The program's status, its output and the files that were fetched."""


class BadRequest(Error):
    """The request is at fault: the gateway or the worker has rejected its argument, its size or an option.

    If a Go actor has rejected the argument, the error may also be a RemoteError.
    """


class Rejected(RemoteError, BadRequest):
    """A Go actor has rejected its argument. Like its other errors, that is a RemoteError."""


Rejected.__module__ = __name__  # The package does not export it, and pickle must find it.


class BadValue(Error, ValueError):
    """An argument or a result of an app's function would not arrive equal, or does not fit its annotation.

    Private and excluded fields are refused unless they would arrive equal. So are arrays of objects.
    An equal value may change its type: an int for a float, a number of numpy, a bytearray for bytes, or a subclass of a
    built-in type arrives as the plain type. A time keeps a ZoneInfo, and any other zone arrives as its offset.
    A tuple for a list arrives as a list, and a path for a str as its text.
    A client raises it for an argument or a message that has no form in plain JSON.
    """

    begun = False
    field = ""
    """Where it is, like photo.tags[2]."""


class NotFound(Error):
    """No actor, endpoint, job, run or file has that name."""


class Denied(Error):
    """The token is missing or does not allow this, or the pool does not."""


class Unavailable(Error):
    """The work has not begun, because the cluster is busy or cannot be reached. It is safe to try again."""

    begun = False
    source = ""
    """With the code "no-storage": the pool that had no room for the files, as name@node."""
    type = ""
    """With that code: "storage_in_use" if the files of other jobs took the room. A full queue has "queue_full"."""


class NotSentInTime(Timeout, Unavailable):
    """The time was up before the request had been sent, so the work has not begun."""


NotSentInTime.__module__ = __name__  # The package does not export it, and pickle must find it.


class ConnectionLost(Error):
    """The connection to the gateway or to the work's node was lost. The work may have been done, in part or in full."""

    _tandem_interrupted = True


class StateGone(Error):
    """An entity has lost what it had in memory. Unless it has ended during this call, begun is False."""


class OutputLost(Error):
    """A part of a run's output, or its result, was no longer kept when the client asked for it."""


# Only the answer to a POST says whether work has begun. These codes mean that nothing was done.
_REFUSALS = ("busy", "starting", "draining", "not-ready")

_BY_CODE: dict[str, type[Error]] = {
    "key-running": Unavailable,  # The first request with the key has no answer yet. Asking again runs nothing.
    "key-in-doubt": ConnectionLost,
    "result-gone": OutputLost,
    "state-gone": StateGone,
}
_BY_STATUS: dict[int, type[Error]] = {401: Denied, 403: Denied, 404: NotFound, 407: Denied, 500: RemoteError}


def from_problem(problem: dict[str, Any], id: str = "", instance: str = "") -> Error:
    """Returns the exception for a problem of a gateway (RFC 9457)."""
    get = problem.get
    code, status = get("code", ""), get("status", 500)
    begun = get("begun", code not in _REFUSALS)
    message = "; ".join([get("detail") or get("title") or code, *(_invalid(e) for e in get("errors") or ())])
    kind: type[Error]
    more: dict[str, Any] = {}
    if code == "canceled":
        kind, more = Canceled, {"canceller": get("canceller", ""), "reason": get("reason", "")}
    elif code == "deadline":  # Its hint is about headers, unless a handler ignores a cancel.
        kind, more = Timeout, {} if get("error_type") == "too_slow" else {"hint": ""}
    elif code == "token":  # So is this one.
        kind, more = Denied, {"hint": "pass token=, or set TANDEM_TOKEN or TANDEM_TOKEN_FILE"}
    elif code == "no-storage" and not begun:  # And this one.
        kind, more = Unavailable, {"hint": "send less, or add a node with more room"}
        more.update(source=get("source", ""), type=get("error_type", ""))
    elif code in ("busy", "body") and not begun:  # With "body", the upload has stalled or broken off.
        kind, more = Unavailable, {"type": get("error_type", "")}
    elif code == "no-operation":
        kind, more = NotFound, {"hint": "the URL is not that of a gateway"}
    elif code in _BY_CODE:
        kind = _BY_CODE[code]
    elif status in (429, 502, 503, 504):
        kind = ConnectionLost if begun else Unavailable
    else:
        kind = _BY_STATUS.get(status, BadRequest if status < 500 else Error)
    if kind is RemoteError:
        more = {"type": get("error_type", ""), "source": get("source", "")}
        kind = Rejected if get("rejected") else kind
    known = {"hint": get("hint", ""), "traceback": get("stack", ""), "retry_after": get("retry_after", 0), **more}
    known["link"] = get("link", "")
    if code:  # A problem without one is not the gateway's own.
        known["_tandem_interrupted"] = bool(get("interrupted"))
    return kind(message, code=code, http_status=status, id=id, instance=instance, begun=begun, **known)


def _invalid(error: dict[str, Any]) -> str:
    return f"{error.get('location', '')}: {error.get('message', '')}"


def from_stranger(url: str, status: int, text: str) -> Error:
    """Returns the exception for an answer that is not from a gateway, such as the error page of a proxy."""
    message = f"{url} answers with status {status}, and not as a gateway does: {' '.join(text.split())[:200]!r}"
    if status >= 500:
        return ConnectionLost(message, http_status=status)
    kind = Unavailable if status == 429 else _BY_STATUS.get(status, BadRequest if status >= 400 else Error)
    return kind(message, http_status=status, begun=status < 300)


def from_conflicts(conflicts: dict[Path, Path], dangling: list[str], completed: Completed, id: str) -> FetchConflict:
    """Returns the exception for results that were written beside local files, and for links that lead to nothing."""
    kept = [f"kept the local {local}, and wrote the result to {new}" for local, new in conflicts.items()]
    message = "; ".join(kept + dangling)
    hint = (
        "the local file has changed during the call, or the result is a link to a file that was not fetched, or one "
        "of them is a directory; compare the two, and rename or remove the result"
        if conflicts
        else "let the program write what the link leads to, and fetch that, too"
    )
    return FetchConflict(message, code="fetch-conflict", hint=hint, id=id, conflicts=conflicts, completed=completed)


def from_exit(completed: Completed, last_words: bytes, id: str, link: str) -> ExitError:
    """Returns the exception for a program that has failed. last_words is the end of its standard error."""
    message = f"the program was ended by {completed.signal}" if completed.signal else f"exit status {completed.status}"
    traceback = last_words.decode(errors="replace")
    return ExitError(message, code="exit", id=id, link=link, completed=completed, traceback=traceback)
