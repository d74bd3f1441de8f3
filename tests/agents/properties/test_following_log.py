"""Whoever follows the decision log while it is put aside: every line once and in order, or the person hears of it."""

import re
import tempfile
from pathlib import Path

from hypothesis import given, settings, strategies as st

from sot_tui.comm.home import CommHome
from sot_tui.notify import decision_log, event as events
from sot_tui.notify.decision_feed import ENTRIES_LOST, DecisionLogFollower

EVENT = events.NotifyEvent(1, "pi", "s", events.IGNORED, "Stop", "", "c", "", "", "", "", "", "", goal_active=False)
STEPS = st.lists(st.sampled_from(["line", "line", "line", "put aside", "look"]), max_size=40)


@settings(max_examples=300, deadline=None)
@given(STEPS)
def test_log_follower_loses_nothing_silently_whenever_the_log_is_rotated(steps: list[str]) -> None:
    with tempfile.TemporaryDirectory() as folder:
        home = CommHome(f"{folder}/comm")
        file = Path(folder, decision_log.FILE_NAME)
        following = DecisionLogFollower(home, folder)
        following.read_new_entries()
        written = 0
        turns = 0
        readable = 1
        due: list[int] = []
        told: list[int] = []

        def look() -> None:
            nonlocal turns, readable
            words = [one.message for one in following.read_new_entries()]
            found = [int(number[1]) for one in words if (number := re.match("“([0-9]+)”", one))]
            if turns <= readable:  # the one that is held open, and the one put aside last, are still there
                assert found == due
            assert found == sorted(found)
            assert set(due) <= set(found) or ENTRIES_LOST in words
            told.extend(found)
            due.clear()
            turns = 0
            readable = 1 + file.exists()

        for step in [*steps, "look"]:
            if step == "line":
                assert decision_log.append_decision_log_entry(
                    home, folder, EVENT, decision_log.DecisionLogEntry("send", "r", title=str(written))
                )
                due.append(written)
                written += 1
            elif step == "put aside" and file.exists():
                file.rename(f"{file}.1")
                turns += 1
            elif step == "look":
                look()
        following.close()
        assert len(told) == len(set(told))
