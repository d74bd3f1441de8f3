"""Delivery between boxes, from the command of a session to the inbox on the other box, over a real ssh.

Every box is a set of namespaces (`virtual_network.py`). Each result is matched exactly, and the inbox is then read
without the product's code: filed is there once, anything else is not.
"""

import fcntl
import os
import signal
import subprocess
import time
from pathlib import Path
from typing import NamedTuple

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.comm import mounts
from sot_tui.comm.home import CommHome
from tests.machines.ssh_hosts.virtual_network import VirtualHost, VirtualNetwork, send_until_filed
from tests.support.polling import until

pytestmark = pytest.mark.e2e

TOPOLOGY = """
hub = "hub"
[host.hub]
daemon = true
[host.lab]
daemon = true
frontend = true
[host.desk]
daemon = true
frontend = true
"""


class Three(NamedTuple):
    """A hub and two boxes with comm folders of their own, each with one session; `daemons` by the box's name."""

    hub: VirtualHost
    lab: VirtualHost
    desk: VirtualHost
    daemons: dict[str, subprocess.Popen[bytes]]

    def linked(self, *names: str) -> bool:
        """Tell whether exactly these boxes are linked to the hub, as a message to nobody tells it."""
        if self.hub.linked() != set(names):
            return False
        said = self.hub.send("nobody-anywhere", "are you there?")
        missing = {"lab", "desk"} - set(names)
        told = said.partition("; not linked: ")[2]
        return {name.strip() for name in told.split(",") if name.strip()} == missing and "may still" not in said


@pytest.fixture
def three(network: VirtualNetwork) -> Three:
    """Return the three boxes, all daemons up and both links."""
    hub, lab, desk = network.make("hub", "lab", "desk")
    if not mounts.identify_file_locking_system(CommHome(str(lab.comm))).startswith("local "):
        pytest.skip(f"a box files what it is offered on a disk of its own alone, and {lab.folder} lies on none")
    daemons = {}
    for box in (hub, lab, desk):
        box.topology(TOPOLOGY)
        box.join("api")
        daemons[box.name] = box.daemon()
    boxes = Three(hub, lab, desk, daemons)
    until(lambda: hub.linked() == {"lab", "desk"}, "both are linked")
    return boxes


def words_of(box: VirtualHost, handle: str) -> list[str]:
    return [str(line["msg"]) for line in box.inbox(handle)]


def until_the_lab_files(three: Three) -> None:
    send_until_filed(lambda words: three.hub.send("api-lab", words), lambda: words_of(three.lab, "api-lab"))


def is_awaited(lock: int) -> bool:
    waiter = f":{os.fstat(lock).st_ino} 0 EOF"
    return any("->" in line and waiter in line for line in Path("/proc/locks").read_text().splitlines())


def test_send_to_a_linked_machine_puts_the_line_in_its_inbox_once(three: Three) -> None:
    hub, lab, desk, _ = three
    for sender, receiver in ((hub, lab), (lab, hub), (lab, desk), (desk, lab), (hub, desk), (desk, hub)):
        handle = f"api-{receiver.name}"
        body = f"from {sender.name}: ‘two\nlines’ \u202e"
        assert sender.send(handle, body) == f"filed -> @{handle}"
        lines = [line for line in receiver.inbox(handle) if line["msg"] == body]
        assert [(line["from"], line["to"], line["repo"]) for line in lines] == [
            (f"api-{sender.name}", handle, "daemon")
        ]
        for box in {hub, lab, desk} - {receiver}:
            assert not box.inbox(handle)


def check_an_unknown_handle(three: Three) -> None:
    for box in three[:3]:
        assert box.send("ghost-moon", "hi") == "FAILED -> @ghost-moon: no box knows that handle: ghost-moon"
        assert box.send("a/b", "hi").startswith("FAILED -> @a/b: not a handle")


