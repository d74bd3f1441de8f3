"""Many windows on one engine, in real terminals: the host is killed, told to end, closed, and the others go on.

What the duties did meanwhile is counted by independent observers: a script that files without a pause, whose every
line is looked for in the inbox, a look at the registry that sees each stamp, and an agent that tells each key it gets.
"""

import json
import os
import random
import select
import signal
import socket
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.client import daemon_lock
from sot_tui.comm.home import CommHome
from sot_tui.engine.daemon.takeover import DAEMON_START_SECS
from sot_tui.wake.prompt import WAKE_LINE
from tests.support.control_client import hello, request
from tests.support.e2e.terminal import Terminal
from tests.support.forking import preloaded
from tests.support.polling import read_json_lines, until
from tests.support.screens.real_engine import entry, put_entries
from tests.terminals.rows.real_rows import install_scripted_agents, kill_capsules_under

pytestmark = [pytest.mark.daemon, pytest.mark.e2e]

SOTD = str(Path(sys.executable).with_name("sotd"))
DEADLINE_S = 60.0
TAKEN_OVER_SECS = 3.0
"""Time allowed for another window to take over the duties once the host is gone; held by the torture tests."""
STAMP_SECS = 60.0
"""Interval between two stamps of a handle (LIV-04)."""
WAKE_SECS = 9.0
"""Time allowed for an unobstructed wake under load: tick, hold and look. The target without load is 4 s."""
LOOK_SECS = 0.02
"""Between two looks at the stamp of a handle."""
QUIET_SECS = 4.5
"""How long it is watched that no second line comes for a message: a tick, the hold, and once more a second."""
DONE: dict[str, object] = {"state": "done", "done": True, "summary": "built"}


def holder() -> daemon_lock.DaemonLockHolder:
    return daemon_lock.read_last_lock_holder(CommHome("/"), os.environ)


def asked(path: str, op: str, payload: object) -> dict[str, Any] | None:
    """Ask as a script does; None when there is no answer."""
    with socket.socket(socket.AF_UNIX) as one:
        one.settimeout(DEADLINE_S)
        try:
            one.connect(path)
            one.sendall(hello(host="box") + request(op, payload))
            with one.makefile("rb") as lines:
                for line in lines:
                    if f'"op":"{op}"'.encode() in line:
                        found: dict[str, Any] = json.loads(line)["payload"]
                        return found
        except OSError, ValueError:
            return None
    return None


class Windows:
    """The windows and daemons of one box, and whom the duties are counted by."""

    def __init__(self, comm: Path) -> None:
        self.comm = comm
        self.socket = str(comm.parent / "run" / "sot" / "sessions" / "sot.sock")
        self.terminals: list[Terminal] = []
        self.daemons: list[subprocess.Popen[bytes]] = []
        self.pids: set[int] = set()

    def open(self) -> Terminal:
        """Open a dashboard, and wait until it shows the person as joined."""
        one = Terminal(self.comm.parent, 110, name=f"tmux{len(self.terminals)}", fork=True)
        self.terminals.append(one)
        one.wait_until_joined()
        return one

    def daemon(self, **more: str) -> subprocess.Popen[bytes]:
        environ = {**os.environ, "SOT_SELF_HOST": "box", "SHELL": "/bin/sh", **more}
        one = preloaded.popen([SOTD, "run"], env=environ, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)
        self.daemons.append(one)
        return one

    def served_by(self, other_than: int, secs: float = DEADLINE_S) -> int:
        """Wait until somebody else has the lock and answers; return who."""
        until(lambda: holder().pid not in {"", str(other_than)}, f"another one than {other_than} hosts", secs)
        until(lambda: asked(self.socket, "ping", {}) == {"ok": True}, "it answers", max(secs, WAKE_SECS))
        self.pids.add(int(holder().pid))
        return int(holder().pid)

    def window_of(self, pid: int) -> Terminal:
        return next(one for one in self.terminals if one.is_open() and one.dashboard_pid() == pid)

    def close(self) -> None:
        asked(self.socket, "workspace.destroy", {"workspace_id": "web"})
        for terminal in self.terminals:
            terminal.close()
        for one in self.daemons:
            one.kill()
            one.communicate()
        # The one that a window left behind is nobody's child by now.
        said = holder()
        if said.process_kind == "daemon" and SystemProcessInfo().read_process_start_time(int(said.pid)) is not None:
            os.kill(int(said.pid), signal.SIGKILL)
        kill_capsules_under(f"{self.comm.parent}/state/sot/workspaces/")

    def wait_for(self, heir: str, host: int) -> None:
        """Have two windows open; or one `sotd run` that waits for the end of the host, and no window but the host's."""
        if heir == "window":
            while len([one for one in self.terminals if one.is_open()]) < 2:
                self.open()
            return
        for one in self.terminals:
            if one.is_open() and one.dashboard_pid() != host:
                one.press("q")
                until(lambda one=one: not one.is_open(), "it is closed")  # type: ignore[misc]
        waits = self.daemon().pid
        until(lambda: is_at_rest(waits), "it has started, and waits")


