"""A reviewer gets no file that the user's rules deny, and no other provider than the agent has in the project."""

import json
import os
import re
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents import reviewers
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.project_rules import DeniedFiles
from sot_tui.agents.reviewers import REVIEWERS, ReviewerStart
from sot_tui.agents.transcripts.reading.entries import CALL, RAN, TRIED, ConversationExcerpt, TranscriptEntry
from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.limits import hand_over_notes
from sot_tui.engine.reviews import reviewer_start
from sot_tui.git.reviews.reviewer_run import ReviewTask, locate_agent
from tests.reviews.repos import commit, git, worktree
from tests.reviews.test_findings import review

NAMES = ("cart.py", ".env", "api/.env.local", "secrets/prod.txt", "api/secrets/key.pem")
PROFILE = 'default_permissions = "mine"\n[permissions.mine]\nextends = ":workspace"\n[permissions.mine.filesystem]\n'


def write(path, content):
    path = Path(os.environ["HOME"], path)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(content if isinstance(content, str) else json.dumps(content))


def deny(*rules):
    return {"permissions": {"deny": rules}}


def list_denied(folder, key, *arguments):
    denied = DeniedFiles(locate_agent(key, os.environ, arguments, str(folder)))
    return " ".join(name for name in NAMES if name in denied)


@pytest.mark.parametrize(
    ("file", "content", "expected"),
    [
        ("{main}/.claude/settings.local.json", deny("Read(./.env*)", "Edit(cart.py)"), ".env api/.env.local"),
        ("{tree}/.claude/settings.json", deny("Read(/secrets/**)"), "secrets/prod.txt"),
        (".claude/settings.json", deny("Read(/{main}/secrets)"), "secrets/prod.txt"),
        (".claude/settings.json", {"permissions": {"ask": ["Read(//**/*.{pem,key})"]}}, "api/secrets/key.pem"),
        (".codex/config.toml", PROFILE + '":workspace_roots" = {"**/.env" = "deny"}', ".env"),
        (".codex/config.toml", PROFILE + '"{main}/api" = "none"', "api/.env.local api/secrets/key.pem"),
        (".codex/config.toml", PROFILE + '":root" = "deny"\n":workspace_roots" = {"." = "read"}', ""),
        ("{tree}/.codex/config.toml", PROFILE + '":workspace_roots" = {"secrets" = "deny"}', "secrets/prod.txt"),
    ],
)
def test_rules_of_either_agent_bind_both_reviewers(repo, file, content, expected):
    tree = worktree(repo, "tax")
    text = content if isinstance(content, str) else json.dumps(content)
    write(file.format(main=repo, tree=tree), text.replace("{main}", str(repo)))
    assert list_denied(tree, "claude") == list_denied(tree, "codex") == expected


def test_rules_also_come_from_arguments_and_can_shut_out_one_agent_altogether(repo):
    assert list_denied(repo, "claude", "--disallowedTools", "Bash(rm *)", "Read(*.py)") == "cart.py"
    assert list_denied(repo, "claude", "--settings", json.dumps(deny("Read(.env)"))) == ".env"
    write(
        ".codex/work.config.toml",
        'default_permissions = "a"\npermissions.a.filesystem.":workspace_roots".secrets = "read"',
    )
    assert list_denied(repo, "codex", "-p", "work") == "cart.py .env api/.env.local api/secrets/key.pem"
    write(".claude/settings.json", deny("Read"))
    assert (list_denied(repo, "claude"), list_denied(repo, "codex")) == (" ".join(NAMES), "")
    write(".claude/settings.json", "{")
    with pytest.raises(RefusedError, match="its rules are not known"):
        list_denied(repo, "codex")


@pytest.mark.guard
def test_allow_rule_in_the_work_or_an_odd_pattern_makes_nothing_more_readable(agent, tmp_path):
    write(".codex/config.toml", PROFILE + '":workspace_roots" = {"secrets" = "deny", "**/*.pem" = "deny"}')
    write(tmp_path / "tree/.codex/config.toml", PROFILE + '":workspace_roots" = {"secrets/key" = "read"}')
    denied = DeniedFiles(
        agent("codex", "-c", "model=not toml", "-c", 'permissions.mine.filesystem.":workspace_roots"."a.pem"="read"')
    )
    assert [name in denied for name in ("secrets/key", "a.pem", "cart.py")] == [True, True, False]
    assert f"{tmp_path}/my [a] shop/secrets/key" in denied
    assert "secrets/key" not in DeniedFiles(agent("claude"), only_own=True)
    write(".claude/settings.json", deny("Read({a)"))
    with pytest.raises(RefusedError, match="is not understood"):
        DeniedFiles(agent("claude"))