def test_send_names_a_machine_that_should_be_linked_but_is_not(three: Three) -> None:
    three.desk.signal(three.daemons["desk"], signal.SIGKILL)
    until(lambda: three.linked("lab"), "the desk is not linked any more")
    nobody = "FAILED -> @ghost-moon: no linked box knows that handle: ghost-moon; not linked: desk"
    assert three.hub.send("ghost-moon", "hi") == nobody
    assert three.lab.send("ghost-moon", "hi") == nobody
    assert three.lab.send("api-hub", "still") == "filed -> @api-hub"
    three.desk.daemon()
    until(lambda: three.linked("lab", "desk"), "the desk is linked again")
    assert three.hub.send("api-desk", "back") == "filed -> @api-desk"
    assert words_of(three.desk, "api-desk") == ["back"]


def check_a_session_that_is_not_live(three: Three) -> None:
    agents = three.lab.read_registry()["agents"]
    agents["api-lab"]["last_seen"] = format_timestamp(time.time() - 700)
    three.lab.write_agents(agents)
    assert three.hub.send("api-lab", "hi") == "FAILED -> @api-lab: no live session holds @api-lab"
    assert not three.lab.inbox("api-lab")


def check_a_handle_of_another_host(three: Three) -> None:
    """RT2-06: a linked daemon files only for handles registered to its own host; the rest get `not_here`."""
    three.lab.add_remote_entry("web-moon", "moon")
    assert three.hub.send("web-moon", "hi") == "FAILED -> @web-moon: no box knows that handle: web-moon"
    assert not three.lab.inbox("web-moon")


def check_a_locked_inbox_holds_up_no_other(
    three: Three,
) -> None:
    three.lab.add_remote_entry("free-lab", "lab")
    lock = os.open(three.lab.comm / "inbox" / "api-lab.lock", os.O_RDWR | os.O_CREAT, 0o600)
    fcntl.flock(lock, fcntl.LOCK_EX)
    held = three.hub.start("sot-tui", "send", "@api-lab", "held", stdout=-1, stderr=-1)
    until(lambda: is_awaited(lock), "the offer waits for the lock")
    assert three.hub.query("comm.file", **{"from": "api-hub", "to": "free-lab", "text": "passes"}) == {"ok": True}
    assert held.poll() is None, "the other answer came first"
    out, err = held.communicate(timeout=60)
    assert (out + err).decode().strip() == (
        "FAILED -> @api-lab: the inbox lock for @api-lab was held for 2s — nothing was appended"
    )
    os.close(lock)
    assert not three.lab.inbox("api-lab")
    assert words_of(three.lab, "free-lab") == ["passes"]


def test_send_to_a_frozen_daemon_over_ssh_may_still_be_filed_and_arrives_at_most_once(
    three: Three,
) -> None:
    """The named exception: what was offered may lie in the inbox though its sender was told of no answer."""
    three.lab.signal(three.daemons["lab"], signal.SIGSTOP)
    said = three.hub.send("api-lab", "late")
    assert said == "FAILED -> @api-lab: the daemon on lab did not answer within 3s; @api-lab may still be filed"
    assert three.hub.send("api-desk", "fine") == "filed -> @api-desk"
    three.lab.signal(three.daemons["lab"], signal.SIGCONT)
    until_the_lab_files(three)
    assert words_of(three.lab, "api-lab").count("late") <= 1


def test_send_over_a_cut_cable_says_may_still_be_filed_and_files_nothing(network: VirtualNetwork, three: Three) -> None:
    network.disconnect(three.lab)
    said = three.hub.send("api-lab", "nobody hears this")
    assert said == "FAILED -> @api-lab: the daemon on lab did not answer within 3s; @api-lab may still be filed"
    assert not three.lab.inbox("api-lab")
    assert three.hub.send("api-desk", "fine") == "filed -> @api-desk"
    network.reconnect(three.lab)
    until_the_lab_files(three)


def test_link_and_mail_come_back_after_the_ssh_of_the_link_is_killed(three: Three) -> None:
    three.lab.kill_ssh(three.daemons["lab"])
    until(lambda: three.linked("lab", "desk"), "it is linked again")
    assert three.hub.send("api-lab", "after") == "filed -> @api-lab"
    assert words_of(three.lab, "api-lab") == ["after"]


