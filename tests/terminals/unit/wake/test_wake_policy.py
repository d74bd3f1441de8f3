"""Every condition and every veto of the wake, each alone: what it refuses, its reason, and what it does not refuse."""

from typing import Any

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.input_boxes import SHELL_MODE
from sot_tui.wake import policy, prompt, replay
from sot_tui.wake.attempt import (
    EndWakeAttemptStep,
    PressEnterStep,
    TypeNoticeStep,
    WaitAndRecheckStep,
    WakeAttempt,
    WakeAttemptMode,
)
from sot_tui.wake.policy import (
    AgentStateForWakeDecision,
    LastWakeRecord,
    ScheduledWakeAction,
    ScreenStillnessTracker,
    TerminalObservation,
    WakeAction,
)
from sot_tui.wake.prompt import WAKE_LINE, InputBoxAvailability
from sot_tui.wake.terminal import ScreenSnapshot, TerminalEmulator

COLUMNS = 80
LINES = 12
RULE = "─" * COLUMNS
FREE = "❯\u00a0\x1b[7m \x1b[27m"


def screen(
    *box: str,
    above: str = RULE,
    under: str = RULE,
    below: tuple[str, ...] = ("  manual mode",),
    at: tuple[int, int] = (0, 2),
    osc: str = "",
    columns: int = COLUMNS,
) -> ScreenSnapshot:
    """Return a screen with a box: the rows of it, its rules, what is below, and the cursor in it by row and column."""
    terminal = TerminalEmulator(columns, LINES)
    rows = [*([""] * (LINES - 2 - len(box) - len(below))), above, *box, under, *below]
    drawn = "\r\n".join(rows)
    first = LINES - 1 - len(box) - len(below)
    terminal.feed(f"{osc}{drawn}\x1b[0m\x1b[{first + at[0] + 1};{at[1] + 1}H".encode(), 0.0)
    return terminal.snapshot(0.0)


def free(**more: object) -> ScreenSnapshot:
    return screen(FREE, **more)  # type: ignore[arg-type]


def holding(text: str = WAKE_LINE) -> ScreenSnapshot:
    return screen(f"❯\u00a0{text}\x1b[7m \x1b[27m", at=(0, 2 + len(text)))


# -- one frame ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "shown",
    [
        free(),
        free(at=(0, 1)),
        screen("❯\u00a0"),
        screen("  ❯\u00a0", at=(0, 4)),
        screen("❯\u00a0\x1b[7ma\x1b[27m\x1b[2mdd a test\x1b[22m"),
        screen("❯\u00a0\x1b[2madd a test\x1b[22m"),
        free(above="─" * 60 + " parser work " + "─" * 7),
        free(below=("  manual mode", "  ● main", "  ◯ general-purpose")),
        screen("❯\u00a0", above="─" * 40, under="─" * 40, columns=40),
    ],
)
def test_free_prompt_has_no_objection(shown: ScreenSnapshot) -> None:
    """WAK-02: a prompt that shows only dim text, such as a suggestion, is free."""
    assert prompt.read_claude_input_box_state(shown).verdict is InputBoxAvailability.FREE, (
        prompt.read_claude_input_box_state(shown).reason
    )


