#!/usr/bin/env python3
"""A simulated agent, which `tools/demo.py` runs instead of `claude`.

    tools/demo_session.py FOLDER

It plays the role of its working folder in `demo_day.py`, or a task of `demo_night.py`, then accepts tasks as prompts
and as messages. It draws its input box, reports its status and writes its transcript and session file as Claude Code
does, so the dashboard treats it as a real agent. For everything else it runs real sot-tui commands. Any of those clears
a dead lock, so after its first turn it runs one only when the user has just written to it. It exits when the demo
unlocks FOLDER/alive, and avoids slow imports.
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

import demo_night
from demo_day import GIFT_CARD_CORRECTION, GIFT_CARD_EXCHANGE, ROLES, Edit, Role
from demo_records import TOOL_REJECTED_TEXT, SessionFileWriter, TranscriptWriter

USER_ADDRESS = "operator-box"
TRIAL_COMMAND = "sh .sot-tui-trial/run"
MAX_SHOWN_CHARS = 800
TICK_SECS = 0.5
TURN_SECS = 5.0
ASK_AGAIN_SECS = 180.0
_ANSWERS = ("Yes", "Yes, and don't ask again in this folder", "No, and tell it what to do differently (esc)")
_KEY = re.compile(r"\x1b[\[O][0-?]*[@-~]|.", re.DOTALL)
_PASTE_START = "\x1b[200~"
_PASTE_END = "\x1b[201~"
_NEW_MAIL_NOTICE = "[sot-comm] you have mail"
_AROUND_AN_ANSWER = re.compile(r"^\[answer [^]]*\] | \(You asked: .*\)$")
_MAIL = re.compile(r"^\[[^]]*\] \[([^]:]*):[^]]*\] ", re.MULTILINE)
_QUOTE = re.compile(r"^(@\S+ .*:\n)?>.*", re.MULTILINE)


def _read_or_empty(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError:
        return b""


def has_user_joined(folder: Path) -> bool:
    return f'"{USER_ADDRESS}"'.encode() in _read_or_empty(folder / "comm/registry.json")


def run_git(*arguments: str) -> None:
    with suppress(OSError):  # the demo also runs without git
        subprocess.run(["git", *arguments], stdin=subprocess.DEVNULL, capture_output=True, check=False)


def _format_lines_missing_from(other: str, text: str, colour: str, sign: str) -> list[str]:
    lines = enumerate(text.splitlines(), 1)
    return [
        f"{colour}{number:4} {sign} {line.strip()}\x1b[m" for number, line in lines if line not in other.splitlines()
    ]


def _format_input_rows(text: str, columns: int) -> list[str]:
    """Return the rows of the input box. As in Claude Code, a long text is shown as a placeholder."""
    line_breaks = text.count("\n")
    if line_breaks > 2:
        text = f"[Pasted text #1 +{line_breaks} lines]"
    elif len(text) > MAX_SHOWN_CHARS:
        text = "[Pasted text #1]"
    width = max(1, columns - 4 if text.isascii() else columns // 2 - 2)
    rows = [line[start : start + width] for line in text.split("\n") for start in range(0, len(line) or 1, width)]
    return [f"❯\u00a0{rows[0]}", *(f"  {row}" for row in rows[1:])]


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
        if f"@{USER_ADDRESS}" in arguments and not has_user_joined(self.folder):
            return False
        command = [sys.executable, "-m", "sot_tui", *arguments]
        result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if arguments[0] == "send" and result.returncode:  # its recipient has not started yet
            return False
        _, *parts = _MAIL.split(result.stdout)
        for sender, text in zip(parts[::2], parts[1::2], strict=True):
            unquoted = " ".join(_QUOTE.sub("", text).split())
            unquoted = _AROUND_AN_ANSWER.sub("", unquoted)
            before_code, _, _ = unquoted.partition(" ```")
            self.log_step(f"Message from @{sender}", f"└ {before_code}")
            self.has_read_mail = True
            if sender == USER_ADDRESS:
                self.tasks.append((True, unquoted))
            self._continue_exchange(sender, unquoted)
        return True

    def _continue_exchange(self, sender: str, text: str) -> None:
        """Send the next message about gift cards, if `text` is the one before it."""
        for message, reply in pairwise(GIFT_CARD_EXCHANGE):
            if not text.startswith(message.partition("\n")[0]):
                continue
            if reply == GIFT_CARD_EXCHANGE[-1]:
                self.make_edit(GIFT_CARD_CORRECTION)
                run_git("commit", "--all", "-m", "Take the coupon off before the gift card")
            time.sleep(1)  # a message's time has whole seconds, so a quicker reply could be shown before its question
            self.commands.append(("send", f"@{sender}", reply))

    def show_input_box(self, seconds: float, *, working: bool = True) -> None:
        """Show the input box for this many seconds, or until there is a task."""
        began = time.monotonic()
        while (elapsed := time.monotonic() - began) < seconds and not self.tasks:
            spinner = [f"\x1b[36m{'✶✸✹✺'[int(elapsed * 2) % 4]} Working…\x1b[m ({elapsed:.0f}s)", ""] if working else []
            columns = os.get_terminal_size().columns
            border = f"\x1b[90m{'─' * columns}\x1b[m"
            *rows, last_row = _format_input_rows(self._typed, columns)
            self.draw(footer=[*spinner, border, *rows, f"{last_row}\x1b[?25h", border], rows_below=1)
            for key in self._poll_keys():
                self._handle_key(key)

    def _handle_key(self, key: str) -> None:
        if key in {_PASTE_START, _PASTE_END}:
            self._is_pasting = key == _PASTE_START
        elif key in "\r\n\t" and self._is_pasting:
            self._typed += " " if key == "\t" else "\n"
        elif key in "\r\n" and (task := self._typed.strip()):
            self._typed = ""
            self.draw(*(f"{' ' if number else '>'} {line}" for number, line in enumerate(task.splitlines())), "")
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

    def read_file(self, file: str, seconds: float = 0) -> None:
        call = self.transcript.add_tool_call("Read", file_path=os.path.abspath(file))
        self.show_input_box(seconds)
        result = f"{len(_read_or_empty(Path(file)).splitlines())} lines"
        self.transcript.add_tool_result(call, result)
        self.log_step(f"\x1b[1mRead\x1b[m({file})", f"└ {result}")

    def make_edit(self, edit: Edit) -> None:
        """Change a file, unless an earlier run has done so, and show the lines that differ."""
        before = _read_or_empty(Path(edit.file)).decode(errors="replace")
        if edit.new in before or edit.old not in before:
            return
        after = before.replace(edit.old, edit.new)
        call = self.transcript.add_tool_call(
            "Edit", file_path=os.path.abspath(edit.file), old_string=edit.old, new_string=edit.new
        )
        Path(edit.file).write_text(after, encoding="utf-8")
        self.transcript.add_tool_result(call, f"The file {edit.file} has been updated successfully.")
        self.log_step(
            f"\x1b[1mUpdate\x1b[m({edit.file})",
            *_format_lines_missing_from(after, before, "\x1b[31m", "-"),
            *_format_lines_missing_from(before, after, "\x1b[32m", "+"),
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
            notes.write(f"- {task.splitlines()[0]}\n")
        run_git("add", file)
        run_git("commit", "-m", "Note a request")
        return f"SITREP: This is a demo, so I only wrote that into {file}."

    def end_turn(self, answer: str) -> None:
        self.transcript.add_answer(answer)
        self.log_step(answer)
        self.report_state("done")

    def run_pending_tasks(self) -> None:
        """Run each pending task in its own turn."""
        while self.tasks:
            by_message, task = self.tasks.pop(0)
            self.begin_turn(_NEW_MAIL_NOTICE if by_message else task)
            self.commands.append(("status", "idle"))  # what its first turn recorded no longer holds
            if by_message:
                self.run_sot_tui_command("send", f"@{USER_ADDRESS}", f"Got it: {task[:200]}")
            if not (play_night_turn(self, task) or play_trial(self, task)):
                self.show_input_box(TURN_SECS)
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


def play_trial(agent: SimulatedAgent, prompt: str) -> bool:
    """Really run the project's check, if a plan tries this agent on it. Return False for any other prompt."""
    if not prompt.endswith(f"Please run: {TRIAL_COMMAND}"):
        return False
    command = TRIAL_COMMAND.split()
    result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    agent.simulate_bash(TRIAL_COMMAND, result.stdout.strip(), TICK_SECS)
    agent.end_turn("The command has ended.")
    return True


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
    agent.end_turn(turn.report)


