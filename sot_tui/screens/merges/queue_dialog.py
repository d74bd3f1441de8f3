"""The merge queue's dialog: every machine's waiting, running and finished merges, with the selected one's output."""

from collections.abc import Collection, Sequence
from functools import partial
from typing import NamedTuple

from textual import on, work
from textual.containers import Vertical
lazy from textual.app import ComposeResult

from sot_tui.engine.client import CancelMerges, DismissFinishedMerge, MergeOutputTail, ReadMergeOutput
from sot_tui.fleet.merges import MergeQueueEntry, MergeState, is_below_later_landing
from sot_tui.fleet.overview import quote_title
from sot_tui.fleet.queries.branch_titles import omit_own_title
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import OPENING, Dialog
from sot_tui.screens.merges import follow_up, progress_text
from sot_tui.screens.merges.landing_dialog import OUTPUT_POLL_SECS
from sot_tui.screens.merges.plan_dialog import MergeDialog, open_commit_dialog, open_fetch_dialog
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan
from sot_tui.screens.widgets.reader import TextViewer
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine
lazy from sot_tui.screens.window_state import MachineState

_MAX_WIDTH = 140
_MAX_HEIGHT = 48
_FRAME_ROWS = 7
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
    """One line of the dialog: a merge, and the state of the machine whose queue it is in."""

    machine: MachineState
    merge: MergeQueueEntry

    @property
    def title(self) -> str:
        """What the list calls the task, or called it before it was removed."""
        line = self.machine.find_agent_list_entry(self.merge.agent_id)
        title = (line.label.title if line else "") or self.merge.title or self.merge.name
        return show.sanitize(f"{title}@{self.machine.name}" if self.machine.name else title)

    def find_folder_in_request(self) -> str:
        """Return the task's folder if its work is in a combined pull request, and otherwise ""."""
        line = self.machine.find_agent_list_entry(self.merge.agent_id)
        return line.agent.work_folder if line and line.agent.pull_request.part else ""

    @property
    def is_fixed(self) -> bool:
        return progress_text.is_fixed(self.merge, self.machine.find_agent_list_entry(self.merge.agent_id))

    @property
    def _needs_new_acceptance(self) -> bool:
        line = self.machine.find_agent_list_entry(self.merge.agent_id)
        decision = line.agent.decision if line else None
        return decision is not None and decision.is_acceptance_outdated

    @property
    def merge_status_text(self) -> str:
        if self.is_fixed and self._needs_new_acceptance:
            return f"Fixed. Press {key_label_for('changes', KeyContext.MERGE_QUEUE)} to review what has changed"
        if self.is_fixed:
            verb = "commit" if self.merge.is_commit else "merge"
            return f"Fixed. Press {key_label_for('merge', KeyContext.MERGE_QUEUE)} to {verb} it"
        if self.merge.is_offered:
            return f"Checked. Press {key_label_for('merge', KeyContext.MERGE_QUEUE)} to fetch it"
        if self.merge.state is MergeState.HANDED_BACK:
            return f"Asked to fix: {omit_own_title(self.merge)}"
        return omit_own_title(self.merge) or "Waiting"

    @property
    def shown_state(self) -> MergeState:
        """The state whose symbol and style the line gets."""
        if self.merge.request_branch or self.merge.is_offered or self.is_fixed:
            return MergeState.WAITING
        return MergeState.RUNNING if self.merge.is_being_undone else self.merge.state

    @property
    def heading(self) -> str:
        merge = self.merge
        if merge.is_commit:
            return show.sanitize(f"Commit to {merge.target}")
        return show.sanitize(f"{quote_title(self.title) if merge.title else merge.branch} into {merge.target}")


