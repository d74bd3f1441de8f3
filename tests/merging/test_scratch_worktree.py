"""The result that `sot-tui merge` builds and checks: what it contains, what runs on it, and what stops it."""

import os
import pty
import select
import subprocess

import pytest

from sot_tui.base import paths
from sot_tui.comm.home import get_current_comm_home
from sot_tui.work.merge import messages, plan as plans, records
from sot_tui.work.merge.context import MergeContext, MergeFailureReason, MergeStage
from tests.merging.project import LONG_AGO, merge_one
from tests.support.machine import until

pytestmark = pytest.mark.e2e


def write_hook(project, name, script, folder=".git/hooks"):
    project.write(project.work, {f"{folder}/{name}": f"#!/bin/sh\n{script}\n"})
    (project.work / folder / name).chmod(0o755)


def execute(project, name, *, method="merge", merge_id="", **callbacks):
    home = get_current_comm_home()
    context = MergeContext(home, list, lambda _: None, lambda _: None)._replace(**callbacks)
    plan = plans.plan_merge(home, str(project.tree(name)), [], clean=False)
    return merge_one(context, plan, plans.MergeOptions(method, clean=False, merge_id=merge_id))


def test_check_when_branches_pass_only_alone_or_with_a_forgotten_file_then_they_are_skipped(project):
    project.agent("a", {"old.sh": "true"})
    project.agent("b", {"new.sh": "! test -e old.sh"})
    project.write(project.agent("c", {"uses.sh": "cat forgotten"}), {"forgotten": "never added"})
    project.agent("d")
    project.git("config", "sot-tui.check", "touch cache.o; for f in *.sh; do sh $f || exit; done")
    before = project.snapshot()
    predicted = project.merge("a", "@b", "@c", "@d", "--dry-run", "--check", code=1)
    assert project.snapshot() == before
    said = project.merge("a", "@b", "@c", "@d", code=1)
    for text in (predicted, said):
        assert [name for name in "abcd" if f"wt/{name}: The check failed" in text] == ["b", "c"]
    assert project.git("ls-files").split() == [".gitignore", "d", "old.sh", "one"]
    assert [project.tree(name).exists() for name in "abcd"] == [False, True, True, False]
    assert project.git("worktree", "list").count("\n") == 3
    assert "without your uncommitted changes to forgotten" in execute(project, "c").fix_prompt
    assert "git merge main" in execute(project, "b").fix_prompt


def test_scratch_when_reused_then_only_generated_folders_and_no_other_checkout_count(project, tmp_path):
    project.save(project.work, {".worktreeinclude": "env.o"})
    project.write(project.work, {"env.o": "key"})
    project.git("config", "sot-tui.made", "deps.o")
    project.git("config", "sot-tui.setup", "mkdir -p deps.o; echo x >>deps.o/runs")
    facts = '$(cat deps.o/runs env.o one) $(ls) "[$VIRTUAL_ENV$SOT_COMM_NAME]" ${PYTHONPATH#$PWD}'
    damage = "echo edited >one; mkdir left.o; touch left.o/x; chmod 500 left.o; git tag stray; git commit -qam stray"
    damage += "; git show HEAD~:one >one"  # a check that leaves a tracked file changed fails
    project.git("config", "sot-tui.check", f"echo {facts} >>{tmp_path}/seen; {damage}")
    environ = {"VIRTUAL_ENV": f"{project.work}/.venv", "PYTHONPATH": f"{project.work}/src", "SOT_COMM_NAME": "me"}
    for name in "ab":
        project.agent(name)
        project.merge(name, **environ)
    assert (tmp_path / "seen").read_text().splitlines() == [
        "x keyone a deps.o env.o one [] /src",
        "x x keyone a b deps.o env.o one [] /src",
    ]
    assert "stray" not in project.git("log", "--all", "--format=%s %D")

    project.git("config", "sot-tui.setup", "mkdir deps.o")  # works only in a new worktree
    project.git("config", "sot-tui.check", "echo damaged >$(git rev-parse --git-dir)/index")
    for name in "cd":
        project.agent(name)
        assert "Merged" in project.merge(name)


