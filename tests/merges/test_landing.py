"""Several branches land together, from the command and from the engine's queue."""

import json
import os
import re
import shutil
import subprocess

import pytest

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.comm.home import get_current_comm_home
from sot_tui.git import changes, new_worktree
from sot_tui.git.conflict_forecast import ConflictForecaster
from sot_tui.git.merges import landing, passed_trees, planning
from sot_tui.git.merges.context import MergeFailureReason
from sot_tui.git.merges.plan import MergeOptions
from sot_tui.git.merges.planning import plan_merge
from sot_tui.history.merge_status import MERGED, NOT_MERGED, BranchMergeHistory
from sot_tui.history.recorded_status import RecordedTurns
from tests.merges import queue_driver
from tests.merges.project import land_in_process, plan_task
from tests.support.programs import skip_for_missing
from tests.support.sweeps import sweep

LOG = "# Changelog\n\n## Unreleased\n\n{}- Old\n\n## 1.0\n\n- First\n"
METHODS = ["--merge", "--squash", "--rebase"]


@pytest.fixture
def runs(project, tmp_path):
    """Set a check that fails on a file named `bad`, and return a function that lists the files of each run."""
    log = tmp_path / "runs"
    log.touch()
    project.git("config", "sot-tui.check", f"echo $(ls) >>{log}; test ! -e bad")
    return lambda: [line.split() for line in log.read_text().splitlines()]


def land(project, names, *args, code=0):
    return project.merge(names[0], *(f"@{name}" for name in names[1:]), "--yes", *args, code=code)


def read_first_parent_line(project):
    return project.git("log", "--first-parent", "--format=%s", "main").splitlines()


def count_moves(project):
    return len(project.git("reflog", "main").splitlines())


@sweep(method=METHODS, in_gate=[("--squash",)])
def test_tasks_that_all_add_to_the_changelog_land_with_one_check_one_move_and_one_undo(project, runs, method):
    project.save(project.work, {"CHANGELOG.md": LOG.format("")})
    trees = [project.agent(name, {name: "x", "CHANGELOG.md": LOG.format(f"- Add {name}\n")}) for name in "abc"]
    forecasts = ConflictForecaster().predict_conflicts([changes.read_git_snapshot(str(tree)) for tree in trees])
    assert not any(forecast.conflicts for forecast in forecasts.values())
    before = project.tip("main")
    moves = count_moves(project)

    assert "CHANGELOG.md: entries from 3 tasks are all kept" in land(project, "abc", method)
    assert (project.work / "CHANGELOG.md").read_text() == LOG.format("- Add c\n- Add b\n- Add a\n")
    subjects = [line for line in project.git("log", "--format=%s", "main").splitlines() if line.startswith("Write")]
    assert sorted(subjects)[-3:] == [f"Write {name} CHANGELOG.md" for name in "abc"]
    assert len(subjects) == len(set(subjects))
    assert (len(runs()), count_moves(project), any(tree.exists() for tree in trees)) == (1, moves + 1, False)

    assert "3 worktrees are back" in project.run("merge", "--undo", "--yes")[0]
    assert (project.tip("main"), [(tree / tree.name[-1]).exists() for tree in trees]) == (before, [True] * 3)


def test_undo_brings_back_both_tasks_that_made_the_same_change(project):
    trees = [project.agent(name, {"same": "x\n"}) for name in "ab"]
    assert "main already has the changes of wt/b" in land(project, "ab")
    assert "2 worktrees are back" in project.run("merge", "--undo", "--yes")[0]
    assert [(tree / "same").exists() for tree in (*trees, project.work)] == [True, True, False]


