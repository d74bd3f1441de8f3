"""Gives each task of a plan its agent and permission mode. It may try a sandbox out, so call it in a thread."""

import os
from collections.abc import Mapping, Sequence
from functools import cached_property, lru_cache

from sot_tui.agents import abilities, arguments, catalog, custom_agents, permission_modes
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.installed import find_installed_program
from sot_tui.agents.permission_modes import EDITS_AND_CHECK, SANDBOX, USUAL
from sot_tui.base.errors import RefusedError
from sot_tui.engine.planned import usual_way
from sot_tui.engine.terminals import launch, sandboxing
from sot_tui.engine.terminals.environment import agent_accounts
from sot_tui.fleet.planned import guards
from sot_tui.fleet.planned.agents import TaskAgent, name_agent
from sot_tui.fleet.planned.guards import UsualWay
from sot_tui.fleet.planned.task_file import StoredTask
from sot_tui.fleet.planned.warnings import agents as warnings
from sot_tui.git.checks.inputs import read_approved_check
from sot_tui.git.confinement.system import SystemConfinement
from sot_tui.spawn import start_defaults
lazy from sot_tui.agents.definition import AgentDefinition, Argv
lazy from sot_tui.agents.sandboxes.interface import AgentSandbox
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.client import PlanTasks
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning
lazy from sot_tui.git.shell.agent_call import AgentCall

_TRIAL_KEPT_SECS = 60


def list_requested_agents(request: PlanTasks) -> list[str]:
    """List the agents that the user has named, the list's own first."""
    named = (request.agent, request.shared_with, *(agent for _, agent in request.agent_by_line))
    return list(dict.fromkeys(filter(None, named)))


def choose_environment(request: PlanTasks, agent: str, call: AgentCall) -> dict[str, str]:
    account = request.account if agent == request.agent else ""
    return agent_accounts.choose_account(catalog.get_agent_definition(agent), call.environ, account)


def find_login_folder(agent: str, environ: Mapping[str, str]) -> str:
    """Return what the agent's session will report as its account."""
    table = catalog.get_agent_definition(agent)
    folder = os.path.normpath(table.config_folder(environ))
    return "" if folder == os.path.normpath(table.config_folder({**environ, table.folder_variable: ""})) else folder


