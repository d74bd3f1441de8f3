"""Resumes or forks a past conversation as a new agent, asking the user how to resolve conflicts (decision 0052)."""

from __future__ import annotations

import os
from asyncio import to_thread
from dataclasses import replace
from typing import TYPE_CHECKING

from sot_tui.agents.conversations import Past
from sot_tui.engine.client import CreateRow, ListFolders
from sot_tui.fleet import explanation, state as rules
from sot_tui.history import in_git, stand_in_folder, wording
from sot_tui.screens.dialogs.confirm import Confirm

if TYPE_CHECKING:
    from sot_tui.agents.sessions.session import Session
    from sot_tui.fleet.values import RowSeen
    from sot_tui.history.search import Hit
    from sot_tui.screens.base_screen import Place
    from sot_tui.screens.desk import Desk


def open_in(desk: Desk, hit: Hit) -> Session | None:
    """Return the running session that has this conversation open, preferring one in a dashboard terminal."""
    rows, conversation_id = desk.fleet.rows, hit.file.id
    sessions = (
        session
        for session in desk.fleet.sessions.values()
        if session.id == conversation_id and not rules.end_of(rows.get(session.row))
    )
    return max(sessions, key=lambda session: session.row in rows, default=None)


async def start(screen: Place[None], hit: Hit, size: tuple[int, int], *, fork: bool) -> str:
    """Resume or fork a conversation. Return the agent's list key, or an empty string if nothing was started."""
    desk, source = screen.desk, hit.file.source
    if not fork and (session := open_in(desk, hit)):
        if session.row in desk.fleet.rows:
            desk.tell("This conversation is open here already")
            return rules.row_key(session.row)
        lines = (
            ("Where", explanation.where(session)),
            ("Fork", "Continues here in a copy."),
            ("Resume", "Close it there first, or two agents will write to one conversation."),
        )
        choice = await screen.wait_for(
            Confirm(screen.desk, "It is still open elsewhere", lines, "Fork", "Resume", ends_nothing=True)
        )
        if not choice:
            return ""
        fork = choice == 1
    past = Past(hit.file.id, source.folder, fork)
    return await _started(screen, CreateRow("", hit.folder, source.format.table.key, size=size, past=past), past)


async def _started(screen: Place[None], original: CreateRow, past: Past, *, may_move: bool = True) -> str:
    desk, request = screen.desk, await _placed(screen, original)
    if request is None:
        return ""
    result = await desk.client.do(request)
    if result.code == "state_root_inside_project" and may_move:
        folder = await _ask_for_folder(screen, request.root, past)
        return folder and await _started(screen, replace(original, root=folder), past, may_move=False)
    if not result.good:
        desk.refuse(result.sentence)
        return ""
    await desk.listed(result.row)
    desk.tell(
        f"{'Forked' if past.fork else 'Resumed'} the conversation in {wording.path(result.worktree or request.root)}"
    )
    return rules.row_key(result.row)


async def _placed(screen: Place[None], request: CreateRow) -> CreateRow | None:
    """Point the request at a folder that exists and is free. Return None if there is none or the user cancels."""
    desk = screen.desk
    if repository := (await to_thread(in_git.removed_worktree, request.root))[1]:
        lines = (("Was in", wording.path(request.root)), ("Continue in", wording.path(repository)))
        if not await screen.wait_for(
            Confirm(screen.desk, "Its worktree was removed", lines, "Continue", ends_nothing=True)
        ):
            return None
        request = replace(request, root=repository)
    folders = await desk.client.do(ListFolders(request.root))
    if not folders.project:
        missing_message = f"Its folder is not there. Create it to continue: {request.root}"
        desk.refuse(missing_message if request.root else "This conversation does not say which folder it was in")
        return None
    row = next((row for row in desk.fleet.rows.values() if row.root == folders.project and not row.beside), None)
    if row is None:
        return request
    has_shell = any(other.beside == row.id for other in desk.fleet.rows.values())
    if rules.end_of(row) and (has_shell or row.agent != request.agent):
        return request  # the engine replaces the ended row and keeps the shell
    choice = 2 if rules.end_of(row) else await _ask_for_room(screen, row, can_branch=folders.in_git)
    if choice == 1:
        return replace(
            request, worktree=f"{'fork' if request.past and request.past.fork else 'again'}-{os.urandom(2).hex()}"
        )
    return replace(request, instead_of=row.id) if choice else None


async def _ask_for_folder(screen: Place[None], old_folder: str, past: Past) -> str:
    """Offer to create a dedicated folder for the conversation. Return its path, or "" if declined or it fails."""
    folder = stand_in_folder.path_for(past)
    lines = (
        ("Was in", f"{wording.path(old_folder)}, which holds sot-tui's own files"),
        ("Continue in", wording.path(folder)),
    )
    if not await screen.wait_for(
        Confirm(screen.desk, "It needs a folder of its own", lines, "Continue", ends_nothing=True)
    ):
        return ""
    if error := await to_thread(stand_in_folder.make, folder):
        screen.desk.refuse(error)
    return "" if error else folder


async def _ask_for_room(screen: Place[None], row: RowSeen, *, can_branch: bool) -> int:
    """Ask how to start in a folder that is in use. Return 1 for a new worktree, 2 to replace its agent, 0 to cancel."""
    name = line.name if (line := screen.desk.line(rules.row_key(row.id))) else row.label
    options = (
        ("Worktree", "Continues in a new worktree, without the changes that are not committed."),
        ("Replace", f"Ends {name} and any shell beside it, and continues in its place. No conversation is deleted."),
    )[not can_branch :]
    question = f"{name} is already running in this folder"
    choice = await screen.wait_for(
        Confirm(screen.desk, question, options, *(verb for verb, _ in options), ends_nothing=can_branch)
    )
    return choice + (not can_branch) if choice else 0
