"""Turns a request into planned tasks, or refuses it whole. It runs git, so call it in a thread."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from sot_tui.agents import arguments, catalog, custom_agents, permission_modes
from sot_tui.agents.definition import expand_home
from sot_tui.base.errors import RefusedError
from sot_tui.base.task_text import make_unique, make_worktree_name
from sot_tui.base.text import sanitize_line
from sot_tui.engine.rows import launch, start_checks
from sot_tui.fleet.agent_keys import make_planned_task_id
from sot_tui.fleet.planned.conditions import AFTER, IN_TURN, StartCondition
from sot_tui.fleet.planned.values import TITLE_CHARS, PlannedTask
from sot_tui.session import identity, start_defaults
from sot_tui.work import git, worktrees
from sot_tui.work.branches import start_point

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.client import PlanTasks


def build_tasks(
    home: CommHome, environ: Mapping[str, str], request: PlanTasks, others: Sequence[PlannedTask]
) -> list[PlannedTask]:
    """Name the requested tasks and link each to its parent. Raises SotError."""
    root = expand_home(request.root.strip(), environ)
    if refused := start_checks.check_folder_path_valid(root):
        raise RefusedError(refused.sentence)
    root, is_single = os.path.realpath(root), len(request.tasks) == 1
    top = project = identity.find_project(home, {}, root).folder
    base, taken = "", set[str]()
    if has_worktree := os.path.lexists(f"{top}/.git") and not (request.in_place and is_single):
        project, base, taken = _read_repository(top, request.base)
        if os.path.isdir(in_main := project + root.removeprefix(top)):
            root = in_main  # the chosen worktree may be gone when the task starts
    elif not is_single or request.tries or request.review:
        raise RefusedError("several tasks, tries and a review need a new worktree of a git repository")
    taken |= {task.short_name for task in others if os.path.basename(task.project) == os.path.basename(project)}
    chosen = request.worktree * is_single
    if chosen and (chosen in taken or not worktrees.is_valid_worktree_name(chosen)):
        raise RefusedError(f"the branch name {chosen} is {'taken' if chosen in taken else 'not valid'}")
    now, position = home.clock.now(), max((task.position for task in others), default=0)
    common = PlannedTask(
        *("", "", root, project, project, "", request.agent),
        when=request.when if is_single or request.when.kind else StartCondition(IN_TURN),
        account=request.account,
        arguments=_choose_arguments(home, environ, request, project),
        base=base,
        tries=request.tries,
        review=request.review,
        name=request.name * is_single,
        planned_at=now,
    )
    tasks: list[PlannedTask] = []
    for text, parent, title in request.tasks:
        name = chosen or make_unique(make_worktree_name(common.name or text) or "task", taken)
        taken.add(name)
        position += 1
        task = common._replace(
            id=make_planned_task_id(os.urandom(8).hex()), text=text.strip(), short_name=name, position=position
        )
        task = task._replace(list_title=sanitize_line(title, TITLE_CHARS))
        if has_worktree:
            task = task._replace(folder=os.path.realpath(worktrees.worktree_path(project, name)))
        if parent is not None:
            if parent not in range(len(tasks)):
                raise RefusedError("a task can follow only an earlier one")
            task = task._replace(when=StartCondition(AFTER, now, tasks[parent].listed_as, tasks[parent].folder))
        tasks.append(task)
    return tasks


def _read_repository(top: str, base: str) -> tuple[str, str, set[str]]:
    """Return the main checkout, the base branch, and the names that new worktrees cannot have."""
    repo = git.find_repository(top)
    if base:
        start_point.choose_start_point(top, base)
    elif not git.run(repo.main.path, "rev-parse", "-q", "--verify", "HEAD").ok:
        raise RefusedError("the repository has no commit to start from")
    prefix = f"refs/heads/{worktrees.BRANCH_PREFIX}"
    taken = set(git.read_output(top, "for-each-ref", "--format=%(refname:lstrip=3)", prefix).lower().split())
    parent, stem = os.path.split(worktrees.worktree_path(repo.project_path, ""))
    if os.path.isdir(parent):
        taken |= {name.removeprefix(stem) for name in os.listdir(parent) if name.startswith(stem)}
    # The base is fixed now, because the user may check out another branch before the task starts.
    return os.path.realpath(repo.project_path), base or repo.main.branch or repo.main.head, taken


def _choose_arguments(home: CommHome, environ: Mapping[str, str], request: PlanTasks, project: str) -> tuple[str, ...]:
    known = custom_agents.load_agent_definitions(home.disk, environ)
    if request.agent == catalog.SHELL.key:
        raise RefusedError("only an agent can take a planned task")
    if request.agent in known.errors or request.agent not in dict(launch.list_available_agents(known, environ)):
        raise RefusedError(known.errors.get(request.agent) or f"{request.agent} was not found on your PATH")
    table, argv = known.tables[request.agent], request.arguments
    if request.account not in {"", launch.DEFAULT_ACCOUNT, *catalog.list_account_folders(table, environ)}:
        raise RefusedError(f"{table.name} has no account named {request.account}")
    if argv is None:
        argv = start_defaults.read_start_defaults(home, environ, project).arguments.get(request.agent, ())
    if error := arguments.find_agent_start_argument_error(table, argv, from_user=True):
        raise RefusedError(error)
    return permission_modes.apply_start_mode(table, argv, request.mode)
