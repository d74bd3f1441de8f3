"""Finds the idle agents that will not read their mail unless the user acts, and publishes the reasons.

An obstacle counts unless it is known to pass: a turn, a task's hold, a notice that is still to come another way, or the
user's own writing. It has to last for `STALL_SECS`, during which one obstacle may replace another. An agent that was
notified gets that long again to start a turn, so mail that came late in its last turn is no reason.
"""

import asyncio
from collections.abc import Callable

from sot_tui.agents import abilities
from sot_tui.agents.channels import signal_files
from sot_tui.agents.sessions.session import INTERRUPTED, Session
from sot_tui.comm import notice_claims
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleUnreachable
from sot_tui.engine.terminals.editors import has_editor_open
from sot_tui.engine.wake import failed_polls, typed_notices
from sot_tui.fleet import notice_policy
from sot_tui.fleet.lifecycle.status import explain_why_mail_must_wait
from sot_tui.fleet.lifecycle.waits import NO_PLACE
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.terminals import LOADING
from sot_tui.fleet.values.mail import MailNoticeFailure
from sot_tui.wake import input_box, intake, leftovers, policy, prompt
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.terminals.services import TerminalServices
lazy from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
lazy from sot_tui.fleet.agent_view import AgentView

TICK_SECS = 2.0
STALL_SECS = 35.0
"""Short enough that the user is told within a minute, although a first attempt to wake can take twenty seconds."""
USER_PRESENT_SECS = 10.0
"""For this long after a key, whatever the terminal shows is taken to be the user's doing."""

NOTICE_IN_BOX = "the notice is stuck in its input box; send or delete it there"
BOX_HIDDEN = f"{input_box.NO_BOX}; close any menu there"
FOREIGN_TEXT = "its input box shows text that you did not type"
NOTICE_IGNORED = "it has not taken the notice; give it a prompt"
AFTER_INTERRUPT = "after an interrupt it takes no notice; give it a prompt"
NO_CHANNEL = "it cannot be notified while it is idle; give it a prompt"
LEFT_UNREAD = "it was notified and has not read it, for an unknown reason; give it a prompt"
POLL_FAILED = "it could not read it"

_PASSING = (policy.WORKING, policy.STOP_HOOK, input_box.WORKING, LOADING)
"""The beginnings of the wake's reasons that end by themselves."""
_PLAIN_WORDS = {
    policy.SCREEN_CHANGING: "its screen does not stop changing",
    policy.UNREAD_KEYS: intake.NOT_READING,
    policy.DIALOG_OPEN: input_box.DIALOG,
    policy.VIM: "nothing is typed in vim mode; give it a prompt",
    input_box.NO_BOX: BOX_HIDDEN,
    prompt.NO_BOX: BOX_HIDDEN,
    prompt.NO_GLYPH: BOX_HIDDEN,
    prompt.TOO_NARROW: "its terminal is too narrow for the notice",
    typed_notices.NOTICE_GONE: "the notice may have been deleted; give it a prompt",
}
"""The list's wording for those reasons that `screen` and `explain` give in short."""


