"""How an agent is started in its vendor's sandbox, and what it would ask first. The live tests run the real ones."""

import json
import os
import tomllib
from copy import replace

import pytest

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.sandboxes.git_guard import remove_stale_cherry_pick
from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
from sot_tui.base.errors import RefusedError
from sot_tui.engine.terminals import launch, sandboxing
from sot_tui.engine.terminals.environment.agent_shell import AgentShell
from tests.planned.stand_ins import git, make_repository
from tests.terminals.unit.rows.test_row_arguments import HERE, HOME, row_of, write

pytestmark = pytest.mark.guard

CLAUDE = get_adapter("claude").load_sandbox()
CODEX = get_adapter("codex").load_sandbox()


@pytest.fixture
def environ(tmp_path):
    for name in ("claude", "codex", "gemini"):
        write(tmp_path / "bin" / name, "#!/bin/sh\n").chmod(0o755)
    (tmp_path / "home").mkdir()
    return {"PATH": f"{tmp_path}/bin", "HOME": f"{tmp_path}/home", "XDG_RUNTIME_DIR": os.environ["XDG_RUNTIME_DIR"]}


@pytest.fixture
def worktree(tmp_path):
    shop = make_repository(tmp_path / "shop", {"cart.py": "vat = 19\n"})
    folder = tmp_path / "worktrees/shop-wt-tax"
    git(shop, "worktree", "add", "-qb", "wt/tax", str(folder))
    write(shop / ".git/worktrees/shop-wt-tax/sot-tui-worktree", "base=main\n")
    return folder


def make_row(agent, folder, arguments):
    return replace(row_of(agent), root=str(folder), arguments=arguments)


def plan(environ, row):
    return launch.plan_launch(HOME, row, AgentShell.without_shell(environ), HERE, resumes=False)


def test_claude_gets_its_sandbox_and_our_hooks_in_the_settings_that_count(environ, worktree):
    started = plan(environ, make_row("claude", worktree, CLAUDE.apply(("--dangerously-skip-permissions", "-m", "x"))))
    option, text = started.argv[-2:]
    settings = json.loads(text)
    assert (option, started.environ[SANDBOX_VARIABLE]) == ("--settings", "1")
    assert settings["hooks"]["Stop"]
    assert settings["permissions"]["allow"] == [f"Read(/{worktree}/**)", f"Edit(/{worktree}/**)"]
    assert settings["sandbox"].items() >= {"enabled": True, "allowUnsandboxedCommands": False}.items()
    assert "spawn" not in str(settings["sandbox"]["excludedCommands"])
    assert "--dangerously-skip-permissions" not in started.argv


def test_agent_without_the_choice_gets_no_sandbox(environ, worktree):
    started = plan(environ | {SANDBOX_VARIABLE: "1"}, make_row("claude", worktree, ("--permission-mode", "dontAsk")))
    assert SANDBOX_VARIABLE not in started.environ
    assert list(json.loads(started.argv[started.argv.index("--settings") + 1])["sandbox"]) == ["excludedCommands"]


def test_codex_can_write_its_own_branch_but_no_hook_or_other_checkout(environ, worktree, tmp_path):
    common = tmp_path / "shop/.git"
    write(common / "worktrees/shop-wt-tax/commondir", environ["HOME"])  # an agent can write this file
    started = plan(environ, make_row("codex", worktree, CODEX.apply(())))
    *_, grant = (word for word in started.argv if ".writable_roots=" in word)
    root, *folders, cache = tomllib.loads(grant)["sandbox_workspace_write"]["writable_roots"]
    assert os.path.basename(os.path.normpath(f"{cache}/../..")) == "caches"
    opened = {os.path.relpath(path, common) for path in folders}
    assert (root, opened) == (
        str(worktree),
        {"objects", "worktrees/shop-wt-tax", "refs/heads/wt", "logs/refs/heads/wt"},
    )


@pytest.mark.parametrize("is_under_way", [False, True])
def test_cherry_pick_that_the_sandbox_left_is_removed_unless_it_is_under_way(worktree, tmp_path, is_under_way):
    mark = write(tmp_path / "shop/.git/worktrees/shop-wt-tax/CHERRY_PICK_HEAD", "a")
    if is_under_way:
        write(mark.with_name("MERGE_MSG"), "Round tax")
    remove_stale_cherry_pick(str(worktree))
    assert mark.exists() is is_under_way


