"""The worktree commands, in this process: what they remove, merge and start, and what they say when they cannot."""

import json
import os
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from sot_tui.cli.commands.worktree import new, status
from sot_tui.client import endpoints, routes
from sot_tui.git import gh, new_worktree, worktrees
from sot_tui.git.working_copy import setup_command
from sot_tui.identity import session_identity
from sot_tui.spawn import spawning
from tests.support.in_process_commands import run
from tests.worktrees.linked import LinkedWorktree, fail_git, interrupt, tree, typing_in_terminal

__all__ = ["run", "tree"]
pytestmark = pytest.mark.guard


@pytest.fixture(autouse=True)
def without_gh(monkeypatch):
    monkeypatch.setattr(gh, "is_gh_installed", lambda: False)


@pytest.fixture
def project(run, tree, monkeypatch):
    """Join as @h in the main checkout, with @peer in the worktree."""
    (run.comm / "self/box__nopane.txt").write_text(f"h\nrepo=shop\nroot={tree.main}\n")
    run.book({"h": run.entry(repo="shop", root=tree.main), "peer": run.entry(root=tree.path)})
    monkeypatch.chdir(tree.main)
    return tree


def forget_peer(run):
    run.book({"h": run.agents()["h"]})


def test_commands_stop_before_git_if_the_caller_is_not_allowed(run, monkeypatch):
    assert run("worktree-clean", "--discard")[0] == run("worktree-new", "../a")[0] == 2
    run.not_user = "it is an agent"
    assert "only you can discard" in run("worktree-clean", "--discard", "a")[2]
    (run.comm / "self/box__nopane.txt").unlink()
    assert "nobody was reminded" in run("worktree-sync")[2]
    run.registry("damaged")
    assert "registry could not be read; nothing was removed" in run("worktree-clean")[2]
    assert "registry could not be read; nobody was reminded" in run("worktree-sync")[2]
    resolve = session_identity.resolve_identity
    monkeypatch.setattr(
        session_identity, "resolve_identity", lambda *a, **k: resolve(*a, **k).replace(refusal="a sub-agent")
    )
    for words in (["worktree-clean"], ["worktree-new", "b"], ["worktree-sync", "--merge"]):
        assert run(*words) == (1, "", f"sot-tui {words[0]}: a sub-agent\n")


def test_clean_keeps_what_is_in_use_unmerged_hidden_or_not_named(run, project):
    assert "@peer is running there" in run("worktree-clean", "a")[1]
    forget_peer(run)
    assert run("worktree-clean", "other")[:2] == (1, "")
    assert run("worktree-clean", "--dry-run", "a")[1].startswith("would remove")
    project.sh("git update-index --assume-unchanged one")
    assert "told not to look" in run("worktree-clean", "a")[1]
    project.sh("save a 1")
    code, out, _ = run("worktree-clean", "a")
    assert (code, "1 commit is not in main" in out, project.folder.exists()) == (1, True, True)
    project.sh("git update-index --no-assume-unchanged one")
    assert "to get its work back" in run("worktree-clean", "--discard", "a")[1]


def test_clean_keeps_the_base_of_another_worktree(run, project):
    forget_peer(run)
    child = LinkedWorktree(project.shop, "b", "wt/a")
    assert f"{child.path} is based on it" in run("worktree-clean", "a")[1]


def test_clean_keeps_the_worktree_if_the_teardown_is_declined_or_fails(run, project):
    forget_peer(run)
    project.configure(teardown="exit 3")
    with typing_in_terminal(b"n\n"):
        assert "its teardown was not run" in run("worktree-clean", "a")[1]
    with typing_in_terminal(b"y\n"):
        assert "teardown failed" in run("worktree-clean", "a")[1]


def test_clean_touches_leftovers_only_if_they_are_incomplete_and_named(run, project):
    interrupt(project)
    assert "@peer is running there" in run("worktree-clean", "a")[1]
    (project.folder / "one").unlink()
    run("worktree-clean", "other")
    assert run("worktree-clean", "--dry-run")[1].startswith("would remove what an interrupted removal left")
    project.write({"notes": "x"})
    assert run("worktree-clean", "--dry-run")[1].startswith(f"kept {project.path}: it has files that exist only there")


def test_status_is_unknown_if_the_registry_is_unreadable(run, project):
    assert json.loads(run("worktree-status", "--json")[1])["worktrees"][0]["live"] == ["peer"]
    run.registry("damaged")
    code, out, _ = run("worktree-status")
    assert (code, "not known: the registry could not be read" in out) == (1, True)
    assert status.find_addresses_of_ended_agents(project.home) == set()


def test_reminders_go_only_to_live_agents_and_failures_count(run, project, monkeypatch):
    project.shop.sh("save b 1")
    monkeypatch.setattr(routes, "send_message", lambda *_: routes.SendFailure("FAILED"))
    assert run("worktree-sync")[:2] == (1, "Reminded 0 session(s).\n")
    run.book(run.agents() | {"peer": run.entry(root=project.path, age=10**6)})
    assert "@peer is not live" in run("worktree-sync")[1]
    with monkeypatch.context() as patch:
        patch.setattr(worktrees, "list_handles_registered_in_folder", lambda *_: ("h",))
        assert run("worktree-sync")[0] == 0
    fail_git(monkeypatch, "status")
    assert run("worktree-sync")[0] == 1


