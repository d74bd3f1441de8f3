"""A fake Claude Code, which draws the screens seen in recordings of the real one and handles the same keys.

It runs as `claude` in a sot-tui terminal, and appends its input and actions to `$AGENT_LOG` as JSON lines. The test
controls it with lines on the FIFO `$AGENT_ORDERS`: `dialog` opens a dialog, `gone` closes it, `work SECONDS` starts a
turn, and `slow SECONDS` makes it work that long before it polls its mail.
"""

import fcntl
import json
import os
import re
import select
import signal
import struct
import termios
import time
import tty

WAKE_LINE = "[sot-comm] you have mail: run comm-poll.sh"
GRAY = "\x1b[38;5;246m"
RULE = "\x1b[38;5;244m"
WORK_SECS = 0.4
MENU = ("/add-dir", "/autocompact", "/clear")


class Agent:
    """The agent's state and input box. The whole screen is redrawn after each change."""

    def __init__(self) -> None:
        self.text = ""
        self.cursor = 0
        self.state = "free"
        self.work_until = 0.0
        self.poll_delay = 0.0
        self.is_asked_to_poll = False
        self.history: list[str] = []
        self.log = os.open(os.environ["AGENT_LOG"], os.O_WRONLY | os.O_APPEND | os.O_CREAT)
        self.frame = 0
        self.pasting = ""
        self.is_pasting = False
        self.resized = True

    def log_event(self, **fields: object) -> None:
        os.write(self.log, (json.dumps({"at": time.monotonic(), "state": self.state, **fields}) + "\n").encode())

    # -- drawing -------------------------------------------------------------------------------------------------------

    def draw(self) -> None:
        lines, columns = struct.unpack("HHHH", fcntl.ioctl(0, termios.TIOCGWINSZ, b"\0" * 8))[:2]
        title = "◐" if self.state == "work" else "✳"
        if self.state == "dialog":
            bottom = self.dialog(columns)
            cursor = (next(index for index, row in enumerate(bottom) if "❯" in row), 1)
        else:
            bottom, cursor = self.prompt(columns)
        above = max(0, lines - len(bottom))
        rows = (["", " ▐▛███▛█   Claude Code v2.1.332", *self.history] + [""] * above)[:above]
        if self.state == "work" and above:
            rows[-1] = f"{GRAY}✽ Sprouting… ({self.frame})\x1b[39m"
        out = [f"\x1b]0;{title} Claude Code\x07\x1b[?25l\x1b[H"]
        out += [f"\x1b[{index + 1};1H\x1b[0m\x1b[K{row}" for index, row in enumerate([*rows, *bottom][:lines])]
        out.append(f"\x1b[0m\x1b[{above + cursor[0] + 1};{cursor[1] + 1}H")
        os.write(1, "".join(out).encode())

    def prompt(self, columns: int) -> tuple[list[str], tuple[int, int]]:
        rule = f"{RULE}{'─' * columns}\x1b[39m"
        glyph = f"{GRAY}❯\x1b[39m" if self.state == "work" else "❯"
        texts, cursor = self.wrapped(columns - 4)
        rows = []
        for index, text in enumerate(texts):
            shown = text
            if index == cursor[0]:
                under = text[cursor[1] : cursor[1] + 1] or " "
                shown = f"{text[: cursor[1]]}\x1b[7m{under}\x1b[27m{text[cursor[1] + 1 :]}"
            rows.append((f"{glyph}\u00a0" if index == 0 else "  ") + shown)
        hint = "esc to interrupt" if self.state == "work" else "? for shortcuts"
        menu = (
            [f"  {'❯' if index == 0 else ' '} {name}" for index, name in enumerate(MENU)]
            if self.text[:1] == "/"
            else []
        )
        bottom = [*menu, rule, *rows, rule, f"  {GRAY}⏸ manual mode on · {hint}\x1b[39m"]
        return bottom, (len(menu) + 1 + cursor[0], 2 + cursor[1])

    def wrapped(self, width: int) -> tuple[list[str], tuple[int, int]]:
        """Return the input box's word-wrapped lines, and the cursor's position in them."""
        rows: list[str] = []
        cursor = (0, 0)
        place = 0
        for paragraph in self.text.split("\n"):
            rest = paragraph
            while True:
                cut = len(rest)
                if len(rest) > width:
                    cut = rest.rfind(" ", 0, width + 1)
                    cut = width if cut <= 0 else cut
                if place <= self.cursor <= place + cut:
                    cursor = (len(rows), self.cursor - place)
                rows.append(rest[:cut])
                place += cut + 1
                if cut == len(rest):
                    break
                rest = rest[cut + 1 :] if rest[cut] == " " else rest[cut:]
        return rows, cursor

    def dialog(self, columns: int) -> list[str]:
        return [
            f"{RULE}{'─' * columns}\x1b[39m", " Bash command", "", " rm -rf build", "", " Do you want to proceed?",
            " \x1b[38;5;153m❯ 1. Yes\x1b[39m", "   2. No", "", " Esc to cancel · Tab to amend",
        ]  # fmt: skip

    # -- keys ----------------------------------------------------------------------------------------------------------

    def handle_input(self, data: bytes) -> None:
        text = data.decode(errors="replace")
        self.log_event(got=text)
        for key in re.findall(r"\x1b\[[0-9;?]*[A-Za-z~]|\x1b.|.", text, re.DOTALL):
            self.handle_key(key)

    def handle_key(self, key: str) -> None:
        if key == "\x1b[200~":
            self.is_pasting = True
            self.pasting = ""
        elif key == "\x1b[201~":
            self.is_pasting = False
            self.insert(self.pasting.replace("\r", "\n"))
        elif self.is_pasting:
            self.pasting += key
        elif self.state == "dialog":
            if key in {"\r", "1", "2", "\x1b"}:
                self.log_event(answered=key)
                self.state = "free"
        elif key == "\r":
            self.enter()
        elif key == "\x15":
            self.text = ""
            self.cursor = 0
        elif key == "\x01":
            self.cursor = 0
        elif key == "\x7f":
            before = self.text[: self.cursor][:-1]
            self.text = before + self.text[self.cursor :]
            self.cursor = len(before)
        elif key >= " " and len(key) == 1:
            self.insert(key)

    def insert(self, text: str) -> None:
        self.text = self.text[: self.cursor] + text + self.text[self.cursor :]
        self.cursor += len(text)

    def enter(self) -> None:
        if not self.text:
            self.log_event(empty_enter=True)
            return
        self.log_event(submitted=self.text)
        self.history = [*self.history, f"❯ {self.text}"][-3:]
        self.is_asked_to_poll = self.is_asked_to_poll or self.text == WAKE_LINE
        if self.is_asked_to_poll and not self.poll_delay:
            self.poll()
        self.text = ""
        self.cursor = 0
        if self.state == "free":
            self.state = "work"
            self.work_until = time.monotonic() + max(WORK_SECS, self.poll_delay)

    def poll(self) -> None:
        """Read the mail, as an agent does by running the poll command."""
        self.is_asked_to_poll = False
        self.log_event(polled=self.mark_mail_read())

    def mark_mail_read(self) -> int:
        """Move the inbox cursor to the end, and return the total number of messages."""
        with open(os.environ["AGENT_INBOX"], "rb") as file:
            lines = file.read().splitlines()
        draft = os.environ["AGENT_CURSOR"] + ".tmp"
        with open(draft, "w", encoding="utf-8") as file:
            file.write(str(len(lines)))
        os.replace(draft, os.environ["AGENT_CURSOR"])
        return len(lines)

    # -- main loop -----------------------------------------------------------------------------------------------------

    def handle_order(self, args: list[str]) -> None:
        match args:
            case ["dialog"]:
                self.state = "dialog"
            case ["gone"] if self.state == "dialog":
                self.state = "free"
            case ["work", seconds]:
                self.state = "work"
                self.work_until = time.monotonic() + float(seconds)
            case ["slow", seconds]:
                self.poll_delay = float(seconds)
        self.log_event(ordered=args)

    def run(self) -> None:
        # A real session polls at startup (its first prompt is /sot-session-start), so a resumed one needs no second
        # wake for earlier mail. The first run does not poll, so that all its mail exercises the wake.
        is_resumed = os.fstat(self.log).st_size > 0 and os.path.exists(os.environ["AGENT_INBOX"])
        self.log_event(began=os.getpid(), found=self.mark_mail_read() if is_resumed else 0)
        tty.setraw(0)
        os.write(1, b"\x1b[?1049h\x1b[2J\x1b[?2004h")
        signal.signal(signal.SIGWINCH, lambda *_: None)
        wake, woken = os.pipe()
        os.set_blocking(woken, False)
        signal.set_wakeup_fd(woken)
        orders = os.open(os.environ["AGENT_ORDERS"], os.O_RDWR)
        self.draw()
        while True:
            wait = 0.1 if self.state == "work" else None
            ready = select.select([0, orders, wake], [], [], wait)[0]
            if wake in ready:
                os.read(wake, 100)
            if orders in ready:
                for line in os.read(orders, 4096).decode().splitlines():
                    self.handle_order(line.split())
            if 0 in ready:
                data = os.read(0, 65536)
                if not data:
                    return
                self.handle_input(data)
            if self.state == "work":
                self.frame += 1
                if time.monotonic() >= self.work_until:
                    self.state = "free"
                    if self.is_asked_to_poll:
                        self.poll()
            self.draw()


if __name__ == "__main__":
    Agent().run()
