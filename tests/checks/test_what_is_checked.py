"""One check of an agent's work, with real git."""

import os
from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from msgspec.structs import astuple

from sot_tui.base.errors import RefusedError
from sot_tui.git.checks import inputs, output, run
from sot_tui.git.checks.base import try_base
from sot_tui.git.checks.output import pick_failure_line
from sot_tui.git.checks.results import BaseTestResult, CheckState, PassEvidence
from sot_tui.git.checks.steps import keep_only_tests
from sot_tui.git.checks.stray_files import list_main_checkout_changes
from sot_tui.git.checks.values import CheckDetails, CheckInputs
from sot_tui.git.merges import locking
from sot_tui.git.working_copy import approval, question
from sot_tui.git.working_copy.values import ProjectRecipe
from tests.checks.workshop import stop
from tests.planned.stand_ins import NOW, commit, git, make_repository

TEST = "def test_tax():\n    assert tax\n"


@pytest.mark.guard
def test_check_sees_uncommitted_work_merged_with_the_base_and_changes_nothing(project, shop):
    tree = shop.add("a", {"loose": "x\n", "staged": "x\n"})
    project.save(tree, {"committed": "x\n"})
    project.git("add", "staged", at=tree)
    project.commit("newer")
    before = project.refs(), project.git("status", "--porcelain", at=tree), sorted(tree.iterdir())

    first = shop.check("a").check

    assert first.state is CheckState.PASSED
    assert {"loose", "staged", "committed", "newer"} <= set(shop.runs()[0])
    assert (project.refs(), project.git("status", "--porcelain", at=tree), sorted(tree.iterdir())) == before
    assert shop.check("a").check == first
    assert "already checked" in project.merge("a", "--commit", "--squash", "--yes")
    assert len(shop.runs()) == 1


@pytest.mark.parametrize("change", ["file", "base", "check", "left out"])
@pytest.mark.guard
def test_merge_checks_again_if_the_tree_or_a_command_differs(project, shop, change):
    tree = shop.add("a", {"loose": "x\n"})
    project.save(tree, {"committed": "x\n"})
    shop.check("a")
    if change == "file":
        project.write(tree, {"loose": "y\n"})
    elif change == "base":
        project.commit("newer")
    elif change == "check":
        project.git("config", "sot-tui.check", f"{shop.command};:")

    assert "already checked" not in project.merge("a", "--yes", *["--commit"] * (change != "left out"))
    assert len(shop.runs()) == 2


@pytest.mark.guard
def test_failure_is_blamed_on_the_agent_only_if_the_base_passes(project, shop):
    shop.add("a", {"broken": "test_tax\x1b]0;x\x07\n"})
    check, details = astuple(shop.check("a"))
    assert check.state is CheckState.FAILED
    assert check.summary.startswith("FAILED test_tax")
    assert "> FAILED test_tax" in details.fix_prompt
    assert "\x1b" not in check.summary + details.fix_prompt

    shop.add("b", {"fine": "x\n"})
    project.save(project.work, {"broken": "old\n"})
    check, details = astuple(shop.check("b"))
    assert (check.state, details.fix_prompt) == (CheckState.BASE_FAILS, "")


def test_unfinished_merge_and_stray_commits_are_found_without_a_run_of_the_check(project, shop):
    folder = shop.add("a", {})
    project.git("switch", "-qc", "side", at=folder)
    project.commit("elsewhere", folder)
    project.git("switch", "-q", "wt/a", at=folder)
    assert shop.check("a").check.doubts.stray_work == ("1 commit on side",)
    project.git("merge", "--no-commit", "--no-ff", "side", at=folder)
    assert shop.check("a").check.doubts.unfinished_merge == "a merge is under way"
    assert shop.runs() == []


def test_conflict_is_no_failure_and_hides_none(project, shop):
    shop.add("a", {"same": "a\n"})
    shop.add("b", {"same": "b\n", "broken": "test_tax\n"})
    project.save(project.work, {"same": "main\n"})
    (passed, details) = astuple(shop.check("a"))
    (failed, both) = astuple(shop.check("b"))
    assert (passed.state, passed.conflicts, "checked alone" in details.message) == (CheckState.PASSED, ("same",), True)
    assert (failed.state, failed.summary, failed.conflicts) == (CheckState.FAILED, "FAILED test_tax", ("same",))
    assert ("git merge main" in both.fix_prompt, "> FAILED test_tax" in both.fix_prompt) == (True, True)


@pytest.mark.parametrize("setting", ["check", "setup", "teardown"])
@pytest.mark.guard
def test_command_that_the_user_did_not_approve_does_not_run(project, shop, tmp_path, setting):
    shop.add("a", {"x": "x\n"})
    project.git("config", f"sot-tui.{setting}", f"touch {tmp_path}/ran")
    check = shop.check("a").check
    assert check.state is CheckState.NOT_RUN
    assert "not approved" in check.summary
    assert not (tmp_path / "ran").exists()


