"""What mail and open questions do to a task's phase, its answer and its title."""

import pytest

from sot_tui.agents.report import BLOCKED, WORKING
from sot_tui.agents.sessions import claude_transcripts
from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.agents.transcripts.summaries import codex_log
from sot_tui.agents.transcripts.summaries.summary import EMPTY
from sot_tui.base.clock import format_timestamp
from sot_tui.comm.notice_claims import NOTICE
from sot_tui.engine.comm.heartbeats import find_resting_tasks
from sot_tui.fleet.lifecycle.phases import Cause, Phase
from sot_tui.fleet.lifecycle.status import explain_why_mail_must_wait
from sot_tui.fleet.planned import readiness
from sot_tui.fleet.planned.resuming import list_tasks_to_resume
from sot_tui.fleet.queries.agent_names import resolve_agent
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values.mail import InboxSummary, PeerQuestion
from sot_tui.fleet.values.prompts import PromptQueue, QueuedPrompt
from sot_tui.git.checks.results import TurnEnd
from sot_tui.git.decisions.values import Decision
from sot_tui.wake.prompt import WAKE_LINE
from tests.lifecycle.test_waits import add_sibling, make_night, read
from tests.planned.stand_ins import AGENT, EXITED, FINISHED, NOW, STARTED, make_fleet

RESTING = EXITED | {"last_session": make_fleet().sessions[AGENT]}


def unread(sent_at=NOW - 200):
    return {"tax": InboxSummary(unread=1, oldest=format_timestamp(sent_at), newest_at=sent_at)}


def decided(**decision):
    return {"task:tax": Decision(decided_at=NOW - 250, version="v1", read_at=NOW, **decision)}


def test_resting_task_stays_live_and_is_resumed_however_long_its_mail_waits():
    fleet = make_night(row=RESTING, mail=unread())
    assert read(fleet)[1].cause is Cause.MAIL
    assert (find_resting_tasks(fleet, NOW), len(list_tasks_to_resume(fleet, NOW))) == (["tax"], 1)


@pytest.mark.parametrize(
    "changes",
    [
        pytest.param({"row": EXITED}, id="ended"),
        pytest.param({"decisions": decided(rejected_version="v1")}, id="rejected"),
        pytest.param({"check": {"is_merged": True}}, id="landed"),
        pytest.param({"mail": unread(STARTED - 5)}, id="it has had a turn since"),
    ],
)
def test_mail_does_not_resume(changes):
    assert list_tasks_to_resume(make_night(**{"row": RESTING, "mail": unread()} | changes), NOW) == []


@pytest.mark.parametrize(
    ("changes", "is_held"),
    [
        ({}, False),
        ({"decisions": decided(accepted_version="v1")}, False),
        ({"decisions": decided(rejected_version="v1")}, True),
        ({"row": {"stop_reason": "stopped at its time limit", "interrupted_at": NOW - 9}}, True),
    ],
)
def test_running_task_is_not_woken_after_a_rejection_or_a_limit(changes, is_held):
    fleet = make_night(mail=unread(NOW), **changes)
    assert bool(explain_why_mail_must_wait(fleet, read(fleet)[0], NOW)) is is_held


def test_notice_of_mail_does_not_overtake_the_task_itself():
    fleet = make_night(mail=unread(NOW))
    agent, _ = read(fleet)
    agent = agent.replace(task=agent.task.replace(prompt_id="p"), queue=PromptQueue((QueuedPrompt("p", "Tax"),)))
    assert explain_why_mail_must_wait(fleet, agent, NOW) == "it has yet to take its task"


def asks(asker, to):
    return {to: InboxSummary(asked=(PeerQuestion("3fa9c210", asker, to, "Which name?", FINISHED - 1),))}


@pytest.mark.parametrize(
    ("fleet", "cause"),
    [
        (add_sibling(make_night(mail=asks("tax", "b")), state=WORKING), Cause.ANSWER),
        (add_sibling(make_night(mail=asks("tax", "b") | asks("b", "tax"))), Cause.DEAD_END),
        (add_sibling(make_night(mail=asks("tax", "b"), session={"prompted_at": FINISHED})), Cause.PASSED),
    ],
    ids=["the other works", "they wait for each other", "the user has told it to go on"],
)
def test_open_question_to_a_sibling_is_a_wait_with_an_end(fleet, cause):
    assert read(fleet)[1].cause is cause


def test_reply_to_mail_keeps_the_answer_and_an_acceptance_of_its_question():
    end = TurnEnd(answer="Rounded. Refunds too?", answer_end="Refunds too?", has_question=True)
    later = {"finished": NOW - 100, "answer": "Noted.", "is_mail_turn": True}
    fleet = make_night(session=later, check={"turn_stamp": NOW - 100, "turn_end": end, "is_kept": True})
    agent, status = read(fleet)
    assert (agent.session.answer, status.cause) == (end.answer, Cause.QUESTION)
    assert read(fleet.replace(decisions=decided(accepted_version="v1")))[1].phase is Phase.ACCEPTED


def claude_turn(text, at):
    return [{"type": "user", "timestamp": format_timestamp(at), "message": {"content": text}}]


def codex_turn(text, at):
    message = {"type": "message", "role": "user", "content": [{"text": text}]}
    payloads = [("event_msg", {"type": "task_started"}), ("response_item", message)]
    return [{"type": kind, "timestamp": format_timestamp(at), "payload": payload} for kind, payload in payloads]


@pytest.mark.parametrize(("rules", "turn"), [(claude_transcripts.FORMAT, claude_turn), (codex_log.FORMAT, codex_turn)])
def test_log_tells_a_turn_for_mail_from_a_prompt(rules, turn):
    summary = EMPTY
    seen = []
    for offset, text in enumerate(["Round tax", WAKE_LINE, NOTICE, "Now refunds"]):
        for record in turn(text, NOW + offset):
            summary = rules.step(summary, record)
        seen.append((summary.is_mail_turn, summary.prompted_at - NOW))
    assert seen == [(False, 0), (True, 0), (True, 0), (False, 3)]


@pytest.mark.parametrize("title", [WAKE_LINE, NOTICE, "Check mail with comm-poll.sh"])
def test_agent_is_never_titled_with_the_wake_line(title):
    summary = EMPTY.with_user_message([WAKE_LINE]).with_conversation_name(title)
    assert summary.fill_session_from_summary(Session("codex", "s1", title=title), 0).title == ""


@pytest.mark.parametrize("name", ["@Round tax", "round TAX", "@tax"])
def test_task_is_found_by_its_title(name):
    assert resolve_agent(add_sibling(make_night(), session={"title": "Other"}), UserMarks(), name).id == AGENT


@pytest.mark.parametrize(("age", "keeps_place"), [(2, True), (60, False)])
def test_codex_keeps_its_place_while_we_approve_its_message(age, keeps_place):
    fleet = make_night(state=BLOCKED, report={"since": NOW - age}, session={"channel": BY_SERVER})
    assert readiness.takes_a_place(fleet, read(fleet)[0], NOW) is keeps_place
