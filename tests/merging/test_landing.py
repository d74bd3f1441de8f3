"""Several branches land together, from the command and from the engine's queue."""

import json
import shutil
import subprocess

import pytest

from sot_tui.work import changes
from sot_tui.work.conflict_forecast import ConflictForecaster
from tests.merging import queue_driver

LOG = "# Changelog\n\n## Unreleased\n\n{}- Old\n\n## 1.0\n\n- First\n"
METHODS = ["--merge", "--squash", "--rebase"]


@pytest.fixture
def runs(project, tmp_path):
    """Set a check that fails on a file named `bad`, and return a function that lists the files of each run."""
    (log := tmp_path / "runs").touch()
    project.git("config", "sot-tui.check", f"echo $(ls) >>{log}; test ! -e bad")
    return lambda: [line.split() for line in log.read_text().splitlines()]


def land(project, names, *args, code=0):
    return project.merge(names[0], *(f"@{name}" for name in names[1:]), "--yes", *args, code=code)


def read_first_parent_line(project):
    return project.git("log", "--first-parent", "--format=%s", "main").splitlines()


def count_moves(project):
    return len(project.git("reflog", "main").splitlines())


@pytest.mark.parametrize("method", METHODS)
def test_landing_when_all_add_to_the_changelog_then_one_check_one_move_and_one_undo(project, runs, method):
    project.save(project.work, {"CHANGELOG.md": LOG.format("")})
    trees = [project.agent(name, {name: "x", "CHANGELOG.md": LOG.format(f"- Add {name}\n")}) for name in "abc"]
    forecasts = ConflictForecaster().predict_conflicts([changes.read_git_snapshot(str(tree)) for tree in trees])
    assert not any(forecast.conflicts for forecast in forecasts.values())
    before, moves = project.tip("main"), count_moves(project)

    assert "CHANGELOG.md: entries from 3 tasks are all kept" in land(project, "abc", method)
    assert (project.work / "CHANGELOG.md").read_text() == LOG.format("- Add c\n- Add b\n- Add a\n")
    assert read_first_parent_line(project)[:3] == [f"Write {name} CHANGELOG.md" for name in "cba"]
    assert (len(runs()), count_moves(project), any(tree.exists() for tree in trees)) == (1, moves + 1, False)

    assert "3 worktrees are back" in project.run("merge", "--undo", "--yes")[0]
    assert (project.tip("main"), [(tree / tree.name[-1]).exists() for tree in trees]) == (before, [True] * 3)


def test_undo_when_two_tasks_made_the_same_change_then_both_return(project):
    trees = [project.agent(name, {"same": "x\n"}) for name in "ab"]
    assert "main already has the changes of wt/b" in land(project, "ab")
    assert "2 worktrees are back" in project.run("merge", "--undo", "--yes")[0]
    assert [(tree / "same").exists() for tree in (*trees, project.work)] == [True, True, False]


def test_landing_when_one_fails_then_the_rest_land_as_checked_and_its_follower_is_held(project, runs):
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


@pytest.mark.parametrize("flaky_runs", ["1", "1|2"])
def test_landing_when_a_failure_does_not_repeat_then_no_task_is_blamed(project, tmp_path, flaky_runs):
    count = f"echo >>{tmp_path}/runs; wc -l <{tmp_path}/runs"
    project.git("config", "sot-tui.check", f"! ({count}) | grep -qwE '{flaky_runs}' || {{ echo FAILED race; exit 1; }}")
    trees = [project.agent(name) for name in "ab"]
    assert "second run. First: FAILED race" in land(project, "ab")
    assert not any(tree.exists() for tree in trees)


def test_landing_when_the_base_fails_too_then_no_agent_is_blamed(project, runs):
    for name in "abc":
        project.agent(name)
    project.commit("bad")
    before = project.snapshot()
    assert land(project, "abc", code=1).count("also fails on main alone") == 3
    assert (project.snapshot(), len(runs())) == (before, 4)  # all, the first one twice, and the base


@pytest.mark.parametrize("method", METHODS)
def test_entry_when_main_was_released_meanwhile_then_it_stays_unreleased(project, method):
    project.save(project.work, {"CHANGELOG.md": LOG.format("- Older\n")})
    project.agent("a", {"CHANGELOG.md": LOG.format("- Older\n").replace("- Old\n", "- Old\n- New\n")})
    project.save(project.work, {"CHANGELOG.md": LOG.format("## 1.1\n\n- Older\n")})
    land(project, "a", method)
    assert (project.work / "CHANGELOG.md").read_text() == LOG.format("- New\n\n## 1.1\n\n- Older\n")