def is_at_rest(pid: int) -> bool:
    """Look for a moment whether a process waits: it takes no time of a core."""
    stat = Path(f"/proc/{pid}/stat")

    def used() -> list[str]:
        return stat.read_text().rpartition(")")[2].split()[11:13]

    before = used()
    time.sleep(0.3)  # what is looked at is this moment
    return used() == before


@pytest.fixture
def windows(comm_home: Path) -> Iterator[Windows]:
    put_entries(comm_home, ready=DONE)
    found = Windows(comm_home)
    yield found
    found.close()


class Filer(threading.Thread):
    """A script that files one message after the other, and never one twice."""

    def __init__(self, path: str, pause: float = 0.02) -> None:
        super().__init__(daemon=True)
        self.path = path
        self.pause = pause
        self.answers: dict[str, dict[str, Any] | None] = {}
        self.longest_gap = 0.0
        self.stop = threading.Event()

    def run(self) -> None:
        filed_at = time.monotonic()
        number = 0
        while not self.stop.wait(self.pause):
            number += 1
            text = f"message {number} ends"
            self.answers[text] = asked(self.path, "comm.file", {"from": "script", "to": "ready", "text": text})
            if self.answers[text] == {"ok": True}:
                now = time.monotonic()
                self.longest_gap = max(self.longest_gap, now - filed_at)
                filed_at = now


class Stamps(threading.Thread):
    """Sees every value that the stamp of a handle has, and when it came."""

    def __init__(self, comm: Path, handle: str) -> None:
        super().__init__(daemon=True)
        self.home = CommHome(str(comm))
        self.handle = handle
        self.seen: list[tuple[float, str]] = []
        """Each value, and when it was seen first; nobody knows how old the first one was by then."""
        self.looked_at = 0.0
        self.stop = threading.Event()

    def run(self) -> None:
        while not self.stop.wait(LOOK_SECS):
            said = str(entry(self.home, self.handle)["last_seen"])
            self.looked_at = time.monotonic()
            if not self.seen or said != self.seen[-1][1]:
                self.seen.append((self.looked_at, said))

    def age(self) -> float:
        """Return how many seconds ago the last one came."""
        return time.monotonic() - self.seen[-1][0] if self.seen else 0.0

    def longest_gap(self) -> float:
        """Return the longest time between two stamps, or from the last one to the last look."""
        moments = [at for at, _ in self.seen[1:]] + [self.looked_at]
        return max((two - one for one, two in pairwise(moments)), default=0.0)


def test_window_says_how_to_resume_its_stopped_engine(windows: Windows) -> None:
    daemon = windows.daemon()
    windows.served_by(0)
    window = windows.open()
    os.kill(daemon.pid, signal.SIGSTOP)
    window.until(lambda: window.has_text(f"kill -CONT {daemon.pid}"), "it is said")
    os.kill(daemon.pid, signal.SIGCONT)
    window.until(lambda: not window.has_text("kill -CONT"), "it answers again")


