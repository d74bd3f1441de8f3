"""Git as a process: what is made of one that is missing, hangs, complains or is told to look elsewhere."""

import os
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base import processes
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.git import checkout, repos, runner, worktree_journal
from sot_tui.git.working_copy.processes_inside import SETUP_VARIABLE, UNKNOWN_PROCESS, find_process_in_folder
from sot_tui.git.worktrees import Worktree
from tests.merges.prepared import raising, repo
from tests.support.isolation import SYSTEM_PATH

__all__ = ["repo"]


def stand_in(folder: Path, monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    """Let `git` be this shell script."""
    path = folder / "git"
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:{SYSTEM_PATH}")


def test_hung_git_is_terminated_and_may_clean_up_its_locks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    lock = tmp_path / "index.lock"
    lock.touch()
    hang = f"trap 'rm {lock}; exit 1' TERM; echo $$ >{tmp_path}/pid; while :; do sleep 0.05; done"
    stand_in(tmp_path, monkeypatch, hang)
    ran = runner.run_git(str(tmp_path), "status", timeout=1)
    assert ran == runner.GitResult(ok=False, out=b"", error="git status gave no answer within 1 s")
    assert not lock.exists()
    with pytest.raises(ProcessLookupError):
        os.kill(int((tmp_path / "pid").read_text()), 0)


@pytest.mark.slow
def test_git_that_ignores_termination_is_killed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runner, "TERMINATE_GRACE_S", 0.2)
    stand_in(tmp_path, monkeypatch, f"trap '' TERM; echo $$ >{tmp_path}/pid; exec <&- >&- 2>&-; while :; do :; done")
    assert not runner.run_git(str(tmp_path), "status", timeout=1).ok
    with pytest.raises(ProcessLookupError):
        os.kill(int((tmp_path / "pid").read_text()), 0)