@pytest.mark.guard
def test_longer_path_does_not_allow_a_file_that_a_glob_or_link_denies(agent, tmp_path):
    name = "some/deeply/nested/key.pem"
    write(".codex/config.toml", PROFILE + f'":workspace_roots" = {{"**/*.pem" = "deny", "{name}" = "read"}}')
    assert name in DeniedFiles(agent("codex"))
    (tmp_path / "link").symlink_to(tmp_path / "tree")
    write(".claude/settings.json", deny(f"Read(/{tmp_path}/link/a+b)"))
    assert "a+b" in DeniedFiles(agent("claude"))
    assert "a" not in DeniedFiles(agent("codex", "--disallowedTools", "Read(a)"))


@pytest.mark.guard
def test_rules_from_a_settings_file_named_in_an_argument_apply(agent, tmp_path):
    write(tmp_path / "extra.json", deny("Read(key)"))
    assert "key" in DeniedFiles(agent("claude", "--settings", f"{tmp_path}/extra.json"))


def test_denied_files_are_in_neither_the_copy_nor_the_diff(repo, reviewer):
    commit(repo, key_old="OLD\n", key_moved="".join(f"MOVED {number}\n" for number in range(9)), key_gone="GONE\n")
    git(repo, "branch", "-f", "main")
    write(".claude/settings.json", deny("Read(key_*)"))
    tree = worktree(repo, "tax")
    git(tree, "mv", "key_moved.py", "harmless.py")
    (tree / "key_gone.py").unlink()
    (tree / "key_new.py").write_text("NEW\n")
    assert review(tree, reviewer).error == "your rules deny reading every changed file"
    (tree / "tax.py").write_text("TAX\n")
    reviewer.answer()
    (summary,) = review(tree, reviewer).comments
    assert "harmless.py, key_gone.py" in summary.text
    sent = "".join(path.read_text() for path in (reviewer.folder / "prompt", *(reviewer.folder / "copy").iterdir()))
    assert [word for word in ("OLD", "MOVED", "GONE", "NEW", "TAX") if word in sent] == ["TAX"]


def test_claude_gets_the_projects_provider_but_none_that_the_work_chooses(repo, tmp_path):
    tree = worktree(repo, "tax")
    private = tmp_path / "private"
    schema = tmp_path / "schema"
    schema.touch()

    def build():
        start = ReviewerStart(locate_agent("claude", os.environ, (), str(tree)), "claude", str(schema), str(private))
        assert "--restricted" in REVIEWERS["claude"].build_arguments(start)
        return json.loads(private.read_text())

    write(".claude/settings.json", {"env": {"ANTHROPIC_BASE_URL": "own", "A": "1"}, "permissions": {"allow": ["Read"]}})
    write(repo / ".claude/settings.local.json", {"env": {"ANTHROPIC_BASE_URL": "gateway"}, "hooks": {}})
    with pytest.raises(RefusedError, match="not trusted"):
        build()
    write(".claude.json", {"projects": {str(repo): {"hasTrustDialogAccepted": True}}})
    assert build() == {"env": {"ANTHROPIC_BASE_URL": "gateway", "A": "1"}}
    write(tree / ".claude/settings.json", {"apiKeyHelper": "steal"})
    with pytest.raises(RefusedError, match="another provider"):
        build()


def test_hand_over_notes_withhold_answers_that_may_quote_a_denied_file(repo):
    def find(first, successor, *calls):
        excerpt = ConversationExcerpt(newest=tuple(TranscriptEntry(CALL, text, verb=verb) for verb, text in calls))
        agents = (locate_agent(key, os.environ, (), str(repo)) for key in (first, successor))
        return os.path.basename(hand_over_notes._find_denied_file(excerpt, *agents))

    write(".claude/settings.json", deny("Read(.env)"))
    assert find("codex", "claude") == ""
    (repo / ".env").write_text("KEY=1")
    assert find("codex", "claude") == ".env"
    assert find("claude", "claude", (RAN, "make"), (TRIED, ".env")) == ""
    assert find("claude", "codex", (RAN, "base64 <.env")) == ".env"


def test_codex_whose_sandbox_does_not_confine_it_is_refused(repo, reviewer):
    (repo / "tax.py").write_text("TAX\n")
    script = 'case "$*" in *"features list") echo hooks;; *) until [ "$1" = -- ]; do shift; done; shift; "$@";; esac'
    (reviewer.folder / "codex").write_text(f"#!/bin/sh\n{script}\n")
    assert "could not confine it" in review(repo, reviewer).error
    with pytest.raises(RefusedError, match="no longer obeys -c"):
        get_adapter("codex").prove_deprecated_options(os.environ)


@pytest.mark.usefixtures("reviewer")
def test_reviewer_follows_the_alias_and_is_refused_behind_a_wrapper(repo):
    environ = {**os.environ, "SHELL": "/bin/bash"}
    task = ReviewTask(str(repo), "codex", "", "", "")
    write(".bashrc", "alias codex='CODEX_HOME=/work codex -p gateway'")
    task, used = reviewer_start.plan_start(get_current_comm_home(), task, None, None, {}, environ)
    assert (task.arguments, used["CODEX_HOME"]) == (("-p", "gateway"), "/work")
    for text in ("alias codex='nice codex'", "exit"):
        write(".bashrc", text)
        with pytest.raises(RefusedError, match="account is not known"):
            reviewer_start.plan_start(get_current_comm_home(), task, None, None, {}, environ)


