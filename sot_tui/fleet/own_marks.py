"""The user's display preferences (names, pins, notes, theme), stored in one file under the state root.

Dashboard windows share the file, so each change is a read-modify-write under a lock. An unreadable file is never
overwritten, and unknown keys are preserved.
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
"""The key for dashboard-wide preferences. No agent has this key."""


class Mark(NamedTuple):
    """The name, note and flags that the user has set on one agent."""

    name: str = ""
    note: str = ""
    pinned: bool = False
    unseen: bool = False
    """The user has marked the agent's finished work as unseen again."""


class Marks(NamedTuple):
    """All of the user's marks, by agent key."""

    said: Mapping[str, Mapping[str, object]] = MappingProxyType({})
    fault: str = ""
    """Why the marks could not be read or saved."""

    def of(self, key: str) -> Mark:
        fields = self.said.get(key)
        if fields is None:
            return _NONE
        return Mark(
            self.text("name", key), self.text("note", key), fields.get("pinned") is True, fields.get("unseen") is True
        )

    def text(self, name: str, key: str = SCREEN) -> str:
        """Return a string-valued mark, or "" if it is missing or not a string."""
        value = self.said.get(key, {}).get(name)
        return value if isinstance(value, str) else ""

    def changed(self, key: str, values: Mapping[str, object]) -> Marks:
        """Return a copy with `values` merged into the marks for `key`. Empty values are dropped."""
        merged = {name: value for name, value in {**self.said.get(key, {}), **values}.items() if value}
        return Marks({name: fields for name, fields in {**self.said, key: merged}.items() if fields})


_NONE = Mark()


class MarksFile:
    """Reads and updates `marks.json`."""

    def __init__(self, home: Home, environ: Mapping[str, str]) -> None:
        self.path = f"{paths.own_state(environ)}/marks.json"
        self._file = JsonFile(home.disk, self.path)

    def read(self) -> Marks:
        try:
            return self._file.read(
                lambda fields: Marks({key: expect(dict, value) for key, value in fields["marks"].items()})
            )
        except FileNotFoundError:
            return Marks()
        except Damaged:
            return Marks(fault=f"{self.path} is damaged; move it away to save names and notes again")
        except OSError as error:
            return Marks(fault=f"{self.path} could not be read: {error.strerror}")

    def change(self, key: str, values: Mapping[str, object]) -> str:
        """Merge `values` into the stored marks for `key`. Returns an error message, or "" on success."""
        try:
            with self._file.locked():
                marks = self.read()
                if not marks.fault:
                    self._file.write({"marks": marks.changed(key, values).said})
        except OSError as error:
            return f"{self.path} could not be written: {error.strerror}"
        return marks.fault
