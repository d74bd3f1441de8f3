"""Which commands a hook approves as a plain read of mail."""

import os
from pathlib import Path
from unittest import mock

import pytest

from sot_tui.agents.talk import trusted_program
from sot_tui.agents.talk.trusted_program import WritableFolders
from sot_tui.comm.home import CommHome
from sot_tui.hooks import poll_permission
from sot_tui.hooks.approval import plan_mode
from sot_tui.hooks.hook_input import HookInput

pytestmark = pytest.mark.guard


@pytest.mark.parametrize(
    ("fields", "is_approved"),
    [
        ({}, True),
        ({"tool_name": "mcp__remote__bash"}, False),
        ({"agent_id": "a"}, False),
        ({"agentId": "a"}, False),
        ({"tool_input": {"command": "sot-tui poll", "dangerouslyDisableSandbox": True}}, False),
        ({"tool_input": {"command": "rm x; sot-tui poll"}}, False),
    ],
)
def test_only_a_plain_poll_by_the_main_agent_is_approved(fields, is_approved):
    event = HookInput({"tool_name": "Bash", "tool_input": {"command": "sot-tui poll"}, **fields})
    assert bool(poll_permission.build_auto_approval(event, os.environ)) == is_approved


@pytest.mark.parametrize(
    ("fields", "is_rewritten", "is_approved"),
    [
        ({}, True, True),
        ({}, False, False),
        ({"agent_id": "a"}, True, False),
    ],
)
def test_dialog_in_plan_mode_is_answered_only_for_the_rewritten_poll(
    comm_home, tmp_path, monkeypatch, fields, is_rewritten, is_approved
):
    monkeypatch.setenv("SOT_WORKSPACE_ID", "ws-1")
    monkeypatch.setenv("SOT_WORKSPACE_ROOT", str(tmp_path))
    comm_home.mkdir()
    command = poll_permission.build_approved_poll(os.environ) if is_rewritten else "sot-tui poll"
    event = HookInput({"tool_name": "Bash", "tool_input": {"command": command}, **fields})
    assert bool(plan_mode.answer_request(CommHome(str(comm_home)), os.environ, event)) == is_approved


def test_poll_is_rewritten_to_the_launcher_if_python_would_load_the_projects_code(tmp_path):
    environ = {**os.environ, "XDG_STATE_HOME": str(tmp_path), "SOT_WORKSPACE_ROOT": "/shop", "PYTHONPATH": "/shop/src"}
    launcher = Path(trusted_program.get_launcher_path(environ))
    launcher.parent.mkdir(parents=True)
    launcher.touch()
    event = HookInput({"tool_name": "Bash", "tool_input": {"command": "comm-poll.sh"}})
    with mock.patch.object(trusted_program, "find_writable_folders", return_value=WritableFolders(("/shop",))):
        approval = poll_permission.build_auto_approval(event, environ)
    assert approval["hookSpecificOutput"]["updatedInput"]["command"] == f"{launcher} poll"