class AgentChoice:
    """`calls` says what the name of each requested agent means in the user's shell. Raises SotError."""

    def __init__(
        self, home: CommHome, request: PlanTasks, calls: Mapping[str, AgentCall], project: str, usual: UsualWay
    ) -> None:
        self._home = home
        self._request = request
        self._calls = calls
        self._project = project
        self.environments = {key: choose_environment(request, key, call) for key, call in calls.items()}
        environ = self.environments[request.agent]
        self._known = custom_agents.load_agent_definitions(home.disk, environ)
        available = dict(launch.list_available_agents(self._known, environ))
        self.installed = tuple(key for key in available if key not in {catalog.SHELL.key, *self._known.errors})
        self._defaults = start_defaults.read_start_defaults(home, environ, project)
        self.warnings: list[PlanWarning] = []
        self._check_request()
        self.mode = self._choose_mode()
        self._check = read_approved_check(project) if os.path.lexists(f"{project}/.git") else None
        self.can_allow_check = bool(self._check and get_adapter(request.agent).editing_mode)
        # Claude Code's sandbox would deny a check such as `CI=1 make test` for its syntax.
        self.allows_check = self.mode in {EDITS_AND_CHECK, SANDBOX}
        self.passed_trials = self._defaults.passed_trials
        self.agents = {key: self._compare(self._build_agent(key), usual) for key in calls}
        if self.mode == SANDBOX and not any(map(warnings.BROKEN_SANDBOX.covers, self.warnings)):
            self._require_confinement(environ)

    def assign(self, tasks: Sequence[PlannedTask], lines: Sequence[int]) -> list[StoredTask]:
        """Two agents that share a list take turns, unless the user has chosen one for a task's line."""
        request = self._request
        by_line = dict(request.agent_by_line)
        sharing = [request.agent, request.shared_with]
        if self._check and self.allows_check:
            tasks = [task.replace(allowed_check=task.format_check(self._check)) for task in tasks]
        assigned = []
        for task, line in zip(tasks, lines, strict=True):
            if line in by_line or not request.shared_with:
                stored = StoredTask(task).give_to(self.agents[by_line.get(line, request.agent)])
            else:
                first, second = sharing
                stored = StoredTask(task).give_to(self.agents[first], self.agents[second])
                sharing.reverse()
            assigned.append(stored)
        return assigned

    def remember_mode(self) -> None:
        """Have the project's next plan start with the sandbox if this one chose it, and not if it chose otherwise."""
        if self._request.mode:
            environ = self.environments[self._request.agent]
            start_defaults.save_sandbox_choice(self._home, environ, self._project, is_chosen=self.mode == SANDBOX)

    def _check_request(self) -> None:
        request = self._request
        if request.shared_with == request.agent:
            raise RefusedError(f"{name_agent(request.agent)} cannot share a list with itself")
        for key in self._calls:
            if key == catalog.SHELL.key:
                raise RefusedError("only an agent can take a planned task")
            if key not in self.installed:
                raise RefusedError(self._known.errors.get(key) or f"{key} was not found on your PATH")
            self._check_abilities(self._known.tables[key])
        table = self._known.tables[request.agent]
        accounts = catalog.list_account_folders(table, self.environments[request.agent])
        if request.account not in {"", agent_accounts.DEFAULT_ACCOUNT, *accounts}:
            raise RefusedError(f"{table.name} has no account named {request.account}")

    def _check_abilities(self, table: AgentDefinition) -> None:
        if refusal := abilities.explain_why_task_is_refused(table, self.environments[table.key]):
            raise RefusedError(refusal)
        limit = abilities.explain_limit(table)
        if limit and abilities.takes_task(table):
            self.warnings.append(warnings.warn_of_incomplete_definition(table.name, limit))

    def _choose_mode(self) -> str:
        request = self._request
        has_sandbox = any(get_adapter(key).load_sandbox() for key in self._calls)
        if request.mode == SANDBOX and not has_sandbox:
            raise RefusedError(f"{name_agent(request.agent)} has no sandbox that sot-tui can use")
        if has_sandbox and usual_way.wants_sandbox(request, self._defaults, self._known.tables[request.agent]):
            return SANDBOX
        return request.mode

    @cached_property
    def mode_without_sandbox(self) -> str:
        """The mode to offer where the sandbox would not work."""
        table = self._known.tables[self._request.agent]
        argv = permission_modes.apply_start_mode(table, (), table.unattended_mode)
        stops = get_adapter(table.key).describe_stops(self.environments[table.key], self._project, argv)
        if stops and self.can_allow_check:  # the user's settings have switched that mode off
            return EDITS_AND_CHECK
        return table.unattended_mode or USUAL

    def _require_confinement(self, environ: Mapping[str, str]) -> None:
        """Add the warning that forbids storing the plan, unless the set-up and the check can be confined."""
        try:
            _try_confinement(tuple(environ.items()), self._trial_period)
        except RefusedError as error:
            self.warnings.append(warnings.warn_of_unconfinable_commands(error.message, self.mode_without_sandbox))

    @property
    def _trial_period(self) -> int:
        return int(self._home.clock.now() // _TRIAL_KEPT_SECS)

    def _compare(self, agent: TaskAgent, usual: UsualWay) -> TaskAgent:
        """Warn of what guards the agent less than usual, and have its tasks remember that for their landing."""
        call = self._calls[agent.key].replace(environ=self.environments[agent.key])
        is_guarded = usual_way.is_guarded(self._known.tables[agent.key], call, agent.arguments, self._project)
        weaker = list(guards.compare_agent(usual, agent, is_guarded=is_guarded))
        self.warnings += (guard.warning for guard in weaker)
        return agent.replace(weaker_guards=tuple(guard.reminder for guard in weaker))

    def _build_agent(self, key: str) -> TaskAgent:
        request = self._request
        table = self._known.tables[key]
        is_own = key == request.agent
        argv = self._defaults.arguments.get(key, ())
        if is_own and request.arguments is not None:
            argv = request.arguments
        if error := arguments.find_agent_start_argument_error(table, argv, from_user=True):
            raise RefusedError(error)
        agent = TaskAgent(key, request.account if is_own else "", argv, find_login_folder(key, self.environments[key]))
        sandbox = get_adapter(key).load_sandbox()
        if self.mode == SANDBOX and sandbox:
            return agent.replace(arguments=self._confine(table, sandbox, argv), mode=SANDBOX)
        if is_own and self.mode == EDITS_AND_CHECK:
            return agent.replace(arguments=self._allow_edits(table, argv), mode=self.mode)
        if is_own and self.mode not in {USUAL, SANDBOX}:
            return agent.replace(arguments=permission_modes.apply_start_mode(table, argv, self.mode), mode=self.mode)
        return agent

    def _allow_edits(self, table: AgentDefinition, argv: Argv) -> Argv:
        mode = get_adapter(table.key).editing_mode
        if mode is None:
            raise RefusedError(f"{table.name} has no permission mode '{EDITS_AND_CHECK}'")
        if self._check is None:
            raise RefusedError("the project has no approved check that could be allowed")
        return permission_modes.apply_start_mode(table, argv, mode)

    def _confine(self, table: AgentDefinition, sandbox: AgentSandbox, argv: Argv) -> Argv:
        """Return the arguments with the sandbox. If it does not work, add the warning that forbids storing the plan."""
        call = self._calls[table.key]
        environ = self.environments[table.key]
        try:
            argv = sandboxing.add_sandbox(sandbox, table, call, argv)
            program = find_installed_program(table.replace(program=call.program or table.program), environ)
            _try_sandbox(table.key, program, tuple(environ.items()), self._project, self._trial_period)
        except RefusedError as error:
            self.warnings.append(warnings.warn_of_broken_sandbox(table.name, error.message, self.mode_without_sandbox))
        return argv


@lru_cache(maxsize=8)
def _try_sandbox(agent: str, program: str, environ: tuple[tuple[str, str], ...], project: str, _period: int) -> None:
    """A trial takes a second or two, and each key in the plan would repeat it. A failure raises, so it is not kept."""
    sandbox = get_adapter(agent).load_sandbox()
    if sandbox:
        sandbox.try_out(program, dict(environ), project)


@lru_cache(maxsize=8)
def _try_confinement(environ: tuple[tuple[str, str], ...], _period: int) -> None:
    SystemConfinement(dict(environ))
