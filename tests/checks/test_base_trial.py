"""An accepted check is tried on the base, and skipped tests are counted."""

import pytest

from sot_tui.git.checks.output import count_skipped_tests
from tests.support.polling import until


@pytest.mark.usefixtures("machine")
def test_accepted_proposal_is_tried_on_the_base_and_its_skipped_tests_are_shown(project, open_dashboard):
    files = {"Makefile": "test:\n\t@sleep 1; echo 715 passed, 69 skipped in 1s\n", "api/app.rb": ""}
    project.save(project.work, files)
    project.agent("a")
    window = open_dashboard(80, 24)
    window.wait_for_text("Offline")
    window.press("Down", "=")
    window.wait_for_text("Not checked: Ruby in api")
    window.wait_for_text("test in Makefile runs: ")
    window.wait_for_text("Yes, accept")
    window.press("C-s")
    window.wait_for_text("The check passes on main, with 69 tests skipped")


def test_check_that_fails_on_the_base_is_reported(project, machine):
    machine.start()
    folder = str(project.work)
    machine.run_engine_command("save_project_settings", folder=folder, answer={"check": "echo FAILED x; false"})
    trial = until(lambda: machine.run_engine_command("read_project_settings", folder=folder)["trial"])
    assert (trial["good"], trial["sentence"]) == (False, "On main alone: The check failed (exit 1). FAILED x")


@pytest.mark.parametrize(
    "output",
    [
        "=== 7 passed, 3 skipped, 1 warning in 0.1s ===",
        "OK (skipped=3)",
        "# skipped 3",
        " Test Files  1 passed | 1 skipped (2)\n      Tests  4 passed | 3 skipped (7)",
        "test result: ok. 1 passed; 2 ignored; 0 measured\ntest result: ok. 0 passed; 1 ignored; 0 measured",
        "Tests run: 4, Skipped: 3, Time elapsed: 1 s\nTests run: 4, Failures: 0, Skipped: 3",
        "  ✔ lists 5 pending orders\n  3 pending",
    ],
)
def test_skipped_tests_are_counted_once(output):
    assert count_skipped_tests(output.split("\n")) == 3
