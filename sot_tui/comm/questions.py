"""Questions and their answers as ordinary mail (decision 0050).

A frame has five fixed keys (FRM-01), so id and choices stand at the start of the body. A question is open while it is
in an inbox and its reader has left no mark for it. Looking takes no lock and moves no cursor; what cannot be read
raises Unreadable, and never counts as unanswered.
"""

from __future__ import annotations

import re

from sot_tui.base.clock import seconds_of
from sot_tui.base.errors import Unreadable
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import frames, inbox, inbox_pages, names

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from sot_tui.comm.home import Home

ANSWER, UNANSWERED = "answer", "unanswered"
"""The two kinds of reply, and of mark. Only the first closes a question."""
NO_ANSWER = "its turn ended without an answer"
MOST_CHOICES, CHOICE_CHARS, TEXT_CHARS = 9, 200, 20_000
ID = "[0-9a-f]{8}"

_CHOICE = rf' [1-9]="((?:[^"\\\n]|\\.){{1,{CHOICE_CHARS}}})"'
_HOW, _ABOUT = "\n(To answer: ", "\n(You asked: "
_STRETCH_BYTES = 1 << 22


class Question(NamedTuple):
    """One question in the inbox of `to`."""

    id: str
    asker: str
    to: str
    text: str
    choices: tuple[str, ...]
    since: float = 0.0
    line: int = 0
    read: bool = False

    @property
    def title(self) -> str:
        """Its beginning, on one line."""
        return " ".join(self.text[:CHOICE_CHARS].split()) + "…" * (len(self.text) > CHOICE_CHARS)

    @property
    def command(self) -> str:
        """What answers it."""
        return f"sot-tui answer {self.id} {'NUMBER, or ' if self.choices else ''}--text 'your words'"

    @property
    def body(self) -> str:
        """The message that asks it."""
        escaped = (re.sub(r'["\\]', r"\\\g<0>", choice) for choice in self.choices)
        choices = "".join(f' {number}="{choice}"' for number, choice in enumerate(escaped, 1))
        return f"[question {self.id}{choices}] {self.text}{_HOW}{self.command})"

    def meaning(self, words: str) -> Reply:
        """Return the choice whose number these words are, if there is one, else the words themselves."""
        numbered = {str(number): Reply(ANSWER, choice, number) for number, choice in enumerate(self.choices, 1)}
        return numbered.get(words.strip(), Reply(ANSWER, words))


class Reply(NamedTuple):
    """What an asker is told."""

    kind: str
    text: str
    choice: int | None = None

    def body(self, asked: Question) -> str:
        """Return the message that says it."""
        return f"[{self.kind} {asked.id}{f' {self.choice}' if self.choice else ''}] {self.text}{_ABOUT}{asked.title})"


def question_in(line: bytes, handle: str) -> Question | None:
    """Return the question that a line of a handle's inbox puts to it, if it does."""
    frame = frames.parse_line(line) if frames.counts(line, handle) else None
    head = frame and re.match(rf"\[question ({ID})((?:{_CHOICE}){{0,{MOST_CHOICES}}})\] ", frame.msg)
    if not (frame and head and names.is_file_safe(frame.sender)):
        return None
    text = frame.msg[head.end() :].rsplit(_HOW, 1)[0]
    choices = tuple(re.sub(r"\\(.)", r"\1", choice) for choice in re.findall(_CHOICE, head[2]))
    since = seconds_of(frame.ts) or 0.0
    return Question(head[1], frame.sender, handle, text, choices, since) if len(text) <= TEXT_CHARS else None


def put_to(home: Home, handle: str, *, recent: bool = False) -> dict[str, Question]:
    """Return the questions in an inbox by id, open or not, oldest first. A later line cannot take over an id."""
    found = {}
    for one in _newest_first(home, handle, b'"[question ', recent=recent):
        if asked := question_in(one.line, handle):
            found[asked.id] = asked._replace(line=one.number, read=one.read)
    return dict(reversed(found.items()))


def reply_to(home: Home, asked: Question) -> Reply | None:
    """Return the first answer in the asker's inbox, else the word that there is none. Only who was asked counts."""
    found = {}
    for one in _newest_first(home, asked.asker, asked.id.encode()):
        frame = frames.parse_line(one.line)
        head = frame and re.match(rf"\[({ANSWER}|{UNANSWERED}) {asked.id}( [1-9])?\] ", frame.msg)
        if frame and head and (frame.sender, frame.to) == (asked.to, asked.asker):
            found[head[1]] = Reply(head[1], frame.msg[head.end() :].rsplit(_ABOUT, 1)[0], int(head[2] or 0) or None)
    return found.get(ANSWER) or found.get(UNANSWERED)


def marks_file(home: Home, handle: str) -> str:
    """Return the path of a handle's marks: a line `KIND ID` for each reply that it has sent."""
    return f"{home.scratch}/answered-{handle}.txt"


def marked(home: Home, handle: str, kinds: Sequence[str] = (ANSWER,)) -> set[str]:
    """Return the ids to which a handle has sent a reply of these kinds."""
    try:
        marks = home.disk.read(marks_file(home, handle)).decode(errors="replace")
    except FileNotFoundError:
        return set()
    except OSError as error:
        raise Unreadable(f"{marks_file(home, handle)} could not be read: {error.strerror}") from error
    return set(re.findall(rf"(?:{'|'.join(kinds)}) ({ID})\n", marks))


def _newest_first(home: Home, handle: str, sign: bytes, *, recent: bool = False) -> Iterator[inbox_pages.PeekedLine]:
    end = None
    while end != 0:
        stretch = inbox_pages.look_back(home, handle, end, _STRETCH_BYTES, lambda line: sign in line)
        if isinstance(stretch, inbox.Failed):
            raise Unreadable(f"the inbox of @{handle} could not be read: {stretch.why}")
        yield from reversed(stretch.lines)
        end = 0 if recent else stretch.start
