"""The source that a plan compiles: names stay text, and its shortcuts for many items change no outcome."""

from typing import Optional, Union

import pydantic
import pytest
from test_plans import assert_agree, assert_read_alike, both

from tandem._values import Codec


class Unquoted(str):
    def __repr__(self):
        return "1 / 0"


@pytest.mark.parametrize("text", ["'", '"', "\\", "{}", "{x}", "a'] = 1 / 0 #", "class", "walk", "\ufb01"])
def test_names_and_aliases_stay_text(text):
    kind = pydantic.create_model("Named", item=(int, pydantic.Field(alias=text)))
    kind.__name__ = Unquoted(text)
    plan = Codec("x", Union[kind, int])._plan
    assert plan.write(kind(**{text: 1}), []) == {text: 1, "$fields.note": {"class": text}}


@pytest.mark.parametrize("usual", [1, 0.5, "a"])
@pytest.mark.parametrize("odd", [None, True, 0, float("inf"), "\xe9", "\ud800", "$a"], ids=ascii)
def test_one_odd_item_among_many(usual, odd):
    kind, items = type(usual), [usual] * 30 + [odd]
    for annotation, value in [
        (list[tuple[int, kind]], [(1, item) for item in items]),
        (list[Optional[kind]], items),
        (list[list[kind]], [[item] for item in items]),
        (list[list[kind]], [[usual]] * 30 + [(odd,)]),
        (dict[str, list[kind]], {str(i): [item] for i, item in enumerate(items)}),
        (dict[str, kind], dict.fromkeys([*map(str, range(30)), odd], usual)),
    ]:
        assert_agree(codecs := both(annotation), value)
        assert_read_alike(codecs, value, [])


def test_many_rows_are_copied():
    value = {str(i): [i] for i in range(30)}
    data = Codec("x", dict[str, list[int]]).write(value, [])
    value["0"].clear()
    assert data["0"] == [0]
