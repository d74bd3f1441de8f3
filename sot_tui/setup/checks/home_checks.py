"""Checks of the comm home: its folder, its registry, its lock and its mail."""

from __future__ import annotations

import errno
import os
import stat
import sys

from sot_tui.base import paths
from sot_tui.base.clock import age_text, is_stamp_shape
from sot_tui.base.disk import FOLDER_MODE
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.process_proof import UNREAD, own_record
from sot_tui.comm import cursor, lock_look, mounts, names, registry
from sot_tui.comm.home import PROTOCOL_VERSION, is_anothers, open_entries
from sot_tui.comm.lock_files import LockIs
from sot_tui.comm.mounts import NFS_KINDS, NO_MANAGER, Mount
from sot_tui.comm.registry import Registry, Unread
from sot_tui.fleet.values import WEDGED_SECS
from sot_tui.setup import probes
from sot_tui.setup.checks import box_checks
from sot_tui.setup.checks.finding import CLEAR, DASHBOARD, JOIN, Entry, Fault, Finding, Level, Room, leads_nowhere, word
from sot_tui.wire import topology

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.base.process_proof import Record
    from sot_tui.comm.home import Home
    from sot_tui.comm.lock_look import LockLook
    from sot_tui.comm.mounts import LockRecord
    from sot_tui.setup.checks.finding import Subject

ROOM_BYTES = 1 << 20
"""Free bytes below which a file system is nearly full: the registry of a big fleet, twice, and a day's mail."""

_LOOK = "ls -ld"
_BY_HAND = {LockIs.OLDER_VERSION: "rmdir", LockIs.UNPARSABLE: "rm"}
"""What is done about a lock that no reclaim can clear, once its holder is known to be dead (FLD-10)."""
_NOT_ITS_KIND = frozenset({0, errno.ENXIO, errno.EISDIR, errno.EFBIG})
"""What says that a thing was seen and is not what it should be; any other error says nothing about it."""
_MACHINE_ID = "sudo systemd-machine-id-setup"


def check(subject: Subject) -> list[Finding]:
    """Check the folder and, if it can be used, its contents."""
    home = subject.home
    found = probes.entry_at(home, home.path)
    is_folder = found.mode is not None and stat.S_ISDIR(found.mode)
    findings = [of_home(home.path, found, os.geteuid(), anothers=is_folder and _is_anothers(home))]
    if found.mode is not None and is_folder and found.mode & FOLDER_MODE == FOLDER_MODE:
        if stat.S_IMODE(found.mode) == FOLDER_MODE:  # the fix for an open folder closes its contents too
            findings.append(_modes(home))
        findings += _in_home(home, subject.host)
    return findings


def check_state_root(subject: Subject) -> list[Finding]:
    """Check the folder of this machine's own data, and the space left there."""
    home, root = subject.home, paths.state_root(os.environ)
    folder = box_checks.of_state_root(root, mounts.mount_under(home, root), probes.entry_at(home, root))
    room = of_room(root, probes.room_at(home, root), "state root")
    return [folder, room] if os.path.isdir(root) and room.level is not Level.OK else [folder]


def of_home(path: str, found: Entry, uid: int, *, anothers: bool = False) -> Finding:
    """Judge the folder itself; only when it is OK, or WARN for being open, anything in it can be judged.

    `anothers` says that it is used for something else, so that nobody is to close it.
    """
    what, quoted = "comm home", word(path)
    if found.dangling:
        return leads_nowhere(what, path, found.dangling)
    if found.fault:
        return Finding(Level.FAULT, what, f"{path} cannot be read: {found.fault}", f"ls -ld {quoted}")
    if found.mode is None:
        return Finding(Level.WARN, what, f"{path} does not exist yet; it is created when needed", JOIN, quiet=True)
    if not stat.S_ISDIR(found.mode):
        return Finding(Level.FAULT, what, f"{path} is not a folder", f"mv {quoted} {word(path + '.aside')}")
    if found.owner != uid:
        fact = f"{path} belongs to another account (uid {found.owner})"
        return Finding(Level.FAULT, what, fact, "unset SOT_COMM_HOME")
    mode = stat.S_IMODE(found.mode)
    if mode & FOLDER_MODE != FOLDER_MODE:
        return Finding(Level.FAULT, what, f"{path} is {mode:04o}, so you cannot use it", f"chmod 700 {quoted}")
    if mode != FOLDER_MODE and anothers:
        return Finding(
            Level.FAULT, what, f"{path} cannot be used for messages: it contains unrelated files", "unset SOT_COMM_HOME"
        )
    if mode != FOLDER_MODE:
        return Finding(Level.FAULT, what, f"{path} is {mode:04o}, open to others", f"chmod -R go-rwx {quoted}")
    return Finding(Level.OK, what, f"{path} ({mode:04o}, yours)")


