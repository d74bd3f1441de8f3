"""The two decisions about a server's work that are made here: to land it, and to take it back."""

from __future__ import annotations

from contextlib import chdir

from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.verbs.shared.planned.question import ask

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.servers.links import Link
    from sot_tui.servers.values import Arrival


def confirm_arrival(link: Link, arrival: Arrival, *, may_ask: bool) -> None:
    """Return if the work that was shown may land. Raises RefusedError."""
    waits = f"The work waits on {link.machine}; run this again to land it"
    if arrival.blocker:
        raise RefusedError(f"{arrival.blocker}. {waits}")
    if may_ask and not ask("Go ahead?"):
        raise RefusedError(f"Cancelled. {waits}")


def undo_landing_of_server(link: Link, argv: list[str], merge_here: Callable[[list[str]], int]) -> int:
    with chdir(link.project):
        return merge_here([word for word in argv if word in {"--undo", "--dry-run", "--yes"}])
