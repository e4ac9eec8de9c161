"""The options of the calls of a function."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ._logs import Logs
from ._order import Order
from ._wire import LostAfter, Seconds


class Options(NamedTuple):
    timeout: Seconds | None = None
    on_behalf_of: str | None = None
    key: str | None = None
    label: str | None = None
    batch: Any = None
    unattended: Seconds | None = None
    priority: int | None = None
    group: str | None = None
    replace: bool | None = None
    at_once: int | None = None
    lost_after: LostAfter | None = None
    background: Mapping[str, Any] = {}  # RunOptions.
    logs: Logs | None = None

    @property
    def order(self) -> Order:
        return Order(self.priority, self.group, bool(self.replace), self.at_once, self.background)
