"""Conflicts are predicted with real git, cheaply, and shown at the end of a turn."""

import asyncio
import os
import shutil

import pytest

from sot_tui.base import about
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import RejectTask, ReopenTask
from sot_tui.engine.core import EngineCore
from sot_tui.engine.git import status
from sot_tui.engine.service import Engine
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.git import changes
from sot_tui.git.conflict_forecast import ConflictForecast, ConflictForecaster
from tests.reviews.repos import CODE, commit, files_below, git, wait_for_texts, worktree
from tests.support.polling import eventually
from tests.support.screens.real_engine import HOST, joined_dashboard, put_entries


def edit(line, value):
    return CODE.replace(f"= {line}\n", f"= {value}\n")


def predict(*folders, busy=(), forecaster=None):
    snapshots = [changes.read_git_snapshot(str(folder)) for folder in folders]
    forecasts = (forecaster or ConflictForecaster()).predict_conflicts(snapshots, [str(folder) for folder in busy])
    assert not any(forecast.error for forecast in forecasts.values())
    return {
        os.path.basename(top): {conflict.branch: conflict.paths for conflict in forecast.conflicts}
        for top, forecast in forecasts.items()
        if forecast.conflicts
    }


@pytest.fixture
def git_calls(gh):
    """Put a git on PATH that logs its arguments. Return the function that reads the log."""
    log = gh.folder / "git-calls"
    log.touch()
    real = shutil.which("git")
    (gh.folder / "git").write_text(f'#!/bin/sh\necho "$*" >> "{log}"\nexec "{real}" "$@"\n')
    (gh.folder / "git").chmod(0o755)
    return lambda word="": [line for line in log.read_text().splitlines() if word in line]


def test_forecast_names_only_real_conflicts_when_branches_share_a_file(repo, git_calls):
    one, two, apart, other = (worktree(repo, name) for name in ("one", "two", "apart", "other"))
    commit(one, cart=edit(1, "one"))
    (two / "cart.py").write_text(edit(1, "two"))  # not committed
    commit(apart, cart=edit(20, "apart"))
    commit(other, other="x\n")
    before = files_below(repo / ".git")
    forecaster = ConflictForecaster()
    expected = {"one": {"two": ("cart.py",)}, "two": {"one": ("cart.py",)}}
    assert predict(one, two, apart, other, forecaster=forecaster) == expected
    assert len(git_calls("merge-tree")) == 3  # none with `other`
    assert files_below(repo / ".git") == before
    assert predict(one, two, apart, other, forecaster=forecaster) == expected
    assert len(git_calls("merge-tree")) == 3
    assert predict(one, two, busy=[one, two]) == {}
    assert len(git_calls("merge-tree")) == 3


def test_conflict_with_a_moved_base_is_not_blamed_on_a_newer_branch(repo, git_calls):
    old = worktree(repo, "old")
    other = worktree(repo, "other")
    commit(old, cart=edit(1, "old"))
    commit(other, other="x\n")
    commit(repo, cart=edit(1, "main"))
    assert (predict(other), git_calls("merge-tree")) == ({}, [])
    new = worktree(repo, "new")
    commit(new, cart=edit(1, "main").replace("= 30\n", "= new\n"))
    assert predict(old, new, other) == {"old": {"main": ("cart.py",)}}
    git(old, "merge", "-X", "ours", "main")
    assert predict(old, new, other) == {}


@pytest.mark.parametrize(
    ("ours", "theirs"),
    [
        ("git mv cart.py a.py", "git mv cart.py b.py"),
        ("rm cart.py", "echo x >>cart.py"),
        ("echo 1 >new", "echo 2 >new"),
        ("echo 1 >new", "mkdir new; echo 2 >new/in"),
    ],
)
def test_forecast_also_finds_conflicts_over_file_names(repo, ours, theirs):
    one = worktree(repo, "one")
    two = worktree(repo, "two")
    for folder, script in ((one, ours), (two, theirs)):
        git(folder, "-c", f"alias.do=!{script}", "do")
    found = predict(one, two)
    assert (list(found["one"]), list(found["two"])) == (["two"], ["one"])
    assert found["one"]["two"][0] in {"a.py", "b.py", "cart.py", "new"}


def test_forecast_says_that_git_is_too_old(repo, gh):
    one = worktree(repo, "one")
    commit(one, cart=edit(1, "one"))
    commit(repo, cart=edit(1, "main"))
    real = shutil.which("git")
    (gh.folder / "git").write_text(f'#!/bin/sh\ncase "$*" in *merge-tree*) exit 129; esac\nexec "{real}" "$@"\n')
    (gh.folder / "git").chmod(0o755)
    (forecast,) = ConflictForecaster().predict_conflicts([changes.read_git_snapshot(str(one))]).values()
    assert forecast == ConflictForecast((), "git 2.38 or newer is needed")


