"""Each vendor's way to brief an agent keeps the user's own instructions, or else is not taken."""

import json
import os
from functools import partial

import pytest

from sot_tui.agents.custom_agents import load_agent_definitions
from sot_tui.agents.talk import row_briefing
from sot_tui.comm.home import get_current_comm_home
from sot_tui.hooks import task_briefing

pytestmark = pytest.mark.usefixtures("comm_home")

FOLDERS = "COPILOT_CUSTOM_INSTRUCTIONS_DIRS"
CONFIG = "OPENCODE_CONFIG_CONTENT"
APPEND = "--append-system-prompt"


def plan(agent, *options, variables=None, runs=None, **fields):
    home = get_current_comm_home()
    definition = load_agent_definitions(home.disk, os.environ).tables[agent]
    definition = definition.replace(program=runs or definition.program)
    launch = row_briefing.AgentLaunch(definition, "/row", {**os.environ, **(variables or {})}, "/none", options)
    brief = partial(task_briefing.build_own_briefing, home, launch.environ, definition.key, "ann")
    return row_briefing.plan_briefing(launch.replace(**fields), brief)


@pytest.mark.parametrize("agent", ["copilot", "opencode", "pi", "qwen"])
def test_greeting_holds_only_what_is_true_for_the_agent(agent):
    text = plan(agent, "--standalone").files["sot-tui.instructions.md"]
    for words in ("You are @ann", "`comm-poll.sh`", "the answer will wake you", "SITREP-QUESTION:"):
        assert words in text
    for words in ("sot-tui poll", "sandbox", "its own call"):
        assert words not in text


@pytest.mark.guard
def test_users_variables_are_extended_and_the_next_agent_inherits_only_theirs():
    own = {FOLDERS: "/mine", CONFIG: json.dumps({"instructions": ["é.md"], "model": "m"}, ensure_ascii=False)}
    briefed = {**plan("copilot", variables=own).variables, **plan("opencode", "--standalone", variables=own).variables}
    assert briefed[FOLDERS] == "/mine,/row/sot-tui-briefing"
    ours = "/row/sot-tui-briefing/sot-tui.instructions.md"
    assert json.loads(briefed[CONFIG]) == {"instructions": ["é.md", ours], "model": "m"}
    assert row_briefing.drop_inherited_briefing(briefed) == own


@pytest.mark.guard
@pytest.mark.parametrize("options", [(APPEND, "Be brief"), (f"{APPEND}=Be brief",), ("--appendSystemPrompt=Be brief",)])
def test_qwens_option_repeats_and_replaces_the_users(options):
    briefing = plan("qwen", *options)
    (argument,) = briefing.arguments
    assert argument.startswith(f"{APPEND}=Be brief\n\nYou are @ann")
    assert options[0].partition("=")[0] in briefing.replaced_options.split()


@pytest.mark.guard
@pytest.mark.parametrize(
    ("agent", "options", "fields"),
    [
        ("gemini", (), {}),
        ("copilot", ("--no-custom-instructions",), {}),
        ("copilot", (), {"row_folder": "/a,b"}),
        ("copilot", (), {"shell_function": f"{FOLDERS}=/mine command copilot"}),
        ("opencode", ("--server", "http://127.0.0.1"), {}),
        ("opencode", ("--standalone",), {"variables": {CONFIG: "{} // mine"}}),
        ("opencode", ("--standalone",), {"variables": {CONFIG: "[]"}}),
        ("opencode", ("--standalone",), {"variables": {CONFIG: '{"instructions": "a.md"}'}}),
        ("qwen", (), {"shell_function": f"command qwen {APPEND} mine"}),
        ("qwen", (), {"runs": "ollama"}),
    ],
)
def test_agent_is_left_alone_if_its_way_is_closed(agent, options, fields):
    assert plan(agent, *options, **fields) == row_briefing.LaunchBriefing()


@pytest.mark.guard
def test_qwen_does_not_get_the_option_that_the_users_script_passes(tmp_path):
    script = tmp_path / "qwen"
    script.write_text(f'#!/bin/sh\nexec /opt/qwen {APPEND} mine "$@"\n')
    assert not plan("qwen", program=str(script)).arguments


def test_only_the_last_start_counts_as_briefed(tmp_path):
    home = get_current_comm_home()
    row_briefing.write_briefing(home, str(tmp_path), plan("copilot"))
    assert row_briefing.was_briefed(str(tmp_path))
    row_briefing.write_briefing(home, str(tmp_path), plan("copilot", "--no-custom-instructions"))
    assert not row_briefing.was_briefed(str(tmp_path))
