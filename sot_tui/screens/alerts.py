"""Alerts: a toast for each push notification, and a terminal notification when an agent needs the user.

Each reason for an agent to wait is announced once, when it appears in the agent list. It is not announced if it existed
at startup, is snoozed, or only reappears after a failed read of the agents.

A push is identified by its time and text, so it is not shown again when the dashboard connects to another engine.
Notification text is untrusted: it is cut to one short line without control characters.
"""

from collections.abc import Iterable, Mapping

from textual.notifications import Notification

from sot_tui.base.text import sanitize_line
from sot_tui.engine.client import EventLogEntry, EventTopic
from sot_tui.fleet import labels, overview
from sot_tui.fleet.status.attention import AttentionItem, AttentionReason
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.turns.events import Turn, TurnTracker
from sot_tui.fleet.values.requests import MAIL
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.event_reader import EventLogReader
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.screens.window_state import MachineState

MAX_TOASTS = 3
"""More pushes than this at once are merged into one toast, so that they do not cover the list."""
SHOWN_LIMIT = 2000
"""How many shown pushes are remembered. An engine's event log is no longer than this."""
MAX_NOTIFICATION_CHARS = 160
"""Maximum length of a terminal notification."""
_TOASTED = frozenset({EventTopic.PUSH, EventTopic.NOTICE})
"""The event types that are shown as toasts on every screen."""
BELL = "\a"
OFF = "off"


class ToastNotification(Notification):
    """A toast whose remaining time is never negative, because a negative time makes Textual's timer spin forever."""

    @property
    def time_left(self) -> float:
        return max(0.1, super().time_left)

    @property
    def has_expired(self) -> bool:
        return super().time_left <= 0


class ShownPushTracker:
    """Remembers which push notifications this dashboard has shown, so that reconnecting does not repeat them."""

    def __init__(self, opened_at: float) -> None:
        """`opened_at` is when the dashboard was opened. Pushes sent before then are never shown."""
        self._opened_at = opened_at
        self._shown: dict[tuple[float, str], None] = {}

    def take_new_pushes(self, events: Iterable[EventLogEntry]) -> list[EventLogEntry]:
        """Return the pushes among these events that have not been shown yet, and record them as shown."""
        new_pushes = []
        for event in events:
            key = (event.at, event.text)
            if event.topic in _TOASTED and event.at >= self._opened_at and key not in self._shown:
                self._shown[key] = None
                new_pushes.append(event)
        for key in list(self._shown)[: max(0, len(self._shown) - SHOWN_LIMIT)]:
            del self._shown[key]
        return new_pushes


def format_notification(fleet: Fleet, need: AttentionItem, now: float, heading: str = "") -> str:
    """Return the notification text for an agent that needs the user: its name, the reason and its summary."""
    agent = need.agent
    text = overview.describe_why_user_is_needed(need.why)
    if agent is not None and need.why not in {AttentionReason.MAIL, AttentionReason.DEAF}:
        summary = build_display_status(fleet, agent, now).summary
        if summary:
            text += f" · {summary}"
    if agent and not heading:
        heading = labels.build_agent_label(fleet, agent).name_and_title
    return sanitize_line(f"{heading}: {text}" if heading else text, MAX_NOTIFICATION_CHARS)


def _name_waiting_agent(entry: overview.AgentListEntry, now: float) -> str:
    asks_by_mail = entry.agent.status(now).source == MAIL
    return entry.label.as_sender if asks_by_mail else entry.label.name_and_title


class NewNotificationCollector:
    """Collects what to notify the user of on one machine: agents that began to wait, and new phone notifications."""

    def __init__(self, machine: MachineState) -> None:
        self.machine = machine
        self._tracker: TurnTracker | None = None
        """Finds new needs by comparing each fleet with the previous one, because the engine does not announce them."""
        self._pushes = ShownPushTracker(machine.now())
        self._event_reader = EventLogReader(machine.client)
        self._event_count = 0

    def take_waiting_agent_notifications(self) -> list[str]:
        """Return a notification text for each need that has appeared since the last call."""
        machine = self.machine
        texts = []
        # The tracker starts from the current fleet, so needs that exist at the first call are not announced.
        self._tracker = self._tracker or TurnTracker(machine.fleet, machine.now(), (), {Turn.NEEDS})
        events = self._tracker.update(machine.fleet, machine.now())
        for need in (event.need for event in events if event.need):
            entry = machine.find_agent_list_entry(need.agent.id) if need.agent else None
            if entry is None or entry.identity in machine.dashboard.all_agents.entries:
                heading = _name_waiting_agent(entry, machine.now()) if entry else machine.name
                texts.append(format_notification(machine.fleet, need, machine.now(), heading))
        return texts

    def poll_event_log_for_change(self) -> bool:
        """Return whether the event log has changed since the last call."""
        previous = self._event_count
        self._event_count = self.machine.fleet.event_count
        return previous != self._event_count

    async def read_push_toasts_and_check_for_notice(self) -> tuple[list[tuple[str, bool]], bool]:
        """Return the toasts for new push notifications, and whether the engine has logged a new `NOTICE` event.

        After such an event the caller should reload the drafts, because the engine may have turned queued prompts into
        drafts.
        """
        events = (await self._event_reader.read_new_events()).lines
        prefix = f"{self.machine.name}: " if self.machine.name else ""
        toasts = [
            (prefix + text, succeeded) for text, succeeded in format_push_toasts(self._pushes.take_new_pushes(events))
        ]
        return toasts, any(event.topic is EventTopic.NOTICE for event in events)


def build_notification_escape_sequence(osc: str, text: str, environ: Mapping[str, str]) -> str:
    """Return the escape sequence for a terminal notification (OSC 9 or 777), wrapped for tmux if needed."""
    if osc == OFF:
        return ""
    return wrap_escape_for_tmux_passthrough(
        f"\x1b]9;{text}\x1b\\" if osc == "9" else f"\x1b]777;notify;sot;{text}\x1b\\", environ
    )


def wrap_escape_for_tmux_passthrough(escape: str, environ: Mapping[str, str]) -> str:
    """Inside tmux, wrap an escape sequence so that tmux passes it on to the outer terminal (`allow-passthrough`)."""
    if environ.get("TMUX"):
        return "\x1bPtmux;" + escape.replace("\x1b", "\x1b\x1b") + "\x1b\\"
    return escape


def format_push_toasts(events: Iterable[EventLogEntry]) -> list[tuple[str, bool]]:
    """Return a (text, succeeded) toast for each push notification, or one summary if there are over `MAX_TOASTS`."""
    pushes = [(sanitize_line(event.text), event.succeeded) for event in events]
    if len(pushes) <= MAX_TOASTS:
        return pushes
    failed = sum(not succeeded for _, succeeded in pushes)
    failures = f", {failed} of them failed" if failed else ""
    return [(f"{len(pushes)} notifications{failures}; {key_label_for('events')} shows them", not failed)]
