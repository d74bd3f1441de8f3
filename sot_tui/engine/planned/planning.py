"""Turns a request into planned tasks, or refuses it whole. It runs git, so call it in a thread."""

import os
from collections.abc import Container, Mapping, Sequence

from msgspec.structs import astuple

from sot_tui.agents.definition import expand_home
from sot_tui.agents.prompts.prompt_file import read_prompt_file
from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.base.records import Record
from sot_tui.base.task_text import make_unique, make_worktree_name
from sot_tui.base.user_input import resolve_typed_path
from sot_tui.engine.planned import offline
from sot_tui.engine.planned.earlier import EarlierTasks
from sot_tui.engine.planned.lacking_files import LackingFiles
from sot_tui.engine.planned.lists.reading import EarlierTask, ListReading, ReadTask
from sot_tui.engine.prompts.attaching import open_attachment_store
from sot_tui.engine.terminals import start_checks
from sot_tui.fleet.agent_keys import make_planned_task_id
from sot_tui.fleet.moved_projects import describe_move
from sot_tui.fleet.planned.conditions import AFTER, IN_TURN, StartCondition
from sot_tui.fleet.planned.task_list import NESTINGS, RUNS, ListReport, TaskList, begins_with_command, quote_command
from sot_tui.fleet.planned.values import PlannedTask, check_limits
from sot_tui.fleet.planned.warnings import lists as list_warnings
from sot_tui.git import repos, runner, worktrees
from sot_tui.git.branches import start_point
from sot_tui.git.outcomes import judging
from sot_tui.identity import session_identity
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.client import PlanTasks
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.planned.task_file import TaskFileContents
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning


class DraftPlan(Record):
    """The tasks that a request would create, with the warnings about them. Nothing has been stored yet."""

    tasks: Sequence[PlannedTask] = ()
    keys: Sequence[tuple[str, ...]] = ()
    warnings: tuple[PlanWarning, ...] = ()
    reading: ListReport | None = None
    why_empty: str = "the list has no open task"
    source: TaskList | None = None
    """The list with its text, and its path as the agents know it."""
    earlier_lines: tuple[tuple[str, str, str], ...] = ()
    attachment_notes: tuple[tuple[int, str], ...] = ()
    """These two are as in `PlanTasks`."""

    @property
    def lines(self) -> list[int]:
        """Where each task begins in its list; 0 without one."""
        return [line.line for line in self.reading.lines if line.is_task] if self.reading else [0] * len(self.tasks)


def draft_plan(core: EngineCore, environ: Mapping[str, str], request: PlanTasks, known: TaskFileContents) -> DraftPlan:
    """Read the request's list, if it has one, and build its tasks. Raises SotError.

    A list that cannot be read, or has no open task, gives a plan without tasks, so that a preview can explain it.
    """
    root = expand_home(request.root.strip(), environ)
    if refused := start_checks.check_folder_path_valid(root):
        raise RefusedError(refused.message)
    request = request.replace(root=os.path.realpath(root))
    top = session_identity.find_project(core.home, {}, request.root).folder
    listed = [ReadTask(*astuple(task)) for task in request.tasks]
    warnings = []
    report = None
    earlier_lines: tuple[tuple[str, str, str], ...] = ()
    if request.source is not None:
        source = _load_list(request.source, request.root, top, environ)
        earlier = _find_earlier_tasks(top, known, core.fleet.missing_folders)
        earlier.consider_other_machine(request.machine, request.earlier_lines)
        try:
            reading = ListReading(source, earlier.find)
        except UsageError as error:
            return DraftPlan(why_empty=error.message)
        chosen = request.source.replace(
            text="" if request.source.text else source.text, run=reading.run, nested=reading.nested
        )
        report = ListReport(chosen, reading.list_lines(), reading.describe(), reading.first_nested)
        if not reading.tasks:
            return DraftPlan(reading=report)
        listed = reading.tasks
        warnings = [*earlier.list_warnings(listed), *reading.warnings]
        request = request.replace(source=source)
        earlier_lines = tuple((key, task.state, task.name) for key, task in earlier.found.items())
    check_limits([task.text for task in listed])
    slashed = [task for task in listed if begins_with_command(task.text)]
    if slashed and not request.commands:
        commands = (task.text.split()[0] for task in slashed)
        warnings.append(list_warnings.warn_of_commands(commands, slashed[0].line))
        listed = [task.replace(text=quote_command(task.text)) for task in listed]
    tasks = _build_tasks(core.home, request, top, listed, [stored.task for stored in known.tasks])
    if move := describe_move(core.environ, top):
        warnings.insert(0, list_warnings.warn_of_moved_project(move.sentence, move.advice))
    lacking = LackingFiles(top, request.source.path if request.source else "", tasks, environ)
    warnings += lacking.list_warnings(are_attached=request.attach_files)
    places = [line.line for line in report.lines if line.is_task] if report else range(len(tasks))
    notes = dict(request.attachment_notes)
    if request.attach_files:
        store = open_attachment_store(core)
        notes = {place: lacking.attach(task, store) for place, task in zip(places, tasks, strict=True)}
    tasks = [task.replace(text=task.text + notes.get(place, "")) for place, task in zip(places, tasks, strict=True)]
    tasks = [offline.add_issues(task, dict(request.issues)) for task in tasks]
    keys = [task.keys for task in listed]
    return DraftPlan(
        tasks,
        keys,
        tuple(warnings),
        report,
        source=request.source,
        earlier_lines=earlier_lines,
        attachment_notes=tuple(notes.items()),
    )