def test_next_host_takes_over_the_services_however_a_host_ends_and_repeats_nothing(
    windows: Windows, comm_home: Path
) -> None:
    """Another window takes over, and no message is filed twice."""
    daemon = windows.daemon()
    assert daemon.stderr is not None
    assert select.select([daemon.stderr], [], [], DEADLINE_S)[0]
    first = windows.served_by(0)
    (comm_home.parent / "web").mkdir()
    made = asked(windows.socket, "workspace.create", {"label": "web", "project_root": str(comm_home.parent / "web")})
    assert made is not None
    assert "workspace_id" in made, made
    for _ in range(2):
        windows.open()
    began = time.monotonic()
    filer = Filer(windows.socket, 0.2)
    stamps = Stamps(comm_home, "operator-box")
    filer.start()
    stamps.start()

    daemon.kill()
    second = windows.served_by(first)
    events = comm_home.parent / "state" / "sot" / "tui" / "events.log"
    until(lambda: events.read_bytes().count(b"engine started, watching") == 2, "it has logged its start")
    os.kill(second, signal.SIGKILL)
    third = windows.served_by(second)
    windows.open()
    os.kill(third, signal.SIGTERM)
    fourth = windows.served_by(third)
    windows.open()
    windows.window_of(fourth).close()
    fifth = windows.served_by(fourth)
    windows.open()  # a host that knows of no other window yet would leave a daemon behind
    windows.window_of(fifth).press("q")
    sixth = windows.served_by(fifth)
    assert holder().process_kind == "dashboard"
    last = windows.window_of(sixth)
    check_writes(last, comm_home)
    left_at = time.monotonic()
    last.press("q")
    windows.served_by(sixth)
    assert holder().process_kind == "daemon"
    last.wait_for_text("ended with 0")
    said = "sot-tui: Your shell keeps running."
    if not last.has_text(f"{said} Run sot-tui to come back"):
        assert last.has_text(f"{said} The background service is still starting"), last.text()
        assert time.monotonic() - left_at >= DAEMON_START_SECS
    back = windows.open()
    back.until(lambda: back.has_text("web"), "its row is still there")

    until(lambda: list(filer.answers.values())[-5:] == [{"ok": True}] * 5, "it files on")
    for one in (filer, stamps):
        one.stop.set()
        one.join(DEADLINE_S)
    check_mail(comm_home, filer)
    check_stamps(comm_home, stamps, 7, time.monotonic() - began)
    back.press("q")
    back.until(lambda: back.has_text(f"{said} Run sot-tui to come back"), "what goes on")


class Session:
    """A row whose scripted agent sits at a free prompt, and polls when it is woken."""

    NAME = "web-box"

    def __init__(self, windows: Windows) -> None:
        self.windows = windows
        self.folder = windows.comm.parent / "src"
        self.folder.mkdir()
        os.mkfifo(self.folder / "orders")
        wanted = {"label": "web", "project_root": str(self.folder), "agent": "claude", "agent_name": self.NAME}
        made = asked(windows.socket, "workspace.create", wanted)
        assert made is not None
        put_entries(windows.comm, web_box={"state": "idle", "workspace_id": made["workspace_id"]})
        self.row = made["workspace_id"]
        self.filed = 0
        self.filed_at = 0.0
        self.waits: list[float] = []
        """For how long each message waited, from the moment when its filing began."""

    def said(self, word: str) -> list[Any]:
        """Return what the agent said of one thing, in order."""
        return [event[word] for event in read_json_lines(self.folder / "agent.log") if word in event]

    def order(self, words: str) -> None:
        """Give the agent an order, and wait until it has taken it."""
        before = len(self.said("ordered"))
        (self.folder / "orders").write_text(words + "\n")
        until(lambda: len(self.said("ordered")) > before, f"the agent hears: {words}")

    def mail(self) -> None:
        """File a message through whoever has the duties, asking again while nobody answers or says that it is filed."""
        self.filed += 1
        self.filed_at = time.monotonic()
        text = f"message {self.filed}"
        path = self.windows.comm / "inbox" / f"{self.NAME}.jsonl"
        while not (path.exists() and f'"{text}"'.encode() in path.read_bytes()):
            assert time.monotonic() < self.filed_at + DEADLINE_S, f"never filed: {text}"
            asked(self.windows.socket, "comm.file", {"from": "script", "to": self.NAME, "text": text})

    def is_woken_once(self, secs: float) -> None:
        """See that the last message is polled in so many seconds after its filing, and that one line came for it.

        One is one: each key that the agent has ever got is counted, also a line that nobody sent. The next message is
        filed only after a quiet time, so that its wake is not taken for this one's.
        """
        left = self.filed_at + secs - time.monotonic()
        until(lambda: self.said("polled")[-1:] == [self.filed], f"in all {secs:g} s, the wake for {self.filed}", left)
        self.waits.append(time.monotonic() - self.filed_at)
        end = time.monotonic() + QUIET_SECS
        while time.monotonic() < end:
            assert "".join(self.said("got")) == (WAKE_LINE + "\r") * self.filed, f"not one wake for {self.filed}"
            assert self.said("polled") == list(range(1, self.filed + 1))
            time.sleep(0.1)

    def stamped(self) -> str:
        return str(entry(CommHome(str(self.windows.comm)), self.NAME)["last_seen"])


