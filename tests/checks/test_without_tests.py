"""A check that runs no tests: what the runners print for it, and that it neither passes nor hides a failure."""

import pytest
from msgspec.structs import astuple

from sot_tui.fleet.checks.wording import describe_check
from sot_tui.git.checks import totals
from sot_tui.git.checks.base import try_base
from sot_tui.git.checks.results import NO_TESTS, CheckState
from sot_tui.git.merges import checking
from sot_tui.git.project import split_output_into_lines

NODE = "ℹ tests 0\nℹ suites 0\nℹ pass 0\nℹ fail 0\nℹ cancelled 0\nℹ skipped 0"
PYTEST = "collected 0 items\n======= no tests ran in 0.01s ======="
JEST = "No tests found, exiting with code 1\nRun with `--passWithNoTests` to exit with code 0\nIn /src/error-pages"
CARGO = "test result: ok. 0 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.00s"
GO = "?   \tshop/cmd\t[no test files]"
GRADLE = "> Task :compileTestJava NO-SOURCE\n> Task :testClasses UP-TO-DATE\n> Task :test NO-SOURCE"


def read(text):
    return split_output_into_lines(text.encode())


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (NODE, 0),
        ("TAP version 13\n1..0\n# tests 0\n# pass 0\n# fail 0", 0),
        (PYTEST, 5),
        ("1 deselected in 0.02s", 5),
        ("s    [100%]\n1 skipped in 0.03s", 0),
        ("pytest -q\nno tests ran in 0.00s\nmake: *** [Makefile:2: test] Error 5", 2),
        ("Ran 0 tests in 0.000s\n\nNO TESTS RAN", 5),
        ("Ran 1 test in 0.000s\n\nOK (skipped=1)", 0),
        (f"> eslint . && jest\n{JEST}\nnpm error Lifecycle script `test` failed with error:", 1),
        ("web:test: No tests found, exiting with code 0", 0),
        ("Test Suites: 1 skipped, 0 of 1 total\nTests:       1 skipped, 1 total", 0),
        ("\x1b[31mNo test files found, exiting with code 1\n\x1b[39m", 1),
        ("\x1b[2m      Tests \x1b[22m \x1b[33m1 skipped\x1b[39m\x1b[90m (1)\x1b[39m", 0),
        ('\x1b[31mError: No test files found: "test"\x1b[39m', 1),
        ("  0 passing (1ms)", 0),
        ("bun test v1.5.0\nNo tests found!", 1),
        ("  ✘ Couldn’t find any files to test", 1),
        ('> echo "Error: no test specified" && exit 1\nError: no test specified', 1),
        (GO, 0),
        ("\tshop/cart\t\tcoverage: 0.0% of statements", 0),
        ("PASS\nok  \tshop/cart\t0.032s\tcoverage: 0.0% of statements [no tests to run]", 0),
        (f"running 0 tests\n{CARGO}", 0),
        ("[INFO] No tests to run.\n[INFO] BUILD SUCCESS", 0),
        ("[WARNING] Tests run: 3, Failures: 0, Errors: 0, Skipped: 3", 0),
        (GRADLE, 0),
    ],
)
def test_runner_that_finds_or_runs_no_test_is_recognised(text, code):
    assert totals.has_no_tests(read(text), code)


@pytest.mark.parametrize(
    "text",
    [
        "ℹ tests 1\nℹ pass 1\nℹ fail 0",
        "\x1b[32m3 passed\x1b[0m, 2 skipped in 0.1s",
        "..s    [100%]",
        "Ran 12 tests in 0.1s\n\nOK (skipped=1)",
        "web:test: Tests:       1 passed, 1 total",
        "  1 passing (4ms)",
        " 1 pass\n 0 fail",
        "ok  \tshop/cart\t0.007s",
        "ok  \tshop/cart\t(cached)",
        '{"Action":"output","Output":"--- PASS: TestA (0.00s)\\n"}',
        CARGO.replace("0 passed", "10 passed"),
        "[INFO] Tests run: 3, Failures: 0, Errors: 0, Skipped: 1",
        "> Task :api:test",
        "> Task :app:testDebugUnitTest FROM-CACHE",
        "3 examples, 0 failures",
    ],
)
def test_one_part_with_tests_is_enough_beside_others_without(text):
    assert not totals.has_no_tests(read(f"{NODE}\n{GO}\n{text}\n{CARGO}\n{GRADLE}"), 0)


