"""An agent that the user has started waits while another owes it an answer."""

from pathlib import Path

import pytest

from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.base.clock import format_timestamp
from sot_tui.comm.frames import encode_frame
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import AttentionReason, get_reason_agent_needs_user
from sot_tui.fleet.status.peer_mail import read_peer_mail
from sot_tui.fleet.values.mail import MAIL_SECS, InboxSummary, PeerQuestion
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.states import State
from tests.lifecycle.test_waits import ENTRY
from tests.planned.stand_ins import FINISHED, NOW, make_fleet

ASKER = ENTRY.replace(state=State.DONE, is_done=True)
PEER = RegistryEntry("review", "box", last_seen=format_timestamp(NOW))
ASKED = {"review": InboxSummary(asked=(PeerQuestion("0123abcd", "tax", "review", "Is it right?", FINISHED - 5),))}


def make_pair(peer=PEER, **changes):
    return make_fleet(**{"registry_entries": {"tax": ASKER, "review": peer}, "mail": ASKED} | changes)


def read(fleet, now=NOW):
    agent = get_roster(fleet).at_address("tax")
    need = get_reason_agent_needs_user(fleet, agent, now)
    return agent.status(now).state, need and need.why


WAITS = (State.WAITING, None)
HAS_FINISHED = (State.DONE, AttentionReason.DONE)


@pytest.mark.parametrize("check", [None, {}], ids=["without work", "with checked work"])
@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        pytest.param({}, WAITS, id="open"),
        pytest.param({"mail": {}}, HAS_FINISHED, id="closed"),
        pytest.param({"peer": PEER.replace(last_seen=format_timestamp(NOW - 9000))}, HAS_FINISHED, id="offline"),
        pytest.param({"session_links": {"review": HandleSessionLink(gone=True)}}, HAS_FINISHED, id="ended"),
        pytest.param({"session": {"prompted_at": FINISHED - 2}}, HAS_FINISHED, id="prompted since"),
    ],
)
def test_asker_waits_while_a_live_peer_can_answer(changes, expected, check):
    assert read(make_pair(check=check, **changes)) == expected


def test_wait_follows_the_peers_heartbeat():
    fleet = make_pair(check=None)
    later = NOW + fleet.live_secs + 1
    assert read(fleet) == WAITS
    assert read(fleet, later) == HAS_FINISHED
    entries = {**fleet.registry_entries, "review": PEER.replace(last_seen=format_timestamp(later))}
    assert read(fleet.replace(registry_entries=entries), later) == WAITS


@pytest.mark.parametrize(
    ("text", "expected"), [("[answer 0123abcd] Yes", WAITS), ("[unanswered 0123abcd] no", WAITS), ("Hi", HAS_FINISHED)]
)
def test_asker_does_not_finish_just_before_the_reply_wakes_it(text, expected):
    home = get_current_comm_home()
    inbox = Path(home.inbox_path("tax"))
    inbox.parent.mkdir(parents=True)
    inbox.write_bytes(encode_frame("review", "tax", "shop", text, format_timestamp(NOW)))
    fleet = make_pair(check=None, mail={"tax": read_peer_mail(home, "tax", InboxSummary(unread=1))})
    assert read(fleet) == expected
    assert read(fleet, NOW + MAIL_SECS) == HAS_FINISHED
