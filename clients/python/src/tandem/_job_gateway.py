"""The gateway at which the jobs of a pool with the setting calls ask, each with its own token."""

from __future__ import annotations

import os
from collections.abc import Mapping

from ._errors import Denied, Error
from ._gateway import Gateway
from ._io import IO
from ._parent import _handler_job
from ._usertext import variable

JOB = "job"  # Its name for use=.

_OVERRIDES = "TANDEM_GATEWAY", "GATEWAY", "TANDEM_TOKEN", "TANDEM_TOKEN_FILE", "TANDEM_USE"
_TOO_LATE = "a job can call others only while it runs; for work that outlasts it, start a run"


def job_gateway_url(url: str | None, token: str | None, use: str | None) -> str | None:
    """Returns the URL of the gateway for jobs, if a client with these arguments uses it."""
    if url or not (found := os.environ.get("TANDEM_JOB_GATEWAY")):
        return None
    if use == JOB and token is not None:
        raise ValueError('pass token= or use="job", not both')
    is_implied = variable("TANDEM_USE") == JOB or not any(os.environ.get(name) for name in _OVERRIDES)
    return found if use == JOB or (not use and token is None and is_implied) else None


class JobGateway(Gateway):
    """All jobs of a process may share it, because only the views that for_caller returns have a token."""

    def __init__(self, io: IO, url: str, retry: float, headers: Mapping[str, str]) -> None:
        super().__init__(io, url, "", True, retry, headers)
        self.name += " (the gateway for jobs)"

    def for_caller(self) -> Gateway:
        return self.with_headers({"Authorization": "Bearer " + _token()})

    def refused(self, error: Error) -> Error:
        if error.code == "token":
            error.hint = _TOO_LATE
        return error


def _token() -> str:
    """Returns the token of the job for which the calling code runs."""
    job = _handler_job()
    if job and job._over:
        raise Denied("the job of this thread or task has ended", code="token", hint=_TOO_LATE, begun=False)
    if token := job.token if job else os.environ.get("TANDEM_JOB_TOKEN"):
        return str(token)
    if job:
        message, hint = "this job has no token", "give its pool the setting calls"
    else:
        message = "this code runs for no job, and only a job can use the gateway for jobs"
        hint = "call from a handler, or from a thread or task that it has started; or pass a URL and a token"
    raise Denied(message, code="token", hint=hint, begun=False)
