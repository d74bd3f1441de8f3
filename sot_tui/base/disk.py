"""File system access through one injectable object.

Each step that another process could observe, or a crash could interrupt, is one method of `Disk`, so tests can fail or
crash after any of them. The methods contain no policy and raise the kernel's `OSError`. Files are created 0600 and
folders 0700 (LAY-18). Descriptors are close-on-exec (Python's default). Anyone may have put anything at a path, so no
open or read waits for another process or runs forever.
"""

import errno
import os
import stat
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
lazy import fcntl
lazy import select

from sot_tui.base.process_backends import procfs
lazy from sot_tui.base import darwin

FILE_MODE = 0o600
"""The mode of every file in the comm home (LAY-18)."""
FOLDER_MODE = 0o700
"""The mode of every folder in the comm home (LAY-18)."""

MOUNTINFO = procfs.OWN_MOUNTS

_CHUNK_BYTES = 1 << 20
_LOCK_SH = 1
_LOCK_EX = 2
_LOCK_NB = 4
"""The flags of flock(2), identical on Linux and macOS."""


class NotRegularFileError(OSError):
    """The path exists but is a pipe, socket or device instead of a regular file.

    As an OSError it is handled like any unreadable file. It never means that the file is missing.
    """

    def __init__(self, path: str) -> None:
        super().__init__(errno.ENXIO, "it is no regular file", path)


