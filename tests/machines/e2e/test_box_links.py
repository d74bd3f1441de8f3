"""Boxes that are linked: real daemons, real commands of sessions, and a script in the place of ssh between them.

The script runs its command in the other box's environment, with that box's home, comm home and runtime folder. Covers
RT2-01 to RT2-07.
"""

import fcntl
import json
import os
import select
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.comm.home import CommHome
from sot_tui.comm.mounts import identify_file_locking_system
from tests.machines.ssh_hosts.virtual_network import send_until_filed
from tests.support.control_client import hello, request
from tests.support.forking import preloaded
from tests.support.polling import read_json_lines, until
from tests.support.programs import build_shebang
from tests.system.e2e.test_sotd import SOTD, asked, heard
from tests.terminals.capsule.process import alive

pytestmark = pytest.mark.e2e

COMMAND = str(Path(sys.executable).with_name("sot-tui"))
BOXES = """\
hub = "hub"
[host.hub]
daemon = true
[host.lab]
daemon = true
frontend = true
"""
SSH = """{shebang}
import json, os, sys
if "-G" in sys.argv:
    sys.exit(255)
target, command = sys.argv[sys.argv.index("--") + 1 :]
fault = "{folder}/" + target + ".fault"
if os.path.exists(fault):
    sys.exit(open(fault).read())
os.execve("/bin/sh", ["sh", "-c", command], json.load(open("{folder}/" + target + ".json")))
"""