def test_other_tasks_land_as_checked_when_one_fails_and_its_follower_is_held(project, runs):
    project.save(project.work, {"same": "0\n"})
    work = {"a": None, "b": {"bad": "x", "same": "b\n"}, "c": {"same": "c\n"}, "d": None}
    for name, files in work.items():
        project.agent(name, files)
    project.run("worktree-new", "e", "--base", "wt/b")
    project.register_agent("e")
    project.save(project.tree("e"), {"e": "x"})
    tip = project.tip("wt/b")

    output = land(project, "eabcd", "--squash", code=1)
    assert "wt/b: The check failed" in output
    assert "wt/e: It follows wt/b, which did not land" in output
    assert project.git("ls-files").split()[1:] == runs()[-1] == ["a", "d", "one", "same"]
    assert ((project.work / "same").read_text(), project.tip("wt/b")) == ("c\n", tip)


def set_flaky_check(project, log, failing_runs):
    count = f"echo >>{log}; wc -l <{log}"
    check = f"! ({count}) | grep -qwE '{failing_runs}' || {{ echo FAILED race; exit 1; }}"
    project.git("config", "sot-tui.check", check)


def test_no_task_is_blamed_for_a_failure_that_does_not_repeat(project, tmp_path):
    set_flaky_check(project, tmp_path / "runs", "1|2")
    trees = [project.agent(name) for name in "ab"]
    assert "second run. First: FAILED race" in land(project, "ab")
    assert not any(tree.exists() for tree in trees)


def test_one_chance_failure_costs_one_more_run(project, tmp_path):
    set_flaky_check(project, tmp_path / "runs", "1")
    trees = [project.agent(name) for name in "abcd"]
    assert "second run. First: FAILED race" in land(project, "abcd")
    assert not any(tree.exists() for tree in trees)
    assert (tmp_path / "runs").read_text() == "\n\n"


def test_both_tasks_of_a_pair_that_fails_together_are_named(project):
    project.git("config", "sot-tui.check", "! test -e b -a -e d")
    for name in "abcd":
        project.agent(name)
    assert "wt/d and wt/b fail together" in " ".join(land(project, "abcd", code=1).split())
    assert project.git("ls-files").split()[1:] == ["a", "b", "c", "one"]


def test_no_task_is_blamed_when_main_has_broken_since_the_first_task_passed(project, tmp_path):
    project.git("config", "sot-tui.check", f"test ! -e {tmp_path}/outage")
    first = project.agent("a")
    project.agent("b")
    plan = planning.plan_merge(get_current_comm_home(), str(first), ())
    passed_trees.record_pass(plan, plan.result.tree)
    (tmp_path / "outage").touch()
    assert land(project, "ab", code=1).count("also fails on main alone") == 2


def test_no_agent_is_blamed_if_the_base_fails_too(project, runs):
    for name in "abc":
        project.agent(name)
    project.commit("bad")
    before = project.snapshot()
    assert land(project, "abc", code=1).count("also fails on main alone") == 3
    # All twice, the first one twice, the base, and each of the others once, in case it is the repair.
    assert (project.snapshot(), len(runs())) == (before, 7)


@pytest.mark.guard
def test_task_that_fails_its_check_does_not_land_and_nor_does_its_follower(project):
    project.git("config", "sot-tui.check", "test ! -e bad")
    project.agent("a")
    project.agent("bad")
    new_worktree.create_worktree(str(project.work), "next", "wt/bad")
    project.commit("next", project.tree("next"))
    tasks = [plan_task(project, "a"), plan_task(project, "bad")]
    follower = plan_merge(get_current_comm_home(), str(project.tree("next")), [], into="main")
    failures = land_in_process(*tasks, landing.MergeTask(follower, tasks[0].options, 2))
    assert failures == [None, MergeFailureReason.CHECK, MergeFailureReason.BLOCKED]
    assert project.git("ls-files").split() == [".gitignore", "a", "one"]


@pytest.mark.parametrize("branch", ["main", "wt/a"])
@pytest.mark.guard
def test_nothing_lands_if_a_branch_moves_during_the_check(project, branch):
    tree = project.agent("a")
    folder = project.work if branch == "main" else tree
    project.git("config", "sot-tui.check", f"git -C {folder} commit -q --allow-empty -m late")
    failure = MergeFailureReason.TARGET_MOVED if branch == "main" else MergeFailureReason.BRANCH_CHANGED
    assert land_in_process(plan_task(project, "a")) == [failure]
    assert "Write a" not in project.git("log", "--format=%s", "main")


