#!/usr/bin/env python3
"""Take the pictures of the product that README shows: `make pictures`.

    python -m tools.pictures                write every picture into docs/pictures/
    python -m tools.pictures nav mail       write these
    python -m tools.pictures --into DIR     write them into another folder
    python -m tools.pictures --text         print what they show as text, and write nothing

Each is the real app on a real comm home with a real engine, driven by its keys. The home is made for it below a folder
of its own that is gone afterwards, on a clock that stands still and a box that is a table, so the bytes are the same on
every machine. The agents are simulated: their reports have the form of Claude Code's, and titles, activities and
answers are read from transcripts by the product's own reader. A page that shows a picture fetches nothing.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import re
import shutil
import sys
import tempfile
import time
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.agents.report import BLOCKED, FILE, IDLE, WORKING, StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.transcripts.summaries import claude_log, follower
from sot_tui.base.clock import format_timestamp
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.comm import frames, inbox, registry, registry_lock
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.client import ConfirmedMergeRequest, MessageKind, UserConfirmedMergePlan, UserMergeOptions
from sot_tui.engine.merges.store import MergeJob, MergeJobFile
from sot_tui.engine.service import Engine
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.fleet.state import make_agent_key_for_session, make_agent_key_for_terminal
from sot_tui.screens.app import SotApp
from sot_tui.screens.dialogs.recover import LockRecoveryDialog
from sot_tui.screens.messages.mail import InboxScreen
from sot_tui.screens.widgets.lines import LineList
from tests.fake_system import JumpingClock, MountedDisk
from tests.screens.fleets import NOW
from tests.screens.list.scenes import Scene
from tests.screens.merge_scene import FAILING, PROMPT
from tests.screens.pilot import render_screen_lines
from tools.demo_records import Transcript

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable

    from textual.pilot import Pilot
    from textual.widget import Widget

    from sot_tui.engine.client import TerminalUnavailable, TerminalViewer
    from sot_tui.fleet.values import Fleet

PICTURES = Path(__file__).parents[1] / "docs" / "pictures"
BOX = "box"
ME = "operator-box"
SIZE = (120, 30)
"""Columns and lines: the narrowest window with the terminal beside the list."""
NEVER_SECS = 1e6
"""Seconds between two looks and two stamps: nothing but what a picture asks for happens while it is taken."""
DEADLINE_SECS = 120.0
"""How long a fact is waited for; it comes in a fraction of that."""
FONTS = 'ui-monospace, "SF Mono", Menlo, "DejaVu Sans Mono", Consolas, "Liberation Mono", monospace'
"""What a picture is set in, wherever it is looked at."""
LETTERS = (
    ("font-family: Fira Code, monospace", f"font-family: {FONTS}"),
    ("font-family: arial", "font-family: system-ui, sans-serif"),
    ("font-size: 20px", "font-size: 21px"),  # so that the strokes of a frame meet from line to line
)
LIGHT_FRAME = (
    ('<rect fill="#292929" stroke="rgba(255,255,255,0.35)"', '<rect fill="#dfe2e6" stroke="rgba(0,0,0,0.25)"'),
    ('terminal-title" fill="#c5c8c6"', 'terminal-title" fill="#3b4252"'),
)
"""The window's frame around a light screen."""

_FONT_FACE = re.compile(r"\s*@font-face \{.*?\}", re.DOTALL)
_NUMBER = re.compile(r"terminal-\d+")
_MADE_BY = re.compile(r"\s*<!--.*?-->", re.DOTALL)
_SAID_BY_OTHERS = ("SOT_", "COMM_", "CLAUDE", "CODEX", "COPILOT", "STEWARD_", "XDG_", "TEXTUAL")
"""What would make a picture that of the person's own sessions, folders or tastes."""


class Turn(NamedTuple):
    """The last turn of one agent."""

    sign: str
    """`?` asks to run a command, `*` runs one, `e` edits a file, `+` has finished, `o` is idle."""
    title: str
    words: str
    """The command, the file or the answer."""
    place: str = ""
    """Where it runs, if not in a terminal of ours."""


DAY = {
    "infra": Turn("?", "Clean build", "rm -r build && make build"),
    "docs": Turn("+", "Broken links", "Every link works again."),
    "api": Turn("*", "Rate limiter", "pytest -q", "tmux 2:api"),
    "billing": Turn("e", "Split invoices", "invoice.py"),
    "shop": Turn("*", "Coupon expiry", "make test"),
    "shop-wt-search": Turn("e", "Typos", "rank.py"),
    "mobile": Turn("o", "Next release", "The release notes are ready."),
    "parser": Turn("o", "Faster tokens", "Tokens are read twice as fast."),
}
IN_ROWS = {name: turn for name, turn in DAY.items() if not turn.place}


