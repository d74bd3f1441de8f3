"""The prompt box and prompt drafts, on a scripted engine that can be slow, refuse or lose a reply."""

import asyncio

import pytest
from textual.events import Key, Paste

from sot_tui.engine.client import (
    UNSENT_PROMPT,
    AnswerDialog,
    CommandOutcome,
    EditPrompt,
    LoadDrafts,
    SavedDraft,
    SendMessage,
    SendPrompt,
    SendPromptResult,
)
from tests.support.screens.fleets import agents, entry
from tests.support.screens.scenes import Scene, click_words, open_scene, press

IDLE = {"a": "o", "b": "o"}


def prompts(scene):
    return [(command.to, command.text) for command in scene.commands_of_type(SendPrompt)]


def kept(scene):
    return sorted(draft.text for draft in scene.drafts.values())


def typed(one):
    return one.nav.prompt_bar.draft_being_edited and one.nav.query_one("#prompt-text").text


async def burst(one, *keys):
    """Type all keys before the first is handled."""
    for key in keys:
        one.app.post_message(Key(key, key if len(key) == 1 else None))
    await press(one)


@pytest.mark.parametrize("size", [(50, 20), (120, 40)])
async def test_prompts_typed_in_one_burst_stay_whole_and_no_key_acts_on_the_list(size):
    async with open_scene({"a": "? make", "b": "o"}, size) as one:
        await burst(one, "r", *"1xq", "tab", "ctrl+j", "n", "enter", "j", "r", *"/clear", "ctrl+s")
        assert prompts(one.engine) == [("row:a", "1xq\nn"), ("row:b", "/clear")]
        assert not one.engine.commands_of_type(AnswerDialog)
        assert not one.engine.commands_of_type(SendMessage)
        await one.until(
            lambda: not kept(one.engine) and one.widget_text("#message") == "Sent your prompt to Claude Code in b"
        )
        assert one.app.focused is one.lines


async def test_multiline_paste_is_not_sent_and_triggers_no_action():
    async with open_scene(IDLE) as one:
        await press(one, "r", "enter")
        assert one.widget_text("#message") == "The prompt is empty"
        one.app.post_message(Paste("one\rtwo\x1b[2J\r"))
        await press(one)
        assert (typed(one), prompts(one.engine)) == ("one\ntwo␛[2J\n", [])


async def test_prompt_box_stays_with_its_agent_when_the_list_changes():
    async with open_scene(IDLE) as one:
        await press(one, "slash", *"is:quiet", "enter", "r", "x")
        one.engine.put("b", "? make")
        one.engine.put("a", "* Busy")
        await press(one, "y")
        assert one.lines.selected_key == "row:a"
        assert "will be queued" in one.screen_text()
        await press(one, "enter")
        assert prompts(one.engine) == [("row:a", "xy")]


async def test_answer_to_a_question_that_has_ended_the_turn_is_not_said_to_be_queued():
    async with open_scene(IDLE) as one:
        fleet = one.engine.fleet
        asking = fleet.registry_entries["a-box"].replace(state="blocked", question="Which colour?")
        one.engine.show(fleet.replace(registry_entries={**fleet.registry_entries, "a-box": asking}))
        await press(one, "r", "x")
        assert "Which colour?" in one.screen_text()
        assert (typed(one), "will be queued" in one.screen_text()) == ("x", False)


async def test_new_agent_under_the_same_handle_does_not_get_the_old_ones_draft():
    async with open_scene(IDLE) as one:
        scene = one.engine
        await press(one, "r", *"mine")
        rows = {"new": scene.fleet.rows["a"].replace(id="new")}
        scene.show(
            scene.fleet.replace(rows=rows, registry_entries=agents({"a-box": entry(workspace_id="new", root="/src/a")}))
        )
        await press(one, "enter")
        assert "it is no longer in the list" in one.widget_text("#prompt-note")
        await press(one, "escape", "r")
        assert (typed(one), prompts(scene), kept(scene)) == ("", [], ["mine"])


