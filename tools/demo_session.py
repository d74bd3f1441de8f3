#!/usr/bin/env python3
"""One agent of the demo, which `tools/demo.py` puts in the place of `claude`.

    tools/demo_session.py FOLDER

It plays the part that its working folder is named after, then takes tasks as prompts and by message. It draws its input
box, reports to its terminal and writes its transcript and session file as Claude Code does, so the dashboard reads it
like a real agent. For the rest it runs the real commands. Those wait while the demo's dead lock stands, since any of
them would clear it. It ends when the demo lets go of FOLDER/alive, and imports nothing heavy.
"""

from __future__ import annotations

import binascii
import codecs
import fcntl
import os
import re
import select
import shlex
import subprocess
import sys
import time
import tty
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from demo_records import REFUSED, SessionFile, Transcript


class Role(NamedTuple):
    """What one agent does."""

    does: str
    title: str
    prompt: str
    file: str
    words: str = ""
    """The command that it runs or asks for, or else its answer."""


CAST = {
    "infra": Role(
        "asks", "Clean build", "make clean leaves old files behind. Fix it.", "Makefile", "rm -r build && make build"
    ),
    "billing": Role("works", "Split invoices", "Split invoices by tax rate.", "invoice.py", "pytest -q"),
    "billing-wt-ledger": Role("asks", "Cents", "Store amounts in cents.", "ledger.py", "psql -f drop_amount_old.sql"),
    "docs": Role("finishes", "Broken links", "Find and fix the broken links.", "links.py", "Every link works again."),
    "docs-wt-french": Role("rests", "", "Add French to the language menu.", "menu.py", "French is in the menu."),
    "importer": Role("crashes", "Nightly orders", "Import last night's orders.", "orders.py", "python orders.py"),
    "mobile": Role("writes", "Next release", "Prepare the next release.", "release.py", "Release main or next?"),
    "parser": Role("works", "Faster parser", "Make the parser faster.", "tokens.py", "python bench.py"),
    "shop": Role("works", "Coupon expiry", "Let coupons expire at midnight.", "cart.py", "pytest -q"),
    "shop-wt-checkout": Role("waits", "Gift cards", "Add gift cards to the checkout.", "checkout.py", "for CI"),
    "shop-wt-search": Role("works", "Typos", "Let the search forgive typos.", "rank.py", "pytest -q tests/search"),
    "website": Role("rests", "New prices", "Update the prices.", "prices.py", "All three plans show the new prices."),
}
"""The role of the agent in each folder."""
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

    def __init__(self, folder: Path, session_id: str) -> None:
        self.folder = folder
        self.transcript = Transcript(folder / "home", Path.cwd(), session_id)
        self._session = SessionFile(folder / "home", self.transcript)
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

    def report(self, state: str, message: str = "") -> None:
        """Tell the terminal and the session file what this agent does."""
        self._session.write({"working": "busy", "blocked": "waiting"}.get(state, "idle"))
        fields = [f"state={state}", "app=claude-code", *["kind=permission"] * (state == "blocked")]
        if message:
            fields.append(f"msg={binascii.b2a_base64(message.encode(), newline=False).decode()}")
        print(f"\x1b]7501;{':'.join(fields)}\x1b\\", end="", flush=True)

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

    def wait(self, seconds: float, *, working: bool = True) -> None:
        """Show the input box for so long, or until there is a task."""
        began = time.monotonic()
        while (gone := time.monotonic() - began) < seconds and not self.tasks:
            spinner = [f"\x1b[36m{'✶✸✹✺'[int(gone * 2) % 4]} Working…\x1b[m ({gone:.0f}s)", ""] if working else []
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
                self.report("blocked", f"approve Bash: {command}")
            for key in self._tick():
                at = min(3, max(1, at + {"\x1b[A": -1, "\x1b[B": 1}.get(key, 0)))
                if answer := {"1": 1, "2": 2, "3": 3, "\x1b": 3, "\n": at, "\r": at}.get(key):
                    self.draw(foot=[])
                    return answer

    def begin_turn(self, prompt: str) -> None:
        """Start a turn. The prompt is on the screen already."""
        self.transcript.prompt(prompt)
        self.report("working")

    def read(self, file: str) -> None:
        """Pretend to read a file."""
        self.transcript.result(self.transcript.call("Read", file_path=os.path.abspath(file)), "412 lines")
        self.say(f"\x1b[1mRead\x1b[m({file})", "└ 412 lines")

    def edit(self, file: str, step: int, seconds: float = 0) -> None:
        """Pretend to change a file."""
        old, new = ("rm -f *.o", "rm -f *.o build/*.o") if file == "Makefile" else _EDITS[step % len(_EDITS)]
        call = self.transcript.call("Edit", file_path=os.path.abspath(file), old_string=old, new_string=new)
        self.wait(seconds)
        self.transcript.result(call, f"The file {file} has been updated successfully.")
        line = 12 + step * 17 % 80
        self.say(f"\x1b[1mUpdate\x1b[m({file})", f"\x1b[31m{line:4} - {old}\x1b[m", f"\x1b[32m{line:4} + {new}\x1b[m")

    def bash(self, command: str, output: str, seconds: float = 0) -> None:
        """Pretend to run a command."""
        call = self.transcript.call("Bash", command=command)
        self.wait(seconds)
        self.transcript.result(call, output)
        self.say(f"\x1b[1mBash\x1b[m({command})", f"└ {output}")

    def run_own_command(self, *words: str) -> None:
        """Run a command of sot-tui, as an agent that has joined does with its shell tool."""
        self.bash(shlex.join(("sot-tui", *words)), "(No output)")
        self.commands.append(words)

    def note(self, task: str) -> str:
        """Write a task down, so that there is a second round to review; never outside the demo's own folder."""
        if not Path.cwd().is_relative_to(self.folder):
            return "This is a demo, so no file has changed."
        with open("NOTES.md", "a", encoding="utf-8") as notes:
            notes.write(f"- {task}\n")
        for words in (("add", "NOTES.md"), ("commit", "-m", "Note a request")):
            with suppress(OSError):
                subprocess.run(["git", *words], stdin=subprocess.DEVNULL, capture_output=True, check=False)
        return "This is a demo, so I only wrote that into NOTES.md."

    def end_turn(self, answer: str, *, status: str = "done") -> None:
        """End a turn with an answer. `status` is what a hook would record, which has no text."""
        self.transcript.answer(answer)
        self.say(answer)
        self.report("done")
        if status:
            self.commands.append(("status", status))

    def do_tasks(self) -> None:
        """Do what the user has asked for, each in a turn of its own."""
        while self.tasks:
            by_message, task = self.tasks.pop(0)
            self.begin_turn(_WAKE if by_message else task)
            self.commands.append(("status", "working"))
            if by_message:
                self.run_own_command("send", f"@{YOU}", f"Got it: {task[:200]}")
            self.wait(8)
            self.end_turn(self.note(task))

    def rest(self, seconds: float) -> None:
        """Wait for tasks, and do them."""
        self.wait(seconds, working=False)
        self.do_tasks()