class Disk:
    """The real file system. Tests subclass it to count operations and to inject failures and crashes."""

    # -- Reading -------------------------------------------------------------------------------------------------------

    def read(self, path: str) -> bytes:
        with self.opened(path, os.O_RDONLY) as descriptor:
            return self.read_all(descriptor)

    def read_with_size_limit(self, path: str, limit: int) -> bytes:
        """Read a whole file. Raises OSError (EFBIG) if it is larger than `limit` bytes."""
        with self.opened(path, os.O_RDONLY) as descriptor:
            return self.read_all(descriptor, limit)

    def read_if_exists(self, path: str, limit: int | None = None) -> bytes | None:
        """Return None if the file is missing. Any other failure raises OSError."""
        try:
            return self.read(path) if limit is None else self.read_with_size_limit(path, limit)
        except FileNotFoundError:
            return None

    def open(self, path: str, flags: int) -> int:
        """Open a regular file without blocking. `O_CREAT` creates it with mode 0600.

        Raises NotRegularFileError for a pipe, socket or device, and IsADirectoryError for a folder. A symlink to a
        regular file is followed, unless `O_NOFOLLOW` is set, in which case it also raises NotRegularFileError.
        """
        try:
            descriptor = self._open_nonblocking(path, flags | os.O_CLOEXEC | os.O_NOCTTY)
        except OSError as error:
            # A socket, a pipe without a reader, or a symlink that must not be followed.
            if error.errno == errno.ENXIO or (error.errno == errno.ELOOP and flags & os.O_NOFOLLOW):
                raise NotRegularFileError(path) from error
            raise
        if not flags & os.O_EXCL:  # a newly created file is always regular
            try:
                _require_regular_file(descriptor, path)
            except OSError:
                os.close(descriptor)
                raise
        return descriptor

    @contextmanager
    def opened(self, path: str, flags: int) -> Iterator[int]:
        """Like `open`, but close the descriptor when the block ends."""
        descriptor = self.open(path, flags)
        try:
            yield descriptor
        finally:
            self.close(descriptor)

    def _open_nonblocking(self, path: str, flags: int) -> int:
        try:
            return os.open(path, flags | os.O_NONBLOCK, FILE_MODE)
        except BlockingIOError:
            # The file has a lease, such as a file server holds for a client's delegation. Only a blocking open
            # succeeds. The kernel breaks the lease within /proc/sys/fs/lease-break-time.
            if not stat.S_ISREG(os.stat(path).st_mode):
                raise
            return os.open(path, flags, FILE_MODE)

    def read_all(self, descriptor: int, limit: int | None = None) -> bytes:
        """Read to the end of the file. Raises OSError (EFBIG) if more than `limit` bytes remain."""
        parts: list[bytes] = []
        # One byte more than the limit shows whether the file is too large.
        remaining = _CHUNK_BYTES if limit is None else limit + 1
        while part := os.read(descriptor, min(remaining, _CHUNK_BYTES)):
            parts.append(part)
            if limit is not None:
                remaining -= len(part)
                if remaining <= 0:
                    raise OSError(errno.EFBIG, os.strerror(errno.EFBIG))
        return parts[0] if len(parts) == 1 else b"".join(parts)

    def read_at(self, descriptor: int, count: int, offset: int) -> bytes:
        return os.pread(descriptor, count, offset)

    def size(self, descriptor: int) -> int:
        """Return the file size by seeking to the end, because a cached size may be stale (RT1-05)."""
        return os.lseek(descriptor, 0, os.SEEK_END)

    def stat(self, path: str) -> os.stat_result:
        """Stat `path` without following symlinks."""
        return os.lstat(path)

    def stat_following_links(self, path: str) -> os.stat_result:
        """Stat `path`, following symlinks."""
        return os.stat(path)

    def fingerprint(self, path: str) -> tuple[int, int, int] | None:
        """Return a value that changes when the file is written or replaced; None if it cannot be looked up."""
        try:
            status = self.stat_following_links(path)
        except OSError:
            return None
        return status.st_ino, status.st_size, status.st_mtime_ns

    def exists(self, path: str) -> bool:
        """Return whether `path` exists, following symlinks."""
        try:
            self.stat_following_links(path)
        except FileNotFoundError:
            return False
        return True

    def real_path(self, path: str) -> str:
        """Resolve the symlinks in `path`. Components that do not exist are left unchanged."""
        return os.path.realpath(path)

    def is_on_local_mount(self, path: str) -> bool:
        """Return whether `path` is on a local disk according to macOS. Always False on other systems."""
        if sys.platform == "darwin":
            return darwin.is_on_local_mount(path)
        return False

    def statvfs(self, path: str) -> os.statvfs_result:
        return os.statvfs(path)

    def read_mount_table(self) -> bytes:
        """Return Linux's current mount table. It is cached until the mounts change."""
        changes = _MountChangeCounter.change_count()
        cached = self._mount_table
        if cached is None or cached[0] != changes:
            cached = self._mount_table = (changes, self.read(MOUNTINFO))
        return cached[1]

    _mount_table: tuple[int, bytes] | None = None

    def listdir(self, path: str) -> list[str]:
        return os.listdir(path)

    def refresh_folder_cache(self, folder: str) -> None:
        """Open and close a folder, which makes a network file system refresh its cached view of the folder."""
        os.close(os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC))

    def close(self, descriptor: int) -> None:
        os.close(descriptor)

    # -- Writing: the process may crash after any of these steps -------------------------------------------------------

    def write(self, descriptor: int, data: bytes) -> None:
        view = memoryview(data)
        while view:
            written = os.write(descriptor, view)
            view = view[written:]

    def append(self, path: str, data: bytes, flags: int = 0) -> None:
        with self.opened(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | flags) as descriptor:
            self.write(descriptor, data)

    def flush(self, descriptor: int) -> None:
        """Flush a file's data and essential metadata to the device. On macOS, flush the drive's cache too."""
        if sys.platform == "darwin":
            try:
                fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)
            except OSError as error:
                # Network and FUSE file systems lack it. Any other error means that the data may be lost.
                if error.errno not in {errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOTTY, errno.EINVAL}:
                    raise
                os.fsync(descriptor)
        else:
            os.fdatasync(descriptor)

    def flush_folder(self, path: str) -> None:
        """Fsync a folder, so that newly created entries survive a crash."""
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)

    def write_new_file(self, temp_path: str, data: bytes) -> None:
        """Create, write and flush a file, so that it is complete before it is renamed or linked into place.

        Temp file names contain the writer's pid, so an existing file was left by a dead process and is replaced.
        """
        descriptor = create_temp_file(self, temp_path)
        try:
            self.write(descriptor, data)
            self.flush(descriptor)
        finally:
            self.close(descriptor)

    def write_atomically(self, path: str, data: bytes, mode: int | None = None) -> None:
        """Create or replace a file, so that a reader sees either its old contents or all of `data`."""
        folder, name = os.path.split(path)
        # Hidden from those who list the folder, and random because a pid is not unique across machines or sandboxes.
        temp_name = f".{name[:50]}.tmp.{int.from_bytes(os.urandom(6))}"
        self.replace(os.path.join(folder, temp_name), path, data, mode)

    def replace(self, temp_path: str, path: str, data: bytes, mode: int | None = None) -> None:
        """Write and flush `temp_path`, then rename it to `path`. For files whose temporary name others rely on."""
        try:
            self.write_new_file(temp_path, data)
            if mode is not None:
                self.chmod(temp_path, mode)
            self.rename(temp_path, path)
        except OSError:
            self.discard(temp_path)
            raise

    def truncate(self, descriptor: int, length: int) -> None:
        os.ftruncate(descriptor, length)

    def link(self, source: str, target: str) -> None:
        """Create a hard link. Fails if `target` exists."""
        os.link(source, target, follow_symlinks=False)

    def rename(self, source: str, target: str) -> None:
        """Rename atomically, replacing `target` if it exists."""
        os.rename(source, target)

    def unlink(self, path: str) -> None:
        os.unlink(path)

    def discard(self, path: str) -> None:
        """Remove a file that does no harm if it stays. Errors are ignored."""
        with suppress(OSError):
            self.unlink(path)

    def mkdir(self, path: str) -> None:
        """Create a folder with mode 0700."""
        os.mkdir(path, FOLDER_MODE)

    def rmdir(self, path: str) -> None:
        os.rmdir(path)

    def chmod(self, path: str, mode: int) -> None:
        os.chmod(path, mode)

    def fstat(self, descriptor: int) -> os.stat_result:
        return os.fstat(descriptor)

    def lock(self, descriptor: int, operation: int) -> None:
        """Call flock(2). `operation` is one of the `fcntl.LOCK_*` flags."""
        fcntl.flock(descriptor, operation)

    def try_lock(self, descriptor: int, *, shared: bool = False) -> bool:
        """Lock a file without waiting. Return False if another descriptor has locked it."""
        try:
            self.lock(descriptor, (_LOCK_SH if shared else _LOCK_EX) | _LOCK_NB)
        except BlockingIOError:
            return False
        return True


