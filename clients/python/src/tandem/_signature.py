"""Turns the arguments and results of a function into messages and back."""

from __future__ import annotations

import base64
import collections.abc
import contextlib
import functools
import inspect
import json
import re
import typing
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import pydantic
from pydantic.fields import FieldInfo
from typing_extensions import NotRequired, TypedDict

from . import _own_json, _schema, _tagged, _unformatted
from ._classes import UNIONS, Declared
from ._durations import durations_of, is_from_go
from ._errors import BadValue
from ._unformatted import EXACT
from ._values import BASE64, CONFIG, Codec, warn_of
from ._wire import TAGS

_UNSENT = "tandem.unsent"  # The only member of a generator's result if that cannot be sent. It says why.


def streams(function: Callable[..., Any]) -> bool:
    return _has_kind(function, (inspect.isgeneratorfunction, inspect.isasyncgenfunction), "(Async)?")


def is_async(function: Callable[..., Any]) -> bool:
    return _has_kind(function, (inspect.iscoroutinefunction, inspect.isasyncgenfunction), "Async")


def _has_kind(function: Callable[..., Any], tests: Sequence[Callable[[Any], bool]], prefix: str) -> bool:
    """Also looks behind decorators, and at the annotation of a function that returns an iterator."""
    inner = inspect.unwrap(function)
    if any(test(layer) for test in tests for layer in (function, inner)):
        return True
    try:
        result = inner.__annotations__.get("return")  # It may be text.
    except NameError:
        return False
    return bool(re.match(rf"[\w.]*\b{prefix}(Iterator|Generator)\[", str(result)))


