"""Who is continued after a limit or a passing error, and how often each was tried: `tui/continuing.json`."""

from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base.json_file import StateFile
from sot_tui.base.records import Record
from sot_tui.engine.store import Store
from sot_tui.fleet.agent_keys import parse_terminal_id
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.fleet.agent_view import AgentView

_KEPT_SECS = 8 * 86400.0
"""How long the record of an agent outside our terminals is kept. This is longer than a weekly limit."""


class ContinueRecord(Record):
    written_at: float = 0.0
    always: bool = False
    """Whether the agent is continued after every stop. Otherwise the record ends when it finishes a turn."""
    retries: int = 0
    handled_at: float = 0.0
    """Stops before this time were dealt with, so a "continue" that the user removed stays removed."""
    handled_turn: TurnMark | None = None
    """The turn of that stop. Any later turn's stop is new, whatever its time."""


_FILE = StateFile("continuing.json", dict[str, ContinueRecord], "agents")


class ContinueRecords(Store[dict[str, ContinueRecord]]):
    """Stores a `ContinueRecord` for each agent that is continued automatically, by queue key.

    Hold `lock` from reading a record to saving it. The methods raise UnreadableError.
    """

    def __init__(self, core: EngineCore) -> None:
        super().__init__(core, _FILE, "prompts")
        self._clock = core.home.clock

    async def is_empty(self) -> bool:
        return not await self.load()

    async def find(self, agent: AgentView) -> ContinueRecord | None:
        return (await self.load()).get(agent.queue_key)

    async def save(self, agent: AgentView, record: ContinueRecord | None) -> None:
        await self._save(agent.queue_key, record)

    async def set_always(self, agent_id: str) -> None:
        """Have an agent continued after every stop. It takes an id, because the agent may be too new to be listed."""
        agent = get_roster(self._core.fleet).find(agent_id)
        key = agent.queue_key if agent and agent.queue_key else agent_id
        record = (await self.load()).get(key, ContinueRecord())
        await self._save(key, record.replace(always=True))

    async def reopen_stop(self, agent: AgentView) -> None:
        """Have an agent's last stop dealt with again, if it turns out to be still stopped. This takes the lock."""
        async with self.lock:
            if record := await self.find(agent):
                # The turn stays on record. Otherwise one that finished before the stop would seem to end the retries.
                await self.save(agent, record.replace(handled_at=0.0))

    async def forget_removed_agents(self, rows: RowManager) -> None:
        for key, record in (await self.load()).items():
            if row_id := parse_terminal_id(key):
                row = rows.find_terminal(row_id)
                # A terminal that is newer than the record is another one with the same id.
                is_removed = rows.has_finished_startup_checks and row_id not in rows.hidden_ids
                is_gone = row.created > record.written_at if row else is_removed
            else:
                is_gone = self._clock.now() > record.written_at + _KEPT_SECS
            if is_gone:
                await self._save(key, None)

    async def _save(self, key: str, record: ContinueRecord | None) -> None:
        records = {other: kept for other, kept in (await self.load()).items() if other != key}
        if record:
            # It never goes back with the clock, or the record would seem to be older than its terminal.
            earlier = (await self.load()).get(key, record)
            records[key] = record.replace(written_at=max(self._clock.now(), earlier.written_at))
        await self._write(records)
