"""The dashboard's precautions around an answer: 0, confirmation, clicks, diffs, plans and ticks."""

import pytest
from textual.events import MouseDown, MouseUp

from sot_tui.agents.channels.request_form import OWN_WORDS
from sot_tui.base.errors import SotError
from sot_tui.client.replying import SentAnswer
from sot_tui.engine.client import AnswerAgentRequest, AnswerDialog, CommandOutcome, TerminalDialogContent
from sot_tui.screens.answers import questions, rows
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.dialogs.own_words import TextAnswerDialog
from sot_tui.screens.terminals import question
from tests.answers.screens.test_requests import ASKED, asking
from tests.support.screens.pictures import assert_snapshot
from tests.support.screens.scenes import Scene, click_words, open_scene, press, terminal

SIZES = pytest.mark.parametrize("size", [(50, 20), (80, 24), (120, 40), (200, 60)], ids="{0[0]}x{0[1]}".format)
LASTING = {"options": ("Yes", "Yes, for make in this project", "No"), "effects": ("allow", "lasting", "deny")}
EDIT = {
    "title": "approve Write: rates.txt",
    "lines": (
        "Allow Write?",
        "--- rates.txt",
        "+++ rates.txt",
        "@@ -1,3 +1,2 @@",
        " keep",
        "-lost-price",
        "-lost-tax",
        "+rate = " + "net * (1 + tax) + " * 5 + "fee",
    ),
    "options": ("Yes", "Yes, allow all edits during this session", "No"),
    "effects": ("allow", "mode", "deny"),
    "body_format": "diff",
    "body_start": 1,
}
PLAN = {
    "title": "approve the plan",
    "lines": (
        "Start on this plan?",
        "# Split the cart",
        "Move **totals** to `cart/totals.py`, as in [the note](https://example.com/note).",
        "",
        *(f"{number}. Do step{number}." for number in range(1, 31)),
    ),
    "options": ("Yes, auto-accept edits", "Yes, manually approve edits", "No, keep planning"),
    "effects": ("mode", "allow", "deny"),
    "body_format": "markdown",
    "body_start": 1,
}
PARTS = {
    "kind": "question",
    "title": "Which parts?",
    "lines": ("Which parts?",),
    "options": ("Cart", "Mail", "Tax"),
    "free_text_meaning": OWN_WORDS,
    "is_multi_select": True,
    "asker": "tester",
}
FORM = {
    "title": "shop asks for input",
    "lines": ("shop asks for input", "Card number?"),
    "options": (),
    "free_text_meaning": "",
}


@pytest.fixture(autouse=True)
def _read_at_once(monkeypatch):
    monkeypatch.setattr(question, "READ_SECS", 0.0)


def door(**changes):
    scene = Scene({})
    scene.show(asking(**changes))
    return scene


def sent(one):
    scene = one.engine
    return [it.numbers or it.text for it in scene.commands_of_type(AnswerAgentRequest)] + [
        it.key for it in scene.commands_of_type(AnswerDialog)
    ]


def rendered(width=70, **changes):
    return [
        row.content.plain
        for row in rows.render_question_text(questions.question_from_request(ASKED.replace(**changes)), width)
    ]


# -- 0 ----------------------------------------------------------------------------------------------------------------


@SIZES
@pytest.mark.slow
async def test_zero_refuses_a_request_without_reading_it_all(size):
    async with open_scene(door(**PLAN), size) as one:
        assert "0 no" in one.widget_text("#keys")
        await press(one, "0")
        assert sent(one) == [(0,)]


@SIZES
@pytest.mark.slow
async def test_zero_refuses_a_dialog_on_a_screen(size):
    async with open_scene({"api": "? make"}, size) as one:
        await press(one, "0")
        assert sent(one) == ["0"]


async def test_zero_refuses_on_the_full_screen():
    async with open_scene(door(**PLAN), (80, 24)) as one:
        await press(one, "2")
        assert "3  No, keep planning" in one.widget_text("#whole-text")
        assert "0  No" not in one.widget_text("#whole-text")
        await press(one, "0")
        assert sent(one) == [(0,)]


