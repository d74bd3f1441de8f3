"""Identifies the addresses of human users, and stops agent sessions from using them.

An address counts as a user's if a dashboard has stored it in its identity file, on any machine that shares the message
folder. The address's name proves nothing, because a repository may be called `operator`.
"""

from sot_tui.base.disk import read_first_bytes
from sot_tui.base.errors import UnreadableError, describe_error
from sot_tui.identity import ancestry
from sot_tui.identity.self_files import MAX_SELF_FILE_BYTES, parse_self_file
lazy from sot_tui.comm.home import CommHome

PREFIX = "operator-"
"""The prefix of an operator's self file, and of the default operator handle."""


def is_operator_handle(home: CommHome, handle: str) -> bool:
    """Return whether an address belongs to a human user rather than an agent. Raises UnreadableError."""
    try:
        folder = home.session_identity_files_folder
        names = (name for name in home.disk.listdir(folder) if name.startswith(PREFIX) and name.endswith(".txt"))
        # A name with `__` is a session's file, on a machine whose name starts with the prefix.
        slots = (f"{folder}/{name}" for name in names if "__" not in name)
        claims = [parse_self_file(read_first_bytes(home.disk, slot, MAX_SELF_FILE_BYTES)) for slot in slots]
    except FileNotFoundError:
        return False
    except (OSError, ValueError) as error:
        raise UnreadableError(
            f"whether @{handle} is a person's handle could not be read: {describe_error(error)}"
        ) from error
    return any(claim.handle.lower() == handle.lower() for claim in claims)


def explain_why_user_address_is_refused(home: CommHome, handle: str, pid: int) -> str:
    """Return why process `pid` may not use a human user's address.

    The result is empty if it may, or if the address does not belong to a human user.
    """
    if not handle or not is_operator_handle(home, handle):
        return ""
    reason = ancestry.explain_why_process_is_not_user(home, pid)
    if not reason:
        return ""
    return f"@{handle} is a person's handle, and not for this process: {reason}; nothing was read, sent or stamped"
