"""A review that waits for the work's check."""

from tests.checks.workshop import wait_for_check
from tests.reviews.conftest import reviewer
from tests.reviews.scripted_reviewer import finding
from tests.support.polling import until

__all__ = ["reviewer"]


def test_review_requested_before_its_worktree_survives_a_restart_and_waits_for_a_pass(project, shop, machine, reviewer):
    def listed():
        return next(agent["review"] for agent in machine.list_json()["agents"] if agent["handle"] == "a")

    shop.choose(check_turns=False)
    reviewer.answer(finding("Why?", "mended", 1))
    machine.start()
    assert machine.run_engine_command("request_review", folder=str(project.tree("a")), after_check=True)["good"]
    machine.daemon.kill()
    machine.stop()
    tree = shop.add("a", {"broken": "test_tax\n"})
    shop.report("a")
    machine.start()
    wait_for_check("a", "failed")
    assert listed()["state"] == "after_check"
    (tree / "broken").rename(tree / "mended")
    shop.report("a")
    until(lambda: listed()["open_findings"] == 1, listed)
    assert len(reviewer.pids) == 1
    assert (reviewer.folder / "copy/mended").exists()
