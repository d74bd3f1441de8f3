"""Applies edits of the agents' definitions, and publishes which screens and logs we do not understand."""

from collections.abc import Callable

from sot_tui.agents import custom_agents
from sot_tui.engine.features import add_service
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.engine.terminals.row import TerminalRequestRefused
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.reading import format_warnings
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.terminals.recognition.screen_check import ScreenCheck
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.fleet.agent_view import AgentView

POLL_SECS = 4.0
SETTLE_SECS = 25.0
"""How long rounds go on after a change. A doubt about a screen or a log is reported only once it has lasted."""
QUIET_POLL_SECS = 120.0
"""The time between rounds while nothing changes. They notice what we do not follow, such as an upgraded agent."""


class FormatWatcher:
    """Keeps `Fleet.format_warnings` up to date."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._checks: dict[tuple[str, float], ScreenCheck] = {}
        """By the terminal's id and the stamp of its run."""
        self._logged_runs: set[tuple[str, float]] = set()
        """The runs that have had a log. They may be without one for a while after `/clear`."""
        self._inputs: object = None
        self._changed_at = 0.0
        self._last_round_at = 0.0

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        terminals = self._core.get(TerminalServices)
        await terminals.checked.wait()
        while True:
            if terminals.rows is not None and await self._is_round_due(terminals.rows):
                await terminals.apply_edited_definitions()
                await self._publish_warnings(terminals.rows)
                self._last_round_at = self._core.home.clock.monotonic()
            mark_healthy()
            await wait_for_next_poll(POLL_SECS)

    async def _is_round_due(self, rows: RowManager) -> bool:
        """Note whether anything that a round reads has changed, and return whether to make one now."""
        core = self._core
        files = await core.pool.run(custom_agents.fingerprint_definition_files, core.home.disk, core.environ)
        doubted_rows = [row_id for (row_id, _), check in self._checks.items() if not check.is_understood]
        revisions = [rows.screens.get_reported_revision(row_id) for row_id in doubted_rows]
        inputs = (files, revisions, core.fleet.rows, core.fleet.sessions, core.fleet.turns)
        now = core.home.clock.monotonic()
        if inputs != self._inputs:
            self._inputs = inputs
            self._changed_at = now
        return now - self._changed_at <= SETTLE_SECS or now - self._last_round_at >= QUIET_POLL_SECS

    async def _publish_warnings(self, rows: RowManager) -> None:
        core = self._core
        runs = {(row.id, row.run_stamp) for row in core.fleet.rows.values()}
        self._checks = {run: check for run, check in self._checks.items() if run in runs}
        self._logged_runs &= runs
        agents = [agent for agent in get_roster(core.fleet) if agent.kind]
        doubts = {}
        for agent in agents:
            screen_problem = await self._find_screen_problem(rows, agent)
            doubts[agent.id] = format_warnings.TerminalDoubts(screen_problem, self._lacks_log(agent))
        warnings = await core.pool.run(
            format_warnings.collect_warnings,
            agents,
            doubts,
            rows.definitions,
            core.environ,
            core.home.clock.now(),
        )
        if warnings != core.fleet.format_warnings:
            core.update_fleet(format_warnings=warnings)

    def _lacks_log(self, agent: AgentView) -> bool:
        if agent.row is None:
            return False
        run = (agent.row.id, agent.row.run_stamp)
        if agent.session and agent.session.transcript:
            self._logged_runs.add(run)
        return run not in self._logged_runs and format_warnings.has_unlogged_task(agent, self._core.home.clock.now())

    async def _find_screen_problem(self, rows: RowManager, agent: AgentView) -> str | None:
        row = agent.row
        # An agent that the user has started in a shell may run a subcommand, which has no input box.
        if row is None or not row.is_agent or agent.is_setting_up:
            return None
        definition = rows.get_definition(row.agent)
        run = (row.id, row.run_stamp)
        if run not in self._checks or self._checks[run].definition != definition:
            self._checks[run] = ScreenCheck(definition)
        check = self._checks[run]
        if not check.is_due(agent, rows.screens.get_reported_revision(row.id)):
            return check.problem
        snapshot = await rows.screens.read_screen(row.id)
        if isinstance(snapshot, TerminalRequestRefused) or snapshot.phase != "ready":
            return None
        check.observe(agent, snapshot, self._core.home.clock.now())
        return check.problem


add_service("agent formats", lambda core, healthy: core.get(FormatWatcher).run(healthy))
