"""A frozen dataclass that is quick to define.

Python compiles six methods for each frozen dataclass at import, and the first frame waits for some sixty commands.
Here only `__init__` is compiled, and all classes share the rest.
"""

from __future__ import annotations

from dataclasses import FrozenInstanceError, dataclass
from typing import TypeVar, dataclass_transform

T = TypeVar("T")


class _Shared:
    def __eq__(self, other: object) -> bool:
        return vars(self) == vars(other) if type(self) is type(other) else NotImplemented

    def __hash__(self) -> int:
        return hash(tuple(vars(self).values()))

    def __repr__(self) -> str:
        return f"{type(self).__name__}({', '.join(f'{name}={value!r}' for name, value in vars(self).items())})"

    def __setattr__(self, name: str, value: object) -> None:
        if name in vars(self):
            raise FrozenInstanceError(f"cannot assign to field {name!r}")
        vars(self)[name] = value


@dataclass_transform(frozen_default=True)
def frozen(kind: type[T]) -> type[T]:
    """Make a dataclass whose fields are set once. For values made by the thousand, `dataclass` itself is faster."""
    for name in ("__eq__", "__hash__", "__repr__", "__setattr__"):
        setattr(kind, name, vars(_Shared)[name])
    return dataclass(repr=False, eq=False)(kind)
