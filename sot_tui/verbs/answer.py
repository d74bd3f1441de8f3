"""`sot-tui answer`: answer a question to this session, or what `sot-tui needs` lists.

Whether this process may answer for the person is the engine's to say.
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
    """Answer; the exit code is 0, 1 (not given) or 2 (usage)."""
    given = options.read(argv, USAGE)
    text, words = given.values.get("--text", ""), " ".join(given.words[1:])
    if given.wrong or not given.words or not (text + words).strip() or (words and given.values):
        return misused(USAGE, f"sot-tui answer: {given.wrong or 'give an id, and either a number, words or --text'}")
    home, name = home_here(), given.words[0].strip().lower()
    here = identity.who_am_i(home, os.environ, identity.working_folder())
    is_session = not identity.sender_fault(here) and not operators.has(home, here.name)
    if is_session and (asked := questions.put_to(home, here.name).get(name)):
        reply = asked.meaning(words) if words else questions.Reply(questions.ANSWER, text)
        answer(visible(replying.send(home, os.environ, here.project.repo, asked, reply)))
        registry.touch(home, here.name)
        return Exit.OK
    try:
        return _for_person(home, name, words, text)
    except Refused as refused:
        if is_session and refused.sentence.startswith((NO_ENGINE, "only a person")):
            mine = f"@{here.name} was asked no question with the id {name[:40]}"
            raise Refused(f"{mine}; if it is from sot-tui needs: {refused.sentence}") from refused
        raise


def _for_person(home: Home, name: str, words: str, text: str) -> int:
    engine = OwnEngine(home, os.environ)
    by_number = re.fullmatch(r" *(0|[1-9][0-9]{0,3})( *, *[0-9]{1,4})* *", words)
    numbers = [int(word) for word in words.split(",")] if by_number else []
    if numbers == [NO_NUMBER] and any(_is_open_question(need, name) for need in engine.needs()["needs"]):
        numbers, text = [], words  # "How many retries?"
    elif words and not numbers:
        # Words deny a permission, which is not what `answer ID yes` means.
        if any((need["id"], need["kind"]) == (name, "permission") for need in engine.needs()["needs"]):
            return misused(USAGE, "sot-tui answer: a permission takes a number, or --text to deny it with a reason")
        text = words
    answer(visible(engine.do("answer_need", id=name, numbers=numbers, text=text)["sentence"]))
    return Exit.OK


def _is_open_question(need: dict[str, Any], name: str) -> bool:
    return (need["id"], need["kind"], need["answers"]) == (name, "question", []) and bool(need["words"])