def test_missing_git_is_reported_in_one_sentence(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    assert runner.run_git(str(tmp_path), "status").error == "git could not be run: No such file or directory"
    with pytest.raises(RefusedError, match="there is no repository to look at here: git could not be run"):
        repos.find_repository(str(tmp_path))


def test_error_of_git_is_reported_in_its_own_words(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    stand_in(tmp_path, monkeypatch, "echo 'hint: x' >&2; echo 'fatal: no room' >&2; echo 'hint: y' >&2; exit 128")
    assert runner.run_git(str(tmp_path), "worktree").error == "fatal: no room"
    stand_in(tmp_path, monkeypatch, "exit 3")
    assert runner.run_git(str(tmp_path), "worktree").error == "git worktree ended with 3"


def test_read_only_git_takes_no_lock_and_never_prompts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    stand_in(tmp_path, monkeypatch, 'echo "$GIT_OPTIONAL_LOCKS $GIT_TERMINAL_PROMPT $LC_ALL [$GIT_DIR]"; cat')
    monkeypatch.setenv("GIT_DIR", "/elsewhere")
    assert runner.run_git(str(tmp_path), "status").out == b"0 0 C []\n"
    assert runner.run_git(str(tmp_path), "merge", timeout=runner.WRITE_TIMEOUT_S).out == b" 0 C []\n"


@pytest.mark.guard
def test_no_other_repository_is_used_for_a_broken_or_unreadable_checkout(repo, monkeypatch):
    monkeypatch.chdir(repo.main)
    with pytest.raises(RefusedError, match=checkout.NO_FOLDER):
        checkout.find_checkout(".")
    repo.write(repo.git_folder, {f"{worktree_journal.JOURNAL_FOLDER}/a": ""})
    (repo.a / ".git").unlink()
    with pytest.raises(RefusedError, match="removal not finished"):
        checkout.find_checkout(str(repo.a))
    with pytest.raises(UnreadableError, match="took too long"):
        checkout.find_checkout(str(repo.b), SimpleNamespace(read_output_text=raising(UnreadableError("took too long"))))
    with pytest.raises(UnreadableError):
        checkout.add_base_branch_and_status_notes(repo.planned().work_tree.replace(git_folder="/gone"), None)


@pytest.mark.guard
def test_git_run_from_a_hook_uses_the_repository_of_the_folder_detached_and_without_locks(repo, monkeypatch):
    monkeypatch.setenv("GIT_DIR", str(repo.git_folder))
    assert runner.read_git(str(repo.a), "symbolic-ref", "HEAD") == repos.to_full_ref_name("wt/a") == "refs/heads/wt/a"
    alias = 'alias.x=!kill -s 0 -- "-$PPID" && echo "$GIT_OPTIONAL_LOCKS $GIT_TERMINAL_PROMPT"'
    assert runner.read_git(str(repo.a), "-c", alias, "x") == "0 0"


@pytest.mark.guard
def test_answer_is_unknown_if_git_is_missing_or_fails(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert repos.count_files_hidden_from_status(str(tmp_path)) is None
    with pytest.raises(RefusedError, match="git could not be run"):
        repos.find_repository(str(tmp_path))
    with pytest.raises(UnreadableError):
        repos.find_path_merge_would_overwrite(str(tmp_path), "main")
    assert repos._flag_worktree_if_locked_or_missing(Worktree(str(tmp_path))).missing


@pytest.mark.parametrize("detached", [False, True])
@pytest.mark.guard
def test_hung_git_is_asked_to_stop_with_its_children(monkeypatch, detached):
    def communicate(*_, **__):
        if not signalled:
            raise subprocess.TimeoutExpired("git", 1)

    signalled = []
    hung = SimpleNamespace(pid=0, communicate=communicate, terminate=lambda: signalled.append("git"))
    monkeypatch.setattr(subprocess, "Popen", lambda *_, **__: hung)
    monkeypatch.setattr(runner, "signal_process_group", lambda *_: signalled.append("children"))
    assert (runner.run_git("/", "fetch", detached=detached).ok, signalled) == (
        False,
        ["git", "children"][: 1 + detached],
    )


@pytest.mark.guard
def test_hidden_or_ignored_files_in_a_worktree_are_still_noticed(repo):
    repo.git("update-index", "--skip-worktree", "one")
    assert repos.count_files_hidden_from_status(str(repo.main)) == 1
    repo.commit(repo.a, {"folder/file": ""})
    for mine, collision in (("a/notes.o", "a"), ("folder", "folder")):
        repo.write(repo.b, {mine: ""})
        assert repos.find_path_merge_would_overwrite(str(repo.b), "wt/a") == collision
        repo.write(repo.b, {mine: None})


@pytest.mark.parametrize(
    ("program", "environ", "options", "blocks"),
    [
        ("git", {}, {}, True),
        ("git", {"GIT_OPTIONAL_LOCKS": "0"}, {}, False),
        ("vim", {"GIT_OPTIONAL_LOCKS": "0"}, {}, True),
        ("vim", processes.UNKNOWN, {}, True),
        ("vim", {}, {"ignore_setup": True}, True),
        ("node", {SETUP_VARIABLE: "1"}, {}, True),
        ("node", {SETUP_VARIABLE: "1"}, {"ignore_setup": True}, False),
        ("claude", {processes.ROW_VARIABLE: "r"}, {"ignored_rows": ["r"]}, False),
    ],
)
@pytest.mark.guard
def test_process_working_in_a_worktree_counts_unless_it_is_known_to_be_ours(
    monkeypatch, program, environ, options, blocks
):
    def read_variables(_, names):
        return environ if environ is processes.UNKNOWN else {name: environ[name] for name in names if name in environ}

    monkeypatch.setattr(processes, "read_selected_env_vars", read_variables)
    monkeypatch.setattr(processes, "read_arguments_or_process_name", lambda pid: [program if pid == -7 else "pytest"])
    monkeypatch.setattr(processes, "find_row_id_of_process", lambda _: "")
    monkeypatch.setattr(processes, "find_processes_in_folder", lambda _: [-7])
    assert find_process_in_folder("/src/a", **options) == "-7" * blocks
    monkeypatch.setattr(processes, "find_processes_in_folder", lambda _: processes.UNKNOWN)
    assert find_process_in_folder("/src/a", **options) == UNKNOWN_PROCESS
