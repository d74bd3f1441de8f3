"""Changes to a queue keep its order, its holds and the user's words, and are saved before they count."""

import os
from pathlib import Path

import pytest

from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.engine.prompts import queues, route
from sot_tui.engine.prompts.queues import PromptQueueStore, hold_after_interrupt
from sot_tui.fleet.planned.conditions import NOW, ConditionVerdict
from sot_tui.fleet.queue_file import AGENT_ENDED, BY_USER, QUEUE_FILE, UNDELIVERED, StoredPrompt, StoredPromptQueue
from sot_tui.fleet.values.prompts import Continuation
from tests.prompts.prompt_scene import API, ENDED, LATER, make_prompt

pytestmark = pytest.mark.guard

BEGUN = make_prompt("begun", attempt="keys")
CONTINUE = make_prompt("continue", continuation=Continuation(), skips_pause=True)


@pytest.fixture
def engine(stopped_engine):
    stopped_engine.store = PromptQueueStore(stopped_engine.core)
    return stopped_engine


async def test_damaged_queue_file_is_set_aside_and_reported(engine):
    path = Path(QUEUE_FILE.get_path(os.environ))
    path.parent.mkdir(parents=True)
    path.write_text('{"queues": my words')
    await engine.store.load()
    await engine.enqueue("next")
    (backup,) = path.parent.glob("*.damaged-*")
    assert (backup.read_text(), str(backup) in engine.core.log) == ('{"queues": my words', True)


async def test_unreadable_queue_file_is_not_set_aside_as_damaged(engine):
    path = Path(QUEUE_FILE.get_path(os.environ))
    path.parent.mkdir(parents=True, exist_ok=True)
    path.symlink_to(path.name)  # a loop stops root too
    with pytest.raises(UnreadableError, match="could not be read"):
        await engine.store.load()
    assert path.is_symlink()


async def test_prompt_that_cannot_be_saved_is_refused(engine):
    engine.disk.full = "prompts.json"
    with pytest.raises(RefusedError, match="could not be saved"):
        await engine.enqueue("next")
    assert engine.queued == []


async def test_prompt_repeated_after_its_delivery_is_not_queued_again(engine):
    await engine.store.update_queue(API, lambda queue: queue, make_prompt())
    await engine.store.add_prompt(API, make_prompt(), "api", "")
    await engine.store.put_task_first("api", "task", "next", "api")
    assert engine.queued == []


async def test_prompt_repeated_by_its_sender_is_queued_once(engine):
    for _ in range(2):
        await engine.store.add_prompt(API, StoredPrompt("id", "next"), "api", "")
    assert [prompt.text for prompt in engine.store.queues[API].prompts] == ["next"]


@pytest.mark.parametrize("limit", [{"MAX_PROMPTS": 1}, {"MAX_CHARS": 8}])
async def test_full_queue_refuses_a_prompt(engine, monkeypatch, limit):
    monkeypatch.setattr(queues, *limit.copy().popitem())
    await engine.enqueue("first")
    with pytest.raises(RefusedError, match="full"):
        await engine.store.add_prompt(API, make_prompt(), "api", "")


@pytest.mark.parametrize(
    ("stored", "continues", "expected"),
    [
        ([BEGUN, make_prompt()], False, ["begun", "new", "next"]),
        ([CONTINUE, make_prompt()], True, ["new", "next"]),
        ([CONTINUE.replace(attempt="keys")], True, ["continue"]),
        ([BEGUN.replace(text="new", skips_pause=True)], True, ["begun", "new"]),
        ([make_prompt("fix", skips_pause=True)], True, ["new", "fix"]),
        ([make_prompt(id="own", text="new")], True, ["new", "own"]),
    ],
)
async def test_prompt_that_jumps_the_queue_displaces_only_an_unsent_continue(engine, stored, continues, expected):
    await engine.enqueue(*stored, owner="first")
    await engine.store.add_prompt(API, make_prompt("new", skips_pause=True), "api", "second", continues=continues)
    assert ([prompt.id for prompt in engine.queue.prompts], engine.queue.owner) == (expected, "first")


@pytest.mark.parametrize(
    ("prompt_id", "change", "reason"),
    [
        ("begun", {"text": "new"}, "already been sent"),
        ("other", {"text": "new"}, "no longer queued"),
        ("later", {"position": 1}, "stay behind"),
    ],
)
async def test_edit_that_would_have_no_effect_is_refused(engine, prompt_id, change, reason):
    await engine.enqueue(BEGUN, "next", make_prompt("later", when=LATER))
    with pytest.raises(RefusedError, match=reason):
        await engine.store.edit_prompt(prompt_id, **change)


