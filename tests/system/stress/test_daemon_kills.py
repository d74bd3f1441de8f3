"""A box at work whose daemon, capsules, agents, hooks and clients are killed and frozen at random: its promises hold.

Each round files mail, ends turns, writes a draft, makes a row and removes it, all at once, and strikes amid that. Then
the box comes to rest, and every promise of the README and the protocol is checked from the outside: the
processes, the files, what the agents were typed, and what the topic was sent. What happens in a round follows from the
seed, which is told with what befell whom.
"""

import base64
import json
import os
import random
import signal
import socket
import stat
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path
from threading import Lock
from typing import NamedTuple

import pytest

from sot_tui.comm.home import CommHome, ensure_comm_home
from tests.dashboard.e2e.test_many_windows import asked
from tests.notify.ntfy import ScriptedNtfy, serving
from tests.support.control_client import hello, request
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.polling import until
from tests.support.screens.real_engine import put_entries
from tests.system.stress.scripted_sessions import BUDGET_SECS, DRAFT, ERASE_DRAFT, WAKE_KEYS, ScriptedSessions
from tests.terminals.rows.real_rows import install_scripted_agents, kill_capsules_under
from tests.terminals.rows.test_kills import Daemon, child_of, kill, zombies_of

pytestmark = [pytest.mark.daemon, pytest.mark.stress]

SEED = int(os.environ.get("KILLS_SEED", "23"))
"""Set it to the seed that a failure tells, and what happened happens again, as far as processes allow."""
ROWS = 3
OK = {"ok": True}
REFUSED = "nothing was appended"
"""What is said where somebody who is frozen holds an inbox, or the daemon is: there is no other reason to refuse."""
BUSY_SECS = 1.0
"""How long things are begun in a round."""
BLOWS_SECS = 4.0
"""How long after its begin a round may strike: its rows are being woken by then."""
DRAFT_SECS = 4.5
"""How long a draft stands: when its last key no longer holds the wake, the draft itself has to.

See docs/internals/terminals.md.
"""
SENT_SECS = 2.0
"""How soon an accepted push reaches the topic; killing the daemon before then loses it (NFA-04)."""
FILES = 4
"""Descriptors that a daemon or a capsule at rest may have beyond what the first one had."""
KINDS = (
    "daemon killed", "daemon ended", "daemon frozen", "capsule killed", "capsule frozen", "agent killed",
    "agent frozen", "hook killed", "hook frozen", "sender killed", "sender frozen", "client gone",
)  # fmt: skip


class Blow(NamedTuple):
    """What befalls a process, so many seconds after its start: it is killed, or frozen for a while."""

    after: float
    frozen: float = 0.0


class Living(NamedTuple):
    """Who lives in a row."""

    capsule: int
    agent: int
    run: str


class Turn(NamedTuple):
    """The hook of one turn's end, as it ran."""

    began: float
    ended: float
    is_killed: bool


