"""The list and its living terminals, in a real terminal with real rows: the daily tasks, and where each key goes."""

import pytest

from tests.support.e2e.terminal import TORTURE_MARKS, Terminal
from tests.support.machine import AgentInRow
from tests.support.polling import until
from tests.support.screens.real_engine import put_entries

pytestmark = pytest.mark.e2e

AGENT = r"""
ask() {
    stty -icanon -echo min 1
    printf '\033[2J\033[HAllow Bash?\n\n  rm -r build\n\n❯ 1. Yes\n  2. No\n'
    printf '\033[2J\033[Hchose %s\n' "$(dd bs=1 count=1 2>/dev/null)"
    stty icanon echo
}
size() { echo "$1 at $(stty size)."; }
size began
while read -r line; do eval "$line"; done
"""
PANES = {(50, 20): "16 50", (80, 24): "20 80", (120, 40): "36 80", (200, 60): "50 120"}
"""For each window, what `stty size` says in a new terminal."""
TILES = {(50, 20): "20 58", (80, 24): "20 78", (120, 40): "35 58", (200, 60): "55 98"}
"""The same for one of two tiles. A small one crops its terminal."""
F12 = "\x1b[24~"
TYPING = "back to the list"


@pytest.fixture
def window(machine, open_dashboard, monkeypatch):
    """Return what opens a dashboard that hosts the rows itself."""
    monkeypatch.setenv("SHELL", "/bin/sh")

    def start(*size, settings=""):
        machine.write("../config/sot/tui.toml", f'on_leave = "never"\n{settings}')
        terminal = open_dashboard(*size)
        until(lambda: machine.ask("ping"))
        return terminal

    return start


def started(machine, *command):
    made = machine.run_engine_command("create_row", label="", root=str(machine.project), agent="none", command=command)
    assert made["good"], made
    return AgentInRow(machine, made["row"])


def walks():
    """Return each size by keys and by mouse. The hunt takes each size once, by turns, and the gate one walk."""
    for at, size in enumerate(PANES):
        for mouse in (False, True):
            if (size, mouse) == ((120, 40), False):
                marks = ()
            elif mouse == bool(at % 2):
                marks = pytest.mark.stress
            else:
                marks = TORTURE_MARKS
            yield pytest.param(size, mouse, marks=marks, id=f"{size[0]}x{size[1]}-{'mouse' if mouse else 'keys'}")


@pytest.mark.parametrize(("size", "mouse"), list(walks()))
def test_each_daily_task_reaches_the_right_terminal(machine, comm_home, window, size, mouse):
    def do(key, words, from_width=0):
        terminal.click(words) if mouse and size[0] >= from_width else terminal.press(key)

    def api_is(state, summary, **more):
        put_entries(comm_home, Api_box={"workspace_id": api.id, "state": state, "summary": summary, **more})

    terminal = window(*size)
    script = machine.write("agent", AGENT)
    has_pane = size[0] >= 60
    api = started(machine, "sh", str(script))
    api.wait_for_text("began at")
    api_is("working", "building")
    terminal.wait_for_text("● Api")
    terminal.wait_for_text("building")

    # A new terminal begins at the pane's size. The form is opened and filled in one burst.
    web = machine.folder / "web"
    web.mkdir()
    terminal.send(f"n\x1b[Z{web}\r\t\x1b[D\rsh {script}\x13")
    terminal.until(
        lambda: any(one[:1] == "▌" and "web" in one.split() for one in terminal.text().split("\n")), "its line"
    )
    do("Enter", "began at" if has_pane else "enter type")
    terminal.wait_for_text(TYPING)
    terminal.wait_for_text(f"began at {PANES[size]}.")

    # A need is seen from inside another terminal, and answered.
    api.type("ask\r")
    api.wait_for_text("2. No")
    api_is("blocked", "Allow Bash?", dialog="Allow Bash?")
    terminal.wait_for_text("1 asks F9")
    do("F9", "F9 ")
    if not has_pane:
        terminal.wait_for_text("1 show question")
        terminal.click(" 1 ", beside="show question") if mouse else terminal.press("1")
    terminal.answer("rm -r build", "2", mouse=mouse)
    api.wait_for_text("chose 2")
    api_is("working", "cleaning")
    terminal.wait_for_text("Nobody needs you")
    do("Escape", "esc stay here")
    terminal.wait_for_text("? help")
    terminal.wait_for_text_gone("who needs you")
    terminal.wait_for_text_gone("lost. ^r")  # after a slow write, the lock's banner takes a row from the tiles

    # A tile gives a terminal its size, whether that is watched or typed in.
    if has_pane:
        terminal.wait_for_text("chose 2")
    do("w", "w grid view", from_width=120)
    terminal.wait_for_text(f"began at {PANES[size]}.")
    api.type(f'until [ "$(stty size)" = "{TILES[size]}" ]; do sleep 0.1; done; clear; size watched\r')
    terminal.wait_for_text(f"watched at {TILES[size]}.")
    do("Enter", "watched at")
    terminal.wait_for_text("back to the grid")
    terminal.send("size typed\r")
    terminal.wait_for_text(f"typed at {TILES[size]}.")
    do("F12", "back to the grid")
    do("w", "esc back")

    # A shell opens in the agent's folder, and its exit leads back.
    do("!", "! shell", from_width=200)
    terminal.wait_for_text(TYPING)
    terminal.send('echo "in $PWD $(stty size)"\r')
    shell_size = TILES[size] if size[0] >= 120 else PANES[size]
    terminal.wait_for_text(f"in {machine.project} {shell_size}")
    terminal.send("exit\r")
    terminal.wait_for_text("▌● Api")
    terminal.wait_for_text("Running ─")


