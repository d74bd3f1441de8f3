"""What became of the typist's write to a terminal.

These stay inside the daemon. The capsule's response has an `error` or none, which `CapsuleClient` translates.
"""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Written:
    """The bytes are in the terminal. The agent may not have acted on them yet."""


@dataclass(frozen=True, slots=True)
class WriteRefused:
    """The agent has got none of the bytes, so it is safe to try again."""

    reason: str


@dataclass(frozen=True, slots=True)
class WriteUnanswered:
    """The capsule did not answer. The bytes may have arrived, so they must not be written again."""


type WriteResult = Written | WriteRefused | WriteUnanswered
