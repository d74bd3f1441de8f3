"""The mutation tool's verdicts mean something only if its worker really runs the changed code."""

import pytest

from tools.mutants import ROOT, LineCoverage, RepositoryCopy, generate_mutants

FILE = "sot_tui/fleet/lifecycle/decide.py"
TESTS = "tests/lifecycle/test_whereabouts.py"
TEST = f"{TESTS}::test_check_that_also_fails_on_the_base_needs_the_user"


@pytest.mark.slow
def test_worker_catches_a_mutant_that_its_test_notices(tmp_path):
    mutants = generate_mutants(FILE, (ROOT / FILE).read_text())
    mutant = next(one for one in mutants if one.kind == "dropped" and "BASE_FAILS" in one.original)
    coverage = LineCoverage({FILE: {mutant.line: [TEST]}}, {TEST: 30})
    copy = RepositoryCopy(tmp_path / "copy", [TESTS])
    try:
        copy.wait_until_collected()
        assert copy.find_failing_test(FILE, [TEST]) == ""
        assert copy.test_mutant(mutant, coverage).test == TEST
    finally:
        copy.close()