def listening(machine, terminal):
    """Start a row that keeps all it reads; return what waits until that is exactly so."""
    started(machine, "sh", "-c", "stty raw -echo; : > got; echo listening; exec cat >> got")
    terminal.wait_for_text("listening")
    got = (machine.project / "got").read_bytes
    return lambda text: until(lambda: got() == text.encode(), lambda: f"{got()}\n{terminal.text()}")


def test_each_key_in_a_burst_goes_where_the_keys_before_it_led(machine, window):
    terminal = window(120, 40)
    has_got = listening(machine, terminal)
    terminal.send(f"\rquit\x1b\rrm\x1bf\x1dp\r next{F12}!echo $((6 * 7)) in the shell\r")
    terminal.wait_for_text("42 in the shell")
    terminal.send(F12)
    terminal.wait_for_text("Api *")
    has_got("quit\x1b\rrm\x1bf next")  # to Textual, Alt+Enter is Enter and Alt+F is Ctrl+Right


def test_leave_key_works_on_any_layout_and_is_typed_when_doubled(machine, window):
    """Where `]` is AltGr+9, terminals with the kitty protocol report Ctrl+9 or Ctrl+5."""
    terminal = window(120, 40)
    has_got = listening(machine, terminal)
    for key in (F12, "\x1d", "\x1b[93;5u", "\x1b[57;5u", "\x1b[53;5u"):
        terminal.press("Enter")
        terminal.wait_for_text(TYPING)
        terminal.send(key)
        terminal.wait_for_text("enter type")
    terminal.send(f"\r\x1d\x1da{F12}{F12}b")
    has_got(f"\x1da{F12}b")


def test_default_keys_go_to_the_agent_if_the_settings_name_others(machine, window):
    terminal = window(120, 40, settings='leave_key = "ctrl+g"\nsecond_leave_key = ""\nnext_need_key = ""\n')
    has_got = listening(machine, terminal)
    terminal.press("Enter", "C-]", "F12", "F9")
    has_got(f"\x1d{F12}\x1b[20~")
    terminal.wait_for_text(f"^g {TYPING}")
    terminal.press("C-g")
    terminal.wait_for_text("enter type")


def test_input_method_composes_at_the_input_of_an_agent_that_hides_its_cursor(machine, window):
    terminal = window(120, 40)
    started(machine, "sh", "-c", r"printf '\033[?25l\033[5;15Hinput>'; read x")
    terminal.wait_for_text("input>")
    for keys, place in ((["Enter"], "60,6"), (["F12", "Z"], "20,6")):
        terminal.press(*keys)
        terminal.until(
            lambda at=place: f"{terminal.tmux_variable('cursor_x')},{terminal.tmux_variable('cursor_y')}" == at, place
        )
        assert terminal.tmux_variable("cursor_flag") == "0"


def test_list_takes_keys_in_a_window_that_started_in_the_background(machine, comm_home):
    put_entries(comm_home, anna={"state": "idle"}, bob={"state": "idle"})
    machine.write("../config/sot/tui.toml", 'on_leave = "never"\n')
    terminal = Terminal(comm_home.parent, 120, 40, fork=True)
    try:
        terminal.send("\x1b[O")
        terminal.wait_for_text("▏○ anna")
        terminal.send("\x1b[I")
        terminal.press("Down")
        terminal.wait_for_text("▌○ bob")
    finally:
        terminal.close()
