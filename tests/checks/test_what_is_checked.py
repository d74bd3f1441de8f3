"""One check of an agent's work, with real git."""

import pytest

from sot_tui.base.git.check import CheckState
from sot_tui.work.checks.output import pick_failure_line
from sot_tui.work.working_copy import question
from sot_tui.work.working_copy.values import ProjectRecipe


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


@pytest.mark.parametrize("change", ["file", "base", "check", "setup", "left out"])
@pytest.mark.guard
def test_merge_when_the_tree_or_a_command_differs_then_it_checks_again(project, shop, change):
    tree = shop.add("a", {"loose": "x\n"})
    project.save(tree, {"committed": "x\n"})
    shop.check("a")
    if change == "file":
        project.write(tree, {"loose": "y\n"})
    elif change == "base":
        project.commit("newer")
    elif change != "left out":
        project.git("config", f"sot-tui.{change}", f"{shop.command};:" if change == "check" else "true")

    assert "already checked" not in project.merge("a", "--yes", *["--commit"] * (change != "left out"))
    assert len(shop.runs()) == 2


@pytest.mark.guard
def test_failure_is_blamed_on_the_agent_only_if_the_base_passes(project, shop):
    shop.add("a", {"broken": "test_tax\x1b]0;x\x07\n"})
    check, details = shop.check("a")
    assert check.state is CheckState.FAILED
    assert check.summary.startswith("FAILED test_tax")
    assert "> FAILED test_tax" in details.fix_prompt
    assert "\x1b" not in check.summary + details.fix_prompt

    shop.add("b", {"fine": "x\n"})
    project.save(project.work, {"broken": "old\n"})
    check, details = shop.check("b")
    assert (check.state, details.fix_prompt) == (CheckState.BASE_FAILS, "")


def test_conflict_is_no_failure_and_hides_none(project, shop):
    shop.add("a", {"same": "a\n"})
    shop.add("b", {"same": "b\n", "broken": "test_tax\n"})
    project.save(project.work, {"same": "main\n"})
    (passed, details), (failed, both) = shop.check("a"), shop.check("b")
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


def test_first_pass_is_flagged_for_weakened_tests_and_not_for_added_ones(project, shop):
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
    assert shop.check("a").check.changed_tests == ("gone_test.go", "pytest.ini", "src/skipped.spec.ts", "tests/cut.py")


def test_pass_after_a_failure_is_flagged_for_any_test_that_the_agent_edited_since(project, shop):
    project.save(project.work, {"tests/old.py": "one\n", "tests/theirs.py": "one\n"})
    tree = shop.add("a", {"broken": "x\n", "tests/own.py": "x\n", "tests/kept.py": "x\n"})
    failed = shop.check("a").details
    project.save(project.work, {"tests/theirs.py": "two\n"})
    project.write(tree, {"tests/old.py": "return\none\n", "conftest.py": "x\n", "tests/more.py": "x\n"})
    (tree / "broken").unlink()
    (tree / "tests/own.py").unlink()

    check, details = shop.check("a", failed)

    assert check.changed_tests == ("conftest.py", "tests/old.py", "tests/own.py")
    project.commit("newer")
    assert shop.check("a", details).check.changed_tests == check.changed_tests


@pytest.mark.parametrize(
    ("output", "position"),
    [
        (["E  AssertionError", "FAILED tests/test_tax.py::test_half", "1 failed", "make: *** [test] Error 1"], 1),
        (["ok  shop/a", "--- FAIL: TestTax (0.00s)", "FAIL"], 1),
        (["test errors::a ... ok", "test tax ... FAILED", "error: test failed"], 1),
        (["> tsc", "a.ts(1,1): error TS2304", "npm error code 2"], 1),
        (["npm warn deprecated a@1", "npm error code E404"], 1),
        (["npm error code E404", "npm error 404 Not Found", "npm error", "npm error A complete log"], 1),
        (["> node a.js", "totals differ", "npm error", "npm error code 1"], 1),
        (["one", "totals differ", "make[1]: *** [test] Error 1"], 1),
    ],
)
def test_summary_is_the_line_that_names_the_failure(output, position):
    assert pick_failure_line(output) == output[position]


@pytest.mark.parametrize("setup_fails", [False, True])
def test_output_when_there_is_a_setup_then_it_is_that_of_the_command_shown(project, shop, setup_fails):
    shop.add("a", {"broken": "test_tax\n"})
    setup = "echo ERROR in a mirror" + "; test ! -e broken" * setup_fails
    question.save_answer(str(project.work), ProjectRecipe(setup=setup, check=shop.command), check_turns=True)
    check, details = shop.check("a")
    if setup_fails:
        assert (details.command, details.output) == (setup, ("ERROR in a mirror",))
    else:
        assert (details.command, details.output) == (shop.command, ("started", "FAILED test_tax", "1 failed"))
        assert check.summary == "FAILED test_tax"


@pytest.mark.guard
def test_work_when_it_deletes_a_test_then_it_has_not_passed(project, shop):
    project.save(project.work, {"test_tax.py": "def test_tax():\n    assert tax\n"})
    (shop.add("a", {}) / "test_tax.py").unlink()
    check = shop.check("a").check
    assert (check.state, check.doubts.lost_tests, check.has_passed) == (CheckState.PASSED, ("test_tax.py",), False)
