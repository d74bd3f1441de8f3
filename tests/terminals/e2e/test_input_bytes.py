"""What a keyboard, a paste or a broken line may send: no byte of it ends the dashboard."""

import signal
import sys
from pathlib import Path

import pexpect
import pytest

from tests.support.programs import QUOTED_PYTHON

pytestmark = pytest.mark.e2e


NO_KEYS = {
    "no utf-8": b"\xff",
    "latin-1": b"\xe9 ",
    "cut short": b"\xc3",
    "cut emoji": b"\xf0\x9f",
    "binary paste": b"\x1b[200~\xff\xfe\x00\x80 pasted\x1b[201~",
    "broken mouse report": b"\x1b[<0;\xff;3M",
    "a key's release": b"\x1b[97;1:3u",
    "a key beyond unicode": b"\x1b[1114112u",
    "a key beyond numbers": b"\x1b[99999999999999999999u",
}


def test_dashboard_survives_input_that_is_not_a_key(comm_home: Path) -> None:
    """One Latin-1 letter ended the dashboard once, and took the draft with it."""
    child = pexpect.spawn(sys.executable, ["-m", "sot_tui"], dimensions=(30, 100), timeout=60, echo=False)
    try:
        child.expect(b"No agents yet")
        child.delaybeforesend = 0.2  # so that each is read by itself
        for data in NO_KEYS.values():
            child.send(data)
        # What was cut short may take the next key with it, as in any terminal; the one after is a key again.
        for _ in range(5):
            child.send(b"?")
            if child.expect([b"Keys in", pexpect.TIMEOUT], timeout=12) == 0:
                break
        else:
            pytest.fail("no key is heard any more")
        child.kill(signal.SIGTERM)
        child.expect(pexpect.EOF)
        child.close()
        assert child.exitstatus == 0
    finally:
        child.close(force=True)
    assert comm_home.is_dir()


def test_dashboard_is_drawn_on_the_terminal_even_if_stderr_is_redirected(tmp_path: Path) -> None:
    """`sot-tui 2>log` drew every frame into the log, and the person saw nothing."""
    log = tmp_path / "log"
    command = f"exec {QUOTED_PYTHON} -m sot_tui 2>{log}"
    child = pexpect.spawn("sh", ["-c", command], dimensions=(30, 100), timeout=60, echo=False)
    try:
        child.expect(b"No agents yet")
        child.kill(signal.SIGTERM)
        child.expect(pexpect.EOF)
        child.close()
        assert child.exitstatus == 0
        assert log.read_bytes() == b""
    finally:
        child.close(force=True)
