"""Words the rebase that takes dropped commits out of a branch, for the steps that cannot leave them out themselves.

A landing copies the branch's own commits, unless dropped ones lie between those. But a push publishes the whole branch,
and a merge into it keeps its files.
"""

from sot_tui.base.records import Record
from sot_tui.git.branches import landed
from sot_tui.git.merges import commits, dry_run, prompts, wording
from sot_tui.git.runner import GitReader
lazy from sot_tui.git.checkout import Checkout


class NeededRebase(Record):
    advice: str
    """The cause and what to do, for the user."""
    prompt: str
    """The same request for the agent."""


def find_needed_rebase(checkout: Checkout) -> NeededRebase | None:
    """Return how a checkout gets rid of its dropped commits, or None if it has none. Raises SotError."""
    if not checkout.dropped:
        return None
    top = checkout.top
    branch = checkout.branch
    base = checkout.base
    comparison = landed.compare_commit_with_target_branch(
        GitReader(top), base, checkout.head, branch, dropped=checkout.dropped
    )
    if comparison.entangled:
        entangled = commits.read_commits(top, comparison.entangled)
        advice = wording.describe_entangled_commits(branch, base, entangled)
        return NeededRebase(advice, prompts.build_take_out_commits_prompt(branch, base, entangled))
    if not comparison.dropped:
        return None
    base_ref = checkout.base_ref or base
    dropped = wording.describe_dropped_commits(
        base, commits.read_dropped_commits(checkout, comparison.dropped, base_ref)
    )
    boundary = dry_run.find_boundary(top, base_ref, checkout.head, comparison.squashed)
    command = prompts.format_rebase_command(base, boundary)
    advice = f"{branch} is built on {dropped}. To keep only its own commits, run `{command}` in its folder"
    return NeededRebase(advice, prompts.build_leave_dropped_work_prompt(branch, base, boundary))
