"""Joining and leaving sot-comm: choosing a handle, and writing its registry entry, self file and inbox.

A join derives a handle unless it is given one (VRB-02), and can take a row's handle only from inside that row (HLD-01).
The handle is chosen under the registry lock, so concurrent joins never give one name to two projects. Nothing is
written before that, and a failed join leaves no self file or inbox.
"""

from __future__ import annotations

import os
import shlex
from contextlib import suppress

from sot_tui.agents.sessions import handle_links
from sot_tui.base.clock import seconds_of, stamp
from sot_tui.base.errors import Exit, told_by
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import facts, names, registry
from sot_tui.comm.facts import Verb
from sot_tui.comm.home import PROTOCOL_VERSION
from sot_tui.comm.registry import NotWritten, Registry
from sot_tui.comm.registry_lock import Wait
from sot_tui.session import handle_spelling, identity, identity_slots, operators, row_claims, scratch, turns
from sot_tui.session.handle_owners import UNKNOWN, Holders
from sot_tui.session.identity import Binding, Context
from sot_tui.session.row_claims import NOT_ASKED, Clearance
from sot_tui.session.rows import NO_HANDLE, SIDE_SHELL

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from typing import Any

    from sot_tui.comm.home import Home
    from sot_tui.session.identity import Pin


class Wish(NamedTuple):
    name: str = ""
    """The handle to take. If empty, the self file's handle is used, or else a derived one."""
    expertise: Sequence[str] = ()
    repin: bool = False
    """Whether to overwrite a self file that another project has claimed."""
    wait: Wait = Wait.RULED
    watched: bool = False
    """Whether a user is reading the output. Programs get only the protocol's lines, without advice (decision 0040)."""


def expertise_in(text: str) -> list[str]:
    """Split a comma-separated list of a session's areas of expertise."""
    return [topic for item in facts.bounded(text).split(",") if (topic := item.strip())]


class Joined(NamedTuple):
    handle: str
    context: Context
    inbox: str
    others: tuple[str, ...]
    """The other handles in the registry, in registry order."""
    notes: tuple[str, ...]
    """Lines for stderr, in order."""
    stranded: bool = False
    """Whether the join skipped a handle that is still live and may have been this session's own."""

    def lines(self) -> tuple[str, ...]:
        """Return the lines that a successful join prints on stdout."""
        context = self.context
        return (
            f"Joined sot-comm as @{self.handle}  ({context.project.repo} on {context.host}).",
            f"  inbox: {self.inbox}",
            f"Others registered: {','.join(self.others) or 'none'}",
        )


class NotJoined(NamedTuple):
    """A failed join. The last of `notes` gives the reason."""

    notes: tuple[str, ...]
    code: Exit
    locked_out: bool = False


class _Choice(NamedTuple):
    """The handle chosen for a join. If `handle` is empty, `notes` gives the reason."""

    handle: str
    notes: tuple[str, ...] = ()
    stranded: bool = False


def join(home: Home, environ: Mapping[str, str], cwd: str, request: Wish, pin: Pin | None = None) -> Joined | NotJoined:
    """Join sot-comm. The same rules apply to a session, a row and the dashboard's operator.

    Raises the same errors as `identity.resolve_identity`.
    """
    context = identity.who_am_i(home, environ, cwd, pin)
    name, warnings = (request.name, ()) if pin else handle_spelling.to_join(home, context, request.name)
    request, context = request._replace(name=name), context._replace(notes=(*warnings, *context.notes))
    if reason := context.refusal or (
        not pin and operators.refusal(home, request.name or context.name, home.procs.pid())
    ):
        return NotJoined((f"comm-join.sh: REFUSING to bind: {reason}",), Exit.FAILED)
    if context.row.endswith(SIDE_SHELL):
        return NotJoined((f"comm-join.sh: REFUSING to bind: {NO_HANDLE}",), Exit.FAILED)
    outcome = _join(home, environ, context, request, is_session=pin is None)
    if context.row and isinstance(outcome, Joined):
        scratch.remove(home, scratch.join_owed(context.row))
    elif context.row and isinstance(outcome, NotJoined) and outcome.code is Exit.FAILED and not _has_entry(context):
        scratch.write(home, scratch.join_owed(context.row), request.name)
    return outcome


