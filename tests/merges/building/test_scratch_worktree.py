"""The scratch worktree in which a result is built and checked: what it contains, what runs there, and what stops it."""

import os
import pty
import select
import shutil
import subprocess
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.git import ignored_files
from sot_tui.git.merges import inspection, messages, plan as plans, planning, records, scratch as scratches
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeStage
from sot_tui.git.merges.scratch import ScratchWorktree
from sot_tui.git.working_copy import disposable
from tests.merges.prepared import MARKERS, with_commits
from tests.merges.project import LONG_AGO, merge_one
from tests.support.polling import until
from tests.support.sweeps import sweep


def write_hook(project, name, script, folder=".git/hooks"):
    project.write(project.work, {f"{folder}/{name}": f"#!/bin/sh\n{script}\n"})
    (project.work / folder / name).chmod(0o755)


def execute(project, name, *, method="merge", merge_id="", **callbacks):
    home = get_current_comm_home()
    context = MergeContext(home, list, lambda _: None, lambda _: None).replace(**callbacks)
    plan = planning.plan_merge(home, str(project.tree(name)), [], clean=False)
    return merge_one(context, plan, plans.MergeOptions(method, clean=False, merge_id=merge_id))


@pytest.mark.stress
@pytest.mark.e2e
def test_branches_that_pass_only_alone_or_with_an_uncommitted_file_are_skipped(project):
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


@pytest.mark.stress
@pytest.mark.e2e
def test_reused_scratch_worktree_keeps_only_generated_folders_and_stays_isolated(project, tmp_path):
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


@pytest.mark.e2e
def test_hooks_that_need_the_set_up_or_announce_a_commit_each_run_at_the_right_time(project, tmp_path):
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
    assert "The commit-msg hook refused" in project.merge("b", "--dry-run", "--no-check", code=1)
    assert "The commit-msg hook refused" in project.merge("b", "--squash", "--dry-run", code=1)
    assert execute(project, "b", method="squash").fix_prompt.endswith("> needs a ticket")
    assert "the pre-commit, commit-msg hooks" in project.merge("b", "--squash", "--no-verify", "--no-check")


@pytest.mark.e2e
def test_checkout_specific_settings_and_the_targets_tracked_hooks_apply_to_the_merge(project, tmp_path):
    project.write(tmp_path, {"extra": "[merge]\nff = false\n"})
    project.git("config", "--global", f"includeIf.gitdir:{project.work}/.git.path", str(tmp_path / "extra"))
    write_hook(project, "commit-msg", """echo "by main's hook" >"$1" """, "tracked")
    project.commit("hook")
    project.agent("a", {"tracked/commit-msg": "#!/bin/sh\nexit 1\n"})
    project.git("config", "core.hooksPath", "tracked")
    project.git("tag", "wt/a", "main")
    project.merge("a")
    assert project.git("log", "-1", "--merges", "--format=%s") == "by main's hook\n"


@pytest.mark.e2e
def test_target_that_moves_during_the_check_is_left_where_it_is(project):
    project.agent("a")
    project.git("config", "sot-tui.check", f"git -C {project.work} commit -q --allow-empty -m meanwhile")
    assert execute(project, "a").failure is MergeFailureReason.TARGET_MOVED
    assert project.git("log", "--format=%s").split() == ["meanwhile", "one"]


@sweep(builds=[2, 3], in_gate=[(3,)])
@pytest.mark.e2e
def test_third_build_lands_after_the_target_moves_twice_and_files_are_committed_once(project, builds):
    project.agent("a")
    (project.tree("a") / "left").write_text("over")
    git = f"git -C {project.work}"
    move = f"touch {project.work}/moved-$$ && {git} add -A && {git} commit -qm meanwhile"
    project.git("config", "sot-tui.check", f"[ $({git} rev-list --count HEAD) = 3 ] || ({move})")
    home = get_current_comm_home()
    plan = planning.plan_merge(home, str(project.tree("a")), [], clean=False)
    options = plans.MergeOptions("merge", clean=False, commit_message="Finish")
    result = merge_one(MergeContext(home, list, print, len), plan, options, builds)
    assert result.failure is (None if builds == 3 else MergeFailureReason.TARGET_MOVED)
    subjects = project.git("log", "--format=%s").splitlines()
    assert (subjects.count("meanwhile"), subjects.count("Finish")) == (2, builds - 2)