REFUSED = {
    "a menu's plain space after the glyph": (screen("❯ \x1b[7m \x1b[27m"), prompt.NO_GLYPH),
    "a menu's hint after a plain space": (screen("❯ \x1b[2mdescribe a task\x1b[22m"), prompt.NO_GLYPH),
    "another glyph": (screen(">\u00a0"), prompt.NO_GLYPH),
    "shell mode": (screen("!\u00a0"), SHELL_MODE),
    "a draft, cursor behind it": (screen("❯\u00a0half", at=(0, 6)), prompt.DRAFT),
    "a draft, cursor at its start": (screen("❯\u00a0\x1b[7mh\x1b[27malf"), prompt.DRAFT),
    "one letter, cursor on it": (screen("❯\u00a0\x1b[7my\x1b[27m"), prompt.DRAFT),
    "a draft of no-break spaces": (screen("❯\u00a0\u00a0\u00a0"), prompt.DRAFT),
    "a draft whose first line is empty": (screen("❯\u00a0\x1b[7m \x1b[27m", "  second"), prompt.DRAFT),
    "a draft of two empty lines": (screen("❯\u00a0\x1b[7m \x1b[27m", ""), prompt.DRAFT),
    "text behind a suggestion": (screen("❯\u00a0\x1b[7ma\x1b[27m\x1b[2mdd\x1b[22m x"), prompt.DRAFT),
    "a paste, though it is dim": (screen("❯\u00a0\x1b[2m[Pasted text #1 +3 lines]\x1b[22m"), prompt.PASTED),
    "the cursor elsewhere in the box": (screen("❯\u00a0", at=(0, 5)), prompt.CURSOR_ELSEWHERE),
    "no upper rule": (free(above=""), prompt.NO_BOX),
    "no lower rule": (free(under=""), prompt.NO_BOX),
    "a rule that is too short": (free(under="─" * 70), prompt.NO_BOX),
    "a scrolled box": (free(above="─── ↑ 1 more " + "─" * 67), prompt.SCROLLED),
    "another agent's view": (free(below=("  x", "  ◯ main", "  ● general-purpose")), prompt.ANOTHER_AGENT),
    "no main in the panel": (free(below=("  x", "  ◯ general-purpose")), prompt.ANOTHER_AGENT),
    "the panel has the focus": (free(below=("  x", "❯ ● main", "  ◯ general-purpose")), prompt.ANOTHER_AGENT),
    "another agent's hint": (screen("❯\u00a0\x1b[2mMessage @general-purpose…\x1b[22m"), prompt.ANOTHER_AGENT),
    "a vim mode": (free(below=("  -- INSERT --",)), prompt.VIM_MODE),
    "too narrow": (screen("❯\u00a0", above="─" * 16, under="─" * 16, columns=16), prompt.TOO_NARROW),
    "the line, cursor inside it": (screen(f"❯\u00a0{WAKE_LINE}", at=(0, 9)), prompt.NOT_AT_THE_END),
    "the line and more": (screen(f"❯\u00a0{WAKE_LINE} x", at=(0, 46)), prompt.DRAFT),
    "more and the line": (screen(f"❯\u00a0x {WAKE_LINE}", at=(0, 46)), prompt.DRAFT),
    "the line, broken by hand": (
        screen(f"❯\u00a0{WAKE_LINE[:-13]}", f"  {WAKE_LINE[-12:]}", at=(1, 14)),
        prompt.DRAFT,
    ),
}


@pytest.mark.parametrize("case", REFUSED)
def test_prompt_that_is_not_clearly_free_is_refused_with_the_reason(case: str) -> None:
    """WAK-02: a draft blocks the wake regardless of the cursor's position."""
    shown, reason = REFUSED[case]
    found = prompt.read_claude_input_box_state(shown)
    assert (found.verdict, found.reason) == (InputBoxAvailability.REFUSED, reason)


def test_prompt_reports_an_input_box_that_holds_only_the_wake_line() -> None:
    assert prompt.read_claude_input_box_state(holding()).verdict is InputBoxAvailability.HOLDS


# -- conditions and vetoes --------------------------------------------------------------------------------------------

STILL = policy.STILL_SECS


def judged(
    shown: ScreenSnapshot, *, row: AgentStateForWakeDecision | None = None, still_s: float = STILL, **sight: Any
) -> tuple[WakeAction, str]:
    found = policy.decide_wake(TerminalObservation(shown, **sight), row or AgentStateForWakeDecision(), still_s)
    return found.action, found.reason


def test_free_still_prompt_gets_the_line_and_one_holding_the_line_gets_enter() -> None:
    assert judged(free()) == (WakeAction.TYPE, "")
    assert judged(holding()) == (WakeAction.ENTER, "")


@pytest.mark.parametrize("shown", [free(), holding()])
def test_wake_is_refused_until_the_screen_is_still_for_a_second_and_a_half(shown: ScreenSnapshot) -> None:
    """WAK-03: the wake waits until the screen has been unchanged for 1.5 s."""
    assert judged(shown, still_s=1.49) == (WakeAction.NO, policy.SCREEN_CHANGING)
    assert judged(shown, still_s=1.5)[0] is not WakeAction.NO