class Signature:
    """It is made at the first call, when the names in the annotations exist."""

    def __init__(self, function: Callable[..., Any], declared: Mapping[type, Declared] | None = None) -> None:
        self._declared = {} if declared is None else declared
        self._name, self._signature = function.__name__, inspect.signature(function)
        self._parameters = self._signature.parameters
        try:
            hints = typing.get_type_hints(inspect.unwrap(function), include_extras=True)
        except (NameError, TypeError) as error:
            raise TypeError(f"the annotations of {self._name} must be valid when the program runs: {error}") from None
        self._codecs = {
            name: Codec(name, _of_parameter(p, hints.get(name, Any)), declared) for name, p in self._parameters.items()
        }
        result = hints.get("return", Any)
        self._streams = streams(function)
        returned = (*typing.get_args(result)[2:], Any)[0] if self._streams else Any
        self._returned = Codec("result", _eager(returned), declared)  # What a generator returns.
        result = _eager((*typing.get_args(result), Any)[0] if self._streams else result)
        self._result = Codec("result", result, declared)
        for codec in *self._codecs.values(), self._result:
            codec.prepare(self._name)
        self._required = {name for name, p in self._parameters.items() if p.default is p.empty and not _is_variadic(p)}
        self._is_ordinary = all(p.kind == p.POSITIONAL_OR_KEYWORD for p in self._parameters.values())

    # The caller's side

    def write_arguments(self, args: Sequence[Any], kwargs: dict[str, Any], shares: bool = False) -> Any:
        """With shares, the message uses the memory of the arguments, so the caller must wait until it is sent."""
        given = self._bind(args, kwargs)
        parts: list[Any] = []
        data = {name: self._codecs[name].write(value, parts, with_secrets=True) for name, value in given.items()}
        data[EXACT] = 1
        message = _tagged.pack(data, parts)
        return message if shares else _tagged.copied(message)

    def write_for_later(self, args: Sequence[Any], kwargs: dict[str, Any]) -> Any:
        """Is like write_arguments, but the message may be in pieces, so that large bytes are not copied."""
        return _tagged.frozen(self.write_arguments(args, kwargs, shares=True))

    def headers_for_repeats(self, args: Sequence[Any], kwargs: dict[str, Any]) -> dict[str, str]:
        """Returns what a request with an id or a key needs, so that equal arguments count as its repeat."""
        from . import _digest  # Most workers do without hashlib.

        return _digest.headers(self._codecs, self._bind(args, kwargs))

    def _bind(self, args: Sequence[Any], kwargs: dict[str, Any]) -> dict[str, Any]:
        if self._is_ordinary:  # inspect takes long for it.
            given = dict(zip(self._codecs, args), **kwargs)
            if len(given) == len(args) + len(kwargs) and self._required <= given.keys() <= self._codecs.keys():
                return given
        try:
            return self._signature.bind(*args, **kwargs).arguments
        except TypeError as error:
            raise TypeError(f"{self._name}(): {error}") from None

    def read_result(self, message: Any, is_exact: bool | None = True) -> Any:
        """Returns a result, or one value of a stream. Without tags, both forms mean the same."""
        return self._read(self._result, message, is_exact)

    def read_returned(self, message: Any, is_exact: bool | None) -> Any:
        """Returns what a generator has returned."""
        if type(message) is dict and message.keys() == {_UNSENT}:
            error = BadValue(
                f"{self._name} has run to its end, but {message[_UNSENT]}", code="bad-value", field="result"
            )
            error.begun = True
            raise error
        return None if message is None else self._read(self._returned, message, is_exact)

    def _read(self, codec: Codec, message: Any, is_exact: bool | None) -> Any:
        if is_exact is None:
            is_exact = _unformatted.format_of_answer(message) == TAGS
        dropped: set[str] = set()
        try:
            value = codec.read(*_unpack(message), dropped) if is_exact else codec.read_answer(message, dropped)
        except BadValue as error:
            error.begun, error.hint = True, f"the worker may have another version of {self._name}"
            raise
        if dropped:
            warn_of(dropped, f"the result of {self._name}")
        return value

    # The worker's side

    def read_arguments(self, message: Any, format: str = "") -> tuple[Sequence[Any], dict[str, Any], bool]:
        """Returns the positional arguments, those by keyword, and whether the caller reads tags.

        format is that of the job. A stored run may have none.
        """
        return self.read_values(*self.check_names(message, format or _unformatted.format_of_arguments(message)))

    def check_names(self, message: Any, format: str) -> tuple[dict[str, Any], Sequence[Any], str]:
        """Checks that message has the parameters, and returns what read_values takes. It runs no code of the app."""
        data, parts = _unpack(message) if format == TAGS else (message, ())
        if isinstance(data, (bytes, memoryview)) and self._parameters:  # The body of the request is the first argument.
            name, codec = next(iter(self._codecs.items()))
            if codec.bytes_encoding in BASE64:  # Its validator takes their text, as a run has it.
                data = {name: base64.b64encode(data).decode()}
            else:
                data, parts = {name: {"$bytes": 0}}, [data]
        if data is None and is_from_go(format) and self._needs_bytes():  # A nil []byte of a run.
            data = ""
        if isinstance(data, str) and self._parameters:
            data = self._stored_bytes(data)
        if not isinstance(data := {} if data is None else data, dict):
            raise BadValue(f"the argument must be an object with the parameters of {self._name}{self._signature}")
        if format == TAGS:
            data.pop(EXACT, None)
        if not self._required <= data.keys() <= self._codecs.keys():
            function = f"{self._name}{self._signature}"
            if unknown := data.keys() - self._codecs.keys():
                raise BadValue(f"{min(unknown)!r:.80} is no parameter of {function}")
            raise BadValue(f"{min(self._required - data.keys())} is missing: it is a parameter of {function}")
        return data, parts, format

    def read_values(
        self, data: dict[str, Any], parts: Sequence[Any], format: str
    ) -> tuple[Sequence[Any], dict[str, Any], bool]:
        is_exact, durations = format == TAGS, durations_of(format)
        if is_exact or parts:
            given = {name: self._codecs[name].read(value, parts) for name, value in data.items()}
        else:
            given = {
                name: self._codecs[name].read_plain(value, None, is_from_go(format), durations.below(name))
                for name, value in data.items()
            }
        if self._is_ordinary:
            return (), given, is_exact
        bound = inspect.BoundArguments(self._signature, collections.OrderedDict(given))
        bound.apply_defaults()
        return bound.args, bound.kwargs, is_exact

    def write_result(self, value: Any, is_exact: bool, is_shared: bool = False) -> Any:
        """With is_shared, others than the caller may read it, as with a run."""
        return _write(self._result, value, is_exact, is_shared)

    def write_returned(self, value: Any, is_exact: bool, is_shared: bool = False) -> Any:
        """A value that cannot be sent fails only those who ask for it. Most callers want only the stream."""
        if value is None:
            return None
        try:
            self._returned.prepare(self._name)
            return _write(self._returned, value, is_exact, is_shared)
        except (BadValue, TypeError) as error:
            return {_UNSENT: str(error)}

    def _needs_bytes(self) -> bool:
        first = next(iter(self._parameters), "")
        return first in self._required and self._codecs[first].takes_base64()

    def _stored_bytes(self, text: str) -> dict[str, Any]:
        """Returns the arguments for whole bytes, which a run has as base64. Only an annotation tells it from text."""
        name, codec = next(iter(self._codecs.items()))
        if not codec.takes_base64():
            raise BadValue(
                f"the argument must be an object with the parameters of {self._name}{self._signature}; "
                f"for the bytes of a queued run, annotate {name} with bytes"
            )
        return {name: text}

    # For other languages

    def input_schema(self, descriptions: dict[str, str]) -> dict[str, Any]:
        fields = {
            n: c.annotation if n in self._required else NotRequired[c.annotation] for n, c in self._codecs.items()
        }
        arguments = TypedDict("Arguments", fields)  # type: ignore[misc]
        arguments.__pydantic_config__ = CONFIG  # type: ignore[attr-defined]
        schema = pydantic.TypeAdapter(arguments).json_schema(schema_generator=_schema.Generator.of(self._declared))
        for name, member in schema["properties"].items():
            if name in descriptions:
                member.setdefault("description", descriptions[name])
            if (default := self._parameters[name].default) is not inspect.Parameter.empty:
                with contextlib.suppress(BadValue):  # A default need not fit its annotation.
                    member["default"] = _schema.flatten(self._codecs[name].write_plain(default), {})
        del schema["title"]
        return {**schema, "additionalProperties": False}

    def output_schema(self) -> dict[str, Any]:
        adapter = pydantic.TypeAdapter(tuple[self._result.annotation], config=CONFIG)  # type: ignore[name-defined]
        whole = adapter.json_schema(mode="serialization", schema_generator=_schema.Generator.of(self._declared))
        schema, definitions = whole["prefixItems"][0], whole.get("$defs", {})
        schema = dict(_schema.resolved(schema, definitions))
        return {**schema, "$defs": definitions} if '"$ref"' in json.dumps(schema) else schema


