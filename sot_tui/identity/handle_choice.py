"""Chooses the address that a joining session registers. It writes nothing.

Unless an address is requested, it is the one in the session's identity file, or else one derived from the project
(VRB-02). An address that belongs to an agent terminal can only be registered from inside that terminal (HLD-01).
"""

from collections.abc import Iterator

from sot_tui.base.records import Record
from sot_tui.comm import names, registry
from sot_tui.comm.registry import Registry
from sot_tui.identity import handle_spelling, row_claims, session_identity
from sot_tui.identity.handle_owners import UNKNOWN_PROJECT, AddressOwnerLookup
from sot_tui.identity.row_claims import AddressAvailabilityReport
from sot_tui.identity.session_identity import SessionIdentity


class HandleChoice(Record):
    """The address chosen for a session that is registering. If `handle` is empty, `notes` gives the reason."""

    handle: str
    notes: tuple[str, ...] = ()
    skipped_live_handle: bool = False


def candidate_handles(context: SessionIdentity, requested: str) -> Iterator[str]:
    """Lazily yield every address that this session might register."""
    if requested:
        yield requested
        return
    if previous := _get_handle_from_self_file(context):
        yield previous
    for tier in names.TIERS:
        yield names.derive_handle(context.project.folder, context.handle_host, tier)


def _get_handle_from_self_file(context: SessionIdentity) -> str:
    """Return the address in this project's identity file, even if another terminal or project now holds it."""
    if context.name:
        return context.name
    return context.self_file.handle if context.held_by_row or context.taken_by_project else ""


class HandleChoiceInputs(Record):
    """The inputs for choosing which address a session registers."""

    snapshot: Registry
    owners: AddressOwnerLookup
    clearance: AddressAvailabilityReport
    """What the daemon has said about which of the candidate addresses its terminals hold."""
    now: float


def choose_handle(state: HandleChoiceInputs, context: SessionIdentity, requested: str) -> HandleChoice:
    """Choose the address to register: the requested one, the session's stored one, or a default one.

    A requested address is refused if it is unavailable, and is never replaced by another. A stored address that has
    passed to a terminal or another project is replaced by a default one, with a warning.
    """
    snapshot = state.snapshot
    clearance = state.clearance
    if requested:
        if other := state.owners.find_handle_sharing_inbox(snapshot, requested):
            reason = handle_spelling.format_shared_inbox_error(requested, other)
            return HandleChoice("", (f"comm-join.sh: REFUSING to join: {reason}; choose another name",))
        row = _find_terminal_holding_address(snapshot, requested, context, clearance)
        if row:
            return HandleChoice("", (_format_address_in_use_error(requested, row),))
        return HandleChoice(requested, _format_takeover_warning(state, requested))
    previous = _get_handle_from_self_file(context)
    if not previous:
        return _choose_derived_handle(state, context)
    # A handle known only from the self file is not pinned, so it is skipped like a derived one (HLD-11).
    if _find_terminal_holding_address(snapshot, previous, context, clearance):
        skip = _AddressUnavailableMessage(
            f"comm: @{previous} (named by this session's self file) is held by a row; {_FROM_OUTSIDE}"
        )
    elif (
        belongs_to_other_project(snapshot, previous, context)
        or (context.taken_by_project and state.owners.find_other_owning_project(snapshot, previous))
        or state.owners.find_handle_sharing_inbox(snapshot, previous)
    ):
        skip = _describe_handle_collision(state, previous)
    else:
        return HandleChoice(previous)
    derived = _choose_derived_handle(state, context)
    return skip.make_handle_choice_with_warnings(derived.handle) if derived.handle else derived


def _format_takeover_warning(state: HandleChoiceInputs, handle: str) -> tuple[str, ...]:
    """Return a warning if the address that the user requested is being taken from another project (NAM-10)."""
    other = state.owners.find_other_owning_project(state.snapshot, handle)
    if not other:
        return ()
    if other == UNKNOWN_PROJECT and not registry.is_entry_recently_seen(state.snapshot.entry(handle), state.now):
        return ()
    return (f"comm-join.sh: WARNING — @{handle} was held by {other}; from now on its mail is read here, and not there",)


def _choose_derived_handle(state: HandleChoiceInputs, context: SessionIdentity) -> HandleChoice:
    """Choose the first free one of the project's three default addresses, with a note if one was skipped.

    An address that another project owns is never free. An address that an agent terminal holds counts as free only if
    this process also runs in an agent terminal.
    """
    handle = row = ""
    first_skip: _AddressUnavailableMessage | None = None
    for handle in state.owners.candidate_handles(state.snapshot, context.handle_host):
        row = _find_terminal_holding_address(state.snapshot, handle, context, state.clearance)
        if row:
            first_skip = first_skip or _AddressUnavailableMessage(f"comm: @{handle} is held by a row; {_FROM_OUTSIDE}")
        elif state.owners.find_other_owning_project(state.snapshot, handle):
            first_skip = first_skip or _describe_handle_collision(state, handle)
        else:
            return first_skip.make_handle_choice_with_warnings(handle) if first_skip else HandleChoice(handle)
    if row:
        return HandleChoice("", (_format_address_in_use_error(handle, row),))
    return HandleChoice(
        "", (f"comm: every derived handle is held by another project, @{handle} too; give one with --name",)
    )


_FROM_OUTSIDE = "a session outside any row joins as @"


class _AddressUnavailableMessage(Record):
    """A note for the user that an address was taken. Its text is `before`, the address chosen instead, then `after`."""

    before: str
    after: str = ""
    live_handle: str = ""
    """The skipped handle, if it is live. It may be this session's own earlier handle."""

    def make_handle_choice_with_warnings(self, handle: str) -> HandleChoice:
        line = f"{self.before}{handle}{self.after}"
        if self.live_handle:
            warning = _format_handle_still_in_use_warning(self.live_handle, handle)
            return HandleChoice(handle, (line, warning), skipped_live_handle=True)
        return HandleChoice(handle, (line,))


def _describe_handle_collision(state: HandleChoiceInputs, handle: str) -> _AddressUnavailableMessage:
    holder = state.owners.find_other_owning_project(state.snapshot, handle)
    live = handle if registry.is_entry_recently_seen(state.snapshot.entry(handle), state.now) else ""
    return _AddressUnavailableMessage(
        f"comm: '@{handle}' is already held by {holder} — joining as '@", "' instead", live
    )


def _format_handle_still_in_use_warning(live: str, taken: str) -> str:
    return (
        f"comm-join.sh: WARNING — @{live} is live, so what is sent to it does not come here. If it was this session's "
        f"own and nobody else's, take it back: comm-leave.sh --name {taken}, then comm-join.sh --name {live}"
    )


def belongs_to_other_project(snapshot: Registry, handle: str, context: SessionIdentity) -> bool:
    """Return whether an address's registry entry names another project."""
    return session_identity.get_registered_project_root(snapshot, handle) not in {"", context.project.root}


def _find_terminal_holding_address(
    snapshot: Registry, handle: str, context: SessionIdentity, clearance: AddressAvailabilityReport
) -> str:
    """Return the id of the agent terminal that already holds the address `handle`; empty if the caller may take it.

    Always empty if the caller runs inside an agent terminal, since it may then take an address back from any other.
    """
    return "" if context.row else row_claims.find_terminal_holding_address(snapshot, handle, context, clearance)


def _format_address_in_use_error(handle: str, row: str) -> str:
    return (
        f"comm-join.sh: REFUSING to join: @{handle} is held by a row (row {row}); "
        "a session outside any row cannot join as it"
    )
