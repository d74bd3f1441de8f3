"""`sot-tui answer`: give one answer to what `sot-tui needs` lists. Whether this process may is the engine's to say."""

from __future__ import annotations

import os
import re

from sot_tui.base.errors import Exit
from sot_tui.base.text import visible
from sot_tui.comm.home import home_here
from sot_tui.verbs.shared.console import answer, misused, named
from sot_tui.wire.own_engine import OwnEngine

USAGE = """\
Examples:
  sot-tui answer 3fa9c210 1                         give the first of its answers
  sot-tui answer 3fa9c210 1,3                       several, where a question allows that
  sot-tui answer 3fa9c210 --text 'use make test'    refuse a permission with a reason, or answer a question in words

Usage: sot-tui answer ID NUMBER[,NUMBER...]
       sot-tui answer ID --text WORDS

sot-tui needs shows the ids. Only you can answer: the command is refused in a row and below an agent.
The exit code is 1 when the answer was not given, for example because the terminal was first.
"""


def main(argv: list[str]) -> int:
    """Answer; the exit code is 0, 1 (not given) or 2 (usage)."""
    values, words, wrong = named(argv, ("--text",))
    text, choice = values.get("--text", ""), words[1:]
    by_number = len(choice) == 1 and not values and re.fullmatch(r"[0-9]{1,4}(,[0-9]{1,4})*", choice[0])
    if wrong or not (by_number or (len(words) == 1 and text.strip())):
        return misused(USAGE, f"sot-tui answer: {wrong or 'give an id, and either a number or --text'}")
    numbers = [int(word) for word in choice[0].split(",")] if choice else []
    outcome = OwnEngine(home_here(), os.environ).do("answer_need", id=words[0].lower(), numbers=numbers, text=text)
    answer(visible(outcome["sentence"]))
    return Exit.OK
