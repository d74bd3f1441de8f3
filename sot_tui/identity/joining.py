"""Registers ("joins") and unregisters a session for messaging.

Joining chooses the session's address (see `handle_choice`), then writes its registry entry, identity file and inbox.

The address is chosen under the registry lock, so concurrent joins never give one address to two projects. Nothing is
written before it is chosen, and a failed join leaves no identity file or inbox.
"""

import os
import shlex
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from sot_tui.agents.sessions import handle_links
from sot_tui.base.clock import format_timestamp, parse_timestamp
from sot_tui.base.errors import ExitCode, describe_error
from sot_tui.base.records import Record
from sot_tui.client.terminal_requests import SIDE_SHELL_HAS_NO_HANDLE, SIDE_SHELL_SUFFIX
from sot_tui.comm import facts, names, registry, scratch
from sot_tui.comm.facts import StatusSubcommand
from sot_tui.comm.home import PROTOCOL_VERSION, CommHome
from sot_tui.comm.registry import Registry, RegistryWriteFailed
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.identity import entry_updates, handle_spelling, operators, row_claims, self_files, session_identity, turns
from sot_tui.identity.handle_choice import (
    HandleChoice,
    HandleChoiceInputs,
    belongs_to_other_project,
    candidate_handles,
    choose_handle,
)
from sot_tui.identity.handle_owners import AddressOwnerLookup
from sot_tui.identity.row_claims import NO_RULINGS
from sot_tui.identity.session_identity import HandleOwnerKind, SessionIdentity, UserIdentityFileAndProject


class JoinRequest(Record):
    name: str = ""
    """The handle to take. If empty, the self file's handle is used, or else a derived one."""
    expertise: Sequence[str] = ()
    repin: bool = False
    """Whether to overwrite a self file that another project has claimed."""
    wait: RegistryLockTimeout = RegistryLockTimeout.RULED
    interactive: bool = False
    """Whether a user is reading the output. Programs get only the protocol's lines, without advice."""
    resumes: bool = False
    """Whether a terminal's conversation continues in a new process, which then keeps the wait that it had declared."""


def parse_expertise_topics(text: str) -> list[str]:
    """Split a comma-separated list of a session's areas of expertise."""
    items = facts.truncate_to_registry_limit(text).split(",")
    return [item.strip() for item in items if item.strip()]


class JoinSuccess(Record):
    """A session that is now registered: its address, its identity and the path of its inbox."""

    handle: str
    context: SessionIdentity
    inbox: str
    others: tuple[str, ...]
    """The other handles in the registry, in registry order."""
    notes: tuple[str, ...]
    """Lines for stderr, in order."""
    skipped_live_handle: bool = False
    """Whether the join skipped a handle that is still live and may have been this session's own."""

    def format_join_output(self) -> tuple[str, ...]:
        """Return the lines that a successful join prints on stdout."""
        context = self.context
        return (
            f"Joined sot-comm as @{self.handle}  ({context.project.repo} on {context.host}).",
            f"  inbox: {self.inbox}",
            f"Others registered: {','.join(self.others) or 'none'}",
        )


class JoinFailure(Record):
    """A failed attempt to register a session for messaging. The last line of `notes` gives the reason."""

    notes: tuple[str, ...]
    code: ExitCode
    locked_out: bool = False
    """Whether the join failed only because the registry lock could not be taken."""