class Way(NamedTuple):
    """How one host is ended, and when."""

    how: str
    """`killed`, `told` to end, or `left`: the person leaves the window; a daemon is told."""
    heir: str
    """Who waits to host next: a `window` or a `daemon`."""
    instant: float
    """How many seconds after a message came: before the hold, within it, between line and Enter, after it."""
    slow: float = 0.0
    """How many seconds the agent works before it polls, once it was woken."""
    stamp_age: float = 0.0
    """How many seconds ago, at least, the row was stamped when the host ends; or it has just been stamped again."""


class Told(NamedTuple):
    """What was counted over some takeovers."""

    session: Session
    stamps: Stamps

    def __str__(self) -> str:
        first = max(self.session.waits[1::2])
        after = max(self.session.waits[2::2])
        return (
            f"{self.session.filed} messages, {len(self.session.said('polled'))} wakes, the longest wait {first:.1f} s "
            f"over a takeover and {after:.1f} s without one; {len(self.stamps.seen)} stamps, the longest gap "
            f"{self.stamps.longest_gap():.1f} s"
        )


@pytest.mark.parametrize(
    "way",
    [Way("killed", "window", 0.0), Way("left", "daemon", 1.4), Way("told", "daemon", 0.0, slow=4.0)],
    ids=lambda way: way.how,
)
def test_no_wake_is_missed_or_repeated_however_each_host_ends(
    windows: Windows, monkeypatch: pytest.MonkeyPatch, way: Way
) -> None:
    """When the host quits or dies, neither a row's wake nor its handle's stamp is repeated."""
    monkeypatch.setenv("PATH", str(install_scripted_agents(windows.comm.parent / "bin")), prepend=":")
    monkeypatch.setenv("SHELL", "/bin/sh")
    windows.open() if way.how == "left" else windows.daemon()
    host = windows.served_by(0)
    session = Session(windows)
    began = time.monotonic()
    stamps = Stamps(windows.comm, Session.NAME)
    if way.heir == "window":
        windows.open()
    session.order(f"slow {way.slow}")
    until(lambda: format_timestamp(time.time()) > session.stamped(), "a new stamp would differ")
    session.mail()
    if way.slow:
        until(lambda: session.said("submitted"), "it is woken, and works before it polls")
    time.sleep(way.instant)
    ended = format_timestamp(time.time())
    stamps.start()
    try:
        if way.how == "left":
            windows.window_of(host).press("q")  # it starts its heir
        else:
            os.kill(host, signal.SIGKILL if way.how == "killed" else signal.SIGTERM)
        if way.how == "told":
            windows.daemons[0].wait(DEADLINE_S)
            windows.daemon()
        windows.served_by(host)
        assert holder().process_kind == {"window": "dashboard", "daemon": "daemon"}[way.heir]
        session.is_woken_once(2 * DEADLINE_S)
        # A pass that finds the lock busy for a second is skipped, and the next comes a minute later (LIV-05).
        until(lambda: session.stamped() >= ended, "the next host stamps the row's handle", STAMP_SECS + DEADLINE_S)
        if way.slow:
            session.mail()
            until(lambda: len(session.said("submitted")) > 1, "the next host wakes for newer mail")
    finally:
        stamps.stop.set()
        stamps.join(DEADLINE_S)
    assert session.said("submitted") == [WAKE_LINE] * session.filed
    assert len(stamps.seen) <= 3 + (time.monotonic() - began) / STAMP_SECS, "the join's, and one of each host a minute"


@pytest.mark.torture
def test_each_wake_comes_in_time_as_one_host_ends_after_another(windows: Windows) -> None:
    ways = [
        Way("killed", "window", 0.0),
        Way("left", "window", 2.1),
        Way("killed", "daemon", 1.4),
        Way("told", "daemon", 0.7),
        Way("told", "window", 4.0, slow=4.0),
    ]
    take_over(windows, ways)


