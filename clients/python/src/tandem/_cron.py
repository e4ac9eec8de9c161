"""Schedules of an app's functions, with arguments."""

from __future__ import annotations

import dataclasses
import inspect
from datetime import tzinfo
from typing import TYPE_CHECKING, Any

from . import _repeats
from ._errors import NotFound
from ._wire import Seconds, as_argument

if TYPE_CHECKING:
    from ._calls import Caller
    from ._data import Schedule


@dataclasses.dataclass(frozen=True)
class Cron:
    """When a schedule queues its runs, for Function.schedule and the option cron of App.function."""

    expression: str
    """Like "0 9 * * mon-fri", "@daily" or "@every 10m". Of six fields, the first has the seconds."""
    timezone: str | tzinfo | None = None
    """A name like "Europe/Berlin", or a ZoneInfo. The default is UTC."""
    overlap: str | None = None
    """What a tick does while the last run is open: "skip", which is the default, "wait" or "replace"."""
    unique: str | None = None
    """The unique text of its runs. overlap then applies to any open run with this text, and cannot be "replace".
    While a run of another function has the text, a tick waits."""
    expires: Seconds | None = None
    """A run ends as "deadline" unless it has begun this long after it was queued."""


async def add_schedule(caller: Caller, name: str, cron: str | Cron, /, *args: Any, **kwargs: Any) -> Schedule:
    when = Cron(cron) if isinstance(cron, str) else cron
    if not isinstance(when, Cron):
        raise TypeError(f'a schedule takes its name, and then a text like "@daily" or a tandem.Cron, not {cron!r}')
    message = as_argument(caller.endpoint.signature.write_arguments(args, kwargs))
    options = {"unique": when.unique, "expires": when.expires, **_options_of(caller)}
    options.update(cron=when.expression, timezone=when.timezone and str(when.timezone), overlap=when.overlap)
    return await caller.client.add_schedule(name, caller.endpoint.target, message, **options)


def _options_of(caller: Caller) -> dict[str, Any]:
    """Returns the options to store. The function's defaults are left out, so that a deploy can change them."""
    given, defaults = caller.options._replace(on_behalf_of=None, logs=None)._asdict(), caller.endpoint.defaults
    given.update(given.pop("background"))
    # The schedule's own at_least_once would override what is left out.
    left_out = {} if given.get("at_least_once") and not defaults.get("at_least_once") else defaults
    options = {name: value for name, value in given.items() if value not in (None, left_out.get(name))}
    if unfit := options.keys() - inspect.signature(caller.client.add_schedule).parameters.keys():
        raise TypeError(f"a schedule does not take the option {min(unfit)}")
    if defaults.get("at_most_once") and caller.endpoint.target[0] != caller.endpoint.app.name:
        options = _repeats.override({"at_most_once": True}, options)  # An entity declares nothing to the queue.
    return {"deploy_wait": defaults.get("deploy_wait"), **options}  # Running code may not declare it.


async def remove_schedule(caller: Caller, name: str) -> bool:
    try:
        await caller.client.remove_schedule(name)
    except NotFound as error:
        if error.code != "schedule-not-found":
            raise
        return False
    return True
