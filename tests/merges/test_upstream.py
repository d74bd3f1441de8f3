"""A landing on a main that a colleague also pushes to."""

import pytest

from tests.merges.queue_driver import build_requests, states, wait_for_batch

CHANGELOG = "# Changelog\n\n## Unreleased\n\n- Faster search\n"


@pytest.fixture
def colleague(project, tmp_path):
    """Give the project an origin, and return a function with which a colleague pushes files to its main."""
    origin = tmp_path / "origin.git"
    clone = tmp_path / "colleague"
    project.save(project.work, {"CHANGELOG.md": CHANGELOG, "shared": "old\n"})
    project.git("clone", "-q", "--bare", str(project.work), str(origin))
    project.git("remote", "add", "origin", str(origin))
    project.git("fetch", "-q")
    project.git("branch", "-qu", "origin/main")
    project.git("clone", "-q", str(origin), str(clone))

    def push(files):
        project.save(clone, files)
        project.git("push", "-q", at=clone)
        return project.git("rev-parse", "HEAD", at=clone).strip()

    return push


def test_landing_builds_and_checks_on_the_commits_that_origin_has_gained(project, colleague, tmp_path):
    for name in ("a", "b"):
        project.agent(name, {name: "x\n", "CHANGELOG.md": f"{CHANGELOG}- Add {name}\n"})
    project.git("config", "sot-tui.check", f"git rev-parse HEAD^{{tree}} >>{tmp_path}/checked")
    theirs = colleague({"CHANGELOG.md": f"{CHANGELOG}- Add invoices\n"})
    before = project.tip("main")

    output = project.merge("a", "@b")

    assert output.count("Starts from origin/main, with 1 newer commit, which main gains too") == 1
    ahead = project.git("rev-list", "--count", "origin/main..main").strip()
    assert output.count(f"Not pushed: main is {ahead} commits ahead of origin/main") == 1
    assert (tmp_path / "checked").read_text().split() == [project.tip("main^{tree}")]
    assert project.tip("main~2") == theirs
    assert {"- Add a", "- Add b", "- Add invoices"} < set((project.work / "CHANGELOG.md").read_text().splitlines())
    assert project.git("ls-remote", "origin", "refs/heads/main").startswith(theirs)
    project.git("push", "--dry-run")
    project.run("merge", "--undo")
    assert project.tip("main") == before


def test_queue_fetches_again_when_the_landing_starts(project, colleague, machine):
    project.agent("a")
    project.agent("b", {"shared": "mine\n"})
    machine.start()
    requests = build_requests(machine, "a", "b")
    theirs = colleague({"shared": "theirs\n"})

    machine.run_engine_command("queue_merges", batch="x", requests=requests)

    assert states(wait_for_batch(machine, "x")) == {"a": "merged", "b": "failed"}
    assert project.tip("main~") == theirs


def test_conflict_with_origin_names_it_and_moves_nothing(project, colleague):
    project.agent("a", {"shared": "mine\n"})
    project.agent("b")
    colleague({"shared": "theirs\n"})
    before = project.tip("main")
    assert "wt/a conflicts with origin/main in shared" in project.merge("a", code=1)
    project.write(project.work, {"shared": "being edited\n"})
    assert "has uncommitted changes to shared" in project.merge("b", code=1)
    assert project.tip("main") == before


def test_plan_says_when_main_has_diverged_or_the_fetch_fails(project, colleague, tmp_path):
    project.agent("a")
    colleague({"theirs": "x\n"})
    project.git("config", "sot-tui.fetch", "false")
    assert "origin/main" not in project.merge("a", "--dry-run")

    project.git("config", "--unset", "sot-tui.fetch")
    project.save(project.work, {"unpushed": "x\n"})
    assert "main and origin/main have diverged (1 ahead, 1 behind)" in project.merge("a", "--dry-run")

    (tmp_path / "origin.git").rename(tmp_path / "away.git")
    assert "origin/main could not be fetched" in project.merge("a")
    assert (project.work / "a").exists()
    assert not (project.work / "theirs").exists()


def test_several_tasks_print_one_summary_and_the_exceptions(project):
    for name in ("a", "b", "c"):
        project.agent(name)
    project.write(project.tree("b"), {"notes": "x\n"})
    project.git("config", "sot-tui.check", "true")

    output = project.merge("a", "@b", "@c")

    assert output.startswith(
        "Merge 3 tasks into main 3 land together, after one check Check true Left out wt/b: 1 file"
    )
    assert "Keeps wt/b: " in output
    assert "Removes 2 worktrees and branches" in output
    assert "Adds" not in output
