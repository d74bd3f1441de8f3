#!/usr/bin/env python3
"""The simulated Claude Code, which `tools/demo.py` runs instead of `claude`.

    tools/demo_claude.py FOLDER

It plays the part that goes with its working folder: the author in `demo_review.py`, a role of `demo_day.py` or a task
of `demo_night.py`. Then it accepts tasks as prompts and as messages. It runs no hooks, so it learns of mail only from
the line that the engine types. To get that line, an agent that works without end ends its turn.
"""

import os
import sys
import tty
from itertools import pairwise
from pathlib import Path

import demo_night
import demo_review
from demo_agent import (
    HOST,
    STEP_SECS,
    TICK_SECS,
    USER_ADDRESS,
    Message,
    SimulatedAgent,
    read_or_empty,
    run_git,
    run_sot_tui,
)
from demo_day import ROLES, Role
from demo_records import TOOL_REJECTED_TEXT, SessionFileWriter, TranscriptWriter

MAX_SHOWN_CHARS = 800
TURN_SECS = 3.0
ASK_AGAIN_SECS = 180.0
REVIEWER = f"@{demo_review.PROJECT}-{HOST}"
_ANSWERS = ("Yes", "Yes, and don't ask again in this folder", "No, and tell it what to do differently (esc)")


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


