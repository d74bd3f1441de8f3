"""`sot-tui wait`: wait for an answer or the end of a turn, using the same evidence as the dashboard.

It always has a timeout, wakes no agent and moves no cursor. Its only write keeps the asker's handle live, because an
answer cannot be delivered to a stale handle.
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
    outcome: str
    text: str
    choice: int | None = None


def main(argv: list[str]) -> int:
    """Wait and print the outcome. The exit code is one of `EXIT_CODES`, or 2 (usage)."""
    args = options.read(argv, USAGE)
    if args.wrong or len(args.words) != 1 or (args.has("--done") and args.has("--reply")):
        return misused(USAGE, f"sot-tui wait: {args.wrong or 'give one @HANDLE, and either --done or --reply ID'}")
    home, seconds = home_here(), timeout_of(args)
    snapshot = registry.read(home)
    if isinstance(snapshot, registry.Unread):
        raise Refused(f"the registry could not be read: {snapshot.why}")
    if not args.has("--reply") and (listed := _wait_for_listed(home, snapshot, args.words[0])):
        return listed.report(seconds, as_json=args.has("--json"))
    (handle, _), question, own_handle = addressed(home, snapshot, args.words[0]), None, ""
    if args.has("--reply"):
        name, own_handle = args.values["--reply"].strip().lower(), who_am_i(home).name
        question = questions.put_to(home, handle).get(name)
        is_remote = own_handle and handle not in snapshot.agents and os.path.lexists(paths.topology_file(os.environ))
        if not question and not (is_remote and re.fullmatch(questions.ID, name)):
            raise Refused(f"@{handle} was asked no question with the id {name[:40]}")
        question = question or questions.Question(name, own_handle, handle, "", ())
    return Wait(home, handle, question, own_handle).report(seconds, as_json=args.has("--json"))


def _wait_for_listed(home: Home, snapshot: registry.Registry, target: str) -> Wait | None:
    """Return a waiter for the agent with this display name, or None if the name is a handle or unknown."""
    name = handle_spelling.listed(home, snapshot, target)
    if name in snapshot.agents or means_person(target):
        return None
    fleet = look.states(home, os.environ, config.read(os.environ, home.disk), snapshot)
    if not agent_folder.candidates(home, fleet, name):
        return None
    agent = agent_folder.named(home, fleet, name)
    if not agent.label:
        return Wait(home, agent.handle, None, "")
    session = rules.session_of(fleet, agent)
    return UnjoinedWait(home, name, agent.handle, session.id if session else "")


def timeout_of(args: options.Given) -> float:
    """Return `--timeout` in seconds. Raises Misuse if it is not a number."""
    text = args.values.get("--timeout", "600").strip()
    if not re.fullmatch(r"[0-9]{1,9}|[0-9]{0,9}\.[0-9]+", text):
        raise Misuse(f"--timeout takes a number of seconds, not '{text[:40]}'")
    return float(text)


def addressed(home: Home, snapshot: registry.Registry, target: str) -> tuple[str, str]:
    """Return the recipient's handle and the user's handle. Raises Refused for an invalid handle.

    `@operator` is short for the user's handle.
    """
    user = from_registry.operator(names.declared_host(os.environ, home.procs), config.read(os.environ, home.disk))
    handle = user if user and means_person(target) else handle_spelling.listed(home, snapshot, target)
    if not names.is_file_safe(handle):
        raise Refused(names.not_a_handle(handle))
    return handle, user


def means_person(name: str) -> bool:
    """Return whether `name` is `@operator`, which always means the user, even if an agent has that name."""
    return typed_values.handle(name).lower() == "operator"


class Wait:
    """Waits for an agent to answer a question or, without a question, to finish its turn.

    `own_handle` is the handle of the waiting session.
    """

    def __init__(self, home: Home, handle: str, question: questions.Question | None, own_handle: str) -> None:
        self._home, self._handle, self._asked, self._own = home, handle, question, own_handle
        self._settings = config.read(os.environ, home.disk)
        self._state = "not known"

    def report(self, seconds: float, *, as_json: bool) -> int:
        """Wait, print the outcome, and return the exit code."""
        gc.enable()  # subcommands start with it disabled, as most exit at once
        result, question_id = self._end(seconds), self._asked.id if self._asked else None
        if as_json:
            say_json({"handle": self._address(), "id": question_id, **result._asdict()})
        elif result.outcome == "answered":
            answer(result.text)
        else:
            message = ": ".join(filter(None, (f"@{self._handle}", result.outcome, visible(result.text))))
            answer(message + (f" (question {question_id} is still open)" if question_id else ""))
        return CODES[result.outcome]

    def _address(self) -> str | None:
        return self._handle

    def _end(self, seconds: float) -> End:
        home, question, started = self._home, self._asked, self._home.clock.monotonic()
        next_check = next_touch = 0.0
        last_version = None
        while True:
            waited, result = home.clock.monotonic() - started, None
            if waited >= min(next_check, seconds):
                result, next_check = self._by_state(), waited + STATE_SECS
            # Check the inbox after the state, so an agent that answers and then exits counts as answered.
            if question and (version := inbox.mailbox_stamp(home, question.asker)) != last_version:
                last_version, reply = version, questions.reply_to(home, question)
                if reply:
                    return End("answered" if reply.kind == questions.ANSWER else "unanswered", reply.text, reply.choice)
            if result or waited >= seconds:
                return result or End("timeout", f"waited {seconds:g} s; status: {self._state}")
            if question and question.asker == self._own and waited >= next_touch:
                next_touch = waited + min(STAMP_SECS, registry.live_secs() / 3)
                registry.touch(home, self._own)
            home.clock.sleep(min(INBOX_SECS, seconds - waited))

    def _by_state(self) -> End | None:
        snapshot = registry.read(self._home)
        if isinstance(snapshot, registry.Unread):
            self._state = "not known, as the registry cannot be read"
            return None
        return self._look(snapshot)

    def _look(self, snapshot: registry.Registry) -> End | None:
        home = self._home
        if self._handle not in snapshot.agents:
            is_remote = self._asked and not home.disk.exists(home.inbox(self._handle))
            return None if is_remote else End("ended", "it is not in the list")
        unread = look.mail(
            home, self._handle, locked=False
        ).unread  # read first: an agent that has read its mail since is working
        fleet = look.states(home, os.environ, self._settings, snapshot)
        agent = fleet.agents[self._handle]
        is_woken = unread and (notice_policy.is_typed(fleet, agent) or agent.handle in notice_policy.reachable(fleet))
        return self._after_queue(fleet, agent, turn_is_due=bool(is_woken))

    def _after_queue(self, fleet: Fleet, agent: Agent, *, turn_is_due: bool) -> End | None:
        queue = prompts.queue_of(fleet, agent)
        end = self._weighed(fleet, agent, turn_is_due=turn_is_due)
        return None if end and end.outcome == "done" and queue.prompts and not queue.paused else end

    def _weighed(self, fleet: Fleet, agent: Agent, *, turn_is_due: bool) -> End | None:
        now = self._home.clock.now()
        status, evidence = rules.derive(fleet, agent, now), rules.evidence_of(fleet, agent)
        self._state = ": ".join(
            filter(None, (status.word, "it has unread messages" if turn_is_due else status.summary))
        )
        if status.state is State.YOU:
            self._state = "no answer yet"
            return None if rules.is_live(fleet, agent, now) else End("ended", "nobody is there")
        if status.state in {State.ENDED, State.STALE}:
            return End("ended", status.summary)
        if status.state in {State.DONE, State.IDLE} and not (self._asked or turn_is_due):
            return End("done", status.summary)
        if evidence.link.gone and not evidence.spoken.state:  # the dashboard still shows the result of its last turn
            return End("ended", "its session has ended")
        if turn_is_due and not (evidence.spoken.asks or evidence.screen.asks):
            return None
        outcome = {State.BLOCKED: "blocked", State.ERROR: "failed", State.INTERRUPTED: "failed"}.get(status.state)
        return End(outcome, status.summary) if outcome else None


class UnjoinedWait(Wait):
    """Waits for an agent that has no handle, and keeps tracking it if it joins meanwhile."""

    def __init__(self, home: Home, name: str, key: str, session_id: str) -> None:
        super().__init__(home, name, None, "")
        self._key, self._session_id = key, session_id

    def _address(self) -> str | None:
        return None

    def _look(self, snapshot: registry.Registry) -> End | None:
        fleet = look.states(self._home, os.environ, self._settings, snapshot)
        keys = (self._key, *(key for key, session in fleet.sessions.items() if session.id == self._session_id))
        agent = next(filter(None, (rules.line_of(fleet, key) for key in keys)), None)
        return self._after_queue(fleet, agent, turn_is_due=False) if agent else End("ended", "it is not in the list")
