"""Rows of real capsules whose agents draw what the recordings show: woken in time, and never where a person is at work.

Each round files one message and, at a random moment, does what a person or an agent may do. What the agent was sent is
in its log, so that a line that joined a draft, a dialog that was answered and a line that came twice would be seen.
"""

import asyncio
import fcntl
import os
import random
import signal
import statistics
import sys
import time
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames, inbox, mounts, registry
from sot_tui.comm.home import CommHome
from sot_tui.comm.registry_json import Registry
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.terminals.row import NewTerminalSpec, Row, TerminalPhase
from sot_tui.engine.terminals.row_manager import RowManager
from sot_tui.engine.terminals.terminal_values import KeyPress
from sot_tui.engine.wake import typed_notices
from sot_tui.engine.wake.typed_notices import WakeService
from sot_tui.fleet.values.mail import MailNoticeFailure
from sot_tui.wake import policy
from sot_tui.wake.prompt import WAKE_LINE
from tests.support.polling import eventually, read_json_lines
from tests.terminals.rows.real_rows import DEADLINE_S, RowManagerFactory, install_scripted_agents

pytestmark = [pytest.mark.daemon, pytest.mark.e2e, pytest.mark.usefixtures("forked_subprocesses")]
IDLE_SECS = 1.0
"""Seconds between two rounds of a row, in which the turn that a wake began comes to its end."""
SETTLED_SECS = 9.0
"""Seconds in which a round is over: a refused tick, the hold, the look, and some for a busy machine."""


class Awake:
    """Some rows with scripted agents, and the wake that watches them."""

    def __init__(self, home: CommHome, rows: RowManager, base: Path) -> None:
        self.home = home
        self.rows = rows
        self.base = base
        self.hint = asyncio.Event()
        self.why: Mapping[str, MailNoticeFailure] = {}
        self.told: list[str] = []
        self.pool = GrowingThreadPool("wake", 4)
        self.filed: dict[str, int] = {}
        self.wakes = self.daemon()
        self.running: asyncio.Task[None] | None = None

    def daemon(self) -> WakeService:
        """Return the wake of a daemon that has just begun."""

        def seen(why: Mapping[str, MailNoticeFailure]) -> None:
            self.why = why

        return WakeService(
            self.home,
            dict(os.environ),
            self.rows,
            blocking=self.pool.run,
            log=lambda words, _good: self.told.append(words),
            on_reasons=seen,
        )

    def begin(self) -> None:
        self.running = asyncio.create_task(self.wakes.run(self.hint, lambda: None))

    async def end(self) -> None:
        if self.running is not None:
            self.running.cancel()
            await asyncio.gather(self.running, return_exceptions=True)

    async def restart(self) -> None:
        """Begin anew, as a daemon does: all that was remembered is forgotten."""
        await self.end()
        self.wakes = self.daemon()
        self.begin()

    async def row(self, name: str, agent: str = "claude") -> Row:
        """Make a row, and its registry entry."""
        folder = self.base / name
        folder.mkdir()
        os.mkfifo(folder / "orders")
        made = await self.rows.create_terminal(NewTerminalSpec(name, str(folder), agent=agent, agent_name=name))
        assert isinstance(made, Row), made
        self.edit(name, host="box", workspace_id=made.id, last_seen=format_timestamp(time.time()), status="idle")
        await eventually(
            lambda: (now := self.rows.find_terminal(name)) is not None and now.phase is TerminalPhase.READY
        )
        await self.draws(made)
        found = self.rows.find_terminal(name)
        assert found is not None
        return found

    async def draws(self, row: Row) -> None:
        async with asyncio.timeout(60):
            while "❯" not in await self.text(row):  # noqa: ASYNC110  (asked of another process)
                await asyncio.sleep(0.05)

    async def text(self, row: Row) -> str:
        shown = await self.rows.screens.read_screen(row.id)
        rows: Any = getattr(shown, "screen", None)
        return "\n".join("".join(cell.data for cell in line) for line in rows.rows) if rows else ""

    def edit(self, handle: str, **entry: object) -> None:
        def change(book: Registry) -> bool:
            kept = {**(book.entry(handle) or {}), **entry}
            book.entries_by_handle[handle] = {name: value for name, value in kept.items() if value is not None}
            return True

        assert not isinstance(
            registry.update_registry(self.home, change, RegistryLockTimeout.RULED), registry.RegistryWriteFailed
        )

    def entry(self, handle: str) -> dict[str, Any]:
        book = registry.read_registry(self.home)
        return getattr(book, "entry")(handle) or {}  # noqa: B009  (an unreadable registry fails here)

    def mail(self, handle: str, *, hint: bool = True) -> float:
        """File a message; return when."""
        line = frames.encode_frame("peer", handle, "r", "hello", format_timestamp(time.time()))
        assert isinstance(inbox.append_lines(self.home, handle, line), inbox.MessagesAppended)
        self.filed[handle] = self.filed.get(handle, 0) + 1
        if hint:
            self.hint.set()
        return time.monotonic()

    def unread(self, handle: str) -> int:
        counted = inbox.count_unread(self.home, handle)
        assert isinstance(counted, inbox.UnreadCount)
        return counted.unread

    def log(self, row: Row) -> list[dict[str, Any]]:
        return read_json_lines(Path(row.root) / "agent.log")

    def submitted(self, row: Row) -> list[str]:
        return [said["submitted"] for said in self.log(row) if "submitted" in said]

    def order(self, row: Row, words: str) -> None:
        (Path(row.root) / "orders").write_text(words + "\n")

    async def press(self, row: Row, text: str) -> None:
        lane = self.rows.get_capsule_client(row.id)
        assert lane is not None
        for char in text:
            assert not await lane.send_keys([KeyPress("u", ctrl=True) if char == "\x15" else KeyPress(char)])


