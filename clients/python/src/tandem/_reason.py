"""The reasons that the client gives for its cancels. Workers load this, so it imports nothing of the client."""

from __future__ import annotations

import sys

from ._errors import Error
from ._io import Interrupted


def reason_of(error: BaseException | None) -> str:
    """Returns the reason of the cancel for a block that error has left."""
    if error is None:
        return "the client left the block"
    if isinstance(error, GeneratorExit):
        return "the client stopped reading"
    if isinstance(error, KeyboardInterrupt) and type(error).__name__ != "Canceled":  # Of any copy of worker.py.
        return "the client was interrupted (Ctrl-C)"
    if isinstance(error, SystemExit):
        return "the client exited"
    text = " ".join(str(error.args[0] if isinstance(error, Error) else error).split())[:300]
    asyncio = sys.modules.get("asyncio")  # Client does without it.
    if not isinstance(error, (Interrupted, getattr(asyncio, "CancelledError", Interrupted))):
        return f"the client failed with {type(error).__name__}" + (text and f": {text}")
    # anyio gives the address of its cancel scope as the message.
    return text if text and "cancel scope" not in text else "the client's task was canceled"
