"""A value arrives equal or fails by name, also if the two sides have different versions of its class."""

import contextlib
import dataclasses
import enum
import json
import random
from datetime import date
from typing import Annotated, Optional, Union

import drawn
import pydantic
import pytest
from drawn import BUILT_IN, OF_ANNOTATIONS, answer, exactly, generate, send, signature
from typing_extensions import TypedDict

import tandem
from tandem import _raised
from tandem._values import Codec


def model(name, fields, **config):
    """fields has the annotation and the default of each, which is ... if there is none."""
    return pydantic.create_model(name, __config__={"arbitrary_types_allowed": True, **config}, **fields)


def dataclass(name, fields):
    return dataclasses.make_dataclass(name, [(n, a) if d is ... else (n, a, d) for n, (a, d) in fields.items()])


def typed_dict(name, fields):
    return TypedDict(name, {n: a for n, (a, _) in fields.items()})


def build(kind, **fields):
    return getattr(kind, "model_construct", kind)(**fields)


def nest(seed, kind, value):
    """Puts a value into others, the same for each seed. Returns the annotation, the value, and the path to it."""
    r, path = random.Random(seed), ""
    for depth in range(r.randrange(3)):
        outer = r.choice([model, dataclass, typed_dict])(f"Outer{depth}", {"inner": (kind, ...)})
        ways = (list[kind], [value], "[0]"), (dict[int, kind], {7: value}, "[7]"), (Optional[kind], value, "")
        kind, value, step = r.choice([*ways, *[(outer, build(outer, inner=value), ".inner")] * 3])
        path = step + path
    return kind, value, path


def warns_of_b():
    return pytest.warns(UserWarning, match=r"Request\.b in the result of function is unknown")


# The field of the sender, what the sender sets, the field of the receiver, and what arrives, unless it fails.
CHANGES = [
    ({"b": (bool, False)}, {"b": True}, {}, None),
    ({"b": (bool, True)}, {"b": False}, {}, None),
    ({"b": (int, 1)}, {"b": 2}, {"c": (int, 1)}, None),
    ({}, {}, {"b": (int, ...)}, None),
    ({"b": (str, ...)}, {"b": "1"}, {"b": (int, ...)}, None),
    ({"b": (str, ...)}, {"b": "2026-01-02T00:00:00+02:00"}, {"b": (date, ...)}, None),
    ({"b": (int, ...)}, {"b": 2**53 + 1}, {"b": (float, ...)}, None),
    ({"b": (list[int], ...)}, {"b": [1, 1]}, {"b": (set[int], ...)}, None),
    ({"b": (str, ...)}, {"b": "A"}, {"b": (Annotated[str, pydantic.AfterValidator(str.lower)], ...)}, None),
    ({"b": (int, ...)}, {"b": 1}, {"b": (Optional[int], None)}, {"b": 1}),
    ({"b": (bool, True)}, {}, {}, None),
    ({"b": (bool, False)}, {}, {}, {}),
    ({"b": (int, 1)}, {}, {"b": (int, 2)}, {"b": 1}),
    ({}, {}, {"b": (int, 2)}, {"b": 2}),
]


@pytest.mark.parametrize("seed", range(3))
def test_drawn_versions(seed):
    r = random.Random(seed)
    for ours, given, theirs, as_argument in CHANGES * 3:
        a, x = generate(r, r.randrange(2), {**BUILT_IN, **OF_ANNOTATIONS})
        form = r.choice([model, dataclass, typed_dict] if given and "c" not in theirs else [model, dataclass])
        old, new = (form("Request", {"a": (a, ...), **fields}) for fields in (ours, theirs))
        position, (carry, name) = r.random(), r.choice([(send, "x"), (answer, "result")])
        is_dropped = carry is answer and "b" not in theirs
        arrives = {} if is_dropped else as_argument
        want = None if arrives is None else build(new, a=x, **arrives)
        if want is not None and form is model:
            want.model_fields_set.intersection_update({"a", *given})
        annotation, value, path = nest(position, old, build(old, a=x, **given))
        other, want, _ = nest(position, new, want)
        if arrives is not None:
            with warns_of_b() if is_dropped else contextlib.nullcontext():  # Any other warning is an error.
                assert exactly(carry(annotation, value, other)) == exactly(want)
            continue
        with pytest.raises(tandem.BadValue) as caught:
            carry(annotation, value, other)
        assert caught.value.field == f"{name}{path}.b", caught.value


@pytest.mark.parametrize("is_exact", [True, False])
@pytest.mark.parametrize("form", [model, dataclass, typed_dict])
def test_the_class_decides_about_an_unknown_field_of_a_result(form, is_exact):
    ours = form("Request", {"a": (int, ...), "b": (int, ...)})

    def check(**config):
        fields = {"a": (int, ...)}
        kind = model("Request", fields, **config) if form is model else form("Request", fields)
        kind.__pydantic_config__ = config
        message = signature(ours).write_result(ours(a=1, b=2), is_exact)
        assert signature(kind).read_result(message, is_exact) == kind(a=1)

    with warns_of_b():
        check()
    check(extra="ignore")
    with pytest.raises(tandem.BadValue, match=r"result\.b "):
        check(extra="forbid")


def test_a_result_drops_a_field_of_an_unknown_class_but_no_key_of_a_dict():
    fields = {"a": (pydantic.SecretStr, ...)}
    ours, theirs = model("Request", {**fields, "b": (drawn.Color, ...)}), model("Request", fields)
    with warns_of_b():
        assert answer(ours, ours(a="a", b=1), theirs) == theirs(a="a")
    with pytest.raises(tandem.BadValue):
        answer(dict, {1: 0, "1": 0}, dict[int, int])


