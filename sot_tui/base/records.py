"""The base of sot-tui's immutable values."""

import sys
from typing import ClassVar, dataclass_transform

# Without `typing_extensions`, msgspec takes the same names from `typing`. That saves a hook a sixth of its time, and
# each capsule most of a megabyte. A module that is None in `sys.modules` cannot be imported.
_is_hidden = sys.modules.setdefault("typing_extensions", None) is None  # type: ignore[arg-type]
try:
    from msgspec import Struct, field
finally:
    if _is_hidden:
        del sys.modules["typing_extensions"]


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
class Record(Struct, frozen=True):
    """An immutable value with named fields. Two records are equal if their types and their fields are."""

    NONE_AS_ZERO: ClassVar[tuple[str, ...]] = ()
    """The fields that are `float | None` in Python, while JSON has `0.0` for None."""
    OMITTED_IF_EMPTY: ClassVar[tuple[str, ...]] = ()
    """The fields that JSON has only if they have a value."""

    replace = Struct.__replace__
    """Return a copy in which the named fields have new values. `typings/record_plugin.py` has mypy check them."""
