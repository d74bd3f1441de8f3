"""Records each agent's last turn in `Fleet.turns`, and gives it the next number once it is over."""

import asyncio
from collections.abc import Callable

from msgspec.structs import asdict

from sot_tui.base.errors import UnreadableError
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.features import add_service
from sot_tui.engine.fleet_events import ServiceFailed
from sot_tui.engine.service_supervisor import SHARED_TICK_SECS, wait_for_next_poll
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.fleet.turns.turn_file import TURN_FILE, NumberedTurns
from sot_tui.fleet.turns.values import NO_TURN, TurnState
lazy from sot_tui.agents.sessions.turn_mark import TurnMark
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_SERVICE = "turn numbers"
_SAVE_PAUSE_SECS = 0.2


def number_turns(fleet: Fleet, now: float) -> NumberedTurns:
    """Return the last turns of the fleet's agents, with a number for each that is over."""
    turns = {agent.id: get_turn(agent, now) for agent in _list_followed_agents(fleet)}
    last_number = fleet.last_turn_number
    # A new engine finds many at once, and only their times can order those.
    unnumbered = sorted((turn.mark.stamp, key) for key, turn in turns.items() if turn.mark.number is None)
    numbered: list[TurnMark] = []
    for _, key in unnumbered:
        turn = turns[key]
        if turn.began_after is None:
            earlier = (mark.number or 0 for mark in numbered if mark.stamp < (turn.logged_start or 0.0))
            turn = turn.replace(began_after=max(earlier, default=fleet.last_turn_number))
        if turn.state is not TurnState.RUNNING:
            last_number = max(last_number, _find_highest_stored_number(fleet)) + 1
            turn = turn.replace(mark=turn.mark.replace(number=last_number))
            numbered.append(turn.mark)
        turns[key] = turn
    hidden = (make_terminal_agent_id(row) for row in fleet.hidden_rows)
    turns |= {key: fleet.turns[key] for key in hidden if key in fleet.turns}
    return NumberedTurns({key: turn for key, turn in turns.items() if turn != NO_TURN}, last_number)


def _list_followed_agents(fleet: Fleet) -> list[AgentView]:
    """Leave out mere addresses, of which a shared registry can have a thousand."""
    if not (fleet.rows or fleet.sessions or fleet.checks or fleet.decisions):
        return []
    return [agent for agent in get_roster(fleet) if agent.row or agent.session or agent.check or agent.decision]


def _find_highest_stored_number(fleet: Fleet) -> int:
    """Other files can be ahead of the count after a kill, or if its own file was lost."""
    marks = [check.turn_mark for check in fleet.checks.values()]
    marks += [decision.read_turn for decision in fleet.decisions.values() if decision.read_turn]
    marks += [merge.turn for merge in fleet.merges.values() if merge.turn]
    return max((mark.number or 0 for mark in marks), default=0)


class TurnCounter:
    """Numbers a turn in the same step in which the fleet shows its end."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._saved: NumberedTurns | None = None
        self._changed = asyncio.Event()

    async def load(self) -> None:
        core = self._core
        stored = await core.run_in_thread("storage", TURN_FILE.load_or_empty, core.home.disk, core.environ)
        if self._saved is None:  # another caller may have been faster
            self._saved = stored
            if stored.last_turn_number > core.fleet.last_turn_number or not core.fleet.turns:
                core.update_fleet(**asdict(stored))

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        core = self._core
        await self.load()
        # Until all agents are listed, a missing one would lose its record.
        await core.get(MessageFolderScanner).first_scan_done.wait()
        await core.get(TerminalServices).checked.wait()
        await core.get(create_session_watcher).rescan_and_wait()
        with core.listening(self._update):
            while True:
                self._update()
                self._changed.clear()
                is_saved = await self._save()
                if is_saved:
                    mark_healthy()
                await asyncio.sleep(_SAVE_PAUSE_SECS)
                # Time alone can end a turn whose log never shows its end.
                if not is_saved or any(turn.state is TurnState.RUNNING for turn in core.fleet.turns.values()):
                    await wait_for_next_poll(SHARED_TICK_SECS, self._changed)
                else:
                    await self._changed.wait()

    def _get_published(self) -> NumberedTurns:
        return NumberedTurns(self._core.fleet.turns, self._core.fleet.last_turn_number)

    def _update(self) -> None:
        numbered = number_turns(self._core.fleet, self._core.home.clock.now())
        if numbered != self._get_published():
            self._changed.set()
            self._core.update_fleet(**asdict(numbered))

    async def _save(self) -> bool:
        """Return whether the file is current. Counting goes on without it, as on a full disk."""
        core = self._core
        current = self._get_published()
        try:
            if current != self._saved:
                await core.run_in_thread("storage", TURN_FILE.save, core.home.disk, core.environ, current)
        except UnreadableError as error:
            core.apply_event(ServiceFailed(_SERVICE, error.message, core.home.clock.now()))
            return False
        self._saved = current
        return True


add_service(_SERVICE, lambda core, healthy: core.get(TurnCounter).run(healthy))
