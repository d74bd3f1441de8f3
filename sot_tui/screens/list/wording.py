"""What the list and the pane say of a line, in plain words; all pure functions.

Commands and `--json` keep the contract's words. What an agent says is shown as it said it.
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
"""The states whose summary is never an agent's own."""
_SIGN_OF_NEED = {Why.CRASHED: State.ERROR, Why.UNDELIVERED: State.ERROR, Why.INTERRUPTED: State.INTERRUPTED}
"""The needs that a line's own state does not show."""
_CODE = re.compile(r"exited with (\d+)|(signal \d+)")

FITS_NOBODY = Content.from_markup(
    "[b]Nothing matches the filter.[/]\n\nTry any text, is:needs, state:idle, host:name or !not. Press esc to show all."
)


def sign(line: Line) -> tuple[str, str]:
    """Return the shape of a line, and the name of its colour. What is snoozed has no colour."""
    state = _SIGN_OF_NEED.get(line.why, line.state) if line.why else line.state
    calm = line.why is None and state in {State.BLOCKED, State.ERROR, State.INTERRUPTED, State.DONE}
    return show.SHAPES[state], show.PARTS[State.IDLE if calm else state]


def ended(row: RowSeen) -> str:
    """Return how a row's run ended."""
    if row.error:
        return f"Could not run: {row.error}"
    if "at the dashboard" in row.ended:
        return "Ended by you"
    found = _CODE.search(row.ended)
    code = f" ({found[2] or f'exit {found[1]}'})" if found and found[1] != "0" else ""
    return f"Crashed{code}" if row.crashed else f"Ended{code}" if row.ended else "Not running"


def is_interrupted(fleet: Fleet, line: Line, now: float) -> bool:
    """Tell whether a line's turn was cut off, whether or not its agent runs again."""
    return any(agent.handle == line.one.handle for agent, _ in rules.interrupted_here(fleet, now))


def _capital(words: str) -> str:
    return words[:1].upper() + words[1:]


def summary(fleet: Fleet, line: Line, now: float, *, answered: bool = False) -> str:
    """Return what stands behind the name of a line."""
    one, state = line.one, line.state
    shown = rules.derive(fleet, one, now)
    words = shown.summary
    if line.why is Why.UNDELIVERED:
        words = "A prompt was not delivered"
    elif state is State.INTERRUPTED:
        words = "Interrupted in the middle of a turn"
    elif state is State.ENDED:
        row = rules.row_of(fleet, one)
        words = ended(row) if row else ""
        if row and row.interrupted:
            words = f"{words} in the middle of a turn" if row.crashed else "Interrupted, and not running"
    elif state is State.SHELL:
        words = words.replace("running", "Running", 1) if words.startswith("running") else ""
    elif state is State.STALE:
        words = (
            f"Offline, {show.counted(unread, 'unread message')}" if (unread := fleet.mail_of(one.handle).unread) else ""
        )
    elif state is State.DONE:
        words = rules.verdict(fleet, one, now).summary
    elif state in _OURS:
        words = _capital(words).replace("new mail", "new messages")
    elif state is State.WAITING and words.startswith("for "):
        words = f"Waiting {words}"
    elif state is State.WORKING and shown.doubtful:
        words = f"Working? {words}".strip()
    before = "Snoozed · " if rules.is_set_aside(fleet, one) and not line.why else "Answered · " if answered else ""
    return before + (words or WORDS[state])


def status(fleet: Fleet, line: Line, now: float) -> str:
    """Return the state of a line in a word, and what it says."""
    word, words = WORDS[line.state], summary(fleet, line, now)
    return words if words.startswith(word) or line.state in _OURS | {State.ENDED} else f"{word}: {words}"