@pytest.mark.guard
def test_file_that_changed_after_it_was_shown_is_not_committed(project):
    project.write(tree := project.agent("a"), {"loose": "shown\n"})
    task = plan_task(project, "a", commit_message="Rest")
    before = project.refs()
    project.write(tree, {"loose": "not shown\n"})
    assert (land_in_process(task), project.refs()) == ([MergeFailureReason.BRANCH_CHANGED], before)


@pytest.mark.guard
def test_landing_is_refused_if_its_command_or_commits_are_not_those_shown(project, tmp_path):
    project.agent("a")
    task = plan_task(project, "a")
    assert land_in_process(task.replace(commit_count=0)) == [MergeFailureReason.BRANCH_CHANGED]
    project.git("config", "sot-tui.check", f"touch {tmp_path}/ran")
    assert (land_in_process(task), (tmp_path / "ran").exists()) == ([MergeFailureReason.BRANCH_CHANGED], False)


@pytest.mark.guard
def test_landing_leaves_the_files_and_folder_of_an_agent_that_began_a_turn_since_the_plan(project):
    tree = project.agent("a")
    working = AgentOrShellInFolder("a", str(tree), in_turn=True)
    project.write(tree, {"loose": "half done\n"})
    assert land_in_process(plan_task(project, "a", commit_message="Rest"), occupants=[working]) == [
        MergeFailureReason.BRANCH_CHANGED
    ]
    (tree / "loose").unlink()
    task = plan_task(project, "a").replace(options=MergeOptions("merge", clean=True))
    assert (land_in_process(task, occupants=[working]), tree.exists()) == ([None], True)


@sweep(method=METHODS, in_gate=[("--squash",)])
def test_changelog_entry_stays_unreleased_if_main_was_released_meanwhile(project, method):
    project.save(project.work, {"CHANGELOG.md": LOG.format("- Older\n")})
    project.agent("a", {"CHANGELOG.md": LOG.format("- Older\n").replace("- Old\n", "- Old\n- New\n")})
    project.save(project.work, {"CHANGELOG.md": LOG.format("## 1.1\n\n- Older\n")})
    land(project, "a", method)
    assert (project.work / "CHANGELOG.md").read_text() == LOG.format("- New\n\n## 1.1\n\n- Older\n")


@pytest.mark.parametrize(("attribute", "code"), [("-merge", 1), ("merge=union", 0)])
def test_git_merges_the_changelog_if_gitattributes_names_a_driver(project, attribute, code):
    project.save(project.work, {"CHANGELOG.md": LOG.format(""), ".gitattributes": f"CHANGELOG.md {attribute}\n"})
    for name in "ab":
        project.agent(name, {"CHANGELOG.md": LOG.format(f"- {name}\n")})
    assert "all kept" not in land(project, "ab", code=code)
    assert (project.work / "CHANGELOG.md").read_text() == LOG.format("- a\n" if code else "- a\n- b\n")


@pytest.mark.needs("npm")
def test_npm_regenerates_a_lone_conflicting_lock_file_once_there_is_a_setup(project):
    def add_package(folder, name):
        project.write(folder, {f"packages/{name}/package.json": json.dumps({"name": name, "version": "1.0.0"})})
        subprocess.run(["npm", "install", "--package-lock-only", "--silent"], cwd=folder, check=True)
        project.commit(name, folder)

    project.write(project.work, {".npmrc": "offline=true\naudit=false\nupdate-notifier=false\n"})
    project.write(project.work, {"package.json": '{"name": "shop", "workspaces": ["packages/*"]}'})
    add_package(project.work, "cart")
    for name in "xy":
        add_package(project.agent(name), f"pkg-{name}")
    assert "conflicts with wt/x in package-lock.json" in land(project, "xy", "--dry-run", code=1)
    project.git("config", "sot-tui.setup", "npm ci")
    assert "package-lock.json is regenerated with `npm install" in land(project, "xy", "--squash")
    packages = json.loads((project.work / "package-lock.json").read_text())["packages"]
    assert {"packages/cart", "packages/pkg-x", "packages/pkg-y"} <= packages.keys()


