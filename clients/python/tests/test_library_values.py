"""What has arrived with an earlier release arrives."""

from collections.abc import Iterator
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Annotated, Any
from uuid import UUID

import numpy as np
import pandas as pd
import pydantic
import pytest
from drawn import answer, carried, send, signature
from library_values import LIBRARIES, NOON, Cat, Counted, positions, serialized

import tandem
from tandem._signature import Signature


def stream(annotation: Any, value: Any) -> Any:
    def function() -> Iterator[annotation]:
        yield value

    both = Signature(function)
    return both.read_result(carried(both.write_result(value, True)))


def innermost(position: str, value: Any) -> Any:
    if position == "alone":
        return value
    if position == "containers":
        return value["a"][0]
    return value["field"] if position == "typed dict" else value.field


@pytest.mark.parametrize("library", LIBRARIES)
def test_values_of_libraries_arrive_equal(library):
    for annotation, value in library():
        for position, pair in positions(annotation, value).items():
            for carry in (send, answer, stream) if position == "alone" else (send, answer):
                arrived = innermost(position, carry(*pair))
                is_equal = value.equals(arrived) if hasattr(value, "equals") else value == arrived
                assert is_equal, (annotation, position, carry)


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("2024-05-06T12:00:00Z", NOON),
        ("2024-05-06", date(2024, 5, 6)),
        ("07:08:09", time(7, 8, 9)),
        ("PT1H", timedelta(hours=1)),
        ("30", 30.0),  # A Fraction.
        ("30", 30 + 0j),
        ("1.10", Decimal("1.10")),
        (str(UUID(int=7)), UUID(int=7)),
    ],
)
def test_the_text_that_released_packages_send_for_a_subclass_arrives(text, value):
    kind = type(value)
    assert send(Any, text, kind) == answer(Any, text, kind) == value
    assert send(Any, {text: {text}}, dict[kind, set[kind]]) == {value: {value}}


def test_a_validator_can_move_such_text_to_another_zone():
    in_utc = Annotated[datetime, pydantic.AfterValidator(lambda at: at.astimezone(NOON.tzinfo))]
    assert send(str, "2024-05-06T14:00:00+02:00", in_utc) == NOON


def test_text_that_would_lose_something_is_refused():
    midnight = Annotated[datetime, pydantic.AfterValidator(lambda at: at.replace(hour=0))]
    times = ("2024-05-06T12:00:00.000000001", datetime), ("2024-05-06T12:00:00", midnight)
    for text, annotation in *times, ("007", float), (str(2**53 + 1), float):
        with pytest.raises(tandem.BadValue, match="would arrive changed"):
            send(str, text, annotation)


def test_a_subclass_has_the_tag_that_released_packages_expect():
    assert signature(datetime).write_result(pd.Timestamp(NOON), True) == signature(datetime).write_result(NOON, True)


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (pydantic.StrictInt, np.True_),
        (Counted, Counted(True, 1)),
    ],
)
def test_the_sender_refuses_what_cannot_arrive_and_blames_no_version(annotation, value):
    with pytest.raises(tandem.BadValue) as caught:
        signature(annotation).write_arguments([value], {})
    assert "version" not in str(caught.value)


def test_a_receiver_refuses_a_bool_only_where_it_is_strict():
    annotation = tuple[pydantic.StrictInt, int]
    assert send(Any, (1, True), annotation) == (1, 1)
    with pytest.raises(tandem.BadValue, match=r"x\[0\] has the type bool"):
        send(Any, (True, 1), annotation)


def test_a_difference_between_equal_values_is_logged_once(caplog):
    class Kitten(Cat):
        pass

    for _ in range(2):
        send(serialized(Kitten, lambda cat: cat.kind, lambda kind: {"kind": kind}), Kitten())
    assert caplog.text.count("x arrives equal, but Kitten.kind counts as set") == 1
