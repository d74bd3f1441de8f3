"""What a task's page, its line and the merge plan say about its mail."""

from types import SimpleNamespace

from sot_tui.agents.transcripts.reading.entries import TranscriptEntry
from sot_tui.base.clock import format_timestamp
from sot_tui.comm.questions import ANSWER, AgentToAgentQuestion, QuestionReply
from sot_tui.engine.client import InboxMessage, MailSearchResult, MessageKind
from sot_tui.fleet.checks.merge_warnings import list_merge_warnings
from sot_tui.fleet.lifecycle.records import StartedTask
from sot_tui.fleet.status.peer_mail import format_mail_notes
from sot_tui.fleet.values.mail import InboxSummary, PeerQuestion
from sot_tui.screens.results.exchanges import pair_prompts_with_answers
from sot_tui.screens.results.messages import describe_messages, read_task_messages
from tests.lifecycle.test_waits import add_sibling, make_night, read
from tests.planned.stand_ins import AGENT, NOW

TO_USER = AgentToAgentQuestion("3fa9c210", "tax", "me", "Half up?", ('"Yes"', "No"))
FROM_SIBLING = AgentToAgentQuestion("0000aaaa", "b", "tax", "Which name?", ())
FLEET = add_sibling(
    make_night(
        operator="me",
        mail={"tax": InboxSummary(unread=1, asked=(PeerQuestion("0000aaaa", "b", "tax", "Which name?", NOW),))},
        started_tasks={AGENT: StartedTask("task:tax", planned_at=NOW - 100, ended_exchanges=("docs",))},
    ),
    row={"title": "Refunds"},
)


def message(age, sender, to, text, *, is_read=True):
    return InboxMessage(1, MessageKind.DIRECTED, sender, to, "", text, format_timestamp(NOW - age), is_read, to)


async def test_page_has_what_the_task_sent_and_got_in_order():
    found = (
        message(5, "b", "tax", "I renamed\ntotal", is_read=False),
        message(6, "b", "tax", FROM_SIBLING.body),
        message(7, "me", "tax", QuestionReply(ANSWER, "No", 2).format_body(TO_USER)),
        message(8, "tax", "me", TO_USER.body),
        message(9, "tax", "gone", "Hello"),
        message(4, "sot-tui+noreply", "tax", "Your user has declined"),
        message(900, "b", "tax", "For an earlier task at this address"),
    )

    async def search(_command):
        return MailSearchResult(found)

    agent = read(FLEET)[0]
    messages = await read_task_messages(SimpleNamespace(run_command=search), agent)
    assert describe_messages(FLEET, agent, messages).splitlines() == [
        "To @gone: Hello",
        "Asked you: Half up?",
        "Answer from you: No",
        "Asked by Claude Code “Refunds” (open): Which name?",
        "From Claude Code “Refunds” (unread): I renamed total",
        "From sot-tui: Your user has declined",
        "Its thread with @docs was ended: neither changed a file.",
    ]


def test_line_and_merge_plan_have_what_is_left_open():
    agent = read(FLEET)[0]
    assert "It has 1 unread message and 1 open question" in list_merge_warnings(FLEET, agent, NOW)
    assert format_mail_notes(agent, narrow=False) == "1 to answer, 1 unread, thread ended"
    assert format_mail_notes(agent, narrow=True) == "1 to answer"


def test_remark_before_a_poll_does_not_replace_the_answer():
    turns = [("prompt", "Remind"), ("answer", "Done."), ("answer", "On it."), ("call", "poll"), ("mail", "Renamed")]
    (exchange,) = pair_prompts_with_answers(TranscriptEntry(*turn) for turn in (*turns, ("answer", "Adapted.")))
    assert (exchange.answer, exchange.after_mail) == ("Done.", "Adapted.")


def test_answer_of_an_agent_that_waited_for_a_review_is_what_it_says_afterwards():
    waiting = "I have asked.\n\nSITREP-WAITING: for Codex"
    turns = [("prompt", "Fix it"), ("answer", waiting), ("call", "poll"), ("mail", "Fine"), ("answer", "Fixed.")]
    turns += [("call", "poll"), ("mail", "Why so?"), ("answer", "I have explained it.")]
    (exchange,) = pair_prompts_with_answers(TranscriptEntry(*turn) for turn in turns)
    assert (exchange.answer, exchange.after_mail) == ("Fixed.", "I have explained it.")
