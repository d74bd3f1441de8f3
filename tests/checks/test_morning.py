"""What the user finds on coming back: the lines, their order, the summary and the pushes."""

import re

import pytest

from sot_tui.engine.checks import pushes
from sot_tui.fleet.checks import morning
from sot_tui.fleet.merges import MergedTask, MergeQueueEntry, MergeState
from sot_tui.fleet.values.attention import Absence
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.git.checks.results import WorkCheck
from sot_tui.screens.checks.pauses import InputPauses
from tests.checks.test_tries import heard, start_task
from tests.checks.workshop import wait_for_check
from tests.merges.queue_driver import restart_after_kill
from tests.support.polling import until
from tests.support.screens.real_engine import put_entries
from tests.system.live.conftest import topic

__all__ = ["heard", "topic"]


def test_push_of_a_finished_turn_has_its_check_and_comes_once(shop, machine, topic):
    shop.add("a", {"broken": "test_tax\n"})
    shop.add("b", {"b": "x\n"})
    machine.start()
    shop.report("a")
    until(lambda: topic.bodies)
    machine.stop()
    machine.start()
    shop.report("b")
    until(lambda: topic.bodies[1:])
    assert topic.bodies == ["Check failed. FAILED test_tax", "Check passed"]


@pytest.mark.stress
@pytest.mark.shorten(pushes, QUIET_SECS=0)
def test_away_mode_makes_one_push_when_the_last_task_is_checked(shop, machine, topic):
    for name, file in (("a", "broken"), ("b", "b"), ("c", "c")):
        shop.add(name, {file: "x\n"})
        shop.report(name, "working")
    machine.start()
    machine.run("away")
    shop.report("a")
    shop.report("b")
    wait_for_check("a", "failed")
    wait_for_check("b", "passed")
    restart_after_kill(machine)
    shop.report("c")
    until(lambda: topic.bodies)

    machine.run("away", "off")
    shop.report("b")
    until(lambda: topic.bodies[1:])
    assert topic.bodies == ["2 passed, 1 failed. Failed: a", "Check passed"]


def test_list_opens_on_the_summary_and_orders_questions_failures_and_a_stack_base_first(shop, machine, open_dashboard):
    shop.add("lower", {"a": "x\n"})
    shop.add("upper", {"b": "x\n"}, after="lower")
    shop.add("wrong", {"broken": "[b]test_tax\n"})
    shop.add("unsure", {})
    machine.start()
    shop.report("upper", "working")
    wait_for_check("upper", "after_turn")
    for name, state in (("upper", "passed"), ("lower", "passed"), ("wrong", "failed")):
        shop.report(name)
        wait_for_check(name, state)
    shop.report("unsure", "blocked")
    restart_after_kill(machine)

    until(lambda: "> check failed: FAILED [b]test_tax" in machine.run("needs"))
    window = open_dashboard(80, 40)
    window.wait_for_text("2 need you  2 to review")
    window.wait_for_text("FAILED [b]test_tax")
    order = ["unsure", "wrong", "lower", "upper"]
    window.until(lambda: sorted(order, key=window.text().find) == order, "the order of the morning")
    for name in order[1:]:
        window.press("Space")
        window.until(lambda name=name: re.search(f"▌.*{name}", window.text()), f"{name} is selected")
    window.press("W")
    window.wait_for_text("2 passed, 1 failed, 1 asks")
    window.press("Escape")
    window.wait_for_text(" passed +")
    window.type("/is:failed")
    window.wait_for_text_gone(" passed +")
    window.wait_for_text(" failed +")


def test_one_key_shows_a_failure_and_another_sends_it_to_the_agent(shop, machine, heard, open_dashboard):
    agent = start_task(shop, machine, 0, "echo test_tax >broken", "mv broken mended")
    wait_for_check(agent, "failed", attempt=1, will_retry=False, has_tries_left=False)
    assert ["> FAILED" in prompt for prompt in heard()] == [False]
    window = open_dashboard(80, 24)
    window.wait_for_text("E check")
    window.press("E")
    window.wait_for_text("r ask agent")
    window.wait_for_text("started")
    window.press("r")
    window.wait_for_text(" passed +")
    assert "> FAILED test_tax" in heard()[1]


@pytest.mark.usefixtures("machine")
def test_choice_in_the_projects_question_starts_the_checks_and_a_merge_offers_what_passed(shop, open_dashboard):
    shop.choose(check_turns=False)
    shop.project.save(shop.add("a", {"loose": "x\n"}), {"committed": "x\n"})
    shop.report("a")
    window = open_dashboard(80, 24)
    window.wait_for_text("1 to review")
    window.press("=")
    window.wait_for_text("○ also after each turn")
    window.press("Up", "Right")
    window.wait_for_text("● also after each turn")
    window.press("C-s")
    window.wait_for_text(" passed +")
    window.press("M")
    window.wait_for_text("● commit first")


def test_long_pause_at_an_open_dashboard_is_an_absence_until_the_next_key():
    pauses = InputPauses()
    pauses.note_input(1000)
    assert (pauses.find_last(1500), pauses.find_last(9000)) == (Absence(), Absence(1000))
    pauses.note_input(9000)
    pauses.note_input(9100)
    assert pauses.find_last(9200) == Absence(1000, 9000)


@pytest.mark.stress
def test_summary_counts_a_merged_agent_until_an_undo_but_not_one_that_was_only_removed(
    project, shop, machine, open_dashboard
):
    names = ("landed", "dropped", "kept")
    for name in names:
        project.save(shop.add(name, {}), {name: "x\n"})
    machine.start()
    shop.report("landed", "working")
    wait_for_check("landed", "after_turn")
    for name in names:
        shop.report(name)
        wait_for_check(name, "passed")
    window = open_dashboard(80, 24)
    window.wait_for_text("3 to review")
    put_entries(project.box.comm, dropped=None)
    window.wait_for_text("2 to review")
    project.merge("landed", "--yes")
    put_entries(project.box.comm, landed=None)
    window.wait_for_text("1 to review")

    put_entries(project.box.comm, kept=None)
    window.wait_for_text_gone("kept")
    window.press("W")
    # The summary may arrive after the tasks, and then leaves the selection where it is.
    window.wait_for_text("While you were away")
    window.press("Home")
    window.wait_for_text("1 merged")
    window.until(lambda: re.search("wt-landed +landed", window.text()), "its line")

    project.run("merge", "--undo", "--yes")
    window.wait_for_text_gone("1 merged")


def test_summary_has_the_cost_of_merged_tasks_unless_they_were_undone_or_finished_at_another_time():
    def task(finished_at, commit):
        return MergedTask("shop/a", "claude", "/src/a", WorkCheck(turn_ended_at=finished_at, cost=1.5), 0.0, commit)

    tasks = {"early": task(9000, "a"), "night": task(15000, "b"), "undone": task(15000, "c"), "late": task(30000, "d")}
    undone = MergeQueueEntry("1", "undone", "", "", "", state=MergeState.UNDONE, commit="c")
    results = morning.list_results(Fleet(merged_tasks=tasks, merges={"1": undone}), Absence(10000, 20000), 40000)
    assert (morning.format_counts(results), morning.format_total_cost(results)) == (["1 merged"], "$1.50")
