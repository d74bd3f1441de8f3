"""Finds the tasks that `sot-tui merge --passed` and `--accepted` take, and says which they leave out."""

import os
from collections.abc import Collection

from sot_tui.base.errors import RefusedError
from sot_tui.base.plurals import pluralize
from sot_tui.base.text import sanitize_line
from sot_tui.cli.shared.console import print_stderr
from sot_tui.client import endpoints
from sot_tui.client.local_engine import NO_ENGINE
from sot_tui.fleet import labels, overview
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.lifecycle.status import find_weakened_tasks, list_passed_tasks
from sot_tui.fleet.moved_projects import describe_move
from sot_tui.fleet.queries.accepted_tasks import select_accepted_work
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.git import project, repos
from sot_tui.git.checks import inputs
from sot_tui.git.outcomes import way_back
from sot_tui.git.outcomes.task_records import Outcome
from sot_tui.git.working_copy.approval import HOW_TO_ANSWER
from sot_tui.identity import session_identity
from sot_tui.servers.outcomes import list_servers_with_open_tasks
lazy from sot_tui.base.options import ParsedArgs
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_LEAVE_UNCHANGED_TASKS = ("--into", "--keep", "--pr", "--together", "--on-github", "--draft", "--force-with-lease")
_ON_THEIR_WAY = frozenset({Phase.ACCEPTED, Phase.LANDING, Phase.LANDED})


class ProjectTasks:
    """The tasks of the project in which the command runs. For accepted ones, `fleet` needs git's statuses."""

    def __init__(self, home: CommHome, fleet: Fleet, args: ParsedArgs) -> None:
        self._home = home
        self._fleet = fleet
        self._args = args
        self._common = repos.find_common_git_folder(session_identity.get_working_folder())
        self._now = home.clock.now()

    def select(self, named: Collection[AgentView]) -> tuple[list[AgentView], list[AgentView]]:
        """Return the passed tasks and the accepted ones, if asked for. Raises RefusedError if there are none."""
        wants_passed = self._args.has_option("--passed")
        passed = self._list_passed(named) if wants_passed else []
        accepted = self._list_accepted() if self._args.has_option("--accepted") else []
        self._warn_of_lost_folders()
        option = "--passed" if wants_passed else "--accepted"
        servers = list_servers_with_open_tasks(self._common)
        for machine in servers:
            _report_left_out(f"the tasks on {machine}; for those: sot-tui --on {machine} merge {option}")
        if passed or accepted:
            return passed, accepted
        if servers:  # the note above says what to do
            raise RefusedError("No work on this machine is known to be ready to land")
        raise RefusedError(self._explain_why_there_are_none())

    def _list_passed(self, named: Collection[AgentView]) -> list[AgentView]:
        checks = filter(None, (get_current_check(agent, self._now) for agent in get_roster(self._fleet).listed))
        unfinished = [check for check in checks if check.repository == self._common and not check.is_final]
        if unfinished:
            _report_left_out(
                f"{pluralize(len(unfinished), 'task')} whose check has not ended; run this again when it has"
            )
        for agent, reason in find_weakened_tasks(self._fleet, self._common, self._now).items():
            if agent not in named:
                _report_left_out(f"{labels.display_name(self._fleet, agent)}: {reason}")
        return list_passed_tasks(self._fleet, self._common, self._now)

    def _list_accepted(self) -> list[AgentView]:
        # Without the user's marks, since a landing cannot hold a task to an acceptance that is only a dashboard's mark.
        listed = overview.build_agent_list_snapshot(self._fleet, UserMarks(), self._now).entries.values()
        lines = [line for line in listed if self._is_in_project(line)]
        for line in lines:
            self._warn_if_acceptance_does_not_count(line)
        to_land = select_accepted_work(lines, lambda line: self._fleet.git.get(line.folder))
        # As in the dashboard, a landing of several also removes the accepted tasks that changed nothing.
        if len(to_land) > 1 and not self._args.has_option(*_LEAVE_UNCHANGED_TASKS):
            to_land += (line for line in lines if line.is_accepted_without_changes and self._has_worktree(line))
        return [line.agent for line in to_land]

    def _is_in_project(self, line: overview.AgentListEntry) -> bool:
        if not line.agent.is_local:
            return False
        if status := self._fleet.git.get(line.folder):
            return status.common == self._common
        return line.check is not None and line.check.repository == self._common

    def _has_worktree(self, line: overview.AgentListEntry) -> bool:
        status = self._fleet.git.get(line.folder)
        return status is not None and status.common != f"{status.top}/.git"

    def _warn_if_acceptance_does_not_count(self, line: overview.AgentListEntry) -> None:
        """Name a task that the user has accepted, and that has since come to need them or gone back to work."""
        decision = line.agent.decision
        task = line.task_status
        if decision and decision.accepted_version and task and task.phase not in _ON_THEIR_WAY:
            reason = "it has changed since you accepted it" if decision.is_acceptance_outdated else task.reason
            _report_left_out(f"{line.name}: {reason}")

    def _warn_of_lost_folders(self) -> None:
        for way in filter(None, map(way_back.find_way_back, self._fleet.missing_folders)):
            if way.records.common == self._common and way.record.outcome is Outcome.OPEN:
                _report_left_out(way.describe_with_branch())

    def _explain_why_there_are_none(self) -> str:
        if move := describe_move(os.environ, session_identity.get_working_folder()):
            return f"{move.sentence}. {move.advice}"
        wants_passed = self._args.has_option("--passed")
        if not endpoints.find_running_engine(self._home, os.environ):
            state = "have passed" if wants_passed else "be accepted"
            return f"No work in this project is known to {state}, since {NO_ENGINE}"
        if wants_passed:
            kind = inputs.find_unapproved_command(self._common, project.read_project_settings(self._common))
            if kind:
                return f"No work has passed, since the project's {kind} command is not approved; {HOW_TO_ANSWER}"
            return "No work in this project is known to have passed. `sot-tui list --json` has the checks"
        return "No accepted work in this project is ready to land. `sot-tui accept` accepts a task"


def _report_left_out(what: str) -> None:
    line = f"sot-tui merge: left out {what}"
    print_stderr(sanitize_line(line, len(line) + 1))