def _has_entry(context: Context) -> bool:
    return isinstance(context.book, Registry) and context.book.entry(context.name) is not None


def _join(
    home: Home, environ: Mapping[str, str], context: Context, request: Wish, *, is_session: bool
) -> Joined | NotJoined:
    # Drop the last note, about who holds the self file's handle. The join reports that itself.
    earlier_notes = context.notes[:-1] if context.held_by or context.lost_to else context.notes
    refused = _refused_before(context, request)
    if refused:
        return refused._replace(notes=(*earlier_notes, *refused.notes))
    choice = _Choice("")
    clearance = NOT_ASKED
    owners = Holders(home, environ, context.project, context.self_file.path)

    def take(snapshot: Registry) -> bool:
        nonlocal choice
        choice = _choose(_Seen(snapshot, owners, clearance, home.clock.now()), context, request)
        if not choice.handle:
            return False
        entry = _entry(context, request, stamp(home.clock.now()))
        turn = turns.running(home, context.self_file, scratch.session_key(environ))
        if turn:  # the turn's prompt was not recorded, or only in the entry that this join replaces
            entry = facts.apply(entry, Verb.PROMPT, None, turn.origin, entry["joined"])
        snapshot.agents[choice.handle] = entry
        return True

    if not request.name and not context.name and isinstance(registry.read(home), registry.Unread):
        line = "comm: the registry could not be read, so no handle was derived; nothing was written"
        return NotJoined((*earlier_notes, line), Exit.FAILED)
    if not context.row:  # query the daemon first, so that the registry lock is not held while waiting for it
        clearance = row_claims.asked(home, environ, context, _candidates(context, request))
        earlier_notes = (*earlier_notes, *clearance.notes)
    written = registry.replace(home, take, request.wait)
    if isinstance(written, NotWritten):
        return NotJoined((*earlier_notes, written.sentence), Exit.FAILED, written.locked_out)
    notes = (*earlier_notes, *choice.notes)
    if not choice.handle:
        return NotJoined(notes, Exit.FAILED)
    joined = _settle_in(home, context, choice.handle, written.registry, notes)
    if isinstance(joined, NotJoined):
        return joined
    if is_session:  # the dashboard's operator has no session
        if displaced := _put_out(home, environ, joined, written.registry, watched=request.watched):
            suggested = (
                owners.free(written.registry, context.handle_host, but=written.registry.agents)
                if displaced == choice.handle
                else ""
            )
            joined = joined._replace(notes=(*joined.notes, *_taken_over(home, displaced, suggested or choice.handle)))
        identity_slots.note_owner(home, environ, choice.handle, context.project.root)
        handle_links.note(home, environ, choice.handle, asked="", joins=True)
    warning = row_claims.declared(home, environ, context, choice.handle) if context.row else ""
    return joined._replace(stranded=choice.stranded, notes=(*joined.notes, *warning.splitlines()))


def _put_out(home: Home, environ: Mapping[str, str], joined: Joined, snapshot: Registry, *, watched: bool) -> str:
    """Return the handle of a session in another plain terminal that loses its address to this join; empty if none."""
    if handle_links.is_anothers(home, environ, joined.handle):
        return joined.handle
    slot = joined.context.self_file
    entry = snapshot.entry(slot.handle) if slot.shared and names.is_file_safe(slot.handle) else None
    if entry is None or slot.handle == joined.handle or joined.context.held_by or joined.context.lost_to:
        return ""
    with suppress(OSError):
        if home.disk.target_stat(_own_slot(home, slot.handle)).st_mtime + 1 >= (seconds_of(entry.get("joined")) or 0):
            return ""  # that session followed the advice and has its own self file
    return slot.handle if watched or handle_links.is_anothers(home, environ, slot.handle) else ""