@pytest.mark.torture
@pytest.mark.timeout(2400)
def test_no_wake_is_missed_or_repeated_if_hosts_end_at_any_instant(windows: Windows) -> None:
    """The same, while a script files for another handle without a pause; each of its lines is filed once too."""
    seed = random.randrange(1 << 32)
    sys.stdout.write(f"seed {seed}: ")
    chance = random.Random(seed)
    ways = [
        Way(
            chance.choice(("killed", "told", "left")),
            chance.choice(("window", "daemon")),
            chance.uniform(0.0, 4.0),
            chance.choice((0.0, 1.5, 4.0)),
        )
        for _ in range(24)
    ]
    filer = Filer(windows.socket)
    told = take_over(windows, ways, filer)
    lines = Counter(answer == {"ok": True} for answer in filer.answers.values())
    sys.stdout.write(f"{len(ways)} takeovers, {told}; {lines[True]} lines filed, {lines[False]} not, ")
    sys.stdout.write(f"at most {filer.longest_gap:.1f} s between two\n")


@pytest.mark.torture
@pytest.mark.timeout(2400)
def test_no_stamp_is_late_or_repeated_if_hosts_end_just_as_one_is_due(windows: Windows) -> None:
    """Each host stamps, and is kept until its next stamp is due or has just come."""
    seed = random.randrange(1 << 32)
    sys.stdout.write(f"seed {seed}: ")
    chance = random.Random(seed)
    hows = ["killed", "told", "left"]
    ways = [
        Way(how, heir, chance.uniform(0.0, 4.0), stamp_age=STAMP_SECS - chance.uniform(-0.1, 1.0))
        for heir in ("daemon", "window")
        for how in chance.sample(hows, len(hows))
    ]
    sys.stdout.write(f"{len(ways)} takeovers, {take_over(windows, ways)}\n")


def take_over(windows: Windows, ways: list[Way], filer: Filer | None = None) -> Told:
    """End one host after the other, and count what became of the mail that came before and after, and of the stamps."""
    windows.daemon(PATH=f"{install_scripted_agents(windows.comm.parent / 'bin')}:{os.environ['PATH']}")
    host = windows.served_by(0, DEADLINE_S)
    session = Session(windows)
    session.mail()
    session.is_woken_once(DEADLINE_S)
    stamps = Stamps(windows.comm, Session.NAME)
    ended = list[float]()
    counting: list[Stamps | Filer] = [stamps, filer] if filer else [stamps]
    for thread in counting:
        thread.start()
    try:
        for way in ways:
            session.order(f"slow {way.slow}")
            until(lambda way=way: stamps.age() >= way.stamp_age - 8, "the row's stamp is older", 130.0)  # type: ignore[misc]
            windows.wait_for(way.heir, host)  # a daemon waits ten seconds
            session.mail()  # whoever has the duties next finds it unread, whether a line was typed for it or not
            time.sleep(way.instant)
            until(lambda way=way: not STAMP_SECS / 2 < stamps.age() < way.stamp_age, "the row is to be stamped")  # type: ignore[misc]
            before = session.stamped()
            has_just_come = stamps.age() < STAMP_SECS / 2
            ended.append(time.monotonic())
            if way.how == "left" and holder().process_kind == "dashboard":
                windows.window_of(host).press("q")
            else:
                os.kill(host, signal.SIGKILL if way.how == "killed" else signal.SIGTERM)
            host = windows.served_by(host, TAKEN_OVER_SECS)
            assert holder().process_kind == {"window": "dashboard", "daemon": "daemon"}[way.heir]
            session.is_woken_once(ended[-1] - session.filed_at + TAKEN_OVER_SECS + WAKE_SECS + way.slow)
            session.mail()
            session.is_woken_once(WAKE_SECS + way.slow)
            # A stamp has seconds: the next host's may say the same as one that has just come. The gaps are held below.
            if not has_just_come:
                until(lambda before=before: session.stamped() > before, "the next host stamps the row's handle", 10.0)  # type: ignore[misc]
        assert session.said("submitted") == [WAKE_LINE] * session.filed, "something else was sent"
    finally:
        for thread in counting:
            thread.stop.set()
            thread.join(DEADLINE_S)
    check_row_stamps(stamps, ended)
    if filer is not None:
        check_mail(windows.comm, filer)
        assert filer.longest_gap < 2 * TAKEN_OVER_SECS
    asked(windows.socket, "workspace.destroy", {"workspace_id": session.row})
    return Told(session, stamps)


