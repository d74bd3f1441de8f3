"""The search for changes that can be undone without any test noticing."""

import pytest
from msgspec.structs import astuple

from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.checks.wording import describe_check_in_full, needs_a_look
from sot_tui.git.checks.results import UntestedSearch
from sot_tui.git.checks.untested import advance_search
from sot_tui.git.merges.context import MergeContext
from tests.checks.test_check_service import read_listed_check
from tests.checks.workshop import wait_for_check
from tests.support.polling import until

BASE = {"cart.sh": "vat=19\nsame=1\nfee=1\n", "refund.sh": "days=14\n", "tests/run.sh": ""}
WORK = {"cart.sh": "vat=20\nsame=1\nfee=2\n", "refund.sh": "days=30\n", "tests/run.sh": ". ./cart.sh; test $vat = 20\n"}


@pytest.fixture
def cart(project, shop):
    project.save(project.work, BASE | {"check.sh": "sh tests/run.sh\n"})
    project.git("config", "sot-tui.untested", "true")
    shop.use(check="sh check.sh")
    return shop


def search(shop, name, budget=6000, run_secs=0):
    """With `run_secs`, it is as if a hundred earlier runs had each taken that long."""
    check, details = astuple(shop.check(name))
    if run_secs:
        details = details.with_search(UntestedSearch(runs=100, secs=100 * run_secs), details.pending)
        budget += 100 * run_secs
    context = MergeContext(get_current_comm_home(), list, print, lambda _: None, time_limit=budget)
    while details.pending:
        details = advance_search(context, details)
    return check.replace(evidence=details.evidence), details


def list_marks(check):
    return [(hunk.path, *hunk.line_numbers) for hunk in check.evidence.untested]


def test_search_marks_the_hunks_that_no_test_notices_and_keeps_them_when_the_base_moves(project, cart):
    tree = cart.add("a", WORK)
    before = project.git("diff", at=tree)
    check, details = search(cart, "a")
    assert (list_marks(check), check.evidence.search.runs) == ([("cart.sh", 3), ("refund.sh", 1)], 3)
    assert describe_check_in_full(check).startswith("passed · 2 changes untested")
    assert (needs_a_look(check), project.git("diff", at=tree)) == (False, before)
    project.commit("newer")
    assert cart.check("a", details).check.evidence == check.evidence


@pytest.mark.parametrize(
    ("run_secs", "runs"),
    [(0, 3), pytest.param(5000, 104, marks=pytest.mark.stress)],
    ids=["ample time", "first together"],
)
def test_hunks_that_can_only_be_undone_together_are_not_marked(project, cart, run_secs, runs):
    renamed = "{0}=19\nsame=1\nvat=${0}\nalso=1\nfee={1}\n"
    project.save(project.work, {"cart.sh": renamed.format("a", 1), "tests/run.sh": '. ./cart.sh; test "$vat" = 19'})
    cart.add("a", {"cart.sh": renamed.format("rate", 2)})
    check, _ = search(cart, "a", run_secs=run_secs)
    assert (list_marks(check), check.evidence.search.runs) == ([("cart.sh", 5)], runs)


def test_search_that_is_short_of_time_starts_with_a_file_that_no_test_notices(cart, tmp_path):
    cart.use(check=f"echo $(cat cart.sh refund.sh) >> {tmp_path}/runs; sh tests/run.sh")
    cart.add("a", WORK)
    check, _ = search(cart, "a", run_secs=10000)
    assert list_marks(check) == [("cart.sh", 3), ("refund.sh", 1)]
    assert (tmp_path / "runs").read_text().splitlines()[-5:] == [
        "vat=19 same=1 fee=1 days=14",
        "vat=19 same=1 fee=1 days=30",
        "vat=20 same=1 fee=2 days=14",
        "vat=19 same=1 fee=2 days=30",
        "vat=20 same=1 fee=1 days=30",
    ]


def test_search_skips_documents_comments_imports_generated_files_and_tests_in_source(project, cart):
    project.save(project.work, {"a.py": 'import os\n\n\ndef f():\n    """Old."""\n    return 1\n', "lib.rs": "a\n"})
    python = 'import os, re\n\n\ndef f():\n    """New."""\n    return 1  # why\n'
    others = {"README.md": "x\n", "x.lock": "x\n", "api.go": "// DO NOT EDIT\nx\n", "lib.rs": "a\nb\n#[test]\nc\n"}
    cart.add("a", {"a.py": python, "MANIFEST.in": "x\n", **others})
    check, _ = search(cart, "a")
    assert (list_marks(check), check.evidence.search.runs) == ([], 0)


@pytest.mark.guard
def test_search_counts_no_linter_as_a_test_and_builds_again_for_each_run(project, cart):
    project.save(project.work, {"lint.sh": "grep -q 30 refund.sh", "cart.sh": "vat=19\n"})
    cart.use(setup="cp cart.sh built", check="sh lint.sh && grep -q 20 built")
    cart.add("a", {"cart.sh": "vat=20\n", "refund.sh": "days=30\n"})
    assert list_marks(search(cart, "a")[0]) == [("refund.sh", 1)]


def test_search_that_runs_out_of_time_names_what_it_did_not_reach(cart):
    cart.add("a", WORK)
    check, _ = search(cart, "a", budget=0.001)
    assert "the time ran out: cart.sh, refund.sh." in describe_check_in_full(check)
    assert not list_marks(check)


@pytest.mark.stress
def test_requested_search_yields_to_checks_and_merges_and_resumes_afterwards(project, shop, machine, tmp_path):
    project.save(project.work, {"old.sh": "x=1\n"})
    waits = f"touch {tmp_path}/searching; while [ -e {shop.gate} ]; do sleep 0.05; done"
    shop.use(check=f"if [ -e a.md ] && grep -q 1 old.sh; then {waits}; fi")
    shop.gate.touch()
    shop.add("a", {"a.md": "x\n", "old.sh": "x=2\n"})
    shop.add("b", {"b": "x\n"})
    shop.report("a")
    machine.start()
    assert not wait_for_check("a", "passed").evidence.search
    machine.run_engine_command("run_check", agent="a", find_untested=True)
    until((tmp_path / "searching").exists)
    shop.report("b")
    wait_for_check("b", "passed")
    project.agent("c")
    project.merge("c", "--yes")
    shop.gate.unlink()
    until(lambda: (found := read_listed_check(machine, "a")["untested"]) and not found["running"])
    changes = wait_for_check("a", "passed").evidence.untested
    assert [hunk.path for hunk in changes] == ["old.sh"]


@pytest.mark.usefixtures("machine")
def test_review_opens_on_the_untested_changes_and_one_key_asks_for_tests(project, cart, open_dashboard):
    project.git("config", "--unset", "sot-tui.untested")
    cart.add("a", WORK | {"cart.sh": BASE["cart.sh"].replace("19", "20")})
    cart.report("a")
    window = open_dashboard(80, 24)
    window.wait_for_text(" passed +")
    window.press("=")
    window.wait_for_text("○ and then look")
    window.press("Up", "Right")
    window.wait_for_text("● and then look")
    window.press("C-s")
    window.wait_for_text("1 untested")
    window.press("f")
    window.wait_for_text("% ask for tests")
    window.wait_for_text("days=30")
    window.press("%", "%")
    window.wait_for_text("Not sent yet")
    text = window.text()
    assert text.index("days=30") < text.index("The tests still pass")
    assert "vat=20" not in text[: text.index("days=30")]
