"""Running git while another git creates or removes a worktree."""

import time
from types import SimpleNamespace

import pytest

from sot_tui.git import runner


@pytest.fixture
def neighbour(shop):
    """The git folder of the worktree that the other git works on."""
    shop.sh("git worktree add -q ../neighbour; git worktree add -q ../old; git branch free")
    return shop.top / ".git/worktrees/neighbour"


@pytest.mark.parametrize(
    ("name", "unfinished", "command"),
    [
        ("commondir", "", "worktree add ../new free"),
        ("commondir", "", "worktree remove ../old"),
        ("commondir", "", "worktree list"),
        ("commondir", "", "branch -D free"),
        ("HEAD", "0" * 40, "fetch . main"),
    ],
)
def test_command_waits_for_a_half_made_worktree(shop, neighbour, monkeypatch, name, unfinished, command):
    file = neighbour / name
    finished = file.read_text()
    file.write_text(unfinished)
    monkeypatch.setattr(runner, "time", SimpleNamespace(sleep=lambda _: file.write_text(finished)))
    result = runner.run_git(str(shop.top), *command.split())
    assert result.ok, result.error


def test_lasting_damage_is_reported(shop, neighbour, monkeypatch):
    (neighbour / "commondir").write_text("")
    monkeypatch.setattr(time, "sleep", lambda _: None)
    assert "neighbour/commondir" in runner.run_git(str(shop.top), "worktree", "list").error


@pytest.mark.parametrize(
    ("error", "is_repeated"),
    [
        ("fatal: failed to read '.git/worktrees/a/locked': No such file or directory", True),
        ("fatal: Invalid path '/shop/.git/worktrees/a': No such file or directory", True),
        ("fatal: could not create directory of '.git/worktrees/a': No such file or directory", True),
        ("fatal: '/worktrees/shop-wt-a' already exists", False),
    ],
)
def test_only_the_error_of_a_race_repeats_the_command(shop, monkeypatch, error, is_repeated):
    # These races are too narrow to provoke, so their error is played once.
    failures = [runner.GitResult(False, b"", error)]
    run_once = runner._run_once
    monkeypatch.setattr(runner, "_run_once", lambda *args, **kw: failures.pop() if failures else run_once(*args, **kw))
    assert runner.run_git(str(shop.top), "worktree", "list").ok is is_repeated
