"""The history leaves out a large result, so an answer has a second form only if a gateway cannot make that."""

import dataclasses
from pathlib import Path
from typing import Any, Union

import pydantic
import pytest

from tandem import _own_json
from tandem._values import Codec


class Person(pydantic.BaseModel):
    name: str


@dataclasses.dataclass
class Pet:
    name: str


def own_parts(annotation, value):
    codec, parts = Codec("result", annotation), []
    return _own_json.parts_for(codec, value, codec.write(value, parts, with_secrets=True), parts)


@pytest.mark.parametrize(("annotation", "value"), [(list[Union[Person, Pet]], [Pet("a")]), (Any, [Path("a")])])
def test_the_name_of_a_class_needs_no_second_form(annotation, value):
    assert own_parts(annotation, value) == []


def test_a_number_of_numpy_has_its_own_form():
    numpy = pytest.importorskip("numpy")
    assert own_parts(Any, {"a": numpy.datetime64("2026-01-02")}) != []
