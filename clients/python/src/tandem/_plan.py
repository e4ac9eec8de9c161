"""Decides once for an annotation how much its values must be checked.

- If it has only plain types and classes, a value with exactly those types is sure to arrive. Nobody compares it.
- If it also has validators, constraints, a __post_init__ or a union of classes, pydantic reads the message. The sender
  then compares by writing the outcome again.
- With anything else, such as a serializer, it has no plan.

A plan is two functions, which are compiled from pydantic's schema as dataclasses compiles an __init__. For list[int],
both come down to `[item if type(item) is int else unusual() for item in value]`.
Closures would cost a call for each field and item, which takes longer than the check itself.

No value or message becomes source. Nor does any text of the user, except for the names and aliases of fields: _fields
requires that those are exactly str, and they appear only as literals, with !r. All else goes through _constant.

A plan refuses nothing. It leaves what it does not expect to the general way of _values, and writes the same messages.
What this file does not know in a schema of pydantic needs the check, or has no plan.
"""

from __future__ import annotations

import functools
import itertools
import marshal
import math
from collections.abc import Iterator, Mapping, Sequence
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any, NamedTuple
from uuid import UUID

from . import _tagged, _walk
from ._classes import Classes, Declared, config_of, is_record, origin
from ._marks import empty_default
from ._tagged import DAMAGE, NOTE, Refused
from ._walk import MAX_DEPTH, Unusual, Walk, require

UNUSUAL = object()  # What a plan returns for a value or a message that it does not expect.

_FAILURES = Unusual, Refused, *DAMAGE
_MAX_WIDENED = 1 << 53  # A float holds any int up to this.
_FEW = 24  # For fewer items, a comprehension is done before a loop in C has begun.
_compile = functools.lru_cache(maxsize=256)(compile)  # Many annotations have the same source.

_SCALARS: dict[str, type] = {"none": type(None), "bool": bool, "int": int, "float": float, "str": str}
_TAGGED: dict[str, type] = {kind.__name__.lower(): kind for kind in (datetime, date, time, timedelta, Decimal, UUID)}
_ITEMS: dict[str, type] = {"list": list, "set": set, "frozenset": frozenset}
_KINDS: dict[str, type] = {**_SCALARS, **_TAGGED, "list": list}  # They can be members of a union.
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
    """schema is that of a tuple with one value. If the annotation can have no plan, Unusual is raised."""

    def __init__(self, schema: Any, classes: Classes, declared: Mapping[type, Declared]) -> None:
        writer = _Compiler(classes, is_writing=True)
        self._write = writer.compile(schema)
        self._kinds, self._declared = writer.kinds, declared
        self.is_sure = writer.is_sure  # Whether each value that write takes arrives equal.
        reads = self.is_sure and schema.get("items_schema") != [_ANY]
        self._read = _Compiler(classes, is_writing=False).compile(schema) if reads else None

    def write(self, value: Any, parts: list[Any]) -> Any:
        """Returns value as JSON with tags and appends its bytes to parts, or returns UNUSUAL."""
        if self._declared and not self._kinds.isdisjoint(self._declared):  # An app can declare a class at any time.
            return UNUSUAL
        count = len(parts)
        try:
            return self._write(value, Walk(parts), 0)
        except _FAILURES:
            del parts[count:]
            return UNUSUAL

    def read(self, data: Any, parts: Sequence[Any]) -> Any:
        """Undoes write, or returns UNUSUAL. It runs no code of the user."""
        try:
            return self._read(data, Walk(parts), 0) if self._read else UNUSUAL
        except _FAILURES:
            return UNUSUAL

    def writes_alike(self, value: Any, data: Any, parts: list[Any], first_part: int) -> bool:
        """Reports whether value is written as data, with the parts from first_part on. No other value is."""
        own_parts = parts[:first_part]
        own = self.write(value, own_parts)
        if own is UNUSUAL or own_parts != parts:
            return False
        return marshal.dumps(own, 2) == marshal.dumps(data, 2)  # Unlike ==, it tells 1 from 1.0 and True.


def _passes_on_config(kind: type) -> bool:
    """Reports whether kind changes the fields of the dataclasses and TypedDicts within it."""
    config = config_of(kind)
    return bool(config.get("alias_generator") or config.get("use_enum_values"))


def _only_if(condition: str, expression: str) -> str:
    return f"({expression} if {condition} else unusual())"


def _has_tag(x: str, tag: str, content_type: str) -> str:
    return f"type({x}) is dict and len({x}) == 1 and type({x}[{tag!r}]) is {content_type}"


class _Field(NamedTuple):
    name: str
    key: str  # In a message.
    item: str  # The source that converts the variable item.