def register_session(
    home: CommHome,
    environ: Mapping[str, str],
    cwd: str,
    request: JoinRequest,
    pin: UserIdentityFileAndProject | None = None,
) -> JoinSuccess | JoinFailure:
    """Register an address in sot-comm. The rules are the same for agents, terminals and the dashboard user.

    Raises the same errors as `identity.resolve_identity`.
    """
    context = session_identity.resolve_identity(home, environ, cwd, pin, joins=True)
    reason = context.refusal
    if not pin:  # with `pin`, the dashboard joins as the user
        name, warnings = handle_spelling.resolve_handle_spelling_for_join(home, context, request.name)
        request = request.replace(name=name)
        context = context.replace(notes=(*warnings, *context.notes))
        if not reason:
            reason = operators.explain_why_user_address_is_refused(home, name or context.name, home.procs.pid())
    if reason:
        return JoinFailure((f"comm-join.sh: REFUSING to bind: {reason}",), ExitCode.FAILED)
    if context.row.endswith(SIDE_SHELL_SUFFIX):
        return JoinFailure((f"comm-join.sh: REFUSING to bind: {SIDE_SHELL_HAS_NO_HANDLE}",), ExitCode.FAILED)
    outcome = _register_handle(home, environ, context, request, is_session=pin is None)
    if context.row and isinstance(outcome, JoinSuccess):
        scratch.remove_file(home, scratch.pending_join_marker_name(context.row))
    elif (
        context.row
        and isinstance(outcome, JoinFailure)
        and outcome.code is ExitCode.FAILED
        and entry_updates.get_own_registry_entry(context) is None
    ):
        # A later hook finds this marker and tries again.
        scratch.write_file(home, scratch.pending_join_marker_name(context.row), request.name)
    return outcome


def _register_handle(
    home: CommHome, environ: Mapping[str, str], context: SessionIdentity, request: JoinRequest, *, is_session: bool
) -> JoinSuccess | JoinFailure:
    """Choose the address and write its entry under the registry lock, then create the inbox and identity file.

    The daemon is involved on either side of that. A session outside our terminals first asks which addresses the
    terminals hold (`clearance`). A session inside one reports its address afterwards. `is_session` is False when the
    dashboard joins as the user.
    """
    # Drop the last note, about who holds the self file's handle. The join reports that itself.
    earlier_notes = context.notes[:-1] if context.held_by_row or context.taken_by_project else context.notes
    refused = _check_join_preconditions(context, request)
    if refused:
        return refused.replace(notes=(*earlier_notes, *refused.notes))
    choice = HandleChoice("")
    clearance = NO_RULINGS
    owners = AddressOwnerLookup(home, environ, context.project, context.self_file.path)

    def choose_handle_and_add_entry(snapshot: Registry) -> bool:
        nonlocal choice
        choice = choose_handle(HandleChoiceInputs(snapshot, owners, clearance, home.clock.now()), context, request.name)
        if not choice.handle:
            return False
        entry = _build_registry_entry(context, request, format_timestamp(home.clock.now()))
        entry = _keep_declared_wait(entry, snapshot.entries_by_handle.get(choice.handle), request)
        turn = turns.get_running_turn(home, context.self_file, scratch.get_file_safe_session_id(environ))
        if turn:  # the turn's prompt was not recorded, or only in the entry that this join replaces
            entry = facts.apply_status_to_registry_entry(
                entry, StatusSubcommand.PROMPT, None, turn.origin, entry["joined"]
            )
        snapshot.entries_by_handle[choice.handle] = entry
        return True

    if not request.name and not context.name and isinstance(registry.read_registry(home), registry.RegistryReadFailed):
        line = "comm: the registry could not be read, so no handle was derived; nothing was written"
        return JoinFailure((*earlier_notes, line), ExitCode.FAILED)
    if not context.row:  # query the daemon first, so that the registry lock is not held while waiting for it
        clearance = row_claims.query_handle_availability(
            home, environ, context, candidate_handles(context, request.name)
        )
        earlier_notes = (*earlier_notes, *clearance.notes)
    written = registry.update_registry(home, choose_handle_and_add_entry, request.wait)
    if isinstance(written, RegistryWriteFailed):
        return JoinFailure((*earlier_notes, written.message), ExitCode.FAILED, written.is_lock_failure)
    notes = (*earlier_notes, *choice.notes)
    if not choice.handle:
        return JoinFailure(notes, ExitCode.FAILED)
    joined = _create_inbox_and_self_file(home, context, choice.handle, written.registry, notes)
    if isinstance(joined, JoinFailure):
        return joined
    if is_session:  # the dashboard's operator has no session
        updated = written.registry
        displaced = _find_handle_taken_from_other_session(home, environ, joined, updated, watched=request.interactive)
        if displaced:
            suggested = _suggest_own_handle(owners, updated, joined, displaced)
            advice = _format_lost_handle_warning(home, displaced, suggested)
            joined = joined.replace(notes=(*joined.notes, *advice))
        self_files.record_owning_project(home, environ, choice.handle, context.project.root)
        handle_links.link_handle_to_session(home, environ, choice.handle, asked="", joins=True)
    warning = row_claims.report_handle_to_daemon(home, environ, context, choice.handle) if context.row else ""
    return joined.replace(skipped_live_handle=choice.skipped_live_handle, notes=(*joined.notes, *warning.splitlines()))