def _session(folder: Path, name: str, turn: Turn) -> Session:
    """Write a turn's transcript, and return the session that the product makes of it."""
    transcript = Transcript(folder / "home", Path("/src", name), name)
    transcript.prompt(turn.title)
    transcript.title(turn.title)
    if turn.sign in "+o":
        transcript.answer(turn.words)
    elif turn.sign == "e":
        transcript.call("Edit", file_path=turn.words)
    else:
        transcript.call("Bash", command=turn.words)
    report = StatusReport({"?": BLOCKED, "*": WORKING, "e": WORKING}.get(turn.sign, IDLE), "", FILE, NOW - 95)
    session = Session("claude", name, f"/src/{name}", report=report, place=turn.place)
    return follower.summarise_records(transcript.path.read_bytes(), claude_log.FORMAT).fill_session_from_summary(
        session, 0
    )


def _scene(folder: Path) -> Scene:
    """Return the rows and sessions of the day. Of a working agent, a report says no more than that."""
    scene = Scene({name: f"? {turn.words}" if turn.sign == "?" else "o" for name, turn in IN_ROWS.items()})
    rows, sessions = dict(scene.fleet.rows), {}
    for name, turn in DAY.items():
        session = _session(folder, name, turn)
        sessions[make_agent_key_for_session(session) if turn.place else make_agent_key_for_terminal(name)] = session
        if row := rows.get(name):
            says = f"approve Bash: {turn.words}" if turn.sign == "?" else ""
            report = row.report._replace(state=session.report.state, says=says, since=NOW - 240)
            rows[name] = row._replace(report=report)
    scene.show(scene.fleet._replace(rows=rows, sessions=sessions))
    return scene


class Message(NamedTuple):
    """One message, with its age in seconds."""

    sender: str
    to: str
    text: str
    age: float
    kind: MessageKind = MessageKind.DIRECTED


SCHEMA = (
    "Schema v3 is on main.\n\nPlease look at the migration before noon: it drops the column "
    "`legacy_id`, and two readers still use it.\n\n> which readers?\n\n- shop, in `cart/load.py`\n- mobile, "
    "in the order list\n\nI can keep the column for one more release if you say so."
)
READ = (
    Message("docs-box", ME, "Which version do the reference pages describe, 2 or 3?", 86_000),
    Message("parser-box", ME, "Tokens are read twice as fast now", 8_000),
    Message("shop-box", "", "Going down for CI, back in ten minutes", 1_500, MessageKind.BROADCAST),
)
UNREAD = (
    Message("billing-box", ME, SCHEMA, 240),
    Message("mobile-box", ME, "Which branch shall I release, main or next?", 130),
)


class Box(SystemProcessInfo):
    """The box of the pictures: this process is its own, everything else about it is made up."""

    def host_name(self) -> str:
        """Return the one name."""
        return BOX

    def machine_id(self) -> str:
        """Return an id of the usual length."""
        return "2f1c9d0e4b7a4c0f8d1b6a3c5e7f9012"

    def boot_id(self) -> str:
        """Return an id of the usual length."""
        return "5b1c7a52-9a51-4d0e-8a43-7d5a7c7f0a11"

    def pid_namespace(self) -> str:
        """Return the first one of every Linux."""
        return "4026531836"

    def read_process_start_time(self, pid: int) -> str | None:
        """Return a process's start; the one that died with the lock is gone."""
        return None if pid == Mortal.PID else super().read_process_start_time(pid)


class Mortal(Box):
    """The process that dies with the lock, while it lives."""

    PID = 4121

    def pid(self) -> int:
        """Return its number."""
        return self.PID

    def read_process_start_time(self, pid: int) -> str | None:
        """Return its start."""
        return "88231" if pid == self.PID else super().read_process_start_time(pid)


class Stage:
    """One comm home, and the box it lies on."""

    def __init__(self, folder: Path) -> None:
        self.clock = JumpingClock(NOW)
        self.scene = _scene(folder)
        self.home = CommHome(f"{folder}/comm", MountedDisk(), self.clock, Box())
        ensure_comm_home(self.home)
        registry.update_registry(self.home, self._fill, registry.RegistryLockTimeout.RULED)
        for message in READ:
            self._file(message)
        batch = inbox.read_unread_batch(self.home, ME)
        if isinstance(batch, inbox.UnreadMessageBatch):
            inbox.save_read_position(self.home, ME, batch)
        for message in UNREAD:
            self._file(message)

    def _fill(self, book: registry.Registry) -> bool:
        now = self.clock.now()
        for name, turn in IN_ROWS.items():
            entry: dict[str, object] = {"host": BOX, "workspace_id": name, "repo": name, "root": f"/src/{name}"}
            entry |= {
                "joined": format_timestamp(now - 90_000),
                "last_seen": format_timestamp(now - 8),
                "status_at": format_timestamp(now - 132),
            }
            facts = {"state": "done", "done": True} if turn.sign == "+" else {"state": "idle"}
            book.entries_by_handle[f"{name}-{BOX}"] = entry | facts
        return True

    def _file(self, message: Message) -> None:
        repo = message.sender.rpartition("-")[0]
        to = message.to if message.kind is MessageKind.DIRECTED else ""
        line = frames.encode_frame(
            message.sender, to, repo, message.text, format_timestamp(self.clock.now() - message.age)
        )
        inbox.append_lines(self.home, message.to or ME, line)

    def die_with_the_lock(self, age: float) -> None:
        """Have a process of this box take the registry lock and die, so many seconds ago."""
        registry_lock.acquire_registry_lock(self.home._replace(procs=Mortal()), registry_lock.RegistryLockTimeout.RULED)
        os.utime(self.home.registry_lock_path, (self.clock.now() - age, self.clock.now() - age))


