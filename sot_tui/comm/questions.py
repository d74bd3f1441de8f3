"""Questions and answers between agents, sent as ordinary messages (docs/internals/departures.md).

A message has five fixed JSON keys (FRM-01), so a question's id and choices go at the start of the message text. A
question is open while it is in an inbox and the recipient has not recorded an answer to it. Reading questions takes no
lock and marks nothing as read. A file that cannot be read raises UnreadableError, and is never taken to mean
"unanswered".
"""

import re
from collections.abc import Iterator, Sequence

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
from sot_tui.comm import frames, inbox, inbox_pages, names
lazy from sot_tui.comm.home import CommHome

QUESTION = "question"
ANSWER = "answer"
UNANSWERED = "unanswered"
"""`ANSWER` and `UNANSWERED` are the two kinds of reply. Only an answer closes a question."""
NO_ANSWER = "its turn ended without an answer"
MAX_CHOICES = 9
MAX_CHOICE_CHARS = 200
MAX_TEXT_CHARS = 20_000
ID_PATTERN = "[0-9a-f]{8}"

_CHOICE = rf' [1-9]="((?:[^"\\\n]|\\.){{1,{MAX_CHOICE_CHARS}}})"'
_QUESTION_HEAD = rf"\[question ({ID_PATTERN})((?:{_CHOICE}){{0,{MAX_CHOICES}}})\] "
_ANSWER_HINT = "\n(To answer: "
_QUESTION_REMINDER = "\n(You asked: "
_SEARCH_BYTES = 1 << 22


class AgentToAgentQuestion(Record):
    """A question that the address `asker` sent to another agent, found in the inbox of the address `to`."""

    id: str
    asker: str
    to: str
    text: str
    choices: tuple[str, ...]
    since: float = 0.0
    line: int = 0
    read: bool = False

    @property
    def one_line_title(self) -> str:
        """The start of the question's text, on one line."""
        title = " ".join(self.text[:MAX_CHOICE_CHARS].split())
        return f"{title}…" if len(self.text) > MAX_CHOICE_CHARS else title

    @property
    def how_to_answer(self) -> str:
        """It holds for an agent with our tools, and for any other reader."""
        command = f"sot-tui answer {self.id} {'NUMBER, or ' if self.choices else ''}--text 'your words'"
        return f"call the sot tool answer, or without it run {command}"

    @property
    def body(self) -> str:
        """The question encoded as a message body."""
        escaped = (re.sub(r'["\\]', r"\\\g<0>", choice) for choice in self.choices)
        choices = "".join(f' {number}="{choice}"' for number, choice in enumerate(escaped, 1))
        return f"[question {self.id}{choices}] {self.text}{_ANSWER_HINT}{self.how_to_answer})"

    def parse_answer(self, text: str) -> QuestionReply:
        """Convert typed text into an answer to this question.

        If the text is the number of one of the choices, that choice is the answer. Any other text is a free-text
        answer.
        """
        numbered = {str(number): QuestionReply(ANSWER, choice, number) for number, choice in enumerate(self.choices, 1)}
        return numbered.get(text.strip(), QuestionReply(ANSWER, text))


class QuestionReply(Record):
    """A reply to a question that one agent asked another.

    It is either an answer, or a notice that the asked agent ended its turn without answering.
    """

    kind: str
    text: str
    choice: int | None = None

    def format_body(self, question: AgentToAgentQuestion) -> str:
        """Encode this reply as a message body."""
        choice = f" {self.choice}" if self.choice else ""
        return f"[{self.kind} {question.id}{choice}] {self.text}{_QUESTION_REMINDER}{question.one_line_title})"


def parse_question(line: bytes, handle: str) -> AgentToAgentQuestion | None:
    """Parse an inbox line as a question for `handle`. Return None if it is not one."""
    frame = frames.parse_inbox_line(line) if frames.is_message_addressed_to(line, handle) else None
    if frame is None:
        return None
    head = re.match(_QUESTION_HEAD, frame.msg)
    if not (head and names.is_file_safe_handle(frame.sender)):
        return None
    text = frame.msg[head.end() :].rsplit(_ANSWER_HINT, 1)[0]
    choices = parse_choices(frame.msg)
    since = parse_timestamp(frame.ts) or 0.0
    if len(text) <= MAX_TEXT_CHARS:
        return AgentToAgentQuestion(head[1], frame.sender, handle, text, choices, since)
    return None


def parse_choices(body: str) -> tuple[str, ...]:
    """Return the choices that a message offers. Only a question has any."""
    head = re.match(_QUESTION_HEAD, body)
    return tuple(re.sub(r"\\(.)", r"\1", choice) for choice in re.findall(_CHOICE, head[2])) if head else ()