async def test_draft_comes_back_only_for_its_agent_after_the_dashboard_closes():
    scene = Scene(IDLE)
    async with open_scene(scene) as one:
        assert "u drafts" not in one.widget_text("#keys")
        await press(one, "r", *"first", "escape", "j", "r", *"second")
    async with open_scene(scene) as one:
        assert "u drafts" in one.widget_text("#keys")
        await press(one, "r")
        assert typed(one) == "first"
        await press(one, "ctrl+u", "escape")
        assert kept(scene) == ["second"]


async def test_retry_after_a_lost_reply_keeps_its_id_and_a_new_prompt_gets_another():
    scene = Scene(IDLE)
    good = scene.answers[SendPrompt]
    scene.answers[SendPrompt] = SendPromptResult(False, "the engine is gone")
    async with open_scene(scene) as one:
        await press(one, "r", *"go", "enter")
        assert (typed(one), one.widget_text("#prompt-note")) == (
            "go",
            "Not sent to Claude Code in a: the engine is gone",
        )
    scene.answers[SendPrompt] = good
    async with open_scene(scene) as one:
        await press(one, "r", "enter", "r", *"go", "enter")
    first, retry, again = (command.id for command in scene.commands_of_type(SendPrompt))
    assert first == retry != again
    assert kept(scene) == []


async def test_refusal_after_the_user_has_moved_on_keeps_the_box_closed_and_saves_the_text():
    answer = asyncio.Event()

    async def refuse(_):
        await answer.wait()
        return SendPromptResult(False, "Not sent: the queue is full", refusal="the queue is full")

    async with open_scene(IDLE) as one:
        one.engine.answers[SendPrompt] = refuse
        await press(one, "r", *"go", "enter", "j")
        assert kept(one.engine) == ["go"]
        answer.set()
        await one.until(lambda: "Not sent to Claude Code in a: the queue is full" in one.widget_text("#message"))
        assert (typed(one), one.lines.selected_key, kept(one.engine)) == (None, "row:b", ["go"])


async def test_prompt_is_still_sent_if_the_dashboard_is_closed_at_once():
    async def slowly(_):
        while one.app.is_running:  # noqa: ASYNC110  (nothing tells of the shutdown)
            await asyncio.sleep(0.01)
        await asyncio.sleep(0.2)
        return SendPromptResult(succeeded=True)

    async with open_scene(IDLE) as one:
        one.engine.answers[SendPrompt] = slowly
        await press(one, "r", "1", "enter", "r", "2", "enter")
    assert (prompts(one.engine), kept(one.engine)) == ([("row:a", "1"), ("row:a", "2")], [])


async def test_draft_sent_while_the_drafts_are_loading_does_not_come_back():
    class SlowToLoad(Scene):
        loaded = None

        async def run_command(self, command):
            answer = await super().run_command(command)
            if isinstance(command, LoadDrafts) and (loaded := self.loaded):
                self.loaded = None
                await loaded.wait()
            return answer

    async with open_scene(SlowToLoad(IDLE)) as one:
        await press(one, "r", *"go", "escape")
        loaded = one.engine.loaded = asyncio.Event()
        loading = asyncio.create_task(one.app.dashboard.drafts.load_stored_drafts(reload=True))
        await press(one, "r", "enter")
        loaded.set()
        await loading
        await press(one, "r")
        assert (typed(one), prompts(one.engine)) == ("", [("row:a", "go")])


async def test_only_the_marked_agent_that_refused_is_tried_again():
    refusing = {"row:b"}

    async def answer(command):
        return SendPromptResult(command.to not in refusing, "no")

    async with open_scene(IDLE | {"c": "o"}) as one:
        one.engine.make_peers("c")
        one.engine.answers[SendPrompt] = answer
        for name in "abc":
            one.nav.select(f"{name}-box")
            await press(one, "plus")
        await press(one, "r", *"hi")
        assert "as a message to shell in c" in one.screen_text()
        await press(one, "enter")
        assert one.widget_text("#prompt-note") == "Not sent to Claude Code in b: no"
        refusing.clear()
        await press(one, "enter")
        assert [to for to, _ in prompts(one.engine)] == ["row:a", "row:b", "row:b"]
        assert one.engine.commands_of_type(SendMessage) == [SendMessage("c-box", "hi")]


