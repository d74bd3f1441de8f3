"""Starts an agent or a shell, ends one, or runs it again."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.engine.client import EndRow, Leave, OpenShell, ResumeLine, ResumeRow
from sot_tui.fleet import state as rules
from sot_tui.fleet.values import State
from sot_tui.screens.dialogs.confirm import Confirm
from sot_tui.screens.dialogs.spawn import SpawnScreen
from sot_tui.screens.list import wording
from sot_tui.screens.list.terminal_focus import Origin

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.fleet.glance import Line
    from sot_tui.screens.base_screen import Place
    from sot_tui.screens.desk import Desk
    from sot_tui.screens.list.selection import Selection
    from sot_tui.screens.list.terminal_focus import TerminalFocus


async def start_agent(screen: Place[None], selection: Selection, size: tuple[int, int]) -> None:
    """Open the start form in the selected agent's project, and select the agent that it starts."""
    line = selection.line
    root = line.one.root if line and line.state is not State.YOU and rules.is_here(screen.desk.fleet, line.one) else ""
    if row := await screen.wait_for(SpawnScreen(screen.desk, root, size)):
        selection.select(rules.row_key(row))


async def open_shell(desk: Desk, selection: Selection, focus: TerminalFocus, size: tuple[int, int]) -> None:
    """Open a shell in the selected agent's folder, and focus it."""
    agent, origin = selection.require().one, Origin(line=selection.identity)
    row = rules.row_of(desk.fleet, agent)
    outcome = await desk.client.do(OpenShell((row.beside or row.id) if row else agent.root, size))
    if outcome.good and await desk.listed(outcome.row):
        focus.go_to(rules.row_key(outcome.row))
        focus.enter(origin=origin)
    else:
        focus.drop_typing()
        desk.refuse(outcome.sentence)


async def end(screen: Place[None], line: Line) -> None:
    """End an agent, or remove one that has ended or is offline. Asks first."""
    desk, row = screen.desk, rules.row_of(screen.desk.fleet, line.one)
    verbs = ("End", "End and remove") if row is not None and not rules.end_of(row) else ("Remove",)
    facts = wording.ending(desk.fleet, line, desk.now())
    if choice := await screen.wait_for(Confirm(desk, f"{verbs[0]} {line.label.heading}?", facts, *verbs)):
        remove = choice == len(verbs)
        outcome = await desk.client.do(EndRow(row.id, remove) if row else Leave(line.one.handle))
        desk.report(outcome, f"Removed {line.name}" if remove else f"Ended {line.name}. Press a to run it again")


async def run_again(screen: Place[None], line: Line, size: Callable[[], tuple[int, int]]) -> None:
    """Run an ended agent again, after showing its command. The window may be resized meanwhile."""
    desk = screen.desk
    if row := rules.row_of(desk.fleet, line.one):
        command = await desk.client.do(ResumeLine(row.id))
        facts = (("Command", command.text), ("Folder", row.folder or row.root), ("Last run", wording.ended(row)))
        if command.fault:
            desk.refuse(f"{line.name}: {command.fault}")
        elif await screen.wait_for(Confirm(desk, f"Run {line.name} again?", facts, "Run", ends_nothing=True)):
            desk.report(await desk.client.do(ResumeRow(row.id, size())), f"{line.name} is running again")
