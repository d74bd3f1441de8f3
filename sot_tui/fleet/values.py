"""The fleet: one frozen value of what the registry, the inboxes, the lock, the rows and the agents themselves say."""

from __future__ import annotations

from enum import Enum
from types import MappingProxyType

from sot_tui.agents.report import NOTHING, Report
from sot_tui.agents.sessions.handle_links import Link  # noqa: TC001  (as below)
from sot_tui.agents.sessions.session import Session  # noqa: TC001  (a window reads a fleet by its types)
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm.registry import LIVE_SECS

if TYPE_CHECKING:
    from collections.abc import Mapping

DOUBT_SECS = 300
"""Seconds after which a `working` is doubted when the settings name no others; a running turn's heartbeat stamps about
once a minute."""

MAIL = "mail"
"""The door of a question that came by `sot-tui ask`, and the source of the state that it makes."""

WEDGED_SECS = 2.0
"""Seconds past which a held registry lock is worth a person's glance."""


class State(Enum):
    """What a line of the nav says; the value is the word shown."""

    BLOCKED = "blocked"
    """A dialog or a question waits on a person."""
    ERROR = "error"
    """Its turn failed."""
    LIMITED = "limited"
    """A plan's limit has stopped its turn."""
    INTERRUPTED = "interrupted"
    """A reboot or a killed terminal has cut its turn off, and it runs again without having continued."""
    DONE = "done"
    """A turn that a user started has ended, and nobody has viewed it."""
    WORKING = "working"
    """A turn runs."""
    WAITING = "waiting"
    """The session waits on something that is no person."""
    IDLE = "idle"
    """The session said, or its facts say, that nothing is going on."""
    SHELL = "shell"
    """No agent: a shell at its prompt, or a program that reports nothing."""
    ELSEWHERE = "elsewhere"
    """A session of a container or another machine, known only by a file."""
    SILENT = "no signal"
    """There is no evidence of any state."""
    YOU = "you"
    """The person's own handle: no session, no work state."""
    ENDED = "ended"
    """Its process is gone; a row stays."""
    STALE = "stale"
    """No stamp within the ten minutes: whoever sends to it is refused."""

    __hash__ = object.__hash__  # an enum's own is written in Python, and every line asks for it several times


class Agent(NamedTuple):
    """One entry of the registry, as far as a person is shown it. Every text in it is foreign."""

    handle: str
    host: str = ""
    """The declared host of the box it runs on; empty when the entry names none."""
    workspace_id: str = ""
    """The row that holds it; empty outside any row."""
    repo: str = ""
    root: str = ""
    expertise: tuple[str, ...] = ()
    """What it says it can be asked about."""
    status: str = ""
    """The lifecycle word, `idle` or `spawning`."""
    state: State | None = None
    """The recorded work state, else what the facts derive to; None when the entry holds neither."""
    summary: str = ""
    fact: str = ""
    """Which fact made the state: `dialog`, `question`, `floor`, `waiting`, `done`, or empty."""
    by: str = ""
    """Who started the running turn, `user` or `machine`; empty when none runs."""
    done: bool = False
    """Whether the fact `done` is set, whatever the state says."""
    joined: str = ""
    last_seen: str = ""
    status_at: str = ""
    malformed: bool = False
    """The registry holds something under this handle that is no object."""
    label: str = ""
    """The name of a row or a session that no entry stands for; empty for a handle."""
    question: str | None = None
    """The facts that outlast a turn, whatever the state says; None where one is not set."""
    waiting: str | None = None
    note: str = ""


class RowSeen(NamedTuple):
    """One row that the daemon of this box runs, as far as a person is shown it."""

    id: str
    slug: str
    label: str
    root: str
    agent: str
    """The key of its agent, `none` for a shell, or the name of the command it runs."""
    phase: str
    """The wire's word for where its run stands."""
    handle: str = ""
    """The handle it has; empty when it has none."""
    ended: str = ""
    """How its last run ended; empty while it runs."""
    error: str = ""
    """Why its last start failed."""
    crashed: bool = False
    """Its run ended badly, and nobody had asked it to end."""
    since: float = 0.0
    """When its run ended, or what is `running` began; 0 when that is not known."""
    running: str | None = None
    """What has its terminal where that is no agent: a program's name, empty for a shell at its prompt."""
    report: Report = NOTHING
    """What its program has told the terminal."""
    screen: Report = NOTHING
    """What the screen shows: a dialog, or the hints of an agent that reports nothing. No source: it was not read."""
    folder: str = ""
    """Where its agent works, if that is below the root."""
    beside: str = ""
    """For a side shell, the id of its agent's row, or the folder of a session that has no row."""
    is_agent: bool = False
    """It was started as an agent, and not as a shell or a command."""
    runs: str = ""
    """The key of the agent that has its terminal, also where the user started that in a shell; empty for none."""
    interrupted: float = 0.0
    """When the turn began that the end of a run has cut off; 0 if there is none."""