def _describe_finished_merge(
    item: _MergeQueueEntry, output: MergeOutputTail, merged: Sequence[str], unpushed: str
) -> str:
    """Return the details of a finished merge: its status, the last lines of its output, then the longer output.

    The last lines come first because they usually contain the error. `merged` names tasks that landed without it.
    `unpushed` is about the whole landing, so it is shown with each of its tasks.
    """
    status = [item.merge_status_text]
    if unpushed not in item.merge.text:
        status.append(unpushed)
    if output.ran_without_uncommitted_files:
        key = key_label_for("merge", KeyContext.MERGE_QUEUE)
        status.append(f'To include uncommitted files, press {key} and choose "commit first"')
    parts = ["\n".join((*status, *output.lines[-_LAST_LINES:]))]
    if merged:
        parts.append(f"Merged without it: {'; '.join(merged)}")
    key = key_label_for("reply", KeyContext.MERGE_QUEUE)
    staying = follow_up.list_tasks_to_send_back(*item)
    if len(staying) > 1:
        parts.append(f"{key} sends the {len(staying)} unmerged tasks back to their agents.")
    elif output.fix_prompt and item.merge.state is MergeState.FAILED:
        parts += [f"{key} sends this prompt:", output.fix_prompt]
    if len(output.lines) > _LAST_LINES:
        parts += ["More of the output:", "\n".join(output.lines)]
    return "\n\n".join(parts)


