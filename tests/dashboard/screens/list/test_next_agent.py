"""Which agent is selected next, and which project the start form proposes after such a move."""

from itertools import product

import pytest
from msgspec.structs import astuple

from sot_tui.engine.client import AnswerDialog
from sot_tui.git.status import GitStatus
from sot_tui.screens.answers.confirmations import describe_lasting_answer
from sot_tui.screens.list.selection import NextAgentCandidate, NextAgentChoice, choose_next_agent
from tests.support.screens.scenes import Scene, open_scene, press

NEEDS = {"ask1": "? make", "ask2": "? make", "done1": "+ ok", "done2": "+ ok", "quiet": "o"}


async def visit(opened, keys):
    names = []
    for key in keys.split():
        await press(opened, key)
        names.append(opened.nav.selected_entry.name)
    return " ".join(names)


async def answer_second_question(opened):
    await press(opened, "j")
    await opened.until(lambda: opened.nav.pane.shown_question.fully_visible)
    await press(opened, "1")
    await opened.until(
        lambda: opened.nav.selected_entry.name != "ask2" and opened.nav.pane.shown_question.fully_visible
    )


async def test_answer_selects_an_open_question_above_but_a_hasty_digit_does_not_answer_it(
    monkeypatch,
):
    monkeypatch.setattr("sot_tui.screens.answers.guards.is_too_soon_to_answer", lambda *_: True)
    async with open_scene(NEEDS) as opened:
        await answer_second_question(opened)
        assert opened.nav.selected_entry.name == "ask1"
        await press(opened, "1")
        assert "only just appeared" in opened.screen_text()
        assert [command.row for command in opened.engine.commands_of_type(AnswerDialog)] == ["ask2"]


@pytest.mark.parametrize("redraw", ["refresh_on_clock_tick", "_handle_terminal_pane_change"])
async def test_move_is_the_users_even_if_a_redraw_comes_before_the_list_reports_it(monkeypatch, redraw):
    monkeypatch.setattr("sot_tui.screens.answers.guards.is_too_soon_to_answer", lambda *_: True)
    async with open_scene(NEEDS) as opened:
        await press(opened, "j", "j")
        opened.nav.selection.by_user = False
        opened.lines.action_first()
        getattr(opened.nav, redraw)()
        assert opened.nav.selection.picked_key == opened.id_of("ask1-box")
        await press(opened)
        await opened.until(lambda: opened.nav.pane.shown_question.fully_visible)
        await press(opened, "1")
        await opened.until(lambda: "Answered ask1" in opened.screen_text())


@pytest.mark.parametrize("key", ["space", pytest.param("f9", marks=pytest.mark.stress)])
async def test_next_visits_questions_first_and_reaches_every_agent(key):
    async with open_scene(NEEDS) as opened:
        assert await visit(opened, "j" + f" {key}" * 6) == "ask2 ask1 done1 done2 ask1 ask2 done1"
        assert await visit(opened, f"j {key}") == "done2 ask1"


async def test_next_visits_a_new_question_before_finished_work():
    async with open_scene(NEEDS) as opened:
        assert await visit(opened, "space space") == "ask2 done1"
        opened.engine.put("ask1", "? make again")
        assert await visit(opened, "space") == "ask1"


def test_next_reaches_every_agent_that_needs_the_user_in_any_list_order():
    for kinds, start in product(product("?+o", repeat=5), "01234"):
        agents = [
            NextAgentCandidate(str(key), kind != "o", 1.0 if kind == "?" else None) for key, kind in enumerate(kinds)
        ]
        step = NextAgentChoice(start)
        reached = set()
        for _ in range(2 * len(agents)):
            step = choose_next_agent(agents, *astuple(step))
            reached.add(step.key)
        assert reached == ({agent.key for agent in agents if agent.needs_user} or {""}), (kinds, start)


async def proposed_folder(opened):
    await press(opened, "n")
    folder = opened.app.dashboard.form.folder
    assert opened.widget_text("#spawn-title") == f"Start an agent in {folder.rpartition('/')[2]}"
    await press(opened, "escape")
    return folder


async def test_start_form_ignores_a_selection_that_moved_by_itself(tmp_path, monkeypatch):
    (tmp_path / "shop").mkdir()
    monkeypatch.chdir(tmp_path / "shop")
    async with open_scene(NEEDS) as opened:
        assert await proposed_folder(opened) == str(tmp_path / "shop")
        await answer_second_question(opened)
        assert await proposed_folder(opened) == str(tmp_path / "shop")


