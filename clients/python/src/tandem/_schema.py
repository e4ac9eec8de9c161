"""The JSON that callers in other languages send and get: bytes are base64 text, and arrays are nested lists."""

from __future__ import annotations

import base64
import contextlib
import functools
import json
import math
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from datetime import datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import PurePath, PurePosixPath, PureWindowsPath
from typing import Any

from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue
from pydantic_core import SchemaSerializer, SchemaValidator, ValidationError, core_schema, to_jsonable_python

from . import _frames, _libraries, _sets
from ._classes import SECRETS, Classes, Declared, ignores_extra, is_users, keys_of, sees_input
from ._compare import UNKNOWN
from ._durations import Durations
from ._errors import BadValue
from ._marks import COLLECTIONS, SETS
from ._tagged import (
    DAMAGE,
    MAX_DECIMAL_DIGITS,
    MAX_DIGITS,
    Refused,
    at,
    attempt,
    is_array,
    is_long,
    is_scalar,
    read_decimal,
    step,
)

_JSON_TYPES: dict[type, str] = {str: "string", list: "array", dict: "object"}
# Clients check these formats, and Python has values that fail: a time without a zone, 1.5 seconds, a URL with a "|".
_NARROW_FORMATS = "date-time", "time", "duration", "uri", "email", "regex", "ipv6"
_BASE64 = {"type": "string", "contentEncoding": "base64"}
_LONG_EXPONENT = re.compile(r"[eE][-+_]*\d[\d_]{4,}\s*$")
_INTEGER = re.compile(r"-?\d{1,19}")
_NANOSECONDS = re.compile(r"\.\d{6}0*[1-9]")
_TIMES = "datetime", "time"
_PARSED_KEYS = (
    *_TIMES,
    "date",
    "timedelta",
    "int",
    "float",
    "decimal",
    "uuid",
)  # Several texts stand for one such value.
# Limit (python): Characters that pad the texts of a JSON list to one width, as an array: {}. The value is refused.
_MAX_PADDING = 1 << 26


class Generator(GenerateJsonSchema):
    ignored_warning_kinds = {"skipped-choice", "non-serializable-default"}  # noqa: RUF012 # It is pydantic's.
    declared: Mapping[type, Declared]

    @classmethod
    def of(cls, declared: Mapping[type, Declared]) -> type[Generator]:
        return type(cls.__name__, (cls,), {"declared": declared})

    def generate_inner(self, schema: Any) -> JsonSchemaValue:
        """Promises no more about a result than each value of its type keeps."""
        found = super().generate_inner(schema)
        if "contentEncoding" in found and _has_own_text(schema):
            del found["contentEncoding"]
        if self.mode != "serialization":
            return found
        inner = self.definitions.get(self.json_to_defs_refs.get(found.get("$ref")), found)  # type: ignore[arg-type]
        if inner.get("format") in _NARROW_FORMATS:
            inner.setdefault("description", f"Format: {inner.pop('format')}")
        if schema["type"] == "decimal":
            inner.pop("pattern", None)  # It lacks exponents.
        if inner.get("format") == "ndarray":
            inner["type"] = ["array", "number", "string", "boolean"]  # It may have no dimensions.
        inner.pop("propertyNames", None)  # Keys become text.
        inner.pop("uniqueItems", None)  # Different values may have the same JSON.
        if schema["type"] == "default" and found.get("default", "") is None and schema["schema"]["type"] != "nullable":
            return {"anyOf": [{k: v for k, v in found.items() if k != "default"}, {"type": "null"}], "default": None}
        return found

    def ser_schema(self, schema: Any) -> JsonSchemaValue | None:
        if "return_schema" not in schema and is_users(schema.get("function")):
            return {}  # pydantic would announce the type that the serializer gets.
        return super().ser_schema(schema)

    def bytes_schema(self, schema: core_schema.BytesSchema) -> JsonSchemaValue:
        found = super().bytes_schema(schema)
        if self.mode == "validation" and getattr(self._config, "val_json_bytes", "") == "base64":
            return found if found.get("format") == "base64url" else dict(_BASE64)  # pydantic decodes it.
        return dict(_BASE64)

    def encode_default(self, dft: Any) -> Any:
        return flatten(dft, {}) if isinstance(dft, bytes) else super().encode_default(dft)

    def is_instance_schema(self, schema: core_schema.IsInstanceSchema) -> JsonSchemaValue:
        kind = schema["cls"]
        if kind in self.declared:
            return self._declared_schema(kind)
        if (kind.__module__, kind.__name__) == ("numpy", "ndarray"):
            return {"type": "array", "items": {}, "format": "ndarray"}
        return {}

    def _declared_schema(self, kind: type) -> JsonSchemaValue:
        declared = self.declared
        self.declared = {other: own for other, own in declared.items() if other is not kind}  # It may contain itself.
        found: JsonSchemaValue = self.generate_inner(declared[kind].codec().core_schema())["prefixItems"][0]
        self.declared = declared
        return found

    def handle_invalid_for_json_schema(self, schema: Any, error_info: str) -> JsonSchemaValue:
        return {}  # Validation decides.

    def field_title_should_be_set(self, schema: Any) -> bool:
        return False  # It would only repeat the name.