def test_send_cut_off_during_an_offer_may_still_be_filed_and_arrives_at_most_once(
    three: Three,
) -> None:
    """The offer waits for the inbox lock over there when the link ends: nobody can tell, and nothing is doubled."""
    lock = os.open(three.lab.comm / "inbox" / "api-lab.lock", os.O_RDWR | os.O_CREAT, 0o600)
    fcntl.flock(lock, fcntl.LOCK_EX)
    asked = three.hub.start("sot-tui", "send", "@api-lab", "cut off", stdout=-1, stderr=-1)
    until(lambda: is_awaited(lock), "the offer waits for the lock")
    three.lab.kill_ssh(three.daemons["lab"])
    out, err = asked.communicate(timeout=60)
    said = (out + err).decode().strip()
    assert said == "FAILED -> @api-lab: the daemon on lab did not answer within 3s; @api-lab may still be filed"
    os.close(lock)
    until_the_lab_files(three)
    assert words_of(three.lab, "api-lab").count("cut off") <= 1


HELLO = (
    b'{"v":1,"id":1,"kind":"req","op":"hello","payload":{"client_id":"sot-comm","last_seen_revision":0,"protocol":3,'
    b'"app_version":"comm","host":"%s","os_user":"uid:%d","role":"cli","name":"api-%s"}}\n'
)
FILE = (
    b'{"v":1,"id":1,"kind":"req","op":"comm.file","payload":{"from":"api-%s","to":"%s","text":"by its own bytes",'
    b'"broadcast":false}}\n'
)


def test_bridge_carries_the_bytes_of_the_reference_client_to_the_hub_and_the_link(three: Three) -> None:
    for receiver in ("api-hub", "api-desk", "ghost-moon"):
        check_bridges(three, receiver)


def check_bridges(three: Three, receiver: str) -> None:
    """Both lines in one burst, both with id 1, the input kept open; once on the hub, once from a linked box by ssh."""
    for box, command in (
        (three.hub, ("sotd", "stdio-bridge")),
        (three.lab, ("ssh", "-T", "-o", "BatchMode=yes", "hub", "sotd stdio-bridge")),
    ):
        name = box.name.encode()
        bridge = box.start(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert bridge.stdin is not None
        assert bridge.stdout is not None
        bridge.stdin.write(HELLO % (name, os.geteuid(), name) + FILE % (name, receiver.encode()))
        bridge.stdin.flush()
        lines = iter(bridge.stdout.readline, b"")
        answer = next(line for line in lines if b'"op":"comm.file"' in line)
        if receiver == "ghost-moon":
            assert answer.endswith(b'"payload":{"error":"no box knows that handle: ghost-moon","code":"not_here"}}\n')
        else:
            assert answer == b'{"v":1,"id":1,"kind":"res","op":"comm.file","payload":{"ok":true}}\n'
        bridge.stdin.close()
        assert bridge.wait(timeout=60) == 0
        bridge.stdout.close()
    boxes = {f"api-{box.name}": box for box in three[:3]}
    if receiver in boxes:
        assert words_of(boxes[receiver], receiver) == ["by its own bytes"] * 2


def test_send_fails_while_the_hub_is_gone_and_the_links_return_with_it(three: Three) -> None:
    hub, lab, desk, daemons = three
    hub.signal(daemons["hub"], signal.SIGKILL)
    daemons["hub"].wait()
    said = lab.send("api-desk", "lost?")
    assert said.startswith("FAILED -> @api-desk: "), said
    assert not desk.inbox("api-desk")
    assert lab.send("api-lab", "at home") == "filed -> @api-lab", "what is at home needs no hub"
    hub.daemon()
    until(lambda: three.linked("lab", "desk"), "both are linked again")
    assert lab.send("api-desk", "back") == "filed -> @api-desk"
    assert words_of(desk, "api-desk") == ["back"]


def test_refusal_says_why_no_machine_can_file_a_message(three: Three) -> None:
    check_an_unknown_handle(three)
    check_a_handle_of_another_host(three)
    check_a_locked_inbox_holds_up_no_other(three)
    check_a_session_that_is_not_live(three)
