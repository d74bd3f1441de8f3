"""Pure functions that build the text shown for an agent in the list and the pane.

Commands and `--json` keep the protocol's terms. An agent's own text is shown unchanged.
"""

from __future__ import annotations

import os
import re
from typing import TYPE_CHECKING

from textual.content import Content

from sot_tui.base.clock import age_text, seconds_of
from sot_tui.base.program import own_command
from sot_tui.comm.home import PROTOCOL_VERSION
from sot_tui.engine.client import Kind
from sot_tui.fleet import explanation, state as rules
from sot_tui.fleet.evidence import REGISTRY
from sot_tui.fleet.glance import WORDS
from sot_tui.fleet.labels import SEPARATOR
from sot_tui.fleet.prompts import queue_of
from sot_tui.fleet.state import BY_HAND, MADE_ANEW, UNLISTED, Why
from sot_tui.fleet.values import Reading, Stance, State
from sot_tui.screens import show

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.engine.client import Letter
    from sot_tui.fleet.glance import Line
    from sot_tui.fleet.values import Fleet, RowSeen

_LINES = Content("\n")
_OURS = frozenset({State.SILENT, State.YOU, State.ELSEWHERE, State.LIMITED})
"""States whose summary is written by the dashboard, never by the agent."""
_SIGN_OF_NEED = {Why.CRASHED: State.ERROR, Why.UNDELIVERED: State.ERROR, Why.INTERRUPTED: State.INTERRUPTED}
"""The state symbol to use for needs that an entry's own state does not show."""
_CODE = re.compile(r"exited with (\d+)|(signal \d+)")

FITS_NOBODY = Content.from_markup(
    "[b]Nothing matches the filter.[/]\n\nTry any text, is:needs, state:idle, host:name or !not. Press esc to show all."
)


def sign(line: Line) -> tuple[str, str]:
    """Return an entry's state symbol and the name of its colour. Snoozed entries have no colour."""
    state = _SIGN_OF_NEED.get(line.why, line.state) if line.why else line.state
    calm = line.why is None and state in {State.BLOCKED, State.ERROR, State.INTERRUPTED, State.DONE}
    return show.SHAPES[state], show.PARTS[State.IDLE if calm else state]


def ended(row: RowSeen) -> str:
    """Return a short description of how an agent's run ended, such as "Crashed (exit 1)"."""
    if row.error:
        return f"Could not run: {row.error}"
    if "at the dashboard" in row.ended:
        return "Ended by you"
    match = _CODE.search(row.ended)
    code = f" ({match[2] or f'exit {match[1]}'})" if match and match[1] != "0" else ""
    return f"Crashed{code}" if row.crashed else f"Ended{code}" if row.ended else "Not running"


def is_interrupted(fleet: Fleet, line: Line, now: float) -> bool:
    """Return whether an agent's turn was cut off, whether or not the agent is running again."""
    return any(agent.handle == line.one.handle for agent, _ in rules.interrupted_here(fleet, now))


def _capital(text: str) -> str:
    return text[:1].upper() + text[1:]


def summary(fleet: Fleet, line: Line, now: float, *, answered: bool = False) -> str:
    """Return the summary shown after an agent's name in the list."""
    agent, state = line.one, line.state
    derived = rules.derive(fleet, agent, now)
    text = derived.summary
    if line.why is Why.UNDELIVERED:
        text = "A prompt was not delivered"
    elif state is State.INTERRUPTED:
        text = "Interrupted in the middle of a turn"
    elif state is State.ENDED:
        row = rules.row_of(fleet, agent)
        text = ended(row) if row else ""
        if row and row.interrupted:
            text = f"{text} in the middle of a turn" if row.crashed else "Interrupted, and not running"
    elif state is State.SHELL:
        text = text.replace("running", "Running", 1) if text.startswith("running") else ""
    elif state is State.STALE:
        text = (
            f"Offline, {show.counted(unread, 'unread message')}"
            if (unread := fleet.mail_of(agent.handle).unread)
            else ""
        )
    elif state is State.DONE:
        text = rules.verdict(fleet, agent, now).summary
    elif state in _OURS:
        text = _capital(text).replace("new mail", "new messages")
    elif state is State.WAITING and text.startswith("for "):
        text = f"Waiting {text}"
    elif state is State.WORKING and derived.doubtful:
        text = f"Working? {text}".strip()
    prefix = "Snoozed · " if rules.is_set_aside(fleet, agent) and not line.why else "Answered · " if answered else ""
    return prefix + (text or WORDS[state])


