"""What we pass to an agent at its start never overrides what the user has set."""

import os

import pytest

import sot_tui
from sot_tui.agents import claude, codex, copilot, gemini, pi
from sot_tui.agents.talk import poll_command
from sot_tui.agents.talk.tools import TOOLS_VARIABLE
from sot_tui.hooks import row_setup
from tests.support.state_scene import scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


CLAUDE = claude.TABLE.replace(managed_settings=(), search=())


def launch(scene, table, *argv):
    table = table.replace(start=argv, managed_settings=(), search=())
    return row_setup.build_launch_arguments(scene.home, table, scene.environ, f"{scene.user_home}/shop")


@pytest.mark.parametrize(
    ("table", "option", "ours"),
    [
        (CLAUDE, "--settings=mine.json", "--settings"),
        (pi.TABLE, "--no-skills", "--skill"),
        (copilot.TABLE, "--deny-tool=shell", "sot-poll"),
    ],
)
def test_our_start_options_do_not_override_one_that_the_user_gave(scene, table, option, ours):
    assert ours in " ".join(launch(scene, table))
    assert ours not in " ".join(launch(scene, table, option))


@pytest.mark.parametrize(
    ("name", "contents", "has_tools"),
    [
        ("managed-settings.json", {}, True),
        ("managed-settings.json", {"disableSideloadFlags": True}, False),
        ("managed-mcp.json", {}, False),
    ],
)
def test_claude_gets_no_server_with_which_it_would_refuse_to_start(scene, monkeypatch, name, contents, has_tools):
    scene.write(f"admin/{name}", contents)
    table = CLAUDE.replace(managed_settings=(f"{scene.user_home}/admin/managed-settings.json",))
    monkeypatch.setattr(claude, "TABLE", table)
    argv = row_setup.build_launch_arguments(scene.home, table, scene.environ, "/shop")
    variables = row_setup.build_launch_env_variables(scene.home, table, scene.environ, "/shop")
    assert ("--allowedTools=mcp__sot" in argv, TOOLS_VARIABLE in variables) == (has_tools, has_tools)


@pytest.mark.parametrize(("folder", "has_tools"), [("/shop", True), (os.path.dirname(sot_tui.__file__), False)])
@pytest.mark.usefixtures("trusted_installation")
def test_codex_gets_no_server_whose_code_it_could_change(scene, folder, has_tools):
    argv = row_setup.build_launch_arguments(scene.home, codex.TABLE, scene.environ, folder)
    assert any(word.startswith("mcp_servers.sot=") for word in argv) is has_tools


@pytest.mark.parametrize("obstacle", ["option", "setting", "unreadable", "comma"])
def test_start_omits_our_policy_if_it_could_displace_that_of_the_user(scene, monkeypatch, obstacle):
    monkeypatch.setattr(poll_command, "list_auto_approvable_poll_commands", lambda *_: ["sot-tui poll"])
    assert launch(scene, gemini.TABLE)
    if obstacle == "setting":
        scene.write(".gemini/settings.json", {"policyPaths": ["mine"]})
    elif obstacle == "unreadable":
        (scene.user_home / ".gemini/settings.json").mkdir(parents=True)
    elif obstacle == "comma":
        scene.environ["XDG_STATE_HOME"] = f"{scene.folder}/a,b"
    assert launch(scene, gemini.TABLE, *["--policy=mine"] * (obstacle == "option")) == ()


def test_unchanged_launch_files_are_not_rewritten(scene):
    row_setup.write_agent_launch_files(scene.home, pi.TABLE, scene.environ)
    skill = next(scene.user_home.rglob("SKILL.md"))
    before = skill.stat().st_ino
    row_setup.write_agent_launch_files(scene.home, pi.TABLE, scene.environ)
    assert skill.stat().st_ino == before, "running agents would reload it"
