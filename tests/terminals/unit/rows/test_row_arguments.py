"""Extra arguments, permission modes and the newest conversation, at a start and at a resume."""

import json
import os
import shlex
import sqlite3
import time
from contextlib import closing
from copy import replace
from pathlib import Path

import pytest
from msgspec.structs import astuple

from sot_tui.agents import arguments, catalog, conversations, permission_modes, unreported_conversations
from sot_tui.base import paths
from sot_tui.base.errors import SotError
from sot_tui.comm.home import CommHome
from sot_tui.engine.terminals import launch
from sot_tui.engine.terminals.environment import agent_environment
from sot_tui.engine.terminals.environment.agent_shell import AgentShell
from sot_tui.engine.terminals.row import Row
from sot_tui.git import new_worktree
from sot_tui.spawn import start_defaults
from sot_tui.spawn.start_defaults import LastUsedAgentAndArguments
from tests.reviews.repos import repository

HERE = agent_environment.EngineLocations("/h/.sot-comm", "box", "", "/opt/sot/bin")
HOME = CommHome("/nowhere")
ID = "11111111-2222-4333-8444-555555555555"
OTHER = "99999999-2222-4333-8444-555555555555"
TRANSCRIPTS = {
    "claude": f".claude/projects/p/{ID}.jsonl",
    "codex": f".codex/sessions/2026/01/01/rollout-x-{ID}.jsonl",
    "gemini": f".gemini/tmp/p/chats/session-x-{ID[:8]}.jsonl",
    "copilot": f".copilot/session-state/{ID}/events.jsonl",
}


@pytest.fixture
def environ(private_folder):
    folder = private_folder / "bin"
    folder.mkdir()
    for name in catalog.BUILT_IN:
        write(folder / name, "#!/bin/sh\n").chmod(0o755)
    return {"PATH": str(folder), "HOME": str(private_folder / "home")}


def write(path, text, at=None):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    if at:
        os.utime(path, (at, at))
    return path


def row_of(agent, words=""):
    return Row("ws-api-1", "api", "api", "/src/api", 1, agent, "api-box", arguments=tuple(shlex.split(words)))


def line(launched):
    """Return the agent's arguments without the PATH that Codex is given."""
    words = launched.agent_argv[3:] if launched.agent_argv[0].endswith("codex") else launched.agent_argv[1:]
    return shlex.join(words).replace(launched.conversation or ID, "ID")


def resumed(environ, agent, words, *, recorded="", shown="", shown_later=False):
    row = row_of(agent, words)
    folder = paths.row_folder(environ, row.id)
    conversations.store_conversation_id(HOME, folder, agent, ID)
    if agent in TRANSCRIPTS:
        records = [{"permissionMode": recorded}] * bool(recorded) + [{"toolUseResult": {"permissionMode": "auto"}}]
        at = time.time() + (-100 if shown_later else 100)
        write(Path(environ["HOME"], TRANSCRIPTS[agent]), "\n".join(map(json.dumps, records)), at)
    if shown:
        permission_modes.store_permission_mode(HOME.disk, folder, catalog.BUILT_IN[agent], shown)
    return line(launch.plan_launch(HOME, row, AgentShell.without_shell(environ), HERE, resumes=True))


