"""Words the rebase that takes dropped commits out of a branch, for the steps that cannot leave them out themselves.

A landing copies the branch's own commits. But a push publishes the whole branch, and a merge into it keeps its files.
"""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import git
from sot_tui.work.merges import dry_run, prompts

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.work.checkout import Checkout


class NeededRebase(NamedTuple):
    advice: str
    """The cause and the command, for the user."""
    prompt: str
    """The same request for the agent."""


def plan_rebase(checkout: Checkout, dropped: Sequence[str]) -> NeededRebase | None:
    """Return how a checkout gets rid of the commits `dropped`, oldest first. None if there are none."""
    if not dropped:
        return None
    base = checkout.base
    subject = git.read_output(checkout.top, "log", "-1", "--no-show-signature", "--format=%s", dropped[0], "--")
    more = f" and {len(dropped) - 1:,} more" if len(dropped) > 1 else ""
    boundary = dry_run.find_boundary(checkout.top, checkout.base_ref or base, checkout.head, dropped)
    command = prompts.format_rebase_command(base, boundary)
    advice = (
        f'{checkout.branch} is built on the commit "{subject}"{more}, which {base} no longer has. '
        f"To keep only its own commits, run `{command}` in its folder"
    )
    return NeededRebase(advice, prompts.build_leave_dropped_work_prompt(checkout.branch, base, boundary))