def test_task_that_a_hook_refuses_is_found_and_the_others_land(project, tmp_path):
    project.write(project.work, {".git/hooks/pre-commit": "#!/bin/sh\ntest -e tool.o && ! git ls-files | grep secret"})
    project.git("config", "sot-tui.setup", f"touch tool.o; echo >>{tmp_path}/set-ups")
    for name in ("a", "b", "c", "secret"):
        project.agent(name)
    (project.work / ".git/hooks/pre-commit").chmod(0o755)
    assert "The pre-commit hook refused" in land(project, ["a", "b", "c", "secret"], "--squash", code=1)
    assert read_first_parent_line(project) == ["Write c", "Write b", "Write a", "one"]
    assert (tmp_path / "set-ups").read_text() == "\n" * 3  # for four tasks, then two, then three


@pytest.mark.parametrize(
    ("subjects", "main"),
    [
        (["test: add a failing case", "feat(cart): let coupons expire", "fix: a typo"], 1),
        (["Add a failing test", "Let coupons expire", "Tidy up"], 1),
    ],
)
def test_squash_under_a_commit_msg_hook_is_named_after_the_main_change(project, subjects, main):
    project.write(project.work, {".git/hooks/commit-msg": "#!/bin/sh\n"})
    (project.work / ".git/hooks/commit-msg").chmod(0o755)
    project.run("worktree-new", "a")
    project.register_agent("a")
    for number, subject in enumerate(subjects):
        project.write(project.tree("a"), {f"file{number}": "x"})
        project.git("add", "-A", at=project.tree("a"))
        project.git("commit", "-qm", subject, at=project.tree("a"))
    land(project, "a", "--squash")
    message = project.git("log", "-1", "--format=%B")
    assert message.splitlines()[0] == subjects[main]
    assert [message.count(subject) for subject in subjects] == [1, 1, 1]


@pytest.mark.guard
def test_hooks_from_gits_config_refuse_before_a_landing_and_announce_only_after_it(project, runs, tmp_path):
    announced = tmp_path / "announced"
    for name, event, command in [
        ("mirror", "post-commit", f"git ls-files >>{announced}"),
        ("no secrets", "pre-commit", "test ! -e secret"),
    ]:
        project.git("config", f"hook.{name}.command", command)
        project.git("config", f"hook.{name}.event", event)
    if subprocess.run(["git", "hook", "list", "post-commit"], cwd=project.work, check=False).returncode:
        skip_for_missing("git 2.54 or newer")
    project.git("config", "hook.no secrets.enabled", "false")
    for name in ("a", "bad", "secret"):
        project.agent(name)
    project.git("config", "hook.no secrets.enabled", "true")
    announced.unlink()

    land(project, "a", "--squash", "--dry-run")
    assert not announced.exists()
    assert "The pre-commit hook refused" in land(project, ["a", "bad", "secret"], "--squash", code=1)
    assert announced.read_text().split() == [".gitignore", "a", "one"]
    assert runs()


@sweep(method=METHODS, in_gate=[("--rebase",)])
def test_refused_undo_prints_a_command_that_reverts_the_whole_landing(project, method):
    for name in "ab":
        project.commit(f"{name}-second", project.agent(name))
    land(project, "ab", method)
    project.commit("later")
    refusal = " ".join("".join(project.run("merge", "--undo", "--yes", code=1)).split())
    command = re.search(r"git (revert .*\.\.\w+)", refusal)[1]
    project.git(*command.split(), "--no-edit")
    assert project.git("ls-files").split() == [".gitignore", "later", "one"]


def test_main_keeps_its_first_parent_line_if_the_branch_has_merged_main(project):
    tree = project.agent("a")
    project.commit("prices")
    project.git("merge", "-q", "--no-edit", "main", at=tree)
    land(project, "a")
    assert read_first_parent_line(project) == ['Merge "Write a"', "prices", "one"]