class SimulatedClaude(SimulatedAgent[TranscriptWriter]):
    name = "Claude Code"
    app = "claude-code"
    bullet = "●"
    prompt_mark = ">"
    command_format = "\x1b[1mBash\x1b[m({})"

    def __init__(self, folder: Path, session_id: str) -> None:
        super().__init__(folder, TranscriptWriter(folder / "home", Path.cwd(), session_id))
        self._session = SessionFileWriter(folder / "home", self.transcript)

    def report_state(self, state: str, message: str = "") -> None:
        self._session.write_status({"working": "busy", "blocked": "waiting"}.get(state, "idle"))
        super().report_state(state, message)

    def format_footer(self, typed: str, working_secs: float | None) -> tuple[list[str], str, list[str]]:
        columns = os.get_terminal_size().columns
        border = f"\x1b[90m{'─' * columns}\x1b[m"
        *rows, cursor_row = _format_input_rows(typed, columns)
        spinner = []
        if working_secs is not None:
            spinner = [f"\x1b[36m{'✶✸✹✺'[int(working_secs * 2) % 4]} Working…\x1b[m ({working_secs:.0f}s)", ""]
        return [*spinner, border, *rows], cursor_row, [border]

    def has_queued_prompts(self) -> bool:
        """Return whether prompts are queued for this agent, so that an endless role knows to end its turn."""
        return f'"row:{os.environ["SOT_WORKSPACE_ID"]}"'.encode() in read_or_empty(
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
            for key in self.poll_keys():
                selected = min(3, max(1, selected + {"\x1b[A": -1, "\x1b[B": 1}.get(key, 0)))
                if answer := {"1": 1, "2": 2, "3": 3, "\x1b": 3, "\n": selected, "\r": selected}.get(key):
                    self.draw(footer=[])
                    return answer

    def read_file(self, file: str, seconds: float = 0) -> None:
        call = self.transcript.add_tool_call("Read", file_path=os.path.abspath(file))
        self.show_input_box(seconds)
        result = f"{len(read_or_empty(Path(file)).splitlines())} lines"
        self.transcript.add_tool_result(call, result)
        self.log_step(f"\x1b[1mRead\x1b[m({file})", f"└ {result}")

    def make_edit(self, file: str, old: str, new: str) -> None:
        """Change a file, unless an earlier run has done so, and show the lines that differ."""
        before = read_or_empty(Path(file)).decode(errors="replace")
        if new in before or old not in before:
            return
        after = before.replace(old, new)
        call = self.transcript.add_tool_call("Edit", file_path=os.path.abspath(file), old_string=old, new_string=new)
        Path(file).write_text(after, encoding="utf-8")
        self.transcript.add_tool_result(call, f"The file {file} has been updated successfully.")
        self.log_step(
            f"\x1b[1mUpdate\x1b[m({file})",
            *_format_lines_missing_from(after, before, "\x1b[31m", "-"),
            *_format_lines_missing_from(before, after, "\x1b[32m", "+"),
        )

    def play_review_turn(self, message: Message) -> str | None:
        if message.text == demo_review.FINDING:
            self.show_input_box(STEP_SECS)
            submit_for_review(self, demo_review.CORRECTION, "Give the last line the rest", demo_review.SECOND_REQUEST)
            return demo_review.WAITING_AGAIN
        if message.text == demo_review.APPROVAL:
            self.show_input_box(STEP_SECS)
            run_sot_tui("status", "done")  # a real agent's hook ends the wait
            (self.folder / demo_review.END_MARKER).touch()
            return demo_review.RESULT
        return None

    def play_night_turn(self, prompt: str) -> str | None:
        if not Path.cwd().name.startswith(f"{demo_night.PROJECT}-wt-"):
            return None
        # A finished task's agent is stopped and later resumed, so only its transcript remembers how far it has got.
        transcript = self.transcript.path.read_text(encoding="utf-8")
        for task in demo_night.TASKS:
            has_begun = task.first_turn.answer in transcript
            if not has_begun and prompt.startswith(task.text):
                exchange_night_mail(self, task)
                return commit_turn(self, task.first_turn)
            if has_begun and task.second_turn and task.second_turn.answer not in transcript:
                return commit_turn(self, task.second_turn)
        return None


def begin_review(agent: SimulatedClaude) -> None:
    agent.begin_turn(demo_review.PROMPT)
    agent.transcript.add_title(demo_review.TITLE)
    agent.read_file(demo_review.FILE, STEP_SECS)
    submit_for_review(agent, demo_review.ROUNDING, "Round discounts to whole cents", demo_review.REQUEST)
    agent.end_turn(demo_review.WAITING)


def submit_for_review(agent: SimulatedClaude, change: tuple[str, str], subject: str, request: str) -> None:
    """Make and commit a change, and ask Codex about it."""
    agent.make_edit(demo_review.FILE, *change)
    run_git("commit", "--all", "-m", subject)
    agent.show_input_box(STEP_SECS)
    agent.send_mail("ask", REVIEWER, request)
    # A real agent's hook records the wait before the turn ends. Otherwise its line reads Finished for a moment.
    run_sot_tui("status", "waiting", "for Codex's review")


def exchange_night_mail(agent: SimulatedClaude, task: demo_night.NightTask) -> None:
    """Send the task's message, or wait for the one that another task has for it."""
    if task.message:
        agent.send_mail("send", f"@{task.recipient}", task.message)
    if any(other.recipient == task.text for other in demo_night.TASKS):
        while not (agent.prompts or agent.has_new_mail()):
            agent.show_input_box(TICK_SECS)
        agent.read_mail()  # a real agent's hook tells it of mail with its next tool result


def commit_turn(agent: SimulatedClaude, turn: demo_night.Turn) -> str:
    """Change and commit a turn's files, and return its answer."""
    for file, text in turn.files:
        if text is None:
            Path(file).unlink(missing_ok=True)
            agent.simulate_command(f"rm {file}", "(No output)")
        else:
            call = agent.transcript.add_tool_call("Write", file_path=os.path.abspath(file), content=text)
            Path(file).write_text(text, encoding="utf-8")
            agent.transcript.add_tool_result(call, f"The file {file} has been updated successfully.")
            agent.log_step(f"\x1b[1mWrite\x1b[m({file})")
    if turn.files:
        run_git("add", "--all")
        run_git("commit", "-m", turn.subject)
    return turn.report


def ask_repeatedly(agent: SimulatedClaude, role: Role) -> None:
    """Ask for a permission every few minutes, until the user chooses "don't ask again"."""
    while True:
        call = agent.transcript.add_command(role.text)
        answer = agent.ask_permission(role.text)
        agent.transcript.add_tool_result(call, TOOL_REJECTED_TEXT if answer == 3 else "OK")
        agent.report_state("working")
        agent.log_step(f"\x1b[1mBash\x1b[m({role.text})", "└ Not run, as you asked" if answer == 3 else "└ OK")
        agent.simulate_command("make check", "214 passed", 4 * TURN_SECS)
        agent.end_turn("All checks pass.")
        if answer == 2:
            return
        agent.wait_for_prompts(ASK_AGAIN_SECS)
        agent.begin_turn(role.prompt)


def work_until_interrupted(agent: SimulatedClaude, role: Role) -> None:
    """Work until there is a prompt or a message, then end the turn."""
    while not (agent.prompts or agent.has_queued_prompts() or agent.has_new_mail()):
        agent.simulate_command(role.text, "214 passed", TURN_SECS)
        agent.read_file(role.edit.file, 2)
    agent.end_turn("The tests pass.")


def crash_once(agent: SimulatedClaude, role: Role) -> None:
    """Crash after a moment. When run again, finish normally."""
    if (agent.folder / "crashed").exists():
        agent.simulate_command(role.text, "48210 orders", 20)
        agent.end_turn("I imported 48,210 orders.")
        return
    agent.transcript.add_command(role.text)
    agent.show_input_box(TURN_SECS)
    (agent.folder / "crashed").touch()
    agent.draw("\x1b[31mFATAL ERROR: out of memory\x1b[m", footer=[])
    raise SystemExit(134)


def play_role(agent: SimulatedClaude, role: Role) -> None:
    """Play the first turn of a role."""
    agent.begin_turn(role.prompt)
    agent.transcript.add_title(role.title)
    agent.read_file(role.edit.file)
    agent.make_edit(role.edit.file, role.edit.old, role.edit.new)
    agent.simulate_command("make test", "214 passed")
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
            agent.send_mail("send", f"@{USER_ADDRESS}", "I fixed the link to the guide, and committed that.")
            agent.end_turn(f"{role.text} The guide had moved into a folder of its own.")
        case "writes":
            choices = ("--choice", "main", "--choice", "next")
            agent.send_mail("ask", f"@{USER_ADDRESS}", f"{role.text} Only next has the new map.", *choices)
            agent.end_turn("I have asked you which branch to release.")
        case "rests":
            agent.end_turn(role.text)
            run_sot_tui("status", "idle")  # as if the user had seen the turn


def main() -> None:
    """Play the part that goes with the working folder, if there is one, and then wait for tasks."""
    session_ids = [value for option, value in pairwise(sys.argv) if option in {"--session-id", "--resume"}]
    session_id = session_ids[-1] if session_ids else ""
    agent = SimulatedClaude(Path(sys.argv[1]), session_id)
    agent.greet()
    run_sot_tui("join")  # a real agent's start hook does that
    is_author = Path.cwd().name == f"{demo_review.PROJECT}-wt-{demo_review.WORKTREE}"
    if is_author and "--resume" not in sys.argv:
        begin_review(agent)
    elif role := ROLES.get(Path.cwd().name):
        play_role(agent, role)
    while True:
        agent.wait_for_prompts(3600)


if __name__ == "__main__":
    tty.setcbreak(0)
    try:
        main()
    except KeyboardInterrupt, FileNotFoundError:  # the demo's folder is gone
        sys.exit(0)
