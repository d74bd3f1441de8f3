"""What a check's result claims about the work. Git is real, but the project's commands do not run."""

import os
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.base.git.check import BaseTestResult, CheckState, Hunk, PassEvidence, UntestedSearch
from sot_tui.comm.home import CommHome
from sot_tui.work.checks import changed_tests, hunks, inputs, output, run, untested
from sot_tui.work.checks.steps import keep_only_tests
from sot_tui.work.checks.stray_files import list_main_checkout_changes
from sot_tui.work.checks.values import CheckDetails, CheckInputs
from sot_tui.work.merge import locking
from sot_tui.work.merge.context import MergeContext, MergeFailureReason, MergeStoppedError
from sot_tui.work.working_copy import approval
from tests.support.fake_system import JumpingClock
from tests.unattended.stand_ins import NOW, commit, git, make_repository

pytestmark = pytest.mark.guard

PROSE = {"README.md": "1\n", "doctest": ">>> 1\n"}
TEST = "def test_tax():\n    assert tax\n"


def stop(reason="CHECK", message="It failed"):
    return MergeStoppedError(MergeFailureReason[reason], message)


@pytest.fixture
def context(comm_home):
    return MergeContext(CommHome(str(comm_home), clock=JumpingClock(NOW)), list, print, lambda _: None, time_limit=100)


class Shop:
    """A project with one worktree. Each run of its check takes the next of `results`, or else passes."""

    def __init__(self, folder, context, monkeypatch):
        self.main, self.tree, self.context = make_repository(folder / "shop"), folder / "tax", context
        self.runs, self.results, self.details = 0, [], CheckDetails()
        git(self.main, "worktree", "add", "-qb", "wt/tax", str(self.tree))
        git(self.main, "config", "sot-tui.check", "make test")
        approval.approve(f"{self.main}/.git", "make test")
        monkeypatch.setattr(run.workbench, "check_predicted_result", self.run_check)
        monkeypatch.setattr(run, "run_base_tests", lambda *_: BaseTestResult("FAILED test_tax"))

    def run_check(self, context, *_):
        self.runs += 1
        result = self.results.pop(0) if self.results else PassEvidence()
        if isinstance(result, Exception):
            raise result
        return result(context) if callable(result) else result

    def check(self, *results, files=(), folder=None, **options):
        for name, text in dict(files).items():
            (self.tree / name).write_text(text)
        self.results += results
        turn = run.TurnCheck(self.context, str(folder or self.tree), self.details, 100)
        check, self.details = turn.run(**{"reuse_pass": True} | options)
        return check


@pytest.fixture
def work(tmp_path, context, monkeypatch):
    return Shop(tmp_path, context, monkeypatch)


def test_task_when_it_wrote_only_to_the_main_checkout_then_that_is_named_and_nothing_has_passed(work):
    assert work.check(folder=work.main).state is CheckState.NO_CHANGES
    (work.main / "stray.py").touch()
    os.utime(work.main / "stray.py", (NOW, NOW))
    check = work.check(task_period=(NOW - 60, NOW + 60))
    assert (check.held, check.doubts.main_checkout_changes, work.runs) == ("changed nothing", ("stray.py",), 0)
    assert list_main_checkout_changes(f"{work.main}/bare.git", NOW - 60, NOW + 60) == ()


def test_pass_and_its_evidence_are_kept_only_for_the_same_files_and_not_after_a_failure(work):
    work.check(PassEvidence("FAILED once"), files={"tax.py": "1\n"})
    assert (work.check().evidence.first_failure, work.runs) == ("FAILED once", 1)
    failed = work.check(stop(message="It failed\x1b"), reuse_pass=False, find_untested=True)
    assert not work.details.pending
    assert (failed.state, failed.summary, failed.evidence) == (CheckState.FAILED, "It failed␛", PassEvidence())
    assert work.check().evidence.first_failure == "FAILED once"
    assert work.check(files={"tax.py": "22\n"}).evidence == PassEvidence()


def test_own_test_when_it_is_deleted_after_a_failure_then_the_work_stays_held(work):
    work.check(stop(), files={"tax.py": "1\n", "test_tax.py": TEST})
    (work.tree / "test_tax.py").unlink()
    for check in (work.check(), work.check()):
        assert (check.held, check.changed_tests) == ("removed tests", ("test_tax.py",))
        assert check.evidence.base_tests.failure


def test_work_when_it_conflicts_then_it_is_checked_alone_and_markers_fail_it(work):
    commit(work.main, {"cart.py": "vat = 100\n"})
    check = work.check(files={"cart.py": "vat = 5\n"})
    assert (check.state, check.conflicts, work.runs) == (CheckState.PASSED, ("cart.py",), 1)
    assert "checked alone" in work.details.message
    marked = work.check(files={"cart.py": "vat = 19\n", "tax.py": "<<<<<<< ours\n1\n=======\n2\n>>>>>>> theirs\n"})
    assert (marked.state, work.runs) == (CheckState.FAILED, 1)


def test_work_when_the_project_is_at_fault_or_has_no_check_then_it_is_neither_passed_nor_failed(work):
    assert work.check(stop("PROJECT"), files={"tax.py": "1\n"}).state is CheckState.NOT_RUN
    git(work.main, "config", "--unset", "sot-tui.check")
    check = work.check()
    assert (check.state, check.project_has_none) == (CheckState.NOT_RUN, True)


