"""The base of sot-tui's immutable values."""

from typing import ClassVar, dataclass_transform

from msgspec import Struct, field


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
class Record(Struct, frozen=True):
    """An immutable value with named fields. Two records are equal if their types and their fields are."""

    OMITTED_IF_EMPTY: ClassVar[tuple[str, ...]] = ()
    """The fields that JSON has only if they have a value."""

    replace = Struct.__replace__
    """Return a copy in which the named fields have new values."""
