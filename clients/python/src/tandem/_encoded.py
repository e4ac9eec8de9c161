"""Finds the bytes that pydantic has encoded already, as for Base64Bytes. Plain JSON has them as that text."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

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
        if isinstance(data, bytes):
            return self._text(data, members)
        inners = [[*self._layers(member)][-1] for member in members]
        if isinstance(data, dict):
            if len(inners) > 1:
                inners = [inner for inner in inners if self._may_have_written(data, inner)] or inners
            return {key: at(key, self.as_text, item, _of_member(inners, key)) for key, item in data.items()}
        lists = [inner for inner in inners if inner["type"] in _LISTS]
        items = [at(i, self.as_text, item, [_item_schema(each, i) for each in lists]) for i, item in enumerate(data)]
        return _sets.ordered(_schema.flatten(items, self._declared)) if isinstance(data, SETS) else items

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
