"""Which boxes link to the hub, and which ones it expects, judged from the list of boxes alone."""

import pytest

from sot_tui.client import links
from sot_tui.client.endpoints import SshEndpoint
from sot_tui.client.topology import MachineConfig, MachineTopology, NoRouteToMachine

BOXES = MachineTopology(
    "hub",
    {
        "hub": MachineConfig(daemon=True, frontend=True),
        "lab": MachineConfig(daemon=True, frontend=True),
        "wing": MachineConfig(daemon=True),
        "desk": MachineConfig(frontend=True),
    },
)


@pytest.mark.parametrize(
    ("host", "where"),
    [("lab", SshEndpoint("hub", "")), ("desk", SshEndpoint("hub", "")), ("hub", None), ("wing", None), ("moon", None)],
)
def test_only_a_frontend_other_than_the_hub_holds_a_link(host: str, where: SshEndpoint | None) -> None:
    assert links.find_hub_link_endpoint(BOXES, host) == where


def test_missing_or_unusable_machine_list_gives_no_link_to_a_hub() -> None:
    assert links.find_hub_link_endpoint(None, "lab") is None
    assert links.find_hub_link_endpoint(NoRouteToMachine("it names no hub"), "lab") is None


@pytest.mark.parametrize(
    ("linked", "missing"),
    [((), ("lab", "desk")), (("LAB",), ("desk",)), (("desk", "lab", "moon"), ()), (("wing",), ("lab", "desk"))],
)
def test_unlinked_frontends_are_named_in_the_order_of_the_list(
    linked: tuple[str, ...], missing: tuple[str, ...]
) -> None:
    """RT2-05: the hub expects a link from every other frontend in hosts.toml."""
    assert links.find_unlinked_machines(BOXES, "hub", linked) == missing


def test_daemon_that_is_not_the_listed_hub_expects_no_links() -> None:
    assert links.find_unlinked_machines(BOXES, "lab", ()) == ()
    assert links.find_unlinked_machines(None, "hub", ()) == ()
    assert links.find_unlinked_machines(NoRouteToMachine("it names no hub"), "hub", ()) == ()


def test_combined_answer_has_no_control_bytes_from_a_links_name() -> None:
    said = links.combine_link_responses("h", [links.LinkDeliveryTimedOut("lab\n\x1b[2J" + "x" * 1000)], 2.5, ())
    assert isinstance(said, links.LinkDeliveryRefused)
    assert said.message.isprintable()
    assert said.message.endswith("… did not answer within 2.5s; @h may still be filed")


@pytest.mark.parametrize(
    ("before", "lasted_s", "pause"),
    [(0.0, 0.0, 1.0), (1.0, 0.0, 2.0), (8.0, 59.9, 16.0), (8.0, 60.0, 1.0), (16.0, 0.0, 30.0), (30.0, 1.0, 30.0)],
)
def test_reconnect_pause_doubles_unless_the_link_had_lasted_a_minute(
    before: float, lasted_s: float, pause: float
) -> None:
    """The retry delay doubles from 1 s to 30 s, and resets once a link has lasted 60 s."""
    assert links.next_reconnect_delay(before, lasted_s) == pause


def test_only_the_start_of_a_refusal_that_fills_a_frame_is_passed_on() -> None:
    """They end on a terminal, or in what an agent reads."""
    found = links.parse_link_response({"error": "no " * 300_000, "code": "file_failed"})
    assert isinstance(found, links.LinkDeliveryRefused)
    assert found.message == ("no " * 300_000)[: links.MAX_MESSAGE_CHARS]


@pytest.mark.parametrize(
    ("host", "said"),
    [("lab", links.ExpectedHubLinks("hub")), ("hub", links.ExpectedHubLinks("", ("lab", "desk"))), ("wing", None)],
)
def test_machine_expects_its_own_link_or_incoming_links_or_none(host: str, said: links.ExpectedHubLinks | None) -> None:
    assert links.find_expected_hub_links(BOXES, host) == said


@pytest.mark.guard
@pytest.mark.parametrize("payload", [{"why": 1}, {"up": "no"}, {"since_s": "1"}, {"linked": "abc"}, {"missing": [1]}])
def test_link_status_with_a_field_of_the_wrong_type_is_unknown(payload):
    assert links.parse_link_status(payload) is None
