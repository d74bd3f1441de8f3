"""The four tasks of the dashboard, end to end in a real terminal, by keys and by mouse.

Whom to look after, by a glance; clear a done; read a mail and answer it; recover the lock of a dead process.

A click is the bytes that a terminal sends for it, through the pseudo-terminal. What counts is what stands on the disk.
"""

import re
from collections.abc import Callable
from pathlib import Path

import pytest

from sot_tui.comm import inbox
from sot_tui.comm.home import CommHome
from tests.support.e2e.terminal import KEYS_AND_MOUSE, Terminal
from tests.support.screens.mail_fixtures import ME, mail_to, read_inbox
from tests.support.screens.real_engine import entry, hold_lock, kill, put_entries

pytestmark = pytest.mark.e2e

DONE: dict[str, object] = {"state": "done", "done": True, "note": "built", "summary": "built the pages"}
IDLE: dict[str, object] = {"state": "idle"}


def row_of(terminal: Terminal, words: str) -> int:
    """Return the row that words stand on; -1 where they do not."""
    return next((at for at, row in enumerate(terminal.text().split("\n")) if words in row), -1)


def test_list_opens_with_those_who_need_the_user_first_and_shows_each_state(
    comm_home: Path, open_dashboard: Callable[[], Terminal]
) -> None:
    """One glance shows who needs attention, who is working, who is done and who is deaf."""
    home = put_entries(
        comm_home,
        Asks_box={"state": "blocked", "dialog": "Allow Bash?", "summary": "Allow Bash?"},
        Busy_box={"state": "working", "floor": "user", "note": "fitting", "summary": "fitting"},
        Ready_box=DONE,
        Quiet_box=IDLE,
        Deaf_box={**IDLE, "last_seen": "2001-01-01T00:00:00Z"},
        Far_laptop={"host": "laptop", **DONE},
    )
    mail_to(home, "Deaf-box", "hello", sender="Busy-box")
    terminal = open_dashboard()
    terminal.until(
        lambda: terminal.has_text("1 asks, 1 finished, 1 offline"),
        "the count: blocked, done, and who is deaf with mail",
    )
    for words in (
        "◆ Asks Allow Bash?",
        "✓ Ready built the pages",
        "● Busy fitting",
        "○ Quiet Idle",
        "╌ Deaf Offline, 1 unread message",
        "✓ Far@laptop built the pages",
    ):
        terminal.wait_for_text(words)
    needed = [row_of(terminal, name) for name in ("Asks", "Ready", "Deaf")]
    others = [row_of(terminal, name) for name in ("Busy", "Quiet", "Far")]
    assert 0 < max(needed) < min(others), "who needs me is on top"


@KEYS_AND_MOUSE
def test_viewing_a_done_agent_clears_done_on_disk_and_nothing_else(
    comm_home: Path, open_dashboard: Callable[[], Terminal], way: str
) -> None:
    """One click, the first or the second alike; by keys moving views nothing, and `d` clears the selected one."""
    home = put_entries(comm_home, aa=DONE, bb={**DONE, "summary": "built the tables"}, busy={"state": "working"})
    before = {handle: entry(home, handle) for handle in ("aa", "bb", "busy")}
    terminal = open_dashboard()
    terminal.until(lambda: terminal.has_text("2 finished"), "both")
    if way == "keys":
        terminal.press("g", "j", "j", "k", "g", "j")
        terminal.until(lambda: terminal.has_text("bb Finished"), "the detail of the second")
        assert entry(home, "aa") == before["aa"]
        assert entry(home, "bb") == before["bb"]
        terminal.press("d")
    else:
        terminal.click_line("built the tables", then="1 finished")
    terminal.until(lambda: terminal.has_text("Marked bb as seen"), "what was done")
    terminal.until(lambda: terminal.has_text("1 finished"), "the count")
    assert entry(home, "bb") == {key: value for key, value in before["bb"].items() if key != "done"} | {"state": "idle"}
    assert entry(home, "aa") == before["aa"]
    if way == "mouse":
        terminal.click_line("built the pages", then="Nobody needs you")
    else:
        terminal.press("Space", "d")
    terminal.until(lambda: terminal.has_text("Marked aa as seen"), "the other one")
    terminal.until(lambda: terminal.has_text("Nobody needs you"), "the count")
    assert entry(home, "busy") == before["busy"]


