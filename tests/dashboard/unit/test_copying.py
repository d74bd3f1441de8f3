"""A copy arrives, or the message says that it may not have. Scripts stand in for tmux and the clipboard programs."""

import os
import shutil
import sys

import pytest

from sot_tui.screens import clipboard
from tests.support.isolation import build_neutral_environ
from tests.support.polling import eventually
from tests.support.screens.scenes import open_scene

pytestmark = pytest.mark.skipif(sys.platform == "darwin", reason="a Mac has only pbcopy")

CAT = shutil.which("cat")
RECORD = f'{CAT} >> "$0.got"'
UNCONFIRMED = "Copied 4 characters (if your terminal allows it)"


class Programs:
    """A folder that is the whole PATH, so that no real clipboard program can run."""

    def __init__(self, folder):
        self.folder = folder

    def install(self, name, body=RECORD):
        (self.folder / name).write_text(f"#!/bin/sh\n{body}\n")
        (self.folder / name).chmod(0o700)

    def install_tmux(self, answer):
        self.install("tmux", f'[ "$1" = load-buffer ] || {{ printf "{answer}"; exit; }}; echo "$*" >"$0.got"; {RECORD}')

    def read_inputs(self):
        return {path.stem: path.read_bytes() for path in self.folder.glob("*.got")}


@pytest.fixture
def programs(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    return Programs(tmp_path)


@pytest.fixture
def gate(tmp_path):
    """Yield a pipe at which a script waits for a line, at most until the test ends."""
    path = tmp_path / "gate"
    os.mkfifo(path)
    with path.open("r+b", buffering=0) as pipe:
        yield pipe
        path.unlink()


async def copy(monkeypatch, variables, text="café"):
    async with open_scene({"a": "o"}) as one:
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        one.app.copy_to_clipboard(text)
        await one.until(lambda: one.app.dashboard.last_outcome)
        return one.app.dashboard.last_outcome


@pytest.mark.parametrize(
    ("variables", "installed", "inputs"),
    [
        ({"DISPLAY": ":9", "WAYLAND_DISPLAY": "w"}, ["wl-copy", "xclip"], {"wl-copy": "café".encode()}),
        ({"DISPLAY": ":9"}, ["wl-copy", "xsel"], {"xsel": "café".encode()}),
        ({"WSL_DISTRO_NAME": "Debian"}, ["clip.exe"], {"clip.exe": "café".encode("utf-16-le")}),
        ({"DISPLAY": ":9", "SSH_CONNECTION": "far"}, ["xclip"], {}),
        ({"DISPLAY": ":9", "TMUX": "t", "TEXTUAL_DRIVER": "web"}, ["xclip", "tmux"], {}),
    ],
    ids=["wayland", "x11", "wsl", "ssh", "browser"],
)
async def test_only_a_program_at_the_users_machine_confirms_a_copy(programs, monkeypatch, variables, installed, inputs):
    for name in installed:
        programs.install(name)
    outcome = await copy(monkeypatch, variables)
    assert programs.read_inputs() == inputs
    assert outcome.message == ("Copied 4 characters" if inputs else UNCONFIRMED)


@pytest.mark.parametrize(
    ("variables", "succeeded", "words"),
    [
        ({"DISPLAY": ":9"}, False, "May not have copied 4 characters: xclip exited with 1"),
        ({"WAYLAND_DISPLAY": "w"}, True, "if not, install wl-copy"),
        ({"TMUX": "t"}, False, "tmux says: no server"),
        ({"STY": "1.pts"}, False, "GNU screen does not pass it on"),
    ],
)
async def test_copy_that_did_not_arrive_says_why(programs, monkeypatch, variables, succeeded, words):
    programs.install("xclip", "exit 1")
    programs.install("tmux", "echo no server >&2; exit 1")
    outcome = await copy(monkeypatch, variables)
    assert outcome.succeeded == succeeded
    assert words in outcome.message


async def test_next_program_is_tried_and_may_leave_a_child_behind(programs, monkeypatch, gate):
    programs.install("wl-copy", "exit 1")
    programs.install("xclip", f"{RECORD}; read -r _ < {gate.name} &")
    outcome = await copy(monkeypatch, {"DISPLAY": ":9", "WAYLAND_DISPLAY": "w"})
    assert outcome.message == "Copied 4 characters"


@pytest.mark.parametrize(
    ("answer", "command", "words"),
    [
        ("3.3a external", "load-buffer -w -", "and the clipboard, if your terminal allows it"),
        ("3.1c external", "load-buffer -", "buffer only"),
        ("3.5 off", "load-buffer -", "buffer only"),
    ],
)
async def test_tmux_passes_a_copy_on_if_it_can_and_may(programs, monkeypatch, answer, command, words):
    programs.install_tmux(answer)
    outcome = await copy(monkeypatch, {"TMUX": "t"})
    assert programs.read_inputs() == {"tmux": f"{command}\ncafé".encode()}
    assert words in outcome.message


@pytest.mark.parametrize(
    ("at_start", "attached", "is_local"),
    [
        ({"DISPLAY": ":9"}, r"SSH_CONNECTION=far", False),
        ({"SSH_CONNECTION": "far", "SSH_TTY": "pts"}, r"-SSH_CONNECTION\nDISPLAY=:9", True),
    ],
)
async def test_clipboard_is_that_of_whoever_attached_to_tmux_last(programs, monkeypatch, at_start, attached, is_local):
    programs.install_tmux(rf"3.3a external\n{attached}\n")
    programs.install("xclip")
    await copy(monkeypatch, {"TMUX": "t", **at_start})
    assert ("xclip" in programs.read_inputs()) == is_local


async def test_slow_program_holds_up_no_key_and_the_latest_copy_wins(programs, monkeypatch, gate):
    monkeypatch.setattr(clipboard, "WRITE_SECS", 60)
    programs.install(
        "xclip", f'read -r text; echo "$text" >> "$0.got"; [ "$text" != first ] || read -r _ < {gate.name}'
    )
    async with open_scene({"a": "o"}) as one:
        monkeypatch.setenv("DISPLAY", ":9")
        one.app.copy_to_clipboard("first")
        await eventually(programs.read_inputs, "the first copy")
        one.app.copy_to_clipboard("second")
        one.app.copy_to_clipboard("the third")
        await one.pilot.press("down")
        assert one.app.dashboard.last_outcome is None
        gate.write(b"\n")
        await one.until(lambda: one.widget_text("#message") == "Copied 9 characters")
    assert programs.read_inputs() == {"xclip": b"first\nthe third\n"}


async def test_empty_text_leaves_the_clipboard_alone(programs, monkeypatch):
    programs.install("xclip")
    outcome = await copy(monkeypatch, {"DISPLAY": ":9"}, "")
    assert (outcome.succeeded, programs.read_inputs()) == (False, {})


@pytest.mark.parametrize("platform", ["linux", "darwin"])
def test_tests_reach_neither_the_developers_clipboard_nor_their_tmux(monkeypatch, platform):
    monkeypatch.setattr(sys, "platform", platform)
    neutral = build_neutral_environ(dict.fromkeys(("DISPLAY", "WAYLAND_DISPLAY", "WSL_DISTRO_NAME", "TMUX"), "set"))
    assert clipboard.list_writers(neutral) == []
    assert "TMUX" not in neutral
