"""A prompt for Claude Code arrives whole, whatever its text and the user's editor settings."""

import json

import pytest

from tests.support.polling import until
from tests.system.live.prompted_agent import ESC, PromptedAgent

pytestmark = [pytest.mark.live, pytest.mark.timeout(600)]


def assert_each_arrives(claude, prompts):
    for prompt in prompts:
        claude.prompt("--file", str(claude.machine.write("prompt.txt", prompt)))
        claude.wait_for_prompt(prompt)
        claude.wait_until_idle()
    assert claude.texts() == prompts


def test_prompt_arrives_if_enter_inserts_a_line_break(machine, set_up):
    bindings = {"enter": "chat:newline", "ctrl+s": "chat:submit"}
    machine.write(".claude/keybindings.json", {"bindings": [{"context": "Chat", "bindings": bindings}]})
    assert_each_arrives(PromptedAgent(machine, set_up, "claude", "row"), ["Add coupons", "use @property"])


def test_prompt_is_not_taken_for_commands_in_vims_normal_mode(machine, set_up):
    def set_up_with_vim(agent):
        api = set_up(agent)
        settings = json.loads((machine.home / ".claude.json").read_text())
        machine.write(".claude.json", settings | {"editorMode": "vim"})
        return api

    claude = PromptedAgent(machine, set_up_with_vim, "claude", "row")
    until(lambda: "-- INSERT --" in claude.terminal.text(), claude.describe)
    claude.terminal.type(ESC)
    until(lambda: "-- INSERT --" not in claude.terminal.text(), claude.describe)
    assert_each_arrives(claude, ["dd and x", ":q"])


def test_text_that_the_input_box_would_act_on_arrives_unchanged(machine, set_up):
    prompts = ["# a note", "?", "in C:\\dir\\", "all:\n\tmake", "fix logo.png\nnow", "exit"]
    assert_each_arrives(PromptedAgent(machine, set_up, "claude", "row"), prompts)
