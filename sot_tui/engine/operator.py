"""The operator: the dashboard user's own identity in the comm home, outside any row.

It joins through the same code and follows the same rules as any session. Its self file is private, and its name avoids
the form `<host>__<id>.txt`, which would claim a row (ROW-09). The operator's project is the comm home itself, and its
entry has no facts, because a user has no work state.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from sot_tui.base.errors import RefusedError
from sot_tui.comm import names, registry
from sot_tui.engine.client import CommandOutcome
from sot_tui.session import identity, joining, operators
from sot_tui.session.identity import PinnedIdentity

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.session.identity import SessionIdentity


class OperatorIdentity(NamedTuple):
    """The user's handle, and the self file and project that it is pinned to."""

    handle: str
    pin: PinnedIdentity


def get_operator(home: CommHome, environ: Mapping[str, str], configured_handle: str) -> OperatorIdentity:
    """Return this machine's operator, with the handle from the settings or else `operator-<host>`.

    Raises RefusedError if the configured name is not a valid handle.
    """
    host = names.declared_host(environ, home.procs)
    host_part = names.host_suffix(host)
    return OperatorIdentity(
        names.operator_handle(host, configured_handle),
        # Use the real path, so that the same folder reached through a symlink is the same project.
        PinnedIdentity(
            f"{home.self_folder}/{operators.PREFIX}{host_part}.txt",
            identity.make_project(home.disk.real_path(home.path)),
        ),
    )


def join_as_operator(home: CommHome, environ: Mapping[str, str], operator: OperatorIdentity) -> str:
    """Join as the operator and return the handle. Raises RefusedError with the join's error message."""
    # The self file belongs to sot-tui and is inside the comm home. If it names another root, the comm home has moved,
    # so it is overwritten.
    request = joining.JoinRequest(name=operator.handle, repin=True)
    outcome = joining.join(home, environ, home.path, request, operator.pin)
    if isinstance(outcome, joining.JoinFailure):
        raise RefusedError(outcome.notes[-1] if outcome.notes else f"@{operator.handle} could not join")
    return outcome.handle


def remove_stale_handle(
    home: CommHome, environ: Mapping[str, str], operator: OperatorIdentity, handle: str
) -> CommandOutcome:
    """Remove the registry entry of a handle that is not live, as the `leave` verb does for an orphan."""
    caller = verify_operator(home, environ, operator)
    if caller.refusal:
        return CommandOutcome(good=False, sentence=caller.refusal)
    if handle == operator.handle:
        return CommandOutcome(good=False, sentence="this is you; nothing was removed")
    contents = registry.read(home)
    if not isinstance(contents, registry.RegistryReadFailed) and registry.is_live(
        contents.entry(handle), home.clock.now()
    ):
        return CommandOutcome(good=False, sentence=f"@{handle} is live again; nothing was removed")
    outcome = joining.remove_entry(home, caller, handle, environ)
    return CommandOutcome(good=isinstance(outcome, joining.LeaveSuccess), sentence=outcome.message)


def verify_operator(home: CommHome, environ: Mapping[str, str], operator: OperatorIdentity) -> SessionIdentity:
    """Resolve the operator's identity again, because a message may only be sent under a verified handle."""
    return identity.resolve_identity(home, environ, home.path, operator.pin)
