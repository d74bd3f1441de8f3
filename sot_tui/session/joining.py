"""Taking a handle and giving it back: which one, whether it is free to take, the entry, the self file, the inbox.

A join derives a handle unless given one (VRB-02), and takes a row's only from within it (HLD-01). The choice is made
under the registry lock, from the registry as it stands there, so two joins at once never take one name for two
projects; nothing is written before it is made, and a join that fails leaves no self file and no inbox.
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
    """What a join asks for."""

    name: str = ""
    """A handle to take as it is; empty: the self file's, else a derived one."""
    expertise: Sequence[str] = ()
    repin: bool = False
    """Whether a slot claimed for a different project may be written over."""
    wait: Wait = Wait.RULED
    watched: bool = False
    """Whether somebody reads along; a program gets no advice beside the contract's lines (decision 0040)."""


def expertise_in(text: str) -> list[str]:
    """Return what a session says it knows, from a list with commas."""
    return [said for item in facts.bounded(text).split(",") if (said := item.strip())]


class Joined(NamedTuple):
    """The handle is taken."""

    handle: str
    context: Context
    inbox: str
    others: tuple[str, ...]
    """The other handles of the registry, in its order."""
    notes: tuple[str, ...]
    """Lines for stderr, in order."""
    stranded: bool = False
    """Whether another handle, which may have been this session's own, is still live and was stepped past."""

    def lines(self) -> tuple[str, ...]:
        """Return what a join says on stdout."""
        here = self.context
        return (
            f"Joined sot-comm as @{self.handle}  ({here.project.repo} on {here.host}).",
            f"  inbox: {self.inbox}",
            f"Others registered: {','.join(self.others) or 'none'}",
        )


class NotJoined(NamedTuple):
    """Nothing was taken; the last of `notes` says why."""

    notes: tuple[str, ...]
    code: Exit
    locked_out: bool = False


class _Choice(NamedTuple):
    """What a look at the registry says about the handle to take: `handle`, or why there is none."""

    handle: str
    notes: tuple[str, ...] = ()
    stranded: bool = False


def join(home: Home, environ: Mapping[str, str], cwd: str, wish: Wish, pin: Pin | None = None) -> Joined | NotJoined:
    """Join as `wish` says, by the same rules for a session, a row and the operator at the dashboard.

    Raises what `identity.who_am_i` raises.
    """
    here = identity.who_am_i(home, environ, cwd, pin)
    name, warnings = (wish.name, ()) if pin else handle_spelling.to_join(home, here, wish.name)
    wish, here = wish._replace(name=name), here._replace(notes=(*warnings, *here.notes))
    if why := here.refusal or (not pin and operators.refusal(home, wish.name or here.name, home.procs.pid())):
        return NotJoined((f"comm-join.sh: REFUSING to bind: {why}",), Exit.FAILED)
    if here.row.endswith(SIDE_SHELL):
        return NotJoined((f"comm-join.sh: REFUSING to bind: {NO_HANDLE}",), Exit.FAILED)
    outcome = _join(home, environ, here, wish, is_session=pin is None)
    if here.row and isinstance(outcome, Joined):
        scratch.remove(home, scratch.join_owed(here.row))
    elif here.row and isinstance(outcome, NotJoined) and outcome.code is Exit.FAILED and not _has_entry(here):
        scratch.write(home, scratch.join_owed(here.row), wish.name)
    return outcome


def _has_entry(here: Context) -> bool:
    return isinstance(here.book, Registry) and here.book.entry(here.name) is not None


