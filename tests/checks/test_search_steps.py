"""The steps of the search for untested changes, and when the service runs them. No project's tests run."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import WORKING
from sot_tui.base.errors import RefusedError
from sot_tui.engine.checks import jobs
from sot_tui.engine.checks.worker_jobs import SearchUntested
from sot_tui.git.checks import run, untested
from sot_tui.git.checks.changed_tests import CheckFiles
from sot_tui.git.checks.results import CheckState, Hunk, PassEvidence, UntestedSearch, WorkCheck, WorkDoubts
from sot_tui.git.checks.values import CheckDetails, CheckInputs, CheckReport
from tests.checks.without_workers import CHECKING, MERGE, NEXT_TURN, PASSED, checks
from tests.checks.workshop import make_plan, stop
from tests.planned.stand_ins import AGENT, commit, engine, make_repository
from tests.support.simulated_engine import settle

__all__ = ["checks", "engine"]
pytestmark = [pytest.mark.guard, pytest.mark.shorten(jobs, _MERGE_POLL_SECS=0)]

PROSE = {"README.md": "1\n", "doctest": ">>> 1\n"}
A, B = (Hunk(name, 0, 1, 0, 1) for name in "ab")
PENDING = ((Hunk("tax.py", 0, 1, 0, 1),),)


def test_search_undoes_only_source_and_first_proves_that_the_tests_pass(tmp_path):
    def plan_search(**changes):
        pending = untested.begin_search(make_plan(top, **changes), CheckDetails(work_tree="HEAD")).pending
        return [[hunk.path for hunk in group] for group in pending]

    top = make_repository(tmp_path / "shop", {"cart": "1\n"})
    commit(top, {"cart": "2\n", "tests/a": "1\n", "uv.lock": "1\n", "api": "DO NOT EDIT\n", "lib": "#[test]\n"} | PROSE)
    assert plan_search() == [["cart"]]
    assert plan_search(tree="merged") == plan_search(check="ruff check && pytest") == [[], ["cart"]]


@pytest.mark.parametrize(("reuse_pass", "runs"), [(True, 3), (False, 0)])
def test_search_for_untested_changes_restarts_when_the_check_is_requested_again(
    tmp_path, context, monkeypatch, reuse_pass, runs
):
    plan = SimpleNamespace(result=SimpleNamespace(tree=""), settings=SimpleNamespace(finds_untested=True))
    passed = CheckDetails(evidence=PassEvidence(search=UntestedSearch(runs=3)))
    monkeypatch.setattr(CheckDetails, "has_passed", True)
    monkeypatch.setattr(run.repos, "find_common_git_folder", str)
    monkeypatch.setattr(run.passed_trees, "forget_pass", lambda *_: None)
    monkeypatch.setattr(untested, "begin_search", lambda _, details: details.with_search(UntestedSearch(), ()))
    turn = run.TurnCheck(context, str(tmp_path), passed, 100)
    turn._plan_work = lambda: plan
    turn._find_doubts = lambda *_: WorkDoubts()
    turn._check_plan = lambda _: CheckReport(WorkCheck(CheckState.PASSED), passed)
    check = turn.run(reuse_pass=reuse_pass).check
    assert check.evidence.search.runs == runs


@pytest.mark.shorten(untested, _MAX_FILE_CHARS=10)
def test_search_for_untested_changes_leaves_out_huge_files(tmp_path):
    top = make_repository(tmp_path / "shop")
    commit(top, {"huge": "1\n" * 6})
    assert not untested._list_source_hunks(str(top), "HEAD~", "HEAD", CheckFiles(""))


@pytest.fixture
def search(tmp_path, context, monkeypatch):
    """Return a function that takes one step of a search, whose run takes `secs` and ends in `result`."""

    def step(pending, result="", secs=1, check="", found=()):
        def run_tests(*_):
            context.home.clock.advance(secs)
            if isinstance(result, Exception):
                raise result
            return SimpleNamespace(failure=result)

        monkeypatch.setattr(untested.planning, "plan_merge", lambda *_, **__: make_plan(tmp_path, check))
        monkeypatch.setattr(untested, "Workbench", lambda _: nullcontext(SimpleNamespace(run_tests=run_tests)))
        details = CheckDetails(CheckInputs(common=str(tmp_path))).with_search(UntestedSearch(changes=found), pending)
        return untested.advance_search(context, details)

    monkeypatch.setattr(untested.passed_trees, "read_duration", lambda _: 1000)
    monkeypatch.setattr(untested, "_undo_hunks", lambda *_: "tree")
    return step


@pytest.mark.parametrize(
    ("pending", "options", "reason", "unreached"),
    [
        ([(A,)], {"check": "make other"}, "not approved", ("a",)),
        ([(A,)], {"result": stop("SETUP")}, "It failed", ("a",)),
        ([(A,)], {"result": OSError(28, "No space left")}, "No space", ("a",)),
        ([(), (A,)], {"result": "exit 1"}, "fail on this work alone", ("a",)),
        ([(A,), (B,)], {"result": "timed out", "secs": 100}, "time ran out", ("a", "b")),
        ([(A,), (B,)], {"found": (B,) * untested.MAX_CHANGES}, "too many", ("b",)),
    ],
)
def test_search_that_cannot_continue_ends_and_says_what_it_skipped(search, pending, options, reason, unreached):
    details = search(pending, **options)
    assert (details.pending, details.evidence.search.unreached) == ((), unreached)
    assert reason in details.evidence.search.reason


@pytest.mark.parametrize(("pending", "result"), [([(A, B)], ""), ([(A,), (B,)], stop("CANCELLED"))])
def test_change_is_marked_only_after_it_was_undone_alone(search, pending, result):
    details = search(pending, result)
    assert (details.evidence.untested, details.pending) == ((), ((A,), (B,)))


@pytest.mark.parametrize("changes", [MERGE, {"state": WORKING}, NEXT_TURN], ids=["merge", "new turn", "new check"])
async def test_search_gives_way_to_a_merge_and_ends_with_its_pass(checks, changes):
    await checks.show()
    await checks.finish(PASSED, pending=PENDING)
    assert isinstance(checks.running[0].task, SearchUntested)
    await checks.show(**changes)
    assert not any(isinstance(run.task, SearchUntested) for run in checks.running)


async def test_search_gives_way_to_the_check_of_another_agent(engine, checks):
    await checks.show()
    await checks.finish(PASSED, pending=PENDING)
    row = engine.core.fleet.rows["tax"]
    session = engine.core.fleet.sessions[AGENT]
    await checks.show(rows={"tax": row, "b": row.replace(id="b")}, sessions={AGENT: session, "row:b": session})
    assert [isinstance(run.task, SearchUntested) for run in checks.running] == [False]


async def test_pass_says_what_was_not_searched_if_the_search_worker_fails(checks):
    await checks.show()
    await checks.finish(PASSED, pending=PENDING)
    await checks.end(RefusedError("no worker"))
    assert checks.saved.evidence.search.unreached == ("tax.py",)


@pytest.mark.parametrize("change", ["check", "details"])
async def test_search_result_is_dropped_if_its_pass_was_replaced_meanwhile(checks, change):
    await checks.show()
    await checks.finish(PASSED, pending=PENDING)
    record = checks.store.records[AGENT]
    newer = record.restart(CHECKING) if change == "check" else record.replace(details=CheckDetails(pending=PENDING))
    checks.store.records[AGENT] = newer
    checks.running[0].end.set_result(CheckDetails(evidence=PassEvidence(search=UntestedSearch())))
    await settle()
    assert checks.store.records[AGENT] == newer
