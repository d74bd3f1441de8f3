"""What the demo's simulated agents have in common: a screen, an input box, tools, turns and mail.

An agent reports its status and writes its transcript as the real one does, so the dashboard treats it as real. It
sends and reads mail with real sot-tui commands, and reads it when the engine has woken it. It exits when the demo
unlocks FOLDER/alive. This module avoids slow imports.
"""

import binascii
import codecs
import fcntl
import os
import re
import select
import shlex
import subprocess
import sys
import textwrap
import time
from abc import ABC, abstractmethod
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from demo_records import RolloutWriter, TranscriptWriter

HOST = "box"
USER_ADDRESS = f"operator-{HOST}"
TRIAL_COMMAND = "sh .sot-tui-trial/run"
TICK_SECS = 0.5
STEP_SECS = float(os.environ.get("DEMO_STEP_SECS", "1.5"))
"""The time that the user gets to follow one step of the review or of their own task. The tests need none."""
SEND_TRIES = 100
"""How often a message is tried, since its recipient may still be starting."""
_KEY = re.compile(r"\x1b[\[O][0-?]*[@-~]|.", re.DOTALL)
_PASTE_START = "\x1b[200~"
_PASTE_END = "\x1b[201~"
_NOTICE_TAG = "[sot-comm]"
_MAIL = re.compile(r"^\[[^]]*\] \[([^]:]*):[^]]*\] (?:\[question (\w+)[^]]*\] |\[answer [^]]*\] )?", re.MULTILINE)
_USERS_ANSWER = re.compile(r"My answer to your question .*”: “?(.*?)”?", re.DOTALL)
_QUOTE_OR_HINT = re.compile(r"^(@\S+ .*:\n)?>.*|^\((To answer|You asked): .*", re.MULTILINE)


class Message(NamedTuple):
    sender: str
    question_id: str
    """Empty unless the sender waits for an answer."""
    text: str


def parse_messages(poll_output: str) -> list[Message]:
    """Return the messages that `sot-tui poll` has printed, without their quotes and hints."""
    _, *parts = _MAIL.split(poll_output)
    return [
        Message(sender, question_id or "", _QUOTE_OR_HINT.sub("", text).strip())
        for sender, question_id, text in zip(parts[::3], parts[1::3], parts[2::3], strict=True)
    ]


