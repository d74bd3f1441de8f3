"""A task's own report says how it ended."""

import pytest

from sot_tui.agents.sessions import claude_transcripts
from sot_tui.agents.transcripts.summaries.summary import EMPTY
from sot_tui.comm.report_line import find_report, put_headline_first, remove_keyword
from sot_tui.engine.checks.store import CheckRecord
from sot_tui.engine.checks.tries import decide_next_try
from sot_tui.fleet.checks.merge_warnings import list_merge_warnings
from sot_tui.fleet.checks.turn_end import read_turn_end
from sot_tui.fleet.checks.wording import explain_check
from sot_tui.fleet.lifecycle.phases import Cause, Phase
from sot_tui.fleet.status.attention import get_reason_agent_needs_user
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.results import CheckState, TurnEnd, WorkDoubts
from sot_tui.wake.prompt import WAKE_LINE
from tests.lifecycle.test_waits import ENTRY, make_night, read
from tests.planned.stand_ins import NOW, STARTED, make_agent
from tests.team.test_mail_phases import decided

QUESTION = "SITREP-QUESTION: I need the key"


def take_turn(prompt, answer, after=EMPTY):
    summary = after.with_turn_started(1.0).with_user_message([prompt])
    summary = summary.with_tool_call("1", "Bash", {"command": "true"}, 1.0)
    return summary.with_assistant_message(answer, 2.0).with_turn_finished(2.0)


def finish_with(answer, check=(), **changes):
    """Return a fleet whose planned task has given this answer, and has been checked."""
    summary = take_turn("Round tax", answer)
    session = {"answer": summary.answer, "answer_end": summary.ending}
    end = read_turn_end(make_agent(session=session), TurnEnd())
    return make_night(session=session, check={"turn_end": end, **dict(check)}, **changes)


@pytest.mark.parametrize(
    ("answer", "headline"),
    [
        ("Done.\n`SITREP: tax is rounded`\n", "tax is rounded"),
        ("`SITREP:` it uses `round`", "it uses `round`"),
        ("**`SITREP: it uses `round` now`**", "it uses `round` now"),
        ("**SITREP:** tax is rounded", "tax is rounded"),
        ("**SITREP**: tax is rounded", "tax is rounded"),
        ("__SITREP-QUESTION__: which rate?", "which rate?"),
        ("*SITREP*: tax is rounded", "tax is rounded"),
        ("_SITREP: tax is rounded_", "tax is rounded"),
        ("__SITREP:__ it renames __init__", "it renames __init__"),
        ("`SITREP`: it uses `round`", "it uses `round`"),
        ("`SITREP: headline`\nis what I was told to write.", None),
    ],
)
def test_report_in_backticks_counts_only_on_the_last_line(answer, headline):
    report = find_report(answer)
    assert (report.headline if report else None) == headline


@pytest.mark.parametrize(
    ("answer", "cause"),
    [
        ("SITREP: tax is rounded\n\nShall I commit?", Cause.PASSED),
        ("SITREP: added the page Why round?", Cause.PASSED),
        (f"{QUESTION}\n\nAll tests pass.", Cause.QUESTION),
        (f"`{QUESTION}`\n<oai-mem-citation>\nMEMORY.md:1\n</oai-mem-citation>", Cause.QUESTION),
        ("Tax is rounded. Shall I commit?", Cause.QUESTION),
        ("Tax is rounded.", Cause.PASSED),
    ],
)
def test_report_replaces_the_guess(answer, cause):
    assert read(finish_with(answer))[1].cause is cause


@pytest.mark.parametrize("check", [{"state": CheckState.FAILED}, {"doubts": WorkDoubts(lost_tests=("test_tax.py",))}])
def test_report_overrides_no_other_fact(check):
    assert read(finish_with("SITREP: all is well", check))[1].phase is Phase.NEEDS_YOU


@pytest.mark.parametrize(
    ("answer", "shown"),
    [
        ("I looked.\n\nSITREP: tax is rounded", "I looked.\n\ntax is rounded"),
        ("I looked.\n\nSITREP-WAITING: for CI", "I looked.\n\nWaiting: for CI"),
        ("Write `SITREP:` at the end.", "Write `SITREP:` at the end."),
    ],
)
def test_answer_keeps_its_meaning_without_the_keyword(answer, shown):
    assert remove_keyword(answer) == shown


