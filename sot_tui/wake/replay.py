"""Replays a terminal recording through the wake and dialog checks, using the recording's own clock.

A recording is a version 2 asciicast whose events are output (`o`), input (`i`), resizes (`r`) and markers (`m`). It
goes through the same terminal, prompt, dialog and policy code as a live row. Mail is assumed to be unread throughout,
and input is assumed to be the user's. No I/O.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.agents import catalog, codex, copilot, terminal_signs
from sot_tui.agents.report import NOTHING
from sot_tui.fleet import evidence
from sot_tui.wake import dialog, policy, prompt
from sot_tui.wake.policy import RowFacts, Sight, Stretch
from sot_tui.wake.prompt import Verdict
from sot_tui.wake.terminal import Terminal

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from sot_tui.wake.dialog import Waiting
    from sot_tui.wake.policy import Judged
    from sot_tui.wake.prompt import Prompt
    from sot_tui.wake.terminal import Screen

Event = tuple[float, str, str]
"""A recorded event: seconds, kind, data."""

_ANSWER = re.compile(r"(?:\x1b\[[?>]?[\d;]*[cnRuy$]+|\x1b[\]P_][^\x07\x1b]*(?:\x07|\x1b\\))+")
"""Matches a terminal's automatic replies, which do not count as the user's keystrokes."""


_ANY = terminal_signs.ANY_AGENT._replace(progress=copilot.TABLE.progress)
"""Settings that fit any agent, since a recording does not name its program."""


class Moment(NamedTuple):
    """The screen and the results of all checks at one point in a recording."""

    at: float
    screen: Screen
    prompt: Prompt
    """The prompt's state, by the rules of the agent on the screen."""
    waiting: Waiting | None
    judged: Judged
    """What the wake policy would do if there were unread mail."""
    verdict: evidence.Verdict
    """The state that the agent list would show for a row that has not joined."""


class Replay:
    """Plays a recording event by event, and can be inspected at any time between events."""

    def __init__(self, columns: int, lines: int) -> None:
        self._terminal = Terminal(columns, lines)
        self._stretch = Stretch()
        self._person: float | None = None
        self._table = catalog.DEFAULT
        self._signs = terminal_signs.NO_SIGNS
        self._answered = float("-inf")
        """When the agent last reported that it had stopped waiting for an answer."""

    def take(self, event: Event) -> None:
        at, kind, data = event
        if kind == "o":
            self._terminal.feed(data.encode(), at)
            for report_kind, text in self._terminal.told():
                previous, self._signs = self._signs, terminal_signs.after(self._signs, report_kind, text, at)
                if terminal_signs.meaning(previous).asks and not terminal_signs.meaning(self._signs).asks:
                    self._answered = at
                self._table = catalog.reporting(self._signs.report.app) or self._table
        elif kind == "r":
            columns, _, lines = data.partition("x")
            self._terminal.resize(int(columns), int(lines))
        elif kind == "i" and not _ANSWER.fullmatch(data):
            self._person = at
        self._stretch = self._stretch.watched(self._terminal.snapshot(at), at)

    def look(self, at: float) -> Moment:
        """Return the screen and the results of all checks at time `at`."""
        screen = self._terminal.snapshot(at)
        self._stretch = self._stretch.watched(screen, at)
        report, waiting = terminal_signs.meaning(self._signs, _ANY), dialog.read(screen)
        user_idle_s = None if self._person is None else at - self._person
        observation = Sight(screen, synchronizing=self._terminal.synchronizing(at), person_s=user_idle_s, report=report)
        decision = policy.judge(observation, RowFacts(self._table.key), at - self._stretch.since)
        prompt_state = prompt.read_codex(screen) if self._table is codex.TABLE else decision.prompt
        screen_report = waiting.as_report(at) if waiting and at - self._answered >= dialog.AGAIN_SECS else NOTHING
        return Moment(
            at,
            screen,
            prompt_state,
            waiting,
            decision,
            evidence.weigh(evidence.Evidence(report=report, screen=screen_report), at),
        )


def moments(columns: int, lines: int, events: Iterable[Event]) -> Iterator[Moment]:
    """Replay a recording, yielding a snapshot after each event."""
    replay = Replay(columns, lines)
    for event in events:
        replay.take(event)
        yield replay.look(event[0])


def told(snapshot: Moment) -> dict[str, object]:
    """Return a replay snapshot as the JSON that `sot-tui screen` prints."""
    screen = snapshot.screen
    waiting = snapshot.waiting
    reason = snapshot.prompt.reason if snapshot.prompt.verdict is Verdict.REFUSED else snapshot.judged.reason
    return {
        "at": round(snapshot.at, 6),
        "state": snapshot.verdict.state.value,
        "says": snapshot.verdict.says,
        "evidence": snapshot.verdict.source,
        "prompt": snapshot.prompt.verdict.value,
        "reason": reason,
        "dialog": None if waiting is None else waiting.kind.value,
        "dialog_line": None if waiting is None else waiting.line,
        "wake": snapshot.judged.act.value,
        "cursor": {"row": screen.cursor_y, "col": screen.cursor_x, "visible": screen.cursor_visible},
        "lines": list(prompt.text_of(screen)),
        "dim": _spans(screen),
        "alternate_screen": screen.alternate,
    }


def _spans(screen: Screen) -> list[list[int]]:
    """Return the column ranges `[from, to)` of dim text in the cursor's row."""
    spans: list[list[int]] = []
    for column, cell in enumerate(screen.rows[screen.cursor_y]):
        if cell.dim:
            if spans and spans[-1][1] == column:
                spans[-1][1] += 1
            else:
                spans.append([column, column + 1])
    return spans
