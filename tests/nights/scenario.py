"""Draws a night from a seed: the list, what each agent will do, and what happens meanwhile."""

import random
from dataclasses import dataclass

FIXED_SEEDS = (12, 1083, 5160, 5787)
"""The nights that every `make hunt` plays. Between them they draw everything."""
NAMES = ("apples", "beans", "corn", "dates", "eggs", "figs")
WORK = {"passes": 6, "conflicts": 2, "fails": 1, "fails_in_a_pair": 1, "is_flaky": 1, "changes_nothing": 1}
"""What the check and a merge make of a task's work, with weights."""
HABITS = {
    "finishes": 4,
    "asks": 2,
    "waits": 2,
    "writes": 2,
    "renames": 3,
    "leaves_a_command": 2,
    "needs_permission": 1,
    "asks_by_mail": 1,
    "writes_to_the_user": 1,
    "hangs": 1,
    "crashes": 1,
    "meets_a_limit": 1,
    "meets_an_expired_login": 1,
}
"""How an agent's first turn goes, with weights. Each is a method of `agent.Agent`."""


@dataclass
class Task:
    name: str
    work: str
    habit: str
    commits: bool
    secs: float
    """How long each of its turns takes."""
    follows: str = ""
    peer: str = ""
    """The task to which it writes."""
    reports: bool = False
    """Whether it ends its turns with a report line."""


@dataclass
class Scenario:
    tasks: list[Task]
    max_working: int
    tries: int
    begins_in_dashboard: bool
    events: list[str]

    @property
    def has_colleague(self):
        return "let_colleague_push" in self.events


class EventTable(dict):
    """Functions that take the night, by name. The decorator `add` enters one."""

    def add(self, weight):
        def enter(function):
            function.weight = weight
            self[function.__name__] = function
            return function

        return enter

    def draw(self, rng, count):
        return rng.choices(list(self), [function.weight for function in self.values()], k=count)


def draw_scenario(seed, actions, faults):
    rng = random.Random(seed)
    tasks = _draw_tasks(rng)
    events = actions.draw(rng, rng.randint(4, 12)) + faults.draw(rng, rng.randint(0, 3))
    rng.shuffle(events)
    begins_in_dashboard = rng.random() < 0.3
    if begins_in_dashboard:  # as the README advises
        events.insert(rng.randint(0, 3), "close_dashboard")
    return Scenario(tasks, rng.randint(1, 3), rng.randint(1, 2), begins_in_dashboard, events)


def _draw_tasks(rng):
    tasks = []
    for name in NAMES[: rng.randint(3, len(NAMES))]:
        task = Task(name, _choose(rng, WORK), _choose(rng, HABITS), rng.random() < 0.6, round(rng.uniform(0.1, 1.5), 1))
        # One that hangs is planned apart from the list, because it alone has a time limit.
        if tasks and "hangs" not in {task.habit, tasks[-1].habit} and rng.random() < 0.35:
            task.follows = tasks[-1].name
        tasks.append(task)
    for task in tasks:
        others = [other for other in tasks if other is not task]
        waiting = [other for other in others if other.habit == "waits"]
        earlier = tasks[: tasks.index(task)] if task.habit == "renames" else []  # only a started task gets mail
        task.peer = rng.choice(earlier or waiting or others).name
        task.reports = rng.random() < 0.6
        is_alone = all(other.work != task.work for other in others)
        if is_alone and task.work in {"conflicts", "fails_in_a_pair"}:
            rng.choice(others).work = task.work
    return tasks


def _choose(rng, weights):
    return rng.choices(list(weights), list(weights.values()))[0]
