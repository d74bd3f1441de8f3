"""A comm home that two boxes share: the hub's record binds it, and a guest's mail goes through the hub.

The home lies on a file system whose lock nobody knows (RT1-07, `none@<machine-id>`), mounted on both boxes; the guest
reaches the hub by a socket that a real ssh carries.
"""

import signal
import subprocess
import time
from pathlib import Path
from typing import NamedTuple

import pytest

from sot_tui.base.clock import format_timestamp
from tests.machines.ssh_hosts.virtual_network import VirtualHost, VirtualNetwork, send_until_filed
from tests.support.oracles import file_version
from tests.support.polling import until

pytestmark = [pytest.mark.e2e, pytest.mark.mail]

TOPOLOGY = """
hub = "hub"
[host.hub]
daemon = true
[host.wing]
daemon = true
[host.lab]
daemon = true
frontend = true
"""


class Sharing(NamedTuple):
    """A hub, a guest on its folder, and a box with a folder of its own."""

    hub: VirtualHost
    wing: VirtualHost
    lab: VirtualHost
    daemons: dict[str, subprocess.Popen[bytes]]

    @property
    def record(self) -> Path:
        """Where the machine finds the record of the lock manager."""
        return self.hub.path(self.hub.comm / "inbox-lock-manager")

    def tunnel(self) -> subprocess.Popen[bytes]:
        """Carry the hub's socket to where a guest looks for it."""
        there = f"{self.hub.env['XDG_RUNTIME_DIR']}/sot/sessions/sot.sock"
        here = _relay(self.wing)
        tunnel = self.wing.start("ssh", "-N", "-o", "BatchMode=yes", "-L", f"{here}:{there}", "hub")
        until(self.wing.path(here).exists, "the socket is carried")
        return tunnel

    def machine(self, box: VirtualHost) -> str:
        return (box.folder / "machine-id").read_text(encoding="ascii").strip()


def _relay(box: VirtualHost) -> str:
    return f"{box.env['XDG_RUNTIME_DIR']}/sot-relay.sock"


@pytest.fixture
def sharing(network: VirtualNetwork) -> Sharing:
    """Return the boxes; the daemons of hub and guest are up, the guest's way to the hub stands (`tunnel`)."""
    hub, wing, lab = network.make("hub", "wing", "lab", sharing=("wing",))
    daemons = {}
    for box in (hub, wing):
        box.topology(TOPOLOGY)
        daemons[box.name] = box.daemon()
        box.join("api")
    boxes = Sharing(hub, wing, lab, daemons)
    daemons["tunnel"] = boxes.tunnel()
    return boxes


def words_of(box: VirtualHost, handle: str) -> list[str]:
    return [str(line["msg"]) for line in box.inbox(handle)]


def test_hub_writes_its_own_record_at_start_and_a_guest_leaves_it_alone(sharing: Sharing) -> None:
    machine = sharing.machine(sharing.hub)
    assert sharing.record.read_text(encoding="ascii") == f"none@{machine}\n{machine}\n"
    before = file_version(sharing.record)
    sharing.wing.signal(sharing.daemons["wing"], signal.SIGKILL)
    sharing.daemons["wing"].wait()
    sharing.wing.daemon()
    assert file_version(sharing.record) == before


def test_hub_files_a_message_from_the_guest_once(sharing: Sharing) -> None:
    assert sharing.wing.send("api-hub", "across") == "filed -> @api-hub"
    assert sharing.wing.send("api-wing", "to oneself") == "filed -> @api-wing"
    assert sharing.hub.send("api-wing", "by itself") == "filed -> @api-wing"
    assert [(line["repo"], line["msg"]) for line in sharing.hub.inbox("api-hub")] == [("daemon", "across")]
    assert [(line["repo"], line["msg"]) for line in sharing.hub.inbox("api-wing")] == [
        ("daemon", "to oneself"),
        ("api", "by itself"),
    ]


def test_guest_without_a_route_to_the_hub_says_so_and_appends_nothing(sharing: Sharing) -> None:
    sharing.wing.signal(sharing.daemons["tunnel"], signal.SIGKILL)
    sharing.daemons["tunnel"].wait()
    relay = _relay(sharing.wing)
    said = sharing.wing.send("api-hub", "lost?")
    assert said.startswith(f"FAILED -> @api-hub: the hub did not answer at unix:{relay}: "), said
    assert not sharing.hub.inbox("api-hub")
    sharing.wing.run("rm", "-f", relay)
    sharing.tunnel()
    assert sharing.wing.send("api-hub", "found") == "filed -> @api-hub"
    assert words_of(sharing.hub, "api-hub") == ["found"]


def check_an_unreadable_list_of_boxes(sharing: Sharing) -> None:
    sharing.wing.topology("hub = 7\n")
    said = sharing.wing.send("api-hub", "hi")
    assert said.startswith("FAILED -> @api-hub: this box's hosts.toml cannot be read, so it names no hub: "), said
    assert not sharing.hub.inbox("api-hub")


