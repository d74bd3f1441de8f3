"""Plans tasks for `sot-tui spawn --when` and `--tasks`, here or on another machine."""

from __future__ import annotations

import os
from contextlib import ExitStack

from sot_tui.agents import catalog
from sot_tui.agents.prompting.prompt_file import read_prompt_file
from sot_tui.agents.sessions.session import get_nested_value
from sot_tui.base import runner, user_input
from sot_tui.base.errors import ExitCode, RefusedError, SotError, UsageError, describe_error
from sot_tui.base.json_values import JsonDecodingError, decode_stored_or_none, decode_value, encode_value
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import sanitize_line, sanitize_lines
from sot_tui.fleet.machine_keys import name_machine
from sot_tui.fleet.planned import values as topics
from sot_tui.fleet.planned.agents import TaskAgent, describe_agents, describe_modes
from sot_tui.fleet.planned.conditions import format_condition_in_plan, parse_condition
from sot_tui.fleet.planned.task_list import MEANINGS, NESTINGS, RUNS, ListedTask, ListLine, ListReport, TaskList
from sot_tui.fleet.planned.values import PlannedTask, PlanWarning, parse_tries
from sot_tui.setup import services
from sot_tui.verbs.machines import remote_agents, remote_spawn
from sot_tui.verbs.shared.console import print_result, print_stderr
from sot_tui.wire.local_engine import LocalEngineClient
from sot_tui.work.working_copy.approval import HOW_TO_ANSWER
from sot_tui.work.working_copy.values import ProjectQuestion

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from typing import Any

    from sot_tui.base.options import ParsedArgs
    from sot_tui.comm.home import CommHome
    from sot_tui.session.spawning import SpawnRequest
    from sot_tui.wire.machines.daemon_session import RemoteDaemonSession
    from sot_tui.wire.machines.stored import RemoteMachine

_DAEMON_START_SECS = 90.0
_REMEDIES = {
    topics.NESTING: "Say which: --nested details, or --nested followers",
    topics.PROSE: f"To go on, give --run with {' or '.join(RUNS)}; --skip {{}} leaves it out",
    topics.OUTWARD: "To leave it out: --skip {}",
    topics.RED_TEST: "To give one agent the whole phase: --run phases",
    topics.COMMAND: "To send it as a command: --commands",
    topics.FILES: "Commit it first",
    topics.DEPENDENCY: "To keep the order of the list: --run in-order",
    topics.SANDBOX: "Fix that, or plan with --mode usual",
}


class _Plan(NamedTuple):
    """The fields of the engine's `TaskPlan` that the command line uses."""

    sentence: str
    tasks: tuple[PlannedTask, ...] = ()
    warnings: tuple[PlanWarning, ...] = ()
    reading: ListReport | None = None
    shown_text: str = ""
    agents: tuple[TaskAgent, ...] = ()


def plan_tasks(home: CommHome, args: ParsedArgs, request: SpawnRequest, machine: RemoteMachine | None) -> ExitCode:
    """Show the plan, ask in a terminal if it has several tasks, and store it. Raises SotError."""
    values = args.values_by_option_name
    now = home.clock.now()
    if request.label or request.name or request.endpoint:
        raise UsageError("a planned task takes no --label, --name or --endpoint")
    if machine and not request.folder:
        raise UsageError(f"say which folder on {machine.name}, as in: sot-tui spawn {machine.name}:src/api")
    if bool(request.task.strip()) == ("--tasks" in values):
        raise UsageError("give either --task or --tasks")
    machine_name = machine.name if machine else ""
    fields = _build_command_fields(args, request, now, is_local=machine is None)
    with ExitStack() as connections:
        session = (
            connections.enter_context(remote_agents.open_remote_daemon_session(home, machine)) if machine else None
        )
        engine: LocalEngineClient | RemoteDaemonSession = session or _connect_or_start_daemon(home)
        fields["root"] = (
            remote_spawn.resolve_remote_folder_and_args(session, request)[0]
            if session
            else os.path.abspath(request.folder)
        )
        if "--show" in values:
            return _show_text(engine, fields, values["--show"])
        may_ask = os.isatty(0) and not args.has_option("--yes", "--dry-run")
        if may_ask:
            _settle_project(engine, fields["root"])
        count = _print_plan(_preview(engine, fields), now, machine_name)
        if args.has_option("--dry-run"):
            return ExitCode.OK
        if may_ask and count > 1 and not _ask("Go ahead?"):
            raise RefusedError("nothing was planned")
        planned = _decode(engine.run_command("plan_tasks", id=os.urandom(12).hex(), **fields)).tasks
    _print_confirmation(planned, count, machine_name)
    return ExitCode.OK