ROWS = {
    "codex": (AgentStateForWakeDecision(catalog.BUILT_IN["codex"]), "codex: never typed into"),
    "a shell": (AgentStateForWakeDecision(catalog.SHELL), "shell: never typed into"),
    "vim": (AgentStateForWakeDecision(vim=True), policy.VIM),
    "stop hook": (AgentStateForWakeDecision(stop_age=59.9), policy.STOP_HOOK),
    "stop hook just ahead of our clock": (AgentStateForWakeDecision(stop_age=-1.0), policy.STOP_HOOK),
    "floor with a heartbeat": (AgentStateForWakeDecision(floor_age=19.9), "a turn is at work (fresh heartbeat)"),
}


@pytest.mark.parametrize("case", ROWS)
def test_wake_is_refused_with_the_reason_if_the_row_forbids_it(case: str) -> None:
    row, reason = ROWS[case]
    assert judged(free(), row=row) == judged(holding(), row=row) == (WakeAction.NO, reason)


@pytest.mark.parametrize(
    "row",
    [
        AgentStateForWakeDecision(stop_age=60.0),
        AgentStateForWakeDecision(stop_age=-1.1),
        AgentStateForWakeDecision(floor_age=20.0),
    ],
)
def test_mark_that_is_old_or_from_a_wrong_clock_blocks_nothing(row: AgentStateForWakeDecision) -> None:
    """WAK-13: `stop_at` stops blocking the wake after 60 seconds."""
    assert judged(free(), row=row) == (WakeAction.TYPE, "")


SIGHTS: dict[str, tuple[dict[str, Any], str]] = {
    "lag": ({"lag": 1}, policy.SCREEN_LAGGING),
    "in a frame": ({"synchronizing": True}, policy.SCREEN_LAGGING),
    "unread keys": ({"queued": 1}, policy.UNREAD_KEYS),
    "a person": ({"user_idle_s": 2.4}, policy.USER_TYPING),
}


@pytest.mark.parametrize("case", SIGHTS)
def test_wake_is_refused_with_the_reason_if_the_view_is_incomplete_or_somebody_types(case: str) -> None:
    sight, reason = SIGHTS[case]
    assert judged(free(), **sight) == judged(holding(), **sight) == (WakeAction.NO, reason)


def test_wake_is_allowed_once_the_user_has_been_gone_long_enough() -> None:
    assert judged(free(), user_idle_s=2.5) == (WakeAction.TYPE, "")


AGENTS = ("  x", "  ● main", "  ◯ general-purpose")
GRAY = "\x1b[38;5;246m❯\x1b[39m\u00a0"
WORK = {
    "colour": (screen(GRAY), "colour of the prompt", policy.STRONG_EVIDENCE_SECS),
    "dim glyph": (screen("\x1b[2m❯\x1b[22m\u00a0"), "colour of the prompt", policy.STRONG_EVIDENCE_SECS),
    "hint": (free(below=("  manual · esc to interrupt",)), "interrupt hint", policy.STRONG_EVIDENCE_SECS),
    "hint below a status line": (
        free(below=("  mine", "  manual · esc to interrupt")),
        "interrupt hint",
        policy.STRONG_EVIDENCE_SECS,
    ),
    "queued": (
        screen("❯\u00a0\x1b[2mPress up to edit queued messages\x1b[22m"),
        "messages are queued",
        policy.STRONG_EVIDENCE_SECS,
    ),
    "title": (free(osc="\x1b]0;◐ Claude Code\x07"), "title", policy.WEAK_EVIDENCE_SECS),
    "title of an older version": (free(osc="\x1b]0;⠂ Claude Code\x07"), "title", policy.WEAK_EVIDENCE_SECS),
    "status": (free(osc="\x1b]7501;state=working\x07"), "status report: working", policy.WEAK_EVIDENCE_SECS),
    "title beside background agents": (
        free(osc="\x1b]0;◑ Claude Code\x07", below=AGENTS),
        "title",
        policy.AGENTS_STILL_SECS,
    ),
    "status beside background agents": (
        free(osc="\x1b]7501;state=working\x07", below=AGENTS),
        "status report: working",
        policy.AGENTS_STILL_SECS,
    ),
}


