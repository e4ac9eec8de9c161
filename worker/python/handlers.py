"""The decorators of handlers, and what the worker reads from a handler."""

from __future__ import annotations

import inspect
from typing import Any, Callable, TypeVar

from .state import _worker

Handler = TypeVar("Handler", bound=Callable[..., Any])


def stream(handler: Handler) -> Handler:
    """Marks a handler that sends or receives messages. Generators do not need it."""
    setattr(handler, "streams", True)
    return handler


def lost_after(lease: str) -> Callable[[Handler], Handler]:
    """Gives the runs of a handler a lease from "10s" to "6d", or none with "never": `@worker.lost_after("5m")`.

    A run is killed and lost when no registrar has confirmed its machine for that long. A run can override it.
    """
    if not isinstance(lease, str):
        raise TypeError(f'lost_after takes a time like "5m", or "never", unlike {lease!r}')
    return _marker("_tandem_lost_after", lease)


def defaults(
    *,
    at_most_once: bool | None = None,
    at_least_once: bool | None = None,
    retries: int | None = None,
    retry_on: str | None = None,
    retry_delay: str | None = None,
    requeue_on_drain: bool | None = None,
    prefetch: bool | None = None,
    deploy_wait: str | None = None,
    timeout: str | None = None,
) -> Callable[[Handler], Handler]:
    """Sets options for the queued runs of a handler: `@worker.defaults(retries=3, timeout="10m")`.

    A queued run starts again if a drain or a crash interrupts it. at_most_once forbids that, and so do retries=0 and
    at_least_once=False. at_least_once adds 25 retries after errors, and a lease of 45 seconds. Other options
    override it. The texts are as for the flags with these names. A run can override each option but prefetch, which
    says whether the node may take short runs before workers are free.
    """
    if retries is not None and type(retries) is not int:
        raise TypeError(f"retries is a whole number, unlike {retries!r}")
    texts = _given_texts(retry_on=retry_on, retry_delay=retry_delay, deploy_wait=deploy_wait, timeout=timeout)
    flags = _given_flags(
        at_most_once=at_most_once, at_least_once=at_least_once, requeue_on_drain=requeue_on_drain, prefetch=prefetch
    )
    given = {**flags, **texts}
    return _marker("_tandem_defaults", given if retries is None else {"retries": retries, **given})


def schedule(
    cron: str,
    timezone: str | None = None,
    overlap: str | None = None,
    *,
    unique: str | None = None,
    expires: str | None = None,
) -> Callable[[Handler], Handler]:
    """Has the cluster queue a run of a handler at these times, with the argument None: `@worker.schedule("0 3 * * *")`.

    timezone is UTC by default. overlap applies if the last run is still open: "skip" (default), "wait" or "replace".
    With unique, it applies to any run with that text. expires is how long a run may wait, like "10m".
    """
    texts = _given_texts(cron=cron or "", timezone=timezone, overlap=overlap, unique=unique, expires=expires)
    return _marker("_tandem_schedule", texts)


def _given_texts(**options: object) -> dict[str, object]:
    """Returns the options that are not None. It raises TypeError if one is no text."""
    for name, value in options.items():
        if value is not None and not isinstance(value, str):
            raise TypeError(f"{name} is a text, unlike {value!r}")
    return {name: value for name, value in options.items() if value is not None}


def _given_flags(**options: object) -> dict[str, object]:
    """Is like _given_texts, for True and False."""
    for name, value in options.items():
        if value is not None and not isinstance(value, bool):
            raise TypeError(f"{name} is True or False, unlike {value!r}")
    return {name: value for name, value in options.items() if value is not None}


def _marker(name: str, value: object) -> Callable[[Handler], Handler]:
    def mark(handler: Handler) -> Handler:
        setattr(handler, name, value)
        return handler

    return mark


def _declarations() -> dict[str, Any]:
    """Returns the members of hello that come from decorators."""

    def marks(mark: str, kind: type) -> dict[str, Any]:
        return {name: v for name, h in _worker.handlers.items() if isinstance(v := getattr(h, mark, None), kind)}

    options = {name: given for name, given in marks("_tandem_defaults", dict).items() if given}
    schedules = [{"endpoint": name, **given} for name, given in marks("_tandem_schedule", dict).items() if given]
    return {"lost_after": marks("_tandem_lost_after", str), "defaults": options, "schedules": schedules}


def _streams(handler: Any) -> bool:
    return hasattr(handler, "streams") or inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler)


def _is_async(handler: Any) -> bool:
    return inspect.iscoroutinefunction(handler) or inspect.isasyncgenfunction(handler)


def _takes_bytes(handler: Any) -> bool:
    """Reports whether the parameter after the job is annotated as bytes."""
    try:
        return list(inspect.signature(handler).parameters.values())[1].annotation in (bytes, "bytes")
    except Exception:  # The handler has no signature, or its annotations cannot be evaluated.
        return False