def test_headline_is_the_summary_and_leads_a_pull_request():
    answer = "Here is what I did.\n\nSITREP: tax is rounded"
    assert read(finish_with(answer))[0].status(NOW).summary == "tax is rounded"
    assert put_headline_first(answer) == "tax is rounded\n\nHere is what I did."


@pytest.mark.parametrize(
    ("fleet", "warnings"),
    [
        (finish_with("SITREP: done"), []),
        (finish_with("Send me the key."), ["It gave no report, so it may be unfinished"]),
        (finish_with(""), ["Its answer is unknown, so there is no report"]),
        (finish_with("Nobody told me to report.", started_tasks={}), []),
    ],
)
def test_merge_plan_names_a_missing_report(fleet, warnings):
    assert list_merge_warnings(fleet, read(fleet)[0], NOW) == warnings


@pytest.mark.parametrize("question", [QUESTION, "Which key?"])
def test_only_a_prompt_clears_a_question(question):
    summary = take_turn("Add rates", question)
    for reply in ("SITREP: noted", "Anything else?"):
        summary = take_turn(WAKE_LINE, reply, summary)
        assert summary.ending == question
    assert take_turn(WAKE_LINE, "SITREP-QUESTION: two keys", summary).ending == "SITREP-QUESTION: two keys"
    assert take_turn("The key is 7", "SITREP: done", summary).ending == "SITREP: done"


def test_check_remembers_a_question_that_is_too_far_back_in_the_log():
    agent = make_agent(session={"answer_end": "SITREP: noted", "is_mail_turn": True})
    assert read_turn_end(agent, TurnEnd(STARTED, QUESTION, has_question=True)).has_question


@pytest.mark.parametrize(("report", "reply"), [(QUESTION, "SITREP: noted"), ("SITREP: done", "Noted.")])
def test_report_outlasts_a_turn_that_is_held_for_mail(report, reply):
    held = {"type": "system", "subtype": "stop_hook_summary", "hookAdditionalContext": ["New sot-comm mail for @tax"]}
    summary = claude_transcripts.FORMAT.step(take_turn("Add rates", report), held)
    assert summary.with_assistant_message(reply, 3.0).ending == report


def test_question_that_hooks_have_recorded_is_a_result_which_can_be_accepted():
    agents = {"tax": ENTRY.replace(state=State.BLOCKED, question="I need the key", fact="question")}
    assert read(finish_with(QUESTION, registry_entries=agents))[1].reason == "it asks a question: I need the key"
    fleet = finish_with(QUESTION, registry_entries=agents, decisions=decided(accepted_version="v1"))
    agent, task = read(fleet)
    assert (task.phase, get_reason_agent_needs_user(fleet, agent, NOW)) == (Phase.ACCEPTED, None)
    assert list_merge_warnings(fleet, agent, NOW) == ["It asks a question"]


@pytest.mark.parametrize(("answer", "goes_back"), [("SITREP: done", True), (QUESTION, False)])
def test_failure_does_not_go_back_over_a_question(answer, goes_back):
    agent, task = read(finish_with(answer, {"state": CheckState.FAILED, "max_tries": 2, "has_tries_left": True}))
    assert decide_next_try(CheckRecord("", "", agent.check)).check.will_retry is goes_back
    assert ("I need the key" in explain_check(agent.check, task)) is not goes_back


@pytest.mark.parametrize(
    ("prompt", "answer", "ending"),
    [
        ("Your branch wt/tax conflicts with main: tax.py", "SITREP: resolved", "SITREP: tax is rounded"),
        ("Your branch wt/tax conflicts with main: tax.py", "Both are kept.", "SITREP: tax is rounded"),
        ("Your branch wt/tax conflicts with main: tax.py", QUESTION, QUESTION),
        ("Round the totals too", "SITREP: totals are rounded", "SITREP: totals are rounded"),
    ],
)
def test_first_headline_stands_through_the_resolution_of_a_conflict(prompt, answer, ending):
    first = take_turn("Round tax", "SITREP: tax is rounded")
    assert take_turn(prompt, answer, first).ending == ending
    # The start of a long log is not read, and then only the check remembers the headline.
    tail = take_turn(prompt, answer)
    agent = make_agent(session={"answer_end": tail.ending, "is_upkeep_turn": tail.is_upkeep_turn})
    assert read_turn_end(agent, TurnEnd(answer_end=first.ending)).answer_end == ending
