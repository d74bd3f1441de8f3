"""An alias or function for an agent is honoured, and accounts mean what they are called."""

import os
from pathlib import Path

import pytest

from sot_tui.agents import catalog, conversations
from sot_tui.agents.installed import AgentUnavailable, find_installed_program
from sot_tui.base import paths
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.terminals.environment import agent_accounts, agent_shell
from sot_tui.git.shell import agent_call, running, variables
from sot_tui.history.files import TranscriptArchive
from tests.shell.test_variables import only_bash

BY_FOLDER = (
    'claude() { case $PWD in */shop) CLAUDE_CONFIG_DIR=~/team command claude "$@";; *) command claude "$@";; esac; }',
    "function claude; switch $PWD; case '*/shop'; set -fx CLAUDE_CONFIG_DIR ~/team; end; command claude $argv; end",
)
WRAPPED = (
    'claude() { CLAUDE_CONFIG_DIR=~/team jail claude "$@"; }',
    "function claude; CLAUDE_CONFIG_DIR=~/team jail claude $argv; end",
)


@pytest.mark.slow
def test_alias_adds_its_arguments_and_yields_to_a_chosen_mode(user):
    user.set_start_up("alias claude='claude --model opus --dangerously-skip-permissions'")
    assert user.start()[0].startswith("--model opus --dangerously-skip-permissions --session-id")
    assert user.start(arguments=("--permission-mode", "plan"))[0].startswith("--model opus --permission-mode plan --")


@pytest.mark.slow
def test_function_chooses_the_account_unless_the_user_names_one(user):
    user.set_start_up(*BY_FOLDER)
    assert not user.ask().call.script
    assert user.start()[1]["CLAUDE_CONFIG_DIR"] == f"{user.home}/team"
    assert "CLAUDE_CONFIG_DIR" not in user.start(account="default")[1]


@pytest.mark.slow
def test_function_with_a_wrapper_runs_in_the_shell(user):
    user.write_program("bin/jail", 'JAILED=yes$JAILED exec "$@"')
    user.set_start_up(*WRAPPED)
    user.write_program("tools/node_modules/.bin/claude", (user.home / "bin/claude").read_text())
    (user.home / "bin/claude").unlink()
    user.environ["PATH"] += f":{user.home}/tools/node_modules/.bin"
    assert find_installed_program(catalog.DEFAULT, user.ask().variables.environ)  # as a plan looks for it
    arguments, environ = user.start(arguments=("--name", "it's $HOME \\"))
    assert (environ["JAILED"], environ["CLAUDE_CONFIG_DIR"]) == ("yes", f"{user.home}/team")
    assert arguments.startswith("--name it's $HOME \\")
    with pytest.raises(AgentUnavailable, match="sets CLAUDE_CONFIG_DIR itself"):
        user.start(account="default")


@pytest.mark.parametrize("user", ["bash", "zsh"], indirect=True)
@pytest.mark.parametrize(
    ("definition", "program", "is_wrapped", "needs_shell"),
    [
        ("alias claude=~/other/claude", "other/claude", False, False),
        ("""claude() { A=1 "$HOME/other/claude" --verbose "$@"; }""", "other/claude", False, False),
        ("""alias claude='env -u B A="x y" claude'""", "", False, False),
        ("""claude() { command claude "$@"; echo done; }""", "", False, True),
        ("""claude() { command claude "$@" 2>>~/log; }""", "", False, True),
        (
            """claude() { if [ "$1" = mcp ]; then command claude "$@"; else A=1 command claude "$@"; fi; }""",
            "",
            False,
            True,
        ),
        ("alias claude='nice claude'", "", True, True),
        ("alias claude='docker run image'", "", True, True),
    ],
)
@pytest.mark.slow
def test_definition_is_reduced_to_variables_and_arguments_only_if_that_is_all(
    user, definition, program, is_wrapped, needs_shell
):
    user.write_program("other/claude", "touch ~/ran")
    user.write_program("bin/docker", "exit 1")
    user.set_start_up(definition)
    call = user.ask().call
    assert (call.program, call.is_wrapped) == (program and f"{user.home}/{program}", is_wrapped)
    assert bool(call.script) == needs_shell
    assert not (user.home / "ran").exists()


@pytest.mark.guard
@pytest.mark.shorten(running, TIME_LIMIT_SECS=120)
def test_function_that_names_the_program_by_its_path_calls_a_stand_in_instead(environ, tmp_path):
    (tmp_path / "claude").touch()
    call = agent_call.try_agent_call("claude", f'claude ()\n{{\n{tmp_path}/claude -x "$@"\n}}', environ)
    assert (call.program, call.arguments, call.script) == (f"{tmp_path}/claude", ("-x",), "")


