"""One tap allows only what is known to be harmless, and buttons reveal and repeat nothing."""

import json
from pathlib import Path

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.fleet.values import PendingAgentRequest
from sot_tui.notify.decide import BLOCKED, DONE, PushNotification
from sot_tui.notify.decision_log import OVER_LIMIT, PushSendResult
from sot_tui.notify.phone import budget, buttons, harmless_commands, offers, risk, switch
from sot_tui.notify.phone.listener import PhoneTapListener
from sot_tui.notify.phone.project_paths import ProjectPathChecker
from sot_tui.notify.rate_limit import RateLimitPause
from sot_tui.notify.settings import PushTarget
from tests.support.fake_system import JumpingClock

pytestmark = pytest.mark.guard

TARGET = PushTarget("https://me:word@ntfy.invalid/topic?email=me&auth=abc", "token")
CONSENT = switch.PhoneAnswerSettings(switch.hash_secret(TARGET.url), "answers", "trial")
REQUEST = PendingAgentRequest("id", "s", "hook", 0.0, "permission", "Run?", ("Allow?",), ("Yes", "No"))


@pytest.fixture
def project(tmp_path):
    (tmp_path / "shop").mkdir()
    for name in ("a.py", "b.py", "c.py"):
        (tmp_path / "shop" / name).touch()
    (tmp_path / "shop/notes").symlink_to(".env")
    return ProjectPathChecker(f"{tmp_path}/shop", {"HOME": f"{tmp_path}/home"})


@pytest.mark.parametrize(
    ("command", "is_harmless"),
    [
        ("cat a*.py && cd src && deploy a.py", True),
        ("echo " + "x" * harmless_commands.MAX_CHARS, False),
        ("echo ../*", False),
        ("cat *.py", False),
        ("cat notes", False),
        ("deploy ../other", False),
        ("cd -", False),
        (";", False),
        ("timeout -k ls", False),
        ("pnpm --filter ../other test", False),
        ("cargo test -- --logfile a.py", False),
        ("cd a; cd b; cd c; cd d", False),
        ("echo 'a\u202eb'", False),
        ("pytest --ignore=/etc", False),
        ("git log --format --output=a.py", False),
    ],
    ids=lambda value: ascii(value)[:24],
)
def test_command_when_its_effect_is_uncertain_then_it_is_not_harmless(project, monkeypatch, command, is_harmless):
    monkeypatch.setattr(harmless_commands, "MAX_MATCHES", 3)
    assert harmless_commands.is_harmless_command(command, project.root, project, ["deploy *"]) == is_harmless


@pytest.mark.parametrize(
    ("fields", "level"),
    [
        ({"action": "edit", "paths": ("a.py",)}, "ONE_TAP"),
        ({"action": "edit", "paths": ("a.py",), "lines": ("x" * (risk.MAX_CHARS + 1),)}, "DESK_ONLY"),
        ({"action": "edit", "paths": ("~/a.py",)}, "DESK_ONLY"),
        ({"action": "edit", "paths": ("a\u200b.py",)}, "CONFIRM"),
        ({"action": "command", "command": "ls", "folder": ""}, "CONFIRM"),
    ],
)
def test_request_when_its_place_or_text_is_uncertain_then_one_tap_is_not_enough(project, monkeypatch, fields, level):
    monkeypatch.chdir(project.root)
    assert risk.assess_risk(REQUEST._replace(folder=project.root)._replace(**fields), project).approval.name == level


def test_push_when_the_request_has_control_characters_then_text_and_buttons_have_none():
    request = REQUEST._replace(kind="question", lines=("a\x1bb",), options=("c\rd",))
    assessment = risk.RiskAssessment(risk.PhoneApprovalLevel.CONFIRM)
    body, labels = buttons.build_push_content(request, assessment, buttons.PushTitleAndReplyTopic("api", TARGET))
    assert all(line.isprintable() for line in (*body.split("\n"), labels[1]))


def test_buttons_when_the_login_is_not_shared_then_they_hold_no_credentials():
    assert CONSENT.build_ntfy_topic_for_push_buttons(TARGET) == ("https://ntfy.invalid/answers", "")
    shared = CONSENT._replace(share_login=True).build_ntfy_topic_for_push_buttons(TARGET)
    assert shared == ("https://me:word@ntfy.invalid/answers?auth=abc", "token")


