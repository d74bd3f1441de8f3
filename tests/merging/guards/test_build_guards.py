"""A merge is built from exactly the planned commits, with git's hooks, in a scratch worktree that harms nothing."""

import os
import shutil
from pathlib import Path

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.work import ignored_files
from sot_tui.work.merge import hooks, inspection, scratch as scratches
from sot_tui.work.merge.build import is_plain_fast_forward
from sot_tui.work.merge.context import MergeFailureReason
from sot_tui.work.merge.plan import MergeOptions
from sot_tui.work.merge.scratch import ScratchWorktree
from sot_tui.work.merge.workbench import Workbench
from sot_tui.work.working_copy import disposable
from tests.merging.guards.prepared import MARKERS, catch_stop, repo, with_commits

pytestmark = pytest.mark.guard
__all__ = ["repo"]

CONFLICT, REJECTED = MergeFailureReason.CONFLICT, MergeFailureReason.REJECTED


@pytest.fixture
def bench(repo):
    with Workbench(repo.context) as bench:
        yield bench


def build(bench, plan, method="merge", **options):
    return bench.build(plan, MergeOptions(method, **options), None)


def list_parents(repo, commit):
    return repo.tip(f"{commit}^@").split()


def test_fast_forward_when_anything_could_change_the_result_then_it_is_built(repo):
    plan, merge = repo.planned(), MergeOptions("merge")
    assert is_plain_fast_forward(plan, merge)
    assert not is_plain_fast_forward(plan, MergeOptions("rebase"))
    assert not is_plain_fast_forward(plan, merge._replace(message="Mine"))
    for other in (
        with_commits(plan, behind=1),
        with_commits(plan, earlier_tips=("1",), has_borrowed=True),
        plan._replace(config={"merge.verifysignatures": "true"}),
        plan._replace(config={"merge.ff": "false"}),
        plan._replace(source=plan.repo.main),
    ):
        assert not is_plain_fast_forward(other, merge)
    assert plan._replace(config={"branch.main.mergeoptions": "--no-ff"}).will_create_merge_or_squash_commit(merge)


def test_build_when_the_branch_has_moved_on_or_a_tag_has_its_name_then_the_planned_commit_is_merged(repo, bench):
    main, plan = repo.commit(repo.main, {"m": "m\n"}), repo.replan(head=repo.head())
    other = with_commits(repo.planned("b"), start=main, behind=1)._replace(onto=main)
    for name in "ab":
        repo.commit(repo.tree(name), {"later": name})
        repo.git("tag", f"wt/{name}", f"refs/heads/wt/{name}")
    for method, parents in (("merge", [main, repo.head()]), ("rebase", [main])):
        built = build(bench, plan, method)
        assert (repo.files(built.commit), list_parents(repo, built.commit)) == (["a", "m"], parents)
    assert repo.files(build(bench, other, "squash").commit) == ["b", "m"]


@pytest.mark.parametrize(
    ("hook", "method"), [("pre-commit", "squash"), ("pre-merge-commit", "merge"), ("pre-rebase", "rebase")]
)
def test_build_when_a_hook_refuses_then_it_is_named_and_only_no_verify_skips_it(repo, bench, hook, method):
    main = repo.create_commit("main", "main")
    repo.install_hook(hook, f"touch left; test -e key.o && echo copied >>{repo.log}; exit 1")
    repo.install_hook("post-commit", f"echo deployed >>{repo.log}")
    repo.write(repo.main, {"key.o": ""})
    repo.configure(copy="key.o")
    plan = with_commits(repo.planned(), start=main, behind=1)._replace(onto=main)
    result = catch_stop(build, bench, plan, method)
    assert (result.failure, result.message) == (REJECTED, f"The {hook} hook refused the commit")
    assert repo.files(build(bench, plan, method, hooks=False).commit) == ["a"]
    assert repo.read_log() == ["copied"]


def test_build_when_a_hook_adds_conflict_markers_then_the_result_is_refused(repo, bench):
    build(bench, repo.planned(), "squash")  # the hook is new since
    repo.install_hook("pre-commit", f"echo '{MARKERS}' >a; git add a")
    assert catch_stop(build, bench, repo.planned(), "squash").failure is MergeFailureReason.UNFIT


def test_build_when_git_refuses_then_the_message_has_the_cause(repo, bench, monkeypatch):
    repo.configure("merge", verifySignatures="true")
    repo.configure("rerere", enabled="true")
    assert "signature" in catch_stop(build, bench, repo.planned()).message
    repo.configure("merge", verifySignatures="false")
    repo.configure("user", useConfigOnly="true")
    monkeypatch.delenv("GIT_COMMITTER_EMAIL")
    assert "does not know who you are" in catch_stop(build, bench, repo.planned(), "squash").message


