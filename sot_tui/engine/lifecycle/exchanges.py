"""Notices an exchange of messages that goes on without any work, such as two agents that keep thanking each other.

A planned task may then not write to the other agent until its next prompt. For any other agent, `hooks/approval/`
leaves each further message to the agent's own rules. Nothing that was filed is held back, and mail to and from anybody
else goes on. The counts are kept in memory, so a restart only delays the end.
"""

import asyncio
from collections.abc import Collection, Sequence

from sot_tui.base.records import Record
from sot_tui.engine.client import EventTopic
from sot_tui.engine.lifecycle.versions import read_version
from sot_tui.engine.planned.store import TaskStore
from sot_tui.fleet.checks.current import has_local_work
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.peer_mail import count_senders
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

MAX_IDLE_MESSAGES = 8
"""How many messages two agents may send each other, in all, while neither gets a prompt or changes a file."""
_MAX_LINES = 200


class _Exchange(Record):
    versions: tuple[str, ...]
    """The versions of both agents' files when the count began. A change of either starts it again."""
    prompts: tuple[float, ...]
    """When each had last been prompted then. A new prompt also starts the count again."""
    messages: int

    def has_prompt_since(self, both: Sequence[AgentView]) -> bool:
        # An agent that is being resumed has no time for a moment.
        return any(now not in {0.0, then} for now, then in zip(_list_prompt_times(both), self.prompts, strict=True))


class ExchangeWatch:
    """Counts the messages between two agents since either last got a prompt or changed a file."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._store = core.get(TaskStore)
        self._lock = asyncio.Lock()
        self._totals: dict[str, int] = {}
        """How many lines of each agent's inbox have been counted."""
        self._exchanges: dict[tuple[str, ...], _Exchange] = {}

    async def examine(self, changed_folders: Collection[str] = ()) -> None:
        """Count the mail that has arrived since the last call, and publish the exchanges that have reached the limit.

        The files of such an exchange are read again only if they are in one of `changed_folders`.
        """
        async with self._lock:
            await self._count_new_mail()
            for pair in self._list_idle_pairs():
                if await self._has_moved_on(pair, changed_folders):
                    del self._exchanges[pair]
            idle_pairs = self._list_idle_pairs()
            if idle_pairs != self._core.fleet.idle_exchanges:
                self._core.update_fleet(idle_exchanges=idle_pairs)

    def _list_idle_pairs(self) -> tuple[tuple[str, ...], ...]:
        return tuple(pair for pair, exchange in self._exchanges.items() if exchange.messages >= MAX_IDLE_MESSAGES)

    async def _count_new_mail(self) -> None:
        fleet = self._core.fleet
        counted = self._totals
        agents = [agent for agent in get_roster(fleet) if (agent.row or agent.session) and agent.address in fleet.mail]
        self._totals = {agent.address: agent.mail.total for agent in agents}
        self._exchanges = {pair: exchange for pair, exchange in self._exchanges.items() if self._totals.keys() & pair}
        for agent in agents:
            await self._reopen_after_prompt(agent)
            new = agent.mail.total - counted.get(agent.address, agent.mail.total)
            if new <= 0:
                continue
            senders = await self._core.pool.run(count_senders, self._core.home, agent, min(new, _MAX_LINES))
            for sender, count in senders.items():
                peer = get_roster(self._core.fleet).at_address(sender)
                # We approve nothing for two agents in other terminals.
                if not peer.is_user and (agent.row or peer.row):
                    await self._count_messages(agent, peer, count)

    async def _count_messages(self, recipient: AgentView, peer: AgentView, count: int) -> None:
        both = sorted((recipient, peer), key=lambda agent: agent.address)
        pair = tuple(agent.address for agent in both)
        versions = await self._read_versions(both)
        earlier = self._exchanges.get(pair)
        if earlier is None or earlier.versions != versions or earlier.has_prompt_since(both):
            earlier = _Exchange(versions, _list_prompt_times(both), 0)
        total = earlier.messages + count
        self._exchanges[pair] = earlier.replace(messages=total)
        if total < MAX_IDLE_MESSAGES or earlier.messages >= MAX_IDLE_MESSAGES:
            return
        for agent, other in ((recipient, peer), (peer, recipient)):
            if agent.task:
                await self._save(agent, tuple({*agent.task.ended_exchanges, other.address}))
        text = f"@{pair[0]} and @{pair[1]} have exchanged {total} messages, and no file has changed"
        self._core.log_event(EventTopic.MAIL, text, succeeded=False)

    async def _has_moved_on(self, pair: tuple[str, ...], changed_folders: Collection[str]) -> bool:
        exchange = self._exchanges[pair]
        both = [get_roster(self._core.fleet).at_address(address) for address in pair]
        if exchange.has_prompt_since(both):
            return True
        may_have_changed = any(agent.work_folder in changed_folders for agent in both)
        return may_have_changed and await self._read_versions(both) != exchange.versions

    async def _read_versions(self, both: Sequence[AgentView]) -> tuple[str, ...]:
        return tuple([await read_version(self._core, agent.work_folder) for agent in both if has_local_work(agent)])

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


def _list_prompt_times(agents: Sequence[AgentView]) -> tuple[float, ...]:
    return tuple(agent.evidence.session.prompted_at for agent in agents)
