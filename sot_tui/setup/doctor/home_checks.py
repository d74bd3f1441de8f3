"""`doctor`'s checks of the comm home: its agent registry, lock and inboxes."""

import errno
import os
import stat
import sys
from collections.abc import Sequence

from sot_tui.base import paths
from sot_tui.base.clock import format_age, has_timestamp_format
from sot_tui.base.disk import FOLDER_MODE
from sot_tui.base.plurals import pluralize
from sot_tui.base.process_proof import UNREADABLE_FIELD, ProcessRecord, build_record_for_this_process
from sot_tui.client import topology
from sot_tui.comm import cursor, lock_inspection, mounts, names, registry
from sot_tui.comm.home import PROTOCOL_VERSION, CommHome, find_non_private_paths, has_unrelated_files_in_comm_home
from sot_tui.comm.lock_files import LockFileState
from sot_tui.comm.lock_inspection import RegistryLockSnapshot
from sot_tui.comm.mounts import NFS_TYPES, NO_MANAGER, InboxLockManagerRecord, Mount
from sot_tui.comm.registry import Registry, RegistryReadFailed
from sot_tui.fleet.values.registry_lock import STUCK_LOCK_SECS
from sot_tui.identity import handle_spelling
from sot_tui.setup import probes
from sot_tui.setup.doctor import machine_checks
from sot_tui.setup.doctor.finding import (
    CLEAR,
    DASHBOARD,
    JOIN,
    DoctorCheckInputs,
    DoctorFinding,
    FindingLevel,
    FreeSpace,
    PathReadError,
    PathStatResult,
    fault,
    ok,
    quote_for_shell,
    report_broken_symlink,
    warn,
)

LOW_SPACE_BYTES = 1 << 20
"""Less free space than this is a warning. It fits two copies of a large registry and a day's messages."""

_INSPECT_COMMAND = "ls -ld"
_REMOVE_LOCK_COMMANDS = {LockFileState.OLDER_VERSION: "rmdir", LockFileState.UNPARSABLE: "rm"}
"""The command that removes a lock which no reclaim can clear, once its holder is known to be dead (FLD-10)."""
_INVALID_FILE_ERRNOS = frozenset({0, errno.ENXIO, errno.EISDIR, errno.EFBIG})
"""Errors that prove a path has the wrong type or contents. Any other error says nothing about the file."""
_CREATE_MACHINE_ID = "sudo systemd-machine-id-setup"


