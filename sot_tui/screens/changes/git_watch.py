"""Tracks the git status of agents' folders for one dashboard window, and formats it (decision 0049).

Git runs for a folder when it first appears, when an agent's turn ends there, when its `.git` changes and when it is
selected. The selected folder never waits for the others. A daemon with no window runs no git commands.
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
from sot_tui.fleet.values import EngineRole, State
from sot_tui.screens import show
from sot_tui.screens.widgets.lines import LineSpan
from sot_tui.work import changes, pull_requests, summary

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.window_state import WindowState
    from sot_tui.work.changes import ChangedFile, GitSnapshot

T = TypeVar("T")

STAT_SECS = 2.0
"""How often to check the modification times of a few files in each `.git`."""
_SELECT_DELAY_SECS = 0.02
"""A short delay so that a cursor move is painted before git starts."""
_PANEL_FILES = 4


async def run_in_daemon_thread(function: Callable[..., T], *args: object) -> T:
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


def format_line_counts(added: int | None, removed: int | None) -> list[LineSpan]:
    """Format the counts of added and removed lines as two columns."""
    plus, minus = summary.format_line_counts(added, removed)
    return [LineSpan(f" {plus:>3}", "added"), LineSpan(f" {minus:>3}", "removed")] if plus or minus else []


def format_file_stats(file: ChangedFile) -> list[LineSpan]:
    """Return the spans shown after a file name: its line counts, or else its status."""
    sized = format_line_counts(file.added, file.removed) if file.note != "submodule" else []
    return sized or [LineSpan(f" {file.note or file.status}", "dim")]


class GitStatusWatcher:
    """Keeps git and pull request status up to date, and calls `changed` when there is something new to show."""

    def __init__(self, window_state: WindowState, home: CommHome, changed: Callable[[], object]) -> None:
        self._window_state, self._changed, self._pulls = (
            window_state,
            changed,
            pull_requests.PullRequestCache(home, os.environ),
        )
        self.facts: dict[str, GitSnapshot] = {}
        self._answers: dict[str, pull_requests.RepoPullRequests] = {}
        self._turns: dict[str, object] = {}
        self._pending_folders: dict[str, None] = {}
        self._pull_requested_at: dict[str, float] = {}
        """The folders whose pull request status is wanted, each with the time of the request."""
        self._selected = ""
        self._selection_changed, self._refresh_needed, self._pull_check_needed = (
            asyncio.Event(),
            asyncio.Event(),
            asyncio.Event(),
        )

    async def run(self) -> None:
        """Run the background refresh tasks until the window closes."""
        self._answers = await run_in_daemon_thread(self._pulls.read)
        self._changed()
        async with asyncio.TaskGroup() as group:
            for loop in (
                self._keep_selected_folder_fresh,
                self._refresh_queued_folders,
                self._poll_git_dirs,
                self._poll_github,
            ):
                group.create_task(loop())

    # -- refreshing git status -----------------------------------------------------------------------------------------

    def _local_folder(self, line: AgentListEntry | None) -> str:
        here = line and line.state is not State.YOU and rules.is_local(self._window_state.fleet, line.agent)
        return line.agent.root if line and here else ""

    def set_selected_agent(self, line: AgentListEntry | None) -> None:
        """Record which agent is selected, so that its folder is refreshed first."""
        if (folder := self._local_folder(line)) != self._selected:
            self._selected = folder
            self._selection_changed.set()

    def fleet_changed(self) -> None:
        """Schedule a git status refresh for new folders and for those where an agent has finished a turn."""
        previous_turns, self._turns, folders = self._turns, {}, set()
        for key, line in self._window_state.overview.entries.items():
            if folder := self._local_folder(line):
                folders.add(folder)
                self._turns[key] = turn = (folder, line.state, line.agent.status_at)
                if previous_turns.get(key) != turn and (line.state is not State.WORKING or folder not in self.facts):
                    self._pending_folders[folder] = None
                    self._refresh_needed.set()
        for folder in self.facts.keys() - folders:
            del self.facts[folder]

    async def _poll_git_dirs(self) -> None:
        while True:
            await asyncio.sleep(STAT_SECS)
            if watched := {folder: facts for folder, facts in self.facts.items() if facts.fingerprints}:
                outdated = await run_in_daemon_thread(
                    lambda known: [key for key in known if known[key].is_outdated()], watched
                )
                self._pending_folders |= dict.fromkeys(outdated)
                self._refresh_needed.set()

    async def _keep_selected_folder_fresh(self) -> None:
        while await self._selection_changed.wait():
            self._selection_changed.clear()
            await asyncio.sleep(_SELECT_DELAY_SECS)
            if self._selected and not self._selection_changed.is_set():
                await self._refresh_git_status(self._selected)

    async def _refresh_queued_folders(self) -> None:
        while await self._refresh_needed.wait():
            self._refresh_needed.clear()
            while self._pending_folders:
                began = monotonic()
                await self._refresh_git_status(
                    self._selected if self._selected in self._pending_folders else next(iter(self._pending_folders))
                )
                await asyncio.sleep(min(STAT_SECS, monotonic() - began))  # leave CPU time for the agents

    async def _refresh_git_status(self, folder: str) -> None:
        self._pending_folders.pop(folder, None)
        self.store_status(folder, await run_in_daemon_thread(changes.read_changes, folder))

    def store_status(self, folder: str, facts: GitSnapshot) -> None:
        """Store a folder's git status, unless a newer one is already stored."""
        previous = self.facts.get(folder)
        if previous is None or not facts.at < previous.at <= self._window_state.now():
            self.facts[folder] = facts
            if facts.work_tree.base and self._should_check_pull_request(folder):
                self._pull_requested_at[folder] = facts.at
                self._pull_check_needed.set()
            if facts.files or (previous and previous.files) or folder == self._selected:
                self._changed()

    # -- GitHub --------------------------------------------------------------------------------------------------------

    def _should_check_pull_request(self, folder: str) -> bool:
        finished = (
            self._local_folder(line)
            for line in self._window_state.overview.entries.values()
            if line.state is State.DONE
        )
        return folder == self._selected or folder in finished

    def _needs_github_query(self, folder: str) -> bool:
        """Return whether to query GitHub: the cached result is older than the refresh request, or CI is running."""
        answer = self.cached_pull_requests(self.facts[folder])
        pull = answer.find_for_checkout(self.facts[folder].work_tree)
        is_not_on_github = (
            "git remotes" in answer.error
            and self._pull_requested_at[folder] - answer.requested_at < pull_requests.RATE_LIMITED_INTERVAL_S
        )
        return not is_not_on_github and (
            answer.requested_at < self._pull_requested_at[folder] or bool(pull and pull.running)
        )

    async def _poll_github(self) -> None:
        while await self._pull_check_needed.wait():
            wanted = [
                key for key in self._pull_requested_at if key in self.facts and self._should_check_pull_request(key)
            ]
            waiting = [self.facts[key] for key in wanted if self._needs_github_query(key)]
            if waiting and pull_requests.is_throttled(self._answers, self._window_state.now()):
                await asyncio.sleep(STAT_SECS)
                continue
            self._pull_check_needed.clear()
            if waiting:
                where = min(waiting, key=lambda facts: self.cached_pull_requests(facts).requested_at).work_tree
                is_read_only = self._window_state.fleet.stance is EngineRole.READ_ONLY
                answers = await (
                    run_in_daemon_thread(self._pulls.read)
                    if is_read_only
                    else run_in_daemon_thread(self._pulls.refresh, where)
                )
                if answers != self._answers:
                    self._answers = answers
                    self._changed()
                    self._pull_check_needed.set()

    def cached_pull_requests(self, facts: GitSnapshot) -> pull_requests.RepoPullRequests:
        """Return the cached GitHub pull request data for a checkout's repository."""
        return self._answers.get(facts.work_tree.common, pull_requests.RepoPullRequests())

    # -- formatting ----------------------------------------------------------------------------------------------------

    def status_for_agent(self, line: AgentListEntry) -> GitSnapshot | None:
        """Return the git status of an agent's folder, or None if it has not been read yet."""
        return self.facts.get(self._local_folder(line))

    def format_card_summary(self, line: AgentListEntry) -> list[str]:
        """Return the git summary for an agent's card."""
        facts = self.status_for_agent(line)
        return summary.summary_parts(facts, self.cached_pull_requests(facts), self._window_state.now()) if facts else []

    def format_details(self, line: AgentListEntry) -> list[tuple[str, str]]:
        """Return the git and CI check fields for the details dialog."""
        facts, now = self.status_for_agent(line), self._window_state.now()
        if facts is None:
            return []
        pull = summary.describe_pull_request(facts, self.cached_pull_requests(facts), now, detailed=True)
        return [("git", " · ".join(summary.summary_parts(facts, None, now))), ("checks", pull)]

    def format_list_suffix(self, line: AgentListEntry) -> list[LineSpan]:
        """Return the pull request status and line counts shown at the end of an agent's list entry."""
        facts = self.status_for_agent(line)
        if facts is None or facts.files is None:
            return []
        pieces = format_line_counts(*changes.line_totals(facts.files))
        if line.state is State.DONE and (pull := self.cached_pull_requests(facts).find_for_checkout(facts.work_tree)):
            symbol = "✗" if pull.failed else "◌" if pull.running else "✓" if pull.passed else ""
            symbol *= pull.head == facts.work_tree.head
            pieces.insert(0, LineSpan(f" #{pull.number}{symbol}", "removed" if symbol == "✗" else "dim"))
        return pieces

    def render_changes_panel(self, line: AgentListEntry, width: int, messages: Callable[[int], Content]) -> Content:
        """Render the files with the most changes beside the messages, which `messages` renders at a given width."""
        facts, cells = self.status_for_agent(line), width * 2 // 5
        if facts is None or not facts.files:
            return messages(width)
        rows = [Content.styled(show.fit_to_width(summary.format_change_totals(facts.files), cells), "$faint")]
        styles = {"added": "$state-done", "removed": "$state-error", "dim": "$faint"}
        for file in sorted(facts.files, key=lambda file: -(file.added or 0) - (file.removed or 0))[:_PANEL_FILES]:
            tail = Content.assemble(*((text, styles[part]) for text, part in format_file_stats(file)), "    ")
            rows.append(Content(show.fit_to_width(show.sanitize(file.path), cells - len(tail))) + tail)
        rows += [Content(" " * cells)] * (_PANEL_FILES + 1 - len(rows))
        beside = [*messages(width - cells).split("\n"), *[Content("")] * len(rows)]
        return Content("\n").join(left + right for left, right in zip(rows, beside, strict=False))
