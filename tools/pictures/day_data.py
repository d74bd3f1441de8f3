"""The sample data of a working day: eight agents, their messages and a lock whose holder has died."""

import os
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from sot_tui.agents.report import BLOCKED, FILE, IDLE, WORKING, StatusReport
from sot_tui.agents.sessions import claude_transcripts
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.transcripts.summaries import codex_log, follower
from sot_tui.agents.transcripts.summaries.summary import ConversationSummary
from sot_tui.base.clock import format_timestamp
from sot_tui.base.process_proof import SystemProcessInfo, build_record_for_this_process
from sot_tui.comm import frames, inbox, registry
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.comm.notice_claims import NOTICE
from sot_tui.engine.client import MessageKind
from sot_tui.fleet.agent_keys import make_conversation_key, make_terminal_agent_id
from tests.support.fake_system import JumpingClock, MountedDisk
from tests.support.screens.fleets import NOW
from tests.support.screens.scenes import Scene
from tools.demo_records import RolloutWriter, TranscriptWriter
from tools.pictures.terminals import create_terminals

HOST = "box"
USER_ADDRESS = "operator-box"


class SampleTurn(NamedTuple):
    """The last turn of one agent."""

    state: str
    """`?` asks to run a command, `*` runs one, `e` edits a file, `~` waits, `+` has finished, `o` is idle."""
    title: str
    text: str
    """The command, the file or the answer."""
    place: str = ""
    """Where the agent runs, if not in one of sot-tui's terminals."""
    agent: str = "claude"
    age: float = 240
    """For how many seconds it has been in this state."""


AGENT_TURNS = {
    "infra": SampleTurn("?", "Clean build", "rm -r build && make build"),
    "docs": SampleTurn("+", "Broken links", "Every link works again.", age=132),
    "api": SampleTurn("*", "Rate limiter", "pytest -q", "tmux 2:api"),
    "billing": SampleTurn("e", "Split invoices", "invoice.py"),
    "shop": SampleTurn("*", "Coupon expiry", "make test"),
    "shop-wt-search": SampleTurn("e", "Typos", "rank.py"),
    "mobile": SampleTurn("o", "Next release", "The release notes are ready."),
    "parser": SampleTurn("o", "Faster tokens", "Tokens are read twice as fast."),
}


def _summarise_claude_turn(home: Path, name: str, turn: SampleTurn) -> ConversationSummary:
    transcript = TranscriptWriter(home, Path("/src", name), name)
    transcript.path.unlink(missing_ok=True)
    transcript.add_prompt(turn.title)
    transcript.add_title(turn.title)
    if turn.state in "~+o":
        transcript.add_answer(turn.text)
    elif turn.state == "e":
        transcript.add_tool_call("Edit", file_path=turn.text)
    else:
        transcript.add_command(turn.text)
    return follower.summarise_records(transcript.path.read_bytes(), claude_transcripts.FORMAT)


def _summarise_codex_turn(home: Path, name: str, turn: SampleTurn) -> ConversationSummary:
    """Its turn began with a notice of mail."""
    rollout = RolloutWriter(home, Path("/src", name), name)
    rollout.path.unlink(missing_ok=True)
    rollout.add_prompt(NOTICE)
    if turn.state == "o":
        rollout.add_answer(turn.text)
    else:
        rollout.add_command(turn.text)
    return follower.summarise_records(rollout.path.read_bytes(), codex_log.FORMAT)


def _build_session(home: Path, name: str, turn: SampleTurn) -> Session:
    """Write a turn's transcript, and return the session that the product reads from it."""
    summarise = _summarise_codex_turn if turn.agent == "codex" else _summarise_claude_turn
    report = StatusReport({"?": BLOCKED, "*": WORKING, "e": WORKING}.get(turn.state, IDLE), "", FILE, NOW - 95)
    session = Session(turn.agent, name, f"/src/{name}", report=report, place=turn.place)
    session = summarise(home, name, turn).fill_session_from_summary(session, 0)
    if session.activity == codex_log.RUNNING_SCRIPT:  # only Codex's server names the command
        session = session.replace(activity=f"Running {turn.text}")
    return session.replace(reported_at=0.0)  # the transcript has the real time


def _build_scene(home: Path, turns: Mapping[str, SampleTurn]) -> Scene:
    """Return the agents' terminals and sessions. A working agent's status report has no text."""
    in_terminals = {name: turn for name, turn in turns.items() if not turn.place}
    scene = Scene({name: f"? {turn.text}" if turn.state == "?" else "o" for name, turn in in_terminals.items()})
    rows = dict(scene.fleet.rows)
    sessions = {}
    for name, turn in turns.items():
        session = _build_session(home, name, turn)
        sessions[make_conversation_key(session) if turn.place else make_terminal_agent_id(name)] = session
        if row := rows.get(name):
            says = f"approve Bash: {turn.text}" if turn.state == "?" else ""
            report = row.report.replace(state=session.report.state, summary=says, since=NOW - turn.age)
            rows[name] = row.replace(report=report, agent=turn.agent)
    scene.viewers |= create_terminals()
    scene.show(scene.fleet.replace(rows=rows, sessions=sessions))
    return scene


