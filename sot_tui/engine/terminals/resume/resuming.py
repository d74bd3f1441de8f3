"""Determines which conversation a restarted agent resumes, and that conversation's last permission mode and model."""

import os
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.agents import arguments, chosen_model, conversations, permission_modes, unreported_conversations
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.base.errors import UnreadableError
from sot_tui.engine.terminals import last_screen
from sot_tui.engine.terminals.capsule import run_folder
from sot_tui.engine.terminals.resume import forks
lazy from sot_tui.agents.definition import AgentDefinition, Argv
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.terminals.row import Row


def find_latest_conversation_id(
    home: CommHome, row: Row, definition: AgentDefinition, agent_env: dict[str, str], row_folder: str
) -> str:
    """Return the id of an agent terminal's newest conversation, or "" if it has none. Raises OSError.

    `agent_env` is modified to point at the folder that stores the conversation.
    """
    folder = definition.config_folder(agent_env)
    stored_id = conversations.read_conversation_id(home, row_folder, row.agent)
    moved_folder = conversations.read_stored_agent_config_folder(home, row_folder, row.agent) or folder
    if definition.farewell:  # such an agent never reports a new conversation, so the stored id may be out of date
        screen = _read_final_screen(home, row_folder)
        newest = unreported_conversations.find_last_conversation(
            definition, agent_env, row.cwd, stored_id or "", screen
        )
        if newest is not None:
            return newest if definition.resume else ""
    if stored_id is None:
        return ""
    if conversations.can_resume_conversation(definition, folder, stored_id):
        return stored_id
    # A wrapper script may have given the last run another config folder.
    is_unsaved_fork = bool(forks.find_snapshot(definition, moved_folder, row_folder, stored_id))
    if not (is_unsaved_fork or conversations.can_resume_conversation(definition, moved_folder, stored_id)):
        return ""
    conversations.set_config_folder_variable(definition, agent_env, moved_folder)
    return stored_id


def find_last_permission_mode(
    home: CommHome, definition: AgentDefinition, agent_env: Mapping[str, str], conversation: str, row_folder: str
) -> str | None:
    """Return the permission mode that a conversation last used, or None if it is unknown.

    Pass an empty `row_folder` for a conversation that ran outside sot-tui's terminals.
    """
    if not definition.modes:
        return None
    folder = definition.config_folder(agent_env)
    snapshot = forks.find_snapshot(definition, folder, row_folder, conversation) if row_folder else ""
    transcripts = [snapshot] if snapshot else conversations.find_transcript_files(definition, folder, conversation)
    return permission_modes.find_last_permission_mode(home.disk, definition, transcripts, row_folder)


def find_chosen_model(
    home: CommHome,
    row: Row,
    definition: AgentDefinition,
    agent_env: Mapping[str, str],
    conversation: str,
    row_folder: str,
    argv: Argv,
) -> chosen_model.ModelChoice | None:
    """Return the model to go on with, or None if the agent's arguments, `argv`, can stay as they are."""
    options = definition.options
    if not options.model or _has_new_arguments(home, row, row_folder):
        return None
    if conversation:
        for path in conversations.find_transcript_files(definition, definition.config_folder(agent_env), conversation):
            if logged := get_adapter(row.agent).read_chosen_model(path):
                # An agent that logs the choice also restores it, unless an argument overrides that.
                overrides = f"{options.model} {options.effort} {options.provider}"
                return logged if arguments.has_option_or_subcommand(definition, argv, overrides) else None
    # What the terminal has stored was not chosen for a conversation that is new to it.
    return None if row.past else chosen_model.read_stored_choice(home.disk, row_folder, row.agent)


def _has_new_arguments(home: CommHome, row: Row, row_folder: str) -> bool:
    """Return whether the user opens a past conversation with other arguments than it last had."""
    if row.past is None:
        return False
    try:
        earlier = conversations.read_last_used_extra_arguments(
            home, os.path.dirname(row_folder), row.agent, row.past.id
        )
    except OSError:
        return True
    return row.arguments != earlier


def _read_final_screen(home: CommHome, row_folder: str) -> list[str]:
    """Return the lines that the last run left on its screen; [] if it was killed with its terminal."""
    screen = None
    with suppress(UnreadableError):  # the stored conversation id will do
        run = run_folder.read_current_run_id(home.disk, row_folder)
        if run:
            screen = last_screen.read_last_screen(home.disk, run_folder.run_folder_path(row_folder, run))
    return ["".join(cell.data for cell in cells) for cells in screen.rows] if screen else []
