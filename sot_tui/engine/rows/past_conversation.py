"""Starting a row in a past conversation, or in a fork of it (decision 0052).

A folder has one row. Where it has one already, that row is kept and changes its conversation. Whatever can be checked
is checked before a running agent is ended or a worktree is made.
"""

from __future__ import annotations

import os
from dataclasses import replace
from typing import TYPE_CHECKING

from sot_tui.agents import catalog, conversations
from sot_tui.base import paths
from sot_tui.comm import names, registry
from sot_tui.engine.client import RowDone
from sot_tui.engine.rows import environment_origin, launch, start_checks
from sot_tui.engine.rows.row import Refused, Row
from sot_tui.session import identity, spawning
from sot_tui.session.handle_owners import Holders

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from sot_tui.comm.home import Home
    from sot_tui.engine.client import CreateRow
    from sot_tui.engine.rows.supervisor import Rows


def completed(
    home: Home, environ: Mapping[str, str], here: launch.Place, asked: CreateRow, present: Iterable[Row]
) -> CreateRow | Refused:
    """Return the wish with the conversation's account and a free handle, or what is against it."""
    past, table = asked.past, catalog.table_of(asked.agent)
    if past is None or not conversations.is_id(past.id) or not past.folder.isprintable():
        return Refused("no_conversation", "That is no conversation's id")
    if not conversations.can_resume(table, past.folder, past.id):
        return Refused("no_conversation", f"{table.name} has deleted or archived this conversation")
    if refused := start_checks.no_folder(asked.root):
        return refused
    try:
        row = Row("", "", "", asked.root, 0, asked.agent, past=past)
        launch.plan(home, row, environment_origin.environment(home, environ, asked.asker), here, resumes=False)
    except launch.NotFound as why:
        return Refused("unsupported_agent_on_this_host", str(why))
    accounts = {os.path.realpath(folder): name for name, folder in catalog.accounts(table, environ).items()}
    project, book, handle = identity.project_of(home, {}, asked.root), registry.read(home), ""
    if not asked.worktree and not isinstance(book, registry.Unread):
        if ended := start_checks.ended_row(present, project.root):
            registry.forget_row(book, ended.id, ended.agent_name, here.host)  # in this copy, so its handle is free
        # The session in which the conversation began may have joined, and keeps its handle.
        handle = Holders(home, environ, project).free(book, names.raw_host(environ, home.procs), book.agents)
    root = spawning.subfolder(project, asked.root) or project.root
    try:
        extra = conversations.arguments_of(home, os.path.dirname(paths.row_folder(environ, "x")), asked.agent, past.id)
    except OSError as error:
        return Refused("no_conversation", f"Its arguments could not be read: {error.filename}: {error.strerror}")
    account = accounts.get(past.folder, "")
    return replace(asked, root=root, agent_name=handle, account=account, arguments=asked.arguments or extra)


async def in_place(rows: Rows, asked: CreateRow) -> RowDone:
    """Give the conversation to the row `instead_of`, and end what runs there."""
    row = await rows.end(asked.instead_of, "another conversation was taken up")
    if not isinstance(row, Refused):
        folder = "" if asked.root == row.root else asked.root
        changes = {"agent": asked.agent, "account": asked.account, "folder": folder, "command": (), "task": ""}
        changes |= {"arguments": asked.arguments, "program": row.program if row.agent == asked.agent else ""}
        row = await rows.refit(row.id, past=asked.past, **changes) or await rows.resume(row.id, asked.asker, asked.size)
    if isinstance(row, Refused):
        return RowDone(good=False, sentence=row.sentence, code=row.code)
    return RowDone(good=True, sentence=f"row '{row.label}' took up another conversation", row=row.id)
