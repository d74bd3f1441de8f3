"""`sot-tui answer`: answer a question sent to this session, or a request listed by `sot-tui needs`.

The engine decides whether this process may answer on the user's behalf.
"""

from __future__ import annotations

import os
import re

from sot_tui.agents.doors.effects import NO_NUMBER
from sot_tui.base import options
from sot_tui.base.errors import Exit, Refused
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import visible
from sot_tui.comm import questions, registry
from sot_tui.comm.home import Home, home_here
from sot_tui.session import identity, operators, replying
from sot_tui.verbs.shared.console import answer, misused
from sot_tui.wire.own_engine import NO_ENGINE, OwnEngine

if TYPE_CHECKING:
    from typing import Any

USAGE = """\
Examples:
  sot-tui answer 3fa9c210 1                         choose the first answer
  sot-tui answer 3fa9c210 0                         say no to a permission, or decline a choice
  sot-tui answer 3fa9c210 1,3                       choose several, if the question allows it
  sot-tui answer 3fa9c210 the one from Monday       answer a question in your own words
  sot-tui answer 3fa9c210 --text 'use make test'    send exactly these words; this denies a permission, with a reason

Usage: sot-tui answer ID NUMBER[,NUMBER...]
       sot-tui answer ID WORDS...
       sot-tui answer ID --text WORDS

sot-tui needs lists what waits for you. Only you can answer that: agents, and shells started from the dashboard, cannot.
An agent answers the questions that were sent to it with sot-tui ask; the ID is in the message.
The exit code is 1 if the answer was not used, for example because the ID is unknown or already answered.
"""


def main(argv: list[str]) -> int:
    """Submit the answer. Exit codes: 0, 1 (answer not used), 2 (usage)."""
    args = options.read(argv, USAGE)
    text, words = args.values.get("--text", ""), " ".join(args.words[1:])
    if args.wrong or not args.words or not (text + words).strip() or (words and args.values):
        return misused(USAGE, f"sot-tui answer: {args.wrong or 'give an id, and either a number, words or --text'}")
    home, request_id = home_here(), args.words[0].strip().lower()
    caller = identity.who_am_i(home, os.environ, identity.working_folder())
    is_session = not identity.sender_fault(caller) and not operators.has(home, caller.name)
    if is_session and (question := questions.put_to(home, caller.name).get(request_id)):
        reply = question.meaning(words) if words else questions.Reply(questions.ANSWER, text)
        answer(visible(replying.send(home, os.environ, caller.project.repo, question, reply)))
        registry.touch(home, caller.name)
        return Exit.OK
    try:
        return _for_person(home, request_id, words, text)
    except Refused as refused:
        if is_session and refused.sentence.startswith((NO_ENGINE, "only a person")):
            no_question = f"@{caller.name} was asked no question with the id {request_id[:40]}"
            raise Refused(f"{no_question}; if it is from sot-tui needs: {refused.sentence}") from refused
        raise


def _for_person(home: Home, need_id: str, words: str, text: str) -> int:
    engine = OwnEngine(home, os.environ)
    by_number = re.fullmatch(r" *(0|[1-9][0-9]{0,3})( *, *[0-9]{1,4})* *", words)
    numbers = [int(word) for word in words.split(",")] if by_number else []
    if numbers == [NO_NUMBER] and any(_is_open_question(need, need_id) for need in engine.needs()["needs"]):
        numbers, text = [], words  # the 0 is a literal answer, as to "How many retries?"
    elif words and not numbers:
        # Free text denies a permission, which is not what `answer ID yes` means.
        if any((need["id"], need["kind"]) == (need_id, "permission") for need in engine.needs()["needs"]):
            return misused(USAGE, "sot-tui answer: a permission takes a number, or --text to deny it with a reason")
        text = words
    answer(visible(engine.do("answer_need", id=need_id, numbers=numbers, text=text)["sentence"]))
    return Exit.OK


def _is_open_question(need: dict[str, Any], need_id: str) -> bool:
    return (need["id"], need["kind"], need["answers"]) == (need_id, "question", []) and bool(need["words"])
