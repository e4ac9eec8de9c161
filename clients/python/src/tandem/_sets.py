"""Gives the lists that stand for sets in plain JSON one order in all processes. Go's package tagged has the same."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from ._classes import Classes, is_record, origin
from ._marks import COLLECTIONS, SETS, member

_NESTING = frozenset((list, dict))


def ordered(items: Iterable[Any]) -> list[Any]:
    """Returns the JSON of the items of a set in their order."""
    return sorted(items, key=_order)


def _order(item: Any) -> tuple[int, Any]:
    if item is None or type(item) is bool:
        return 0, (None, False, True).index(item)
    if isinstance(item, (int, float)):
        return 1, item
    if isinstance(item, str):
        return 2, item
    if isinstance(item, dict):
        return 4, [_order(each) for pair in item.items() for each in pair]
    return 3, list(map(_order, item))


def sort(classes: Classes, value: Any, data: Any) -> Any:
    """Returns the JSON data of value, in which the list for each set is sorted."""
    if type(data) not in _NESTING:
        return data
    if getattr(type(value), "__pydantic_root_model__", False):
        value = value.root
    if not isinstance(value, SETS) and _NESTING.isdisjoint(map(type, data if type(data) is list else data.values())):
        return data
    if type(data) is dict and is_record(type(value)):
        names = classes.fields.get(origin(type(value)), {})
        return {key: sort(classes, member(value, names.get(key, key)), item) for key, item in data.items()}
    if type(data) is dict and isinstance(value, Mapping) and len(value) == len(data):
        items = (value.get(key, own) for key, own in zip(data, value.values()))  # A key may have become text.
        return {key: sort(classes, item, data[key]) for key, item in zip(data, items)}
    if type(data) is not list or not isinstance(value, COLLECTIONS) or len(value) != len(data):
        return data
    listed = [sort(classes, *pair) for pair in zip(value, data)]
    return ordered(listed) if isinstance(value, SETS) else listed
