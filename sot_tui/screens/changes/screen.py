"""The changes screen for one agent: files on the left, diffs on the right, and review comments in both.

Changes count as seen only if the user loaded them, not if they arrived by an automatic refresh. Refreshing is suspended
while the user writes a comment or selects a range.
"""

from __future__ import annotations

import asyncio
import os
from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Container, Vertical
from textual.content import Content
from textual.widgets import TextArea

from sot_tui.base.errors import SotError, told_by
from sot_tui.fleet.values import Stance
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import MEDIUM_FROM, OPENING, WIDE_FROM, Place
from sot_tui.screens.changes import editor_command
from sot_tui.screens.changes.comments import Comments
from sot_tui.screens.changes.diff_view import HEAD, DiffView
from sot_tui.screens.changes.file_list import FileList
from sot_tui.screens.changes.git_watch import off_loop
from sot_tui.screens.dialogs.confirm import Confirm
from sot_tui.screens.dialogs.merge import MergeDialog
from sot_tui.screens.messages import editor
from sot_tui.screens.prompts.field import SubmitField
from sot_tui.screens.prompts.recipients import recipient_of
from sot_tui.screens.widgets.lines import Lines
from sot_tui.screens.widgets.status_lines import KeyLine, LockBanner, MessageLine
from sot_tui.work import changes, diff, review, summary

if TYPE_CHECKING:
    from textual.app import ComposeResult
    from textual.events import ScreenResume

    from sot_tui.screens.desk import Desk
    from sot_tui.work.review import Comment, Compared

_ABOUT_CODE = frozenset({"comment", "range", "fold", "open_outside", "next_change", "previous_change"})
_MOST_ROWS, _SLOW_SECS, _SOON_SECS = 8, 0.08, 0.15


