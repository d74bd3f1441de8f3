"""The user's display preferences (names, pins, notes, theme), stored in one file under the state root.

Dashboard windows share the file, so each change is a read-modify-write under a lock. An unreadable file is never
overwritten, and unknown keys are preserved.
"""

from collections.abc import Mapping

from sot_tui.base import paths
from sot_tui.base.errors import UnreadableError
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.records import Record
lazy from sot_tui.comm.home import CommHome

SCREEN = ":screen"
"""The key for dashboard-wide preferences. No agent has this key."""
CONVERSATION = "conversation"
"""The field that records for which conversation the preferences under an address were set."""


class AgentAnnotations(Record):
    """The name, note and flags that the user has set on one agent."""

    name: str = ""
    note: str = ""
    pinned: bool = False
    unseen: bool = False
    """The user has marked the agent's finished work as unseen again."""
    accepted: str = ""
    """The version of its work that the user has accepted, until an engine has stored that."""


class UserMarks(Record):
    """The names, notes and flags (marks) that the user has set on agents, by agent key."""

    by_key: Mapping[str, Mapping[str, object]] = frozendict()
    error: str = ""
    """Why the marks could not be read or saved."""

    def get_agent_annotations(self, key: str) -> AgentAnnotations:
        fields = self.by_key.get(key)
        if fields is None:
            return _NO_MARKS
        return AgentAnnotations(
            self.get_saved_preference("name", key),
            self.get_saved_preference("note", key),
            fields.get("pinned") is True,
            fields.get("unseen") is True,
            self.get_saved_preference("accepted", key),
        )

    def get_saved_preference(self, name: str, key: str = SCREEN) -> str:
        """Return a stored preference as a string, or "" if it is missing or not a string."""
        value = self.by_key.get(key, {}).get(name)
        return value if isinstance(value, str) else ""

    def find_key_for_conversation(self, conversation: str) -> str | None:
        """Return the key under which a conversation's name, note and pin are stored, or None if it has none."""
        if conversation in self.by_key:
            return conversation
        return next((key for key, fields in self.by_key.items() if fields.get(CONVERSATION) == conversation), None)

    def with_preferences(self, key: str, values: Mapping[str, object]) -> UserMarks:
        """Return a copy with `values` merged into the preferences stored for `key`. Empty values are dropped."""
        merged = {name: value for name, value in {**self.by_key.get(key, {}), **values}.items() if value}
        return UserMarks({name: fields for name, fields in {**self.by_key, key: merged}.items() if fields})


_NO_MARKS = AgentAnnotations()


class UserPreferencesFile:
    """Reads and updates `marks.json`, which holds the user's names, pins and notes, the theme and the divider."""

    def __init__(self, home: CommHome, environ: Mapping[str, str]) -> None:
        self.path = f"{paths.tui_state_folder(environ)}/marks.json"
        self._file = JsonFile(home.disk, self.path)

    def read(self) -> UserMarks:
        parse = stored_as(dict[str, dict[str, object]], "marks")
        advice = "move it away to save names and notes again"
        try:
            return UserMarks(self._file.read_or_default_only_if_missing(parse, {}, advice))
        except UnreadableError as error:
            return UserMarks(error=error.message)

    def update_preferences(self, key: str, values: Mapping[str, object]) -> str:
        """Merge `values` into the preferences stored for `key`. Returns an error message, or "" on success."""
        try:
            with self._file.hold_lock():
                marks = self.read()
                if not marks.error:
                    self._file.write({"marks": marks.with_preferences(key, values).by_key})
        except OSError as error:
            return f"{self.path} could not be written: {error.strerror}"
        return marks.error
