"""The words of the plan dialog: its settings, and what to do about a warning."""

from collections.abc import Sequence

lazy from textual.content import Content

from sot_tui.fleet.machine_keys import name_machine
from sot_tui.fleet.planned.agents import TaskAgent, describe_agents, describe_modes
from sot_tui.fleet.planned.conditions import format_condition_in_plan
from sot_tui.fleet.planned.task_list import IN_ORDER, MEANINGS, RUN_COSTS, ListLine, ListReport
from sot_tui.fleet.planned.values import format_time_limit
from sot_tui.fleet.planned.warnings.kinds import get_kind
from sot_tui.fleet.planned.warnings.trials import ON_TRIAL
from sot_tui.fleet.planned.warnings.values import PlanWarning, Solution
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
lazy from sot_tui.engine.client import PlanTasks, TaskPlan

_LABEL_GAP_CELLS = 2
_SETTING_ROWS = 8


def find_solution(warning: PlanWarning, request: PlanTasks) -> Solution | None:
    """Return what the key for fixing does about a warning, if it can do anything."""
    return get_kind(warning).find_solution(warning, request.agent)


def label_fixing_key(warning: PlanWarning, request: PlanTasks) -> str:
    """Without a solution, the key only makes the plan anew, in case the user has fixed the cause."""
    solution = find_solution(warning, request)
    if solution is None:
        return "look again"
    if solution is Solution.LEAVE_SANDBOX:
        return "no sandbox"
    return "try it" if solution in {Solution.TRY_AGENT, Solution.TRY_AGENT_AGAIN} else "fix"


def describe_remedy(warning: PlanWarning, request: PlanTasks, machine: str) -> str:
    fix_key = key_label_for("settle", KeyContext.PLAN)
    return name_machine(get_kind(warning).advise_in_dashboard(warning, request.agent, fix_key), machine)


def describe_shown_issue() -> str:
    settle, back = (key_label_for(name, KeyContext.PLAN) for name in ("settle", "back"))
    return f"Anyone may have written this. Press {settle} to add it to the task, or {back} to leave it out."


def fit_warning(problem: str, remedy: str, width: int, rows: int) -> str:
    """Return a warning for the note under the list. If it is too long, say how to read all of it."""
    whole = show.sanitize(f"! {problem}. {remedy}.")
    if len(list(show.wrap_text(whole, width))) <= rows:
        return whole
    start = show.shorten_to_lines(whole, width, rows - 1)
    return f"{start} Select it and press {key_label_for('text', KeyContext.PLAN)} to read on."


def sort_warnings(request: PlanTasks, plan: TaskPlan) -> list[PlanWarning]:
    """Put first those that a key can fix. A trial that runs keeps the place of its offer."""

    def is_left_to_user(warning: PlanWarning) -> bool:
        return not (ON_TRIAL.covers(warning) or find_solution(warning, request))

    return sorted(plan.warnings, key=is_left_to_user)


def describe_waits(plan: TaskPlan, reading: ListReport, now: float) -> dict[ListLine, str]:
    """Return what each task waits for, by its line of the list."""
    number_by_folder = {task.folder: str(number) for number, task in enumerate(plan.tasks, 1)}
    task_lines = [line for line in reading.lines if line.is_task]
    waits = {}
    for line, task in zip(task_lines, plan.tasks, strict=False):
        # A task that waits for another one of this plan names it by its number.
        name = number_by_folder.get(task.when.folder, task.when.name)
        waits[line] = format_condition_in_plan(task.when.replace(name=name), now)
    return waits


def list_settings(
    request: PlanTasks, plan: TaskPlan, reading: ListReport, servers: Sequence[str] = (), asked_server: str = ""
) -> list[tuple[str, str]]:
    """Return the label and the description of each setting that applies to this plan.

    `asked_server` is the one whose plan is about to replace this one.
    """
    agents = plan.agents or (TaskAgent(request.agent, arguments=request.arguments or (), mode=request.mode),)
    settings = [("Agent", describe_agents(agents, request.shared_with))]
    if servers:
        machine = f"{asked_server}, once it has answered" if asked_server else _describe_machine(request, plan, servers)
        settings.insert(0, ("Machine", machine))
    if plan.base:
        settings.append(("Base", plan.base))
    if request.source:
        settings += _describe_run(reading.source.run, len(plan.tasks))
    if reading.first_nested:
        settings.append(("Nested items", MEANINGS.get(reading.source.nested, "")))
    limit = format_time_limit(request.time_limit or 0)
    settings.append(("Time limit", f"{limit} for each task" if request.time_limit else limit))
    if request.tries:
        settings.append(("Tries", describe_tries(request.tries)))
    return [*settings, ("Mode", describe_modes(agents))]


def _describe_machine(request: PlanTasks, plan: TaskPlan, servers: Sequence[str]) -> str:
    if request.machine:
        return f"{request.machine}, in {plan.tasks[0].project}" if plan.tasks else request.machine
    other = servers[0] if len(servers) == 1 else "another"
    return f"this one; press {key_label_for('machines', KeyContext.PLAN)} for {other}"


def _describe_run(run: str, task_count: int) -> list[tuple[str, str]]:
    """Say how the tasks run, and what that costs. Side by side is the default, so the other way is shown below it."""
    if task_count < 2 or run not in RUN_COSTS:
        return [("Run", MEANINGS.get(run, ""))]
    if run == IN_ORDER:
        return [("Run", f"{MEANINGS[run]}: {RUN_COSTS[run]}")]
    key = key_label_for("run", KeyContext.PLAN)
    return [
        ("Run", f"{MEANINGS[run]}: {RUN_COSTS[run]}"),
        ("", f"or in order ({key}), so that each builds on the one before"),
    ]


def describe_tries(tries: int) -> str:
    if tries == 1:
        return "1, so a failed check waits for you"
    times = "once" if tries == 2 else f"up to {tries - 1} times"
    return f"{tries}, so a failed check goes back to the agent {times}"


def format_settings(settings: list[tuple[str, str]], width: int, *, is_compact: bool) -> list[Content]:
    """Return the settings as labelled values. If `is_compact`, two short ones share a row."""
    half = width // 2
    rows: list[Content] = []
    open_row = None
    label_cells = max((len(label) for label, _ in settings), default=0) + _LABEL_GAP_CELLS
    for label, value in settings:
        setting = show.format_with_hanging_indent(label, value, width, label_cells, _SETTING_ROWS)
        is_short = is_compact and setting.cell_length < half
        if is_short and open_row is not None:
            rows[open_row] = rows[open_row].truncate(half, pad=True) + setting
            open_row = None
            continue
        if is_short:
            open_row = len(rows)
        rows.append(setting)
    return rows
