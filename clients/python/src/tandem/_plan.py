"""Decides once for an annotation how much its values must be checked.

- If it has only plain types and classes, a value with exactly those types is sure to arrive. Nobody compares it.
- If it also has validators, constraints, a __post_init__ or a union of classes, pydantic reads the message. The sender
  then compares by writing the outcome again.
- With anything else, such as a serializer, it has no plan.

A plan refuses nothing. It leaves what it does not expect to the general way of _values, and writes the same messages.
What this file does not know in a schema of pydantic needs the check, or has no plan.
"""

from __future__ import annotations

import marshal
from collections.abc import Mapping, Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID

from . import _columns, _records
from ._classes import Classes, Declared, config_of, is_record, origin
from ._columns import JSON_SCALARS, NONE, Node, Unusual, Walk, require
from ._tagged import DAMAGE, Refused

UNUSUAL = object()  # What a plan returns for a value or a message that it does not expect.

_FAILURES = Unusual, Refused, *DAMAGE

_SCALARS: dict[str, type] = {"none": NONE, "bool": bool, "int": int, "str": str}
_TAGGED: dict[str, type] = {kind.__name__.lower(): kind for kind in (datetime, date, time, timedelta, Decimal, UUID)}
_ITEMS: dict[str, type] = {"list": list, "set": set, "frozenset": frozenset}
_KINDS: dict[str, type] = {**_SCALARS, **_TAGGED, "float": float, "list": list}  # They can be members of a union.
_ANY = {"type": "any"}

# These members of a schema, or of its config, change no value that has the right type and all of its fields.
_HARMLESS = {
    *("type", "ref", "metadata", "schema", "schema_ref", "definitions", "config", "title", "cls", "generic_origin"),
    *("items_schema", "variadic_item_index", "keys_schema", "values_schema", "choices", "arguments_schema", "function"),
    *("fields", "name", "dataclass_name", "model_name", "required", "total", "kw_only", "frozen", "slots", "init"),
    *("default", "default_factory", "default_factory_takes_data", "validate_default", "copy_default"),
    *(
        "members",
        "sub_type",
        "missing",
        "expected",
        "microseconds_precision",
        "extra_behavior",
        "extra_fields_behavior",
    ),
    *("from_attributes", "populate_by_name", "validate_by_name", "validate_by_alias", "hide_input_in_errors"),
}
# Nor do these while they are off.
_SWITCHES = {"post_init", "custom_init", "root_model", "computed_fields", "collect_init_only", "strict"}
# With one of these, the fields of a value are not those of its message.
_OBSTACLES = (
    *("serialization", "serialization_exclude", "serialization_exclude_if"),
    *("computed_fields", "root_model", "init_only"),
)


class Plan:
    def __init__(self, root: Node, is_sure: bool, kinds: set[type], declared: Mapping[type, Declared]) -> None:
        self._root, self._kinds, self._declared = root, kinds, declared
        self.is_sure = is_sure  # Whether each value that write takes arrives equal.
        self._reads = is_sure and not isinstance(root, _columns.Untyped)

    def write(self, value: Any, parts: list[Any]) -> Any:
        """Returns value as JSON with tags and appends its bytes to parts, or returns UNUSUAL."""
        if self._declared and not self._kinds.isdisjoint(self._declared):  # An app can declare a class at any time.
            return UNUSUAL
        walk = Walk(parts)
        try:
            return self._root.write([value], walk)[0]
        except _FAILURES:
            del parts[walk.first_part :]
            return UNUSUAL

    def read(self, data: Any, parts: Sequence[Any]) -> Any:
        """Undoes write, or returns UNUSUAL. It runs no code of the user."""
        try:
            return self._root.read([data], Walk(parts))[0] if self._reads else UNUSUAL
        except _FAILURES:
            return UNUSUAL

    def writes_alike(self, value: Any, data: Any, parts: list[Any], first_part: int) -> bool:
        """Reports whether value is written as data, with the parts from first_part on. No other value is."""
        own_parts = parts[:first_part]
        own = self.write(value, own_parts)
        if own is UNUSUAL or own_parts != parts:
            return False
        return marshal.dumps(own, 2) == marshal.dumps(data, 2)  # Unlike ==, it tells 1 from 1.0 and True.


