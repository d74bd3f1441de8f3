"""`sot-tui record`: save an anonymised recording of a terminal's output, for use as a test fixture.

The fixtures test the code that wakes idle agents. The command records either an existing terminal or a given program.
For an agent terminal, it copies the recording that the terminal's host process has made so far. A program is run in a
new child terminal. The user name, host name and home folder are replaced by placeholders of the same length, so that
columns stay aligned. Read the file before committing it. The command writes one new file, and types nothing into any
agent terminal.
"""

import codecs
import json
import os
import re
import sys
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any

lazy import pexpect

from sot_tui.agents import catalog, custom_agents
from sot_tui.base import options, paths, user_input
from sot_tui.base.disk import FILE_MODE
from sot_tui.base.errors import ExitCode, SotError
from sot_tui.base.records import Record
from sot_tui.cli.commands.recordings import screen
from sot_tui.comm import names, registry
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.comm.registry_json import Registry
from sot_tui.engine.terminals.capsule import run_folder
from sot_tui.engine.terminals.store import TerminalRecordStore
from sot_tui.fleet.reading.current import read_fleet
from sot_tui.fleet.terminals import agent_kind_in_terminal
from sot_tui.identity import handle_spelling
from sot_tui.wake import asciicast
lazy from sot_tui.wake.replay import RecordedEvent

USAGE = """\
Examples:
  sot-tui record @Docs-mac FILE.cast          save everything that the agent has shown so far
  sot-tui record FILE.cast -- claude          run a program here, and record it until it ends
  sot-tui record FILE.cast --scrub acme -- claude
                                              replace one more word

Usage: sot-tui record @ADDRESS FILE.cast [--scrub WORD]...
       sot-tui record FILE.cast [--scrub WORD]... -- PROGRAM [WORDS...]

Read the file before you share it: it contains everything that was on the screen.
"""

_FILLER = "demosample"
"""The text that placeholders are cut from."""
_MIN_WORD_CHARS = 3
"""The shortest word that is replaced; shorter ones occur inside too many other words."""
_SECRETS = re.compile(r"[\w.+-]+@[\w-]+\.[\w.-]+|\b(?:sk|ghp|gho|xox[bp])[-_][\w-]{8,}")
"""Patterns that are always replaced: email addresses, and API keys of well-known services."""


class RecordingFailed(SotError):
    """There is nothing to record, or the output file cannot be written."""


class _TerminalRecording(Record):
    """A terminal recording: its size, its events, and the key of its agent if that is known."""

    columns: int
    lines: int
    events: list[RecordedEvent]
    agent: str | None


def main(argv: list[str]) -> int:
    """Make a recording; the exit code is 0, 1 (nothing was recorded) or 2 (usage)."""
    arguments = list(argv)
    program = []
    if "--" in arguments:
        index = arguments.index("--")
        program = arguments[index + 1 :]
        arguments = arguments[:index]
    flags, arguments = options.parse_args(arguments, USAGE)
    extra_words = [value for _, value in flags]
    is_row = not program
    expected_count = 2 if is_row else 1
    is_agent_missing = is_row and bool(arguments) and arguments[0].endswith(".cast")
    if len(arguments) != expected_count or is_agent_missing:
        raise options.CommandLineError("give an agent and a file, or a file and a program")
    home = get_current_comm_home()
    file = user_input.resolve_typed_path(arguments[-1], os.environ)
    if os.path.lexists(file):
        raise RecordingFailed(f"{file} is there already; nothing was recorded")
    cast = _read_agent_terminal_recording(home, arguments[0]) if is_row else _run_and_record_program(home, program)
    words = [*_list_identifying_names(home, os.environ), *extra_words]
    agent = cast.agent
    if agent and any(word.casefold() in agent.casefold() for word in extra_words):  # the user wants this name hidden
        agent = None
    write_recording(file, cast.columns, cast.lines, anonymise_recording(cast.events, words), agent)
    sys.stderr.write(f"{file}: {len(cast.events)} events. Read it before you share it.\n")
    return ExitCode.OK


def anonymise_recording(events: Iterable[RecordedEvent], words: Iterable[str]) -> list[RecordedEvent]:
    """Replace `words` and secrets in a terminal recording with placeholders of the same length.

    A word is found even if it is split across two recorded events.
    """
    originals = list(events)
    longest_first = sorted({word for word in words if len(word) >= _MIN_WORD_CHARS}, key=len, reverse=True)
    pattern = re.compile("|".join([*map(re.escape, longest_first), _SECRETS.pattern]), re.IGNORECASE)
    scrubbed_data: dict[int, str] = {}
    # Output and input are each joined, replaced as one text, and cut again at the same places.
    for kind in ("o", "i"):
        of_kind = [(index, data) for index, (_, event_kind, data) in enumerate(originals) if event_kind == kind]
        text = pattern.sub(lambda match: _make_same_length_placeholder(match[0]), "".join(data for _, data in of_kind))
        start = 0
        for index, data in of_kind:
            scrubbed_data[index] = text[start : start + len(data)]
            start += len(data)
    return [(at, kind, scrubbed_data.get(index, data)) for index, (at, kind, data) in enumerate(originals)]


def _get_end_time(events: list[RecordedEvent]) -> float:
    if not events:
        return 0.0
    seconds, _, _ = events[-1]
    return seconds