@KEYS_AND_MOUSE
def test_reading_and_answering_mail_moves_the_cursor_past_it_and_files_the_answer(
    comm_home: Path, open_dashboard: Callable[[], Terminal], way: str
) -> None:
    home = put_entries(comm_home, anna=IDLE)
    terminal = open_dashboard()
    mail_to(home, ME, "which branch?\n\nmain or the worktree?")
    terminal.until(lambda: terminal.has_text("1 message"), "the count")
    if way == "keys":
        terminal.press("Space")
        terminal.until(
            lambda: terminal.has_text("Press enter to open your messages"), "who needs me is myself: I have mail"
        )
        terminal.press("Enter")
    else:
        terminal.click("1 message")
    terminal.until(lambda: terminal.has_text("main or the worktree?"), "the message")
    terminal.until(lambda: cursor_of(home, ME) == 1, "it is read")
    if way == "keys":
        terminal.press("r")
    else:
        terminal.click("r reply")
    terminal.until(lambda: terminal.has_text("^s send"), "the answer")
    terminal.until(lambda: terminal.has_text("to anna"), "its recipient")
    terminal.type("the worktree")
    terminal.until(lambda: re.search(r"(?<!or )the worktree", terminal.text()), "what is typed")
    if way == "keys":
        terminal.press("C-s")
    else:
        terminal.click("^s send")
    terminal.until(lambda: terminal.has_text("Delivered to @anna"), "the outcome")
    (line,) = read_inbox(comm_home, "anna")
    assert (line["from"], line["to"]) == (ME, "anna")
    assert line["msg"] == "the worktree"
    if way == "keys":
        terminal.press("Escape")
    else:
        terminal.click("esc ")
    terminal.wait_for_text("r reply")
    if way == "keys":
        terminal.press("Escape")
    else:
        terminal.click("esc back")
    terminal.until(lambda: terminal.has_text("Inactive ─") and terminal.has_text("Nobody needs you"), "back in the nav")


@pytest.mark.stress
@KEYS_AND_MOUSE
def test_lock_of_a_dead_holder_is_recovered_and_the_next_write_succeeds(
    comm_home: Path, open_dashboard: Callable[[], Terminal], way: str
) -> None:
    home = put_entries(comm_home, anna=IDLE)
    terminal = open_dashboard()
    holder = hold_lock(home)
    kill(holder)
    terminal.until(lambda: terminal.has_text("Status updates wait for"), "the banner")
    terminal.until(lambda: terminal.has_text("^r clears it"), "what to do about it")
    if way == "keys":
        terminal.press("C-r")
    else:
        terminal.click("^r clears it")
    terminal.until(lambda: terminal.has_text("Clear the dead lock on the address book?"), "the dialog")
    terminal.until(lambda: terminal.has_text(f"pid {holder.pid} is gone"), "the proof")
    if way == "keys":
        terminal.press("Tab", "Enter")
    else:
        terminal.click("Yes, clear lock", beside="Cancel")
    terminal.until(lambda: terminal.has_text("cleared registry lock"), "the outcome")
    terminal.until(lambda: re.search(rf"held by .*pid {holder.pid}", " ".join(terminal.text().split())), "whose it was")
    assert not (comm_home / ".registry.lock").exists()
    put_entries(comm_home, bob=IDLE)
    terminal.until(lambda: terminal.has_text("○ bob Idle"), "the next write")
    terminal.until(lambda: not terminal.has_text("Status updates wait for"), "it is gone")


def cursor_of(home: CommHome, handle: str) -> int:
    """Return how many lines the cursor of a handle has passed."""
    batch = inbox.read_unread_batch(home, handle)
    return batch.start if isinstance(batch, inbox.UnreadMessageBatch) else -1
