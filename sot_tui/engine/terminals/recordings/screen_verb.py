"""`sot-tui screen`: replay a terminal recording, and print the agent state that is detected in it.

Detection uses the same code as for live terminals. Use the command when adding a screen recording, or to find out why
an agent was or was not woken. It reads one file and writes nothing. This module is not in `verbs/` with the other
commands, because it imports the terminal emulator and the commands that agents run must not do that.
"""

from __future__ import annotations

import json
import math
import os
import sys
from typing import TYPE_CHECKING

from sot_tui.base import options, user_input
from sot_tui.base.errors import ExitCode, SotError
from sot_tui.base.text import sanitize_line
from sot_tui.wake import asciicast, replay
from sot_tui.wake.screen_lines import read_screen_lines

if TYPE_CHECKING:
    from sot_tui.wake.replay import RecordedEvent, ReplaySnapshot

USAGE = """\
Examples:
  sot-tui screen FILE.cast             show the last screen, its status, and whether it is safe to type there
  sot-tui screen FILE.cast --at 4.2    the same, 4.2 seconds into the recording
  sot-tui screen FILE.cast --json      the same as JSON (docs/reference/json.md)
  sot-tui screen FILE.cast --every     one line of JSON for each event, and one for the end

Usage: sot-tui screen FILE.cast [--json] [--at SECONDS | --every]

It reads recordings made by sot-tui record or by asciinema (formats 1, 2 and 3).
"""

_FILE_LIMIT = 256 << 20


class InvalidRecording(SotError):
    """The file is not a readable terminal recording."""


def main(argv: list[str]) -> int:
    """Replay a recording; the exit code is 0, 1 (no readable recording) or 2 (usage)."""
    parsed = options.parse_args(argv, USAGE)
    if parsed.error or len(parsed.positionals) != 1:
        return _report_usage_error(parsed.error or "one recording is needed")
    as_json = parsed.has_option("--json")
    every = parsed.has_option("--every")
    try:
        at = float(parsed.values_by_option_name["--at"].removesuffix("s")) if parsed.has_option("--at") else None
    except ValueError:
        at = math.nan  # refused below, together with "inf" and "nan"
    if not math.isfinite(at or 0):
        return _report_usage_error("--at wants a number of seconds, like 4.2")
    if every and at is not None:
        return _report_usage_error("--at and --every exclude each other")
    columns, lines, events = read_recording(user_input.resolve_typed_path(parsed.positionals[0], os.environ))
    if every:
        last = None
        for last in replay.iter_recording_snapshots(columns, lines, events):
            _print_json(last)
        # `--every` promises one more line, for the end.
        if last is not None:
            _print_json(last)
        return ExitCode.OK
    state = replay_recording_until(columns, lines, events, at)
    if as_json:
        _print_json(state)
    else:
        sys.stdout.write(_format_as_text(state))
    return ExitCode.OK


def read_recording(path: str) -> tuple[int, int, list[RecordedEvent]]:
    """Return a recording's columns, lines and events. Raises InvalidRecording if it cannot be read."""
    try:
        with open(path, "rb") as file:
            data = file.read(_FILE_LIMIT + 1)
        if len(data) > _FILE_LIMIT:
            raise InvalidRecording(f"{path} is larger than {_FILE_LIMIT >> 20} MiB, too large to replay")
        return asciicast.parse_asciicast(data)
    except OSError as error:
        raise InvalidRecording(f"{path}: {error.strerror}") from error
    except ValueError as error:
        raise InvalidRecording(f"{path} is no recording: {error}") from error


def replay_recording_until(columns: int, lines: int, events: list[RecordedEvent], at: float | None) -> ReplaySnapshot:
    """Replay a recording up to `at` seconds, or to its end if None, and return the state at that time."""
    player = replay.RecordingPlayer(columns, lines)
    end = 0.0
    for event in events:
        if at is not None and event[0] > at:
            break
        player.feed_event(event)
        end = event[0]
    return player.snapshot_at(end if at is None else at)


def _report_usage_error(reason: str) -> int:
    sys.stderr.write(f"sot-tui screen: {reason}\n{USAGE}")
    return ExitCode.USAGE


def _print_json(state: ReplaySnapshot) -> None:
    sys.stdout.write(json.dumps(replay.snapshot_as_json(state), ensure_ascii=False) + "\n")


def _format_as_text(state: ReplaySnapshot) -> str:
    fields = replay.snapshot_as_json(state)
    dialog = f"{fields['dialog']}: {fields['dialog_line']}" if fields["dialog"] else "none"
    rows = {
        "at": f"{state.at:g} s",
        "state": f"{fields['state']} ({fields['evidence']}) {state.verdict.summary}".rstrip(),
        "prompt": fields["prompt"],
        "reason": fields["reason"] or "nothing is against it",
        "dialog": dialog,
        "wake": fields["wake"],
        "cursor": f"row {state.screen.cursor_y}, column {state.screen.cursor_x}",
    }
    lines = [f"{name:<7} {sanitize_line(str(value))}" for name, value in rows.items()]
    shown = [f"{row:>4} │{sanitize_line(line)}" for row, line in enumerate(read_screen_lines(state.screen))]
    return "\n".join([*lines, "", *shown]) + "\n"
