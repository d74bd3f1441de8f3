#!/usr/bin/env python3
"""A simulated agent, which `tools/demo.py` runs instead of `claude`.

    tools/demo_session.py FOLDER

It plays the role named after its working folder, or a task of `demo_night.py`, then accepts tasks as prompts and as
messages. It draws its input box, reports its status and writes its transcript and session file as Claude Code does, so
the dashboard treats it as a real agent. For everything else it runs real sot-tui commands. These wait while the demo's
stale lock exists, since any of them would clear it. It exits when the demo unlocks FOLDER/alive, and avoids slow
imports.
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

import demo_night
from demo_records import TOOL_REJECTED_TEXT, SessionFileWriter, TranscriptWriter


class Role(NamedTuple):
    """The script of one simulated agent."""

    behavior: str
    title: str
    prompt: str
    file: str
    text: str = ""
    """The command that it runs or asks permission for, or else its answer."""


ROLES = {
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
GIFT_CARD_EXCHANGE = (
    (
        "Gift cards change `Cart.total`. Does that clash with your coupons?\n\n"
        "```python\ndef total(self) -> int:\n    return self.subtotal - self.gift_card\n```"
    ),
    (
        "Take the coupon off first, or it discounts the card too:\n\n"
        "```python\ndue = self.coupon.apply(self.subtotal)\nreturn max(0, due - self.gift_card)\n```"
    ),
    "Done, with a test. Merge my branch once CI passes.",
)
"""What the agents in shop-wt-checkout and shop write to each other, in turns."""
USER_ADDRESS = "operator-box"
TICK_SECS = 0.5
ASK_AGAIN_SECS = 180.0
_ANSWERS = ("Yes", "Yes, and don't ask again in this folder", "No, and tell it what to do differently (esc)")
_EDITS = (
    ("for item in list(items):", "for item in items:"),
    ("return None", "raise LookupError(name)"),
    ("found = load(path)", "found = cache.get(path) or load(path)"),
)
_KEY = re.compile(r"\x1b[\[O][0-?]*[@-~]|.", re.DOTALL)
_PASTE_START = "\x1b[200~"
_PASTE_END = "\x1b[201~"
_NEW_MAIL_NOTICE = "[sot-comm] you have mail"
_MAIL = re.compile(r"^\[[^]]*\] \[([^]:]*):[^]]*\] ", re.MULTILINE)
_QUOTE = re.compile(r"^(@\S+ .*:\n)?>.*", re.MULTILINE)


def _read_or_empty(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError:
        return b""


def has_joined(folder: Path, *handles: str) -> bool:
    """Return whether all these addresses are in the demo's registry."""
    registry = _read_or_empty(folder / "comm/registry.json")
    return all(f'"{handle}"'.encode() in registry for handle in handles)


def stale_lock_exists(folder: Path) -> bool:
    """Return whether the stale registry lock that the demo created is still there."""
    path, _, record = _read_or_empty(folder / "stale-lock").partition(b"\n")
    return bool(record) and _read_or_empty(Path(os.fsdecode(path))) == record


def run_git(*arguments: str) -> None:
    with suppress(OSError):  # the demo also runs without git
        subprocess.run(["git", *arguments], stdin=subprocess.DEVNULL, capture_output=True, check=False)


