"""What a person has marked for the screen alone: names, pins, notes, the theme. One small file under the state root.

Windows share it, so each change is made under a lock on what the file holds then. A file that cannot be read is never
written over, and what is not known here is kept.
"""

from __future__ import annotations

from types import MappingProxyType

from sot_tui.base import paths
from sot_tui.base.json_file import Damaged, JsonFile, expect
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home

SCREEN = ":screen"
"""What the marks of the dashboard itself stand under; no line has such a key."""


class Mark(NamedTuple):
    """The marks of one line."""

    name: str = ""
    note: str = ""
    pinned: bool = False
    unseen: bool = False
    """The clearing of its `done` was taken back."""


class Marks(NamedTuple):
    """All marks, by what they are of."""

    said: Mapping[str, Mapping[str, object]] = MappingProxyType({})
    fault: str = ""
    """Why they could not be read or saved."""

    def of(self, key: str) -> Mark:
        """Return the marks of a line."""
        said = self.said.get(key)
        if said is None:
            return _NONE
        return Mark(
            self.text("name", key), self.text("note", key), said.get("pinned") is True, said.get("unseen") is True
        )

    def text(self, name: str, key: str = SCREEN) -> str:
        """Return one mark that is a text."""
        found = self.said.get(key, {}).get(name)
        return found if isinstance(found, str) else ""

    def changed(self, key: str, values: Mapping[str, object]) -> Marks:
        """Return them with other values for a key; what is empty takes no room."""
        kept = {name: value for name, value in {**self.said.get(key, {}), **values}.items() if value}
        return Marks({name: said for name, said in {**self.said, key: kept}.items() if said})


_NONE = Mark()


class MarksFile:
    """The file."""

    def __init__(self, home: Home, environ: Mapping[str, str]) -> None:
        self.path = f"{paths.own_state(environ)}/marks.json"
        self._file = JsonFile(home.disk, self.path)

    def read(self) -> Marks:
        """Return what it holds."""
        try:
            return self._file.read(
                lambda fields: Marks({key: expect(dict, one) for key, one in fields["marks"].items()})
            )
        except FileNotFoundError:
            return Marks()
        except Damaged:
            return Marks(fault=f"{self.path} is damaged; move it away to save names and notes again")
        except OSError as error:
            return Marks(fault=f"{self.path} could not be read: {error.strerror}")

    def change(self, key: str, values: Mapping[str, object]) -> str:
        """Save other values for a key; return why they were not."""
        try:
            with self._file.locked():
                marks = self.read()
                if not marks.fault:
                    self._file.write({"marks": marks.changed(key, values).said})
        except OSError as error:
            return f"{self.path} could not be written: {error.strerror}"
        return marks.fault
