"""Why work from a server cannot land, and what the user can do about that."""

from enum import StrEnum


class Remedy(StrEnum):
    RETRY = "retry"
    """The obstacle is on this machine. Once it is gone, the same landing works."""
    NEW_BRANCH = "new_branch"
    """The files cannot be checked out safely. A new branch needs no checkout."""
    WITHDRAW = "withdraw"
    """The work cannot land on any branch."""