@pytest.mark.slow
async def test_zero_pressed_twice_does_not_refuse_the_next_agent():
    async with open_scene({"api": "? make", "shop": "? make"}) as one:
        await press(one, "j")
        await press(one, "0")
        await press(one, "0")
        assert [it.row for it in one.engine.commands_of_type(AnswerDialog)] == ["shop"]


@pytest.mark.parametrize("keys", ["7", "27"], ids=["pane", "full screen"])
async def test_a_digit_without_an_answer_says_so(keys):
    async with open_scene(door(**PLAN), (120, 24)) as one:
        await press(one, *keys)
        assert one.widget_text("#message") == "This question has no answer 7. Press 1, 2, 3, 4, or 0 for No"
        assert sent(one) == []


# -- confirmation -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("scene", "answer"), [(lambda: door(**LASTING), (2,)), (lambda: {"api": "? make"}, "2")])
@pytest.mark.slow
async def test_a_lasting_answer_is_marked_and_asks_once_more(scene, answer):
    async with open_scene(scene()) as one:
        assert "also allows later requests)" in one.widget_text("#ask")
        await press(one, "2")
        assert "from now on?" in one.widget_text("#confirm-question")
        await press(one, "2", "enter")
        assert (sent(one), one.app.screen) == ([], one.nav)
        await press(one, "2")
        await press(one, "right", "enter")
        assert sent(one) == [answer]


@pytest.mark.parametrize("change", [{"id": "77777777"}, {"lines": ("git push",)}, None], ids=["next", "other", "gone"])
async def test_a_confirmation_is_too_late_if_the_request_changed(change):
    async with open_scene(door(**LASTING)) as one:
        await press(one, "2")
        one.engine.show(asking(**LASTING, **change) if change else asking().replace(requests={}))
        await press(one, "right", "enter")
        assert sent(one) == []
        assert one.widget_text("#message").startswith("Too late")


async def test_a_confirmation_is_too_late_if_the_dialog_was_answered_elsewhere():
    async with open_scene({"api": "? make"}) as one:
        await press(one, "2")
        one.engine.put("api", "* Going on")
        await press(one, "right", "enter")
        assert sent(one) == []
        assert one.widget_text("#message").startswith("Too late")


@pytest.mark.slow
async def test_a_click_does_not_confirm_a_dialog_that_has_just_opened(monkeypatch):
    async with open_scene(door(**LASTING)) as one:
        await press(one, "2")
        monkeypatch.setattr(question, "READ_SECS", 3600.0)
        await one.pilot.click("#confirm-yes")
        await press(one)
        assert (sent(one), one.app.screen) == ([], one.nav)


def test_a_wrapped_option_is_judged_whole_and_numbers_in_the_text_are_no_options():
    lines = ("1. No", "Proceed?", "❯ 1. Yes", "  2. Yes, and", "     don't ask again", "  3. No", "", "Esc to cancel")
    asked = questions.question_from_dialog(TerminalDialogContent(lines, ("1", "2", "3")))
    assert [(it.key, it.effect) for it in asked.answers] == [
        ("1", "allow"),
        ("2", "lasting"),
        ("3", "deny"),
        ("0", "deny"),
    ]
    assert asked.lines == ("1. No", "Proceed?", "", "Esc to cancel")


# -- clicks -----------------------------------------------------------------------------------------------------------

CLICKS = pytest.mark.parametrize(
    ("scene", "words", "answer"),
    [
        (door, "1  Yes", (1,)),
        (door, "3  No", (3,)),
        (lambda: door(**PARTS), "0  No", (0,)),
        (lambda: {"api": "? make"}, "3. No, and", "3"),
        (lambda: {"api": "? make"}, "0 no", "0"),
    ],
)


@CLICKS
async def test_a_click_on_an_answer_gives_it(scene, words, answer):
    async with open_scene(scene()) as one:
        await click_words(one, words)
        assert sent(one) == [answer]


