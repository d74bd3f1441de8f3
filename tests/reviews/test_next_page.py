"""After a decision, the next task's page comes before the updates of the list behind it."""

from sot_tui.screens.reviews import screen as changes_screen
from tests.reviews.repos import wait_for_texts
from tests.reviews.test_round import Morning, expect_title, open_round
from tests.support.screens.scenes import press


async def test_list_is_updated_after_the_next_page_is_shown(monkeypatch):
    monkeypatch.setattr(changes_screen, "_FIRST_PAINT_WAIT_SECS", 600)  # so that a slow machine waits too
    async with open_round(Morning(first="+ Done", second="+ Done")) as opened:
        await wait_for_texts(opened, "vat = 20")
        screen = opened.app.screen
        first = screen.open_task
        update_list = opened.nav.refresh_from_agent_snapshot
        was_next_page_shown = []

        def record_update():
            line = first.line
            if line.mark.accepted or line.agent.decision:
                was_next_page_shown.append(screen.open_task is not first and bool(screen.diff.files))
            update_list()

        monkeypatch.setattr(opened.nav, "refresh_from_agent_snapshot", record_update)
        await press(opened, "a")
        await expect_title(opened, "Task second")
        await opened.until(lambda: was_next_page_shown)
        assert all(was_next_page_shown)
