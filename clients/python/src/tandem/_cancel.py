"""Canceling work by its id."""

from __future__ import annotations

import contextlib
import math
from typing import TYPE_CHECKING

from . import _trace, _wire
from ._errors import ConnectionLost, Error, NotFound, Unavailable
from ._gateway import Gateway, Retry
from ._wire import Request

if TYPE_CHECKING:
    from ._parent import Parent


class _CancelRetry(Retry):
    """Makes the last error say whether the cancel may be stored, unless a gateway has said that itself."""

    _may_have_arrived = False

    def delay(self, error: Error, is_repeatable: bool = False) -> float:
        self._may_have_arrived |= error.begun
        try:
            return super().delay(error, is_repeatable)
        except (ConnectionLost, Unavailable):
            if self._may_have_arrived and not (error.begun and error.hint):
                error.begun = True
                error.hint = "the cancel may have arrived, and then goes on; cancel again to be sure"
            elif not self._may_have_arrived:
                error.hint = f"the cancel is not stored; {error.hint or 'cancel again later'}"
            raise


async def cancel(
    gateway: Gateway,
    parent: Parent,
    kind: str,
    id: str,
    reason: str,
    kill: bool,
    tree: bool = False,
    chain: bool = False,
) -> tuple[int, int]:
    """Cancels a context or a run, and waits for its end. It returns how many descendants are canceled, and go on."""
    path = _wire.path(kind, id, reason=reason[: _wire.MAX_REASON] or None, kill=kill, tree=tree, chain=chain)
    request = Request("DELETE", path, _trace.headers_of(parent, gateway.headers))
    if gateway.patience < math.inf:  # The gateway then answers if its store or the machine of a run is silent.
        request.headers["X-Tandem-Max-Silence"] = _wire.duration(gateway.patience)
    answer = await gateway.ask(request, probes=True, retry=_CancelRetry(gateway))
    canceled = answer.get("descendants", 0)
    with contextlib.suppress(NotFound):  # It has ended between two requests.
        while answer.get("ending"):
            answer = await gateway.ask(request, probes=True)
    return max(canceled, answer.get("descendants", 0)), answer.get("go_on", 0)