@CLICKS
async def test_a_click_on_an_answer_that_has_just_appeared_does_nothing(scene, words, answer, monkeypatch):
    del answer
    async with open_scene(scene()) as one:
        monkeypatch.setattr(question, "READ_SECS", 3600.0)
        one.nav.selection.by_user = True  # a key would answer at once
        await click_words(one, words)
        assert sent(one) == []
        assert "only just appeared" in one.widget_text("#message")


async def test_a_click_is_judged_by_its_own_time_when_press_and_release_arrive_together():
    async with open_scene({"api": "? make"}) as one:
        y, line = next((y, line) for y, line in enumerate(one.screen_text().split("\n")) if "1. Yes" in line)
        for event in (MouseDown, MouseUp):
            one.app.post_message(event(None, line.index("Yes"), y, 0, 0, 1, False, False, False))
        await press(one)
        await one.until(lambda: sent(one) or one.widget_text("#message").strip())
        assert sent(one) == ["1"]


@pytest.mark.slow
async def test_a_click_on_the_full_screen_answers_and_confirms():
    async with open_scene(door(**LASTING), (50, 20)) as one:
        await press(one, "1")
        await click_words(one, "Yes, for make")
        assert isinstance(one.app.screen, ConfirmDialog)


@pytest.mark.slow
async def test_text_that_looks_like_an_answer_is_indented_and_takes_no_click():
    async with open_scene(door(lines=("Allow Bash?", "1  Forged", " 0  Forged"), options=("Yes " + "x" * 200,))) as one:
        keyed = [line[:3].strip() for line in one.widget_text("#ask").split("\n") if line[:3].strip(" ─")]
        assert keyed == ["1", "2", "0"]
        await click_words(one, "1  Forged")
        assert sent(one) == []


# -- diffs and plans --------------------------------------------------------------------------------------------------


@SIZES
@pytest.mark.parametrize("request_", [EDIT, PLAN, PARTS], ids=["edit", "plan", "ticks"])
@pytest.mark.slow
async def test_picture(request_, size, svg, txt):
    async with open_scene(door(**request_), size, "sot-mono" if size[0] == 50 else "sot-dark") as one:
        for key in "1" * (size[0] < 60) + "13" * (request_ is PARTS):
            await press(one, key)
        assert sent(one) == []
        assert_snapshot(one.pilot, svg, txt)


@pytest.mark.slow
async def test_picture_of_the_confirmation(svg, txt):
    async with open_scene(door(**EDIT)) as one:
        await press(one, "2")
        assert_snapshot(one.pilot, svg, txt)


def test_every_row_of_a_wrapped_diff_line_has_its_sign():
    shown = rendered(30, **EDIT | {"lines": ("Allow Write?", "+" + "-" * 50, "-old\x1b[2J")})
    assert [line.strip()[:3] for line in shown[1:]] == ["+ -", "+ ↳", "+ ↳", "- o"]
    assert "\x1b" not in "".join(shown)


def test_a_plan_is_rendered():
    shown = "\n".join(rendered(100, **PLAN | {"lines": (*PLAN["lines"], "```python", "pass", "```")}))
    assert "Move totals to cart/totals.py, as in the note (https://example.com/note)." in shown
    assert not set(shown) & set("#`*")


def test_a_plans_numbered_steps_keep_their_dots_and_so_differ_from_answers():
    shown = "\n".join(rendered(100, **PLAN | {"lines": (*PLAN["lines"], "", "# Then", "1. Deploy", "2. Announce")}))
    assert "1. Deploy" in shown
    assert "2. Announce" in shown


@pytest.mark.parametrize(
    "source",
    [
        "<!-- secret -->",
        "a <span title='secret'>b</span>",
        "[a](http://secret)",
        '[a](http://b "secret")',
        '![a](b "secret")',
        "[//]: # (secret)",
        "```sh secret\nls\n```",
        "```secret\nls\n```",
        "| a |\n|---|\n| b | secret |",
        "> " * 40 + "secret",
        "- " * 40 + "secret",
        "x\n" * 20_000 + "secret",
    ],
    ids=lambda source: source[:20],
)
@pytest.mark.slow
def test_rendering_hides_nothing_of_a_plan(source):
    assert "secret" in "".join(rendered(**PLAN | {"lines": ("Plan?", "# Title", "", *source.split("\n"))}))


