"""The fork server behind `preloaded.py`. It takes requests on standard input, a socket, until that is closed."""

import atexit
import ctypes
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
import time
from contextlib import suppress
from pathlib import Path

MAIN_MODULES = ("sot_tui.engine.merges.worker", "sot_tui.engine.pulls.worker", "sot_tui.engine.rows.capsule")
MAX_REQUEST_BYTES = 100_000
LATE_LIBRARIES = ("watchfiles", "anyio._backends._asyncio")
_COMMAND_PACKAGES = ("base", "comm", "agents", "wire", "work", "fleet", "session", "setup", "hooks", "notify", "verbs")
_PR_SET_NAME, _PR_SET_MM, _PR_SET_MM_MAP = 15, 35, 14


def set_proc_identity(argv, environ, name):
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
    middle, end = start + len(arguments), start + len(block)
    layout = struct.pack(
        "12QIi", *code_data_and_heap_start, libc.sbrk(0), int(stat[28]), start, middle, middle, end, 0, 0, -1
    )
    if libc.prctl(_PR_SET_MM, ctypes.c_ulong(_PR_SET_MM_MAP), layout, ctypes.c_ulong(len(layout)), ctypes.c_ulong(0)):
        raise OSError(ctypes.get_errno(), "prctl(PR_SET_MM_MAP) failed")
    libc.prctl(_PR_SET_NAME, os.fsencode(name))


def _import_product():
    from sot_tui.base import lean_imports, preload

    lean_imports.import_terminal_libraries()
    preload.import_reachable_modules = functools.cache(preload.import_reachable_modules)  # a fork need not search again
    for module in ("sot_tui.engine.daemon", *MAIN_MODULES):
        preload.import_reachable_modules(module)
    for module in LATE_LIBRARIES:
        importlib.import_module(module)
    package = Path(importlib.import_module("sot_tui.sotd").__file__).parent
    for file in (package / "cli.py", *(f for name in _COMMAND_PACKAGES for f in (package / name).rglob("[a-z]*.py"))):
        importlib.import_module(".".join(file.relative_to(package.parent).with_suffix("").parts))


def _enter_namespaces(pid, *kinds):
    """Join these namespaces of a process. A pid namespace applies only to later children, and `mnt` must come last."""
    for kind in kinds:
        with open(f"/proc/{pid}/ns/{kind}", "rb") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0):
                raise OSError(ctypes.get_errno(), f"setns({kind}) failed")


def _serve(server):
    """Fork for each request, and report each exit code. Return only in a fork, with the request and descriptors."""
    children = {}
    while True:
        for ready in select.select([server, *children], [], [])[0]:
            if ready is not server:
                pid, status = children.pop(ready)
                with suppress(BrokenPipeError, ConnectionResetError):
                    os.write(status, b"exit %d" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
                os.close(status)
                os.close(ready)
                continue
            message, descriptors, _, _ = socket.recv_fds(server, MAX_REQUEST_BYTES, 4)
            if not message:
                os._exit(0)
            request = json.loads(message)
            if request["namespaces_of"]:
                _enter_namespaces(request["namespaces_of"], "pid")
            if not (pid := os.fork()):
                server.close()
                for pidfd, (_, status) in children.items():
                    os.close(pidfd)
                    os.close(status)
                return request, descriptors
            if request["namespaces_of"]:
                _enter_namespaces("self", "pid")
            children[os.pidfd_open(pid)] = pid, descriptors.pop()
            for stream in descriptors:
                os.close(stream)


def _run_in_fork(request, descriptors):
    """Take on the requested identity, report the pid, run the program and return its exit code."""
    argv, status = request["argv"], descriptors.pop()
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        os.dup2(descriptors[number], number)
        os.close(descriptors[number])
        old = getattr(sys, name)
        setattr(sys, name, os.fdopen(number, old.mode, 1 if number == 2 else -1, "utf-8", old.errors, closefd=False))
    if request["new_session"]:
        os.setsid()
    pid = int(os.readlink("/proc/self"))  # as the tests see it, even in another pid namespace
    if request["namespaces_of"]:
        _enter_namespaces(request["namespaces_of"], "net", "uts", "mnt")
    os.chdir(request["cwd"])
    os.umask(request["umask"])
    os.environ.clear()
    os.environ.update(request["env"])
    time.tzset()
    is_module = argv[1] == "-E"
    sys.argv = [sys.executable, *argv[5:]] if is_module else argv
    set_proc_identity(argv if is_module else [sys.executable, *argv], request["env"], os.path.basename(sys.argv[0]))
    os.write(status, b"pid %d" % pid)
    os.close(status)
    gc.enable()
    if is_module:
        del sys.modules[argv[4]]
        runpy.run_module(argv[4], run_name="__main__", alter_sys=True)
        return 0
    return sys.modules["sot_tui.sotd" if argv[0].endswith("/sotd") else "sot_tui.cli"].main()


def _exit_without_teardown(code):
    """Exit once Python has joined the threads. Freeing every module would copy all of the server's memory."""
    for stream in (sys.stdout, sys.stderr):
        with suppress(OSError, ValueError):
            stream.flush()
    os._exit(code)


def _main():
    gc.disable()
    signal.signal(signal.SIGINT, signal.default_int_handler)
    os.close(os.pidfd_open(os.getpid()))  # if this or the next line fails, the tests start their processes normally
    set_proc_identity(sys.orig_argv, os.environ, os.path.basename(sys.argv[0]))
    _import_product()
    gc.freeze()
    server = socket.socket(fileno=os.dup(0))
    server.send(b"!")
    atexit.register(_exit_without_teardown, _run_in_fork(*_serve(server)))


if __name__ == "__main__":
    _main()
