"""Finds the classes that an annotation mentions. A message can name only these, and those that the app declares."""

from __future__ import annotations

import collections
import contextlib
import enum
import functools
import ipaddress
import types
import typing
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple, Protocol, TypeVar

import pydantic

from ._durations import NO_DURATIONS, Durations
from ._tagged import Reader

T = TypeVar("T")

SECRETS = pydantic.SecretStr, pydantic.SecretBytes, pydantic.Secret
UNIONS = typing.Union, getattr(types, "UnionType", typing.Union)

_BUILT_IN = "builtins", "typing", "collections.abc", "datetime", "decimal", "uuid", "numpy"  # Modules.
# Given a network for a list, pydantic would list its addresses. A defaultdict needs its whole annotation.
_UNNAMED = ipaddress.IPv4Network, ipaddress.IPv6Network, collections.defaultdict
_FIELDS = "model-fields", "dataclass-args"


class InnerCodec(Protocol):
    """Writes and reads the value that stands for an object of a declared class."""

    def encode(self, value: Any, parts: list[Any], with_secrets: bool = True) -> Any: ...
    def core_schema(self) -> Any: ...
    def write_plain(self, value: Any) -> Any: ...
    def read_plain(
        self, data: Any, dropped: set[str] | None = None, is_from_go: bool = False, durations: Durations = NO_DURATIONS
    ) -> Any: ...
    def _make(self, reader: Reader, name: str, content: Any) -> Any: ...
    def _read(self, reader: Reader, data: Any) -> Any: ...


class Declared(NamedTuple):
    """How the values of a class are written and read."""

    name: str
    write: Callable[[Any], Any]
    read: Callable[[Any], Any]
    codec: Callable[[], InnerCodec]  # For what write returns.


class Classes:
    """What an annotation, and pydantic's schema for it, say about classes."""

    def __init__(self, annotation: Any, schema: Any) -> None:
        self.by_name: dict[str, type] = {"SecretStr": pydantic.SecretStr, "SecretBytes": pydantic.SecretBytes}
        self.wanted: set[type] = set()  # The classes that pydantic only checks with isinstance.
        self.in_unions: set[type] = set()
        self.fields: dict[type, dict[str, str]] = {}  # For each record, the field that a key stands for.
        self.is_strict = self.has_long_numbers = self.has_times = self.sees_all_keys = self.has_sets = False
        self.has_json = False  # Whether it has pydantic's Json.
        self.has_durations = False
        self.has_serializer = self.has_json_serializer = False  # Those of the user.
        self._typed_dicts: dict[type, dict[str, str]] = {}  # Like fields.
        self._seen: dict[int, Any] = {}
        self._add_annotation(annotation, is_member=False)
        for node in nodes(schema):
            self._add_node(node)
        self.has_long_numbers |= "Fraction" in self.by_name
        self._names = {key: name for name, kind in self.by_name.items() for key in (origin(kind), kind)}

    def name_of(self, kind: type) -> str | None:
        """Returns the name of a class, or of a base that stands for it, as Path does for PosixPath."""
        bases = (kind, origin(kind)) if is_record(kind) else kind.__mro__
        return next((self._names[base] for base in bases if base in self._names), None)

    def typed_dict_of(self, value: Mapping[Any, Any], lacking: Any) -> type | None:
        """Returns the smallest TypedDict that has the keys of value, but not the key lacking."""
        known = self._typed_dicts
        fitting = [kind for kind, keys in known.items() if value.keys() <= keys.keys() and lacking not in keys]
        return min(fitting, key=lambda kind: len(known[kind]), default=None)

    def _add_annotation(self, hint: Any, is_member: bool) -> None:
        """Adds the classes in hint and in their fields. is_member says that hint is within a union of several types."""
        kind, args = typing.get_origin(hint) or hint, typing.get_args(hint)
        if kind is typing.Annotated:
            self._add_annotation(args[0], is_member)
            return
        if kind in UNIONS:
            is_member |= sum(arg is not type(None) for arg in args) > 1
            kind = None
        for arg in args:
            self._add_annotation(type(arg) if isinstance(arg, enum.Enum) else arg, is_member)
        if is_member and isinstance(kind, type) and kind.__module__ not in _BUILT_IN:
            self.in_unions.add(origin(kind))
        if id(kind) in self._seen:
            return
        self._seen[id(kind)] = kind
        if not isinstance(kind, type):
            for name in "__value__", "__supertype__", "__bound__":  # An alias, a NewType, a TypeVar.
                self._add_annotation(getattr(kind, name, None), is_member)
        elif kind.__module__ not in _BUILT_IN and kind not in _UNNAMED:
            name = kind.__name__
            while self.by_name.setdefault(name, kind) is not kind:
                name += "'"
            for inner in hints(kind).values():
                self._add_annotation(inner, is_member=False)

    def _add_node(self, node: dict[str, Any]) -> None:
        """Notes what one of pydantic's schemas says about strictness, and about the keys of a record."""
        form, config = node["type"], node.get("config", {})
        self.is_strict |= bool(config.get("strict") or (node.get("strict") and form != "str"))  # Paths have such text.
        self.has_long_numbers |= form == "decimal"
        self.sees_all_keys |= sees_input(node) or config.get("extra_fields_behavior") in ("allow", "forbid")
        if is_users((serializer := node.get("serialization", {})).get("function")):
            self.has_serializer = True
            self.has_json_serializer |= serializer.get("when_used", "").startswith("json")
        self.has_sets |= form in ("set", "frozenset")
        self.has_json |= form == "json"
        self.has_durations |= form == "timedelta"
        self.has_times |= form in ("datetime", "timedelta")
        if form == "is-instance":
            self.wanted.add(node["cls"])
        if form == "typed-dict":
            self._typed_dicts[node.get("cls", dict)] = keys_of(node)
        if form not in ("model", "dataclass"):
            return
        self._add_annotation(node["cls"], is_member=False)
        known = self.fields.setdefault(origin(node["cls"]), {})
        if not node.get("root_model"):
            known.update(keys_of(next((inner for inner in nodes(node) if inner["type"] in _FIELDS), {})))


