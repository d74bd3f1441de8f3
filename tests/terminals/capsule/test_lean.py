"""What a capsule leaves out to be light changes nothing that a row does."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.machine import until

pytestmark = pytest.mark.e2e


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_capsule_when_it_draws_what_agents_draw_then_it_maps_no_library_for_hashes_or_archives(row):
    wire = row.start_and_connect("sh", "-c", "echo '✻ ─ ❯ 日 👍 up'; exec cat")
    wire.wait_for_text("up")
    maps = Path(f"/proc/{wire.ask('status')['pid']}/maps").read_text()
    assert not [name for name in ("wcwidth", "_hashlib", "_lzma") if name in maps]


def test_libraries_when_loaded_lean_then_what_was_left_out_still_works():
    code = """
import os, sys
from sot_tui.base.lean_imports import run_predicate_in_child_process, import_terminal_libraries
import_terminal_libraries()
me = os.getpid()
assert run_predicate_in_child_process(lambda: bool(__import__("tomllib")))
assert not run_predicate_in_child_process(lambda: os.getpid() == me)
assert run_predicate_in_child_process(lambda: os.getpid() == me or 1 / 0)
assert not {"wcwidth", "shutil", "tomllib"} & sys.modules.keys()
import pyte
screen = pyte.Screen(9, 1)
screen.draw("\\u65e5")
screen.save_cursor()
assert screen.savepoints[0].cursor.x == 2
"""
    subprocess.run([sys.executable, "-c", code], check=True)


def test_screen_when_drawn_while_nobody_looked_then_the_first_look_has_all_of_it(row):
    os.mkfifo(row.root / "say")
    wire = row.start_and_connect("sh", "-c", "echo up; exec cat <>say")
    wire.wait_for_text("up")
    (cast,) = row.folder.glob("voyages/*/run.cast")
    for word in ("one", "two", "three"):
        (row.root / "say").write_text(word)
        until(lambda word=word: word in cast.read_text())
        said = wire.ask("snapshot")
        assert word in str(said["rows"])
        assert said["lag"] == 0