@pytest.mark.e2e
def test_merge_waits_for_a_running_or_killed_one_and_builds_on_it(project, tmp_path):
    for name in "abc":
        project.agent(name)
    os.mkfifo(tmp_path / "gate")
    project.set_command("check", f"test -e b || {{ echo started; cat {tmp_path}/gate; }}")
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


@pytest.mark.e2e
def test_added_conflict_markers_stop_a_merge_but_headings_and_fixtures_do_not(project):
    conflict = "<<<<<<< HEAD\r\nours\r\n=======\r\ntheirs\r\n>>>>>>> main\r\n"
    project.save(project.work, {"fixture": conflict, ".gitattributes": "*.lock -diff\n*.t conflict-marker-size=32\n"})
    tree = project.agent("a", {"x.lock": conflict, "doc.rst": "Heading\n=======\n", "new.t": conflict})
    project.git("mv", "fixture", "moved", at=tree)
    project.commit("a", tree)
    assert "adds conflict markers to x.lock;" in project.merge("a", "--dry-run", code=1)
    project.write(tree, {"x.lock": "resolved"})
    assert "Merged" in project.merge("a", "--commit")


@pytest.mark.e2e
def test_suggested_commit_message_says_whether_files_are_added_or_removed(project):
    tree = project.agent("a", {"old": "1"})

    def suggestion():
        return messages.suggest_commit_subject(
            planning.plan_merge(get_current_comm_home(), str(tree), [], clean=False), ""
        )

    project.write(tree, {"new": "1"})
    assert suggestion() == "Add new"
    (tree / "old").unlink()
    assert suggestion() == "Update old, new"
    (tree / "new").unlink()
    assert suggestion() == "Remove old"


@pytest.mark.e2e
def test_submodule_commit_that_is_only_in_the_worktree_stops_the_merge_until_pushed(project, tmp_path):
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


@pytest.mark.e2e
def test_committing_leftovers_keeps_the_index_on_refusal_and_saves_staged_text(project):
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
    plan = planning.plan_merge(home, str(tree), [])
    context = MergeContext(home, list, lambda _: None, lambda _: None)
    project.write(tree, {"dir/new": "edited after the plan was shown"})
    unseen = merge_one(context, plan, plans.MergeOptions("merge", commit_message="Finish"))
    assert unseen.failure is MergeFailureReason.BRANCH_CHANGED

    assert "Removed its worktree" in project.merge("a", "--commit-message", "Finish")
    assert project.git("show", "main:a", "main:dir/new") == "finaledited after the plan was shown"
    assert "+staged" in project.git("log", "-p", "--glob=refs/sot-tui/reflog")


@pytest.mark.e2e
def test_squash_after_a_reverted_merge_never_lands_half_of_the_work(project):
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


@pytest.mark.e2e
def test_squash_of_a_branch_that_starts_at_the_remote_keeps_the_commits_of_colleagues(project, tmp_path):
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


@pytest.mark.stress
@pytest.mark.e2e
def test_child_follows_its_parent_to_main_when_a_stack_is_merged_in_one_call(project):
    project.agent("a")
    project.run("worktree-new", "b", "--base", "wt/a")
    project.register_agent("b", last_seen=LONG_AGO)
    project.commit("b", project.tree("b"))
    assert "Squashed wt/b into main. Removed" in project.merge("a", "@b", "--squash")
    assert project.git("log", "--format=%s").splitlines() == ["b", "Write a", "one"]


@pytest.mark.e2e
def test_rebase_doubles_or_drops_nothing_if_repeated_or_a_merge_commit_has_changes(project):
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