def test_check_that_hangs_fails_at_its_time_limit(shop):
    shop.add("a", {"x": "x\n"})
    shop.use(check="test ! -e x || sleep 600")
    check = shop.check("a", time_limit=2).check
    assert check.state is CheckState.FAILED
    assert "did not finish" in check.summary


def test_main_checkout_is_checked_once_it_has_changes(project, shop):
    shop.add("a", {})
    assert shop.check("").check.state is shop.check("a").check.state is CheckState.NO_CHANGES
    project.write(project.work, {"broken": "here\n"})
    assert shop.check("").check.summary == "FAILED here"


def test_changed_tests_are_the_existing_ones_and_the_settings(project, shop):
    tests = ("tests/cut.py", "gone_test.go", "src/skipped.spec.ts", "tests/longer.py")
    project.save(project.work, dict.fromkeys((*tests, "src/latest.py", "pytest.ini", "package.json"), "one\ntwo\n"))
    more = "one\ntwo\nthree\n"
    edits = {
        "tests/cut.py": "one\n",
        "src/skipped.spec.ts": f"{more}it.skip(\n",
        "src/latest.py": "",
        "pytest.ini": more,
    }
    tree = shop.add("a", edits | dict.fromkeys(("tests/longer.py", "tests/new.py", "package.json"), more))
    (tree / "gone_test.go").unlink()
    changed = ("gone_test.go", "pytest.ini", "src/skipped.spec.ts", "tests/cut.py", "tests/longer.py")
    assert shop.check("a").check.changed_tests == changed


def test_changed_tests_after_a_failure_are_neither_its_own_nor_those_that_the_base_changed(project, shop):
    project.save(project.work, {"tests/old.py": "one\n", "tests/theirs.py": "one\n"})
    tree = shop.add("a", {"broken": "x\n", "tests/own.py": "x\n", "tests/kept.py": "x\n"})
    failed = shop.check("a").details
    project.save(project.work, {"tests/theirs.py": "two\n"})
    project.write(tree, {"tests/old.py": "return\none\n", "conftest.py": "x\n", "tests/more.py": "x\n"})
    (tree / "broken").unlink()
    (tree / "tests/own.py").unlink()

    check, details = astuple(shop.check("a", failed))

    assert check.changed_tests == ("conftest.py", "tests/old.py")
    project.commit("newer")
    assert shop.check("a", details).check.changed_tests == check.changed_tests


@pytest.mark.parametrize(
    ("output", "position"),
    [
        (["E  AssertionError", "FAILED tests/test_tax.py::test_half", "1 failed", "make: *** [test] Error 1"], 1),
        (["ok  shop/a", "--- FAIL: TestTax (0.00s)", "FAIL"], 1),
        (["test errors::a ... ok", "test tax ... FAILED", "error: test failed"], 1),
        (["  ✔ calls the error handler", "TypeError: port is null", "at listen"], 1),
        (["    raise error(code) from None", "PermissionError: not permitted"], 1),
        (["> tsc", "a.ts(1,1): error TS2304", "npm error code 2"], 1),
        (["npm warn deprecated a@1", "npm error code E404"], 1),
        (["npm error code E404", "npm error 404 Not Found", "npm error", "npm error A complete log"], 1),
        (["> node a.js", "totals differ", "npm error", "npm error code 1"], 1),
        (["one", "totals differ", "make[1]: *** [test] Error 1"], 1),
    ],
)
def test_summary_is_the_line_that_names_the_failure(output, position):
    assert pick_failure_line(output) == output[position]


@pytest.mark.guard
def test_failure_line_holds_no_control_characters_and_a_check_of_only_linters_stays_whole():
    assert (output.pick_failure_line(["FAILED \x1b"]), keep_only_tests("ruff check")) == ("FAILED ␛", "ruff check")


@pytest.mark.parametrize("setup_fails", [False, True])
def test_output_belongs_to_the_command_shown_when_there_is_a_setup(project, shop, setup_fails):
    shop.add("a", {"broken": "test_tax\n"})
    setup = "echo ERROR in a mirror" + "; test ! -e broken" * setup_fails
    question.save_answer(str(project.work), ProjectRecipe(setup=setup, check=shop.command), check_turns=True)
    check, details = astuple(shop.check("a"))
    if setup_fails:
        assert (details.command, details.output) == (setup, ("ERROR in a mirror",))
    else:
        assert (details.command, details.output) == (shop.command, ("started", "FAILED test_tax", "1 failed"))
        assert check.summary == "FAILED test_tax"


@pytest.mark.guard
def test_check_names_a_test_that_the_work_deletes(project, shop):
    project.save(project.work, {"test_tax.py": "def test_tax():\n    assert tax\n"})
    (shop.add("a", {}) / "test_tax.py").unlink()
    check = shop.check("a").check
    assert (check.state, check.doubts.lost_tests) == (CheckState.PASSED, ("test_tax.py",))


