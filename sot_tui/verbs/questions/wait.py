"""`sot-tui wait`: wait for an answer or the end of a turn, by the evidence that the list goes by.

It always ends, wakes nobody and moves no cursor. Its one write keeps the asker's own name live, because an answer
cannot be delivered to a stale one.
"""

from __future__ import annotations

import gc
import os
import re

from sot_tui.base import config, options, paths, typed_values
from sot_tui.base.errors import Misuse, Refused
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import visible
from sot_tui.comm import inbox, names, questions, registry
from sot_tui.comm.home import Home, home_here
from sot_tui.fleet import from_registry, look, notice_policy, prompts, state as rules
from sot_tui.fleet.values import State
from sot_tui.session import handle_spelling
from sot_tui.verbs.shared import agent_folder
from sot_tui.verbs.shared.console import answer, misused, say_json, who_am_i

if TYPE_CHECKING:
    from sot_tui.fleet.values import Agent, Fleet

USAGE = """\
Examples:
  sot-tui wait @Docs-box --done --timeout 900             wait until its turn is over
  sot-tui wait @Docs-box --reply 3fa9c210 --timeout 60    wait for the answer to a question, and print it

Usage: sot-tui wait @HANDLE [--done | --reply ID] [--timeout SECS] [--json]

The defaults are --done and 600 seconds; --timeout 0 checks once. Waiting wakes nobody and marks no message as read.
Exit codes: 0 answered or done; 1 ended, failed or unanswered; 4 blocked (it prints what the agent asks); 124 timed out.
"""

CODES = {"answered": 0, "done": 0, "ended": 1, "failed": 1, "unanswered": 1, "blocked": 4, "timeout": 124}
INBOX_SECS, STATE_SECS, STAMP_SECS = 0.1, 1.0, 60.0


class End(NamedTuple):
    """How a wait ends."""

    outcome: str
    text: str
    choice: int | None = None


def main(argv: list[str]) -> int:
    """Wait; the exit code is one of `CODES`, or 2 (usage)."""
    given = options.read(argv, USAGE)
    if given.wrong or len(given.words) != 1 or (given.has("--done") and given.has("--reply")):
        return misused(USAGE, f"sot-tui wait: {given.wrong or 'give one @HANDLE, and either --done or --reply ID'}")
    home, seconds = home_here(), timeout_of(given)
    book = registry.read(home)
    if isinstance(book, registry.Unread):
        raise Refused(f"the registry could not be read: {book.why}")
    if not given.has("--reply") and (listed := _wait_for_listed(home, book, given.words[0])):
        return listed.report(seconds, as_json=given.has("--json"))
    (handle, _), asked, own = addressed(home, book, given.words[0]), None, ""
    if given.has("--reply"):
        name, own = given.values["--reply"].strip().lower(), who_am_i(home).name
        asked = questions.put_to(home, handle).get(name)
        is_far = own and handle not in book.agents and os.path.lexists(paths.topology_file(os.environ))
        if not asked and not (is_far and re.fullmatch(questions.ID, name)):
            raise Refused(f"@{handle} was asked no question with the id {name[:40]}")
        asked = asked or questions.Question(name, own, handle, "", ())
    return Wait(home, handle, asked, own).report(seconds, as_json=given.has("--json"))


def _wait_for_listed(home: Home, book: registry.Registry, word: str) -> Wait | None:
    """Return a wait for the agent that is listed under a name; None if that is an address, or nobody's."""
    name = handle_spelling.listed(home, book, word)
    if name in book.agents or means_person(word):
        return None
    fleet = look.states(home, os.environ, config.read(os.environ, home.disk), book)
    if not agent_folder.candidates(home, fleet, name):
        return None
    agent = agent_folder.named(home, fleet, name)
    if not agent.label:
        return Wait(home, agent.handle, None, "")
    session = rules.session_of(fleet, agent)
    return UnjoinedWait(home, name, agent.handle, session.id if session else "")


def timeout_of(given: options.Given) -> float:
    """Return the seconds to wait; raises Misuse."""
    said = given.values.get("--timeout", "600").strip()
    if not re.fullmatch(r"[0-9]{1,9}|[0-9]{0,9}\.[0-9]+", said):
        raise Misuse(f"--timeout takes a number of seconds, not '{said[:40]}'")
    return float(said)


def addressed(home: Home, book: registry.Registry, word: str) -> tuple[str, str]:
    """Return the handle that a word means, and the person's, for which `@operator` is short; raises Refused."""
    person = from_registry.operator(names.declared_host(os.environ, home.procs), config.read(os.environ, home.disk))
    handle = person if person and means_person(word) else handle_spelling.listed(home, book, word)
    if not names.is_file_safe(handle):
        raise Refused(names.not_a_handle(handle))
    return handle, person


def means_person(word: str) -> bool:
    """Tell whether a word is `@operator`, which no agent takes over by its name."""
    return typed_values.handle(word).lower() == "operator"