@pytest.mark.parametrize(("attribute", "code"), [("-merge", 1), ("merge=union", 0)])
def test_changelog_when_gitattributes_names_a_driver_then_git_decides(project, attribute, code):
    project.save(project.work, {"CHANGELOG.md": LOG.format(""), ".gitattributes": f"CHANGELOG.md {attribute}\n"})
    for name in "ab":
        project.agent(name, {"CHANGELOG.md": LOG.format(f"- {name}\n")})
    assert "all kept" not in land(project, "ab", code=code)
    assert (project.work / "CHANGELOG.md").read_text() == LOG.format("- a\n" if code else "- a\n- b\n")


@pytest.mark.skipif(not shutil.which("npm"), reason="needs npm")
def test_lock_file_when_only_it_conflicts_then_npm_regenerates_it_once_there_is_a_set_up(project):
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


def test_hooks_when_they_need_the_set_up_then_it_runs_once_for_all_builds(project, tmp_path):
    project.write(project.work, {".git/hooks/pre-commit": "#!/bin/sh\ntest -e tool.o && ! git ls-files | grep secret"})
    project.git("config", "sot-tui.setup", f"touch tool.o; echo >>{tmp_path}/set-ups")
    for name in ("a", "b", "c", "secret"):
        project.agent(name)
    (project.work / ".git/hooks/pre-commit").chmod(0o755)
    assert "The pre-commit hook refused" in land(project, ["a", "b", "c", "secret"], "--squash", code=1)
    assert read_first_parent_line(project) == ["Write c", "Write b", "Write a", "one"]
    assert (tmp_path / "set-ups").read_text() == "\n\n"  # the second is for the branch that was refused


def test_merge_when_the_branch_has_merged_main_then_main_keeps_its_line(project):
    tree = project.agent("a")
    project.commit("prices")
    project.git("merge", "-q", "--no-edit", "main", at=tree)
    land(project, "a")
    assert read_first_parent_line(project) == ["Write a", "prices", "one"]


@pytest.mark.usefixtures("runs")
@pytest.mark.parametrize("moment", ["*pack-objects*", "*--no-overwrite-ignore*", "*'worktree remove'*"])
def test_queue_when_it_is_killed_during_a_landing_then_each_lands_once(project, machine, monkeypatch, moment):
    for name, files in {"a": None, "b": {"bad": "x"}, "c": None}.items():
        project.write(project.agent(name, files), {f"{name}-rest": "x"})
    switch, moves = queue_driver.KillSwitch(project, machine, monkeypatch), count_moves(project)
    requests = queue_driver.build_requests(machine, *"abc", method="squash", commit_message="Rest")
    switch.arm(f'case "$*" in {moment}) ;; *) false ;; esac', worker=True)
    assert switch.run_batch("b", requests)
    queue_driver.restart_after_kill(machine)
    merges = queue_driver.wait_for_batch(machine, "b")
    assert queue_driver.states(merges) == {"a": "merged", "b": "failed", "c": "merged"}
    assert (read_first_parent_line(project), count_moves(project)) == (["Write c", "Write a", "one"], moves + 1)
    assert [project.tree(name).exists() for name in "abc"] == [False, True, False]


def test_main_checkout_when_work_lands_beside_its_agent_then_that_is_not_shown_as_its_own(project):
    project.git("clone", "-q", "--bare", ".", str(project.work.parent / "origin.git"))
    project.git("remote", "add", "-f", "origin", str(project.work.parent / "origin.git"))
    project.git("branch", "-qu", "origin/main")
    project.agent("a")
    land(project, "a")
    project.commit("own")
    assert [file.path for file in changes.read_git_snapshot(str(project.work)).files] == ["own"]


@pytest.mark.skipif(not shutil.which("git-lfs"), reason="needs git-lfs")
def test_merge_when_lfs_files_were_skipped_then_none_is_downloaded(project, tmp_path):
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


def test_merge_when_the_clone_is_sparse_then_the_check_has_the_folders_of_user_and_agent(project, runs):
    project.save(project.work, {f"{name}/file": "x" for name in ("app", "lib", "far")})
    project.git("sparse-checkout", "set", "app")
    project.git("sparse-checkout", "add", "lib", at=project.agent("a"))
    land(project, "a", "--squash")
    assert (runs(), (project.work / "lib").exists()) == ([["a", "app", "lib", "one"]], False)
