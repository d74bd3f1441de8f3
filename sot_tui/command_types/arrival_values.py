"""What the user is shown of a server's work before it lands."""

from sot_tui.base.records import Record
from sot_tui.git.reviews.values import FileDiff
from sot_tui.git.untrusted.values import Remedy


class Arrival(Record):
    """A fetched landing, as computed at home."""

    title: str
    facts: tuple[tuple[str, str], ...]
    commit: str
    blocker: str = ""
    """Why the branch cannot move now."""
    is_outdated: bool = False
    """The branch has moved since, so the tasks must land again."""
    has_landed: bool = False
    """The branch had it already, as when the connection broke at the last attempt."""
    remedy: Remedy = Remedy.RETRY
    """What helps against the blocker."""
    start: str = ""
    """The commit of ours on which the work is built."""
    files: tuple[FileDiff, ...] = ()
    """The diff from `start` to `commit`. Its text is not sanitized."""
    runnable: tuple[tuple[str, str], ...] = ()
    """The path of each changed file that can run code, and what it is."""

    @property
    def diff_command(self) -> str:
        """A command for a diff that is too long to show."""
        return f"git diff --text --no-ext-diff --no-textconv {self.start[:12]} {self.commit[:12]}"
