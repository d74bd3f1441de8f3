#!/usr/bin/env python3
"""`make pictures`: generate the recording and the screenshots that the README and the guide show.

    python -m tools.pictures                write every picture into docs/pictures/
    python -m tools.pictures tour mail      write only these
    python -m tools.pictures --into DIR     write them into another folder
    python -m tools.pictures --text         print them as text, and write nothing

Each shows the real app with a real engine, driven by keys, in a temporary folder. The clock is frozen and the machine's
identity is fixed, so the output is the same on every machine. The agents are simulated: their status reports have
Claude Code's format, and the product's own reader takes titles, activities and answers from their transcripts. A
night's results are simulated too, since they would carry real times and commits.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import shutil
import sys
import tempfile
import time
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar, cast

from textual.widgets import TextArea

from sot_tui.agents.report import BLOCKED, FILE, IDLE, WORKING, StatusReport
from sot_tui.agents.sessions import claude_transcripts
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.transcripts.summaries import follower
from sot_tui.base.clock import format_timestamp
from sot_tui.base.process_proof import SystemProcessInfo, build_record_for_this_process
from sot_tui.comm import frames, inbox, registry
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.client import (
    AcceptTask,
    ConfirmedMergeRequest,
    LoadReview,
    MessageKind,
    PreviewMerges,
    ReadConversationPage,
    ReadDiff,
    UserConfirmedMergePlan,
    UserMergeOptions,
)
from sot_tui.engine.merges.store import MergeJob, MergeJobFile
from sot_tui.engine.service import Engine
from sot_tui.fleet.agent_keys import make_conversation_key, make_terminal_agent_id
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.fleet.overview import quote_title
from sot_tui.screens.app import SotApp
from sot_tui.screens.dialogs.recover import LockRecoveryDialog
from sot_tui.screens.widgets.lines import LineList
from tests.support.fake_system import JumpingClock, MountedDisk
from tests.support.screens.fleets import NOW
from tests.support.screens.merge_scene import FAILING, PROMPT
from tests.support.screens.night import TASKS, Night
from tests.support.screens.pilot import render_screen_lines
from tests.support.screens.scenes import Scene, terminal
from tools.demo_records import TranscriptWriter
from tools.pictures_night import DemoMorning
from tools.pictures_svg import Frame, draw_svg

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable

    from textual.pilot import Pilot

    from sot_tui.engine.client import Command, TerminalUnavailable, TerminalViewer
    from sot_tui.fleet.values import Fleet

T = TypeVar("T")

PICTURES_FOLDER = Path(__file__).parents[1] / "docs" / "pictures"
RECORDING = "tour"
HOST = "box"
USER_ADDRESS = "operator-box"
SIZE = (120, 30)
"""Columns and lines: the narrowest window with the terminal beside the list."""
NEVER_SECS = 1e6
"""The engine's polling and `last_seen` intervals, so long that no timer fires while a picture is taken."""
DEADLINE_SECS = 120.0
"""The time limit for each wait. A wait normally needs far less."""
_SIMULATED_COMMANDS = (ReadConversationPage, ReadDiff, LoadReview, AcceptTask, PreviewMerges)
_REMOVED_ENV_PREFIXES = ("SOT_", "COMM_", "CLAUDE", "CODEX", "COPILOT", "STEWARD_", "XDG_", "TEXTUAL")
"""Variables that would bring the user's own sessions, folders or preferences into a picture."""


class SampleTurn(NamedTuple):
    """The last turn of one agent."""

    state: str
    """`?` asks to run a command, `*` runs one, `e` edits a file, `+` has finished, `o` is idle."""
    title: str
    text: str
    """The command, the file or the answer."""
    place: str = ""
    """Where the agent runs, if not in one of sot-tui's terminals."""


