"""Data frames, and the classes that an app declares."""

import dataclasses
import math
import sys
from datetime import date
from decimal import Decimal
from typing import Any, Optional, Union

import drawn
import pandas as pd
import pytest
from drawn import Money, answer, exactly, send, signature

import tandem
from tandem import _tagged


@dataclasses.dataclass
class Bill:
    total: Optional[Money]


@pytest.mark.parametrize(
    ("annotation", "value"), [(Bill, Bill(Money(1))), (Any, {"a": Money(1)}), (list[Union[int, Money]], [1, Money(1)])]
)
def test_declared_types_travel_anywhere(annotation, value):
    assert exactly(send(annotation, value, declared=drawn.app._types)) == exactly(value)
    with pytest.raises(tandem.BadValue, match=r"app\.type"):
        send(annotation, value)


def test_other_languages_use_the_written_form():
    bill = signature(Bill, drawn.app._types)
    assert bill.read_arguments({"x": {"total": 5}})[1]["x"].total.cents == 5
    assert bill.read_arguments({"x": {"total": None}})[1]["x"].total is None
    assert bill.write_result(Bill(Money(5)), is_exact=False) == {"total": 5}
    assert bill.output_schema()["properties"]["total"]["anyOf"] == [{"type": "integer"}, {"type": "null"}]
    with pytest.raises(tandem.BadValue, match=r"x\.total cannot be read"):
        bill.read_arguments({"x": {"total": "much"}})


def test_a_declaration_that_loses_something_fails_by_name():
    app = tandem.App("ranges")
    app.type(range, write=len, read=range)
    with pytest.raises(tandem.BadValue, match=r"x\[1\] would arrive with another value"):
        send(Any, [range(3), range(1, 3)], declared=app._types)


@pytest.fixture
def arrow():
    return pytest.importorskip("pyarrow")


def test_pandas(arrow):
    columns = {
        "number": [1.5, math.nan],
        "text": ["a", math.nan],
        "objects": pd.Series(["a", "b"], dtype=object),
        "lists": [[1], {"a": Decimal(1)}],
        "kind": pd.Categorical(["b", "a"], ["b", "a", "c"], ordered=True),
        "count": pd.array([1, None], "Int8"),
        7: pd.date_range("2026-01-01", periods=2, tz="Europe/Berlin"),
    }
    whole = pd.DataFrame(columns)
    whole.attrs["unit"] = "kg"
    indexed = whole.set_index(["kind", "text"]), whole.set_axis(columns[7])
    for frame in whole, whole[[]], whole[["count", "count"]], whole[:0], pd.DataFrame(), *indexed:
        arrived = send(pd.DataFrame, frame)
        pd.testing.assert_frame_equal(arrived, frame, check_exact=True)
        assert arrived.attrs == frame.attrs
    series = answer(Any, {"a": whole["number"]})["a"]
    pd.testing.assert_series_equal(series, whole["number"])
    series.iloc[0] = 2  # It can be changed.
    with pytest.raises(tandem.BadValue, match=r"x\.odd\[0\] has the type object"):
        send(Any, pd.DataFrame({"odd": [object()]}))


def test_polars_and_arrow(arrow):
    pl = pytest.importorskip("polars")
    frame = pl.DataFrame({"a": [math.nan, None], "b": [[date.min], []], "c": [{"d": "e"}] * 2, "none": [None] * 2})
    frame = frame.with_columns(kind=pl.Series(["x", "y"], dtype=pl.Enum(["y", "x"])))
    for value in frame, frame["b"], frame[:0], arrow.table({"a": [1, 2]}).slice(1):
        assert send(Optional[type(value)], value).equals(value)
    with pytest.raises(tandem.BadValue, match=r"x\.odd has the dtype Object"):
        send(Any, pl.DataFrame({"odd": [object()]}))


@pytest.mark.parametrize(("compression", "complaint"), [("zstd", "compressed"), (None, "hardly any data")])
def test_arrow_that_would_grow_is_refused(arrow, compression, complaint):
    table, sink = arrow.table({"a": arrow.nulls(10**7)}), arrow.BufferOutputStream()
    with arrow.ipc.new_stream(sink, table.schema, options=arrow.ipc.IpcWriteOptions(compression=compression)) as stream:
        stream.write_table(table)
    message = _tagged.pack({"$is:pyarrow.Table": {"arrow": {"$bytes": 0}}}, [sink.getvalue().to_pybytes()])
    with pytest.raises(tandem.BadValue, match=complaint):
        signature(Any).read_result(message)


def test_frames_ask_for_pyarrow(monkeypatch):
    frame = pd.DataFrame({"a": [1]})
    monkeypatch.setitem(sys.modules, "pyarrow", None)
    with pytest.raises(tandem.BadValue, match=r"x\[0\] is a data frame: install pyarrow"):
        send(Any, [frame])
