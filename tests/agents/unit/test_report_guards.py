"""Names, JSON, waits, keys and pushes mean the agent or action that the user means, and claim only what is known."""

import json

import pytest

from sot_tui.agents.report import ERROR, REPORT, StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.sessions.usage import RateLimitWindow, SessionUsage
from sot_tui.comm.home import CommHome
from sot_tui.fleet import as_json, labels, usage
from sot_tui.fleet.queries.agent_names import resolve_agent
from sot_tui.fleet.queries.turn_progress import check_whether_turn_has_ended
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.reviews import AgentReview
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values import Continuation, PromptQueue
from sot_tui.keys import names
from sot_tui.keys.contexts import KeyContext
from sot_tui.keys.keymap import Keymap
from sot_tui.notify import text, transcript
from tests.support.fake_system import JumpingClock
from tests.support.screens.fleets import NOW, agents, entry, fleet
from tests.support.screens.scenes import Scene

pytestmark = pytest.mark.guard


def answer(**fields):
    return json.dumps({"uuid": "a", "message": {"role": "assistant", "content": []}} | fields).encode() + b"\n"


@pytest.mark.shorten(transcript, LINE_BYTES=100)
@pytest.mark.parametrize(
    ("data", "turn"),
    [
        (answer(), "a"),
        (answer(padding="x" * 100), ""),
        (answer(padding="x" * 100).strip(), ""),
        (answer() + b'{"type": "\xff"}\n', ""),
        (answer(uuid="a\x1b"), ""),
    ],
    ids=["whole", "huge line", "huge last line", "broken bytes", "invalid id"],
)
def test_transcript_when_it_is_not_as_expected_then_no_turn_is_named(tmp_path, data, turn):
    (path := tmp_path / "log").write_bytes(data)
    assert transcript.scan_transcript(CommHome(str(tmp_path), clock=JumpingClock()), str(path)).completion_id == turn


def test_push_when_its_text_is_json_then_none_of_it_is_shown():
    assert not text.strip_markdown('["a](b)", "token"]')


def test_keys_that_type_or_depend_on_the_layout_are_not_taken_for_actions():
    keymap = Keymap({(KeyContext.EVERYWHERE, "command_palette"): ("x",)})
    assert keymap.translate_to_default_key("x", KeyContext.PROMPT, in_text_field=True) == "x"
    with pytest.raises(names.UnknownKeyError, match="layout"):
        names.parse_key("shift+1")


def test_name_when_it_is_an_address_then_it_means_that_agent():
    shown = fleet(agents=agents({"api": entry(root="/a/api"), "api-box": entry(root="/b/api")}))
    assert labels.display_name(shown, resolve_agent(shown, UserMarks(), "api")) == "api"


def test_usage_when_it_is_high_then_it_is_highlighted():
    session = Session("claude", "a", usage=SessionUsage(windows=(RateLimitWindow(300, 90, NOW + 60, NOW),)))
    assert usage.format_top_bar_usage(fleet(sessions={"a": session}), NOW)[1]


def test_json_gives_no_address_or_review_to_an_agent_that_has_none():
    listed = agents({"far": entry(host="laptop", root="/src/api")})
    shown = Scene({"api": "? make"}).fleet._replace(agents=listed)
    far = get_roster(shown).find("far")
    shown = shown._replace(reviews={far.work_folder: AgentReview("1", "done")})
    assert as_json.serialize_agent(shown, far, NOW)["review"] is None
    assert [need["handle"] for need in as_json.serialize_fleet(shown, NOW)["needs_you"]] == [None]


def test_wait_ends_when_nobody_is_there_but_not_at_an_error_that_will_be_retried():
    def wait(shown, key):
        agent = get_roster(shown).find(key)
        return check_whether_turn_has_ended(shown, agent, NOW, turn_is_due=False, awaits_reply=False).outcome

    assert wait(fleet(agents=agents({"operator-box": entry(seen=90_000)})), "operator-box") == "ended"
    shown = Scene({"api": "o"}).fleet
    shown = shown._replace(rows={"api": shown.rows["api"]._replace(report=StatusReport(ERROR, "Busy", REPORT, NOW))})
    retrying = shown._replace(queues={"row:api": PromptQueue(continuation=Continuation(NOW + 60))})
    assert [wait(shown, "api-box"), wait(retrying, "api-box")] == ["failed", None]
