"""Reads from the format "go-durations" of a stored argument which of its integers are durations of Go."""

from __future__ import annotations

from typing import NamedTuple
from urllib.parse import quote

from ._wire import FROM_GO, GO_DURATIONS, GO_MIXED

_ITEMS, _KEYS = "*", "!"


class Durations(NamedTuple):
    """The places of durations in a value, each as the steps to it. No steps stand for all integers of the value."""

    places: tuple[tuple[str, ...], ...] = ()
    is_unknown: bool = False  # The sender had too many places to list.

    def below(self, key: str | int) -> Durations:
        """Returns those in a member or an item."""
        if not self.places or self.is_here():
            return self
        name = quote(str(key), safe="", errors="replace").replace(".", "%2E").replace("~", "%7E")
        return self._after(name, _ITEMS)

    def of_keys(self) -> Durations:
        """Returns those among the names of the members."""
        return self if self.is_here() else self._after(_KEYS)

    def is_here(self) -> bool:
        return () in self.places

    def _after(self, *steps: str) -> Durations:
        return Durations(tuple(place[1:] for place in self.places if place[0] in steps))


NO_DURATIONS = Durations()


def is_from_go(format: str) -> bool:
    return format.partition("~")[0] in (FROM_GO, GO_DURATIONS, GO_MIXED)


def durations_of(format: str) -> Durations:
    name, *places = format.split("~")
    if name not in (GO_DURATIONS, GO_MIXED):
        return NO_DURATIONS
    return Durations(tuple(tuple(place.split(".")[1:]) for place in places or [""]), name == GO_MIXED)
