"""The terminal of a row as both clients open it: live from its capsule, or what its last run left on disk."""

import asyncio
import os
import signal
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.engine.client import TerminalUnavailable
from sot_tui.engine.terminals import last_screen
from sot_tui.engine.terminals.capsule import run_folder
from sot_tui.engine.terminals.capsule.capsule_client import PASTE_CHARS, CapsuleClient
from sot_tui.engine.terminals.open_terminal import open_terminal_viewer
from tests.support.polling import until
from tests.terminals.capsule.process import CapsuleRow, alive

pytestmark = pytest.mark.usefixtures("forked_subprocesses")


READER = """
import os, sys, tty
tty.setraw(0)
os.write(1, b'\\x1b[?2004hup\\r\\n')
with open(sys.argv[1], 'ab', buffering=0) as file:
    while data := os.read(0, 65536):
        file.write(data)
"""
"""An agent in raw mode that writes down every byte it reads."""


@pytest.fixture
def row(comm_home: Path) -> Iterator[CapsuleRow]:
    """Return a row that has never run, where the engine looks for rows."""
    one = CapsuleRow(comm_home.parent)
    one.folder = Path(paths.row_folder(os.environ, "ws-1"))
    yield one
    one.kill_all_processes()


async def in_thread[T](function: Callable[[], T]) -> T:
    return await asyncio.to_thread(function)


async def looked() -> CapsuleClient | TerminalUnavailable:
    return await open_terminal_viewer(Disk(), os.environ, "ws-1", in_thread)


async def live() -> CapsuleClient:
    found = await looked()
    assert isinstance(found, CapsuleClient), found
    return found


async def test_viewer_of_a_running_row_shows_its_capsules_own_terminal(row: CapsuleRow) -> None:
    row.start_and_connect("sh", "-c", "echo up; exec cat").wait_for_text("up")
    lane = await live()
    assert (await lane.fetch_terminal_status()).row == str(row.folder)
    assert "".join(cell.data for cell in (await lane.fetch_screen_snapshot()).screen.rows[0]).startswith("up")
    await lane.close()


@pytest.mark.parametrize("row_id", ["ws-2", "../ws-1", "", "a/b"])
async def test_viewer_of_an_unknown_row_is_refused(row: CapsuleRow, row_id: str) -> None:
    row.start_and_connect("cat")
    found = await open_terminal_viewer(Disk(), os.environ, row_id, in_thread)
    assert isinstance(found, TerminalUnavailable)
    assert found.message in {"it has never run", f"unknown workspace: {row_id}"}


async def test_viewer_of_an_ended_agent_gets_its_last_screen_and_its_end(row: CapsuleRow) -> None:
    """After its agent exits, a row stays in the nav with its last screen and exit status."""
    assert row.start("sh", "-c", "echo the last words; exit 3").code == 0  # and no lane: it may be over by then
    row.wait_for_end()
    found = await looked()
    assert isinstance(found, TerminalUnavailable)
    assert found.message == "it exited with 3"
    assert found.screen is not None
    assert "".join(cell.data for cell in found.screen.rows[0]).rstrip() == "the last words"


async def test_viewer_reports_an_unreadable_last_screen_and_shows_no_other(
    row: CapsuleRow,
) -> None:
    run = row.start("sh", "-c", "echo words").run
    row.wait_for_end()
    file = Path(run_folder.run_folder_path(str(row.folder), run), last_screen.FILE)
    file.write_text(file.read_text()[:-20])
    found = await looked()
    assert isinstance(found, TerminalUnavailable)
    assert "is damaged" in found.message
    assert found.screen is None
    file.unlink()
    assert await looked() == TerminalUnavailable("it exited with 0; no screen was kept", None, row.wait_for_end().ended)


async def test_viewer_invents_no_end_for_a_killed_capsule(row: CapsuleRow) -> None:
    row.start_and_connect("cat")
    os.kill(row.pids[0], signal.SIGKILL)
    until(lambda: not alive(row.pids[0]), "it is gone")
    found = await looked()
    assert found == TerminalUnavailable("its terminal process is gone and left no exit status or last screen")


async def test_viewer_does_not_take_a_silent_capsule_for_ended(row: CapsuleRow) -> None:
    row.start_and_connect("cat")
    os.kill(row.pids[0], signal.SIGSTOP)
    try:
        found = await looked()
    finally:
        os.kill(row.pids[0], signal.SIGCONT)
    assert isinstance(found, TerminalUnavailable)
    assert (
        found.message.startswith("its terminal process cannot be asked: no answer")
        or "no capsule answers" in found.message
    )
    assert found.screen is None


@pytest.mark.slow
async def test_paste_longer_than_one_request_arrives_whole(row: CapsuleRow) -> None:
    script = row.root / "reader.py"
    file = row.root / "read.bin"
    script.write_text(READER)
    row.start_and_connect(sys.executable, "-I", str(script), str(file)).wait_for_text("up")
    lane = await live()
    text = "".join(f"line {at} é\r\n" for at in range(80_000))
    assert len(text) > 1_000_000
    assert any(text[at - 1 : at + 1] == "\r\n" for at in range(PASTE_CHARS, len(text), PASTE_CHARS)), "a cut between"
    assert await lane.paste(text) == ""
    wanted = b"\x1b[200~" + text.replace("\r\n", "\r").encode() + b"\x1b[201~"
    async with asyncio.timeout(60):
        while file.stat().st_size < len(wanted):  # noqa: ASYNC110  (a file of another process)
            await asyncio.sleep(0.01)
    assert file.read_bytes() == wanted
    await lane.close()


async def test_paste_says_how_much_was_sent_if_the_agent_stops_reading(
    row: CapsuleRow, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sot_tui.engine.terminals.capsule.capsule_client.PASTE_WAIT_SECS", 0.3)
    row.start_and_connect("sh", "-c", "stty raw -echo; echo up; exec sleep 1000").wait_for_text("up")
    lane = await live()
    said = await lane.paste("x" * 1_000_000)
    assert said.endswith("of 1000000 characters were pasted, and then: its agent does not read what is typed; "
                         "nothing was typed")  # fmt: skip
    await lane.close()