class QueuedPrompt(NamedTuple):
    """A prompt from the user that its agent has not taken yet."""

    id: str
    text: str
    queued_at: float = 0.0
    sending: bool = False
    """Delivery has begun, so it can no longer be changed."""


class PromptQueue(NamedTuple):
    """The prompts that wait for one agent, the next one first."""

    prompts: tuple[QueuedPrompt, ...] = ()
    paused: str = ""
    """Why nothing is sent until the user acts, such as "you pressed Esc"; empty if the queue runs."""
    waiting: str = ""
    """What delays the next prompt although the agent is idle, such as a draft in its input box."""
    stuck_line: str = ""
    """The key of its agent's line if a prompt could not be delivered, which needs the user."""


class Request(NamedTuple):
    """A permission or a question that waits at a door. Every text in it but the id is foreign."""

    id: str
    session: str
    """The id of the session that it is of; for a dialog on a screen, that of the row; for mail, the asker."""
    door: str
    since: float
    kind: str
    title: str
    lines: tuple[str, ...]
    """All of it."""
    options: tuple[str, ...]
    words: str = ""
    """What an answer in words means; empty when none is taken."""
    several: bool = False
    """More than one option may be chosen."""
    asker: str = ""
    """The sub-agent that asks; empty for the session itself."""
    effects: tuple[str, ...] = ()
    """The effect of each option (`agents/doors/effects.py`); empty where only the labels are known."""
    body_format: str = ""
    """`diff` or `markdown` if the lines from `body_start` on are in that format."""
    body_start: int = 0
    action: str = ""
    """What a permission is for: `command`, `edit` or `read`; empty for anything else."""
    command: str = ""
    """The shell command of the action `command`, exactly as it would run."""
    paths: tuple[str, ...] = ()
    """Every file that the action `edit` or `read` touches."""
    folder: str = ""
    """The working directory of the action; empty if unknown."""
    escalates: bool = False
    """It also asks for more than the action, such as running outside the agent's sandbox."""
    pid: int = 0
    """The agent's process, which tells two terminals of one conversation apart; 0 if any of them may show it."""


class MailCount(Enum):
    """How far a count of unread mail can be trusted."""

    UNKNOWN = "not counted yet"
    COUNTED = "counted"
    BUSY = "the inbox is being written"
    FAULT = "could not be counted"


class Mail(NamedTuple):
    """What one inbox holds for its handle."""

    trust: MailCount = MailCount.UNKNOWN
    unread: int = 0
    """Lines past the cursor that are addressed to the handle by someone else; the last good number when not COUNTED."""
    oldest: str = ""
    """The stamp of the oldest unread line, as its sender wrote it; empty when none or unknown."""
    words: str = ""
    """Why it could not be counted; empty otherwise."""
    total: int = 0
    """Whole lines in the inbox, whomever they are to; the last good number when not COUNTED."""
    waiting: int = 0
    """Messages to the person that a poll has listed and nobody has opened; 0 for every other handle."""
    waiting_since: str = ""
    """The stamp of the oldest of them."""
    questions: tuple[Request, ...] = ()
    """The open questions to the person, oldest first; none for every other handle."""
    not_news: int = 0
    """How many of the unread and waiting messages are questions that are answered, or shown as needs."""

    @property
    def for_person(self) -> int:
        """Return how many messages its owner has not seen: a listed one counts until it is opened."""
        return max(0, self.unread + self.waiting - self.not_news)

    @property
    def first(self) -> str:
        """Return the stamp of the oldest of them: what was listed lies before what was not."""
        return self.waiting_since or self.oldest


class Reading(Enum):
    """What came of the last look at the registry."""

    NOT_YET = "not read yet"
    PRESENT = "read"
    UNREADABLE = "unreadable"


class RegistryState(NamedTuple):
    """How the registry itself is."""

    reading: Reading = Reading.NOT_YET
    read_at: float | None = None
    """When it was last read well; the agents of the fleet are of that moment."""
    missing: bool = False
    why: str = ""
    """What was wrong with it; empty while it is read."""
    version: object = None
    """The protocol_version it names; None when it names none."""
    no_home: bool = False
    """Whether there is no comm home at all."""


class LockPhase(Enum):
    """What stands at the registry lock's path."""

    UNKNOWN = "not looked at yet"
    FREE = "free"
    HELD = "held"
    """A record that names a holder."""
    OLDER_VERSION = "held by an older version"
    UNPARSABLE = "a record that names no holder"
    UNREADABLE = "could not be read"


