"""Tracks the git status of agents' folders for one window, and formats it for display (decision 0049).

Git runs for a folder when it first appears, when a turn ends there, when its `.git` changes and when it is selected.
The selected folder never waits for the others. A daemon with no window runs no git commands.
"""

from __future__ import annotations

import asyncio
import os
import threading
from concurrent.futures import Future
from time import monotonic
from typing import TYPE_CHECKING, TypeVar

from textual.content import Content

from sot_tui.fleet import state as rules
from sot_tui.fleet.values import Stance, State
from sot_tui.screens import show
from sot_tui.screens.widgets.lines import Piece
from sot_tui.work import changes, pull_requests, summary

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.comm.home import Home
    from sot_tui.fleet.glance import Line
    from sot_tui.screens.desk import Desk
    from sot_tui.work.changes import Facts, File

T = TypeVar("T")

STAT_SECS = 2.0
"""How often to check the modification times of a few files in each `.git`."""
_SETTLE_SECS = 0.02
"""A short delay so that a cursor move is painted before git starts."""
_PANEL_FILES = 4


async def off_loop(function: Callable[..., T], *args: object) -> T:
    """Run a function in a daemon thread. Unlike `asyncio.to_thread`, this does not delay the dashboard's exit."""
    future: Future[T] = Future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(function(*args))
        except Exception as error:  # noqa: BLE001  (re-raised in the awaiting caller)
            future.set_exception(error)

    threading.Thread(target=run, name="sot-git", daemon=True).start()
    return await asyncio.wrap_future(future)


def size_pieces(added: int | None, removed: int | None) -> list[Piece]:
    """Format the counts of added and removed lines as two columns."""
    plus, minus = summary.size(added, removed)
    return [Piece(f" {plus:>3}", "added"), Piece(f" {minus:>3}", "removed")] if plus or minus else []


def file_pieces(file: File) -> list[Piece]:
    """Return the spans shown after a file name: its line counts, or else its status."""
    sized = size_pieces(file.added, file.removed) if file.note != "submodule" else []
    return sized or [Piece(f" {file.note or file.status}", "dim")]


