"""When and by which way a session is told of mail, and that a batch is told once."""

import pytest

from sot_tui.agents.report import StatusReport
from sot_tui.agents.sessions.session import BY_QUEUE, BY_SERVER, BY_SIGNAL_FILE, INTERRUPTED, Session
from sot_tui.base.disk import Disk
from sot_tui.comm import notice_claims
from sot_tui.comm.home import get_current_comm_home
from sot_tui.comm.inbox import UnreadCount
from sot_tui.fleet import explanation, notice_policy
from sot_tui.fleet.roster import get_roster
from tests.support.screens.fleets import NOW, fleet_with_rows

BATCH = UnreadCount(2, 5, newest=5)


@pytest.mark.parametrize(
    ("agent", "report", "in_turn", "rests"),
    [
        ("claude", StatusReport("idle"), False, True),
        ("claude", StatusReport("idle"), True, False),  # after an Esc
        ("claude", StatusReport("working"), False, True),  # only a sub-agent works
        ("claude", StatusReport("blocked"), False, False),
        ("codex", StatusReport("idle"), False, True),
        ("codex", StatusReport("error"), False, True),
        ("codex", StatusReport("working"), False, False),
        ("codex", StatusReport("idle", kind=INTERRUPTED), False, False),
        ("copilot", StatusReport(), False, False),
    ],
)
def test_session_is_at_rest_after_its_main_turn_ended_by_itself(agent, report, in_turn, rests):
    assert notice_policy.can_notice_start_turn(Session(agent, "s", report=report), in_turn=in_turn) is rests


@pytest.mark.parametrize(
    ("handle", "agent", "door", "way"),
    [
        ("MyRepo-box", "claude", "", "a line typed into its terminal"),
        (
            "MyRepo-box",
            "claude",
            BY_SIGNAL_FILE,
            "a line typed into its terminal; a hook is used if your draft is in the way",
        ),
        ("Docs-box", "claude", BY_SIGNAL_FILE, "a hook"),
        ("Docs-box", "codex", BY_SERVER, "its server"),
        ("Docs-box", "codex", BY_QUEUE, "codex queue"),
        ("Docs-box", "gemini", "", "its hooks"),
        ("Docs-box", "opencode", "", ""),
    ],
)
def test_typing_into_the_terminal_is_preferred_to_the_notice_channel_of_the_agent(handle, agent, door, way):
    one = fleet_with_rows().registry_entries[handle]
    fleet = fleet_with_rows(
        sessions={f"row:{one.workspace_id}" if one.workspace_id else handle: Session(agent, "s", channel=door)}
    )
    assert (
        dict(explanation.explain_agent_state(fleet, get_roster(fleet).find(handle), NOW))
        .get("alerted by", "")
        .partition(",")[0]
        == way
    )
    assert (handle in notice_policy.find_sessions_with_channel(fleet)) is bool(door)


@pytest.mark.parametrize(
    ("count", "news"),
    [(BATCH, False), (UnreadCount(0, 6), False), (UnreadCount(2, 6, newest=5), False),
        (UnreadCount(3, 6, newest=6), True),
     (UnreadCount(1, 1, newest=1), True)],
    ids=["the same", "read", "a line for another", "one more", "cut back"],
)  # fmt: skip
def test_only_newer_mail_can_be_claimed_after_a_batch_was_announced(count, news):
    home = get_current_comm_home()
    assert notice_claims.try_claim(home, "s", BATCH)
    assert notice_claims.try_claim(home, "s", count) is news
    notice_claims.release_claim(home, "s")
    assert notice_claims.try_claim(home, "s", BATCH)


@pytest.mark.parametrize("step", [1, 2, 3, 4])
def test_one_of_two_rival_claims_announces_the_mail_however_they_interleave(step):
    home = get_current_comm_home()
    steps = []
    claims = []

    def rival():
        steps.append(None)
        if len(steps) == step:
            claims.append(notice_claims.try_claim(home, "s", BATCH))

    class Raced(Disk):
        def open(self, *words, **more):
            rival()
            return super().open(*words, **more)

        def lock(self, *words):
            rival()
            return super().lock(*words)

    claims.append(notice_claims.try_claim(home.replace(disk=Raced()), "s", BATCH))
    assert sorted(claims) == [False, True]