def of_modes(home: Home, open_entries: Sequence[str]) -> Finding:
    """Judge what lies in the comm home: behind a closed folder an open entry harms nobody, but it should not be."""
    if not open_entries:
        return Finding(Level.OK, "modes", "every entry is closed to others")
    tops = sorted({name.partition("/")[0] for name in open_entries})
    more = f" and {len(open_entries) - 1} more" if len(open_entries) > 1 else ""
    are = "are" if more else "is"
    fact = f"{open_entries[0]}{more} {are} open to others, although {home.path} is private"
    paths = " ".join(word(f"{home.path}/{name}") for name in tops)
    return Finding(Level.WARN, "modes", fact, f"chmod -R go-rwx {paths}")


def of_mount(path: str, mount: Mount | None, *, linux: bool) -> Finding:
    """Judge the mount that the comm home lies on."""
    if mount is None:
        if not linux:
            return Finding(Level.OK, "mount", "not reported by this system")
        return Finding(Level.WARN, "mount", f"cannot tell which file system {path} is on", "cat /proc/self/mountinfo")
    told = f"{mount.kind}, {mount.source} mounted on {mount.point}"
    if "ro" in mount.options:
        return Finding(Level.FAULT, "mount", f"{told}, read-only", f"findmnt --target {word(path)}")
    if mount.kind in NFS_KINDS and not mounts.locks_at_server(mount):
        why = next((one for one in mount.options if one.startswith("local_lock=")), "NFS before version 4")
        why = "NFS before version 4" if why == "local_lock=none" else why
        fact = f"{told}: its locks do not work across machines ({why}), so other machines send through the hub"
        return Finding(Level.WARN, "mount", fact, f"findmnt --target {word(path)} -o OPTIONS")
    return Finding(Level.OK, "mount", told)


def of_room(path: str, room: Room | Fault, what: str = "room") -> Finding:
    """Judge whether there is room for a line of mail: on a full file system nothing is filed and nobody joins."""
    if isinstance(room, Fault):
        return Finding(Level.WARN, what, f"cannot read the free space of {path}: {room.why}", f"df {word(path)}")
    if room.free_files == 0:
        return Finding(
            Level.FAULT, what, f"no file can be created in {path}: no inodes are left", f"df -i {word(path)}"
        )
    if room.free_bytes == 0:
        return Finding(Level.FAULT, what, f"the file system of {path} is full", f"df -h {word(path)}")
    if room.free_bytes < ROOM_BYTES:
        fact = f"only {room.free_bytes >> 10} KiB are left for {path}"
        return Finding(Level.WARN, what, fact, f"df -h {word(path)}")
    return Finding(Level.OK, what, f"{room.free_bytes >> 20} MiB are left")


def of_proof(me: Record, mount: Mount | None, *, fresh: bool) -> Finding:
    """Judge whether this box proves deaths in this comm home; where none is proved, a dead holder's lock stays."""
    what = "proof of death"
    if me.proves:
        return Finding(Level.OK, what, "this machine can tell when a lock's holder has died, and clears the lock")
    told = "this machine cannot tell when a lock's holder has died, so stale locks are not cleared"
    if not fresh:
        kind = mount.kind if mount else "this file system"
        on = f"reads on {kind} may be out of date"
        return Finding(Level.WARN, what, f"{told}: {on}", "export SOT_COMM_HOME=/a/folder/on/a/local/disk")
    if me.machine == UNREAD:
        return Finding(Level.WARN, what, f"{told}: this machine has no id", _MACHINE_ID)
    return Finding(Level.WARN, what, f"{told}: /proc does not identify this process", "ls -l /proc/self")


