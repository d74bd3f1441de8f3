"""The user's rules against reading or editing a file also cover the copies that we make of it."""

import json
import os
import tomllib
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents.denied_paths import list_denied_paths
from sot_tui.engine.terminals.environment.deny_rules import add_deny_rules, are_lost_with_server
from sot_tui.git import ignored_files, side_folders
from sot_tui.servers import secrets
from tests.worktrees.linked import tree, write_files

__all__ = ["tree"]
pytestmark = pytest.mark.guard

PROFILE = 'default_permissions = "mine"\n[permissions.mine]\nextends = ":workspace"\n[permissions.mine.filesystem]\n'
USER = "~/.claude/settings.json"
LOCAL = ".claude/settings.local.json"


@pytest.fixture(autouse=True)
def _project(tree):
    """Give both checkouts an ignored `.env` that is copied, and a few other files."""
    tree.configure(copy=".env")
    for top in (tree.shop.top, tree.folder):
        write_files(top, {".gitignore": ".env\n", "keys/a.pem": "", "keys/public.pem": ""})
    write_files(tree.shop.top, {".env": "KEY=1"})


def write(tree, name, content):
    text = content if isinstance(content, str) else json.dumps(content)
    text = text.replace("MAIN", tree.main).replace("PARENT", str(tree.shop.parent))
    write_files(tree.shop.top, {os.path.expanduser(name): text})


def deny(*rules):
    return {"permissions": {"deny": rules}}


def start(tree, agent, setup=(), options=(), folder=None):
    row = SimpleNamespace(agent=agent, root=folder or tree.path, cwd=folder or tree.path)
    return add_deny_rules(setup, row, options, os.environ)


def list_own_rules(tree, kind="deny"):
    """Return the rules that Claude Code is given about its own worktree."""
    settings = json.loads(start(tree, "claude", ("--settings", '{"hooks": {}}'))[1])
    assert "hooks" in settings
    rules = settings.get("permissions", {}).get(kind, ())
    return [rule.replace(f"/{tree.path}/", "") for rule in rules if f"{tree.path}/" in rule]


@pytest.mark.parametrize(
    ("file", "content", "expected"),
    [
        (USER, deny("Read(/MAIN/.env)", "Bash(rm *)"), ["Read(.env)"]),
        (USER, deny("Edit(/PARENT/*/keys/**)"), ["Edit(keys/**)"]),
        (USER, deny("Read(/MAIN/**/*.pem)"), ["Read(**/*.pem)"]),
        (USER, deny("Read(**/*.pem)", "Read(/keys)", "Read(/PARENT/other/.env)", "Edit(/MAIN/missing)"), []),
        (USER, deny("Edit(/MAIN/**)"), ["Edit(.env)"]),
        (USER, {"sandbox": {"filesystem": {"denyRead": ["MAIN/keys"]}}}, ["Read(keys)"]),
        (USER, "{", ["Edit(.env)", "Read(.env)"]),
        (USER, "", []),
        (LOCAL, deny("Read(/keys)"), ["Read(keys)"]),
        (LOCAL, deny("Read(*.pem)", "Read(!public.pem)"), []),
        (".claude/settings.json", deny("Read(./keys/a.pem)"), ["Read(keys/a.pem)"]),
    ],
)
def test_claude_code_gets_the_main_checkouts_rules_for_its_worktree(tree, file, content, expected):
    write(tree, file, content)
    assert list_own_rules(tree) == expected


def test_rule_that_asks_still_asks(tree):
    write(tree, USER, {"permissions": {"ask": ["Edit(/MAIN/keys)"]}})
    assert list_own_rules(tree, "ask") == ["Edit(keys)"]
    assert not list_own_rules(tree)


