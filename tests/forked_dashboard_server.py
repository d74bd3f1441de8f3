"""The fork server behind `forked_dashboard.py`: imports the dashboard once, and forks it into a terminal on request.

Each request gets two processes. The parent leads the terminal's session, as the pane's shell would. The child takes on
the requested folder, environment and command line, and runs the program up to a normal interpreter exit.
"""

import fcntl
import gc
import importlib
import json
import os
import runpy
import signal
import socket
import sys
import termios
import time

from sot_tui.base import lean_imports, preload
from tests.preloaded_server import LATE_LIBRARIES, set_proc_identity


def _import_dashboard():
    lean_imports.import_dashboard_libraries()
    preload.import_reachable_modules("sot_tui.screens.launch")
    preload.import_modules_one_by_one = lambda _root: iter(())  # a fork need not search the sources again
    for name in LATE_LIBRARIES:
        importlib.import_module(name)


def _fork_for_each_request(connection):
    """Return a request's descriptors, in a new process. The server itself exits when the connection closes."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    with connection:
        while descriptors := socket.recv_fds(connection, 1, 5)[1]:
            if not os.fork():
                signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                return descriptors
            for descriptor in descriptors:
                os.close(descriptor)
    os._exit(0)


def _take_streams(descriptors):
    for number, (name, descriptor) in enumerate(zip(("stdin", "stdout", "stderr"), descriptors, strict=True)):
        os.dup2(descriptor, number)
        os.close(descriptor)
        old = getattr(sys, name)
        buffering = 1 if number == 2 or os.isatty(number) else -1
        new = os.fdopen(number, old.mode, buffering, old.encoding, old.errors, closefd=False)
        setattr(sys, name, new)
        setattr(sys, f"__{name}__", new)


def _fork_in_terminal(request, streams, replies):
    """Return in the child. The parent replies with its own pid, and acts as `PROGRAM; echo ended with $?; cat`."""
    if os.fork():
        os._exit(0)  # as below tmux, whatever runs the tests is no ancestor
    os.setsid()
    _take_streams(streams)
    fcntl.ioctl(0, termios.TIOCSCTTY, 0)
    set_proc_identity(["sh"], request["env"], "sh")
    if not (child := os.fork()):
        return
    try:
        for number in (signal.SIGINT, signal.SIGQUIT):
            signal.signal(number, signal.SIG_IGN)
        os.write(replies, b"%d" % os.getpid())
        os.close(replies)
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        os.write(1, b"ended with %d\n" % (128 - code if code < 0 else code))
        os.execvp("cat", ["cat"])
    finally:
        os._exit(0)


def _run_program(request):
    words = request["words"]
    os.chdir(request["cwd"])
    os.environ.clear()
    os.environ.update(request["env"])
    time.tzset()
    set_proc_identity([sys.executable, *words], request["env"], "python")
    if words[0] == "-m":
        sys.argv = words[1:]
        runpy.run_module(words[1], run_name="__main__", alter_sys=True)
    else:
        sys.argv = words
        runpy.run_path(words[0], run_name="__main__")


def main(descriptor):
    gc.disable()
    _import_dashboard()
    gc.freeze()
    *streams, request_file, replies = _fork_for_each_request(socket.socket(fileno=int(descriptor)))
    with open(request_file, "rb") as file:
        request = json.load(file)
    _fork_in_terminal(request, streams, replies)
    os.close(replies)
    _run_program(request)


if __name__ == "__main__":
    main(*sys.argv[1:])