class ForReading(Generator):
    """Adds what Reviver and check_numbers need. Such a schema is not announced."""

    def generate_inner(self, schema: Any) -> JsonSchemaValue:
        found, form = super().generate_inner(schema), schema["type"]
        inner = self.definitions.get(self.json_to_defs_refs.get(found.get("$ref")), found)  # type: ignore[arg-type]
        if form in ("model-fields", "dataclass-args", "typed-dict"):
            computed = [field.get("alias", field["property_name"]) for field in schema.get("computed_fields", ())]
            inner["x-keys"] = [*keys_of(schema), *computed]
        if ignores_extra(schema.get("cls")):
            inner.pop("x-keys", None)
        if sees_input(schema):
            (inner if "ref" in schema else found)["x-open"] = True
        if form in ("decimal", "fraction") or inner.get("format") == "fraction":
            inner["x-number"] = "decimal" if form == "decimal" else "fraction"
        if form in (*_PARSED_KEYS, "dict", "bytes", "json"):
            inner["x-form"] = form
        if form == "dict" and "keys_schema" in schema:
            inner["propertyNames"] = self.generate_inner(schema["keys_schema"])
        return found

    def _declared_schema(self, kind: type) -> JsonSchemaValue:
        return {**super()._declared_schema(kind), "x-declared": self.declared[kind].name}


def _has_own_text(schema: Any) -> bool:
    """Reports whether the user's code writes the bytes of schema as text, and reads that. It need not be base64."""
    layers = [schema]
    while "schema" in layers[-1]:
        layers.append(layers[-1]["schema"])
    return any(map(sees_input, layers)) and any(map(_writes_text, layers))


def _writes_text(schema: Any) -> bool:
    serializer = schema.get("serialization", {})
    if "function" not in serializer:
        return False
    if (returned := serializer.get("return_schema", {}).get("type", "any")) != "any":
        return bool(returned == "str")
    try:  # Only its result tells the type of a lambda.
        always: Any = {**serializer, "when_used": "always"}
        return isinstance(SchemaSerializer(core_schema.bytes_schema(serialization=always)).to_python(b""), str)
    except DAMAGE:
        return False


def has_special(value: Any, declared: Mapping[type, Declared], is_explicit: bool) -> bool:
    """Reports whether built-in values have NaN, an infinity, or else what pydantic cannot write as JSON."""
    if _has_odd_offset(value):
        return True
    if isinstance(value, dict) and (_may_repeat_key(value) or any(map(_is_odd_key, value))):
        return True
    if isinstance(value, (dict, *COLLECTIONS)):
        items = value.values() if isinstance(value, dict) else value
        return any(has_special(item, declared, is_explicit) for item in items)
    if is_explicit and (_libraries.name_of(value) or type(value) in (PurePosixPath, PureWindowsPath)):
        return True
    return type(value) in declared or is_scalar(value) or (isinstance(value, float) and not math.isfinite(value))


