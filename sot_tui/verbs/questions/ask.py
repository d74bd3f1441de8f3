"""`sot-tui ask`: send a question that stays open until it is answered."""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base import options
from sot_tui.base.errors import Exit, Refused
from sot_tui.comm import questions, registry
from sot_tui.comm.home import Home, home_here
from sot_tui.session import identity, operators, routes
from sot_tui.verbs.questions import wait
from sot_tui.verbs.send import recipient
from sot_tui.verbs.shared.console import answer, failed, misused, say_json, tell, who_am_i
from sot_tui.wire.own_engine import OwnEngine

USAGE = """\
Examples:
  sot-tui ask @Docs-box 'which branch?' --choice main --choice v2    ask an agent, and print the question's ID
  sot-tui ask @operator 'ship it?' --choice yes --choice no          ask the user at this machine
  sot-tui ask @Docs-box 'which port?' --wait --timeout 300           wait for the answer, and print it

Usage: sot-tui ask @HANDLE QUESTION... [--choice TEXT] [--wait] [--timeout SECS] [--json]

Give --choice up to nine times. The answer comes as a message, so an agent can end its turn and be woken by it.
With --wait, the output and exit codes are those of sot-tui wait.
"""

NOBODY = (
    "nobody is there: no dashboard is open, and no daemon takes answers from a phone (sot-tui notify answers on); "
    "nothing was sent"
)


def main(argv: list[str]) -> int:
    """Ask; the exit code is 0, 1 (not sent) or 2 (usage), or that of the wait."""
    given = options.read(argv, USAGE)
    target, text = recipient(given.words), " ".join(given.words[1:]).strip()
    choices = tuple(" ".join(value.split()) for name, value in given.options if name == "--choice")
    if wrong := given.wrong or _wrong(given, target, text, choices):
        return misused(USAGE, f"sot-tui ask: {wrong}")
    home, seconds = home_here(), wait.timeout_of(given)
    here = who_am_i(home)
    if (fault := identity.sender_fault(here)) or isinstance(here.book, registry.Unread):
        return failed(f"FAILED -> {target}: {fault}")
    to, person = wait.addressed(home, here.book, target)
    if to == here.name:
        return failed(f"FAILED -> @{to}: a session cannot ask itself")
    is_agents = wait.means_person(target) and not operators.has(home, to)
    if is_agents or (to == person and not _is_there(home, here.book, person)):
        return failed(f"FAILED -> @{to}: {NOBODY}")
    asked = questions.Question(os.urandom(4).hex(), here.name, to, text, choices)
    registry.touch(home, here.name)  # first: the answer may come at once, and needs a live name
    sent = routes.send(home, here.name, here.project.repo, to, asked.body)
    tell(*sent.note.splitlines())
    if isinstance(sent, routes.Failed):
        return failed(sent.sentence, advise=True)
    if given.has("--wait"):
        tell(f"asked @{to} (question {asked.id}); waiting for up to {seconds:g} s")
        return wait.Wait(home, to, asked, here.name).report(seconds, as_json=given.has("--json"))
    if given.has("--json"):
        say_json({"id": asked.id, "from": here.name, "to": to, "choices": choices})
    else:
        answer(asked.id)
    return Exit.OK


def _wrong(given: options.Given, target: str, text: str, choices: tuple[str, ...]) -> str:
    if not (target and text):
        return "give @HANDLE and a question"
    if len(text) > questions.TEXT_CHARS:
        return f"a question has up to {questions.TEXT_CHARS:,} characters; put the rest in a file"
    if len(choices) > questions.MOST_CHOICES or len(set(choices)) < len(choices):
        return f"give up to {questions.MOST_CHOICES} choices, all different"
    if not all(0 < len(choice) <= questions.CHOICE_CHARS for choice in choices):
        return f"a choice has 1 to {questions.CHOICE_CHARS} characters"
    return "--timeout needs --wait" if given.has("--timeout") and not given.has("--wait") else ""


def _is_there(home: Home, book: registry.Registry, person: str) -> bool:
    """Tell whether a question would reach the person: their name stays live for minutes after the last window."""
    is_live, engine = registry.is_live(book.entry(person), home.clock.now()), OwnEngine(home, os.environ)
    if is_live and operators.has(home, person):
        with suppress(Refused):  # an older or busy daemon: the name is all there is to go by
            return bool(engine.endpoint and ((by := engine.ask("tui.person"))["window"] or by["phone"]))
    return is_live
