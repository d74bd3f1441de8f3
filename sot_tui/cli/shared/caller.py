"""Identifies the agent session that runs a subcommand. Kept apart from `console`, because it is slow to import."""

import os

from sot_tui.cli.shared.console import ERR, print_stderr
from sot_tui.identity import operators, session_identity
lazy from sot_tui.comm.home import CommHome


def identify_caller(
    home: CommHome, *, rebind: bool = False, needs_address: bool = True
) -> session_identity.SessionIdentity:
    """Return the identity of the agent session that runs this command, and print any warnings to stderr."""
    caller = session_identity.resolve_identity(home, os.environ, session_identity.get_working_folder(), rebind=rebind)
    print_identity_notes(caller, needs_address=needs_address)
    refusal = operators.explain_why_user_address_is_refused(home, caller.name, home.procs.pid())
    return caller.replace(name="", refusal=refusal) if refusal else caller


def print_identity_notes(caller: session_identity.SessionIdentity, *, needs_address: bool = True) -> None:
    """Say why the caller's address was not used. Programs get the protocol's wording.

    Having joined in another project is normal for a shell, so it is mentioned only if the command needs an address.
    """
    joined_elsewhere = (
        bool(caller.notes) and not caller.name and caller.self_file.belongs_to_other_project(caller.project)
    )
    if joined_elsewhere and not needs_address:
        return
    if joined_elsewhere and os.isatty(ERR):
        file = caller.self_file
        print_stderr(f"note: @{file.handle} is the address of another project, {file.root or file.repo}")
    else:
        print_stderr(*caller.notes)
