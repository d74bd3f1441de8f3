"""Parses and serializes the registry's JSON, one entry at a time.

A readable registry is a single JSON document whose `agents` is an object (WRI-09). Whatever a writer does not touch is
written back verbatim: unknown keys, other programs' entries, their order, numbers that do not fit a float, and lone
surrogates. So a writer cannot lose or alter another program's data, and serializes only the entry that it changes.
Nesting deeper than the daemon's own reader allows is rejected here too, so anything that was read can be written again.
"""

import re
from collections.abc import Iterator, Mapping, MutableMapping
from json import JSONDecoder
from json.encoder import encode_basestring
from typing import Any, NoReturn

from sot_tui.base.jsonline import MAX_DEPTH, exceeds_nesting_depth
from sot_tui.base.records import Record

_MAX_INTEGER_DIGITS = 4300
"""The longest integer that Python parses. jq and others have no limit."""

_START = re.compile(r"[ \t\n\r]*\{[ \t\n\r]*")
"""The `{` that opens an object, with the whitespace around it."""
_PLAIN_KEY = re.compile(r'"([^"\\\x00-\x1f]*)"[ \t\n\r]*:[ \t\n\r]*')
"""A key without escapes and its colon, such as `"agents": `."""
_COLON = re.compile(r"[ \t\n\r]*:[ \t\n\r]*")
_NEXT = re.compile(r"[ \t\n\r]*(?:(,)[ \t\n\r]*|\})")
"""What follows a value in an object: `,` (captured) or `}`."""
_ENTRY_SEPARATOR = ",\n    "
"""The separator that this module writes between two entries."""
_END = re.compile(r"[ \t\n\r]*\Z")
_SURROGATE = re.compile("[\ud800-\udfff]")


class NumberWithSourceText(float):
    """A JSON number that keeps its source text, so that values like `1e1000` are written back exactly."""

    __slots__ = ("literal",)
    literal: str

    @classmethod
    def from_literal(cls, literal: str) -> NumberWithSourceText:
        number = cls(literal)
        number.literal = literal
        return number


class RegistryEntries(MutableMapping[str, Any]):
    """The registry's entries by address, each parsed on first access.

    An entry that was accessed may be modified in place and is serialized again. The others are written back verbatim.
    """

    __slots__ = ("_members", "_opened", "_read")

    def __init__(self, members: Mapping[str, str] | None = None, parsed: dict[str, Any] | None = None) -> None:
        self._members: dict[str, str | None] = dict(members or {})
        self._read = parsed or {}
        self._opened: dict[str, Any] = {}

    def __getitem__(self, handle: str) -> Any:
        member = self._members[handle]
        if handle in self._opened:
            return self._opened[handle]
        # An entry without source text was assigned, so it has already been returned above.
        value = self._read.pop(handle) if handle in self._read else _parse_entry(member or "")
        self._opened[handle] = value
        return value

    def __setitem__(self, handle: str, entry: Any) -> None:
        self._members.setdefault(handle, None)
        self._opened[handle] = entry

    def __delitem__(self, handle: str) -> None:
        del self._members[handle]
        self._opened.pop(handle, None)

    def __iter__(self) -> Iterator[str]:
        return iter(self._members)

    def __len__(self) -> int:
        return len(self._members)

    def __contains__(self, handle: object) -> bool:
        return handle in self._members

    def __repr__(self) -> str:
        return f"Agents({dict(self)!r})"

    def get_raw_json_of_unparsed_entries(self) -> dict[str, str]:
        """Return the unparsed JSON text of each agent's registry entry that has not been accessed yet.

        The result is keyed by the agent's address. Each text has the form `"handle": {...}`.
        """
        opened = self._opened
        return {name: text for name, text in self._members.items() if text is not None and name not in opened}

    def serialize_entries(self) -> dict[str, str]:
        """Return the JSON text (`"handle": {...}`) to write for each entry, by address."""
        members: dict[str, Any] = self._members.copy()  # entries without source text get theirs below
        for handle, entry in self._opened.items():
            members[handle] = _serialize_entry(handle, entry)
        return members


class Registry(Record):
    """A parsed registry. `registry.update_registry` writes back any changes made to `document`."""

    document: dict[str, Any]
    """The top-level JSON object. `agents` maps each handle to its entry."""

    @property
    def entries_by_handle(self) -> MutableMapping[str, Any]:
        """The entries by address, in file order. An entry written by another program may not be an object."""
        agents: MutableMapping[str, Any] = self.document["agents"]
        return agents

    @property
    def protocol_version(self) -> object:
        """The document's `protocol_version`, unvalidated, or None if it is absent."""
        return self.document.get("protocol_version")

    def get_raw_json_of_unparsed_entries(self) -> dict[str, str]:
        """Return the JSON text of each agent's entry that has not been parsed yet, by address.

        Comparing this text between two reads shows whether an entry changed, without parsing it.
        """
        agents = self.entries_by_handle
        return agents.get_raw_json_of_unparsed_entries() if isinstance(agents, RegistryEntries) else {}

    def entry(self, handle: str) -> dict[str, Any] | None:
        """Return an address's entry, or None if it is missing or not a JSON object."""
        value = self.entries_by_handle.get(handle)
        return value if isinstance(value, dict) else None


