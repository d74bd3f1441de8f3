"""Hands the task of `spawn --task` to the new agent: as a prompt from the user, or as mail from another agent."""

from __future__ import annotations

from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import registry
from sot_tui.session import identity, routes, rows

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.session.identity import Context

_POLL_SECS = 0.2


def queue_prompt(daemon: rows.Daemon, row: str, task: str) -> None:
    """Queue the task as the user's first prompt; raises SotError. Repeating this does not queue it twice."""
    failure = rows.send_prompt(daemon, row, task, f"first-task-{row}"[-64:])
    if failure:
        raise SotError(f"{failure.why}{' (it may be queued all the same)' if failure.unknown else ''}")


def send_mail(daemon: rows.Daemon, here: Context, handle: str, task: str, not_user: str, seconds: float) -> None:
    """Send the task from this session's own handle; raises SotError. `not_user` says why it cannot be a prompt.

    A new handle takes mail only once its agent has joined or the daemon has stamped it, so this waits up to `seconds`.
    """
    if identity.sender_fault(here):
        raise SotError(
            f"only the user can give a prompt ({not_user}), and this process has no address to send mail from "
            "(run `sot-tui join`)"
        )
    clock = daemon.home.clock
    deadline = clock.monotonic() + seconds
    while _is_only_announced(daemon.home, handle) and clock.monotonic() < deadline:
        clock.sleep(_POLL_SECS)
    outcome = routes.send(daemon.home, here.name, here.project.repo, handle, task)
    if isinstance(outcome, routes.Failed):
        raise SotError(outcome.sentence)


def _is_only_announced(home: Home, handle: str) -> bool:
    book = registry.read(home)
    entry = None if isinstance(book, registry.Unread) else book.entry(handle)
    return entry is not None and not entry.get("last_seen")