def _own_slot(home: Home, handle: str) -> str:
    return (
        f"{home.selves}/own-{names.hash6(handle)}.txt"  # hashed, because `__` in a self file's name would imply a row
    )


def _taken_over(home: Home, displaced: str, suggested: str) -> tuple[str, ...]:
    return (
        (
            f"comm-join.sh: WARNING — this join takes over the address of the terminal that joined as @{displaced}. To "
            f"keep both, run this line here, before an agent starts, and then `sot-tui join --name {displaced}` there:"
        ),
        f"  export SOT_COMM_SELF_FILE={shlex.quote(_own_slot(home, suggested))}; sot-tui join --name {suggested}",
    )


def _refused_before(context: Context, request: Wish) -> NotJoined | None:
    """Run the join checks that do not need the registry; None if they pass."""
    if request.name and not names.is_file_safe(request.name):
        return NotJoined((f"comm-join.sh: {names.not_a_handle(request.name)}",), Exit.USAGE)
    if "\n" in context.project.root or "\n" in context.project.repo:
        line = "comm-join.sh: this project's path holds a line break, which no self file can carry; nothing was written"
        return NotJoined((line,), Exit.FAILED)
    slot = context.self_file
    if slot.shared or request.repin or not slot.is_of_another(context.project):
        return None
    origin = (
        f"it is keyed by this shell's $SOT_WORKSPACE_ID ('{slot.row}')"
        if not slot.pinned
        else "it is the one this shell's $SOT_COMM_SELF_FILE names"
    )
    claimed = f"the identity slot '{slot.path}' already names @{slot.handle}, claimed for {slot.claim()}"
    refusal = (
        f"comm-join.sh: REFUSING to put a '{context.project.repo}' identity in that slot — {origin}, and a row that "
        "comes to name another project's session reads that session's mail. Either run this from inside the row it "
        f"belongs to, or, if this row really is '{context.project.repo}' now, re-run with --repin."
    )
    return NotJoined((claimed, refusal), Exit.REFUSED)


# -- Choosing a handle -------------------------------------------------------------------------------------------------


def _candidates(context: Context, request: Wish) -> Iterator[str]:
    """Lazily yield every handle that this join might take."""
    if request.name:
        yield request.name
        return
    if previous := _own(context):
        yield previous
    for tier in names.TIERS:
        yield names.derived(context.project.folder, context.handle_host, tier)


def _own(context: Context) -> str:
    """Return the handle in this project's self file, even if another row or project now holds it."""
    return context.name or (context.self_file.handle if context.held_by or context.lost_to else "")


class _Seen(NamedTuple):
    """The state that is needed to choose a handle."""

    book: Registry
    holders: Holders
    cleared: Clearance
    now: float


def _choose(state: _Seen, context: Context, request: Wish) -> _Choice:
    """Choose the handle to join as: the requested one, the self file's, or a derived one."""
    snapshot, _, clearance, _ = state
    if request.name:
        row = _held(snapshot, request.name, context, clearance)
        return (
            _Choice("", (_refusal(request.name, row),))
            if row
            else _Choice(request.name, _taken_from(state, request.name))
        )
    previous = _own(context)
    if not previous:
        return _derive(state, context)
    # A handle known only from the self file is not pinned, so it is skipped like a derived one (HLD-11).
    if _held(snapshot, previous, context, clearance):
        skip = _Step(f"comm: @{previous} (named by this session's self file) is held by a row; {_FROM_OUTSIDE}")
    elif _is_anothers(snapshot, previous, context) or (context.lost_to and state.holders.other(snapshot, previous)):
        skip = _collision(state, previous)
    else:
        return _Choice(previous)
    derived = _derive(state, context)
    return skip.choice(derived.handle) if derived.handle else derived


def _taken_from(state: _Seen, handle: str) -> tuple[str, ...]:
    """Return a warning if an explicitly requested handle is taken over from another project (NAM-10)."""
    other = state.holders.other(state.book, handle)
    if not other or (other == UNKNOWN and not registry.is_live(state.book.entry(handle), state.now)):
        return ()
    return (f"comm-join.sh: WARNING — @{handle} was held by {other}; from now on its mail is read here, and not there",)


