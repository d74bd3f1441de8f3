"""Plans tasks for `sot-tui spawn --when` and `--tasks`, here or on another machine."""

from __future__ import annotations

import os
from contextlib import ExitStack

from sot_tui.agents import catalog
from sot_tui.agents.sessions.session import get_nested_value
from sot_tui.base import user_input
from sot_tui.base.errors import ExitCode, RefusedError, SotError, UsageError
from sot_tui.base.json_values import JsonDecodingError, decode_stored_or_none, decode_value, encode_value
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize_line
from sot_tui.fleet.planned.conditions import format_condition, parse_condition
from sot_tui.fleet.planned.task_list import ListedTask, parse_task_list
from sot_tui.fleet.planned.values import MODE, PlannedTask, PlanWarning, check_limits, parse_tries
from sot_tui.verbs.machines import remote_agents, remote_spawn
from sot_tui.verbs.shared.console import print_result, print_stderr
from sot_tui.verbs.shared.prompt_file import read_prompt_file
from sot_tui.wire.local_engine import LocalEngineClient
from sot_tui.work.working_copy.approval import HOW_TO_ANSWER
from sot_tui.work.working_copy.values import ProjectQuestion

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.base.options import ParsedArgs
    from sot_tui.comm.home import CommHome
    from sot_tui.session.spawning import SpawnRequest
    from sot_tui.wire.machines.daemon_session import RemoteDaemonSession
    from sot_tui.wire.machines.stored import RemoteMachine


def plan_tasks(home: CommHome, args: ParsedArgs, request: SpawnRequest, machine: RemoteMachine | None) -> ExitCode:
    """Show the plan, ask in a terminal if it has several tasks, and store it. Raises SotError."""
    values, now = args.values_by_option_name, home.clock.now()
    if request.label or request.name or request.endpoint:
        raise UsageError("a planned task takes no --label, --name or --endpoint")
    if machine and not request.folder:
        raise UsageError(f"say which folder on {machine.name}, as in: sot-tui spawn {machine.name}:src/api")
    if bool(request.task.strip()) == ("--tasks" in values):
        raise UsageError("give either --task or --tasks")
    tasks = parse_task_list(read_prompt_file(values["--tasks"])) if "--tasks" in values else [ListedTask(request.task)]
    check_limits([task.text for task in tasks])
    fields = {
        "when": encode_value(parse_condition(values.get("--when", ""), now)),
        "tries": parse_tries(values.get("--tries", "")),
        "review": args.has_option("--review"),
        "agent": request.agent,
        "account": request.account,
        "arguments": request.arguments,
    }
    with ExitStack() as connections:
        session = (
            connections.enter_context(remote_agents.open_remote_daemon_session(home, machine)) if machine else None
        )
        engine: LocalEngineClient | RemoteDaemonSession = session or LocalEngineClient(home, os.environ)
        fields["root"] = (
            remote_spawn.resolve_remote_folder_and_args(session, request)[0]
            if session
            else os.path.abspath(request.folder)
        )
        fields["tasks"] = [encode_value(task) for task in tasks]
        may_ask = os.isatty(0) and not args.has_option("--yes", "--dry-run")
        if may_ask:
            _settle_project(engine, fields["root"])
        _print_plan(engine.run_command("plan_tasks", preview=True, **fields), now)
        if args.has_option("--dry-run"):
            return ExitCode.OK
        if may_ask and len(tasks) > 1 and not _ask("Go ahead?"):
            raise RefusedError("nothing was planned")
        engine.run_command("plan_tasks", id=os.urandom(12).hex(), **fields)
    print_result(f"Planned {len(tasks)} task{'s' * (len(tasks) > 1)}. To cancel one: sot-tui despawn NAME")
    return ExitCode.OK


def _ask(question: str) -> bool:
    os.write(2, f"{question} [y/N] ".encode())
    return bool(user_input.parse_bool(os.fsdecode(os.read(0, 1024))))


def _settle_project(engine: LocalEngineClient | RemoteDaemonSession, folder: str) -> None:
    """Ask the project's question if it is open. Its commands are approved exactly as they are printed."""
    reply = engine.send_request(
        "tui.do", command="read_project_settings", fields={"folder": folder, "only_if_due": True}
    )
    question = decode_stored_or_none(ProjectQuestion, get_nested_value(reply, "outcome", "question"))
    if question and (question.is_new or not (question.is_setup_approved and question.is_check_approved)):
        settings = question.proposed._asdict().items()
        print_stderr(*(f"  {name:<9} {sanitize_line(value, len(value) + 1)}" for name, value in settings if value))
        if _ask("Use these settings in this project's worktrees?"):
            engine.run_command("save_project_settings", folder=folder, answer=encode_value(question.proposed))


def _print_plan(plan: Mapping[str, Any], now: float) -> None:
    try:
        tasks = decode_value(tuple[PlannedTask, ...], plan.get("tasks"), lenient=True)
        warnings = decode_value(tuple[PlanWarning, ...], plan.get("warnings"), lenient=True)
    except JsonDecodingError as error:
        raise SotError(f"the plan could not be read: {error}") from error
    for task in tasks:
        print_result(sanitize_line(f"  {task.listed_as}, {format_condition(task.when, now)}: {task.title}", 200))
    print_result(sanitize_line(plan["sentence"], 600))
    for warning in warnings if tasks else ():
        print_stderr(sanitize_line(f"warning: {warning.problem}. {_describe_remedy(warning, tasks[0].agent)}", 600))


def _describe_remedy(warning: PlanWarning, agent: str) -> str:
    if warning.topic != MODE:
        return warning.remedy or f"To set it up, {HOW_TO_ANSWER}, or plan in a terminal without --yes"
    modes = catalog.get_agent_definition(agent).start_modes
    return f"To choose a mode, end the command with, say: -- {modes[0][1]}" if modes else "Check its own settings"