@pytest.mark.parametrize(
    ("agent", "given", "first", "again"),
    [
        ("claude", "--model opus", "--model opus --session-id ID", "--model opus --resume ID"),
        ("claude", "--verbose hi", "--verbose hi --session-id ID", "--verbose --resume ID"),
        ("claude", "--add-dir a b -- -hi", "--add-dir a b --session-id ID -- -hi", "--add-dir a b --resume ID"),
        ("claude", "-c -w x --model=a", "-c -w x --model=a", "--model=a --resume ID"),
        ("claude", "--resume old --fork-session go", "--resume old --fork-session go", "--resume ID"),
        ("claude", "--system-prompt '- {id}'", None, "--system-prompt '- {id}' --resume ID"),
        ("codex", "-m a -s read-only -c approval_policy=never hi", None, "-m a resume ID"),
        ("codex", "resume --last -c a=b -i x.png", "resume --last -c a=b -i x.png", "-c a=b resume ID"),
        ("gemini", "-m a -i hi -r latest", "-m a -i hi -r latest", "-m a --resume ID"),
        ("copilot", "--plan --model a -i hi", "--plan --model a -i hi --session-id ID", "--model a --resume=ID"),
        ("opencode", "--auto --prompt hi -c", "--auto --prompt hi -c", "--auto --session ID"),
        ("pi", "-nt @notes.md hi --thinking low", "-nt @notes.md hi --thinking low", "-nt --thinking low --session ID"),
    ],
)
def test_resume_repeats_no_prompt_or_choice_of_conversation(environ, agent, given, first, again):
    assert first in {
        None,
        line(launch.plan_launch(HOME, row_of(agent, given), AgentShell.without_shell(environ), HERE, resumes=False)),
    }
    assert resumed(environ, agent, given) == again


@pytest.mark.parametrize(
    ("agent", "given", "recorded", "shown", "shown_later", "expected"),
    [
        ("claude", "--permission-mode auto", "plan", "", False, "--permission-mode plan"),
        ("claude", "", "default", "", False, "--permission-mode default"),
        ("claude", "", "plan", "acceptEdits", True, "--permission-mode acceptEdits"),
        ("claude", "", "auto", "plan", False, "--permission-mode plan"),
        ("claude", "", "plan", "auto", False, "--permission-mode plan"),
        ("claude", "", "bypassPermissions", "", False, ""),
        ("claude", "", "--help", "", False, ""),
        ("claude", "--permission-mode plan", "", "", False, "--permission-mode plan"),
        (
            "claude",
            "--dangerously-skip-permissions",
            "plan",
            "",
            False,
            "--allow-dangerously-skip-permissions --permission-mode plan",
        ),
        ("gemini", "--yolo", "", "plan", False, "--approval-mode plan"),
        ("gemini", "-y", "", "yolo", False, "--approval-mode yolo"),
        ("gemini", "", "", "yolo", False, ""),
    ],
)
def test_resume_uses_the_last_mode(environ, agent, given, recorded, shown, shown_later, expected):
    found = resumed(environ, agent, given, recorded=recorded, shown=shown, shown_later=shown_later)
    assert found == f"{expected} --resume ID".strip()


def test_resume_keeps_the_conversations_mode_if_the_agent_file_sets_a_mode_and_prompt(environ):
    write(
        Path(catalog.custom_agents_folder(environ), "claude.toml"),
        'start = ["--permission-mode", "auto"]\nfirst_prompt = "hi"',
    )
    first = launch.plan_launch(HOME, row_of("claude"), AgentShell.without_shell(environ), HERE, resumes=False)
    assert line(first) == "--permission-mode auto --session-id ID hi"
    assert resumed(environ, "claude", "", recorded="plan") == "--permission-mode plan --resume ID hi"


@pytest.mark.parametrize(
    ("agent", "lines", "mode"),
    [
        ("claude", ["───", "❯", "───", "  my status line", "  ⏸ plan mode on (shift+tab to cycle)"], "plan"),
        ("claude", ["───", "❯", "───", "  ►► auto mode on (shift+tab to cycle)"], "auto"),
        ("claude", ["───", "  ⏵⏵ auto mode on", "───", "❯", "───"], None),
        ("gemini", ["───", " auto-accept edits Shift+Tab to plan", "▄▄▄", " >   Type", "▀▀▀", " ~/src"], "auto_edit"),
        ("gemini", [" YOLO Ctrl+Y", "▄▄▄", " > hi", "▀▀▀", " Shift+Tab to accept edits", "▄▄▄", " > a"], "default"),
    ],
)
def test_mode_is_read_only_from_the_footer_of_the_screen(agent, lines, mode):
    assert permission_modes.read_permission_mode_from_screen(catalog.BUILT_IN[agent], lines) == mode


