"""The buttons of a push reveal nothing, and each request takes one tap."""

import json

import pytest
from msgspec.structs import asdict

from sot_tui.comm.home import CommHome
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.notify.phone import button_registry, buttons, risk, switch
from sot_tui.notify.phone.listener import PhoneTapListener
from sot_tui.notify.settings import PushTarget

pytestmark = pytest.mark.guard


TARGET = PushTarget("https://me:word@ntfy.invalid/topic?email=me&auth=abc", "token")
CONSENT = switch.PhoneAnswerSettings(switch.hash_secret(TARGET.url), "answers", "trial")
REQUEST = PendingAgentRequest("id", "s", "hook", 0.0, "permission", "Run?", ("Allow?",), ("Yes", "No"))


def test_push_text_and_buttons_have_no_control_characters_from_the_request():
    request = REQUEST.replace(kind="question", lines=("a\x1bb",), options=("c\rd",))
    assessment = risk.RiskAssessment(risk.PhoneApprovalLevel.CONFIRM)
    body, labels = buttons.build_push_content(request, assessment, buttons.PushTitleAndReplyTopic("api", TARGET))
    assert all(line.isprintable() for line in (*body.split("\n"), labels[1]))


def test_buttons_hold_no_credentials_unless_the_login_is_shared():
    assert CONSENT.build_ntfy_topic_for_push_buttons(TARGET) == ("https://ntfy.invalid/answers", "")
    shared = CONSENT.replace(share_login=True).build_ntfy_topic_for_push_buttons(TARGET)
    assert shared == ("https://me:word@ntfy.invalid/answers?auth=abc", "token")


def test_consent_no_longer_counts_after_the_topic_changes(tmp_path):
    home = CommHome(str(tmp_path))
    environ = {"XDG_STATE_HOME": str(tmp_path)}
    home.replace_file(switch.get_phone_answer_settings_path(environ), json.dumps(asdict(CONSENT)).encode())
    assert switch.read_phone_answer_settings(home, environ, TARGET) == CONSENT
    assert switch.read_phone_answer_settings(home, environ, TARGET._replace(url="https://ntfy.invalid/new")) is None


def test_accepted_tap_uses_up_every_button_for_that_request():
    registry = button_registry.PushedButtonRegistry(button_registry.StoredButtons())
    (first, (code,)), (second, _) = (registry.register_push_and_button_codes("need", "", [1], 0.0) for _ in range(2))
    assert (first.sequence, bool(second.sequence)) == ("", True), "a repeated push replaces the first on the phone"
    assert registry.choose_push_reference_number("other", {"need"}), "a second request's buttons get a number"
    assert registry.accept_button_tap(second, "tap1", {"need"}, 0.0) == ""
    assert registry.get_already_pushed_request_keys() == {"need"}
    for number in range(button_registry.MAX_TAPS):
        assert registry.accept_button_tap(first, str(number), {"need"}, 0.0) == button_registry.USED
    assert registry.find_push_for_button_tap("another", code) is None
    registry.mark_button_tap_handled(second, "")
    registry.mark_delivered(second)
    assert not registry.get_already_pushed_request_keys()


def test_old_push_is_not_forgotten_while_its_request_is_open(monkeypatch):
    monkeypatch.setattr(button_registry, "MAX_PUSHES", 1)
    registry = button_registry.PushedButtonRegistry(button_registry.StoredButtons())
    for need in ("open", "gone", "new"):
        registry.mark_delivered(registry.register_push_and_button_codes(need, "", [1], 0.0)[0])
    registry.forget_oldest_pushes({"open"})
    assert registry.get_already_pushed_request_keys() == {"open", "new"}


def test_tap_whose_id_could_alter_the_next_url_is_ignored():
    heard = []
    listener = PhoneTapListener(TARGET, lambda name, _code: heard.append(name), heard.append)
    for name in ("a&poll=1", "plain"):
        listener._handle_ntfy_stream_line(json.dumps({"event": "message", "id": name, "message": "code"}).encode())
    assert heard == ["plain"]
