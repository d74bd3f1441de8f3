"""Tracks the current conversation of each terminal, and whether it can be resumed.

The conversation's id is stored in `conversation.<agent>` in the terminal's state folder. It is written when the agent
starts, and replaced when a hook or the engine sees a newer id. The path of the config folder that the agent really used
is stored next to it, because a wrapper script may have selected another folder. The agent's own files are never
modified.
"""

import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
lazy from glob import escape, glob

from sot_tui.base import paths
from sot_tui.base.records import Record
from sot_tui.base.text import short_hash
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.comm.home import CommHome

FILE = "conversation"
_ARGUMENTS = f"{FILE}-arguments"
ENVIRONMENT = f"{FILE}-environment"

_MAX_FILE_BYTES = 1 << 17


class PastConversation(Record):
    """An existing conversation that a newly started agent should resume or fork."""

    id: str
    folder: str
    """The agent's config folder that contains the conversation."""
    fork: bool = False


def is_valid_conversation_id(text: str) -> bool:
    """Return whether a string is a conversation id that is safe to use as an argument and in a glob."""
    return re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_-]{0,79}", text) is not None


def read_conversation_id(home: CommHome, row_folder: str, agent: str) -> str | None:
    """Return the id of the conversation that is stored in an agent terminal's state folder, `row_folder`.

    Returns None if the id file does not exist, and "" if it holds no valid id, as when no conversation has begun yet.
    Raises OSError if it cannot be read.
    """
    stored = home.disk.read_if_exists(f"{row_folder}/{FILE}.{agent}", 1024)
    if stored is None:
        return None
    stored_id = stored.decode("ascii", "replace").strip()
    return stored_id if is_valid_conversation_id(stored_id) else ""


def store_conversation_id(home: CommHome, row_folder: str, agent: str, conversation: str) -> None:
    """Store the id of the conversation that is open in a terminal. Raises OSError.

    For a new id, also save the agent's arguments and the record of its environment, to be looked up by that id later.
    """
    if read_conversation_id(home, row_folder, agent) != conversation:
        _write_file_in_row_folder(home, row_folder, f"{FILE}.{agent}", f"{conversation}\n")
        for name in (f"{_ARGUMENTS}.{agent}", f"{ENVIRONMENT}.{agent}"):
            current = home.disk.read_if_exists(f"{row_folder}/{name}", _MAX_FILE_BYTES)
            if conversation and current is not None:
                _write_file_in_row_folder(home, row_folder, f"{name}.{conversation}", os.fsdecode(current))


def store_extra_arguments(home: CommHome, row_folder: str, agent: str, conversation: str, argv: Sequence[str]) -> None:
    """Store the extra command-line arguments that an agent was started with. Raises OSError.

    The arguments apply to the agent's current conversation, and to any other that the agent opens before it exits.
    """
    name = f"{_ARGUMENTS}.{agent}"
    # Without arguments, a file is written only to replace those of an earlier start.
    if argv or os.path.lexists(f"{row_folder}/{name}"):
        text = "".join(f"{arg}\0" for arg in argv)
        _write_file_in_row_folder(home, row_folder, name, text)
        if conversation:
            _write_file_in_row_folder(home, row_folder, f"{name}.{conversation}", text)


def read_extra_arguments(home: CommHome, row_folder: str, agent: str) -> tuple[str, ...]:
    """Return the extra command-line arguments that were last stored for a terminal. Raises OSError."""
    return _decode_arguments(home.disk.read_if_exists(f"{row_folder}/{_ARGUMENTS}.{agent}", _MAX_FILE_BYTES) or b"")


def read_last_used_extra_arguments(home: CommHome, rows_folder: str, agent: str, conversation: str) -> tuple[str, ...]:
    """Return the extra command-line arguments with which a conversation last ran. Raises OSError.

    The state folders of all terminals are searched, even those of removed terminals.
    """
    files = glob(f"{escape(rows_folder)}/*/{_ARGUMENTS}.{escape(agent)}.{conversation}")
    data = home.disk.read_with_size_limit(max(files, key=os.path.getmtime), _MAX_FILE_BYTES) if files else b""
    return _decode_arguments(data)


