"""Record what real terminals send for the same keys on five layouts, into `tests/data/keyboards/recorded.json`.

Needs Xvfb, xdotool, setxkbmap, kitty, xterm and tmux. Each terminal runs on a private display, bare and with a private
tmux, and is asked for the same keyboard protocols as the dashboard asks for.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
import tty
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from sot_tui.screens.internals.terminal_driver import KITTY_KEYS_ON, MODIFIED_KEYS_ON

RECORDING = Path(__file__).parent.parent / "tests/data/keyboards/recorded.json"
TERMINALS = {"kitty": ["kitty", "--config", "NONE"], "xterm": ["xterm", "-u8", "-e"]}

# The keycodes of a PC keyboard under X.
CTRL = 37
SHIFT = 50
ALT_GR = 108
CAPS_LOCK = 66
CHARACTER_KEYS = (*range(10, 22), *range(24, 36), *range(38, 50), 51, *range(52, 62), 65)
START_SECS = 5
SETTLE_SECS = 0.5

Stroke = tuple[int, ...]
"""The modifiers that are held, and then the key."""


class Layout(NamedTuple):
    name: str
    """The argument of setxkbmap. Users of a non-Latin layout have a Latin one as their second."""
    plain: str
    """What each of `CHARACTER_KEYS` types. A dead key is written as `•`."""
    shifted: str
    others: dict[str, list[Stroke]]
    """How to type the characters that need AltGr or a dead key."""
    sentence: str
    capitals: str
    """The end of the sentence, which is typed with Caps Lock."""

    def find_strokes(self, text: str) -> list[Stroke]:
        strokes: list[Stroke] = []
        for character in text:
            if character in self.plain:
                strokes.append((CHARACTER_KEYS[self.plain.index(character)],))
            elif character in self.shifted:
                strokes.append((SHIFT, CHARACTER_KEYS[self.shifted.index(character)]))
            else:
                strokes += self.others[character]
        return strokes

    def spell_sentence(self) -> list[Stroke]:
        capitals = self.find_strokes(self.capitals.lower())
        return [*self.find_strokes(self.sentence), (CAPS_LOCK,), *capitals, (CAPS_LOCK,)]


US = Layout(
    name="us",
    plain="1234567890-=qwertyuiop[]asdfghjkl;'`\\zxcvbnm,./ ",
    shifted='!@#$%^&*()_+QWERTYUIOP{}ASDFGHJKL:"~|ZXCVBNM<>? ',
    others={},
    sentence="Fix 12 bugs: (a+b)/3, 5% and $7? ",
    capitals="NOW",
)
LAYOUTS = {
    "US": US,
    "French": Layout(
        name="fr",
        plain="&é\"'(-è_çà)=azertyuiop•$qsdfghjklmù²*wxcvbn,;:! ",
        shifted="1234567890°+AZERTYUIOP•£QSDFGHJKLM%~µWXCVBN?./§ ",
        others={"€": [(ALT_GR, 26)], "{": [(ALT_GR, 13)], "ê": [(34,), (26,)], "Ê": [(34,), (SHIFT, 26)]},
        sentence="Être prêt à 12 h: (a+b)/3, {5€ §7 2µs? ",
        capitals="ÉTÉ",
    ),
    "German": Layout(
        name="de",
        plain="1234567890ß•qwertzuiopü+asdfghjklöä•#yxcvbnm,.- ",
        shifted="!\"§$%&/()=?•QWERTZUIOPÜ*ASDFGHJKLÖÄ°'YXCVBNM;:_ ",
        others={"€": [(ALT_GR, 26)], "[": [(ALT_GR, 17)], "é": [(21,), (26,)], "¿": [(ALT_GR, SHIFT, 20)]},
        sentence="Ändere 12 Größen: (a+b)/3, [5€ ¿Café? ",
        capitals="ÜBER",
    ),
    "Russian": Layout(
        name="ru,us",
        plain="1234567890-=йцукенгшщзхъфывапролджэё\\ячсмитьбю. ",
        shifted='!"№;%:?*()_+ЙЦУКЕНГШЩЗХЪФЫВАПРОЛДЖЭЁ/ЯЧСМИТЬБЮ, ',
        others={},
        sentence="Исправь 12 ошибок: (ё+я)/3, №5 и 7%? ",
        capitals="ДА",
    ),
    "Greek": Layout(
        name="gr,us",
        plain="1234567890-=;ςερτυθιοπ[]ασδφγηξκλ•'`\\ζχψωβνμ,./ ",
        shifted='!@#$%^&*()_+:ΣΕΡΤΥΘΙΟΠ{}ΑΣΔΦΓΗΞΚΛ•"~|ΖΧΨΩΒΝΜ<>? ',
        others={"€": [(ALT_GR, 26)], "ά": [(47,), (38,)], "Ά": [(47,), (SHIFT, 38)]},
        sentence="Άλλαξε 12 λάθη: (α+β)/3, 5€ και 7%; ",
        capitals="ΝΑΙ",
    ),
}
LIST_KEYS = "jkrnI"


def find_shortcut_strokes(layout: Layout, keys: str) -> list[Stroke]:
    """Return the keys that have these Latin letters printed on them."""
    return (layout if "a" in layout.plain else US).find_strokes(keys)


class Display:
    """A private X display with a keyboard."""

    def __init__(self, number: str) -> None:
        self.environ = {
            "PATH": os.environ["PATH"],
            "DISPLAY": f":{number}",
            "LC_ALL": "C.UTF-8",
            "LIBGL_ALWAYS_SOFTWARE": "1",
        }

    def run(self, *command: str) -> None:
        subprocess.run(command, env=self.environ, check=True)

    def focus(self, terminal: str) -> None:
        self.run("xdotool", "mousemove", "100", "100", "search", "--sync", "--class", terminal, "windowfocus")

    def switch_layout(self, layout: Layout) -> None:
        self.run("setxkbmap", "-layout", layout.name)
        self.press([(SHIFT,)])  # a terminal loads the new layout at the next key

    def press(self, strokes: list[Stroke]) -> None:
        steps: list[str] = []
        for stroke in strokes:
            steps += [word for key in stroke for word in ("keydown", str(key))]
            steps += [word for key in reversed(stroke) for word in ("keyup", str(key))]
        self.run("xdotool", *steps)
        time.sleep(SETTLE_SECS)


@contextmanager
def open_display() -> Iterator[Display]:
    command = ["Xvfb", "-displayfd", "1", "-noreset", "-nolisten", "tcp", "-screen", "0", "1600x1000x24"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as server:
        assert server.stdout  # noqa: S101  (it is a pipe)
        try:
            yield Display(server.stdout.readline().strip())
        finally:
            server.terminate()


def record_layouts(display: Display, log: Path) -> Iterator[dict[str, str]]:
    def record(strokes: list[Stroke]) -> str:
        start = log.stat().st_size
        display.press(strokes)
        return log.read_bytes()[start:].decode()

    for name, layout in LAYOUTS.items():
        display.switch_layout(layout)
        yield {
            "layout": name,
            "sentence": layout.sentence + layout.capitals,
            "sentence_bytes": record(layout.spell_sentence()),
            "ctrl_c_s_bytes": record([(CTRL, key) for (key,) in find_shortcut_strokes(layout, "cs")]),
            "list_keys": LIST_KEYS,
            "list_key_bytes": record(find_shortcut_strokes(layout, LIST_KEYS)),
        }


def record_terminal(display: Display, terminal: str, *, in_tmux: bool) -> list[dict[str, str]]:
    version = subprocess.check_output([terminal, "-v"], text=True).split(" created")[0].strip()
    with tempfile.TemporaryDirectory() as folder:
        log = Path(folder, "input")
        command = [sys.executable, __file__, str(log)]
        if in_tmux:
            version += " with " + subprocess.check_output(["tmux", "-V"], text=True).strip()
            command = ["tmux", "-S", f"{folder}/tmux", "-f", os.devnull, "new", *command]
        environ = {**display.environ, "HOME": folder}
        with subprocess.Popen([*TERMINALS[terminal], *command], env=environ, stderr=subprocess.DEVNULL) as window:
            try:
                time.sleep(START_SECS)
                display.focus(terminal)
                return [{"terminal": version, **entry} for entry in record_layouts(display, log)]
            finally:
                window.terminate()
                if in_tmux:
                    subprocess.run(["tmux", "-S", f"{folder}/tmux", "kill-server"], check=False)


def log_input(path: str) -> None:
    """Run inside the terminal, and append all its input to a file."""
    tty.setraw(0)
    os.write(1, (MODIFIED_KEYS_ON + KITTY_KEYS_ON).encode())
    with open(path, "wb", buffering=0) as log:
        while data := os.read(0, 4096):
            log.write(data)


def main() -> None:
    entries = []
    with open_display() as display:
        for terminal in TERMINALS:
            for in_tmux in (False, True):
                entries += record_terminal(display, terminal, in_tmux=in_tmux)
    RECORDING.write_text(json.dumps(entries, ensure_ascii=False, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    if len(sys.argv) > 1:
        log_input(sys.argv[1])
    else:
        main()
