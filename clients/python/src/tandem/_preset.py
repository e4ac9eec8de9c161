"""The preset at_least_once. The client replaces it by the options that it stands for."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ._wire import Target

# internal/runproto/runopt/preset.go has the reasons for these values.
AT_LEAST_ONCE: dict[str, Any] = {
    "retries": 25,
    "retry_on": "error,drained,lost",
    "requeue_on_drain": True,
    "deploy_wait": "1h",
}
LEASE = "45s"
# These override the preset of a function.
AT_MOST_ONCE = {"retries": 0, "requeue_on_drain": False}


def at_least_once(target: Target) -> dict[str, Any]:
    """Returns the options of the preset for a run of target, except for its lease."""
    options = dict(AT_LEAST_ONCE)
    if (target if isinstance(target, str) else target[0]).startswith("entity:"):
        del options["deploy_wait"]  # The queue refuses it for an entity.
    return options


def check(preset: object) -> None:
    if preset is not None and not isinstance(preset, bool):
        raise TypeError(f"at_least_once: want True or False, not {preset!r:.80}")


def expand(target: Target, lost_after: Any, options: Mapping[str, Any]) -> tuple[Any, dict[str, Any]]:
    """Returns the lease and the other options of a run, without at_least_once. Those that are given stay."""
    given = {name: value for name, value in options.items() if value is not None or name not in AT_LEAST_ONCE}
    check(preset := given.pop("at_least_once", None))
    if preset is None:
        return lost_after, given
    if not preset:
        return lost_after, {**AT_MOST_ONCE, **given}
    return LEASE if lost_after is None else lost_after, {**at_least_once(target), **given}
