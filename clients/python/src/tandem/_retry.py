"""The exceptions by which a job decides about its retry. Type checkers do not see tandem.worker, which has them."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._wire import Seconds

    class NoRetry(Exception):
        """Raise it in a job to fail its run for good, even if the run has retries left."""

    class Retry(Exception):
        """Raise it in a job to fail this attempt, and to choose the pause before the next. It uses up one retry."""

        delay: float | None
        """In seconds. None stands for the usual pause."""

        def __init__(self, delay: Seconds | None = None, message: str = "") -> None: ...

    class Snooze(Exception):
        """Raise it in a queued run to run again after delay. That is no failure, and needs no retry.

        The attempt and the retries of the job both rise by one. A call that is not queued fails.
        """

        delay: float
        """In seconds."""

        def __init__(self, delay: Seconds) -> None: ...

else:
    from .worker import NoRetry, Retry, Snooze  # noqa: F401