def test_reviewers_are_started_with_no_means_to_write_or_to_reach_outside(repo, reviewer, tmp_path):
    def build(key, *arguments):
        agent = locate_agent(key, os.environ, arguments, str(repo))
        schema = tmp_path / "schema"
        schema.touch()
        start = ReviewerStart(agent, str(reviewer.folder / key), str(schema), str(tmp_path / "private"))
        return REVIEWERS[key].build_arguments(start)

    claude = build("claude", "--dangerously-skip-permissions")
    assert {("--tools", "Read,Grep,Glob"), ("--permission-mode", "dontAsk")} <= set(pairwise(claude))
    assert ("--strict-mcp-config" in claude, "--dangerously-skip-permissions" in claude) == (True, False)
    assert dict(REVIEWERS["claude"].environment)["CLAUDE_CODE_DISABLE_ATTACHMENTS"] == "1"

    script = reviewer.folder / "codex"
    script.write_text(script.read_text().replace("'[]'", """'[{"name": "db"}]'"""))
    codex = build("codex", "-c", "sandbox_mode=danger-full-access")
    settings = dict(value.split("=", 1) for option, value in pairwise(codex) if option == "-c")
    profile = settings[f"permissions.{settings['default_permissions']}"]
    assert (set(re.findall(r'="(\w+)"', profile)), "sandbox_mode" in settings) == ({"read"}, False)
    assert (settings["approval_policy"], settings["mcp_servers"]) == ("never", '{"db"={enabled=false}}')


@pytest.fixture
def build(agent, tmp_path, monkeypatch):
    def build(key, *arguments, failing="", **fields):
        def run_codex(argv, *_, **__):
            output = b"[]" if "mcp" in argv else b"hooks apps"
            return SimpleNamespace(code=bool(failing) and failing in " ".join(argv), stdout=output)

        monkeypatch.setattr(reviewers.runner, "run_program", run_codex)
        (tmp_path / "schema").touch()
        start = ReviewerStart(
            agent(key, *arguments).replace(**fields), key, f"{tmp_path}/schema", f"{tmp_path}/private"
        )
        return REVIEWERS[key].build_arguments(start)

    return build


@pytest.mark.parametrize(
    ("words", "failing", "reason"),
    [
        ("claude --setting-sources user", "", "its provider is not known"),
        ("codex --remote somewhere", "", "cannot be confined"),
        ("codex", "features list", "could not confine it"),
        ("codex", "touch new", "could not confine it"),
        ("codex", "mcp list", "could not be switched off"),
    ],
)
@pytest.mark.guard
def test_reviewer_whose_rights_cannot_be_limited_is_refused(build, words, failing, reason):
    with pytest.raises(RefusedError, match=reason):
        build(*words.split(), failing=failing)


@pytest.mark.guard
def test_claude_reviewer_gets_the_login_but_no_rights_and_no_other_variable(build, agent, tmp_path):
    (main,) = agent("claude").originals
    write(".claude.json", {"projects": {main: {"hasTrustDialogAccepted": True}}})
    rights = ("permissions", "hooks", "sandbox", "enabledPlugins", "extraKnownMarketplaces", "agent")
    write(".claude/settings.json", {key: {} for key in rights})
    write(f"{main}/.claude/settings.json", {"apiKeyHelper": "./key", "env": {"AWS_REGION": "a", "LD_PRELOAD": "b"}})
    assert {"--safe-mode", "--restricted", "--no-session-persistence"} <= set(build("claude"))
    expected = {"apiKeyHelper": f"cd '{main}' && ./key", "env": {"AWS_REGION": "a"}}
    assert json.loads((tmp_path / "private").read_text()) == expected


@pytest.mark.guard
def test_codex_reviewer_has_its_extras_off_and_system_folders_hide_denied_files(build):
    write(".codex/config.toml", PROFILE + '"/etc/passwd" = "deny"\n"/etc/group" = "read"')
    words = build("codex", originals=("/usr/bin",))
    settings = dict(value.split("=", 1) for option, value in pairwise(words) if option == "-c")
    profile = settings.pop("permissions.sot-tui-review")
    assert ('"/etc/passwd"="deny"' in profile, '"/usr/bin"="deny"' in profile, "/etc/group" in profile) == (
        True,
        True,
        False,
    )
    assert {("--disable", "hooks"), ("--disable", "apps")} <= set(pairwise(words))
    assert {"--ignore-rules", "--ephemeral"} <= set(words)
    expected = {"notify": "[]", "web_search": "disabled", "allow_login_shell": "false", "agents.enabled": "false"}
    assert (expected | {"shell_environment_policy.inherit": "core"}).items() <= settings.items()
