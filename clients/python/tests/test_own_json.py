"""An answer with tags says only what differs for other languages, and stays what earlier releases have stored."""

import base64
import dataclasses
import json
import math
import os
import zlib
from pathlib import Path
from typing import Annotated, Any, Union

import pydantic
import pytest

from tandem import _own_json, _tagged, _wire
from tandem._values import Codec


class Person(pydantic.BaseModel):
    name: str


@dataclasses.dataclass
class Pet:
    name: str


class Text(pydantic.BaseModel):
    text: str

    @pydantic.computed_field
    @property
    def size(self) -> int:
        return len(self.text)


class Salted(Text):
    @pydantic.computed_field
    @property
    def salt(self) -> str:
        return os.urandom(10000).hex()


class Hidden(Salted):
    text: Annotated[str, pydantic.PlainSerializer(lambda _: "****", when_used="json")]


def stored(annotation, value):
    """Returns the answer without the addition, and with it."""
    codec, parts = Codec("result", annotation), []
    data = codec.write(value, parts, with_secrets=True)
    return _tagged.pack(data, parts), _own_json.pack(codec, value, data, parts)


def own_form(record):
    return json.loads(zlib.decompress(base64.b64decode(record.pop(_tagged.NOTE)["json"])))


@pytest.mark.parametrize(
    ("annotation", "value"), [(list[Union[Person, Pet]], [Pet("a")]), (Any, [Path("a")]), (list[float], [math.nan])]
)
def test_most_answers_need_no_addition(annotation, value):
    bare, message = stored(annotation, value)
    assert message == bare


def test_a_value_that_its_annotation_converts_is_stored_converted():
    assert _wire.to_json(stored(list[float], [True, 2])[1]) == b"[1.0,2.0]"


def test_a_number_of_numpy_has_its_own_form():
    numpy = pytest.importorskip("numpy")
    data, _ = _tagged.unpack(stored(Any, {"a": numpy.datetime64("2026-01-02")})[1])
    assert own_form(data) == {"plain": {"a": "2026-01-02"}}


def test_the_first_record_notes_what_differs():
    bare, message = stored(dict[str, Text], {"a": Text(text="a" * 500000), "b": Text(text="")})
    assert own_form(message["a"]) == {"patch": {"a": {"size": [500000]}, "b": {"size": [0]}}}
    assert message == bare


@pytest.mark.parametrize(("limit", "form"), [(8 << 20, "patch"), (1000, "refused")])
def test_only_its_own_size_limits_an_addition(monkeypatch, limit, form):
    monkeypatch.setattr(_own_json, "_MAX_OWN", limit)
    _, message = stored(Hidden, Hidden(text="a" * ((512 << 10) - 1000)))
    assert own_form(message).keys() == {form}


def test_computed_fields_beyond_that_size_are_left_out(monkeypatch):
    monkeypatch.setattr(_own_json, "_MAX_OWN", 1000)
    bare, message = stored(Salted, Salted(text="a"))
    assert message == bare