@pytest.mark.e2e
def test_merge_with_piped_output_asks_the_user_and_logs_who_merged(project):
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
    assert project.box.run("merge", "@a", "--no-check", real=True)[0] == 0
    with open(paths.events_log_path(project.box.env), encoding="utf-8") as log:
        (line,) = log
    assert " merge asked by the user (pid " in line
    assert "Merged wt/a into main (" in line
    assert line.endswith("skipping the check\n")


def check_out(repo, plan=None):
    scratch = ScratchWorktree(repo.context, plan or repo.planned())
    scratch.check_out_target_branch()
    return scratch, Path(scratch.path)


@pytest.mark.guard
def test_reused_scratch_worktree_keeps_only_the_build_cache_of_the_last_merge(repo):
    _, top = check_out(repo)
    git_folder = top.parents[1] / "scratch.git"
    repo.write(top, {"one": "edited\n", "left": "", "out/cache": "", ".git": None})
    repo.write(git_folder, {"MERGE_HEAD": repo.base, "objects/ab/cd": ""})
    (top / ".git").symlink_to(repo.main / "two")
    scratch, _ = check_out(repo, repo.planned(generated=("out",)))
    assert set(os.listdir(top)) == {".git", ".gitignore", "one", "two", "out"}
    assert ((top / "one").read_text(), (repo.main / "two").read_text()) == ("one\n", "two\n")
    assert ((git_folder / "MERGE_HEAD").exists(), os.listdir(git_folder / "objects")) == (False, ["info"])
    with pytest.raises(RefusedError, match="could not be prepared"):
        scratch.run_git_without_hooks("reset", "--hard", "1" * 40)


@pytest.mark.guard
def test_folder_that_the_scratch_path_links_to_is_untouched(repo):
    top = Path(ScratchWorktree(repo.context, repo.planned()).path)
    top.parent.mkdir(parents=True)
    top.symlink_to(repo.b)
    repo.write(repo.b, {"mine": ""})
    check_out(repo)
    assert (top.is_symlink(), (top / "one").exists(), (repo.b / "mine").exists()) == (False, True, True)


@pytest.mark.guard
def test_creating_a_scratch_worktree_removes_only_those_of_deleted_repositories(repo):
    root = Path(ScratchWorktree(repo.context, repo.planned()).path).parents[2]
    repo.write(root, {"live/x": "", "orphan/x": "", "unknown/x": ""})
    (root / "live/repository").symlink_to(repo.git_folder)
    (root / "orphan/repository").symlink_to(repo.root / "gone")
    check_out(repo)
    assert {"live", "orphan", "unknown"} & set(os.listdir(root)) == {"live", "unknown"}


@pytest.mark.guard
def test_scratch_commands_get_the_settings_of_the_checkout_but_no_agent_identity(repo, monkeypatch):
    for name in ("CLAUDECODE", "SOT_SESSION_ID", "MINE"):
        monkeypatch.setenv(name, "1")
    repo.write(repo.git_folder, {"info/attributes": "one merge=binary\n", "work": "[user]\nname = Work\n"})
    repo.configure(f'includeIf "gitdir:{repo.git_folder}"', path="work")
    scratch, _ = check_out(repo)
    assert {"CLAUDECODE", "SOT_SESSION_ID", "MINE"} & set(scratch.command_environ) == {"MINE"}
    assert scratch.read_git_output("check-attr", "merge", "one").endswith("binary")
    assert scratch.read_git_output("config", "user.name") == "Work"
    repo.git("update-ref", "refs/heads/main", "wt/b", at=scratch.path)
    assert repo.tip() == repo.base
    monkeypatch.setattr(ignored_files, "copy_project_files", lambda *_: (".env is unreadable",))
    with pytest.raises(RefusedError, match="is unreadable"):
        scratch.add_ignored_files_and_submodules()


