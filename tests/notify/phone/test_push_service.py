"""The engine pushes each need once, and a tap answers only what its push showed, once, across restarts."""

import asyncio
import json
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import asdict

from sot_tui.base import paths
from sot_tui.base.errors import UnreadableError
from sot_tui.comm.questions import AgentToAgentQuestion
from sot_tui.command_types.answers import KeyboardOnlyDialogs
from sot_tui.engine.client import AnswerAgentRequest, CommandOutcome
from sot_tui.engine.notify import phone as phone_service, pushing, services as notifications
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import capture_state_for_snooze
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.notify import decision_log, engine_pushes, quiet, settings, unhooked_needs
from sot_tui.notify.decide import DONE, PushNotification
from sot_tui.notify.decision_log import PushSendResult
from sot_tui.notify.phone import button_registry, switch
from tests.answers.request_scene import SESSION, core, show_session, show_terminals
from tests.notify.sample_events import PERMISSION_REQUEST
from tests.support.fake_system import JumpingClock
from tests.support.screens.fleets import NOW
from tests.support.screens.scenes import Scene

__all__ = ["core"]

pytestmark = pytest.mark.guard


TARGET = settings.PushTarget("https://ntfy.invalid/topic", "")
CONSENT = switch.PhoneAnswerSettings(switch.hash_secret(TARGET.url), "sot-answers-x", "trial")
QUESTION = PendingAgentRequest("q", "s1", "hook", NOW - 9, "question", "Which?", ("Which?",), ("Red", "Blue"))
PERMISSION = QUESTION.replace(kind="permission", options=("Yes", "No"))
PUSH = engine_pushes.QueuedPush("key", engine_pushes.NEED, "api", "It asks", NOW)


class Phone:
    """The push server and the phone, and the engine's services that talk to them."""

    def __init__(self, core):
        self.core = core
        self.pushes = []
        self.answers = []
        self.removed = []
        self.taps = 0
        self.accepts = self.removes = True
        self.listeners = []
        self.outcome = CommandOutcome(succeeded=True)
        self.on_contact = lambda: None
        self.folder = Path(paths.tui_state_folder(core.environ))
        self.folder.mkdir(parents=True)
        self.consent_file = Path(switch.get_phone_answer_settings_path(core.environ))
        self.pusher = self.create_pusher()

    def create_pusher(self):
        logs = {"log_push": lambda *_: None, "log_status": lambda _: None}
        core = self.core
        pusher = pushing.PushService(core.home, core.environ, TARGET, what="daemon", fleet=lambda: core.fleet, **logs)
        pusher.sender.send = self.send
        pusher.sender.remove_push_from_phones = self.remove
        return pusher

    def send(self, notice, actions="", _sequence=""):
        self.pushes.append((notice, json.loads(actions or "[]")))
        self.on_contact()
        return PushSendResult(self.accepts)

    def remove(self, sequence):
        self.removed.append(sequence)
        return self.removes

    def listen(self, _topic, on_message, _on_status):
        self.on_message = on_message
        self.listeners = [*self.listeners, on_message]
        return SimpleNamespace(start=lambda: None, stop=lambda: self.listeners.remove(on_message))

    async def run_command(self, command):
        if not isinstance(command, AnswerAgentRequest):
            return KeyboardOnlyDialogs()
        self.answers.append(command.numbers)
        self.on_contact()
        self.core.update_fleet(requests={})
        return self.outcome

    def switch_on(self, consent=CONSENT):
        self.consent_file.write_text(json.dumps(asdict(consent)))
        self.pusher.switch = consent

    async def start(self, request=None, consent=CONSENT, buttons_file=None):
        """Start or restart the service for buttons. `buttons_file` is what a crash has left on disk."""
        await self.core.stop_tasks()
        if request:
            show_session(self.core, requests={request.id: request})
        if buttons_file:
            (self.folder / "buttons.json").write_text(buttons_file)
        self.switch_on(consent)
        service = phone_service.run_phone_button_service(self.core, self.run_command, self.pusher, lambda: None)
        return await self.core.start(service)

    async def start_rounds(self):
        return await self.core.start(self.pusher.send_pushes_for_engine_events(asyncio.Event(), lambda: None))

    async def tap(self, label, push=0):
        self.taps += 1
        code = next(button["body"] for button in self.pushes[push][1] if button["label"].startswith(label))
        self.on_message(f"tap{self.taps}", code)
        await self.core.advance()

    def record_file_at_each_contact(self, name):
        versions = []
        self.on_contact = lambda: versions.append((self.folder / name).read_text())
        return versions

    def queue_push(self):
        state = engine_pushes.encode_push_queue_state(engine_pushes.PushQueueState(waiting=(PUSH,)))
        (self.folder / pushing.RECORD_FILE).write_text(json.dumps({self.core.home.path: state}))

    @property
    def bodies(self):
        return [notice.body for notice, _ in self.pushes]