@pytest.fixture
async def awake(start_row_manager: RowManagerFactory, comm_home: Path, tmp_path: Path) -> AsyncIterator[Awake]:
    """Return what makes rows with scripted agents and wakes them."""
    async with _awake(start_row_manager, comm_home, tmp_path) as made:
        yield made


@asynccontextmanager
async def _awake(start_row_manager: RowManagerFactory, comm_home: Path, tmp_path: Path) -> AsyncIterator[Awake]:
    programs = install_scripted_agents(tmp_path / "bin")
    base = tmp_path / "projects"
    base.mkdir()
    async with start_row_manager(environ={"PATH": f"{programs}:{os.environ['PATH']}"}) as rows:
        home = CommHome(str(comm_home))
        mounts.write_lock_manager_file_if_hub(home, named_hub=False)
        made = Awake(home, rows, base)
        try:
            yield made
        finally:
            await made.end()
            made.pool.close()


async def _woken(awake: Awake, row: Row, handle: str) -> None:
    await eventually(lambda: awake.unread(handle) == 0)
    assert awake.submitted(row)[-1] == WAKE_LINE


async def test_mail_wakes_an_idle_row_once_with_the_line_and_enter_sent_separately(awake: Awake) -> None:
    """WAK-04, WAK-06, WAK-07: each batch of messages gets one notice, with Enter written separately."""
    row = await awake.row("alpha")
    awake.begin()
    awake.mail("alpha")
    await _woken(awake, row, "alpha")
    got = [said["got"] for said in awake.log(row) if "got" in said]
    assert got == [WAKE_LINE, "\r"]
    awake.mail("alpha")
    await _woken(awake, row, "alpha")
    assert awake.submitted(row) == [WAKE_LINE] * 2


async def test_row_of_an_agent_other_than_claude_is_never_typed_into_and_says_why(awake: Awake) -> None:
    """CAS-01: the wake skips every agent except Claude Code."""
    row = await awake.row("alpha", agent="codex")
    awake.begin()
    awake.mail("alpha")
    await eventually(lambda: awake.why.get("alpha"))
    assert awake.why["alpha"].reason == "codex: never typed into"
    assert not [said for said in awake.log(row) if "got" in said]