async def test_prompt_goes_ahead_of_one_that_is_scheduled_for_later(engine):
    await engine.enqueue(make_prompt("later", when=LATER), "next")
    assert engine.queued == ["next", "later"]


async def test_prompt_moved_to_the_top_stays_behind_one_that_is_being_sent(engine):
    await engine.enqueue(BEGUN, "second", "third")
    await engine.store.edit_prompt("third", position=0)
    assert engine.queued == ["begun", "third", "second"]


@pytest.mark.parametrize(("text", "attach"), [("see @old.py now", False), ("see @new.py", True)])
async def test_edited_prompt_never_lapses_and_only_a_new_mention_attaches(engine, text, attach):
    await engine.enqueue(CONTINUE.replace(text="see @old.py"))
    await engine.store.edit_prompt("continue", text=text)
    assert (engine.queue.prompts[0].continuation, engine.queue.prompts[0].attach) == (None, attach)


@pytest.mark.parametrize("by_user", [True, False])
async def test_removal_of_a_continue_is_remembered_only_if_the_user_did_it(engine, by_user):
    await engine.enqueue(CONTINUE)
    await engine.store.edit_prompt("continue", by_user=by_user)
    assert engine.store.has_user_removed_continue(engine.agent) == by_user


@pytest.mark.parametrize("is_rescheduled", [False, True])
async def test_queue_stays_paused_but_needs_nobody_once_an_undelivered_prompt_is_handled(engine, is_rescheduled):
    await engine.enqueue("first", "second", hold=UNDELIVERED, pause_reason="it broke")
    await (engine.store.reschedule_prompt("first", LATER) if is_rescheduled else engine.store.edit_prompt("first"))
    assert engine.queue.hold == BY_USER


@pytest.mark.parametrize(("hold", "expected"), [("", AGENT_ENDED), (UNDELIVERED, UNDELIVERED)])
async def test_no_other_hold_replaces_the_hold_for_an_undelivered_prompt(engine, hold, expected):
    await engine.enqueue("next", hold=hold)
    await engine.store.hold_until_prompted("api", "the hand-over failed")
    assert engine.queue.hold == expected
    assert hold_after_interrupt(StoredPromptQueue(hold=UNDELIVERED)).hold == UNDELIVERED


@pytest.mark.parametrize(("hold", "reason"), [("", "failed"), (AGENT_ENDED, "failed"), (BY_USER, "earlier")])
async def test_queue_reports_a_failed_hand_over_unless_the_user_holds_it(engine, hold, reason):
    await engine.store.add_prompt(API, StoredPrompt("id", "next"), "api", "")
    await engine.store.update_queue(API, lambda queue: queue.with_hold(hold, "earlier"))
    await engine.store.hold_until_prompted("api", "failed")
    assert (engine.store.queues[API].hold, engine.store.queues[API].pause_reason) == (hold or AGENT_ENDED, reason)


@pytest.mark.parametrize(("judged", "is_met"), [(LATER.replace(at=1), True), (LATER, False)])
async def test_waiting_prompt_is_not_released_until_its_own_condition_is_met(engine, judged, is_met):
    await engine.enqueue(make_prompt(when=LATER))
    await engine.store.record_verdict("next", judged, ConditionVerdict(is_met))
    assert engine.queue.prompts[0].when == LATER


@pytest.mark.parametrize(
    ("first", "paused", "skips"),
    [(make_prompt(), route.LIMIT, True), (make_prompt(), route.ERROR, False), (CONTINUE, route.LIMIT, False)],
)
async def test_released_prompt_skips_only_the_pause_of_a_limit(engine, first, paused, skips):
    await engine.enqueue(first, make_prompt("later", when=LATER), pause_reason=paused)
    await engine.store.record_verdict("later", LATER, ConditionVerdict(is_met=True))
    assert engine.queue.prompts[0 if skips else 1] == make_prompt("later", when=NOW, skips_pause=skips)


async def test_ended_agent_is_not_found_as_a_recipient(engine):
    await engine.enqueue("next")
    assert engine.store.find_recipient("next").id == API
    engine.show(phase=ENDED)
    with pytest.raises(RefusedError, match="has ended"):
        engine.store.find_recipient("next")
