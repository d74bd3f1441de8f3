"""An agent's poll prints one page, and marks as read only what it printed."""

import re
import subprocess
from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from sot_tui.comm import frames, poll_pages
from tests.support.e2e.cli_sandbox import CliSandbox
from tests.support.programs import QUOTED_COMMAND

FOOTER = re.compile(rb"\[sot-comm\] [^\n]* Run sot-tui poll again before you act\.\n\Z")
CONTINUES = b"[sot-comm] The long message continues: "


@pytest.fixture
def box(comm_home):
    box = CliSandbox(comm_home.parent)
    box.join()
    return box


def mail(box, *texts):
    box.write_inbox(
        b"".join(frames.encode_frame("beta-box", "alpha-box", "b", text, "2026-01-01T00:00:00Z") for text in texts)
    )


def poll(box, *words, session="one"):
    code, out, _ = box.run("poll", *words, env={**box.env, "CLAUDE_CODE_SESSION_ID": session})
    assert code == 0
    return out


def read(box):
    return int(box.cursor.read_text().split()[0]) if box.cursor.exists() else 0


def test_poll_leaves_mail_beyond_an_agents_page_unread(box):
    mail(box, "a" * 3500, "b" * 3500, "c" * 3500, "Do not deploy")
    first = poll(box)
    assert (len(first) <= 8_000, b"b" * 3500 in first, b"ccc" in first, read(box)) == (True, True, False, 2)
    assert b"2 more messages remain" in first
    assert poll(box).endswith(b"Do not deploy\n")
    assert (read(box), poll(box)) == (4, b"No new messages.\n")


def test_poll_prints_everything_for_a_script_or_when_all_is_requested(box):
    mail(box, "a" * 20_000, "b" * 20_000)
    everything = poll(box, "--all")
    box.cursor.unlink()
    assert (box.run("poll")[1], read(box), len(everything) > 40_000) == (everything, 2, True)


@pytest.mark.slow
def test_poll_under_a_custom_agent_prints_a_page(box):
    mail(box, "a" * 4500, "b" * 4500)
    agent = Path.home() / "helper"
    table = Path(box.env["XDG_CONFIG_HOME"], "sot/agents/helper.toml")
    table.parent.mkdir(parents=True)
    table.write_text('program = "helper"\n')
    agent.write_text(f"{QUOTED_COMMAND} poll; exit\n")
    out = subprocess.run(["sh", agent], cwd=box.work, env=box.env, capture_output=True, check=True).stdout
    assert (b"1 more message remains" in out, read(box)) == (True, 1)


def test_message_larger_than_a_page_is_read_only_after_its_last_part(box):
    mail(box, "ü" * 10_000 + "END")
    first = poll(box)
    assert poll(box, session="another") == first
    second = poll(box, session="another")
    assert (read(box), second.startswith(CONTINUES)) == (0, True)
    last = poll(box, session="another")
    assert (read(box), (first + second + last).decode().count("ü"), last[-4:]) == (1, 10_000, b"END\n")


def test_turn_is_held_again_if_the_agent_stopped_after_a_page(box):
    def is_held():
        return b"New sot-comm mail" in box.run("hook", "stop", body=b'{"session_id": "one"}')[1]

    mail(box, "a" * 4500, "b" * 4500)
    assert (is_held(), is_held()) == (True, False)
    poll(box)
    assert (is_held(), is_held()) == (True, False)


SIZES = st.integers(0, 20_000) | st.integers(7_790, 8_010)
ENTRIES = st.just(b"") | st.builds(
    lambda unit, size: (unit * (size // len(unit.encode())) + "\n").encode(),
    st.sampled_from(["x", "€", "y\n", "some words on a line\n"]),
    SIZES,
)


@given(st.lists(ENTRIES, min_size=1, max_size=4))
def test_pages_each_fit_and_together_hold_everything(entries):
    shown = ""
    left = entries
    offset = 0
    while left:
        page = poll_pages.build_next_page(left, offset)
        assert len(page.text) <= 8_000
        assert page.text.count(b"\n") < 1000
        assert page.entries or offset < page.offset < len(left[0])
        shown += FOOTER.sub(b"", page.text).removeprefix(CONTINUES).decode()
        left = left[page.entries :]
        offset = page.offset
    assert shown.replace("\n", "") == b"".join(entries).decode().replace("\n", "")
