"""What became of the typist's write to a terminal.

These stay inside the daemon. The capsule's response has an `error` or none, which `CapsuleClient` translates.
"""

from sot_tui.base.records import Record


class Written(Record):
    """The bytes are in the terminal. The agent may not have acted on them yet."""


class WriteRefused(Record):
    """The agent has got none of the bytes, so it is safe to try again."""

    reason: str


class WriteUnanswered(Record):
    """The capsule did not answer. The bytes may have arrived, so they must not be written again."""


type WriteResult = Written | WriteRefused | WriteUnanswered
