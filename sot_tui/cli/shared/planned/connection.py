"""The command's connection to the engine that makes its plan, here or on another machine."""

from contextlib import ExitStack

from sot_tui.base.clock import is_within
from sot_tui.cli.commands.machines import remote_agents
from sot_tui.cli.shared.engine_start import connect_or_start_service
from sot_tui.git import runner
lazy from sot_tui.client.blocking import BlockingClient
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.command_types.planned import CountTrials, PlanTasks, TaskPlan

_FRESH_SECS = 20.0
"""A daemon without work exits after a minute, and the user may read a plan for longer."""


class PlanConnection:
    """Its methods raise SotError. Always call `close`."""

    def __init__(self, home: CommHome, machine: RemoteMachine | None) -> None:
        self._home = home
        self._machine = machine
        self._sessions = ExitStack()
        self._is_sent = False
        self.engine = self._connect()
        self._connected_at = home.clock.now()

    def plan_through_own_engine(self) -> None:
        """Have this machine's engine send the project with each plan. All other requests still go to the server."""
        self._is_sent = True

    def renew(self) -> None:
        """Connect again if the daemon may have exited. Call it after each question to the user."""
        now = self._home.clock.now()
        if self._machine is None or not is_within(now, self._connected_at, _FRESH_SECS):
            self.close()
            self.engine = self._connect()
            self._connected_at = now

    def close(self) -> None:
        self._sessions.close()

    def plan(self, request: PlanTasks) -> TaskPlan:
        if self._is_sent and self._machine:
            own_engine = connect_or_start_service(self._home, runner.WRITE_TIMEOUT_S)
            return own_engine.run(request.replace(machine=self._machine.name))
        return self.engine.run(request)

    def has_trial_ended(self, plan: TaskPlan) -> bool:
        return self.engine.ask(CountTrials(plan.tasks[0].project)).running != plan.running_trials

    def _connect(self) -> BlockingClient:
        if self._machine:
            return self._sessions.enter_context(remote_agents.open_remote_daemon_session(self._home, self._machine))
        return connect_or_start_service(self._home)
