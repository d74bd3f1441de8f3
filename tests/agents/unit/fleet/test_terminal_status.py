"""The status that a program reports through its terminal."""

import pytest

from sot_tui.agents import report, terminal_status
from sot_tui.agents.report import TITLE
from tests.support.state_scene import NOW

pytestmark = pytest.mark.guard


def test_dialog_still_blocks_if_many_tasks_follow_it_or_its_text_is_damaged():
    status = report.apply_osc_status_report(report.NO_REPORT, "state=blocked:id=asks:msg=A", NOW)
    for number in range(report.PARTS_LIMIT):
        status = report.apply_osc_status_report(status, f"state=working:id={number}", NOW)
    assert status.is_blocked


def test_changed_title_counts_as_unviewed_unless_a_report_overrules_it():
    titled = terminal_status.TerminalStatus(viewed=True)
    reported = terminal_status.terminal_status_from_screen("state=done")
    assert not terminal_status.update_terminal_status(titled, TITLE, "done", NOW).viewed
    assert terminal_status.update_terminal_status(reported, TITLE, "spinner", NOW) == reported


def test_report_from_a_dashboard_is_ignored():
    assert report.apply_osc_status_report(report.NO_REPORT, "state=blocked:app=sot-tui", NOW) == report.NO_REPORT


def test_result_that_arrives_after_the_user_looked_is_not_viewed():
    viewed = terminal_status.terminal_status_from_screen("state=working")
    signs = terminal_status.update_terminal_status(viewed, report.REPORT, "state=done", NOW)
    assert terminal_status.terminal_status_to_status_report(signs).state == "done"