def test_check_gives_way_to_a_merge_and_to_its_caller_and_that_is_no_failure(work, monkeypatch):
    def interrupt(context):
        for cause in ("merge", "caller"):
            causes.append(cause)
            stops.append(context.is_cancelled())
            causes.clear()
        raise stop("CANCELLED")

    causes, stops = [], []
    monkeypatch.setattr(locking, "is_merge_waiting", lambda _: "merge" in causes)
    work.context = work.context._replace(is_cancelled=lambda: "caller" in causes)
    assert (work.check(interrupt, files={"tax.py": "1\n"}).state, stops) == (CheckState.CHECKING, [True, True])
    causes += ["merge", "caller"]
    assert (work.check().state, work.runs) == (CheckState.CHECKING, 1)


def test_result_depends_on_the_commands_their_approval_and_the_works_own_commit(work):
    def read():
        return inputs.read_inputs_again(CheckInputs(str(work.tree), f"{work.main}/.git", ("refs/heads/main",)))

    seen = [read()]
    git(work.main, "config", "sot-tui.check", "make other")
    seen.append(read())
    approval.approve(f"{work.main}/.git", "make other")
    seen.append(read())
    git(work.tree, "commit", "-qm", "More", "--allow-empty")
    assert len({*seen, read()}) == 4


def test_trial_on_the_base_reports_a_failure_and_runs_only_approved_commands(work, monkeypatch):
    monkeypatch.setattr(run.workbench, "Workbench", lambda _: nullcontext(SimpleNamespace(check=work.run_check)))
    work.results.append(stop())
    assert not run.try_base(work.context, str(work.main))[0]
    git(work.main, "config", "sot-tui.check", "make other")
    with pytest.raises(RefusedError, match="not approved"):
        run.try_base(work.context, str(work.main))
    assert work.runs == 1


def make_plan(top, check="./verify", start="HEAD~", tree="HEAD"):
    return SimpleNamespace(
        source=SimpleNamespace(path=str(top)),
        commits=SimpleNamespace(start=start, fork=start),
        result=SimpleNamespace(tree=tree),
        settings=SimpleNamespace(check=check, setup="", teardown=""),
    )


def test_every_way_to_weaken_the_check_is_named_and_undone_for_the_bases_tests(tmp_path, context, monkeypatch):
    def run_tests(_plan, _tree, swapped):
        undone.append(git(top, "diff", "--name-only", "HEAD", swapped).split())
        return SimpleNamespace(failure=failures.pop(), lines=["FAILED test_a.py::test_\x1b"])

    names = ("package.json", "pytest.ini", "test_a.py", "test_b.py", "verify", "Cargo.toml", "test_c.py")
    before = dict.fromkeys(names, "import a, b\n")
    added = {"package.json": '"test": "true"\n', "test_a.py": "@skip\n"}
    top, undone, failures = make_repository(tmp_path / "shop", before), [], ["", "exit 1"]
    commit(top, {name: before[name] + added.get(name, "more\n") for name in names} | {"test_b.py": "import a\n"})
    earlier = CheckDetails(changed_tests=("test_c.py", "test_gone.py"))
    changed = changed_tests.find_changed_tests(str(top), "./verify", "HEAD~", "HEAD", earlier)
    assert set(changed) == set(names) - {"Cargo.toml"}
    monkeypatch.setattr(changed_tests, "Workbench", lambda _: nullcontext(SimpleNamespace(run_tests=run_tests)))
    failed, unexplained = (changed_tests.run_base_tests(context, make_plan(top), changed) for _ in range(2))
    assert (failed.names, failed.failure, unexplained) == (("test_a.py::test_␛",), "FAILED test_a.py::test_␛", None)
    assert undone[0] == list(changed)
    with pytest.raises(RefusedError):
        hunks.read_edit(str(top), SimpleNamespace(name="a", old_mode="100644", old_id="1" * 40, mode="000000", id=""))


def test_failure_line_holds_no_control_characters_and_a_check_of_only_linters_stays_whole():
    assert (output.pick_failure_line(["FAILED \x1b"]), keep_only_tests("ruff check")) == ("FAILED ␛", "ruff check")


def test_search_undoes_only_source_and_first_proves_that_the_tests_pass(tmp_path):
    def plan_search(**changes):
        pending = untested.begin_search(make_plan(top, **changes), CheckDetails(work_tree="HEAD")).pending
        return [[hunk.path for hunk in group] for group in pending]

    top = make_repository(tmp_path / "shop", {"cart": "1\n"})
    commit(top, {"cart": "2\n", "tests/a": "1\n", "uv.lock": "1\n", "api": "DO NOT EDIT\n", "lib": "#[test]\n"} | PROSE)
    assert plan_search() == [["cart"]]
    assert plan_search(tree="merged") == plan_search(check="ruff check && pytest") == [[], ["cart"]]


A, B = (Hunk(name, 0, 1, 0, 1) for name in "ab")


@pytest.fixture
def search(tmp_path, context, monkeypatch):
    """Return a function that takes one step of a search, whose run takes `secs` and ends in `result`."""

    def step(pending, result="", secs=1, check="", found=()):
        def run_tests(*_):
            context.home.clock.advance(secs)
            if isinstance(result, Exception):
                raise result
            return SimpleNamespace(failure=result)

        monkeypatch.setattr(untested.plans, "plan_merge", lambda *_, **__: make_plan(tmp_path, check))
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
def test_search_when_it_cannot_go_on_then_it_ends_and_says_what_it_left(search, pending, options, reason, unreached):
    details = search(pending, **options)
    assert (details.pending, details.evidence.search.unreached) == ((), unreached)
    assert reason in details.evidence.search.reason


@pytest.mark.parametrize(("pending", "result"), [([(A, B)], ""), ([(A,), (B,)], stop("CANCELLED"))])
def test_change_is_marked_only_after_it_was_undone_alone(search, pending, result):
    details = search(pending, result)
    assert (details.evidence.untested, details.pending) == ((), ((A,), (B,)))