class MergeQueueDialog(Dialog[None]):
    """Lists the merges in queue order. The cursor follows the running merge until the user moves it or acts.

    `watched` are the agents whose landing the user has just started. If they all land, the dialog closes itself.
    """

    KEY_CONTEXT = KeyContext.MERGE_QUEUE
    AUTO_FOCUS = "#merges"
    HIDES_UNAVAILABLE_KEYS = True

    def __init__(self, machine_state: MachineState, watched: Collection[str] = ()) -> None:
        super().__init__(machine_state.dashboard.local)
        self._watched = watched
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
            yield StatusMessageLine(self.machine_state)
            yield KeyHintLine(KeyContext.MERGE_QUEUE)

    def on_mount(self) -> None:
        self.refresh_from_agent_snapshot()
        self.set_interval(OUTPUT_POLL_SECS, self._poll_selected_merge_output)

    # -- display -------------------------------------------------------------------------------------------------------

    @property
    def _selected_merge(self) -> _MergeQueueEntry | None:
        return self._merges.get(self._list.selected_key or "")

    @property
    def _max_list_rows(self) -> int:
        return (min(self.app.size.height, _MAX_HEIGHT) - _FRAME_ROWS) * 3 // 5

    def refresh_from_agent_snapshot(self) -> None:
        if not self._list.is_attached:
            return
        self._merges = {
            f"{name} {merge.id}": _MergeQueueEntry(machine, merge)
            for name, machine in self.dashboard.machines.items()
            for merge in machine.fleet.merges.values()
        }
        merges = [item.merge for item in self._merges.values()]
        fixed = [item.merge for item in self._merges.values() if item.is_fixed]
        counts = progress_text.format_merge_counts_by_state(merges, fixed) or "nothing yet"
        self.set_widget_text(
            "merges-title",
            show.make_sanitized_content("Merge queue", "b") + show.make_sanitized_content(f"  {counts}", "$second"),
        )
        self._list.styles.height = max(1, min(len(self._merges), self._max_list_rows))
        is_following = self._list.selected_key == self._followed
        self._list.set_line_keys(list(self._merges))
        if is_following and self._merges:
            self._followed = self._choose_merge_to_select()
            self._list.select_key(self._followed)
        self._show_selected_merge_details()
        if is_following and self.is_active and self._has_landed_cleanly():
            offered = [item for item in self._merges.values() if item.merge.is_offered]
            self._watched = ()
            self.dismiss()  # the status line below the list has the result
            if offered:
                open_fetch_dialog(self.app, offered[-1].machine, offered[-1].merge.repository)

    on_resize = refresh_from_agent_snapshot

    def _has_landed_cleanly(self) -> bool:
        """Return whether there is nothing to read about the watched landing. A pull request has its address to show."""
        latest = {machine.prefix_key_with_machine(merge.agent_id): merge for machine, merge in self._merges.values()}
        batches = {latest[agent].batch for agent in self._watched if agent in latest}
        merges = [merge for _, merge in self._merges.values() if merge.batch in batches]
        return bool(merges) and all(merge.state is MergeState.MERGED and not merge.is_for_request for merge in merges)

    def _choose_merge_to_select(self) -> str:
        """Return the key of the running merge, else the first waiting, failed or handed-back one, else the last."""
        order = (MergeState.RUNNING, MergeState.WAITING, MergeState.FAILED, MergeState.HANDED_BACK)
        keys = (key for state in order for key, item in self._merges.items() if item.merge.state is state)
        return next(keys, next(reversed(self._merges)))

    def _paint_merge(self, key: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        """Return a merge's row: the cursor, its state's symbol, the task's title, its status and its age."""
        item = self._merges.get(key)
        if item is None:
            return ()
        cells = min(width * 2 // 5, max(show.cell_width(other.title) for other in self._merges.values()))
        symbol, style = _SYMBOLS[item.shown_state]
        is_current = item.shown_state in {MergeState.RUNNING, MergeState.FAILED}
        age = "" if item.merge.state is MergeState.WAITING else show.format_age(item.merge.since, item.machine.now())
        return (
            StyledTextSpan("▌" if selected else " ", "bar"),
            StyledTextSpan(f"{symbol} ", style),
            StyledTextSpan(show.fit_to_width(item.title, cells), "strong" if is_current else ""),
            StyledTextSpan(
                show.fit_to_width(f"  {show.sanitize(item.merge_status_text)}", width - cells - 8),
                "" if is_current else "dim",
            ),
            StyledTextSpan(f"{age:>4} ", "dim"),
        )

    def refresh_on_clock_tick(self) -> None:
        self._list.repaint()

    def _list_merged_out_of_sight(self, item: _MergeQueueEntry) -> list[str]:
        """Name what landed without a task. In a list that scrolls, the cursor on a failure can hide those lines."""
        if len(self._merges) <= self._max_list_rows or item.merge.state not in _UNSUCCESSFUL:
            return []
        merged = (other for other in self._list_batch(item) if other.merge.state is MergeState.MERGED)
        return [
            other.title for other in merged if other.merge.commit and not progress_text.is_only_cleaned_up(other.merge)
        ]

    def _list_batch(self, item: _MergeQueueEntry) -> list[_MergeQueueEntry]:
        return [other for other in self._merges.values() if other.merge.batch == item.merge.batch]

    def _poll_selected_merge_output(self) -> None:
        """Fetch the selected merge's output if it can have changed and no fetch is under way."""
        item = self._selected_merge
        is_outdated = item and (item.merge.state is MergeState.RUNNING or item.merge != self._output_of)
        if item and is_outdated and not any(worker.group == "queue output" for worker in self.workers):
            self._fetch_and_show_merge_output(item)

    @work(group="queue output", exit_on_error=False)
    async def _fetch_and_show_merge_output(self, item: _MergeQueueEntry) -> None:
        self._output = await item.machine.client.run_command(ReadMergeOutput(item.merge.id))
        self._output_of = None if self._output.error else item.merge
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
            heading = ""
            text = f"Accept tasks in their changes, and press {key_label_for('merge')} to land them together."
        else:
            output = self._output if self._output_of and self._output_of.id == item.merge.id else MergeOutputTail()
            heading = item.heading
            text = "\n".join(output.lines)
            if not item.merge.is_pending:
                unpushed = progress_text.find_unpushed_note(other.merge for other in self._list_batch(item))
                text = _describe_finished_merge(item, output, self._list_merged_out_of_sight(item), unpushed)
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
        item = self._selected_merge
        if item is None:
            return "The merge queue is empty"
        merge = item.merge
        if merge.is_being_undone:
            return "It is being undone"
        if name == "reply" and merge.state is MergeState.HANDED_BACK:
            return "The agent has been asked already"
        if name == "reply":
            has_prompt = merge.state is MergeState.FAILED and merge.has_fix_prompt
            has_prompt |= bool(follow_up.list_tasks_to_send_back(*item))
            return follow_up.explain_why_fix_cannot_be_requested(item.machine, merge.agent_id, has_prompt=has_prompt)
        is_listed = item.machine.find_agent_list_entry(merge.agent_id) is not None
        # For each action: whether it is possible, and what to say if it is not.
        is_possible, reason = {
            "end": (merge.is_pending, "That merge has finished"),
            "cancel_all": (any(other.merge.is_pending for other in self._merges.values()), "No merge is pending"),
            "merge": (
                merge.is_offered or (merge.state in _UNSUCCESSFUL and is_listed),
                "Select a listed agent that was not merged",
            ),
            "changes": (is_listed, "That task is no longer listed"),
            "undo": self._can_undo(item),
            "delete": (
                not merge.is_pending,
                f"Press {key_label_for('end', KeyContext.MERGE_QUEUE)} to cancel it first",
            ),
        }[name]
        return "" if is_possible else reason

    def _can_undo(self, item: _MergeQueueEntry) -> tuple[bool, str]:
        """Return whether the merge can be undone, and the sentence to show if it cannot."""
        if item.merge.is_for_request:
            return bool(
                item.find_folder_in_request()
            ), "It is in no open pull request. Once one is merged, use git revert"
        if item.merge.is_commit:
            return False, "Only a merge can be undone here. To take a commit back, use git revert"
        return item.merge.state is MergeState.MERGED, "Select a merge that has landed"

    def should_show_key_hint(self, name: str) -> bool:
        """Offer no undo below newer work. The key still asks git, since the user may have taken that work back."""
        item = self._selected_merge
        if name == "changes" and not (item and item.is_fixed):
            return False
        if name == "undo" and item and is_below_later_landing(item.merge, item.machine.fleet.merges.values()):
            return False
        return super().should_show_key_hint(name)

    @work(group=OPENING, exit_on_error=False)
    async def action_reply(self) -> None:
        """Send the selected failed merge back, with those that stayed with it, and select the next failed merge."""
        item = self._selected_merge
        if item:
            machine, merge = item
            outcome = await follow_up.send_back(self, machine, merge)
            if outcome is None:
                return
            machine.show_command_result(outcome)
            if outcome.succeeded:
                self.refresh_from_agent_snapshot()
                failures = (key for key, other in self._merges.items() if other.merge.state is MergeState.FAILED)
                self._list.select_key(next(failures, ""))

    @work(group=OPENING, exit_on_error=False)
    async def action_end(self) -> None:
        """Cancel the selected merge."""
        item = self._selected_merge
        if item:
            item.machine.show_command_result(await item.machine.client.run_command(CancelMerges((item.merge.id,))))

    @work(group=OPENING, exit_on_error=False)
    async def action_cancel_all(self) -> None:
        for machine in list(self.dashboard.machines.values()):
            ids = tuple(merge.id for merge in machine.fleet.merges.values() if merge.is_pending)
            if ids:
                machine.show_command_result(await machine.client.run_command(CancelMerges(ids)))

    @work(group=OPENING, exit_on_error=False)
    async def action_delete(self) -> None:
        """Take the selected merge off the list."""
        item = self._selected_merge
        if item:
            machine, merge = item
            await machine.run_and_report(DismissFinishedMerge(merge.id))

    async def action_changes(self) -> None:
        item = self._selected_merge
        if item:
            identity = item.machine.prefix_key_with_machine(item.merge.agent_id)
            await self.app.run_action(f"review_task({identity!r})")

    def action_merge(self) -> None:
        item = self._selected_merge
        if item and not open_fetch_dialog(self.app, item.machine, item.merge.repository):
            machine, merge = item
            open_commit = partial(open_commit_dialog, self.app, machine, merge.agent_id) if merge.is_commit else None
            self.app.push_screen(MergeDialog(machine, merge.agent_id, open_commit=open_commit))

    @work(group="undo", exclusive=True, exit_on_error=False)
    async def action_undo(self) -> None:
        item = self._selected_merge
        if item:
            folder = item.find_folder_in_request() if item.merge.is_for_request else item.merge.repository
            outcome = await follow_up.confirm_and_undo_last_merge(self, item.machine, folder, item.merge.commit)
            if outcome:
                item.machine.show_command_result(outcome)
