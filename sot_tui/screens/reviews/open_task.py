"""The task that the review shows, with the parts that load it and act on it. The next task gets new ones."""

from collections.abc import Callable

from sot_tui.base.records import Record
from sot_tui.fleet.status.reviews import NO_REVIEW, AgentReview
from sot_tui.screens.reviews.comment_actions import CommentActions
from sot_tui.screens.reviews.comments import ReviewComments
from sot_tui.screens.reviews.decisions import TaskDecisions
from sot_tui.screens.reviews.folding import DiffFolding
from sot_tui.screens.reviews.loading import DiffLoader
from sot_tui.screens.reviews.navigation import DiffNavigation, DiffSearchBar
from sot_tui.screens.reviews.reloading import DiffReloader
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.git.status import GitStatus
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.reviews.diff_view import DiffView
lazy from sot_tui.screens.reviews.file_list import ChangedFileList
lazy from sot_tui.screens.reviews.read_ahead import TaskReading
lazy from sot_tui.screens.reviews.review_pass import ReviewPass
lazy from sot_tui.screens.text_box.box import TextBox


class ReviewSurface(Record):
    """What all tasks of a round share: the screen, its widgets, and the methods by which a task has it redrawn."""

    screen: BaseScreen[None]
    diff: DiffView
    files: ChangedFileList
    search: DiffSearchBar
    comment_field: TextBox
    show_comments: Callable[[], None]
    rewrap_diff: Callable[[], None]
    go_to: Callable[[AgentListEntry | None], None]
    """Opens another task or, given None, the round's summary."""


class OpenTask:
    """One task in the review. Creating it starts to load its diff."""

    def __init__(
        self, surface: ReviewSurface, line: AgentListEntry, review_pass: ReviewPass, reading: TaskReading
    ) -> None:
        screen = surface.screen
        self._machine = screen.machine_state
        self.key = line.identity
        self.name = line.caption
        self.folder = "" if line.agent.planned_task else line.agent.work_folder
        self.has_page = line.has_page
        self.reading = reading
        self.is_closed = False
        """The round's summary has taken its place."""
        self.was_visited = False
        self.last_review = self.agent_review
        self.last_delivery_state: object = None
        self.loader = DiffLoader(self._machine.client, self.folder, line.agent.decision)
        self.comments = ReviewComments(self._machine, self.folder)
        self.commenting = CommentActions(
            screen, self.comments, surface.diff, surface.files, surface.show_comments, surface.comment_field
        )
        self.editor = self.commenting.editor
        self.findings = self.commenting.findings
        self.folding = DiffFolding(surface.diff, self.comments, surface.rewrap_diff)
        self.navigation = DiffNavigation(
            screen, surface.diff, surface.files, surface.search, self.folding, self.findings, self.loader
        )
        self.decisions = TaskDecisions(screen, self.key, review_pass, self._get_read_work, surface.go_to, reading.page)
        self.diffs = DiffReloader(screen, reading, self.loader, self.commenting, self.folding)

    @property
    def line(self) -> AgentListEntry | None:
        """Its current entry, or None if it has left the list."""
        return self._machine.find_agent_list_entry(self.key)

    @property
    def agent_review(self) -> AgentReview:
        return self._machine.fleet.reviews.get(self.folder, NO_REVIEW)

    def _get_read_work(self) -> GitStatus | None:
        shown = self.diffs.shown
        return shown.status if shown.version.tree else None