def _has_odd_offset(value: Any) -> bool:
    """Reports whether value is a time whose offset has seconds, as zones once had. RFC 3339 has only minutes."""
    if not isinstance(value, (datetime, time)) or value.tzinfo is None:
        return False
    return bool((value.utcoffset() or timedelta()) % timedelta(minutes=1))


def _with_even_offset(value: Any) -> Any:
    if not _has_odd_offset(value):
        return value
    if isinstance(value, time):  # In UTC, it might be on another day.
        raise Refused("is a time of day whose offset has seconds, which JSON does not have: send a datetime")
    return value.astimezone(timezone.utc)


def _is_odd_key(key: Any) -> bool:
    return any(map(_is_odd_key, key)) if isinstance(key, tuple) else _has_odd_offset(key)


def _even_key(key: Any) -> Any:
    return tuple(map(_even_key, key)) if isinstance(key, tuple) else _with_even_offset(key)


def _may_repeat_key(value: dict[Any, Any]) -> bool:
    """Reports whether two keys may be the same in JSON, as 1 and "1" are. pydantic would drop one."""
    if len(set(map(type, value))) < 2:
        return False
    return len({str(getattr(key, "value", key)).lower() for key in value}) < len(value)


def flatten(value: Any, declared: Mapping[type, Declared]) -> Any:
    """Returns built-in values as plain JSON."""
    if own := declared.get(type(value)):
        return flatten(own.codec().write_plain(own.write(value)), declared)
    if isinstance(value, SECRETS):
        raise Refused("is a secret, which only the app's own callers get: give it a serializer for others")
    value = _with_even_offset(value)
    if is_array(value) or is_scalar(value):
        value = value.tolist()
    elif name := _libraries.name_of(value):
        value = _of_library(name, value)
    if isinstance(value, float) and not math.isfinite(value):
        raise Refused(f"is {value}, which JSON does not have: send None or a string instead")
    if isinstance(value, (bytes, bytearray, memoryview)):
        return base64.b64encode(value).decode()
    if isinstance(value, COLLECTIONS):
        items = [at(i, flatten, item, declared) for i, item in enumerate(value)]
        return _sets.ordered(items) if isinstance(value, SETS) else items
    if not isinstance(value, dict):
        return str(value) if isinstance(value, PurePath) else to_jsonable_python(value)
    keys = attempt("has a key that JSON lacks", to_jsonable_python, dict.fromkeys(map(_even_key, value)))
    if len(keys) != len(value):
        raise Refused("has two keys that are the same in JSON: give all keys one type")
    return {key: at(key, flatten, item, declared) for key, item in zip(keys, value.values())}


def _of_library(name: str, value: Any) -> Any:
    if name in _frames.NAMES:
        rows = {
            "pandas.DataFrame": 'to_dict("records")',
            "polars.DataFrame": "to_dicts()",
            "pyarrow.Table": "to_pylist()",
        }
        raise Refused(f"is a data frame, which JSON does not have: use value.{rows.get(name, 'to_list()')} or app.type")
    if name in ("pandas.NaTType", "pandas.NAType"):
        raise Refused(f"is {value}, which JSON does not have: use frame.astype(object).where(frame.notna(), None)")
    if name in _libraries.TIMES:
        return value.isoformat() if _libraries.has_nanoseconds(value) else value
    return list(value) if isinstance(value, Iterable) else str(value)


