"""Values in plain JSON, by the cases that all languages share."""

import json
from collections.abc import Callable
from typing import Any

import cases
import pytest

import tandem
from tandem import _wire

KINDS: dict[str, Callable[[str], Any]] = {
    "integer": int,
    "float": float,
    "bytes": bytes.fromhex,
    "plain": json.loads,
    "keys": lambda text: dict.fromkeys(json.loads(text)),
}


def value_of(case: cases.Case) -> Any:
    kind, _, text = case["value"].partition(" ")
    return KINDS[kind](text)


def read(text: bytes) -> list[Any]:
    """Reads text in three ways: as a body, as one frame, and among many frames."""
    reader = _wire.FrameReader()
    reader.feed(b'{"type":"value","value":%b}\n' % text * 2)
    return [_wire.from_json(text), reader.next()["value"], *reader.values()]


def write(value: Any) -> str:
    try:
        return _wire.to_json([value]).decode()[1:-1]
    except ValueError:
        return "refused"


@cases.each("values.txt")
def test_shared_case(case: cases.Case) -> None:
    reads = (case["reads"] or case["json"]).encode()
    if case["value"] == "refused":
        with pytest.raises(json.JSONDecodeError):
            read(reads)
        return
    value = value_of(case)
    if reads:
        assert repr(read(reads)) == repr([value] * 3)
    if writes := case["writes"] or case["json"]:
        normalize = json.loads if case["value"].startswith("plain") else str
        assert normalize(write(value)) == normalize(writes)


def test_values_come_back_from_a_worker_unchanged(client: tandem.Client) -> None:
    values = [value_of(case) for case in cases.read("values.txt") if case["json"]]
    for value in *values, values, "x" * 300_000:
        assert repr(client.call("test/echo", value)) == repr(value)
