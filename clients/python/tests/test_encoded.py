"""A value is encoded once in plain JSON, whoever encodes it."""

import json
from datetime import datetime, time, timedelta, timezone
from typing import Annotated, Any, Literal, Optional, Union

import pydantic
import pytest
from pydantic import Base64Bytes, Base64Str, Base64UrlBytes, BeforeValidator, Json, PlainSerializer

from tandem import BadValue
from tandem._plain import convert
from tandem._values import Codec


class Hex(pydantic.EncoderProtocol):
    @classmethod
    def decode(cls, data: bytes) -> bytes:
        return bytes.fromhex(data.decode())

    @classmethod
    def encode(cls, value: bytes) -> bytes:
        return value.hex().encode()

    @classmethod
    def get_json_format(cls) -> str:
        return "hex"


class Raw(pydantic.BaseModel):
    kind: Literal["raw"] = "raw"
    data: bytes


class Text(pydantic.BaseModel):
    kind: Literal["text"] = "text"
    data: Base64Bytes


HexBytes = Annotated[bytes, pydantic.EncodedBytes(encoder=Hex)]
from_hex = BeforeValidator(lambda value: bytes.fromhex(value) if isinstance(value, str) else value)


@pytest.mark.parametrize(
    ("annotation", "given", "want"),
    [
        (Base64Bytes, b"+/8=", "+/8="),
        (Base64UrlBytes, b"-_8=", "-_8="),
        (Base64Str, "YmlyZA==", "YmlyZA=="),
        (HexBytes, b"fbff", "fbff"),
        (Optional[Base64Bytes], b"+/8=", "+/8="),
        (Union[int, Base64Bytes], b"+/8=", "+/8="),
        (set[Base64Bytes], [b"Yg==", b"YQ=="], ["YQ==", "Yg=="]),
        (dict[str, tuple[bytes, Base64Bytes]], {"a": (b"bird", b"bird")}, {"a": ["YmlyZA==", "bird"]}),
        (
            list[Union[Raw, Text]],
            [Raw(data=b"bird"), Text(data=b"bird")],
            [{"kind": "raw", "data": "YmlyZA=="}, {"kind": "text", "data": "bird"}],
        ),
        (Annotated[bytes, PlainSerializer(lambda data: data.hex()), from_hex], b"\xfb\xff", "fbff"),
        (Annotated[bytes, from_hex, PlainSerializer(bytes.hex, return_type=str)], b"\xfb\xff", "fbff"),
        (Annotated[bytes, from_hex], b"\xfb\xff", "+/8="),
    ],
)
def test_encoded_bytes_in_a_model_arrive_equal(annotation: Any, given: Any, want: Any) -> None:
    model = pydantic.create_model("Doc", data=(annotation, ...), raw=(bytes, b"\xff"))
    value, codec = model(data=given), Codec("x", model)
    plain = json.loads(json.dumps(codec.write_plain(value)))
    assert plain == {"data": want, "raw": "/w=="}
    assert codec.read_answer(plain, set()) == codec.read_plain(plain) == value


@pytest.mark.parametrize("written", ["utf8", "base64", "hex"])
@pytest.mark.parametrize("read", ["utf8", "base64", "hex"])
def test_the_settings_of_a_model_change_no_bytes(written: Any, read: Any) -> None:
    class Doc(pydantic.BaseModel, ser_json_bytes=written, val_json_bytes=read):
        data: bytes

    value, codec = Doc(data=b"\xfb\xff"), Codec("x", Doc)
    assert codec.write_plain(value) == {"data": "+/8="}
    assert codec.read_plain({"data": "+/8="}) == value


def test_whole_bytes_with_another_encoding_are_not_stored_as_base64() -> None:
    codec = Codec("x", HexBytes)
    assert (codec.write_plain(b"\xfb"), codec.read_answer("fb", set()), codec.takes_base64()) == ("fb", b"\xfb", False)


def test_bytes_that_may_or_may_not_be_encoded_are_refused() -> None:
    with pytest.raises(BadValue, match=r"x\[0\] may be bytes or their encoded text"):
        Codec("x", list[Union[bytes, Base64Bytes]]).write_plain([b"bird"])


@pytest.mark.parametrize("is_strict", [False, True])
@pytest.mark.parametrize(
    ("annotation", "text"),
    [
        (Json[Any], '{"a": ["1"]}'),
        (Json[Any], "null"),
        (Json[int], "7"),
        (Json[Text], '{"kind": "text", "data": "bird"}'),
        (Json[list[bytes]], '["bird"]'),
        (Json[list[Base64Bytes]], '["+/8="]'),
        (Optional[Json[list[int]]], "[1]"),
        (Union[int, Json[list[int]]], "[1]"),
    ],
)
def test_a_json_arrives_equal_as_its_value_and_as_its_text(annotation: Any, text: str, is_strict: bool) -> None:
    config = pydantic.ConfigDict(strict=is_strict)
    model = pydantic.create_model("Doc", data=(annotation, ...), raw=(bytes, b"\xff"), __config__=config)
    value, codec = model(data=text), Codec("x", model)
    plain = convert(value, "x")
    assert plain == codec.write_plain(value) == {"data": json.loads(text), "raw": "/w=="}
    assert codec.read_answer(plain, set()) == codec.read_plain(plain) == codec.read_plain({"data": text}) == value


def test_text_in_a_json_is_not_decoded_twice() -> None:
    class Doc(pydantic.BaseModel):
        items: list[Json[Any]]

    value, codec = Doc(items=["1", '"123"']), Codec("x", Doc)
    assert codec.read_answer(codec.write_plain(value), set()) == value
    with pytest.raises(BadValue, match=r"x.items\[1\] is text in a Json"):
        convert(value, "x")
    assert codec.read_plain(convert(value.model_dump(round_trip=True), "x")) == value


@pytest.mark.parametrize("annotation", [Any, list[datetime]])
def test_a_time_whose_offset_has_seconds_keeps_its_instant(annotation: Any) -> None:
    born = datetime(1970, 1, 1, tzinfo=timezone(-timedelta(minutes=44, seconds=30)))
    assert Codec("x", annotation).write_plain([born]) == ["1970-01-01T00:44:30Z"]


@pytest.mark.parametrize("annotation", [Any, dict[datetime, int]])
def test_a_key_whose_offset_has_seconds_keeps_its_instant(annotation: Any) -> None:
    born = datetime(1970, 1, 1, tzinfo=timezone(-timedelta(minutes=44, seconds=30)))
    assert Codec("x", annotation).write_plain({born: 1}) == {"1970-01-01T00:44:30Z": 1}


@pytest.mark.parametrize("annotation", [Any, dict[tuple[str, tuple[datetime]], int]])
def test_a_time_in_a_tuple_that_is_a_key_keeps_its_instant(annotation: Any) -> None:
    born = datetime(1970, 1, 1, tzinfo=timezone(-timedelta(minutes=44, seconds=30)))
    assert Codec("x", annotation).write_plain({("a", (born,)): 1}) == {"a,1970-01-01T00:44:30Z": 1}


def test_a_time_of_day_whose_offset_has_seconds_is_refused() -> None:
    noon = time(12, tzinfo=timezone(-timedelta(minutes=44, seconds=30)))
    for value in noon, {noon: 1}:
        with pytest.raises(BadValue, match="offset has seconds"):
            Codec("x", Any).write_plain(value)
