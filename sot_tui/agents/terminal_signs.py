"""What a program has told its terminal, and what that means by its agent's table. Pure.

A row's capsule collects the signs and knows no meanings, for it outlives upgrades and reads no file of the person's.
"""

from __future__ import annotations

import re

from sot_tui.agents import catalog, report
from sot_tui.agents.report import DONE, NOTHING, PROGRESS, SCREEN, TITLE, WORKING, Report
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import Any

    from sot_tui.agents.table import Pairs, Table

LAST_LINES = 8
"""Lines with text at the end of a screen in which an agent's hints are looked for."""

ANY_AGENT = catalog.SHELL._replace(titles=tuple(pair for one in catalog.SHIPPED.values() for pair in one.titles))
"""For a program that no table names: it may be ssh or a wrapper, with an agent behind it."""


class Signs(NamedTuple):
    """What the program in the foreground of a terminal has told it."""

    report: Report = NOTHING
    title: str = ""
    """Empty while a report stands: titles hold spinners, and each change of the signs is sent."""
    progress: str = ""
    since: float = 0.0
    """When the title, the progress or the program changed."""
    program: str = ""
    """Its name; empty when that is not known."""
    at_prompt: bool = False
    """It is a shell that waits for a command."""
    viewed: bool = False
    """A person has looked since the last report of the main turn."""


NO_SIGNS = Signs()


def after(was: Signs, way: str, text: str, now: float) -> Signs:
    """Return the signs after the terminal was told a title, a progress or a status report."""
    if way == report.REPORT:
        said = report.after(was.report, text, now)
        viewed = was.viewed and (said.state, said.says) == (was.report.state, was.report.says)
        return was._replace(report=said, title="", progress="", viewed=viewed) if said != was.report else was
    if was.report.state:
        return was
    text = text[: report.NAME_LIMIT]
    signs = was._replace(title=text) if way == TITLE else was._replace(progress=text)
    return was if signs == was else signs._replace(since=now, viewed=False)


def from_json(said: Any) -> Signs:
    """Return the signs that a capsule sent as a list; raises TypeError or LookupError for what is none."""
    return Signs(report.from_json(said[0]), *said[1 : len(Signs._fields)])


def meaning(signs: Signs, table: Table = ANY_AGENT) -> Report:
    """Return what the signs say of the state; a status report comes before a title, and that before a progress."""
    said = _understood(signs.report) if signs.report.source else NOTHING
    if not said.state and (state := _state(table.titles, [signs.title])):
        said = said._replace(state=state, source=TITLE, since=signs.since)
    if not said.state and (state := _state(table.progress, [signs.progress])):
        said = said._replace(state=state, source=PROGRESS, since=signs.since)
    return said._replace(state=report.IDLE) if said.state == DONE and signs.viewed else said


def of_status(status: str, title: str = "") -> Signs:
    """Return the signs as far as a screen alone has them: without parts, moments, or a way to be viewed."""
    return Signs(report.after(NOTHING, status, 0.0), title, viewed=True)


def on_screen(lines: Sequence[str], table: Table, now: float) -> Report:
    """Return what the hints on a screen say, for an agent that reports nothing."""
    state = _state(table.screen, [line for line in lines if line][-LAST_LINES:])
    return Report(state, "", SCREEN, now) if state else NOTHING


def _understood(said: Report) -> Report:
    """Return a report with its commands marked, and its main turn over where they alone still run."""
    table = catalog.reporting(said.app) or catalog.SHELL
    parts = tuple(part._replace(command=_fits(table.command_part, part.id)) for part in said.parts)
    parts = tuple(part._replace(says="") if part.says in table.generic else part for part in parts)
    said = said._replace(says="") if said.says in table.generic else said
    over = said.state == WORKING and bool(parts) and _fits(table.turn_over, said.says)
    return said._replace(state=DONE if over else said.state, parts=parts, vague=said.says == table.vague)


def _state(meanings: Pairs, texts: Sequence[str]) -> str:
    return next((state for state, pattern in meanings if any(_fits(pattern, text) for text in texts)), "")


def _fits(pattern: str, text: str) -> bool:
    return bool(pattern and text and re.search(pattern, text))
