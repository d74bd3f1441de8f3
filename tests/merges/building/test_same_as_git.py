"""For random histories, hooks and git settings, a merge gives what plain git gives, or both refuse."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from hypothesis import HealthCheck, Phase, assume, event, example, given, settings, strategies as st

from sot_tui.comm.home import get_current_comm_home
from sot_tui.git.merges import plan as plans, planning
from sot_tui.git.merges.context import MergeContext
from tests.merges.project import merge_one, rehearse_one
from tests.worktrees.e2e.test_worktrees import PERSON

pytestmark = pytest.mark.needs("ssh-keygen")

EDITS = {
    "add": "echo $N >new$N",
    "top": "{ echo $N; tail -n +2 a; } >t; mv t a",
    "bottom": "echo $N >>a",
    "other": "echo $N >>b",
    "rename": "git mv b b$N || echo $N >b",
    "mode": "chmod +x a; echo $N >mode$N",
    "secret": "echo SECRET >secret$N",
    "catch up": "git merge -q --no-edit -X ours main; echo $N >after$N",
}
TRAILERS = ["", "Signed-off-by: A <a@b>", "Co-authored-by: Bo <bo@b>\nFixes: a bug\n that wraps"]
HOOKS = {
    "no secrets": (("pre-commit", "pre-merge-commit"), "! git diff --cached | grep -q '^+SECRET'"),
    "never on main": (("pre-commit",), '[ "$(git branch --show-current)" != main ]'),
    "change id": (("commit-msg",), 'git interpret-trailers --in-place --trailer "Change-Id: I1" "$1"'),
    "source": (("prepare-commit-msg",), 'git interpret-trailers --in-place --trailer "Source: $2" "$1"'),
    "no merges": (("pre-merge-commit",), "exit 1"),
    "no rebase": (("pre-rebase",), '[ "$1 $2" != "main work" ]'),
}
SETTINGS = [
    ("merge.ff", "false"), ("merge.ff", "only"), ("merge.log", "true"), ("merge.renames", "false"),
    ("merge.verifySignatures", "true"), ("commit.gpgSign", "true"), ("rerere.enabled", "true"),
    ("rerere.autoUpdate", "true"), ("pull.twohead", "ours"), ("core.hooksPath", ".husky/_"),
    *(("branch.main.mergeOptions", option) for option in ("--no-ff", "--signoff", "-X theirs", "--no-commit")),
]  # fmt: skip
STEP = st.tuples(st.sampled_from(sorted(EDITS)), st.sampled_from(TRAILERS))
CASES = st.fixed_dictionaries(
    {
        "method": st.sampled_from(["merge", "squash", "rebase"]),
        "ours": st.lists(STEP, max_size=2),
        "theirs": st.lists(STEP, min_size=1, max_size=3),
        "hooks": st.sets(st.sampled_from(sorted(HOOKS)), max_size=2),
        "config": st.lists(st.sampled_from(SETTINGS), max_size=3),
        "signed": st.booleans(),
    }
)


def case(method, *config, ours="add", theirs="other", hooks=(), signed=False):
    return {
        "method": method, "ours": [(ours, "")], "theirs": [(theirs, TRAILERS[2]), ("add", TRAILERS[1])],
        "hooks": set(hooks), "config": [SETTINGS[index] for index in config], "signed": signed,
    }  # fmt: skip


@pytest.fixture
def key(tmp_path, monkeypatch):
    for name, value in (PERSON | dict.fromkeys(("GIT_AUTHOR_DATE", "GIT_COMMITTER_DATE"), "@1700000000 +0000")).items():
        monkeypatch.setenv(name, value)
    shell(tmp_path, 'ssh-keygen -qt ed25519 -N "" -f key; echo "a@b $(cat key.pub)" >signers')
    return tmp_path / "key"


def shell(folder, script, *, check=True, **variables):
    env = {**os.environ, "GIT_EDITOR": ":", **variables}
    done = subprocess.run(["sh", "-c", script], cwd=folder, env=env, capture_output=True, text=True, check=False)
    assert not (check and done.returncode), done.stderr
    return None if done.returncode else done.stdout


def build_history(main, key, drawn):
    shell(main.parent, f"""
        git init -qb main main; cd main; seq 20 >a; seq 30 50 >b; git add .; git commit -qm start
        git config gpg.format ssh; git config user.signingKey {key}
        git config gpg.ssh.allowedSignersFile {key.parent}/signers; git worktree add -qb work ../work
    """)  # fmt: skip
    for name, edits in (("main", drawn["ours"]), ("work", drawn["theirs"])):
        for number, (edit, trailers) in enumerate(edits):
            script = f'{EDITS[edit]}; git add -A; git commit -q {"-S" * drawn["signed"]} -m "Do $N" -m "$TRAILERS"'
            shell(main.parent / name, script, N=f"{name}{number}", TRAILERS=trailers)
    config = dict(drawn["config"])
    if "rerere.enabled" in config:
        shell(main, """
            git -c rerere.enabled=1 merge --no-commit --no-ff work; ! grep -q '<<<' a || echo resolved >a
            git -c rerere.enabled=1 rerere; git reset -q --hard
        """)  # fmt: skip
    for name, value in config.items():
        shell(main, f"git config {name} '{value}'")
    folder = main / config.get("core.hooksPath", ".git/hooks")
    folder.mkdir(parents=True, exist_ok=True)
    (folder / ".gitignore").write_text("*\n")
    for names, script in (HOOKS[name] for name in sorted(drawn["hooks"])):
        for name in names:
            (folder / name).write_text(f"#!/bin/sh\n{script}\n")
            (folder / name).chmod(0o755)


def merge_with_plain_git(folder, method):
    """Do what a user types, including the commit that git asks for after rerere or `--no-commit`."""
    resolved = """resolved() {
        [ "$(git config rerere.enabled)" ] && [ "$(git ls-files -u --resolve-undo)" ] &&
            [ -z "$(git rerere remaining)" ] && git add -u
    }; old=$(git rev-parse HEAD)
    """
    scripts = {
        "merge": """[ $(git rev-list --count main..work) = 1 ] || [ "$(git config merge.ff)" = only ] || ff=--no-ff
            { git merge --no-edit $ff work || resolved; } &&
            { [ $(git rev-parse HEAD) != $old ] || git commit --no-edit --cleanup=strip; }""",
        "squash": """{ git merge --squash --ff work || resolved; } && { git diff --cached --quiet || {
            printf 'Squash\\n\\n'
            git log --reverse --no-merges --format='%(trailers)' main..work | awk 'NF && !n[$0]++'
            } | git commit -F -; }""",
        "rebase": """rm -f .git/hooks/prepare-commit-msg .husky/_/prepare-commit-msg  # copied messages stay as they are
            { git rebase main work || { resolved && git rebase --continue; }; } &&
            git switch main && git merge --ff-only work""",
    }
    return shell(folder, resolved + scripts[method], check=False) is not None


def describe_result(folder):
    facts = shell(folder, "git log -1 --format='%T%n%P%n%G?%n%(trailers:only,unfold)' main").split("\n")
    return [line for line in facts if line and not line.startswith("Squashed-from: ")]


def compare_with_git(key, drawn):
    with tempfile.TemporaryDirectory(dir=key.parent) as folder:
        main = Path(folder, "main")
        plain = Path(folder, "plain")
        build_history(main, key, drawn)
        shutil.copytree(main, plain, ignore=shutil.ignore_patterns("worktrees"))
        shell(plain, "git update-index -q --refresh")
        before = describe_result(main)
        accepted = merge_with_plain_git(plain, drawn["method"])
        if accepted and "no secrets" in drawn["hooks"]:  # git asks no hook at a fast-forward or a rebase
            accepted = shell(plain, "! git grep -q ^SECRET main", check=False) is not None
        home = get_current_comm_home()
        plan = planning.plan_merge(home, f"{folder}/work", [], clean=False)
        context = MergeContext(home, list, lambda _: None, lambda _: None)
        options = plans.MergeOptions(drawn["method"], clean=False)
        predicted = rehearse_one(context, plan, options)
        result = merge_one(context, plan, options)
        assert predicted.ok == result.ok
        assume("A rebase would drop changes" not in result.message)  # git drops them without a word
        assume("merge.ff allows no merge commit" not in result.message or not accepted)  # git pushes main aside
        event(f"{drawn['method']}: {result.failure or 'landed'}")
        assert result.ok == accepted, result
        assert describe_result(main) == (describe_result(plain) if accepted else before)
        assert shell(main, "git status --porcelain; git fsck --connectivity-only --no-dangling") == ""
        if accepted and drawn["method"] != "squash":
            assert predicted.commit == shell(main, "git rev-parse main").strip()
        if accepted and drawn["method"] == "rebase":  # a merge's message names the task
            assert predicted.commit == shell(plain, "git rev-parse main").strip()


SHARED = {"suppress_health_check": list(HealthCheck), "database": None}


@settings(phases=[Phase.explicit], **SHARED)
@given(CASES)
@example(case("merge", 4, 5, 11, signed=True, hooks=["change id"]))
@example(case("squash", 0, 5, hooks=["no secrets", "change id"]))
@example(case("rebase", 5, hooks=["source"]))
def test_each_method_equals_plain_git_with_hooks_and_settings(key, drawn):
    compare_with_git(key, drawn)


@pytest.mark.stress
@settings(max_examples=2, derandomize=True, **SHARED)
@given(CASES)
@example(case("merge", 4) | {"ours": []})
@example(case("merge", 6, ours="top", theirs="top", hooks=["source"]))
@example(case("merge", 12, ours="top", theirs="top"))
@example(case("squash", 9, theirs="secret", hooks=["no secrets"]))
def test_merge_equals_plain_git_for_varied_histories_hooks_and_settings(key, drawn):
    compare_with_git(key, drawn)


@pytest.mark.torture
@pytest.mark.disk
@settings(max_examples=int(os.environ.get("MERGE_EXAMPLES", "1000")), **SHARED)
@given(CASES)
def test_merge_equals_plain_git_in_many_more_cases(key, drawn):
    compare_with_git(key, drawn)