@pytest.mark.guard
def test_originals_of_copied_files_stay_if_a_command_has_linked_their_folder(repo):
    scratch = ScratchWorktree(repo.context, repo.planned())
    top = Path(scratch.path)
    repo.write(top, {".env": ""})
    (top / "keys").symlink_to(repo.main)
    repo.write(top.parents[1] / "scratch.git", {disposable.RECORD_FILE: "x .env\0x keys/one\0"})
    scratch.delete_copied_files()
    assert ((top / ".env").exists(), (repo.main / "one").exists()) == (False, True)


@pytest.mark.guard
def test_scratch_worktree_of_a_sparse_checkout_has_at_least_the_files_of_the_agent(repo):
    repo.write(repo.git_folder, {scratches.PATTERNS_FILE: "/one\n"})
    plan = repo.planned()
    plan = plan.replace(config={**plan.config, "core.sparsecheckout": "true"})
    assert scratches.build_patterns(plan, ()) == ""
    repo.write(Path(plan.work_tree.git_folder), {scratches.PATTERNS_FILE: "/one\n"})
    assert not (check_out(repo, plan)[1] / "two").exists()
    assert (check_out(repo)[1] / "two").exists()


def add_submodules(repo, commits, names):
    """Commit submodules in the worktree `a`, and return the commit."""
    modules = "".join(f'[submodule "{name}"]\npath = {path}\nurl = ./none\n' for path, name in names.items())
    repo.write(repo.a, {".gitmodules": modules})
    entries = (f"--cacheinfo=160000,{commit},{path}".split("=") for path, commit in commits.items())
    repo.git("update-index", "--add", ".gitmodules", *(word for entry in entries for word in entry), at=repo.a)
    repo.git("commit", "-m", "Add submodules", at=repo.a)
    return repo.tip("wt/a")


def clone_into(repo, folder):
    shutil.copytree(repo.git_folder, folder, ignore=shutil.ignore_patterns("worktrees", "modules", "index"))


@pytest.mark.guard
def test_submodule_commits_that_would_vanish_with_the_worktree_are_defects(repo):
    for name in ("modules/kept", "modules/unknown", "worktrees/alpha-wt-a/modules/unpushed"):
        clone_into(repo, repo.git_folder / name)
    names = {"kept": "kept", "unknown": "unknown", "unpushed": "unpushed", "outside": "../modules/kept"}
    tip = add_submodules(repo, dict.fromkeys([*names, "nested"], repo.base) | {"unknown": "1" * len(repo.base)}, names)
    defects = inspection.find_merge_result_defects(str(repo.a), str(repo.main), repo.base, tip)
    assert defects.unreachable_submodules == ("nested", "outside", "unknown", "unpushed")


@pytest.mark.guard
def test_reused_scratch_worktree_empties_submodules_without_following_links(repo):
    clone_into(repo, repo.git_folder / "modules/lib")
    tip = add_submodules(repo, {"lib": repo.base, "vendor/alpha": repo.base}, {"lib": "lib"})
    scratch, top = check_out(repo, with_commits(repo.planned(), start=tip))
    scratch.add_ignored_files_and_submodules()
    assert (top / "lib/one").exists()
    shutil.rmtree(top / "vendor")
    repo.write(repo.root, {"outside/alpha/mine": ""})
    (top / "vendor").symlink_to(repo.root / "outside")
    scratch.restore_files()
    assert ((top / "lib/one").exists(), (repo.root / "outside/alpha/mine").exists()) == (False, True)


@pytest.mark.guard
def test_only_new_conflict_markers_are_defects_in_a_file_that_had_some_before(repo):
    old = repo.commit(repo.a, {"docs": MARKERS * 2, ".gitattributes": "wide conflict-marker-size=9\n"})
    new = repo.commit(repo.a, {"docs": MARKERS, "code": MARKERS, "wide": ">>>>>>>>> main\n"})
    assert inspection.find_merge_result_defects(str(repo.a), str(repo.main), old, new) == (("code", "wide"), (), ())
