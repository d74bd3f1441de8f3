"""The rules for several terminals in one folder, which is the user's exception to NAM-15.

Each further terminal gets a number, as in the label `shop~2` and the address `shop-2-mac`. Both are saved with it, so
they last through restarts and the end of the others. These functions read the disk, so call them in a thread.
"""

import os
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress

from sot_tui.agents import conversations
from sot_tui.base import paths
from sot_tui.comm import names
from sot_tui.engine.terminals.row import FINAL_PHASES, Row
from sot_tui.git import worktrees
from sot_tui.identity.handle_owners import AddressOwnerLookup, is_inbox_non_empty
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.comm.registry import Registry

_MAX_NUMBER = 9999


def can_be_shared(root: str) -> bool:
    """Return False for a linked worktree, which is one agent's task and is removed with it."""
    git_folder = worktrees.read_gitdir_from_dot_git_file(root)
    # A submodule has a `.git` file too, but no `commondir`.
    return not (git_folder and os.path.lexists(f"{git_folder}/commondir"))


def list_terminals_in(rows: Iterable[Row], root: str) -> list[Row]:
    """List a project's terminals, without side shells. The one without a number comes first."""
    real = os.path.realpath(root)
    in_folder = (row for row in rows if not row.beside and os.path.realpath(row.root) == real)
    return sorted(in_folder, key=lambda row: row.label)


def find_occupant(rows: Iterable[Row], root: str) -> Row | None:
    """Return a terminal of the project whose program is not known to have ended, or is only held."""
    return next((row for row in list_terminals_in(rows, root) if row.is_held or row.phase not in FINAL_PHASES), None)


def choose_label_and_address(
    home: CommHome, owners: AddressOwnerLookup, entries: Registry, rows: Sequence[Row], raw_host: str
) -> tuple[str, str]:
    """Return the first numbered label and address that are both free. The address is empty if there is none."""
    project = owners.project
    base = names.derive_handle_base(os.path.basename(project.folder))
    slugs = {row.slug for row in rows}
    taken = {*entries.entries_by_handle, *(row.agent_name for row in rows), *(row.agent_handle for row in rows)}
    for number in range(2, _MAX_NUMBER + 1):
        label = f"{project.repo}~{number}"
        address = f"{base}-{number}-{names.build_handle_host_suffix(raw_host)}"
        if names.slugify(label) in slugs or address in taken or owners.find_other_owning_project(entries, address):
            continue
        if not is_inbox_non_empty(home, address):  # mail that was left there is another agent's
            return label, address
    return project.repo, ""


def find_ended_terminal_of_conversation(
    home: CommHome, environ: Mapping[str, str], rows: Iterable[Row], agent: str, conversation: str
) -> Row | None:
    """Return the one of a shared folder's terminals that ended in this conversation, and still has its address."""
    for row in rows:
        if row.is_shared and row.agent == agent and row.phase in FINAL_PHASES:
            with suppress(OSError):
                if conversations.read_conversation_id(home, paths.row_folder(environ, row.id), agent) == conversation:
                    return row
    return None