def test_sync_names_a_rebase_if_a_merge_would_keep_what_the_base_has_dropped(run, project, monkeypatch):
    project.shop.sh("save keys live")
    monkeypatch.chdir(project.folder)
    assert run("worktree-sync", "--merge")[0] == 0
    project.sh("save tax 1")
    project.shop.sh("git mv keys rates; git commit -q --amend --no-edit")
    code, _, error = run("worktree-sync", "--merge")
    assert (code, "that main has amended or rebased: Write live to keys" in error) == (1, True)
    project.sh(error.split("`")[1])
    assert {"keys", "rates", "tax"}.intersection(project.sh("git ls-files").split()) == {"rates", "tax"}


def test_sync_merge_leaves_the_worktree_as_it_was_unless_it_succeeds(run, project, monkeypatch):
    assert "this is not a worktree" in run("worktree-sync", "--merge")[2]
    project.shop.sh("touch data.o; git add -f data.o; save one main")
    monkeypatch.chdir(project.folder)
    for script, reason in (
        ("save one mine; echo mine >data.o", "would overwrite data.o"),
        ("rm data.o", "the merge was undone"),
        ("git diff --quiet HEAD; echo edited >long", "uncommitted changes"),
        (f"touch {project.git_folder}/BISECT_LOG", "in progress"),
        ("git update-ref --no-deref HEAD HEAD", "on no branch"),
    ):
        project.sh(script)
        assert reason in run("worktree-sync", "--merge")[2]
    project.sh(f"rm {project.git_folder}/BISECT_LOG; git checkout -qf wt/a")
    fail_git(monkeypatch, "--abort")
    assert "could not be undone" in run("worktree-sync", "--merge")[2]


@pytest.fixture
def created(run, monkeypatch):
    """Skip the creation itself, and return the agents that were started."""
    started = []
    monkeypatch.setattr(new_worktree, "create_worktree", lambda *_: (str(run.project), "main", ()))
    monkeypatch.setattr(new, "print_missing_settings", lambda *_: None)
    monkeypatch.setattr(endpoints, "find_local_daemon", lambda *_: SimpleNamespace(endpoint="stand-in"))
    monkeypatch.setattr(
        spawning,
        "spawn_agent",
        lambda *args: (
            started.append(args[-1]) or spawning.TerminalCommandFailure("No", (), undelivered_task=args[-1].task)
        ),
    )
    return started


def test_new_starts_an_agent_only_if_asked_and_gives_back_an_undelivered_task(run, created):
    assert "The task was:\nFix it\n" in run("worktree-new", "a", "--no-row", "--task", "Fix it")[2]
    (run.comm / "self/box__nopane.txt").unlink()
    assert (run("worktree-new", "a")[0], created) == (0, [])
    code, _, err = run("worktree-new", "a", "--task", "Fix it")
    assert (code, len(created), "The task was:\nFix it\n" in err) == (1, 1, True)


@pytest.mark.usefixtures("created")
@pytest.mark.parametrize("endpoint", ["stand-in", ""])
def test_new_says_what_is_left_and_how_to_go_on_if_its_agent_does_not_start(run, monkeypatch, endpoint):
    monkeypatch.setattr(endpoints, "find_local_daemon", lambda *_: SimpleNamespace(endpoint=endpoint))
    monkeypatch.setattr(spawning, "spawn_agent", lambda *_: spawning.TerminalCommandFailure("No"))
    code, _, err = run("worktree-new", "a", "--agent", "codex", "--task", "Fix it", "--", "-m", "a b")
    assert (code, err.count("The task was:\nFix it\n")) == (1, 1)
    assert "the worktree was kept" in err
    assert f"sot-tui spawn {run.project} --agent codex --task TEXT -- -m 'a b'\n" in err
    assert "sot-tui worktree-clean a" in err


@pytest.mark.usefixtures("created")
def test_new_asks_about_the_set_up_in_a_terminal_and_reports_its_failure(run, monkeypatch):
    monkeypatch.setattr(setup_command, "read_pending_command", lambda _: "make")
    monkeypatch.setattr(setup_command, "run_setup", lambda *_: 3)
    monkeypatch.setattr(setup_command.repos, "find_common_git_folder", os.path.abspath)
    with typing_in_terminal(b"n\n"):
        assert run("worktree-new", "a", "--no-row")[0] == 0
    with typing_in_terminal(b"y\n"):
        assert "the set-up failed (exit 3)" in run("worktree-new", "a", "--no-row")[2]
        monkeypatch.setattr(setup_command, "run_setup", Mock(side_effect=OSError(5, "disk error")))
        assert run("worktree-new", "a", "--no-row")[2].startswith("sot-tui worktree-new: disk error")


def test_changes_reveals_hidden_characters_and_fails_if_they_are_unknown(run, project):
    project.write({"a\rb": ""})
    code, out, _ = run("changes", "@peer")
    assert (code, "\r" in out) == (0, False)
    project.sh("rm .git")
    assert run("changes", "@peer")[0] == 1