def ask_repeatedly(agent: SimulatedAgent, role: Role) -> None:
    """Ask for a permission every few minutes, until the user chooses "don't ask again"."""
    while True:
        call = agent.transcript.add_tool_call("Bash", command=role.text)
        answer = agent.ask_permission(role.text)
        agent.transcript.add_tool_result(call, TOOL_REJECTED_TEXT if answer == 3 else "OK")
        agent.report_state("working")
        agent.log_step(f"\x1b[1mBash\x1b[m({role.text})", "└ Not run, as you asked" if answer == 3 else "└ OK")
        agent.simulate_bash("make check", "214 passed", 4 * TURN_SECS)
        agent.end_turn("All checks pass.")
        if answer == 2:
            return
        agent.wait_for_tasks(ASK_AGAIN_SECS)
        agent.draw(f"> {role.prompt}", "")
        agent.begin_turn(role.prompt)


def work_until_interrupted(agent: SimulatedAgent, role: Role) -> None:
    """Work until there is a task or a queued prompt, then end the turn."""
    while not agent.has_queued_prompts() and not agent.tasks:
        agent.simulate_bash(role.text, "214 passed", 4 + len(role.prompt) % 4)  # each agent has its own pace
        agent.read_file(role.edit.file, 2)
    agent.end_turn("The tests pass.")


