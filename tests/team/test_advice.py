"""What an agent is told at its start, by `ask`, and when its sandbox stops a command."""

import os
import tomllib
from pathlib import Path

import pytest

from sot_tui import cli
from sot_tui.agents import catalog
from sot_tui.agents.adapters import codex_instructions
from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
from sot_tui.base import program
from sot_tui.hooks.briefing import build_greeting
from tests.planned.stand_ins import git, make_repository


@pytest.mark.parametrize(("agent", "escalates"), [("claude", False), ("codex", True), ("pi", False)])
def test_greeting_has_the_address_and_only_the_advice_for_its_program(agent, escalates):
    text = build_greeting(catalog.BUILT_IN[agent], os.environ, "shop-box")
    assert text.startswith("You are @shop-box, ")
    assert all(verb in text for verb in ("list`", "send @", "ask @", "answer ID", "poll", "plan -"))
    assert ("escalated" in text) is escalates
    assert text.count("read it with") == 1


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
        ({"CODEX_THREAD_ID": "t"}, ["poll"], "sot-tui: ", "poll` again with escalated permissions"),
        ({"CODEX_THREAD_ID": "t"}, ["send", "@vat", "hi"], "FAILED -> @vat: ", "with escalated permissions"),
        ({"CODEX_THREAD_ID": "t"}, ["context"], "sot-tui: ", "with escalated permissions"),
        ({"CODEX_THREAD_ID": "t"}, ["show", "@vat"], "sot-tui: ", "with escalated permissions"),
        ({"CLAUDECODE": "1"}, ["plan", "-"], "sot-tui: ", "again outside the sandbox"),
        ({SANDBOX_VARIABLE: "1"}, ["send", "@vat", "hi"], "FAILED -> @vat: ", "again, alone in its own call"),
        ({SANDBOX_VARIABLE: "1"}, ["send", "@vat", "--file", "x"], "FAILED -> @vat: ", "the option --file"),
    ],
)
@pytest.mark.usefixtures("trusted_installation")
def test_command_in_a_sandbox_names_the_sandbox_as_its_one_cause(
    monkeypatch, capfd, variables, arguments, start, advice
):
    for name, value in {**variables, "SOT_WORKSPACE_ID": "ws-1", "SOT_WORKSPACE_ROOT": "/shop"}.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(program, "stable_executable_path", lambda _: "/opt/bin/sot-tui")
    monkeypatch.setattr(os, "access", lambda _, mode, **__: mode != os.W_OK)
    assert cli.main(arguments) == 1
    output, error = capfd.readouterr()
    (line,) = error.splitlines()
    assert (output, line.startswith(start), "sandbox" in line, advice in line) == ("", True, True, True)


@pytest.mark.guard
def test_agents_command_starts_no_program_from_its_workspace(monkeypatch):
    monkeypatch.setenv("CLAUDECODE", "1")
    monkeypatch.setenv("SOT_WORKSPACE_ROOT", "/shop")
    monkeypatch.setenv("PATH", "/shop/.venv/bin:bin:/usr/bin")
    cli.main(["show", "@nobody"])
    assert os.environ["PATH"] == "/usr/bin"
