"""Sends a value by its annotation: it arrives equal, or the sender gets an error that names the field.

pydantic turns models and dataclasses into built-in values and back, and _tagged writes those. The sender reads its own
message as the receiver will, and compares. So the rule also holds for types and validators that this file has not met.
The receiver may have another version of the annotation, so it compares, too: see _compare.

That is the general way. Most values take a shorter one with the same outcome: see _plan.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import inspect
import json
import warnings
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, Literal, NamedTuple

import pydantic
import pydantic_core

from . import _frames, _libraries, _schema, _sets, _tagged, _written
from ._classes import SECRETS, Classes, Declared, encoder_of, hints, is_record, nodes, origin
from ._compare import Comparison, is_same, matches
from ._durations import NO_DURATIONS, Durations
from ._encoded import Encoded
from ._errors import BadValue
from ._marks import COLLECTIONS, Marker
from ._plan import UNUSUAL, Plan
from ._tagged import DAMAGE, Reader, Refused, at, attempt, is_plain, step
from ._walk import Unusual

CONFIG = pydantic.ConfigDict(arbitrary_types_allowed=True)  # For arrays.

BASE64 = "base64", "base64url"  # Both of these encodings of pydantic read the usual alphabet.

_AS_THEY_ARE = (type(None), bool, int, float, str)  # They need no validation if they are their annotation.
# A field may have an alias only for validation. pydantic accepts its name from version 2.11 on.
_HAS_BY_NAME = "by_name" in inspect.signature(pydantic.TypeAdapter.validate_python).parameters
_BY_NAME: dict[str, Any] = {"by_name": True} if _HAS_BY_NAME else {}
_LAX: dict[str, Any] = {"strict": False, **_BY_NAME}

Mode = Literal["python", "json"]


class _Form(NamedTuple):
    mode: Mode  # A type may have a serializer only for JSON.
    is_explicit: bool = False  # Whether objects name their class.
    only_set: bool = False  # Whether unset fields are left out. No note reaches a model behind a serializer.
    is_last_resort: bool = False  # Whether objects of libraries name their class even if the annotation converts them.
    is_lax: bool = False  # Whether a tuple may become a list, and a path text, because the annotation wants that.


_EXPLICIT = _Form("python", is_explicit=True)
_LAST_RESORT = _EXPLICIT._replace(is_last_resort=True)
_LAX_FORM = _LAST_RESORT._replace(is_lax=True)
# The order must stay, because stored ids and keys match only the same form. _needs_json relies on that.
_FORMS = (
    *(_Form("python"), _Form("json"), _EXPLICIT, _EXPLICIT._replace(mode="json"), _Form("python", only_set=True)),
    *(_LAST_RESORT, _LAST_RESORT._replace(mode="json")),
    *(_LAX_FORM, _Form("python", is_last_resort=True, is_lax=True)),
)


class Codec:
    """Sends and receives the values of one annotation. Errors call them name."""

    def __init__(self, name: str, annotation: Any, declared: Mapping[type, Declared] | None = None) -> None:
        self._name, self.annotation = name, annotation
        self._declared = {} if declared is None else declared
        self._inner: dict[Any, Codec] = {}
        self._simple = _AS_THEY_ARE if annotation is Any else [kind for kind in _AS_THEY_ARE if annotation is kind]

    @functools.cached_property
    def _adapter(self) -> pydantic.TypeAdapter[Any]:
        # A dataclass takes no configuration of its own, but it inherits that of a tuple around it.
        return pydantic.TypeAdapter(tuple[self.annotation], config=CONFIG)  # type: ignore[name-defined]

    @functools.cached_property
    def _schema(self) -> dict[str, Any]:
        return self._adapter.json_schema(schema_generator=_schema.ForReading.of(self._declared))

    @functools.cached_property
    def _classes(self) -> Classes:
        return Classes(self.annotation, self._adapter.core_schema)

    @functools.cached_property
    def _plan(self) -> Plan | None:
        try:
            return Plan(self._adapter.core_schema, self._classes, self._declared)
        except (Unusual, *DAMAGE):  # The general way says what is wrong with the annotation.
            return None

    @functools.cached_property
    def may_list_sets(self) -> bool:
        """Whether a set may travel as a list. With a plan, each keeps its tag."""
        return not self._simple and self._classes.has_sets and self._plan is None

    def core_schema(self) -> Any:
        """Returns pydantic's schema for a tuple with one such value."""
        return self._adapter.core_schema

    def prepare(self, function: str) -> None:
        """Raises TypeError now, and not after the work has run, if pydantic does not understand the annotation."""
        try:
            if not self._simple and not self._adapter.pydantic_complete:
                self._adapter.rebuild(raise_errors=True)
        except (TypeError, NameError, RuntimeError, pydantic_core.SchemaError) as error:
            why = str(error).partition("\n\nFor further")[0]
            raise TypeError(f"pydantic cannot use the annotation of {self._name} in {function}: {why}") from None

    def write(self, value: Any, parts: list[Any], with_secrets: bool = False) -> Any:
        """Returns value as JSON with tags, and appends its bytes and arrays to parts.

        Secrets need with_secrets. The attributes of an exception go without, since they end up in logs.
        """
        if type(value) in self._simple and is_plain(value):
            return value
        try:
            return self.encode(value, parts, with_secrets)
        except Refused as refused:
            raise self._bad(refused) from None

    def encode(self, value: Any, parts: list[Any], with_secrets: bool = True) -> Any:
        """Is like write, for a part of a larger value. It raises Refused."""
        written = self._write(value, parts)
        if written.difference:
            _warn_once(f"{self._name} arrives equal, but {written.difference}")
        if written.may_look_changed:  # What has arrived here is equal, and has the types that the receiver expects.
            with contextlib.suppress(Refused):  # A validator may take only the first form.
                written = attempt("cannot be sent", self._write, written.arrived, parts)
        if written.has_secrets and not with_secrets:
            raise Refused("has a secret")
        parts += written.parts
        return written.data

    def _write(self, value: Any, parts: list[Any], for_plain: bool = False) -> _Written:
        """Returns the first form in which value arrives without any difference, or else the first equal one."""
        refusals, equal = {}, None
        for form in _FORMS:
            if equal and form.is_last_resort:
                break
            try:
                written = self._write_as(value, parts, form, for_plain)
            except Refused as refused:
                if refused.is_final and not equal:
                    raise self._explained(value, refused) from None
                refusals[form] = refused
                continue
            if for_plain or not written.difference:  # Plain JSON has neither set fields nor dtypes.
                return written
            equal = equal or written
        if not equal:
            raise refusals[_LAX_FORM]  # That form takes the most values, so it blames no field that could travel.
        return equal

    def _explained(self, value: Any, refused: Refused) -> Refused:
        """Returns a refusal with better advice, if there is one. In pydantic's dump, a file is like any iterator."""
        if refused.why == _tagged.ITERATOR:
            try:
                self.describe(value, [])
            except Refused as own:
                return own if own.path == refused.path else refused
        return refused

    def describe(self, value: Any, parts: list[Any]) -> Any:
        """Returns value as JSON with tags, without pydantic. Each set keeps its tag. It is not for sending."""
        return _tagged.write(Marker(self._classes, self._declared, True, _libraries.NAMES).mark(value, value), parts)

    def _write_as(self, value: Any, parts: list[Any], form: _Form, for_plain: bool) -> _Written:
        """Writes value in one form, and raises Refused unless it would arrive equal. It leaves parts as they were."""
        count, plan = len(parts), self._plan if form is _FORMS[0] else None
        try:
            data = plan.write(value, parts) if plan else UNUSUAL
            if data is UNUSUAL:
                data, plan = _tagged.write(self._marked(value, form), parts), None
            elif plan and plan.is_sure and not for_plain:
                return _Written(data, parts[count:], value, False, form)
            reader = Reader(parts, self._make, is_own=True)
            arrived = self._read(reader, data)
            written = _Written(data, parts[count:], arrived, bool(reader.secrets), form)
            if not (plan and plan.writes_alike(arrived, data, parts, count)):
                self._compare(value, written, parts)
            return written
        except RecursionError:
            raise Refused("is nested too deeply", is_final=True) from None
        finally:
            del parts[count:]

    def _compare(self, value: Any, written: _Written, parts: list[Any]) -> None:
        """Raises Refused unless value has arrived equal, and records lesser differences in written."""

        def refuses_bool() -> bool:
            if written.form.is_explicit:  # Reading makes its records, so pydantic would not see their fields.
                return True
            return self._refuses_bool(Reader(parts, self._make, is_own=True).read(written.data))

        comparison = self._comparison(refuses_bool)
        comparison.exact, comparison.is_lax = self._library_names(written.form), written.form.is_lax
        comparison.check(value, written.arrived, written.arrived)
        written.difference = comparison.difference
        depends_on_type = written.form.mode == "json" or self._classes.has_serializer
        written.may_look_changed = comparison.has_converted if depends_on_type else comparison.has_converted_text
        written.may_look_changed |= written.form.is_lax  # A receiver refuses a tuple for a list.

    def _comparison(self, refuses_bool: Callable[[], bool], reader: Reader | None = None) -> Comparison:
        """Returns a comparison that asks refuses_bool at most once, and only if a part of the annotation is strict."""
        refuses_bool = functools.cache(refuses_bool) if self._classes.is_strict else lambda: False
        return Comparison(self._classes, self._declared, refuses_bool, reader)

    def _refuses_bool(self, data: Any) -> bool:
        """Reports whether a strict part of the annotation rejects a bool in data. Other parts take it for 0 or 1."""
        try:
            self._adapter.validator.validate_python((data,), **_BY_NAME)
        except pydantic.ValidationError as error:
            return any(_has_bool(each["input"]) for each in error.errors())
        return False

    def _marked(self, value: Any, form: _Form) -> Any:
        """Returns pydantic's dump of value, with the notes and class names of _marks."""
        mode, is_explicit, only_set, *_ = form
        dumped = self._dump_or_keep(value, mode) if is_explicit else self._dump(value, mode, True, only_set)
        if is_explicit or self._classes.fields or self._declared:
            return Marker(self._classes, self._declared, is_explicit, self._library_names(form)).mark(value, dumped)
        return dumped

    def _library_names(self, form: _Form) -> Collection[str]:
        """Returns the classes of libraries that a form names."""
        if not form.is_explicit:
            return ()
        may_convert = self._classes.has_serializer or self._classes.sees_all_keys or self._classes.wanted
        return _frames.NAMES if may_convert and not form.is_last_resort else _libraries.NAMES

    def read(self, data: Any, parts: Sequence[Any], dropped: set[str] | None = None) -> Any:
        """Undoes write. With dropped, it adds the names of unknown fields to that, and does not refuse them."""
        if type(data) in self._simple and is_plain(data):
            return data
        if self._plan and (value := self._plan.read(data, parts)) is not UNUSUAL:
            return value
        reader = Reader(parts, self._make)
        reader.dropped = dropped
        try:
            return self._read(reader, data)
        except Refused as refused:
            raise self._bad(refused) from None

    def _read(self, reader: Reader, data: Any) -> Any:
        try:
            return self._accept(reader, reader.read(data), self._validate)
        except Refused as error:
            refused = error
        except DAMAGE as error:
            refused = Refused(f"cannot be read: {error}")
        raise _without_secrets(refused, reader.secrets)

    def _accept(self, reader: Reader, data: Any, validate: Callable[[Any], Any]) -> Any:
        """Returns the settled value for data.

        A validator may edit its input in place, to prepare it or to rename the keys of an older version of the app.
        So the value must match either the message, or what validators have left of it.
        """
        if reader.has_long_decimal:
            self._check_numbers(data, is_suspect=True)
        original = reader.copy(data) if self._classes.sees_all_keys and not reader.is_own else data
        value = validate(data)
        if original is not data:
            with contextlib.suppress(Refused):
                if not self._settle(reader, original, value):
                    return value
        if (dropped := self._settle(reader, data, value)) and reader.dropped is not None:
            reader.dropped |= dropped
        return value

    def _settle(self, reader: Reader, data: Any, value: Any, mode: Mode = "python") -> set[str]:
        """Compares value with its message, tells its models which fields are set, and returns the dropped fields."""
        if data is value or (reader.is_own and not reader.notes):
            return set()
        is_enough = not reader.notes and not self._classes.is_strict  # Whether == tells all that matters.
        if matches(self._classes, reader, data, value) if self._classes.fields else is_enough and is_same(data, value):
            return set()
        dumped = data if reader.is_own else self._dump_or_keep(value, mode)
        if is_enough and is_same(data, dumped):
            return set()
        comparison = self._comparison(lambda: not reader.is_own and self._refuses_bool(reader.copy(data)), reader)
        try:
            comparison.check(data, value, dumped)
        except Refused:
            if mode == "json" or not self._needs_json(value):  # A message does not say in which mode it was written.
                raise
            return self._settle(reader, data, value, "json")
        return comparison.dropped

    def _needs_json(self, value: Any) -> bool:
        try:
            return self._write(value, []).form.mode == "json"
        except Refused:
            return False

    def _make(self, reader: Reader, name: str, content: Any) -> Any:
        """Returns an object that names its class. The validation of the value around it then takes it as it is."""
        if own := next((own for own in self._declared.values() if own.name == name), None):
            reader.make = own.codec()._make  # The content has its own annotation. No reader is used after a refusal.
            content = own.codec()._read(reader, content)
            reader.make = self._make
            return attempt(f"cannot be read as {name}", own.read, content)
        if name in _libraries.NAMES:
            return attempt(f"cannot be read as {name}", _libraries.read, reader, name, reader.read(content))
        if name in _tagged.PATHS and name not in self._classes.by_name:
            return _tagged.PATHS[name](content)
        if not (kind := self._classes.by_name.get(name)):
            raise Refused(f"has the type {name:.80}, which the receiver does not expect: it may have another version")
        data = reader.read(content if reader.dropped is None else self._without_unknown(kind, content))
        if issubclass(kind, pydantic.Secret):
            if reader.has_long_decimal and _schema.has_long_number(data):  # No later check looks into a secret.
                raise Refused(f"has a number with more than {_tagged.MAX_DIGITS} digits", is_final=True)
            return kind(data)
        codec = self._codec_of(kind, kind)
        if issubclass(kind, SECRETS):
            return codec._validate(data)
        if type(data) is not dict or not is_record(kind) or issubclass(kind, pydantic.RootModel):
            return codec._accept(reader, data, codec._validate)
        if not issubclass(kind, pydantic.BaseModel):
            return codec._accept(reader, data, codec._make_dataclass)
        given = _model_input(kind, data, reader.note_of(data).get("unset", ()))
        return codec._accept(reader, data, lambda _: codec._validate(given))

    def _without_unknown(self, kind: type, content: Any) -> Any:
        """Empties the fields that a record will drop, since their classes may be unknown, too."""
        names = self._classes.fields.get(origin(kind))
        if not names or type(content) is not dict or self._classes.sees_all_keys:
            return content
        return {key: item if key in names or key.startswith("$") else None for key, item in content.items()}

    def _make_dataclass(self, data: dict[str, Any]) -> Any:
        """Validates data as this dataclass, and then sets the fields that its __init__ does not take."""
        late = [field.name for field in dataclasses.fields(self.annotation) if not field.init and field.name in data]
        value = self._validate({name: item for name, item in data.items() if name not in late})
        for name in late:
            codec = self._inner.get(name) or self._codec_of(name, hints(self.annotation).get(name, Any))
            is_default = is_same(getattr(value, name, self), data[name])  # A default need not fit its annotation.
            object.__setattr__(value, name, data[name] if is_default else at(name, codec._validate, data[name]))
        return value

    def _codec_of(self, key: Any, annotation: Any) -> Codec:
        if key not in self._inner:
            self._inner[key] = Codec(self._name, annotation, self._declared)
        return self._inner[key]

    def write_plain(self, value: Any) -> Any:
        """Returns value as plain JSON, or as it is if it is bytes."""
        if type(value) in self._simple and is_plain(value):
            return value
        try:
            return self.encode_plain(value)
        except Refused as refused:
            raise self._bad(refused) from None

    def encode_plain(self, value: Any) -> Any:
        """Is like write_plain, but raises Refused."""
        written = self._write(value, [], for_plain=True)  # It checks that value fits its annotation.
        if type(value) is bytes and self.bytes_encoding in (None, *BASE64):  # A run keeps raw bytes as base64.
            return value
        value = written.arrived  # It has the types that the schema announces, such as 1 for True.
        data = self._dump_or_keep(value, "python", round_trip=False)
        is_special = bool(written.parts) or _schema.has_special(data, self._declared, written.form.is_explicit)
        # In its mode for JSON, pydantic follows a type's own serializer, but it knows neither base64 nor numpy.
        if not is_special:
            return self._with_sorted_sets(value, data, self._dump(value, "json"))
        if self._classes.has_json_serializer:  # It may hide something, so it must not be skipped.
            return self._write_own_json(value)
        data = self._dump(value, "python")
        if self._encoded:
            data = self._encoded.as_text(data, [self._encoded.schema])
        return _schema.flatten(data, self._declared)

    @functools.cached_property
    def _encoded(self) -> Encoded | None:
        whole = self.core_schema()
        return Encoded(whole, self._declared) if self._classes.has_json or any(map(encoder_of, nodes(whole))) else None

    def check_argument(self, value: Any) -> None:
        """Raises Refused if a function would misread the plain JSON of value. As a result, that is read rightly."""
        if self._classes.has_json and self._encoded:
            self._encoded.check_json(self._dump_or_keep(value, "json", round_trip=False), [self._encoded.schema])

    @functools.cached_property
    def bytes_encoding(self) -> str | None:
        """The name of the encoding, if the whole value is bytes that pydantic encodes, such as Base64Bytes."""
        encoder = self._encoded and self._encoded.encoder(self._encoded.schema)
        return encoder.get_json_format() if encoder else None

    def _with_sorted_sets(self, value: Any, dumped: Any, plain: Any) -> Any:
        """A serializer of the user may have chosen an order. dumped has a list then, unless that is only for JSON."""
        if self._classes.has_json_serializer:
            return plain
        return _sets.sort(self._classes, dumped if self._classes.has_serializer else value, plain)

    def _write_own_json(self, value: Any) -> Any:
        """Returns what the user's serializer for JSON writes, if that can be read back as value."""
        try:
            data = self._dump(value, "json")
            arrived = self.read_plain(data, set())
            self._comparison(lambda: False).check(value, arrived, arrived)
            return _schema.flatten(data, {})
        except (Refused, BadValue):
            raise Refused('has what JSON lacks beside a serializer for JSON: give that when_used="always"') from None

    def read_plain(
        self, data: Any, dropped: set[str] | None = None, is_from_go: bool = False, durations: Durations = NO_DURATIONS
    ) -> Any:
        """Is like read, for plain JSON. is_from_go and durations are as in Reviver."""
        if type(data) in self._simple and is_plain(data):
            return data
        reviver = _schema.Reviver(self._schema, self._declared, dropped, is_from_go, self._classes)
        try:
            revived = reviver.revive(data, self._schema["prefixItems"][0], durations)
            if reviver.has_nanoseconds:  # A refusal would stop each program that sends Go's time.Now().
                _warn_once(f"{self._name} has a time with nanoseconds, which a datetime drops: send whole microseconds")
            if not self._classes.is_strict:
                return self._validate(revived)
            if not reviver.has_changed:
                return self._validate(data, as_json=True)
            self._check_strictly(data, reviver.excused)
            return self._validate(revived)
        except Refused as error:
            refused = _without_secrets(error, reviver.secrets)
        raise self._bad(refused)

    def read_answer(self, data: Any, dropped: set[str]) -> Any:
        """Is like read_plain, for what write_plain has returned."""
        if not self._may_differ:
            return self.read_plain(data, dropped)

        def make(kind: type, fields: dict[str, Any]) -> Any:
            codec = self._codec_of(kind, kind)
            return codec._make_dataclass(codec._revived(fields, dropped))

        restorer = _written.Restorer(self.core_schema(), make)
        try:
            restored = restorer.restore([data], self.core_schema())[0]
            if restorer.has_changed:  # A strict annotation would take that neither as JSON nor as objects.
                return self._validate(self._revived(restored, dropped))
        except Refused as refused:
            raise self._bad(refused) from None
        return self.read_plain(data, dropped)

    @functools.cached_property
    def _may_differ(self) -> bool:
        return not self._simple and _written.may_differ(self.core_schema())

    def _revived(self, data: Any, dropped: set[str]) -> Any:
        reviver = _schema.Reviver(self._schema, self._declared, dropped, False, self._classes)
        return reviver.revive(data, self._schema["prefixItems"][0], NO_DURATIONS)

    def takes_base64(self) -> bool:
        """Reports whether read_plain makes bytes of a text."""
        if self.bytes_encoding:
            return self.bytes_encoding in BASE64
        return _schema.takes_base64(self._schema["prefixItems"][0], self._schema.get("$defs", {}))

    def _check_strictly(self, data: Any, excused: list[Any]) -> None:
        """Checks the types of JSON that has bytes or arrays. Other errors mean nothing: pydantic misreads those."""
        self._check_numbers(data)
        try:
            self._adapter.validator.validate_json(json.dumps([data]), **_BY_NAME)
        except pydantic.ValidationError as error:
            wrong = [e for e in error.errors() if e["type"].endswith("_type") and type(e["input"]) in _AS_THEY_ARE]
            if wrong := [e for e in wrong if not any(is_same(e["input"], each) for each in excused)]:
                raise _invalid(wrong) from None
        except DAMAGE:
            return

    def _dump(self, value: Any, mode: Mode, round_trip: bool = False, only_set: bool = False) -> Any:
        dump = self._adapter.serializer.to_python
        try:
            return dump(
                (value,), mode=mode, by_alias=True, round_trip=round_trip, exclude_unset=only_set, warnings=False
            )[0]
        except (TypeError, ValueError, AttributeError, OverflowError) as error:
            raise Refused(f"cannot be sent: {error}") from None

    def _dump_or_keep(self, value: Any, mode: Mode, round_trip: bool = True) -> Any:
        """Returns value itself if pydantic cannot dump it, as with a set of records."""
        try:
            return self._dump(value, mode, round_trip)
        except Refused:
            return value

    def _check_numbers(self, data: Any, is_suspect: bool = False) -> None:
        if (is_suspect or self._classes.has_long_numbers) and _schema.has_long_number(data):
            _schema.check_numbers(data, self._schema["prefixItems"], self._schema.get("$defs", {}))

    def _validate(self, data: Any, as_json: bool = False) -> Any:
        """Only in its mode for JSON does a strict annotation take text for a date, or an object for a dataclass."""
        self._check_numbers(data)
        try:
            if as_json:
                return self._adapter.validator.validate_json(json.dumps([data]), **_BY_NAME)[0]
            return self._adapter.validator.validate_python((data,), **_LAX)[0]
        except pydantic.ValidationError as error:
            refused = _invalid(error.errors(include_url=False))
        raise refused  # Without a context, since pydantic's error quotes the value.

    def _bad(self, refused: Refused) -> BadValue:
        field = self._name + refused.path
        return BadValue(f"{field} {refused.why}", code="bad-value", field=field)