def card(fleet: Fleet, line: Line, now: float, facts: str, width: int, git: Sequence[str] = ()) -> Content:
    """Return the line above the terminal; `facts` are those of the view."""
    one, row, session = line.one, rules.row_of(fleet, line.one), rules.session_of(fleet, line.one)
    folder = (row and (row.folder or row.root)) or (session and session.folder) or one.root
    home = os.path.expanduser("~")
    word = WORDS[line.state] + "?" * rules.derive(fleet, one, now).word.endswith("?")
    program = session.agent if session else rules.program_of(row)
    is_outside = bool(line.label.place)
    title = show.fit(show.plain(line.label.title), width // 3).rstrip()
    about = [
        word,
        line.label.runs if is_outside else "",
        *git,
        "" if is_outside or program == word.lower() else program,
        "~" + folder[len(home) :] if folder.startswith(f"{home}/") else folder,
    ]
    about = [*([] if line.state is State.YOU else about), "" if one.label else f"@{one.handle}"]
    left = Content("  ").join(
        filter(
            None,
            (
                show.words(line.name, "b") + show.words(title and SEPARATOR + title),
                show.words(line.mark.note, "i"),
                show.words(" · ".join(filter(None, about)), "$second"),
            ),
        )
    )
    right = f"  {facts} " if facts else ""
    return left.truncate(max(1, width - len(right)), ellipsis=True, pad=True) + Content.styled(right, "$faint")


def where_it_runs(fleet: Fleet, line: Line) -> str:
    """Return where a line runs that has no terminal here."""
    if not rules.is_here(fleet, line.one):
        return f"{line.name} runs on {line.one.host or 'another machine'}"
    session = rules.session_of(fleet, line.one)
    return f"{line.name} was started outside this dashboard" + (f": {explanation.where(session)}" if session else "")


def how_to_answer(fleet: Fleet, line: Line, now: float) -> str:
    """Return how a question is answered that no number answers."""
    if rules.verdict(fleet, line.one, now).fact == "question":
        return "Press r to write your answer"
    return (
        "Press enter to answer in its terminal"
        if rules.row_of(fleet, line.one)
        else f"Answer in its own terminal. {where_it_runs(fleet, line)}"
    )


def below_terminal(fleet: Fleet, line: Line, now: float) -> Content:
    """Return what a terminal does not show by itself: how it ended, a failure, or a question that was sent."""
    found = rules.verdict(fleet, line.one, now)
    if line.state is State.BLOCKED and (found.fact or found.source == REGISTRY):
        return _LINES.join(
            [show.words(found.summary, "$state-blocked"), show.words(how_to_answer(fleet, line, now), "$second")]
        )
    if line.state is State.LIMITED:
        step = "After the reset, C continues all" if now < found.until else "Press C to continue all"
        return show.words(summary(fleet, line, now)) + show.words(f" · {step}", "$second")
    if line.state not in {State.ENDED, State.ERROR, State.INTERRUPTED}:
        return Content("")
    ago = f", {age_text(now - found.since)} ago" if found.since else ""
    keys = ["C continues it"] * is_interrupted(fleet, line, now)
    keys += ["a runs it again", "x removes it"] * (line.state is State.ENDED) + ["z snoozes it"] * bool(line.why)
    return show.words(status(fleet, line, now) + ago, "$error" if line.why else "") + show.words(
        "".join(f" · {key}" for key in keys), "$second"
    )


def known(fleet: Fleet, line: Line, now: float, why: str) -> Content:
    """Return what stands in the place of a terminal; `why` says why a row shows none."""
    if line.state is State.YOU:
        step = "Press enter to open your messages"
    elif line.state is State.STALE:
        step = f"{_capital(rules.derive(fleet, line.one, now).summary)}. Press x to remove it"
    elif is_interrupted(fleet, line, now):
        step = "Press C to continue it"
    elif rules.row_of(fleet, line.one):
        step = why and f"No terminal to show: {why}"
    elif line.state is State.BLOCKED:
        step = how_to_answer(fleet, line, now)
    else:
        step = where_it_runs(fleet, line) + ". Press enter to see its screen" * rules.is_row_elsewhere(fleet, line.one)
    said = show.words(summary(fleet, line, now), "$state-blocked" if line.why is Why.BLOCKED else "")
    return _LINES.join([said, show.words(step, "$second"), Content("")])


def messages(letters: Sequence[Letter], now: float, width: int) -> Content:
    """Return the last messages to a line, one row each."""
    lines = [Content.styled("Messages", "$faint")] if letters else []
    for one in letters:
        sender = show.fit(
            f"from {show.plain(one.sender) if one.kind is not Kind.UNPARSED else '?'}", min(22, width // 3)
        )
        when = f"  {'' if one.read else 'not read yet · '}{show.age(seconds_of(one.at), now)}"
        text = show.fit(f" {show.plain(show.first_line(one.text))}", width - 1 - show.width(sender + when))
        lines.append(Content.assemble((sender, "$second"), text, (when, "$faint")))
    return _LINES.join(lines)


def ending(fleet: Fleet, line: Line, now: float) -> tuple[tuple[str, str], ...]:
    """Return what ends with a line, what goes with it, and what stays."""
    row, unread = rules.row_of(fleet, line.one), fleet.mail_of(line.one.handle).unread
    mail = "" if line.one.label else f" and its messages ({unread} unread)" if unread else " and its messages"
    recording = "" if row is None else ", its recording" if mail else " and its recording"
    told = [("Now", status(fleet, line, now))]
    if row is not None and not rules.end_of(row):
        shell = ", including its shell" * any(other.beside == row.id for other in fleet.rows.values())
        told.append(
            (
                "End",
                f"Stops {rules.program_of(row)} in {row.root} and all it started{shell}. You can run it again.",
            )
        )
    told.append(("Remove", "Takes it off the list." if row else "Takes it off the list until it joins again."))
    told.append(("Kept", f"Its files{recording}{mail}."))
    if queued := len(queue_of(fleet, line.one).prompts):
        told.append(("Queue", f"Removing it moves {show.counted(queued, 'queued prompt')} to the drafts."))
    return tuple(told)


def stance(fleet: Fleet) -> Content:
    """Return why nothing can be changed from here, or that the person is away."""
    if fleet.stance is not Stance.HOST:
        return show.words(fleet.stance_why)
    return show.ours("You are [b]away[/]. Press [b]A[/] when you are back") if fleet.away else Content("")


def registry_trouble(fleet: Fleet, now: float) -> Content:
    """Return what is wrong with the registry, and what a person can do about it."""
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
    """Return what stands in the place of a terminal while there is nobody to list."""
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
