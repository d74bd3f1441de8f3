"""Checks that guard against answering an agent's question by mistake, from the agent list or a full-screen view."""

from sot_tui.screens.actions import key_label_for
from sot_tui.screens.answers.questions import NO_KEY, AgentQuestion
from sot_tui.screens.terminals import question as dialogs
lazy from sot_tui.screens.window_state import DashboardState

PAUSE_SECS = 0.7
"""After a pause in typing this long, the user has noticed that the keys now go somewhere else."""
JUST_APPEARED = "This question has only just appeared. Read it, then answer again"
NOTHING_TICKED = "Nothing is ticked yet. Press a number to tick an option"


def is_too_soon_to_answer(dashboard: DashboardState, shown_at: float) -> bool:
    """Return whether the latest key or click came before the user could have read a question shown at `shown_at`."""
    return dashboard.typed_at - dashboard.screen_lag < shown_at + dialogs.READ_SECS


def explain_invalid_answer(question: AgentQuestion, key: str) -> str:
    """Return the error message for a key that matches none of a question's answers."""
    if not question.answers:
        return f"No number answers this. Press {key_label_for('open')} to go to its terminal"
    return f"This question has no answer {key}. Press {', '.join(question.digit_answer_keys)}, or {NO_KEY} for No"