def test_build_when_the_branch_has_dropped_work_then_no_method_brings_it(repo, bench):
    repo.commit(repo.a, {"own": "own\n"})
    plan = repo.replan(dropped=(repo.head(),))
    for method, parents in (("merge", 2), ("squash", 1)):
        commit = build(bench, plan, method, message="Mine").commit
        assert (repo.files(commit), len(list_parents(repo, commit))) == (["own"], parents)
        assert repo.head() not in repo.git("rev-list", commit)


def test_build_when_only_single_commits_conflict_then_a_rebase_stops_and_a_copying_merge_squashes(repo, bench):
    repo.commit(repo.a, {"one": "theirs\n"})
    repo.commit(repo.a, {"one": "one\n"}, "Back")
    main, plan = repo.commit(repo.main, {"one": "ours\n"}), repo.replan()
    result = catch_stop(build, bench, plan, "rebase")
    assert (result.failure, "one by one" in result.message) == (CONFLICT, True)
    built = build(bench, with_commits(plan, has_borrowed=True))
    assert (built.tree, list_parents(repo, built.commit)) == (plan.result.tree, [main])


def test_build_when_files_conflict_then_only_a_recorded_resolution_lands_and_is_disclosed(repo, bench):
    repo.commit(repo.a, {"one": "theirs\n"})
    repo.commit(repo.main, {"one": "ours\n"})
    plan = repo.replan()
    assert plan.result[:2] == ("", ("one",))
    for method in ("merge", "rebase"):
        assert catch_stop(build, bench, plan, method).message == "wt/a conflicts with main in one"
    repo.configure("rerere", enabled="true")
    plan = plan._replace(config={"rerere.enabled": "true"})
    assert catch_stop(build, bench, plan).failure is CONFLICT
    (recorded,) = (repo.git_folder / "rr-cache").iterdir()
    repo.write(recorded, {"postimage": "both\n"})
    built = build(bench, plan)
    assert (built.used_rerere, repo.git("show", f"{built.commit}:one")) == (True, "both")


def test_build_when_the_target_has_the_changes_already_then_it_stays_where_it_is(repo, bench):
    plan = with_commits(repo.planned(), start=repo.create_commit("wt/a", "main"), behind=1)
    assert build(bench, plan, "squash").commit == repo.base
    assert build(bench, with_commits(plan, has_borrowed=True), message="Merge").commit == repo.base


def test_rebase_when_a_merge_commit_has_changes_of_its_own_then_it_is_refused(repo, bench):
    repo.git("merge", "--no-commit", repo.commit(repo.main, {"m": "m\n"}), at=repo.a)
    repo.commit(repo.a, {"fix": "fix\n"})
    repo.commit(repo.main, {"n": "n\n"})
    assert "would drop changes" in catch_stop(build, bench, repo.replan(), "rebase").message


def write_changelog(unreleased, released=""):
    return {"CHANGELOG.md": f"## Unreleased\n\n{unreleased}" + f"## 1.1\n\n{released}" * bool(released)}


def start_from_changelog(repo, entries):
    repo.git("reset", "--hard", repo.commit(repo.main, write_changelog(entries)), at=repo.a)


def test_build_when_git_would_file_an_entry_under_a_release_then_every_method_lands_it_unreleased(repo, bench):
    start_from_changelog(repo, "- Old\n- Older\n")
    repo.commit(repo.a, write_changelog("- Old\n- Older\n- New\n"))
    repo.commit(repo.main, write_changelog("", "- Old\n- Older\n"))
    plan = repo.replan()
    for method in ("merge", "rebase"):
        text = repo.git("show", f"{build(bench, plan, method).commit}:CHANGELOG.md")
        assert text.index("- New") < text.index("## 1.1")


def test_rebase_when_a_changelog_conflicts_then_it_goes_on_unless_git_cannot_commit(repo, bench):
    start_from_changelog(repo, "- Old\n")
    repo.commit(repo.a, write_changelog("- Old\n- Theirs\n"))
    repo.commit(repo.main, write_changelog("- Old\n- Ours\n"))
    plan = repo.replan()
    text = repo.git("show", f"{build(bench, plan, 'rebase').commit}:CHANGELOG.md")
    assert text.endswith("- Old\n- Ours\n- Theirs")
    repo.configure("commit", gpgSign="true")
    repo.configure("gpg", program="false")
    plan = plan._replace(config={"rerere.enabled": "true"})
    assert catch_stop(build, bench, plan, "rebase").failure is REJECTED


def test_hooks_when_they_are_tracked_then_the_merged_versions_run(repo):
    repo.write(repo.main, {"hooks/pre-commit": "", "hooks/pre-rebase": ""})
    (repo.main / "hooks/pre-commit").chmod(0o755)
    added = inspection.ChangedPath("hooks/commit-msg", "000000", "100755", "", "")
    found = hooks.find_hooks(str(repo.main), "", {"core.hookspath": "hooks"}, repo.commit(repo.main, {}, "x"), [added])
    assert dict(found) == {"commit-msg": "./hooks/commit-msg", "pre-commit": "./hooks/pre-commit"}