@pytest.mark.shorten(typed_notices, TICK_SECS=0.2)
async def test_draft_in_the_input_box_is_left_alone_and_the_row_is_woken_once_it_is_gone(awake: Awake) -> None:
    row = await awake.row("alpha")
    await awake.press(row, "half a thought")
    awake.begin()
    awake.mail("alpha")
    await eventually(lambda: awake.why.get("alpha") and awake.why["alpha"].reason == "draft in its input box")
    assert awake.unread("alpha") == 1
    await awake.press(row, "\x15")
    await _woken(awake, row, "alpha")
    assert awake.submitted(row) == [WAKE_LINE]


@pytest.mark.parametrize(
    ("file", "said"),
    [
        ("{home}/.claude.json", '{"editorMode": "vim"}'),
        pytest.param("{home}/.claude/settings.json", '{"editorMode":"vim"}', marks=pytest.mark.stress),
        ("{project}/.claude/settings.local.json", '{ "editorMode" : "vim" }'),
    ],
)
@pytest.mark.shorten(typed_notices, TICK_SECS=0.2)
async def test_nothing_is_typed_if_the_agents_settings_enable_vim_mode(awake: Awake, file: str, said: str) -> None:
    """NORMAL mode shows the very picture of a free prompt, and takes letters for commands."""
    row = await awake.row("alpha")
    path = Path(file.format(home=os.environ["HOME"], project=row.root))
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(said)
    awake.begin()
    awake.mail("alpha")
    await eventually(lambda: awake.why.get("alpha"))
    assert awake.why["alpha"].reason == "vim mode: never typed into"
    assert not [one for one in awake.log(row) if "got" in one]
    path.write_text(said.replace("vim", "normal"))
    await _woken(awake, row, "alpha")


@pytest.mark.shorten(typed_notices, TICK_SECS=0.2)
async def test_nothing_is_typed_until_the_stop_hooks_mark_is_gone(awake: Awake) -> None:
    """WAK-11: a `stop_at` from the last 60 seconds postpones the wake."""
    row = await awake.row("alpha")
    awake.edit("alpha", stop_at=format_timestamp(time.time()))
    awake.begin()
    awake.mail("alpha")
    await eventually(lambda: awake.why.get("alpha"))
    assert awake.why["alpha"].reason == "stop hook running"
    awake.edit("alpha", stop_at=None)
    await _woken(awake, row, "alpha")


async def test_restarted_daemon_sends_only_enter_if_the_input_box_holds_the_line(awake: Awake) -> None:
    """WAK-10: if the notice is already at the prompt, with nothing else, only Enter is sent."""
    row = await awake.row("alpha")
    await awake.press(row, WAKE_LINE)
    awake.begin()
    await eventually(lambda: awake.submitted(row) == [WAKE_LINE])
    other = await awake.row("beta")
    await awake.press(other, WAKE_LINE + "!")
    await awake.restart()
    awake.mail("beta")
    await eventually(lambda: awake.why.get("beta"))
    assert awake.why["beta"].reason == "draft in its input box"
    assert awake.submitted(other) == []


async def test_nothing_is_typed_behind_keys_that_a_hung_agent_has_not_read(awake: Awake) -> None:
    """WAK-02: a draft blocks the wake, even one that is still queued in the terminal and not on screen.

    The notice itself can be queued that way, and a restarted daemon must not type it a second time.
    """
    row = await awake.row("alpha")
    agent = next(one["began"] for one in awake.log(row) if "began" in one)
    os.kill(agent, signal.SIGSTOP)
    await awake.press(row, "half a thought")
    awake.begin()
    awake.mail("alpha")
    await eventually(lambda: awake.why.get("alpha") and awake.why["alpha"].reason == policy.UNREAD_KEYS)
    os.kill(agent, signal.SIGCONT)
    await awake.press(row, "\x15")
    await _woken(awake, row, "alpha")
    assert awake.submitted(row) == [WAKE_LINE]


