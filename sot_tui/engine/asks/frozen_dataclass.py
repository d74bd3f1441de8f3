"""A frozen dataclass that is quick to define.

Python compiles six methods for each frozen dataclass at import, and the first frame waits for some sixty commands.
Here nothing is compiled: all classes share the same methods.
"""

from __future__ import annotations

from dataclasses import MISSING, Field, FrozenInstanceError, dataclass, field
from typing import ClassVar, TypeVar, dataclass_transform

T = TypeVar("T")


class _Shared:
    __dataclass_fields__: ClassVar[dict[str, Field[object]]]
    __match_args__: ClassVar[tuple[str, ...]] = ()

    def __init__(self, /, *placed: object, **named: object) -> None:
        given = dict(zip(self.__match_args__, placed, strict=False)) | named
        values = {name: given.get(name, one.default) for name, one in self.__dataclass_fields__.items()}
        missing = [name for name, value in values.items() if value is MISSING]
        if missing or len(given.keys() & values.keys()) != len(placed) + len(named):
            raise TypeError(f"{type(self).__name__} takes each of these once: {', '.join(values)}")
        vars(self).update(values)

    def __eq__(self, other: object) -> bool:
        return vars(self) == vars(other) if type(self) is type(other) else NotImplemented

    def __hash__(self) -> int:
        return hash(tuple(vars(self).values()))

    def __repr__(self) -> str:
        return f"{type(self).__name__}({', '.join(f'{name}={value!r}' for name, value in vars(self).items())})"

    def __setattr__(self, name: str, value: object) -> None:
        raise FrozenInstanceError(f"cannot assign to field {name!r}")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def frozen(kind: type[T]) -> type[T]:
    """Make a dataclass whose fields are set once. For values made by the thousand, `dataclass` itself is faster."""
    for name in ("__init__", "__eq__", "__hash__", "__repr__", "__setattr__"):
        setattr(kind, name, vars(_Shared)[name])
    return dataclass(init=False, repr=False, eq=False)(kind)