def test_hooks_when_they_need_the_set_up_or_announce_a_commit_then_each_runs_at_its_time(project, tmp_path):
    project.git("config", "core.hooksPath", "hooks.o")
    project.git("config", "sot-tui.setup", "cp a tool.o")
    project.agent("a")
    write_hook(project, "pre-commit", "cat tool.o", "hooks.o")
    for name in ("post-commit", "post-merge"):
        write_hook(project, name, f"echo {name} $(pwd -P) >>{tmp_path}/announced", "hooks.o")
    project.git("config", "sot-tui.check", "false")
    assert "the check and the hooks did not run" in project.merge("a", "--squash", "--dry-run")
    assert "The check failed" in project.merge("a", "--squash", code=1)
    assert not (tmp_path / "announced").exists()
    assert "Hooks pre-commit Skips the check" in project.merge("a", "--squash", "--no-check")
    assert (tmp_path / "announced").read_text() == f"post-merge {project.work}\npost-commit {project.work}\n"

    project.git("config", "--unset", "sot-tui.setup")
    write_hook(project, "pre-commit", "true", "hooks.o")
    project.agent("b")
    write_hook(project, "commit-msg", "echo needs a ticket; exit 1", "hooks.o")
    assert "; commit hooks, as git does in a fast-forward" in project.merge("b", "--dry-run", "--no-check")
    assert "The commit-msg hook refused" in project.merge("b", "--squash", "--dry-run", code=1)
    assert execute(project, "b", method="squash").fix_prompt.endswith("> needs a ticket")
    assert "the pre-commit, commit-msg hooks" in project.merge("b", "--squash", "--no-verify", "--no-check")


def test_settings_when_they_depend_on_the_checkout_or_a_hook_is_tracked_then_they_apply(project, tmp_path):
    project.write(tmp_path, {"extra": "[merge]\nff = false\n"})
    project.git("config", "--global", f"includeIf.gitdir:{project.work}/.git.path", str(tmp_path / "extra"))
    write_hook(project, "commit-msg", "exit 1", "tracked")
    project.commit("hook")
    project.agent("a", {"tracked/commit-msg": '#!/bin/sh\necho "by the merged hook" >"$1"\n'})
    project.git("config", "core.hooksPath", "tracked")
    project.git("tag", "wt/a", "main")
    project.merge("a")
    assert project.git("log", "-1", "--merges", "--format=%s") == "by the merged hook\n"


def test_target_when_it_moves_during_the_check_then_it_is_left_there(project):
    project.agent("a")
    project.git("config", "sot-tui.check", f"git -C {project.work} commit -q --allow-empty -m meanwhile")
    assert execute(project, "a").failure is MergeFailureReason.TARGET_MOVED
    assert project.git("log", "--format=%s").split() == ["meanwhile", "one"]


@pytest.mark.parametrize("builds", [2, 3])
def test_target_when_it_moves_twice_then_only_a_third_build_lands_and_files_are_committed_once(project, builds):
    project.agent("a")
    (project.tree("a") / "left").write_text("over")
    git = f"git -C {project.work}"
    move = f"touch {project.work}/moved-$$ && {git} add -A && {git} commit -qm meanwhile"
    project.git("config", "sot-tui.check", f"[ $({git} rev-list --count HEAD) = 3 ] || ({move})")
    home = get_current_comm_home()
    plan = plans.plan_merge(home, str(project.tree("a")), [], clean=False)
    options = plans.MergeOptions("merge", clean=False, commit_message="Finish")
    result = merge_one(MergeContext(home, list, print, len), plan, options, builds)
    assert result.failure is (None if builds == 3 else MergeFailureReason.TARGET_MOVED)
    subjects = project.git("log", "--format=%s").splitlines()
    assert (subjects.count("meanwhile"), subjects.count("Finish")) == (2, builds - 2)


