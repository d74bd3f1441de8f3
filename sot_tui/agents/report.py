"""What an agent says of its own state, by whatever way, as one kind of value. Pure; all words in it are foreign.

The richest way is the status report to its terminal, `OSC 7501 ; key=value:key=value`: a `state`, with `blocked` a
`kind`, its words as base64 in `msg`. A report with an `id` is of a part (a sub-agent, a background command, a question
at the start), and `state=clear` takes a report back.
"""

from __future__ import annotations

import binascii

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from typing import Any

IDLE, WORKING, BLOCKED, DONE, ERROR = STATES = ("idle", "working", "blocked", "done", "error")

REPORT, TITLE, PROGRESS, SCREEN, FILE, SERVER = "report", "title", "progress", "screen", "session file", "server"
ASKED = "request"
"""The ways by which it is known."""

WORDS_LIMIT, NAME_LIMIT, PARTS_LIMIT = 1000, 120, 32
"""Characters of a report's words, those of anything else in it, and the parts that are kept."""


class Part(NamedTuple):
    """Something that goes on beside the main turn."""

    id: str
    state: str
    says: str
    since: float
    command: bool = False
    """It is a command in the background, which may never end."""
    port: int = 0
    """The port that this command listens on, which makes it a server rather than work."""


class Report(NamedTuple):
    """What an agent said last."""

    state: str = ""
    """That of the main turn: one of `STATES`, or empty when it said none."""
    says: str = ""
    source: str = ""
    since: float = 0.0
    """When it came into this state, in seconds since the epoch; 0 when that is not known."""
    kind: str = ""
    """What kind of dialog it is blocked by."""
    app: str = ""
    parts: tuple[Part, ...] = ()
    unsure: bool = False
    """It may be waiting for a permission instead: this way does not tell."""
    vague: bool = False
    """Its words say no more than that a dialog is open."""

    @property
    def asks(self) -> bool:
        """Tell whether the main turn or a part waits for the person."""
        return self.state == BLOCKED or any(part.state == BLOCKED for part in self.parts)


NOTHING = Report()


def after(was: Report, text: str, now: float) -> Report:
    """Return what stands after one more status report; one with a state that is not known changes nothing."""
    said = {key: value for key, _, value in (field.partition("=") for field in text.split(":"))}
    state, name = said.get("state", ""), said.get("id", "")[:NAME_LIMIT]
    if state == "clear":
        left = tuple(part for part in was.parts if not f"{part.id}/".startswith(f"{name}/"))
        return was._replace(parts=left) if name and (left or was.state) else NOTHING
    if state not in STATES:
        return was
    says, app = _decoded(said.get("msg", "")), said.get("app", was.app)[:NAME_LIMIT]
    if not name:
        same = state == was.state and (state == WORKING or says == was.says)
        return Report(
            state, says, REPORT, was.since if same else now, said.get("kind", "")[:NAME_LIMIT], app, was.parts
        )
    since = next((part.since for part in was.parts if (part.id, part.state) == (name, state)), now)
    parts = [part for part in was.parts if part.id != name]
    if state in {WORKING, BLOCKED}:
        parts.append(Part(name, state, (says or _decoded(said.get("title", "")))[:NAME_LIMIT], since))
    parts.sort(key=lambda part: part.state == BLOCKED)  # of too many, none that asks is dropped
    return was._replace(source=REPORT, app=app, parts=tuple(parts[-PARTS_LIMIT:]))


def from_json(said: Any) -> Report:
    """Return a report that another process of ours sent as a list; raises TypeError for what is none."""
    report = Report(*said[: len(Report._fields)])
    parts: Any = report.parts
    return report._replace(parts=tuple(Part(*part[: len(Part._fields)]) for part in parts))


def _decoded(text: str) -> str:
    try:
        return binascii.a2b_base64(text + "==").decode("utf-8", "replace")[:WORDS_LIMIT]
    except ValueError:
        return ""