def declare(
    kind: type, write: Callable[[Any], Any], read: Callable[[Any], Any], declared: Mapping[type, Declared]
) -> Declared:
    """Returns the declaration of a class. What write returns travels by its annotation."""

    @functools.cache  # At first, the names in the annotation may not exist.
    def codec() -> Codec:
        hint = Any
        with contextlib.suppress(NameError, TypeError):  # The function may be a library's.
            hint = typing.get_type_hints(write, include_extras=True).get("return", Any)
        return Codec(kind.__name__, hint, declared)

    return Declared(kind.__name__, write, read, codec)


def _is_variadic(parameter: inspect.Parameter) -> bool:
    return parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD)


def _of_parameter(parameter: inspect.Parameter, hint: Any) -> Any:
    """Returns the annotation for the whole value of a parameter."""
    if parameter.kind == parameter.VAR_POSITIONAL:
        return tuple[hint, ...]
    if parameter.kind == parameter.VAR_KEYWORD:
        return dict[str, hint]
    if isinstance(parameter.default, FieldInfo):  # A plain call would get that object.
        raise TypeError(f"Field is no default: write {parameter.name}: Annotated[TYPE, Field(...)] = DEFAULT")
    return _eager(typing.Optional[hint] if parameter.default is None else hint)


def _eager(hint: Any) -> Any:
    """Replaces Iterable and Collection, for which pydantic makes iterators, or nothing."""
    origin, args = typing.get_origin(hint), typing.get_args(hint)
    if origin in (collections.abc.Iterable, collections.abc.Collection):
        item: Any = (*args, Any)[0]
        return typing.Union[list[item], tuple[item, ...], set[item]]
    if origin in UNIONS:
        return typing.Union[tuple(map(_eager, args))]
    return hint


def _write(codec: Codec, value: Any, is_exact: bool, is_shared: bool) -> Any:
    if not is_exact:
        return codec.write_plain(value)
    parts: list[Any] = []
    data = codec.write(value, parts, with_secrets=True)
    return _own_json.pack(codec, value, data, parts) if is_shared else _tagged.pack(data, parts)


def _unpack(message: Any) -> tuple[Any, Sequence[Any]]:
    try:
        return _tagged.unpack(message)
    except (ValueError, TypeError) as error:
        raise BadValue(f"the message is damaged: {error}") from None