@pytest.mark.parametrize("text", ["", "All checks passed!", "Found 0 errors.", "[INFO] Tests are skipped."])
def test_build_or_linter_does_not_lack_tests(text):
    assert not totals.has_no_tests(read(text), 0)


@pytest.mark.guard
@pytest.mark.parametrize(
    ("text", "code"),
    [
        (NODE, 1),
        (PYTEST, 1),
        ("No tests found, exiting with code 0", 1),
        (f"{JEST}\ncart.js:1 SyntaxError: Unexpected token", 1),
        (f"make: *** [Makefile:2: lint] Error 1\n{PYTEST}\nmake: *** [Makefile:4: test] Error 5", 2),
        (f"{GO}\nFAIL\tshop/cart [build failed]", 1),
    ],
)
def test_failure_of_another_step_is_not_taken_for_a_lack_of_tests(text, code):
    assert not totals.has_no_tests(read(text), code)


@pytest.mark.parametrize(("first", "last", "has_no_tests"), [("3 passed in 1s", NODE, False), (NODE, "Built", True)])
def test_totals_outlast_long_output(monkeypatch, first, last, has_no_tests):
    monkeypatch.setattr(checking, "_KEPT_BYTES", 1000)
    noise = "Compiling\n" * 300
    printed = bytearray(f"{noise}{first}\n{noise}{last}".replace("ℹ fail 0", "").encode())
    checking._shorten_output(printed)
    assert totals.has_no_tests(split_output_into_lines(bytes(printed)), 0) is has_no_tests


NONE = "echo '# pass 0'\n"
REFUSES = "echo 'no tests ran in 0.01s'; exit 5\n"
PASSES = "echo '1 passed in 0.01s'\n"
FAILS = "echo '1 failed in 0.01s'; exit 1\n"


def use_runner(project, shop, script):
    project.save(project.work, {"runner": script})
    shop.use(check="sh runner")


@pytest.mark.guard
@pytest.mark.parametrize("runner", [NONE, REFUSES], ids=["exit 0", "exit 5"])
def test_work_is_not_checked_and_lands_if_the_project_has_no_tests(project, shop, runner):
    use_runner(project, shop, runner)
    shop.add("a", {"cart.py": "(((\n"})
    for check in (shop.check("a").check, shop.check("a").check):  # the first run is not remembered as a pass
        assert (describe_check(check), check.summary) == ("not checked", NO_TESTS)
        assert check.project_has_no_check
    assert NO_TESTS in project.merge("a", "--commit", "--yes")


def test_base_without_tests_is_not_said_to_pass(project, shop, context):
    use_runner(project, shop, REFUSES)
    for _ in range(2):
        assert try_base(context, str(project.work)).message == f"{NO_TESTS} on main"


@pytest.mark.guard
@pytest.mark.parametrize(
    ("base", "work", "summary"),
    [
        (PASSES, NONE, "The check ran no tests, although main has some"),
        (FAILS, REFUSES, "The check ran no tests, although main has some"),
        ("true\n", REFUSES, "no tests ran in 0.01s"),
        (REFUSES, FAILS, "1 failed in 0.01s"),
    ],
    ids=["passing tests vanish", "failing tests vanish", "the base passes", "the first test fails"],
)
def test_work_fails_if_it_and_not_the_base_is_the_cause(project, shop, base, work, summary):
    use_runner(project, shop, base)
    shop.add("a", {"runner": work})
    check, details = astuple(shop.check("a"))
    assert (check.state, check.summary) == (CheckState.FAILED, summary)
    assert details.fix_prompt


@pytest.mark.guard
def test_task_that_hides_the_tests_does_not_land_along_with_another(project, shop):
    use_runner(project, shop, PASSES)
    shop.add("a", {"runner": NONE})
    shop.add("b", {"b.py": "\n"})
    project.merge("a", "@b", "--commit", "--yes", code=1)
    assert (project.work / "runner").read_text() == PASSES
    assert (project.work / "b.py").exists()


def test_first_tests_of_a_project_are_not_in_doubt(project, shop):
    use_runner(project, shop, REFUSES)
    shop.add("a", {"runner": PASSES})
    check = shop.check("a").check
    assert check.state is CheckState.PASSED
    assert not check.has_doubtful_tests