def check_row_stamps(stamps: Stamps, ended: list[float]) -> None:
    """See that a row was stamped each minute, over a takeover too, and by one host no more often than that."""
    assert stamps.longest_gap() < STAMP_SECS + TAKEN_OVER_SECS
    for (one, _), (two, said) in pairwise(stamps.seen[1:]):
        # A stamp is seen a look after it came: its host may have ended in between.
        is_handed_over = any(one - 5 * LOOK_SECS < moment < two for moment in ended)
        assert is_handed_over or two - one > STAMP_SECS - 1, f"{said} came {two - one:.1f} s after the one before"


def check_writes(window: Terminal, comm_home: Path) -> None:
    """See that a window is no viewer, and clears a done."""
    window.until(lambda: not window.has_text("Read-only"), "it is no viewer")
    window.press("/")
    window.type("ready")
    window.press("Enter")
    window.wait_for_text("esc shows all")
    window.press("d")
    until(lambda: "done" not in entry(CommHome(str(comm_home)), "ready"), "it clears a done")


def check_mail(comm_home: Path, filer: Filer) -> None:
    """See that each message is there once if it was said to be filed, and not at all if it was refused."""
    lines = (comm_home / "inbox" / "ready.jsonl").read_bytes().splitlines()
    filed = Counter(json.loads(line)["msg"] for line in lines)
    assert set(filed.values()) == {1}, "a message was filed twice"
    for text, answer in filer.answers.items():
        if answer == {"ok": True}:
            assert filed[text] == 1, f"{text}: it was said to be filed"
        elif answer is not None:
            assert text not in filed, f"{text}: {answer}"


def check_stamps(comm_home: Path, stamps: Stamps, hosts: int, seconds: float) -> None:
    """See that the person was stamped by one engine at a time: it joins as it takes over, and stamps each minute."""
    assert len(stamps.seen) <= hosts + 1 + seconds / STAMP_SECS
    events = (comm_home.parent / "state" / "sot" / "tui" / "events.log").read_text(encoding="utf-8")
    assert events.count(f"engine started, watching {comm_home}") == hosts
    assert events.count("joined as @operator-box") <= hosts + 1


def test_read_only_window_lists_a_terminal_of_the_daemon_until_it_is_removed(
    windows: Windows,
) -> None:
    """A row that no session has joined from has a line in every window, one that only looks included."""
    windows.daemon()
    until(lambda: asked(windows.socket, "ping", {}) == {"ok": True}, "the daemon answers")
    root = windows.comm.parent / "Docs"
    root.mkdir()
    made = asked(windows.socket, "workspace.create", {"label": "Docs", "project_root": str(root), "agent": "none"})
    assert made is not None
    one = Terminal(windows.comm.parent, 110, program="-m sot_tui --readonly", name="tmux-only-looks", fork=True)
    windows.terminals.append(one)
    one.until(lambda: one.has_text("Docs Shell"), "the row is listed")
    asked(windows.socket, "workspace.destroy", {"workspace_id": made["workspace_id"]})
    one.until(lambda: not one.has_text("Docs Shell"), "it is gone")


def test_second_window_can_do_what_the_first_does(windows: Windows, comm_home: Path) -> None:
    first = windows.open()
    second = windows.open()
    assert int(holder().pid) == first.dashboard_pid()
    check_writes(second, comm_home)
    second.press("Escape")
    second.until(lambda: not second.has_text("esc shows all"), "the whole list")
    second.press("e")
    second.until(lambda: second.has_text("marked @ready as seen"), "one log for all")
    second.until(lambda: second.has_text("joined as @operator-box"), "what was before it came, too")


def test_window_for_another_comm_home_is_read_only_and_says_how_to_separate_the_two(
    windows: Windows, comm_home: Path
) -> None:
    first = windows.open()
    other = comm_home.parent / "other"
    put_entries(other, bob=DONE)
    second = Terminal(comm_home.parent, 200, name="tmux-other", env=f"SOT_COMM_HOME={other}")
    windows.terminals.append(second)
    pid = first.dashboard_pid()
    second.until(lambda: second.has_text(f"the dashboard of pid {pid} hosts {comm_home}"), "who hosts what")
    second.until(lambda: second.has_text("bob"), "and its own fleet")