class Staged(Engine):
    """A real engine that shows the scene's rows."""

    def __init__(self, stage: Stage) -> None:
        self._scene = stage.scene
        super().__init__(stage.home, os.environ, tick_s=NEVER_SECS, stamp_s=NEVER_SECS)

    @property
    def fleet(self) -> Fleet:
        """Return the newest fleet, with those rows and sessions."""
        return super().fleet._replace(rows=self._scene.fleet.rows, sessions=self._scene.fleet.sessions)

    async def open_viewer(self, row: str) -> TerminalViewer | TerminalUnavailable:
        """Return a terminal of the scene."""
        found: TerminalViewer | TerminalUnavailable = self._scene.viewers[row]
        return found


class Shot:
    """A dashboard that is open, and facts to wait for."""

    def __init__(self, stage: Stage, engine: Engine, pilot: Pilot[None]) -> None:
        self.stage, self.engine, self.pilot = stage, engine, pilot

    @property
    def text(self) -> str:
        """The whole screen as text."""
        return "\n".join(strip.text.rstrip() for strip in render_screen_lines(self.pilot.app)) + "\n"

    def piece(self, selector: str) -> Widget:
        """Return a piece of the open screen."""
        return self.pilot.app.screen.query_one(selector)

    async def until(self, fact: Callable[[], object], what: str) -> None:
        """Wait until a fact holds, and until it is painted."""
        until = time.monotonic() + DEADLINE_SECS
        while not fact():
            if time.monotonic() > until:
                raise SystemExit(f"it never came: {what}\n{self.text}")
            await self.pilot.pause(0.02)
        await self.pilot.pause()

    async def select(self, handle: str) -> None:
        """Select a handle as a person does, by keys."""
        lines = self.pilot.app.screen.query_one("#fleet", LineList)
        for _ in lines.line_keys:
            if lines.selected_key == handle:
                return
            await self.pilot.press("j")
        raise SystemExit(f"{handle} is not listed\n{self.text}")


@asynccontextmanager
async def dashboard(
    size: tuple[int, int], theme: str, prepare: Callable[[Stage], None] | None = None
) -> AsyncIterator[Shot]:
    """Open the dashboard on a stage of its own."""
    folder = Path(tempfile.mkdtemp(prefix="sot-pictures-"))
    try:
        _live_in(folder)
        stage = Stage(folder)
        if prepare:
            prepare(stage)
        async with Staged(stage) as engine:
            async with asyncio.timeout(DEADLINE_SECS):  # all is known before the first frame, so no line has moved
                while ME not in engine.fleet.agents or engine.fleet.mail.keys() != engine.fleet.agents.keys():  # noqa: ASYNC110
                    await asyncio.sleep(0.02)
            app = SotApp(engine, theme=theme)
            app.animation_level = "none"
            async with app.run_test(size=size) as pilot:
                shot = Shot(stage, engine, pilot)
                yield shot
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _live_in(folder: Path) -> None:
    """Turn the environment away from the person's own folders and words."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(_SAID_BY_OTHERS)}
    kept.pop("NO_COLOR", None)
    os.environ.clear()
    os.environ.update(kept, SOT_COMM_HOME=f"{folder}/comm", SOT_SELF_HOST=BOX, TZ="UTC")
    time.tzset()
    for name, below in (
        ("HOME", "home"),
        ("XDG_CONFIG_HOME", "config"),
        ("XDG_STATE_HOME", "state"),
        ("XDG_RUNTIME_DIR", "run"),
    ):
        (folder / below).mkdir(mode=0o700)
        os.environ[name] = str(folder / below)


# -- the pictures -----------------------------------------------------------------------------------------------------


async def nav(shot: Shot) -> None:
    """Who needs me, who works, who is done: the first who asks is selected, with its terminal."""
    await shot.until(lambda: "1 2 3 answer" in shot.text, "the question")


def _shows(shot: Shot, words: str) -> bool:
    """Tell whether the open message has these words."""
    letter = shot.piece("#letter-text")
    return words in "".join(line.text for line in letter.render_lines(letter.size.region))


async def mail(shot: Shot) -> None:
    """The person's own mail, a new message open: what lies above it was opened before."""
    await shot.select(ME)
    await shot.pilot.press("m")
    await shot.until(lambda: isinstance(shot.pilot.app.screen, InboxScreen), "the mail")
    index, letter = shot.piece("#index"), shot.piece("#letter-text")
    for words in ("reference pages describe", "twice as fast", "ten minutes"):
        await shot.until(partial(_shows, shot, words), words)
        await shot.pilot.press("enter")
        await shot.until(lambda: letter.has_focus, "the letter")
        await shot.pilot.press("escape")
        await shot.until(lambda: index.has_focus, "the index")
        await shot.pilot.press("j")
    await shot.until(lambda: "I can keep" in shot.text, "the message")