def _derive(state: _Seen, context: Context) -> _Choice:
    """Choose the first available of the three derived handles, with a note on why an earlier one was skipped.

    A row's handle is skipped by processes outside rows. Another project's handle is always skipped.
    """
    handle = row = ""
    first_skip: _Step | None = None
    for handle in state.holders.tiers(state.book, context.handle_host):
        row = _held(state.book, handle, context, state.cleared)
        if row:
            first_skip = first_skip or _Step(f"comm: @{handle} is held by a row; {_FROM_OUTSIDE}")
        elif state.holders.other(state.book, handle):
            first_skip = first_skip or _collision(state, handle)
        else:
            return first_skip.choice(handle) if first_skip else _Choice(handle)
    if row:
        return _Choice("", (_refusal(handle, row),))
    return _Choice("", (f"comm: every derived handle is held by another project, @{handle} too; give one with --name",))


_FROM_OUTSIDE = "a session outside any row joins as @"


class _Step(NamedTuple):
    """A message about a skipped handle, split into the text before and after the handle that replaces it."""

    before: str
    after: str = ""
    live: str = ""
    """The skipped handle, if it is live. It may be this session's own earlier handle."""

    def choice(self, handle: str) -> _Choice:
        line = f"{self.before}{handle}{self.after}"
        return _Choice(handle, (line, _stranding(self.live, handle)), True) if self.live else _Choice(handle, (line,))


def _collision(state: _Seen, handle: str) -> _Step:
    holder = state.holders.other(state.book, handle)
    live = handle if registry.is_live(state.book.entry(handle), state.now) else ""
    return _Step(f"comm: '@{handle}' is already held by {holder} — joining as '@", "' instead", live)


def _stranding(live: str, taken: str) -> str:
    return (
        f"comm-join.sh: WARNING — @{live} is live, so what is sent to it does not come here. If it was this session's "
        f"own and nobody else's, take it back: comm-leave.sh --name {taken}, then comm-join.sh --name {live}"
    )


def _is_anothers(snapshot: Registry, handle: str, context: Context) -> bool:
    """Return whether a handle's registry entry names another project."""
    return identity.root_of(snapshot, handle) not in {"", context.project.root}


def _held(snapshot: Registry, handle: str, context: Context, clearance: Clearance) -> str:
    """Return the id of the row that prevents this process from taking `handle`; empty if none.

    A join from inside a row may take a handle back from any row.
    """
    return "" if context.row else row_claims.holder(snapshot, handle, context, clearance)


def _refusal(handle: str, row: str) -> str:
    return (
        f"comm-join.sh: REFUSING to join: @{handle} is held by a row (row {row}); "
        "a session outside any row cannot join as it"
    )


# -- Writing the entry and files ---------------------------------------------------------------------------------------


def _entry(context: Context, request: Wish, now: str) -> dict[str, Any]:
    """Build a new registry entry, which keeps nothing from an earlier session with the same handle."""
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


def _settle_in(
    home: Home, context: Context, handle: str, snapshot: Registry, notes: tuple[str, ...]
) -> Joined | NotJoined:
    """Create the inbox and self file for a handle that has just been registered."""
    slot, inbox = context.self_file, home.inbox(handle)
    try:
        home.disk.close(home.disk.open(inbox, os.O_WRONLY | os.O_CREAT | os.O_APPEND))
        identity.write_self_file(home, slot.path, handle, context.project)
        if slot.older:
            identity.remove_self_file(home, slot.older)
    except OSError as error:
        line = (
            f"FAILED: @{handle} stands in the registry, but its inbox or self file could not be written: "
            f"{told_by(error)}; join again"
        )
        return NotJoined((*notes, line), Exit.FAILED)
    if snapshot.version != PROTOCOL_VERSION:
        notes = (*notes, _other_version(snapshot.version))
    others = tuple(name for name in snapshot.agents if name != handle)
    return Joined(handle, context._replace(name=handle), inbox, others, notes)


