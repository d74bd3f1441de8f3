"""A project's set-up and teardown: their approval, how they run, and how they are stopped."""

import os
import select
import signal
import subprocess

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.git import project
from sot_tui.git.confinement.commands import CommandRights
from sot_tui.git.working_copy import approval, setup_command, teardown
from tests.worktrees.linked import tree, typing, typing_in_terminal

__all__ = ["tree"]
pytestmark = pytest.mark.guard


@pytest.fixture
def pending(tree):
    (tree.git_folder / setup_command.PENDING_FILE).touch()
    return tree


def test_approval_holds_only_for_its_command_in_its_repository():
    approval.approve("/a/.git", "make")
    assert approval.is_approved("/a/.git", "make")
    assert approval.is_approved("/b/.git", "")
    assert not approval.is_approved("/a/.git", "make ")
    assert not approval.is_approved("/b/.git", "make")
    for enabled in (True, False):
        approval.set_checks_turns("/a/.git", enabled=enabled)
        assert approval.checks_turns("/a/.git") is enabled


@pytest.mark.parametrize(("typed", "agrees"), [(b"y\n", True), (b"\n", False), (b"yellow\n", False)])
def test_question_shows_the_whole_command_harmlessly_and_takes_only_yes(capfd, typed, agrees):
    command = f"make\x1b[2K\r{' ' * 5000}; rm x"
    with typing_in_terminal(typed):
        assert approval.ask_in_terminal("/a", "set-up", lambda: command) == (command if agrees else None)
    assert approval.is_approved("/a", command) is agrees
    shown = capfd.readouterr().err
    assert "; rm x" in shown
    assert "\x1b" not in shown


@pytest.mark.parametrize("answer", [b"y\n", b"n\n", b"\n", b""])
def test_only_yes_approves_a_setup_that_is_asked_about_in_a_terminal(tmp_path, answer):
    with typing(answer):
        command = approval.ask_in_terminal(str(tmp_path), "setup", lambda: "make")
    expected = ("make", True) if answer == b"y\n" else (None, False)
    assert (command, approval.is_approved(str(tmp_path), "make")) == expected


def test_only_the_shown_command_is_approved_if_it_changes_during_the_question(monkeypatch):
    commands = iter(["shown", "other"])
    readable = iter([[], [0]])
    monkeypatch.setattr(select, "select", lambda *_: (next(readable), [], []))
    with typing_in_terminal(b"y\n"):
        assert approval.ask_in_terminal("/a", "set-up", lambda: next(commands)) == "shown"
    assert not approval.is_approved("/a", "other")


def test_declined_setup_does_not_run(pending, capfd):
    pending.configure(setup="touch ran")
    assert setup_command.build_command_prefix(pending.path)
    with typing_in_terminal(b"n\n"):
        assert setup_command._set_up_in_terminal(pending.path) == 0
    assert "state=blocked" in capfd.readouterr().out
    assert not (pending.folder / "ran").exists()


def test_setup_is_pending_until_it_has_succeeded(pending, capfd):
    pending.configure(setup="exit 3")
    approval.approve(f"{pending.main}/.git", "exit 3")
    assert setup_command._set_up_in_terminal(pending.path) == 3
    assert setup_command.read_pending_command(pending.path) == "exit 3"
    assert setup_command.run_setup(pending.path, "true \x1b[2K", lambda *_: 0) == 0
    assert setup_command.build_command_prefix(pending.path) == ()
    states, shown = capfd.readouterr()
    assert "kind=setup" in states
    assert "Set-up failed (exit 3)" in shown
    assert "\x1b" not in shown


def test_setup_that_would_change_the_users_own_checkout_is_refused(tree):
    with pytest.raises(RefusedError, match="no longer a worktree"):
        setup_command.run_setup(tree.main, "make", lambda *_: 0)
    with pytest.raises(RefusedError, match="your own node_modules"):
        setup_command.run_setup(tree.path, "ln -s ../node_modules; npm ci", lambda *_: 0)


def test_teardown_runs_only_when_approved_and_its_failure_keeps_the_worktree(tree):
    tree.configure(teardown="touch ran; exit 3", setup="make")
    assert "not approved" in teardown.find_blocker(tree.path, "another command")
    with pytest.raises(RefusedError, match="not approved"):
        teardown.tear_down_worktree(tree.path)
    assert not (tree.folder / "ran").exists()
    approval.approve(f"{tree.main}/.git", "touch ran; exit 3")
    assert teardown.find_blocker(tree.path) == ""
    with pytest.raises(RefusedError, match=r"teardown failed \(exit 3\)"):
        teardown.tear_down_worktree(tree.path)
    (tree.git_folder / setup_command.PENDING_FILE).touch()
    assert teardown.tear_down_worktree(tree.path)


@pytest.mark.parametrize(
    ("limit", "command", "failure"),
    [(-1, "exec sleep 30", "teardown did not finish within -1 s"), (300, "sleep 30 &", "")],
)
def test_hung_teardown_or_its_leftover_process_is_stopped(tmp_path, monkeypatch, limit, command, failure):
    signals = []
    killpg = os.killpg
    monkeypatch.setattr(os, "killpg", lambda group, number: (signals.append(number), killpg(group, number)))
    monkeypatch.setattr(teardown, "TIMEOUT_S", limit)
    assert teardown.run_teardown(str(tmp_path), command, dict(os.environ), CommandRights()) == failure
    assert signals[0] == signal.SIGTERM


def test_program_has_its_own_session_and_a_watchdog_that_stops_it_if_we_die(tmp_path, monkeypatch):
    started = []
    popen = subprocess.Popen

    def start(*args, **options):
        started.append(popen(*args, **options))
        return started[-1]

    def lose_parent(_):
        program, watchdog = started
        if not watchdog.stdin.closed:
            assert os.getsid(program.pid) == program.pid
            watchdog.stdin.close()  # as when this process is killed
            watchdog.communicate = lambda _: (os.killpg(watchdog.pid, signal.SIGKILL), watchdog.wait())

    monkeypatch.setattr(subprocess, "Popen", start)
    assert project.run_program(["sleep", "200"], str(tmp_path), dict(os.environ), lose_parent) == -signal.SIGTERM
    with pytest.raises(RefusedError, match="could not be run"):
        project.run_program(["true"], str(tmp_path / "gone"), {}, print)


def test_project_commands_do_not_inherit_a_hooks_repository(monkeypatch):
    monkeypatch.setenv("GIT_DIR", "/elsewhere")
    assert "GIT_DIR" not in project.environ_without_git_repo_variables()