def plan_for(schema: Any, classes: Classes, declared: Mapping[type, Declared]) -> Plan | None:
    """Returns the plan for an annotation, or None if it has none. schema is that of a tuple with one such value."""
    planner = _Planner(classes)
    try:
        if schema["type"] == "definitions":
            planner.definitions = {each["ref"]: each for each in schema["definitions"]}
            schema = schema["schema"]
        root = planner.node(schema["items_schema"][0])
        if any(map(_passes_on_config, planner.kinds)):  # pydantic shows one form of a class that may have several.
            require(all(each["type"] in ("model", "enum") for each in planner.definitions.values()))
    except _FAILURES:
        return None
    return Plan(root, planner.is_sure, planner.kinds, declared)


def _passes_on_config(kind: type) -> bool:
    """Reports whether kind changes the fields of the dataclasses and TypedDicts within it."""
    config = config_of(kind)
    return bool(config.get("alias_generator") or config.get("use_enum_values"))


class _Planner:
    """Makes the nodes for a schema of pydantic. It raises Unusual if it cannot."""

    def __init__(self, classes: Classes) -> None:
        self._classes = classes
        self.definitions: dict[str, Any] = {}
        self.is_sure = True
        self.kinds: set[type] = {NONE}  # The types that a value may have, as far as an app can declare them.
        self._defined: dict[str, Node] = {}

    def node(self, schema: Any) -> Node:
        """Returns the node for schema. Most types of schema have a method _of_TYPE for that."""
        form = self._inspect(schema)["type"]
        if kind := _KINDS.get(form) or _ITEMS.get(form) or schema.get("cls"):
            self.kinds.add(kind)
        if form in _SCALARS:
            return _columns.Scalar(_SCALARS[form])
        if form in _TAGGED:
            return _columns.Tagged(_TAGGED[form])
        if form in _ITEMS:
            items = schema.get("items_schema", _ANY)
            require(form == "list" or self._is_key(items))
            return _columns.Items(_ITEMS[form], self.node(items))
        if form in ("function-after", "function-before", "function-wrap"):
            self.is_sure = False
            return self.node(schema["schema"])
        make = getattr(self, "_of_" + form.replace("-", "_"), None)
        if make is None:
            raise Unusual
        node: Node = make(schema)
        return node

    def _inspect(self, schema: Any) -> Any:
        """Notes whether schema asks for more than a type, and returns it."""
        require(not any(map(schema.get, _OBSTACLES)))
        for members in schema, schema.get("config", {}):
            require("allow" not in (members.get("extra_behavior"), members.get("extra_fields_behavior")))
            self.is_sure &= all(key in _HARMLESS or (key in _SWITCHES and not on) for key, on in members.items())
        self.is_sure &= schema.get("init") is not False
        return schema

    def _resolved(self, schema: Any) -> Any:
        return self.definitions[schema["schema_ref"]] if schema["type"] == "definition-ref" else schema

    def _is_key(self, schema: Any) -> bool:
        """Reports whether different values of schema are written differently, and have no parts."""
        return self._resolved(schema)["type"] in ("str", "int", "uuid", "date", "enum", "literal")

    def _of_definition_ref(self, schema: Any) -> Node:
        if (name := schema["schema_ref"]) not in self._defined:
            recursion = self._defined[name] = _columns.Recursion()
            recursion.inner = self._defined[name] = self.node(self.definitions[name])
        return self._defined[name]

    def _of_any(self, _: Any) -> Node:
        return _columns.Untyped()

    def _of_float(self, _: Any) -> Node:
        return _columns.Float()

    def _of_bytes(self, _: Any) -> Node:
        return _columns.Bytes()

    def _of_default(self, schema: Any) -> Node:
        return self.node(schema["schema"])

    def _of_nullable(self, schema: Any) -> Node:
        return _columns.Nullable(self.node(schema["schema"]))

    def _of_enum(self, schema: Any) -> Node:
        """Writes a member as its value. One that is also a record, a container or a float takes the general way."""
        require(not is_record(schema["cls"]) and not issubclass(schema["cls"], (dict, tuple, list, float)))
        return _columns.Choice(_choices(schema))

    def _of_literal(self, schema: Any) -> Node:
        return _columns.Choice(_choices(schema))

    def _of_union(self, schema: Any) -> Node:
        """Different members must be written differently, for writes_alike."""
        choices = schema["choices"]
        if isinstance(choices, dict):  # A member may have many tags.
            choices = {id(choice): choice for choice in choices.values()}.values()
        members: dict[type, Node] = {}
        for choice in choices:
            choice = choice[0] if isinstance(choice, tuple) else choice  # It has a label.
            found = self._resolved(choice)
            if found["type"] in ("dataclass", "model"):  # Its note names its class.
                kind = found["cls"]
                require(origin(kind) in self._classes.in_unions)
            else:
                kind = _KINDS[found["type"]]
            for other in members:
                require(origin(kind).__name__ != origin(other).__name__)
                require(not is_record(kind) or not (issubclass(kind, other) or issubclass(other, kind)))
            members[kind] = self.node(choice)
        self.is_sure &= JSON_SCALARS.issuperset(members)
        return _columns.Either(members)

    _of_tagged_union = _of_union

    def _of_dict(self, schema: Any) -> Node:
        key, item = schema.get("keys_schema", _ANY), self.node(schema.get("values_schema", _ANY))
        if key == _ANY:
            return _columns.Entries(_columns.Scalar(str), item, has_text_keys=True)
        require(self._is_key(key))
        found = self._resolved(key)
        is_choice = found["type"] in ("enum", "literal")
        [kind] = set(map(type, _choices(found))) if is_choice else [_KINDS[found["type"]]]
        return _columns.Entries(self.node(key), item, has_text_keys=kind is str)

    def _of_tuple(self, schema: Any) -> Node:
        items = list(map(self.node, schema["items_schema"]))
        if "variadic_item_index" in schema:
            require(len(items) == 1)
            return _columns.Items(tuple, items[0])
        require(items)
        return _columns.Positions(tuple, items)

    def _of_call(self, schema: Any) -> Node:
        """Earlier versions of pydantic describe a named tuple so."""
        self.kinds.add(schema["function"])
        return self._named_tuple(schema["function"], self._inspect(schema["arguments_schema"])["arguments_schema"])

    def _of_named_tuple(self, schema: Any) -> Node:
        return self._named_tuple(schema["cls"], schema["fields"])

    def _named_tuple(self, kind: Any, fields: Sequence[Any]) -> Node:
        require(issubclass(kind, tuple) and not is_record(kind) and len(fields) == len(kind._fields) > 0)
        return _columns.Positions(kind, [self.node(self._inspect(field)["schema"]) for field in fields])

    def _of_typed_dict(self, schema: Any) -> Node:
        fields, is_total = schema["fields"], schema.get("total", True)
        # A default would add a key.
        required = {n for n, f in fields.items() if f.get("required", is_total) or f["schema"]["type"] == "default"}
        return _records.TypedDict(self._fields(fields), required)

    def _of_dataclass(self, schema: Any) -> Node:
        fields = {field["name"]: field for field in self._within(schema, "dataclass-args")["fields"]}
        require(list(fields) == schema["fields"])
        return _records.Dataclass(schema["cls"], self._fields(fields), *self._notes(schema["cls"]))

    def _of_model(self, schema: Any) -> Node:
        fields = self._fields(self._within(schema, "model-fields")["fields"], has_aliases=True)
        return _records.Model(schema["cls"], fields, *self._notes(schema["cls"]))

    def _within(self, record: Any, form: str) -> Any:
        """Returns the schema for the fields of a record."""
        schema = self._inspect(record["schema"])
        if schema["type"] == "function-before":
            self.is_sure = False
            return self._within(schema, form)
        require(schema["type"] == form)
        return schema

    def _notes(self, kind: type) -> tuple[dict[str, str], bool]:
        """Returns the note that names the class of a record in a union, and whether records may have notes at all."""
        note = {"class": origin(kind).__name__} if origin(kind) in self._classes.in_unions else {}
        return note, not self._classes.sees_all_keys

    def _fields(self, schemas: dict[str, Any], has_aliases: bool = False) -> list[_records.Field]:
        fields = [
            _records.Field(name, field.get("serialization_alias", name), self.node(self._inspect(field)["schema"]))
            for name, field in schemas.items()
        ]
        for name, key, _ in fields:
            require(key == name or (has_aliases and key not in schemas))
            require(name.isidentifier() and key.isprintable() and not key.startswith("$"))
        require(len({field.key for field in fields}) == len(fields) > 0)
        return fields


def _choices(schema: Any) -> dict[Any, Any]:
    """Returns the member of an enum or a literal for each value in a message."""
    is_enum = schema["type"] == "enum"
    members = schema["members" if is_enum else "expected"]
    choices = {member.value if is_enum else member: member for member in members}
    require(len(choices) == len(set(map(id, members))))
    for value in choices:
        require((type(value) is str and value.isprintable()) or (type(value) is int and value.bit_length() < 64))
    return choices
