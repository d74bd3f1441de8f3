"""macOS system calls that Python lacks: mount flags, host and boot UUIDs, and process start time.

They are needed to tell whether the process that holds a lock has died. On macOS, that process is identified by the host
UUID, the boot session UUID, the word `darwin`, its pid and its start time (LCK-03). It can be proved dead only if the
lock is on a local disk, one with the MNT_LOCAL flag (PRF-06).

Each call's raw bytes are parsed by a separate function. If a call fails, the value is reported as unreadable and is
never guessed.
"""

import errno
import os
import struct
lazy import ctypes

MNT_LOCAL = 0x1000
"""The mount flag for a local file system (sys/mount.h)."""

_STATFS_BYTES = 4096
"""Buffer size for a struct statfs (2168 bytes with 64-bit inodes)."""
_STATFS_FLAGS_OFFSET = 64
"""Offset of f_flags in a struct statfs with 64-bit inodes (sys/mount.h)."""
_KINFO_BYTES = 4096
"""Buffer size for a struct kinfo_proc (648 bytes)."""
_CTL_KERN = 1
_KERN_PROC = 14
_KERN_PROC_PID = 1
"""The sysctl name for looking up a process by pid (sys/sysctl.h)."""


def is_on_local_mount(path: str) -> bool:
    """Return whether `path` is on a mount with the MNT_LOCAL flag. Raises OSError if statfs fails."""
    library = ctypes.CDLL(None, use_errno=True)
    # On x86-64, plain `statfs` uses 32-bit inodes and a different struct layout.
    statfs = getattr(library, "statfs$INODE64", None) or library.statfs
    buffer = ctypes.create_string_buffer(_STATFS_BYTES)
    if statfs(os.fsencode(path), buffer) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), path)
    return bool(parse_statfs_flags(buffer.raw) & MNT_LOCAL)


def parse_statfs_flags(data: bytes) -> int:
    (flags,) = struct.unpack_from("=I", data, _STATFS_FLAGS_OFFSET)
    return int(flags)


def read_host_uuid() -> str:
    """Return the machine's UUID in the form that `ioreg` prints; raises OSError when it cannot be read."""
    buffer = ctypes.create_string_buffer(16)
    timeout = (ctypes.c_long * 2)(1, 0)  # a struct timespec: at most a second
    if ctypes.CDLL(None, use_errno=True).gethostuuid(buffer, ctypes.byref(timeout)) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return format_uuid(buffer.raw)


def format_uuid(data: bytes) -> str:
    """Format 16 bytes as an upper-case UUID."""
    digits = data.hex().upper()
    return "-".join((digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]))


def read_boot_session_uuid() -> str:
    """Return the UUID of the current boot session. Raises OSError if it cannot be read."""
    library = ctypes.CDLL(None, use_errno=True)
    buffer = ctypes.create_string_buffer(256)
    size = ctypes.c_size_t(256)
    if library.sysctlbyname(b"kern.bootsessionuuid", buffer, ctypes.byref(size), None, ctypes.c_size_t(0)) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return buffer.raw[: size.value].split(b"\0", 1)[0].decode("ascii", "replace")


def read_process_start_time(pid: int) -> str | None:
    """Return when a process started, in whole epoch seconds; None when there is no such process.

    Raises OSError when it cannot be read.
    """
    name = (ctypes.c_int * 4)(_CTL_KERN, _KERN_PROC, _KERN_PROC_PID, pid)
    buffer = ctypes.create_string_buffer(_KINFO_BYTES)
    size = ctypes.c_size_t(_KINFO_BYTES)
    library = ctypes.CDLL(None, use_errno=True)
    if library.sysctl(name, 4, buffer, ctypes.byref(size), None, ctypes.c_size_t(0)) != 0:
        if ctypes.get_errno() == errno.ESRCH:
            return None
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return parse_kinfo_start_time(buffer.raw[: size.value])


def parse_kinfo_start_time(data: bytes) -> str | None:
    """Return the start time from a struct kinfo_proc, whose first field is a timeval; None if `data` is empty."""
    if not data:
        return None
    (seconds,) = struct.unpack_from("=q", data, 0)
    return str(seconds)