class ScriptedProject:
    """A project with one worktree. Each run of its check takes the next of `results`, or else passes."""

    def __init__(self, folder, context, monkeypatch):
        self.main = make_repository(folder / "shop")
        self.tree = folder / "tax"
        self.context = context
        self.runs = 0
        self.results = []
        self.details = CheckDetails()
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
        check, self.details = astuple(turn.run(**{"reuse_pass": True} | options))
        return check


@pytest.fixture
def work(tmp_path, context, monkeypatch):
    return ScriptedProject(tmp_path, context, monkeypatch)


@pytest.mark.guard
def test_task_that_wrote_only_to_the_main_checkout_is_flagged_and_does_not_pass(work):
    assert work.check(folder=work.main).state is CheckState.NO_CHANGES
    (work.main / "stray.py").touch()
    os.utime(work.main / "stray.py", (NOW, NOW))
    check = work.check(task_period=(NOW - 60, NOW + 60))
    assert (check.doubts.is_untouched, check.doubts.main_checkout_changes, work.runs) == (True, ("stray.py",), 0)
    assert list_main_checkout_changes(str(work.main), f"{work.main}/bare.git", NOW - 60, NOW + 60) == ()


@pytest.mark.guard
def test_pass_and_its_evidence_are_kept_only_for_the_same_files_and_not_after_a_failure(work):
    work.check(PassEvidence("FAILED once"), files={"tax.py": "1\n"})
    assert (work.check().evidence.first_failure, work.runs) == ("FAILED once", 1)
    failed = work.check(stop(message="It failed\x1b"), reuse_pass=False, find_untested=True)
    assert not work.details.pending
    assert (failed.state, failed.summary, failed.evidence) == (CheckState.FAILED, "It failed␛", PassEvidence())
    assert work.check().evidence.first_failure == "FAILED once"
    assert work.check(files={"tax.py": "22\n"}).evidence == PassEvidence()


@pytest.mark.guard
def test_work_stays_held_if_its_own_test_is_deleted_after_a_failure(work):
    work.check(stop(), files={"tax.py": "1\n", "test_tax.py": TEST})
    (work.tree / "test_tax.py").unlink()
    for check in (work.check(), work.check()):
        assert check.doubts.lost_tests == ("test_tax.py",)


@pytest.mark.guard
def test_conflicting_work_is_checked_alone_and_conflict_markers_fail_it(work):
    commit(work.main, {"cart.py": "vat = 100\n"})
    check = work.check(files={"cart.py": "vat = 5\n"})
    assert (check.state, check.conflicts, work.runs) == (CheckState.PASSED, ("cart.py",), 1)
    assert "checked alone" in work.details.message
    marked = work.check(files={"cart.py": "vat = 19\n", "tax.py": "<<<<<<< ours\n1\n=======\n2\n>>>>>>> theirs\n"})
    assert (marked.state, work.runs) == (CheckState.FAILED, 1)


@pytest.mark.guard
def test_work_neither_passes_nor_fails_if_the_project_is_at_fault_or_has_no_check(work):
    assert work.check(stop("PROJECT"), files={"tax.py": "1\n"}).state is CheckState.NOT_RUN
    git(work.main, "config", "--unset", "sot-tui.check")
    check = work.check()
    assert (check.state, check.project_has_no_check) == (CheckState.NOT_RUN, True)


@pytest.mark.guard
def test_check_gives_way_to_a_merge_and_to_its_caller_and_that_is_no_failure(work, monkeypatch):
    def interrupt(context):
        for cause in ("merge", "caller"):
            causes.append(cause)
            stops.append(context.is_cancelled())
            causes.clear()
        raise stop("CANCELLED")

    causes = []
    stops = []
    monkeypatch.setattr(locking, "is_merge_waiting", lambda _: "merge" in causes)
    work.context = work.context.replace(is_cancelled=lambda: "caller" in causes)
    assert (work.check(interrupt, files={"tax.py": "1\n"}).state, stops) == (CheckState.CHECKING, [True, True])
    causes += ["merge", "caller"]
    assert (work.check().state, work.runs) == (CheckState.CHECKING, 1)


@pytest.mark.guard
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


@pytest.mark.guard
def test_trial_on_the_base_reports_a_failure_and_runs_only_approved_commands(work, monkeypatch):
    monkeypatch.setattr(run.workbench, "Workbench", lambda _: nullcontext(SimpleNamespace(check=work.run_check)))
    work.results.append(stop())
    assert not try_base(work.context, str(work.main)).has_passed
    git(work.main, "config", "sot-tui.check", "make other")
    with pytest.raises(RefusedError, match="not approved"):
        try_base(work.context, str(work.main))
    assert work.runs == 1