class Reviver:
    """Puts bytes, arrays and declared objects into JSON where its schema has them. pydantic knows none of them.

    With is_from_go, null for a collection or bytes is an empty one. classes are those of the schema.
    """

    def __init__(
        self,
        whole: dict[str, Any],
        declared: Mapping[type, Declared],
        dropped: set[str] | None,
        is_from_go: bool,
        classes: Classes,
    ) -> None:
        self._definitions, self._declared = whole.get("$defs", {}), declared
        self._dropped = dropped  # As in Reader.
        self._is_from_go = is_from_go
        self._checks_seconds = is_from_go and classes.has_durations
        self._sees_all = classes.has_json or bool(declared)  # Whether numbers, booleans and null may change.
        self._is_in_json = False
        self.has_changed = False
        self.has_nanoseconds = False  # Whether a time has digits that a datetime drops.
        self.excused: list[Any] = []  # The values that stand for another type, such as the integers and nulls of Go.
        self.secrets: list[Any] = []

    def revive(self, data: Any, schema: Any, durations: Durations, is_open: bool = False) -> Any:
        """An integer for a timedelta is in nanoseconds at the places of durations, and otherwise in seconds.

        With is_open, something other than a field may want a key: a validator, or another member of a union.
        """
        is_rounded = type(data) is int and _is_rounded(data)
        is_of_go = self._is_from_go if data is None else type(data) is int and durations.is_here()
        may_be_duration = self._checks_seconds and type(data) is int and _may_be_nanoseconds(data)
        is_suspect = is_of_go or is_rounded or may_be_duration
        if not isinstance(schema, dict) or not (type(data) in _JSON_TYPES or self._sees_all or is_suspect):
            return data
        schema = resolved(schema, self._definitions)
        is_open |= "x-open" in schema
        if schema.get("writeOnly"):
            self.secrets.append(data)
        if name := schema.get("x-declared"):
            return self._own(name, data, durations)
        if is_of_go:
            data = self._of_go(data, schema, durations)
            if isinstance(data, (timedelta, bytes)):
                return data
        if may_be_duration and not is_open:
            _check_seconds(data, list(_choices([schema], self._definitions)))
        if is_rounded and not is_open and schema.get("x-form") == "float":
            raise Refused("is an integer that a float would round: send a float, or annotate it with int")
        if schema.get("anyOf") or schema.get("oneOf"):
            choices = list(_choices([schema], self._definitions))
            fitting = [choice for choice in choices if _has_type(data, choice)]
            is_open |= len(fitting) > 1 and not all("x-keys" in c and "x-open" not in c for c in fitting)
            if self._is_from_go and len(fitting) > 1 and isinstance(data, (list, dict)):
                choices = [choice for choice in fitting if _may_be(data, choice, self._definitions)] or choices
            return self.revive(data, {**_choose(data, choices), "anyOf": None}, durations, is_open)
        if schema.get("x-form") == "json" and not isinstance(data, str) and not is_open:
            return self._json(data, schema.get("contentSchema"), durations)
        if isinstance(data, dict):
            return self._object(data, schema, durations, is_open)
        if isinstance(data, str) and schema.get("contentEncoding") == "base64" and "format" not in schema:
            return self._bytes(data)
        if isinstance(data, str) and schema.get("x-form") in _TIMES and _NANOSECONDS.search(data):
            self.has_nanoseconds = True
        if isinstance(data, str) and schema.get("x-form") == "timedelta":
            _check_microseconds(data)
        if not isinstance(data, list):
            return data
        if schema.get("format") == "ndarray":
            self.has_changed = True
            return _array(data)
        if schema.get("uniqueItems") and not is_open and (form := self._form(schema.get("items"))) in _TIMES:
            _check_distinct({item for item in data if isinstance(item, str)}, form, "items")
        return [at(i, self.revive, item, _item(schema, i), durations.below(i), is_open) for i, item in enumerate(data)]

    def _json(self, data: Any, schema: Any, durations: Durations) -> str:
        """pydantic writes the value of a Json, but reads only its text."""
        self.has_changed = True
        self.excused.append(data)
        was_in_json, self._is_in_json = self._is_in_json, True
        revived = self.revive(data, schema, durations)
        self._is_in_json = was_in_json
        return json.dumps(attempt("has no form in JSON", to_jsonable_python, revived))

    def _bytes(self, text: str) -> bytes | str:
        """Within a Json, pydantic writes and reads bytes as their text. Go may send either that or base64."""
        if not self._is_in_json:
            self.has_changed = True
            return _decoded(text)
        if self._is_from_go and text:
            raise Refused("is bytes in a Json, which may be base64 or their own text: annotate it with Base64Bytes")
        return text

    def _form(self, schema: Any) -> str:
        return str(resolved(schema or {}, self._definitions).get("x-form", ""))

    def _of_go(self, data: int | None, schema: dict[str, Any], durations: Durations) -> Any:
        """Returns what an integer or a nil of Go stands for. It stays as it is if schema has its type."""
        if schema.get("type") in ("integer", "null"):
            return data
        choices = list(_choices([schema], self._definitions))
        if any(_takes_as_it_is(data, choice) for choice in choices):
            return data
        for choice in choices:
            if (meant := _empty(choice) if data is None else _duration(data, choice, durations)) is not None:
                self.has_changed = True
                self.excused.append(data)
                return meant
        return data

    def _key(self, key: str, schema: dict[str, Any], durations: Durations) -> Any:
        """Go has stored a duration that is a key as the text of its nanoseconds."""
        if resolved(schema, self._definitions).get("x-form") == "timedelta" and _INTEGER.fullmatch(key):
            return at(key, self._of_go, int(key), schema, durations)
        return key

    def _object(self, data: dict[str, Any], schema: dict[str, Any], durations: Durations, is_open: bool) -> Any:
        """Revives the members of an object. A key that its record lacks is refused or, in a result, noted."""
        known, others = schema.get("properties", {}), schema.get("additionalProperties")
        is_closed = "x-keys" in schema and others is None and not is_open
        if is_closed and (unknown := data.keys() - schema["x-keys"]):
            if self._dropped is None:
                raise Refused(UNKNOWN, step(min(unknown)))
            self._dropped.update(schema.get("title", "") + step(key) for key in unknown)
        revived = {
            key: at(key, self.revive, item, known.get(key, others), durations.below(key), is_open)
            for key, item in data.items()
        }
        form = self._form(schema.get("propertyNames"))
        if form == "timedelta":
            for key in data:
                at(key, _check_microseconds, key)
        if form in _TIMES:
            self.has_nanoseconds |= any(_NANOSECONDS.search(str(key)) for key in data)
        if form in _PARSED_KEYS and not is_open:
            _check_distinct(data, form, "keys")
        if "propertyNames" in schema and durations.of_keys().is_here():
            return {self._key(key, schema["propertyNames"], durations): item for key, item in revived.items()}
        return revived

    def _own(self, name: str, data: Any, durations: Durations) -> Any:
        """Returns an object of the declared class with that name."""
        own = next(own for own in self._declared.values() if own.name == name)
        self.has_changed = True
        try:
            content = own.codec().read_plain(data, self._dropped, self._is_from_go, durations)
            return attempt(f"cannot be read as {name}", own.read, content)
        except BadValue as error:
            raise Refused(f"cannot be read: {error}") from None


