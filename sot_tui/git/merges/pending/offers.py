"""The landings that wait on a server until the project's own machine fetches them: `tui/offers.json`.

A project that was sent to a server has a *copy* there, and the machine that sent it is its *home*. A landing in the
copy moves no branch and removes no worktree. It is only *offered*, and has landed once home has it.
"""

from collections.abc import Mapping

from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.json_file import StateFile
from sot_tui.base.records import Record

OFFERED_REFS = "refs/sot-tui/offered"
"""Each offer's commit is kept as `OFFERED_REFS/COMMIT`, from where home fetches it."""


class OfferedTask(Record):
    """One task of an offer, with the clean-up that the user has agreed to."""

    folder: str
    branch: str
    tip: str
    title: str = ""
    has_work: bool = True
    commits: tuple[str, ...] = ()
    turn: TurnMark | None = None
    """The last turn before the offer."""
    is_to_be_removed: bool = False
    rows: tuple[str, ...] = ()
    """The terminals that the removal may end."""
    ignored: tuple[str, ...] = ()
    teardown: str = ""
    """`ignored` and `teardown` are as in `RemovalConsent`."""


class Offer(Record):
    """A checked landing, which would move the branch `target` from the commit `old` to `new`."""

    repository: str
    """The copy's main folder."""
    home: str
    """The name that the project's own machine gives itself."""
    target: str
    old: str
    new: str
    at: float
    tasks: tuple[OfferedTask, ...]
    check: str | None = None
    """The check that ran without a failure; "" if none ran. None if that is not known."""

    def find_task(self, folder: str) -> OfferedTask | None:
        return next((task for task in self.tasks if task.folder == folder), None)


_FILE = StateFile("offers.json", tuple[Offer, ...], "offers", advice="delete it, and merge again what was not fetched")


def read_offers(environ: Mapping[str, str]) -> dict[str, Offer]:
    """Return each copy's offer by the copy's main folder. Raises UnreadableError."""
    return {offer.repository: offer for offer in _FILE.load(Disk(), environ)}


def replace_offer(environ: Mapping[str, str], repository: str, offer: Offer | None) -> None:
    """Store a copy's only offer, or that it has none. Raises UnreadableError or OSError."""
    with _FILE.open(Disk(), environ).hold_lock():
        offers = {**read_offers(environ), repository: offer}
        _FILE.save(Disk(), environ, tuple(filter(None, offers.values())))


def find_offer_of_project(offers: Mapping[str, Offer], folder: str) -> Offer | None:
    """Return the offer of the copy whose main folder or worktree is `folder`. The disk is not read."""
    _, main_folder = paths.split_worktree_path(folder)
    return offers.get(main_folder or folder)
