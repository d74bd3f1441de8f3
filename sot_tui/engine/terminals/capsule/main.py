"""The capsule: the process that owns one agent's terminal, and outlives the dashboard and the daemon.

It is started in the project folder, with the agent's environment, as `sot-capsule -P -m sot_tui.engine.rows.capsule ROW
--run ID --cols N --lines N [--resume] -- AGENT...`.

The initial process validates its arguments, takes the terminal's lock and forks once. The child detaches and runs the
agent. The parent prints one line, either JSON or `refused: ` and a reason, and exits with 0 (started), 69 (refused,
nothing runs) or 70 (another capsule holds the lock). A capsule imports no screen or daemon code, and never creates a
file or socket that another user could open.
"""

import json
import os
import re
import signal
import sys
from contextlib import suppress

from sot_tui.base import paths, processes
from sot_tui.base.clock import SystemClock
from sot_tui.base.disk import Disk
from sot_tui.base.process_proof import UNREADABLE_FIELD, SystemProcessInfo
from sot_tui.base.records import Record
from sot_tui.engine.terminals.capsule import capsule_protocol, capsule_server, run_folder, systemd_scope
from sot_tui.engine.terminals.capsule.agent_process import AgentProcess, find_program
from sot_tui.engine.terminals.capsule.agent_run import AgentRun
from sot_tui.engine.terminals.capsule.capsule_loop import CapsuleLoop
from sot_tui.engine.terminals.capsule.capsule_requests import CapsuleIdentity
from sot_tui.engine.terminals.capsule.emulation import QueuedEmulator
from sot_tui.engine.terminals.capsule.orphans import stop_orphaned_agent
from sot_tui.engine.terminals.colours import stored_colours

EXIT_REFUSED = 69
EXIT_ROW_LOCKED = 70
"""Exit codes (docs/reference/socket.md)."""
LOCK_TRIES = 10
LOCK_PAUSE_SECS = 0.05
"""Attempts to take the row's lock, and the pause between them. A process that probes the lock holds it briefly."""

_LOCK_EX_NB = 2 | 4
"""LOCK_EX | LOCK_NB for flock(2), the same on Linux and macOS. Only `Disk` imports fcntl."""
_OPTIONS = re.compile(r"--(?P<name>run|cols|lines)|(?P<flag>--resume)")
"""An option that takes a value, such as `--cols`, or the flag `--resume`."""
_REPORT_LIMIT = 1 << 16


class CapsuleArgs(Record):
    """The capsule's parsed command line."""

    row: str
    """The absolute path of the row's folder."""
    run: str
    columns: int
    lines: int
    resumed: bool
    argv: tuple[str, ...]


class CapsuleStartReport(Record):
    """Whether an agent started, as the exit code and the line of output that the launching process reports."""

    code: int
    line: str


def build_start_refused_report(reason: str) -> CapsuleStartReport:
    return CapsuleStartReport(EXIT_REFUSED, f"refused: {' '.join(reason.split())}")


def parse_args(argv: list[str]) -> CapsuleArgs | CapsuleStartReport:
    if "--" not in argv or not argv[0].startswith("/"):
        return build_start_refused_report(
            "the words are ROW --run ID --cols N --lines N [--resume] -- AGENT..., and ROW is absolute"
        )
    split = argv.index("--")
    options: dict[str, str] = {}
    remaining = argv[1:split]
    while remaining:
        match = _OPTIONS.fullmatch(remaining.pop(0))
        if match is None or (match["name"] and not remaining):
            return build_start_refused_report("there is no such option")
        if match["name"]:
            options[match["name"]] = remaining.pop(0)
        else:
            options["resume"] = "yes"
    if not run_folder.RUN_ID.fullmatch(options.get("run", "")):
        return build_start_refused_report("--run names no run")
    columns = _parse_terminal_size(options.get("cols", ""), *capsule_protocol.COLUMNS)
    lines = _parse_terminal_size(options.get("lines", ""), *capsule_protocol.LINES)
    if not columns or not lines:
        return build_start_refused_report("--cols and --lines are no size of a terminal")
    if not argv[split + 1 :]:
        return build_start_refused_report("there is nothing to run")
    return CapsuleArgs(
        row=os.path.normpath(argv[0]),
        run=options["run"],
        columns=columns,
        lines=lines,
        resumed="resume" in options,
        argv=tuple(argv[split + 1 :]),
    )