class _RegistryJsonParts(Record):
    """A registry's bytes, split into the source text of each top-level value and each entry. Never modified."""

    data: bytes
    top: dict[str, str]
    scalars: dict[str, Any]
    """The immutable top-level values: numbers, strings, true, false and null."""
    members: dict[str, str]


_cached_parts = _RegistryJsonParts(b"", {}, {}, {})
"""The registry last read or written, cached because the next read usually finds the same bytes."""


def parse_registry(data: bytes) -> Registry | None:
    """Return the registry in `data`, or None unless it is a single JSON document whose `agents` is an object."""
    global _cached_parts  # noqa: PLW0603  (replaced in one assignment, so it is thread-safe)
    cached = _cached_parts
    values = None
    if cached.data != data or not data:
        try:
            cached, values = _split_registry_json(data, cached.members)
        except ValueError, RecursionError:
            return None
        _cached_parts = cached
    document: dict[str, Any] = {}
    for key, text in cached.top.items():
        if key == "agents":
            document[key] = RegistryEntries(cached.members, values)
        else:
            document[key] = cached.scalars[key] if key in cached.scalars else _DECODER.decode(text)
    return Registry(document)


def serialize_registry(registry: Registry) -> bytes:
    """Serialize a registry with one line per top-level key and per entry, and a final newline.

    Raises TypeError or ValueError if the document is not a valid registry, which is a bug in the caller.
    """
    global _cached_parts  # noqa: PLW0603  (as above)
    members: dict[str, str] = {}
    top: dict[str, str] = {}
    lines = []
    for key, value in registry.document.items():
        if key == "agents":
            if not isinstance(value, Mapping):
                raise TypeError("a registry's agents are an object")
            members = (
                value.serialize_entries()
                if isinstance(value, RegistryEntries)
                else {name: _serialize_entry(name, value[name]) for name in value}
            )
            text = "{\n    " + _ENTRY_SEPARATOR.join(members.values()) + "\n  }" if members else "{}"
            top[key] = ""
            lines.append(f'"agents": {text}')
        else:
            top[key] = _escape_surrogates(_to_json(value))
            lines.append(f"{_escape_surrogates(_to_json(key))}: {top[key]}")
    if "agents" not in top:
        raise TypeError("a registry has agents")
    data = ("{\n  " + ",\n  ".join(lines) + "\n}\n").encode()
    _cached_parts = _RegistryJsonParts(data, top, _select_top_level_scalars(registry.document), members)
    return data


def _split_registry_json(data: bytes, known: Mapping[str, str]) -> tuple[_RegistryJsonParts, dict[str, Any]]:
    """Split the registry's JSON into the source text of each top-level value and of each agent's entry.

    Returns those texts, and the parsed values of the entries that differ from `known`. `known` has each entry's text
    from an earlier read, by address. Raises ValueError if `data` is not a valid registry.
    """
    text = data.decode("utf-8", "strict")
    members: dict[str, str] = {}
    values: dict[str, Any] = {}
    top: dict[str, str] = {}
    others: dict[str, Any] = {}
    offset = _require_regex_match(_START.match(text)).end()
    while not text.startswith("}", offset):
        key, start = _parse_json_key_at(text, offset)
        agents = _START.match(text, start) if key == "agents" else None
        if agents:
            members, values, end = _parse_object_members(text, agents.end(), known)
        else:
            others[key], end = _parse_json_value_at(text, start, MAX_DEPTH - 1)
        top[key] = "" if agents else text[start:end]
        after = _require_regex_match(_NEXT.match(text, end))
        if not after[1]:
            offset = after.end() - 1
            break
        offset = after.end()
        if text.startswith("}", offset):
            raise ValueError("a comma before the end")
    # `top["agents"]` is "" only if that value was an object.
    if not text.startswith("}", offset) or not _END.match(text, offset + 1) or top.get("agents") != "":
        raise ValueError("not one document with an object .agents")
    return _RegistryJsonParts(data, top, _select_top_level_scalars(others), members), values


