"""A frozen dataclass decorator that adds little import time.

Python compiles six methods for each frozen dataclass at import, and the commands and their results are defined before
the first frame is drawn. With `dataclass`, importing the dashboard takes about 1.3 times as long. This decorator
compiles nothing: all classes share the same methods.
"""

from dataclasses import MISSING, Field, FrozenInstanceError, dataclass, field
from typing import ClassVar, dataclass_transform


class _SharedDataclassMethods:
    __dataclass_fields__: ClassVar[dict[str, Field[object]]]
    __match_args__: ClassVar[tuple[str, ...]] = ()

    def __init__(self, /, *args: object, **kwargs: object) -> None:
        passed = dict(zip(self.__match_args__, args, strict=False)) | kwargs
        values = {name: passed.get(name, spec.default) for name, spec in self.__dataclass_fields__.items()}
        missing = [name for name, value in values.items() if value is MISSING]
        # Fewer known names than arguments means that one is unknown, surplus or given twice.
        if missing or len(passed.keys() & values.keys()) != len(args) + len(kwargs):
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
def frozen[T](cls: type[T]) -> type[T]:
    """Make a class a frozen dataclass that is quick to import.

    Its instances are slower to create, so use the standard `dataclass` for classes with thousands of instances.
    """
    for name in ("__init__", "__eq__", "__hash__", "__repr__", "__setattr__"):
        setattr(cls, name, vars(_SharedDataclassMethods)[name])
    return dataclass(init=False, repr=False, eq=False)(cls)