def _find_handle_taken_from_other_session(
    home: CommHome, environ: Mapping[str, str], joined: JoinSuccess, snapshot: Registry, *, watched: bool
) -> str:
    """Return the address of the session whose identity file this one has just overwritten; empty if none.

    That session can no longer use its address. This happens in terminals that sot-tui did not start, because they share
    one identity file.

    With `watched`, a user reads the output, so the address is returned even if no running agent is known to use it.
    """
    if handle_links.is_handle_used_by_other_agent(home, environ, joined.handle):
        return joined.handle
    self_file = joined.context.self_file
    entry = (
        snapshot.entry(self_file.handle) if self_file.shared and names.is_file_safe_handle(self_file.handle) else None
    )
    if (
        entry is None
        or self_file.handle == joined.handle
        or joined.context.held_by_row
        or joined.context.taken_by_project
    ):
        return ""
    with suppress(OSError):
        written_at = home.disk.stat_following_links(_private_self_file_path(home, self_file.handle)).st_mtime
        joined_at = parse_timestamp(entry.get("joined")) or 0
        if written_at + 1 >= joined_at:
            return ""  # that session followed the advice and has its own self file
    return (
        self_file.handle
        if watched or handle_links.is_handle_used_by_other_agent(home, environ, self_file.handle)
        else ""
    )


def _suggest_own_handle(owners: AddressOwnerLookup, snapshot: Registry, joined: JoinSuccess, displaced: str) -> str:
    """Return the address under which this session should join again, to leave `displaced` to the other session."""
    if displaced != joined.handle:
        return joined.handle
    free = owners.first_free_handle(snapshot, joined.context.handle_host, exclude=snapshot.entries_by_handle)
    return free or joined.handle


def _private_self_file_path(home: CommHome, handle: str) -> str:
    # Hashed, because `__` in a self file's name would imply a row.
    return f"{home.session_identity_files_folder}/own-{names.short_name_hash(handle)}.txt"


def _format_lost_handle_warning(home: CommHome, displaced: str, suggested: str) -> tuple[str, ...]:
    return (
        (
            f"comm-join.sh: WARNING — this join takes over the address of the terminal that joined as @{displaced}. To "
            f"keep both, run this line here, before an agent starts, and then `sot-tui join --name {displaced}` there:"
        ),
        (
            f"  export SOT_COMM_SELF_FILE={shlex.quote(_private_self_file_path(home, suggested))}; "
            f"sot-tui join --name {suggested}"
        ),
    )