def test_hub_refuses_both_senders_and_names_the_recovery_for_a_record_of_another_machine(
    sharing: Sharing,
) -> None:
    sharing.record.write_text("none@feed\nfeed\n", encoding="ascii")
    own = f"none@{sharing.machine(sharing.hub)}"
    record = f"{sharing.hub.comm}/inbox-lock-manager"
    why = (
        "the inbox lock record names none@feed, written by machine feed, a different lock manager from this hub's "
        f"{own}: stop every daemon on this comm folder, delete {record}, then start the hub"
    )
    for box in (sharing.hub, sharing.wing):
        assert box.send("api-hub", "hi") == f"FAILED -> @api-hub: {why}"
    assert not sharing.hub.inbox("api-hub")
    sharing.hub.signal(sharing.daemons["hub"], signal.SIGTERM)
    sharing.daemons["hub"].wait(timeout=60)
    sharing.hub.daemon()
    assert sharing.record.read_text(encoding="ascii") == "none@feed\nfeed\n", "another machine's record is left"


def test_guest_says_that_a_frozen_hub_did_not_answer(sharing: Sharing) -> None:
    sharing.hub.signal(sharing.daemons["hub"], signal.SIGSTOP)
    said = sharing.wing.send("api-hub", "hi")
    assert said.startswith("FAILED -> @api-hub: the hub did not answer at unix:"), said
    sharing.hub.signal(sharing.daemons["hub"], signal.SIGCONT)
    send_until_filed(lambda words: sharing.wing.send("api-hub", words), lambda: words_of(sharing.hub, "api-hub"))
    assert words_of(sharing.hub, "api-hub").count("hi") <= 1


def check_a_stale_session(sharing: Sharing) -> None:
    agents = sharing.hub.read_registry()["agents"]
    agents["api-hub"]["last_seen"] = format_timestamp(time.time() - 700)
    sharing.hub.write_agents(agents)
    assert sharing.wing.send("api-hub", "hi") == "FAILED -> @api-hub: no live session holds @api-hub"


def check_from_a_linked_box(sharing: Sharing) -> None:
    assert sharing.lab.send("api-wing", "from afar") == "filed -> @api-wing"
    assert words_of(sharing.hub, "api-wing") == ["from afar"]


def check_to_a_linked_box(sharing: Sharing) -> None:
    until(lambda: "lab" in sharing.hub.linked(), "the lab is linked")
    assert sharing.wing.send("api-lab", "to afar") == "filed -> @api-lab"
    assert words_of(sharing.lab, "api-lab") == ["to afar"]


@pytest.mark.parametrize("rounds", [1, pytest.param(5, marks=pytest.mark.torture)])
def test_one_of_two_racing_daemons_writes_the_record_and_the_other_refuses(
    network: VirtualNetwork, rounds: int
) -> None:
    """RT1-14: both believe they are the hub, and the exclusive create lets just one win."""
    hub, wing = network.make("hub", "wing", sharing=("wing",))
    for _ in range(rounds):
        outs = [box.start("sotd", "run", stdout=-1, stderr=-2) for box in (hub, wing)]
        record = hub.path(hub.comm / "inbox-lock-manager")
        until(record.exists, "the record is written")
        for box in (hub, wing):
            until(box.path(f"{box.env['XDG_RUNTIME_DIR']}/sot/sessions/sot.sock").exists, "it serves")
            box.join("api")
        lines = record.read_text(encoding="ascii").splitlines()
        ids = {box.name: (box.folder / "machine-id").read_text(encoding="ascii").strip() for box in (hub, wing)}
        assert lines in [[f"none@{machine}", machine] for machine in ids.values()]
        winner, loser = (hub, wing) if lines[1] == ids["hub"] else (wing, hub)
        assert winner.send(f"api-{winner.name}", "hi") == f"filed -> @api-{winner.name}"
        assert loser.send(f"api-{loser.name}", "hi").startswith(
            f"FAILED -> @api-{loser.name}: the inbox lock record names {lines[0]}, written by machine {lines[1]}, a"
            " different lock manager from this hub's "
        )
        for box, process in zip((hub, wing), outs, strict=True):
            box.signal(process, signal.SIGTERM)
            process.communicate(timeout=60)
        record.unlink()


def test_hub_relays_mail_between_the_guest_and_a_linked_machine(sharing: Sharing) -> None:
    sharing.lab.topology(TOPOLOGY)
    sharing.lab.daemon()
    sharing.lab.join("api")
    check_from_a_linked_box(sharing)
    check_to_a_linked_box(sharing)


def test_guest_reports_a_stale_session_or_that_no_hub_is_named(sharing: Sharing) -> None:
    check_an_unreadable_list_of_boxes(sharing)
    sharing.wing.topology(TOPOLOGY)
    check_a_stale_session(sharing)