def _join(home: Home, environ: Mapping[str, str], here: Context, wish: Wish, *, is_session: bool) -> Joined | NotJoined:
    # The last note says who holds the self file's name; the join has its own words for that.
    said = here.notes[:-1] if here.held_by or here.lost_to else here.notes
    refused = _refused_before(here, wish)
    if refused:
        return refused._replace(notes=(*said, *refused.notes))
    choice = _Choice("")
    cleared = NOT_ASKED
    holders = Holders(home, environ, here.project, here.self_file.path)

    def take(book: Registry) -> bool:
        nonlocal choice
        choice = _choose(_Seen(book, holders, cleared, home.clock.now()), here, wish)
        if not choice.handle:
            return False
        entry = _entry(here, wish, stamp(home.clock.now()))
        turn = turns.running(home, here.self_file, scratch.session_key(environ))
        if turn:  # its prompt came when there was no entry to say so, or one that this join replaces
            entry = facts.apply(entry, Verb.PROMPT, None, turn.origin, entry["joined"])
        book.agents[choice.handle] = entry
        return True

    if not wish.name and not here.name and isinstance(registry.read(home), registry.Unread):
        line = "comm: the registry could not be read, so no handle was derived; nothing was written"
        return NotJoined((*said, line), Exit.FAILED)
    if not here.row:  # before the lock: nobody waits for a daemon while holding it
        cleared = row_claims.asked(home, environ, here, _candidates(here, wish))
        said = (*said, *cleared.notes)
    written = registry.replace(home, take, wish.wait)
    if isinstance(written, NotWritten):
        return NotJoined((*said, written.sentence), Exit.FAILED, written.locked_out)
    notes = (*said, *choice.notes)
    if not choice.handle:
        return NotJoined(notes, Exit.FAILED)
    joined = _settle_in(home, here, choice.handle, written.registry, notes)
    if isinstance(joined, NotJoined):
        return joined
    if is_session:  # the person at the dashboard has none
        if loser := _put_out(home, environ, joined, written.registry, watched=wish.watched):
            own = (
                holders.free(written.registry, here.handle_host, but=written.registry.agents)
                if loser == choice.handle
                else ""
            )
            joined = joined._replace(notes=(*joined.notes, *_taken_over(home, loser, own or choice.handle)))
        identity_slots.note_owner(home, environ, choice.handle, here.project.root)
        handle_links.note(home, environ, choice.handle, asked="", joins=True)
    untold = row_claims.declared(home, environ, here, choice.handle) if here.row else ""
    return joined._replace(stranded=choice.stranded, notes=(*joined.notes, *untold.splitlines()))


def _put_out(home: Home, environ: Mapping[str, str], joined: Joined, book: Registry, *, watched: bool) -> str:
    """Return the handle of a session in another plain terminal that loses its address by this join, or nothing."""
    if handle_links.is_anothers(home, environ, joined.handle):
        return joined.handle
    slot = joined.context.self_file
    entry = book.entry(slot.handle) if slot.shared and names.is_file_safe(slot.handle) else None
    if entry is None or slot.handle == joined.handle or joined.context.held_by or joined.context.lost_to:
        return ""
    with suppress(OSError):
        if home.disk.target_stat(_own_slot(home, slot.handle)).st_mtime + 1 >= (seconds_of(entry.get("joined")) or 0):
            return ""  # its last join took the advice
    return slot.handle if watched or handle_links.is_anothers(home, environ, slot.handle) else ""


def _own_slot(home: Home, handle: str) -> str:
    return f"{home.selves}/own-{names.hash6(handle)}.txt"  # a handle with `__` in a file's name would name a row


def _taken_over(home: Home, loser: str, own: str) -> tuple[str, ...]:
    return (
        (
            f"comm-join.sh: WARNING — this join takes over the address of the terminal that joined as @{loser}. To "
            f"keep both, run this line here, before an agent starts, and then `sot-tui join --name {loser}` there:"
        ),
        f"  export SOT_COMM_SELF_FILE={shlex.quote(_own_slot(home, own))}; sot-tui join --name {own}",
    )


def _refused_before(here: Context, wish: Wish) -> NotJoined | None:
    """Return the refusals that need no registry."""
    if wish.name and not names.is_file_safe(wish.name):
        return NotJoined((f"comm-join.sh: {names.not_a_handle(wish.name)}",), Exit.USAGE)
    if "\n" in here.project.root or "\n" in here.project.repo:
        line = "comm-join.sh: this project's path holds a line break, which no self file can carry; nothing was written"
        return NotJoined((line,), Exit.FAILED)
    slot = here.self_file
    if slot.shared or wish.repin or not slot.is_of_another(here.project):
        return None
    keyed = (
        f"it is keyed by this shell's $SOT_WORKSPACE_ID ('{slot.row}')"
        if not slot.pinned
        else "it is the one this shell's $SOT_COMM_SELF_FILE names"
    )
    claimed = f"the identity slot '{slot.path}' already names @{slot.handle}, claimed for {slot.claim()}"
    refusal = (
        f"comm-join.sh: REFUSING to put a '{here.project.repo}' identity in that slot — {keyed}, and a row that comes "
        "to name another project's session reads that session's mail. Either run this from inside the row it belongs "
        f"to, or, if this row really is '{here.project.repo}' now, re-run with --repin."
    )
    return NotJoined((claimed, refusal), Exit.REFUSED)


# -- which handle -------------------------------------------------------------------------------------------------


def _candidates(here: Context, wish: Wish) -> Iterator[str]:
    """Yield every handle that this join may come to; each is made when it is asked for."""
    if wish.name:
        yield wish.name
        return
    if own := _own(here):
        yield own
    for tier in names.TIERS:
        yield names.derived(here.project.folder, here.handle_host, tier)


def _own(here: Context) -> str:
    """Return the handle that the self file names for this project, whoever holds it now."""
    return here.name or (here.self_file.handle if here.held_by or here.lost_to else "")


