"""What libraries return can be returned, or is refused with the code that makes it work."""

import re
from datetime import datetime
from typing import Any

import numpy as np
import pandas as pd
import pytest
from drawn import answer, signature
from library_outputs import LIBRARIES, outputs, sales

import tandem
from tandem import _tagged


def assert_same(sent, arrived):
    if isinstance(sent, np.generic) and not isinstance(arrived, np.generic):
        sent = sent.item()
    assert type(sent) is type(arrived)
    assert getattr(sent, "dtype", None) == getattr(arrived, "dtype", None)
    assert getattr(sent, "shape", None) == getattr(arrived, "shape", None)
    if isinstance(sent, pd.DataFrame):
        pd.testing.assert_frame_equal(sent, arrived, check_exact=True)
    elif hasattr(sent, "equals"):
        assert sent.equals(arrived)
    elif isinstance(sent, dict):
        assert_same(list(sent.items()), list(arrived.items()))
    elif isinstance(sent, (list, tuple, np.ndarray)):
        assert len(sent) == len(arrived)
        for pair in zip(sent, arrived):
            assert_same(*pair)
    else:
        assert repr(sent) == repr(arrived) or sent == arrived


@pytest.mark.parametrize("library", LIBRARIES)
def test_outputs_arrive_with_and_without_an_annotation(library):
    for expression, value in outputs(library).items():
        print(expression)  # A failure shows the last one.
        for annotation in Any, type(value):
            assert_same(value, answer(annotation, value))


@pytest.mark.parametrize("value", [pd.NaT, pd.Timestamp(1)])
def test_a_time_that_no_datetime_can_stand_for_keeps_its_class(value):
    assert_same(value, answer(datetime, value))


def test_what_released_packages_read_gets_no_new_name():
    pytest.importorskip("pyarrow")
    frame = sales().astype({"shop": "category", "price": "category", "n": "int64[pyarrow]"})
    message = signature(tuple[Any, datetime, Any]).write_result((frame, frame.day[0], np.int8(1)), True)
    assert re.findall(r"\$is:([\w.]+)", str(_tagged.unpack(message)[0])) == ["pandas.DataFrame"]


def test_other_languages_get_predictions_and_records():
    value = [np.array(["a"], dtype=object), {"day": pd.Timestamp("2024-01-02")}]
    assert signature(Any).write_result(value, False) == [["a"], {"day": "2024-01-02T00:00:00"}]
    with pytest.raises(tandem.BadValue, match=r"result\[0\] is NaT.*notna"):
        signature(Any).write_result([pd.NaT], False)


@pytest.mark.parametrize(
    ("annotation", "value", "advice"),
    [
        (list[str], np.array(["a"], dtype=object), "value.tolist()"),
        (Any, np.ma.array([1]), "value.filled()"),
        (Any, object(), "app.type(object, write="),
        (Any, pd.date_range("2024", periods=2, freq=pd.DateOffset(months=1)), "index.freq = None"),
        (Any, pd.date_range("2024", periods=2, tz="dateutil/Asia/Tokyo"), "tz_convert('Asia/Tokyo')"),
    ],
)
def test_a_refusal_says_what_works(annotation, value, advice):
    pytest.importorskip("pyarrow")
    with pytest.raises(tandem.BadValue, match=re.escape(advice)):
        answer(annotation, value)


def test_large_objects_without_bytes_are_refused():
    index = {"names": [None], "range": [0, 10**7, 1]}
    for message in {"$is:numpy.ndarray": [[], [10**7, 0], False]}, {"$is:pandas.Index": [index]}:
        with pytest.raises(tandem.BadValue, match="empty items"):
            signature(Any).read_result(message)