@pytest.mark.parametrize("case", WORK)
def test_visible_work_is_a_named_veto_that_does_not_last_forever(case: str) -> None:
    """A veto makes the wake stricter; none leaves an idle row deaf for ever."""
    shown, name, until = WORK[case]
    assert judged(shown) == (WakeAction.NO, f"a turn is at work ({name})")
    assert judged(shown, still_s=until - 0.1) == (WakeAction.NO, f"a turn is at work ({name})")
    assert judged(shown, still_s=until) == (WakeAction.TYPE, "")


def test_wake_is_refused_if_the_status_report_says_blocked() -> None:
    shown = free(osc="\x1b]7501;state=blocked:kind=permission\x07")
    assert judged(shown, still_s=1000.0) == (WakeAction.NO, "a turn is at work (status report: blocked)")


@pytest.mark.parametrize("state", ["idle", "done", "error"])
def test_wake_is_allowed_if_the_agent_reports_no_work(state: str) -> None:
    shown = free(osc=f"\x1b]7501;state={state}:app=claude-code\x07\x1b]0;✳ Claude Code\x07")
    assert judged(shown) == (WakeAction.TYPE, "")


def test_nothing_is_typed_yet_if_only_infrequent_checks_saw_the_screen_still() -> None:
    """Looks that lie seconds apart may miss a change: they weaken a veto and never make up for the hold."""
    shown, _, until = WORK["title"]
    assert (
        policy.decide_wake(TerminalObservation(shown), AgentStateForWakeDecision(), 1.0, until).reason
        == policy.SCREEN_CHANGING
    )
    assert (
        policy.decide_wake(TerminalObservation(shown), AgentStateForWakeDecision(), 1.5, until).action
        is WakeAction.TYPE
    )


def test_still_period_restarts_when_the_watched_part_changes_and_ignores_the_footer() -> None:
    """WAK-03: changes in the footer under the input box are ignored."""
    stretch = ScreenStillnessTracker().observe_screen(free(below=AGENTS), 1.0)
    assert stretch.observe_screen(free(below=("  x", "  ● main", "  ◯ general-purpose 4s")), 2.0).since == 1.0
    assert stretch.observe_screen(free(above="─" * 70 + " label " + "─" * 3, below=AGENTS), 3.0).since == 3.0
    assert stretch.observe_screen(free(at=(0, 1), below=AGENTS), 4.0).since == 4.0


# -- the mail -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("unread", "newest", "rung", "now", "due"),
    [
        (0, 0, None, 0.0, ScheduledWakeAction.NOTHING),
        (1, 5, None, 0.0, ScheduledWakeAction.WAKE),
        (1, 5, LastWakeRecord(5, 0.0), 599.9, ScheduledWakeAction.NOTHING),
        (1, 5, LastWakeRecord(5, 0.0), 600.0, ScheduledWakeAction.WAKE),
        (2, 6, LastWakeRecord(5, 0.0), 1.0, ScheduledWakeAction.WAKE),
        (0, 0, LastWakeRecord(5, 0.0), 1.0, ScheduledWakeAction.FORGET),
        (1, 5, LastWakeRecord(5, 0.0, enter_pending=True), 1.0, ScheduledWakeAction.COMPLETE),
        (0, 0, LastWakeRecord(5, 0.0, enter_pending=True), 1.0, ScheduledWakeAction.COMPLETE),
        (2, 6, LastWakeRecord(5, 0.0, enter_pending=True), 1.0, ScheduledWakeAction.COMPLETE),
        (1, 5, LastWakeRecord(5, 0.0, enter_pending=True, not_before=10.0), 9.9, ScheduledWakeAction.NOTHING),
        (1, 5, LastWakeRecord(5, 0.0, enter_pending=True, not_before=10.0), 10.0, ScheduledWakeAction.COMPLETE),
        (1, 5, LastWakeRecord(5, 0.0, enter_pending=True), 600.0, ScheduledWakeAction.WAKE),
        (0, 0, LastWakeRecord(5, 0.0, enter_pending=True), 600.0, ScheduledWakeAction.FORGET),
    ],
)
def test_due_action_follows_from_the_mail_and_what_was_remembered(
    unread: int, newest: int, rung: LastWakeRecord | None, now: float, due: ScheduledWakeAction
) -> None:
    """WAK-08, WAK-09: each batch gets one notice and a reminder after ten minutes; a pending Enter comes first."""
    assert policy.choose_next_wake_action(unread, newest, rung, now) is due