class _Seen(NamedTuple):
    """All that a choice is made from."""

    book: Registry
    holders: Holders
    cleared: Clearance
    now: float


def _choose(seen: _Seen, here: Context, wish: Wish) -> _Choice:
    """Return the handle to take from this registry."""
    book, _, cleared, _ = seen
    if wish.name:
        row = _held(book, wish.name, here, cleared)
        return _Choice("", (_refusal(wish.name, row),)) if row else _Choice(wish.name, _taken_from(seen, wish.name))
    own = _own(here)
    if not own:
        return _derive(seen, here)
    # A name known only from the self file pins nothing: we skip it like a derived one (HLD-11).
    if _held(book, own, here, cleared):
        step = _Step(f"comm: @{own} (named by this session's self file) is held by a row; {_FROM_OUTSIDE}")
    elif _is_anothers(book, own, here) or (here.lost_to and seen.holders.other(book, own)):
        step = _collision(seen, own)
    else:
        return _Choice(own)
    derived = _derive(seen, here)
    return step.choice(derived.handle) if derived.handle else derived


def _taken_from(seen: _Seen, handle: str) -> tuple[str, ...]:
    """Return the warning for a handle that is taken by name (NAM-10) while another project has it."""
    other = seen.holders.other(seen.book, handle)
    if not other or (other == UNKNOWN and not registry.is_live(seen.book.entry(handle), seen.now)):
        return ()
    return (f"comm-join.sh: WARNING — @{handle} was held by {other}; from now on its mail is read here, and not there",)


def _derive(seen: _Seen, here: Context) -> _Choice:
    """Return the first of the three derived handles that this project may take, and why not an earlier one.

    A row's handle is stepped past from outside; one that another project's root holds is stepped past by anybody.
    """
    handle = row = ""
    first: _Step | None = None
    for handle in seen.holders.tiers(seen.book, here.handle_host):
        row = _held(seen.book, handle, here, seen.cleared)
        if row:
            first = first or _Step(f"comm: @{handle} is held by a row; {_FROM_OUTSIDE}")
        elif seen.holders.other(seen.book, handle):
            first = first or _collision(seen, handle)
        else:
            return first.choice(handle) if first else _Choice(handle)
    if row:
        return _Choice("", (_refusal(handle, row),))
    return _Choice("", (f"comm: every derived handle is held by another project, @{handle} too; give one with --name",))


_FROM_OUTSIDE = "a session outside any row joins as @"


class _Step(NamedTuple):
    """A step past a handle, as the line that says it: the texts around the handle that is taken instead."""

    before: str
    after: str = ""
    live: str = ""
    """The handle that was stepped past, when it is live: it may be this session's own earlier one."""

    def choice(self, handle: str) -> _Choice:
        line = f"{self.before}{handle}{self.after}"
        return _Choice(handle, (line, _stranding(self.live, handle)), True) if self.live else _Choice(handle, (line,))


def _collision(seen: _Seen, handle: str) -> _Step:
    holder = seen.holders.other(seen.book, handle)
    live = handle if registry.is_live(seen.book.entry(handle), seen.now) else ""
    return _Step(f"comm: '@{handle}' is already held by {holder} — joining as '@", "' instead", live)


def _stranding(live: str, taken: str) -> str:
    return (
        f"comm-join.sh: WARNING — @{live} is live, so what is sent to it does not come here. If it was this session's "
        f"own and nobody else's, take it back: comm-leave.sh --name {taken}, then comm-join.sh --name {live}"
    )


def _is_anothers(book: Registry, handle: str, here: Context) -> bool:
    """Tell whether a handle's entry names another project."""
    return identity.root_of(book, handle) not in {"", here.project.root}


def _held(book: Registry, handle: str, here: Context, cleared: Clearance) -> str:
    """Return the row that keeps this process from taking a handle, or nothing.

    A join that carries a row id takes it back from any row.
    """
    return "" if here.row else row_claims.holder(book, handle, here, cleared)


def _refusal(handle: str, row: str) -> str:
    return (
        f"comm-join.sh: REFUSING to join: @{handle} is held by a row (row {row}); "
        "a session outside any row cannot join as it"
    )


# -- what is written ----------------------------------------------------------------------------------------------


def _entry(here: Context, wish: Wish, now: str) -> dict[str, Any]:
    """Return a whole new entry: what an earlier session under the handle left in it is gone."""
    return {
        "host": here.host,
        "workspace_id": here.row,
        "repo": here.project.repo,
        "root": here.project.root,
        "expertise": list(wish.expertise),
        "status": "idle",
        "joined": now,
        "last_seen": now,
    }