def asks(me: Agent, role: Role) -> None:
    """Ask for a permission now and then, until told not to."""
    while True:
        call = me.transcript.call("Bash", command=role.words)
        answer = me.ask(role.words)
        me.transcript.result(call, REFUSED if answer == 3 else "OK")
        me.report("working")
        me.say(f"\x1b[1mBash\x1b[m({role.words})", "└ Not run, as you asked" if answer == 3 else "└ OK")
        me.bash("make check", "214 passed", 45)
        me.end_turn("All checks pass.")
        if answer == 2:
            return
        me.rest(ASK_AGAIN_SECS)
        me.draw(f"> {role.prompt}", "")
        me.begin_turn(role.prompt)


def works(me: Agent, role: Role, step: int) -> None:
    """Work until there is a task or a queued prompt, then end the turn."""
    while not me.has_queue() and not me.tasks:
        me.bash(role.words, f"{214 + step} passed", 4 + step % 4)
        me.edit(role.file, step, 3)
        step += 1
    me.end_turn("The tests pass.")


def crashes(me: Agent, role: Role) -> None:
    """Crash soon after the user has come; finish when run again."""
    if (me.folder / "crashed").exists():
        me.bash(role.words, "48210 orders", 20)
        me.end_turn("I imported 48,210 orders.")
        return
    me.transcript.call("Bash", command=role.words)
    while not has_joined(me.folder, YOU):
        me.wait(1)
        me.tasks.clear()
    me.wait(4)
    (me.folder / "crashed").touch()
    me.draw("\x1b[31mFATAL ERROR: out of memory\x1b[m", foot=[])
    raise SystemExit(134)


def play(me: Agent, role: Role) -> None:
    """Play the first turn of a role."""
    me.draw(f"> {role.prompt}", "")
    me.begin_turn(role.prompt)
    if role.title:
        me.transcript.title(role.title)
    me.read(role.file)
    me.edit(role.file, len(role.prompt))
    me.bash("make test", "214 passed")
    match role.does:
        case "asks":
            asks(me, role)
        case "works":
            works(me, role, len(role.prompt) + 1)
        case "crashes":
            crashes(me, role)
        case "finishes":
            me.end_turn(f"{role.words} Two sites are gone, so I linked to the archive.")
            me.commands.append(("send", f"@{YOU}", "I fixed 31 links. The list is in the commit message."))
        case "writes":
            me.run_own_command("status", "blocked", role.words)
            me.run_own_command("send", f"@{YOU}", f"{role.words} Only next has the new map.")
            me.end_turn(role.words, status="")
        case "waits":
            me.run_own_command("status", "waiting", role.words)
            me.run_own_command("send", "@shop-box", "Gift cards add a field to Cart. Merge my branch once CI passes.")
            me.end_turn("Gift cards work. I am waiting for CI.", status="")
        case _:
            me.end_turn(role.words, status="idle")


def main() -> None:
    """Play the role of the working folder, if it has one, and then wait for tasks."""
    named = [word for option, word in pairwise(sys.argv) if option in {"--session-id", "--resume"}]
    me = Agent(Path(sys.argv[1]), named[-1] if named and "--fork-session" not in sys.argv else "")
    me.draw("\x1b[?2004h\x1b[1m✻ Demo agent\x1b[m  It only pretends. Type anything.", "")
    me.report("idle")
    if role := CAST.get(Path.cwd().name):
        play(me, role)
    while True:
        me.rest(3600)


if __name__ == "__main__":
    tty.setcbreak(0)
    try:
        main()
    except (KeyboardInterrupt, FileNotFoundError):  # the demo's folder is gone
        sys.exit(0)