@pytest.mark.usefixtures("runs")
@sweep(
    moment=["*pack-objects*", "*--no-overwrite-ignore*", "*'worktree remove'*"], in_gate=[("*--no-overwrite-ignore*",)]
)
def test_each_task_lands_once_if_the_queue_is_killed_during_a_landing(project, machine, monkeypatch, moment):
    for name, files in {"a": None, "b": {"bad": "x"}, "c": None}.items():
        project.write(project.agent(name, files), {f"{name}-rest": "x"})
    switch = queue_driver.KillSwitch(project, machine, monkeypatch)
    moves = count_moves(project)
    requests = queue_driver.build_requests(machine, *"abc", method="squash", commit_message="Rest")
    switch.arm(f'case "$*" in {moment}) ;; *) false ;; esac', worker=True)
    assert switch.run_batch("b", requests)
    queue_driver.restart_after_kill(machine)
    merges = queue_driver.wait_for_batch(machine, "b")
    assert queue_driver.states(merges) == {"a": "merged", "b": "failed", "c": "merged"}
    assert (read_first_parent_line(project), count_moves(project)) == (["Write c", "Write a", "one"], moves + 1)
    assert [project.tree(name).exists() for name in "abc"] == [False, True, False]


def test_work_that_lands_in_the_main_checkout_is_not_shown_as_work_of_its_agent(project):
    project.git("clone", "-q", "--bare", ".", str(project.work.parent / "origin.git"))
    project.git("remote", "add", "-f", "origin", str(project.work.parent / "origin.git"))
    project.git("branch", "-qu", "origin/main")
    project.agent("a")
    land(project, "a")
    project.commit("own")
    assert [file.path for file in changes.read_git_snapshot(str(project.work)).files] == ["own"]


@pytest.mark.needs("git-lfs")
def test_merge_downloads_no_skipped_lfs_file(project, tmp_path):
    project.git("lfs", "install", "--local")
    project.git("lfs", "track", "*.bin")
    project.save(project.work, {".gitattributes": (project.work / ".gitattributes").read_text(), "far.bin": "far"})
    project.write(project.work, {"far.bin": project.git("cat-file", "blob", "main:far.bin")})
    shutil.rmtree(project.work / ".git/lfs/objects")
    project.git("config", "sot-tui.check", f"cat *.bin >{tmp_path}/seen")
    project.run("worktree-new", "a", GIT_LFS_SKIP_SMUDGE="1")
    project.register_agent("a")
    project.save(project.tree("a"), {"near.bin": "near"})
    land(project, "a", "--squash", "--keep")
    seen = (tmp_path / "seen").read_text()
    assert (seen.startswith("version https://git-lfs"), seen.endswith("near")) == (True, True)


def test_check_in_a_sparse_clone_has_the_folders_of_both_the_user_and_the_agent(project, runs):
    project.save(project.work, {f"{name}/file": "x" for name in ("app", "lib", "far")})
    project.git("sparse-checkout", "set", "app")
    project.git("sparse-checkout", "add", "lib", at=project.agent("a"))
    land(project, "a", "--squash")
    assert (runs(), (project.work / "lib").exists()) == ([["a", "app", "lib", "one"]], False)


@sweep(method=METHODS, in_gate=[("--squash",)])
def test_finished_work_of_every_task_of_a_landing_counts_as_merged_until_it_is_undone(project, method):
    trees = {name: project.agent(name, {name: "x"}) for name in "ab"}

    def read_status(name):
        settled = RecordedTurns(os.environ).find_status(str(trees[name]), (name,), 0, 0)
        history = BranchMergeHistory(str(trees[name]), f"wt/{name}", 1e9)
        return settled.state or history.get_turn_files_and_merge_status((name,), 0, 0)[1]

    land(project, "ab", method)
    assert not trees["a"].exists()
    assert [read_status(name) for name in trees] == [MERGED, MERGED]
    project.run("merge", "--undo", "--yes")
    assert [read_status(name) for name in trees] == [NOT_MERGED, NOT_MERGED]
