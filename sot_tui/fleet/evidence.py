"""A state is evidence, not a memory: `weigh` is the one function that says what a line's state is, and what spoke.

The first of these that fits decides: the run is over; a dialog; a failure; work; a turn that was cut off; an ended
turn, of which the registry's facts say the rest; the registry's facts alone; a shell; nothing. What an agent tells its
terminal comes before what it writes down, and that before the hints on its screen. A failure or a dialog that is a
plan's limit reads `limited`. Pure: the moment is an argument.
"""

from __future__ import annotations

from sot_tui.agents import limit_words
from sot_tui.agents.report import BLOCKED, DONE, ERROR, IDLE, NOTHING, REPORT, WORKING, Part, Report
from sot_tui.agents.sessions.handle_links import QUESTION_CHARS, Link
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.sessions.usage import NO_USAGE, Usage
from sot_tui.base.clock import seconds_of
from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet.values import Agent, State

COMMAND_SECS = 600.0
"""Seconds for which a command in the background counts as work; an older one is a server, or hangs."""

PROCESS, REGISTRY, NONE = "process", "registry", "none"
"""What may speak, beside the ways of `agents.report`."""

NO_STATUS = "no status reported yet"
NO_REASON = "its turn failed; its terminal says why"
SESSION_ENDED = "its session has ended"
CUT_OFF = "its turn was cut off when its terminal ended"
NO_LINK, NO_SESSION = Link(), Session("", "")

_ASKS = {"permission": "asks for a permission", "question": "asks a question"}


class Evidence(NamedTuple):
    """All that is known of one line."""

    entry: Agent = Agent("")
    """The contract's facts; there are none where its state is None."""
    link: Link = NO_LINK
    written: Report = NOTHING
    """What its agent's own file or server says."""
    report: Report = NOTHING
    screen: Report = NOTHING
    ended: str = ""
    """How its row's run ended."""
    running: str | None = None
    since: float = 0.0
    in_row: bool = False
    usage: Usage = NO_USAGE
    interrupted: float = 0.0
    session: Session = NO_SESSION
    """For the words of its transcript, and whether its last answer was seen."""

    @property
    def note(self) -> str:
        """Return its status text, unless a transcript has words: the text outlives the turn that set it."""
        return "" if self.session.transcript else self.entry.note

    @property
    def spoken(self) -> Report:
        """Return what the agent itself says, by the best way there is."""
        if self.report.state or self.report.parts:
            return _with_ports(self.report, self.written)
        return self.written if self.written.state else self.screen


class Verdict(NamedTuple):
    """What the evidence comes to."""

    state: State
    summary: str
    source: str
    since: float | None
    says: str = ""
    """The agent's own words in the summary, without what we add."""
    fact: str = ""
    """The fact of the registry that made the state."""
    unsure: bool = False
    until: float = 0.0
    """When its limit resets; 0 when that is not known."""

    def has_reset(self, now: float) -> bool:
        """Tell whether the limit that has stopped it is known to be over."""
        return 0 < self.until <= now


def weigh(known: Evidence, now: float) -> Verdict:
    """Return the state of a line at `now`."""
    found, written = _weigh(known, now), known.written
    if found.state is State.BLOCKED and known.spoken.vague and written.state == ERROR and known.usage.refused_until:
        found = Verdict(State.ERROR, written.says, written.source, written.since)  # the dialog came with the limit
    if found.state is State.ERROR or found.fact == "question":  # a hook can only record a failure as a question
        is_limit = limit_words.is_limit(found.summary)
    else:
        is_limit = found.state is State.BLOCKED and known.screen.kind == limit_words.DIALOG and not known.spoken.kind
    if not is_limit:
        return found
    since = found.since or 0.0
    spent = max((one.resets for one in known.usage.windows if one.used >= 100 and one.resets > since), default=0.0)
    until = known.usage.refused_until or spent or limit_words.reset_in(found.summary, since)
    return found._replace(state=State.LIMITED, until=until, fact="")


def _weigh(known: Evidence, now: float) -> Verdict:
    entry, said = known.entry, known.spoken
    if known.ended:
        words = f"{known.ended}, in the middle of a turn" if known.interrupted else known.ended
        return Verdict(State.ENDED, words, PROCESS, known.since or None)
    if said.asks or known.screen.asks:
        return _blocked(said, known.screen, entry)
    if said.state == IDLE and said.source != REPORT and known.written.state == ERROR:
        said = known.written  # a title or a progress bar does not say how a turn has ended
    if said.state == ERROR:
        return Verdict(State.ERROR, said.says or _failure(known.written), said.source, said.since or None, said.says)
    busy = at_work(said, now)
    # Where the agent's file cannot tell work from a permission, its hook can.
    if (said.state == WORKING and not (said.unsure and entry.fact == "dialog")) or busy:
        return _working(known, said, busy)
    if known.interrupted:
        return Verdict(State.INTERRUPTED, CUT_OFF, PROCESS, known.interrupted)
    if said.state and said.state != WORKING:
        return _over(known, said)
    if known.link.gone:
        return _gone(known)
    if entry.state is not None:
        return Verdict(entry.state, entry.summary, REGISTRY, seconds_of(entry.status_at), "", entry.fact, False)
    return _without_facts(known)


