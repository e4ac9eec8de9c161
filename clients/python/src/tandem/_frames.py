"""Writes the data frames and series of pandas and polars, and the tables of pyarrow, as streams of Arrow."""

from __future__ import annotations

import functools
import struct
from collections.abc import Callable
from importlib import import_module
from typing import Any

from ._tagged import MAX_FREE_ITEMS, Refused, at, step

NAMES = "pandas.DataFrame", "pandas.Series", "polars.DataFrame", "polars.Series", "pyarrow.Table"


def need(package: str) -> Any:
    """Imports a package. It raises Refused if that is missing or too old."""
    try:
        module = import_module(package)
    except ImportError:
        what = "a data frame" if package == "pyarrow" else f"an object of {package}"
        raise Refused(f"is {what}: install {package} for the caller and the worker", is_final=True) from None
    if package == "pyarrow" and int(module.__version__.partition(".")[0]) < 15:  # Earlier ones may unpickle.
        raise Refused("is a data frame: update pyarrow to version 15 or later", is_final=True)
    return module


def write(name: str, frame: Any, mark: Callable[[Any], Any] = list) -> dict[str, Any]:
    """Returns the stream, and what Arrow does not keep. mark gets each column of objects."""
    package, _, kind = name.partition(".")
    arrow, written = need("pyarrow"), {}
    if kind == "Series":
        written["name"], frame = frame.name, frame.to_frame("values")
    if package == "pandas":
        frame = _from_pandas(frame, written, mark)
    elif package == "polars":
        if objects := [name for name, dtype in frame.schema.items() if dtype == need("polars").Object]:
            raise Refused("has the dtype Object, which Arrow lacks: use its to_list()", step(objects[0]), is_final=True)
        frame = frame.to_arrow()
    sink = arrow.BufferOutputStream()
    with arrow.ipc.new_stream(sink, frame.schema) as stream:
        stream.write_table(frame)
        if not frame.num_rows:  # Categories travel only with a batch.
            stream.write_batch(arrow.record_batch([c.combine_chunks() for c in frame.columns], schema=frame.schema))
    return {**written, "arrow": sink.getvalue().to_pybytes()}


def read(name: str, written: dict[str, Any]) -> Any:
    package, _, kind = name.partition(".")
    _check_size(written["arrow"])
    frame = need("pyarrow").ipc.open_stream(written["arrow"]).read_all()
    frame.validate(full=True)
    if package == "pandas":
        frame = _to_pandas(frame, written)
    elif package == "polars":
        frame = need("polars").from_arrow(frame)
    return frame["values"].rename(written["name"]) if kind == "Series" else frame


def _from_pandas(frame: Any, written: dict[str, Any], mark: Callable[[Any], Any]) -> Any:
    """Arrow makes text of labels, and arrays of lists. So labels, and columns that it changes, travel beside it."""
    written.update(index=write_axis(frame.index), columns=write_axis(frame.columns), attrs=frame.attrs, objects={})
    labels, frame = frame.columns, frame.reset_index(drop=True)
    frame.columns, frame.attrs = [str(i) for i in range(frame.shape[1])], {}
    for label, (key, dtype) in zip(labels, frame.dtypes.items()):
        if dtype == "object":
            is_text = need("pandas").api.types.infer_dtype(frame[key], skipna=False) == "string"
            written["objects"][key] = None if is_text else at(label, mark, frame[key].tolist())
        elif _is_changed_by_arrow(dtype):
            written["objects"][key] = frame[key].array
        if written["objects"].get(key) is not None:
            frame[key] = False
    return need("pyarrow").Table.from_pandas(frame, preserve_index=False)


def _is_changed_by_arrow(dtype: Any) -> bool:
    """Reports whether a column needs its form in _libraries."""
    if (kind := type(dtype).__name__) == "CategoricalDtype":  # A cache would keep its categories in memory.
        is_text = dtype.categories.inferred_type == "string" and dtype.categories.dtype.name in ("object", "str")
        return not is_text and not _keeps.__wrapped__(dtype)
    return not _keeps(dtype) if kind in ("ArrowDtype", "StringDtype") else kind == "SparseDtype" or dtype.kind == "c"


@functools.lru_cache(typed=True)
def _keeps(dtype: Any) -> bool:
    """Reports whether Arrow keeps a dtype. That depends on the versions of pandas and pyarrow, so it tries."""
    try:
        table = need("pyarrow").Table.from_pandas(need("pandas").Series([None], dtype=dtype).to_frame("values"))
        return bool(read("pyarrow.Table", write("pyarrow.Table", table)).to_pandas()["values"].dtype == dtype)
    except Exception:
        return False


def _to_pandas(table: Any, written: dict[str, Any]) -> Any:
    pandas, index = need("pandas"), read_axis(written["index"])
    frame = table.to_pandas().copy() if table.num_columns else pandas.DataFrame(index=index)  # A copy is writable.
    for key, items in written["objects"].items():
        if key not in frame or (items is not None and len(items) != len(frame)):  # pandas would fill the column up.
            raise ValueError("a column does not fit its frame")
        frame[key] = pandas.Series(frame[key] if items is None else items, dtype=getattr(items, "dtype", object))
    frame.index, frame.columns, frame.attrs = index, read_axis(written["columns"]), written["attrs"]
    return frame


