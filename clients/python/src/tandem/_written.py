"""Turns the plain JSON that a function has answered into what the validation of its result takes.

pydantic writes some values in a form that it does not read: a field with an alias only for writing, a computed field,
a tuple as a key. A run has that form unless Python's own caller has started it, and its readers must not notice.
Whatever is not understood here stays as it is, and validation decides.
"""

from __future__ import annotations

import contextlib
import enum
import json
import re
import sys
from collections.abc import Callable, Iterator
from datetime import date, datetime, timedelta
from typing import Any

import pydantic_core

from . import _schema
from ._classes import is_users, nodes
from ._tagged import DAMAGE, Refused, at, read_decimal

_FIELDS = "model-fields", "dataclass-args", "typed-dict"
_LISTS = "list", "set", "frozenset", "deque", "tuple", "named-tuple", "arguments"
_DICTS = "dict", "ordered-dict", "counter"
_SPECIAL = "enum", "literal", "json", "union", "timedelta", "is-instance"
# The member of a schema that has the schema of its value. The default is "schema".
_INNER = {"lax-or-strict": "lax_schema", "json-or-python": "json_schema", "call": "arguments_schema"}
_DAY = re.compile(r"\d{4}-\d\d-\d\d")


def may_differ(schema: Any) -> bool:
    """Reports whether restore may change anything."""

    def differs(node: dict[str, Any]) -> bool:
        keys = node.get("keys_schema", {}).get("type", "any")
        has_other_name = "serialization_alias" in node or "validation_alias" in node
        is_special = node["type"] in _SPECIAL or node.get("init") is False
        return bool(is_special or has_other_name or node.get("computed_fields") or keys not in ("any", "str", "int"))

    return any(map(differs, nodes(schema)))


class Restorer:
    """make returns the dataclass for its fields, if __init__ does not take all of them."""

    def __init__(self, whole: Any, make: Callable[[type, dict[str, Any]], Any]) -> None:
        self._definitions = {node["ref"]: node for node in nodes(whole) if "ref" in node}
        self._make = make
        self.has_changed = False

    def restore(self, data: Any, schema: Any, config: Any = None) -> Any:
        if data is None:
            return None
        *around, inner = layers = list(self._layers(schema))
        if any(is_users(layer.get("serialization", {}).get("function")) for layer in layers):
            return data
        record = next((layer for layer in around if layer["type"] in ("model", "dataclass")), inner)
        config, form = record.get("config", config) or {}, inner["type"]
        if form in _FIELDS and type(data) is dict:
            fields = self._fields(data, inner, config)
            is_late = any(field.get("init") is False for field in _fields_of(inner).values())
            return self._changed(self._make(record["cls"], fields)) if is_late else fields
        if form in _LISTS and type(data) is list:
            return [at(i, self.restore, item, _item_schema(inner, i), config) for i, item in enumerate(data)]
        if form in _DICTS and type(data) is dict:
            keys, values = inner.get("keys_schema"), inner.get("values_schema")
            return {self._key(key, keys): at(key, self.restore, item, values, config) for key, item in data.items()}
        if form in ("union", "tagged-union"):
            return self._member(data, inner, config)
        if form == "is-instance" and type(data) in (bool, int, float) and _is_array_class(inner["cls"]):
            return self._changed(sys.modules["numpy"].array(data))  # It has no dimensions.
        if form == "json":
            return self._changed(json.dumps(data))
        if form == "timedelta" and type(data) is float and config.get("ser_json_temporal") == "milliseconds":
            return self._changed(timedelta(milliseconds=data))
        return self._choice(data, inner, _json_of)

    def _choice(self, data: Any, schema: Any, write: Callable[[Any], Any]) -> Any:
        """Returns the member of an enum or a literal that is written as data, unless validation finds that itself."""
        choices = _choices_of(schema)
        if any(getattr(choice, "value", choice) == data for choice in choices):
            return data
        return next((self._changed(choice) for choice in choices if write(choice) == data), data)

    def _changed(self, value: Any) -> Any:
        self.has_changed = True
        return value

    def _layers(self, schema: Any) -> Iterator[dict[str, Any]]:
        """Yields schema, and those within it that are about the same value."""
        yield (schema := schema or {"type": "any"})
        if schema["type"] == "definition-ref":
            yield from self._layers(self._definitions.get(schema["schema_ref"]))
        elif schema["type"] != "json" and (inner := schema.get(_INNER.get(schema["type"], "schema"))):
            yield from self._layers(inner)

    def _fields(self, data: dict[str, Any], schema: Any, config: Any) -> dict[str, Any]:
        fields, computed = _written_fields(schema)
        restored = {}
        for key, item in data.items():
            if key in fields:
                name, field = fields[key]
                restored[_read_key(name, field)] = at(key, self.restore, item, field["schema"], config)
            elif key not in computed:
                restored.setdefault(key, item)
        self.has_changed |= list(restored) != list(data)
        return restored

    def _member(self, data: Any, union: Any, config: Any) -> Any:
        """Restores data as the member of a union that has written it, if its form tells."""
        choices = union["choices"].values() if isinstance(union["choices"], dict) else union["choices"]
        schemas = (choice[0] if type(choice) is tuple else choice for choice in choices)
        members = [(schema, [*self._layers(schema)][-1]) for schema in schemas if isinstance(schema, dict)]
        forms = {inner["type"] for _, inner in members}
        if type(data) is str and forms.isdisjoint(("str", "any", "literal", "enum")):
            with contextlib.suppress(*DAMAGE):
                if {"date", "datetime"} <= forms:
                    read = date.fromisoformat if _DAY.fullmatch(data) else _datetime
                    return self._changed(read(data))
                if "decimal" in forms and forms <= {"decimal", "int", "float", "bool", "none"}:
                    return self._changed(read_decimal(data))
        fitting = [schema for schema, inner in members if self._may_have_written(data, inner)]
        is_sure = len(fitting) == 1 and (type(data) in (list, dict) or forms <= {"enum", "literal"})
        return self.restore(data, fitting[0], config) if is_sure else data

    def _may_have_written(self, data: Any, schema: Any) -> bool:
        if choices := _choices_of(schema):
            return data in map(_json_of, choices)
        if schema["type"] not in _FIELDS:
            kinds = _LISTS if type(data) is list else _DICTS if type(data) is dict else ()
            return schema["type"] in (*kinds, "any", "union", "tagged-union")
        fields, computed = _written_fields(schema)
        if type(data) is not dict or not computed <= data.keys():
            return False
        for key, (_, field) in fields.items():
            layers = list(self._layers(field["schema"]))
            is_needed = field.get("required", True) and layers[0]["type"] != "default"
            if key not in data and is_needed:
                return False
            if key in data and layers[-1]["type"] == "literal" and not self._may_have_written(data[key], layers[-1]):
                return False
        return schema.get("extra_behavior") == "allow" or data.keys() <= fields.keys() | computed

    def _key(self, text: str, schema: Any) -> Any:
        layers = list(self._layers(schema))
        inner = layers[-1]
        if text == "None" and inner["type"] != "str" and any(layer["type"] == "nullable" for layer in layers):
            return self._changed(None)
        if inner["type"] == "tuple":
            texts = text.split(",") if text else []
            return self._changed(tuple(self._key(each, _item_schema(inner, i)) for i, each in enumerate(texts)))
        return self._choice(text, inner, lambda choice: next(iter(_json_of({choice: 0}))))