def test_hook_when_its_path_has_spaces_then_it_still_refuses(repo):
    repo.install_hook("my hook", "exit 1")
    folder = f"{repo.root}/my wrappers"
    hooks.write_hook_wrappers(folder, [hooks.GitHook("pre-commit", f"{repo.git_folder}/hooks/my hook")])
    repo.git("-c", f"core.hooksPath={folder}", "commit", "--allow-empty", "-m", "x", check=False)
    assert hooks.read_failed_hook_name(folder) == "pre-commit"


def check_out(repo, plan=None):
    scratch = ScratchWorktree(repo.context, plan or repo.planned())
    scratch.check_out_target_branch()
    return scratch, Path(scratch.path)


def test_scratch_when_it_is_reused_then_only_the_build_cache_is_left_of_the_last_merge(repo):
    _, top = check_out(repo)
    git_folder = repo.git_folder / "sot-tui/scratch.git"
    repo.write(top, {"one": "edited\n", "left": "", "out/cache": "", ".git": None})
    repo.write(git_folder, {"MERGE_HEAD": repo.base, "objects/ab/cd": ""})
    (top / ".git").symlink_to(repo.main / "two")
    scratch, _ = check_out(repo, repo.planned(generated=("out",)))
    assert set(os.listdir(top)) == {".git", ".gitignore", "one", "two", "out"}
    assert ((top / "one").read_text(), (repo.main / "two").read_text()) == ("one\n", "two\n")
    assert ((git_folder / "MERGE_HEAD").exists(), os.listdir(git_folder / "objects")) == (False, ["info"])
    with pytest.raises(RefusedError, match="could not be prepared"):
        scratch.run_git_without_hooks("reset", "--hard", "1" * 40)


def test_scratch_when_it_is_a_link_to_another_folder_then_that_is_untouched(repo):
    top = Path(ScratchWorktree(repo.context, repo.planned()).path)
    top.parent.mkdir(parents=True)
    top.symlink_to(repo.b)
    repo.write(repo.b, {"mine": ""})
    check_out(repo)
    assert (top.is_symlink(), (top / "one").exists(), (repo.b / "mine").exists()) == (False, True, True)


def test_scratch_when_it_is_created_then_only_those_of_deleted_repositories_are_removed(repo):
    root = Path(ScratchWorktree(repo.context, repo.planned()).path).parents[2]
    repo.write(root, {"live/x": "", "orphan/x": "", "unknown/x": ""})
    (root / "live/repository").symlink_to(repo.git_folder)
    (root / "orphan/repository").symlink_to(repo.root / "gone")
    check_out(repo)
    assert {"live", "orphan", "unknown"} & set(os.listdir(root)) == {"live", "unknown"}


def test_scratch_when_commands_run_then_they_have_the_checkouts_settings_but_no_agents_identity(repo, monkeypatch):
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


def test_copied_files_when_a_command_has_linked_their_folder_then_the_originals_stay(repo):
    scratch = ScratchWorktree(repo.context, repo.planned())
    top = Path(scratch.path)
    repo.write(top, {".env": ""})
    (top / "keys").symlink_to(repo.main)
    repo.write(repo.git_folder / "sot-tui/scratch.git", {disposable.RECORD_FILE: "x .env\0x keys/one\0"})
    scratch.delete_copied_files()
    assert ((top / ".env").exists(), (repo.main / "one").exists()) == (False, True)


def test_scratch_when_the_checkout_is_sparse_then_it_has_at_least_the_files_that_the_agent_had(repo):
    repo.write(repo.git_folder, {scratches.PATTERNS_FILE: "/one\n"})
    plan = repo.planned()._replace(config={"core.sparsecheckout": "true"})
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


def test_submodules_when_their_commits_would_go_with_the_worktree_then_they_are_defects(repo):
    for name in ("modules/kept", "modules/unknown", "worktrees/alpha-wt-a/modules/unpushed"):
        clone_into(repo, repo.git_folder / name)
    names = {"kept": "kept", "unknown": "unknown", "unpushed": "unpushed", "outside": "../modules/kept"}
    tip = add_submodules(repo, dict.fromkeys([*names, "nested"], repo.base) | {"unknown": "1" * 40}, names)
    defects = inspection.find_merge_result_defects(str(repo.a), str(repo.main), repo.base, tip)
    assert defects.unreachable_submodules == ("nested", "outside", "unknown", "unpushed")


def test_submodules_when_the_scratch_worktree_is_reused_then_they_are_emptied_but_no_link_is_followed(repo):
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


def test_markers_when_a_file_had_them_before_then_only_new_ones_are_defects(repo):
    old = repo.commit(repo.a, {"docs": MARKERS * 2, ".gitattributes": "wide conflict-marker-size=9\n"})
    new = repo.commit(repo.a, {"docs": MARKERS, "code": MARKERS, "wide": ">>>>>>>>> main\n"})
    assert inspection.find_merge_result_defects(str(repo.a), str(repo.main), old, new) == (("code", "wide"), ())
