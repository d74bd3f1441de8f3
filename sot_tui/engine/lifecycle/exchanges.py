"""Ends an exchange of messages that goes on without any work, such as two tasks that keep thanking each other.

Ending it stops a planned task from writing to the other agent, until its next prompt. Nothing that was filed is held
back, and mail to and from anybody else goes on. The counts are kept in memory, so a restart only delays the end.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from sot_tui.engine.client import EventTopic
from sot_tui.engine.lifecycle.versions import read_version
from sot_tui.engine.planned.store import TaskStore
from sot_tui.fleet.checks.current import has_local_work
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.peer_mail import count_senders

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.engine.core import EngineCore
    from sot_tui.fleet.agent_view import AgentView

MAX_IDLE_MESSAGES = 8
"""How many messages two agents may send each other, in all, while neither changes a file."""
_MAX_LINES = 200


class _Exchange(NamedTuple):
    versions: tuple[str, ...]
    """The versions of both agents' files when the count began. A change of either starts it again."""
    messages: int


class ExchangeWatch:
    """Counts the messages between each planned task and each other agent since either last changed a file."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._store = core.get(TaskStore)
        self._totals: dict[str, int] = {}
        """How many lines of each planned task's inbox have been counted."""
        self._exchanges: dict[tuple[str, ...], _Exchange] = {}

    async def examine(self, agents: Sequence[AgentView]) -> None:
        """Count the mail that has arrived since the last call, and end the exchanges that have reached the limit."""
        counted = self._totals
        tasks = [agent for agent in agents if agent.task and agent.address in self._core.fleet.mail]
        self._totals = {task.address: task.mail.total for task in tasks}
        self._exchanges = {pair: exchange for pair, exchange in self._exchanges.items() if self._totals.keys() & pair}
        for task in tasks:
            await self._reopen_after_prompt(task)
            new = task.mail.total - counted.get(task.address, task.mail.total)
            if new <= 0:
                continue
            senders = await self._core.pool.run(count_senders, self._core.home, task, min(new, _MAX_LINES))
            for sender, count in senders.items():
                peer = get_roster(self._core.fleet).at_address(sender)
                if not peer.is_user:
                    await self._count_messages(task, peer, count)

    async def _count_messages(self, task: AgentView, peer: AgentView, count: int) -> None:
        both = sorted((task, peer), key=lambda agent: agent.address)
        pair = tuple(agent.address for agent in both)
        versions = tuple(
            [await read_version(self._core, partner.work_folder) for partner in both if has_local_work(partner)]
        )
        earlier = self._exchanges.get(pair)
        if earlier and earlier.versions == versions:
            count += earlier.messages
        self._exchanges[pair] = _Exchange(versions, count)
        if count < MAX_IDLE_MESSAGES:
            return
        del self._exchanges[pair]
        for agent, other in ((task, peer), (peer, task)):
            if agent.task:
                await self._save(agent, tuple({*agent.task.ended_exchanges, other.address}))
        text = f"ended the exchange between @{pair[0]} and @{pair[1]}: {count} messages, and no file changed"
        self._core.log_event(EventTopic.MAIL, text, succeeded=False)

    async def _reopen_after_prompt(self, task: AgentView) -> None:
        if not (task.task and task.task.ended_exchanges):
            return
        contents = self._store.contents
        own = (stored for stored in (*contents.tasks, *contents.finished) if stored.row == task.workspace_id)
        if any(task.evidence.session.prompted_at not in {0.0, stored.exchange_ended_at} for stored in own):
            await self._save(task, ())

    async def _save(self, task: AgentView, addresses: tuple[str, ...]) -> None:
        async with self._store:
            await self._store.set_ended_exchanges(task.workspace_id, addresses, task.evidence.session.prompted_at)