@pytest.mark.parametrize(
    ("given", "has_server"), [("-m a", True), ("--add-dir /x", False), ("-s read-only resume x", False)]
)
def test_codex_runs_without_a_server_if_a_client_would_refuse_its_arguments(environ, given, has_server):
    words = launch.plan_launch(
        HOME, row_of("codex", given), AgentShell.without_shell(environ), HERE, resumes=False
    ).argv
    assert ("sot_tui.agents.doors.own_server" in words, "--no-daemon" in words) == (has_server, not has_server)


def test_opencode_row_does_not_use_the_background_service(environ):
    assert (
        line(launch.plan_launch(HOME, row_of("opencode"), AgentShell.without_shell(environ), HERE, resumes=False)) == ""
    )
    write(Path(environ["HOME"], "two/opencode"), "#!/bin/sh\necho '  --standalone  Run alone'\n").chmod(0o755)
    environ["PATH"] = f"{environ['HOME']}/two"
    assert (
        line(launch.plan_launch(HOME, row_of("opencode"), AgentShell.without_shell(environ), HERE, resumes=False))
        == "--standalone"
    )
    assert (
        line(
            launch.plan_launch(
                HOME, row_of("opencode", "--server u"), AgentShell.without_shell(environ), HERE, resumes=False
            )
        )
        == "--server u"
    )


@pytest.mark.parametrize(
    ("command", "agent"),
    [
        ("/opt/claude --model opus", "claude"),
        ("codex resume --last", "codex"),
        ("claude -p hi", "none"),
        ("claude --verbose mcp list", "none"),
        ("codex -m a exec hi", "none"),
        ("vim claude", "none"),
    ],
)
def test_command_that_starts_an_agent_is_recognised(command, agent):
    definition = arguments.find_interactive_agent_in_command(command.split(), catalog.BUILT_IN)
    assert (definition or catalog.SHELL).key == agent


@pytest.mark.parametrize(
    ("agent", "given", "is_refused"),
    [
        ("claude", "--model opus --verbose --add-dir=/x", False),
        ("claude", "hello", True),
        ("claude", "--model opus -- --hello", True),
        ("claude", "--new-switch hello", True),
        ("gemini", "--prompt-interactive=hello", True),
        ("gemini", "-yi=hello", True),
        ("opencode", "--prompt=hello", True),
    ],
)
def test_arguments_that_are_not_from_the_user_may_not_contain_a_prompt(agent, given, is_refused):
    table = catalog.BUILT_IN[agent]
    assert bool(arguments.find_agent_start_argument_error(table, given.split(), from_user=False)) == is_refused
    assert arguments.find_agent_start_argument_error(table, given.split(), from_user=True) is None


@pytest.mark.parametrize("word", ["a\0b", "\udcff", "x" * 40_000], ids=["nul", "not UTF-8", "long"])
def test_arguments_that_cannot_be_stored_are_refused(word):
    assert arguments.find_agent_start_argument_error(catalog.DEFAULT, [word], from_user=True)


def test_conversation_that_follows_a_clear_has_the_arguments_in_the_history(environ):
    launch.prepare_launch(
        HOME, row_of("claude", "--model opus hi"), AgentShell.without_shell(environ), HERE, resumes=False
    )
    folder = paths.row_folder(environ, "ws-api-1")
    conversations.store_reported_conversation_id(HOME, folder, "claude", ID)
    launch.prepare_launch(HOME, row_of("claude"), AgentShell.without_shell(environ), HERE, resumes=False)
    conversations.store_reported_conversation_id(HOME, folder, "claude", OTHER)
    assert conversations.read_last_used_extra_arguments(HOME, os.path.dirname(folder), "claude", ID) == (
        "--model",
        "opus",
    )
    assert conversations.read_last_used_extra_arguments(HOME, os.path.dirname(folder), "claude", OTHER) == ()