def _check_join_preconditions(context: SessionIdentity, request: JoinRequest) -> JoinFailure | None:
    """Return why a session cannot register, or None if it can. Makes only the checks that need no registry."""
    if request.name and not names.is_file_safe_handle(request.name):
        return JoinFailure((f"comm-join.sh: {names.format_invalid_handle_error(request.name)}",), ExitCode.USAGE)
    if "\n" in context.project.root or "\n" in context.project.repo:
        line = "comm-join.sh: this project's path holds a line break, which no self file can carry; nothing was written"
        return JoinFailure((line,), ExitCode.FAILED)
    self_file = context.self_file
    # The protocol lets any project overwrite the shared file (LAY-15).
    if self_file.shared or request.repin or not self_file.belongs_to_other_project(context.project):
        return None
    origin = (
        f"it is keyed by this shell's $SOT_WORKSPACE_ID ('{self_file.row}')"
        if not self_file.pinned
        else "it is the one this shell's $SOT_COMM_SELF_FILE names"
    )
    claimed = (
        f"the identity slot '{self_file.path}' already names @{self_file.handle}, "
        f"claimed for {self_file.describe_owning_project()}"
    )
    refusal = (
        f"comm-join.sh: REFUSING to put a '{context.project.repo}' identity in that slot — {origin}, and a row that "
        "comes to name another project's session reads that session's mail. Either run this from inside the row it "
        f"belongs to, or, if this row really is '{context.project.repo}' now, re-run with --repin."
    )
    return JoinFailure((claimed, refusal), ExitCode.REFUSED)


# -- Writing the entry and files ---------------------------------------------------------------------------------------


def _build_registry_entry(context: SessionIdentity, request: JoinRequest, now: str) -> dict[str, Any]:
    """Build a fresh registry entry for a session. No field is kept from an earlier session with the same address."""
    return {
        "host": context.host,
        "workspace_id": context.row,
        "repo": context.project.repo,
        "root": context.project.root,
        "expertise": list(request.expertise),
        "status": "idle",
        "joined": now,
        "last_seen": now,
    }


def _keep_declared_wait(entry: dict[str, Any], earlier: object, request: JoinRequest) -> dict[str, Any]:
    """Return a new entry with the wait of the one that it replaces, if both are of the same conversation."""
    if not (request.resumes and isinstance(earlier, dict) and earlier.get("workspace_id") == entry["workspace_id"]):
        return entry
    wait = earlier.get("waiting")
    if not isinstance(wait, str):
        return entry
    return facts.apply_status_to_registry_entry(entry, StatusSubcommand.WAITING, wait, origin="", now=entry["joined"])


def _create_inbox_and_self_file(
    home: CommHome, context: SessionIdentity, handle: str, snapshot: Registry, notes: tuple[str, ...]
) -> JoinSuccess | JoinFailure:
    """Create the inbox and identity file for an address that has just been registered."""
    self_file = context.self_file
    inbox = home.inbox_path(handle)
    try:
        home.disk.close(home.disk.open(inbox, os.O_WRONLY | os.O_CREAT | os.O_APPEND))
        session_identity.write_self_file(home, self_file.path, handle, context.project)
        if self_file.legacy_path:
            session_identity.remove_self_file(home, self_file.legacy_path)
    except OSError as error:
        line = (
            f"FAILED: @{handle} stands in the registry, but its inbox or self file could not be written: "
            f"{describe_error(error)}; join again"
        )
        return JoinFailure((*notes, line), ExitCode.FAILED)
    if snapshot.protocol_version != PROTOCOL_VERSION:
        notes = (*notes, _format_protocol_mismatch(snapshot.protocol_version))
    others = tuple(name for name in snapshot.entries_by_handle if name != handle)
    return JoinSuccess(handle, context.replace(name=handle), inbox, others, notes)


def _format_protocol_mismatch(version: object) -> str:
    label = "null" if version is None else version
    return (
        f"WARNING: registry protocol v{label} != client v{PROTOCOL_VERSION} — "
        "run ShipTools.update_comm() on all machines"
    )


# -- Leaving -----------------------------------------------------------------------------------------------------------


class LeaveSuccess(Record):
    """The registry entry was removed, or did not exist."""

    message: str
    notes: tuple[str, ...] = ()
    """Lines for stderr."""


class LeaveFailure(Record):
    """The session's registry entry or identity file could not be removed."""

    message: str
    notes: tuple[str, ...] = ()


