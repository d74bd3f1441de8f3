#!/usr/bin/env python3
"""One agent of the demo, which `tools/demo.py` puts in the place of `claude`.

    tools/demo_session.py FOLDER

It plays the part that its working folder is named after, then takes tasks as prompts and by message. It draws its input
box and reports its state as Claude Code does, and runs the real commands for the rest. Those wait while the demo's dead
lock stands, since any of them would clear it. It ends when the demo lets go of FOLDER/alive, and imports nothing heavy.
"""

from __future__ import annotations

import binascii
import codecs
import fcntl
import os
import re
import select
import subprocess
import sys
import time
import tty
from contextlib import suppress
from pathlib import Path

CAST = {
    "infra": ("asks", "make clean leaves old files behind. Fix it.", "Makefile", "rm -r build && make build"),
    "billing": ("works", "Split invoices by tax rate.", "invoice.py", "Splitting invoices"),
    "billing-wt-ledger": ("asks", "Store amounts in cents.", "ledger.py", "psql -f drop_amount_old.sql"),
    "docs": ("finishes", "Find and fix the broken links.", "links.py", "Every link works again"),
    "docs-wt-french": ("rests", "Add French to the language menu.", "menu.py", ""),
    "importer": ("crashes", "Import last night's orders.", "orders.py", "Imported 48,210 orders"),
    "mobile": ("writes", "Prepare the next release.", "release.py", "Should I release main or next?"),
    "parser": ("works", "Make the parser faster.", "tokens.py", "Speeding up tokens"),
    "shop": ("works", "Build the new cart.", "cart.py", "Building the cart"),
    "shop-wt-checkout": ("waits", "Add gift cards to the checkout.", "checkout.py", "for CI"),
    "shop-wt-search": ("works", "Let the search forgive typos.", "search.py", "Ranking near matches"),
    "website": ("rests", "Update the prices.", "prices.py", ""),
}
"""For each folder: what its agent does, its task, its file and its words."""
YOU = "operator-box"
TICK_SECS = 0.5
ASK_AGAIN_SECS = 180.0
_ANSWERS = ("Yes", "Yes, and don't ask again in this folder", "No, and tell it what to do differently (esc)")
_EDITS = (
    ("for item in list(items):", "for item in items:"),
    ("return None", "raise LookupError(name)"),
    ("found = load(path)", "found = cache.get(path) or load(path)"),
)
_KEY = re.compile(r"\x1b[\[O][0-?]*[@-~]|.", re.DOTALL)
_PASTE_START, _PASTE_END = "\x1b[200~", "\x1b[201~"
_WAKE = "[sot-comm] you have mail"
_MAIL = re.compile(r"^\[[^]]*\] \[([^]:]*):[^]]*\] ", re.MULTILINE)
_QUOTE = re.compile(r"^(@\S+ .*:\n)?>.*", re.MULTILINE)


