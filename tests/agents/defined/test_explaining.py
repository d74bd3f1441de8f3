"""`explain`, `screen` and `doctor` judge an agent by its own file, as it is now."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.agents import catalog
from sot_tui.base.options import CommandLineError
from sot_tui.cli.commands.recordings import record as record_verb, screen
from sot_tui.engine.terminals.recognition import screen_check, service
from tests.agents.defined.test_own_agent import STARTS_AT_ONCE, TITLES, WHOLE, define
from tests.support.machine import machine
from tests.support.polling import until

__all__ = ["machine"]

FILE = "../config/sot/agents/robin.toml"


def by_label(lines):
    return {line["label"]: line["text"] for line in lines}


def explain(machine):
    document = json.loads(machine.run("explain", "@Api-box", "--json"))
    return by_label(document["reasons"] + document["matches"]) | {"state": document["state"]}


@pytest.mark.e2e
def test_explain_shows_the_matches_and_the_engine_follows_an_edit(machine):
    define(machine, WHOLE)
    row = machine.start_row("robin")
    until(lambda: row.line() and row.line()["evidence"] == "title" and row.line()["handle"])
    seen = explain(machine)
    assert seen["title"] == "\"ready\" matches idle = 'ready'"
    assert (seen["it holds"], seen["notice"]) == ("nothing", "its screen allows typing one, if it holds still")

    row.type("half a thought")
    row.wait_for_text("half a thought")
    seen = explain(machine)
    assert seen["it holds"] == 'a draft: "half a thought" (colour: default)'
    assert seen["notice"].startswith("would not be typed")

    machine.write(FILE, "titles.working = '^rea'\ninput.mark = '%'")
    seen = explain(machine)
    assert (seen["state"], seen["title"]) == ("working", "\"ready\" matches working = '^rea'")
    assert seen["input box"].startswith("not found by mark = '%'")

    path = machine.write(FILE, "titles.working = '('")
    assert explain(machine)["definition"].startswith("broken, so its last valid version is used")
    path.unlink()
    assert "robin.toml is gone" in explain(machine)["definition"]


@pytest.mark.e2e
@STARTS_AT_ONCE
def test_recording_names_its_agent_even_without_an_engine(machine):
    define(machine, WHOLE)
    machine.start_row("robin", task="hello").wait_for_state("done")
    machine.stop()
    machine.run("record", "@Api-box", "row.cast")
    assert json.loads(machine.run("screen", "row.cast", "--json"))["agent"] == "robin"
    machine.run("record", "@Api-box", "hidden.cast", "--scrub", "Robin")
    assert "robin" not in (machine.project / "hidden.cast").read_text()


@pytest.mark.e2e
@pytest.mark.shorten(screen_check, PATIENCE_SECS=0.1)
@pytest.mark.shorten(service, POLL_SECS=0.1)
def test_doctor_warns_of_a_screen_until_the_file_is_mended(machine):
    define(machine, TITLES + "input.mark = '%'")
    row = machine.start_row("robin")
    until(lambda: row.line() and row.line()["handle"] and "warning" in explain(machine))
    assert "its input box is not found. Check your robin.toml." in machine.run("doctor")
    machine.write(FILE, WHOLE)
    until(lambda: "warning" not in explain(machine))


@pytest.fixture
def definition_file():
    path = Path(catalog.custom_agents_folder(os.environ), "robin.toml")
    path.parent.mkdir(parents=True, exist_ok=True)
    return path


def record(tmp_path, agent):
    path = str(tmp_path / "robin.cast")
    record_verb.write_recording(path, 60, 6, [(0, "o", "Oops\r\nat rest\r\n\x1b[?2004h> "), (5, "m", "")], agent)
    return path


@pytest.mark.parametrize(
    ("recorded", "options"), [("robin", []), (None, ["--agent", "robin"]), ("pi", ["--agent=robin"])]
)
def test_screen_uses_the_patterns_of_the_recorded_or_chosen_agent(tmp_path, definition_file, capsys, recorded, options):
    definition_file.write_text(
        "screen = { working = 'busy', idle = 'rest' }\ninput.mark = '>'\nendings.failed = 'Oops'"
    )
    assert screen.main([record(tmp_path, recorded), "--json", *options]) == 0
    verdict = json.loads(capsys.readouterr().out)
    assert (verdict["state"], verdict["prompt"], verdict["wake"]) == ("idle", "free", "type")
    matches = by_label(verdict["matches"])
    assert matches["screen"] == "row 1: \"at rest\" matches idle = 'rest'"
    assert matches["ending"] == "\"Oops at rest\" matches failed = 'Oops'"


def test_screen_refuses_an_agent_without_a_valid_definition(tmp_path, definition_file):
    path = record(tmp_path, "robin")
    with pytest.raises(CommandLineError, match="--agent wants one of"):
        screen.main([path, "--agent", "wren"])
    with pytest.raises(screen.InvalidRecording, match="robin is not defined here"):
        screen.main([path])
    definition_file.write_text("[titles")
    with pytest.raises(screen.InvalidRecording, match=r"is broken: .*robin\.toml"):
        screen.main([path])


def test_screen_says_when_it_guesses_the_agent(tmp_path, capsys):
    screen.main([record(tmp_path, None)])
    assert "Claude Code, built in (a guess" in capsys.readouterr().out