def nodes(schema: Any) -> Iterator[dict[str, Any]]:
    """Yields a schema of pydantic, and all those within it."""
    if isinstance(schema, dict):
        if is_node := isinstance(schema.get("type"), str):
            yield schema
        skipped = ("metadata", "default", "strict_schema") if is_node else ()
        schema = [item for key, item in schema.items() if key not in skipped]
    if isinstance(schema, (list, tuple)):
        for item in schema:
            yield from nodes(item)


def keys_of(node: Any) -> dict[str, str]:
    """Returns the field for each name and alias in the schema of a record's fields."""
    fields = node.get("fields", {})
    fields = fields if isinstance(fields, dict) else {field["name"]: field for field in fields}
    keys = {name: name for name in fields}
    for name, field in fields.items():
        alias = field.get("validation_alias", name)
        paths = [[alias]] if isinstance(alias, str) else alias if isinstance(alias[0], list) else [alias]
        keys.update({path[0]: name for path in paths})
    return {**keys, **{field.get("serialization_alias", name): name for name, field in fields.items()}}


def is_users(function: Any) -> bool:
    """Reports whether a validator or serializer is the user's code, and not that of pydantic."""
    module = str(getattr(getattr(function, "func", function), "__module__", "pydantic"))
    return not module.startswith("pydantic")


def encoder_of(node: Any) -> Any:
    """Returns the encoder with which a schema writes its bytes as text, as that of Base64Bytes does, or None."""
    serializer = node.get("serialization")
    owner = getattr(serializer.get("function"), "__self__", None) if type(serializer) is dict else None
    return owner.encoder if isinstance(owner, pydantic.EncodedBytes) else None


def sees_input(node: Any) -> bool:
    """Reports whether a schema hands its input to the user's code before pydantic looks at it."""
    if node["type"] in ("function-before", "function-wrap", "function-plain"):
        return isinstance(node["function"], dict) and is_users(node["function"]["function"])
    return bool(node.get("custom_init"))


def hints(kind: type) -> dict[str, Any]:
    """Returns the annotations of the fields of a class, as far as they are known."""
    if issubclass(kind, pydantic.BaseModel):
        return {name: field.annotation for name, field in kind.model_fields.items()}
    if is_record(kind) or issubclass(kind, (dict, tuple)):
        with contextlib.suppress(NameError, TypeError):
            return typing.get_type_hints(kind, include_extras=True)
    return {}


def config_of(kind: type) -> Mapping[str, Any]:
    return getattr(kind, "model_config", None) or getattr(kind, "__pydantic_config__", None) or {}


def ignores_extra(kind: Any) -> bool:
    """Reports whether the author of a class has asked to drop unknown fields."""
    return config_of(kind).get("extra") == "ignore"


def _cached(function: Callable[[type], T]) -> Callable[[type], T]:
    """It takes long to look for an attribute that a class lacks."""
    return functools.lru_cache(maxsize=1024)(function)


@_cached
def is_record(kind: type) -> bool:
    """Reports whether kind is a model or a dataclass."""
    return hasattr(kind, "__pydantic_fields__") or hasattr(kind, "__dataclass_fields__")


@_cached
def origin(kind: type) -> type:
    """Returns Box for Box[int], if that is a model."""
    found: type | None = getattr(kind, "__pydantic_generic_metadata__", {}).get("origin")
    return found or kind