def _is_array_class(kind: type) -> bool:
    return kind is getattr(sys.modules.get("numpy"), "ndarray", None)


def _datetime(text: str) -> datetime:
    value: datetime = pydantic_core.SchemaValidator({"type": "datetime"}).validate_python(text)
    return value


def _fields_of(schema: Any) -> dict[str, Any]:
    fields = schema["fields"]
    return fields if isinstance(fields, dict) else {field["name"]: field for field in fields}


def _written_fields(schema: Any) -> tuple[dict[str, tuple[str, Any]], set[str]]:
    """Returns the name and the schema of the field for each key that a record writes, and its computed keys."""
    fields = {field.get("serialization_alias", name): (name, field) for name, field in _fields_of(schema).items()}
    return fields, {field.get("alias", field["property_name"]) for field in schema.get("computed_fields", ())}


def _read_key(name: str, field: Any) -> str:
    """Returns the key under which the JSON Schema for validation has a field."""
    alias = field.get("validation_alias", name)
    if isinstance(alias, str):
        return alias
    return next((path[0] for path in alias if isinstance(path, list) and len(path) == 1), name)


def _item_schema(schema: Any, index: int) -> Any:
    items = schema.get("items_schema") or schema.get("fields") or schema.get("arguments_schema")
    if not isinstance(items, list):
        return items
    index = min(index, schema.get("variadic_item_index", index))
    item = items[index] if index < len(items) else {}
    return item if "type" in item else item.get("schema")  # The field of a named tuple may have no type.


def _choices_of(schema: Any) -> list[Any]:
    """Returns the values of an enum or a literal."""
    choices: list[Any] = schema.get("members") or schema.get("expected") or []
    return choices


def _json_of(choice: Any) -> Any:
    """Returns the JSON for a member of an enum or a literal, or else what equals no JSON."""
    try:
        return _schema.flatten(choice.value if isinstance(choice, enum.Enum) else choice, {})
    except (Refused, *DAMAGE):
        return choice
