"""The review with which the demo and the recording open: what Claude Code and Codex change, write and answer.

They do as their briefing says: a review is an `ask`, a turn that waits for it ends in `SITREP-WAITING:`, and nobody
sends thanks. Real agents run these commands without a question to the user.
"""

PROJECT = "shop"
"""Codex runs in the project's own folder, and has had no prompt."""
WORKTREE = "rounding"
"""Claude Code runs in this worktree."""
TITLE = "Round discounts"
PROMPT = "Fix the rounding, then have Codex review it"

FILE = "cart.py"
SOURCE = '''\
"""A customer's cart. All amounts are in cents."""


def spread(discount, prices):
    total = sum(prices)
    shares = [discount * p / total for p in prices]
    return shares
'''
ROUNDING = ("p / total", "p // total")
CORRECTION = ("    return shares", "    shares[-1] += discount - sum(shares)\n    return shares")
"""Claude Code's two changes, each as the old and the new text."""
DIFF_COMMAND = f"git diff main...wt/{WORKTREE}"

REQUEST = f"Please review wt/{WORKTREE}. Discounts are now whole cents."
FINDING = "That loses a cent: 10.00 over three equal lines is 3.33 each."
SECOND_REQUEST = "Fixed: the last line takes the rest. Is it right now?"
APPROVAL = "Yes. The shares always add up to the discount."
"""The four messages of their thread."""

WAITING = "SITREP-WAITING: for Codex's review"
REVIEWED = "I found a lost cent, and told Claude Code."
WAITING_AGAIN = "SITREP-WAITING: for Codex's second look"
REVIEWED_AGAIN = "The fix is right."
RESULT = "SITREP: Codex found a lost cent. It is fixed."
"""The answers that end their turns."""

END_MARKER = "reviewed"
"""The file in the demo's folder that Claude Code creates when the review is over."""
