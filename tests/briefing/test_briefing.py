"""Every planned task gets one briefing, by the best way that its agent has."""

import os

import pytest

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.base.task_text import BRIEFING_START
from sot_tui.comm.home import get_current_comm_home
from sot_tui.comm.report_line import find_report
from sot_tui.hooks.task_briefing import build_briefing, build_first_prompt
from tests.planned.night import CHECK, Night, git
from tests.planned.stand_ins import make_task
from tests.support.machine import machine, until

__all__ = ["machine"]


@pytest.fixture
def night(machine):
    return Night(machine)


def brief(night, *, has_siblings=True, **fields):
    return build_briefing(make_task(project=str(night.project), **fields), has_siblings=has_siblings)


@pytest.mark.parametrize("agent", ["claude", "codex", "gemini"])
def test_briefing_says_each_thing_once(night, agent):
    text = brief(night, agent=agent)
    for words in ("is away", CHECK, "need not commit", "SITREP:", "send @", "do not reach", "no rights", "subagents"):
        assert text.count(words) == 1, words
    assert find_report(text) is None


def test_only_a_task_in_a_worktree_is_told_to_do_without_the_stash(night):
    assert "git archive" in brief(night)
    assert "git archive" not in brief(night, folder=str(night.project))


def test_briefing_names_only_what_the_task_has(night):
    assert "sandbox" in brief(night, arguments=get_adapter("claude").load_sandbox().apply(()))
    git(night.project, "config", "--unset", "sot-tui.check")
    text = brief(night, has_siblings=False)
    assert "No check runs" in text
    assert "sandbox" not in text
    assert "Other agents" not in text


@pytest.mark.parametrize(
    ("fields", "settings", "is_in_prompt"),
    [
        ({"agent": "claude"}, {}, False),
        ({"agent": "claude"}, {"disableAllHooks": True}, True),
        ({"agent": "codex"}, {}, False),
        ({"agent": "codex", "arguments": ("-c", "developer_instructions=mine")}, {}, False),
        ({"agent": "gemini"}, {}, True),
        ({"agent": "gemini", "text": "/review all"}, {}, False),
    ],
)
def test_first_prompt_carries_the_briefing_if_nothing_else_does(night, fields, settings, is_in_prompt):
    night.machine.write(".claude/settings.json", settings)
    task = make_task(project=str(night.project), **fields)
    prompt = build_first_prompt(get_current_comm_home(), task, os.environ, has_siblings=False)
    own_text, _, briefing = prompt.partition(BRIEFING_START)
    assert (own_text, "SITREP" in briefing) == (task.text, is_in_prompt)


@pytest.mark.e2e
def test_start_hook_prints_what_the_plan_has_shown_and_nothing_else(night, machine):
    night.use_script_with_conversation()
    machine.start()
    text = "echo {} | sot-tui hook session-start > ~/new; mv ~/new ~/told"
    request = {"root": str(night.project), "tasks": [{"text": text}], "worktree": "tax"}
    shown = machine.run_engine_command("plan_tasks", **request, preview=True, shown=1)["shown_briefing"]
    night.plan("tax", text)
    told = machine.home / "told"
    until(told.exists, night.describe)
    assert shown == told.read_text()
