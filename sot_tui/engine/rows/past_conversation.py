"""Starts a row in a past conversation, or in a fork of it (decision 0052).

A folder has at most one row, so an existing row is kept and switches its conversation. All possible checks run before a
running agent is stopped or a worktree is created.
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
    home: Home, environ: Mapping[str, str], engine_info: launch.Place, request: CreateRow, present: Iterable[Row]
) -> CreateRow | Refused:
    """Validate a request to resume a conversation, and fill in its folder, account, arguments and a free handle."""
    past, table = request.past, catalog.table_of(request.agent)
    if past is None or not conversations.is_id(past.id) or not past.folder.isprintable():
        return Refused("no_conversation", "That is no conversation's id")
    if not conversations.can_resume(table, past.folder, past.id):
        return Refused("no_conversation", f"{table.name} has deleted or archived this conversation")
    if refused := start_checks.no_folder(request.root):
        return refused
    try:
        row = Row("", "", "", request.root, 0, request.agent, past=past)
        launch.plan(home, row, environment_origin.environment(home, environ, request.asker), engine_info, resumes=False)
    except launch.NotFound as unavailable:
        return Refused("unsupported_agent_on_this_host", str(unavailable))
    accounts = {os.path.realpath(folder): name for name, folder in catalog.accounts(table, environ).items()}
    project, entries, handle = identity.project_of(home, {}, request.root), registry.read(home), ""
    if not request.worktree and not isinstance(entries, registry.Unread):
        if ended := start_checks.ended_row(present, project.root):
            registry.forget_row(
                entries, ended.id, ended.agent_name, engine_info.host
            )  # in memory only, to free its handle
        # The session that began the conversation may have joined, and keeps its handle.
        handle = Holders(home, environ, project).free(entries, names.raw_host(environ, home.procs), entries.agents)
    root = spawning.subfolder(project, request.root) or project.root
    try:
        extra = conversations.arguments_of(
            home, os.path.dirname(paths.row_folder(environ, "x")), request.agent, past.id
        )
    except OSError as error:
        return Refused("no_conversation", f"Its arguments could not be read: {error.filename}: {error.strerror}")
    account = accounts.get(past.folder, "")
    return replace(request, root=root, agent_name=handle, account=account, arguments=request.arguments or extra)


async def in_place(rows: Rows, request: CreateRow) -> RowDone:
    """Stop the agent of the row `instead_of`, and restart that row in the requested conversation."""
    row = await rows.end(request.instead_of, "another conversation was taken up")
    if not isinstance(row, Refused):
        folder = "" if request.root == row.root else request.root
        changes = {"agent": request.agent, "account": request.account, "folder": folder, "command": (), "task": ""}
        changes |= {"arguments": request.arguments, "program": row.program if row.agent == request.agent else ""}
        row = await rows.refit(row.id, past=request.past, **changes) or await rows.resume(
            row.id, request.asker, request.size
        )
    if isinstance(row, Refused):
        return RowDone(good=False, sentence=row.sentence, code=row.code)
    return RowDone(good=True, sentence=f"agent '{row.label}' switched to another conversation", row=row.id)
