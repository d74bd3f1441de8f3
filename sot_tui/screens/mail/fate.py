"""Says what has become of a message, where that matters: it is unread, unanswered or undelivered. No I/O."""

from sot_tui.comm import questions
from sot_tui.comm.threads import ThreadId, ThreadKind
from sot_tui.engine.client import InboxMessage, MessageKind, YesNoUnknown
from sot_tui.fleet import explanation, notice_policy
from sot_tui.fleet.lifecycle.status import can_mail_resume
from sot_tui.fleet.values.states import State
lazy from sot_tui.screens.mail.names import AddressBook

_BUSY_REASONS = {
    State.WORKING: "it is in the middle of a turn",
    State.BLOCKED: "a dialog is open in its terminal",
    State.LIMITED: "a usage limit has stopped it",
}


def list_open_questions(book: AddressBook, asker: str, recipient: str) -> set[str]:
    """Return the ids of the questions from one address that the other has not answered."""
    mail = book.find_machine(recipient).fleet.get_mail(recipient)
    to_user = {question.id for question in mail.questions if question.session == asker}
    return to_user | {question.id for question in mail.asked if question.asker == asker}


def find_open_question(book: AddressBook, message: InboxMessage) -> str | None:
    """Return a message's question id, if it is a question that awaits an answer."""
    kind, question_id, _ = questions.split_message(message.text)
    is_open = kind == questions.QUESTION and question_id in list_open_questions(book, message.sender, message.inbox)
    return question_id if is_open else None


def list_who_owes_an_answer(book: AddressBook, thread: ThreadId) -> list[str]:
    if thread.kind is not ThreadKind.PAIR:
        return []
    directions = zip(thread.parties, reversed(thread.parties), strict=True)
    return [recipient for asker, recipient in directions if list_open_questions(book, asker, recipient)]


def explain_why_unread(book: AddressBook, address: str) -> str:
    """Return why an agent has not read its mail, or "" if no reason is known."""
    entry = book.find_entry(address)
    if entry is None:
        return "it is no longer in the list"
    machine = book.find_machine(address)
    fleet = machine.fleet
    now = machine.now()
    agent = entry.agent
    if can_mail_resume(fleet, agent, now):
        return "it will be resumed to read this"
    if explanation.has_session_ended(agent, now):
        return "it has ended"
    if agent.is_resting:
        return "it is stopped until its next prompt"
    if not agent.is_live(now):
        return "it is offline"
    # An agent that has asked by mail is blocked too, but reads its mail all the same.
    if entry.state in _BUSY_REASONS and (entry.state is not State.BLOCKED or agent.has_open_dialog(now)):
        return _BUSY_REASONS[entry.state]
    failure = notice_policy.find_stalled_mail(fleet, agent, now) or explanation.find_mail_notice_failure(fleet, agent)
    if failure:
        return failure.reason
    return "" if notice_policy.does_new_mail_start_turn(agent) else "a message does not wake it"


def describe_delivery(message: InboxMessage) -> str:
    """Describe each step, as in "Delivered, agent notified, read". Unknown steps are left out."""
    if message.kind is MessageKind.UNPARSED:
        return "In the inbox"
    if message.was_skipped:
        return "Delivered, never read"
    facts = ["Delivered"]
    if message.was_woken is YesNoUnknown.YES:
        facts.append("agent notified")
    elif message.was_woken is YesNoUnknown.NO:
        facts.append("agent not notified yet")
    facts.append("read" if message.read else "not read yet")
    return ", ".join(facts)