def takes_base64(schema: dict[str, Any], definitions: dict[str, Any]) -> bool:
    """Reports whether Reviver makes bytes of a text for schema."""
    return _choose("", list(_choices([schema], definitions))).get("x-form") == "bytes"


def _is_rounded(number: int) -> bool:
    """Reports whether no float equals number.

    Below 10^21, JavaScript and Go's package json print a float as its shortest digits followed by zeros.
    """
    if abs(number) <= 1 << 53:
        return False
    if number.bit_length() > 1023:
        return True
    return float(number) != number and not (abs(number) < 10**21 and Decimal(repr(float(number))) == number)


def _takes_as_it_is(data: int | None, schema: dict[str, Any]) -> bool:
    """A float does not count for an integer, because Go writes each float with a fraction or an exponent."""
    if "enum" in schema or "const" in schema:
        return data in schema.get("enum", [schema.get("const")])
    return _takes_anything(schema) or schema.get("type") == ("null" if data is None else "integer")


def _may_be(data: Any, schema: Any, definitions: dict[str, Any]) -> bool:
    """Reports whether each part of a value from Go has a type that schema may take.

    It tells the members of a union like list[str] | list[timedelta] apart.
    """

    def fits(choice: dict[str, Any]) -> bool:
        if not _has_type(data, choice):
            is_duration = type(data) in (int, float) and choice.get("x-form") == "timedelta"
            return is_duration or (data is None and _empty(choice) is not None)
        if isinstance(data, dict):
            known, others = choice.get("properties", {}), choice.get("additionalProperties")
            return all(_may_be(item, known.get(key, others), definitions) for key, item in data.items())
        items = enumerate(data) if isinstance(data, list) else ()
        return all(_may_be(item, _item(choice, i), definitions) for i, item in items)

    return not isinstance(schema, dict) or any(map(fits, _choices([schema], definitions)))


