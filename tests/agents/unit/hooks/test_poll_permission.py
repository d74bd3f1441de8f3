"""Which commands a hook approves as a plain read of mail."""

import os

import pytest

from sot_tui.agents import poll_command
from sot_tui.base import paths, program
from sot_tui.hooks import poll_permission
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
    ("path", "variables", "names"),
    [
        ("/own:/state/sot/tui/bin", {}, ["sot-tui poll", "comm-poll.sh"]),
        ("/own:/state/sot/tui/bin", {program.BIN_VARIABLE: "/other/sot-tui"}, ["sot-tui poll"]),
        ("/own:/other", {}, ["sot-tui poll"]),
        ("/other:/own", {}, []),
        ("bin:/own", {}, []),
        ("/project/bin:/own", {}, []),
    ],
)
def test_poll_by_name_is_not_allowed_if_it_could_run_another_program(monkeypatch, path, variables, names):
    environ = {"HOME": "/nowhere", "XDG_STATE_HOME": "/state", "PATH": path, **variables}
    script = f"{paths.tui_state_folder(environ)}/bin/comm-poll.sh"
    installed = {"/own/sot-tui", "/other/sot-tui", "/other/comm-poll.sh", script}  # a real folder may be below /tmp
    monkeypatch.chdir("/")
    monkeypatch.setattr(program, "stable_executable_path", lambda _: "/own/sot-tui")
    monkeypatch.setattr(program, "find_on_path", lambda name, env: "".join(installed & {f"{env['PATH']}/{name}"}))
    assert poll_command.list_auto_approvable_poll_commands(environ, "/project") == ["/own/sot-tui poll", *names]
    assert poll_command.list_auto_approvable_poll_commands(environ, "/own") == []


def test_poll_is_not_allowed_if_a_link_leads_into_the_workspace(monkeypatch):
    links = {"/own/sot-tui": "/real/project/sot-tui", "/project": "/real/project"}
    with monkeypatch.context() as patch:  # a real folder may be below /tmp
        patch.setattr(program, "stable_executable_path", lambda _: "/own/sot-tui")
        patch.setattr(os.path, "realpath", lambda path: links.get(path, path))
        allowed = poll_command.list_auto_approvable_poll_commands({"PATH": "/own"}, "/project")
    assert allowed == []


def test_poll_command_quotes_a_path_with_shell_characters(monkeypatch):
    monkeypatch.setattr(program, "stable_executable_path", lambda _: "/my tools/sot-tui")
    assert poll_command.build_absolute_poll_command({}) == "'/my tools/sot-tui' poll"
