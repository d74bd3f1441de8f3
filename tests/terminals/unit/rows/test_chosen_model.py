"""A restart keeps the model that the user last chose, and changes no other."""

import json
from copy import replace
from pathlib import Path

import pytest

from sot_tui.agents import conversations
from sot_tui.base import paths
from sot_tui.engine.terminals import launch
from sot_tui.engine.terminals.environment.agent_shell import AgentShell
from sot_tui.engine.terminals.resume.agent_watch import AgentSettingsRecorder
from sot_tui.hooks.hook_input import HookInput
from sot_tui.hooks.model_switch import record_model_switch
from tests.terminals.unit.rows.test_row_arguments import HERE, HOME, ID, TRANSCRIPTS, environ, line, row_of, write
from tests.terminals.unit.wake.test_terminal import shown

__all__ = ["environ"]


def start(environ, row, *, resumes=True):
    return launch.prepare_launch(HOME, row, AgentShell.without_shell(environ), HERE, resumes=resumes)


@pytest.mark.parametrize(
    ("event", "model"),
    [
        ({"source": "command", "requested_model": "sonnet[1m]"}, "sonnet[1m]"),
        ({"source": "picker", "requested_model": None}, "default"),
        ({"source": "auto", "requested_model": "haiku"}, "opus"),
        ({"source": "command", "requested_model": "haiku", "agent_id": "a1"}, "opus"),
        ({"source": "command", "requested_model": "--dangerously-skip-permissions"}, "opus"),
    ],
)
def test_claude_keeps_only_the_users_choice_and_only_until_a_fresh_start(environ, event, model):
    row = row_of("claude", "--model opus")
    folder = paths.row_folder(environ, row.id)
    first = start(environ, row, resumes=False)
    assert "PostModelSwitch" in " ".join(first.argv)
    record_model_switch(HOME, folder, "claude", HookInput(event))
    for_history = conversations.read_last_used_extra_arguments(
        HOME, str(Path(folder).parent), "claude", first.conversation
    )
    assert for_history == ("--model", model)
    for _ in range(2):
        assert start(environ, row).agent_argv[1:-2] == ("--model", model)
    start(environ, row, resumes=False)
    assert start(environ, row).agent_argv[1:-2] == ("--model", "opus")


@pytest.mark.parametrize("words", ["-m first", "--model=first", "-c model=first -c model_reasoning_effort=high"])
def test_codex_resumes_with_a_choice_that_no_turn_followed(environ, words):
    row = row_of("codex", words)
    settings = {"model": "second", "reasoning_effort": "low"}
    records = [
        {"type": "turn_context", "payload": {"model": "first"}},
        {"type": "event_msg", "payload": {"type": "thread_settings_applied", "thread_settings": settings}},
        {"type": "token_usage_record", "payload": {"model": "fallback"}},
    ]
    write(Path(environ["HOME"], TRANSCRIPTS["codex"]), "\n".join(map(json.dumps, records)))
    conversations.store_conversation_id(HOME, paths.row_folder(environ, row.id), "codex", ID)
    assert line(start(environ, row)) == "--model second -c model_reasoning_effort=low resume ID"
    assert line(start(environ, replace(row, arguments=()))) == "resume ID"

    past = conversations.PastConversation(ID, f"{environ['HOME']}/.codex")
    assert line(start(environ, replace(row, past=past, arguments=("-m", "third")))) == "-m third resume ID"


def test_codex_keeps_a_choice_from_before_its_first_turn(environ):
    row = row_of("codex", "-m first")
    start(environ, row, resumes=False)
    recorder = AgentSettingsRecorder(HOME.disk, paths.row_folder(environ, row.id))
    recorder.record_from_screen("codex", lambda: shown("• Model changed to second low", 80))
    assert line(start(environ, row)) == "--model second -c model_reasoning_effort=low"
