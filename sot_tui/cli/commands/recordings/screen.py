"""`sot-tui screen`: replay a terminal recording, and print the agent state that is detected in it.

Detection uses the same code as for live terminals. Use the command when adding a screen recording, or to find out why
an agent was or was not woken. It writes nothing. This module is not in `cli/commands/` with the other
commands, because it imports the terminal emulator and the commands that agents run must not do that.
"""

import json
import math
import os
import sys

from sot_tui.agents import catalog, custom_agents
from sot_tui.agents.custom_agents import LoadedAgentDefinitions
from sot_tui.base import options, user_input
from sot_tui.base.disk import Disk
from sot_tui.base.errors import ExitCode, SotError
from sot_tui.base.text import sanitize_line
from sot_tui.engine.terminals.recognition.definition_source import describe_definition
from sot_tui.fleet.explanation import StateExplanationLine, lines_as_json
from sot_tui.wake import asciicast, replay
from sot_tui.wake.replay import RecordedAgent, RecordedEvent, ReplaySnapshot
from sot_tui.wake.screen_explanation import explain_screen
from sot_tui.wake.screen_lines import read_screen_lines

USAGE = """\
Examples:
  sot-tui screen FILE.cast             show the last screen, its status, and whether it is safe to type there
  sot-tui screen FILE.cast --at 4.2    the same, 4.2 seconds into the recording
  sot-tui screen FILE.cast --json      the same as JSON (docs/reference/json.md)
  sot-tui screen FILE.cast --every     one line of JSON for each event, and one for the end
  sot-tui screen FILE.cast --agent pi  judge it by this agent's definition

Usage: sot-tui screen FILE.cast [--agent NAME] [--json] [--at SECONDS | --every]

It reads recordings made by sot-tui record or by asciinema (formats 1, 2 and 3).
Those of sot-tui record name their agent, whose definition is read as it is now.
"""

_FILE_LIMIT = 256 << 20


class InvalidRecording(SotError):
    """The file is not a readable terminal recording, or its agent has no valid definition."""


def main(argv: list[str]) -> int:
    """Replay a recording; the exit code is 0, 1 (no readable recording or definition) or 2 (usage)."""
    parsed = options.parse_args(argv, USAGE)
    if len(parsed.positionals) != 1:
        raise options.CommandLineError("one recording is needed")
    as_json = parsed.has_option("--json")
    every = parsed.has_option("--every")
    try:
        at = float(parsed.values_by_option_name["--at"].removesuffix("s")) if parsed.has_option("--at") else None
    except ValueError:
        at = math.nan  # refused below, together with "inf" and "nan"
    if not math.isfinite(at or 0):
        raise options.CommandLineError("--at wants a number of seconds, like 4.2")
    if every and at is not None:
        raise options.CommandLineError("--at and --every exclude each other")
    loaded = custom_agents.load_agent_definitions(Disk(), os.environ)
    chosen = parsed.values_by_option_name.get("--agent")
    if chosen is not None and not catalog.is_known_agent(chosen, os.environ):
        raise options.CommandLineError(f"--agent wants one of {', '.join(loaded.tables)}")
    path = user_input.resolve_typed_path(parsed.positionals[0], os.environ)
    data = _read_file(path)
    columns, lines, events = _parse_recording(path, data)
    agent = _require_definition(chosen or asciicast.read_agent_key(data), loaded)
    if every:
        last = None
        for last in replay.iter_recording_snapshots(columns, lines, events, agent):
            _print_json(last, _list_matches(last, agent, loaded))
        # `--every` promises one more line, for the end.
        if last is not None:
            _print_json(last, _list_matches(last, agent, loaded))
        return ExitCode.OK
    state = replay_recording_until(columns, lines, events, at, agent)
    matches = _list_matches(state, agent, loaded)
    if as_json:
        _print_json(state, matches)
    else:
        sys.stdout.write(_format_as_text(state, matches))
    return ExitCode.OK


def _require_definition(key: str | None, loaded: LoadedAgentDefinitions) -> RecordedAgent:
    """Refuse a named agent that has no valid definition, since another's would give a wrong verdict."""
    if key and key in loaded.errors:
        raise InvalidRecording(f"the agent's definition is broken: {loaded.errors[key]}")
    if key and key not in loaded.tables:
        raise InvalidRecording(
            f"the recorded agent {sanitize_line(key, 40)} is not defined here; choose one with --agent"
        )
    return replay.RecordedAgent(key, loaded.tables)


def _list_matches(
    state: ReplaySnapshot, agent: RecordedAgent, loaded: LoadedAgentDefinitions
) -> list[StateExplanationLine]:
    source = describe_definition(state.definition, loaded, os.environ)
    if agent.key is None and state.signs.report.app != state.definition.app:
        source += " (a guess: name the recorded agent with --agent)"
    return [StateExplanationLine("definition", source), *explain_screen(state.screen, state.signs, state.definition)]


def read_recording(path: str) -> tuple[int, int, list[RecordedEvent]]:
    """Return a recording's columns, lines and events. Raises InvalidRecording if it cannot be read."""
    return _parse_recording(path, _read_file(path))


def _read_file(path: str) -> bytes:
    try:
        with open(path, "rb") as file:
            data = file.read(_FILE_LIMIT + 1)
    except OSError as error:
        raise InvalidRecording(f"{path}: {error.strerror}") from error
    except ValueError as error:  # a NUL in the path
        raise InvalidRecording(f"{path} is no recording: {error}") from error
    if len(data) > _FILE_LIMIT:
        raise InvalidRecording(f"{path} is larger than {_FILE_LIMIT >> 20} MiB, too large to replay")
    return data


def _parse_recording(path: str, data: bytes) -> tuple[int, int, list[RecordedEvent]]:
    try:
        return asciicast.parse_asciicast(data)
    except ValueError as error:
        raise InvalidRecording(f"{path} is no recording: {error}") from error


def replay_recording_until(
    columns: int, lines: int, events: list[RecordedEvent], at: float | None, agent: RecordedAgent = replay.UNKNOWN_AGENT
) -> ReplaySnapshot:
    """Replay a recording up to `at` seconds, or to its end if None, and return the state at that time."""
    player = replay.RecordingPlayer(columns, lines, agent)
    end = 0.0
    for event in events:
        if at is not None and event[0] > at:
            break
        player.feed_event(event)
        end = event[0]
    return player.snapshot_at(end if at is None else at)


def _print_json(state: ReplaySnapshot, matches: list[StateExplanationLine]) -> None:
    document = {**replay.snapshot_as_json(state), "agent": state.definition.key, "matches": lines_as_json(matches)}
    sys.stdout.write(json.dumps(document, ensure_ascii=False) + "\n")


def _format_as_text(state: ReplaySnapshot, matches: list[StateExplanationLine]) -> str:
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
    matched = [f"{label:<10}  {sanitize_line(text)}" for label, text in matches]
    shown = [f"{row:>4} │{sanitize_line(line)}" for row, line in enumerate(read_screen_lines(state.screen))]
    return "\n".join([*lines, "", *matched, "", *shown]) + "\n"