@pytest.fixture
def phone(core, monkeypatch):
    phone = Phone(core)
    monkeypatch.setattr(phone_service, "PhoneTapListener", phone.listen)
    return phone


async def test_pushed_request_is_not_repeated_after_a_restart_and_its_button_answers_once(phone):
    await phone.start(QUESTION.replace(asker="a\r\nActions: b"))
    await phone.start()
    assert [notice.title.isprintable() for notice, _ in phone.pushes] == [True]
    phone.removes = False
    await phone.tap("Blue")
    await phone.start()
    await phone.tap("Red")
    assert (phone.answers, phone.bodies[1:]) == ([(2,)], [button_registry.USED])
    assert len(phone.listeners) == 1
    phone.removes = True
    phone.removed = []
    await phone.start()
    assert phone.removed


async def test_button_still_works_if_the_engine_crashed_while_pushing(phone):
    saved = phone.record_file_at_each_contact("buttons.json")
    await phone.start(QUESTION)
    await phone.start(buttons_file=saved[0])
    await phone.tap("Blue")
    assert phone.answers == [(2,)]


async def test_button_does_not_answer_again_if_the_engine_crashed_while_answering(phone):
    await phone.start(QUESTION)
    saved = phone.record_file_at_each_contact("buttons.json")
    await phone.tap("Blue")
    await phone.start(QUESTION, buttons_file=saved[0])
    await phone.tap("Blue")
    assert phone.answers == [(2,)]
    assert button_registry.INTERRUPTED in phone.bodies


async def test_tap_waits_for_a_request_that_reappears_late_after_a_restart(phone, core):
    await phone.start(QUESTION)
    core.update_fleet(requests={})
    await phone.start()
    await phone.tap("Blue")
    core.update_fleet(requests={"q": QUESTION})
    await core.advance(1)
    assert phone.answers == [(2,)]


@pytest.mark.parametrize("since", ["switched off", "switched off and on", "expired"])
async def test_outdated_button_answers_nothing(phone, core, since):
    await phone.start(QUESTION)
    if since == "switched off":
        phone.consent_file.unlink()
    elif since == "expired":
        await core.advance(button_registry.BUTTON_TTL_SECS + 1)
    else:
        await phone.start(consent=CONSENT.replace(trial="new"))
    await phone.tap("Blue")
    assert not phone.answers


async def test_permission_not_known_to_be_harmless_needs_a_second_tap(phone):
    phone.outcome = CommandOutcome.failure("it has\x1b ended")
    await phone.start(PERMISSION)
    phone.pusher.is_in_quiet_hours = lambda: True
    await phone.tap("Allow")
    assert not phone.answers
    await phone.tap("Confirm", push=1)
    assert phone.answers == [(1,)]
    assert phone.bodies[2].startswith("Too late or refused")
    assert phone.bodies[2].isprintable()


async def test_yes_allows_nothing_if_the_file_has_become_a_link_out_of_the_project(phone, core, tmp_path):
    file = tmp_path / "shop/notes"
    file.parent.mkdir()
    request = PERMISSION.replace(action="read", paths=(str(file),))
    show_session(core, SESSION.replace(folder=str(file.parent)), requests={"q": request})
    await phone.start()
    file.symlink_to(tmp_path / "keys")
    await phone.tap("Yes")
    assert not phone.answers
    assert button_registry.CHANGED in phone.bodies


async def test_push_refused_by_the_server_is_retried_after_a_pause(phone, core):
    phone.accepts = False
    await phone.start(QUESTION)
    assert len(phone.pushes) == 1
    phone.accepts = True
    await core.advance(engine_pushes.FIRST_PAUSE)
    assert len(phone.pushes) == 2


