"""From a conversation to an agent in the list, with a question wherever something is in the way (decision 0052)."""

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
    """Return the session that has a conversation open, if possible that of a row."""
    rows, wanted = desk.fleet.rows, hit.file.id
    found = (one for one in desk.fleet.sessions.values() if one.id == wanted and not rules.end_of(rows.get(one.row)))
    return max(found, key=lambda one: one.row in rows, default=None)


async def start(place: Place[None], hit: Hit, size: tuple[int, int], *, fork: bool) -> str:
    """Take a conversation up or fork it; return the key of its line, empty if nothing was started."""
    desk, source = place.desk, hit.file.source
    if not fork and (session := open_in(desk, hit)):
        if session.row in desk.fleet.rows:
            desk.tell("This conversation is open here already")
            return rules.row_key(session.row)
        lines = (
            ("Where", explanation.where(session)),
            ("Fork", "Continues here in a copy."),
            ("Resume", "Close it there first, or two agents will write to one conversation."),
        )
        said = await place.wait_for(
            Confirm(place.desk, "It is still open elsewhere", lines, "Fork", "Resume", ends_nothing=True)
        )
        if not said:
            return ""
        fork = said == 1
    past = Past(hit.file.id, source.folder, fork)
    return await _started(place, CreateRow("", hit.folder, source.format.table.key, size=size, past=past), past)


async def _started(place: Place[None], asked: CreateRow, past: Past, *, may_move: bool = True) -> str:
    desk, wish = place.desk, await _placed(place, asked)
    if wish is None:
        return ""
    done = await desk.client.do(wish)
    if done.code == "state_root_inside_project" and may_move:
        folder = await _ask_for_folder(place, wish.root, past)
        return folder and await _started(place, replace(asked, root=folder), past, may_move=False)
    if not done.good:
        desk.refuse(done.sentence)
        return ""
    await desk.listed(done.row)
    desk.tell(f"{'Forked' if past.fork else 'Resumed'} the conversation in {wording.path(done.worktree or wish.root)}")
    return rules.row_key(done.row)


async def _placed(place: Place[None], wish: CreateRow) -> CreateRow | None:
    """Return the wish with a folder that is there and free; None if there is none, or the person says no."""
    desk = place.desk
    if repository := (await to_thread(in_git.removed_worktree, wish.root))[1]:
        lines = (("Was in", wording.path(wish.root)), ("Continue in", wording.path(repository)))
        if not await place.wait_for(
            Confirm(place.desk, "Its worktree was removed", lines, "Continue", ends_nothing=True)
        ):
            return None
        wish = replace(wish, root=repository)
    folders = await desk.client.do(ListFolders(wish.root))
    if not folders.project:
        gone = f"Its folder is not there. Create it to continue: {wish.root}"
        desk.refuse(gone if wish.root else "This conversation does not say which folder it was in")
        return None
    row = next((row for row in desk.fleet.rows.values() if row.root == folders.project and not row.beside), None)
    if row is None:
        return wish
    has_shell = any(one.beside == row.id for one in desk.fleet.rows.values())
    if rules.end_of(row) and (has_shell or row.agent != wish.agent):
        return wish  # the engine replaces the ended row and keeps the shell
    said = 2 if rules.end_of(row) else await _ask_for_room(place, row, can_branch=folders.in_git)
    if said == 1:
        return replace(wish, worktree=f"{'fork' if wish.past and wish.past.fork else 'again'}-{os.urandom(2).hex()}")
    return replace(wish, instead_of=row.id) if said else None


async def _ask_for_folder(place: Place[None], was: str, past: Past) -> str:
    """Return a folder of the conversation's own, made with the person's consent; else nothing."""
    folder = stand_in_folder.path_for(past)
    lines = (("Was in", f"{wording.path(was)}, which holds sot-tui's own files"), ("Continue in", wording.path(folder)))
    if not await place.wait_for(
        Confirm(place.desk, "It needs a folder of its own", lines, "Continue", ends_nothing=True)
    ):
        return ""
    if why := await to_thread(stand_in_folder.make, folder):
        place.desk.refuse(why)
    return "" if why else folder


async def _ask_for_room(place: Place[None], row: RowSeen, *, can_branch: bool) -> int:
    """Return 1 for a new worktree, 2 for the place of the folder's row, 0 for neither."""
    name = line.name if (line := place.desk.line(rules.row_key(row.id))) else row.label
    ways = (
        ("Worktree", "Continues in a new worktree, without the changes that are not committed."),
        ("Replace", f"Ends {name} and any shell beside it, and continues in its place. No conversation is deleted."),
    )[not can_branch :]
    question = f"{name} is already running in this folder"
    said = await place.wait_for(
        Confirm(place.desk, question, ways, *(verb for verb, _ in ways), ends_nothing=can_branch)
    )
    return said + (not can_branch) if said else 0