def test_worktree_uses_its_projects_defaults_and_a_damaged_file_is_kept(environ, tmp_path):
    write(tmp_path / "tree/.git", f"gitdir: {tmp_path}/api/.git/worktrees/tree\n")
    start_defaults.save_start_defaults(
        HOME, environ, f"{tmp_path}/api", "claude", ["--model", "a", "-c", "hi"], worktree=True
    )
    start_defaults.save_start_defaults(HOME, environ, f"{tmp_path}/tree", "codex", None)
    assert astuple(start_defaults.read_start_defaults(HOME, environ, f"{tmp_path}/tree"))[:3] == (
        "codex",
        {"claude": ("--model", "a")},
        True,
    )
    assert start_defaults.read_start_defaults(HOME, environ, f"{tmp_path}/web") == LastUsedAgentAndArguments(
        "", {}, False, False, (), ""
    )
    path = write(Path(paths.tui_state_folder(environ), "start-defaults.json"), "{")
    with pytest.raises(SotError, match="damaged"):
        start_defaults.save_start_defaults(HOME, environ, "/api", "claude", [])
    assert path.read_text() == "{"


def stored(environ, agent, name, at, folder="/src/api", said="hello"):
    """Store a conversation as that agent does."""
    home = Path(environ["HOME"])
    stamp = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(at))
    if agent == "gemini":
        project = write(home / ".gemini/tmp" / os.path.basename(folder) / ".project_root", folder).parent
        records = [
            {"sessionId": name, "startTime": stamp, "kind": "main"},
            {"type": "user", "content": [{"text": said}]},
        ]
        write(project / f"chats/session-{name}.jsonl", "\n".join(map(json.dumps, records)), at)
    elif agent == "pi":
        head = json.dumps({"id": name, "timestamp": stamp, "cwd": folder})
        write(home / f".pi/agent/sessions/-{folder.replace('/', '-')}--/x_{name}.jsonl", head, at)
    else:
        (home / ".local/share/opencode").mkdir(parents=True, exist_ok=True)
        with closing(sqlite3.connect(home / ".local/share/opencode/opencode.db")) as database, database:
            database.execute(
                "CREATE TABLE IF NOT EXISTS session_v2 (id, time_created, time_updated, directory, parent_id)"
            )
            database.execute("INSERT INTO session_v2 VALUES (?, ?, ?, ?, NULL)", (name, at * 1000, at * 1000, folder))


@pytest.mark.parametrize(
    ("agent", "mine", "farewell"),
    [("gemini", ID, "gemini --resume"), ("pi", ID, "pi --session"), ("opencode", "ses_1", "opencode -s")],
)
def test_unreported_conversation_is_the_one_named_at_exit_or_stored_and_never_the_newest(
    environ, agent, mine, farewell
):
    def last(stored_id="", screen=()):
        return unreported_conversations.find_last_conversation(
            catalog.BUILT_IN[agent], environ, "/src/api", stored_id, screen
        )

    stored(environ, agent, "earlier", 900)
    stored(environ, agent, mine, 1100)
    stored(environ, agent, "another-terminals", 1500)
    assert last() is None
    assert last("earlier") == "earlier"
    assert last("earlier", [f"To resume: {farewell} {mine}"]) == mine
    if agent == "gemini":
        stored(environ, agent, "empty", 1600, said="<session_context>")
        assert last("empty") == ""


def test_trust_is_not_passed_on_to_a_folder_that_is_only_named_like_a_worktree(environ, tmp_path):
    def is_trusted(folder):
        row = replace(row_of("codex"), root=str(folder))
        planned = launch.plan_launch(HOME, row, AgentShell.without_shell(environ), HERE, resumes=False)
        return "trust_level" in " ".join(planned.argv)

    repo = repository(tmp_path / "shop")
    write(Path(environ["HOME"], ".codex/config.toml"), f'projects."{repo}".trust_level = "trusted"')
    made = Path(new_worktree.create_worktree(str(repo), "tax").path)
    foreign = made.with_name("shop-wt-download")
    foreign.mkdir()
    assert (is_trusted(made), is_trusted(foreign)) == (True, False)