@pytest.mark.parametrize("form", [model, dataclass])
def test_a_new_member_of_a_union_is_not_taken_for_another(form):
    show, delete = (form(name, {"folder": (str, ...)}) for name in ("Show", "Delete"))
    for annotation in Union[show, delete], Union[delete, show, None]:
        with pytest.raises(tandem.BadValue, match="x has the type Show"):
            send(annotation, show(folder="a"), delete)


def test_a_validator_can_rename_a_field_in_place():
    def rename(data):
        data["email"] = data.pop("mail")
        return data

    ours, theirs = (model("User", {name: (str, ...)}) for name in ("mail", "email"))
    for carry in send, answer:
        assert carry(ours, ours(mail="a"), Annotated[theirs, pydantic.BeforeValidator(rename)]).email == "a"


def test_a_class_can_take_an_old_name_and_ignore_new_results():
    ours = model("User", {"mail": (str, ...)})
    renamed = model("User", {"email": (str, pydantic.Field(validation_alias=pydantic.AliasChoices("email", "mail")))})
    assert send(ours, ours(mail="a"), renamed).email == "a"
    tolerant = model("User", {}, extra="ignore")
    assert answer(ours, ours(mail="a"), tolerant) == tolerant()
    with pytest.raises(tandem.BadValue, match=r"x\.mail is unknown"):
        send(ours, ours(mail="a"), tolerant)


@pytest.mark.parametrize("form", [model, dataclass, typed_dict])
def test_plain_json_loses_no_field(form):
    def read(annotation):
        return signature(list[annotation]).read_arguments({"x": [{"a": 1, "dry_run": True}]})[1]["x"][0]

    kind = form("Request", {"a": (int, ...)})
    with pytest.raises(tandem.BadValue, match=r"x\[0\]\.dry_run is unknown"):
        read(Optional[kind])
    assert read(Annotated[kind, pydantic.BeforeValidator(lambda data: {"a": len(data)})]) == kind(a=2)
    assert read(model("Request", {"a": (int, ...)}, extra="ignore")).a == 1


def test_notes_have_a_form_that_released_packages_pass_over():
    lax, forbidding = (model("Patch", {"a": (int, 1)}, extra=extra) for extra in (None, "forbid"))
    assert lax(**signature(lax).write_result(lax(), True)) == lax(a=1)
    assert dict(signature(forbidding).write_result(forbidding(), True)["$dict"]) == {"a": 1}


def test_an_enum_that_equals_its_text_keeps_the_form_that_released_packages_read():
    size = enum.Enum("Size", {"BIG": "big"}, type=str)
    assert signature(Union[size, str]).write_result(size.BIG, True) == "big"


def test_a_model_with_unset_fields_passes_a_serializer():
    patch = model("Patch", {"a": (int, 1), "b": (int, 2)})
    assert exactly(send(pydantic.Json[patch], patch(a=1))) == exactly(patch(a=1))
    as_text = pydantic.PlainSerializer(lambda value: value.model_dump_json())
    own = Annotated[patch, as_text, pydantic.BeforeValidator(json.loads)]
    assert signature(own).write_result(patch(), is_exact=False) == '{"a":1,"b":2}'
    photo = model("Photo", {"data": (bytes, b""), "n": (Annotated[int, pydantic.PlainSerializer(str, str, "json")], 1)})
    assert signature(photo).write_result(photo(), is_exact=False) == {"data": "", "n": "1"}


def test_an_exception_with_an_unknown_field_keeps_its_class():
    class RejectedError(Exception):
        request: model("Request", {"a": (int, ...)})

    remote = tandem.RemoteError("no")
    remote.type = "RejectedError"
    remote.traceback = _raised._DETAILS + json.dumps({"args": [], "request": {"a": 1, "b": 2}})
    with pytest.warns(UserWarning, match=r"Request\.b in the exception"):
        assert _raised.restore(remote, {remote.type: RejectedError}).request.a == 1


@pytest.mark.usefixtures("command")
def test_plain_and_remote_calls_agree():
    with tandem.local(drawn.app):
        assert drawn.differences() == []  # The worker is idle.
        assert drawn.differences.options(timeout=300).remote() == []  # The only worker is the caller.


def nested_set(fields, rows):
    """Returns the annotation and the value of a set of records, each of which holds a record with these fields."""
    inner = model("Inner", fields, frozen=True)
    outer = model("Outer", {"inner": (inner, ...)}, frozen=True)
    return set[outer], {outer(inner=inner(a=a, b=b)) for a, b in rows}


@pytest.mark.parametrize(
    "theirs",
    [
        {"b": (int, ...), "a": (int, ...)},
        {"a": (float, ...), "b": (float, ...)},
        {"new": (int, 0), "b": (int, ...), "a": (int, ...)},
    ],
)
def test_set_of_nested_records(theirs):
    rows = [(1, 2), (2, 1), (1, 20)]
    ours, sent = nested_set({"a": (int, ...), "b": (int, ...)}, rows)
    annotation, wanted = nested_set(theirs, rows)
    data = Codec("x", ours).write(sent, [])
    assert Codec("x", annotation).read(data, []) == wanted

    limited, _ = nested_set({**theirs, "b": (Annotated[int, pydantic.AfterValidator(lambda b: min(b, 9))], ...)}, [])
    with pytest.raises(tandem.BadValue, match=r"x\.inner\.b would arrive changed"):
        Codec("x", limited).read(data, [])
