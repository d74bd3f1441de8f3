"""What a project's home and its server tell each other. All that a server says is untrusted."""

from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.fleet.planned.guards import ProjectGuards
from sot_tui.git.merges.pending.offers import Offer
from sot_tui.git.outcomes.task_records import Outcome

INCOMING_REFS = "refs/sot-tui/incoming"
"""A commit travels under `INCOMING_REFS/COMMIT`, in either direction, so that no transfer moves a branch."""
MAX_SECRET_BYTES = 512 << 10
"""The size of all copied files that are sent. They travel in one request."""


def name_branch_for_own_work(branch: str, tip: str) -> str:
    return f"{branch}-kept-{tip[:7]}"


class SurveyQuestion(Record):
    """What home wants to know about a folder on a server."""

    folder: str
    branch: str = ""
    files: tuple[str, ...] = ()
    """The files that may or may not exist there."""
    list_path: str = ""
    undo_commit: str = ""
    """The result of a landing that home is about to undo."""


class ServerTask(Record):
    """A planned task of a copy, as home records it."""

    id: str
    outcome: Outcome
    changed_at: float
    title: str
    name: str
    keys: tuple[str, ...] = ()
    folder: str = ""
    target: str = ""
    result: str | None = None


class Survey(Record):
    """The server's answer to a `SurveyQuestion`."""

    folder: str
    """Its real path."""
    is_free: bool = False
    """It does not exist, or is empty."""
    home: str | None = None
    project: str | None = None
    """`home` and `project` say whose copy it is. None if it is no copy."""
    commits: tuple[str, ...] = ()
    """The newest commits of the branch, newest first. Empty if there is no such branch."""
    has_commits: bool = False
    """Whether any branch has one."""
    other_tips: tuple[str, ...] = ()
    """The commits at which a copy's refs are, and those that it was last sent."""
    shallow_commits: tuple[str, ...] = ()
    """The commits at which a shallow copy's history ends."""
    object_format: str | None = None
    """A copy's hash format."""
    own_commit_count: int = 0
    """How many commits of the branch home has not sent."""
    files: tuple[str, ...] = ()
    sent_files: tuple[tuple[str, str], ...] = ()
    """The name and digest of each file that is still as home has sent it."""
    list_fingerprint: str | None = None
    has_phone: bool = False
    undo_blocker: str = ""
    offer: Offer | None = None
    tasks: tuple[ServerTask, ...] = ()
    open_targets: tuple[str, ...] = ()
    """The sent branches for which there is unmerged work."""
    guards: ProjectGuards = ProjectGuards()
    """Empty if it is no copy."""

    @property
    def tip(self) -> str | None:
        return self.commits[0] if self.commits else None

    @property
    def held_commits(self) -> tuple[str, ...]:
        """Commits that need not be sent, and neither do their ancestors."""
        return (*self.commits, *self.other_tips)


class BranchUpdate(Record):
    """Tells a copy where a branch is at home. Git has brought the commit before."""

    folder: str
    branch: str
    commit: str
    settings: tuple[tuple[str, str], ...] = ()
    undone: tuple[str, ...] = ()
    """The results of the landings that home has undone."""
    sets_own_work_aside: bool = False


class Secrets(Record):
    """The names of what a server lacks and gets only when the user says so."""

    files: tuple[str, ...] = ()
    has_phone: bool = False

    @property
    def is_empty(self) -> bool:
        return not self.files and not self.has_phone

    def describe(self) -> str:
        return ", ".join((*self.files, *(["your phone's address"] if self.has_phone else [])))


class CopyLocation(Record):
    """Where a project is on a server, or where it could go."""

    folder: str
    is_ready: bool
    """The copy exists, and has commits."""
    project: str
    branch: str
    commit_count: int = 0
    secrets: Secrets = Secrets()
    has_offered_secrets: bool = False
    has_diverged: bool = False
    download_remote: str | None = None
    """The remote from which a partial clone must first download the rest of the branch's history."""

    def describe(self) -> tuple[tuple[str, str], ...]:
        """Say what creating the copy does, as labels and texts."""
        download = f"Downloads from {self.download_remote} what this partial clone lacks of that history."
        return (
            ("Creates", "A repository there, which sot-tui keeps up to date from here."),
            ("Sends", f"Your {self.branch}, with {pluralize(self.commit_count, 'commit')}; later, its new ones."),
            *([("First", download)] if self.download_remote else []),
            ("Also", "Your name and address for commits, and the project's commands, for you to approve there."),
            ("Not sent", "Uncommitted and ignored files, other branches, and keys."),
        )
