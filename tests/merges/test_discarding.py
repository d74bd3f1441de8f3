"""Discarding a worktree's work, from the command line and from the dashboard. It can always be brought back."""

import subprocess

import pytest

from sot_tui.history.merge_status import BranchMergeHistory
from tests.merges.project import LONG_AGO
from tests.support.machine import AgentInRow
from tests.support.screens.real_engine import joined_dashboard

pytestmark = pytest.mark.e2e


def is_gone(project, name="a"):
    return not project.tree(name).exists() and not project.git("branch", "--list", f"wt/{name}")


def restore(project, output):
    """Run the command that a message gives, and return the restored worktree's status and uncommitted files."""
    project.run(*output.partition(": sot-tui ")[2].splitlines()[0].split())
    tree = project.tree("a")
    status = project.git("status", "--porcelain", "--untracked-files=all", at=tree).splitlines()
    return status, {line[3:]: (tree / line[3:]).read_text() for line in status}


def test_discarded_committed_staged_and_untracked_work_can_all_be_restored(project):
    tree = project.agent("a")
    main = project.tip("main")
    project.write(tree, {"a": "staged\n"})
    project.git("add", "a", at=tree)
    tip = project.tip("wt/a")
    project.git("config", "commit.gpgSign", "true")  # there is no key, and a backup needs none
    project.write(tree, {"a": "edited\n", "new/file": "untracked\n"})
    assert "worktree-clean --discard a" in "".join(project.run("worktree-clean", "a", code=1))
    before = project.snapshot()
    assert project.run("worktree-clean", "--discard", "--dry-run", "a")[0].startswith("would remove")
    assert project.snapshot() == before

    output = project.run("worktree-clean", "--discard", "a")[0]
    assert is_gone(project)
    assert project.tip("main") == main
    assert "refs/sot-tui/merged" not in project.refs()
    project.git("gc", "--quiet", "--prune=now")
    history = BranchMergeHistory(str(tree), "wt/a", 0)
    assert history.get_turn_files_and_merge_status((), 0, 0) == ((), "not merged")
    assert restore(project, output) == ([" M a", "?? new/file"], {"a": "edited\n", "new/file": "untracked\n"})
    assert project.tip("wt/a") == tip
    assert "no worktree named a was deleted or discarded" in project.run("worktree-new", "a", "--restore", code=1)[1]
    staged = project.git("for-each-ref", "--format=%(refname)", "refs/sot-tui/reflog").strip()
    assert project.git("show", f"{staged}:a") == "staged\n"


def test_restored_work_merges_into_its_base_even_if_that_is_another_branch_and_has_moved(project):
    project.git("branch", "v2")
    project.run("worktree-new", "a", "--no-row", "--base", "v2")
    project.save(project.tree("a"), {"a": "a\n"})
    project.git("branch", "--move", "wt/a", "renamed")
    output = project.run("worktree-clean", "--discard", "a")[0]
    project.save(project.work, {"later": "later\n"})
    project.git("branch", "--force", "v2", "main")
    assert restore(project, output) == ([], {})
    project.register_agent("a", last_seen=LONG_AGO)
    assert "Merged wt/a into v2" in project.merge("a", "--yes")
    assert is_gone(project)


def test_discard_saves_nothing_if_there_is_no_work(project):
    project.run("worktree-new", "a", "--no-row")
    assert "back" not in project.run("worktree-clean", "--discard", "a")[0]
    assert is_gone(project)
    assert "refs/sot-tui" not in project.refs()


@pytest.mark.parametrize(
    ("script", "reason"),
    [
        ("echo .env >>.gitignore; echo secret >.env", "1 ignored path would be deleted"),
        ("git init -q vendor; echo x >vendor/x", "vendor/ in it is another repository"),
        ("git update-index --assume-unchanged a; echo x >a", "git was told not to look at 1"),
        ("sot-tui worktree-new b --no-row --base wt/a", "is based on it"),
    ],
)
def test_discard_changes_nothing_if_something_could_not_be_restored(project, script, reason):
    subprocess.run(script, shell=True, cwd=project.agent("a"), env=project.box.env, check=True)
    before = project.snapshot()
    assert reason in project.run("worktree-clean", "--discard", "a", code=1)[0]
    assert project.snapshot() == before