class There:
    """A box: folders and an environment of its own, and the commands of the session on it."""

    def __init__(self, folder: Path, name: str) -> None:
        self.name = name
        self.own = folder / name
        self.comm = self.own / "comm"
        self.env = {
            "PATH": f"{folder / 'bin'}:{os.environ['PATH']}",
            "SOT_COMM_HOME": str(self.comm),
            "SOT_SELF_HOST": name,
            "SOT_COMM_TEST_HOST": name,
        }
        for key, below in (
            ("HOME", "home"),
            ("XDG_CONFIG_HOME", "config"),
            ("XDG_STATE_HOME", "state"),
            ("XDG_RUNTIME_DIR", "run"),
        ):
            (self.own / below).mkdir(mode=0o700, parents=True)
            self.env[key] = str(self.own / below)
        (self.own / "config" / "sot").mkdir()
        (self.own / "config" / "sot" / "hosts.toml").write_text(BOXES)
        self.work = self.own / "work" / "api"
        self.work.mkdir(parents=True)
        self.env["PWD"] = str(self.work)
        (folder / "bin" / f"{name}.json").write_text(json.dumps(self.env))
        self.fault = folder / "bin" / f"{name}.fault"
        self.daemon: subprocess.Popen[bytes] | None = None

    def start(self, *words: str) -> subprocess.Popen[str]:
        return subprocess.Popen(
            [COMMAND, *words],
            env=self.env,
            cwd=self.work,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def run(self, *words: str) -> tuple[int, str, str]:
        code, out, err = preloaded.run_sot_tui(words, cwd=self.work, env=self.env)
        assert b"Traceback" not in err, err
        return code, out.decode(), err.decode()

    def send(self, to: str, words: str) -> str:
        """Send, and return the one result."""
        code, out, err = self.run("send", f"@{to}", words)
        said = (out + err).strip()
        assert (code == 0) == said.startswith("filed -> "), said
        return said

    def join(self) -> None:
        code, _, err = self.run("join")
        assert code == 0, err
        # As its hub's daemon would write it, were the folder known to lie on a disk of its own.
        home = CommHome(str(self.comm))
        (self.comm / "inbox-lock-manager").write_text(
            f"{identify_file_locking_system(home)}\n{home.procs.machine_id()}\n"
        )

    def serve(self) -> subprocess.Popen[bytes]:
        one = preloaded.popen(
            [SOTD, "run"], env=self.env, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE
        )
        self.daemon = one
        assert one.stderr is not None
        assert select.select([one.stderr], [], [], 60)[0], "it said nothing"
        said = one.stderr.readline().decode()
        assert said.startswith("sotd: serving "), said
        return one

    def end(self) -> None:
        one = self.daemon
        self.daemon = None
        if one is None or one.poll() is not None:
            return
        one.send_signal(signal.SIGCONT)
        one.send_signal(signal.SIGTERM)
        try:
            one.communicate(timeout=60)
        except subprocess.TimeoutExpired:
            one.kill()
            one.communicate()

    def inbox(self, handle: str) -> list[str]:
        return [message["msg"] for message in read_json_lines(self.comm / "inbox" / f"{handle}.jsonl")]

    def list_there(self, **agents: dict[str, object]) -> None:
        path = self.comm / "registry.json"
        book = json.loads(path.read_text())
        book["agents"].update(agents)
        draft = path.with_name("draft")
        draft.write_text(json.dumps(book))
        draft.rename(path)

    def log(self) -> str:
        path = self.own / "state" / "sot" / "sotd.log"
        return path.read_text() if path.exists() else ""

    def links(self) -> Any:
        """Return how its daemon's links stand."""
        return asked(self.own / "run/sot/sessions/sot.sock", "version.query", {})["links"]

    def doctor(self, what: str) -> list[dict[str, Any]]:
        found = json.loads(self.run("doctor", "--json")[1])["findings"]
        return [one for one in found if one["what"] == what]


def live(host: str) -> dict[str, object]:
    return {"host": host, "last_seen": format_timestamp(time.time()), "root": "/elsewhere"}


class Two:
    """A hub and a lab that is linked to it; a session, api, on each."""

    def __init__(self, folder: Path) -> None:
        (folder / "bin").mkdir()
        ssh = folder / "bin" / "ssh"
        ssh.write_text(SSH.format(shebang=build_shebang("-IS"), folder=folder / "bin"))
        ssh.chmod(0o700)
        self.hub = There(folder, "hub")
        self.lab = There(folder, "lab")
        for box in (self.hub, self.lab):
            box.join()

    def serve(self) -> None:
        self.hub.serve()
        self.lab.serve()
        self.until_linked()

    def until_linked(self) -> None:
        until(lambda: self.lab.links()["up"] and self.hub.links()["linked"] == ["lab"], "the lab is linked")


@pytest.fixture
def boxes(comm_home: Path) -> Iterator[Two]:
    found = Two(comm_home.parent)
    yield found
    found.lab.end()
    found.hub.end()


def test_linked_machines_reach_each_other_and_each_line_is_filed_once(boxes: Two) -> None:
    """DEL-02: mail for a box with a separate comm home travels down its hub link and is filed by its daemon."""
    boxes.serve()
    assert boxes.hub.send("api-lab", "there: ‘two\nlines’") == "filed -> @api-lab"
    assert boxes.lab.inbox("api-lab") == ["there: ‘two\nlines’"]
    assert boxes.lab.send("api-hub", "and back") == "filed -> @api-hub"
    assert boxes.hub.inbox("api-hub") == ["and back"]
    assert not boxes.hub.inbox("api-lab")
    assert not boxes.lab.inbox("api-hub")
    code, out, _ = boxes.lab.run("poll")
    assert code == 0
    assert "there: ‘two" in out
    until(lambda: "the link to hub stands" in boxes.lab.log(), "it is in the log")
    until(lambda: "the box lab is linked" in boxes.hub.log(), "it is in the log")


def test_script_request_through_a_real_bridge_is_filed_by_the_hub_or_over_a_link(
    boxes: Two,
) -> None:
    """The scripts send the hello and the request in one burst, both with id 1."""
    boxes.serve()
    for to, box in (("api-hub", boxes.hub), ("api-lab", boxes.lab)):
        mail = {"from": "web-desk", "to": to, "text": "build is green", "broadcast": False}
        with subprocess.Popen(
            [SOTD, "stdio-bridge"], env=boxes.hub.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        ) as bridge:
            assert bridge.stdin is not None
            bridge.stdin.write(hello(host="desk") + request("comm.file", mail))
            bridge.stdin.flush()
            answer = b'{"v":1,"id":1,"kind":"res","op":"comm.file","payload":{"ok":true}}'
            try:
                assert heard(bridge, "comm.file") == answer
            finally:
                bridge.stdin.close()
            assert bridge.wait(60) == 0
        assert box.inbox(to) == ["build is green"]


def test_handle_is_unknown_if_no_machine_lists_it_under_its_own_name(boxes: Two) -> None:
    """DEL-08, RT2-06: a box without rows takes no mail, and no box files for a handle registered to another."""
    boxes.lab.list_there(**{"web-moon": live("moon"), "old-lab": {**live("lab"), "last_seen": "2026-01-01T00:00:00Z"}})
    boxes.serve()
    for box in (boxes.hub, boxes.lab):
        assert box.send("ghost-lab", "hi") == "FAILED -> @ghost-lab: no box knows that handle: ghost-lab"
    assert boxes.hub.send("web-moon", "hi") == "FAILED -> @web-moon: no box knows that handle: web-moon"
    assert boxes.hub.send("old-lab", "hi") == "FAILED -> @old-lab: no live session holds @old-lab"
    (boxes.lab.comm / "registry.json").write_text('{"protocol_version": 1, "agents": {}}')
    assert boxes.hub.send("api-lab", "hi") == "FAILED -> @api-lab: no box knows that handle: api-lab"
    assert not boxes.lab.inbox("api-lab")


def test_locked_remote_inbox_reports_its_error_and_delays_no_other_answer(boxes: Two) -> None:
    """RT2-07: a locked inbox does not hold up offers for other inboxes."""
    boxes.lab.list_there(**{"free-lab": live("lab")})
    boxes.serve()
    lock = os.open(boxes.lab.comm / "inbox" / "api-lab.lock", os.O_RDWR | os.O_CREAT, 0o600)
    fcntl.flock(lock, fcntl.LOCK_EX)
    held = boxes.hub.start("send", "@api-lab", "held")
    assert boxes.hub.send("free-lab", "passes") == "filed -> @free-lab"
    out, err = held.communicate(timeout=60)
    os.close(lock)
    words = "FAILED -> @api-lab: the inbox lock for @api-lab was held for 2s — nothing was appended"
    assert (out + err).strip() == words
    assert not boxes.lab.inbox("api-lab")
    assert boxes.lab.inbox("free-lab") == ["passes"]


def test_send_to_a_frozen_linked_daemon_may_still_be_filed_and_arrives_at_most_once(
    boxes: Two,
) -> None:
    """RT2-04: a link that times out is the only failure after which the message might still arrive."""
    boxes.serve()
    assert boxes.lab.daemon is not None
    boxes.lab.daemon.send_signal(signal.SIGSTOP)
    words = "FAILED -> @api-lab: the daemon on lab did not answer within 3s; @api-lab may still be filed"
    assert boxes.hub.send("api-lab", "late") == words
    assert not boxes.lab.inbox("api-lab")
    assert boxes.lab.send("api-hub", "still") == "filed -> @api-hub", "what goes to the hub needs no link"
    boxes.lab.daemon.send_signal(signal.SIGCONT)
    send_until_filed(lambda words: boxes.hub.send("api-lab", words), lambda: boxes.lab.inbox("api-lab"))
    assert boxes.lab.inbox("api-lab").count("late") <= 1


def test_send_over_a_lost_link_names_the_machine_and_the_link_comes_back(boxes: Two) -> None:
    """RT2-05: the refusal lists the boxes whose links are down."""
    boxes.serve()
    boxes.lab.end()
    nobody = "FAILED -> @api-lab: no linked box knows that handle: api-lab; not linked: lab"
    until(lambda: not boxes.hub.links()["linked"], "the lab is not linked any more")
    assert boxes.hub.send("api-lab", "lost") == nobody
    assert boxes.lab.send("ghost-moon", "hi").endswith("; not linked: lab")
    assert not boxes.lab.inbox("api-lab")
    boxes.lab.serve()
    boxes.until_linked()
    assert boxes.hub.send("api-lab", "back") == "filed -> @api-lab"
    assert boxes.lab.inbox("api-lab") == ["back"]


@pytest.mark.stress
def test_link_comes_back_after_the_hub_is_killed_and_restarted(boxes: Two) -> None:
    boxes.serve()
    assert boxes.hub.daemon is not None
    boxes.hub.daemon.kill()
    boxes.hub.daemon.communicate()
    until(lambda: "the link to hub failed: " in boxes.lab.log(), "the lab knows")
    assert boxes.lab.send("ghost-moon", "hi").startswith("FAILED -> @ghost-moon: the daemon did not answer at ssh:hub")
    boxes.hub.serve()
    boxes.until_linked()
    assert boxes.hub.send("api-lab", "back") == "filed -> @api-lab"
    until(lambda: "link: it works again" in boxes.lab.log(), "it is in the log")


def test_link_logs_the_last_ssh_error_and_retries_until_it_connects(boxes: Two) -> None:
    boxes.hub.fault.write_text("a warning\nme@hub: Permission denied (publickey).")
    boxes.hub.serve()
    boxes.lab.serve()
    until(lambda: "the link to hub failed: me@hub: Permission denied (publickey)." in boxes.lab.log(), "it says why")
    boxes.hub.fault.unlink()
    boxes.until_linked()


def test_doctor_on_both_machines_says_whether_the_link_is_up_and_what_to_do(boxes: Two) -> None:
    def told(box: There, what: str, level: str) -> dict[str, Any]:
        (found,) = box.doctor(what)
        assert found["level"] == level, found
        return found

    for box, what in ((boxes.hub, "links"), (boxes.lab, "link")):
        assert told(box, what, "warn")["step"] == "sotd run"
        assert json.loads(box.run("info", "--json")[1])["links"]["standing"] is None
    boxes.serve()
    assert told(boxes.hub, "links", "ok")["fact"] == "linked: lab"
    assert told(boxes.lab, "link", "ok")["fact"].startswith("connected to hub for ")
    said = json.loads(boxes.lab.run("info", "--json")[1])["links"]
    assert (said["to"], said["from"], said["fault"]) == ("hub", [], None)
    assert (said["standing"]["up"], said["standing"]["why"]) == (True, "")
    said = json.loads(boxes.hub.run("info", "--json")[1])["links"]
    assert (said["to"], said["from"], said["standing"]["linked"]) == (None, ["lab"], ["lab"])
    assert "\nlink                      connected to hub for " in boxes.lab.run("info")[1]
    assert "\nlinks                     linked: lab\n" in boxes.hub.run("info")[1]
    boxes.hub.fault.write_text("me@hub: Permission denied (publickey).")
    boxes.hub.end()
    boxes.hub.serve()
    until(lambda: "Permission denied" in boxes.lab.links()["why"], "the lab knows why")
    found = told(boxes.lab, "link", "FAULT")
    assert "Permission denied" in found["fact"]
    assert found["step"].startswith("ssh -o BatchMode=yes -- hub 'sh -c ")
    assert found["step"].endswith(" sh sotd stdio-bridge </dev/null'")
    found = told(boxes.hub, "links", "warn")
    assert (found["fact"], found["step"]) == ("not linked: lab; linked: none", "ssh -- lab sot-tui doctor")
    assert "disconnected from hub for " in boxes.lab.run("info")[1]


def test_ssh_of_a_daemon_ends_with_the_daemon(boxes: Two) -> None:
    boxes.serve()
    assert boxes.lab.daemon is not None
    pid = boxes.lab.daemon.pid
    bridges = _children(pid)
    assert len(bridges) == 1
    boxes.lab.end()
    assert not Path(f"/proc/{bridges[0]}").exists()
    boxes.lab.serve()
    boxes.until_linked()
    assert boxes.lab.daemon is not None
    bridges = _children(boxes.lab.daemon.pid)
    boxes.lab.daemon.kill()
    boxes.lab.daemon.communicate()
    until(lambda: not alive(bridges[0]), "the bridge of a killed daemon has ended")


def _children(pid: int) -> list[int]:
    found = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdecimal():
            try:
                stat = (entry / "stat").read_text()
            except OSError:
                continue
            if int(stat.rpartition(")")[2].split()[1]) == pid:
                found.append(int(entry.name))
    return found