@pytest.mark.slow
async def test_a_long_plan_scrolls_under_its_answers_and_is_approved_only_at_the_end():
    async with open_scene(door(**PLAN), (120, 24)) as one:
        view = one.nav.pane.request_view
        seen = ""
        while "step30." not in seen:
            assert not one.nav.pane.shown_question.fully_visible
            assert "2  Yes, manually" in one.widget_text("#ask")
            seen += one.widget_text("#ask")
            view.move_by_lines(1000)
            await press(one)
            seen += one.widget_text("#ask")
        assert [number for number in range(1, 31) if f"step{number}." not in seen] == []
        await press(one, "2")
        assert sent(one) == [(2,)]


async def test_answers_too_long_to_stay_visible_scroll_and_must_all_be_seen():
    options = tuple(f"Option{number} " + "word " * 30 for number in range(8))
    async with open_scene(door(kind="question", options=options), (50, 20)) as one:
        seen = ""
        for _ in range(8):
            if not sent(one):
                seen += one.screen_text()
                await press(one, "1")
        assert sent(one) == [(1,)]
        assert [number for number in range(8) if f"Option{number}" not in seen] == []


async def test_a_dialog_wider_than_the_pane_is_wrapped_and_the_first_digit_answers():
    scene = Scene({})
    scene.viewers["api"] = terminal("", (160, 40))
    scene.put("api", "? " + "true; " * 20 + "rm -r /")
    async with open_scene(scene) as one:
        assert "rm -r /" in one.screen_text()
        await press(one, "1")
        assert sent(one) == ["1"]


# -- ticks ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("size", "first"), [((120, 40), ""), ((50, 20), "1")], ids=["pane", "full screen"])
@pytest.mark.slow
async def test_digits_and_clicks_tick_and_only_enter_sends(size, first):
    async with open_scene(door(**PARTS), size) as one:
        for key in f"{first}122":
            await press(one, key)
        await click_words(one, "[ ] Tax")
        assert sent(one) == []
        await press(one, "enter")
        assert sent(one) == [(1, 3)]


async def test_ticks_survive_moving_away_and_belong_to_one_request():
    scene = door(**PARTS)
    scene.put("other", "o")
    async with open_scene(scene) as one:
        await press(one, "2")
        await press(one, "j")
        assert "Mail" not in one.screen_text()
        await press(one, "k")
        assert "[x] Mail" in one.widget_text("#ask")
        scene.show(scene.fleet.replace(requests=asking(**PARTS, id="77777777").requests))
        await press(one)
        await click_words(one, "Submit")
        assert "[x]" not in one.widget_text("#ask")
        assert one.widget_text("#message").startswith("Nothing is ticked")
        assert sent(one) == []


@pytest.mark.slow
async def test_enter_in_the_filter_submits_no_ticks():
    async with open_scene(door(**PARTS)) as one:
        await press(one, "1")
        await press(one, "slash", "enter")
        assert sent(one) == []


# -- the rest ---------------------------------------------------------------------------------------------------------


async def test_a_form_that_cannot_be_represented_gets_no_numbers():
    async with open_scene(door(**FORM, asker="tester")) as one:
        shown = one.widget_text("#ask")
        assert all(words in shown for words in ("tester", "Card number?", "enter  Answer it in its terminal"))
        assert not any(map(str.isdecimal, shown + one.widget_text("#keys")))
        for key in "01":
            await press(one, key)
            assert "No number answers this" in one.widget_text("#message")
        await press(one, "enter")
        assert "pts/3" in one.widget_text("#message")
        assert sent(one) == []


@pytest.mark.slow
async def test_r_on_the_full_screen_opens_the_field_for_words():
    async with open_scene(door(**PLAN), (80, 24)) as one:
        await press(one, "2")
        assert one.widget_text("#whole-text")
        await press(one, "r")
        await one.until(lambda: isinstance(one.app.screen, TextAnswerDialog))
        assert sent(one) == []