def _read(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError:
        return b""


def has_joined(folder: Path, *handles: str) -> bool:
    """Tell whether all of these stand in the demo's registry."""
    book = _read(folder / "comm/registry.json")
    return all(f'"{handle}"'.encode() in book for handle in handles)


def dead_lock_stands(folder: Path) -> bool:
    """Tell whether the lock that the demo has planted is still there."""
    path, _, record = _read(folder / "fallen").partition(b"\n")
    return bool(record) and _read(Path(os.fsdecode(path))) == record


class Agent:
    """A terminal with a log, and below it a few lines that change."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.commands: list[tuple[str, ...]] = [("join",)]
        self.tasks: list[tuple[bool, str]] = []
        """What the person has asked for, and whether by message."""
        self._inbox, self._mail = folder / f"comm/inbox/{os.environ['SOT_COMM_NAME']}.jsonl", b""
        self._log: list[str] = []
        self._foot: list[str] = []
        self._typed, self._size = "", os.get_terminal_size()
        self._is_pasting, self._rows_below = False, 0
        self._decode = codecs.getincrementaldecoder("utf-8")("ignore").decode
        self._unread = ""

    def report(self, state: str, words: str = "") -> None:
        """Tell the terminal what this agent does."""
        coded = binascii.b2a_base64(words.encode(), newline=False).decode()
        print(f"\x1b]7501;state={state}:msg={coded}\x1b\\", end="", flush=True)

    def draw(self, *lines: str, foot: list[str] | None = None, rows_below: int = 0) -> None:
        """Add lines to the log, and put another foot below it, of which `rows_below` lie below the cursor."""
        foot, rows_below = (self._foot, self._rows_below) if foot is None else (foot, rows_below)
        size = os.get_terminal_size()
        if not lines and (foot, size) == (self._foot, self._size):
            return
        self._log = [*self._log, *lines][-200:]
        start = "\r" + "\x1b[A" * (len(self._foot) - 1 - self._rows_below)
        if size != self._size:
            start, lines = "\x1b[H", tuple(self._log[-size.lines :])
        log, below = "".join(f"{line}\n" for line in lines), "\n".join(foot)
        if rows_below:
            below += f"\r\x1b[{rows_below}A{foot[-1 - rows_below]}"
        print(f"{start}\x1b[J{log}\x1b[?7l{below}\x1b[?7h", end="", flush=True)
        self._foot, self._rows_below, self._size = foot, rows_below, size

    def say(self, words: str, *results: str) -> None:
        """Add a step to the log."""
        self.draw(f"\x1b[32m●\x1b[m {words}", *(f"  {line}" for line in results), "")

    def _tick(self) -> list[str]:
        """Run what waits, and return the keys of the next moment."""
        with open(self.folder / "alive", "rb") as alive:
            try:
                fcntl.flock(alive, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                pass
            else:
                raise SystemExit(0)
        if (mail := _read(self._inbox)) != self._mail:
            self._mail = mail
            self.commands.append(("poll",))
        while self.commands and self._run(self.commands[0]):
            del self.commands[0]
        typed = os.read(0, 4096) if select.select([0], [], [], TICK_SECS)[0] else b""
        text = self._unread + self._decode(typed)
        cut = re.search(r"\x1b(\[\d*)?\Z", text) if self._is_pasting else None  # a read may end inside a paste's end
        self._unread = cut[0] if cut else ""
        return _KEY.findall(text.removesuffix(self._unread))

    def _run(self, words: tuple[str, ...]) -> bool:
        with open(self.folder / "turn", "rb") as turn:
            fcntl.flock(turn, fcntl.LOCK_EX)
            if dead_lock_stands(self.folder) or (words[0] == "send" and not has_joined(self.folder, YOU)):
                return False
            command = [sys.executable, "-m", "sot_tui", *words]
            done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        _, *parts = _MAIL.split(done.stdout)
        for sender, text in zip(parts[::2], parts[1::2], strict=True):
            own = " ".join(_QUOTE.sub("", text).split())
            self.say(f"Message from @{sender}", f"└ {own}")
            if sender == YOU:
                self.tasks.append((True, own))
        return True

    def wait(self, seconds: float, doing: str = "") -> None:
        """Show the prompt for so long, or until there is a task; with a spinner while it is `doing` something."""
        began = time.monotonic()
        if doing:
            self.report("working", doing)
        while (gone := time.monotonic() - began) < seconds and not self.tasks:
            spinner = [f"\x1b[36m{'✶✸✹✺'[int(gone * 2) % 4]} {doing}…\x1b[m ({gone:.0f}s)", ""] if doing else []
            columns = os.get_terminal_size().columns
            border, room = f"\x1b[90m{'─' * columns}\x1b[m", columns - 4 if self._typed.isascii() else columns // 2 - 2
            self.draw(foot=[*spinner, border, f"❯\u00a0{self._typed[-room:]}\x1b[?25h", border], rows_below=1)
            for key in self._tick():
                self._type(key)

    def _type(self, key: str) -> None:
        if key in {_PASTE_START, _PASTE_END}:
            self._is_pasting = key == _PASTE_START
        elif key in "\r\n\t" and self._is_pasting:
            self._typed += " "
        elif key in "\r\n" and (task := self._typed.strip()):
            self._typed = ""
            self.draw(f"> {task}", "")
            if not task.startswith(_WAKE):  # it reads its mail by itself
                self.tasks.append((False, task))
        elif key in "\x7f\b":
            self._typed = self._typed[:-1]
        elif key.isprintable():
            self._typed += key

    def has_queue(self) -> bool:
        """Tell whether prompts wait for this agent, so that a part which works for ever can end its turn."""
        return f'"row:{os.environ["SOT_WORKSPACE_ID"]}"'.encode() in _read(self.folder / "state/sot/tui/prompts.json")

    def ask(self, command: str) -> int:
        """Show a permission dialog, and return the number of its answer."""
        at, told = 1, False
        while True:
            rule = f"\x1b[?25l\x1b[35m{'─' * os.get_terminal_size().columns}"
            menu = [f" {'❯' if number == at else ' '} {number}. {words}" for number, words in enumerate(_ANSWERS, 1)]
            self.draw(foot=[rule, " Bash command\x1b[m", "", f"   {command}", "", " Do you want to proceed?", *menu])
            if not told:
                told = True
                self.report("blocked:kind=permission", f"Run {command}?")
            for key in self._tick():
                at = min(3, max(1, at + {"\x1b[A": -1, "\x1b[B": 1}.get(key, 0)))
                if answer := {"1": 1, "2": 2, "3": 3, "\x1b": 3, "\n": at, "\r": at}.get(key):
                    self.draw(foot=[])
                    return answer

    def edit(self, file: str, step: int) -> None:
        """Pretend to change a file and test it."""
        old, new = ("rm -f *.o", "rm -f *.o build/*.o") if file == "Makefile" else _EDITS[step % len(_EDITS)]
        line = 12 + step * 17 % 80
        self.say(f"\x1b[1mUpdate\x1b[m({file})", f"\x1b[31m{line:4} - {old}\x1b[m", f"\x1b[32m{line:4} + {new}\x1b[m")
        self.say("\x1b[1mBash\x1b[m(make test)", f"└ {214 + step} passed")

    def note(self, task: str) -> None:
        """Write a task down, so that there is a second round to review; never outside the demo's own folder."""
        if not Path.cwd().is_relative_to(self.folder):
            self.say("This is a demo, so no file has changed.")
            return
        with open("NOTES.md", "a", encoding="utf-8") as notes:
            notes.write(f"- {task}\n")
        for words in (("add", "NOTES.md"), ("commit", "-m", "Note a request")):
            with suppress(OSError):
                subprocess.run(["git", *words], stdin=subprocess.DEVNULL, capture_output=True, check=False)
        self.say("This is a demo, so I only wrote that into NOTES.md.")

    def end_turn(self, status: str, words: str) -> None:
        """End a turn, and say what it leaves."""
        self.say(f"Waiting {words}" if status == "waiting" else words)
        self.report("idle", words)
        self.commands.append(("status", status, "--", words))

    def serve(self, seconds: float, doing: str = "") -> None:
        """Wait, and do what the person asks for meanwhile."""
        self.wait(seconds, doing)
        while self.tasks:
            by_message, task = self.tasks.pop(0)
            self.commands.append(("status", "working", "--", task[:60]))
            if by_message:
                self.commands.append(("send", f"@{YOU}", f"Got it: {task[:200]}"))
            self.wait(8, f"Working on: {task[:60]}")
            self.note(task)
            if not doing:
                self.end_turn("done", f"Done: {task[:60]}")


def asks(me: Agent, command: str) -> None:
    """Ask for a permission now and then, until told not to."""
    answer = 0
    while answer != 2:
        answer = me.ask(command)
        me.say(f"\x1b[1mBash\x1b[m({command})", "└ Not run, as you asked" if answer == 3 else "└ OK")
        me.serve(45, "Trying another way" if answer == 3 else "Checking the result")
        me.end_turn("done", "All checks pass")
        me.serve(ASK_AGAIN_SECS)


def works(me: Agent, file: str, words: str, step: int) -> None:
    """Work until a prompt is queued, then end the turn."""
    while not me.has_queue():
        me.serve(4 + step % 4, words)
        me.edit(file, step)
        step += 1
    me.end_turn("done", "The tests pass")


def play(me: Agent, name: str) -> None:
    """Play a part; whoever has none waits for a task."""
    does, task, file, words = CAST.get(name, ("", "", "", ""))
    me.draw("\x1b[?2004h\x1b[1m✻ Demo agent\x1b[m  It only pretends. Type anything.", "")
    me.report("idle")
    if does:
        me.draw(f"> {task}", "")
        me.say(f"\x1b[1mRead\x1b[m({file})", "└ 412 lines")
        me.edit(file, len(name))
    match does:
        case "asks":
            asks(me, words)
        case "works":
            works(me, file, words, len(name) + 1)
        case "crashes" if not (me.folder / "crashed").exists():
            while not has_joined(me.folder, YOU):
                me.serve(1, "Importing orders")
            me.wait(4, "Importing orders")
            (me.folder / "crashed").touch()
            me.draw("\x1b[31mFATAL ERROR: out of memory\x1b[m", foot=[])
            raise SystemExit(134)
        case "crashes":
            me.serve(20, "Importing orders")
            me.end_turn("done", words)
        case "finishes":
            me.end_turn("done", words)
            me.commands.append(("send", f"@{YOU}", "I fixed 31 links. Two sites are gone, so I linked to the archive."))
        case "writes":
            me.end_turn("blocked", words)
            me.commands.append(("send", f"@{YOU}", f"{words} Only next has the new map."))
        case "waits":
            me.end_turn("waiting", words)
            me.commands.append(("send", "@shop-box", "Gift cards add a field to Cart. Merge my branch once CI passes."))
    while True:
        me.serve(3600)


if __name__ == "__main__":
    tty.setcbreak(0)
    try:
        play(Agent(Path(sys.argv[1])), Path.cwd().name)
    except (KeyboardInterrupt, FileNotFoundError):  # the demo's folder is gone
        sys.exit(0)