def check_comm_home(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Check the comm home and, if it is usable, its contents."""
    home = subject.home
    info = probes.stat_path(home, home.path)
    is_folder = info.mode is not None and stat.S_ISDIR(info.mode)
    findings = [
        assess_home_folder(home.path, info, os.geteuid(), anothers=is_folder and _has_non_sot_files_in_comm_home(home))
    ]
    if info.mode is not None and is_folder and info.mode & FOLDER_MODE == FOLDER_MODE:
        if stat.S_IMODE(info.mode) == FOLDER_MODE:  # the fix for an open folder also covers its contents
            findings.append(_check_home_permissions(home))
        findings += _check_message_folder_contents(home, subject.host)
    return findings


def check_state_root(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Check the folder for this machine's own data (state root), and its free space."""
    home = subject.home
    root = paths.daemon_state_folder(os.environ)
    folder = machine_checks.assess_state_folder(
        root, mounts.find_mount_for_path_cached(home, root), probes.stat_path(home, root)
    )
    space = assess_free_space(root, probes.read_free_space(home, root), "state root")
    return [folder, space] if os.path.isdir(root) and space.level is not FindingLevel.OK else [folder]


def assess_home_folder(path: str, info: PathStatResult, uid: int, *, anothers: bool = False) -> DoctorFinding:
    """Report on the existence, type, owner and permissions of the message folder.

    Pass `anothers` if the folder holds files that are not sot-tui's. `chmod` is then not suggested as a fix.
    """
    what = "comm home"
    quoted = quote_for_shell(path)
    if info.broken_symlink:
        return report_broken_symlink(what, path, info.broken_symlink)
    if info.error:
        return fault(what, f"{path} cannot be read: {info.error}", f"ls -ld {quoted}")
    if info.mode is None:
        return warn(what, f"{path} does not exist yet; it is created when needed", JOIN, quiet=True)
    if not stat.S_ISDIR(info.mode):
        return fault(what, f"{path} is not a folder", f"mv {quoted} {quote_for_shell(path + '.aside')}")
    if info.owner != uid:
        fact = f"{path} belongs to another account (uid {info.owner})"
        return fault(what, fact, "unset SOT_COMM_HOME")
    mode = stat.S_IMODE(info.mode)
    if mode & FOLDER_MODE != FOLDER_MODE:
        return fault(what, f"{path} is {mode:04o}, so you cannot use it", f"chmod 700 {quoted}")
    if mode != FOLDER_MODE and anothers:
        return fault(what, f"{path} cannot be used for messages: it contains unrelated files", "unset SOT_COMM_HOME")
    if mode != FOLDER_MODE:
        return fault(what, f"{path} is {mode:04o}, open to others", f"chmod -R go-rwx {quoted}")
    return ok(what, f"{path} ({mode:04o}, yours)")


def assess_permissions(home: CommHome, open_entries: Sequence[str]) -> DoctorFinding:
    """Warn about files in the message folder that are open to other users, although the folder itself is private."""
    if not open_entries:
        return ok("modes", "every entry is closed to others")
    top_level = sorted({name.partition("/")[0] for name in open_entries})
    more = f" and {len(open_entries) - 1} more" if len(open_entries) > 1 else ""
    are = "are" if more else "is"
    fact = f"{open_entries[0]}{more} {are} open to others, although {home.path} is private"
    paths = " ".join(quote_for_shell(f"{home.path}/{name}") for name in top_level)
    return warn("modes", fact, f"chmod -R go-rwx {paths}")


def assess_home_file_system(path: str, mount: Mount | None, *, linux: bool) -> DoctorFinding:
    """Report whether the message folder's file system is writable and has locks that work across machines."""
    if mount is None:
        if not linux:
            return ok("mount", "not reported by this system")
        return warn("mount", f"cannot tell which file system {path} is on", "cat /proc/self/mountinfo")
    description = f"{mount.fs_type}, {mount.source} mounted on {mount.point}"
    if "ro" in mount.options:
        return fault("mount", f"{description}, read-only", f"findmnt --target {quote_for_shell(path)}")
    if mount.fs_type in NFS_TYPES and not mounts.has_server_side_locks(mount):
        local_locks = (option for option in mount.options - {"local_lock=none"} if option.startswith("local_lock="))
        why = next(local_locks, "NFS before version 4")
        fact = f"{description}: its locks do not work across machines ({why}), so other machines send through the hub"
        return warn("mount", fact, f"findmnt --target {quote_for_shell(path)} -o OPTIONS")
    return ok("mount", description)


def assess_free_space(path: str, space: FreeSpace | PathReadError, what: str = "room") -> DoctorFinding:
    """Report the free space and inodes. On a full file system, agents cannot register or send messages."""
    if isinstance(space, PathReadError):
        return warn(what, f"cannot read the free space of {path}: {space.why}", f"df {quote_for_shell(path)}")
    if space.free_inodes == 0:
        return fault(what, f"no file can be created in {path}: no inodes are left", f"df -i {quote_for_shell(path)}")
    if space.free_bytes == 0:
        return fault(what, f"the file system of {path} is full", f"df -h {quote_for_shell(path)}")
    if space.free_bytes < LOW_SPACE_BYTES:
        fact = f"only {space.free_bytes >> 10} KiB are left for {path}"
        return warn(what, fact, f"df -h {quote_for_shell(path)}")
    return ok(what, f"{space.free_bytes >> 20} MiB are left")


def assess_stale_lock_detection(me: ProcessRecord, mount: Mount | None, *, fresh: bool) -> DoctorFinding:
    """Report whether this machine can prove that a lock holder has died. If not, stale locks are never cleared."""
    what = "proof of death"
    if me.has_all_identity_fields:
        return ok(what, "this machine can tell when a lock's holder has died, and clears the lock")
    problem = "this machine cannot tell when a lock's holder has died, so its lock is not cleared"
    if not fresh:
        kind = mount.fs_type if mount else "this file system"
        cause = f"reads on {kind} may be out of date"
        return warn(what, f"{problem}: {cause}", "export SOT_COMM_HOME=/a/folder/on/a/local/disk")
    if me.machine == UNREADABLE_FIELD:
        return warn(what, f"{problem}: this machine has no id", _CREATE_MACHINE_ID)
    return warn(what, f"{problem}: /proc does not identify this process", "ls -l /proc/self")


def assess_registry(home: CommHome, snapshot: Registry | RegistryReadFailed, *, dangling: str = "") -> DoctorFinding:
    """Report whether the agent registry file can be read. `dangling` names a broken symlink at its path, if any.

    The suggested fix moves the file aside only if its contents are invalid, since an unreadable file may be intact.
    """
    if isinstance(snapshot, Registry):
        handles = len(snapshot.entries_by_handle)
        return ok("registry", f"readable, and lists {pluralize(handles, 'agent')}")
    if snapshot.missing and dangling:
        return report_broken_symlink("registry", home.registry_path, dangling)
    if snapshot.missing:
        return warn("registry", "does not exist yet; it is created when needed", JOIN, quiet=True)
    fact = f"could not be read: {snapshot.why}"
    step = _suggest_fix_for_read_error(home.registry_path, PathReadError(snapshot.why, snapshot.errno))
    if snapshot.errno in _INVALID_FILE_ERRNOS:
        fact += "; if you move it away, the next command creates an empty one"
    return fault("registry", fact, step)


def _suggest_fix_for_read_error(path: str, error: PathReadError) -> str:
    """Return the shell command that fixes or diagnoses a read error."""
    if error.errno in {errno.EACCES, errno.EPERM}:
        return f"chmod 600 {quote_for_shell(path)}"
    if error.errno in _INVALID_FILE_ERRNOS:
        return f"mv {quote_for_shell(path)} {quote_for_shell(path + '.aside')}"
    return f"ls -l {quote_for_shell(path)}"


def assess_protocol_version(version: object) -> DoctorFinding:
    """Warn if the registry's protocol version differs from this client's."""
    if version == PROTOCOL_VERSION and not isinstance(version, bool):
        return ok("protocol", f"v{PROTOCOL_VERSION} here and in the registry")
    recorded = "names no version" if version is None else f"names v{version}"
    fact = f"the address book {recorded}, but this program uses v{PROTOCOL_VERSION}: update all machines"
    return warn("protocol", fact, "sot-tui --version")


def assess_registry_lock(path: str, inspection: RegistryLockSnapshot, *, here: bool) -> DoctorFinding:
    """Report the state of the registry lock. `here` is whether its holder is on this machine.

    A lock that names no holder, or whose holder is provably dead, is a fault. Any other is normal for a short time, and
    a warning after that.
    """
    what = "registry lock"
    if inspection.state is LockFileState.FREE:
        return ok(what, "free")
    age = format_age(inspection.age_s)
    if inspection.record is None:
        fact = f"{inspection.state.description} for {age}: {inspection.verdict}. {inspection.recovery}"
        return fault(
            what, fact, f"{_REMOVE_LOCK_COMMANDS.get(inspection.state, _INSPECT_COMMAND)} {quote_for_shell(path)}"
        )
    who = f"held for {age} by {inspection.record.name} pid {inspection.record.pid}"
    if inspection.provable:
        return fault(what, f"{who}: {inspection.verdict}", CLEAR)
    if inspection.age_s < STUCK_LOCK_SECS:
        return ok(what, f"{who}: a write is in progress")
    step = (
        f"ps -o pid,lstart,args -p {inspection.record.pid}"
        if here
        else f"ssh {quote_for_shell(inspection.record.name)} {CLEAR}"
    )
    return warn(what, f"{who}: {inspection.verdict}. {inspection.recovery}", step)


def is_lock_holder_on_this_machine(inspection: RegistryLockSnapshot, me: ProcessRecord) -> bool:
    """Return whether a lock's holder is on this machine, by machine id or, if that is unknown, by host name."""
    if inspection.record is None:
        return False
    if UNREADABLE_FIELD in {inspection.record.machine, me.machine}:
        return inspection.record.name == me.name
    return inspection.record.machine == me.machine


def assess_delivery_without_daemon(
    home: CommHome, own: str, record: InboxLockManagerRecord | str | None, *, hub: bool, linux: bool
) -> DoctorFinding:
    """Report whether sessions on this machine can deliver mail directly, without a daemon.

    That needs this machine's lock manager, `own`, to be the one that the file `inbox-lock-manager` names. `record` is
    that file's contents, None if it is missing, or the error message from reading it.

    A lock manager is whatever arbitrates file locks for the message folder. Writers that use different ones would not
    exclude each other.
    """
    what = "filing mail"
    if own == NO_MANAGER:
        return fault(what, mounts.format_no_machine_id_error(home), _CREATE_MACHINE_ID)
    if isinstance(record, str):
        fact = f"the inbox lock record at {home.lock_manager_file_path} could not be read: {record}"
        return fault(what, fact, f"ls -l {quote_for_shell(home.lock_manager_file_path)}")
    if record is None and hub:
        return warn(what, "messages cannot be sent until you open the dashboard once", DASHBOARD)
    if not hub and (record is None or record.manager != own):
        fact = (
            "this machine is not the hub and shares no file locks with "
            "it, so sending needs a running background service"
        )
        return warn(what, fact, f"cat {quote_for_shell(home.lock_manager_file_path)}")
    if record is not None and record.manager != own:
        if record.writer == home.procs.machine_id():
            fact = f"the inbox lock record names {record.manager}, from before a remount; the dashboard renews it"
            return warn(what, fact, DASHBOARD)
        fact = mounts.format_foreign_lock_manager_error(home, record, own)
        return fault(what, fact, f"rm {quote_for_shell(home.lock_manager_file_path)}")
    if not linux:
        return warn(what, f"{own}; on this system, sending needs a running background service", DASHBOARD)
    return ok(what, f"works without a background service: {own}")


def report_invalid_cursors(home: CommHome, handles: Sequence[str]) -> tuple[DoctorFinding, ...]:
    """Warn if an inbox's read cursor, the file that says how much of it has been read, is damaged.

    A valid cursor is a line count or a timestamp. `handles` lists the affected addresses; only the first is reported.
    """
    if not handles:
        return ()
    path = home.cursor_path(handles[0])
    fact = f"{path} is damaged, so all messages to @{handles[0]} count as read"
    return (warn("cursors", fact, f"rm {quote_for_shell(path)}"),)


def assess_inboxes(home: CommHome, unreadable: Sequence[tuple[str, PathReadError]]) -> DoctorFinding:
    """Report registered agents whose inbox cannot be read, so that it is not mistaken for an empty one."""
    what = "inboxes"
    if not unreadable:
        return ok(what, "all can be read")
    handle, error = unreadable[0]
    more = f", and {len(unreadable) - 1} more" if len(unreadable) > 1 else ""
    fact = f"the inbox of @{handle} could not be read: {error.why}{more}"
    return fault(what, fact, _suggest_fix_for_read_error(home.inbox_path(handle), error))


def _check_message_folder_contents(home: CommHome, host: str) -> list[DoctorFinding]:
    linux = sys.platform == "linux"
    mount = mounts.find_comm_home_mount(home)
    fresh = mounts.comm_home_guarantees_fresh_reads(home)
    me = build_record_for_this_process(home.procs, fresh_reads=fresh)
    snapshot = registry.read_registry(home)
    lock = lock_inspection.inspect_lock(home)
    findings = [
        assess_home_file_system(home.path, mount, linux=linux),
        assess_stale_lock_detection(me, mount, fresh=fresh),
        assess_free_space(home.path, probes.read_free_space(home, home.path)),
        assess_registry(home, snapshot, dangling=probes.stat_path(home, home.registry_path).broken_symlink),
    ]
    if isinstance(snapshot, Registry):
        findings.append(assess_protocol_version(snapshot.protocol_version))
    findings.append(assess_registry_lock(home.registry_lock_path, lock, here=is_lock_holder_on_this_machine(lock, me)))
    hub = topology.is_hub(os.environ, host, home.disk) or mounts.is_on_local_disk(home)
    own = mounts.identify_file_locking_system(home)
    record = _read_inbox_lock_manager_record(home)
    findings.append(assess_delivery_without_daemon(home, own, record, hub=hub, linux=linux))
    if isinstance(snapshot, Registry):
        findings.append(assess_inboxes(home, _find_unreadable_inboxes(home, snapshot)))
        findings += _report_shared_inboxes(home, snapshot)
        findings += report_invalid_cursors(home, _find_invalid_cursors(home, snapshot))
    return [*findings, machine_checks.check_scripts(home), machine_checks.check_clock(home, snapshot)]


def _report_shared_inboxes(home: CommHome, snapshot: Registry) -> list[DoctorFinding]:
    """Report two registered addresses that share an inbox file. Another client can cause it."""
    for handle in filter(names.is_file_safe_handle, snapshot.entries_by_handle):
        for other in handle_spelling.find_handles_sharing_inbox(home, handle, snapshot.entries_by_handle):
            fact = f"@{handle} and @{other} read each other's messages, because this disk ignores letter case"
            step = f"sot-tui leave --name {quote_for_shell(other)}"
            return [fault("letter case", fact, step)]
    return []


def _check_home_permissions(home: CommHome) -> DoctorFinding:
    try:
        return assess_permissions(home, find_non_private_paths(home))
    except OSError as error:
        fact = f"the files in {home.path} cannot be checked: {error.strerror}"
        return fault("modes", fact, f"ls -la {quote_for_shell(home.path)}")


def _read_inbox_lock_manager_record(home: CommHome) -> InboxLockManagerRecord | str | None:
    """Return the record; None if there is none, or the error as a string if it cannot be read."""
    try:
        return mounts.read_lock_manager_record(home)
    except OSError as error:
        return error.strerror or str(error)


def _find_unreadable_inboxes(home: CommHome, snapshot: Registry) -> list[tuple[str, PathReadError]]:
    """Return the address and error for each registered agent whose inbox cannot be opened. A missing one is fine."""
    errors = []
    for handle in filter(names.is_file_safe_handle, snapshot.entries_by_handle):  # other handles cannot have an inbox
        try:
            home.disk.close(home.disk.open(home.inbox_path(handle), os.O_RDONLY))
        except FileNotFoundError:
            continue
        except OSError as error:
            errors.append((handle, PathReadError(error.strerror or str(error), error.errno or 0)))
    return errors


def _has_non_sot_files_in_comm_home(home: CommHome) -> bool:
    try:
        return has_unrelated_files_in_comm_home(home)
    except OSError:
        return False


def _find_invalid_cursors(home: CommHome, snapshot: Registry) -> list[str]:
    """Return the registered addresses whose read cursor would be taken for a timestamp, but is not a valid one."""
    handles = []
    for handle in filter(names.is_file_safe_handle, snapshot.entries_by_handle):
        try:
            contents = home.disk.read_with_size_limit(home.cursor_path(handle), 1 << 16)
        except OSError:
            continue  # its messages are shown again, so none is lost
        first_word = contents.replace(b"\0", b"").strip().partition(b" ")[0].decode("latin-1")
        if cursor.is_timestamp_cursor(contents) and not has_timestamp_format(first_word):
            handles.append(handle)
    return handles