# -- one attempt ----------------------------------------------------------------------------------------------------


def _typed(goal: WakeAttemptMode = WakeAttemptMode.WAKE) -> WakeAttempt:
    typist = WakeAttempt(goal, AgentStateForWakeDecision(), 0.0)
    assert typist.choose_next_step(TerminalObservation(free()), 0.0) == WaitAndRecheckStep(policy.SCREEN_CHANGING)
    assert isinstance(typist.choose_next_step(TerminalObservation(free()), 1.5), TypeNoticeStep)
    return typist


@pytest.mark.parametrize(("quiet_s", "wait_s"), [(60.0, 0.0), (1.5, 0.0), (1.0, 0.5), (0.0, 1.5)])
def test_time_without_output_counts_towards_the_still_period(quiet_s: float, wait_s: float) -> None:
    attempt = WakeAttempt(WakeAttemptMode.WAKE, AgentStateForWakeDecision(), 100.0)
    for secs in (0.0, 0.25, 0.5, 1.25, 1.5):
        step = attempt.choose_next_step(TerminalObservation(free(), quiet_s=quiet_s + secs), 100.0 + secs)
        if isinstance(step, TypeNoticeStep):
            break
    assert (type(step), secs) == (TypeNoticeStep, wait_s)


def test_typist_presses_enter_and_finishes_once_the_line_stands_alone() -> None:
    typist = _typed()
    assert typist.enter_pending
    assert typist.choose_next_step(TerminalObservation(free()), 1.6) == WaitAndRecheckStep(
        "the line is not in the box yet"
    )
    assert isinstance(typist.choose_next_step(TerminalObservation(holding()), 1.7), PressEnterStep)
    assert typist.choose_next_step(TerminalObservation(free()), 1.8) == EndWakeAttemptStep("")
    assert not typist.enter_pending


@pytest.mark.parametrize(
    "seen",
    [
        TerminalObservation(holding(f"{WAKE_LINE} x")),
        TerminalObservation(free()),
        TerminalObservation(holding(), lag=1),
        TerminalObservation(holding(), synchronizing=True),
        TerminalObservation(holding(), queued=1),
        TerminalObservation(holding(), user_idle_s=0.1),
    ],
)
def test_enter_stays_pending_if_the_line_is_not_seen_alone(seen: TerminalObservation) -> None:
    """WAK-09: Enter is sent only when the prompt contains the notice and nothing else."""
    typist = _typed()
    assert isinstance(typist.choose_next_step(seen, 2.0), WaitAndRecheckStep)
    deadline = 11.5 if seen.queued else 4.5  # an agent that is behind gets longer
    assert isinstance(
        typist.choose_next_step(seen.replace(user_idle_s=seen.user_idle_s and 2.0), deadline), EndWakeAttemptStep
    )
    assert typist.enter_pending


def test_typist_types_nothing_and_restarts_the_hold_if_the_screen_changed_at_the_key() -> None:
    typist = _typed()
    typist.roll_back_unperformed_step()
    assert not typist.enter_pending
    moved = free(above="─" * 70 + " label " + "─" * 3)
    assert typist.choose_next_step(TerminalObservation(moved), 1.6) == WaitAndRecheckStep(policy.SCREEN_CHANGING)
    assert isinstance(typist.choose_next_step(TerminalObservation(moved), 3.1), TypeNoticeStep)


def test_missed_enter_stays_pending_until_it_is_sent() -> None:
    typist = _typed()
    assert isinstance(typist.choose_next_step(TerminalObservation(holding()), 1.7), PressEnterStep)
    typist.roll_back_unperformed_step()
    assert typist.enter_pending
    assert isinstance(typist.choose_next_step(TerminalObservation(holding()), 1.8), PressEnterStep)


def test_enter_is_pending_again_if_it_leaves_the_line_in_place() -> None:
    typist = _typed()
    assert isinstance(typist.choose_next_step(TerminalObservation(holding()), 1.7), PressEnterStep)
    assert isinstance(typist.choose_next_step(TerminalObservation(holding()), 3.1), WaitAndRecheckStep)
    assert isinstance(typist.choose_next_step(TerminalObservation(holding()), 3.2), EndWakeAttemptStep)
    assert typist.enter_pending


