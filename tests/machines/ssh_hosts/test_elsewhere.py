"""The nav over boxes: a row of another box on the screen of this one, in a real terminal."""

import shlex
import signal
from collections.abc import Iterator

import pytest

from tests.machines.ssh_hosts.virtual_network import VirtualHost, VirtualNetwork
from tests.support.e2e.terminal import Terminal
from tests.support.polling import until

pytestmark = pytest.mark.e2e

TOPOLOGY = """
hub = "hub"
[host.hub]
daemon = true
[host.wing]
daemon = true
"""


@pytest.fixture
def boxes(network: VirtualNetwork) -> tuple[VirtualHost, VirtualHost]:
    """Return a hub and a guest on its comm home; the guest has no daemon yet."""
    hub, wing = network.make("hub", "wing", sharing=("wing",))
    for box in (hub, wing):
        box.topology(TOPOLOGY)
    hub.daemon()
    hub.join("api")
    return hub, wing


@pytest.fixture
def dashboard(boxes: tuple[VirtualHost, VirtualHost]) -> Iterator[Terminal]:
    """Return the dashboard on the hub."""
    hub, _ = boxes
    variables = [f"{name}={value}" for name, value in hub.env.items()]
    inside = shlex.join(hub.nsenter_command("env", "-C", str(hub.project), *variables))
    terminal = Terminal(hub.folder, 100, 30, inside=inside)
    terminal.until(lambda: terminal.has_text("@api-hub"), "the handles are there")
    yield terminal
    terminal.close()


def state(box: VirtualHost, handle: str) -> object:
    return box.read_registry()["agents"][handle].get("state")


def select(dashboard: Terminal, handle: str) -> None:
    """Select the line of a handle, by the filter."""
    dashboard.send(f"/{handle}\r")
    dashboard.wait_for_text(f"@{handle}")
    dashboard.press("Escape")
    dashboard.wait_for_text_gone("esc shows all")


def test_viewing_a_row_of_another_machine_asks_that_machine_to_clear_its_done(
    boxes: tuple[VirtualHost, VirtualHost], dashboard: Terminal
) -> None:
    hub, wing = boxes
    daemon = wing.daemon()
    row = wing.start_row("shop")
    wing.type(row, "sot-tui status done built; echo over there $((40 + 2))")
    until(lambda: state(hub, "shop-wing") == "done", "it is done")
    dashboard.wait_for_text("✓ shop@wing built")
    dashboard.wait_for_text("Nobody needs you")
    select(dashboard, "shop-wing")
    dashboard.press("Enter")
    dashboard.until(lambda: dashboard.has_text("@shop-wing on wing read-only"), "it is shown")
    dashboard.until(lambda: dashboard.has_text("over there 42"), "what it shows is here")
    until(lambda: state(hub, "shop-wing") == "idle", "its box has cleared the done")
    wing.type(row, "echo and now $((50 + 1))")
    dashboard.until(lambda: dashboard.has_text("and now 51"), "the picture follows")
    dashboard.press("Escape")

    wing.type(row, "sot-tui status done again")
    until(lambda: state(hub, "shop-wing") == "done", "it is done again")
    dashboard.until(lambda: dashboard.has_text("✓ shop@wing again"), "and so it says")
    dashboard.press("d")
    dashboard.until(lambda: dashboard.has_text("to mark @shop-wing as seen"), "it was asked")
    until(lambda: state(hub, "shop-wing") == "idle", "and has done so")

    wing.type(row, "sot-tui status done at last")
    until(lambda: state(hub, "shop-wing") == "done", "it is done once more")
    wing.signal(daemon, signal.SIGSTOP)
    dashboard.press("Enter")
    dashboard.until(lambda: dashboard.has_text("the daemon on wing did not answer at ssh:wing"), "it is silent")
    dashboard.press("Escape")
    dashboard.until(lambda: dashboard.has_text("n new agent"), "the nav is back")
    dashboard.press("d")
    dashboard.press("l")
    dashboard.until(lambda: dashboard.has_text("R refresh"), "another key is answered meanwhile")
    dashboard.press("Escape")
    dashboard.until(
        lambda: dashboard.has_text("its machine clears it; the daemon on wing did not answer"), "and so is this"
    )
    assert state(hub, "shop-wing") == "done"
    wing.signal(daemon, signal.SIGCONT)


def test_viewing_a_remote_row_says_that_there_is_no_list_of_machines_to_reach_it(
    boxes: tuple[VirtualHost, VirtualHost], dashboard: Terminal
) -> None:
    hub, wing = boxes
    wing.daemon()
    wing.start_row("ant")
    hub.topology("")
    (hub.folder / "config/sot/hosts.toml").unlink()
    dashboard.until(lambda: dashboard.has_text(" ant "), "it is listed")
    select(dashboard, "ant-wing")
    dashboard.press("Enter")
    dashboard.until(lambda: dashboard.has_text("wing cannot be reached: there is no list of machines"), "that is said")
