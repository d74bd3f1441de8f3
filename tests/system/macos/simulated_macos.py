"""Makes this Python process see macOS. `installation.py` puts it in a virtual environment, which loads it at startup.

| Area | What the process sees |
|---|---|
| system | `sys.platform`, `uname`, and Darwin's C calls, socket options and `struct flock`; 256 descriptors |
| missing | /proc, /sys, prctl, TIOCGPTPEER, and Python's Linux-only functions |
| processes | psutil only. Orphans belong to pid 1, which is another account's launchd |
| denied | all but the status of another account's processes; the environment of system programs, such as /bin/sh; |
|        | with SIMULATED_SANDBOX set, all but the status of every other process |
| errors | EPERM from killpg for a group of zombies; socket paths over 103 bytes |
| others | Claude Code's session files in their macOS form; optionally a framework Python, which overwrites argv[0] |

Other programs still see Linux. kqueue, FSEvents, APFS, the terminal driver and launchd's jobs are not simulated.
"""

import _socket
import builtins
import errno
import fcntl
import io
import os
import resource
import select
import struct
import sys
import time
from importlib.machinery import PathFinder

LAUNCHD = 1
FRAMEWORK_PROGRAM = "/Library/Frameworks/Python.framework/Resources/Python.app/Contents/MacOS/Python"
_LINUX_FOLDERS = (b"/proc/", b"/sys/", b"/etc/machine-id/")
_SYSTEM_FOLDERS = ("/bin/", "/sbin/", "/usr/bin/", "/usr/sbin/")
_NOT_FROM_APPLE = ("python", "node", "tmux")
_LINUX_ONLY = {
    os: ["O_PATH", "O_TMPFILE", "eventfd", "fdatasync", "getxattr", "memfd_create", "pidfd_open", "pipe2",
         "posix_fadvise", "posix_fallocate", "sched_getaffinity", "splice"],
    select: ["epoll"],
    time: ["CLOCK_BOOTTIME"],
    _socket: ["SO_PEERCRED", "SOCK_CLOEXEC"],
}  # fmt: skip
_SO_PEERCRED = _socket.SO_PEERCRED
_TIOCGPTPEER = 0x5441
_F_FULLFSYNC = 51
_MNT_LOCAL = 0x1000
_linux_open = open
_linux_listdir = os.listdir


