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
    """Send the question. Exit codes: 0, 1 (not sent), 2 (usage), or with `--wait` those of `sot-tui wait`."""
    args = options.read(argv, USAGE)
    target, text = recipient(args.words), " ".join(args.words[1:]).strip()
    choices = tuple(" ".join(value.split()) for name, value in args.options if name == "--choice")
    if error := args.wrong or _wrong(args, target, text, choices):
        return misused(USAGE, f"sot-tui ask: {error}")
    home, seconds = home_here(), wait.timeout_of(args)
    caller = who_am_i(home)
    if (refusal := identity.sender_fault(caller)) or isinstance(caller.book, registry.Unread):
        return failed(f"FAILED -> {target}: {refusal}")
    to, user = wait.addressed(home, caller.book, target)
    if to == caller.name:
        return failed(f"FAILED -> @{to}: a session cannot ask itself")
    no_user_inbox = wait.means_person(target) and not operators.has(home, to)
    if no_user_inbox or (to == user and not _is_there(home, caller.book, user)):
        return failed(f"FAILED -> @{to}: {NOBODY}")
    question = questions.Question(os.urandom(4).hex(), caller.name, to, text, choices)
    registry.touch(home, caller.name)  # before sending: the answer may come at once, and needs a live handle
    sent = routes.send(home, caller.name, caller.project.repo, to, question.body)
    tell(*sent.note.splitlines())
    if isinstance(sent, routes.Failed):
        return failed(sent.sentence, advise=True)
    if args.has("--wait"):
        tell(f"asked @{to} (question {question.id}); waiting for up to {seconds:g} s")
        return wait.Wait(home, to, question, caller.name).report(seconds, as_json=args.has("--json"))
    if args.has("--json"):
        say_json({"id": question.id, "from": caller.name, "to": to, "choices": choices})
    else:
        answer(question.id)
    return Exit.OK


def _wrong(args: options.Given, target: str, text: str, choices: tuple[str, ...]) -> str:
    if not (target and text):
        return "give @HANDLE and a question"
    if len(text) > questions.TEXT_CHARS:
        return f"a question has up to {questions.TEXT_CHARS:,} characters; put the rest in a file"
    if len(choices) > questions.MOST_CHOICES or len(set(choices)) < len(choices):
        return f"give up to {questions.MOST_CHOICES} choices, all different"
    if not all(0 < len(choice) <= questions.CHOICE_CHARS for choice in choices):
        return f"a choice has 1 to {questions.CHOICE_CHARS} characters"
    return "--timeout needs --wait" if args.has("--timeout") and not args.has("--wait") else ""


def _is_there(home: Home, snapshot: registry.Registry, user: str) -> bool:
    """Return whether a question would reach the user.

    The registry is not enough: the user's handle stays live for minutes after the last dashboard closes.
    """
    is_live, engine = registry.is_live(snapshot.entry(user), home.clock.now()), OwnEngine(home, os.environ)
    if is_live and operators.has(home, user):
        with suppress(Refused):  # an older or busy daemon: fall back to the registry
            return bool(engine.endpoint and ((presence := engine.ask("tui.person"))["window"] or presence["phone"]))
    return is_live