@pytest.mark.parametrize("hold", ["snooze", "quiet hours", "limit"])
async def test_dialog_is_not_pushed_while_pushes_are_held(phone, core, hold):
    show_terminals(core, Scene({"api": "? make"}))
    if hold == "snooze":
        core.update_fleet(snoozes={"api-box": capture_state_for_snooze(get_roster(core.fleet).find("api-box"))})
    elif hold == "limit":
        phone.pusher.budget.try_use_push_allowance = lambda **_: False
    else:
        phone.pusher.is_in_quiet_hours = lambda: True
    service = await phone.start()
    await core.advance(unhooked_needs.DIALOG_DELAY_SECS)
    assert (phone.pushes, service.done()) == ([], False)


@pytest.mark.parametrize(("age", "count"), [(60, 1), (engine_pushes.MAX_AGE_SECS, 0)])
async def test_mailed_question_of_a_departed_agent_is_pushed_only_if_recent(phone, core, age, count):
    question = QUESTION.replace(session="gone-box", channel="mail", since=NOW - age)
    core.update_fleet(mail={"operator-box": InboxSummary(questions=(question,))})
    await phone.start()
    assert len(phone.pushes) == count


async def test_push_is_removed_and_sent_again_if_its_request_goes_and_comes_back(phone, core):
    await phone.start(QUESTION)
    core.update_fleet(requests={}, rows=Scene({"api": "? make"}).fleet.rows)
    await core.advance()
    assert not phone.removed, "the dialog that is not read yet may be the same request"
    core.update_fleet(rows={})
    await core.advance()
    core.update_fleet(requests={"q": QUESTION})
    await core.advance()
    assert (len(phone.removed), len(phone.pushes)) == (1, 2)


async def test_push_finishes_and_is_not_repeated_if_the_service_stops_meanwhile(phone, core):
    replied = asyncio.Event()
    send_now = phone.pusher.send_push_now

    async def send_slowly(*arguments):
        is_delivered = await send_now(*arguments)
        await replied.wait()
        return is_delivered

    phone.pusher.send_push_now = send_slowly
    (await phone.start(QUESTION)).cancel()
    await core.advance()
    replied.set()
    await phone.start()
    assert len(phone.pushes) == 1


async def test_hook_push_is_not_dropped_if_buttons_cannot_replace_it(phone, monkeypatch):
    event = PERMISSION_REQUEST.replace(session_id="s1")
    is_replaced = phone.pusher._is_event_answerable_by_phone
    await phone.start(QUESTION)
    assert (is_replaced(event), is_replaced(PERMISSION_REQUEST)) == (True, False)
    monkeypatch.setattr(phone_service, "PhoneTapListener", None)
    assert phone.core.take_error(await phone.start())
    assert not is_replaced(event)
    monkeypatch.setattr(phone_service, "PhoneTapListener", phone.listen)
    await phone.start()
    assert is_replaced(event)
    phone.core.update_fleet(requests={})
    assert not is_replaced(event)


async def test_server_is_not_contacted_if_buttons_are_off_or_over_the_limit(phone):
    phone.pusher.switch = CONSENT
    phone.pusher.budget.needs_wait = True
    assert not await phone.pusher.send_push_now(engine_pushes.ASKED, PUSH.as_push_notification, "")
    assert not await phone.pusher.remove_notification("sequence")
    assert (phone.pushes, phone.removed) == ([], [])


async def test_queued_push_is_not_resent_if_the_engine_crashed_while_sending(phone, core):
    phone.queue_push()
    saved = phone.record_file_at_each_contact(pushing.RECORD_FILE)
    await phone.start_rounds()
    await core.stop_tasks()
    (phone.folder / pushing.RECORD_FILE).write_text(saved[0])
    phone.pusher = phone.create_pusher()
    await phone.start_rounds()
    assert phone.bodies == [PUSH.body]


async def test_queued_push_that_outlasts_the_shutdown_leaves_the_next_engines_record_alone(phone, core):
    phone.queue_push()
    record = phone.folder / pushing.RECORD_FILE
    pusher = phone.pusher
    pusher._load_push_queue_state()
    late_jobs = []
    ended = asyncio.Event()

    async def run_too_slowly(job):
        late_jobs.append(job)
        await ended.wait()

    pusher._push_thread.run = run_too_slowly
    (await core.start(pusher._send_push_shielded_from_cancel(pusher._send_next_push))).cancel()
    await core.advance()
    await core.advance(pushing.DRAIN_SECS)
    ended.set()
    await core.advance()
    before = record.read_text()
    late_jobs[0]()
    assert (phone.pushes, record.read_text()) == ([], before)