def test_consent_when_the_topic_has_changed_then_it_no_longer_counts(tmp_path):
    home, environ = CommHome(str(tmp_path)), {"XDG_STATE_HOME": str(tmp_path)}
    home.replace_file(switch.get_phone_answer_settings_path(environ), json.dumps(CONSENT._asdict()).encode())
    assert switch.read_phone_answer_settings(home, environ, TARGET) == CONSENT
    assert switch.read_phone_answer_settings(home, environ, TARGET._replace(url="https://ntfy.invalid/new")) is None


def test_tap_when_accepted_then_every_button_for_that_request_is_spent():
    registry = offers.PushedButtonRegistry(offers.StoredButtons())
    (first, (code,)), (second, _) = (registry.register_push_and_button_codes("need", "", [1], 0.0) for _ in range(2))
    assert (first.sequence, bool(second.sequence)) == ("", True), "a repeated push replaces the first on the phone"
    assert registry.choose_push_reference_number("other", {"need"}), "a second request's buttons get a number"
    assert registry.accept_button_tap(second, "tap1", {"need"}, 0.0) == ""
    assert registry.get_already_pushed_request_keys() == {"need"}
    for number in range(offers.MAX_TAPS):
        assert registry.accept_button_tap(first, str(number), {"need"}, 0.0) == offers.USED
    assert registry.find_push_for_button_tap("another", code) is None
    registry.mark_button_tap_handled(second, "")
    registry.mark_delivered(second)
    assert not registry.get_already_pushed_request_keys()


def test_old_push_when_its_request_is_still_open_then_it_is_not_forgotten(monkeypatch):
    monkeypatch.setattr(offers, "MAX_OFFERS", 1)
    registry = offers.PushedButtonRegistry(offers.StoredButtons())
    for need in ("open", "gone", "new"):
        registry.mark_delivered(registry.register_push_and_button_codes(need, "", [1], 0.0)[0])
    registry.forget_oldest_pushes({"open"})
    assert registry.get_already_pushed_request_keys() == {"open", "new"}


def test_tap_when_its_id_could_alter_the_next_address_then_it_is_ignored():
    heard = []
    listener = PhoneTapListener(TARGET, lambda name, _code: heard.append(name), heard.append)
    for name in ("a&poll=1", "plain"):
        listener._handle_ntfy_stream_line(json.dumps({"event": "message", "id": name, "message": "code"}).encode())
    assert heard == ["plain"]


class Server:
    """A sender that records its pushes, with a limiter in front of it."""

    def __init__(self, folder):
        self.clock, self.sent, self.pause = JumpingClock(), [], RateLimitPause()
        self.limiter = budget.PushRateLimiter(CommHome(str(folder), clock=self.clock), str(folder), self)

    def current_rate_limit_pause(self):
        return self.pause

    def send(self, notice):
        self.sent.append(notice)
        return PushSendResult(not self.pause.refusals)


def test_allowance_when_it_is_scarce_then_it_is_kept_for_needs_and_never_exceeded(tmp_path, monkeypatch):
    server = Server(tmp_path)
    use = server.limiter.try_use_push_allowance
    server.limiter.needs_wait = True
    assert not use(need=False)
    server.limiter.needs_wait = False
    monkeypatch.setattr(budget, "DAILY_LIMIT", 1)
    assert [use(need=False), use(need=False)] == [True, False]
    assert sum(use(need=True) for _ in range(budget.BURST)) == budget.BURST - 1
    server.clock.advance(60)
    server.pause = RateLimitPause(server.clock.now() + 5, 1)
    assert not use(need=True)


def test_push_when_the_server_is_at_its_limit_then_it_comes_in_a_digest_at_most_once_a_minute(tmp_path):
    server = Server(tmp_path)
    for urgency in (BLOCKED, DONE):
        server.pause = RateLimitPause(0.0, 1)
        assert server.limiter.send_or_queue(PushNotification("api", "text", urgency)).postponed == OVER_LIMIT
        server.pause = RateLimitPause()
        server.limiter.send_digest("box")
    assert sum("held back" in notice.title for notice in server.sent) == 1


def test_project_when_its_root_is_unknown_then_nothing_is_inside_it(project, monkeypatch):
    monkeypatch.chdir(project.root)
    assert not ProjectPathChecker("", {}).is_inside_project(f"{project.root}/a.py")
    assert risk.mentions_location_outside_project("cat a.py", "")


def test_file_when_it_links_to_one_that_the_instructions_import_then_it_is_protected(project):
    Path(project.root, "CLAUDE.md").write_text("@a.py")
    Path(project.root, "link.py").symlink_to("a.py")
    assert [project.is_protected(f"{project.root}/{name}") for name in ("link.py", "b.py")] == [True, False]