AGENT_TURNS = {
    "infra": SampleTurn("?", "Clean build", "rm -r build && make build"),
    "docs": SampleTurn("+", "Broken links", "Every link works again."),
    "api": SampleTurn("*", "Rate limiter", "pytest -q", "tmux 2:api"),
    "billing": SampleTurn("e", "Split invoices", "invoice.py"),
    "shop": SampleTurn("*", "Coupon expiry", "make test"),
    "shop-wt-search": SampleTurn("e", "Typos", "rank.py"),
    "mobile": SampleTurn("o", "Next release", "The release notes are ready."),
    "parser": SampleTurn("o", "Faster tokens", "Tokens are read twice as fast."),
}
TURNS_IN_TERMINALS = {name: turn for name, turn in AGENT_TURNS.items() if not turn.place}
DOCS_OUTPUT = """\
> Find and fix the broken links.

\x1b[32m●\x1b[m \x1b[1mUpdate\x1b[m(index.md)
\x1b[31m    8 -  See [the guide](guide.html).
\x1b[32m    8 +  See [the guide](guide/index.html).\x1b[m

\x1b[32m●\x1b[m \x1b[1mBash\x1b[m(make linkcheck)
  └ 412 links, none broken

\x1b[32m●\x1b[m Every link works again.
"""
"""The terminal of the finished agent that the recording clicks on."""


def _build_session(folder: Path, name: str, turn: SampleTurn) -> Session:
    """Write a turn's transcript, and return the session that the product reads from it."""
    transcript = TranscriptWriter(folder / "home", Path("/src", name), name)
    transcript.add_prompt(turn.title)
    transcript.add_title(turn.title)
    if turn.state in "+o":
        transcript.add_answer(turn.text)
    elif turn.state == "e":
        transcript.add_tool_call("Edit", file_path=turn.text)
    else:
        transcript.add_tool_call("Bash", command=turn.text)
    report = StatusReport({"?": BLOCKED, "*": WORKING, "e": WORKING}.get(turn.state, IDLE), "", FILE, NOW - 95)
    session = Session("claude", name, f"/src/{name}", report=report, place=turn.place)
    return follower.summarise_records(
        transcript.path.read_bytes(), claude_transcripts.FORMAT
    ).fill_session_from_summary(session, 0)


def _build_scene(folder: Path) -> Scene:
    """Return the terminals and sessions of `AGENT_TURNS`. A working agent's status report has no text."""
    scene = Scene({name: f"? {turn.text}" if turn.state == "?" else "o" for name, turn in TURNS_IN_TERMINALS.items()})
    rows = dict(scene.fleet.rows)
    sessions = {}
    for name, turn in AGENT_TURNS.items():
        session = _build_session(folder, name, turn)
        sessions[make_conversation_key(session) if turn.place else make_terminal_agent_id(name)] = session
        if row := rows.get(name):
            says = f"approve Bash: {turn.text}" if turn.state == "?" else ""
            report = row.report._replace(state=session.report.state, summary=says, since=NOW - 240)
            rows[name] = row._replace(report=report)
    scene.viewers["docs"] = terminal(DOCS_OUTPUT)
    scene.show(scene.fleet._replace(rows=rows, sessions=sessions))
    return scene


class SampleMessage(NamedTuple):
    """One message, with its age in seconds."""

    sender: str
    to: str
    text: str
    age: float
    kind: MessageKind = MessageKind.DIRECTED


