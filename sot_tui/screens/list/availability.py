"""Decides which main screen actions are possible now, which the key line suggests, and how it labels them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.comm.names import is_handle
from sot_tui.fleet import glance, state as rules
from sot_tui.fleet.prompts import queue_of
from sot_tui.fleet.values import State
from sot_tui.screens.conversation.values import transcript_of
from sot_tui.screens.list import jumping, replying, wording
from sot_tui.screens.prompts.recipients import recipient_of

if TYPE_CHECKING:
    from sot_tui.fleet.glance import Line
    from sot_tui.screens.actions import Action
    from sot_tui.screens.desk import Desk
    from sot_tui.screens.list.answering import Answerer
    from sot_tui.screens.list.seen import SeenMarks
    from sot_tui.screens.list.selection import Selection
    from sot_tui.screens.terminal.pane import Pane

_READING = frozenset({"look", "to_terminal", "zoom", "switch_view"})
_NEED_TERMINAL = frozenset({"end", "run_again", "type"}) | _READING
_NEED_ADDRESS = frozenset({"open_mail", "copy"})
_NEED_AGENT = _NEED_TERMINAL | {"reply", "queue", "shell", "mark", "rename", "pin", "changes", "merge", "clear_done"}
_NEED_LINE = _NEED_AGENT | _NEED_ADDRESS | {"open", "aside", "answer", "details"}


class Availability:
    """Checks whether actions from `actions.TABLE` apply to the selected agent. It has no side effects."""

    def __init__(self, desk: Desk, selection: Selection, pane: Pane, seen: SeenMarks, answerer: Answerer) -> None:
        self._desk, self._selection, self._pane, self._seen, self._answerer = desk, selection, pane, seen, answerer

    def why_not(self, name: str) -> str:
        """Return why an action is refused. Empty if it is possible."""
        desk, selection, line = self._desk, self._selection, self._selection.line
        if name in {"go_on", "account"}:
            return self._why_not_for_limits(name)
        if name == "next_need" and not selection.next_need(shown_only=True):
            hidden = selection.next_need(shown_only=False)
            return "The filter hides those who need you; esc shows all" if hidden else glance.needs_words(0)
        if name == "tool_calls" and not self._pane.shows_conversation:
            return "No conversation is shown. Press t to see it"
        if name == "unclear" and not self._seen.can_undo:
            return "There is nothing to undo"
        if name == "reply" and (selection.marked or self._answerer.words_label):
            unreachable = [marked.one.handle for marked in selection.marked if not recipient_of(desk.fleet, marked)]
            return f"{desk.names(unreachable)} cannot get messages yet. Press + to unmark" if unreachable else ""
        if name not in _NEED_LINE:
            return ""
        if line is None or (line.state is State.YOU and name in _NEED_AGENT):
            return "Select an agent first"
        return self._why_not_for_terminal(name, line) if name in _NEED_TERMINAL else self._why_not_for_line(name, line)

    def _why_not_for_limits(self, name: str) -> str:
        fleet, now, line = self._desk.fleet, self._desk.now(), self._selection.line
        if name == "go_on":
            stopped = rules.limited_here(fleet, now) or rules.interrupted_here(fleet, now)
            return "" if stopped else "No agent on this machine is interrupted or stopped by a limit"
        row = rules.row_of(fleet, line.one) if line else None
        return "" if row and catalog.table_of(row.agent).accounts else "Select a Claude Code that was started here"

    def _why_not_for_line(self, name: str, line: Line) -> str:
        fleet, now, agent = self._desk.fleet, self._desk.now(), line.one
        if name == "answer":
            return self._answerer.why_not(line)
        if name == "queue":
            return "" if queue_of(fleet, agent).prompts else f"No prompts are queued for {line.name}"
        if (agent.label and name in _NEED_ADDRESS) or (name == "reply" and not recipient_of(fleet, line)):
            return f"{line.name} cannot get messages until it runs sot-tui join"
        if name == "clear_done" and not self._seen.has_unseen(line):
            return f"{line.name} has no finished work to mark as seen"
        if name == "aside" and rules.verdict(fleet, agent, now).has_reset(now):
            return "Its limit has reset. Press C to continue"
        if name == "aside" and not rules.need_or_aside(fleet, agent, now):
            return "Press d to mark it as seen" if line.why else "There is nothing to snooze"
        if name in {"shell", "changes"} and not (
            rules.is_here(fleet, agent) and (agent.root or rules.row_of(fleet, agent))
        ):
            return f"{line.name} has no folder on this machine"
        return "That is not a valid address" if name == "copy" and not is_handle(agent.handle) else ""

    def _why_not_for_terminal(self, name: str, line: Line) -> str:
        fleet, agent = self._desk.fleet, line.one
        row = rules.row_of(fleet, agent)
        if name == "switch_view" and not transcript_of(fleet, line):
            return f"{line.name} has no conversation to show"
        if row is None:
            is_possible = (
                (name == "type" and self._selection.outside_session)
                or (name in _READING and transcript_of(fleet, line))
                or (name == "end" and not agent.label and not rules.is_live(fleet, agent, self._desk.now()))
                or (name in {"look", "to_terminal"} and rules.is_row_elsewhere(fleet, agent))
            )
            return "" if is_possible else wording.where_it_runs(fleet, line)
        if name == "run_again" and not rules.end_of(row):
            return f"{line.name} is still running"
        return f"{line.name} has ended. Press a to run it again" if name == "type" and rules.end_of(row) else ""

    def is_suggested(self, name: str) -> bool:  # noqa: PLR0911  (one case for each action)
        """Return whether a possible action is useful enough to show in the key line."""
        desk, line, outside = self._desk, self._selection.line, self._selection.outside_session
        match name:
            case "open" if self._answerer.has_ticks:
                return False
            case "open" | "type" if outside:
                return jumping.can_jump(self._pane.app, outside)
            case "open":
                return self._selection.can_type()
            case "wall":
                sessions = desk.fleet.sessions.values()
                return len(desk.fleet.rows) + sum(bool(other.transcript and not other.row) for other in sessions) > 1
            case "switch_view":
                return not outside
            case "unsent":
                return bool(desk.drafts.unsent())
            case "unclear":
                return self._seen.is_latest_news  # after another message, "undo" would seem to refer to that one
            case "clear_done":
                return not (line and line.state is State.BLOCKED)
            case "changes" | "merge":
                git = desk.git.of(line) if desk.git and line else None
                return bool(git and (git.where.top if name == "changes" else git.where.base and git.ahead))
            case "go_on" if not (line and wording.is_interrupted(desk.fleet, line, desk.now())):
                return any(limit.until <= desk.now() for _, limit in rules.limited_here(desk.fleet, desk.now()))
        return name != "account" or (line is not None and line.state is State.LIMITED)

    def label(self, action: Action) -> str:
        """Return an action's key line label, adapted to its effect on the selected agent."""
        if action.name in {"open", "type"} and self._selection.outside_session:
            return "go to pane"
        if action.name == "switch_view" and self._pane.shows_conversation:
            return "terminal"
        words = self._answerer.words_label
        if action.name == "reply" and not replying.prompt_recipients(
            self._desk, self._selection, takes_words=bool(words)
        ):
            return words if words and not self._selection.marked else "write"
        return action.label
