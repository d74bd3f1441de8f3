"""Reads a hook's input, one JSON object on stdin, strictly and with size and time limits.

An agent that never closes the pipe, sends too much or sends invalid JSON must not stall its own turn. Anything but one
strict object is rejected with a reason, and the hook then does nothing. Only lone surrogates are tolerated, because
agents produce them when they truncate a string in the middle of a character.
"""

import os
from collections.abc import Mapping
from typing import Any
lazy import re
lazy import select
lazy from binascii import crc32

from sot_tui.base.jsonline import StrictJsonError, decode_object, get_str
from sot_tui.base.records import Record
lazy from sot_tui.base.clock import Clock

MAX_INPUT_BYTES = 16 << 20
"""The maximum input size. The input includes tool output, which agents truncate to far less."""
INPUT_TIMEOUT_SECS = 3.0
"""How long to wait for the input. Agents have it ready before the hook starts."""

_CHUNK_BYTES = 1 << 16
_ESCAPES = rb"\\\\|\\u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2}|(\\u[dD][89a-fA-F][0-9a-fA-F]{2})"
"""Matches an escaped backslash, a surrogate pair, or (in group 1) a lone surrogate."""
ALLOWED_CHECK_VARIABLE = "SOT_TUI_ALLOWED_CHECK"
"""Names one more command that the hooks must look at. Whether it is allowed is read from the task itself."""


class InvalidHookInput(Record):
    """Hook input that could not be read or parsed, so the hook does nothing."""

    reason: str


class HookInput(Record):
    """The event that an agent passes to a hook. A field of the wrong type counts as missing."""

    fields: dict[str, Any]

    def get_str(self, name: str) -> str:
        """Return a string field; empty if it is missing."""
        return get_str(self.fields, name)

    @property
    def session_id(self) -> str:
        """The session id, from `session_id` or `sessionId`."""
        return self.get_str("session_id") or self.get_str("sessionId")

    def tool_call_hash(self, environ: Mapping[str, str]) -> str:
        """Return a hash that identifies a tool call by its process, tool and input.

        A permission request has no id, so this hash is used to match it to the event for the finished call.
        """
        tool_input = self.get_object_field("tool_input").fields
        identity = (
            self.get_str("agent_id"),
            self.get_str("tool_name"),
            # A finished question also holds the answers, so only the questions are the same in both events.
            tool_input.get("questions") or sorted(tool_input.items()),
        )
        process = environ.get("CLAUDE_PID")  # the same conversation may be open in two processes
        return f"{crc32(ascii((process, identity)).encode()):08x}"

    def has_str(self, name: str) -> bool:
        """Return whether a field is a string, even an empty one."""
        return isinstance(self.fields.get(name), str)

    def is_field_true(self, name: str) -> bool:
        return self.fields.get(name) is True

    def get_object_field(self, name: str) -> HookInput:
        """Return a nested object field; an empty object if it is missing."""
        value = self.fields.get(name)
        return HookInput(value if isinstance(value, dict) else {})

    def get_object_list_field(self, name: str) -> list[HookInput]:
        """Return the objects in a list field, skipping other items."""
        value = self.fields.get(name)
        return [HookInput(item) for item in value if isinstance(item, dict)] if isinstance(value, list) else []


def read_hook_input(descriptor: int, clock: Clock) -> bytes | InvalidHookInput:
    """Read a hook's input until end of file, or for at most `INPUT_TIMEOUT_SECS`.

    Returns InvalidHookInput if the input is empty, too large or unreadable.
    """
    deadline = clock.monotonic() + INPUT_TIMEOUT_SECS
    parts: list[bytes] = []
    size = 0
    try:
        while True:
            remaining = deadline - clock.monotonic()
            if remaining <= 0 or not select.select([descriptor], [], [], remaining)[0]:
                break
            part = os.read(descriptor, _CHUNK_BYTES)
            if not part:
                break
            size += len(part)
            if size <= MAX_INPUT_BYTES:
                parts.append(part)  # excess input is discarded, so that the agent can finish writing
    except (OSError, ValueError) as error:
        return InvalidHookInput(f"it could not be read: {error}")
    if size > MAX_INPUT_BYTES:
        return InvalidHookInput(f"more than {MAX_INPUT_BYTES >> 20} MiB came in")
    return b"".join(parts) if parts else InvalidHookInput("nothing came in")


def parse_hook_input(data: bytes) -> HookInput | InvalidHookInput:
    if b"\\ud" in data or b"\\uD" in data:
        data = re.sub(_ESCAPES, lambda match: rb"\ufffd" if match[1] else match[0], data)
    try:
        return HookInput(decode_object(data, unique_keys=True))
    except StrictJsonError as error:
        return InvalidHookInput(error.message)