def unregister_session(home: CommHome, context: SessionIdentity) -> LeaveSuccess | LeaveFailure:
    """Remove this session's registry entry and then its identity file. The inbox and read cursor are kept.

    An entry that another project or terminal has since taken over is left alone.
    """
    if context.row:
        scratch.remove_file(home, scratch.pending_join_marker_name(context.row))
    if context.taken_by_project:
        context = context.replace(name=context.self_file.handle)
    if not context.name:
        return LeaveSuccess("Not joined — nothing to do.")
    if isinstance(context.registry_snapshot, registry.RegistryReadFailed):
        return LeaveFailure(_NOTHING_REMOVED)
    _record_handle_owner(home, os.environ, context.registry_snapshot, context.name)

    # Ownership is checked again under the lock, because another session may have joined since the first read.
    def remove_own_entry(snapshot: Registry) -> bool:
        other_row = (
            session_identity.classify_handle_ownership(snapshot, context.name, context.row)[0] is HandleOwnerKind.OTHER
        )
        if other_row or belongs_to_other_project(snapshot, context.name, context):
            return False
        return snapshot.entries_by_handle.pop(context.name, None) is not None

    written = registry.update_registry(home, remove_own_entry, RegistryLockTimeout.RULED)
    if isinstance(written, RegistryWriteFailed):
        return LeaveFailure(written.message)
    try:
        session_identity.remove_self_file(home, context.self_file.path)
        if context.self_file.legacy_path:
            session_identity.remove_self_file(home, context.self_file.legacy_path)
    except OSError as error:
        return LeaveFailure(f"FAILED: @{context.name} left the registry, but {error.filename} stays: {error.strerror}")
    return LeaveSuccess(f"Left sot-comm (@{context.name} removed).")


def remove_other_sessions_entry(
    home: CommHome, context: SessionIdentity, handle: str, environ: Mapping[str, str] = os.environ
) -> LeaveSuccess | LeaveFailure:
    """Unregister another session's address, without deleting that session's files.

    If the address is registered to an agent terminal, it is removed only if the daemon confirms that no terminal holds
    it any more.
    """
    row = ""
    clearance = NO_RULINGS
    existed = False

    def remove_entry_unless_held(snapshot: Registry) -> bool:
        nonlocal row, existed
        row = row_claims.find_terminal_holding_address(snapshot, handle, context, clearance)
        existed = handle in snapshot.entries_by_handle
        if row:
            return False
        return snapshot.entries_by_handle.pop(handle, None) is not None

    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        return LeaveFailure(_NOTHING_REMOVED)
    if reason := operators.explain_why_user_address_is_refused(home, handle, home.procs.pid()):
        return LeaveFailure(f"comm-leave.sh: REFUSING: {reason}")
    _record_handle_owner(home, environ, snapshot, handle)
    if session_identity.classify_handle_ownership(snapshot, handle, context.row)[0] is HandleOwnerKind.OTHER:
        clearance = row_claims.query_handle_availability(home, environ, context, (handle,))
    written = registry.update_registry(home, remove_entry_unless_held, RegistryLockTimeout.RULED)
    if isinstance(written, RegistryWriteFailed):
        return LeaveFailure(written.message, clearance.notes)
    if row:
        return LeaveFailure(
            f"comm-leave.sh: REFUSING to remove @{handle}: it is held by a row (row {row})", clearance.notes
        )
    if not existed:
        return LeaveSuccess(f"@{handle} not in registry — nothing to do.", clearance.notes)
    return LeaveSuccess(
        f"Removed @{handle} from the registry (row only; comm-despawn.sh does full teardown).", clearance.notes
    )


def _record_handle_owner(home: CommHome, environ: Mapping[str, str], snapshot: Registry, handle: str) -> None:
    """Record which project owns the inbox of an address that is being removed.

    The record may not exist yet if an older version or another client registered the address.
    """
    root = session_identity.get_registered_project_root(snapshot, handle)
    if root and names.is_file_safe_handle(handle):
        self_files.record_owning_project(home, environ, handle, root)


_NOTHING_REMOVED = "FAILED: the registry could not be read; nothing was removed"