@pytest.mark.parametrize(
    ("definition", "works", "is_wrapped", "needs_shell"),
    [
        ("alias claude='claude -x'", True, False, False),
        ("alias claude='claude -x'", False, True, True),
        ("alias claude='nice claude'", True, True, True),
        ("alias claude='/no/such/claude'", True, True, True),
        ("claude ()\n{\ncommand claude -x\n}", True, True, True),
        ('claude ()\n{\ncommand claude "$@"\necho done\n}', True, False, True),
        ('claude ()\n{\ncd /\ncommand claude "$@"\n}', True, False, True),
    ],
)
@pytest.mark.guard
@pytest.mark.shorten(running, TIME_LIMIT_SECS=120)
def test_shell_runs_a_definition_that_does_more_than_add_arguments(
    tmp_path, monkeypatch, definition, works, is_wrapped, needs_shell
):
    def call_stand_in(_argv, trial, _folder):
        seen = "".join(f"{name}={value}\0" for name, value in (trial | {"ADDED": "1"}).items())
        return [seen.encode(), b"-x\0--version\0", b""] if works else os.stat("/no/such/shell")

    environ = {"HOME": str(tmp_path), "PATH": "/bin", "PWD": "/", "SHELL": "/bin/bash"}
    monkeypatch.setattr(running, "read_parts", call_stand_in)
    call = agent_call.try_agent_call("claude", definition, environ)
    assert (call.is_wrapped, bool(call.script), call.program) == (is_wrapped, needs_shell, "")
    assert (call.arguments, call.environ) == ((("-x",), environ | {"ADDED": "1"}) if works else ((), environ))
    monkeypatch.setattr(variables, "_ask_shell", lambda *_: [b"", b"", b"", b"", definition.encode()])
    shell = agent_shell.read_agent_shell(get_current_comm_home(), environ, str(tmp_path), "claude")
    assert ("ADDED" in shell.call.environ) == (not is_wrapped)


@only_bash
def test_default_account_is_not_the_one_that_the_shell_has_set(user):
    team = {"CLAUDE_CONFIG_DIR": f"{user.home}/team"}
    assert user.start(variables=team)[1].items() >= team.items()
    assert "CLAUDE_CONFIG_DIR" not in user.start(variables=team, account="default")[1]
    assert agent_accounts.list_accounts(user.environ | team) == [("default", f"{user.home}/.claude")]


def test_account_folders_that_a_terminal_has_used_stay_searchable(tmp_path):
    home = get_current_comm_home()
    row = paths.row_folder(os.environ, "ws-gone")
    os.makedirs(row)
    for name in ("first", "second"):
        (tmp_path / name / "projects/shop").mkdir(parents=True)
        (tmp_path / name / f"projects/shop/{name}.jsonl").write_text("{}\n")
        conversations.store_reported_conversation_id(home, row, "claude", name, str(tmp_path / name))
    found = TranscriptArchive(home, os.environ).list_files()
    assert sorted(os.path.basename(file.path) for file in found) == ["first.jsonl", "second.jsonl"]


@pytest.mark.guard
def test_agents_program_stays_on_the_path_if_only_another_project_has_it(engine_environ, tmp_path):
    tools = tmp_path / "other/node_modules/.bin"
    tools.mkdir(parents=True)
    (tools / "claude").touch(0o700)
    (tools / "codex").touch(0o700)
    project = tmp_path / "shop"
    project.mkdir()
    environ = engine_environ | {"PATH": f"{tools}:/nowhere"}
    shell = agent_shell.read_agent_shell(get_current_comm_home(), environ, str(project), "claude")
    assert shell.call.environ["PATH"] == f"/nowhere:{tools}"
    shell = agent_shell.read_agent_shell(
        get_current_comm_home(), engine_environ | {"SHELL": "/bin/zsh"}, "shop", "claude"
    )
    assert (shell.notes, shell.failure) == ((), "")


@pytest.mark.guard
def test_user_is_told_if_the_shell_or_the_alias_cannot_be_tried(engine_environ, tmp_path, monkeypatch):
    def ask():
        return agent_shell.read_agent_shell(
            get_current_comm_home(), engine_environ | {"SHELL": "/bin/zsh"}, str(tmp_path), "claude"
        )

    monkeypatch.setattr(running, "read_parts", lambda *_: os.stat("/no/such/shell"))
    assert "aliases are not used" in ask().failure
    monkeypatch.setattr(variables, "_ask_shell", lambda *_: [b"", b"", b"", b"", b"alias claude='claude -x'"])
    Path(engine_environ["XDG_STATE_HOME"], "sot").touch()
    assert "Your alias or function claude is not used" in ask().notes[0]
