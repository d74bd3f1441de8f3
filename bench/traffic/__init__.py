"""Bytes that the dashboard sends to its terminal, which is what a user on a slow link waits for.

One figure is typing in a terminal where a log scrolls, beside tmux with the same split. It is taken twice, because both
programs scroll differently in a terminal that has left and right margins. The other is one cursor move in the list,
beside a switch between tmux windows that have that split.
"""

import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from itertools import cycle, repeat
from pathlib import Path

from bench.shared.daemon import PrivateDaemon
from bench.shared.fleets import COMMAND
from bench.shared.measure import Figure
from bench.shared.pane import Pane

AGENT_SCRIPT = r"""
import itertools, os, random, select, time, tty
name = os.environ.get("SOT_WORKSPACE", "agent-0")
words = "compiling linking test passed cache src/api/limits.py warning retry request 200 GET /v1/orders in 12ms".split()
rng, numbers, typed = random.Random(name), itertools.count(), b""
def log_line():
    text = " ".join(rng.choices(words, k=rng.randint(3, 9)))[:64]
    return f"\r\x1b[K\x1b[3{rng.randint(1, 6)}m{name} {next(numbers):05}\x1b[m {text}\r\n".encode()
def save_size():
    with open(f"{__file__}.{name}.size", "w") as file:
        print(*os.get_terminal_size(), file=file)
save_size()
tty.setraw(0)
os.write(1, b"\x1b]7501;state=working:app=claude-code\a" + b"".join(log_line() for _ in range(60)) + b"> ")
due = None  # the log starts to scroll at the first key
while True:
    if select.select([0], [], [], due and max(0, due - time.monotonic()))[0]:
        key = os.read(0, 1)
        if due is None:
            due = time.monotonic()
            save_size()
        typed = typed[-40:] + key
        os.write(1, key)
    else:
        due += 0.05
        os.write(1, log_line() + b"> " + typed)
"""
"""An agent with an input line below a log, which scrolls by twenty lines a second."""

_SIZE = (140, 40)
_NAMES = [f"agent-{number}" for number in range(8)]
_TYPED = b"please run the tests"
_KEY_SECS = 0.1
_MOVE_SECS = 0.5
"""Long enough for the newly selected agent's terminal to be painted."""
_TMUX_NEXT_WINDOW = b"\x02n"
_HAS_SIDE_MARGINS = b"\x1b[?69;2$y"


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the cursor move, then typing without and with side margins."""
    folder.mkdir()
    script = folder / "logs.py"
    script.write_text(AGENT_SCRIPT)
    daemon = PrivateDaemon(folder, dict.fromkeys(_NAMES, str(script)))
    environ = {**daemon.environ, "TERM": "xterm-256color", "COLORTERM": "truecolor", "LC_ALL": "C.UTF-8"}
    for name in ("TMUX", "STY", "NO_COLOR"):
        environ.pop(name, None)
    try:
        for name in _NAMES:
            daemon.create_terminal(name, "claude")
        daemon.wait_until_terminals_ready()
        daemon.stop_daemon()
        (folder / "config/sot/tui.toml").write_text('on_leave = "never"\n')
        with Pane([COMMAND], environ, str(folder), _SIZE) as pane:
            pane.wait_for(f"{len(_NAMES)} working")
            pane.press(b"g")
            pane.drain(2.0)
            yield from _cursor_move_figures(pane, script, environ)
            yield from _typing_figures(pane, script, environ)
    finally:
        daemon.close()


def _cursor_move_figures(pane: Pane, script: Path, environ: Mapping[str, str]) -> Iterator[Figure]:
    ours = partial(_kilobytes_per_move, pane, cycle([b"j"] * (len(_NAMES) - 1) + [b"k"] * (len(_NAMES) - 1)))
    with _tmux_with_splits(script, _NAMES, environ, has_margins=False) as tmux:
        theirs = tmux and partial(_kilobytes_per_move, tmux, repeat(_TMUX_NEXT_WINDOW))
        name = "bytes sent for one cursor move in the list"
        yield Figure(name, ours, theirs, 1, "<= 6 kB", rounds=13, peer="tmux, next window")


def _typing_figures(pane: Pane, script: Path, environ: Mapping[str, str]) -> Iterator[Figure]:
    pane.press(b"\r")
    pane.wait_for("every other key")
    pane.drain(1.0)
    pane.press(b"hello")
    pane.wait_for("> hello")
    selected = max(_NAMES, key=lambda name: _size_file(script, name).stat().st_mtime_ns)
    for has_margins, suffix in ((False, ""), (True, ", side margins")):
        if has_margins:
            pane.press(_HAS_SIDE_MARGINS)
        with _tmux_with_splits(script, [selected], environ, has_margins=has_margins) as tmux:
            ours = partial(_kilobytes_while_typing, pane)
            theirs = tmux and partial(_kilobytes_while_typing, tmux)
            name = f"bytes sent while typing under a scrolling log{suffix}"
            yield Figure(name, ours, theirs, 1, "<= 1.0", rounds=3, peer="tmux", sample_unit="kB")


@contextmanager
def _tmux_with_splits(
    script: Path, names: list[str], environ: Mapping[str, str], *, has_margins: bool
) -> Iterator[Pane | None]:
    """Yield a tmux client with a split window for each agent, as large as in the dashboard; None without tmux."""
    if not shutil.which("tmux"):
        yield None
        return
    tmux = ["tmux", "-S", str(script.with_name(f"tmux-{len(names)}-{has_margins}.sock")), "-f", "/dev/null"]
    command = [*tmux, "-T", "RGB,margins" if has_margins else "RGB"]
    columns, lines = _size_file(script, names[0]).read_text().split()
    own_copy = shutil.copy(script, script.with_name("peer.py"))  # which saves its sizes under other names
    for name in names:
        command += ["new-session" if name == names[0] else "new-window"]
        command += ["sh", "-c", f"printf '%s\\n' {' '.join(_NAMES)}; exec cat", ";"]
        command += ["split-window", "-h", "-l", columns, "-e", f"SOT_WORKSPACE={name}"]
        command += [sys.executable, "-I", str(own_copy), ";"]
    with Pane(command, environ, str(script.parent), (_SIZE[0], int(lines) + 1)) as client:  # plus the status line
        try:
            client.wait_for("00059")
            yield client
        finally:
            subprocess.run([*tmux, "kill-server"], check=False)


def _size_file(script: Path, name: str) -> Path:
    return script.with_name(f"{script.name}.{name}.size")


def _kilobytes_per_move(pane: Pane, keys: Iterator[bytes]) -> float:
    before = pane.bytes_received
    pane.press(next(keys))
    pane.drain(_MOVE_SECS)
    return (pane.bytes_received - before) / 1000


def _kilobytes_while_typing(pane: Pane) -> float:
    pane.drain(0.5)  # the output that piled up during the other program's turn
    before = pane.bytes_received
    for key in _TYPED:
        pane.press(bytes([key]))
        pane.drain(_KEY_SECS)
    return (pane.bytes_received - before) / 1000