async def test_start_form_proposes_the_working_folder_if_no_agent_is_selected(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    async with open_scene({}) as opened:
        assert await proposed_folder(opened) == str(tmp_path)


@pytest.mark.parametrize(
    ("name", "git_folder", "proposed"),
    [
        ("worktrees/shop-wt-cart", "", "/src/shop"),
        ("made-by-hand", "/src/shop/.git", "/src/shop"),
        ("worktrees/shop-wt-cart", "/src/shop.git", "/src/worktrees/shop-wt-cart"),
    ],
)
async def test_start_form_proposes_the_main_checkout_of_a_worktree_if_there_is_one(name, git_folder, proposed):
    scene = Scene({name: "o"})
    root = f"/src/{name}"
    scene.show(scene.fleet.replace(git={root: GitStatus(top=root, common=git_folder)} if git_folder else {}))
    async with open_scene(scene) as opened:
        await press(opened, "enter", "f12")
        assert await proposed_folder(opened) == proposed


@pytest.mark.stress
async def test_start_form_title_says_that_a_draft_supplied_another_folder():
    async with open_scene({"blog": "o", "shop": "o"}, (50, 20)) as opened:
        await press(opened, "j", "k", "n", "t", "escape", "n")
        assert opened.widget_text("#spawn-title") == "Start an agent in blog"
        await press(opened, "escape", "j", "n")
        assert "Start an agent in blog (from your draft)" in opened.screen_text()
        await press(opened, "shift+tab", "end", "s")
        assert opened.widget_text("#spawn-title") == "Start an agent in blogs"


def show_startup_question(scene, name, heading, yes="Continue"):
    """Draw one of the questions that Codex asks before its first turn."""
    text = f"\x1b[H\x1b[2J\x1b[?25l  {heading}\n\n  Go on?\n\n› 1. {yes}\n  2. Quit\n\n  enter continue · esc back"
    scene.viewers[name].terminal.feed(text.replace("\n", "\r\n").encode(), 0.0)
    scene.viewers[name].change()


@pytest.mark.parametrize("heading", ["Folder access", "Hooks need review"])
async def test_agent_stays_selected_for_its_next_question_after_a_startup_question(heading):
    scene = Scene(NEEDS)
    show_startup_question(scene, "ask2", heading)
    async with open_scene(scene) as opened:
        await press(opened, "j")
        await opened.until(lambda: opened.nav.pane.shown_question.fully_visible)
        await press(opened, "2")
        await opened.until(lambda: "Answered ask2" in opened.screen_text())
        await press(opened)
        assert opened.nav.selected_entry.name == "ask2"


async def test_digit_does_not_answer_the_neighbour_of_an_agent_that_just_left_the_list(monkeypatch):
    monkeypatch.setattr("sot_tui.screens.answers.guards.is_too_soon_to_answer", lambda *_: True)
    async with open_scene({"ask1": "? make", "ask2": "? make", "ask3": "? make"}) as opened:
        await press(opened, "j")
        fleet = opened.engine.fleet
        agents = {handle: agent for handle, agent in fleet.registry_entries.items() if handle != "ask2-box"}
        opened.engine.show(
            fleet.replace(registry_entries=agents, rows={key: fleet.rows[key] for key in ("ask1", "ask3")})
        )
        await opened.until(lambda: opened.nav.selection.selected_entry_key == "row:ask3")
        await press(opened)
        await opened.until(lambda: opened.nav.pane.shown_question.fully_visible)
        await press(opened, "1")
        assert opened.engine.commands_of_type(AnswerDialog) == []


@pytest.mark.parametrize(
    ("heading", "yes", "note", "title"),
    [
        ("Folder access", "Trust and continue", "trusts the folder", "Answered ask2"),
        ("Hooks need review", "Trust all and continue", "trusts the hooks", "Answered ask2"),
        (
            "Folder access",
            "Yes, and don't ask again",
            "also allows later requests",
            "Allow Claude Code in ask2 from now on?",
        ),
    ],
)
async def test_trust_takes_one_step_but_another_lasting_answer_under_its_heading_is_confirmed(
    heading, yes, note, title
):
    scene = Scene(NEEDS)
    show_startup_question(scene, "ask2", heading, yes)
    async with open_scene(scene) as opened:
        await press(opened, "j")
        await opened.until(lambda: opened.nav.pane.shown_question.fully_visible and note in opened.screen_text())
        await press(opened, "1")
        await opened.until(lambda: title in opened.screen_text())


@pytest.mark.parametrize("yes", ["Yes, trust this repository", "Yes, I trust this repository and my home folder"])
def test_trusting_a_repository_needs_no_second_step(yes):
    assert not describe_lasting_answer(("Trust this repository?",), yes).question


async def test_agent_stays_selected_after_a_refusal_so_that_it_can_be_told_what_to_do():
    async with open_scene(NEEDS) as opened:
        await press(opened, "j")
        await opened.until(lambda: opened.nav.pane.shown_question.fully_visible)
        await press(opened, "0")
        await opened.until(lambda: "ask2" in opened.widget_text("#message"))
        await press(opened)
        assert opened.nav.selected_entry.name == "ask2"
        assert await visit(opened, "space") == "ask1"
