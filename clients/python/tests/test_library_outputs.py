"""What libraries return can be returned, or is refused with the code that makes it work."""

import re
from datetime import datetime
from types import MappingProxyType
from typing import Annotated, Any, Union

import numpy as np
import pandas as pd
import pydantic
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


TO_TIME = pydantic.BeforeValidator(pd.Timestamp)
AS_TEXT = pydantic.PlainSerializer(lambda time: time.isoformat())
TO_INDEX = pydantic.BeforeValidator(lambda items: pd.Index(items))
AS_LIST = pydantic.PlainSerializer(lambda index: index.tolist(), when_used="json")


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (Annotated[pd.Timestamp, TO_TIME], pd.Timestamp("2024")),
        (Annotated[pd.Timestamp, TO_TIME, AS_TEXT], pd.Timestamp("2024", tz="Asia/Tokyo")),
        (Annotated[pd.Index, TO_INDEX, AS_LIST], pd.Index([1], dtype="int8")),
        (Union[np.float64, float], np.float64(1)),
    ],
)
def test_what_its_annotation_converts_gets_no_new_name_beside_a_secret(annotation, value):
    both, sent = signature(tuple[annotation, pydantic.SecretStr]), (value, pydantic.SecretStr("a"))
    message = both.write_result(sent, True)
    assert re.findall(r"\$is:([\w.]+)", str(_tagged.unpack(message)[0])) == ["SecretStr"]
    assert both.read_result(message) == sent


def test_a_tuple_that_a_released_package_sends_as_a_list_is_read():
    message = _tagged.pack(["2024-01-01T00:00:00", {"$is:SecretStr": {"$secret": 0}}], [b'"a"'])
    arrived = signature(tuple[Annotated[pd.Timestamp, TO_TIME], pydantic.SecretStr]).read_result(message)
    assert arrived == (pd.Timestamp("2024"), pydantic.SecretStr("a"))


@pytest.mark.parametrize("dtype", ["M8[s/0]", [["a", "m8[s/0]"]], [["a", "i8", "M8[s/0]"]]])
def test_a_dtype_that_would_crash_numpy_is_refused(dtype):
    with pytest.raises(tandem.BadValue, match="no valid dtype"):
        signature(Any).read_result(_tagged.pack({"$array": [0, [0], dtype]}, [b""]))


def test_other_languages_get_predictions_and_records():
    value = [np.array(["a"], dtype=object), {"day": pd.Timestamp("2024-01-02")}]
    assert signature(Any).write_result(value, False) == [["a"], {"day": "2024-01-02T00:00:00"}]
    with pytest.raises(tandem.BadValue, match=r"result\[0\] is NaT.*notna"):
        signature(Any).write_result([pd.NaT], False)


@pytest.mark.parametrize(
    ("annotation", "value", "advice"),
    [
        (list[str], np.array(["a"], dtype=object), "value.tolist()"),
        (Any, np.ma.array([1]), "value.tolist()"),
        (Any, sales().groupby("shop"), "list(value)"),
        (Any, MappingProxyType({}), "dict(value.items())"),
        (dict, sales().n, "type Series: convert it, or annotate it with Any"),
        (pd.Timestamp, pd.NaT, "type NaTType: convert it, or annotate it with Any"),
        (Any, object(), "app.type(object, write="),
        (Any, pd.date_range("2024", periods=2, freq=pd.DateOffset(months=1)), "index.freq = None"),
        (Any, pd.date_range("2024", periods=2, tz="dateutil/Asia/Tokyo"), "tz_convert('Asia/Tokyo')"),
    ],
)
def test_a_refusal_says_what_works(annotation, value, advice):
    pytest.importorskip("pyarrow")
    with pytest.raises(tandem.BadValue, match=re.escape(advice)):
        answer(annotation, value)


def test_the_refusal_of_a_validator_advises_no_conversion():
    def check(labels):
        raise ValueError("too few labels")

    with pytest.raises(tandem.BadValue, match="too few labels") as refusal:
        answer(Annotated[Any, pydantic.AfterValidator(check)], np.array(["a"], dtype=object))
    assert "convert it" not in str(refusal.value)


def objects(*items):
    return {"$is:numpy.ndarray": [list(items), [len(items)], False]}


@pytest.mark.parametrize(
    ("name", "content", "why"),
    [
        ("numpy.ndarray", [[], [10**7, 0], False], "empty items"),
        ("numpy.ndarray", [[objects("a")], [1], True], "wants str"),
        ("numpy.generic", [objects(1)], "would arrive as ndarray"),
        ("pandas.Index", [{"names": [None], "range": [0, 10**7, 1]}], "to_numpy"),
        ("pandas.Period", [1, "1" * 100], "no valid frequency"),
        ("pandas.Timestamp", ["now", "s", None], "wants int"),
        ("pandas.StringArray", [objects(["a"]), "python", {"$is:pandas.NAType": []}], "wants str"),
        ("pandas.Categorical", [[0], ["a"], False], "wants Index"),
        ("pandas.SparseArray", [objects(1), [[1], [2]]], "wants a scalar"),
        ("pandas.SparseArray", [["a", "bc"], 0], "wants an array"),
    ],
)
def test_content_that_no_sender_writes_is_refused(name, content, why):
    with pytest.raises(tandem.BadValue, match=why):
        signature(Any).read_result({f"$is:{name}": content})


@pytest.mark.parametrize("columns", [{}, {"a": [1, 2]}])
def test_a_column_that_is_too_short_is_not_filled_up(columns):
    pytest.importorskip("pyarrow")
    data, parts = _tagged.unpack(signature(Any).write_result(pd.DataFrame(columns, index=range(2)), True))
    data["$is:pandas.DataFrame"]["objects"] = {"0": [1]}
    with pytest.raises(tandem.BadValue, match="does not fit"):
        signature(Any).read_result(_tagged.pack(data, parts))
