"""Gives an outcome to each turn of a defined agent, whose log we cannot read."""

from sot_tui.agents.report import DONE, ERROR, IDLE, NO_REPORT, REPORT, SETTING_UP, WORKING, StatusReport
from sot_tui.agents.transcripts.summaries import endings
from sot_tui.base.clock import is_within

DRAW_SECS = 0.5
"""How long an agent is given to draw an error, after its title has said that it is idle."""
_WAKE_SECS = 10.0
"""The first turn that begins this soon after a wake is taken to be the wake's."""


class TurnOutcomes:
    """Follows one run. A turn counts as running until the screen after it has been read."""

    def __init__(self, *, is_in_turn: bool, finished_at: float | None) -> None:
        """The arguments are what an earlier engine or run has recorded."""
        self._is_in_turn = is_in_turn
        self.finished_at = finished_at
        """When the last turn finished that the user began and has not seen."""
        self.woken_at: float | None = None
        self._is_mail_turn = False
        self.answer_end = ""
        self.was_prompted = is_in_turn
        """These two are as in `RowSnapshot`."""
        self._signal = NO_REPORT
        self._ended_at: float | None = None
        """When the agent last reported that a turn was done or had failed."""
        self._reported_error: StatusReport | None = None
        self._busy_report = NO_REPORT
        self._idle_report: StatusReport | None = None

    @property
    def _is_idle(self) -> bool:
        return self._signal.state == IDLE and self._signal.kind != SETTING_UP

    @property
    def needs_screen(self) -> bool:
        return self._is_idle and self._idle_report is None

    @property
    def report(self) -> StatusReport:
        idle = self._idle_report
        if idle is None:
            return self._busy_report
        if idle.state == IDLE and not idle.kind and self.finished_at:
            return idle.replace(state=DONE, since=self.finished_at)
        return idle

    def observe_signal(self, signal: StatusReport, now: float) -> None:
        """Take the state that the agent reports, or that the definition's patterns give."""
        is_reported_end = signal.source == REPORT and signal.state in {DONE, ERROR} and not signal.kind
        self._reported_error = signal if is_reported_end and signal.state == ERROR else None
        if not is_reported_end:
            self._follow_signal(signal, now)
            return
        # Only the screen shows the turn's report, or whether its error will pass. So it is read as after "idle".
        if signal.since != self._ended_at and not self._is_in_turn:  # a quick turn may never show as working
            self._follow_signal(signal.replace(state=WORKING), now)
        self._ended_at = signal.since
        self._follow_signal(signal.replace(state=IDLE), now)

    def _follow_signal(self, signal: StatusReport, now: float) -> None:
        self._signal = signal
        if signal.state == WORKING and (not self._is_in_turn or self.woken_at):
            self._is_in_turn = True
            self._is_mail_turn = is_within(now, self.woken_at, _WAKE_SECS)
            self.woken_at = None
            if not self._is_mail_turn:
                self.finished_at = None
                self.answer_end = ""
                self.was_prompted = True
        if signal.state in {DONE, ERROR}:  # it gives the outcome itself
            self._is_in_turn = False
        if not self._is_idle:
            self._busy_report = signal
            self._idle_report = None

    def observe_screen(self, early_ending: StatusReport | None, answer_end: str, now: float) -> None:
        """Take what the screen shows, while `needs_screen`."""
        signal = self._signal
        if is_within(now, signal.since, DRAW_SECS):
            return
        if self._reported_error and not (early_ending and early_ending.state == ERROR):
            early_ending = self._reported_error
        has_report = endings.get_headline(answer_end) is not None
        if not early_ending and (self._is_in_turn or has_report):  # without a turn, other text may be a greeting
            self.answer_end = endings.keep_report(self.answer_end, answer_end)
        report = early_ending or signal.replace(summary=endings.get_headline(self.answer_end) or signal.summary)
        self._idle_report = report.replace(since=signal.since)
        if self._is_in_turn and not early_ending and (has_report or not self._is_mail_turn):
            self.finished_at = signal.since
        self._is_in_turn = False
