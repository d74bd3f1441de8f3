"""The changes screen, on a real engine and a real repository."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.base import json_values, paths
from sot_tui.comm import cursor
from sot_tui.engine.client import LoadReview
from sot_tui.screens.changes import editor_command
from sot_tui.screens.changes.review_pass import ReviewPass
from sot_tui.screens.changes.screen import ChangesScreen
from tests.changes.repos import CODE, commit, open_review, wait_for_texts
from tests.support.screens.real_engine import joined_dashboard, put_entries

CHANGED = CODE.replace("= 20\n", "= twenty()\nextra = '[b]\x1b[2J'\n")


async def test_comments_when_sent_then_one_message_quotes_the_code_and_its_reading_is_shown(comm_home, repo):
    commit(repo, cart=CHANGED)
    async with open_review(comm_home, repo) as opened:
        await wait_for_texts(opened, "16 unchanged lines", "'[b]␛[2J'")
        await opened.pilot.press("c", "q", "enter", "j", "V", "j", "c", "a", "alt+enter", "b", "enter")
        await opened.pilot.press("j", "c", "x", "escape", "ctrl+s")
        await wait_for_texts(opened, "lines 20-21 · Delivered, not read yet", "line 22 · Draft")
        (line,) = Path(opened.home.inbox_path("shop")).read_bytes().splitlines()
        assert json.loads(line)["msg"].split("\n\n")[1:] == [
            "cart.py:20 (in the old file)\n> -value_20 = 20\nq",
            "cart.py:20-21\n> +value_20 = twenty()\n> +extra = '[b]␛[2J'\na\nb",
        ]
        Path(opened.home.cursor_path("shop")).write_text(cursor.format_cursor(1, line))
        await wait_for_texts(opened, "lines 20-21 · Delivered, read")


async def test_comment_when_a_file_is_mentioned_then_it_is_completed_and_esc_closes_only_the_list(comm_home, repo):
    commit(repo, cart=CHANGED)
    async with open_review(comm_home, repo, (80, 24)) as opened:
        await wait_for_texts(opened, "16 unchanged lines")
        await opened.pilot.press("c", *"@c")
        await wait_for_texts(opened, "▌@cart.py")
        await opened.pilot.press("escape", "a")
        await wait_for_texts(opened, "▌@cart.py")
        await opened.pilot.press("tab", *"too", "enter")
        await wait_for_texts(opened, "Not sent yet", "@cart.py too")


async def test_comment_when_the_window_closes_or_the_send_fails_then_it_is_kept(comm_home, repo):
    commit(repo, cart=CHANGED)
    async with open_review(comm_home, repo, (50, 20)) as opened:
        await opened.pilot.press("j", "c", *"Why")
    (kept,) = Path(paths.tui_state_folder(os.environ)).glob("reviews/*/[0-9]*.json")
    kept.with_name("1.json").write_text("{")
    async with open_review(comm_home, repo) as opened:
        await wait_for_texts(opened, "Nothing has changed since you last looked", "line 20 · Draft", "Why")
        assert "1.json" in opened.app.window_state.last_outcome.sentence
        put_entries(comm_home, shop={"root": str(repo), "last_seen": "2020-01-01T00:00:00Z"})
        await opened.pilot.press("tab")
        await wait_for_texts(opened, "line 20 · Draft")
        await opened.pilot.press("j", "c", "ctrl+s")
        await opened.until(lambda: "Your comments are kept" in opened.app.window_state.last_outcome.sentence)
        await wait_for_texts(opened, "line 20 · Not sent yet")
        await opened.app.screen.comments.save_pending_comments()
        await opened.pilot.press("M")
        await wait_for_texts(opened, "Merge work into main", "1 comment of yours not sent yet")
    assert kept.with_name("1.json").read_text() == "{"


async def test_mouse_when_it_clicks_then_folds_open_and_a_long_file_is_there_to_its_end(comm_home, repo):
    commit(repo, cart=CHANGED, long="x\n" * 49_999 + "项" * 60 + " the_end\n")
    async with open_review(comm_home, repo, (80, 24)) as opened:
        screen = opened.app.screen
        await opened.click_list_line(screen.diff, "2")
        await wait_for_texts(opened, "value_1 = 1")
        await opened.click_list_line(screen.files, "file:1")
        await wait_for_texts(opened, "long.py  new")
        await opened.pilot.press("right", "G")
        await wait_for_texts(opened, "50000 +", "the_end")
        await opened.pilot.click("#changes-views", offset=(opened.widget_text("#changes-views").index("Not") + 2, 0))
        await wait_for_texts(opened, "Everything is committed")
        await opened.pilot.press("c", "o", "enter", "V", "D", "]")
        assert opened.app.window_state.last_outcome.sentence == "There are no changes here"


async def test_facts_when_a_turn_ends_or_git_changes_or_it_is_selected_then_they_are_read(comm_home, repo):
    put_entries(comm_home, shop={"root": str(repo), "state": "working"}, zoo={"state": "idle"})
    async with joined_dashboard(comm_home, (200, 50), reads_git=True) as opened:
        opened.nav.select("shop")
        await wait_for_texts(opened, "work · no changes")
        (repo / "one.py").write_text("1\n")
        put_entries(comm_home, shop={"root": str(repo), "state": "idle"})
        await wait_for_texts(opened, "1 file changed +1", "not committed", "one.py")
        assert "+1" in opened.line_of("shop")
        (repo / "two.py").write_text("2\n")
        await opened.pilot.press("j", "k")
        await wait_for_texts(opened, "2 files changed +2")
        await opened.pilot.press("f")
        await wait_for_texts(opened, "two.py  new")
        commit(repo, three="3\n")
        await wait_for_texts(opened, "1 ahead of main · all committed", "three.py  new")


@pytest.mark.parametrize(
    ("editor", "viewer", "words"),
    [
        ("vim", "", ["vim", "+7", "FILE"]),
        ("code -w", "", ["code", "-w", "--goto", "FILE:7"]),
        ("vim", "lazygit", ["lazygit"]),
        ("vim", "show {base} {file}", ["show", "abc", "FILE"]),
    ],
)
def test_file_when_opened_outside_then_its_name_stays_one_word(tmp_path, editor, viewer, words):
    (file := tmp_path / "$(x) {line}'").touch()
    found = editor_command.build_open_in_editor_command(
        editor, viewer, file=str(file), line="7", base="abc", folder="/"
    )
    assert found == [word.replace("FILE", str(file)) for word in words]


class JsonClient:
    """An engine's client as another machine has it: every command and result crosses as JSON text."""

    def __init__(self, engine):
        self._engine, self.now, self.is_lost = engine, engine.now, False
        self.subscribe_to_changes = engine.subscribe_to_changes

    @property
    def fleet(self):
        return self._engine.fleet

    async def run_command(self, command):
        def cross(kind, value):
            return json_values.decode_value(kind, json.loads(json.dumps(json_values.encode_value(value))))

        if self.is_lost:
            return command.build_refusal("atlas is offline")
        return cross(command.spec.result, await self._engine.run_command(cross(type(command), command)))


