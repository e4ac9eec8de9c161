"""Takes the objects of numpy, pandas, polars and pyarrow apart, and puts them together. They need no annotation.

Such an object travels as {"$is:NAME": content}, and its content may have further ones. A package that does not know
a name refuses the message.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from datetime import timezone
from typing import Any

from . import _frames
from ._frames import frequency, need
from ._tagged import MAX_FREE_ITEMS, Reader, Refused, is_array

_PACKAGES = "numpy", "pandas", "polars", "pyarrow"
TIMES = "pandas.Timestamp", "pandas.Timedelta"  # Without nanoseconds, the types of datetime can stand for them.


def name_of(value: Any) -> str | None:
    """Returns the name under which value travels. A subclass of another package has more, and does not count."""
    kind = type(value)
    package = str(kind.__module__).partition(".")[0]
    if package not in _PACKAGES:
        return None
    if is_array(value):  # Those without objects have a tag.
        return "numpy.ndarray" if kind.__name__ == "ndarray" and value.dtype.kind in "OT" else None
    return next((name for base in kind.__mro__ if (name := f"{package}.{base.__name__}") in NAMES), None)


def has_nanoseconds(value: Any) -> bool:
    return bool(getattr(value, "nanosecond", 0) or getattr(value, "nanoseconds", 0))


def write(name: str, value: Any, mark: Callable[[Any], Any] = list) -> Any:
    """Returns the content of value. mark prepares a list of objects for _tagged.write."""
    if name in _frames.NAMES:
        return _frames.write(name, value, mark)
    if name == "numpy.ndarray":
        return [mark(value.ravel().tolist()), list(value.shape), value.dtype.kind == "T"]
    return _KINDS[name][0](value)


def read(reader: Reader, name: str, content: Any) -> Any:
    """Undoes write. Anybody can send any content, so a reader checks what its library would convert."""
    if name in _frames.NAMES:
        return _frames.read(name, content)
    if name == "numpy.ndarray":
        return _read_objects(reader, *content)
    value = _KINDS[name][1](need(name.partition(".")[0]), *content)
    if name_of(value) != name:
        raise Refused(f"cannot be read as {name}: it would arrive as {type(value).__name__}", is_final=True)
    if type(value).__name__ == "RangeIndex":
        if len(value) > MAX_FREE_ITEMS:
            raise Refused(f"is a range of more than {MAX_FREE_ITEMS} items: use value.to_numpy()", is_final=True)
        reader.count_free(len(value))
    return value


def check(name: str, sent: Any, arrived: Any, check_value: Callable[[Any, Any], None]) -> None:
    """Raises Refused with the part that would arrive changed."""
    if name in _frames.NAMES:
        _frames.check(name, sent, arrived, check_value)
    elif name == "pandas.Index":
        _frames.check_column(sent, arrived, check_value)
    elif getattr(sent, "dtype", None) != getattr(arrived, "dtype", None):
        raise Refused(f"has the dtype {sent.dtype}, but would arrive as {arrived.dtype}: use value.astype(object)")
    elif name == "pandas.Timestamp" and write(name, sent) != write(name, arrived):
        raise Refused("would arrive with another time, zone or unit")
    elif name == "numpy.ndarray":
        check_value(sent.tolist(), arrived.tolist())
    else:
        check_value(write(name, sent), write(name, arrived))


def _expect(items: Iterable[Any], *kinds: type) -> None:
    """Libraries convert other types, at any cost. The text of nested arrays, for one, doubles with each level."""
    if not all(issubclass(kind, kinds) for kind in set(map(type, items))):
        raise TypeError(f"its content wants {kinds[0].__name__}")


def _column(array: Any) -> Any:
    if not is_array(array) or array.ndim != 1:
        raise TypeError("its content wants an array with one dimension")
    return array


def _read_objects(reader: Reader, items: list[Any], shape: list[int], is_text: bool) -> Any:
    _expect([items, shape], list)
    _expect(items, str if is_text else object)
    array = need("numpy").fromiter(items, object).reshape(shape)  # numpy.array would look into lists.
    reader.count_free(math.prod(filter(None, array.shape)) - array.size)
    return array.astype("T") if is_text else array


def _write_timestamp(stamp: Any) -> list[Any]:
    """As for a datetime, a zone without a name becomes its offset. pytz has the name in zone."""
    name = getattr(stamp.tz, "key", None) or getattr(stamp.tz, "zone", None)
    return [int(stamp.asm8.view("i8")), stamp.unit, name or stamp.utcoffset()]


def _read_timestamp(pandas: Any, count: int, unit: str, zone: Any) -> Any:
    if type(count) is not int or unit not in ("s", "ms", "us", "ns"):
        raise TypeError("its content wants int and a unit")
    stamp = pandas.Timestamp(need("numpy").datetime64(count, unit))
    if zone is None:
        return stamp
    from zoneinfo import ZoneInfo

    return stamp.tz_localize("UTC").tz_convert(ZoneInfo(zone) if type(zone) is str else timezone(zone))


def _write_text(array: Any) -> list[Any]:
    return [array.to_numpy(object, na_value=None), array.dtype.storage, array.dtype.na_value]


def _read_text(pandas: Any, items: Any, storage: str, missing: Any) -> Any:
    _expect(_column(items), str, type(None))
    options = {} if missing is pandas.NA else {"na_value": missing}  # pandas has this option from version 2.3 on.
    return pandas.array(items, pandas.StringDtype(storage, **options))


def _read_categorical(pandas: Any, codes: Any, categories: Any, ordered: bool) -> Any:
    _expect([categories], pandas.Index)
    return pandas.Categorical.from_codes(_column(codes), categories, ordered)


def _read_sparse(pandas: Any, items: Any, fill: Any) -> Any:
    if not pandas.api.types.is_scalar(fill):  # Each item would be compared with each of its items.
        raise TypeError("its content wants a scalar")
    return pandas.arrays.SparseArray(_column(items), fill_value=fill)


# For each class, one function returns the content. The other gets the package and the items of the content.
_KINDS: dict[str, tuple[Callable[[Any], list[Any]], Callable[..., Any]]] = {
    "numpy.generic": (lambda scalar: [need("numpy").asarray(scalar)], lambda _, array: array[()]),
    "numpy.dtype": (lambda dtype: [need("numpy").empty(0, dtype)], lambda _, array: array.dtype),
    "pandas.NaTType": (lambda _: [], lambda pd: pd.NaT),
    "pandas.NAType": (lambda _: [], lambda pd: pd.NA),
    "pandas.Timestamp": (_write_timestamp, _read_timestamp),
    "pandas.Timedelta": (lambda span: [span.asm8], lambda pd, span: pd.Timedelta(span)),
    "pandas.Period": (lambda p: [p.ordinal, p.freqstr], lambda pd, n, f: pd.Period(ordinal=n, freq=frequency(f))),
    "pandas.Interval": (lambda i: [i.left, i.right, i.closed], lambda pd, *content: pd.Interval(*content)),
    "pandas.Index": (lambda index: [_frames.write_axis(index)], lambda _, axis: _frames.read_axis(axis)),
    "pandas.ExtensionDtype": (lambda dtype: [need("pandas").array([], dtype)], lambda _, array: array.dtype),
    "pandas.ExtensionArray": (lambda array: [need("pandas").Series(array)], lambda _, series: series.array),
    "pandas.NumpyExtensionArray": (lambda a: [a.to_numpy()], lambda pd, a: pd.arrays.NumpyExtensionArray(a)),
    "pandas.StringArray": (_write_text, _read_text),
    "pandas.ArrowStringArray": (_write_text, _read_text),
    "pandas.ArrowExtensionArray": (
        lambda array: [need("pyarrow").table({"values": array.__arrow_array__()})],
        lambda pd, table: pd.arrays.ArrowExtensionArray(table["values"]),
    ),
    "pandas.Categorical": (lambda array: [array.codes, array.categories, array.ordered], _read_categorical),
    "pandas.SparseArray": (lambda array: [array.to_dense(), array.fill_value], _read_sparse),
}
NAMES = frozenset((*_KINDS, *_frames.NAMES, "numpy.ndarray"))
