"""Identifies the agent session that runs a subcommand. Kept apart from `console`, because it is slow to import."""

from __future__ import annotations

import os

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.session import identity, operators
from sot_tui.verbs.shared.console import print_stderr

if TYPE_CHECKING:
    from sot_tui.comm.home import CommHome
    from sot_tui.session.identity import SessionIdentity


def identify_caller(home: CommHome, *, rebind: bool = False) -> SessionIdentity:
    """Return the identity of the agent session that runs this command, and print any warnings to stderr."""
    caller = identity.resolve_identity(home, os.environ, identity.get_working_folder(), rebind=rebind)
    print_stderr(*caller.notes)
    refusal = operators.explain_why_user_address_is_refused(home, caller.name, home.procs.pid())
    return caller._replace(name="", refusal=refusal) if refusal else caller