def test_discard_changes_nothing_if_a_process_works_there_or_no_name_is_given(project):
    tree = project.agent("a")
    before = project.snapshot()
    assert "name the worktrees" in "".join(project.run("worktree-clean", "--discard", code=2))
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=tree) as process:
        assert f"process {process.pid} works in it" in project.run("worktree-clean", "--discard", "a", code=1)[0]
    assert project.snapshot() == before


def test_discard_by_an_agent_is_refused(project, machine):
    project.agent("a")
    machine.start()
    command = ["sh", "-c", "sot-tui worktree-clean --discard a; exec cat"]
    made = machine.run_engine_command("create_row", label="", root=str(project.work), agent="none", command=command)
    AgentInRow(machine, made["row"]).wait_for_text("only you can discard work")
    assert not is_gone(project)


@pytest.mark.usefixtures("forked_subprocesses")
@pytest.mark.parametrize("key", "DA")
async def test_x_offers_to_discard_a_worktree_that_nothing_would_keep(project, comm_home, key):
    async def press(key, text):
        await opened.pilot.press(key)
        await opened.until(lambda: text in opened.screen_text(), text)

    project.write(project.agent("a"), {"new": "untracked\n", "notes.o": "", "__pycache__/a.o": ""})
    project.git("worktree", "lock", str(project.tree("a")))
    async with joined_dashboard(comm_home, reads_git=True) as opened:
        opened.nav.select("a")
        await opened.until(lambda: opened.app.machine_state.fleet.git)
        await press("x", "Not possible: git has it locked")
        assert "Discard (D)" not in opened.screen_text()
        project.git("worktree", "unlock", str(project.tree("a")))
        await opened.pilot.press("n")
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert "a" in opened.fleet.registry_entries
        await press("x", "1 ignored path for good: notes.o.")
        await press(key, "Discarded wt/a")
        await opened.until(lambda: "a" not in opened.fleet.registry_entries)
        message = opened.app.dashboard.last_outcome.message
    assert is_gone(project)
    assert restore(project, message) == (["?? new"], {"new": "untracked\n"})


@pytest.mark.parametrize(
    "change",
    [
        "git switch -q --detach",
        "git switch -qc other",
        "git switch -q --detach main; echo other >a; git add a; git commit -qm Other; git merge wt/a",
        "git switch -q --detach main; echo other >a; git add a; git commit -qm Other; git rebase HEAD wt/a",
        "rm -r $PWD",
    ],
)
def test_discard_removes_a_worktree_that_has_left_its_branch_and_saves_its_work(project, change):
    tree = project.agent("a")
    tip = project.tip("wt/a")
    subprocess.run(["sh", "-c", f"echo draft >notes; {change}"], cwd=tree, capture_output=True, check=False)
    had_notes = (tree / "notes").exists()
    assert "--restore" in project.run("worktree-clean", "--discard", "a")[0]
    assert (tree.exists(), project.git("branch", "--list", "wt/a"), tip in project.git("rev-list", "--all")) == (
        False, "", True,
    )  # fmt: skip
    assert ("+draft" in project.git("log", "-p", "--glob=refs/sot-tui")) == had_notes
    project.run("worktree-new", "a")


def test_discard_keeps_the_branch_of_a_worktree_that_another_tool_made(project):
    project.git("worktree", "add", "-qb", "spike", str(tree := project.work.parent / "My spike"))
    project.write(tree, {"notes": "draft\n"})
    project.run("worktree-clean", "--discard", "My spike")
    assert (tree.exists(), project.tip("spike")) == (False, project.tip("main"))
    project.run("worktree-new", "spike", "--restore")
    assert (project.tree("spike") / "notes").read_text() == "draft\n"