def _settle_in(home: Home, here: Context, handle: str, book: Registry, notes: tuple[str, ...]) -> Joined | NotJoined:
    """Make the inbox and the self file of a handle that is taken."""
    slot, inbox = here.self_file, home.inbox(handle)
    try:
        home.disk.close(home.disk.open(inbox, os.O_WRONLY | os.O_CREAT | os.O_APPEND))
        identity.write_self_file(home, slot.path, handle, here.project)
        if slot.older:
            identity.remove_self_file(home, slot.older)
    except OSError as error:
        line = (
            f"FAILED: @{handle} stands in the registry, but its inbox or self file could not be written: "
            f"{told_by(error)}; join again"
        )
        return NotJoined((*notes, line), Exit.FAILED)
    if book.version != PROTOCOL_VERSION:
        notes = (*notes, _other_version(book.version))
    others = tuple(name for name in book.agents if name != handle)
    return Joined(handle, here._replace(name=handle), inbox, others, notes)


def _other_version(version: object) -> str:
    said = "null" if version is None else version
    return (
        f"WARNING: registry protocol v{said} != client v{PROTOCOL_VERSION} — "
        "run ShipTools.update_comm() on all machines"
    )


# -- giving it back -----------------------------------------------------------------------------------------------


class Left(NamedTuple):
    """What was to be removed is gone, or was not there."""

    sentence: str
    notes: tuple[str, ...] = ()
    """Lines for stderr."""


class NotLeft(NamedTuple):
    """Nothing was removed."""

    sentence: str
    notes: tuple[str, ...] = ()
    """As in Left."""


def leave(home: Home, here: Context) -> Left | NotLeft:
    """Remove this session's own entry, and then its self file; the inbox and the cursor stay.

    An entry that has come to another project or row meanwhile is not this session's any more, and stays.
    """
    if here.row:
        scratch.remove(home, scratch.join_owed(here.row))
    if here.lost_to:
        here = here._replace(name=here.self_file.handle)
    if not here.name:
        return Left("Not joined — nothing to do.")
    if isinstance(here.book, registry.Unread):
        return NotLeft(_NOTHING_REMOVED)
    _note_last_owner(home, os.environ, here.book, here.name)

    def drop(book: Registry) -> bool:
        other_row = identity.row_binding(book, here.name, here.row)[0] is Binding.OTHER
        if other_row or _is_anothers(book, here.name, here):
            return False
        return book.agents.pop(here.name, None) is not None

    written = registry.replace(home, drop, Wait.RULED)
    if isinstance(written, NotWritten):
        return NotLeft(written.sentence)
    try:
        identity.remove_self_file(home, here.self_file.path)
        if here.self_file.older:
            identity.remove_self_file(home, here.self_file.older)
    except OSError as error:
        return NotLeft(f"FAILED: @{here.name} left the registry, but {error.filename} stays: {error.strerror}")
    return Left(f"Left sot-comm (@{here.name} removed).")


def remove(home: Home, here: Context, handle: str, environ: Mapping[str, str] = os.environ) -> Left | NotLeft:
    """Remove another handle's entry, and nothing else; a row's handle stays where no daemon rules that it is free."""
    row = ""
    cleared = NOT_ASKED
    found = False

    def drop(book: Registry) -> bool:
        nonlocal row, found
        row = row_claims.holder(book, handle, here, cleared)
        found = handle in book.agents
        return not row and book.agents.pop(handle, None) is not None

    book = registry.read(home)
    if isinstance(book, registry.Unread):
        return NotLeft(_NOTHING_REMOVED)
    if why := operators.refusal(home, handle, home.procs.pid()):
        return NotLeft(f"comm-leave.sh: REFUSING: {why}")
    _note_last_owner(home, environ, book, handle)
    if identity.row_binding(book, handle, here.row)[0] is Binding.OTHER:
        cleared = row_claims.asked(home, environ, here, (handle,))
    written = registry.replace(home, drop, Wait.RULED)
    if isinstance(written, NotWritten):
        return NotLeft(written.sentence, cleared.notes)
    if row:
        return NotLeft(f"comm-leave.sh: REFUSING to remove @{handle}: it is held by a row (row {row})", cleared.notes)
    if not found:
        return Left(f"@{handle} not in registry — nothing to do.", cleared.notes)
    return Left(f"Removed @{handle} from the registry (row only; comm-despawn.sh does full teardown).", cleared.notes)


def _note_last_owner(home: Home, environ: Mapping[str, str], book: Registry, handle: str) -> None:
    """Keep whose inbox stays behind, also where an older version or another client made the entry."""
    if names.is_file_safe(handle) and (root := identity.root_of(book, handle)):
        identity_slots.note_owner(home, environ, handle, root)


_NOTHING_REMOVED = "FAILED: the registry could not be read; nothing was removed"
