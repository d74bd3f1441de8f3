"""The terminal's own notice of a new need: the very bytes, once for each need, and none that was not asked for."""

import io
import os
import re
import select
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pexpect
import pytest

from sot_tui.comm.home import CommHome
from tests.support.oracles import screen_text
from tests.support.polling import until
from tests.support.screens.mail_fixtures import mail_to, mark_all_read
from tests.support.screens.real_engine import put_entries

pytestmark = pytest.mark.e2e

DEADLINE_SECS = 60.0
ASKS = {"state": "blocked", "dialog": "Allow\x1b]0;evil\x07 Bash?", "summary": "Allow\x1b]0;evil\x07 Bash?"}
FULLY_READ = "1 unread"
"""The first frame counts no mail. Until the engine has done so, every need is taken for one from before the start."""
ENDED_BY_BEL = re.compile(rb"\x1b\][^\x07\x1b]*\x07")
"""What sets a title or a pointer's shape ends in a BEL that rings nothing; a notice of ours ends otherwise."""


class Watched:
    """A dashboard whose bytes are kept."""

    def __init__(self, settings: str) -> None:
        folder = Path(os.environ["XDG_CONFIG_HOME"], "sot")
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "tui.toml").write_text(settings)
        self.child = pexpect.spawn(sys.executable, ["-m", "sot_tui"], dimensions=(30, 100), timeout=DEADLINE_SECS)
        self._log = self.child.logfile_read = io.BytesIO()

    @property
    def said(self) -> bytes:
        """Return all but what ends in a BEL."""
        while self.child.expect([r".+", pexpect.TIMEOUT, pexpect.EOF], timeout=0.1) == 0:
            pass
        return ENDED_BY_BEL.sub(b"", self._log.getvalue())

    def until(self, fact: Callable[[bytes], object], what: str) -> bytes:
        said = b""

        def is_true() -> object:
            nonlocal said
            said = self.said
            return fact(said)

        until(is_true, lambda: f"{what}\n{said[-600:]!r}", pause=0)  # reading waits for output by itself
        return said

    def until_shown(self, *texts: str) -> None:
        self.until(lambda said: all(text in screen_text(said, 100, 30) for text in texts), " and ".join(texts))

    def quit(self) -> bytes:
        self.child.send("q")
        self.child.expect(pexpect.EOF)
        return self.said


@pytest.fixture
def watched(monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[str], Watched]]:
    monkeypatch.delenv("TMUX", raising=False)
    made: list[Watched] = []

    def start(settings: str) -> Watched:
        made.append(Watched(settings))
        return made[-1]

    yield start
    for one in made:
        one.child.close(force=True)


@pytest.fixture(autouse=True)
def _host_name(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SOT_SELF_HOST", "box")


def begun(comm_home: Path) -> CommHome:
    """Put one session that needs the person already, and one that works and has a message."""
    home = put_entries(
        comm_home, old={"state": "blocked", "summary": "since before"}, anna={"state": "working", "summary": "n"}
    )
    mail_to(home, "anna", "hello", sender="old")
    return home


def test_new_need_sends_the_terminal_one_notification_and_one_bell(
    comm_home: Path, watched: Callable[[str], Watched]
) -> None:
    """A notification and the bell are sent only if the settings ask for them."""
    starts = b"\x1b]777;notify;sot;"
    home = begun(comm_home)
    one = watched('osc = "777"\nbell = true\n')
    one.until_shown("since before", FULLY_READ)
    mark_all_read(home, "anna")  # mail that stays unread could become a second need
    assert starts not in one.said
    assert b"\x07" not in one.said
    put_entries(comm_home, anna=ASKS)
    said = one.until(lambda said: starts in said and b"\x07" in said, "the notice")
    put_entries(comm_home, anna=ASKS | {"status_at": "2026-05-28T20:26:40Z"})
    time.sleep(2.5)  # the same need, seen again by several looks
    said = one.quit()
    assert said.count(starts) == 1
    assert said.count(b"\x07") == 1
    words = said.partition(starts)[2].partition(b"\x1b\\")[0].decode()
    assert words.startswith("anna: it is waiting for your answer · Allow")
    assert all(character.isprintable() for character in words)


def test_terminal_gets_no_notification_unless_one_is_requested(
    comm_home: Path, watched: Callable[[str], Watched]
) -> None:
    begun(comm_home)
    one = watched("")
    one.until_shown("since before", FULLY_READ)
    put_entries(comm_home, anna=ASKS)
    one.until_shown("Bash?")
    said = one.quit()
    assert b"\x1b]9;" not in said
    assert b"\x1b]777" not in said
    assert b"\x07" not in said


def test_web_dashboard_draws_nothing_of_a_terminal_notification(comm_home: Path) -> None:
    """A page is no terminal: what would have one tell of a need is bytes that no browser asked for."""
    begun(comm_home)
    folder = Path(os.environ["XDG_CONFIG_HOME"], "sot")
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "tui.toml").write_text('osc = "9"\nbell = true\n')
    environ = {**os.environ, "TEXTUAL_DRIVER": "textual.drivers.web_driver:WebDriver", "COLUMNS": "100", "ROWS": "30"}
    pipe = subprocess.PIPE
    page = subprocess.Popen([sys.executable, "-m", "sot_tui"], env=environ, stdin=pipe, stdout=pipe)
    said = bytearray()
    assert page.stdout is not None
    out = page.stdout.fileno()

    def read_until(words: bytes) -> None:
        end = time.monotonic() + DEADLINE_SECS
        while words not in said:
            assert time.monotonic() < end, f"it never came: {words!r}\n{bytes(said[-600:])!r}"
            if select.select([out], [], [], 0.1)[0]:
                said.extend(os.read(out, 65536))

    try:
        read_until(b"since before")
        read_until(FULLY_READ.encode())
        put_entries(comm_home, anna=ASKS)
        read_until(b"Bash?")
        put_entries(comm_home, anna={"state": "working", "summary": "it goes on"})
        read_until(b"it goes on")  # several frames later: a notice would have been said by now
    finally:
        page.terminate()
        rest, _ = page.communicate()
    drawn = ENDED_BY_BEL.sub(b"", bytes(said) + rest)
    assert b"\x1b]9;" not in drawn
