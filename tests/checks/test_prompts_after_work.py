"""Prompts that wait for another agent's check or merge."""

import pytest

from tests.checks.workshop import wait_for_check
from tests.prompts.conftest import start_session
from tests.support.polling import until

__all__ = ["start_session"]
pytestmark = pytest.mark.e2e


def test_prompts_follow_the_passed_check_and_the_merge(project, shop, machine, start_session):
    tree = shop.add("a", {"broken": "test_tax\n"})
    session = start_session()
    shop.report("a", "idle")
    wait_for_check("a", "after_turn")
    for kind in ("merged", "after"):
        outcome = session.prompt(kind, when={"kind": kind, "name": "a"})
        assert outcome["good"], outcome
    shop.report("a")
    until(lambda: "failed its check" in machine.ask("tui.state")["json"])
    assert session.has_received_nothing()

    (tree / "broken").unlink()
    project.save(tree, {"mended": "yes\n"})
    shop.report("a")
    assert session.accept_prompt() == "after"
    session.finish_turn()
    assert len(machine.list_json()["sessions"][0]["waiting_prompts"]) == 1
    project.merge("a", "--keep")
    assert session.accept_prompt() == "merged"
