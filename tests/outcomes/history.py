"""Starts tasks as the engine does, and reads what the plan and `W` would say of them."""

import os
import time

from sot_tui.engine.history.past_tasks import list_past_tasks
from sot_tui.engine.planned.earlier import EarlierTasks
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.git.outcomes import judging, recording
from sot_tui.git.outcomes.known_repositories import remember_repository
from sot_tui.git.outcomes.task_records import read_task_records
from tests.merges.decisions.people import start_task


def get_common(project):
    return os.path.realpath(project.work / ".git")


def label(name):
    return recording.TaskLabel(f"task:{name}", name.title(), (f"line of {name}",), planned_at=1.0)


def plan_task(project, name, after=None):
    folder = start_task(project, name, after)
    remember_repository(os.environ, get_common(project))
    recording.record_start(str(folder), label(name))
    return folder


def finish_task(project, name, *, commits=False):
    """Start a task whose first turn writes a file of its name."""
    folder = plan_task(project, name)
    (project.save if commits else project.write)(folder, {name: f"{name}\n"})
    end_turn(project, name)
    return folder


def end_turn(project, name):
    recording.record_work(str(project.tree(name)), label(name).replace(finished_at=time.time()))


def read_plan(project, name, folder=None, *, key=None):
    """Return why a new plan would leave out a task's line, or None if it would plan it."""
    common = os.path.realpath(folder / ".git") if folder else get_common(project)
    listed = [str(project.tree(name))]
    earlier = EarlierTasks(os.path.dirname(common), (), judging.read_current_records(common), listed)
    task = earlier.find(key or f"line of {name}")
    return task and task.state


def read_week():
    return [(task.title, task.outcome) for task in list_past_tasks(os.environ, Fleet(), 0.0, time.time()).tasks]


def read_records(project):
    return list(read_task_records(get_common(project)))


def list_turn_refs(project):
    return project.git("for-each-ref", "--format=%(objectname)", "refs/sot-tui/turns").split()
