"""Which needs are queued for a push, each once and as plain text."""

import pytest

from sot_tui.agents.report import SCREEN, StatusReport
from sot_tui.fleet.evidence import COMMAND_SECS
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.engine import ServiceFailure
from sot_tui.git.checks.results import WorkCheck
from sot_tui.notify import background_work, delivery, engine_pushes, hook, socket_lines, unhooked_needs
from tests.answers.request_scene import SESSION
from tests.notify.sample_events import PERMISSION_REQUEST, STOP
from tests.notify.stand_ins import home, make_channel
from tests.support.screens.fleets import DEAD_HOLDER_LOCK, NOW, fleet
from tests.support.screens.scenes import Scene

__all__ = ["home"]

pytestmark = pytest.mark.guard


PUSH = engine_pushes.QueuedPush("dialog", engine_pushes.NEED, "api", "asks", NOW)
EMPTY = engine_pushes.PushQueueState()


@pytest.mark.parametrize(("event", "question"), [(PERMISSION_REQUEST, "has_buttons"), (STOP, "is_checked")])
def test_hook_event_that_the_engine_pushes_itself_is_not_pushed_twice(home, event, question):
    sent = []
    for engine_pushes_it in (True, False):
        channel = make_channel(home, sent).replace(**{question: lambda _, answer=engine_pushes_it: answer})
        delivery.push_and_log_event(channel, socket_lines.NotifyRequestFrame(event, ""))
    assert len(sent) == 1


def test_endless_background_command_holds_pushes_only_for_a_while(home):
    payload = hook.parse_notify_hook_payload(b'{"session_id": "s", "background_tasks": [{"id": "a", "type": "shell"}]}')
    assert background_work.has_background_work(home, f"{home.path}/tasks", payload)
    home.clock.advance(COMMAND_SECS + 1)
    assert not background_work.has_background_work(home, f"{home.path}/tasks", payload)
    assert not background_work.has_background_work(home, f"{home.path}/tasks/unwritable", payload)


def test_requeued_need_is_pushed_only_after_its_dialog_has_closed():
    queue = engine_pushes.queue_pushes_for_waiting_agents
    state = queue(queue(EMPTY, [PUSH], set()), [PUSH], set())
    assert len(state.waiting) == 1
    assert len(queue(queue(state, [], {PUSH.key}), [PUSH], set()).waiting) == 2
    with_buttons = engine_pushes.record_pushed_dialogs(EMPTY, [(PUSH.key, "request", True)], has_buttons=True)
    assert not queue(with_buttons, [PUSH], set()).waiting


def test_mail_queued_twice_is_pushed_once_with_a_plain_title():
    data = b'{"from": "a\\nb", "to": "me", "msg": "x"}'
    line = engine_pushes.ScannedInboxLine(engine_pushes.InboxLineFingerprint(1, "mark"), data, read=False)
    state = EMPTY.replace(mail={"me": ()})
    for _ in range(2):
        state = engine_pushes.queue_mail_pushes(state, "me", [line], [], "box", NOW)
    assert [push.title for push in state.waiting] == ["message from @a b · box"]


@pytest.mark.parametrize("count", [1, engine_pushes.MAX_SEPARATE_PUSHES + 1])
def test_push_of_mail_names_the_senders_program(count):
    data = b'{"from": "shop", "to": "me", "msg": "x"}'
    marks = (engine_pushes.InboxLineFingerprint(number, "mark") for number in range(1, count + 1))
    lines = [engine_pushes.ScannedInboxLine(mark, data, read=False) for mark in marks]
    state = EMPTY.replace(mail={"me": ()})
    (push,) = engine_pushes.queue_mail_pushes(state, "me", lines, [], "box", NOW, {"shop": "Codex"}.get).waiting
    assert "rom Codex @shop" in push.title + push.body


@pytest.mark.parametrize("looks", [1, 2])
def test_old_lock_that_was_seen_only_once_is_not_pushed(looks):
    lock = DEAD_HOLDER_LOCK.replace(age_s=600.0, inspection_count=looks)
    assert len(engine_pushes.queue_push_if_registry_lock_stuck(EMPTY, lock, "box", NOW).waiting) == looks - 1


def list_pushes(shown, now=NOW, **options):
    return list(unhooked_needs.build_pushes_for_waiting_agents(shown, "box", now, lambda _: False, **options))


def test_dialog_that_may_already_have_been_pushed_is_not_pushed():
    scene = Scene({})
    scene.put("api", "? make", age=60)
    assert len(list_pushes(scene.fleet)) == 1
    assert not list_pushes(scene.fleet, dialogs=False)
    assert not list_pushes(scene.fleet, started=NOW - 1)
    assert not list_pushes(scene.fleet, NOW + unhooked_needs.MAX_NEED_AGE_SECS)
    assert not unhooked_needs.find_dedup_keys_of_closed_dialogs(scene.fleet)
    assert not list_pushes(fleet(sessions={"session:claude:s1": SESSION.replace(row="of another engine")}))


def test_push_for_a_need_is_plain_even_if_its_texts_have_markup():
    session = SESSION.replace(title="**Fix** it", report=SESSION.report.replace(summary="Run `make`?"))
    (push,) = list_pushes(fleet(sessions={"session:claude:s1": session}))
    assert "Fix it" in push.title
    assert "Run make?" in push.body


def test_finished_turn_is_not_pushed_if_its_check_will_be():
    scene = Scene({})
    scene.put("api", "+ Done", age=60)
    shown = scene.fleet.replace(sessions={"row:api": SESSION.replace(row="api", report=StatusReport())})
    assert len(list_pushes(shown)) == 1
    checked = shown.replace(checks={get_roster(shown).find("api-box").id: WorkCheck()})
    assert not list_pushes(checked)
    assert unhooked_needs.list_checked_sessions(checked) == ["s1"]
    assert not unhooked_needs.list_checked_sessions(
        checked.replace(service_failures=(ServiceFailure("checks", "", NOW),))
    )


def test_push_for_a_transient_error_waits_while_a_retry_may_follow():
    session = SESSION.replace(report=StatusReport("error", "API Error: 529 Overloaded", "session file", NOW - 3))
    shown = fleet(sessions={"session:claude:s1": session})
    assert [len(list_pushes(shown, now)) for now in (NOW, NOW + 10)] == [0, 1]


def test_screen_dialog_is_not_a_new_need_when_seen_again_or_after_its_agent_ends():
    shown = Scene({"api": "o"}).fleet
    keys = set()
    for age in (60, 30):
        row = shown.rows["api"].replace(
            report=StatusReport(), screen_report=StatusReport("blocked", "?", SCREEN, NOW - age)
        )
        keys |= {push.key for push in list_pushes(shown.replace(rows={"api": row}))}
    assert len(keys) == 1
    ended = shown.replace(rows={"api": row.replace(phase="ended_no_respawn", end_reason="exit 1")})
    assert not unhooked_needs.is_showing_dialog(get_roster(ended).find_in_terminal("api"))


def test_push_has_no_control_characters_from_a_lock_holders_name():
    lock = DEAD_HOLDER_LOCK.replace(age_s=600.0, holder="a\x1bb")
    state = engine_pushes.queue_push_if_registry_lock_stuck(EMPTY, lock, "box", NOW)
    assert state.waiting[0].body.isprintable()
