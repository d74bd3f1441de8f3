"""Plans tasks for `sot-tui spawn --when` and `--tasks`, here or on another machine."""

import os
from collections.abc import Iterable
from contextlib import closing

from sot_tui.agents.prompts.prompt_file import read_prompt_file
from sot_tui.base.errors import ExitCode, RefusedError, UsageError
from sot_tui.base.program import shell_quote
from sot_tui.base.text import sanitize_line, sanitize_lines
from sot_tui.cli.shared.console import is_typed_at_terminal, print_result, print_stderr
from sot_tui.cli.shared.planned import locations
from sot_tui.cli.shared.planned.connection import PlanConnection
from sot_tui.cli.shared.planned.plan_text import print_plan
from sot_tui.cli.shared.planned.project_question import settle_project
from sot_tui.cli.shared.planned.question import confirm_plan, store_plan
from sot_tui.fleet.machine_keys import name_machine
from sot_tui.fleet.planned.conditions import parse_condition
from sot_tui.fleet.planned.task_list import NESTINGS, RUNS, ListedTask, TaskList
from sot_tui.fleet.planned.values import PlannedTask, parse_time_limit, parse_tries
lazy from sot_tui.base.options import ParsedArgs
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.command_types.planned import PlanTasks
lazy from sot_tui.fleet.planned.proposals import Proposal
lazy from sot_tui.spawn.spawning import SpawnRequest


class NotAgreedError(RefusedError):
    """The user has answered no to the plan."""


def plan_tasks(
    home: CommHome,
    args: ParsedArgs,
    request: SpawnRequest,
    machine: RemoteMachine | None,
    proposal: Proposal | None = None,
) -> ExitCode:
    """Show the plan, ask in a terminal if it has several tasks or an agent wrote it, and store it. Raises SotError."""
    values = args.values_by_option_name
    now = home.clock.now()
    if request.label or request.name or request.endpoint:
        raise UsageError("a planned task takes no --label, --name or --endpoint")
    if bool(request.task.strip()) == ("--tasks" in values or proposal is not None):
        raise UsageError("give either --task or --tasks")
    machine_name = machine.name if machine else ""
    may_ask = os.isatty(0) and not args.has_option("--yes", "--dry-run") and "--show" not in values
    with closing(PlanConnection(home, machine)) as connection:
        location = locations.find_location(home, connection, request, args, may_ask=may_ask)
        source = _read_list(args, proposal, is_local=machine is None or location.is_sent)
        command = _build_command(args, request, location.root, source, now)
        if proposal:
            command = command.replace(proposal=proposal.id)
        if location.is_sent:
            connection.plan_through_own_engine()
        if "--show" in values:
            return _show_text(connection, command, values["--show"])
        if may_ask and not location.is_sent:
            settle_project(connection, location.root)
        plan = connection.plan(command.replace(preview=True))
        if machine and not location.is_sent:
            more = locations.warn_of_clone(home, machine.name, plan, values.get("--tasks", ""))
            plan = plan.replace(warnings=(*plan.warnings, *more))
        will_ask = may_ask and (len(plan.tasks) > 1 or proposal is not None)
        print_plan(plan, now, machine_name, will_ask=will_ask)
        if args.has_option("--dry-run"):
            return ExitCode.OK
        if will_ask:
            if not confirm_plan(connection, command, plan, machine_name):
                raise NotAgreedError("nothing was planned")
            connection.renew()
        planned = store_plan(connection, command, machine_name, may_ask=may_ask).tasks
    _print_confirmation(planned, len(plan.tasks), machine_name)
    return ExitCode.OK


def _build_command(
    args: ParsedArgs, request: SpawnRequest, root: str, source: TaskList | None, now: float
) -> PlanTasks:
    values = args.values_by_option_name
    return PlanTasks(
        root,
        tasks=() if source else (ListedTask(request.task),),
        source=source,
        when=parse_condition(values.get("--when", ""), now),
        tries=parse_tries(values.get("--tries", "")),
        review=args.has_option("--review"),
        commands=args.has_option("--commands"),
        agent=request.agent,
        account=request.account,
        arguments=request.arguments,
        mode=values.get("--mode", ""),
        shared_with=values.get("--share-with", ""),
        time_limit=parse_time_limit(values["--time-limit"]) if "--time-limit" in values else None,
    )


def _print_confirmation(planned: tuple[PlannedTask, ...], count: int, machine: str) -> None:
    cancel = shell_quote(planned[-1].listed_as) if planned else "NAME"
    tasks = "task"
    if count > 1:
        cancel += " --list"
        tasks = "tasks"
    where = f" on {machine}" if machine else ""
    message = f"Planned {count} {tasks}{where}. To cancel: sot-tui despawn {cancel}"
    print_result(sanitize_line(name_machine(message, machine)))
    if is_typed_at_terminal():
        print_stderr("To follow the work: sot-tui list")


def _read_list(args: ParsedArgs, proposal: Proposal | None, *, is_local: bool) -> TaskList | None:
    values = args.values_by_option_name
    if "--tasks" not in values and proposal is None:
        return None
    for option, allowed in (("--run", RUNS), ("--nested", NESTINGS)):
        if values.get(option, allowed[0]) not in allowed:
            raise UsageError(f"{option} takes {' or '.join(allowed)}")
    skip, keep = (
        _parse_lines(value for name, value in args.options if name == option) for option in ("--skip", "--keep")
    )
    choices = TaskList(run=values.get("--run", ""), nested=values.get("--nested", ""), skip=skip, keep=keep)
    if proposal:
        return choices.replace(text=proposal.text, run=choices.run or proposal.run)
    path = values["--tasks"]
    is_lasting_file = is_local and os.path.isfile(path) and not path.startswith("/dev/")
    known_as = os.path.abspath(path) if is_lasting_file else ""
    return choices.replace(text=read_prompt_file(path) or "\n", path=known_as)


def _parse_lines(values: Iterable[str]) -> tuple[int, ...]:
    try:
        return tuple(int(word) for value in values for word in value.replace(",", " ").split())
    except ValueError:
        raise UsageError("give lines by their numbers, as in: --skip 4,12") from None


def _show_text(connection: PlanConnection, command: PlanTasks, line: str) -> ExitCode:
    reading = connection.plan(command.replace(preview=True)).reading
    lines = [str(entry.line) for entry in reading.lines if entry.is_task] if reading else []
    if line not in lines:
        raise UsageError(f"no task of the plan begins on line {sanitize_line(line, 20)}")
    text = connection.plan(command.replace(preview=True, shown=lines.index(line) + 1)).shown_text
    print_result(sanitize_lines(text, len(text)))
    return ExitCode.OK