class GitWatch:
    """Keeps git and pull request status up to date, and calls `changed` when there is something new to show."""

    def __init__(self, desk: Desk, home: Home, changed: Callable[[], object]) -> None:
        self._desk, self._changed, self._pulls = desk, changed, pull_requests.Pulls(home, os.environ)
        self.facts: dict[str, Facts] = {}
        self._answers: dict[str, pull_requests.Answer] = {}
        self._turns: dict[str, object] = {}
        self._due: dict[str, None] = {}
        self._wished: dict[str, float] = {}
        """The folders whose pull request status is wanted, each with the time of the request."""
        self._selected = ""
        self._moved, self._work, self._wish = asyncio.Event(), asyncio.Event(), asyncio.Event()

    async def run(self) -> None:
        """Run the background refresh tasks until the window closes."""
        self._answers = await off_loop(self._pulls.known)
        self._changed()
        async with asyncio.TaskGroup() as group:
            for loop in (self._read_selected, self._read_due, self._notice_git, self._ask_github):
                group.create_task(loop())

    # -- refreshing git status -----------------------------------------------------------------------------------------

    def _folder(self, line: Line | None) -> str:
        here = line and line.state is not State.YOU and rules.is_here(self._desk.fleet, line.one)
        return line.one.root if line and here else ""

    def look_at(self, line: Line | None) -> None:
        """Record which agent is selected, so that its folder is refreshed first."""
        if (folder := self._folder(line)) != self._selected:
            self._selected = folder
            self._moved.set()

    def fleet_changed(self) -> None:
        """Schedule a refresh for new folders and for those where a turn has ended."""
        previous_turns, self._turns, folders = self._turns, {}, set()
        for key, line in self._desk.glance.lines.items():
            if folder := self._folder(line):
                folders.add(folder)
                self._turns[key] = turn = (folder, line.state, line.one.status_at)
                if previous_turns.get(key) != turn and (line.state is not State.WORKING or folder not in self.facts):
                    self._due[folder] = None
                    self._work.set()
        for folder in self.facts.keys() - folders:
            del self.facts[folder]

    async def _notice_git(self) -> None:
        while True:
            await asyncio.sleep(STAT_SECS)
            if watched := {folder: facts for folder, facts in self.facts.items() if facts.stamps}:
                outdated = await off_loop(lambda known: [key for key in known if known[key].is_outdated()], watched)
                self._due |= dict.fromkeys(outdated)
                self._work.set()

    async def _read_selected(self) -> None:
        while await self._moved.wait():
            self._moved.clear()
            await asyncio.sleep(_SETTLE_SECS)
            if self._selected and not self._moved.is_set():
                await self._read(self._selected)

    async def _read_due(self) -> None:
        while await self._work.wait():
            self._work.clear()
            while self._due:
                began = monotonic()
                await self._read(self._selected if self._selected in self._due else next(iter(self._due)))
                await asyncio.sleep(min(STAT_SECS, monotonic() - began))  # leave CPU time for the agents

    async def _read(self, folder: str) -> None:
        self._due.pop(folder, None)
        self.take(folder, await off_loop(changes.read, folder))

    def take(self, folder: str, facts: Facts) -> None:
        """Store a folder's git status, unless a newer one is already stored."""
        previous = self.facts.get(folder)
        if previous is None or not facts.at < previous.at <= self._desk.now():
            self.facts[folder] = facts
            if facts.where.base and self._is_wanted(folder):
                self._wished[folder] = facts.at
                self._wish.set()
            if facts.files or (previous and previous.files) or folder == self._selected:
                self._changed()

    # -- GitHub --------------------------------------------------------------------------------------------------------

    def _is_wanted(self, folder: str) -> bool:
        finished = (self._folder(line) for line in self._desk.glance.lines.values() if line.state is State.DONE)
        return folder == self._selected or folder in finished

    def _is_unanswered(self, folder: str) -> bool:
        """Return whether to query GitHub: the cached result predates the request, or checks are still running."""
        answer = self.answer(self.facts[folder])
        pull = answer.of(self.facts[folder].where)
        is_not_on_github = (
            "git remotes" in answer.fault and self._wished[folder] - answer.asked < pull_requests.LIMITED_S
        )
        return not is_not_on_github and (answer.asked < self._wished[folder] or bool(pull and pull.running))

    async def _ask_github(self) -> None:
        while await self._wish.wait():
            wanted = [key for key in self._wished if key in self.facts and self._is_wanted(key)]
            waiting = [self.facts[key] for key in wanted if self._is_unanswered(key)]
            if waiting and pull_requests.too_soon(self._answers, self._desk.now()):
                await asyncio.sleep(STAT_SECS)
                continue
            self._wish.clear()
            if waiting:
                where = min(waiting, key=lambda facts: self.answer(facts).asked).where
                is_read_only = self._desk.fleet.stance is Stance.READ_ONLY
                answers = await (off_loop(self._pulls.known) if is_read_only else off_loop(self._pulls.ask, where))
                if answers != self._answers:
                    self._answers = answers
                    self._changed()
                    self._wish.set()

    def answer(self, facts: Facts) -> pull_requests.Answer:
        """Return the cached GitHub pull request data for a checkout's repository."""
        return self._answers.get(facts.where.common, pull_requests.Answer())

    # -- formatting ----------------------------------------------------------------------------------------------------

    def of(self, line: Line) -> Facts | None:
        """Return the git status of an agent's folder, or None if it has not been read yet."""
        return self.facts.get(self._folder(line))

    def card(self, line: Line) -> list[str]:
        """Return the git summary for an agent's card."""
        facts = self.of(line)
        return summary.words(facts, self.answer(facts), self._desk.now()) if facts else []

    def details(self, line: Line) -> list[tuple[str, str]]:
        """Return the git and CI check fields for the details dialog."""
        facts, now = self.of(line), self._desk.now()
        if facts is None:
            return []
        pull = summary.pull(facts, self.answer(facts), now, whole=True)
        return [("git", " · ".join(summary.words(facts, None, now))), ("checks", pull)]

    def tail(self, line: Line) -> list[Piece]:
        """Return the pull request status and line counts shown at the end of an agent's list entry."""
        facts = self.of(line)
        if facts is None or facts.files is None:
            return []
        pieces = size_pieces(*changes.totals(facts.files))
        if line.state is State.DONE and (pull := self.answer(facts).of(facts.where)):
            symbol = "✗" if pull.failed else "◌" if pull.running else "✓" if pull.passed else ""
            symbol *= pull.head == facts.where.head
            pieces.insert(0, Piece(f" #{pull.number}{symbol}", "removed" if symbol == "✗" else "dim"))
        return pieces

    def panel(self, line: Line, width: int, messages: Callable[[int], Content]) -> Content:
        """Render the most changed files next to the messages. `messages` renders those for a given width."""
        facts, cells = self.of(line), width * 2 // 5
        if facts is None or not facts.files:
            return messages(width)
        rows = [Content.styled(show.fit(summary.changed(facts.files), cells), "$faint")]
        styles = {"added": "$state-done", "removed": "$state-error", "dim": "$faint"}
        for file in sorted(facts.files, key=lambda file: -(file.added or 0) - (file.removed or 0))[:_PANEL_FILES]:
            tail = Content.assemble(*((text, styles[part]) for text, part in file_pieces(file)), "    ")
            rows.append(Content(show.fit(show.plain(file.path), cells - len(tail))) + tail)
        rows += [Content(" " * cells)] * (_PANEL_FILES + 1 - len(rows))
        beside = [*messages(width - cells).split("\n"), *[Content("")] * len(rows)]
        return Content("\n").join(left + right for left, right in zip(rows, beside, strict=False))