def main_turn(said: Report) -> State:
    """Return the state of the main turn alone, which is all that holds a wake back."""
    return _weigh(Evidence(report=said._replace(parts=())), said.since).state


def at_work(said: Report, now: float) -> list[Part]:
    """Return the parts that count as work: sub-agents, and commands that are young and no servers."""
    return [part for part in said.parts if not part.command or (not part.port and now - part.since < COMMAND_SECS)]


def _with_ports(report: Report, written: Report) -> Report:
    """Return a report with the ports that were found. It names no processes, so the oldest commands get them."""
    ports = [part.port for part in written.parts if part.port]
    if not ports:
        return report
    commands = sorted((part for part in report.parts if part.command), key=lambda part: part.since)
    port_of = {part.id: port for part, port in zip(commands, ports, strict=False)}
    return report._replace(parts=tuple(part._replace(port=port_of.get(part.id, 0)) for part in report.parts))


def _blocked(said: Report, screen: Report, entry: Agent) -> Verdict:
    if not said.asks:
        said = screen
    asker = said if said.state == BLOCKED else next(part for part in said.parts if part.state == BLOCKED)
    seen = screen.says if screen.asks else entry.summary if entry.state is State.BLOCKED else ""
    words = (seen or asker.says) if asker is said and said.vague else (asker.says or seen)
    words = words or _ASKS.get(said.kind, "waits for your answer")
    return Verdict(State.BLOCKED, words, said.source, asker.since or None, asker.says)


def _failure(written: Report) -> str:
    return (written.says if written.state == ERROR else "") or NO_REASON


def _working(known: Evidence, said: Report, busy: list[Part]) -> Verdict:
    if said.unsure:
        words = f"running, or asking to run: {said.says}"
    elif said.state == WORKING:
        words = said.says or known.session.activity or _named(busy) or known.note
    else:
        words = ": ".join(filter(None, (said.says, _named(busy))))
    since = said.since if said.state == WORKING else min(part.since for part in busy)
    return Verdict(State.WORKING, words, said.source, since or None, said.says, unsure=said.unsure)


def _over(known: Evidence, said: Report) -> Verdict:
    """Return what an ended turn has left. Without facts, it is done if its agent says so or its answer is unseen."""
    session = known.session
    state = State.DONE if (said.state == DONE or session.unseen) and known.entry.state is None else State.IDLE
    words = session.answer or ("" if said.parts else said.says) or known.note
    since = session.finished if session.unseen else said.since
    found = _left(known, said.source) or Verdict(state, words, said.source, since or None, said.says)
    servers = [f"serving on port {part.port}" for part in said.parts if part.port]
    others = [part for part in said.parts if not part.port]
    rest = [f"still running: {_named(others)}"] if others else []
    return found._replace(summary=" · ".join(filter(None, (found.summary, *servers, *rest))))


def _left(known: Evidence, source: str) -> Verdict | None:
    """Return the fact that outlasts a turn. A question that stood in a dialog is gone with it, answered or not."""
    entry, since = known.entry, seconds_of(known.entry.status_at)
    if entry.question is not None and (not known.link.asked or entry.question[:QUESTION_CHARS] != known.link.asked):
        return Verdict(State.BLOCKED, entry.question, source, since, fact="question")
    if entry.waiting is not None:
        return Verdict(State.WAITING, entry.waiting, source, since, fact="waiting")
    return Verdict(State.DONE, known.session.answer or known.note, source, since, fact="done") if entry.done else None


def _gone(known: Evidence) -> Verdict:
    """Return the state of a handle whose agent has ended outside a row, or in a row that runs on."""
    ended = Verdict(State.ENDED, SESSION_ENDED, PROCESS, seconds_of(known.entry.last_seen))
    return _left(known, REGISTRY) or (_without_facts(known) if known.in_row else ended)


def _without_facts(known: Evidence) -> Verdict:
    if known.running is None:
        return Verdict(State.SILENT, NO_STATUS, NONE, seconds_of(known.entry.joined))
    words = f"running {known.running}" if known.running else "at its prompt"
    return Verdict(State.SHELL, words, PROCESS, known.since or None)


def _named(parts: list[Part] | tuple[Part, ...]) -> str:
    return ", ".join(part.says or "work in the background" for part in parts)