def activate(*, framework, adopters):
    """`adopters` are the ancestors of the test process. They get its orphans, so they all count as launchd."""
    if "simulated_macos_is_active" in vars(sys):  # Python may read a .pth file twice
        return
    sys.simulated_macos_is_active = True
    if framework and sys.orig_argv[0] != FRAMEWORK_PROGRAM:
        python = f"{sys.prefix}/bin/python"
        # Linux's Python finds its virtual environment by this variable too.
        os.execve(python, [FRAMEWORK_PROGRAM, *sys.orig_argv[1:]], {**os.environ, "__PYVENV_LAUNCHER__": python})
    os.environ.pop("__PYVENV_LAUNCHER__", None)
    _hide_linux()
    _replace_system_calls()
    _socket.socket = _DarwinSocket
    sys.modules["_scproxy"] = _NoProxies
    patches = {
        "ctypes": _replace_c_library,
        "psutil._common": lambda module: vars(module).update(LINUX=True, MACOS=False, OSX=False),
        "psutil": lambda module: _restrict_psutil(module, adopters),
        "sysconfig": lambda module: vars(module).update(_get_sysconfigdata_name=lambda: _SYSCONFIG_DATA),
    }
    sys.meta_path.insert(0, _PatchAfterImport(patches))
    resource.setrlimit(resource.RLIMIT_NOFILE, (256, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
    sys.platform = "darwin"


_SYSCONFIG_DATA = f"_sysconfigdata_{sys.abiflags}_linux_{sys.implementation._multiarch}"


class _PatchAfterImport:
    """An import hook that patches a module when it is loaded, so that a process pays only for what it imports."""

    def __init__(self, patches):
        self._patches = patches

    def find_spec(self, name, path=None, _target=None):
        spec = PathFinder.find_spec(name, path) if name in self._patches else None
        if spec:
            execute = spec.loader.exec_module
            spec.loader.exec_module = lambda module: (execute(module), self._patches[name](module))
        return spec


class _NoProxies:
    _get_proxies = _get_proxy_settings = dict


# -- The real system ---------------------------------------------------------------------------------------------------


def _read_real(path):
    with _linux_open(path, "rb") as file:
        return file.read()


def _read_real_stat(pid):
    try:
        return _read_real(f"/proc/{pid}/stat").rpartition(b")")[2].split()
    except OSError:
        return []


def _start_in_epoch_seconds(pid):
    fields = _read_real_stat(pid)
    boot = int(_read_real("/proc/stat").partition(b"\nbtime ")[2].split()[0])
    return boot + int(fields[19]) // os.sysconf("SC_CLK_TCK") if fields else None


# -- Files and system calls --------------------------------------------------------------------------------------------


def _hide_linux():
    for module, names in _LINUX_ONLY.items():
        for name in names:
            vars(module).pop(name, None)
    os.process_cpu_count = os.cpu_count  # as Python defines it where `sched_getaffinity` is missing
    os.__all__[:] = [name for name in os.__all__ if name in vars(os)]
    builtins.open = io.open = _without_linux_folders(open)
    for name in ("open", "stat", "lstat", "readlink", "listdir", "scandir"):
        setattr(os, name, _without_linux_folders(getattr(os, name)))


def _without_linux_folders(function):
    class Guarded:  # not a function, so that it does not become a method where a class stores it
        def __call__(self, *args, **kwargs):
            path = args[0] if args else None
            is_path = isinstance(path, str | bytes | os.PathLike)
            if is_path and (os.fsencode(path) + b"/").startswith(_LINUX_FOLDERS) and not _is_called_by_psutil():
                raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)
            return function(*args, **kwargs)

    guarded = Guarded()
    for functions in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):
        if function in functions:
            functions.add(guarded)
    return guarded


def _is_called_by_psutil():
    caller = sys._getframe(2)
    if caller.f_globals.get("__name__") == "genericpath":  # `os.path.exists` only passes the call on
        caller = caller.f_back
    return caller.f_globals.get("__name__", "").startswith("psutil")


def _replace_system_calls():
    real_fcntl = fcntl.fcntl
    real_ioctl = fcntl.ioctl
    real_killpg = os.killpg
    uname = os.uname

    def darwin_fcntl(descriptor, command, argument=0):
        if command == _F_FULLFSYNC:
            return os.fsync(descriptor)
        if command != fcntl.F_GETLK:
            return real_fcntl(descriptor, command, argument)
        start, length, pid, kind, whence = struct.unpack("qqihh", argument)
        answer = real_fcntl(descriptor, command, struct.pack("hhqqi4x", kind, whence, start, length, pid))
        kind, whence, start, length, pid = struct.unpack("hhqqi4x", answer)
        return struct.pack("qqihh", start, length, pid, kind, whence)

    def darwin_ioctl(descriptor, request, *args):
        if request == _TIOCGPTPEER:
            raise OSError(errno.ENOTTY, os.strerror(errno.ENOTTY))
        return real_ioctl(descriptor, request, *args)

    def darwin_killpg(group, number):
        processes = map(_read_real_stat, filter(str.isdecimal, _linux_listdir("/proc")))
        if {fields[0] for fields in processes if fields and int(fields[2]) == group} == {b"Z"}:
            raise PermissionError(errno.EPERM, os.strerror(errno.EPERM))
        real_killpg(group, number)

    fcntl.fcntl = darwin_fcntl
    fcntl.ioctl = darwin_ioctl
    fcntl.F_FULLFSYNC = _F_FULLFSYNC
    os.killpg = darwin_killpg
    os.uname = lambda: os.uname_result(("Darwin", *uname()[1:]))
    os.read = _with_macos_session_files(os.read)
    os.pread = _with_macos_session_files(os.pread)