class _Compiler:
    """Compiles the function that writes the values of a schema, or the one that reads them.

    A method _of_TYPE gets a schema of that type and the source x of a value. It returns the source of the converted
    value, which can use the variables walk and depth and the names in _walk. It raises Unusual if there is none.
    """

    def __init__(self, classes: Classes, is_writing: bool) -> None:
        self._classes, self._is_writing = classes, is_writing
        self.is_sure = True
        self.kinds: set[type] = {type(None)}  # The types that a value may have, as far as an app can declare them.
        self._definitions: dict[str, Any] = {}
        self._calls: dict[str, str] = {}  # For each definition, the source of a call, with {} for the value.
        self._globals = {**vars(_walk), "isfinite": math.isfinite, "new": object.__new__, "put": object.__setattr__}
        self._globals.update(type=type, len=len, str=str, float=float, dict=dict)  # Python 3.9 finds them sooner here.
        self._names = (f"_{number}" for number in itertools.count())

    def compile(self, schema: Any) -> Any:
        """Returns a function of a value, a Walk and a depth."""
        self._definitions = {each["ref"]: each for each in schema.get("definitions", ())}
        [root] = schema.get("schema", schema)["items_schema"]
        self._define_as("convert", self._convert(root, "value"))
        if any(map(_passes_on_config, self.kinds)):  # pydantic shows one form of a class that may have several.
            require(all(each["type"] in ("model", "enum") for each in self._definitions.values()))
        return self._globals["convert"]

    def _define(self, name: str, body: list[str]) -> None:
        source = "\n    ".join([f"def {name}(value, walk, depth):", *body])
        try:
            exec(_compile(source, "<tandem plan>", "exec"), self._globals)
        except (SyntaxError, MemoryError):  # Python's parser limits nesting.
            raise Unusual from None

    def _define_as(self, name: str, expression: str) -> None:
        """Defines a function that returns expression. One that would only call another function is that function."""
        if called := self._globals.get(expression.removesuffix("(value, walk, depth)")):
            self._globals[name] = called
        else:
            self._define(name, [f"return {expression}"])

    def _call(self, kind: type, body: list[str], x: str) -> str:
        """Returns the source that requires x to be a kind, and runs statements in which it is called value."""
        self._define(name := next(self._names), [f"if not {self._is('value', kind)}: unusual()", *body])
        return f"{name}({x}, walk, depth)"

    def _constant(self, value: Any) -> str:
        """Returns a name by which source can refer to value."""
        name = next(self._names)
        self._globals[name] = value
        return name

    def _is(self, x: str, kind: type) -> str:
        return f"type({x}) is {self._constant(kind)}"

    def _convert(self, schema: Any, x: str) -> str:
        form = self._inspect(schema)["type"]
        if kind := _KINDS.get(form) or _ITEMS.get(form) or schema.get("cls"):
            self.kinds.add(kind)
        if form in ("none", "bool", "int"):
            return _only_if(self._is(x, _SCALARS[form]), x)
        if form in _TAGGED:
            return self._tagged(_TAGGED[form], x)
        if form in _ITEMS:
            return self._items(_ITEMS[form], schema.get("items_schema", _ANY), x)
        if form in ("default", "function-after", "function-before", "function-wrap"):
            self.is_sure &= form == "default"
            return self._convert(schema["schema"], x)
        return str(getattr(self, "_of_" + form.replace("-", "_"), _walk.unusual)(schema, x))

    def _inspect(self, schema: Any) -> Any:
        """Notes whether schema asks for more than a type, and returns it."""
        require(not any(map(schema.get, _OBSTACLES)))
        for members in schema, schema.get("config", {}):
            require("allow" not in (members.get("extra_behavior"), members.get("extra_fields_behavior")))
            self.is_sure &= all(key in _HARMLESS or (key in _SWITCHES and not on) for key, on in members.items())
        self.is_sure &= schema.get("init") is not False
        return schema

    def _resolved(self, schema: Any) -> Any:
        return self._definitions[schema["schema_ref"]] if schema["type"] == "definition-ref" else schema

    def _is_key(self, schema: Any) -> bool:
        """Reports whether different values of schema are written differently, and have no parts."""
        return self._resolved(schema)["type"] in ("str", "int", "uuid", "date", "enum", "literal")

    def _of_definition_ref(self, schema: Any, x: str) -> str:
        if (ref := schema["schema_ref"]) not in self._calls:
            name = next(self._names)
            self._calls[ref] = _only_if(f"depth < {MAX_DEPTH}", name + "({}, walk, depth + 1)")  # It ends a cycle.
            self._define_as(name, self._convert(self._definitions[ref], "value"))
        return self._calls[ref].format(x)

    def _of_any(self, _: Any, x: str) -> str:
        if self._is_writing:
            return f"({x} if type({x}) is int or _tagged.is_plain({x}) else walk.write({x}, depth))"
        return f"({x} if type({x}) in _tagged.SIMPLE else walk.read({x}))"

    def _of_str(self, _: Any, x: str) -> str:
        return _only_if(f"type({x}) is str and ({x}.isascii() or {x}.encode())", x)  # A surrogate fails to encode.

    def _of_float(self, _: Any, x: str) -> str:
        fits = f"type({x}) is int and abs({x}) <= {_MAX_WIDENED}"
        if self._is_writing:
            return (
                f"(({x} if isfinite({x}) else {{'$float': repr({x})}}) if type({x}) is float else {_only_if(fits, x)})"
            )
        tagged = _only_if(_has_tag(x, "$float", "str"), f"float({x}['$float'])")
        return f"({x} if type({x}) is float else float({x}) if {fits} else {tagged})"

    def _of_bytes(self, _: Any, x: str) -> str:
        if self._is_writing:
            return _only_if(f"type({x}) is bytes", f"walk.parts.append({x}) or {{'$bytes': len(walk.parts) - 1}}")
        return _only_if(_has_tag(x, "$bytes", "int"), f"walk.read({x})")

    def _tagged(self, kind: type, x: str) -> str:
        """Converts a date, a UUID or the like."""
        tag, write = _tagged.WRITERS[kind]
        if not self._is_writing:
            value = f"{self._constant(_tagged.READERS[tag])}({x}[{tag!r}])"
            if kind is Decimal:
                value = self._call(kind, [f"return {_only_if('value.is_finite()', 'value')}"], value)
            return _only_if(_has_tag(x, tag, "list" if kind in (datetime, time, timedelta) else "str"), value)
        content = f"{self._constant(write)}({x})"
        checked = f"arrives({x}, {tag!r}, {content})"
        if kind in (datetime, time):
            content = f"{content} if {x}.tzinfo in {self._constant((None, timezone.utc))} else {checked}"
        return _only_if(self._is(x, kind), f"{{{tag!r}: {checked if kind is Decimal else content}}}")

    def _of_nullable(self, schema: Any, x: str) -> str:
        return f"(None if {x} is None else {self._convert(schema['schema'], x)})"

    def _of_enum(self, schema: Any, x: str) -> str:
        """Writes a member as its value. One that is also a record, a container or a float takes the general way."""
        require(not is_record(schema["cls"]) and not issubclass(schema["cls"], (dict, tuple, list, float)))
        values = {id(member): value for value, member in _choices(schema).items()}  # The hash of an enum is slow.
        return f"{self._constant(values)}[id({x})]" if self._is_writing else self._of_literal(schema, x)

    def _of_literal(self, schema: Any, x: str) -> str:
        return _only_if(f"type({x}) in KEYS", f"{self._constant(_choices(schema))}[{x}]")

    def _of_union(self, schema: Any, x: str) -> str:
        """Different members must be written differently, for writes_alike."""
        choices = schema["choices"]
        if isinstance(choices, dict):  # A member may have many tags.
            choices = {id(choice): choice for choice in choices.values()}.values()
        members: dict[type, str] = {}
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
            members[kind] = f"{self._convert(choice, x)} if {self._is(x, kind)} else "
        self.is_sure &= members.keys() <= set(_SCALARS.values())  # Only these have their own type in a message.
        return f"({''.join(members.values())}unusual())"

    _of_tagged_union = _of_union

    def _items(self, kind: type, schema: Any, x: str) -> str:
        """Converts a list, a set, or a tuple of any length."""
        require(kind in (list, tuple) or self._is_key(schema))
        tag, item = "$" + kind.__name__, next(self._names)
        source = x if self._is_writing or kind is list else f"{x}[{tag!r}]"
        items = f"([{self._convert(schema, item)} for {item} in {source}] if {source} else [])"
        if schema == _ANY:
            items = f"walk.write(list({x}), depth)" if self._is_writing else f"walk.read({source})"
        elif self._is_writing and schema["type"] == "tuple" and "variadic_item_index" not in schema:
            kinds = [_SCALARS.get(each["type"]) for each in schema["items_schema"]]
            if all(kinds):
                items = f"(len({x}) > {_FEW} and write_plain_tuples({x}, {self._constant(kinds)}) or {items})"
        items = self._in_bulk("plain_list", schema, source, items)
        if self._is_writing or kind is list:
            return _only_if(self._is(x, kind), items if kind is list else f"{{{tag!r}: {items}}}")
        return _only_if(_has_tag(x, tag, "list"), f"{kind.__name__}({items})")

    def _in_bulk(self, function: str, schema: Any, x: str, one_by_one: str) -> str:
        """Tries a function of _walk first, if x has many items and schema is that of a scalar or of a list of them."""
        if has_rows := schema["type"] == "list":
            schema = schema.get("items_schema", _ANY)
        forms = ["none", schema["schema"]["type"]] if schema["type"] == "nullable" else [schema["type"]]
        if forms[-1] not in _SCALARS:
            return one_by_one
        kinds = self._constant({_SCALARS[form] for form in forms})
        return f"(len({x}) > {_FEW} and {function}({x}, {kinds}, {has_rows}, {self._is_writing}) or {one_by_one})"

    def _of_dict(self, schema: Any, x: str) -> str:
        """With keys that are text, a dict is an object in JSON. Otherwise it is a list of pairs."""
        keys = {"type": "str"} if schema.get("keys_schema", _ANY) == _ANY else schema["keys_schema"]
        require(self._is_key(keys))
        found = self._resolved(keys)
        choices = _choices(found) if found["type"] in ("enum", "literal") else {}
        require(not any(str(choice).startswith("$") for choice in choices))
        [kind] = set(map(type, choices)) or [_KINDS[found["type"]]]
        k, v = next(self._names), next(self._names)
        values = schema.get("values_schema", _ANY)
        key, item = self._convert(keys, k), self._convert(values, v)
        if kind is str:
            key = key if choices else _only_if(f"type({k}) is str and ('$' not in {k} or {k}[0] != '$')", key)
            items = f"{{{key}: {item} for {k}, {v} in {x}.items()}}"
            return _only_if(f"type({x}) is dict", items if choices else self._in_bulk("plain_dict", values, x, items))
        if self._is_writing:
            pairs = f"{{'$dict': [[{key}, {item}] for {k}, {v} in {x}.items()]}}"
        else:
            has_pairs = f"{_has_tag(x, '$dict', 'list')} and are_plain({x}['$dict'], {{list}}, False)"
            pairs = _only_if(has_pairs, f"{{{key}: {item} for {k}, {v} in {x}['$dict']}}")
        return _only_if(f"type({x}) is dict", f"({pairs} if {x} else {{}})")

    def _of_tuple(self, schema: Any, x: str) -> str:
        if "variadic_item_index" not in schema:
            return self._positions(tuple, schema["items_schema"], x)
        [item] = schema["items_schema"]
        return self._items(tuple, item, x)

    def _of_named_tuple(self, schema: Any, x: str) -> str:
        kind = schema.get("cls") or schema["function"]
        fields = schema.get("fields") or self._inspect(schema["arguments_schema"])["arguments_schema"]
        require(issubclass(kind, tuple) and not is_record(kind) and len(fields) == len(kind._fields))
        self.kinds.add(kind)
        return self._positions(kind, [self._inspect(field)["schema"] for field in fields], x)

    _of_call = _of_named_tuple  # Earlier versions of pydantic describe a named tuple so.

    def _positions(self, kind: type, schemas: list[Any], x: str) -> str:
        """Converts a tuple with an annotation for each item."""
        names = [next(self._names) for _ in schemas]
        items = "".join(f"{self._convert(schema, name)}, " for schema, name in zip(schemas, names))
        body = [*([] if kind is tuple else [self._check_class(kind, [])]), f"[{', '.join(names)}] = value"]
        if self._is_writing:
            return self._call(kind, [*body, f"return {{'$tuple': [{items}]}}"], x)
        untag = "if len(value) != 1 or type(value := value['$tuple']) is not list: unusual()"
        made = f"({items})" if kind is tuple else f"tuple.__new__({self._constant(kind)}, ({items}))"
        return self._call(dict, [untag, *body, f"return {made}"], x)

    def _check_class(self, kind: type, names: list[str]) -> str:
        name = self._constant(kind)
        return f"if {name} not in walk.checked: walk.check_class({name}, {self._constant(names)})"

    def _of_typed_dict(self, schema: Any, x: str) -> str:
        """A message has the keys in the order of the value, and a value that is read has those of its class."""
        fields, names = schema["fields"], self._constant(schema["fields"])
        body = ["row = value.copy()" if self._is_writing else "row = {}"]
        for name, _, item in self._fields(fields):
            field = fields[name]  # A default would add a key.
            is_required = field.get("required", schema.get("total", True)) or field["schema"]["type"] == "default"
            statement = f"item = value[{name!r}]; row[{name!r}] = {item}"
            body.append(statement if is_required else f"if {name!r} in value: {statement}")
        if self._is_writing:
            body += "for key in row:", f"    if type(key) is not str or key not in {names}: unusual()"
            if sum("walk" in statement for statement in body) > 1:  # Parts must be in the order of the message.
                body.insert(0, "count = len(walk.parts)")
                body += "if len(walk.parts) > count:", f"    require([*row] == [*filter(row.__contains__, {names})])"
        else:
            body.append("if len(row) != len(value): unusual()")
        return self._call(dict, [*body, "return row"], x)

    def _of_dataclass(self, schema: Any, x: str) -> str:
        fields = {field["name"]: field for field in self._within(schema, "dataclass-args")["fields"]}
        require(list(fields) == schema["fields"])
        return self._record(schema["cls"], fields, x, is_model=False)

    def _of_model(self, schema: Any, x: str) -> str:
        return self._record(schema["cls"], self._within(schema, "model-fields")["fields"], x, is_model=True)

    def _record(self, kind: type, schemas: dict[str, Any], x: str, is_model: bool) -> str:
        statements = self._write_record if self._is_writing else self._read_record
        body = statements(kind, self._fields(schemas, has_aliases=is_model), is_model)
        check = self._check_class(kind, list(schemas))
        return self._call(kind if self._is_writing else dict, [check, *body], x)

    def _write_record(self, kind: Any, fields: list[_Field], is_model: bool) -> Iterator[str]:
        """Yields the statements that write a record, with the same note as _marks."""
        names = [field.name for field in fields]
        if kind.__dictoffset__:  # Other attributes would be lost.
            yield f"if len(fields := value.__dict__) != {len(names)}: unusual()"
        if is_model:
            yield "if not value.__pydantic_extra__ is value.__pydantic_private__ is None: unusual()"
            yield f"if not (given := value.__pydantic_fields_set__) <= {self._constant(set(names))}: unusual()"
            yield f"if tuple(fields) != {tuple(names)!r}: unusual()"  # The message has their order.
        yield "row = {}; unset = []"
        for name, key, item in fields:
            yield f"item = fields[{name!r}]" if kind.__dictoffset__ else f"item = getattr(value, {name!r})"
            yield f"row[{key!r}] = {item}"
            if is_model:
                yield f"if {name!r} not in given: unset.append({key!r})"
            elif default := empty_default(kind.__dataclass_fields__[name]):
                yield f"if {self._is('item', default)} and not item: unset.append({key!r})"
        member = f"'class': {self._constant(origin(kind).__name__)}" if origin(kind) in self._classes.in_unions else ""
        note = f"{{'unset': unset, {member}}} if unset else {{{member}}}"
        statement = "unusual()" if self._classes.sees_all_keys else f"row[{NOTE!r}] = {note}"
        yield statement if member else f"if unset: {statement}"
        yield "return row"

    def _read_record(self, kind: Any, fields: list[_Field], is_model: bool) -> Iterator[str]:
        """Yields the statements that make a record. Like pydantic, they call no __init__."""
        has_note = "False" if self._classes.sees_all_keys else f"len(value) == {len(fields) + 1}"
        yield f"unset = () if len(value) == {len(fields)} else {_only_if(has_note, f'unset_keys(value[{NOTE!r}])')}"
        yield f"record = new({self._constant(kind)})"
        yield "row = record.__dict__" if kind.__dictoffset__ else "row = {}"
        for name, key, item in fields:
            yield f"item = value[{key!r}]; row[{name!r}] = {item}"
        if not kind.__dictoffset__:
            yield "for key in row: put(record, key, row[key])"
        if is_model:
            yield "put(record, '__pydantic_fields_set__', given := set(row))"
            yield "if unset: given.difference_update(unset)"
            yield "put(record, '__pydantic_extra__', None); put(record, '__pydantic_private__', None)"
        yield "return record"

    def _within(self, record: Any, form: str) -> Any:
        """Returns the schema for the fields of a record."""
        schema = self._inspect(record["schema"])
        if schema["type"] == "function-before":
            self.is_sure = False
            return self._within(schema, form)
        require(schema["type"] == form)
        return schema

    def _fields(self, schemas: dict[str, Any], has_aliases: bool = False) -> list[_Field]:
        fields = [
            _Field(name, field.get("serialization_alias", name), self._convert(self._inspect(field)["schema"], "item"))
            for name, field in schemas.items()
        ]
        for name, key, _ in fields:
            require(key == name or (has_aliases and key not in schemas))
            require(type(name) is type(key) is str)  # The repr of a subclass may be any source.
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