async def test_push_sent_after_the_engine_stopped_does_not_overwrite_the_record(phone):
    phone.queue_push()
    record = phone.folder / pushing.RECORD_FILE

    def hand_over_to_next_engine():
        phone.pusher._stopped = True
        record.write_text("{}")

    phone.on_contact = hand_over_to_next_engine
    phone.pusher._load_push_queue_state()
    phone.pusher._send_next_push()
    assert record.read_text() == "{}"


async def test_only_new_messages_without_buttons_are_pushed_as_mail(phone, core):
    inbox = Path(core.home.inbox_path("operator-box"))
    inbox.parent.mkdir(parents=True)
    texts = ["old", "new", AgentToAgentQuestion("0123abcd", "a", "operator-box", "Which?", ()).body]
    lines = [json.dumps({"from": "a", "to": "operator-box", "msg": text}) + "\n" for text in texts]
    phone.switch_on()
    phone.pusher.switch = None
    core.update_fleet(mail={})
    rounds = await phone.start_rounds()
    for total in (1, 3):
        inbox.write_text("".join(lines[:total]))
        core.update_fleet(mail={"operator-box": InboxSummary(MailCountStatus.COUNTED, total, total=total)})
        await core.advance(pushing.TICK_SECS)
    assert phone.bodies == ["new"]
    (phone.folder / pushing.RECORD_FILE).write_text("damaged")
    inbox.unlink()
    inbox.mkdir()
    core.update_fleet(mail={"operator-box": InboxSummary(MailCountStatus.COUNTED, 4, total=4)})
    await core.advance(pushing.TICK_SECS)
    assert "the inbox of" in core.take_error(rounds).message


async def test_failed_digest_backs_off_and_an_unreadable_queue_is_reported(phone, core):
    held = quiet.HeldPushQueue(core.home, settings.notify_state_dir(core.environ), None)
    held.queue_for_digest(PushNotification("api", "done", DONE))
    phone.accepts = False
    rounds = await phone.start_rounds()
    await core.advance(quiet.RELEASE_SECS)
    assert len(phone.pushes) == 1
    Path(held.path).unlink()
    Path(held.path).mkdir()
    await core.advance(engine_pushes.FIRST_PAUSE)
    assert isinstance(core.take_error(rounds), UnreadableError)
    assert held.count_held_pushes() is None


async def test_command_and_button_codes_of_a_sent_push_are_not_stored(phone, tmp_path):
    await phone.start(QUESTION.replace(lines=("Run deploy-now?",)))
    stored = read_all_files(tmp_path / "state")
    assert all(secret not in stored for secret in ("deploy-now", *(button["body"] for button in phone.pushes[0][1])))


def read_all_files(folder):
    return "".join(path.read_text() for path in folder.rglob("*") if path.is_file())


async def test_trial_button_answers_nothing_and_says_that_it_works(phone, core):
    await phone.start(consent=CONSENT.replace(trial=switch.hash_secret("code")))
    phone.on_message("tap", "code")
    await core.advance()
    assert (phone.answers, phone.bodies) == ([], [phone_service.TEST_TAP_MESSAGE])


async def test_old_topic_gets_nothing_more_after_the_user_saves_another(phone, core):
    settings.save_topic(core.home, core.environ, "https://ntfy.invalid/new")
    await phone.start_rounds()
    assert phone.pusher.sender.target.url == "https://ntfy.invalid/new"


async def test_rate_limit_digest_waits_during_quiet_hours(phone):
    phone.switch_on()
    phone.pusher.budget.needs_wait = True
    phone.pusher.budget.send_or_queue(PushNotification("api", "done", DONE))
    phone.pusher.budget.needs_wait = False
    phone.pusher._gate.is_in_quiet_hours = lambda: True
    await phone.start_rounds()
    assert not phone.pushes


async def test_decision_dated_in_the_future_is_logged_with_the_current_time(core):
    services = notifications.NotificationServices(core)
    times = []
    core.log_event = lambda *line: times.append(line[-1])
    services._first_scan_done.set()
    await core.start(services.log_push_decisions(lambda: None))
    home = core.home.replace(clock=JumpingClock(NOW + 600))
    entry = decision_log.DecisionLogEntry("send", "")
    decision_log.append_decision_log_entry(home, settings.notify_state_dir(core.environ), PERMISSION_REQUEST, entry)
    await core.advance(notifications.DECISIONS_SECS)
    assert times == [None]
