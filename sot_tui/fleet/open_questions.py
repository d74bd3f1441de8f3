"""Finds the unanswered questions in the user's inbox, and lists them in the inbox's summary.

A question does not also count as a new message, because the agent list already shows its sender as waiting for the
user.
"""

from collections.abc import Collection, Container, Iterable, Sequence

from sot_tui.agents.channels.request_form import OWN_WORDS, QUESTION
from sot_tui.base.errors import UnreadableError
from sot_tui.comm import questions
from sot_tui.fleet import opened_mail
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from sot_tui.fleet.values.requests import MAIL, PendingAgentRequest
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.unopened_mail import UnopenedMessage


def complete_user_summary(
    home: CommHome,
    operator: str,
    mail: InboxSummary,
    unopened_messages: Sequence[UnopenedMessage],
    listed: Container[str],
    opened: Collection[opened_mail.OpenedMark] = (),
) -> InboxSummary:
    """Add to the user's summary `mail` their unanswered questions, and how many unread messages are not news.

    `listed` has the addresses in the agent list. A question from a sender outside that list also counts as a new
    message.
    """
    polled = {item.line for item in unopened_messages}
    # A poll that could not save the cursor leaves its messages both unread and waiting. They count once.
    marks = {*opened, *(opened_mail.OpenedMark(operator, item.line, item.mark) for item in unopened_messages)}
    try:
        asked = questions.read_questions(home, operator).values()
        answered = questions.read_replied_question_ids(home, operator)
        needs = list_lines_shown_as_needs(asked, answered, listed)
        unread_needs = needs & {item.line for item in asked if not item.read and item.line <= mail.total}
        ahead = opened_mail.find_read_ahead(home, operator, marks if mail.unread else (), unread_needs)
    except UnreadableError as error:
        return mail.replace(count_status=MailCountStatus.FAULT, error=mail.error or error.message)
    unread_not_news = ahead.lines | unread_needs
    # `oldest` stays the protocol's oldest unread message, which `--json` prints.
    if unread_not_news and not mail.waiting:
        mail = mail.replace(waiting_since=ahead.oldest_left)
    return mail.replace(
        questions=tuple(convert_mailed_question_to_request(item) for item in asked if item.id not in answered),
        not_news=len(unread_not_news) + len(needs & polled),
    )


def list_answered_lines(asked: Iterable[questions.AgentToAgentQuestion], answered: Container[str]) -> set[int]:
    """Return the lines of the answered questions. They count as shown, wherever the user has answered them."""
    return {question.line for question in asked if question.id in answered}


def list_lines_shown_as_needs(
    asked: Iterable[questions.AgentToAgentQuestion], answered: Container[str], listed: Container[str]
) -> set[int]:
    """Return the lines of the questions that the agent list shows, or that are answered."""
    return {question.line for question in asked if question.id in answered or question.asker in listed}


def convert_mailed_question_to_request(question: questions.AgentToAgentQuestion) -> PendingAgentRequest:
    """Convert a question that an agent mailed to the user into a `PendingAgentRequest`, like those from dialogs."""
    lines = tuple(question.text.split("\n"))
    return PendingAgentRequest(
        id=question.id,
        session=question.asker,
        channel=MAIL,
        since=question.since,
        kind=QUESTION,
        title=question.one_line_title,
        lines=lines,
        options=question.choices,
        free_text_meaning=OWN_WORDS,
    )


def read_reply_log_size(home: CommHome, handle: str) -> int:
    """Return a number that changes whenever `handle` replies to a question that an agent has mailed."""
    try:
        return home.disk.stat(questions.reply_log_path(home, handle)).st_size
    except OSError:
        return 0