async def recover(shot: Shot) -> None:
    """A dead process holds the registry lock: what proves it, and what will happen."""
    await nav(shot)
    shot.stage.die_with_the_lock(12)
    await shot.until(lambda: shot.engine.fleet.lock.is_stuck, "the banner")
    await shot.pilot.press("ctrl+r")
    await shot.until(lambda: isinstance(shot.pilot.app.screen, LockRecoveryDialog), "the dialog")


def store_merges(stage: Stage) -> None:
    """Store a finished merge queue: three branches have landed, and one has failed its check."""
    jobs = []
    for number, name in enumerate(("docs", "parser", "billing", "mobile")):
        failed, branch = name == "billing", f"wt/{name}"
        shown = UserConfirmedMergePlan(
            make_agent_key_for_terminal(name), name, f"/src/{name}", "/src/shop", branch, "1" * 40, "main"
        )
        state, text = (
            (MergeState.FAILED, "The check failed (exit 2)")
            if failed
            else (MergeState.MERGED, f"Merged {branch} into main")
        )
        names = (shown.agent, name, branch, shown.target, shown.repository)
        progress = MergeQueueEntry(name, *names, "batch", state, text, NOW - 200 + 50 * number, has_fix_prompt=failed)
        job = MergeJob(progress, ConfirmedMergeRequest(shown, UserMergeOptions("merge")), "the user")
        jobs.append(job._replace(output=FAILING, fix_prompt=PROMPT.replace("wt/ledger", branch)) if failed else job)
    MergeJobFile(stage.home.disk, os.environ).save(jobs)


async def merge_queue(shot: Shot) -> None:
    """The merge queue, with a failure selected and the prompt that its agent would get."""
    await nav(shot)
    await shot.until(lambda: "L shows why" in shot.text, "the failure")
    await shot.pilot.press("L")
    await shot.until(lambda: "> 1 failed" in shot.text, "the prompt")


PREPARATIONS = {"merge-queue": store_merges}
TAKEN = {
    "merge-queue": (merge_queue, SIZE, "sot-dark"),
    "nav": (nav, SIZE, "sot-dark"),
    "nav-light": (nav, SIZE, "sot-light"),
    "mail": (mail, SIZE, "sot-dark"),
    "recover": (recover, SIZE, "sot-dark"),
}


def _inert(picture: str, *, dark: bool) -> str:
    """Return a picture that names no host: fonts of the machine it is looked at on, and nothing to fetch."""
    alone = _NUMBER.sub("terminal", _MADE_BY.sub("", _FONT_FACE.sub("", picture)))
    for was, now in (*LETTERS, *(() if dark else LIGHT_FRAME)):
        alone = alone.replace(was, now)
    return alone


async def take(name: str) -> tuple[str, str]:
    """Take one picture; return it as SVG and as text."""
    lead, size, theme = TAKEN[name]
    async with dashboard(size, theme, PREPARATIONS.get(name)) as shot:
        await lead(shot)
        app = shot.pilot.app
        return _inert(app.export_screenshot(simplify=True), dark=app.current_theme.dark), shot.text


def main() -> int:
    """Take every picture, or those that are named."""
    parser = argparse.ArgumentParser(prog="python -m tools.pictures", description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"which ones, all by default: {' '.join(TAKEN)}")
    parser.add_argument("--into", type=Path, default=PICTURES, metavar="DIR", help="where to, docs/pictures by default")
    parser.add_argument("--text", action="store_true", help="print them as text, and write nothing")
    options = parser.parse_args()
    unknown = set(options.names) - TAKEN.keys()
    if unknown:
        parser.error(f"there is no picture {' '.join(sorted(unknown))}")
    for name in options.names or TAKEN:
        picture, text = asyncio.run(take(name))
        if options.text:
            print(text)
            continue
        options.into.mkdir(parents=True, exist_ok=True)
        (options.into / f"{name}.svg").write_text(picture, encoding="utf-8", newline="\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