class SimulatedAgent:
    """A simulated Claude Code. Its screen is a log with a footer that is redrawn."""

    def __init__(self, folder: Path, session_id: str) -> None:
        self.folder = folder
        self.transcript = TranscriptWriter(folder / "home", Path.cwd(), session_id)
        self._session = SessionFileWriter(folder / "home", self.transcript)
        self.commands: list[tuple[str, ...]] = [("join",)]
        self.tasks: list[tuple[bool, str]] = []
        """The user's pending tasks: whether each came as a message, and its text."""
        self.has_read_mail = False
        self._inbox = folder / f"comm/inbox/{os.environ['SOT_COMM_NAME']}.jsonl"
        self._mail = b""
        self._log: list[str] = []
        self._footer: list[str] = []
        self._typed = ""
        self._size = os.get_terminal_size()
        self._is_pasting = False
        self._rows_below = 0
        self._decode = codecs.getincrementaldecoder("utf-8")("ignore").decode
        self._incomplete_input = ""

    def report_state(self, state: str, message: str = "") -> None:
        """Report the agent's state to its terminal and in its session file."""
        self._session.write_status({"working": "busy", "blocked": "waiting"}.get(state, "idle"))
        fields = [f"state={state}", "app=claude-code", *["kind=permission"] * (state == "blocked")]
        if message:
            fields.append(f"msg={binascii.b2a_base64(message.encode(), newline=False).decode()}")
        print(f"\x1b]7501;{':'.join(fields)}\x1b\\", end="", flush=True)

    def draw(self, *lines: str, footer: list[str] | None = None, rows_below: int = 0) -> None:
        """Add lines to the log and redraw the footer. `rows_below` footer rows are below the cursor."""
        footer, rows_below = (self._footer, self._rows_below) if footer is None else (footer, rows_below)
        size = os.get_terminal_size()
        if not lines and (footer, size) == (self._footer, self._size):
            return
        self._log = [*self._log, *lines][-200:]
        start = "\r" + "\x1b[A" * (len(self._footer) - 1 - self._rows_below)
        if size != self._size:
            start = "\x1b[H"
            lines = tuple(self._log[-size.lines :])
        log = "".join(f"{line}\n" for line in lines)
        below = "\n".join(footer)
        if rows_below:
            below += f"\r\x1b[{rows_below}A{footer[-1 - rows_below]}"
        print(f"{start}\x1b[J{log}\x1b[?7l{below}\x1b[?7h", end="", flush=True)
        self._footer = footer
        self._rows_below = rows_below
        self._size = size

    def log_step(self, text: str, *results: str) -> None:
        """Print a step and its results in the log."""
        self.draw(f"\x1b[32m●\x1b[m {text}", *(f"  {line}" for line in results), "")

    def _poll_keys(self) -> list[str]:
        """Run pending commands, then wait briefly for keys and return them. Exit if the demo has ended."""
        with open(self.folder / "alive", "rb") as alive:
            try:
                fcntl.flock(alive, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                pass
            else:
                raise SystemExit(0)
        mail = _read_or_empty(self._inbox)
        if mail != self._mail:
            self._mail = mail
            self.commands.append(("poll",))
        while self.commands and self._try_command(self.commands[0]):
            del self.commands[0]
        typed = os.read(0, 4096) if select.select([0], [], [], TICK_SECS)[0] else b""
        text = self._incomplete_input + self._decode(typed)
        incomplete = (
            re.search(r"\x1b(\[\d*)?\Z", text) if self._is_pasting else None
        )  # a read may split the paste-end code
        self._incomplete_input = incomplete[0] if incomplete else ""
        return _KEY.findall(text.removesuffix(self._incomplete_input))

    def _try_command(self, arguments: tuple[str, ...]) -> bool:
        """Run a sot-tui command and log any mail that it prints. Return False if it has to wait."""
        with open(self.folder / "command.lock", "rb") as command_lock:
            fcntl.flock(command_lock, fcntl.LOCK_EX)
            is_too_early = f"@{USER_ADDRESS}" in arguments and not has_joined(self.folder, USER_ADDRESS)
            if is_too_early or stale_lock_exists(self.folder):
                return False
            command = [sys.executable, "-m", "sot_tui", *arguments]
            result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if arguments[0] == "send" and result.returncode:  # its recipient has not started yet
            return False
        _, *parts = _MAIL.split(result.stdout)
        for sender, text in zip(parts[::2], parts[1::2], strict=True):
            unquoted = " ".join(_QUOTE.sub("", text).split())
            before_code, _, _ = unquoted.partition(" ```")
            self.log_step(f"Message from @{sender}", f"└ {before_code}")
            self.has_read_mail = True
            if sender == USER_ADDRESS:
                self.tasks.append((True, unquoted))
            for message, reply in pairwise(GIFT_CARD_EXCHANGE):
                if unquoted.startswith(message.partition("\n")[0]):
                    self.commands.append(("send", f"@{sender}", reply))
        return True

    def show_input_box(self, seconds: float, *, working: bool = True) -> None:
        """Show the input box for this many seconds, or until there is a task."""
        began = time.monotonic()
        while (elapsed := time.monotonic() - began) < seconds and not self.tasks:
            spinner = [f"\x1b[36m{'✶✸✹✺'[int(elapsed * 2) % 4]} Working…\x1b[m ({elapsed:.0f}s)", ""] if working else []
            columns = os.get_terminal_size().columns
            border = f"\x1b[90m{'─' * columns}\x1b[m"
            width = columns - 4 if self._typed.isascii() else columns // 2 - 2
            typed = self._typed[-width:].replace("\n", " ")
            self.draw(footer=[*spinner, border, f"❯\u00a0{typed}\x1b[?25h", border], rows_below=1)
            for key in self._poll_keys():
                self._handle_key(key)

    def _handle_key(self, key: str) -> None:
        if key in {_PASTE_START, _PASTE_END}:
            self._is_pasting = key == _PASTE_START
        elif key in "\r\n\t" and self._is_pasting:
            self._typed += " " if key == "\t" else "\n"
        elif key in "\r\n" and (task := self._typed.strip()):
            self._typed = ""
            self.draw(f"> {' '.join(task.split())}", "")
            if not task.startswith(_NEW_MAIL_NOTICE):  # it reads its mail by itself
                self.tasks.append((False, task))
        elif key in "\x7f\b":
            self._typed = self._typed[:-1]
        elif key.isprintable():
            self._typed += key

    def has_queued_prompts(self) -> bool:
        """Return whether prompts are queued for this agent, so that an endless role knows to end its turn."""
        return f'"row:{os.environ["SOT_WORKSPACE_ID"]}"'.encode() in _read_or_empty(
            self.folder / "state/sot/tui/prompts.json"
        )

    def ask_permission(self, command: str) -> int:
        """Show a permission dialog, and return the number of its answer."""
        selected = 1
        has_reported = False
        while True:
            rule = f"\x1b[?25l\x1b[35m{'─' * os.get_terminal_size().columns}"
            menu = [
                f" {'❯' if number == selected else ' '} {number}. {label}" for number, label in enumerate(_ANSWERS, 1)
            ]
            self.draw(footer=[rule, " Bash command\x1b[m", "", f"   {command}", "", " Do you want to proceed?", *menu])
            if not has_reported:
                has_reported = True
                self.report_state("blocked", f"approve Bash: {command}")
            for key in self._poll_keys():
                selected = min(3, max(1, selected + {"\x1b[A": -1, "\x1b[B": 1}.get(key, 0)))
                if answer := {"1": 1, "2": 2, "3": 3, "\x1b": 3, "\n": selected, "\r": selected}.get(key):
                    self.draw(footer=[])
                    return answer

    def begin_turn(self, prompt: str) -> None:
        """Start a turn. The prompt is on the screen already."""
        self.transcript.add_prompt(prompt)
        self.report_state("working")

    def simulate_read(self, file: str) -> None:
        self.transcript.add_tool_result(
            self.transcript.add_tool_call("Read", file_path=os.path.abspath(file)), "412 lines"
        )
        self.log_step(f"\x1b[1mRead\x1b[m({file})", "└ 412 lines")

    def simulate_edit(self, file: str, step: int, seconds: float = 0) -> None:
        old, new = ("rm -f *.o", "rm -f *.o build/*.o") if file == "Makefile" else _EDITS[step % len(_EDITS)]
        call = self.transcript.add_tool_call("Edit", file_path=os.path.abspath(file), old_string=old, new_string=new)
        self.show_input_box(seconds)
        self.transcript.add_tool_result(call, f"The file {file} has been updated successfully.")
        line = 12 + step * 17 % 80
        self.log_step(
            f"\x1b[1mUpdate\x1b[m({file})", f"\x1b[31m{line:4} - {old}\x1b[m", f"\x1b[32m{line:4} + {new}\x1b[m"
        )

    def simulate_bash(self, command: str, output: str, seconds: float = 0) -> None:
        call = self.transcript.add_tool_call("Bash", command=command)
        self.show_input_box(seconds)
        self.transcript.add_tool_result(call, output)
        self.log_step(f"\x1b[1mBash\x1b[m({command})", f"└ {output}")

    def run_sot_tui_command(self, *arguments: str) -> None:
        """Run a command of sot-tui, as an agent that has joined does with its shell tool."""
        self.simulate_bash(shlex.join(("sot-tui", *arguments)), "(No output)")
        self.commands.append(arguments)

    def commit_task_note(self, task: str) -> str:
        """Commit a task as a note, to give the user more to review. Never writes outside the demo's folder."""
        if not Path.cwd().is_relative_to(self.folder):
            return "This is a demo, so no file has changed."
        file = f"NOTES-{Path.cwd().name}.md"  # its own, because a simulated agent cannot resolve a conflict
        with open(file, "a", encoding="utf-8") as notes:
            notes.write(f"- {task}\n")
        run_git("add", file)
        run_git("commit", "-m", "Note a request")
        return f"This is a demo, so I only wrote that into {file}."

    def end_turn(self, answer: str, *, status: str = "done") -> None:
        """End a turn with an answer. `status` is what a hook would record, which has no text."""
        self.transcript.add_answer(answer)
        self.log_step(answer)
        self.report_state("done")
        if status:
            self.commands.append(("status", status))

    def run_pending_tasks(self) -> None:
        """Run each pending task in its own turn."""
        while self.tasks:
            by_message, task = self.tasks.pop(0)
            self.begin_turn(_NEW_MAIL_NOTICE if by_message else task)
            self.commands.append(("status", "working"))
            if by_message:
                self.run_sot_tui_command("send", f"@{USER_ADDRESS}", f"Got it: {task[:200]}")
            if not play_night_turn(self, task):
                self.show_input_box(8)
                self.end_turn(self.commit_task_note(task))

    def wait_for_tasks(self, seconds: float) -> None:
        """Stay idle until there are tasks or the time is up, and run them."""
        self.show_input_box(seconds, working=False)
        self.run_pending_tasks()


def play_night_turn(agent: SimulatedAgent, prompt: str) -> bool:
    """Play the next scripted turn of a task of the night. Return False if this agent has none."""
    if not Path.cwd().name.startswith(f"{demo_night.PROJECT}-wt-"):
        return False
    # A finished task's agent is stopped and later resumed, so only its transcript remembers how far it has got.
    transcript = agent.transcript.path.read_text(encoding="utf-8")
    for task in demo_night.TASKS:
        if task.first_turn.answer not in transcript and prompt.startswith(task.text):
            exchange_night_mail(agent, task)
            commit_turn(agent, task.first_turn)
            return True
        if task.first_turn.answer in transcript and task.second_turn and task.second_turn.answer not in transcript:
            commit_turn(agent, task.second_turn)
            return True
    return False


def exchange_night_mail(agent: SimulatedAgent, task: demo_night.NightTask) -> None:
    """Send the task's message, or wait for the one that another task has for it."""
    if task.message:
        agent.run_sot_tui_command("send", f"@{task.recipient}", task.message)
    expects_mail = any(other.recipient == task.text for other in demo_night.TASKS)
    while not agent.tasks and (agent.commands or (expects_mail and not agent.has_read_mail)):
        agent.show_input_box(TICK_SECS)


def commit_turn(agent: SimulatedAgent, turn: demo_night.Turn) -> None:
    """Change and commit a turn's files, and end the turn with its answer."""
    for file, text in turn.files:
        if text is None:
            Path(file).unlink(missing_ok=True)
            agent.simulate_bash(f"rm {file}", "(No output)")
        else:
            call = agent.transcript.add_tool_call("Write", file_path=os.path.abspath(file), content=text)
            Path(file).write_text(text, encoding="utf-8")
            agent.transcript.add_tool_result(call, f"The file {file} has been updated successfully.")
            agent.log_step(f"\x1b[1mWrite\x1b[m({file})")
    if turn.files:
        run_git("add", "--all")
        run_git("commit", "-m", turn.subject)
    agent.end_turn(turn.answer)


def ask_repeatedly(agent: SimulatedAgent, role: Role) -> None:
    """Ask for a permission every few minutes, until the user chooses "don't ask again"."""
    while True:
        call = agent.transcript.add_tool_call("Bash", command=role.text)
        answer = agent.ask_permission(role.text)
        agent.transcript.add_tool_result(call, TOOL_REJECTED_TEXT if answer == 3 else "OK")
        agent.report_state("working")
        agent.log_step(f"\x1b[1mBash\x1b[m({role.text})", "└ Not run, as you asked" if answer == 3 else "└ OK")
        agent.simulate_bash("make check", "214 passed", 45)
        agent.end_turn("All checks pass.")
        if answer == 2:
            return
        agent.wait_for_tasks(ASK_AGAIN_SECS)
        agent.draw(f"> {role.prompt}", "")
        agent.begin_turn(role.prompt)


def work_until_interrupted(agent: SimulatedAgent, role: Role, step: int) -> None:
    """Work until there is a task or a queued prompt, then end the turn."""
    while not agent.has_queued_prompts() and not agent.tasks:
        agent.simulate_bash(role.text, f"{214 + step} passed", 4 + step % 4)
        agent.simulate_edit(role.file, step, 3)
        step += 1
    agent.end_turn("The tests pass.")


def crash_once(agent: SimulatedAgent, role: Role) -> None:
    """Crash soon after the user has joined. When run again, finish normally."""
    if (agent.folder / "crashed").exists():
        agent.simulate_bash(role.text, "48210 orders", 20)
        agent.end_turn("I imported 48,210 orders.")
        return
    agent.transcript.add_tool_call("Bash", command=role.text)
    while not has_joined(agent.folder, USER_ADDRESS):
        agent.show_input_box(1)
        agent.tasks.clear()
    agent.show_input_box(4)
    (agent.folder / "crashed").touch()
    agent.draw("\x1b[31mFATAL ERROR: out of memory\x1b[m", footer=[])
    raise SystemExit(134)


def play_role(agent: SimulatedAgent, role: Role) -> None:
    """Play the first turn of a role."""
    agent.draw(f"> {role.prompt}", "")
    agent.begin_turn(role.prompt)
    if role.title:
        agent.transcript.add_title(role.title)
    agent.simulate_read(role.file)
    agent.simulate_edit(role.file, len(role.prompt))
    agent.simulate_bash("make test", "214 passed")
    match role.behavior:
        case "asks":
            ask_repeatedly(agent, role)
        case "works":
            work_until_interrupted(agent, role, len(role.prompt) + 1)
        case "crashes":
            crash_once(agent, role)
        case "finishes":
            agent.end_turn(f"{role.text} Two sites are gone, so I linked to the archive.")
            agent.commands.append(("send", f"@{USER_ADDRESS}", "I fixed 31 links. The list is in the commit message."))
        case "writes":
            agent.run_sot_tui_command("status", "blocked", role.text)
            agent.run_sot_tui_command("send", f"@{USER_ADDRESS}", f"{role.text} Only next has the new map.")
            agent.end_turn(role.text, status="")
        case "waits":
            agent.run_sot_tui_command("status", "waiting", role.text)
            agent.commands.append(("send", "@shop-box", GIFT_CARD_EXCHANGE[0]))
            agent.end_turn("Gift cards work. I am waiting for CI.", status="")
        case _:
            agent.end_turn(role.text, status="idle")


def main() -> None:
    """Play the role of the working folder, if it has one, and then wait for tasks."""
    session_ids = [value for option, value in pairwise(sys.argv) if option in {"--session-id", "--resume"}]
    agent = SimulatedAgent(
        Path(sys.argv[1]), session_ids[-1] if session_ids and "--fork-session" not in sys.argv else ""
    )
    agent.draw("\x1b[?2004h\x1b[1m✻ Demo agent\x1b[m  It only pretends. Type anything.", "")
    agent.report_state("idle")
    if role := ROLES.get(Path.cwd().name):
        play_role(agent, role)
    while True:
        agent.wait_for_tasks(3600)


if __name__ == "__main__":
    tty.setcbreak(0)
    try:
        main()
    except (KeyboardInterrupt, FileNotFoundError):  # the demo's folder is gone
        sys.exit(0)