def _require_regular_file(descriptor: int, path: str) -> None:
    mode = os.fstat(descriptor).st_mode
    if stat.S_ISDIR(mode):
        raise OSError(errno.EISDIR, os.strerror(errno.EISDIR), path)
    if not stat.S_ISREG(mode):
        raise NotRegularFileError(path)


def create_temp_file(disk: Disk, temp_path: str) -> int:
    """Create a temp file exclusively with mode 0600, first removing any leftover file or symlink at the path."""
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL
    try:
        return disk.open(temp_path, flags)
    except FileExistsError:
        disk.unlink(temp_path)
        return disk.open(temp_path, flags)


def read_first_bytes(disk: Disk, path: str, count: int, flags: int = 0) -> bytes:
    """Return at most the first `count` bytes of a file."""
    with disk.opened(path, os.O_RDONLY | flags) as descriptor:
        return disk.read_at(descriptor, count, 0)


class _MountChangeCounter:
    """Counts changes to this process's mounts, by polling an open mountinfo file.

    The file reports POLLPRI once after each change. Polling costs a hundredth of reading the file, which the daemon
    would otherwise do for every message that it delivers. A forked child opens the file again, so that it does not
    share its parent's descriptor.
    """

    _pid = 0
    _descriptor = -1
    _count = 0

    @classmethod
    def change_count(cls) -> int:
        """Return a counter that increases when the mounts change. Raises OSError if there is no mountinfo file."""
        if cls._pid != os.getpid():
            cls._descriptor = os.open(MOUNTINFO, os.O_RDONLY | os.O_CLOEXEC)
            cls._pid = os.getpid()
            cls._count += 1
            return cls._count
        poll = select.poll()
        poll.register(cls._descriptor, select.POLLPRI)
        if poll.poll(0):
            cls._count += 1
        return cls._count