def _decode_arguments(data: bytes) -> tuple[str, ...]:
    return tuple(os.fsdecode(data).split("\0")[:-1])


def read_stored_agent_config_folder(home: CommHome, row_folder: str, agent: str) -> str:
    """Return the agent's config folder as recorded in a terminal's state folder, or "" if none is recorded.

    Raises OSError.
    """
    return os.fsdecode(home.disk.read_if_exists(f"{row_folder}/{FILE}-folder.{agent}", 8192) or b"").replace("\0", "")


def _write_file_in_row_folder(home: CommHome, row_folder: str, name: str, text: str) -> None:
    paths.make_folder(home.disk, row_folder)
    home.disk.write_atomically(f"{row_folder}/{name}", os.fsencode(text))


def store_reported_conversation_id(
    home: CommHome, row_folder: str, agent: str, reported: str, folder: str = ""
) -> None:
    """Store the conversation id that an agent reported. Errors are ignored, since the next report retries."""
    if not is_valid_conversation_id(reported) or not os.path.isdir(row_folder):
        return
    with suppress(OSError):
        store_conversation_id(home, row_folder, agent, reported)
        if not folder:
            return
        earlier = read_stored_agent_config_folder(home, row_folder, agent)
        if folder != earlier:
            if earlier:  # kept for `list_used_config_folders`
                _write_file_in_row_folder(home, row_folder, f"{FILE}-folder.{agent}.{short_hash(earlier)}", earlier)
            _write_file_in_row_folder(home, row_folder, f"{FILE}-folder.{agent}", folder)


def list_used_config_folders(home: CommHome, environ: Mapping[str, str]) -> set[tuple[str, str]]:
    """Return each agent and config folder that one of our terminals has had, even a removed one."""
    used = set()
    for path in glob(f"{escape(os.path.dirname(paths.row_folder(environ, 'x')))}/*/{FILE}-folder.*"):
        with suppress(OSError):
            agent = os.path.basename(path).split(".")[1]
            folder = os.fsdecode(home.disk.read_with_size_limit(path, 8192))
            used.add((agent, folder))
    return {(agent, folder) for agent, folder in used if folder.startswith("/") and folder.isprintable()}


def find_transcript_files(definition: AgentDefinition, folder: str, conversation: str) -> list[str]:
    """Return the paths of a conversation's transcript files."""
    pattern = definition.conversation.replace("{id}", conversation).replace("{short}", conversation[:8])
    return glob(os.path.join(escape(folder), pattern))


def can_resume_conversation(definition: AgentDefinition, folder: str, conversation: str) -> bool:
    """Return whether a conversation can be resumed. Agents exit immediately if asked to resume an empty one."""
    if not (definition.resume and conversation):
        return False
    # glob hides read errors, so the folder at which the pattern starts is listed first.
    fixed_prefix = re.split(r"[*{]", definition.conversation)[0]
    try:
        os.listdir(os.path.join(folder, os.path.dirname(fixed_prefix)))
    except FileNotFoundError:
        pass
    except OSError:
        return True  # an unreadable folder may still contain it
    return not definition.conversation or bool(find_transcript_files(definition, folder, conversation))


def set_config_folder_variable(definition: AgentDefinition, environ: dict[str, str], folder: str) -> None:
    """Update `environ` so that the agent uses `folder` as its config folder.

    To select the default folder, the agent's folder variable is removed. Setting it to the default path would change
    where Claude Code looks for its login.
    """
    if definition.folder_variable and os.path.realpath(definition.config_folder(environ)) != os.path.realpath(folder):
        environ.pop(definition.folder_variable, None)
        if os.path.realpath(definition.config_folder(environ)) != os.path.realpath(folder):
            environ[definition.folder_variable] = folder