async def test_line_warns_and_the_pane_lists_the_files_when_a_turn_ends_in_a_conflict(comm_home, repo):
    one = worktree(repo, "one")
    two = worktree(repo, "two")
    commit(two, cart=edit(1, "two"))
    put_entries(comm_home, one={"root": str(one), "state": "working"}, two={"root": str(two), "state": "idle"})
    async with joined_dashboard(comm_home, (80, 24), reads_git=True) as opened:
        opened.nav.select("one")
        await wait_for_texts(opened, "one · no changes")
        (one / "cart.py").write_text(edit(1, "one"))
        put_entries(comm_home, one={"root": str(one), "state": "idle"})
        await wait_for_texts(opened, "conflicts with two in cart.py")
        assert "conflicts" in opened.line_of("one")
        assert "conflicts" in opened.line_of("two")
        assert (await opened.engine.run_command(RejectTask("two"))).succeeded
        await opened.until(lambda: "conflicts" not in opened.screen_text())
        assert (await opened.engine.run_command(ReopenTask("two"))).succeeded
        await wait_for_texts(opened, "conflicts with two in cart.py")
        put_entries(comm_home, two=None)
        await opened.until(lambda: "conflicts" not in opened.screen_text())
        commit(repo, cart=edit(1, "main"))
        await wait_for_texts(opened, "conflicts with main in cart.py")


async def test_idle_or_unwatched_engine_starts_no_git(comm_home, repo, git_calls, monkeypatch):
    one = worktree(repo, "one")
    two = worktree(repo, "two")
    commit(one, cart=edit(1, "one"))
    (two / "cart.py").write_text(edit(1, "two"))
    put_entries(comm_home, one={"root": str(one), "state": "idle"}, two={"root": str(two), "state": "idle"})
    monkeypatch.setattr(status, "STAT_SECS", 0.02)
    polls = []
    list_outdated = status._list_folders_with_outdated_status
    monkeypatch.setattr(
        status, "_list_folders_with_outdated_status", lambda known: polls.append(1) or list_outdated(known)
    )

    async def rest(engine):
        """Wait for twenty polls of the registry, and as many of the `.git` folders if it is watching them."""
        reads = set()
        first_poll = len(polls)
        await eventually(lambda: reads.add(engine.fleet.registry.read_at) or len(reads) > 20)
        await eventually(lambda: not engine.fleet.git or len(polls) > first_poll + 20)

    about.read_commit_time()  # in a clone, this asks git once per process
    environ = {**os.environ, "SOT_SELF_HOST": HOST}
    before = git_calls()
    async with Engine(CommHome(str(comm_home)), environ, window=False, reads_git=True, tick_s=0.02) as engine:
        await engine.serving.wait()
        await rest(engine)
        assert (git_calls(), engine.fleet.git) == (before, {})
        engine._set_open_dashboard_count(1)
        await eventually(lambda: [len(found.conflicts) for found in engine.fleet.git.values()] == [1, 1])
        before = git_calls()
        await rest(engine)
        assert (git_calls(), len(git_calls("merge-tree"))) == (before, 1)
        engine._set_open_dashboard_count(0)
        await eventually(lambda: not engine.fleet.git)
        commit(one, more="x\n")
        before = git_calls()
        put_entries(comm_home, one={"root": str(one), "state": "done"})
        await rest(engine)
        assert git_calls() == before


async def test_engine_publishes_many_folders_in_one_update(comm_home, monkeypatch):
    monkeypatch.setattr(status, "_MANY_FOLDERS", 2)
    monkeypatch.setattr(status, "STAT_SECS", 600)
    agents = {f"a{at}": RegistryEntry(f"a{at}", "box", root=f"{comm_home}/gone{at}") for at in range(20)}
    core = EngineCore(CommHome(str(comm_home)), {}, Fleet(host="box", registry_entries=agents))
    sizes = []
    core.subscribe_to_changes(lambda: sizes.append(len(core.fleet.git)))
    service = status.GitStatusService(core)
    service.set_dashboard_open(watched=True)
    running = asyncio.create_task(service.run(lambda: None))
    try:
        await eventually(lambda: len(core.fleet.git) == len(agents))
        assert sizes == [20]
    finally:
        running.cancel()
        await asyncio.wait([running])
        service.pool.close()
        await core.close()
