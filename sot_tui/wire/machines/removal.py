"""What the shell and the dashboard say about removing a machine."""

from __future__ import annotations

REMOVAL_FACTS = (
    ("Here", "Its agents leave the list. Lines that are open there can be planned again."),
    ("There", "Nothing changes: its agents and its background service keep running, and sot-tui stays installed."),
    ("Stays", "What you have sent: copies of projects, secrets such as .env, and your phone's address."),
    ("", "Its worktrees, with the work that you have not fetched. To fetch that later, add the machine again."),
    ("Clean up", "See “Remove a machine” in docs/guide/machines.md."),
)
