"""One kind of heading and one shape of line, whose sign, word and group agree. And the screen before any line."""

import pytest

from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.git.checks.results import WorkDoubts
from tests.dashboard.screens.list.test_morning import headings_of, rows_of
from tests.reviews.test_round import Morning
from tests.support.screens.fleets import NOW, inbox_message, unread_summary
from tests.support.screens.mail_fixtures import body
from tests.support.screens.night import TASKS, Night
from tests.support.screens.scenes import Scene, open_scene, press


@pytest.mark.parametrize("size", [(80, 24), (160, 40), (200, 60)])
async def test_project_is_on_every_line_and_never_a_heading(size):
    activities = {"a": "! Done", "b": "+ Done", "c": "+ Done", "d": "* Editing"}
    projects = {"a": "shop", "b": "shop", "c": "bakery", "d": "bakery"}
    night = Night([(name, f"Task {name}", activity, "") for name, activity in activities.items()], projects.get)
    async with open_scene(night, size) as opened:
        rows = rows_of(opened)
        assert headings_of(rows) == ["Needs you", "To review", "Working"]
        assert sum(row.rstrip().endswith("───") for row in rows) == 3
        lines = [row for row in rows if "Task" in row]
        assert sorted(line[1:].split()[:5] for line in lines) == [
            ["●", "bakery", "Task", "d", "Editing"],
            ["✓", "bakery", "Task", "c", "passed"],
            ["✓", "shop", "Task", "b", "passed"],
            ["✗", "shop", "Task", "a", "failed"],
        ]
        assert len({line.index("Task") for line in lines}) == 1


async def test_stopped_task_looks_finished_nowhere():
    scene = Morning(tax="+ Done")
    scene.change_check("tax", doubts=WorkDoubts(lost_tests=("test_tax",)))
    async with open_scene(scene) as opened:
        text = opened.screen_text()
        assert all(words in text for words in ("1 stopped", "Needs you", "■ Task tax"))
        assert not any(words in text for words in ("✓", "Finished", "Idle"))


async def test_unseen_task_does_not_need_the_user_while_it_lands():
    scene = Morning(tax="+ Done")
    merge = MergeQueueEntry("1", "row:shop-wt-tax", "tax", "wt/tax", "main", state=MergeState.RUNNING, since=NOW)
    scene.show(scene.fleet.replace(merges={merge.id: merge}))
    async with open_scene(scene) as opened:
        assert headings_of(rows_of(opened)) == ["Landing"]
        assert "Nobody needs you" in opened.widget_text("#top")


async def test_result_keeps_its_word_when_main_moves():
    scene = Morning(tax="+ Done")
    scene.change_check("tax", has_base_moved=True)
    async with open_scene(scene) as opened:
        assert opened.line_of("row:shop-wt-tax").replace("▌", "").split()[1:5] == ["Task", "tax", "passed", "+16"]
        assert "main has moved" in opened.widget_text("#result")


async def test_divider_stays_put_when_agents_become_results():
    night = Night(TASKS[16:17])
    async with open_scene(night) as opened:
        width = opened.lines.size.width
        night.show(Night().fleet)
        await opened.until(lambda: "To review" in opened.screen_text())
        assert opened.lines.size.width == width


@pytest.mark.parametrize(("name", "hint"), [("TODO.md", "type TODO.md"), ("README.md", "Press n and paste your tasks")])
async def test_empty_screen_teaches_lists_and_names_the_projects_own(tmp_path, monkeypatch, name, hint):
    (tmp_path / name).touch()
    monkeypatch.chdir(tmp_path)
    async with open_scene({}, (80, 24)) as opened:
        assert all(words in opened.screen_text() for words in ("Start an agent", hint, "M merges what you accept"))


@pytest.mark.parametrize(("unread", "pages"), [(1, ["for the user", "for the agent"]), (0, ["for the agent"])])
async def test_key_for_messages_opens_what_the_top_bar_counts_and_then_the_agents(unread, pages):
    scene = Scene({"api": "? make"})
    scene.messages = (
        inbox_message(1, "docs-box", "for the agent", 60, inbox="api-box"),
        inbox_message(1, "docs-box", "for the user", 30, opened=not unread),
    )
    scene.show(scene.fleet.replace(mail={**scene.fleet.mail, "operator-box": unread_summary(unread)}))
    async with open_scene(scene) as opened:
        for text in pages:
            await press(opened, "m")
            await opened.until(lambda text=text: text in body(opened), text)
        await press(opened, "escape")
        assert opened.app.screen is opened.nav