def read_or_empty(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError:
        return b""


def run_git(*arguments: str) -> str:
    with suppress(OSError):  # the demo also runs without git
        return _run(["git", *arguments]).stdout
    return ""


def run_sot_tui(*arguments: str) -> subprocess.CompletedProcess[str]:
    return _run([sys.executable, "-m", "sot_tui", *arguments])


def _run(command: list[str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)


def _shorten(text: str, reserved_cells: int) -> str:
    """Cut a text to what is left of one row."""
    width = max(10, os.get_terminal_size().columns - reserved_cells)
    line = " ".join(text.split())
    return line if len(line) <= width else f"{line[: width - 1]}…"


class SimulatedAgent[Writer: (TranscriptWriter, RolloutWriter)](ABC):
    """A simulated agent. Its screen is a log with a footer that is redrawn."""

    name: str
    app: str
    """Its name in status reports."""
    bullet: str
    prompt_mark: str
    command_format: str
    """How the log shows a shell command."""

    def __init__(self, folder: Path, transcript: Writer) -> None:
        self.folder = folder
        self.transcript: Writer = transcript
        self.prompts: list[str] = []
        """What is to begin its next turns: the user's prompts, and notices of mail."""
        self._inbox = folder / f"comm/inbox/{os.environ['SOT_COMM_NAME']}.jsonl"
        self._polled_mail = b""
        self._log: list[str] = []
        self._footer: list[str] = []
        self._typed = ""
        self._size = os.get_terminal_size()
        self._is_pasting = False
        self._rows_below = 0
        self._decode = codecs.getincrementaldecoder("utf-8")("ignore").decode
        self._incomplete_input = ""

    # -- what differs between agents -----------------------------------------------------------------------------------

    @abstractmethod
    def format_footer(self, typed: str, working_secs: float | None) -> tuple[list[str], str, list[str]]:
        """Return the rows above the cursor, its own row and those below. An idle agent has no `working_secs`."""

    @abstractmethod
    def play_review_turn(self, message: Message) -> str | None:
        """Act on a message of the review, and return the turn's answer. Return None for any other message."""

    def submit_prompt(self, prompt: str) -> None:
        """Take what was typed into the input box."""
        self.prompts.append(prompt)

    def fetch_prompts(self) -> None:  # noqa: B027  (most agents have no other way)
        """Take the prompts that have come in another way."""

    # -- the terminal --------------------------------------------------------------------------------------------------

    def greet(self) -> None:
        self.draw(f"\x1b[H\x1b[2J\x1b[?2004h\x1b[1mSimulated {self.name}\x1b[m  It only pretends. Type anything.", "")
        self.report_state("idle")

    def report_state(self, state: str, message: str = "") -> None:
        fields = [f"state={state}", f"app={self.app}"]
        if state == "blocked":
            fields.append("kind=permission")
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
        self.draw(f"\x1b[32m{self.bullet}\x1b[m {text}", *(f"  {line}" for line in results), "")

    def poll_keys(self) -> list[str]:
        """Wait briefly for keys and return them. Exit if the demo has ended."""
        with open(self.folder / "alive", "rb") as alive:
            try:
                fcntl.flock(alive, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                pass
            else:
                raise SystemExit(0)
        typed = os.read(0, 4096) if select.select([0], [], [], TICK_SECS)[0] else b""
        text = self._incomplete_input + self._decode(typed)
        # A read may split the code that ends a paste.
        incomplete = re.search(r"\x1b(\[\d*)?\Z", text) if self._is_pasting else None
        self._incomplete_input = incomplete[0] if incomplete else ""
        return _KEY.findall(text.removesuffix(self._incomplete_input))

    def show_input_box(self, seconds: float, *, working: bool = True) -> None:
        """Show the input box for this many seconds, or until there is a prompt."""
        began = time.monotonic()
        while (elapsed := time.monotonic() - began) < seconds and not self.prompts:
            above, cursor_row, below = self.format_footer(self._typed, elapsed if working else None)
            self.draw(footer=[*above, f"{cursor_row}\x1b[?25h", *below], rows_below=len(below))
            for key in self.poll_keys():
                self._handle_key(key)
            self.fetch_prompts()

    def _handle_key(self, key: str) -> None:
        if key in {_PASTE_START, _PASTE_END}:
            self._is_pasting = key == _PASTE_START
        elif key in "\r\n\t" and self._is_pasting:
            self._typed += " " if key == "\t" else "\n"
        elif key in "\r\n" and (prompt := self._typed.strip()):
            self._typed = ""
            self.submit_prompt(prompt)
        elif key in "\x7f\b":
            self._typed = self._typed[:-1]
        elif key.isprintable():
            self._typed += key

    # -- tools ---------------------------------------------------------------------------------------------------------

    def simulate_command(self, command: str, output: str, seconds: float = 0) -> None:
        call = self.transcript.add_command(command)
        self.show_input_box(seconds)
        self._finish_command(call, command, output)

    def _finish_command(self, call: str, command: str, output: str, summary: str = "") -> None:
        self.transcript.add_tool_result(call, output)
        first_line = output.strip().partition("\n")[0]
        self.log_step(self.command_format.format(_shorten(command, 9)), f"└ {_shorten(summary or first_line, 5)}")

    def send_mail(self, *arguments: str) -> None:
        """Really run `sot-tui send`, `ask` or `answer`."""
        command = shlex.join(("sot-tui", *arguments))
        call = self.transcript.add_command(command)
        result = run_sot_tui(*arguments)
        for _ in range(SEND_TRIES):
            if result.returncode == 0 or self.prompts:
                break
            self.show_input_box(2 * TICK_SECS)
            result = run_sot_tui(*arguments)
        self._finish_command(call, command, result.stdout + result.stderr)

    def has_new_mail(self) -> bool:
        return read_or_empty(self._inbox) != self._polled_mail

    def read_mail(self) -> list[Message]:
        """Really run `sot-tui poll`."""
        call = self.transcript.add_command("sot-tui poll")
        self._polled_mail = read_or_empty(self._inbox)
        output = run_sot_tui("poll").stdout
        messages = parse_messages(output)
        summary = " ".join(message.text.partition("\n")[0] for message in messages)
        self._finish_command(call, "sot-tui poll", output, summary)
        return messages

    def commit_task_note(self, task: str) -> str:
        """Commit a task as a note, to give the user more to review. Never writes outside the demo's folder."""
        if not Path.cwd().is_relative_to(self.folder):
            return "This is a demo, so no file has changed."
        file = f"NOTES-{Path.cwd().name}.md"  # its own, because a simulated agent cannot resolve a conflict
        with open(file, "a", encoding="utf-8") as notes:
            print("-", task.partition("\n")[0], file=notes)
        run_git("add", file)
        run_git("commit", "-m", "Note a request")
        return f"SITREP: This is a demo, so I only wrote that into {file}."

    # -- turns ---------------------------------------------------------------------------------------------------------

    def begin_turn(self, prompt: str) -> None:
        width = max(10, os.get_terminal_size().columns - 2)
        first, *others = [row for line in prompt.splitlines() for row in textwrap.wrap(line, width) or [""]]
        self.draw(f"{self.prompt_mark} {first}", *(f"  {row}" for row in others), "")
        self.transcript.add_prompt(prompt)
        self.report_state("working")

    def end_turn(self, answer: str) -> None:
        self.transcript.add_answer(answer)
        self.log_step(answer)
        self.report_state("done")

    def wait_for_prompts(self, seconds: float) -> None:
        """Stay idle until there are prompts or the time is up, and give each a turn."""
        self.show_input_box(seconds, working=False)
        while self.prompts:
            prompt = self.prompts.pop(0)
            self.begin_turn(prompt)
            self.end_turn(self._act_on_mail() if prompt.startswith(_NOTICE_TAG) else self._do_task(prompt))

    def _act_on_mail(self) -> str:
        answers = [self._act_on_message(message) for message in self.read_mail()]
        return answers[-1] if answers else "There is no new message."

    def _act_on_message(self, message: Message) -> str:
        if answer := self.play_review_turn(message):
            return answer
        receipt = f"Got it: {message.text[:200]}"
        if message.question_id:
            self.send_mail("answer", message.question_id, "--text", receipt)
        elif message.sender == USER_ADDRESS:
            self.send_mail("send", f"@{USER_ADDRESS}", receipt)
        return self._do_task(message.text) if message.sender == USER_ADDRESS else "I have read the message."

    def _do_task(self, prompt: str) -> str:
        """Do what the user asks, and return the answer."""
        if prompt.endswith(f"Please run: {TRIAL_COMMAND}"):  # a plan tries this agent on the project's check
            self.simulate_command(TRIAL_COMMAND, _run(TRIAL_COMMAND.split()).stdout.strip(), TICK_SECS)
            return "The command has ended."
        if reply := _USERS_ANSWER.fullmatch(prompt):
            self.send_mail("send", f"@{USER_ADDRESS}", f"Got it: {reply[1]}")
        if answer := self.play_night_turn(prompt):
            return answer
        self.show_input_box(TICK_SECS + 2 * STEP_SECS)
        return self.commit_task_note(prompt)

    def play_night_turn(self, prompt: str) -> str | None:  # noqa: ARG002
        """Play the next turn of a task of the night, and return its answer. Return None if this agent has none."""
        return None
