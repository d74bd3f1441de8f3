"""`sot-tui answer`: give one answer to what `sot-tui needs` lists. Whether this process may is the engine's to say."""

from __future__ import annotations

import os
import re

from sot_tui.base import options
from sot_tui.base.errors import Exit
from sot_tui.base.text import visible
from sot_tui.comm.home import home_here
from sot_tui.verbs.shared.console import answer, misused
from sot_tui.wire.own_engine import OwnEngine

USAGE = """\
Examples:
  sot-tui answer 3fa9c210 1                         choose the first answer
  sot-tui answer 3fa9c210 1,3                       choose several, if the question allows it
  sot-tui answer 3fa9c210 --text 'use make test'    deny a permission with a reason, or write your own answer

Usage: sot-tui answer ID NUMBER[,NUMBER...]
       sot-tui answer ID --text WORDS

sot-tui needs lists the IDs. Only you can answer: agents, and shells started from the dashboard, cannot.
The exit code is 1 if the answer was not used, for example because it was already answered in the terminal.
"""


def main(argv: list[str]) -> int:
    """Answer; the exit code is 0, 1 (not given) or 2 (usage)."""
    given = options.read(argv, USAGE)
    values, words, wrong = given.values, given.words, given.wrong
    text, choice = values.get("--text", ""), " ".join(words[1:]).replace(",", " ").split()
    by_number = not values and re.fullmatch(r" *[0-9]{1,4}( *, *[0-9]{1,4})* *", " ".join(words[1:]))
    if wrong or not (by_number or (len(words) == 1 and text.strip())):
        return misused(USAGE, f"sot-tui answer: {wrong or 'give an id, and either a number or --text'}")
    numbers = [int(word) for word in choice]
    outcome = OwnEngine(home_here(), os.environ).do("answer_need", id=words[0].lower(), numbers=numbers, text=text)
    answer(visible(outcome["sentence"]))
    return Exit.OK