@pytest.mark.e2e
def test_claudes_stop_hook_removes_the_cherry_pick_that_its_sandbox_left(machine, worktree, tmp_path, monkeypatch):
    mark = write(tmp_path / "shop/.git/worktrees/shop-wt-tax/CHERRY_PICK_HEAD", "a")
    monkeypatch.setenv(SANDBOX_VARIABLE, "1")
    monkeypatch.setenv("SOT_WORKSPACE_ROOT", str(worktree))
    machine.run("hook", "stop-gently", stdin_text="{}")
    assert not mark.exists()


@pytest.mark.parametrize(
    ("sandbox", "own", "from_function"),
    [
        (CLAUDE, ("--settings", "mine.json"), ()),
        (CLAUDE, (), ("--dangerously-skip-permissions",)),
        (CODEX, ("--add-dir", "/"), ()),
        (CODEX, (), ("--yolo",)),
    ],
)
def test_option_that_would_undo_the_sandbox_is_refused(sandbox, own, from_function):
    with pytest.raises(RefusedError, match="cannot be combined"):
        sandbox.apply(own, from_function)


def test_placeholders_of_a_killed_sandbox_are_removed_and_nothing_else(worktree):
    for name, text, mode in (
        (".bashrc", "", 0o444),
        (".claude/hooks", "", 0o444),
        (".keep", "", 0o644),
        (".env", "A", 0o444),
    ):
        write(worktree / name, text).chmod(mode)
    site = sandboxing.find_sandbox_site(make_row("claude", worktree, ()))
    sandboxing.create_writable_folders(site)
    CLAUDE.prepare(site, {})
    assert git(worktree, "status", "--porcelain", "-uall").split() == ["??", ".env", "??", ".keep"]


@pytest.mark.parametrize(
    ("sandbox", "script", "cause"),
    [
        (CLAUDE, "echo Usage: claude", "upgrade it"),
        (CLAUDE, """[ $2 = --help ] && echo claude sandbox || echo '{"unavailableReason": "no socat"}'""", "no socat"),
        (CLAUDE, """[ $2 = --help ] && echo claude sandbox || echo '{"enabled": true}'""", "switch off a part"),
        (CODEX, "echo bwrap: no namespaces >&2; exit 1", "no namespaces"),
        (CODEX, "true", "could not write in its own folder"),
        (CODEX, ": >inside; : >../outside", "where it was forbidden"),
    ],
)
def test_sandbox_that_does_not_work_says_why(environ, tmp_path, sandbox, script, cause):
    program = write(tmp_path / "bin/claude", f"#!/bin/sh\n{script}\n")
    with pytest.raises(RefusedError, match=cause):
        sandbox.try_out(str(program), environ, "/r")


@pytest.mark.parametrize(
    ("answers", "is_trusted", "is_passed_on"),
    [
        ({"/r": "TRUST_FOLDER"}, True, True),
        ({"/r/sub": "TRUST_PARENT"}, True, True),
        ({"/r": "TRUST_FOLDER", "/w": "DO_NOT_TRUST"}, True, False),
        ({"/": "TRUST_FOLDER", "/r": "DO_NOT_TRUST"}, False, False),
        ({"/re": "TRUST_FOLDER"}, False, False),
        ([], None, False),
    ],
)
def test_gemini_gets_only_the_trust_that_the_user_gave(environ, tmp_path, answers, is_trusted, is_passed_on):
    write(tmp_path / "home/.gemini/trustedFolders.json", json.dumps(answers))
    gemini = get_adapter("gemini")
    assert gemini.trusts_folder(environ, "/r") is is_trusted
    assert bool(gemini.pass_on_trust(environ, "/r", ["/w/x"])) is is_passed_on


def test_claude_asks_about_a_projects_mcp_server_until_it_is_answered(environ, tmp_path):
    find_question = get_adapter("claude").find_first_question
    write(tmp_path / "shop/.mcp.json", '{"mcpServers": {"db": {}}}')
    assert find_question(environ, f"{tmp_path}/shop").endswith("MCP server db")
    write(tmp_path / "shop/.claude/settings.local.json", '{"disabledMcpjsonServers": ["db"]}')
    assert find_question(environ, f"{tmp_path}/shop") == ""


def test_codex_asks_about_hooks_until_they_are_reviewed(environ, tmp_path):
    find_question = get_adapter("codex").find_first_question
    hooks = write(tmp_path / "home/.codex/hooks.json", '{"hooks": {"PostToolUse": [{}]}}')
    assert "review its new hooks" in find_question(environ, "/r")
    write(tmp_path / "home/.codex/config.toml", f'[hooks.state."{hooks}:post_tool_use:0:0"]\ntrusted_hash = "a"')
    assert find_question(environ, "/r") == ""
