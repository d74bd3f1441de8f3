"""What an agent is told at its start, by `ask`, and when its sandbox stops a command."""

import os
import tomllib
from pathlib import Path

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.adapters import codex_instructions
from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
from sot_tui.agents.talk.tools import TOOLS_VARIABLE
from sot_tui.cli import dispatch
from sot_tui.hooks.briefing import build_greeting
from tests.planned.stand_ins import git, make_repository
from tests.support.approvals import approve_commands


@pytest.mark.parametrize("agent", ["claude", "codex", "pi"])
def test_greeting_has_the_address_and_the_commands(agent):
    text = build_greeting(catalog.BUILT_IN[agent], os.environ, "shop-box")
    assert text.startswith("You are @shop-box, ")
    assert all(verb in text for verb in ("list`", "send @", "ask @", "answer ID", "poll", "plan -"))
    assert text.count("read it with") == 1


def test_greeting_of_an_agent_with_tools_names_no_command():
    text = build_greeting(catalog.DEFAULT, {**os.environ, TOOLS_VARIABLE: "1"}, "shop-box")
    assert ("tools of the server sot" in text, "SITREP:" in text, "`sot-tui" in text) == (True, True, False)


def test_greeting_names_the_projects_check_once_the_user_has_approved_it(tmp_path):
    shop = make_repository(tmp_path / "shop", {"cart.py": ""})
    environ = {**os.environ, "SOT_WORKSPACE_ROOT": str(shop)}
    git(shop, "config", "sot-tui.check", "make test")
    assert "make test" not in build_greeting(catalog.DEFAULT, environ, "ann")
    approve_commands(shop)
    assert "`make test`" in build_greeting(catalog.DEFAULT, environ, "ann")


def test_greeting_in_a_worktree_says_how_to_do_without_the_stash(tmp_path, monkeypatch):
    claude = catalog.BUILT_IN["claude"]
    shop = make_repository(tmp_path / "shop", {"api/cart.py": ""})
    git(shop, "worktree", "add", "-q", "../tax")
    monkeypatch.chdir(tmp_path / "tax/api")
    assert "git archive" in build_greeting(claude, os.environ, "ann")
    assert "git archive" not in build_greeting(claude, {**os.environ, "SOT_WORKSPACE_ROOT": str(shop)}, "ann")


def read_instructions(folder, *arguments):
    added = codex_instructions.build_arguments(os.environ, str(folder), arguments, "Ours.")
    return tomllib.loads(added[1])["developer_instructions"] if added else None


@pytest.mark.parametrize("assignment", ["developer_instructions=Be brief.", 'developer_instructions="Be brief."'])
def test_codex_keeps_the_instructions_in_its_arguments(tmp_path, assignment):
    assert read_instructions(tmp_path, "-c", assignment) == "Be brief.\n\nOurs."


@pytest.mark.guard
def test_codex_gets_a_projects_instructions_from_us_only_once_the_project_is_trusted(tmp_path):
    for name in (".git", ".codex", "api"):
        (tmp_path / name).mkdir()
    (tmp_path / ".codex/config.toml").write_text('developer_instructions = "Use tabs."')
    assert read_instructions(tmp_path / "api") is None
    (Path.home() / ".codex").mkdir()
    (Path.home() / ".codex/config.toml").write_text(f'[projects."{tmp_path}"]\ntrust_level = "trusted"\n')
    assert read_instructions(tmp_path / "api") == "Use tabs.\n\nOurs."


@pytest.mark.parametrize(
    ("variables", "arguments", "start", "advice"),
    [
        ({"CODEX_THREAD_ID": "t"}, ["poll"], "sot-tui: ", "sandbox. Run it again outside"),
        ({"CODEX_THREAD_ID": "t", TOOLS_VARIABLE: "1"}, ["poll"], "sot-tui: ", "Call the sot tool poll"),
        ({"CODEX_THREAD_ID": "t"}, ["send", "@vat", "hi"], "FAILED -> @vat: ", "again outside the sandbox"),
        ({"CODEX_THREAD_ID": "t", TOOLS_VARIABLE: "1"}, ["context"], "sot-tui: ", "sandbox. Run it again outside"),
        ({"CODEX_THREAD_ID": "t"}, ["show", "@vat"], "sot-tui: ", "again outside the sandbox"),
        ({"CLAUDECODE": "1"}, ["plan", "-"], "sot-tui: ", "again outside the sandbox"),
        ({SANDBOX_VARIABLE: "1"}, ["send", "@vat", "hi"], "FAILED -> @vat: ", "sandbox. Tell your user"),
    ],
)
def test_command_in_a_sandbox_names_the_sandbox_as_its_one_cause(
    monkeypatch, capfd, variables, arguments, start, advice
):
    for name, value in {**variables, "SOT_WORKSPACE_ID": "ws-1", "SOT_WORKSPACE_ROOT": "/shop"}.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(os, "access", lambda _, mode, **__: mode != os.W_OK)
    assert dispatch.main(arguments) == 1
    output, error = capfd.readouterr()
    (line,) = error.splitlines()
    assert (output, line.startswith(start), "sandbox" in line, advice in line) == ("", True, True, True)


@pytest.mark.guard
def test_agents_poll_starts_no_program_from_its_workspace(monkeypatch):
    monkeypatch.setenv("CLAUDECODE", "1")
    monkeypatch.setenv("SOT_WORKSPACE_ROOT", "/shop")
    monkeypatch.setenv("PATH", "/shop/.venv/bin:bin:/usr/bin")
    dispatch.main(["poll"])
    assert os.environ["PATH"] == "/usr/bin"