def _empty(schema: dict[str, Any]) -> Any:
    """Returns the empty value of a collection or of bytes, and None for another schema."""
    if schema.get("type") == "array":
        return []
    return {"dict": {}, "bytes": b""}.get(schema.get("x-form", ""))


def _duration(nanoseconds: int, schema: dict[str, Any], durations: Durations) -> timedelta | None:
    """Returns None unless schema is that of a timedelta."""
    if schema.get("x-form") != "timedelta":
        return None
    if durations.is_unknown and nanoseconds:
        raise Refused(
            "may be seconds or a time.Duration, because the argument has durations at too many places: "
            "send seconds as a float64, or declare the durations with their type and not as any"
        )
    if not -(1 << 63) <= nanoseconds < 1 << 63:
        raise Refused("is too large for a time.Duration: send seconds as a float64")
    if nanoseconds % 1000:
        raise Refused(
            f"is {nanoseconds} nanoseconds, but a timedelta has only whole microseconds: "
            "send a time.Duration after Round(time.Microsecond), or seconds as a float64"
        )
    return timedelta(microseconds=nanoseconds // 1000)


def _may_be_nanoseconds(number: int) -> bool:
    """Reports whether an integer is whole milliseconds, or at least a second, if it counts nanoseconds.

    As seconds, that would be a multiple of 11.57 days, or more than 31 years.
    """
    return abs(number) >= 10**9 or (number != 0 and number % 10**6 == 0)


def _check_seconds(number: int, choices: list[dict[str, Any]]) -> None:
    """Refuses such an integer for a timedelta. Go cannot tell a type that is defined as time.Duration from int64."""
    if any(_takes_as_it_is(number, each) or each.get("x-form") == "float" or "x-open" in each for each in choices):
        return
    if any(choice.get("x-form") == "timedelta" for choice in choices):
        raise Refused(
            f"is the integer {number}, which may be seconds or nanoseconds: "
            "send a time.Duration itself and no type that is defined as one, or seconds as a float64"
        )


def _check_distinct(texts: Collection[Any], form: str, what: str) -> None:
    """Refuses texts of which two stand for one value, as times do that differ only in nanoseconds."""
    with contextlib.suppress(ValidationError):  # The validation of the whole value says more.
        if len(_set_validator(form).validate_python(list(texts))) < len(texts):
            raise Refused(f"has two {what} that are the same {form} in Python: annotate its {what} with str")


@functools.cache
def _set_validator(form: str) -> SchemaValidator:
    return SchemaValidator({"type": "set", "items_schema": {"type": form}})


def _check_microseconds(text: str) -> None:
    """Refuses a duration in ISO 8601 that pydantic would round."""
    if text.lstrip("+-").startswith("P") and _NANOSECONDS.search(text):
        raise Refused(
            f"is {text:.40}, but a timedelta has only whole microseconds: "
            "send a time.Duration after Round(time.Microsecond)"
        )


def has_long_number(data: Any) -> bool:
    """Reports whether built-in values have a very long decimal, or text that could be one."""
    if isinstance(data, str):
        return len(data) > MAX_DIGITS or bool(_LONG_EXPONENT.search(data))
    if isinstance(data, dict):
        return any(map(has_long_number, data.items()))
    if isinstance(data, Decimal):
        return is_long(data)
    return isinstance(data, COLLECTIONS) and any(map(has_long_number, data))


def check_numbers(data: Any, schemas: list[Any], definitions: dict[str, Any]) -> None:
    """Refuses a very long number where one of schemas would take long to convert it."""
    choices = list({repr(choice): choice for choice in _choices(schemas, definitions)}.values())
    if choices and all(map(_takes_anything, choices)):
        return
    if isinstance(data, Decimal):
        if not choices or any(map(_converts_decimal, choices)):
            read_decimal(data, MAX_DIGITS)
        return
    if isinstance(data, str):
        kinds = {choice.get("x-number", choice.get("format", choice.get("type"))) for choice in choices}
        if "fraction" in kinds or ("decimal" in kinds and "string" not in kinds):
            limit = MAX_DIGITS if "fraction" in kinds else MAX_DECIMAL_DIGITS
            try:
                read_decimal(data, limit)
            except ArithmeticError:
                raise Refused(f"is no number of up to {limit} digits", is_final=True) from None
        return
    for key, item in data.items() if isinstance(data, dict) else enumerate(data):
        if has_long_number(key):
            at(key, check_numbers, key, [choice.get("propertyNames") for choice in choices], definitions)
        if has_long_number(item):
            at(key, check_numbers, item, [inner for choice in choices for inner in _inside(choice, key)], definitions)


def _takes_anything(schema: dict[str, Any]) -> bool:
    return schema.keys() <= {"default", "description", "title"}


def _converts_decimal(schema: dict[str, Any]) -> bool:
    return schema.get("type") == "integer" or schema.get("x-number") == "fraction" or "enum" in schema


def _inside(schema: dict[str, Any], key: Any) -> list[Any]:
    """Returns the schemas that may apply to an item. A key that the schema lacks may be an alias of any field."""
    if schema.get("type") == "array":
        return [_item(schema, key)] if type(key) is int and key >= 0 else schema.get("prefixItems", [])
    if key in (known := schema.get("properties", {})):
        return [known[key]]
    others = schema.get("additionalProperties")
    return [{} if others is True else others, *schema.get("patternProperties", {}).values(), *known.values()]


def _item(schema: dict[str, Any], index: int) -> Any:
    first = schema.get("prefixItems", ())
    return first[index] if index < len(first) else schema.get("items")


def _choices(schemas: list[Any], definitions: dict[str, Any]) -> Iterator[dict[str, Any]]:
    """Yields schemas, with the members of each union in its place."""
    for schema in (resolved(schema, definitions) for schema in schemas if isinstance(schema, dict)):
        members = schema.get("anyOf") or schema.get("oneOf")
        if members and schema.keys().isdisjoint(("x-number", "x-declared")):
            for choice in _choices(members, definitions):
                yield {**choice, "x-open": True} if "x-open" in schema else choice
        else:
            yield schema


def _has_type(data: Any, schema: dict[str, Any]) -> bool:
    own = _JSON_TYPES.get(type(data)) or {bool: "boolean", type(None): "null"}.get(type(data), "number")
    return bool(schema.get("type", own) in ((own, "integer") if type(data) is int else (own,)))


def resolved(schema: dict[str, Any], definitions: dict[str, Any]) -> dict[str, Any]:
    while "$ref" in schema:
        own = {key: item for key, item in schema.items() if key.startswith("x-")}
        schema = {**definitions[schema["$ref"].rpartition("/")[2]], **own}
    return schema


def _choose(data: Any, choices: list[dict[str, Any]]) -> dict[str, Any]:
    """Returns the member of a union that fits data best. Text stays text if it can."""

    def fit(choice: dict[str, Any]) -> tuple[bool, int]:
        if not _has_type(data, choice):
            return False, 0 if choice.get("x-form") == "json" else -1
        if isinstance(data, str) and choice.keys() <= {"type", "title", "description"} and "type" in choice:
            return True, 2
        if not isinstance(data, dict):
            stays = choice.keys().isdisjoint(("contentEncoding", "x-declared")) and choice.get("format") != "ndarray"
            return True, stays
        known = choice.get("properties", {})
        has_tags = all(data.get(key, of["const"]) == of["const"] for key, of in known.items() if "const" in of)
        return has_tags and data.keys() >= set(choice.get("required", ())), len(data.keys() & known)

    return max(choices, key=fit)


def _decoded(text: str) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except ValueError:
        raise Refused("must be bytes, as text in base64") from None


def _array(items: list[Any]) -> Any:
    import numpy

    try:
        cells = numpy.array(items, dtype=object).ravel()
        if str in set(map(type, cells)):
            widths = [len(str(cell)) for cell in cells]
            if max(widths) * len(widths) - sum(widths) > _MAX_PADDING:
                raise Refused("has texts of too different lengths for an array: use a list")
        array = numpy.array(items)
        if not array.dtype.hasobject and array.tolist() == items:
            return array
    except ValueError:
        pass
    raise Refused("must be an array: lists of equal length, with values of one type")