def of_registry(home: Home, found: Registry | Unread, *, dangling: str = "") -> Finding:
    """Judge whether the registry reads as one; `dangling` names a link at its path that leads nowhere.

    It is moved aside only when it was seen to be no registry: one that merely could not be read may be whole.
    """
    if isinstance(found, Registry):
        handles = len(found.agents)
        return Finding(Level.OK, "registry", f"readable, and lists {handles} agent{'' if handles == 1 else 's'}")
    if found.missing and dangling:
        return leads_nowhere("registry", home.registry, dangling)
    if found.missing:
        return Finding(Level.WARN, "registry", "does not exist yet; it is created when needed", JOIN, quiet=True)
    fact = f"could not be read: {found.why}"
    step = _way_to_read(home.registry, Fault(found.why, found.errno))
    if step.startswith("mv "):
        fact += "; if you move it away, the next command creates an empty one"
    return Finding(Level.FAULT, "registry", fact, step)


def _way_to_read(path: str, fault: Fault) -> str:
    """Return the next step with something that could not be read."""
    if fault.errno in {errno.EACCES, errno.EPERM}:
        return f"chmod 600 {word(path)}"
    if fault.errno in _NOT_ITS_KIND:
        return f"mv {word(path)} {word(path + '.aside')}"
    return f"ls -l {word(path)}"


def of_version(version: object) -> Finding:
    """Judge the protocol that the registry names."""
    if version == PROTOCOL_VERSION and not isinstance(version, bool):
        return Finding(Level.OK, "protocol", f"v{PROTOCOL_VERSION} here and in the registry")
    said = "names no version" if version is None else f"names v{version}"
    fact = f"the agent list {said}, but this program uses v{PROTOCOL_VERSION}: update all machines"
    return Finding(Level.WARN, "protocol", fact, "sot-tui --version")


def of_lock(path: str, look: LockLook, *, here: bool) -> Finding:
    """Judge the registry lock at `path`; `here` says whether its holder is named as of this very machine."""
    what = "registry lock"
    if look.state is LockIs.FREE:
        return Finding(Level.OK, what, "free")
    age = age_text(look.age_s)
    if look.record is None:
        fact = f"{look.state.value} for {age}: {look.verdict}. {look.recovery}"
        return Finding(Level.FAULT, what, fact, f"{_BY_HAND.get(look.state, _LOOK)} {word(path)}")
    who = f"held for {age} by {look.record.name} pid {look.record.pid}"
    if look.provable:
        return Finding(Level.FAULT, what, f"{who}: {look.verdict}", CLEAR)
    if look.age_s < WEDGED_SECS:
        return Finding(Level.OK, what, f"{who}: a write is in progress")
    step = f"ps -o pid,lstart,args -p {look.record.pid}" if here else f"ssh {word(look.record.name)} {CLEAR}"
    return Finding(Level.WARN, what, f"{who}: {look.verdict}. {look.recovery}", step)


def is_of_here(look: LockLook, me: Record) -> bool:
    """Tell whether a lock's holder is named as of this very machine, or might be by its name alone."""
    if look.record is None:
        return False
    if UNREAD in {look.record.machine, me.machine}:
        return look.record.name == me.name
    return look.record.machine == me.machine


def of_filing(home: Home, own: str, record: LockRecord | str | None, *, hub: bool, linux: bool) -> Finding:
    """Judge whether a session here files mail by itself.

    `record` is what `inbox-lock-manager` says, None without one, or the reason why it could not be read.
    """
    what = "filing mail"
    if own == NO_MANAGER:
        return Finding(Level.FAULT, what, mounts.no_machine_id(home), _MACHINE_ID)
    if isinstance(record, str):
        fact = f"the inbox lock record at {home.lock_manager} could not be read: {record}"
        return Finding(Level.FAULT, what, fact, f"ls -l {word(home.lock_manager)}")
    if record is None and hub:
        return Finding(Level.WARN, what, "messages cannot be sent until you open the dashboard once", DASHBOARD)
    if not hub and (record is None or record.manager != own):
        fact = "this machine is not the hub and shares no file locks with it, so sending needs a running daemon"
        return Finding(Level.WARN, what, fact, f"cat {word(home.lock_manager)}")
    if record is not None and record.manager != own:
        if record.writer == home.procs.machine_id():
            fact = f"the inbox lock record names {record.manager}, from before a remount; the dashboard renews it"
            return Finding(Level.WARN, what, fact, DASHBOARD)
        fact = mounts.another_manager(home, record, own)
        return Finding(Level.FAULT, what, fact, f"rm {word(home.lock_manager)}")
    if not linux:
        return Finding(Level.WARN, what, f"{own}; on this system, sending needs a running daemon", DASHBOARD)
    return Finding(Level.OK, what, f"works without a daemon: {own}")