def test_merges_when_one_is_running_or_killed_then_the_next_waits_and_builds_on_it(project, tmp_path):
    for name in "abc":
        project.agent(name)
    os.mkfifo(tmp_path / "gate")
    project.git("config", "sot-tui.check", f"test -e b || {{ echo started; cat {tmp_path}/gate; }}")
    for name, outcome in (("c", "killed"), ("a", "released")):
        with project.box.start("merge", f"@{name}") as first, (tmp_path / "gate").open("wb", buffering=0) as gate:
            stages = []
            cancelled = execute(project, "b", on_stage=stages.append, is_cancelled=stages.__len__)
            assert (cancelled.failure, stages) == (MergeFailureReason.CANCELLED, [MergeStage.WAITING])
            if outcome == "killed":
                first.kill()
                until(lambda: has_no_reader(gate))
            else:
                assert execute(project, "b", merge_id="mine", on_stage=lambda _: gate.close()).ok
            first.communicate()
    assert project.git("ls-files").split() == [".gitignore", "a", "b", "one"]
    assert records.find_record_of_completed_merge(get_current_comm_home(), str(project.work), "mine").branch == "wt/b"
    project.git("reset", "--hard", "HEAD~")
    assert records.find_record_of_completed_merge(get_current_comm_home(), str(project.work), "mine") is None


def has_no_reader(pipe):
    try:
        pipe.write(b"\n")
    except BrokenPipeError:
        return True
    return False


def test_markers_when_added_then_they_stop_it_but_headings_and_fixtures_do_not(project):
    conflict = "<<<<<<< HEAD\r\nours\r\n=======\r\ntheirs\r\n>>>>>>> main\r\n"
    project.save(project.work, {"fixture": conflict, ".gitattributes": "*.lock -diff\n*.t conflict-marker-size=32\n"})
    tree = project.agent("a", {"x.lock": conflict, "doc.rst": "Heading\n=======\n", "new.t": conflict})
    project.git("mv", "fixture", "moved", at=tree)
    project.commit("a", tree)
    assert "adds conflict markers to x.lock;" in project.merge("a", "--dry-run", code=1)
    project.write(tree, {"x.lock": "resolved"})
    assert "Merged" in project.merge("a", "--commit")


def test_suggested_commit_message_says_whether_files_are_added_or_removed(project):
    tree = project.agent("a", {"old": "1"})

    def suggestion():
        return messages.suggest_commit_subject(
            plans.plan_merge(get_current_comm_home(), str(tree), [], clean=False), ""
        )

    project.write(tree, {"new": "1"})
    assert suggestion() == "Add new"
    (tree / "old").unlink()
    assert suggestion() == "Update old, new"
    (tree / "new").unlink()
    assert suggestion() == "Remove old"


def test_submodule_when_its_commit_is_only_in_the_worktree_then_it_stops_until_pushed(project, tmp_path):
    project.git("config", "--global", "protocol.file.allow", "always")
    project.git("clone", "-q", "--bare", ".", str(tmp_path / "lib"))
    project.git("submodule", "-q", "add", str(tmp_path / "lib"), "lib")
    project.commit("with-lib")
    tree = project.agent("a")
    project.git("submodule", "-q", "update", "--init", at=tree)
    project.commit("fix", tree / "lib")
    project.commit("pointer", tree)
    project.git("config", "sot-tui.check", "test -e lib/fix")
    assert "submodule lib at a commit that is neither pushed" in project.merge("a", code=1)
    project.git("push", "-q", "origin", "HEAD:refs/heads/fix", at=tree / "lib")
    assert "Merged" in project.merge("a")
    project.git("submodule", "-q", "update")
    project.git("clone", "-q", str(tmp_path / "lib"), "nested", at=tree)
    project.commit("by-mistake", tree)
    assert "submodule nested" in project.merge("a", code=1)


def test_leftovers_when_committed_then_a_refusal_keeps_the_index_and_staged_text_is_saved(project):
    tree = project.agent("a")
    project.write(tree, {"a": "staged"})
    project.git("add", "a", at=tree)
    project.write(tree, {"a": "final", "dir/new": "new"})
    write_hook(project, "pre-commit", '[ -z "$REFUSE" ]')
    before = project.snapshot()
    assert "can be merged" in project.merge("a", "--commit", "--dry-run")
    assert project.snapshot() == before
    assert "pre-commit hook refused" in project.merge("a", "--commit", code=1, REFUSE="yes")
    assert project.git("status", "-s", at=tree) == "MM a\n?? dir/\n"

    home = get_current_comm_home()
    plan, context = plans.plan_merge(home, str(tree), []), MergeContext(home, list, lambda _: None, lambda _: None)
    project.write(tree, {"dir/new": "edited after the plan was shown"})
    unseen = merge_one(context, plan, plans.MergeOptions("merge", commit_message="Finish"))
    assert unseen.failure is MergeFailureReason.BRANCH_CHANGED

    assert "Removed its worktree" in project.merge("a", "--commit-message", "Finish")
    assert project.git("log", "--format=%s", "main^2").splitlines() == ["Finish", "Write a", "one"]
    assert "+staged" in project.git("log", "-p", "--glob=refs/sot-tui/reflog")