def _select_top_level_scalars(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return a document's top-level strings, numbers, booleans and nulls. Being immutable, they are safe to share."""
    return {key: value for key, value in document.items() if isinstance(value, str | int | float | None)}


def _parse_object_members(
    text: str, offset: int, known: Mapping[str, str]
) -> tuple[dict[str, str], dict[str, Any], int]:
    """Parse the members of a JSON object, starting with the one at `offset`.

    Returns each member's source text by key, the parsed values by key, and the offset after the closing brace.

    `known` has each member's text from an earlier read. A member with the same text is not parsed again, and is left
    out of the values. This applies only to text that ends in a quote or bracket, since a number could have gained
    digits.
    """
    members: dict[str, str] = {}
    values: dict[str, Any] = {}
    if text.startswith("}", offset):
        return members, values, offset + 1
    previous = iter(known.items())
    expected_key, member = next(previous, ("", ""))
    while True:
        # Most entries are unchanged and in the same order, so the next known one is tried first.
        if member and member[-1] in '"}]' and text.startswith(member, offset):
            end = offset + len(member)
            members[expected_key] = member
            if values:
                values.pop(expected_key, None)
            expected_key, member = next(previous, ("", ""))
        else:
            key, start = _parse_json_key_at(text, offset)
            values[key], end = _parse_json_value_at(text, start, MAX_DEPTH - 2)
            members[key] = text[offset:end]  # for a duplicate key the last one wins, as in jq
            if key == expected_key:
                expected_key, member = next(previous, ("", ""))
        if text.startswith(_ENTRY_SEPARATOR, end):
            offset = end + len(_ENTRY_SEPARATOR)
            continue
        after = _NEXT.match(text, end)
        if after is None:
            raise ValueError("the next member, or the end, was to come")
        offset = after.end()
        if not after[1]:
            return members, values, offset


def _parse_json_value_at(text: str, offset: int, depth: int) -> tuple[Any, int]:
    """Parse the JSON value at `offset`, and return it with the offset just after it.

    Raises ValueError if it is nested deeper than `depth`.
    """
    value, end = _DECODER.raw_decode(text, offset)
    # Counting brackets is cheap, and nearly always shows that the depth need not be measured.
    if text.count("[", offset, end) + text.count("{", offset, end) > depth and exceeds_nesting_depth(value, depth):
        raise ValueError("nested too deep")
    return value, end


def _parse_json_key_at(text: str, offset: int) -> tuple[str, int]:
    """Parse the JSON key at `offset` and return it with the offset of its value."""
    plain = _PLAIN_KEY.match(text, offset)
    if plain:
        return plain[1], plain.end()
    if not text.startswith('"', offset):
        raise ValueError("a key was to come")
    key, end = _DECODER.raw_decode(text, offset)
    return key, _require_regex_match(_COLON.match(text, end)).end()


def _parse_entry(member: str) -> Any:
    """Parse one agent's registry entry from its source text, `"handle": {...}`, and return the part after the colon."""
    return _DECODER.raw_decode(member, _parse_json_key_at(member, 0)[1])[0]


def _require_regex_match(match: re.Match[str] | None) -> re.Match[str]:
    if match is None:
        raise ValueError("another sign was to come")
    return match


def _serialize_entry(handle: str, entry: Any) -> str:
    return _escape_surrogates(f"{_to_json(handle)}: {_to_json(entry)}")


def _to_json(value: Any) -> str:
    """Serialize a value as one line of JSON. Raises TypeError or ValueError if JSON cannot represent it."""
    if isinstance(value, str):
        return encode_basestring(value)
    if value is None or isinstance(value, bool):
        return {None: "null", True: "true", False: "false"}[value]
    if isinstance(value, NumberWithSourceText):
        return value.literal
    if isinstance(value, int):
        return int.__repr__(value)
    if isinstance(value, float):
        if value - value != 0:  # infinity or NaN
            raise ValueError("JSON has no such number")
        return float.__repr__(value)
    if isinstance(value, list | tuple):
        return "[" + ", ".join([_to_json(item) for item in value]) + "]"
    if isinstance(value, dict) and all(isinstance(key, str) for key in value):
        return "{" + ", ".join([f"{encode_basestring(key)}: {_to_json(item)}" for key, item in value.items()]) + "}"
    raise TypeError(f"JSON has no {type(value).__name__}")


def _escape_surrogates(text: str) -> str:
    """Escape the lone surrogates in JSON text, since UTF-8 cannot encode them."""
    try:
        text.encode()
    except UnicodeEncodeError:
        return _SURROGATE.sub(lambda match: f"\\u{ord(match[0]):04x}", text)
    return text


def _parse_integer(literal: str) -> int | NumberWithSourceText:
    return int(literal) if len(literal) <= _MAX_INTEGER_DIGITS else NumberWithSourceText.from_literal(literal)


def _reject_nan_or_infinity(literal: str) -> NoReturn:
    raise ValueError(f"{literal} is no JSON")


_DECODER = JSONDecoder(
    parse_float=NumberWithSourceText.from_literal, parse_int=_parse_integer, parse_constant=_reject_nan_or_infinity
)
