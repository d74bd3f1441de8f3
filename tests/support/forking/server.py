"""The fork server behind `preloaded.py` and `dashboard.py`: imports the product once, and forks for each request.

Requests arrive on standard input, a socket, until that is closed. Forked daemons send theirs on another socket.
With the argument `dashboard`, it imports the dashboard instead of the commands and the daemon. The two are kept apart
because a larger process forks more slowly.
"""

import atexit
import ctypes
import fcntl
import functools
import gc
import importlib
import json
import os
import runpy
import select
import signal
import socket
import struct
import sys
import termios
import time
from contextlib import suppress
from pathlib import Path

MAIN_MODULES = (
    "sot_tui.engine.checks.worker",
    "sot_tui.engine.git.reviewer_worker",
    "sot_tui.engine.merges.worker",
    "sot_tui.engine.pulls.worker",
    "sot_tui.engine.rows.capsule",
    "sot_tui.engine.servers.copy_check_worker",
    "sot_tui.engine.servers.worker",
)
HEAVY_COMMANDS = frozenset({"screen", "record", "show", "web", "completion", "man"})
"""No hook runs these, so they may import what the others must not."""
MAX_REQUEST_BYTES = 100_000
_LATE_LIBRARIES = ("watchfiles",)
_PR_SET_NAME = 15
_PR_SET_MM = 35
_PR_SET_MM_MAP = 14
_SYS_PIDFD_OPEN = 434


def _open_pidfd(pid):
    """Do what `os.pidfd_open` does. Portable builds of Python, such as conda's, lack that function."""
    descriptor = ctypes.CDLL(None, use_errno=True).syscall(_SYS_PIDFD_OPEN, pid, 0)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), "pidfd_open failed")
    return descriptor


def _set_proc_identity(argv, environ, name):
    """Make /proc show these arguments, variables and name for this process. This form of prctl needs no privilege."""
    libc = ctypes.CDLL(None, use_errno=True)
    libc.sbrk.restype = libc.malloc.restype = ctypes.c_size_t
    arguments = b"".join(os.fsencode(word) + b"\0" for word in argv)
    block = arguments + b"".join(os.fsencode(f"{key}={value}\0") for key, value in environ.items())
    start = libc.malloc(len(block))
    ctypes.memmove(start, block, len(block))
    # Padded, so that the indexes are the field numbers in proc(5).
    stat = [None] * 3 + Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()
    code_data_and_heap_start = [int(stat[field]) for field in (26, 27, 45, 46, 47)]
    middle = start + len(arguments)
    end = start + len(block)
    layout = struct.pack(
        "12QIi", *code_data_and_heap_start, libc.sbrk(0), int(stat[28]), start, middle, middle, end, 0, 0, -1
    )
    if libc.prctl(_PR_SET_MM, ctypes.c_ulong(_PR_SET_MM_MAP), layout, ctypes.c_ulong(len(layout)), ctypes.c_ulong(0)):
        raise OSError(ctypes.get_errno(), "prctl(PR_SET_MM_MAP) failed")
    libc.prctl(_PR_SET_NAME, os.fsencode(name))


def _import_commands_and_daemon():
    from sot_tui.base import preload

    preload.import_reachable_modules = functools.cache(preload.import_reachable_modules)  # a fork need not search again
    for module in ("sot_tui.engine.daemon.foreground", *MAIN_MODULES):
        preload.import_reachable_modules(module)
    from sot_tui.cli import dispatch

    for verb in dispatch.SUBCOMMANDS.keys() - HEAVY_COMMANDS:
        dispatch.SUBCOMMANDS[verb].load()
    preload.import_reachable_modules("sot_tui.cli.startup")
    importlib.import_module("sot_tui.sotd")
    importlib.import_module("tests.support.forking.process")


def _import_dashboard():
    from sot_tui.base import preload

    preload.import_reachable_modules("sot_tui.screens.launch")
    preload.import_modules_one_by_one = lambda *_: iter(())  # a fork need not search the sources again


def _enter_namespaces(pid, *kinds):
    """Join these namespaces of a process. A pid namespace applies only to later children, and `mnt` must come last."""
    for kind in kinds:
        with open(f"/proc/{pid}/ns/{kind}", "rb") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0):
                raise OSError(ctypes.get_errno(), f"setns({kind}) failed")