def test_free_input_box_gets_nothing_if_only_enter_is_due() -> None:
    typist = WakeAttempt(WakeAttemptMode.COMPLETE, AgentStateForWakeDecision(), 0.0)
    typist.choose_next_step(TerminalObservation(free()), 0.0)
    assert isinstance(typist.choose_next_step(TerminalObservation(free()), 1.5), EndWakeAttemptStep)
    assert typist.found_free
    held = WakeAttempt(WakeAttemptMode.COMPLETE, AgentStateForWakeDecision(), 0.0)
    held.choose_next_step(TerminalObservation(holding()), 0.0)
    assert isinstance(held.choose_next_step(TerminalObservation(holding()), 1.5), PressEnterStep)


def test_typist_leaves_a_screen_that_never_settles_to_the_next_tick() -> None:
    typist = WakeAttempt(WakeAttemptMode.WAKE, AgentStateForWakeDecision(), 0.0)
    steps = [
        typist.choose_next_step(TerminalObservation(free(above="─" * (40 + at) + " a " + "─" * (37 - at))), at * 0.5)
        for at in range(10)
    ]
    assert all(isinstance(step, WaitAndRecheckStep) for step in steps[:8])
    assert isinstance(steps[8], EndWakeAttemptStep)
    assert steps[8].reason == policy.SCREEN_CHANGING


# -- edges, and what a person is told -------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("sign", "works"),
    [("\u27ff", False), ("\u2800", True), ("\u2810", True), ("\u28ff", True), ("\u2900", False), ("a", False)],
)
def test_title_that_starts_with_a_spinner_character_means_a_turn_is_running(sign: str, works: bool) -> None:
    shown = free(osc=f"\x1b]0;{sign} words\x07")
    found = policy.find_sign_of_running_turn(
        TerminalObservation(shown), AgentStateForWakeDecision(), prompt.read_claude_input_box_state(shown), 0.0
    )
    assert found == ("title" if works else "")


def drawn(*lines: str) -> ScreenSnapshot:
    terminal = TerminalEmulator(COLUMNS, LINES)
    terminal.feed("\r\n".join(lines).encode(), 0.0)
    return terminal.snapshot(0.0)


@pytest.mark.parametrize(
    ("lines", "row", "reason"),
    [
        (("$ ls",), AgentStateForWakeDecision(), prompt.NO_BOX),
        (("$ ls",), AgentStateForWakeDecision(dialog=True), policy.DIALOG_OPEN),
        (
            (RULE, " Bash command", "", " Do you want to proceed?", " ❯ 1. Yes", "   2. No", "   Esc to cancel"),
            AgentStateForWakeDecision(),
            policy.DIALOG_OPEN,
        ),
    ],
)
def test_screen_without_an_input_box_reports_a_dialog_only_if_one_is_open(
    lines: tuple[str, ...], row: AgentStateForWakeDecision, reason: str
) -> None:
    judged = policy.decide_wake(TerminalObservation(drawn(*lines)), row, 60.0)
    assert (judged.action, judged.reason) == (WakeAction.NO, reason)


@pytest.mark.parametrize(("width", "rows"), [(42, 1), (41, 2), (22, 2), (21, 3), (14, 3), (13, 4), (11, 4), (1, 4)])
def test_line_takes_no_extra_row_in_an_input_box_that_is_just_wide_enough(width: int, rows: int) -> None:
    """Its words as they are wrapped: `[sot-comm] you` has 14 signs, `mail: run comm-poll.sh` 22, the whole line 42."""
    assert prompt.count_notice_rows(width) == rows


@pytest.mark.parametrize(("columns", "verdict"), [(18, InputBoxAvailability.FREE), (17, InputBoxAvailability.REFUSED)])
def test_prompt_is_free_if_the_line_just_fits_its_rows_but_not_in_a_narrower_box(
    columns: int, verdict: InputBoxAvailability
) -> None:
    rule = "─" * columns
    shown = screen("❯\u00a0", above=rule, under=rule, below=("  mode",), columns=columns)
    found = prompt.read_claude_input_box_state(shown)
    assert (found.verdict, found.reason) == (verdict, "" if verdict is InputBoxAvailability.FREE else prompt.TOO_NARROW)