def parse_replied_title(body: str) -> str | None:
    """Return the title of the question that a reply repeats."""
    kind, _, _ = split_message(body)
    _, reminder, title = body.rpartition(_QUESTION_REMINDER)
    return title.removesuffix(")") if reminder and kind in {ANSWER, UNANSWERED} else None


def split_message(body: str) -> tuple[str, str, str]:
    """Return a message's kind, the id of its question, and its text without our notes.

    For a plain message, the kind and the id are empty.
    """
    head = re.match(rf"\[({QUESTION}|{ANSWER}|{UNANSWERED}) ({ID_PATTERN})(?:(?:{_CHOICE})*| [1-9])\] ", body)
    if head is None:
        return "", "", body
    note = _ANSWER_HINT if head[1] == QUESTION else _QUESTION_REMINDER
    return head[1], head[2], body[head.end() :].rsplit(note, 1)[0]


def read_questions(home: CommHome, handle: str, *, recent: bool = False) -> dict[str, AgentToAgentQuestion]:
    """Return all questions in an inbox, answered or not, keyed by id and oldest first.

    If two questions have the same id, the older one is kept.
    """
    by_id = {}
    for entry in _search_inbox_newest_first(home, handle, b'"[question ', recent=recent):
        question = parse_question(entry.line, handle)
        if question:
            by_id[question.id] = question.replace(line=entry.number, read=entry.read)
    return dict(reversed(by_id.items()))


def read_open_questions(home: CommHome, handle: str) -> list[AgentToAgentQuestion]:
    """Return the recent questions to `handle` that have had no reply of any kind."""
    received = read_questions(home, handle, recent=True)
    replied = read_replied_question_ids(home, handle, (ANSWER, UNANSWERED)) if received else set()
    return [question for question in received.values() if question.id not in replied]


def find_reply(home: CommHome, question: AgentToAgentQuestion) -> QuestionReply | None:
    """Return the first answer to a question from the asker's inbox, or None if there is no reply yet.

    If there is no answer but there is a notice that the question went unanswered, return that notice. Only replies from
    the question's recipient count.
    """
    by_kind = {}
    for entry in _search_inbox_newest_first(home, question.asker, question.id.encode()):
        frame = frames.parse_inbox_line(entry.line)
        if frame is None or frame.sender != question.to or frame.to not in {question.asker, frames.PROMPT_COPY}:
            continue
        head = re.match(rf"\[({ANSWER}|{UNANSWERED}) {question.id}( [1-9])?\] ", frame.msg)
        if head:
            kind, choice = head.groups()
            text = frame.msg[head.end() :].rsplit(_QUESTION_REMINDER, 1)[0]
            # The search goes backwards, so the earliest reply of each kind is the one that stays.
            by_kind[kind] = QuestionReply(kind, text, int(choice) if choice else None)
    return by_kind.get(ANSWER) or by_kind.get(UNANSWERED)


def reply_log_path(home: CommHome, handle: str) -> str:
    """Return the path of the log of questions that the address `handle` has replied to, one `KIND ID` per line."""
    return f"{home.state_folder}/answered-{handle}.txt"


def read_replied_question_ids(home: CommHome, handle: str, kinds: Sequence[str] = (ANSWER,)) -> set[str]:
    """Return the ids of the questions that the address `handle` has replied to.

    `kinds` selects which replies count: by default answers, but not notices that a question went unanswered.
    """
    try:
        reply_log = (home.disk.read_if_exists(reply_log_path(home, handle)) or b"").decode(errors="replace")
    except OSError as error:
        raise UnreadableError(f"{reply_log_path(home, handle)} could not be read: {error.strerror}") from error
    return set(re.findall(rf"(?:{'|'.join(kinds)}) ({ID_PATTERN})\n", reply_log))


def _search_inbox_newest_first(
    home: CommHome, handle: str, needle: bytes, *, recent: bool = False
) -> Iterator[inbox_pages.InboxLine]:
    """Yield the inbox lines that contain `needle`. With `recent`, only the last `_SEARCH_BYTES` are searched."""
    end = None
    while end != 0:
        matches = inbox_pages.search_inbox_backwards(home, handle, end, _SEARCH_BYTES, lambda line: needle in line)
        if isinstance(matches, inbox.InboxReadFailed):
            raise UnreadableError(f"the inbox of @{handle} could not be read: {matches.why}")
        yield from reversed(matches.lines)
        end = 0 if recent else matches.start