def status(fleet: Fleet, line: Line, now: float) -> str:
    """Return an agent's state and summary as one line."""
    state_name, text = WORDS[line.state], summary(fleet, line, now)
    return text if text.startswith(state_name) or line.state in _OURS | {State.ENDED} else f"{state_name}: {text}"


def card(fleet: Fleet, line: Line, now: float, view_status: str, width: int, git: Sequence[str] = ()) -> Content:
    """Return the header line above the terminal. `view_status` is shown at its right end."""
    agent, row, session = line.one, rules.row_of(fleet, line.one), rules.session_of(fleet, line.one)
    folder = (row and (row.folder or row.root)) or (session and session.folder) or agent.root
    home = os.path.expanduser("~")
    state_name = WORDS[line.state] + "?" * rules.derive(fleet, agent, now).word.endswith("?")
    program = session.agent if session else rules.program_of(row)
    is_outside = bool(line.label.place)
    title = show.fit(show.plain(line.label.title), width // 3).rstrip()
    details = [
        state_name,
        line.label.runs if is_outside else "",
        *git,
        "" if is_outside or program == state_name.lower() else program,
        "~" + folder[len(home) :] if folder.startswith(f"{home}/") else folder,
    ]
    details = [*([] if line.state is State.YOU else details), "" if agent.label else f"@{agent.handle}"]
    left = Content("  ").join(
        filter(
            None,
            (
                show.words(line.name, "b") + show.words(title and SEPARATOR + title),
                show.words(line.mark.note, "i"),
                show.words(" · ".join(filter(None, details)), "$second"),
            ),
        )
    )
    right = f"  {view_status} " if view_status else ""
    return left.truncate(max(1, width - len(right)), ellipsis=True, pad=True) + Content.styled(right, "$faint")


def where_it_runs(fleet: Fleet, line: Line) -> str:
    """Return a message on where an agent runs, for one that has no terminal in this dashboard."""
    if not rules.is_here(fleet, line.one):
        return f"{line.name} runs on {line.one.host or 'another machine'}"
    session = rules.session_of(fleet, line.one)
    return f"{line.name} was started outside this dashboard" + (f": {explanation.where(session)}" if session else "")


def how_to_answer(fleet: Fleet, line: Line, now: float) -> str:
    """Return instructions for answering a question that the number keys cannot answer."""
    if rules.verdict(fleet, line.one, now).fact == "question":
        return "Press r to write your answer"
    return (
        "Press enter to answer in its terminal"
        if rules.row_of(fleet, line.one)
        else f"Answer in its own terminal. {where_it_runs(fleet, line)}"
    )


def below_terminal(fleet: Fleet, line: Line, now: float) -> Content:
    """Return the note below a terminal: how the agent ended, a failure, or a question sent as a message."""
    verdict = rules.verdict(fleet, line.one, now)
    if line.state is State.BLOCKED and (verdict.fact or verdict.source == REGISTRY):
        return _LINES.join(
            [show.words(verdict.summary, "$state-blocked"), show.words(how_to_answer(fleet, line, now), "$second")]
        )
    if line.state is State.LIMITED:
        advice = "After the reset, C continues all" if now < verdict.until else "Press C to continue all"
        return show.words(summary(fleet, line, now)) + show.words(f" · {advice}", "$second")
    if line.state not in {State.ENDED, State.ERROR, State.INTERRUPTED}:
        return Content("")
    ago = f", {age_text(now - verdict.since)} ago" if verdict.since else ""
    keys = ["C continues it"] * is_interrupted(fleet, line, now)
    keys += ["a runs it again", "x removes it"] * (line.state is State.ENDED) + ["z snoozes it"] * bool(line.why)
    return show.words(status(fleet, line, now) + ago, "$error" if line.why else "") + show.words(
        "".join(f" · {key}" for key in keys), "$second"
    )


def known(fleet: Fleet, line: Line, now: float, reason: str) -> Content:
    """Return the text shown instead of a terminal. `reason` explains why a row has none."""
    if line.state is State.YOU:
        advice = "Press enter to open your messages"
    elif line.state is State.STALE:
        advice = f"{_capital(rules.derive(fleet, line.one, now).summary)}. Press x to remove it"
    elif is_interrupted(fleet, line, now):
        advice = "Press C to continue it"
    elif rules.row_of(fleet, line.one):
        advice = reason and f"No terminal to show: {reason}"
    elif line.state is State.BLOCKED:
        advice = how_to_answer(fleet, line, now)
    else:
        advice = where_it_runs(fleet, line) + ". Press enter to see its screen" * rules.is_row_elsewhere(
            fleet, line.one
        )
    headline = show.words(summary(fleet, line, now), "$state-blocked" if line.why is Why.BLOCKED else "")
    return _LINES.join([headline, show.words(advice, "$second"), Content("")])


def messages(recent: Sequence[Letter], now: float, width: int) -> Content:
    """Return an agent's latest messages, one per row."""
    lines = [Content.styled("Messages", "$faint")] if recent else []
    for message in recent:
        sender = show.fit(
            f"from {show.plain(message.sender) if message.kind is not Kind.UNPARSED else '?'}", min(22, width // 3)
        )
        when = f"  {'' if message.read else 'not read yet · '}{show.age(seconds_of(message.at), now)}"
        text = show.fit(f" {show.plain(show.first_line(message.text))}", width - 1 - show.width(sender + when))
        lines.append(Content.assemble((sender, "$second"), text, (when, "$faint")))
    return _LINES.join(lines)


def ending(fleet: Fleet, line: Line, now: float) -> tuple[tuple[str, str], ...]:
    """Return the (label, text) pairs that explain what ending or removing an agent stops, removes and keeps."""
    row, unread = rules.row_of(fleet, line.one), fleet.mail_of(line.one.handle).unread
    mail = "" if line.one.label else f" and its messages ({unread} unread)" if unread else " and its messages"
    recording = "" if row is None else ", its recording" if mail else " and its recording"
    facts = [("Now", status(fleet, line, now))]
    if row is not None and not rules.end_of(row):
        shell = ", including its shell" * any(other.beside == row.id for other in fleet.rows.values())
        facts.append(
            (
                "End",
                f"Stops {rules.program_of(row)} in {row.root} and all it started{shell}. You can run it again.",
            )
        )
    facts.append(("Remove", "Takes it off the list." if row else "Takes it off the list until it joins again."))
    facts.append(("Kept", f"Its files{recording}{mail}."))
    if queued := len(queue_of(fleet, line.one).prompts):
        facts.append(("Queue", f"Removing it moves {show.counted(queued, 'queued prompt')} to the drafts."))
    return tuple(facts)


def stance(fleet: Fleet) -> Content:
    """Return the banner that says why this window is read-only, or that the user is away."""
    if fleet.stance is not Stance.HOST:
        return show.words(fleet.stance_why)
    return show.ours("You are [b]away[/]. Press [b]A[/] when you are back") if fleet.away else Content("")


def registry_trouble(fleet: Fleet, now: float) -> Content:
    """Return the banner that describes a registry problem and how to fix it. Empty if there is none."""
    registry = fleet.registry
    if registry.reading is not Reading.UNREADABLE:
        if registry.version is None or registry.version == PROTOCOL_VERSION:
            return Content("")
        return show.words(
            f"The address book uses protocol version {registry.version}, this dashboard {PROTOCOL_VERSION}. "
            "Update the older one before you trust the list"
        )
    step = MADE_ANEW if registry.missing else BY_HAND.format(path=f"{fleet.home}/registry.json")
    step = "run sot-tui join in a project to create it" if registry.no_home else step
    age = f"The list below is {age_text(now - registry.read_at)} old" if registry.read_at else ""
    return _LINES.join(map(show.words, filter(None, (UNLISTED, " — ".join(filter(None, (registry.why, step))), age))))


def nobody(fleet: Fleet) -> Content:
    """Return the text shown instead of a terminal while the list has no agents."""
    if fleet.registry.reading is Reading.NOT_YET:
        return Content("")
    if fleet.registry.reading is Reading.UNREADABLE:
        return Content("Agents cannot be listed until the address book can be read.")
    return show.ours(
        "[b]No agents yet.[/] $start\n\n[$second]Claude Code and Codex sessions in other terminals appear here by "
        "themselves. To give one an address for messages, have it run [b]$command join[/].[/]",
        start="Press n to start one." if fleet.stance is Stance.HOST else "",
        command=own_command(os.environ),
    )
