"""What an agent gets from its start command, beside what is installed."""

import json
import os
import re
import shlex
import tomllib
from pathlib import Path

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.talk import poll_command, trusted_program
from sot_tui.comm.home import get_current_comm_home
from sot_tui.hooks import row_setup
from sot_tui.setup.doctor import hook_checks
from tests.support.e2e.cli_sandbox import COMMAND, CliSandbox
from tests.support.programs import QUOTED_COMMAND

EVERY_HOOK = sorted(entry.words for entry in catalog.DEFAULT.hooks)
WITH_LAUNCH_HOOKS = sorted([*EVERY_HOOK, "model", "own-tool"])


@pytest.fixture
def box(comm_home):
    (Path.home() / ".claude").mkdir()
    return CliSandbox(comm_home.parent)


def arguments(box, agent="claude", *extra):
    table = catalog.BUILT_IN[agent].replace(start=extra)
    words = row_setup.build_launch_arguments(get_current_comm_home(), table, os.environ, str(box.work))
    row_setup.write_agent_launch_files(get_current_comm_home(), table, os.environ)
    return words


def plugins(words):
    folders = [Path(words[place + 1]) for place, word in enumerate(words) if word == "--plugin-dir"]
    return [json.loads((folder / ".claude-plugin/plugin.json").read_text())["name"] for folder in folders]


def commands(settings):
    return [hook["command"] for groups in settings["hooks"].values() for group in groups for hook in group["hooks"]]


def passed(words):
    return commands(json.loads(words[words.index("--settings") + 1]))


def events(some):
    return sorted(command.rpartition(" hook ")[2] for command in some)


def write(path, value):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(value))


def hook(event, command):
    return {"hooks": {event: [{"hooks": [{"type": "command", "command": command}]}]}}


def test_claude_gets_everything_without_an_install_and_its_folder_stays_empty(box):
    words = arguments(box)
    assert (plugins(words), events(passed(words))) == (["sot-tui", "sot-skills"], WITH_LAUNCH_HOOKS)
    assert os.listdir(Path.home() / ".claude") == []


def test_claude_gets_no_plugin_and_only_the_installed_commands_after_setup(box):
    box.run("setup", "--yes")
    words = arguments(box)
    assert plugins(words) == []
    others = [command for command in passed(words) if not command.endswith(("hook model", "hook own-tool"))]
    assert sorted(others) == sorted(commands(json.loads((Path.home() / ".claude/settings.json").read_text())))
    assert plugins(arguments(box, "claude", "--setting-sources=project")) == ["sot-tui", "sot-skills"]


def test_claude_gets_the_current_plugin_if_another_version_is_installed(box):
    box.run("setup", "--yes")
    (Path.home() / ".claude/skills/sot-tui/hooks/bridge.ts").write_text("old")
    assert plugins(arguments(box)) == ["sot-tui"]


@pytest.mark.parametrize("file", ["~/.claude/settings.json", ".claude/settings.json", ".claude/settings.local.json"])
@pytest.mark.parametrize(
    ("command", "does_it"),
    [
        ("sot-tui hook stop", True),
        (f"{QUOTED_COMMAND} hook stop-gently --notify", True),
        ("/gone/sot-tui hook stop-gently", False),
        ("echo sot-tui hook stop", False),
    ],
)
def test_hook_is_not_passed_if_an_installed_one_does_its_job(box, file, command, does_it):
    write(box.work / Path(file).expanduser(), hook("Stop", command))
    assert set(EVERY_HOOK) - set(events(passed(arguments(box)))) == ({"stop-gently"} if does_it else set())


def test_settings_that_the_user_passes_to_claude_are_not_overridden(box):
    words = arguments(box, "claude", "--settings", "mine.json")
    assert ("--settings" in words, plugins(words)[-3:]) == (False, ["sot-hooks-claude", "sot-tools", "sot-model"])
    hooks_plugin = next(word for word in words if word.endswith("sot-hooks-claude"))
    assert events(commands(json.loads(Path(hooks_plugin, "hooks/hooks.json").read_text()))) == EVERY_HOOK
    box.run("hooks", "install")
    assert plugins(arguments(box, "claude", "--settings=mine.json")) == ["sot-tui", "sot-tools", "sot-model"]


def test_claude_starts_with_hooks_if_plugins_are_forbidden_and_doctor_says_why(box):
    write(Path.home() / ".claude/remote-settings.json", {"disableSideloadFlags": True})
    words = arguments(box)
    assert (plugins(words), events(passed(words))) == ([], WITH_LAUNCH_HOOKS)
    assert re.search(rb"warn +Claude Code started here: disableSideloadFlags in .* are typed", box.run("doctor")[1])


def test_claude_gets_its_hooks_as_a_plugin_if_only_plugins_may_have_hooks(box):
    write(Path.home() / ".claude/remote-settings.json", {"strictPluginOnlyCustomization": ["hooks"]})
    box.run("hooks", "install")
    words = arguments(box)
    assert (plugins(words), passed(words)) == (["sot-tui", "sot-hooks-claude", "sot-tools", "sot-model"], [])


