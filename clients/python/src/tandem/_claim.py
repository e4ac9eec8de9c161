"""Checks that an id, which may come from a browser, is the whole id of a run of one function."""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Callable
from typing import TYPE_CHECKING

from . import _wire
from ._background import ClaimedId, id_of
from ._data import Run, parse_run
from ._errors import Denied, NotFound
from ._io import Work
from ._parent import _handler_job

if TYPE_CHECKING:
    from ._client import AsyncClient
    from ._definition import Definition

_UNKNOWN = "run-not-found"


class Claim:
    """An id that is said to be that of a run of a function. All ids for which that is wrong get the same error."""

    is_proved = False  # Whether the cluster has named or shown the run.

    def __init__(self, function: Definition, id: str) -> None:
        self._function, self.given = function, id_of(id)

    @property
    def id(self) -> str:
        """The whole id. The cluster would also take a part of one, which is easy to guess."""
        with contextlib.suppress(ValueError):
            return str(uuid.UUID(self.given))
        raise self._unknown()

    def for_others(self) -> str:
        """Returns the id in a form that a client uses only after the proof."""
        if self.is_proved:
            return self.given
        id = ClaimedId(self.id)
        id.claim = self
        return id

    def check(self, run: Run) -> None:
        if not self._function.may_attach(run):
            raise self._unknown()

    async def prove(self, client: AsyncClient, find: Callable[[str], Work[Run]]) -> Run:
        """Returns what find returns for the whole id, if that is a run of the function."""
        try:
            run = await find(self.id)
        except NotFound as error:
            if error.code != _UNKNOWN:  # A proxy has answered.
                raise
        except Denied as error:
            if error.http_status != 403 or not await _may_look(client):
                raise
        else:
            self.check(run)
            self.given, self.is_proved = run.id, True
            return run
        raise self._unknown()  # Here it has no context, which would tell the cases apart.

    async def glance(self, client: AsyncClient) -> Run:
        """Is like get_run, but may leave out the result, which can be large or on a silent machine."""
        request = _wire.Request("GET", _wire.path("runs", id=self.id, limit=1))
        with contextlib.suppress(Denied):  # The token of a job can ask only by id.
            for run in map(parse_run, (await client._impatient().ask_briefly(request)).get("runs") or ()):
                if run.id == self.id:
                    return run
        return await client.get_run(self.id)  # Only this tells whether the run may exist all the same.

    def _unknown(self) -> NotFound:
        hint = "give the whole id of a run of this function; tandem runs lists them"
        if _handler_job():
            hint += "; unless its app has an owner, a job finds only the runs that it has started"
        message = f"no run of {self._function.name} has the id {self.given[:40]!r}"
        return NotFound(message, code=_UNKNOWN, http_status=404, begun=False, hint=hint)


async def _may_look(client: AsyncClient) -> bool:
    """Reports whether the client may ask for runs at all. If so, a refusal was about the run of another owner."""
    try:
        await client.get_run(str(uuid.uuid4()))
    except (Denied, NotFound) as error:
        return not isinstance(error, Denied)
    return True