def test_squash_when_an_earlier_merge_was_reverted_then_never_half_of_the_work_lands(project):
    for name, method in (("a", "--squash"), ("b", "--merge")):
        tree = project.agent(name)
        project.merge(name, method, "--keep")
        project.git("revert", "--no-edit", "HEAD")
        project.save(tree, {f"{name}-fix": "fix"})
        if method == "--merge":
            assert "main has reverted 1 commit of wt/b" in project.merge(name, "--squash", code=1)
            project.git("merge", "--no-edit", "main", at=tree)
            project.git("revert", "--no-edit", "main", at=tree)
        project.merge(name, "--squash")
        assert {name, f"{name}-fix"} <= set(project.git("ls-files").split())


def test_squash_when_the_branch_starts_at_the_remote_then_colleagues_keep_their_commits(project, tmp_path):
    project.git("clone", "-q", ".", str(tmp_path))
    project.git("remote", "add", "origin", str(tmp_path))
    project.commit("theirs", tmp_path)
    project.git("fetch", "-q", "origin")
    project.agent("a")
    project.commit("local")
    assert "Pull main first" in project.merge("a", "--squash", code=1)
    project.git("reset", "--hard", "HEAD~")
    assert "Adds 1 commit, 1 file" in project.merge("a", "--squash")
    assert project.git("log", "--format=%s").splitlines() == ["Write a", "theirs", "one"]


def test_stack_when_merged_in_one_call_then_the_child_follows_its_parent_to_main(project):
    project.agent("a")
    project.run("worktree-new", "b", "--base", "wt/a")
    project.register_agent("b", last_seen=LONG_AGO)
    project.commit("b", project.tree("b"))
    assert "Squashed wt/b into main. Removed" in project.merge("a", "@b", "--squash")
    assert project.git("log", "--format=%s").splitlines() == ["b", "Write a", "one"]


def test_rebase_when_repeated_or_a_merge_commit_has_changes_then_nothing_is_doubled_or_dropped(project):
    tree = project.agent("a")
    project.commit("two")
    assert "Rebased wt/a onto main" in project.merge("a", "--rebase", "--keep")
    project.save(tree, {"a": "again"})
    assert "Removed its worktree" in project.merge("a", "--rebase")
    assert project.git("log", "--format=%s").splitlines() == ["Write a", "Write a", "two", "one"]
    tree = project.agent("b")
    project.commit("three")
    project.git("merge", "--no-commit", "main", at=tree)
    project.commit("only-in-the-merge", tree)
    assert "A rebase would drop changes" in project.merge("b", "--rebase", code=1)


def test_merge_when_its_output_is_piped_then_the_user_is_asked_and_the_log_says_who_merged(project):
    project.agent("a")
    ours, theirs = pty.openpty()
    os.write(ours, b"\n")
    assert b"Cancelled" in project.box.run("merge", "@a", stdin=theirs, stdout=subprocess.PIPE)[2]
    shown = b""
    while b"Merge wt/a into main. Go ahead? [y/N]" not in shown:  # a terminal passes its output on in pieces
        assert select.select([ours], [], [], 60)[0], shown
        shown += os.read(ours, 1000)
    os.close(ours)
    os.close(theirs)
    project.git("config", "sot-tui.check", "false")
    assert project.box.run("merge", "@a", "--no-check", real=True, env=project.box.env | {"CLAUDECODE": "1"})[0] == 0
    with open(paths.events_log_path(project.box.env), encoding="utf-8") as log:
        (line,) = log
    assert " merge asked by an agent or script (pid " in line
    assert "Merged wt/a into main (" in line
    assert line.endswith("skipping the check\n")
