"""Which answers become buttons, and how pushes stay within the server's limits."""

import json

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.notify.decide import BLOCKED, DONE, PushNotification
from sot_tui.notify.phone import buttons
from sot_tui.notify.phone.budget import PushRateLimiter
from sot_tui.notify.phone.buttons import PushTitleAndReplyTopic
from sot_tui.notify.phone.risk import PhoneApprovalLevel, RiskAssessment
from sot_tui.notify.sender import PushSender
from sot_tui.notify.settings import PushTarget
from tests.support.fake_session import NOW, FrozenClock

ENVELOPE = PushTitleAndReplyTopic("shop · box", PushTarget(f"https://push.invalid/sot-answers-{'0' * 32}", ""))
OPTIONS = ("Yes", "Yes, and don't ask again", "Always allow", "Yes, for this session", "No", "No, and stop the turn")
REFUSALS = {5: "No", 6: "No, and stop the turn"}


def compose(text="ls", approval=PhoneApprovalLevel.ONE_TAP, confirming=False, envelope=ENVELOPE, **fields):
    request = PendingAgentRequest("id", "s", "hook", 0, "permission", "", tuple(text.split("\n")), OPTIONS).replace(
        **fields
    )
    return buttons.build_push_content(request, RiskAssessment(approval, "why"), envelope, confirming=confirming)


def test_permission_gets_one_tap_two_taps_or_no_yes_button():
    assert compose() == ("ls", {1: "Yes", **REFUSALS})
    assert compose(approval=PhoneApprovalLevel.CONFIRM) == ("Takes two taps: why.\nls", {-1: "Allow…", **REFUSALS})
    body, labels = compose(approval=PhoneApprovalLevel.CONFIRM, confirming=True)
    assert (body, list(labels.items())) == ("Really allow this?\nls", [(5, "No"), (1, "Confirm")])
    for confirming in (False, True):
        body, labels = compose(approval=PhoneApprovalLevel.DESK_ONLY, confirming=confirming)
        assert ("risky (why)" in body, labels) == (True, REFUSALS)


@pytest.mark.parametrize("approval", [PhoneApprovalLevel.ONE_TAP, PhoneApprovalLevel.CONFIRM])
@pytest.mark.parametrize("text", ["a" * 951, "ä" * 476, "a\n" * 2000, "<&>" * 100, '"' * 800])
def test_permission_that_firebase_would_cut_has_no_yes_button_and_the_push_fits(text, approval):
    body, labels = compose(text, approval)
    assert (body.startswith("This is too long"), labels) == (True, REFUSALS)
    assert ENVELOPE.can_send_body_untruncated(body, labels.values())


def test_nearly_full_push_drops_the_third_button_and_counts_the_size_of_a_login():
    with_login = ENVELOPE.replace(answer_topic=ENVELOPE.answer_topic._replace(token="t" * 32))
    assert compose("a" * 900).labels == {1: "Yes", 5: "No"}
    assert 1 not in compose("a" * 900, envelope=with_login).labels


@pytest.mark.parametrize("kind", ["permission", "question", "plan"])
@pytest.mark.parametrize("effect", ["lasting", "mode"])
def test_answer_that_outlasts_the_request_gets_no_button_whatever_its_label(kind, effect):
    assert compose(kind=kind, options=("Yes", "No"), effects=(effect, "deny")).labels == {2: "No"}


def test_trust_prompt_or_permission_without_a_plain_no_keeps_only_safe_buttons():
    assert compose(kind="trust").labels == REFUSALS
    options = ("Yes", "No, and always block connections to x")
    assert compose(options=options, effects=("allow", "deny")).labels == {1: "Yes", 0: "No"}
    assert compose(options=()) == ("ls\nAnswer this at your desk.", {})


def test_yes_still_takes_two_taps_if_a_permission_was_mistaken_for_a_question():
    fields = {"channel": "keys", "kind": "question", "options": ("Yes", "No"), "effects": ("choice", "choice")}
    assert compose(approval=PhoneApprovalLevel.CONFIRM, **fields).labels == {-1: "Allow…", 2: "No"}


def test_hostile_label_stays_a_label_in_the_header():
    label = '=?UTF-8?B?Ig==?="}\r\nX: ü'
    header = ENVELOPE.build_ntfy_actions_header([(label, "code")])
    assert (header.isascii(), header.isprintable(), "=?" in header) == (True, True, False)
    assert json.loads(header)[0]["label"] == label


def test_flood_sends_needs_first_and_the_rest_as_one_digest_with_no_push_refused(server, tmp_path):
    clock = FrozenClock()
    server.now = clock.now
    budget = PushRateLimiter(
        CommHome(str(tmp_path), clock=clock), str(tmp_path), PushSender(PushTarget(server.url, ""), "box", clock)
    )
    for urgency in [DONE] * 70 + [BLOCKED] * 20:
        budget.send_or_queue(PushNotification("t", "b", urgency))
        budget.send_digest("box")
    server.now = clock.now = lambda: NOW + 300
    budget.send_digest("box")
    assert [one["priority"] for one in server.cache] == [4] * 25 + [5] * 20 + [4]
    assert server.cache[-1]["title"].startswith("45 notifications held back")
    assert not server.refused


def test_truncated_question_has_no_button_for_what_was_not_shown():
    body, labels = compose("some words " * 90, kind="question")
    assert ("too long" in body, labels) == (True, {})


def test_push_says_that_a_choice_has_no_button():
    body, labels = compose("ship?", channel="mail", kind="question", options=("yes", "dark mode", "Always allow"))
    assert ("anything else" in body, labels) == (True, {1: "yes", 2: "dark mode"})


def test_button_of_a_multiple_choice_question_says_that_it_chooses_only_one():
    assert compose(kind="question", options=("Red", "Blue"), is_multi_select=True).labels == {
        1: "Only Red",
        2: "Only Blue",
    }