def _serve(from_tests, from_daemons):
    """Fork for each request, and report each exit code. Return only in a fork, with the request and descriptors."""
    children = {}
    while True:
        for ready in select.select([from_tests, from_daemons, *children], [], [])[0]:
            if ready in children:
                pid, status = children.pop(ready)
                with suppress(BrokenPipeError, ConnectionResetError):
                    os.write(status, b"exit %d" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
                os.close(status)
                os.close(ready)
                continue
            message, descriptors, _, _ = socket.recv_fds(ready, MAX_REQUEST_BYTES, 4)
            if not message:
                os._exit(0)
            request = json.loads(message)
            if request.get("namespaces_of"):
                _enter_namespaces(request["namespaces_of"], "pid")
            pid = os.fork()
            if not pid:
                from_tests.close()
                from_daemons.close()
                for pidfd, (_, status) in children.items():
                    os.close(pidfd)
                    os.close(status)
                return request, descriptors
            if request.get("namespaces_of"):
                _enter_namespaces("self", "pid")
            children[_open_pidfd(pid)] = pid, descriptors.pop()
            for stream in descriptors:
                os.close(stream)


def _open_streams(descriptors, redirections):
    """Apply shell redirections such as `<&- 2>/dev/full`, and open the streams as Python does: a closed one is None."""
    for number, descriptor in enumerate(descriptors):
        os.dup2(descriptor, number)
        os.close(descriptor)
    for number, (name, operator) in enumerate((("stdin", "<"), ("stdout", ">"), ("stderr", "2>"))):
        target = next((word.removeprefix(operator) for word in redirections.split() if word.startswith(operator)), "")
        stream = None
        if target == "&-":
            os.close(number)
        else:
            if target:
                with open(target, "wb") as file:
                    os.dup2(file.fileno(), number)
            old = getattr(sys, name)
            buffering = 1 if number == 2 or os.isatty(number) else -1
            stream = os.fdopen(number, old.mode, buffering, "utf-8", old.errors, closefd=False)
        setattr(sys, name, stream)
        setattr(sys, f"__{name}__", stream)


def _fork_below_pane_shell(environ, status):
    """Return in a child of a process that leads the terminal's session and acts as `PROGRAM; echo ended with $?; cat`.

    It is that process whose pid is reported.
    """
    if os.fork():
        os._exit(0)  # as below tmux, whatever runs the tests is no ancestor
    os.setsid()
    fcntl.ioctl(0, termios.TIOCSCTTY, 0)
    _set_proc_identity(["sh"], environ, "sh")
    child = os.fork()
    if not child:
        return
    try:
        for number in (signal.SIGINT, signal.SIGQUIT):
            signal.signal(number, signal.SIG_IGN)
        os.write(status, b"pid %d" % os.getpid())
        os.close(status)
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        os.write(1, b"ended with %d\n" % (128 - code if code < 0 else code))
        os.execvp("cat", ["cat"])
    finally:
        os._exit(0)


def _take_on_identity(request, descriptors):
    """Give this fork the requested streams, session, namespaces, folder, environment and name, and report its pid."""
    argv = request["argv"]
    status = descriptors.pop()
    if request.get("in_pane"):
        _open_streams(descriptors, "")
        _fork_below_pane_shell(request["env"], status)
    if request.get("new_session"):
        os.setsid()
    pid = int(os.readlink("/proc/self"))  # as the tests see it, even in another pid namespace
    if request.get("namespaces_of"):
        _enter_namespaces(request["namespaces_of"], "net", "uts", "mnt")
    os.chdir(request["cwd"])
    os.umask(request["umask"])
    os.environ.clear()
    os.environ.update(request["env"])
    time.tzset()
    program = request["program"]
    full_argv = argv if program == sys.executable else [sys.executable, *argv]
    _set_proc_identity(full_argv, request["env"], os.path.basename(program))
    if not request.get("in_pane"):
        _open_streams(descriptors, request.get("redirections", ""))
        os.write(status, b"pid %d" % pid)
    os.close(status)


def _let_daemon_fork(server):
    """Make this daemon ask the server for its workers and terminal hosts."""
    from tests.support.forking import client, process

    client.use_running_server("commands", server)
    for module in (process.WORKER_STARTER, process.CAPSULE_STARTER):
        sys.modules[module].subprocess = process.build_forking_subprocess()


def _run_program(program, argv):
    """Run one of our commands, `python -m MODULE` or `python SCRIPT`, and return its exit code."""
    if program != sys.executable:
        sys.argv = argv
        return sys.modules["sot_tui.sotd" if program.endswith("/sotd") else "sot_tui.cli"].main()
    sys.argv = argv[3:] if argv[1:3] == ["-E", "-P"] else argv[1:]
    if sys.argv[0] == "-m":
        del sys.argv[0]
        if sys.argv[0] in MAIN_MODULES:
            del sys.modules[sys.argv[0]]
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
    else:
        runpy.run_path(sys.argv[0], run_name="__main__")
    return 0


def _exit_without_teardown(code):
    """Exit once Python has joined the threads. Freeing every module would copy all of the server's memory."""
    for stream in filter(None, (sys.stdout, sys.stderr)):
        with suppress(OSError, ValueError):
            stream.flush()
    os._exit(code)


def _main():
    is_dashboard = sys.argv[1:] == ["dashboard"]
    gc.disable()
    signal.signal(signal.SIGINT, signal.default_int_handler)
    os.close(_open_pidfd(os.getpid()))  # if this or the next line fails, the tests start their processes normally
    _set_proc_identity(sys.orig_argv, os.environ, os.path.basename(sys.argv[0]))
    (_import_dashboard if is_dashboard else _import_commands_and_daemon)()
    for module in _LATE_LIBRARIES:
        importlib.import_module(module)
    gc.freeze()
    from_tests = socket.socket(fileno=os.dup(0))
    from_daemons, to_server = socket.socketpair(type=socket.SOCK_SEQPACKET)
    from_tests.send(b"!")
    request, descriptors = _serve(from_tests, from_daemons)
    # The children of a daemon in other namespaces must inherit those.
    if request["program"].endswith("/sotd") and request["daemon_forks"] and not request.get("namespaces_of"):
        _let_daemon_fork(to_server)
    else:
        to_server.close()
    _take_on_identity(request, descriptors)
    for module, name, secs in request.get("waits", ()):
        setattr(sys.modules[module], name, secs)
    if is_dashboard:  # it turns garbage collection on itself, and tests watch how it exits
        sys.exit(_run_program(request["program"], request["argv"]))
    gc.enable()
    atexit.register(_exit_without_teardown, _run_program(request["program"], request["argv"]))


if __name__ == "__main__":
    _main()