@pytest.mark.parametrize(("columns", "verdict"), [(32, InputBoxAvailability.HOLDS), (33, InputBoxAvailability.REFUSED)])
def test_line_break_counts_as_typed_if_the_next_word_had_room_in_the_row_above(
    columns: int, verdict: InputBoxAvailability
) -> None:
    """Behind `[sot-comm] you have` a box of 33 columns has room for `mail:`, one of 32 has not."""
    rule = "─" * columns
    box = ("❯\u00a0[sot-comm] you have", "  mail: run comm-poll.sh")
    shown = screen(*box, above=rule, under=rule, columns=columns, at=(1, len(box[1])))
    assert prompt.read_claude_input_box_state(shown).verdict is verdict


def test_prompt_is_read_with_the_cursor_in_the_last_column_of_the_input_box() -> None:
    assert prompt.read_claude_input_box_state(free(at=(0, COLUMNS - 1))).reason == prompt.CURSOR_ELSEWHERE


@pytest.mark.parametrize("row", [0, LINES - 1])
def test_no_input_box_is_found_with_the_cursor_at_the_edge_of_the_screen(row: int) -> None:
    terminal = TerminalEmulator(COLUMNS, LINES)
    lines = ["words", "─ ↑ 3 more " + "─" * (COLUMNS - 11), *["x"] * (LINES - 4), RULE, "words"]
    if row == 0:
        lines[-1] = RULE
    terminal.feed(("\r\n".join(lines) + f"\x1b[{row + 1};1H").encode(), 0.0)
    found = prompt.read_claude_input_box_state(terminal.snapshot(0.0))
    assert found.verdict is InputBoxAvailability.REFUSED
    assert (found.reason == prompt.NO_BOX) is (row == 0)


def test_printed_snapshot_gives_the_reason_for_not_typing_and_the_dim_cells() -> None:
    text = "\x1b[2mab\x1b[22mc\x1b[2md\x1b[22m\r"
    (moment,) = replay.iter_recording_snapshots(COLUMNS, LINES, [(0.5, "o", text)])
    said = replay.snapshot_as_json(moment)
    assert (said["at"], said["reason"], said["dim"]) == (0.5, prompt.NO_BOX, [[0, 2], [3, 4]])
    boxed = f"{RULE}\r\n{FREE}\x1b[2mdim\x1b[22m\r\n{RULE}\x1b[2;3H"
    (moment,) = replay.iter_recording_snapshots(COLUMNS, LINES, [(0.0, "o", boxed)])
    said = replay.snapshot_as_json(moment)
    assert (said["prompt"], said["reason"], said["dim"]) == ("free", policy.SCREEN_CHANGING, [[3, 6]])


def test_time_limit_of_the_typist_expires_when_it_is_exactly_reached() -> None:
    moving = WakeAttempt(WakeAttemptMode.WAKE, AgentStateForWakeDecision(), 0.0)
    # A Wait and a Stop with one reason are equal, as tuples are: the kind is asked for by itself.
    assert isinstance(moving.choose_next_step(TerminalObservation(free(), lag=1), 3.999), WaitAndRecheckStep)
    assert isinstance(moving.choose_next_step(TerminalObservation(free(), lag=1), 4.0), EndWakeAttemptStep)
    for seconds, over in ((2.999, False), (3.0, True)):
        typed = _typed()
        assert (
            isinstance(typed.choose_next_step(TerminalObservation(free()), 1.5 + seconds), EndWakeAttemptStep) is over
        )
        assert typed.enter_pending
    for seconds, over in ((1.499, False), (1.5, True)):
        sent = _typed()
        assert isinstance(sent.choose_next_step(TerminalObservation(holding()), 1.75), PressEnterStep)
        assert (
            isinstance(sent.choose_next_step(TerminalObservation(holding()), 1.75 + seconds), EndWakeAttemptStep)
            is over
        )
        assert sent.enter_pending is over


@pytest.mark.parametrize(("user_idle_s", "sends"), [(None, True), (0.2, False), (0.25, False), (0.3, True)])
def test_typist_sends_no_enter_if_a_users_key_came_with_or_after_the_line(
    user_idle_s: float | None, sends: bool
) -> None:
    typed = _typed()
    step = typed.choose_next_step(TerminalObservation(holding(), user_idle_s=user_idle_s), 1.75)
    assert isinstance(step, PressEnterStep if sends else WaitAndRecheckStep)