@pytest.mark.slow
async def test_r_at_a_permission_says_that_it_refuses():
    async with open_scene(door()) as one:
        assert "r no, say why" in one.widget_text("#keys")
        await press(one, "r")
        assert "enter refuse and send" in one.widget_text("#keys")


@pytest.mark.parametrize("failure", ["settled", "refused", "disconnected", "closed"])
async def test_words_that_were_not_sent_are_kept_as_a_draft(failure):
    async def disconnect(_):
        raise SotError("the engine is gone")

    async with open_scene(door()) as one:
        await press(one, "r")
        await press(one, *"later")
        if failure == "settled":
            one.engine.show(asking().replace(requests={}))
        one.engine.answers[AnswerAgentRequest] = (
            disconnect if failure == "disconnected" else CommandOutcome(False, "not taken")
        )
        await press(one, "escape" if failure == "closed" else "enter")
        assert [draft.text for draft in one.engine.drafts.values()] == ["later"]
        assert failure == "closed" or "in the drafts" in one.widget_text("#own-fault")


@pytest.mark.slow
async def test_the_outcome_uses_the_name_in_the_list():
    async with open_scene(door()) as one:
        line = one.nav.selected_entry
        sent = SentAnswer("“Yes”", line.agent.mention, "Bash")
        one.engine.answers[AnswerAgentRequest] = CommandOutcome(True, sent.message, around_name=sent.around_name)
        await press(one, "1")
        assert one.widget_text("#message") == f"Sent “Yes” to {line.caption} (Bash)"


@pytest.mark.slow
async def test_a_failed_mail_uses_the_name_in_the_list():
    async with open_scene(door()) as one:
        line = one.nav.selected_entry
        one.engine.answers[AnswerAgentRequest] = CommandOutcome(False, f"FAILED -> {line.agent.mention}: disk full")
        await press(one, "1")
        assert one.widget_text("#message") == f"FAILED -> {line.caption}: disk full"


async def test_a_tile_of_the_wall_shows_the_request():
    scene = Scene({"shop": "? hidden", "api": "* Busy"})
    asked = asking(**EDIT)
    scene.show(scene.fleet.replace(sessions={"row:shop": asked.sessions["session:claude:s"]}, requests=asked.requests))
    async with open_scene(scene) as one:
        await press(one, "w")
        assert "- lost-price" in one.screen_text()


# -- plans ------------------------------------------------------------------------------------------------------------


@pytest.mark.guard
@pytest.mark.parametrize(
    ("options", "is_confirmed"),
    [
        (("Yes, auto-accept edits", "No"), False),
        (("Yes, and use auto mode", "Yes, manually approve edits", "No"), False),
        (("Yes, and use auto mode", "Yes", "No"), True),
        (("Yes, and bypass permissions", "No"), True),
        (("Yes, clear context and auto-accept edits", "No"), True),
    ],
)
def test_only_the_ordinary_approval_of_a_plan_changes_the_mode_unconfirmed(options, is_confirmed):
    first = questions.question_from_request(ASKED.replace(options=options, effects=())).answers[0]
    assert (first.needs_confirmation, first.lasting_effect_note) == (is_confirmed, "changes its permissions")


def test_codex_plan_is_confirmed_only_if_the_context_is_cleared():
    options = ("Yes, implement this plan", "Yes, clear context and implement")
    answers = questions.question_from_request(ASKED.replace(options=options, effects=("mode", "mode"))).answers
    assert [answer.needs_confirmation for answer in answers[:2]] == [False, True]


@pytest.mark.parametrize(("steps", "presses"), [(5, 1), (45, 2), (75, 3)])
async def test_plan_takes_one_key_for_each_page_and_no_step_is_skipped(steps, presses):
    texts = [f"Do step{number}." for number in range(steps)]
    lines = (*PLAN["lines"][:4], *(f"- {text}" for text in texts))
    async with open_scene(door(**PLAN | {"lines": lines, "effects": ("mode", "mode", "deny")}), (120, 40)) as one:
        shown = ""
        for _ in range(presses):
            assert sent(one) == []
            shown += one.screen_text()
            await press(one, "1")
        assert sent(one) == [(1,)]
        assert [text for text in texts if text not in shown] == []
