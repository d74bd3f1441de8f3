"""`doctor`'s checks of the comm home: its folder, registry, lock and inboxes."""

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
"""Less free space than this is a warning. It fits two copies of a large registry and a day's messages."""

_LOOK = "ls -ld"
_BY_HAND = {LockIs.OLDER_VERSION: "rmdir", LockIs.UNPARSABLE: "rm"}
"""The command that removes a lock which no reclaim can clear, once its holder is known to be dead (FLD-10)."""
_NOT_ITS_KIND = frozenset({0, errno.ENXIO, errno.EISDIR, errno.EFBIG})
"""Errors that prove a path has the wrong type or contents. Any other error says nothing about the file."""
_MACHINE_ID = "sudo systemd-machine-id-setup"


def check(subject: Subject) -> list[Finding]:
    """Check the comm home's folder and, if it is usable, its contents."""
    home = subject.home
    info = probes.entry_at(home, home.path)
    is_folder = info.mode is not None and stat.S_ISDIR(info.mode)
    findings = [of_home(home.path, info, os.geteuid(), anothers=is_folder and _is_anothers(home))]
    if info.mode is not None and is_folder and info.mode & FOLDER_MODE == FOLDER_MODE:
        if stat.S_IMODE(info.mode) == FOLDER_MODE:  # the fix for an open folder also covers its contents
            findings.append(_modes(home))
        findings += _in_home(home, subject.host)
    return findings


def check_state_root(subject: Subject) -> list[Finding]:
    """Check the state root, which holds this machine's own data, and its free space."""
    home, root = subject.home, paths.state_root(os.environ)
    folder = box_checks.of_state_root(root, mounts.mount_under(home, root), probes.entry_at(home, root))
    space = of_room(root, probes.room_at(home, root), "state root")
    return [folder, space] if os.path.isdir(root) and space.level is not Level.OK else [folder]


def of_home(path: str, info: Entry, uid: int, *, anothers: bool = False) -> Finding:
    """Report on the comm home's existence, type, owner and permissions.

    `anothers` means that the folder is used for something else, so `chmod` must not be suggested.
    """
    what, quoted = "comm home", word(path)
    if info.dangling:
        return leads_nowhere(what, path, info.dangling)
    if info.fault:
        return Finding(Level.FAULT, what, f"{path} cannot be read: {info.fault}", f"ls -ld {quoted}")
    if info.mode is None:
        return Finding(Level.WARN, what, f"{path} does not exist yet; it is created when needed", JOIN, quiet=True)
    if not stat.S_ISDIR(info.mode):
        return Finding(Level.FAULT, what, f"{path} is not a folder", f"mv {quoted} {word(path + '.aside')}")
    if info.owner != uid:
        fact = f"{path} belongs to another account (uid {info.owner})"
        return Finding(Level.FAULT, what, fact, "unset SOT_COMM_HOME")
    mode = stat.S_IMODE(info.mode)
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
    """Warn about entries in the comm home that others may access. The private parent folder still protects them."""
    if not open_entries:
        return Finding(Level.OK, "modes", "every entry is closed to others")
    top_level = sorted({name.partition("/")[0] for name in open_entries})
    more = f" and {len(open_entries) - 1} more" if len(open_entries) > 1 else ""
    are = "are" if more else "is"
    fact = f"{open_entries[0]}{more} {are} open to others, although {home.path} is private"
    paths = " ".join(word(f"{home.path}/{name}") for name in top_level)
    return Finding(Level.WARN, "modes", fact, f"chmod -R go-rwx {paths}")


def of_mount(path: str, mount: Mount | None, *, linux: bool) -> Finding:
    """Report whether the comm home's file system is writable and has locks that work across machines."""
    if mount is None:
        if not linux:
            return Finding(Level.OK, "mount", "not reported by this system")
        return Finding(Level.WARN, "mount", f"cannot tell which file system {path} is on", "cat /proc/self/mountinfo")
    description = f"{mount.kind}, {mount.source} mounted on {mount.point}"
    if "ro" in mount.options:
        return Finding(Level.FAULT, "mount", f"{description}, read-only", f"findmnt --target {word(path)}")
    if mount.kind in NFS_KINDS and not mounts.locks_at_server(mount):
        why = next((option for option in mount.options if option.startswith("local_lock=")), "NFS before version 4")
        why = "NFS before version 4" if why == "local_lock=none" else why
        fact = f"{description}: its locks do not work across machines ({why}), so other machines send through the hub"
        return Finding(Level.WARN, "mount", fact, f"findmnt --target {word(path)} -o OPTIONS")
    return Finding(Level.OK, "mount", description)