class ChangesScreen(Place[None]):
    """Shows an agent's diff for review. `key` identifies the agent in the list."""

    WHERE = Where.CHANGES
    OFFERS = True
    AUTO_FOCUS = "#diff"

    def __init__(self, desk: Desk, key: str, name: str, folder: str) -> None:
        super().__init__(desk)
        self._key, self._called, self._folder = key, name, folder
        self._review = review.Review(os.environ, folder, writes=desk.fleet.stance is Stance.HOST)
        self.comments, self.files = Comments(desk, self._review), FileList()
        self.diff = DiffView(lambda blob: self._review.lines(self._shown.facts, blob), self._written)
        self._field = SubmitField(Where.COMMENT, id="comment")
        self._shown = review.Compared(changes.Facts(0.0), "", (), {}, "Reading the changes …")
        self._view, self._writing, self._loading_lock = review.SINCE_SEEN, "", asyncio.Lock()
        self._was_shown = False
        self._followed: object = None
        self._laid_for = self._readings = 0
        self._first = asyncio.create_task(self._open())  # git runs while the screen is built

    def compose(self) -> ComposeResult:
        yield LockBanner(self.desk)
        above = (show.Buttons(id="changes-views"), show.Words(id="changes-facts"), show.Words(id="changes-note"))
        yield Container(
            Vertical(show.Words(id="changes-name"), self.files, id="changes-side"),
            Vertical(*above, Container(self.diff, self._field, id="changes-code")),
            id="changes",
        )
        yield MessageLine(self.desk)
        yield KeyLine(Where.CHANGES)

    # -- loading -------------------------------------------------------------------------------------------------------

    async def _open(self) -> Compared:
        """Load the comments and the first diff.

        In a large repository, start with the files already known to have changed. A full scan follows.
        """
        try:
            comments, damaged = await off_loop(self._review.open)
        except OSError as error:
            comments, damaged = [], [told_by(error)]
        self.comments.all = {comment.id: comment for comment in comments}
        self.desk.refuse("".join(f"Comments could not be read: {path}" for path in damaged[:1]))
        last = self.desk.git.facts.get(self._folder) if self.desk.git else None
        if last and last.files and last.took > _SLOW_SECS:
            quick = await off_loop(lambda: self._compare(self._review.read(last)))
            if quick.files:
                return quick
        return await off_loop(lambda: self._compare(self._review.read()))

    def _compare(self, facts: changes.Facts) -> Compared:
        try:
            return self._review.compare(facts, self._view)
        except SotError as error:
            return review.Compared(facts, "", (), {}, f"{self._folder}: {error.sentence}")

    async def on_mount(self) -> None:
        """Start loading, and wait briefly for the result to avoid painting an empty screen first."""
        self.watch(self.diff, "scroll_y", self._place_field, init=False)
        self.time_passed()
        self._begin()
        await asyncio.wait([self._first], timeout=_SOON_SECS)

    @work(group=OPENING, exit_on_error=False)
    async def _begin(self) -> None:
        self._take(await asyncio.shield(self._first))
        self.call_after_refresh(self.action_reload)

    @work(group="changes", exit_on_error=False)
    async def action_reload(self, *, asked: bool = True) -> None:
        """Reload the changes from git. If several reloads are waiting, only the last one runs."""
        self._readings = request = self._readings + 1
        async with self._loading_lock:
            if request != self._readings:
                return
            facts, previous = await off_loop(self._review.read), self._shown.facts
            if self.desk.git:
                self.desk.git.take(self._folder, facts)
            if self._shown.old and _version(facts) == _version(previous):
                self._shown = self._shown._replace(facts=facts)
                self._saw(asked=asked)
            else:
                comparison = await off_loop(self._compare, facts)
                if not (self._writing or self.diff.range_from):
                    self._take(comparison, asked=asked)
        self.fleet_changed()

    @work(group=OPENING, exit_on_error=False)
    async def action_view(self, number: str = "") -> None:
        """Switch to the next comparison tab, or to the one with the given number."""
        async with self._loading_lock:
            self._view = (int(number) - 1 if number else self._view + 1) % 3
            self._take(await off_loop(self._compare, self._shown.facts))

    def _take(self, comparison: Compared, *, asked: bool = True) -> None:
        """Display a comparison, keeping the cursor on the same line of code."""
        self.action_typed("back")
        view, spot, row = self.diff, self.diff.spot, self.diff.row(self.diff.spot)
        path, above = view.files[spot.file].path if spot else "", view.at - view.scroll_offset.y
        self._shown, view.files, view.rows, view.range_from, view.spots = (
            comparison,
            comparison.files,
            comparison.rows,
            None,
            [],
        )
        self._lay_out()
        if path in comparison.rows:
            rows = enumerate(comparison.rows[path])
            near = (at for at, item in rows if row and (item.new >= row.new if row.new else item.old >= row.old))
            view.go(view.find(list(comparison.rows).index(path), next(near, HEAD)), above)
        elif comparison.files:
            changed = (at for at, item in enumerate(comparison.rows[comparison.files[0].path]) if item.sign in "+-")
            view.go(view.find(0, next(changed, HEAD)), len(view.spots))
        self._saw(asked=asked)
        self.time_passed()

    def _saw(self, *, asked: bool = True) -> None:
        if asked and self._shown.old and self._view != review.UNCOMMITTED:
            self.comments.saw(self._shown.facts)

    def fleet_changed(self) -> None:
        """Update the delivery status of sent comments, and reload if the agent has made new changes."""
        fleet, line = self.desk.fleet, self.desk.line(self._key)
        if not self.is_open or not self._shown.facts.at:
            return
        if line and self._followed != (now := (fleet.mail_of(line.one.handle), fleet.events, line.state, fleet.queues)):
            self._followed = now
            self._follow(line.one.handle)
        facts = self.desk.git.facts.get(self._folder) if self.desk.git else None
        busy = self._writing or self.diff.range_from or self._loading_lock.locked()
        if facts and facts.at > self._shown.facts.at and not busy:
            self.action_reload(asked=False)
        self.time_passed()

    @work(group="follow", exclusive=True, exit_on_error=False)
    async def _follow(self, handle: str) -> None:
        await self.comments.follow(handle)
        self._show_comments()

    async def on_unmount(self) -> None:
        """Save the comments, however the screen was closed."""
        self._first.cancel()
        await self.comments.settle()
        await off_loop(self._review.close)

    # -- display -------------------------------------------------------------------------------------------------------

    @property
    def _side(self) -> int:
        """The sidebar's width in cells, or 0 in a narrow window, where it is stacked above the diff."""
        return 39 if self.app.size.width >= WIDE_FROM else 25 if self.app.size.width >= MEDIUM_FROM else 0

    def time_passed(self) -> None:
        """Update the headers above the file list and the diff."""
        if not self.diff.is_attached:
            return
        (facts, old, files, _, note), now, width = self._shown, self.desk.now(), self.app.size.width
        plus, minus = summary.size(*changes.totals(files))
        size = Content.assemble((f" {plus}", "$state-done"), (f" {minus:>3}", "$state-error"))
        name = show.fit(show.plain(self._called), (self._side or width + 1) - 3 - len(size))
        self.put("changes-name", Content.styled(name, "b") + size)
        base = facts.base if facts.ahead is not None else ""
        names = ["Since I last looked", f"All since {base}" if base else "All", "Not committed"]
        if len("   ".join(names)) > width - self._side - 2:
            names[1] = "All"
        tabs = (show.words(name, "b u" if at == self._view else "$faint") for at, name in enumerate(names))
        self.piece("changes-views", show.Buttons).offer([(tab, f"view('{at}')") for at, tab in enumerate(tabs, 1)], 3)
        about = (facts.where.branch, *facts.notes, *summary.standing(facts), f"updated {summary.ago(facts.at, now)}")
        self.put("changes-facts", show.words(" · ".join(filter(None, about)) if old else "", "$faint"))
        if old and not files:
            note = f"Nothing has changed since {base}" if base else "Everything is committed"
            if self._view == review.UNCOMMITTED:
                note = "Everything is committed"
            elif self._view == review.SINCE_SEEN and old == self._review.seen.tree:
                note = f"Nothing has changed since you last looked, {summary.ago(self._review.seen.at, now)}"
                note += ". Press tab to see all changes" * bool(facts.files)
        answer = self.desk.git.answer(facts) if self.desk.git else None
        pull = summary.pull(facts, answer, now, whole=True) if answer and answer.of(facts.where) else ""
        self.piece("changes-note", show.Words).display = bool(pull or note)
        self.put("changes-note", Content("\n").join(map(show.words, filter(None, (pull, note)))))

    def on_screen_resume(self, event: ScreenResume) -> None:
        """Skip Textual's redundant style refresh when the screen first opens."""
        event.refresh_styles &= self._was_shown
        self._was_shown = True

    def on_resize(self) -> None:
        if self._laid_for != self.app.size.width:
            self._lay_out()
            self.time_passed()

    def _lay_out(self) -> None:
        self._laid_for = self.app.size.width
        self.diff.lay_out(self._laid_for - self._side)
        self._show_comments()

    def _show_comments(self) -> None:
        if self.diff.is_attached:
            self.diff.place(list(self.comments.all.values()))
            self.files.fill(self.diff.files, self.comments, self._writing)
            self._place_field()
            self.show_keys()

    def _written(self, key: str, width: int) -> list[str]:
        """Return the wrapped rows of a comment. While it is being edited, return blank rows for the input to cover."""
        comment = self.comments.all.get(key, review.Comment())
        rows = [row for line in comment.text.split("\n") for row in show.folded(show.paragraph(line), width - 2)]
        if key == self._writing:
            return [f"Your comment on {comment.lines}", *[""] * min(len(rows), _MOST_ROWS)]
        return [*show.folded(f"Your comment on {comment.lines} · {self.comments.state(comment)}", width), *rows]

    def _place_field(self) -> None:
        if rows := self.diff.rows_of(self._writing)[1:]:
            self._field.styles.offset = (self.diff.margin, rows[0] - self.diff.scroll_offset.y)
            self._field.styles.width, self._field.styles.height = self.diff.room, len(rows)

    # -- navigation ----------------------------------------------------------------------------------------------------

    @on(Lines.Moved, "#diff")
    def _cursor_moved(self) -> None:
        if self.diff.spot and self.focused is not self.files:
            self.files.select(f"file:{self.diff.spot.file}")

    @on(Lines.Moved, "#files")
    def _file_chosen(self, event: Lines.Moved) -> None:
        kind, _, target = event.key.partition(":")
        if self.focused is self.files and kind in {"file", "folder"}:
            self.diff.go(self.diff.find(int(target), HEAD), 0)
        elif self.focused is self.files and (rows := self.diff.rows_of(target)):
            self.diff.go(rows[0], self.diff.size.height // 2)

    @on(Lines.Clicked, "#diff")
    def _clicked(self) -> None:
        if (row := self.diff.row(self.diff.spot)) and row.sign == diff.FOLD:
            self.action_fold()

    @on(Lines.Opened, "#diff")
    async def _clicked_twice(self) -> None:
        await self.action_act("comment" if self.diff.chosen() or self._comment() else "fold")

    def action_to_files(self) -> None:
        self.set_focus(self.files)

    def action_to_diff(self) -> None:
        self.set_focus(self.diff)

    def action_next_change(self, direction: int = 1) -> None:
        self.action_to_diff()
        if not self.diff.to_change(direction):
            self.desk.tell(f"That was the {'last' if direction > 0 else 'first'} change")

    def action_previous_change(self) -> None:
        self.action_next_change(-1)

    @work(group=OPENING, exit_on_error=False)
    async def action_fold(self) -> None:
        """Expand hidden context lines or, on a file header, collapse or expand the file."""
        view, spot, row = self.diff, self.diff.spot, self.diff.row(self.diff.spot)
        if spot is None or self.focused is self.files:
            self.action_to_diff()
        elif row and row.sign == diff.FOLD:
            file, rows = view.files[spot.file], view.rows[view.files[spot.file].path]
            lines = await off_loop(self._review.lines, self._shown.facts, file.blobs[1])
            rows[:] = [new for old in rows for new in (diff.unfolded(row, lines) if old is row else [old])]
            view.range_from = None
            self._lay_out()
        elif spot.row == HEAD:
            view.closed ^= {view.files[spot.file].path}
            self._lay_out()

    def action_range(self) -> None:
        """Start a range selection at the cursor, or cancel the current one."""
        self.action_to_diff()
        self.diff.range_from = None if self.diff.range_from else self.diff.spot
        self.diff.repaint()

    def action_back(self) -> None:
        """Cancel the range selection or, without one, close the screen."""
        if self.diff.range_from:
            self.action_range()
            return
        if count := sum(not comment.sent for comment in self.comments.all.values()) * (not self.comments.is_sending):
            self.desk.tell(f"{show.counted(count, 'comment')} for {self._called} not sent yet. Press f to go on")
        self.dismiss()

    # -- available actions ---------------------------------------------------------------------------------------------

    def why_not(self, name: str) -> str:
        line = self.desk.line(self._key)
        reasons = {
            "There are no changes here": name in _ABOUT_CODE and not self.diff.files,
            "Select a comment first": name == "delete" and not self._comment(),
            "No comment is ready. Press c to write or finish one": name in {"send", "copy"} and not self.comments.ready,
            f"{self._called} is no longer in the list": name in {"send", "merge"} and line is None,
            f"{self._called} cannot get messages until it runs sot-tui join. Press y to copy the comments": (
                name == "send" and line and not recipient_of(self.desk.fleet, line)
            ),
            "Your comments are being sent": name == "send" and self.comments.is_sending,
        }
        return super().why_not(name) or next((reason for reason, applies in reasons.items() if applies), "")

    def offers(self, name: str) -> bool:
        """Show the hint for Enter only where it collapses or expands something."""
        return super().offers(name) and not (name == "fold" and self.diff.chosen())

    def typing(self) -> Where | None:
        """Use the comment editor's keys while a comment is being written."""
        return Where.COMMENT if self._writing else None

    @work(group="outside", exit_on_error=False)
    async def action_open_outside(self) -> None:
        """Open the line under the cursor in the external editor or diff viewer."""
        facts, (path, line) = self._shown.facts, self.diff.place_in_file()
        base = facts.where.head if self._view == review.UNCOMMITTED and facts.where.head else facts.fork
        values = {"file": f"{facts.where.top}/{path}", "line": str(line), "base": base, "folder": facts.where.top}
        argv = await off_loop(lambda: editor_command.command(self.desk.editor, self.desk.viewer, **values))
        self.desk.refuse(argv if isinstance(argv, str) else await editor.run(self.app, argv, facts.where.top))
        self.action_reload(asked=False)

    def action_merge(self) -> None:
        self.app.push_screen(MergeDialog(self.desk, self._key))

    # -- comments ------------------------------------------------------------------------------------------------------

    def _comment(self) -> Comment | None:
        if self.focused is self.files:
            return self.comments.all.get((self.files.selected or "").partition(":")[2])
        return self.comments.all.get(self.diff.spot.comment) if self.diff.spot else None

    def action_comment(self) -> None:
        """Start a comment on the current line or range, or edit the unsent comment that is already there."""
        view, comment = self.diff, None if self.diff.range_from else self._comment()
        if comment is None or comment.sent:
            if not view.chosen():
                self.desk.refuse("Select lines of code in one file first")
                return
            new = review.comment_on(view.place_in_file()[0], view.chosen())
            comment = next((old for old in self.comments.all.values() if not old.sent and old[1:6] == new[1:6]), new)
        if comment.path not in view.rows:
            self.desk.refuse("That file is not in this view. Press tab for another")
            return
        self.comments.all[comment.id], self._writing, view.range_from = comment, comment.id, None
        self._field.load_text(show.written(comment.text))
        self._field.move_cursor(self._field.document.end)
        self._field.display = True
        self.set_focus(self._field, scroll_visible=False)
        self._typed()

    @on(TextArea.Changed)
    def _typed(self) -> None:
        if self._writing:
            self.comments.put(self.comments.all[self._writing]._replace(text=self._field.text))
            if len(self.diff.rows_of(self._writing)) != len(self._written(self._writing, self.diff.room)):
                self._show_comments()
            self.diff.go(self.diff.rows_of(self._writing)[-1])
            self._place_field()

    @on(SubmitField.Acted)
    async def _ended(self, event: SubmitField.Acted) -> None:
        self.action_typed(event.action)
        if event.action == "send":
            await self.action_act("send")

    def on_descendant_focus(self) -> None:
        """Stop editing the comment when the user clicks elsewhere."""
        if self.focused in {self.diff, self.files}:
            self.action_typed("back")

    def action_typed(self, name: str) -> None:
        """Run an action of the comment editor: insert a newline, or finish editing."""
        if name == "new_line":
            self._field.insert("\n")
        elif self._writing:
            comment, self._writing = self.comments.all[self._writing], ""
            comment = comment._replace(text=self._field.text, draft=comment.draft and name == "back")
            (self.comments.put if comment.text.strip() else self.comments.drop)(comment)
            if self.focused is self._field:
                self.action_to_diff()
            self._field.display = False
            self._show_comments()
            self.fleet_changed()

    @work(group="delete", exit_on_error=False)
    async def action_delete(self) -> None:
        """Delete the selected comment, after confirmation."""
        comment = self._comment()
        if comment is None:
            return
        if await self.wait_for(Confirm(self.desk, "Delete this comment?", (("Comment", comment.text),), "Delete")):
            self.comments.drop(comment)
            self._show_comments()

    def action_copy(self) -> None:
        """Copy the comments as the message that would be sent."""
        self.app.copy_to_clipboard(show.written(review.message(self.comments.ready)))
        self.desk.tell(show.copied("the comments"))

    @work(group="send", exit_on_error=False)
    async def action_send(self) -> None:
        """Send the comments. Sending continues if the screen is closed."""
        if line := self.desk.line(self._key):
            self._saw()
            self.comments.sending = asyncio.create_task(
                self.comments.send(recipient_of(self.desk.fleet, line), line.name)
            )
            await asyncio.shield(self.comments.sending)
            self._show_comments()


def _version(facts: changes.Facts) -> object:
    return facts.tree, facts.fork, facts.where.head, facts.unread