def _parse_terminal_size(text: str, low: int, high: int) -> int:
    """Parse a number of columns or lines. Returns 0 if it is no number or out of range."""
    is_number = text.isascii() and text.isdecimal() and len(text) < 6
    return int(text) if is_number and low <= int(text) <= high else 0


def read_initial_environment() -> dict[str, str]:
    """Return the environment as it was at exec, without the locale variable that Python may add (PEP 538)."""
    environ = processes.read_environment(os.getpid())
    return dict(os.environ) if environ is processes.UNKNOWN else environ


def main() -> None:
    """Start an agent in a new terminal and print the result. The forked child runs until the agent exits."""
    args = parse_args(sys.argv[1:])
    _print_start_report_and_exit(args if isinstance(args, CapsuleStartReport) else start_capsule(args))


def start_capsule(args: CapsuleArgs) -> CapsuleStartReport:
    """Take the terminal's lock file and fork the process that runs the agent. Returns only in the parent."""
    disk = Disk()
    environ = read_initial_environment()
    try:
        root = os.getcwd()
    except OSError as error:
        return build_start_refused_report(f"the project folder is gone: {error.strerror}")
    program = find_program(args.argv[0], environ.get("PATH", os.defpath))
    if program is None:
        return build_start_refused_report(f"{args.argv[0]} is no program that can be run")
    try:
        paths.make_folder(disk, args.row)
        lock = disk.open(f"{args.row}/supervisor.lock", os.O_RDWR | os.O_CREAT)
        if not _try_lock_terminal_folder(disk, lock):
            return CapsuleStartReport(EXIT_ROW_LOCKED, "refused: another capsule holds this row")
    except OSError as error:
        return build_start_refused_report(f"{args.row} cannot be used: {error.strerror}")
    reader, writer = os.pipe()
    child_pid = os.fork()
    if child_pid:
        os.close(writer)
        # The child's copy of the descriptor keeps the lock.
        os.close(lock)
        report = _read_start_report_from_child(reader)
        if report.code != 0:
            # Until it has exited, the child holds the lock and would pass for a running terminal.
            with suppress(ChildProcessError):
                os.waitpid(child_pid, 0)
        return report
    os.close(reader)
    _detach_process()
    systemd_scope.enter_systemd_scope(disk, SystemClock(), environ, os.path.basename(args.row))
    _run_agent(disk, args, [program, *args.argv[1:]], environ, root, writer)
    os._exit(0)


def _print_start_report_and_exit(report: CapsuleStartReport) -> None:
    with suppress(OSError):
        os.write(1, f"{report.line}\n".encode("utf-8", "replace"))
    os._exit(report.code)


def _try_lock_terminal_folder(disk: Disk, descriptor: int) -> bool:
    for tries_left in reversed(range(LOCK_TRIES)):
        try:
            disk.lock(descriptor, _LOCK_EX_NB)
        except BlockingIOError:
            if tries_left:
                SystemClock().sleep(LOCK_PAUSE_SECS)
        else:
            return True
    return False


def _read_start_report_from_child(reader: int) -> CapsuleStartReport:
    """Read the start result that the forked child writes to the pipe."""
    output = b""
    with suppress(OSError):
        while len(output) < _REPORT_LIMIT:
            data = os.read(reader, _REPORT_LIMIT)
            if not data:
                break
            output += data
    code, _, line = output.decode("utf-8", "replace").partition(" ")
    if not code.isdecimal():
        return build_start_refused_report("the terminal process ended before its agent ran")
    return CapsuleStartReport(int(code), line)


def _detach_process() -> None:
    """Start a new session, redirect the standard streams to /dev/null and ignore terminal signals."""
    os.setsid()
    devnull = os.open(os.devnull, os.O_RDWR)
    for descriptor in (0, 1, 2):
        os.dup2(devnull, descriptor)
    os.close(devnull)
    for signum in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTSTP, signal.SIGUSR1, signal.SIGUSR2):
        signal.signal(signum, signal.SIG_IGN)