class LockState(NamedTuple):
    """The registry lock as the last look found it; a look takes nothing and writes nothing."""

    phase: LockPhase = LockPhase.UNKNOWN
    record: str = ""
    """The record as it stands in the file, one line."""
    holder: str = ""
    """`<host> pid <pid> start <tick>`; empty when no record names one."""
    age_s: float = 0.0
    """Seconds it had been held at `looked_at`, by its file or by our own looks, whichever says more."""
    dead: bool = False
    """Whether this box proves the holder dead: the only lock that Recover is offered for."""
    verdict: str = ""
    """The proof in words."""
    recovery: str = ""
    """The next step, word for word as the FAILED line gives it; empty when the lock is free."""
    looks: int = 0
    """In how many looks, one after the other, this very record was found."""
    first_mono: float = 0.0
    """The monotonic moment of the first of them."""
    looked_at: float = 0.0

    def held_s(self, now: float) -> float:
        """Return for how many seconds it is held at `now`."""
        return max(self.age_s, self.age_s + now - self.looked_at)

    @property
    def grip(self) -> str:
        """Say in a word how it stands: what could not be looked at is not known to be held."""
        return "unreadable" if self.phase is LockPhase.UNREADABLE else "held"

    @property
    def wedged(self) -> bool:
        """Tell whether it is held past two seconds, seen by two looks: one alone may meet a write of a moment."""
        return self.phase not in {LockPhase.UNKNOWN, LockPhase.FREE} and self.looks > 1 and self.age_s >= WEDGED_SECS


def looked(was: LockState, seen: LockState, mono: float) -> LockState:
    """Return the lock after one more look, at the monotonic moment `mono`, that found `seen`."""
    if seen.phase is LockPhase.FREE:
        return seen
    if (seen.phase, seen.record) != (was.phase, was.record):
        return seen._replace(looks=1, first_mono=mono)
    # A file's age is by the file server's clock; that we have seen it for so long is by our own.
    age = max(seen.age_s, mono - was.first_mono)
    return seen._replace(looks=was.looks + 1, first_mono=was.first_mono, age_s=age)


class LockCleared(NamedTuple):
    """A dead holder's lock that was seen and is gone now."""

    record: str
    """`LockState.record` as it was."""
    by: str
    """Words that follow "cleared by": you, sot-tui, another process (HOST pid N), or hand."""
    at: float


class Fault(NamedTuple):
    """A duty of the engine that does not do its work now."""

    duty: str
    sentence: str
    since: float


class Aside(NamedTuple):
    """What a need was when the person set it aside; while all of it is still so, it needs nobody."""

    state: str = ""
    """The recorded work state; empty when the entry names none."""
    status_at: str = ""
    unread: int = 0
    oldest: str = ""
    """The stamp of the oldest unread message: as many new ones are not the same need."""


class Unwoken(NamedTuple):
    """Why a handle's row is not woken, and since when."""

    reason: str
    since: float
    """Seconds since the epoch."""


class Stance(Enum):
    """Whether the engine behind a fleet writes."""

    HOST = "host"
    """It runs the duties: it stamps the operator, polls, files, clears."""
    VIEWER = "viewer"
    """Another dashboard runs the duties; this one only looks, and takes them over when that one ends."""
    READ_ONLY = "read-only"
    """It only looks, and goes on doing so."""


class Fleet(NamedTuple):
    """Everything the screens show, at one revision. Nobody changes one: `engine.next_fleet` makes the next."""

    home: str = ""
    """Path of the comm home."""
    host: str = ""
    """The declared host of this box."""
    operator: str = ""
    """The person's own handle; empty when they have none."""
    revision: int = 0
    agents: Mapping[str, Agent] = MappingProxyType({})
    """Every entry of the last registry that was read well, in the order of their handles."""
    mail: Mapping[str, Mail] = MappingProxyType({})
    registry: RegistryState = RegistryState()
    lock: LockState = LockState()
    faults: tuple[Fault, ...] = ()
    live_secs: float = LIVE_SECS
    doubt_secs: float = DOUBT_SECS
    aside: Mapping[str, Aside] = MappingProxyType({})
    """What the person set aside, by handle; a mark counts only while the handle's facts are still the same."""
    stance: Stance = Stance.HOST
    stance_why: str = ""
    """Why nothing is written from here, in one sentence; empty for the host."""
    events: int = 0
    """How many lines the event log has had."""
    rows: Mapping[str, RowSeen] = MappingProxyType({})
    """The rows that the daemon of this box runs, by their ids, in the order of their slugs."""
    unwoken: Mapping[str, Unwoken] = MappingProxyType({})
    """Why the rows with unread mail are not woken, by handle."""
    sessions: Mapping[str, Session] = MappingProxyType({})
    """What the agents of this machine write down of their sessions, by the key of the line that each belongs to."""
    links: Mapping[str, Link] = MappingProxyType({})
    """What is known of the process behind a handle."""
    requests: Mapping[str, Request] = MappingProxyType({})
    """What waits at the doors, by id, the oldest first."""
    away: bool = False
    """The person has said so: hooks that hide their dialog wait for an answer from here."""
    lock_cleared: LockCleared | None = None
    """Who cleared the last dead lock that this engine saw."""
    queues: Mapping[str, PromptQueue] = MappingProxyType({})
    """The queues that are not empty, by `fleet.prompts.target_of`."""

    def mail_of(self, handle: str) -> Mail:
        """Return what is known of a handle's mail."""
        return self.mail.get(handle, _NO_MAIL)


_NO_MAIL = Mail()
