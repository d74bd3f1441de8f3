"""The operator: the identity under which the dashboard's user sends and receives messages.

It registers through the same code and follows the same rules as any agent session. The file that stores its address
(the identity file) is private. That file is not named `<host>__<id>.txt`, because such names are reserved for agent
terminals (ROW-09). The operator's registry entry names the mail folder as its project. The entry has no status fields,
since states such as "working" apply only to agents.
"""

from collections.abc import Mapping

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.comm import names, registry
from sot_tui.engine.client import CommandOutcome
from sot_tui.identity import joining, operators, session_identity
from sot_tui.identity.session_identity import SessionIdentity, UserIdentityFileAndProject
lazy from sot_tui.comm.home import CommHome


class UserMailIdentity(Record):
    """The user's address, with the identity file and project folder that it is tied to."""

    handle: str
    pin: UserIdentityFileAndProject


def get_user_identity(home: CommHome, environ: Mapping[str, str], configured_handle: str) -> UserMailIdentity:
    """Return the user's messaging identity, with the address from the settings or else `operator-<host>`.

    Raises RefusedError if the configured name is not a valid address.
    """
    host = names.get_configured_host_name(environ, home.procs)
    host_part = names.build_handle_host_suffix(host)
    return UserMailIdentity(
        names.resolve_users_own_handle(host, configured_handle),
        # Use the real path, so that the same folder reached through a symlink is the same project.
        UserIdentityFileAndProject(
            f"{home.session_identity_files_folder}/{operators.PREFIX}{host_part}.txt",
            session_identity.build_project_for_folder(home.disk.real_path(home.path)),
        ),
    )


def register_user_address(home: CommHome, environ: Mapping[str, str], operator: UserMailIdentity) -> str:
    """Register the user's address and return it. Raises RefusedError with the reason on failure."""
    # The self file belongs to sot-tui and is inside the comm home. If it names another root, the comm home has moved,
    # so it is overwritten.
    request = joining.JoinRequest(name=operator.handle, repin=True)
    outcome = joining.register_session(home, environ, home.path, request, operator.pin)
    if isinstance(outcome, joining.JoinFailure):
        raise RefusedError(outcome.notes[-1] if outcome.notes else f"@{operator.handle} could not join")
    return outcome.handle


def remove_offline_address(
    home: CommHome, environ: Mapping[str, str], operator: UserMailIdentity, handle: str
) -> CommandOutcome:
    """Remove an offline agent's address from the registry, as the `leave` command does.

    Refused if the address is the user's own or is online again.
    """
    caller = verify_user_address(home, environ, operator)
    if caller.refusal:
        return CommandOutcome(succeeded=False, message=caller.refusal)
    if handle == operator.handle:
        return CommandOutcome(succeeded=False, message="this is you; nothing was removed")
    contents = registry.read_registry(home)
    if not isinstance(contents, registry.RegistryReadFailed) and registry.is_entry_recently_seen(
        contents.entry(handle), home.clock.now()
    ):
        return CommandOutcome(succeeded=False, message=f"@{handle} is live again; nothing was removed")
    outcome = joining.remove_other_sessions_entry(home, caller, handle, environ)
    return CommandOutcome(succeeded=isinstance(outcome, joining.LeaveSuccess), message=outcome.message)


def verify_user_address(home: CommHome, environ: Mapping[str, str], operator: UserMailIdentity) -> SessionIdentity:
    """Verify the user's mail address before a send. The returned identity has a `refusal` if that fails."""
    return session_identity.resolve_identity(home, environ, home.path, operator.pin)
