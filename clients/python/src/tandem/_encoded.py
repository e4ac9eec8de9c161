"""Finds the values that have an encoding of pydantic, such as Base64Bytes and Json. Each is encoded only once."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from pydantic_core import to_jsonable_python

from . import _schema, _sets
from ._classes import Declared, encoder_of, is_users
from ._marks import COLLECTIONS, SETS
from ._tagged import Refused, at, attempt
from ._written import _DICTS, _FIELDS, _LISTS, Restorer, _item_schema, _written_fields


class Encoded(Restorer):
    """Walks through pydantic's dump of a value beside its schema."""

    def __init__(self, whole: Any, declared: Mapping[type, Declared]) -> None:
        super().__init__(whole, lambda _, fields: fields)
        self._declared = declared
        self.schema = _item_schema([*self._layers(whole)][-1], 0)  # whole is that of a tuple with one value.

    def encoder(self, schema: Any) -> Any:
        """Returns the encoder of the bytes that schema is about, or None."""
        return next(filter(None, map(encoder_of, self._layers(schema))), None)

    def as_text(self, data: Any, schemas: list[Any]) -> Any:
        """Returns data with text in place of those bytes. One of schemas has written it."""
        if not isinstance(data, (bytes, dict, *COLLECTIONS)):
            return data
        members = [member for schema in schemas for member in self._members(schema)]
        inners = self._inners(members)
        if {inner["type"] for inner in inners} == {"json"}:  # pydantic reads the bytes in it as text, too.
            return attempt("has no form in JSON", to_jsonable_python, data)
        if isinstance(data, bytes):
            return self._text(data, members)
        parts = {key: at(key, self.as_text, item, below) for key, item, below in self._parts(data, inners)}
        if isinstance(data, dict):
            return parts
        items = list(parts.values())
        return _sets.ordered(_schema.flatten(items, self._declared)) if isinstance(data, SETS) else items

    def check_json(self, data: Any, schemas: list[Any]) -> None:
        """Refuses text as the value of a Json. A function would take it for the JSON of another value."""
        inners = self._inners([member for schema in schemas for member in self._members(schema)])
        forms = {inner["type"] for inner in inners}
        if isinstance(data, str) and "json" in forms and "str" not in forms:
            raise Refused("is text in a Json, which a function would decode again: send model_dump(round_trip=True)")
        if isinstance(data, (dict, list)):
            for key, item, below in self._parts(data, inners):
                at(key, self.check_json, item, below)

    def _inners(self, members: list[Any]) -> list[Any]:
        return [[*self._layers(member)][-1] for member in members]

    def _parts(self, data: Any, inners: list[Any]) -> Iterator[tuple[Any, Any, list[Any]]]:
        """Returns the key and the value of each member or item of data, and the schemas that may have written it."""
        if not isinstance(data, dict):
            lists = [inner for inner in inners if inner["type"] in _LISTS]
            return ((i, item, [_item_schema(each, i) for each in lists]) for i, item in enumerate(data))
        if len(inners) > 1:
            inners = [inner for inner in inners if self._may_have_written(data, inner)] or inners
        return ((key, item, _of_member(inners, key)) for key, item in data.items())

    def _text(self, data: bytes, members: list[Any]) -> bytes | str:
        of_bytes = [member for member in members if [*self._layers(member)][-1]["type"] == "bytes"]
        are_encoded = {self.encoder(member) is not None for member in of_bytes}
        if len(are_encoded) > 1:
            raise Refused("may be bytes or their encoded text, and JSON has one form for both: annotate it with one")
        text: bytes | str = attempt("has an encoder that writes no text", data.decode) if any(are_encoded) else data
        return text

    def _members(self, schema: Any) -> Iterator[Any]:
        """Yields schema, or what writes in its place: the members of a union, or the result of a serializer."""
        layers = list(self._layers(schema))
        for serializer in (layer.get("serialization", {}) for layer in layers):
            if serializer.get("type") == "function-plain" and is_users(serializer.get("function")):
                yield serializer.get("return_schema")
                return
        if not (choices := layers[-1].get("choices")):
            yield schema
            return
        for choice in choices.values() if isinstance(choices, dict) else choices:
            member = choice[0] if type(choice) is tuple else choice
            yield from self._members(member) if isinstance(member, dict) else ()


def _of_member(schemas: list[Any], key: Any) -> list[Any]:
    """Returns the schemas that may have written the member key of a dict."""
    found = []
    for schema in schemas:
        if schema["type"] in _DICTS:
            found.append(schema.get("values_schema"))
        elif schema["type"] in _FIELDS:
            written = {name: field["schema"] for name, (_, field) in _written_fields(schema)[0].items()}
            for field in schema.get("computed_fields", ()):
                written[field.get("alias", field["property_name"])] = field["return_schema"]
            found.append(written.get(key, schema.get("extras_schema")))
    return found