def of_room(path: str, space: Room | Fault, what: str = "room") -> Finding:
    """Report the free space and inodes. On a full file system, sending and joining fail."""
    if isinstance(space, Fault):
        return Finding(Level.WARN, what, f"cannot read the free space of {path}: {space.why}", f"df {word(path)}")
    if space.free_files == 0:
        return Finding(
            Level.FAULT, what, f"no file can be created in {path}: no inodes are left", f"df -i {word(path)}"
        )
    if space.free_bytes == 0:
        return Finding(Level.FAULT, what, f"the file system of {path} is full", f"df -h {word(path)}")
    if space.free_bytes < ROOM_BYTES:
        fact = f"only {space.free_bytes >> 10} KiB are left for {path}"
        return Finding(Level.WARN, what, fact, f"df -h {word(path)}")
    return Finding(Level.OK, what, f"{space.free_bytes >> 20} MiB are left")


def of_proof(me: Record, mount: Mount | None, *, fresh: bool) -> Finding:
    """Report whether this machine can prove that a lock holder has died. If not, stale locks are never cleared."""
    what = "proof of death"
    if me.proves:
        return Finding(Level.OK, what, "this machine can tell when a lock's holder has died, and clears the lock")
    problem = "this machine cannot tell when a lock's holder has died, so stale locks are not cleared"
    if not fresh:
        kind = mount.kind if mount else "this file system"
        cause = f"reads on {kind} may be out of date"
        return Finding(Level.WARN, what, f"{problem}: {cause}", "export SOT_COMM_HOME=/a/folder/on/a/local/disk")
    if me.machine == UNREAD:
        return Finding(Level.WARN, what, f"{problem}: this machine has no id", _MACHINE_ID)
    return Finding(Level.WARN, what, f"{problem}: /proc does not identify this process", "ls -l /proc/self")


def of_registry(home: Home, snapshot: Registry | Unread, *, dangling: str = "") -> Finding:
    """Report whether the registry can be read. `dangling` is a broken symlink at its path.

    Moving it away is suggested only if it is known to be invalid: a file that could not be read may be intact.
    """
    if isinstance(snapshot, Registry):
        handles = len(snapshot.agents)
        return Finding(Level.OK, "registry", f"readable, and lists {handles} agent{'' if handles == 1 else 's'}")
    if snapshot.missing and dangling:
        return leads_nowhere("registry", home.registry, dangling)
    if snapshot.missing:
        return Finding(Level.WARN, "registry", "does not exist yet; it is created when needed", JOIN, quiet=True)
    fact = f"could not be read: {snapshot.why}"
    step = _way_to_read(home.registry, Fault(snapshot.why, snapshot.errno))
    if step.startswith("mv "):
        fact += "; if you move it away, the next command creates an empty one"
    return Finding(Level.FAULT, "registry", fact, step)


def _way_to_read(path: str, error: Fault) -> str:
    """Return the shell command that fixes or diagnoses a read error."""
    if error.errno in {errno.EACCES, errno.EPERM}:
        return f"chmod 600 {word(path)}"
    if error.errno in _NOT_ITS_KIND:
        return f"mv {word(path)} {word(path + '.aside')}"
    return f"ls -l {word(path)}"


def of_version(version: object) -> Finding:
    """Warn if the registry's protocol version differs from this client's."""
    if version == PROTOCOL_VERSION and not isinstance(version, bool):
        return Finding(Level.OK, "protocol", f"v{PROTOCOL_VERSION} here and in the registry")
    recorded = "names no version" if version is None else f"names v{version}"
    fact = f"the agent list {recorded}, but this program uses v{PROTOCOL_VERSION}: update all machines"
    return Finding(Level.WARN, "protocol", fact, "sot-tui --version")


def of_lock(path: str, inspection: LockLook, *, here: bool) -> Finding:
    """Report the state of the registry lock. `here` is whether its holder is on this machine."""
    what = "registry lock"
    if inspection.state is LockIs.FREE:
        return Finding(Level.OK, what, "free")
    age = age_text(inspection.age_s)
    if inspection.record is None:
        fact = f"{inspection.state.value} for {age}: {inspection.verdict}. {inspection.recovery}"
        return Finding(Level.FAULT, what, fact, f"{_BY_HAND.get(inspection.state, _LOOK)} {word(path)}")
    who = f"held for {age} by {inspection.record.name} pid {inspection.record.pid}"
    if inspection.provable:
        return Finding(Level.FAULT, what, f"{who}: {inspection.verdict}", CLEAR)
    if inspection.age_s < WEDGED_SECS:
        return Finding(Level.OK, what, f"{who}: a write is in progress")
    step = (
        f"ps -o pid,lstart,args -p {inspection.record.pid}" if here else f"ssh {word(inspection.record.name)} {CLEAR}"
    )
    return Finding(Level.WARN, what, f"{who}: {inspection.verdict}. {inspection.recovery}", step)