def _find_earlier_tasks(top: str, known: TaskFileContents, missing_folders: Container[str]) -> EarlierTasks:
    if not os.path.lexists(f"{top}/.git"):
        return EarlierTasks(top, known.tasks, None, ())
    project = os.path.realpath(repos.find_repository(top).project_path)
    records = judging.read_current_records(repos.find_common_git_folder(top))
    return EarlierTasks(project, known.tasks, records, missing_folders)


def _load_list(source: TaskList, root: str, top: str, environ: Mapping[str, str]) -> TaskList:
    """Return the list with its text, and its path as the agents know it."""
    if source.run not in {"", *RUNS} or source.nested not in {"", *NESTINGS}:
        raise RefusedError("that way to read a list is unknown here")
    if not source.path:
        return source
    path = os.path.realpath(resolve_typed_path(source.path, environ, root))
    if not (source.text or os.path.isfile(path)):
        raise RefusedError(f"there is no file {path}")
    return source.replace(text=source.text or read_prompt_file(path), path=path.removeprefix(f"{top}/"))


def _build_tasks(
    home: CommHome,
    request: PlanTasks,
    top: str,
    listed: Sequence[ReadTask],
    others: Sequence[PlannedTask],
) -> list[PlannedTask]:
    """Name the tasks and link each to its parent."""
    root = request.root
    project = top
    is_single = len(listed) == 1
    base = ""
    taken = set[str]()
    has_worktree = os.path.lexists(f"{top}/.git") and not (request.in_place and is_single)
    if has_worktree:
        project, base, taken = _read_repository(top, request.base)
        in_main = project + root.removeprefix(top)
        if os.path.isdir(in_main):
            root = in_main  # the chosen worktree may be gone when the task starts
    elif not is_single or request.tries or request.review:
        raise RefusedError("several tasks, tries and a review need a new worktree of a git repository")
    taken |= {task.short_name for task in others if os.path.basename(task.project) == os.path.basename(project)}
    chosen = request.worktree if is_single else ""
    if chosen and (chosen in taken or not worktrees.is_valid_worktree_name(chosen)):
        raise RefusedError(f"the branch name {chosen} is {'taken' if chosen in taken else 'not valid'}")
    now = home.clock.now()
    position = max((task.position for task in others), default=0)
    common = PlannedTask(
        id="",
        text="",
        root=root,
        project=project,
        folder=project,
        short_name="",
        agent=request.agent,
        when=request.when if is_single or request.when.kind else StartCondition(IN_TURN),
        base=base,
        max_tries=request.tries,
        wants_review=request.review,
        name=request.name if is_single else "",
        planned_at=now,
        time_limit_secs=max(0, request.time_limit or 0),
    )
    tasks: list[PlannedTask] = []
    for item in listed:
        text, parent, title = item.text, item.parent, item.title
        name = chosen or make_unique(make_worktree_name(common.name or title or text) or "task", taken)
        taken.add(name)
        position += 1
        task = common.replace(
            id=make_planned_task_id(os.urandom(8).hex()), text=text.strip(), short_name=name, position=position
        ).replace(list_title=title)
        if has_worktree:
            task = task.replace(folder=os.path.realpath(worktrees.worktree_path(project, name)))
        if isinstance(parent, EarlierTask):
            task = task.replace(when=StartCondition(AFTER, now, parent.name, parent.folder))
        elif parent is not None:
            if parent not in range(len(tasks)):
                raise RefusedError("a task can follow only an earlier one")
            task = task.replace(when=StartCondition(AFTER, now, tasks[parent].listed_as, tasks[parent].folder))
        tasks.append(task)
    return tasks


def _read_repository(top: str, base: str) -> tuple[str, str, set[str]]:
    """Return the main checkout, the base branch, and the names that new worktrees cannot have."""
    repo = repos.find_repository(top)
    if base:
        start_point.choose_start_point(top, base)
    elif not runner.run_git(repo.main.path, "rev-parse", "-q", "--verify", "HEAD").ok:
        raise RefusedError("the repository has no commit to start from")
    prefix = f"refs/heads/{worktrees.BRANCH_PREFIX}"
    taken = set(runner.read_git(top, "for-each-ref", "--format=%(refname:lstrip=3)", prefix).lower().split())
    parent, stem = os.path.split(worktrees.worktree_path(repo.project_path, ""))
    if os.path.isdir(parent):
        taken |= {name.removeprefix(stem) for name in os.listdir(parent) if name.startswith(stem)}
    # The base is fixed now, because the user may check out another branch before the task starts.
    return os.path.realpath(repo.project_path), base or repo.main.branch or repo.main.head, taken
