"""Stops (despawns) an agent, and removes its terminal and its registry entry.

A process that may not act as a session cannot stop terminals (SUB-12). If the registry is unreadable, the command fails
before the daemon is asked to change anything.
"""

from collections.abc import Callable, Mapping

from sot_tui.base import user_input
from sot_tui.client import terminal_requests
from sot_tui.client.terminal_requests import DaemonTerminalInfo, TerminalRequestFailure
from sot_tui.comm import registry
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.spawn.spawning import TerminalCommandFailure, TerminalCommandSuccess, explain_why_cannot_start_or_stop
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.identity.session_identity import SessionIdentity


def despawn_agent(
    home: CommHome,
    environ: Mapping[str, str],
    context: SessionIdentity,
    target: str,
    endpoint: str = "",
    *,
    listed_row: Callable[[], str] = str,
) -> TerminalCommandSuccess | TerminalCommandFailure:
    """Stop an agent, and remove its terminal and its registry entry.

    `target` is the terminal's address, id, slug or label. If none matches, the callback `listed_row` supplies the id of
    the terminal that the dashboard lists under that name.
    """
    refused = explain_why_cannot_start_or_stop("comm-despawn.sh", context)
    if refused:
        return TerminalCommandFailure(refused)
    if isinstance(registry.read_registry(home), registry.RegistryReadFailed):
        return TerminalCommandFailure("FAILED: the registry could not be read; nothing was despawned")
    notes: tuple[str, ...] = ()
    try:
        daemon = terminal_requests.find_daemon(home, environ, context.host, context.name, endpoint)
        notes = daemon.notes
        existing_rows = terminal_requests.list_terminals(daemon)
        try:
            row = _find_target_terminal(existing_rows, target)
        except TerminalRequestFailure:
            row_id = listed_row()
            if not row_id:
                raise
            row = _find_target_terminal(existing_rows, row_id)
        terminal_requests.destroy_terminal(daemon, row.id)
    except TerminalRequestFailure as failure:
        result = "whether the terminal has ended is not known" if failure.outcome_unknown else "nothing was despawned"
        return TerminalCommandFailure(f"FAILED: {failure.message}; {result}", notes)
    description = f"@{row.handle} (terminal {row.id})" if row.handle else f"terminal {row.id}"
    # Remove anything that the daemon's own pruning left behind.
    written = registry.update_registry(
        home,
        lambda snapshot: registry.remove_row_entries(snapshot, row.id, row.handle, None),
        RegistryLockTimeout.RULED,
    )
    if isinstance(written, registry.RegistryWriteFailed):
        return TerminalCommandFailure(f"{description} has ended, but its entry stays. {written.message}", daemon.notes)
    return TerminalCommandSuccess(f"Despawned {description}.", daemon.notes)


def _find_target_terminal(existing_rows: list[DaemonTerminalInfo], target: str) -> DaemonTerminalInfo:
    """Find the one terminal that `target` names: by address, then by id, then by slug or label."""
    handle = user_input.parse_handle(target)
    matches = [row for row in existing_rows if row.handle == handle]
    if not target.startswith("@") and not matches:
        matches = [row for row in existing_rows if row.id == target]
        if not matches:
            matches = [row for row in existing_rows if target in {row.slug, row.label}]
    if not matches:
        matches = [row for row in existing_rows if row.handle and row.handle.lower() == handle.lower()]
    if len(matches) == 1:
        return matches[0]
    if matches:
        listing = ", ".join(f"{row.id} ({row.root})" for row in matches)
        raise TerminalRequestFailure(f"more than one terminal is meant by '{target}': {listing}")
    hint = f" (comm-leave.sh --name {handle} removes an orphan's entry)" if target.startswith("@") else ""
    raise TerminalRequestFailure(f"no agent started here is called {target}{hint}")
