"""A changed screen or log is reported, and a fresh agent or an open menu is not."""

from pathlib import Path

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.definition import AgentDefinition
from sot_tui.agents.releases import versions
from sot_tui.agents.report import TITLE, StatusReport
from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.agents.transcripts.reading.format_check import has_unknown_format
from sot_tui.engine.terminals.recognition import screen_check
from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
from sot_tui.fleet.reading import format_warnings
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.values import AgentTurn, TurnState
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.wake.terminal import TerminalEmulator

LOGS = sorted((Path(__file__).parents[2] / "data/conversations").rglob("*.jsonl"))
ROBIN = AgentDefinition("robin", "robin", "robin", titles=(("idle", "ready"),), input=(("mark", ">"),))
PASTE_MODE = "\x1b[?2004h"

each_log = pytest.mark.parametrize("log", LOGS, ids=lambda log: log.stem)


def is_reported(tmp_path, log, data):
    path = tmp_path / f"{len(data)}.jsonl"
    path.write_bytes(data)
    return has_unknown_format(log.name.partition("-")[0], str(path))


@each_log
def test_real_log_is_understood_at_every_length_and_with_a_new_kind_of_record(tmp_path, log):
    data = b""
    for line in log.read_bytes().splitlines(keepends=True):
        assert not is_reported(tmp_path, log, data + line[:-9])
        assert not is_reported(tmp_path, log, data + b'{"type": "novelty"}\n')
        data += line


@each_log
@pytest.mark.parametrize(
    "data",
    [
        b"you: hello\nit: hi\n",
        b'{"type": "said", "by": "you"}\n{"type": "said", "by": "it"}\n',
        b'{"type": "assistant", "parts": ["hi"]}\n',
    ],
)
def test_log_in_another_format_is_reported(tmp_path, log, data):
    assert is_reported(tmp_path, log, data)


@each_log
def test_log_that_goes_on_in_another_format_is_reported(tmp_path, log):
    assert is_reported(tmp_path, log, log.read_bytes() + b'{"type": "said", "by": "assistant"}\n')


def make_agent(kind, state, task=""):
    report = StatusReport(state, source=TITLE)
    row = RowSnapshot("r", "r", "r", "/r", kind, "ready", is_agent=True, report=report, task_first_line=task)
    (agent,) = get_roster(Fleet(rows={"r": row}))
    return agent


def find_problem(outputs, state="idle", typed_secs_ago=None):
    """Show each output on a new screen, a minute after the one before."""
    check = screen_check.ScreenCheck(ROBIN)
    for minute, output in enumerate(outputs, 100):
        terminal = TerminalEmulator(60, 8)
        terminal.feed(output.encode(), 0)
        snapshot = TerminalSnapshot(terminal.snapshot(0), "ready", 0, synchronizing=False, person_s=typed_secs_ago)
        check.observe(make_agent("robin", state), snapshot, 60 * minute)
    return check.problem


@pytest.mark.parametrize(
    ("output", "state", "problem"),
    [
        ("% ", "idle", screen_check.NO_BOX),
        ("> Ask me\x1b[3G", "idle", screen_check.NEVER_EMPTY),
        (f"{PASTE_MODE}> ", "", screen_check.NO_STATE),
        ("> ", "idle", None),
        ("", "idle", None),
        ("Pulling the image", "", None),
        ("Thinking", "working", None),
        ("Which model?\r\n❯ 1. Small\r\n  2. Large", "idle", None),
        ("Monday\r\nTuesday\r\nEsc to cancel", "idle", None),
    ],
)
def test_only_a_screen_that_should_show_an_empty_input_box_is_reported(output, state, problem):
    assert find_problem([output, output], state) == problem


def test_view_that_is_brief_or_may_be_the_users_is_not_reported():
    assert find_problem(["a logo"]) is None
    assert find_problem(["> ", "an editor", "an editor"]) is None
    assert find_problem(["an editor", "an editor"], typed_secs_ago=300) is None


def list_looks(outputs_by_second, state_at):
    """Poll a screen for five minutes. Return the seconds at which it was read."""
    check = screen_check.ScreenCheck(ROBIN)
    terminal = TerminalEmulator(60, 8)
    looks = []
    for second in range(0, 300, 4):
        if second in outputs_by_second:
            terminal.feed(outputs_by_second[second].encode(), second)
        snapshot = TerminalSnapshot(terminal.snapshot(second), "ready", 0, synchronizing=False)
        agent = make_agent("robin", state_at(second))
        if check.is_due(agent, snapshot.screen.revision):
            check.observe(agent, snapshot, second)
            looks.append(second)
    return looks


def test_screen_that_proves_nothing_is_read_again_only_when_it_or_the_state_has_changed():
    assert list_looks({}, lambda _: "idle") == [0]
    assert list_looks({}, lambda second: "working" if second < 280 else "idle") == [0, 280]
    assert list_looks({0: "Thinking", 100: "..."}, lambda _: "working") == [0, 100]


def test_doubted_screen_is_read_at_every_poll_until_it_is_reported():
    assert list_looks({0: "% "}, lambda _: "idle") == [0, 4, 8, 12, 16]


def install(tmp_path, name, version):
    program = tmp_path / name
    program.write_text(f"#!/bin/sh\necho {version}")
    program.chmod(0o755)
    return {"PATH": str(tmp_path), "HOME": str(tmp_path)}


@pytest.mark.parametrize(
    ("version", "task", "is_warned"),
    [("9.0.0", "hi", True), ("9.0.0", "", False), (versions.TESTED["pi"], "hi", False)],
)
def test_missing_log_counts_only_after_a_task_and_for_an_untested_version(tmp_path, version, task, is_warned):
    agent = make_agent("pi", "idle", task).replace(recorded_turn=AgentTurn(TurnState.FINISHED, TurnMark(1, 100)))
    doubts = format_warnings.TerminalDoubts(lacks_log=format_warnings.has_unlogged_task(agent, 200))
    environ = install(tmp_path, "pi", version)
    warnings = format_warnings.collect_warnings([agent], {agent.id: doubts}, catalog.BUILT_IN, environ, 200)
    assert bool(warnings) == is_warned
    if is_warned:
        assert f"pi 9.0.0 is installed; the tested version is {versions.TESTED['pi']}." in warnings[agent.id].text


def test_users_own_program_is_not_run_to_learn_its_version(tmp_path):
    assert versions.read_installed_version(ROBIN, install(tmp_path, "robin", "1.2.3")) is None