def is_of_here(inspection: LockLook, me: Record) -> bool:
    """Return whether a lock's holder is on this machine, by machine id or, if that is unknown, by host name."""
    if inspection.record is None:
        return False
    if UNREAD in {inspection.record.machine, me.machine}:
        return inspection.record.name == me.name
    return inspection.record.machine == me.machine


def of_filing(home: Home, own: str, record: LockRecord | str | None, *, hub: bool, linux: bool) -> Finding:
    """Report whether sessions on this machine can append to inboxes without a daemon.

    `record` is the contents of `inbox-lock-manager`, None if it is missing, or the error message from reading it.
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


def of_cursors(home: Home, handles: Sequence[str]) -> tuple[Finding, ...]:
    """Warn about the first of the given handles, whose cursors are neither a line count nor a timestamp."""
    if not handles:
        return ()
    path = home.cursor(handles[0])
    fact = f"{path} is damaged, so all messages to @{handles[0]} count as read"
    return (Finding(Level.WARN, "cursors", fact, f"rm {word(path)}"),)


def of_inboxes(home: Home, unread: Sequence[tuple[str, Fault]]) -> Finding:
    """Report joined handles whose inbox cannot be read. An unreadable inbox must not pass for an empty one."""
    what = "inboxes"
    if not unread:
        return Finding(Level.OK, what, "all can be read")
    handle, error = unread[0]
    more = f", and {len(unread) - 1} more" if len(unread) > 1 else ""
    fact = f"the inbox of @{handle} could not be read: {error.why}{more}"
    return Finding(Level.FAULT, what, fact, _way_to_read(home.inbox(handle), error))


def _in_home(home: Home, host: str) -> list[Finding]:
    linux = sys.platform == "linux"
    mount, fresh = mounts.home_mount(home), mounts.proves_fresh_reads(home)
    me = own_record(home.procs, fresh_reads=fresh)
    snapshot, lock = registry.read(home), lock_look.look(home)
    findings = [
        of_mount(home.path, mount, linux=linux),
        of_proof(me, mount, fresh=fresh),
        of_room(home.path, probes.room_at(home, home.path)),
        of_registry(home, snapshot, dangling=probes.entry_at(home, home.registry).dangling),
    ]
    if isinstance(snapshot, Registry):
        findings.append(of_version(snapshot.version))
    findings.append(of_lock(home.lock, lock, here=is_of_here(lock, me)))
    hub = topology.names_hub(os.environ, host, home.disk) or mounts.is_on_own_disk(home)
    own, record = mounts.lock_identity(home), _lock_record(home)
    findings.append(of_filing(home, own, record, hub=hub, linux=linux))
    if isinstance(snapshot, Registry):
        findings.append(of_inboxes(home, _unread(home, snapshot)))
        findings += of_cursors(home, _odd_cursors(home, snapshot))
    return [*findings, box_checks.check_scripts(home), box_checks.check_clock(home, snapshot)]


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


def _unread(home: Home, snapshot: Registry) -> list[tuple[str, Fault]]:
    """Return each joined handle whose inbox cannot be opened, with the error. A missing inbox is fine."""
    errors = []
    for handle in filter(names.is_file_safe, snapshot.agents):  # other handles cannot have an inbox
        try:
            home.disk.close(home.disk.open(home.inbox(handle), os.O_RDONLY))
        except FileNotFoundError:
            continue
        except OSError as error:
            errors.append((handle, Fault(error.strerror or str(error), error.errno or 0)))
    return errors


def _is_anothers(home: Home) -> bool:
    try:
        return is_anothers(home)
    except OSError:
        return False


def _odd_cursors(home: Home, snapshot: Registry) -> list[str]:
    handles = []
    for handle in filter(names.is_file_safe, snapshot.agents):
        try:
            contents = home.disk.read_up_to(home.cursor(handle), 1 << 16)
        except OSError:
            continue  # its messages are shown again, so none is lost
        first_word = contents.replace(b"\0", b"").strip().partition(b" ")[0].decode("latin-1")
        if cursor.is_moment(contents) and not is_stamp_shape(first_word):
            handles.append(handle)
    return handles
