"""What the answers of the linked boxes come to, for any of them in any order; and the pauses of a link that is lost."""

import json
from collections.abc import Sequence

import pytest
from hypothesis import given, strategies as st
from msgspec.structs import asdict, astuple

from sot_tui.client import links
from sot_tui.client.links import LinkDeliveryRefused, LinkDeliveryTimedOut, LinkStatus, MessageDeliveredOverLink

HOSTS = st.sampled_from(["lab", "desk", "wing"])
REFUSALS = st.builds(
    LinkDeliveryRefused,
    st.sampled_from(["not_here", "file_failed", "no_live_session", ""]),
    st.text(min_size=1, max_size=20),
)
ANSWERS = st.lists(
    st.one_of(st.builds(MessageDeliveredOverLink), REFUSALS, st.builds(LinkDeliveryTimedOut, HOSTS)), max_size=8
)
MISSING = st.lists(HOSTS, unique=True, max_size=3)


@given(ANSWERS, MISSING)
def test_any_answers_are_combined_in_the_contracts_order(
    answers: Sequence[MessageDeliveredOverLink | LinkDeliveryRefused | LinkDeliveryTimedOut], missing: list[str]
) -> None:
    """RT2-03: an `ok` beats a real refusal, which beats a timeout, which beats `not_here`.

    Among equals the earliest wins. If nobody knows the handle, the refusal lists any missing links.
    """
    said = links.combine_link_responses("h", answers, 3.0, missing)
    refusals = [one for one in answers if isinstance(one, LinkDeliveryRefused) and one.code != "not_here"]
    silent = [one.host for one in answers if isinstance(one, LinkDeliveryTimedOut)]
    if any(isinstance(one, MessageDeliveredOverLink) for one in answers):
        expected: MessageDeliveredOverLink | LinkDeliveryRefused = MessageDeliveredOverLink()
    elif refusals:
        expected = refusals[0]
    elif silent:
        words = f"the daemon on {silent[0]} did not answer within 3s; @h may still be filed"
        expected = LinkDeliveryRefused("file_failed", words)
    elif missing:
        words = f"no linked box knows that handle: h; not linked: {', '.join(missing)}"
        expected = LinkDeliveryRefused("not_here", words)
    else:
        expected = LinkDeliveryRefused("not_here", "no box knows that handle: h")
    assert said == expected
    assert isinstance(said, type(expected))


JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=8),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(["ok", "error", "code"]), inner),
    max_leaves=6,
)


@given(JSON)
@pytest.mark.guard
def test_only_a_plain_ok_is_read_as_success(payload: object) -> None:
    """Never filed without a box's own ok: whatever stands beside an error, it is a refusal."""
    said = links.parse_link_response(payload)
    is_ok = isinstance(payload, dict) and payload.get("ok") is True and payload.get("error") is None
    assert isinstance(said, MessageDeliveredOverLink) == is_ok
    if isinstance(said, LinkDeliveryRefused):
        assert isinstance(payload, dict)
        assert payload["error"] is not None
        assert said.message
        assert said.code


@given(st.lists(st.floats(0, 200), max_size=12))
def test_reconnect_pause_doubles_to_its_maximum_and_resets_for_any_connection_times(
    lasted: list[float],
) -> None:
    """The pause before reconnecting doubles from 1 s up to 30 s, and resets after a link has held for 60 s."""
    pause = 0.0
    for seconds in lasted:
        before = pause
        pause = links.next_reconnect_delay(pause, seconds)
        assert pause == (1.0 if not before or seconds >= 60 else min(30.0, before * 2))


def test_reconnect_pause_goes_one_two_four_up_to_thirty_if_no_connection_lasts() -> None:
    pauses = [0.0]
    for _ in range(8):
        pauses.append(links.next_reconnect_delay(pauses[-1], 0.0))
    assert pauses[1:] == [1, 2, 4, 8, 16, 30, 30, 30]


@given(
    st.builds(
        LinkStatus,
        st.text(max_size=5),
        st.booleans(),
        st.integers(0, 99),
        st.text(max_size=5),
        st.integers(0, 30),
        st.lists(st.text(max_size=3), max_size=3).map(tuple),
        st.lists(st.text(max_size=3), max_size=3).map(tuple),
    )
)
def test_link_status_survives_a_round_trip(standing: LinkStatus) -> None:
    said = json.loads(json.dumps(asdict(standing)))
    assert links.parse_link_status({**said, "more": 1}) == standing


@given(st.dictionaries(st.sampled_from(LinkStatus.__struct_fields__), JSON) | JSON)
def test_any_link_status_parses_completely_or_not_at_all(said: object) -> None:
    found = links.parse_link_status(said)
    if found is not None:
        assert [type(one) for one in astuple(found)] == [type(one) for one in astuple(LinkStatus())]
