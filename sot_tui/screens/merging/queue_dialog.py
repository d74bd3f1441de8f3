"""The merge queue's dialog: every machine's waiting, running and finished merges, with the selected one's output."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from textual import on, work
from textual.containers import Vertical

from sot_tui.engine.client import CancelMerges, DismissFinishedMerge, MergeOutputTail, ReadMergeOutput
from sot_tui.fleet.merges import MergeState
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import OPENING, Dialog
from sot_tui.screens.merging import follow_up, progress_text
from sot_tui.screens.merging.plan_dialog import OUTPUT_POLL_SECS, MergeDialog
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan
from sot_tui.screens.widgets.reader import TextViewer
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.fleet.merges import MergeQueueEntry
    from sot_tui.screens.window_state import WindowState

_MAX_WIDTH, _MAX_HEIGHT, _FRAME_ROWS = 140, 48, 7
_LAST_LINES = 5
_SYMBOLS = {
    MergeState.WAITING: ("◌", "waiting"),
    MergeState.RUNNING: ("●", "working"),
    MergeState.MERGED: ("✓", "done"),
    MergeState.FAILED: ("✗", "error"),
    MergeState.HANDED_BACK: ("✗", "dim"),
    MergeState.CANCELLED: ("–", "ended"),
    MergeState.UNDONE: ("–", "ended"),
}
_UNSUCCESSFUL = frozenset({MergeState.FAILED, MergeState.HANDED_BACK, MergeState.CANCELLED, MergeState.UNDONE})


class _MergeQueueEntry(NamedTuple):
    machine: WindowState
    merge: MergeQueueEntry

    @property
    def agent_name_with_machine(self) -> str:
        return show.sanitize(f"{self.merge.name}@{self.machine.machine}" if self.machine.machine else self.merge.name)

    @property
    def merge_status_text(self) -> str:
        if self.merge.state is MergeState.HANDED_BACK:
            return f"Asked to fix: {self.merge.text}"
        return self.merge.text or "Waiting"


def _describe_finished_merge(item: _MergeQueueEntry, output: MergeOutputTail) -> str:
    """Return the details of a finished merge: its status, the last lines of its output, then the longer output.

    The last lines come first because they usually contain the error.
    """
    status = [item.merge_status_text]
    if output.ran_without_uncommitted_files:
        key = key_label_for("merge", KeyContext.MERGE_QUEUE)
        status.append(f'To include uncommitted files, press {key} and choose "commit first"')
    parts = ["\n".join((*status, *output.lines[-_LAST_LINES:]))]
    key = key_label_for("reply", KeyContext.MERGE_QUEUE)
    if (staying := follow_up.list_tasks_to_send_back(*item))[1:] and output.is_conflict is not None:
        parts.append(f"{key} sends the {len(staying)} unmerged tasks back to their agents.")
    elif output.fix_prompt and item.merge.state is MergeState.FAILED:
        parts += [f"{key} sends this prompt:", output.fix_prompt]
    if len(output.lines) > _LAST_LINES:
        parts += ["More of the output:", "\n".join(output.lines)]
    return "\n\n".join(parts)


class MergeQueueDialog(Dialog[None]):
    """Lists the merges in queue order. The cursor follows the running merge until the user moves it or acts."""

    WHERE = KeyContext.MERGE_QUEUE
    AUTO_FOCUS = "#merges"
    OFFERS = True

    def __init__(self, window_state: WindowState) -> None:
        super().__init__(window_state.local_machine_state)
        self._list = LineList(self._paint_merge, id="merges")
        self._viewer = TextViewer(id="merges-output")
        self._merges: dict[str, _MergeQueueEntry] = {}
        self._followed: str | None = None
        """The key that this dialog selected last. While the cursor is there, the user has not moved it."""
        self._output_of: MergeQueueEntry | None = None
        self._output = MergeOutputTail()

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(id="merges-title")
            yield self._list
            yield show.SanitizedTextWidget(id="merges-rule")
            yield self._viewer
            yield StatusMessageLine(self.window_state)
            yield KeyHintLine(KeyContext.MERGE_QUEUE)

    def on_mount(self) -> None:
        self.refresh_from_agent_snapshot()
        self.set_interval(OUTPUT_POLL_SECS, self._poll_selected_merge_output)

    # -- display -------------------------------------------------------------------------------------------------------

    @property
    def _selected_merge(self) -> _MergeQueueEntry | None:
        return self._merges.get(self._list.selected_key or "")

    def refresh_from_agent_snapshot(self) -> None:
        if not self._list.is_attached:
            return
        self._merges = {
            f"{name} {merge.id}": _MergeQueueEntry(machine, merge)
            for name, machine in self.window_state.machines.items()
            for merge in machine.fleet.merges.values()
        }
        counts = (
            progress_text.format_merge_counts_by_state(item.merge for item in self._merges.values()) or "nothing yet"
        )
        self.set_widget_text(
            "merges-title",
            show.make_sanitized_content("Merge queue", "b") + show.make_sanitized_content(f"  {counts}", "$second"),
        )
        room = min(self.app.size.height, _MAX_HEIGHT) - _FRAME_ROWS
        self._list.styles.height = max(1, min(len(self._merges), room * 3 // 5))
        is_following = self._list.selected_key == self._followed
        self._list.set_line_keys(list(self._merges))
        if is_following and self._merges:
            self._followed = self._choose_merge_to_select()
            self._list.select_key(self._followed)
        self._show_selected_merge_details()

    on_resize = refresh_from_agent_snapshot

    def _choose_merge_to_select(self) -> str:
        order = (MergeState.RUNNING, MergeState.WAITING, MergeState.FAILED, MergeState.HANDED_BACK)
        keys = (key for state in order for key, item in self._merges.items() if item.merge.state is state)
        return next(keys, next(reversed(self._merges)))

    def _paint_merge(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        if (item := self._merges.get(key)) is None:
            return ()
        cells = min(width // 3, max(show.cell_width(other.agent_name_with_machine) for other in self._merges.values()))
        symbol, style = _SYMBOLS[item.merge.state]
        is_current = item.merge.state in {MergeState.RUNNING, MergeState.FAILED}
        age = "" if item.merge.state is MergeState.WAITING else show.format_age(item.merge.since, item.machine.now())
        return (
            StyledTextSpan("▌" if selected else " ", "bar"),
            StyledTextSpan(f"{symbol} ", style),
            StyledTextSpan(show.fit_to_width(item.agent_name_with_machine, cells), "strong" if is_current else ""),
            StyledTextSpan(
                show.fit_to_width(f"  {show.sanitize(item.merge_status_text)}", width - cells - 8),
                "" if is_current else "dim",
            ),
            StyledTextSpan(f"{age:>4} ", "dim"),
        )

    def refresh_on_clock_tick(self) -> None:
        self._list.repaint()

    def _poll_selected_merge_output(self) -> None:
        item = self._selected_merge
        is_outdated = item and (item.merge.state is MergeState.RUNNING or item.merge != self._output_of)
        if item and is_outdated and not any(worker.group == "queue output" for worker in self.workers):
            self._fetch_and_show_merge_output(item)

    @work(group="queue output", exit_on_error=False)
    async def _fetch_and_show_merge_output(self, item: _MergeQueueEntry) -> None:
        self._output = await item.machine.client.run_command(ReadMergeOutput(item.merge.id))
        self._output_of = None if self._output.fault else item.merge
        self._show_selected_merge_details()

    @on(LineList.Moved)
    def _handle_cursor_moved(self) -> None:
        self._show_selected_merge_details()
        self._poll_selected_merge_output()

    def _show_selected_merge_details(self) -> None:
        if not self.is_open:
            return
        item = self._selected_merge
        if item is None:
            heading, text = (
                "",
                (f"Mark agents with {key_label_for('mark')} and press {key_label_for('merge')} to land them together."),
            )
        else:
            output = self._output if self._output_of and self._output_of.id == item.merge.id else MergeOutputTail()
            heading = show.sanitize(f"{item.merge.branch} into {item.merge.target}")
            text = "\n".join(output.lines) if item.merge.is_pending else _describe_finished_merge(item, output)
        width = self.usable_width(_MAX_WIDTH)
        self.set_widget_text(
            "merges-rule", show.render_titled_divider(show.fit_to_width(heading, width - 4).rstrip(), width)
        )
        if not (item and item.merge.is_pending):
            self._viewer.show_text(text)
        elif self._viewer.is_vertical_scroll_end or not self._viewer.has_focus:  # else the user is reading further up
            self._viewer.show_text(text)
            self._viewer.scroll_end(animate=False)
        self.update_key_hint_line()

    # -- actions -------------------------------------------------------------------------------------------------------

    async def action_act(self, name: str, key: str = "") -> None:
        """Run an action, and stop automatically selecting whichever merge is running.

        The selection then stays put, so the user's next key applies to the same merge.
        """
        if name not in {"back", "help"} and not self.explain_why_action_unavailable(name):
            self._followed = None
        await super().action_act(name, key)

    def explain_why_action_unavailable(self, name: str) -> str:
        if name in {"back", "help"}:
            return ""
        if (item := self._selected_merge) is None:
            return "The merge queue is empty"
        merge = item.merge
        if name == "reply" and merge.state is MergeState.HANDED_BACK:
            return "The agent has been asked already"
        if name == "reply":
            has_prompt = merge.state is MergeState.FAILED and merge.has_fix_prompt
            has_prompt |= bool(follow_up.list_tasks_to_send_back(*item))
            return follow_up.explain_why_fix_cannot_be_requested(item.machine, merge.agent, has_prompt=has_prompt)
        is_listed = item.machine.find_agent_list_entry(merge.agent) is not None
        is_possible, reason = {
            "end": (merge.is_pending, "That merge has finished"),
            "cancel_all": (any(other.merge.is_pending for other in self._merges.values()), "No merge is pending"),
            "merge": (merge.state in _UNSUCCESSFUL and is_listed, "Select a listed agent that was not merged"),
            "undo": (merge.state is MergeState.MERGED, "Select a merge that has landed"),
            "delete": (
                not merge.is_pending,
                f"Press {key_label_for('end', KeyContext.MERGE_QUEUE)} to cancel it first",
            ),
        }[name]
        return "" if is_possible else reason

    @work(group=OPENING, exit_on_error=False)
    async def action_reply(self) -> None:
        """Send the selected failed merge back, with those that stayed with it, and select the next failed merge."""
        if item := self._selected_merge:
            machine, merge = item
            if (outcome := await follow_up.send_back(self, machine, merge)) is None:
                return
            machine.show_command_result(outcome)
            if outcome.good:
                await machine.poll_briefly_until_true(lambda: machine.fleet.merges.get(merge.id) != merge)
                self.refresh_from_agent_snapshot()
                failures = (key for key, other in self._merges.items() if other.merge.state is MergeState.FAILED)
                self._list.select_key(next(failures, ""))

    @work(group=OPENING, exit_on_error=False)
    async def action_end(self) -> None:
        """Cancel the selected merge."""
        if item := self._selected_merge:
            item.machine.show_command_result(await item.machine.client.run_command(CancelMerges((item.merge.id,))))

    @work(group=OPENING, exit_on_error=False)
    async def action_cancel_all(self) -> None:
        for machine in list(self.window_state.machines.values()):
            if ids := tuple(merge.id for merge in machine.fleet.merges.values() if merge.is_pending):
                machine.show_command_result(await machine.client.run_command(CancelMerges(ids)))

    @work(group=OPENING, exit_on_error=False)
    async def action_delete(self) -> None:
        """Take the selected merge off the list."""
        if item := self._selected_merge:
            machine, merge = item
            machine.show_command_result(outcome := await machine.client.run_command(DismissFinishedMerge(merge.id)))
            await machine.poll_briefly_until_true(lambda: not outcome.good or merge.id not in machine.fleet.merges)

    def action_merge(self) -> None:
        if item := self._selected_merge:
            self.app.push_screen(MergeDialog(item.machine, item.merge.agent))

    @work(group="undo", exclusive=True, exit_on_error=False)
    async def action_undo(self) -> None:
        if item := self._selected_merge:
            outcome = await follow_up.confirm_and_undo_last_merge(
                self, item.machine, item.merge.repository, item.merge.commit
            )
            if outcome:
                item.machine.show_command_result(outcome)