class Box:
    """The box, what is done to it, and what was answered."""

    def __init__(self, comm: Path, folder: Path, topic: ScriptedNtfy) -> None:
        self.folder = comm.parent
        self.topic = topic
        programs = install_scripted_agents(folder / "bin")
        environ = {"PATH": f"{programs}:{os.environ['PATH']}", "STEWARD_HELPER_BIN": ""}
        self.daemon = Daemon(self.folder, STEWARD_NTFY_URL=f"{topic.url}/daemon", **environ)
        # The topic sees by the path who has pushed: a hook that had no answer does it by itself.
        self.sessions = ScriptedSessions(comm, folder, {**self.daemon.env, "STEWARD_NTFY_URL": f"{topic.url}/hook"})
        self.peer = folder / "peer"
        """Where the session works that sends."""
        self.peer.mkdir()
        words = [COMMAND, "join", "--name", "peer-box"]
        subprocess.run(words, cwd=self.peer, env=self.sessions.environ, capture_output=True, check=True)
        self.home = CommHome(str(comm))
        self.rows: dict[str, str] = {}
        """The row of each handle."""
        self.alive: dict[str, Living] = {}
        """Who lived in each row before the round."""
        self.touched: set[str] = set()
        self.filed: dict[str, bool | None] = {}
        """Each message, and whether it was said to be filed; None when nobody said anything."""
        self.guests: dict[str, bool | None] = {}
        """The rows that come and go, and whether each is there; None when nobody said anything."""
        self.turns: dict[int, Turn] = {}
        self.deaths: list[tuple[float, float]] = []
        """When the daemon was killed, and since when it had not run at ease."""
        self.killed: list[str] = []
        self.starting = Lock()
        self.frozen = (0.0, 0.0)
        """From when until when the daemon was frozen last."""
        self.descriptors: dict[str, int] = {}
        """How many the first daemon had at rest, and the first capsule."""

    # -- what is done ------------------------------------------------------------------------------------------------

    def file(self, text: str, handle: str, *, hangs_up: float = 0.0) -> None:
        """File a message over the socket; or hang up before the answer, after that part of what is said."""
        said = {"from": "script", "to": handle, "text": text}
        self.filed[text] = None
        if hangs_up:
            data = hello(host="box") + request("comm.file", said)
            with suppress(OSError), socket.socket(socket.AF_UNIX) as one:
                one.connect(str(self.daemon.socket))
                one.sendall(data[: int(len(data) * hangs_up)])
            return
        answer = asked(str(self.daemon.socket), "comm.file", said)
        assert answer in (None, OK) or REFUSED in answer["error"], answer
        self.filed[text] = None if answer is None else answer == OK

    def send(self, text: str, handle: str, blow: Blow | None = None) -> None:
        """Send a message as a session does."""
        self.filed[text] = None
        one = subprocess.Popen(
            [COMMAND, "send", f"@{handle}", text], cwd=self.peer, env=self.sessions.environ,
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
        )  # fmt: skip
        is_killed = _died(one, blow)
        said = one.communicate()[1]
        if is_killed:
            self.killed.append(text)
            return
        assert one.returncode == 0 or REFUSED in said.decode(), said
        self.filed[text] = one.returncode == 0

    def end_turn(self, number: int, blow: Blow | None = None) -> None:
        began = time.monotonic()
        one = self.sessions.end_turn(number)
        is_killed = _died(one, blow)
        assert one.wait() == 0 or is_killed
        self.turns[number] = Turn(began, time.monotonic(), is_killed)
        self.killed += [f"turn {number}"] * is_killed

    def visit(self, label: str, secs: float) -> None:
        """Make a row, and remove it a little later."""
        root = self.folder / "src" / label
        root.mkdir(parents=True)
        wanted = {"label": label, "project_root": str(root), "agent": "none", "agent_name": label}
        self.guests[label] = None
        made = asked(str(self.daemon.socket), "workspace.create", wanted)
        if made is None:
            return
        assert "workspace_id" in made, made
        self.guests[label] = True
        time.sleep(secs)
        self.guests[label] = None
        gone = asked(str(self.daemon.socket), "workspace.destroy", {"workspace_id": made["workspace_id"]})
        if gone is not None:
            assert gone.get("toml_removed"), gone
            self.guests[label] = False

    def draft(self, handle: str) -> None:
        """Write half a thought into a row, as a person does, and wipe it out a little later."""
        self._press(DRAFT, handle)
        time.sleep(DRAFT_SECS)
        self._wipe(handle)

    def _wipe(self, handle: str) -> bool:
        """Wipe a draft out; tell whether there was one."""
        lives = self.sessions.agent_runs(handle)
        if lives and lives[-1].has_draft:
            self._press(ERASE_DRAFT, handle)
            return True
        return False

    def _press(self, keys: str, handle: str) -> None:
        said = {"workspace_id": self.rows[handle], "data_b64": base64.b64encode(keys.encode()).decode(), "enter": False}
        asked(str(self.daemon.socket), "pty.input", said)

    # -- what is struck ----------------------------------------------------------------------------------------------

    def end_daemon(self, number: int, pause: float) -> None:
        """End the daemon in its way, and start it again after a pause."""
        with self.starting:
            if number == signal.SIGKILL:
                now = time.monotonic()
                self.deaths.append((now, self.frozen[0] if now - self.frozen[1] < SENT_SECS else now))
                self.killed.append("daemon")
            self.daemon.process.send_signal(number)
            said = self.daemon.process.communicate()[1]
            assert self.daemon.process.returncode in {0, -signal.SIGKILL}, said
            time.sleep(pause)
            self.daemon.start()

    def freeze_daemon(self, secs: float) -> None:
        with self.starting:
            began = time.monotonic()
            _freeze(self.daemon.process.pid, secs)
            self.frozen = (began, time.monotonic())

    def strike_row(self, handle: str, who: str, frozen: float) -> None:
        """Kill the capsule or the agent of a row, or freeze it for a while."""
        pid = getattr(self.alive[handle], who)
        if frozen:
            _freeze(pid, frozen)
            return
        self.touched.add(handle)
        self.killed.append(who)
        kill(pid)

    # -- a round -----------------------------------------------------------------------------------------------------

    def start_rows(self) -> None:
        """Have a session in every row: the first time, and where the last one's end was written down."""
        for handle in (f"row{number}-box" for number in range(ROWS)):
            if handle not in self.rows:
                self.rows[handle] = self.sessions.start(lambda op, said: self.daemon.ask(op, **said), handle)
        until(lambda: {self.daemon.phases()[row] for row in self.rows.values()} == {"ready"}, "every row is ready")
        self.alive = {handle: self._living(row) for handle, row in self.rows.items()}
        self.touched.clear()

    def _living(self, row: str) -> Living:
        (capsule,) = self.daemon.capsules(row)
        return Living(capsule, child_of(capsule), self.daemon.run_of(row))

    def live(self, number: int, kinds: list[str], chance: random.Random) -> None:
        """Begin everything at a few instants, each of them with much at once, and strike whenever it may be."""
        todo: list[Callable[[], None]] = []
        numbers = iter(range(1000))

        def anybody() -> str:
            return f"row{chance.randrange(ROWS)}-box"

        def letter() -> tuple[str, str]:
            handle = anybody()
            return f"{number}.{next(numbers)} for {handle}", handle

        todo += [partial(self.file, *letter()) for _ in range(12)]
        todo += [partial(self.send, *letter()) for _ in range(2)]
        todo += [partial(self.end_turn, 10 * number + one) for one in range(2)]
        todo += [partial(self.visit, f"guest{number}", chance.uniform(0.0, 0.5))]
        todo += [partial(self.draft, anybody())]
        blows: list[Callable[[], None]] = []
        for at, kind in enumerate(kinds):
            who, how = kind.split()
            frozen = chance.choice((0.1, 1.0, 4.0)) if how == "frozen" else 0.0
            blow = Blow(chance.uniform(0.01, 0.3), frozen)
            match who:
                case "daemon" if frozen:
                    blows.append(partial(self.freeze_daemon, frozen))
                case "daemon":
                    signum = signal.SIGKILL if how == "killed" else signal.SIGTERM
                    blows.append(partial(self.end_daemon, signum, chance.choice((0.0, chance.uniform(0.0, 1.0)))))
                case "capsule" | "agent":
                    blows.append(partial(self.strike_row, anybody(), who, frozen))
                case "hook":
                    blows.append(partial(self.end_turn, 10 * number + 5 + at, blow))
                case "sender":
                    blows.append(partial(self.send, *letter(), blow))
                case "client":
                    blows.append(partial(self.file, *letter(), hangs_up=chance.uniform(0.1, 1.0)))
        instants = [chance.uniform(0.0, BUSY_SECS) for _ in range(3)]
        with ThreadPoolExecutor(len(todo) + len(blows)) as pool:
            under_way = [pool.submit(_later, chance.choice(instants), one) for one in todo]
            under_way += [pool.submit(_later, chance.uniform(0.0, BLOWS_SECS), one) for one in blows]
        for one in under_way:
            one.result()

    # -- what must hold at rest --------------------------------------------------------------------------------------

    def check(self) -> None:
        self._check_daemon()
        self._check_rows()
        self._check_guests()
        self._check_mail()
        self._check_wakes()
        self._check_pushes()
        self._check_registry()
        self._check_processes()
        self._check_files()

    def _check_daemon(self) -> None:
        assert self.daemon.process.poll() is None, "the daemon has ended by itself"
        assert self.daemon.ask("ping") == OK

    def _check_rows(self) -> None:
        """Hold each row to what its run's record says: over, or resumed; one that nobody touched is the very same."""

        def is_over(handle: str, row: str) -> bool:
            return handle in self.touched and self.daemon.end_of(row, self.alive[handle].run) is not None

        def stands(handle: str, row: str) -> bool:
            phase = self.daemon.phases()[row]
            if is_over(handle, row):
                return phase == "ended_no_respawn"
            is_resumed = self.daemon.run_of(row) != self.alive[handle].run
            return phase == "ready" and is_resumed == (handle in self.touched)

        for handle, row in list(self.rows.items()):
            until(partial(stands, handle, row), f"@{handle} stands as its record says")
            if is_over(handle, row):
                assert self.daemon.capsules(row) == [], f"the capsule of @{handle} lives on"
                assert self.daemon.ask("workspace.destroy", workspace_id=row)["toml_removed"]
                del self.rows[handle]
            elif handle not in self.touched:
                assert self._living(row) == self.alive[handle], f"@{handle} is not the one it was"
        self.start_rows()

    def _check_guests(self) -> None:
        there = {row["label"]: row["workspace_id"] for row in self.daemon.ask("workspace.list")["workspaces"]}
        for label, is_there in self.guests.items():
            assert is_there is None or (label in there) == is_there, f"{label}: {is_there=}"
            if label in there:
                said = self.daemon.ask("workspace.destroy", workspace_id=there[label])
                assert said.get("toml_removed"), said
        self.guests.clear()
        assert self.daemon.phases().keys() == set(self.rows.values())

    def _check_mail(self) -> None:
        """See that each message is in its inbox, once, if it was said to be filed, and nowhere if it was refused."""
        there = Counter(text for handle in self.rows for text in self.sessions.inbox(handle) if text.endswith(handle))
        for text, is_filed in self.filed.items():
            assert there[text] <= 1, f"message {text} is there {there[text]} times"
            assert is_filed is None or there[text] == is_filed, f"message {text}: {is_filed=}, {there[text]=}"
        assert there.total() == sum(len(self.sessions.inbox(handle)) for handle in self.rows)
        assert there.keys() <= self.filed.keys()

    def _check_wakes(self) -> None:
        """See that all mail is read, by one line for what was unread, and that no other key came to any agent."""
        for handle in self.rows:
            until(partial(self._is_woken, handle), f"@{handle} is woken for its mail")
            lives = self.sessions.agent_runs(handle)
            assert lives[-1].typed_automatically[-1:] in {"", "\r"}, f"@{handle} owes an Enter: {lives[-1].typed!r}"
            polled = [count for life in lives for count in life.polled]
            assert polled == sorted(set(polled)), f"@{handle} was woken for nothing: {polled}"

    def _is_woken(self, handle: str) -> bool:
        """Tell whether its mail is read; a draft that nobody could wipe out in time holds the wake, and goes now."""
        for life in self.sessions.agent_runs(handle):
            typed = life.typed_automatically
            assert (WAKE_KEYS * len(typed)).startswith(typed), f"@{handle} was typed {life.typed!r}"
        return not self._wipe(handle) and not self.sessions.unread(handle)

    def _check_pushes(self) -> None:
        """Check that each turn was pushed once, allowing for the duplicates of NFA-03 and the losses of NFA-04."""
        lost = {number for number, turn in self.turns.items() if turn.is_killed or self._may_be_lost(turn)}

        def pushed() -> Counter[tuple[int, str]]:
            return Counter(
                (int(got.body.split()[1]), Path(got.path).name)
                for got in list(self.topic.requests)
                if "crashed" not in got.body
            )

        until(lambda: {turn for turn, _ in pushed()} >= self.turns.keys() - lost, "every turn is pushed")
        for (number, by), count in pushed().items():
            assert count == 1, f"turn {number} was pushed {count} times by the {by}"
        for number, turn in self.turns.items():
            is_doubled = {(number, "daemon"), (number, "hook")} <= pushed().keys()
            assert not is_doubled or turn.ended - turn.began > BUDGET_SECS, f"turn {number} was pushed twice"

    def _may_be_lost(self, turn: Turn) -> bool:
        return any(turn.began < death and uneasy < turn.ended + SENT_SECS for death, uneasy in self.deaths)

    def _check_registry(self) -> None:
        """See that the next write goes through, whoever died with the lock, and that each row has its entry."""
        put_entries(Path(self.home.path), peer_box={"state": "idle"})
        until(lambda: not os.path.lexists(self.home.registry_lock_path), "the registry lock is free")
        book = json.loads(Path(self.home.registry_path).read_bytes())
        assert book["protocol_version"] == 1
        bound = {name: entry["workspace_id"] for name, entry in book["agents"].items() if entry.get("workspace_id")}
        assert bound == self.rows

    def _check_processes(self) -> None:
        """See that nothing runs but the daemon, a capsule for each row, and its agent."""
        wanted = {self.daemon.process.pid, *(pid for one in self.alive.values() for pid in (one.capsule, one.agent))}
        until(lambda: self._processes().keys() == wanted, f"only {wanted} are left")
        until(lambda: not zombies_of(self.daemon.process.pid), "the daemon has reaped its children")
        for handle, living in self.alive.items():
            self._check_descriptors("capsule", living.capsule, f"the capsule of @{handle}")
        self._check_descriptors("daemon", self.daemon.process.pid, "the daemon")

    def _check_descriptors(self, kind: str, pid: int, who: str) -> None:
        def held() -> list[str]:
            return os.listdir(f"/proc/{pid}/fd")

        at_first = self.descriptors.setdefault(kind, len(held()))
        until(lambda: len(held()) <= at_first + FILES, f"{who} has no more than {at_first} descriptors again")

    def _processes(self) -> dict[int, str]:
        """Return every process that was started on this box."""
        found = {}
        for entry in Path("/proc").iterdir():
            with suppress(OSError):
                if entry.name.isdecimal() and os.fsencode(self.folder) in (entry / "environ").read_bytes():
                    found[int(entry.name)] = (entry / "cmdline").read_text().replace("\0", " ")
        return found

    def _check_files(self) -> None:
        """See that there is one control socket, and that only who was killed as it wrote has left half a file."""
        sockets = {path.name for path in (self.folder / "run").rglob("*") if stat.S_ISSOCK(path.lstat().st_mode)}
        assert sockets == {"sot.sock", "notifyd.sock"}

        def list_drafts():
            return [path for path in self.folder.rglob("*") if ".tmp" in path.name or path.name.endswith(".draft")]

        until(lambda: len(list_drafts()) <= len(self.killed), "the writes under way have ended")


