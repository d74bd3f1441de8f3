"""Starts an agent in a new terminal, in a folder that exists."""

from collections.abc import Iterable, Mapping

from sot_tui.base.errors import SotError
from sot_tui.base.paths import split_worktree_path
from sot_tui.comm import names
from sot_tui.engine.client import CreateRow, EventTopic, StartRowResult
from sot_tui.engine.terminals import new_row, sharing
from sot_tui.engine.terminals.row import TerminalRequestRefused
from sot_tui.spawn import spawning, start_defaults
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.terminals.row_manager import RowManager


async def start_terminal(
    core: EngineCore, rows: RowManager, command: CreateRow, kept_env: Mapping[str, str] | None = None
) -> StartRowResult:
    """Start an agent. A planned task or a past conversation has a `kept_env`, and changes no default of the project."""
    home = core.home
    environ = core.environ
    command, program = await core.pool.run(new_row.convert_command_to_agent_request, home, environ, command)
    tries = len(names.TIERS)  # a concurrent spawn may take the planned handle first
    while True:
        tries -= 1
        plan = await core.pool.run(new_row.plan_new_terminal, home, environ, command, rows.list_rows())
        if isinstance(plan, TerminalRequestRefused):
            return build_refusal_result(plan)
        row = await rows.create_terminal(new_row.build_terminal_spec(plan, command).replace(program=program), kept_env)
        lost_races = {"handle_in_use", "label_in_use"} if plan.shares_folder else {"handle_in_use"}
        if not tries or not isinstance(row, TerminalRequestRefused) or row.code not in lost_races:
            break
    if isinstance(row, TerminalRequestRefused):
        occupant = await core.pool.run(sharing.find_occupant, rows.list_rows(), plan.project.root)
        if occupant and row.code in {"duplicate_root", "label_in_use"}:
            handle = rows.addresses.get_mail_address(occupant)
            row = row.replace(
                message=spawning.explain_occupied_folder(occupant.root, occupant.label, occupant.id, handle)
            )
        return build_refusal_result(row)
    log_warnings(core, await core.pool.run(spawning.preregister_agent_address, home, plan, row.id, row.agent))
    await _mark_terminals_as_shared(core, rows, row.root)
    if command.is_remembered and not (command.past or kept_env):
        # Going back to an existing worktree, or joining an agent, says nothing about where the next task should start.
        is_existing_worktree = bool(split_worktree_path(row.root)[0]) and not command.worktree
        worktree = None if is_existing_worktree or plan.shares_folder else bool(command.worktree)
        try:
            await core.pool.run(
                start_defaults.save_start_defaults,
                home,
                environ,
                row.root,
                row.agent,
                command.arguments,
                worktree=worktree,
            )
        except SotError as error:
            log_warnings(core, [error.message])
    handle_text = f" of @{plan.handle}" if plan.handle else ""
    message = f"started agent '{row.label}'{handle_text} in {row.cwd}"
    return StartRowResult(succeeded=True, message=message, row=row.id, warnings=row.notes)


async def _mark_terminals_as_shared(core: EngineCore, rows: RowManager, root: str) -> None:
    """Mark a folder's terminals if there are several. One that has ended counts, because it can be restarted."""
    terminals = await core.pool.run(sharing.list_terminals_in, rows.list_rows(), root)
    if len(terminals) < 2:
        return
    for row in terminals:
        refused = None if row.is_shared else await rows.change_launch_settings(row.id, is_shared=True)
        if refused:
            log_warnings(core, [refused.message])


def build_refusal_result(refusal: TerminalRequestRefused) -> StartRowResult:
    return StartRowResult(succeeded=False, message=refusal.message, code=refusal.code, cause=refusal.cause)


def log_warnings(core: EngineCore, warnings: Iterable[str]) -> None:
    for warning in warnings:
        core.log_event(EventTopic.ROW, warning, succeeded=False)