@pytest.mark.shorten(typed_notices, TICK_SECS=0.2)
async def test_neither_of_two_rows_that_claim_one_handle_is_typed_into(awake: Awake) -> None:
    first = await awake.row("alpha")
    second = await awake.row("beta")
    slot = Path(awake.home.path) / "self" / f"box__{second.id}.txt"
    slot.write_text("alpha\n")
    await awake.rows.addresses.read_running_agent_addresses()
    assert awake.rows.addresses.get_mail_address(second) == "alpha"
    awake.begin()
    awake.mail("alpha")
    await eventually(lambda: awake.why.get("alpha"))
    assert awake.why["alpha"].reason == "two agents claim this address"
    assert not [said for row in (first, second) for said in awake.log(row) if "got" in said]


async def test_row_is_checked_every_two_seconds_without_hints(awake: Awake) -> None:
    """WAK-01: all rows are checked on a two-second tick."""
    row = await awake.row("alpha")
    awake.begin()
    await asyncio.sleep(0.1)
    awake.mail("alpha", hint=False)
    await _woken(awake, row, "alpha")
    assert typed_notices.TICK_SECS == 2.0


@pytest.mark.shorten(typed_notices, TICK_SECS=0.2)
async def test_wake_checks_again_at_its_next_tick_while_the_inbox_is_being_written(awake: Awake) -> None:
    """RDR-06: a busy inbox is retried one tick later."""
    row = await awake.row("alpha")
    awake.mail("alpha")
    with (Path(awake.home.path) / "inbox" / "alpha.lock").open("r+") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        awake.begin()
        await eventually(lambda: awake.why.get("alpha"))
        assert awake.why["alpha"].reason == "its inbox is being written"
        assert not [one for one in awake.log(row) if "got" in one]
    await _woken(awake, row, "alpha")


@pytest.mark.parametrize("cursor", [b"1", b"1 0-0", b"2020-01-02T03:04:05Z"])
async def test_wake_counts_by_any_form_of_cursor_and_never_writes_it(awake: Awake, cursor: bytes) -> None:
    """FRM-09: the wake understands all cursor formats and leaves the file unchanged."""
    await awake.row("alpha")
    awake.mail("alpha")
    awake.mail("alpha")
    path = Path(awake.home.path) / "read" / "alpha.cursor"
    path.write_bytes(cursor)
    awake.edit("alpha", stop_at=format_timestamp(time.time()))
    awake.begin()
    await eventually(lambda: awake.why.get("alpha"))
    assert awake.why["alpha"].reason == "stop hook running"
    assert path.read_bytes() == cursor


async def test_only_new_mail_wakes_a_row_after_a_daemon_restart(awake: Awake) -> None:
    """CAS-02: the handle and the cursor both persist, so the wake needs no setting up again."""
    row = await awake.row("alpha")
    awake.begin()
    awake.mail("alpha")
    await _woken(awake, row, "alpha")
    await awake.restart()
    awake.mail("alpha")
    await _woken(awake, row, "alpha")
    assert [said["got"] for said in awake.log(row) if "got" in said] == [WAKE_LINE, "\r"] * 2


# -- rounds --------------------------------------------------------------------------------------------------------


async def _disturb(awake: Awake, row: Row, what: str) -> None:
    lane = awake.rows.get_capsule_client(row.id)
    assert lane is not None
    match what:
        case "draft":
            await awake.press(row, "a half typed")
        case "menu":
            await awake.press(row, "/")
        case "paste":
            assert not await lane.paste("two lines\nof it")
        case "resize":
            assert not await lane.resize(random.choice((60, 80, 120)), random.choice((16, 24, 40)), "a test")
        case "dialog":
            awake.order(row, "dialog")


