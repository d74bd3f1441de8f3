"""Fast replacements for the parts of `typing` that startup-critical modules use.

Importing `typing` adds a third to the interpreter's startup time, and its named tuples take ten times as long to define
as these. Every agent hook runs a `sot-tui` command and would pay for both, as would the dashboard's startup. Type
checkers see the real `typing`. At run time these classes behave like named tuples: same fields, order, equality,
`_replace`, pattern matching and pickling.
"""

from __future__ import annotations

__all__ = ["TYPE_CHECKING", "NamedTuple", "NewType", "Protocol"]

TYPE_CHECKING = False
"""False at run time. Type checkers treat any constant with this name as true."""

if TYPE_CHECKING:
    from typing import NamedTuple, NewType, Protocol
else:
    # The field descriptor that `collections.namedtuple` uses. It is faster than a property.
    try:
        from _collections import _tuplegetter as _make_field_property
    except ImportError:  # not CPython
        from operator import itemgetter

        def _make_field_property(index: int, doc: str) -> property:
            return property(itemgetter(index), doc=doc)

    class _NamedTupleMeta(type):
        """The metaclass that turns each subclass of `NamedTuple` into a tuple with named fields."""

        def __new__(mcs, name, bases, namespace):
            if not bases:
                return super().__new__(mcs, name, bases, namespace)
            if bases != (NamedTuple,):
                raise TypeError("a record has no other base")
            fields = tuple(namespace.get("__annotations__", ()))
            defaults = {field: namespace.pop(field) for field in fields if field in namespace}
            if tuple(defaults) != fields[len(fields) - len(defaults) :]:
                raise TypeError("a field without a default stands behind one that has one")
            for place, field in enumerate(fields):
                namespace[field] = _make_field_property(place, field)
            namespace.update(_METHODS)
            namespace.update(__slots__=(), __match_args__=fields, _fields=fields, _field_defaults=defaults)
            namespace.update(_places={field: place for place, field in enumerate(fields)}, _last=(*defaults.values(),))
            return type(name, (tuple,), namespace)

    class NamedTuple(metaclass=_NamedTupleMeta):
        """A fast-to-define replacement for `typing.NamedTuple`."""

    def _new(cls, /, *args, **kwargs):
        fields = cls._fields
        if kwargs or len(args) != len(fields):
            args = _bind_args_to_fields(cls, args, kwargs)
        return tuple.__new__(cls, args)

    def _bind_args_to_fields(cls, args, kwargs):
        """Match constructor arguments to a named tuple's fields.

        Raises TypeError if one is missing, unknown or repeated.
        """
        remaining = cls._fields[len(args) :]
        if not kwargs and 0 < len(remaining) <= len(cls._last):
            return args + cls._last[-len(remaining) :]
        values = {**cls._field_defaults, **kwargs}
        if len(args) <= len(cls._fields) and kwargs.keys() <= set(remaining):
            try:
                return (*args, *[values[field] for field in remaining])
            except KeyError:
                pass  # reported below
        missing = [field for field in remaining if field not in values]
        unknown = [field for field in kwargs if field not in remaining]
        problems = ", ".join(repr(field) for field in missing + unknown) or "too many values"
        raise TypeError(f"{cls.__name__}() was given {len(args)} values by place; wrong or missing: {problems}")

    def _make(cls, values):
        return cls(*values)

    def _replace(self, /, **kwargs):
        values = list(self)
        places = self._places
        for field, value in kwargs.items():
            if field not in places:
                raise ValueError(f"Got unexpected field names: {[field]!r}")
            values[places[field]] = value
        return tuple.__new__(type(self), values)

    def _asdict(self):
        return dict(zip(self._fields, self, strict=True))

    def _repr(self):
        arguments = ", ".join(f"{field}={value!r}" for field, value in zip(self._fields, self, strict=True))
        return f"{type(self).__name__}({arguments})"

    def _newargs(self):
        return tuple(self)

    _METHODS = {
        "__new__": _new,
        "_make": classmethod(_make),
        "_replace": _replace,
        "_asdict": _asdict,
        "__repr__": _repr,
        "__getnewargs__": _newargs,
    }

    class Protocol:
        """A run-time placeholder for `typing.Protocol`. It checks nothing."""

    def NewType(name, base):  # noqa: N802, ARG001  (matches typing.NewType)
        """A fast replacement for `typing.NewType`. Returns `base`, since only the type checker needs the new type."""
        return base