async def test_screen_when_the_agent_is_on_another_machine_then_it_works_and_survives_an_outage(comm_home, repo):
    commit(repo, cart=CHANGED)
    put_entries(comm_home, shop={"root": str(repo), "state": "idle"})
    async with joined_dashboard(comm_home, (120, 40)) as opened:
        client, window = JsonClient(opened.engine), opened.app.window_state
        line = window.add_machine("atlas", client).find_agent_list_entry("shop")
        screen = ChangesScreen(window, line, ReviewPass(window, [], lambda _: None))
        await opened.app.push_screen(screen)
        await wait_for_texts(opened, "twenty()")
        await opened.click_list_line(screen.diff, "2")
        await wait_for_texts(opened, "value_1 = 1")
        await opened.pilot.press("o")
        await wait_for_texts(opened, "That file is on atlas")
        await screen.comments.save_pending_comments()
        client.is_lost = True
        await opened.pilot.press("R")
        await wait_for_texts(opened, "could not be read: atlas is offline", "twenty()")
        await opened.pilot.press("c", *"Why", "enter")
        await wait_for_texts(opened, "Not saved: atlas is offline")
        client.is_lost = False
        await screen.comments.save_pending_comments()
        assert [comment.text for comment in (await client.run_command(LoadReview(str(repo)))).comments] == ["Why"]