@dataclasses.dataclass
class _Written:
    data: Any
    parts: list[Any]
    arrived: Any
    has_secrets: bool
    form: _Form
    difference: str = ""  # As in Comparison.
    may_look_changed: bool = False  # Whether a receiver could take data for that of another annotation.


@functools.lru_cache
def _warn_once(text: str) -> None:
    import logging  # Most workers do without it.

    logging.getLogger("tandem").warning("%s", text)


def _has_bool(data: Any) -> bool:
    if isinstance(data, dict):
        return any(map(_has_bool, data.items()))
    return any(map(_has_bool, data)) if isinstance(data, COLLECTIONS) else type(data) is bool


def warn_of(dropped: set[str], where: str) -> None:
    """Warns of each unknown field that was dropped. where is like "the result of f"."""
    for field in dropped:
        advice = 'update the caller, or give the class extra="ignore"'
        warnings.warn(f"{field} in {where} is unknown, and is dropped: {advice}", stacklevel=1)


def _invalid(errors: list[pydantic_core.ErrorDetails]) -> Refused:
    first, *others = errors
    more = f" (and {len(others)} more)" if others else ""
    is_from_validator = first["type"] in ("value_error", "assertion_error")
    if _libraries.name_of(first["input"]) and not is_from_validator:
        more += f"; it has the type {type(first['input']).__name__}: convert it, or annotate it with Any"
    return Refused(f"is not valid: {first['msg']}{more}", "".join(map(step, first["loc"][1:])))


def _model_input(kind: type[pydantic.BaseModel], data: dict[str, Any], unset: Sequence[str]) -> dict[str, Any]:
    """Returns the fields by their aliases. Defaults are left out, since validators do not expect them."""
    given, fields = {}, kind.model_fields
    for name, item in data.items():
        if name not in fields:
            given[name] = item
        elif name not in unset or not is_same(fields[name].default, item):
            alias = fields[name].validation_alias
            given[alias if isinstance(alias, str) else name] = item
    return given


def _without_secrets(refused: Refused, secrets: list[Any]) -> Refused:
    if not _quotes(refused.why.casefold(), secrets):
        return refused
    return Refused("is not valid; the reason is left out, because it quotes a secret", refused.path, refused.is_final)


def _quotes(text: str, secret: Any) -> bool:
    if isinstance(secret, (dict, list, tuple, set, frozenset)):
        return any(_quotes(text, item) for item in (secret.values() if isinstance(secret, dict) else secret))
    plain = (secret.decode(errors="replace") if isinstance(secret, bytes) else str(secret)).strip()
    return bool(plain) and any(form.casefold() in text for form in (plain, repr(secret)))
