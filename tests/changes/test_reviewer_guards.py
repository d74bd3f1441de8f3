"""A reviewer that cannot be confined is refused, its output is untrusted, and it never outlives its review."""

import json
import os
import signal
import subprocess
from itertools import pairwise
from types import SimpleNamespace

import pytest

from sot_tui.agents import reviewers
from sot_tui.agents.project_rules import AgentInProject, DeniedFiles
from sot_tui.agents.reviewers import REVIEWERS, ReviewerStart
from sot_tui.base.errors import RefusedError
from sot_tui.base.git.status import ChangedFile
from sot_tui.work.review import reviewer_run
from sot_tui.work.review.values import FileDiff
from tests.changes.scripted_reviewer import finding
from tests.changes.test_reviewer_rules import PROFILE, deny, write

pytestmark = pytest.mark.guard


@pytest.fixture
def agent(tmp_path):
    """Describe an agent in the worktree `tree` of a project whose name needs quoting and escaping."""
    return lambda key, *arguments: AgentInProject(
        key, os.environ, arguments, (f"{tmp_path}/tree",), (f"{tmp_path}/my [a] shop",)
    )


@pytest.fixture
def build(agent, tmp_path, monkeypatch):
    def build(key, *arguments, failing="", **fields):
        def run_codex(argv, *_, **__):
            output = b"[]" if "mcp" in argv else b"hooks apps"
            return SimpleNamespace(code=bool(failing) and failing in " ".join(argv), stdout=output)

        monkeypatch.setattr(reviewers.runner, "run_program", run_codex)
        (tmp_path / "schema").touch()
        start = ReviewerStart(
            agent(key, *arguments)._replace(**fields), key, f"{tmp_path}/schema", f"{tmp_path}/private"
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
def test_reviewer_when_its_rights_cannot_be_limited_then_it_is_refused(build, words, failing, reason):
    with pytest.raises(RefusedError, match=reason):
        build(*words.split(), failing=failing)


def test_claude_when_it_reviews_then_it_gets_the_login_but_no_right_and_no_other_variable(build, agent, tmp_path):
    (main,) = agent("claude").originals
    write(".claude.json", {"projects": {main: {"hasTrustDialogAccepted": True}}})
    rights = ("permissions", "hooks", "sandbox", "enabledPlugins", "extraKnownMarketplaces", "agent")
    write(".claude/settings.json", {key: {} for key in rights})
    write(f"{main}/.claude/settings.json", {"apiKeyHelper": "./key", "env": {"AWS_REGION": "a", "LD_PRELOAD": "b"}})
    assert {"--safe-mode", "--restricted", "--no-session-persistence"} <= set(build("claude"))
    expected = {"apiKeyHelper": f"cd '{main}' && ./key", "env": {"AWS_REGION": "a"}}
    assert json.loads((tmp_path / "private").read_text()) == expected


def test_codex_when_it_reviews_then_its_extras_are_off_and_system_folders_hide_denied_files(build):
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
    expected = {"notify": "[]", "web_search": "disabled", "allow_login_shell": "false"}
    assert (expected | {"shell_environment_policy.inherit": "core"}).items() <= settings.items()


def test_answer_when_the_reviewer_reports_an_error_then_the_review_has_failed():
    with pytest.raises(RefusedError, match="no credit"):
        REVIEWERS["claude"].extract_answer(b'{"is_error": true, "result": "no credit", "structured_output": {}}')
    with pytest.raises(RefusedError, match="its turn failed"):
        REVIEWERS["codex"].extract_answer(b'{"item": {"type": "agent_message", "text": "{}"}}\n{"type": "turn.failed"}')
    assert REVIEWERS["claude"].extract_answer(b"[" * 5000) is None


def test_rules_when_the_work_allows_a_file_or_a_pattern_is_odd_then_nothing_more_is_readable(agent, tmp_path):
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


def test_paths_and_texts_when_hostile_or_huge_then_they_are_inert_and_bounded():
    files = [FileDiff(ChangedFile("a\n=== b", "M"))]
    assert reviewer_run.format_diff(files).count("\n") == 2
    assert len(reviewer_run.build_prompt("", "x" * 300_000)) < 210_000
    answer = {"summary": "\x1b[2J", "findings": [finding("x" * 3000, file="a\n" + "b" * 900, line=10**12)]}
    summary, comment = reviewer_run.convert_answer(answer, "Codex", (), "/s")
    assert summary.text.isprintable()
    assert (comment.first, len(comment.text) < 2100, len(comment.path) < 210, "\n" in comment.path) == (
        0,
        True,
        True,
        False,
    )


@pytest.fixture
def ask(agent, tmp_path, monkeypatch):
    """Ask a reviewer that is a shell script."""

    def ask(script, raise_if_cancelled=lambda: None):
        reviewer = reviewers.Reviewer(lambda _: ["-c", script], lambda output: output)
        monkeypatch.setitem(REVIEWERS, "codex", reviewer)
        task = reviewer_run.ReviewTask("", "codex", "/bin/sh", "", str(tmp_path / "scratch"))
        os.mkdir(task.scratch)
        return reviewer_run._ask_reviewer(task, agent("codex"), "", raise_if_cancelled)

    monkeypatch.setattr(reviewer_run, "_POLL_SECS", 0.01)
    return ask


def cancel():
    raise RefusedError("cancelled")


def test_review_when_cancelled_before_its_start_then_no_reviewer_runs(ask, monkeypatch):
    monkeypatch.setattr("subprocess.Popen", lambda *_, **__: pytest.fail("started"))
    with pytest.raises(RefusedError, match="cancelled"):
        ask("", cancel)


@pytest.mark.parametrize(("trap", "end"), [("-", signal.SIGTERM), ("''", signal.SIGKILL)])
def test_review_when_cancelled_then_the_reviewer_is_asked_to_end_and_then_killed(ask, tmp_path, monkeypatch, trap, end):
    started, start = [], subprocess.Popen
    monkeypatch.setattr(
        subprocess, "Popen", lambda *args, **options: started.append(start(*args, **options)) or started[-1]
    )
    monkeypatch.setattr(reviewer_run, "_EXIT_SECS", 0 if end is signal.SIGKILL else 120)
    with pytest.raises(RefusedError, match="cancelled"):
        ask(f"trap {trap} TERM; : > ../ready; exec sleep 20", lambda: (tmp_path / "ready").exists() and cancel())
    assert (started[0].returncode, (tmp_path / "scratch.json").stat().st_mode & 0o077) == (-end, 0)


def test_rules_when_a_glob_or_link_denies_a_file_then_a_longer_path_does_not_allow_it(agent, tmp_path):
    name = "some/deeply/nested/key.pem"
    write(".codex/config.toml", PROFILE + f'":workspace_roots" = {{"**/*.pem" = "deny", "{name}" = "read"}}')
    assert name in DeniedFiles(agent("codex"))
    (tmp_path / "link").symlink_to(tmp_path / "tree")
    write(".claude/settings.json", deny(f"Read(/{tmp_path}/link/a+b)"))
    assert "a+b" in DeniedFiles(agent("claude"))
    assert "a" not in DeniedFiles(agent("codex", "--disallowedTools", "Read(a)"))


def test_review_when_it_fails_then_its_error_is_inert_and_nothing_is_left(repo, tmp_path, monkeypatch):
    def fail(task, _agent, patch, _raise_if_cancelled):
        open(f"{task.scratch}.json", "x").close()
        assert (sorted(os.listdir(task.scratch)), "key" in patch) == (["snapshot"], False)
        assert os.stat(task.scratch).st_mode & 0o077 == 0
        raise RefusedError("\x1b[2J")

    monkeypatch.setattr(reviewer_run, "_ask_reviewer", fail)
    write(".claude/settings.json", deny("Read(key)"))
    (repo / "cart.py").rename(repo / "key")
    (repo / "tax.py").write_text("TAX\n")
    result = reviewer_run.run_review(reviewer_run.ReviewTask(str(repo), "codex", "", "", f"{tmp_path}/scratch"), int)
    assert (result.error.startswith("Codex"), result.error.isprintable()) == (True, True)
    assert (list(tmp_path.glob("scratch*")), os.listdir(os.environ["XDG_STATE_HOME"])) == ([], [])


def test_rules_when_an_argument_names_a_settings_file_then_they_count(agent, tmp_path):
    write(tmp_path / "extra.json", deny("Read(key)"))
    assert "key" in DeniedFiles(agent("claude", "--settings", f"{tmp_path}/extra.json"))