def _later(secs: float, do: Callable[[], None]) -> None:
    time.sleep(secs)
    do()


def _freeze(pid: int, secs: float) -> None:
    with suppress(ProcessLookupError):
        os.kill(pid, signal.SIGSTOP)
        time.sleep(secs)
        os.kill(pid, signal.SIGCONT)


def _died(one: subprocess.Popen[bytes], blow: Blow | None) -> bool:
    """Strike a process; tell whether it died of it."""
    if blow is None:
        return False
    with suppress(subprocess.TimeoutExpired):
        one.wait(blow.after)
        return False
    if blow.frozen:
        _freeze(one.pid, blow.frozen)
        return False
    one.kill()
    return one.wait() < 0


@pytest.fixture
def box(comm_home: Path, tmp_path: Path) -> Iterator[Box]:
    ensure_comm_home(CommHome(str(comm_home)))
    put_entries(comm_home, peer_box={"state": "idle"})
    with serving() as topic:
        found = Box(comm_home, tmp_path, topic)
        try:
            yield found
        finally:
            found.daemon.process.kill()
            found.daemon.process.communicate()
            kill_capsules_under(f"{found.daemon.rows}/")


@pytest.mark.parametrize(
    ("rounds", "seconds"),
    [
        pytest.param(3, 0.0, id="a moment"),
        pytest.param(0, 600.0, marks=[pytest.mark.torture, pytest.mark.timeout(1200)], id="ten minutes"),
    ],
)
def test_machine_keeps_its_guarantees_if_anything_is_killed_at_any_moment(
    box: Box, rounds: int, seconds: float
) -> None:
    box.start_rows()
    began = time.monotonic()
    number = 0
    told = Counter[str]()
    deck: list[str] = []
    while number < rounds or time.monotonic() - began < seconds:
        number += 1
        chance = random.Random(f"{SEED} {number}")
        if len(deck) < 3:  # every kind comes before one comes again
            deck += chance.sample(KINDS, len(KINDS))
        kinds = [deck.pop(0) for _ in range(chance.choice((1, 2, 3)))]
        told.update(kinds)
        sys.stderr.write(f"KILLS_SEED={SEED}, round {number}, {time.monotonic() - began:.0f} s: {', '.join(kinds)}\n")
        box.live(number, kinds, chance)
        box.check()
    sys.stderr.write(f"{told.total()} blows, {len(box.killed)} of them deadly; {len(box.filed)} messages, ")
    sys.stderr.write(f"{len(box.turns)} turns, {len(box.topic.requests)} pushes\n")