def _run_agent(disk: Disk, args: CapsuleArgs, argv: list[str], environ: dict[str, str], root: str, writer: int) -> None:
    """Start the agent, report the result to the parent, and serve clients until the agent exits."""
    loop, socket_path, report = _start_agent(disk, args, argv, environ, root)
    with suppress(OSError):  # the parent may be gone; the row runs anyway
        os.write(writer, f"{report.code} {report.line}".encode("utf-8", "replace"))
    os.close(writer)
    if loop is not None:
        os.chdir("/")
        loop.serve_until_exit()
    if socket_path:
        with suppress(OSError):
            disk.unlink(socket_path)


def _start_agent(
    disk: Disk, args: CapsuleArgs, argv: list[str], environ: dict[str, str], root: str
) -> tuple[CapsuleLoop | None, str, CapsuleStartReport]:
    """Start the agent. Return the main loop (None on failure), the socket path and the start result.

    Each start of an agent (a run) is recorded in a `run.json`. It is written first, so that no agent runs unrecorded,
    and is then updated with the agent's pid. The file that names the current run is written last, so that it never
    refers to a run that failed to start.
    """
    recorded = run_folder.is_recording_enabled(disk)
    clock = SystemClock()
    procs = SystemProcessInfo()
    run_writer = run_folder.RunFolderWriter(disk, args.row, args.run, recorded=recorded)
    orphan_error = stop_orphaned_agent(disk, clock, procs, args.row)
    if orphan_error:
        return None, "", CapsuleStartReport(EXIT_ROW_LOCKED, f"refused: {orphan_error}")
    record = run_folder.AgentRunRecord(
        args.run, tuple(_to_valid_utf8(word) for word in args.argv), _to_valid_utf8(root), clock.now(), args.resumed
    )
    try:
        if run_writer.open() is not None:
            return None, "", CapsuleStartReport(EXIT_ROW_LOCKED, "refused: another process writes this run")
        run_writer.write_record(record)
    except OSError as error:
        return None, "", build_start_refused_report(f"the run cannot be recorded in {args.row}: {error.strerror}")
    opened = capsule_server.create_listening_socket(disk, args.row)
    if isinstance(opened, capsule_server.CapsuleListenFailure):
        run_writer.remove_unused_run_folder()
        return None, "", build_start_refused_report(opened.reason)
    listener, socket_path = opened
    try:
        child = AgentProcess(argv, environ, args.columns, args.lines)
    except OSError as error:
        run_writer.remove_unused_run_folder()
        reason = os.strerror(error.errno) if error.errno else str(error)
        return None, socket_path, build_start_refused_report(f"{argv[0]} cannot be run: {reason}")
    record = record.replace(
        agent=child.pid, agent_start=procs.read_process_start_time(child.pid) or UNREADABLE_FIELD, boot=procs.boot_id()
    )
    try:
        run_writer.write_record(record)
        run_writer.mark_as_current_run()
    except OSError as error:
        # No later capsule could find and stop an agent whose pid is not recorded.
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(child.pid, signal.SIGKILL)
        run_writer.remove_unused_run_folder()
        return (
            None,
            socket_path,
            build_start_refused_report(f"the run cannot be recorded in {args.row}: {error.strerror}"),
        )
    run_writer.prune_old_runs()
    size = (args.columns, args.lines)
    pid = os.getpid()
    identity = CapsuleIdentity(args.row, pid, procs.read_process_start_time(pid) or UNREADABLE_FIELD)
    run = AgentRun(
        clock, child, QueuedEmulator(*size), run_writer.create_recorder(clock, *size), run_writer, record, size
    )
    run.emulation.colours = stored_colours.read_colours(disk, environ)
    line = json.dumps({"pid": identity.pid, "start": identity.start, "run": args.run})
    return CapsuleLoop(run, listener, identity), socket_path, CapsuleStartReport(0, line)


def _to_valid_utf8(text: str) -> str:
    return text.encode("utf-8", "replace").decode()