def crash_once(agent: SimulatedAgent, role: Role) -> None:
    """Crash after a moment. When run again, finish normally."""
    if (agent.folder / "crashed").exists():
        agent.simulate_bash(role.text, "48210 orders", 20)
        agent.end_turn("I imported 48,210 orders.")
        return
    agent.transcript.add_tool_call("Bash", command=role.text)
    agent.show_input_box(TURN_SECS)
    (agent.folder / "crashed").touch()
    agent.draw("\x1b[31mFATAL ERROR: out of memory\x1b[m", footer=[])
    raise SystemExit(134)


def play_role(agent: SimulatedAgent, role: Role) -> None:
    """Play the first turn of a role."""
    agent.draw(f"> {role.prompt}", "")
    agent.begin_turn(role.prompt)
    if role.title:
        agent.transcript.add_title(role.title)
    agent.read_file(role.edit.file)
    agent.make_edit(role.edit)
    agent.simulate_bash("make test", "214 passed")
    if role.commits:
        run_git("commit", "--all", "-m", role.prompt.removesuffix("."))
    match role.behavior:
        case "asks":
            ask_repeatedly(agent, role)
        case "works":
            work_until_interrupted(agent, role)
        case "crashes":
            crash_once(agent, role)
        case "finishes":
            agent.end_turn(f"{role.text} The guide had moved into a folder of its own.")
            agent.commands.append(("status", "done"))
            agent.commands.append(("send", f"@{USER_ADDRESS}", "I fixed the link to the guide, and committed that."))
        case "writes":
            choices = ("--choice", "main", "--choice", "next")
            agent.run_sot_tui_command("ask", f"@{USER_ADDRESS}", f"{role.text} Only next has the new map.", *choices)
            agent.end_turn("I have asked you which branch to release.")
        case "waits":
            agent.run_sot_tui_command("status", "waiting", role.text)
            agent.commands.append(("send", "@shop-box", GIFT_CARD_EXCHANGE[0]))
            agent.end_turn("Gift cards work. I am waiting for CI.")
        case "rests":
            agent.end_turn(role.text)
            agent.commands.append(("status", "idle"))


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
