"""Checks and planned tasks do not act on a turn that never ended, an old search or a broken definition."""

import asyncio
import os
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.report import IDLE
from sot_tui.base.errors import RefusedError
from sot_tui.base.git.check import CheckState, PassEvidence, UntestedSearch, WorkCheck, WorkDoubts
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.client import PlanTasks
from sot_tui.engine.planned import planning
from sot_tui.engine.planned.lists import shape
from sot_tui.fleet.turns import Turn
from sot_tui.fleet.values import State
from sot_tui.work.awaited import AwaitedWork, AwaitedWorkReader
from sot_tui.work.checks import run, untested
from sot_tui.work.checks.changed_tests import CheckFiles
from sot_tui.work.checks.values import CheckDetails
from tests.checks.test_result_guards import context
from tests.checks.test_service_guards import checks
from tests.unattended.stand_ins import NO_TURN, commit, engine, make_agent, make_repository

__all__ = ["checks", "context", "engine"]
pytestmark = pytest.mark.guard


@pytest.mark.parametrize(("log", "state"), [("/logs/tax", CheckState.AFTER_TURN), ("", CheckState.CHECKING)])
async def test_session_when_it_only_goes_idle_then_it_is_checked_unless_it_has_a_log(engine, checks, log, state):
    changes, events = {"state": IDLE, "session": {**NO_TURN, "transcript": log}}, asyncio.Queue()
    events.put_nowait(SimpleNamespace(kind=Turn.ENDED, state=State.IDLE, agent=make_agent(**changes)))
    events.put_nowait(None)
    engine.core.turns.listen = lambda *_: nullcontext(events)
    await engine.core.get(CheckService)._listen_to_turns()
    assert await checks.show(**changes) is state


@pytest.mark.parametrize(("reuse_pass", "runs"), [(True, 3), (False, 0)])
def test_search_for_untested_changes_when_the_check_is_asked_for_again_then_it_starts_afresh(
    tmp_path, context, monkeypatch, reuse_pass, runs
):
    plan = SimpleNamespace(result=SimpleNamespace(tree=""), settings=SimpleNamespace(finds_untested=True))
    passed = CheckDetails(evidence=PassEvidence(search=UntestedSearch(runs=3)))
    monkeypatch.setattr(CheckDetails, "has_passed", True)
    monkeypatch.setattr(run.git, "find_common_git_folder", str)
    monkeypatch.setattr(run.passed_trees, "forget_pass", lambda *_: None)
    monkeypatch.setattr(untested, "begin_search", lambda _, details: details.with_search(UntestedSearch(), ()))
    turn = run.TurnCheck(context, str(tmp_path), passed, 100)
    turn._plan_work, turn._find_doubts = lambda: plan, lambda *_: WorkDoubts()
    turn._check_plan = lambda _: (WorkCheck(CheckState.PASSED), passed)
    check, _ = turn.run(reuse_pass=reuse_pass)
    assert check.evidence.search.runs == runs


@pytest.mark.shorten(untested, _MAX_FILE_CHARS=10)
def test_search_for_untested_changes_leaves_out_huge_files(tmp_path):
    commit(top := make_repository(tmp_path / "shop"), {"huge": "1\n" * 6})
    assert not untested._list_source_hunks(str(top), "HEAD~", "HEAD", CheckFiles(""))


def test_task_when_its_agents_definition_is_broken_then_it_is_refused():
    (folder := Path(catalog.custom_agents_folder(os.environ))).mkdir(parents=True)
    (folder / "claude.toml").write_text("=")
    with pytest.raises(RefusedError, match=r"claude\.toml"):
        planning._choose_arguments(get_current_comm_home(), os.environ, PlanTasks("/src", (), agent="claude"), "/src")


def test_awaited_work_when_its_base_is_not_known_then_it_is_only_gone(tmp_path):
    reader = AwaitedWorkReader(get_current_comm_home(), os.environ, f"{tmp_path}/tax", 0)
    reader._load = lambda: {f"{tmp_path}/tax": AwaitedWork(str(tmp_path), "wt/tax", commit="1" * 40)}
    assert reader.read(0, "") == AwaitedWork(is_gone=True)


def test_section_when_a_ticked_item_still_has_an_open_step_then_it_is_not_left_out():
    tasks = shape.read_shape("## Tax\n- [x] Round\n  - [ ] Add a test\n## Cart\n- [ ] Save it\n")
    assert not tasks.explain_omission(tasks.root.children[0])
