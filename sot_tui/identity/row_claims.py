"""Asks the daemon whether a messaging address belongs to an agent terminal, and reports new addresses.

Only processes inside a terminal may read mail at that terminal's address or register it (HLD-01). The daemon's answer
overrides the registry. If the daemon does not answer, the terminal named in the registry keeps the address.

The daemon is asked before the registry lock is taken, so its answer that an address is free can be out of date. That
answer is ignored if the address has since moved to another terminal, or is registered on another machine.
"""

from collections.abc import Iterable, Mapping

from sot_tui.base.jsonline import get_str
from sot_tui.base.records import Record
from sot_tui.client import endpoints, rpc
from sot_tui.comm import registry
from sot_tui.comm.registry import Registry, RegistryReadFailed
from sot_tui.identity import session_identity
from sot_tui.identity.session_identity import HandleOwnerKind, SessionIdentity
lazy from sot_tui.comm.home import CommHome

_UNKNOWN_ROW = "unknown"
"""The placeholder row id for when the daemon reports a handle as held without naming the row."""


class AddressAvailability(Record):
    """The daemon's answer to whether a mail address is already used by one of its terminals."""

    held: bool
    row: str
    """The id of the row that holds the handle, according to the daemon."""
    prior_binding: tuple[object, ...] | None
    """The handle's registry binding just before the daemon was asked; None if it could not be read."""


class AddressAvailabilityReport(Record):
    """The daemon's answers on which addresses are held by agent terminals. Unanswered addresses are absent."""

    rulings: Mapping[str, AddressAvailability]
    notes: tuple[str, ...] = ()
    """Lines for stderr."""


NO_RULINGS = AddressAvailabilityReport({})
"""The empty result, for when the daemon was not asked."""


def query_handle_availability(
    home: CommHome, environ: Mapping[str, str], context: SessionIdentity, handles: Iterable[str]
) -> AddressAvailabilityReport:
    """Ask the local daemon, for each address, whether it belongs to an agent terminal.

    If the daemon does not answer for one address, the remaining ones are not asked about.
    """
    lookup = endpoints.find_local_daemon(home, environ)
    if not lookup.endpoint:
        return AddressAvailabilityReport({}, lookup.warnings)
    caller = rpc.build_client_identity(environ, context.host, context.name, home.path)
    snapshot = registry.read_registry(home)
    rulings: dict[str, AddressAvailability] = {}
    for handle in dict.fromkeys(handles):
        # A join that names no terminal only asks whether the address is held.
        request = {"workspace_id": "", "handle": handle}
        answer = rpc.send_request(
            home.clock, lookup.endpoint, caller, "agent.join", request, rpc.read_response_timeout(environ)
        )
        if isinstance(answer, rpc.NoResponse):
            break
        if answer.error_code == "held_by_row":
            row_ids = (get_str(answer.payload, key) for key in ("held_by_row", "row", "workspace_id"))
            rulings[handle] = AddressAvailability(held=True, row=next(filter(None, row_ids), ""), prior_binding=None)
        elif answer.payload.get("ok") is True and not answer.error_message:
            rulings[handle] = AddressAvailability(
                held=False, row="", prior_binding=_registration_fingerprint(snapshot, handle)
            )
    return AddressAvailabilityReport(rulings, lookup.warnings)


def find_terminal_holding_address(
    snapshot: Registry, handle: str, context: SessionIdentity, clearance: AddressAvailabilityReport
) -> str:
    """Return the id of the other agent terminal that holds the address `handle`; empty if this process may take it."""
    ruling = clearance.rulings.get(handle)
    binding, row = session_identity.classify_handle_ownership(snapshot, handle, context.row)
    if ruling is not None and ruling.held:
        return ruling.row or row or _UNKNOWN_ROW
    if binding is not HandleOwnerKind.OTHER:
        return ""
    if (
        ruling is None
        or ruling.prior_binding != _registration_fingerprint(snapshot, handle)
        or not registry.entry_belongs_to_host(snapshot.entry(handle) or {}, context.host)
    ):
        return row
    return ""


def report_handle_to_daemon(home: CommHome, environ: Mapping[str, str], context: SessionIdentity, handle: str) -> str:
    """Tell the daemon the address of this terminal. Returns a warning if that fails, otherwise ""."""
    warning = f"comm-join.sh: WARNING — this shell's identity names row '{context.row}' but "
    consequence = f"the daemon won't learn '@{handle}' until the next comm-session-start."
    lookup = endpoints.find_local_daemon(home, environ)
    if not lookup.endpoint:
        return "\n".join((*lookup.warnings, f"{warning}no daemon endpoint could be resolved; {consequence}"))
    caller = rpc.build_client_identity(environ, context.host, handle, home.path)
    request = {"workspace_id": context.row, "handle": handle}
    answer = rpc.send_request(
        home.clock, lookup.endpoint, caller, "agent.join", request, rpc.read_response_timeout(environ)
    )
    if isinstance(answer, rpc.NoResponse):
        return f"{warning}{answer.reason}; {consequence}"
    if answer.error_message or answer.payload.get("ok") is not True:
        return (
            f"{warning}the daemon did not take it: "
            f"{answer.error_message or rpc.format_payload_for_error(answer.payload)}; {consequence}"
        )
    return ""


def _registration_fingerprint(snapshot: Registry | RegistryReadFailed, handle: str) -> tuple[object, ...] | None:
    """Return a registry entry's terminal, host and join time, which change if its address is registered again."""
    if isinstance(snapshot, registry.RegistryReadFailed):
        return None
    entry = snapshot.entry(handle) or {}
    return tuple(entry.get(key) for key in ("workspace_id", "host", "joined"))