def _build_command_fields(args: ParsedArgs, request: SpawnRequest, now: float, *, is_local: bool) -> dict[str, Any]:
    values = args.values_by_option_name
    source = _read_list(args, is_local=is_local)
    fields = {
        "tasks": [] if source else [encode_value(ListedTask(request.task))],
        "when": encode_value(parse_condition(values.get("--when", ""), now)),
        "tries": parse_tries(values.get("--tries", "")),
        "review": args.has_option("--review"),
        "agent": request.agent,
        "account": request.account,
        "arguments": request.arguments,
    }
    # The remaining fields are sent only when used, because an older engine refuses a field that it does not know.
    if source:
        fields["source"] = encode_value(source)
    if args.has_option("--commands"):
        fields["commands"] = True
    if "--mode" in values:
        fields["mode"] = values["--mode"]
    if "--share-with" in values:
        fields["shared_with"] = values["--share-with"]
    if "--time-limit" in values:
        fields["time_limit"] = topics.parse_time_limit(values["--time-limit"])
    return fields


def _print_confirmation(planned: tuple[PlannedTask, ...], count: int, machine: str) -> None:
    cancel = planned[-1].listed_as if planned else "NAME"
    tasks = "task"
    if count > 1:
        cancel += " --list"
        tasks = "tasks"
    where = f" on {machine}" if machine else ""
    message = f"Planned {count} {tasks}{where}. To cancel: sot-tui despawn {cancel}"
    print_result(sanitize_line(name_machine(message, machine)))


def _connect_or_start_daemon(home: CommHome) -> LocalEngineClient:
    sotd = "" if LocalEngineClient(home, os.environ).endpoint else services.find_sotd_executable()
    if sotd:
        try:
            started = runner.run_program([sotd, "stdio-bridge", "--start"], _DAEMON_START_SECS)
        except OSError as error:
            raise RefusedError(f"the daemon could not be started: {describe_error(error)}") from error
        if started.code:
            raise RefusedError(started.stderr.decode(errors="replace").strip().removeprefix("sotd: "))
    return LocalEngineClient(home, os.environ)


def _read_list(args: ParsedArgs, *, is_local: bool) -> TaskList | None:
    values = args.values_by_option_name
    path = values.get("--tasks")
    if path is None:
        return None
    for option, choices in (("--run", RUNS), ("--nested", NESTINGS)):
        if values.get(option, choices[0]) not in choices:
            raise UsageError(f"{option} takes {' or '.join(choices)}")
    skip, keep = (
        _parse_lines(value for name, value in args.options if name == option) for option in ("--skip", "--keep")
    )
    is_lasting_file = is_local and os.path.isfile(path) and not path.startswith("/dev/")
    known_as = os.path.abspath(path) if is_lasting_file else ""
    return TaskList(
        text=read_prompt_file(path) or "\n",
        path=known_as,
        run=values.get("--run", ""),
        nested=values.get("--nested", ""),
        skip=skip,
        keep=keep,
    )


def _parse_lines(values: Iterable[str]) -> tuple[int, ...]:
    try:
        return tuple(int(word) for value in values for word in value.replace(",", " ").split())
    except ValueError:
        raise UsageError("give lines by their numbers, as in: --skip 4,12") from None


def _decode(reply: Mapping[str, Any]) -> _Plan:
    try:
        plan: _Plan = decode_value(_Plan, reply, lenient=True)
    except JsonDecodingError as error:
        raise SotError(f"the plan could not be read: {error}") from error
    return plan


def _preview(engine: LocalEngineClient | RemoteDaemonSession, fields: Mapping[str, object], **more: int) -> _Plan:
    return _decode(engine.run_command("plan_tasks", preview=True, **fields, **more))