def test_agent_in_the_main_checkout_may_not_read_the_copies_either(tree):
    write(tree, USER, deny("Read(./.env)"))
    rules = json.loads(start(tree, "claude", ("--settings", "{}"), folder=tree.main)[1])["permissions"]["deny"]
    assert f"Read(/{tree.folder.parent}/shop-wt-*/.env)" in rules
    assert f"Read(/{side_folders.get_path(side_folders.SCRATCH, f'{tree.main}/.git')}/work/*/.env)" in rules


def test_users_own_settings_option_is_not_replaced(tree):
    argv = start(tree, "claude", options=("--settings", json.dumps(deny(f"Read(/{tree.main}/.env)"))))
    rule = f"Read(/{tree.path}/.env)"
    assert "--settings" not in argv
    assert f"--disallowedTools={rule}" in argv
    assert rule in json.loads(argv[argv.index("--managed-settings") + 1])["permissions"]["deny"]


def test_codex_gets_the_copies_in_the_users_own_profile(tree):
    assert not start(tree, "codex")
    write(tree, "~/.codex/config.toml", PROFILE + '"MAIN/.env" = "deny"')
    assert not ignored_files.copy_project_files(tree.main, tree.path)
    _, override = start(tree, "codex", options=("-c", 'permissions.mine.filesystem={"/vault"="deny"}'))
    entries = tomllib.loads(override)["permissions"]["mine"]["filesystem"]
    assert entries[f"{tree.path}/.env"] == entries["/vault"] == "deny"


def test_codex_runs_without_the_server_that_would_drop_its_profile(tree):
    row = SimpleNamespace(agent="codex", root=tree.path, cwd=tree.path)
    write(tree, "~/.codex/config.toml", PROFILE + '"/opt" = "write"')
    assert not are_lost_with_server(row, (), os.environ)
    write(tree, "~/.codex/config.toml", PROFILE + '"MAIN/.env" = "deny"')
    assert are_lost_with_server(row, (), os.environ)


@pytest.mark.parametrize(
    ("file", "content"),
    [
        (".codex/config.toml", PROFILE + '":workspace_roots" = {".env" = "deny"}'),
        ("~/.codex/config.toml", 'permissions.filesystem.deny_read = ["MAIN/.env"]'),
        ("~/.codex/config.toml", "[broken"),
    ],
)
def test_file_whose_rule_cannot_follow_it_is_not_copied(tree, file, content):
    write(tree, file, content)
    (error,) = ignored_files.copy_project_files(tree.main, tree.path)
    assert "not copied" in error
    assert not (tree.folder / ".env").exists()


def test_denied_file_goes_to_a_server_only_if_a_committed_rule_goes_with_it(tree):
    write(tree, USER, deny("Read(/MAIN/.env)"))
    assert secrets.list_copied_files(tree.main).others == (".env",)
    write(tree, ".claude/settings.json", deny("Read(./.env)"))
    tree.shop.sh("git add .claude; git commit -qm Deny")
    assert secrets.list_copied_files(tree.main).sendable == (".env",)


def test_denied_paths_are_found_in_both_checkouts_and_searched_nowhere_else(tree):
    home = Path(os.environ["HOME"]).resolve()
    write_files(home, {".aws/config": "", "deep/below/b.pem": "", "vault/key": "", "vault/tools/bin": ""})
    sandbox = {"filesystem": {"denyRead": ["~/vault"], "allowRead": ["~/vault/tools"]}}
    rules = deny("Read(~/.aws/**)", "Read(*.pem)", "Read(!public.pem)", "Read(~/**/b.pem)", "Read(/usr)", "Edit(keys)")
    write(tree, USER, rules | {"sandbox": sandbox})
    write(tree, "~/.codex/config.toml", PROFILE + '"MAIN/.env" = "deny"')
    tree.write({".env": ""})
    in_checkouts = {f"{top}/{name}" for top in (tree.main, tree.path) for name in (".env", "keys/a.pem")}
    assert set(list_denied_paths(os.environ, tree.main, tree.path)) == {
        f"{home}/.aws",
        f"{home}/vault/key",
        *in_checkouts,
    }