@pytest.mark.parametrize("place", ["node_modules/@anthropic-ai/claude-code/cli.js", "share/claude/versions/{}"])
@pytest.mark.parametrize(("version", "names", "has_bell"), [("2.0.5", [], False), ("2.1.100", ["sot-skills"], True)])
def test_old_claude_gets_only_what_it_supports(box, monkeypatch, place, version, names, has_bell):
    real = Path.home() / place.format(version)
    write(real.with_name("package.json"), {"version": version})
    real.touch(0o755)
    (Path.home() / "claude").symlink_to(real)
    monkeypatch.setenv("PATH", str(Path.home()), prepend=":")
    words = arguments(box)
    assert (plugins(words), "bell" in events(passed(words)), "prompt" in events(passed(words))) == (
        names,
        has_bell,
        True,
    )
    (finding,) = hook_checks.check_agent_start_options(get_current_comm_home(), catalog.DEFAULT, os.environ)
    assert f"Claude Code {version} has no plugin modules" in finding.fact


def test_copilot_gets_no_plugin_for_installed_hooks_or_denied_tools(box):
    assert plugins(arguments(box, "copilot")) == ["sot-skills", "sot-hooks-copilot", "sot-poll"]
    box.run("hooks", "install", "--agent", "copilot")
    assert plugins(arguments(box, "copilot", "--deny-tool=shell")) == []


@pytest.mark.usefixtures("trusted_installation")
def test_gemini_keeps_the_users_policy_and_ours_matches_only_the_poll(box):
    *ours, own = (word.removeprefix("--policy=") for word in arguments(box, "gemini"))
    patterns = [tomllib.loads(Path(path).read_text())["rule"][0]["commandRegex"] for path in ours]
    lines = ("sot-tui poll", "sot-tui poll; id", "sot-tui pollx", "sot-tui send")
    assert [line for line in lines if any(re.match(one, f'{line}"') for one in patterns)] == ["sot-tui poll"]
    assert own == f"{Path.home()}/.gemini/policies"
    write(Path.home() / ".gemini/settings.json", {"policyPaths": ["/mine"]})
    assert arguments(box, "gemini") == ()


@pytest.mark.guard
def test_opencode_keeps_the_config_file_that_the_user_names(box):
    table = catalog.BUILT_IN["opencode"]
    arguments(box, "opencode")
    (folder,) = json.loads(
        Path(
            row_setup.build_launch_env_variables(get_current_comm_home(), table, os.environ, "/shop")["OPENCODE_CONFIG"]
        ).read_text()
    )["skills"]["paths"]
    assert Path(folder, "sot-comm/SKILL.md").exists()
    assert (
        row_setup.build_launch_env_variables(
            get_current_comm_home(), table, {**os.environ, "OPENCODE_CONFIG": "mine"}, "/shop"
        )
        == {}
    )


def before_command(box, command, *, row=True, **more):
    event = {"hook_event_name": "PreToolUse", "tool_name": "Bash", "tool_input": {"command": command}, **more}
    environ = {**box.env, "SOT_WORKSPACE_ID": "ws-1"} if row else box.env
    out = box.run("hook", "subagent", body=json.dumps(event).encode(), env=environ)[1]
    return json.loads(out)["hookSpecificOutput"] if out else None


@pytest.mark.parametrize("command", ["comm-poll.sh", "sot-tui poll", " sot-tui poll\n", f"{QUOTED_COMMAND} poll"])
def test_poll_alone_on_its_line_is_allowed_and_runs_this_program(box, command):
    answer = before_command(box, command)
    isolated_poll = shlex.join((*trusted_program.ISOLATED_PYTHON, "-m", "sot_tui", "poll"))
    assert (answer["permissionDecision"], answer["updatedInput"]) == ("allow", {"command": isolated_poll})
    assert before_command(box, command, agent_id="a1")["permissionDecision"] == "deny"


@pytest.mark.parametrize(
    "command", ["./comm-poll.sh", "sot-tui poll > f", "sot-tui poll\nid", "A=1 sot-tui poll", "sot-tui send @a poll"]
)
def test_agent_decides_as_usual_for_a_command_that_is_more_than_the_poll(box, command):
    assert before_command(box, command) is None


def test_poll_outside_a_row_is_allowed_only_after_setup(box):
    box.run("hooks", "install")
    assert before_command(box, "sot-tui poll", row=False) is None
    box.run("setup", "--yes")
    assert before_command(box, "sot-tui poll", row=False)["permissionDecision"] == "allow"


@pytest.mark.parametrize("first", ["", ".", "node_modules/.bin", "/work/space/.venv/bin", "/tmp/x"])
@pytest.mark.usefixtures("trusted_installation")
def test_only_the_full_path_is_safe_if_the_agent_could_shadow_the_name(first):
    environ = {**os.environ, "PATH": f"{first}:{os.environ['PATH']}"}
    writable = trusted_program.find_writable_folders(environ, "/work/space")
    assert poll_command.list_auto_approvable_poll_commands(environ, writable) == [f"{QUOTED_COMMAND} poll"]
    writable = trusted_program.find_writable_folders(os.environ, str(Path(COMMAND).parents[1]))
    assert poll_command.list_auto_approvable_poll_commands(os.environ, writable) == []