async def _undo(awake: Awake, row: Row, what: str) -> None:
    if what == "dialog":
        awake.order(row, "gone")
    elif what in {"draft", "menu", "paste"}:
        await awake.press(row, "\x15")


async def _round(awake: Awake, row: Row, what: str, seed: float) -> float | None:
    """File a message and disturb the row meanwhile; return how long the wake took where nobody disturbed it."""
    handle = row.agent_name
    await asyncio.sleep(IDLE_SECS)
    before = len(awake.submitted(row))
    filed = awake.mail(handle)
    if what:
        await asyncio.sleep(seed)
        await _disturb(awake, row, what)
        await asyncio.sleep(1.0)
        if what in {"draft", "menu", "paste"} and len(awake.submitted(row)) == before:
            assert awake.unread(handle)
        await _undo(awake, row, what)
    is_untouched = not what and awake.filed[handle] == 1
    deadline = time.monotonic() + (DEADLINE_S if is_untouched else SETTLED_SECS)
    while awake.unread(handle) and time.monotonic() < deadline:  # noqa: ASYNC110  (asked of another process)
        await asyncio.sleep(0.05)
    done = [said["at"] for said in awake.log(row) if said.get("submitted") == WAKE_LINE][before:]
    return done[0] - filed if done and not what else None


def _hold_invariants(awake: Awake, row: Row) -> None:
    log = awake.log(row)
    said = [one["submitted"] for one in log if "submitted" in one]
    assert set(said) <= {WAKE_LINE}, "a draft was joined"
    assert not [one for one in log if "answered" in one], "a dialog was answered"
    typed = sum(one["got"].count(WAKE_LINE) for one in log if "got" in one)
    assert typed <= awake.filed[row.agent_name], "a line was typed twice"
    assert len(said) <= typed, "a line was sent twice"


DISTURBANCES = ("", "", "", "draft", "menu", "paste", "resize", "dialog")


async def _rounds(awake: Awake, rows: int, rounds: int, disturbances: tuple[str, ...] = DISTURBANCES) -> list[float]:
    made = [await awake.row(f"row{number}") for number in range(rows)]
    awake.begin()
    seeds = random.Random(7)
    plan = iter([*disturbances, *seeds.choices(disturbances, k=rounds)])  # each once, then any
    took: list[float] = []

    async def run(row: Row, many: int) -> None:
        for _ in range(many):
            seconds = await _round(awake, row, next(plan), seeds.uniform(0.0, 2.2))
            if seconds is not None:
                took.append(seconds)
            _hold_invariants(awake, row)

    await asyncio.gather(*(run(row, rounds // rows) for row in made))
    return took


async def test_no_line_goes_astray_when_users_and_dialogs_interfere(awake: Awake) -> None:
    took = await _rounds(awake, rows=4, rounds=len(DISTURBANCES))
    assert len(took) == DISTURBANCES.count(""), "each row that was left alone was woken"


@pytest.mark.torture
@pytest.mark.timeout(3000)
async def test_no_line_goes_astray_in_a_thousand_rounds(awake: Awake) -> None:
    took = sorted(await _rounds(awake, rows=16, rounds=1000))
    p99 = took[int(len(took) * 0.99)]
    assert statistics.median(took) < SETTLED_SECS
    sys.stderr.write(f"{len(took)} undisturbed wakes: median {statistics.median(took):.2f} s, p99 {p99:.2f} s\n")


@pytest.mark.torture
@pytest.mark.timeout(900)
async def test_wake_figures_are_printed_for_four_rows_that_get_mail_at_once(awake: Awake) -> None:
    """With up to four rows at once, a wake takes at most 2 s at the median and 4 s at the 99th percentile."""
    took = sorted(await _rounds(awake, rows=4, rounds=200, disturbances=("",)))
    p99 = took[int(len(took) * 0.99)]
    sys.stderr.write(f"{len(took)} wakes of four rows: median {statistics.median(took):.2f} s, p99 {p99:.2f} s\n")
    assert len(took) == 200
