"""`sot-tui screen`: replay a recording through the very code that watches a live row, and say what it makes of it.

For whoever adds a recording of a screen, or asks why a row was woken or not. It reads one file and writes nothing. It
stands beside the verbs because it loads the terminal model, which no verb of a session may.
"""

from __future__ import annotations

import json
import math
import os
import sys
from typing import TYPE_CHECKING

from sot_tui.base import options, typed_values
from sot_tui.base.errors import Exit, SotError
from sot_tui.base.text import visible
from sot_tui.wake import asciicast, prompt, replay

if TYPE_CHECKING:
    from sot_tui.wake.replay import Event, Moment

USAGE = """\
Examples:
  sot-tui screen FILE.cast             show the last screen, its status, and whether the agent would be woken
  sot-tui screen FILE.cast --at 4.2    the same, 4.2 seconds into the recording
  sot-tui screen FILE.cast --json      the same as JSON (docs/json.md)
  sot-tui screen FILE.cast --every     one line of JSON for each event, and one for the end

Usage: sot-tui screen FILE.cast [--json] [--at SECONDS | --every]

It reads recordings made by sot-tui record or by asciinema (formats 1, 2 and 3).
"""

_FILE_LIMIT = 256 << 20


class NoCast(SotError):
    """The file is no recording."""


def main(argv: list[str]) -> int:
    """Replay a recording; the exit code is 0, 1 (no readable recording) or 2 (usage)."""
    given = options.read(argv, USAGE)
    if given.wrong or len(given.words) != 1:
        return _misused(given.wrong or "one recording is needed")
    as_json, every = given.has("--json"), given.has("--every")
    try:
        at = float(given.values["--at"].removesuffix("s")) if given.has("--at") else None
    except ValueError:
        at = math.nan
    if not math.isfinite(at or 0):
        return _misused("--at wants a number of seconds, like 4.2")
    if every and at is not None:
        return _misused("--at and --every exclude each other")
    columns, lines, events = read(typed_values.path(given.words[0], os.environ))
    if every:
        last = None
        for last in replay.moments(columns, lines, events):
            _print_json(last)
        if last is not None:
            _print_json(last)
        return Exit.OK
    moment = moment_at(columns, lines, events, at)
    if as_json:
        _print_json(moment)
    else:
        sys.stdout.write(_for_a_person(moment))
    return Exit.OK


def read(path: str) -> tuple[int, int, list[Event]]:
    """Return the size and the events of a recording; raise NoCast for what is none."""
    try:
        with open(path, "rb") as file:
            data = file.read(_FILE_LIMIT + 1)
        if len(data) > _FILE_LIMIT:
            raise NoCast(f"{path} is larger than {_FILE_LIMIT >> 20} MiB, too large to replay")
        return asciicast.parse(data)
    except OSError as error:
        raise NoCast(f"{path}: {error.strerror}") from error
    except ValueError as error:
        raise NoCast(f"{path} is no recording: {error}") from error


def moment_at(columns: int, lines: int, events: list[Event], at: float | None) -> Moment:
    """Return a moment of a recording, its last one where none is named."""
    told = replay.Replay(columns, lines)
    end = 0.0
    for event in events:
        if at is not None and event[0] > at:
            break
        told.take(event)
        end = event[0]
    return told.look(end if at is None else at)


def _misused(why: str) -> int:
    sys.stderr.write(f"sot-tui screen: {why}\n{USAGE}")
    return Exit.USAGE


def _print_json(moment: Moment) -> None:
    sys.stdout.write(json.dumps(replay.told(moment), ensure_ascii=False) + "\n")


def _for_a_person(moment: Moment) -> str:
    told = replay.told(moment)
    dialog = f"{told['dialog']}: {told['dialog_line']}" if told["dialog"] else "none"
    rows = {
        "at": f"{moment.at:g} s",
        "state": f"{told['state']} ({told['evidence']}) {moment.verdict.summary}".rstrip(),
        "prompt": told["prompt"],
        "reason": told["reason"] or "nothing is against it",
        "dialog": dialog,
        "wake": told["wake"],
        "cursor": f"row {moment.screen.cursor_y}, column {moment.screen.cursor_x}",
    }
    lines = [f"{name:<7} {visible(str(said))}" for name, said in rows.items()]
    shown = [f"{row:>4} │{visible(line)}" for row, line in enumerate(prompt.text_of(moment.screen))]
    return "\n".join([*lines, "", *shown]) + "\n"