def _build_registry_entry(name: str, turn: SampleTurn) -> dict[str, object]:
    """Return the entry as the agent's hooks would have written it."""
    entry: dict[str, object] = {"host": HOST, "workspace_id": name, "repo": name, "root": f"/src/{name}"}
    entry |= {
        "joined": format_timestamp(NOW - 90_000),
        "last_seen": format_timestamp(NOW - 8),
        "status_at": format_timestamp(NOW - turn.age),
    }
    if turn.state == "+":
        return entry | {"state": "done", "done": True}
    if turn.state == "~":
        return entry | {"state": "waiting", "waiting": turn.text.partition(": ")[2]}
    return entry | {"state": "idle"}


class SampleMessage(NamedTuple):
    """One message, with its age in seconds."""

    sender: str
    to: str
    text: str
    age: float
    kind: MessageKind = MessageKind.DIRECTED


READ_MESSAGES = (
    SampleMessage("parser-box", USER_ADDRESS, "Tokens are read twice as fast now", 8_000),
    SampleMessage("billing-box", "", "Going down for CI, back in ten minutes", 1_500, MessageKind.BROADCAST),
)
UNREAD_MESSAGES = (SampleMessage("mobile-box", USER_ADDRESS, "Which branch shall I release, main or next?", 130),)


class FixedMachineInfo(SystemProcessInfo):
    """Real information about this process, with a fixed host name, machine id, boot id and pid namespace."""

    def host_name(self) -> str:
        return HOST

    def machine_id(self) -> str:
        return "2f1c9d0e4b7a4c0f8d1b6a3c5e7f9012"

    def boot_id(self) -> str:
        return "5b1c7a52-9a51-4d0e-8a43-7d5a7c7f0a11"

    def pid_namespace(self) -> str:
        """Return the id of Linux's initial pid namespace."""
        return "4026531836"

    def read_process_start_time(self, pid: int) -> str | None:
        """Return a process's start time, or None for the one that died holding the lock."""
        return None if pid == DeadLockHolderInfo.PID else super().read_process_start_time(pid)


class DeadLockHolderInfo(FixedMachineInfo):
    """The identity of the process that takes the registry lock and then dies."""

    PID = 4121

    def pid(self) -> int:
        return self.PID

    def read_process_start_time(self, pid: int) -> str | None:
        return "88231" if pid == self.PID else super().read_process_start_time(pid)


class SampleData:
    """The agents, registry and inboxes that the pictures show."""

    def __init__(self, folder: Path, exit_stack: ExitStack) -> None:
        self.exit_stack = exit_stack
        """Undoes a picture's preparations once its dashboard has closed."""
        self.clock = JumpingClock(NOW)
        self._user_home = folder / "home"
        self.home = CommHome(f"{folder}/comm", MountedDisk(), self.clock, FixedMachineInfo())
        ensure_comm_home(self.home)
        self.show_agents(AGENT_TURNS)
        for message in READ_MESSAGES:
            self.deliver_message(message)
        for address in {message.to or USER_ADDRESS for message in READ_MESSAGES}:
            self.mark_as_read(address)
        for message in UNREAD_MESSAGES:
            self.deliver_message(message)

    def show_agents(self, turns: Mapping[str, SampleTurn]) -> None:
        """Make these the only agents."""

        def register(current: registry.Registry) -> bool:
            for address in current.entries_by_handle.keys() - {USER_ADDRESS}:
                del current.entries_by_handle[address]
            for name, turn in turns.items():
                if not turn.place:
                    current.entries_by_handle[f"{name}-{HOST}"] = _build_registry_entry(name, turn)
            return True

        registry.update_registry(self.home, register, registry.RegistryLockTimeout.RULED)
        self.scene = _build_scene(self._user_home, turns)

    def deliver_message(self, message: SampleMessage) -> None:
        repo = message.sender.rpartition("-")[0]
        to = message.to if message.kind is MessageKind.DIRECTED else ""
        line = frames.encode_frame(
            message.sender, to, repo, message.text, format_timestamp(self.clock.now() - message.age)
        )
        inbox.append_lines(self.home, message.to or USER_ADDRESS, line)

    def mark_as_read(self, address: str) -> None:
        batch = inbox.read_unread_batch(self.home, address)
        if isinstance(batch, inbox.UnreadMessageBatch):
            inbox.save_read_position(self.home, address, batch)

    def create_stale_lock(self, age: float) -> None:
        """Leave a registry lock that a now dead process took `age` seconds ago."""
        # Really taking the lock would also keep this process's turn at it, which later pictures need.
        record = build_record_for_this_process(DeadLockHolderInfo(), fresh_reads=True)
        Path(self.home.registry_lock_path).write_text(record.serialized_lock_file_line, encoding="utf-8")
        os.utime(self.home.registry_lock_path, (self.clock.now() - age, self.clock.now() - age))
