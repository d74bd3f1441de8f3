"""Makes a fork last from its start, so that it can be run again before its first prompt.

Codex's fork is created before the agent starts, and is then resumed like any conversation. Claude Code saves a fork
only at its first prompt. So the terminal keeps a snapshot of the original, and is forked from it again until then. The
original itself would not do, since it may have gone on in another terminal.
"""

import os
from glob import escape, glob
from pathlib import Path

from sot_tui.agents import conversations
lazy from sot_tui.agents.definition import AgentDefinition, Argv
lazy from sot_tui.base.disk import Disk


def build_fork_arguments(definition: AgentDefinition, original: str) -> Argv:
    """Return the arguments that fork `original`, an id or a snapshot's path, under the new id `{id}`."""
    return (*(word.replace("{id}", original) for word in definition.fork), *definition.new)


def resume_instead_of_forking(definition: AgentDefinition, argv: Argv, original: str, fork: str) -> Argv:
    """Return a command line that would fork `original`, changed to resume a fork that exists by now."""
    start = argv.index(original) - definition.fork.index("{id}")
    resume = (word.replace("{id}", fork) for word in definition.resume)
    return (*argv[:start], *resume, *argv[start + len(definition.fork) :])


def find_snapshot(definition: AgentDefinition, config_folder: str, row_folder: str, fork: str) -> str:
    """Return the path of a fork's snapshot, or "" if it has none or the agent has saved the fork by now."""
    path = _snapshot_path(row_folder, definition.key, fork)
    is_needed = os.path.isfile(path) and not conversations.can_resume_conversation(definition, config_folder, fork)
    return path if is_needed else ""


def save_snapshot(
    disk: Disk, definition: AgentDefinition, original: conversations.PastConversation, row_folder: str, fork: str
) -> None:
    """Raises OSError."""
    transcripts = conversations.find_transcript_files(definition, original.folder, original.id)
    if not transcripts:
        return  # the agent will say that it is gone
    data = Path(max(transcripts, key=os.path.getmtime)).read_bytes()
    path = _snapshot_path(row_folder, definition.key, fork)
    # A running agent may be in the middle of a line.
    disk.write_atomically(path, data[: data.rfind(b"\n") + 1], mode=0o600)


def discard_snapshots(disk: Disk, row_folder: str, agent: str) -> None:
    for path in glob(_snapshot_path(escape(row_folder), escape(agent), "*")):
        disk.discard(path)


def _snapshot_path(row_folder: str, agent: str, fork: str) -> str:
    return f"{row_folder}/fork.{agent}.{fork}.jsonl"
