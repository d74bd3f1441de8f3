"""The command's connection to the engine that makes its plan, here or on another machine."""

from collections.abc import Mapping
from contextlib import ExitStack

from msgspec import field

from sot_tui.agents.sessions.session import get_nested_value
from sot_tui.base.clock import is_within
from sot_tui.base.errors import SotError
from sot_tui.base.json_values import JsonDecodingError, decode_value
from sot_tui.base.records import Record
from sot_tui.cli.commands.machines import remote_agents
from sot_tui.cli.shared.engine_start import connect_or_start_service
from sot_tui.fleet.planned.agents import TaskAgent
from sot_tui.fleet.planned.task_list import ListReport
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.planned.warnings.values import PlanWarning
from sot_tui.git import runner
lazy from sot_tui.client.local_engine import LocalEngineClient
lazy from sot_tui.client.machines.daemon_connection import RemoteDaemonConnection
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.comm.home import CommHome

_FRESH_SECS = 20.0
"""A daemon without work exits after a minute, and the user may read a plan for longer."""


class Plan(Record):
    """The fields of the engine's `TaskPlan` that the command line uses."""

    message: str = field(name="sentence")
    tasks: tuple[PlannedTask, ...] = ()
    warnings: tuple[PlanWarning, ...] = ()
    reading: ListReport | None = None
    shown_text: str = ""
    agents: tuple[TaskAgent, ...] = ()
    base: str | None = None
    running_trials: int = 0
    is_waiting: bool = False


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

    def plan(self, fields: Mapping[str, object], **more: object) -> Plan:
        if self._is_sent and self._machine:
            own_engine = connect_or_start_service(self._home, runner.WRITE_TIMEOUT_S)
            reply = own_engine.run_command("plan_tasks", **fields, **more, machine=self._machine.name)
        else:
            reply = self.engine.run_command("plan_tasks", **fields, **more)
        try:
            plan: Plan = decode_value(Plan, reply, lenient=True)
        except JsonDecodingError as error:
            raise SotError(f"the plan could not be read: {error}") from error
        return plan

    def has_trial_ended(self, plan: Plan) -> bool:
        reply = self.engine.send_request("tui.do", command="count_trials", fields={"project": plan.tasks[0].project})
        return bool(get_nested_value(reply, "outcome", "running") != plan.running_trials)

    def _connect(self) -> LocalEngineClient | RemoteDaemonConnection:
        if self._machine:
            return self._sessions.enter_context(remote_agents.open_remote_daemon_session(self._home, self._machine))
        return connect_or_start_service(self._home)
