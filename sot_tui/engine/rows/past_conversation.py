"""Starts an agent that resumes a past conversation, or a fork of it.

A folder has at most one agent terminal (row). If it already has one, that terminal is switched to the requested
conversation. All possible checks run before a running agent is stopped or a worktree is created.
"""

from __future__ import annotations

import os
from dataclasses import replace
from typing import TYPE_CHECKING

from sot_tui.agents import catalog, conversations
from sot_tui.base import paths
from sot_tui.comm import names, registry
from sot_tui.engine.command_types.rows import CreateRow, StartRowResult
from sot_tui.engine.rows import agent_shell, environment_origin, launch, start_checks
from sot_tui.engine.rows.row import Row, TerminalRequestRefused
from sot_tui.session import identity, spawning
from sot_tui.session.handle_owners import AddressOwnerLookup

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.rows.row_manager import RowManager


def validate_and_fill_resume_request(
    home: CommHome,
    environ: Mapping[str, str],
    engine_info: launch.EngineLocations,
    request: CreateRow,
    present: Iterable[Row],
) -> CreateRow | TerminalRequestRefused:
    """Validate a request to resume a conversation, and fill in its folder, account, arguments and mail address."""
    past, table = request.past, catalog.get_agent_definition(request.agent)
    if past is None or not conversations.is_valid_conversation_id(past.id) or not past.folder.isprintable():
        return TerminalRequestRefused("no_conversation", "That is no conversation's id")
    if not conversations.can_resume_conversation(table, past.folder, past.id):
        return TerminalRequestRefused("no_conversation", f"{table.name} has deleted or archived this conversation")
    if refused := start_checks.check_folder_path_valid(request.root):
        return refused
    try:
        row = Row("", "", "", request.root, 0, request.agent, past=past)
        caller_env = environment_origin.resolve_agent_environment(home, environ, request.asker)
        launch.plan_launch(home, row, agent_shell.read_for_terminal(home, caller_env, row), engine_info, resumes=False)
    except launch.AgentUnavailable as unavailable:
        return TerminalRequestRefused("unsupported_agent_on_this_host", str(unavailable))
    accounts = {os.path.realpath(folder): name for name, folder in catalog.list_account_folders(table, environ).items()}
    project, entries, handle = identity.find_project(home, {}, request.root), registry.read_registry(home), ""
    if not request.worktree and not isinstance(entries, registry.RegistryReadFailed):
        if ended := start_checks.find_ended_terminal_of_project(present, project.root):
            registry.remove_row_entries(
                entries, ended.id, ended.agent_name, engine_info.host
            )  # in memory only, to free its handle
        # The session that began the conversation may have joined, and keeps its handle.
        handle = AddressOwnerLookup(home, environ, project).first_free_handle(
            entries, names.get_case_preserved_host_name(environ, home.procs), entries.entries_by_handle
        )
    root = spawning.resolve_folder_unless_project_root(project, request.root) or project.root
    try:
        extra = conversations.read_last_used_extra_arguments(
            home, os.path.dirname(paths.row_folder(environ, "x")), request.agent, past.id
        )
    except OSError as error:
        return TerminalRequestRefused(
            "no_conversation", f"Its arguments could not be read: {error.filename}: {error.strerror}"
        )
    account = accounts.get(past.folder, "")
    return replace(request, root=root, agent_name=handle, account=account, arguments=request.arguments or extra)


async def switch_conversation(rows: RowManager, request: CreateRow) -> StartRowResult:
    """Stop the agent in an existing terminal, and restart it in the past conversation that was requested.

    `request.instead_of` names the terminal.
    """
    row = await rows.stop_agent(request.instead_of, "another conversation was taken up")
    if not isinstance(row, TerminalRequestRefused):
        folder = "" if request.root == row.root else request.root
        changes = {"agent": request.agent, "account": request.account, "folder": folder, "command": (), "task": ""}
        changes |= {"arguments": request.arguments, "program": row.program if row.agent == request.agent else ""}
        row = await rows.change_launch_settings(
            row.id, past=request.past, **changes
        ) or await rows.restarts.restart_agent(row.id, request.asker, request.size)
    if isinstance(row, TerminalRequestRefused):
        return StartRowResult(good=False, sentence=row.sentence, code=row.code)
    return StartRowResult(good=True, sentence=f"agent '{row.label}' switched to another conversation", row=row.id)