def _with_macos_session_files(read):
    def converting_read(*args):
        data = read(*args)
        if not (data.startswith(b'{"pid":') and b'"pidDomain":"linux' in data):
            return data
        import json

        try:
            session = json.loads(data)
        except ValueError:
            return data
        started = time.asctime(time.gmtime(_start_in_epoch_seconds(session["pid"]) or 0))
        return json.dumps(session | {"pidDomain": "darwin", "procStart": started}).encode()

    return converting_read


class _DarwinSocket(_socket.socket):
    __slots__ = ()

    def bind(self, address):
        super().bind(_check_socket_path(address))

    def connect(self, address):
        super().connect(_check_socket_path(address))

    def getsockopt(self, level, option, *length):
        if (self.family, level) != (_socket.AF_UNIX, 0):  # 0 is SOL_LOCAL
            return super().getsockopt(level, option, *length)
        pid, uid, _ = struct.unpack("iII", super().getsockopt(_socket.SOL_SOCKET, _SO_PEERCRED, 12))
        return {1: struct.pack("II68x", 0, uid), 2: struct.pack("i", pid)}[option]  # LOCAL_PEERCRED, LOCAL_PEERPID


def _check_socket_path(address):
    if not isinstance(address, tuple) and len(os.fsencode(address)) >= 104:
        raise OSError("AF_UNIX path too long")
    return address


def _replace_c_library(ctypes):
    def fill(buffer, data, size=None):
        buffer[: len(data)] = data
        if size:
            size._obj.value = len(data)
        return 0

    class LibSystem:
        def gethostuuid(self, buffer, _timeout):
            return fill(buffer, b"a simulated Mac!")

        def sysctlbyname(self, name, buffer, size, *_):
            assert name == b"kern.bootsessionuuid"
            return fill(buffer, _read_real("/proc/sys/kernel/random/boot_id").upper().replace(b"\n", b"\0"), size)

        def sysctl(self, name, _length, buffer, size, *_):
            started = _start_in_epoch_seconds(name[3])
            return fill(buffer, struct.pack("q640x", started) if started else b"", size)

        def statfs(self, path, buffer):
            ctypes.set_errno(errno.ENOENT)
            return fill(buffer, struct.pack("64xI", _MNT_LOCAL)) if os.path.exists(path) else -1

    class Loader(ctypes.CDLL):
        def __new__(cls, name, *_args, **_kwargs):
            return super().__new__(cls) if name else LibSystem()

    ctypes.CDLL = Loader


# -- psutil ------------------------------------------------------------------------------------------------------------


def _restrict_psutil(psutil, adopters):
    process = psutil.Process
    real = {name: getattr(process, name) for name in ("ppid", "uids", "exe", "environ", "cwd")}

    def uids(self):
        ids = real["uids"](self)
        return ids._replace(effective=os.geteuid() + 1) if self.pid == LAUNCHD or self.pid in adopters else ids

    def ppid(self):
        parent = real["ppid"](self)
        return 0 if self.pid == LAUNCHD else LAUNCHD if parent in adopters or not parent else parent

    def environ(self):
        program = real["exe"](self)
        is_restricted = program.startswith(_SYSTEM_FOLDERS) and not os.path.basename(program).startswith(
            _NOT_FROM_APPLE
        )
        return {} if is_restricted else real["environ"](self)

    def cwd(self):
        try:
            return real["cwd"](self)
        except psutil.AccessDenied:  # unlike Linux, macOS shows it for every process of the same account
            return "/"

    def own_account_only(method):
        def checked(self, *args):
            is_sandboxed = "SIMULATED_SANDBOX" in os.environ and self.pid != os.getpid()
            if is_sandboxed or self.uids().effective != os.geteuid():
                raise psutil.AccessDenied(self.pid)
            return method(self, *args)

        return checked

    # `oneshot` needs the caching attributes of the methods that are replaced.
    vars(uids).update(vars(real["uids"]))
    vars(ppid).update(vars(real["ppid"]))
    process.uids = uids
    process.ppid = ppid
    process.environ = environ
    process.cwd = cwd
    for name in ("cmdline", "environ", "cwd", "open_files", "net_connections"):
        setattr(process, name, own_account_only(getattr(process, name)))