async def test_r_writes_a_message_and_says_so_for_a_peer_that_only_has_an_inbox():
    async with open_scene(IDLE) as one:
        one.engine.make_peers("a")
        one.nav.select("a-box")
        await press(one, "r", *"hi")
        assert one.widget_text("#compose-about") == "It cannot be prompted, so this is a message"
        await press(one, "ctrl+s")
        assert (one.engine.commands_of_type(SendMessage), prompts(one.engine)) == ([SendMessage("a-box", "hi")], [])


async def test_prompt_box_sends_by_mouse_and_a_click_elsewhere_keeps_the_draft():
    async with open_scene(IDLE) as one:
        await one.click_key("prompt")
        await press(one, "x")
        await one.click_key("new line")
        await one.click_line("b-box")
        assert (typed(one), kept(one.engine)) == (None, ["x\n"])
        await press(one, "k", "v", "r", "y")
        await one.click_key("send")
        assert prompts(one.engine) == [("row:a", "x\ny")]


async def test_edit_that_comes_too_late_becomes_the_agents_draft():
    async with open_scene(IDLE) as one:
        one.engine.queue("a", "first")
        one.engine.answers[EditPrompt] = CommandOutcome(False, "it has been sent")
        await press(one)
        await click_words(one, "Q opens it")
        await press(one, "enter", "2")
        one.engine.queue("a")
        await press(one, "enter")
        assert "It is kept in the drafts" in one.widget_text("#message")
        await press(one, "escape", "r")
        assert (typed(one), kept(one.engine)) == ("first2", ["first2"])


async def test_unfinished_edit_is_resumed_in_the_queue_and_is_not_a_new_prompt():
    async with open_scene(IDLE) as one:
        one.engine.queue("a", "first")
        await press(one, "Q", "enter", "2", "escape", "escape", "r")
        assert typed(one) == ""
        await press(one, "escape", "Q", "enter", "enter")
        assert (one.engine.commands_of_type(EditPrompt), kept(one.engine)) == ([EditPrompt("first", "first2")], [])


async def test_first_task_that_an_older_release_saved_as_a_message_still_opens():
    scene = Scene(IDLE)
    scene.drafts["task:a#0a1b2c3d"] = SavedDraft("task:a#0a1b2c3d", "a-box", "old task")
    async with open_scene(scene) as one:
        await press(one, "u", "enter", "ctrl+s")
        assert (scene.commands_of_type(SendMessage), kept(scene)) == ([SendMessage("a-box", "old task")], [])


@pytest.mark.parametrize("slot", [f"{UNSENT_PROMPT}1", "task:ws-old#0a1b2c3d"])
async def test_draft_without_an_agent_can_be_copied_and_given_to_another(slot):
    scene = Scene(IDLE)
    scene.drafts[slot] = SavedDraft(slot, "", "left over", "Prompt for c", "Not sent: c is gone")
    async with open_scene(scene) as one:
        await one.until(lambda: "1 not sent" in one.widget_text("#top"))
        await press(one, "u", "y")
        assert one.app.clipboard == "left over"
        await burst(one, "r", "j", "enter", "!")
        assert (typed(one), one.lines.selected_key, prompts(scene)) == ("left over!", "row:b", [])
        await press(one, "enter")
        assert (prompts(scene), kept(scene)) == ([("row:b", "left over!")], [])


@pytest.mark.parametrize("size", [(50, 20), (80, 24), (120, 40)], ids=str)
async def test_prompt_box_of_an_asking_agent_says_that_enter_queues_and_does_not_answer(size):
    async with open_scene({"a": "? make"}, size) as one:
        await press(one, "r", "1")
        note = "This will not answer its question: enter queues a prompt for later. To answer, press esc first."
        await one.until(lambda: note in " ".join(one.widget_text("#prompt-note").split()))
        await one.until(lambda: "first." in one.screen_text() and "enter queue" in one.widget_text("#keys"))
        one.engine.put("a", "o")
        await one.until(lambda: "will not answer" not in one.screen_text() and "enter send" in one.widget_text("#keys"))
        assert not one.engine.commands_of_type(AnswerDialog)