class Wait:
    """One wait for a handle: for its reply to `asked`, or else for the end of its turn. `own` is who waits."""

    def __init__(self, home: Home, handle: str, asked: questions.Question | None, own: str) -> None:
        self._home, self._handle, self._asked, self._own = home, handle, asked, own
        self._settings = config.read(os.environ, home.disk)
        self._state = "not known"

    def report(self, seconds: float, *, as_json: bool) -> int:
        """Wait, print how it ended, and return the exit code."""
        gc.enable()  # verbs run without it, as most end at once
        end, name = self._end(seconds), self._asked.id if self._asked else None
        if as_json:
            say_json({"handle": self._address(), "id": name, **end._asdict()})
        elif end.outcome == "answered":
            answer(end.text)
        else:
            said = ": ".join(filter(None, (f"@{self._handle}", end.outcome, visible(end.text))))
            answer(said + (f" (question {name} is still open)" if name else ""))
        return CODES[end.outcome]

    def _address(self) -> str | None:
        return self._handle

    def _end(self, seconds: float) -> End:
        home, asked, began = self._home, self._asked, self._home.clock.monotonic()
        look_at = stamp_at = 0.0
        seen = None
        while True:
            waited, end = home.clock.monotonic() - began, None
            if waited >= min(look_at, seconds):
                end, look_at = self._by_state(), waited + STATE_SECS
            # After the state: an agent that answers and then ends has answered.
            if asked and (stamp := inbox.mailbox_stamp(home, asked.asker)) != seen:
                seen, reply = stamp, questions.reply_to(home, asked)
                if reply:
                    return End("answered" if reply.kind == questions.ANSWER else "unanswered", reply.text, reply.choice)
            if end or waited >= seconds:
                return end or End("timeout", f"waited {seconds:g} s; status: {self._state}")
            if asked and asked.asker == self._own and waited >= stamp_at:
                stamp_at = waited + min(STAMP_SECS, registry.live_secs() / 3)
                registry.touch(home, self._own)
            home.clock.sleep(min(INBOX_SECS, seconds - waited))

    def _by_state(self) -> End | None:
        book = registry.read(self._home)
        if isinstance(book, registry.Unread):
            self._state = "not known, as the registry cannot be read"
            return None
        return self._look(book)

    def _look(self, book: registry.Registry) -> End | None:
        home = self._home
        if self._handle not in book.agents:
            is_far = self._asked and not home.disk.exists(home.inbox(self._handle))
            return None if is_far else End("ended", "it is not in the list")
        unread = look.mail(home, self._handle, locked=False).unread  # first: whoever has read it since is at work
        fleet = look.states(home, os.environ, self._settings, book)
        one = fleet.agents[self._handle]
        is_woken = unread and (notice_policy.is_typed(fleet, one) or one.handle in notice_policy.reachable(fleet))
        return self._after_queue(fleet, one, turn_is_due=bool(is_woken))

    def _after_queue(self, fleet: Fleet, one: Agent, *, turn_is_due: bool) -> End | None:
        queue = prompts.queue_of(fleet, one)
        end = self._weighed(fleet, one, turn_is_due=turn_is_due)
        return None if end and end.outcome == "done" and queue.prompts and not queue.paused else end

    def _weighed(self, fleet: Fleet, one: Agent, *, turn_is_due: bool) -> End | None:
        now = self._home.clock.now()
        shown, known = rules.derive(fleet, one, now), rules.evidence_of(fleet, one)
        self._state = ": ".join(filter(None, (shown.word, "it has unread messages" if turn_is_due else shown.summary)))
        if shown.state is State.YOU:
            self._state = "no answer yet"
            return None if rules.is_live(fleet, one, now) else End("ended", "nobody is there")
        if shown.state in {State.ENDED, State.STALE}:
            return End("ended", shown.summary)
        if shown.state in {State.DONE, State.IDLE} and not (self._asked or turn_is_due):
            return End("done", shown.summary)
        if known.link.gone and not known.spoken.state:  # the list still shows what its last turn left
            return End("ended", "its session has ended")
        if turn_is_due and not (known.spoken.asks or known.screen.asks):
            return None
        outcome = {State.BLOCKED: "blocked", State.ERROR: "failed", State.INTERRUPTED: "failed"}.get(shown.state)
        return End(outcome, shown.summary) if outcome else None


class UnjoinedWait(Wait):
    """A wait for an agent without an address. It follows the agent if that joins meanwhile."""

    def __init__(self, home: Home, name: str, key: str, session_id: str) -> None:
        super().__init__(home, name, None, "")
        self._key, self._session_id = key, session_id

    def _address(self) -> str | None:
        return None

    def _look(self, book: registry.Registry) -> End | None:
        fleet = look.states(self._home, os.environ, self._settings, book)
        keys = (self._key, *(key for key, session in fleet.sessions.items() if session.id == self._session_id))
        agent = next(filter(None, (rules.line_of(fleet, key) for key in keys)), None)
        return self._after_queue(fleet, agent, turn_is_due=False) if agent else End("ended", "it is not in the list")