def of_cursors(home: Home, odd: Sequence[str]) -> tuple[Finding, ...]:
    """Judge the read cursors of the handles whose cursors say neither a count nor a moment."""
    if not odd:
        return ()
    path = home.cursor(odd[0])
    fact = f"{path} is damaged, so all messages to @{odd[0]} count as read"
    return (Finding(Level.WARN, "cursors", fact, f"rm {word(path)}"),)


def of_inboxes(home: Home, unread: Sequence[tuple[str, Fault]]) -> Finding:
    """Judge whether the inbox of each handle that is joined can be read; one that cannot is not empty."""
    what = "inboxes"
    if not unread:
        return Finding(Level.OK, what, "all can be read")
    handle, fault = unread[0]
    more = f", and {len(unread) - 1} more" if len(unread) > 1 else ""
    fact = f"the inbox of @{handle} could not be read: {fault.why}{more}"
    return Finding(Level.FAULT, what, fact, _way_to_read(home.inbox(handle), fault))


def _in_home(home: Home, host: str) -> list[Finding]:
    """Judge what lies in a comm home that can be used."""
    linux = sys.platform == "linux"
    mount, fresh = mounts.home_mount(home), mounts.proves_fresh_reads(home)
    me = own_record(home.procs, fresh_reads=fresh)
    book, lock = registry.read(home), lock_look.look(home)
    findings = [
        of_mount(home.path, mount, linux=linux),
        of_proof(me, mount, fresh=fresh),
        of_room(home.path, probes.room_at(home, home.path)),
        of_registry(home, book, dangling=probes.entry_at(home, home.registry).dangling),
    ]
    if isinstance(book, Registry):
        findings.append(of_version(book.version))
    findings.append(of_lock(home.lock, lock, here=is_of_here(lock, me)))
    hub = topology.names_hub(os.environ, host, home.disk) or mounts.is_on_own_disk(home)
    own, record = mounts.lock_identity(home), _lock_record(home)
    findings.append(of_filing(home, own, record, hub=hub, linux=linux))
    if isinstance(book, Registry):
        findings.append(of_inboxes(home, _unread(home, book)))
        findings += of_cursors(home, _odd_cursors(home, book))
    return [*findings, box_checks.check_scripts(home), box_checks.check_clock(home, book)]


def _modes(home: Home) -> Finding:
    try:
        return of_modes(home, open_entries(home))
    except OSError as error:
        fact = f"the files in {home.path} cannot be checked: {error.strerror}"
        return Finding(Level.FAULT, "modes", fact, f"ls -la {word(home.path)}")


def _lock_record(home: Home) -> LockRecord | str | None:
    try:
        return mounts.lock_record(home)
    except OSError as error:
        return error.strerror or str(error)


def _unread(home: Home, book: Registry) -> list[tuple[str, Fault]]:
    """Return the joined handles whose inboxes cannot be opened, and why; a handle without any mail has none."""
    found = []
    for handle in filter(names.is_file_safe, book.agents):  # nobody files for another
        try:
            home.disk.close(home.disk.open(home.inbox(handle), os.O_RDONLY))
        except FileNotFoundError:
            continue
        except OSError as error:
            found.append((handle, Fault(error.strerror or str(error), error.errno or 0)))
    return found


def _is_anothers(home: Home) -> bool:
    try:
        return is_anothers(home)
    except OSError:
        return False


def _odd_cursors(home: Home, book: Registry) -> list[str]:
    """Return the joined handles whose read cursors say neither a count nor a moment."""
    found = []
    for handle in filter(names.is_file_safe, book.agents):
        try:
            said = home.disk.read_up_to(home.cursor(handle), 1 << 16)
        except OSError:
            continue  # its mail shows again, and none is lost
        word = said.replace(b"\0", b"").strip().partition(b" ")[0].decode("latin-1")
        if cursor.is_moment(said) and not is_stamp_shape(word):
            found.append(handle)
    return found