def write_recording(file: str, columns: int, lines: int, events: list[RecordedEvent], agent: str | None = None) -> None:
    """Write a recording with an end marker to a new file. Fails if the file exists."""
    end = _get_end_time(events)
    header: dict[str, object] = {"version": 2, "width": columns, "height": lines, "duration": round(end, 3)}
    if agent:
        header[asciicast.AGENT_FIELD] = agent
    records = [header, *([round(at, 3), kind, data] for at, kind, data in events), [round(end, 3), "m", "end"]]
    try:
        with open(file, "x", encoding="utf-8", opener=lambda path, flags: os.open(path, flags, FILE_MODE)) as out:
            out.writelines(json.dumps(line, ensure_ascii=True) + "\n" for line in records)
    except OSError as error:
        raise RecordingFailed(f"{file} could not be written: {error.strerror}") from error


def _make_same_length_placeholder(word: str) -> str:
    return (_FILLER * (len(word) // len(_FILLER) + 1))[: len(word)]


def _list_identifying_names(home: CommHome, environ: Mapping[str, str]) -> list[str]:
    """Return the names that could identify the user or the machine."""
    candidates = [environ.get("USER", ""), environ.get("LOGNAME", ""), *paths.home_folder(environ).split("/")]
    with suppress(SotError):
        candidates += [
            names.get_configured_host_name(environ, home.procs),
            names.get_case_preserved_host_name(environ, home.procs),
        ]
    return [word for word in candidates if word and word not in {"home", "Users", "root", "tmp"}]


def _read_agent_terminal_recording(home: CommHome, handle: str) -> _TerminalRecording:
    """Return the output that a terminal has recorded since its process last started."""
    contents = registry.read_registry(home)
    handle = handle_spelling.resolve_handle_spelling(home, contents, handle)
    entry = contents.entry(handle) if isinstance(contents, Registry) else None
    row = entry.get("workspace_id") if entry else None
    if not isinstance(contents, Registry) or not isinstance(row, str) or not names.is_file_safe_handle(row):
        raise RecordingFailed(f"no agent that sot-tui started on this machine is @{handle}; nothing was recorded")
    folder = paths.row_folder(os.environ, row)
    run = run_folder.read_current_run_id(home.disk, folder)
    if not run:
        raise RecordingFailed(f"@{handle} has never run; nothing was recorded")
    path = run_folder.recording_file_path(folder, run)
    if not run_folder.is_recording_enabled(home.disk) and not home.disk.exists(path):
        raise RecordingFailed(f"recordings are off by {paths.settings_file(os.environ)}; nothing was recorded")
    columns, lines, events = screen.read_recording(path)
    # Without a clear or a reset, the first screen is drawn over one that the recording does not have.
    if events and not any("\x1b[2J" in data or "\x1bc" in data for _, kind, data in events if kind == "o"):
        sys.stderr.write("note: the recording begins in the middle of the run; its first screen may not be whole\n")
    # The current time on the recording's clock is unknown, but the file's mtime tells how long it has been quiet.
    end = _get_end_time(events)
    events.append((end + _seconds_since_modified(path), "m", "asked"))
    return _TerminalRecording(columns, lines, events, _find_agent_of_terminal(home, contents, row))


def _find_agent_of_terminal(home: CommHome, contents: Registry, row_id: str) -> str | None:
    host = names.get_configured_host_name(os.environ, home.procs)
    rows, _ = TerminalRecordStore(home, os.environ, host).load()
    row = next((row for row in rows if row.id == row_id), None)
    if row is None:
        return None
    if row.agent != catalog.SHELL.key:
        return row.agent
    # Only the engine knows what the user has started in a shell.
    fleet = read_fleet(home, os.environ, contents, is_brief=True)
    return agent_kind_in_terminal(fleet.rows.get(row_id)) or _find_agent_of_command(home, row.command)


def _find_agent_of_command(home: CommHome, argv: Sequence[str]) -> str | None:
    definitions = custom_agents.load_agent_definitions(home.disk, os.environ).tables
    definition = catalog.find_agent_by_program(catalog.program_name_from_argv(argv), definitions)
    return definition.key if definition else None


def _seconds_since_modified(path: str) -> float:
    with suppress(OSError):
        return max(0.0, time.time() - os.stat(path).st_mtime)
    return 0.0


def _run_and_record_program(home: CommHome, argv: list[str]) -> _TerminalRecording:
    """Run a program in a terminal of the same size as this one, forward keys to it, and record its input and output."""
    columns, lines = os.get_terminal_size(1) if os.isatty(1) else (80, 24)
    started = time.monotonic()
    events: list[RecordedEvent] = []
    decode = {kind: codecs.getincrementaldecoder("utf-8")("replace").decode for kind in ("o", "i")}

    def record_event(kind: str, data: bytes) -> bytes:
        events.append((time.monotonic() - started, kind, decode[kind](data)))
        return data

    try:
        # The type stubs say str, but without an encoding everything is bytes.
        child: Any = pexpect.spawn(argv[0], argv[1:], dimensions=(lines, columns), timeout=None)
    except pexpect.ExceptionPexpect as error:
        raise RecordingFailed(f"{argv[0]} could not be run; nothing was recorded") from error
    if os.isatty(0):
        child.interact(
            escape_character=None,
            output_filter=lambda data: record_event("o", data),
            input_filter=lambda data: record_event("i", data),
        )
    else:
        with suppress(pexpect.EOF, KeyboardInterrupt):
            while True:
                record_event("o", child.read_nonblocking(65536))
    child.close()
    events.append((time.monotonic() - started, "m", "ended"))
    return _TerminalRecording(columns, lines, events, _find_agent_of_command(home, argv))