EXCHANGE = (
    SampleMessage(
        "billing-box",
        "shop-box",
        "Invoices are now split by tax rate. Can you give me a coupon's discount for each line?",
        840,
    ),
    SampleMessage(
        "shop-box",
        "billing-box",
        "Yes. It is in `cart.py` on my branch:\n\n```python\ndef discount_for(self, line: Line) -> int:\n"
        "    return self.discount * line.cents // self.subtotal\n```",
        660,
    ),
    SampleMessage("billing-box", "shop-box", "That loses a cent when 10.00 is spread over three lines.", 420),
    SampleMessage(
        "shop-box",
        "billing-box",
        "Fixed. The last line takes the rest:\n\n```python\nshares[-1] += self.discount - sum(shares)\n```",
        240,
    ),
)
REPLY = "Please add a test for that cent."
READ_MESSAGES = (
    SampleMessage("docs-box", USER_ADDRESS, "Which version do the reference pages describe, 2 or 3?", 86_000),
    SampleMessage("parser-box", USER_ADDRESS, "Tokens are read twice as fast now", 8_000),
    SampleMessage("shop-box", "", "Going down for CI, back in ten minutes", 1_500, MessageKind.BROADCAST),
    *EXCHANGE,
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

    def __init__(self, folder: Path) -> None:
        self.clock = JumpingClock(NOW)
        self.scene = _build_scene(folder)
        self.home = CommHome(f"{folder}/comm", MountedDisk(), self.clock, FixedMachineInfo())
        ensure_comm_home(self.home)
        registry.update_registry(self.home, self._register_agents, registry.RegistryLockTimeout.RULED)
        for message in READ_MESSAGES:
            self._deliver_message(message)
        for address in {message.to or USER_ADDRESS for message in READ_MESSAGES}:
            batch = inbox.read_unread_batch(self.home, address)
            if isinstance(batch, inbox.UnreadMessageBatch):
                inbox.save_read_position(self.home, address, batch)
        for message in UNREAD_MESSAGES:
            self._deliver_message(message)

    def _register_agents(self, current: registry.Registry) -> bool:
        now = self.clock.now()
        for name, turn in TURNS_IN_TERMINALS.items():
            entry: dict[str, object] = {"host": HOST, "workspace_id": name, "repo": name, "root": f"/src/{name}"}
            entry |= {
                "joined": format_timestamp(now - 90_000),
                "last_seen": format_timestamp(now - 8),
                "status_at": format_timestamp(now - 132),
            }
            facts = {"state": "done", "done": True} if turn.state == "+" else {"state": "idle"}
            current.entries_by_handle[f"{name}-{HOST}"] = entry | facts
        return True

    def _deliver_message(self, message: SampleMessage) -> None:
        repo = message.sender.rpartition("-")[0]
        to = message.to if message.kind is MessageKind.DIRECTED else ""
        line = frames.encode_frame(
            message.sender, to, repo, message.text, format_timestamp(self.clock.now() - message.age)
        )
        inbox.append_lines(self.home, message.to or USER_ADDRESS, line)

    def create_stale_lock(self, age: float) -> None:
        """Leave a registry lock that a now dead process took `age` seconds ago."""
        # Really taking the lock would also keep this process's turn at it, which later pictures need.
        record = build_record_for_this_process(DeadLockHolderInfo(), fresh_reads=True)
        Path(self.home.registry_lock_path).write_text(record.serialized_lock_file_line, encoding="utf-8")
        os.utime(self.home.registry_lock_path, (self.clock.now() - age, self.clock.now() - age))


class SampleDataEngine(Engine):
    """A real engine whose terminals and sessions are replaced by simulated ones."""

    def __init__(self, sample_data: SampleData) -> None:
        self._scene = sample_data.scene
        super().__init__(sample_data.home, os.environ, tick_s=NEVER_SECS, stamp_s=NEVER_SECS)

    @property
    def fleet(self) -> Fleet:
        simulated = self._scene.fleet
        if isinstance(self._scene, Night):  # the morning has no mail and none of the day's agents
            return simulated._replace(revision=super().fleet.revision)
        return super().fleet._replace(rows=simulated.rows, sessions=simulated.sessions)

    async def run_command(self, command: Command[T], *args: Any, **options: Any) -> T:
        if isinstance(command, _SIMULATED_COMMANDS):
            return cast("T", await self._scene.run_command(command))
        return await super().run_command(command, *args, **options)

    async def open_viewer(self, row: str) -> TerminalViewer | TerminalUnavailable:
        viewer: TerminalViewer | TerminalUnavailable = self._scene.viewers[row]
        return viewer


class DashboardDriver:
    """Drives an open dashboard to the state that a picture shows."""

    def __init__(self, sample_data: SampleData, engine: Engine, pilot: Pilot[None]) -> None:
        self.sample_data = sample_data
        self.engine = engine
        self.pilot = pilot

    @property
    def text(self) -> str:
        """The whole screen as text."""
        return "\n".join(strip.text.rstrip() for strip in render_screen_lines(self.pilot.app)) + "\n"

    def shows(self, text: str) -> bool:
        return text in self.text

    def capture(self, caption: str = "", secs: float = 0) -> Frame:
        return Frame(render_screen_lines(self.pilot.app), caption, secs)

    async def click_text(self, text: str) -> None:
        row, line = next((row, line) for row, line in enumerate(self.text.splitlines()) if text in line)
        await self.pilot.click(offset=(line.index(text), row))

    async def wait_until(self, condition: Callable[[], object], description: str) -> None:
        """Wait until a condition is true and the screen has been repainted."""
        deadline = time.monotonic() + DEADLINE_SECS
        while not condition():
            if time.monotonic() > deadline:
                raise SystemExit(f"timed out waiting for {description}\n{self.text}")
            await self.pilot.pause(0.02)
        await self.pilot.pause()

    async def select_agent(self, handle: str) -> None:
        """Move the selection to an agent with the keyboard."""
        lines = self.pilot.app.screen.query_one("#fleet", LineList)
        await self.pilot.press("home")
        for _ in lines.line_keys:
            if lines.selected_key == handle:
                return
            await self.pilot.press("j")
        raise SystemExit(f"{handle} is not listed\n{self.text}")


@asynccontextmanager
async def open_dashboard(
    size: tuple[int, int], prepare: Callable[[SampleData], None] | None = None
) -> AsyncIterator[DashboardDriver]:
    """Open the dashboard on sample data in a temporary folder."""
    folder = Path(tempfile.mkdtemp(prefix="sot-pictures-"))
    try:
        _isolate_environment(folder)
        sample_data = SampleData(folder)
        if prepare:
            prepare(sample_data)
        async with SampleDataEngine(sample_data) as engine:
            async with asyncio.timeout(DEADLINE_SECS):  # load everything before the first frame, so no line moves
                while (  # noqa: ASYNC110
                    USER_ADDRESS not in engine.fleet.registry_entries
                    or engine.fleet.mail.keys() != engine.fleet.registry_entries.keys()
                ):
                    await asyncio.sleep(0.02)
            app = SotApp(engine, theme="sot-dark")
            app.animation_level = "none"
            async with app.run_test(size=size) as pilot:
                driver = DashboardDriver(sample_data, engine, pilot)
                yield driver
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _isolate_environment(folder: Path) -> None:
    """Point the environment at `folder`, and remove the user's own settings from it."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(_REMOVED_ENV_PREFIXES)}
    kept.pop("NO_COLOR", None)
    os.environ.clear()
    os.environ.update(kept, SOT_COMM_HOME=f"{folder}/comm", SOT_SELF_HOST=HOST, TZ="UTC")
    time.tzset()
    for name, subfolder in (
        ("HOME", "home"),
        ("XDG_CONFIG_HOME", "config"),
        ("XDG_STATE_HOME", "state"),
        ("XDG_RUNTIME_DIR", "run"),
    ):
        (folder / subfolder).mkdir(mode=0o700)
        os.environ[name] = str(folder / subfolder)


class Still(NamedTuple):
    """How to take one screenshot."""

    navigate: Callable[[DashboardDriver], Awaitable[None]]
    prepare: Callable[[SampleData], None] | None = None
    size: tuple[int, int] = SIZE


async def show_agent_list(driver: DashboardDriver) -> None:
    """Show the agent list, with the first asking agent selected and its terminal beside it."""
    await driver.wait_until(lambda: "1 2 3 answer" in driver.text, "the question")


async def show_exchange(driver: DashboardDriver) -> None:
    """Show what two agents have written to each other, below the user's unread conversation in the list."""
    await driver.select_agent(make_terminal_agent_id("billing"))
    await driver.pilot.press("m")
    await driver.wait_until(lambda: driver.shows("main or next?") and driver.shows("conversations"), "the mail")
    await driver.pilot.press("j")
    await driver.wait_until(lambda: driver.shows("sum(shares)") and driver.shows("from You to"), "the exchange")


async def show_lock_recovery(driver: DashboardDriver) -> None:
    """Show the dialog for a registry lock whose holder has died, with the evidence and what will happen."""
    await show_agent_list(driver)
    driver.sample_data.create_stale_lock(12)
    await driver.wait_until(lambda: driver.engine.fleet.lock.is_stuck, "the banner")
    await driver.pilot.press("ctrl+r")
    await driver.wait_until(lambda: isinstance(driver.pilot.app.screen, LockRecoveryDialog), "the dialog")


def store_merges(sample_data: SampleData) -> None:
    """Store a finished merge queue: three branches have landed, and one has failed its check."""
    jobs = []
    for number, name in enumerate(("docs", "parser", "billing", "mobile")):
        failed = name == "billing"
        branch = f"wt/{name}"
        title = AGENT_TURNS[name].title
        shown = UserConfirmedMergePlan(
            make_terminal_agent_id(name), name, f"/src/{name}", "/src/shop", branch, "1" * 40, "main"
        )
        state, text = (
            (MergeState.FAILED, "The check failed (exit 2)")
            if failed
            else (MergeState.MERGED, f"Merged {quote_title(title)} into main")
        )
        names = (shown.agent, name, branch, shown.target, shown.repository)
        progress = MergeQueueEntry(name, *names, "batch", state, text, NOW - 200 + 50 * number, has_fix_prompt=failed)
        progress = progress._replace(title=title)
        job = MergeJob(progress, ConfirmedMergeRequest(shown, UserMergeOptions("merge")), "the user")
        jobs.append(job._replace(output=FAILING, fix_prompt=PROMPT.replace("wt/ledger", branch)) if failed else job)
    MergeJobFile(sample_data.home.disk, os.environ).save(jobs)


async def show_merge_queue(driver: DashboardDriver) -> None:
    """Show the merge queue, with a failure selected and the prompt that its agent would get."""
    await show_agent_list(driver)
    await driver.wait_until(lambda: "L shows why" in driver.text, "the failure")
    await driver.pilot.press("L")
    await driver.wait_until(lambda: "> 1 failed" in driver.text, "the prompt")


def prepare_morning(sample_data: SampleData) -> None:
    os.environ["TZ"] = "XXX-11:19"  # where the frozen clock reads 07:45
    time.tzset()
    sample_data.scene = Night(TASKS[:6] + TASKS[12:16] + TASKS[18:])


async def show_morning(driver: DashboardDriver) -> None:
    await driver.wait_until(lambda: "To review" in driver.text, "the tasks")
    await driver.select_agent(make_terminal_agent_id("shop-wt-let-coupons"))
    await driver.wait_until(lambda: "Coupons now expire" in driver.text, "the result")


STILLS = {
    "merge-queue": Still(show_merge_queue, store_merges),
    "morning": Still(show_morning, prepare_morning, (130, 28)),
    "mail": Still(show_exchange),
    "recover": Still(show_lock_recovery),
}


async def record_day() -> list[Frame]:
    """Watch the list, clear a finished turn, reply to a message and meet a dead lock."""
    async with open_dashboard(SIZE) as driver:
        await show_agent_list(driver)
        frames = [driver.capture("One list shows who needs you, beside the selected agent's live terminal.", 4)]

        await driver.click_text("Broken links")
        await driver.wait_until(lambda: driver.shows("as seen") and driver.shows("none broken"), "the cleared turn")
        await driver.wait_until(lambda: not driver.shows("1 finished"), "the new count")
        await driver.wait_until(lambda: driver.shows("To you:"), "its last exchange")
        frames.append(driver.capture("A click on a finished agent marks its turn as seen.", 3))

    async with open_dashboard(SIZE) as driver:
        pilot = driver.pilot
        await show_exchange(driver)
        frames.append(driver.capture("Agents write to each other and to you. Press m to read along.", 3))
        await pilot.press("r")
        await driver.wait_until(lambda: isinstance(pilot.app.focused, TextArea), "the reply")
        cast("TextArea", pilot.app.focused).cursor_blink = False
        await pilot.press(*REPLY)
        await driver.wait_until(lambda: driver.shows(REPLY) and driver.shows("  1 message"), "the typed reply")
        frames.append(driver.capture("Press r to reply. An idle agent is woken as soon as its prompt is free.", 4))

    async with open_dashboard(SIZE) as driver:
        await show_lock_recovery(driver)
        frames.append(driver.capture("If a process dies holding the registry lock, Ctrl+R offers to clear it.", 4))
    return frames


def prepare_demo_morning(sample_data: SampleData) -> None:
    prepare_morning(sample_data)
    sample_data.scene = DemoMorning()


async def record_morning() -> list[Frame]:
    """Read a night's tasks, accept those that passed, and plan their landing."""
    async with open_dashboard(SIZE, prepare_demo_morning) as driver:
        pilot = driver.pilot
        await driver.wait_until(lambda: "To review" in driver.text, "the tasks")
        await driver.select_agent(make_terminal_agent_id("bakery-wt-coupons"))
        await driver.wait_until(lambda: "The last day" in driver.text, "the result")
        frames = [driver.capture("Leave a list of tasks in the evening. By morning, the work is checked.", 4)]

        await pilot.press("f")
        await driver.wait_until(lambda: "VALID_DAYS = 30" in driver.text, "the diff")
        frames.append(driver.capture("Press f to read each task on one page, and a to accept it.", 4))

        await pilot.press("a", "escape")
        for name, changed_line in (("receipt", "BREAD10"), ("delivery", ">= 3000")):
            await driver.wait_until(lambda: "Accepted" in driver.text and "To review" in driver.text, "the list")
            await driver.select_agent(make_terminal_agent_id(f"bakery-wt-{name}"))
            await pilot.press("f")
            await driver.wait_until(partial(driver.shows, changed_line), "the diff")
            await pilot.press("a", "escape")
        await driver.wait_until(lambda: "3 accepted" in driver.text, "the list")
        await driver.select_agent(make_terminal_agent_id("bakery-wt-coupons"))
        await driver.wait_until(lambda: "The last day" in driver.text, "the result")
        await pilot.press("M")
        await driver.wait_until(lambda: "land together" in driver.text, "the plan")
        frames.append(driver.capture("Press M to land all that you accepted, after one more check.", 4))
    return frames


async def take_frames(name: str) -> list[Frame]:
    if name == RECORDING:
        return [*await record_day(), *await record_morning()]
    still = STILLS[name]
    async with open_dashboard(still.size, still.prepare) as driver:
        await still.navigate(driver)
        return [driver.capture()]


def main() -> int:
    names = (RECORDING, *STILLS)
    parser = argparse.ArgumentParser(prog="python -m tools.pictures", description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"pictures to take (default: all): {' '.join(names)}")
    parser.add_argument(
        "--into", type=Path, default=PICTURES_FOLDER, metavar="DIR", help="output folder (docs/pictures)"
    )
    parser.add_argument("--text", action="store_true", help="print them as text, and write nothing")
    options = parser.parse_args()
    unknown = set(options.names) - set(names)
    if unknown:
        parser.error(f"there is no picture {' '.join(sorted(unknown))}")
    for name in options.names or names:
        frames = asyncio.run(take_frames(name))
        if options.text:
            for frame in frames:
                print(*(line.text.rstrip() for line in frame.lines), frame.caption, sep="\n")
            continue
        options.into.mkdir(parents=True, exist_ok=True)
        (options.into / f"{name}.svg").write_text(draw_svg(frames), encoding="utf-8", newline="\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
