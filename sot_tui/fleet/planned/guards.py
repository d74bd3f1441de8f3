"""The one comparison of a plan's guards with the user's usual way: check, set-up, files, sandbox and mode.

The engine that stores a plan compares its agents. For a server, home also compares the project's copy. No I/O.
"""

from collections.abc import Iterator

from sot_tui.agents.permission_modes import SANDBOX
from sot_tui.base.records import Record
from sot_tui.fleet.planned.warnings import guards as warnings
lazy from sot_tui.fleet.planned.agents import TaskAgent
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning


class ProjectGuards(Record):
    """What a repository applies to every task."""

    settings: tuple[tuple[str, str], ...] = ()
    """The fields of its `ProjectRecipe`."""
    unapproved: tuple[str, ...] = ()
    """The settings whose command the user has not approved in a copy. A merge shows them, but a night cannot."""
    chosen_there: tuple[str, ...] = ()
    """The settings that were set in a copy, and that sending therefore leaves alone."""

    def foresee_night(self, usual: ProjectGuards) -> ProjectGuards:
        """Return what a copy's tasks will get once the `usual` settings have been sent."""
        present = dict(self.settings)
        in_force = {}
        for key, wanted in usual.settings:
            value = present.get(key, "") if key in self.chosen_there else wanted
            is_approved = value == present.get(key) and key not in self.unapproved
            if is_approved or key == "copy":  # that is no command
                in_force[key] = value
        return self.replace(settings=tuple(in_force.items()))


class UsualWay(Record):
    """How a plan's agents would run on the user's machine, by the user's own choices."""

    has_sandbox: bool = False
    guarded_agents: tuple[tuple[str, str], ...] = ()
    """Each of the plan's agents that is expected to ask or to judge, with the user's agent that does."""


class WeakerGuard(Record):
    """One way in which an agent is guarded less than usual."""

    warning: PlanWarning
    reminder: str
    """What is said again before one of its tasks lands."""


def compare_agent(usual: UsualWay, agent: TaskAgent, *, is_guarded: bool | None) -> Iterator[WeakerGuard]:
    """`is_guarded` says whether its mode asks or judges. If that is unknown, it counts as weaker."""
    if agent.mode == SANDBOX:
        return
    if usual.has_sandbox:
        yield WeakerGuard(warnings.warn_of_lost_sandbox(agent.key), warnings.RAN_WITHOUT_SANDBOX)
    usual_agent = dict(usual.guarded_agents).get(agent.key)
    if usual_agent and not is_guarded:
        warning = warnings.warn_of_unguarded_mode(agent.key, usual_agent, is_known=is_guarded is not None)
        yield WeakerGuard(warning, warnings.RAN_WITHOUT_ASKING)


def compare_projects(usual: ProjectGuards, actual: ProjectGuards, machine: str) -> Iterator[PlanWarning]:
    """Compare a project with its copy."""
    theirs = dict(actual.settings)
    for key, value in usual.settings:
        if value and value != theirs.get(key):  # a setting that only the copy has is no loss
            yield warnings.warn_of_other_setting(machine, key, value, theirs.get(key))