def write_axis(axis: Any) -> dict[str, Any]:
    pandas, names = need("pandas"), list(axis.names)
    if isinstance(axis, pandas.RangeIndex):
        return {"names": names, "range": [axis.start, axis.stop, axis.step]}
    levels = [axis.get_level_values(i) for i in range(axis.nlevels)]
    frame = pandas.DataFrame({i: pandas.Series(level, dtype=level.dtype) for i, level in enumerate(levels)})
    frame.columns = pandas.RangeIndex(len(levels))
    content = write("pandas.DataFrame", frame)
    freq = axis.freqstr if isinstance(axis, (pandas.DatetimeIndex, pandas.TimedeltaIndex)) else None
    return {"names": names, "levels": content, "freq": freq, "multi": isinstance(axis, pandas.MultiIndex)}


def read_axis(written: dict[str, Any]) -> Any:
    pandas = need("pandas")
    if "range" in written:
        return pandas.RangeIndex(*written["range"], name=written["names"][0])
    frame = read("pandas.DataFrame", written["levels"])
    levels = [pandas.Index(level, dtype=level.dtype, tupleize_cols=False) for _, level in frame.items()]
    axis = pandas.MultiIndex.from_arrays(levels) if written["multi"] else levels[0]
    if written["freq"]:
        try:
            axis.freq = frequency(written["freq"])
        except ValueError:
            raise Refused("has an index with a custom frequency: set index.freq = None", is_final=True) from None
    return axis.set_names(written["names"])


def frequency(text: Any) -> str:
    if type(text) is not str or len(text) > 64:  # pandas takes quadratic time to parse it. Its own are much shorter.
        raise ValueError("it has no valid frequency")
    return text


def _check_size(stream: bytes) -> None:
    """Refuses a stream that would grow far beyond its bytes. pyarrow has no such limit; the fields are Message.fbs'."""
    items = 0
    for message in need("pyarrow").ipc.MessageReader.open_stream(stream):
        if message.type == "schema":
            continue
        head = message.metadata.to_pybytes()
        batch = _field(head, struct.unpack_from("<I", head)[0], 2)
        if message.type == "dictionary":
            batch = _field(head, batch, 1)
        if _field(head, batch, 3):
            raise Refused("is compressed Arrow: send it without compression")
        columns = _field(head, batch, 1)
        count = struct.unpack_from("<I", head, columns)[0]
        items += sum(struct.unpack_from(f"<{2 * count}Q", head, columns + 4)[::2])
    if items > MAX_FREE_ITEMS + 8 * len(stream):
        raise Refused(f"has {items} cells, but hardly any data: give its empty columns a type", is_final=True)


def _field(buffer: bytes, table: int, index: int) -> int:
    """Returns the offset to which a field of a FlatBuffers table points, or 0 if the table lacks it."""
    offsets = table - struct.unpack_from("<i", buffer, table)[0]
    if 4 + 2 * index >= struct.unpack_from("<H", buffer, offsets)[0]:
        return 0
    offset = struct.unpack_from("<H", buffer, offsets + 4 + 2 * index)[0]
    return int(offset and table + offset + struct.unpack_from("<I", buffer, table + offset)[0])


def check(name: str, sent: Any, arrived: Any, check_value: Callable[[Any, Any], None]) -> None:
    """Raises Refused with the column that would arrive changed."""
    package, _, kind = name.partition(".")
    if sent.shape != arrived.shape:
        raise Refused("would arrive with another shape")
    if kind == "Series":
        at("name", check_value, sent.name, arrived.name)
        sent, arrived = sent.to_frame("values"), arrived.to_frame("values")
    if package == "pyarrow":  # Its equals takes NaN for a change.
        check_value(write(name, sent), write(name, arrived))
        return
    if package == "pandas":
        at("attrs", check_value, sent.attrs, arrived.attrs)
        pairs = [(label, column, arrived.iloc[:, i]) for i, (label, column) in enumerate(sent.items())]
        pairs = [("index", sent.index, arrived.index), ("columns", sent.columns, arrived.columns), *pairs]
    else:
        at("columns", check_value, sent.columns, arrived.columns)
        pairs = list(zip(sent.columns, sent, arrived))
    for label, was, becomes in pairs:
        at(label, check_column, was, becomes, check_value)


def check_column(sent: Any, arrived: Any, check_value: Callable[[Any, Any], None]) -> None:
    if sent.dtype != arrived.dtype:
        advice = f"tz_convert({str(arrived.dtype.tz)!r})" if hasattr(arrived.dtype, "tz") else "another dtype"
        raise Refused(f"has the dtype {sent.dtype}, but would arrive as {arrived.dtype}: use {advice}")
    if str(sent.dtype) == "object":
        check_value(sent.tolist(), arrived.tolist())
    elif not sent.equals(arrived):
        raise Refused("would arrive with other values")