def _show_text(engine: LocalEngineClient | RemoteDaemonSession, fields: Mapping[str, object], line: str) -> ExitCode:
    reading = _preview(engine, fields).reading
    lines = [str(entry.line) for entry in reading.lines if entry.is_task] if reading else []
    if line not in lines:
        raise UsageError(f"no task of the plan begins on line {sanitize_line(line, 20)}")
    text = _preview(engine, fields, shown=lines.index(line) + 1).shown_text
    print_result(sanitize_lines(text, len(text)))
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
        for note in question.list_notes_for_terminal():
            print_stderr(sanitize_line(note, 600))
        if _ask("Use these settings in this project's worktrees?"):
            engine.run_command("save_project_settings", folder=folder, answer=encode_value(question.proposed))


def _print_plan(plan: _Plan, now: float, machine: str) -> int:
    """Print a plan with its warnings, and return its number of tasks.

    Raises UsageError if there is no task, or if the user must first say how the list is to be read.
    """
    reading = plan.reading
    if machine:
        print_result(f"On {machine}:")
    _print_list_lines(plan, now)
    if reading and reading.note:
        print_result(sanitize_line(reading.note))
    if not plan.tasks:
        hint = "; --keep LINE plans one that is left out" if reading and reading.lines else ""
        raise UsageError(sanitize_line(plan.sentence) + hint)
    if reading:
        text = f"To be run: {MEANINGS.get(reading.source.run)} (--run)."
        if reading.first_nested:
            meaning = MEANINGS.get(reading.source.nested)
            text += f" Nested items, as on line {reading.first_nested}, are {meaning} (--nested)."
        print_result(text)
    if plan.agents:
        shared_with = plan.agents[1].key if plan.agents[1:] else ""
        print_result(sanitize_line(f"Agent: {describe_agents(plan.agents, shared_with)}.", 600))
        print_result(sanitize_line(f"Mode: {describe_modes(plan.agents)} (--mode).", 600))
    print_result(sanitize_line(name_machine(plan.sentence, machine), 600))
    if plan.tasks[0].tries > 1:
        print_result(f"Each task has up to {plan.tasks[0].tries} tries.")
    limit = plan.tasks[0].time_limit
    print_result(
        f"A task is stopped after {topics.format_time_limit(limit)} of work (--time-limit)."
        if limit
        else "There is no time limit, so a task that loops keeps its place (--time-limit 1h)."
    )
    where = f" on {machine}" if machine else ""
    # Doubts come last, because the first one ends the command.
    for warning in sorted(plan.warnings, key=lambda warning: warning.topic in topics.DOUBTS):
        text = sanitize_line(f"{warning.problem}. {_describe_remedy(warning, plan.tasks[0].agent)}", 600)
        if warning.topic in topics.DOUBTS:
            raise UsageError(text)
        print_stderr(f"warning{where}: {name_machine(text, machine)}")
    return len(plan.tasks)


def _print_list_lines(plan: _Plan, now: float) -> None:
    tasks = iter(plan.tasks)
    lines = plan.reading.lines if plan.reading else [ListLine(0, "")] * len(plan.tasks)
    for line in lines:
        task = next(tasks, None) if line.is_task else None
        if task:
            wait = format_condition_in_plan(task.when, now)
            text = f"{task.listed_as}, {wait}: {task.title}" if wait else f"{task.listed_as}: {task.title}"
        elif line.left_out:
            text = f"left out, {line.left_out}: {line.title}"
        else:
            text = line.title
        number = f"line {line.line:<4}" if line.line else " "
        indent = "  " if line.is_step else ""
        print_result(sanitize_line(f"{number} {indent}{text}", 240))


def _describe_remedy(warning: PlanWarning, agent: str) -> str:
    if warning.topic in _REMEDIES:
        return _REMEDIES[warning.topic].format(warning.line)
    if warning.topic != topics.MODE:
        return warning.remedy or f"To set it up, {HOW_TO_ANSWER}, or plan in a terminal without --yes"
    if warning.agent:  # only an engine that knows the sandbox names it
        return warning.remedy or "To use its sandbox, in which it never asks: --mode sandbox"
    modes = catalog.get_agent_definition(agent).start_modes
    if not modes:
        return "Check its own settings"
    _, mode_arguments = modes[0]
    return f"To choose a mode, end the command with, say: -- {mode_arguments}"