class StalledMailWatch:
    """The service that keeps `Fleet.stalled_mail`."""

    def __init__(self, core: EngineCore, terminals: TerminalServices) -> None:
        self._core = core
        self._clock = core.home.clock
        self._terminals = terminals
        self._obstructed_since: dict[tuple[str, bool], float] = {}
        """Monotonic times, by address and by whether the agent was notified."""
        self._first_stalled_at: dict[tuple[str, str], float] = {}
        """By address and oldest unread message. A need that returns after a failed reminder is not pushed again."""

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        changed = asyncio.Event()
        with self._core.listening(changed.set):
            while True:
                changed.clear()
                await self._publish_stalls()
                mark_healthy()
                await asyncio.sleep(TICK_SECS)
                if not any(mail.unread for mail in self._core.fleet.mail.values()):
                    await changed.wait()

    async def _publish_stalls(self) -> None:
        now = self._clock.now()
        obstructed_since = {}
        stalls = {}
        for agent in get_roster(self._core.fleet):
            reason = await self._find_obstacle(agent) if notice_policy.is_idle_with_mail(agent, now) else None
            if reason is None:
                continue
            stage = (agent.address, reason == LEFT_UNREAD)
            since = self._obstructed_since.get(stage, self._clock.monotonic())
            obstructed_since[stage] = since
            lasted = self._clock.monotonic() - since
            if lasted >= await self._choose_patience(agent):
                if reason == LEFT_UNREAD:
                    reason = await self._explain_why_left_unread(agent)
                stalled_at = self._first_stalled_at.setdefault((agent.address, agent.mail.oldest), now)
                stalls[agent.address] = MailNoticeFailure(reason, stalled_at)
        self._obstructed_since = obstructed_since
        unread = {(address, mail.oldest) for address, mail in self._core.fleet.mail.items() if mail.unread}
        self._first_stalled_at = {key: at for key, at in self._first_stalled_at.items() if key in unread}
        if stalls != self._core.fleet.stalled_mail:
            self._core.update_fleet(stalled_mail=stalls)

    async def _explain_why_left_unread(self, agent: AgentView) -> str:
        if published := self._core.fleet.stalled_mail.get(agent.address):  # it has had no turn since
            return published.reason
        error = await self._terminals.wake_pool.run(failed_polls.read_poll_error, self._core, agent)
        return f"{POLL_FAILED}: {error}" if error else LEFT_UNREAD

    async def _choose_patience(self, agent: AgentView) -> float:
        """Return how long an obstacle may last. One to typing passes if the agent is then told directly."""
        session = agent.session
        if session and session.channel and notice_policy.is_notified_by_typing(agent):
            will_be_told = await self._terminals.wake_pool.run(self._awaits_channel_notice, agent.address, session)
            if will_be_told:
                return notice_policy.FALLBACK_AFTER_SECS + STALL_SECS
        return STALL_SECS

    def _awaits_channel_notice(self, address: str, session: Session) -> bool:
        signal_file = signal_files.get_signal_file(self._core.home, self._core.environ, session.id)
        in_turn = signal_file.has_flag_file(signal_files.TURN)
        can_start_turn = notice_policy.can_notice_start_turn(session, in_turn=in_turn)
        return can_start_turn and self._has_unclaimed_mail(address, session)

    def _has_unclaimed_mail(self, address: str, session: Session) -> bool:
        return notice_claims.count_unread_if_unclaimed(self._core.home, address, session.id) is not None

    async def _find_obstacle(self, agent: AgentView) -> str | None:
        """Return what keeps an idle agent from reading its mail, or None if the obstacle is known to pass."""
        fleet = self._core.fleet
        failure = fleet.mail_notice_failures.get(agent.address)
        if explain_why_mail_must_wait(fleet, agent, self._clock.now()) or (failure and failure.reason == NO_PLACE):
            return None
        if notice_policy.is_notified_by_typing(agent):
            return await self._find_obstacle_to_typing(agent, failure.reason if failure else None)
        session = agent.session
        if session and not await self._terminals.wake_pool.run(self._has_unclaimed_mail, agent.address, session):
            return LEFT_UNREAD
        if session and session.channel:
            return AFTER_INTERRUPT if session.report.kind == INTERRUPTED else NOTICE_IGNORED
        limit = abilities.explain_limit(await self._get_definition(agent)) if agent.row else None
        return f"it {limit}" if limit else NO_CHANNEL

    async def _get_definition(self, agent: AgentView) -> AgentDefinition:
        return (await self._terminals.wait_for_rows()).get_definition(agent.kind)

    async def _find_obstacle_to_typing(self, agent: AgentView, reason: str | None) -> str | None:
        """Judge the `reason` for which the wake last gave up. Without one, the wake takes its notice to be sent."""
        if reason and reason.startswith(_PASSING):
            return None
        client = (await self._terminals.wait_for_rows()).get_capsule_client(agent.workspace_id)
        if client is None:
            return reason
        try:
            snapshot = await client.fetch_screen_snapshot()
            obstacle = _judge_screen(snapshot, await self._get_definition(agent), reason)
            if obstacle and _has_user_typed_last(snapshot):
                capsule = await client.fetch_terminal_status()
                if await self._terminals.wake_pool.run(has_editor_open, capsule.pid):
                    return None
        except CapsuleUnreachable as error:
            return error.message
        return obstacle


def _judge_screen(snapshot: TerminalSnapshot, definition: AgentDefinition, reason: str | None) -> str | None:
    """Return the obstacle in the user's words, or None if it is the user's own writing."""
    if snapshot.person_s is not None and snapshot.person_s < USER_PRESENT_SECS:
        return None
    if reason and (snapshot.queued or not snapshot.intake.is_reading):
        return intake.NOT_READING
    if leftovers.shows_notice(snapshot.screen, prompt.get_wake_style(definition)):
        return NOTICE_IN_BOX
    if reason is None:
        return LEFT_UNREAD
    if reason in prompt.DRAFT_REASONS:
        return None if _has_user_typed_last(snapshot) else FOREIGN_TEXT
    return snapshot.intake.obstacle or _PLAIN_WORDS.get(reason, reason)


def _has_user_typed_last(snapshot: TerminalSnapshot) -> bool:
    return snapshot.inputs > 0 and not snapshot.intake.is_ours
