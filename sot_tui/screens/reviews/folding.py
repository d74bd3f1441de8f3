"""Which files and lines of a diff are folded, and where the cursor goes when that or the diff changes."""

from collections.abc import Callable, Sequence

from sot_tui.git import diff
from sot_tui.screens.reviews.diff_view import HEADER_ROW, DiffView
lazy from sot_tui.git.reviews.values import FileDiff
lazy from sot_tui.screens.reviews.comments import ReviewComments
lazy from sot_tui.screens.reviews.loading import DiffLoader, LoadedDiff

_OTHER_ROWS = 8
"""The rows of the window that the view may lose to bars and notes. It has no size of its own yet when it opens."""


class DiffFolding:
    """Folds viewed and generated files, unless the user has chosen otherwise. `rewrap` lays the view out again."""

    def __init__(self, view: DiffView, comments: ReviewComments, rewrap: Callable[[], None]) -> None:
        self._view = view
        self._comments = comments
        self._rewrap = rewrap
        self.files: Sequence[FileDiff] = ()
        self._folded_by_user: dict[tuple[str, str], bool] = {}
        """Whether the user has folded or unfolded a file, by its path and fingerprint."""

    def show_diff(self, loaded: LoadedDiff) -> None:
        """Display a newly loaded diff, keeping the cursor on the same line of code."""
        view = self._view
        spot = self._view.screen_row_at_cursor
        row = view.get_diff_line_for_screen_row(spot)
        path = view.files[spot.file].path if spot else ""
        above = view.cursor_screen_row_index - view.scroll_offset.y
        self.files = loaded.diff.files
        view.range_from = None
        view.screen_rows = []
        view.files = tuple(entry.file for entry in loaded.diff.files)
        view.rows = loaded.rows
        self._rewrap()
        if path in loaded.rows:
            rows = enumerate(() if path in view.collapsed else loaded.rows[path])
            near = (at for at, item in rows if row and (item.new >= row.new if row.new else item.old >= row.old))
            view.follow_moved_row(
                view.find_screen_row_of_diff_line(list(loaded.rows).index(path), next(near, HEADER_ROW)), above
            )
        elif view.files and (spot or not view.cursor_screen_row_index):
            # The cursor's file is gone, or this is the first diff: go to the first change that is not folded.
            first = next((at for at, file in enumerate(view.files) if file.path not in view.collapsed), 0)
            rows = enumerate(() if view.files[first].path in view.collapsed else loaded.rows[view.files[first].path])
            changed = (at for at, item in rows if item.sign in "+-")
            target = view.find_screen_row_of_diff_line(first, next(changed, HEADER_ROW))
            # A page is read from its top, so the cursor must not scroll that away.
            if view.page and (view.keeps_top_in_view or not spot):
                view.keeps_top_in_view = True
                is_in_sight = target < view.app.size.height - _OTHER_ROWS
                if not view.scroll_offset.y:  # otherwise the user has turned the wheel
                    view.follow_moved_row(target if is_in_sight else 0)
            else:
                view.move_cursor(target, len(view.screen_rows))

    def apply(self) -> None:
        """Tell the view which files are folded, and why."""
        labels = {
            entry: "viewed" if entry.fingerprint in self._comments.viewed else entry.generated for entry in self.files
        }
        self._view.labels = {entry.file.path: label for entry, label in labels.items()}
        self._view.collapsed = {
            entry.file.path
            for entry, label in labels.items()
            if self._folded_by_user.get(_make_file_collapse_state_key(entry), bool(label))
        }

    def toggle_file(self, number: int) -> None:
        entry = self.files[number]
        self._folded_by_user[_make_file_collapse_state_key(entry)] = entry.file.path not in self._view.collapsed
        self._rewrap()

    async def expand_context(self, number: int, fold: diff.DiffLine, loader: DiffLoader) -> None:
        """Replace a fold with the lines that it hides. Raises UnreadableError."""
        file = self._view.files[number]
        rows = self._view.rows[file.path]
        hidden = await loader.load_file_lines(file.blobs[1], fold.new - 1, fold.hidden_count)
        rows[:] = [new for old in rows for new in (diff.expand_collapsed_lines(fold, hidden) if old is fold else [old])]
        self._view.range_from = None
        self._rewrap()

    def toggle_viewed(self, number: int) -> int:
        """Mark or unmark a file as viewed. Go to the next unviewed file, and return its number."""
        files = self.files
        self._comments.toggle_file_viewed_mark(files[number].fingerprint)
        self._folded_by_user.pop(_make_file_collapse_state_key(files[number]), None)
        self._view.range_from = None
        self._rewrap()
        order = (*range(number, len(files)), *range(number))
        target = next((at for at in order if files[at].fingerprint not in self._comments.viewed), number)
        self._view.move_cursor(self._view.find_screen_row_of_diff_line(target, HEADER_ROW), self._view.size.height // 3)
        return target

    def go_to_row(self, file: int, row: int) -> None:
        """Move the cursor to a row of a file, unfolding the file if needed."""
        entry = self.files[file]
        if row != HEADER_ROW and entry.file.path in self._view.collapsed:
            self._folded_by_user[_make_file_collapse_state_key(entry)] = False
            self._rewrap()
        self._view.move_cursor(self._view.find_screen_row_of_diff_line(file, row), self._view.size.height // 3)


def _make_file_collapse_state_key(entry: FileDiff) -> tuple[str, str]:
    """Return a file's path and fingerprint, so that the user's folding is forgotten when the file changes again."""
    return entry.file.path, entry.fingerprint