def _other_version(version: object) -> str:
    label = "null" if version is None else version
    return (
        f"WARNING: registry protocol v{label} != client v{PROTOCOL_VERSION} — "
        "run ShipTools.update_comm() on all machines"
    )


# -- Leaving -----------------------------------------------------------------------------------------------------------


class Left(NamedTuple):
    """The registry entry was removed, or did not exist."""

    sentence: str
    notes: tuple[str, ...] = ()
    """Lines for stderr."""


class NotLeft(NamedTuple):
    """The registry entry or self file could not be removed."""

    sentence: str
    notes: tuple[str, ...] = ()


def leave(home: Home, context: Context) -> Left | NotLeft:
    """Remove this session's registry entry and then its self file. The inbox and cursor are kept.

    An entry that another project or row has since taken over is left alone.
    """
    if context.row:
        scratch.remove(home, scratch.join_owed(context.row))
    if context.lost_to:
        context = context._replace(name=context.self_file.handle)
    if not context.name:
        return Left("Not joined — nothing to do.")
    if isinstance(context.book, registry.Unread):
        return NotLeft(_NOTHING_REMOVED)
    _note_last_owner(home, os.environ, context.book, context.name)

    def drop(snapshot: Registry) -> bool:
        other_row = identity.row_binding(snapshot, context.name, context.row)[0] is Binding.OTHER
        if other_row or _is_anothers(snapshot, context.name, context):
            return False
        return snapshot.agents.pop(context.name, None) is not None

    written = registry.replace(home, drop, Wait.RULED)
    if isinstance(written, NotWritten):
        return NotLeft(written.sentence)
    try:
        identity.remove_self_file(home, context.self_file.path)
        if context.self_file.older:
            identity.remove_self_file(home, context.self_file.older)
    except OSError as error:
        return NotLeft(f"FAILED: @{context.name} left the registry, but {error.filename} stays: {error.strerror}")
    return Left(f"Left sot-comm (@{context.name} removed).")


def remove(home: Home, context: Context, handle: str, environ: Mapping[str, str] = os.environ) -> Left | NotLeft:
    """Remove only the registry entry of another handle. A row's handle is kept unless the daemon says it is free."""
    row = ""
    clearance = NOT_ASKED
    existed = False

    def drop(snapshot: Registry) -> bool:
        nonlocal row, existed
        row = row_claims.holder(snapshot, handle, context, clearance)
        existed = handle in snapshot.agents
        return not row and snapshot.agents.pop(handle, None) is not None

    snapshot = registry.read(home)
    if isinstance(snapshot, registry.Unread):
        return NotLeft(_NOTHING_REMOVED)
    if reason := operators.refusal(home, handle, home.procs.pid()):
        return NotLeft(f"comm-leave.sh: REFUSING: {reason}")
    _note_last_owner(home, environ, snapshot, handle)
    if identity.row_binding(snapshot, handle, context.row)[0] is Binding.OTHER:
        clearance = row_claims.asked(home, environ, context, (handle,))
    written = registry.replace(home, drop, Wait.RULED)
    if isinstance(written, NotWritten):
        return NotLeft(written.sentence, clearance.notes)
    if row:
        return NotLeft(f"comm-leave.sh: REFUSING to remove @{handle}: it is held by a row (row {row})", clearance.notes)
    if not existed:
        return Left(f"@{handle} not in registry — nothing to do.", clearance.notes)
    return Left(f"Removed @{handle} from the registry (row only; comm-despawn.sh does full teardown).", clearance.notes)


def _note_last_owner(home: Home, environ: Mapping[str, str], snapshot: Registry, handle: str) -> None:
    """Record which project owns the remaining inbox, in case an older version or another client made the entry."""
    if names.is_file_safe(handle) and (root := identity.root_of(snapshot, handle)):
        identity_slots.note_owner(home, environ, handle, root)


_NOTHING_REMOVED = "FAILED: the registry could not be read; nothing was removed"
