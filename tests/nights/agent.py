"""Stands in for Claude Code in a night. It plays its task's part of the scenario, and records what it really does.

Each turn that works adds one file, a piece. The first turn goes as the task's habit says, and any later prompt makes
the agent finish and fix its work. It runs the real hooks. It has no plugin, so its prompts are typed.
"""

import json
import os
import re
import select
import signal
import subprocess
import sys
import time
import tty
from pathlib import Path
from types import SimpleNamespace

from tests.nights import wall_clock
from tests.nights.history import History
from tests.planned import scripted_claude

ESC = "\033"
LIMIT_SECS = 2
ANSWER = "the older list"
"""The user's answer to a question by mail."""
DOUBTS = "Any doubts?"
"""Ends a prompt that a finished agent answers with a question, and without any work."""
_PASTE = re.compile(r"\033\[200~(.*?)\033\[201~", re.DOTALL)
_SERVER = "import socket, time; server = socket.create_server(('127.0.0.1', 0)); time.sleep(900)"
_MARKS = {"fails": "broken", "fails_in_a_pair": "pair", "is_flaky": "flaky"}
"""The endings of the files that the project's check reacts to."""
_DIALOG = " Bash command\n\n   make all\n\n Do you want to proceed?\n ❯ 1. Yes\n   2. No\n\n Esc to cancel"


class Interrupted(Exception):
    pass


class Agent(scripted_claude.Agent):
    def __init__(self):
        self.night = Path.home().parent
        wall_clock.install(self.night)
        super().__init__()
        self.history = History(self.night / "history.jsonl")
        self.name = Path.cwd().name.removeprefix("shop-wt-")
        tasks = json.loads((self.night / "scenario.json").read_text())["tasks"]
        self.task = SimpleNamespace(**next(task for task in tasks if task["name"] == self.name))

    def record(self, what, **fields):
        self.history.add(self.name, what, **fields)

    def recall(self, what):
        return [event for event in self.history.read() if event.who == self.name and event.what == what]

    def run(self):
        tty.setraw(0)
        for number in (signal.SIGHUP, signal.SIGTERM):
            signal.signal(number, self.exit)
        self.record("starts", pid=os.getpid(), files=list_files())
        self.hook("session-start", source="resume" if "--resume" in sys.argv else "startup")
        self.show(state="idle")
        keys = b""
        while data := os.read(0, 65536):
            keys += data
            text = "".join(_PASTE.findall(keys.decode(errors="replace")))
            typed = _PASTE.sub("", keys.decode(errors="replace"))
            if "\033[200~" in typed:  # the rest of a paste is still to come
                continue
            text += typed.replace(ESC, "").removesuffix("\r")
            if typed.endswith("\r"):
                keys = b""
                if text:
                    self.take_turn(text.strip())
            else:
                self.show_draft(text)

    def exit(self, *_):
        self.record("exits", pid=os.getpid())
        os._exit(0)

    def take_turn(self, prompt):
        with self.history.without_kills():
            self.record("hears", text=prompt)
            self.log("user", prompt)
        self.show(state="working")
        self.hook("prompt", prompt=prompt)
        try:
            self.answer(prompt)
        except Interrupted:
            self.record("ends", outcome="interrupted")
            self.log("user", "[Request interrupted by user]")
            self.show(state="idle")

    def answer(self, prompt):
        if (self.night / "logged-out").exists():
            self.fail("logged_out", "Please run /login · API Error: 401 OAuth token has expired")
            return
        self.pause(self.task.secs)
        ends = self.recall("ends")
        outcome = ends[-1].outcome if ends else ""
        is_mail = prompt.startswith("[sot-comm]")
        if is_mail:
            self.read_mail()
        if is_mail and outcome == "question":
            self.finish(outcome, "SITREP: Noted." if self.task.reports else "Noted.")
        elif "You have had mail from" in prompt and outcome == "done" and Path(f"{self.name}.uses").exists():
            self.finishes()  # it lacks only the other task's work
        elif is_mail and outcome == "question_by_mail" and not self.has_answer():
            self.finish(outcome, "I still wait for the user.")
        elif is_mail and outcome == "done":
            self.finish("done", "Noted.")
        elif prompt.endswith(DOUBTS) and outcome == "done":
            self.record("doubts")
            self.ask_question()
        elif not self.recall("plays"):
            self.record("plays", habit=self.task.habit)
            self.write_piece(is_first=True)
            getattr(self, self.task.habit)()
        else:
            self.catch_up(prompt)
            self.write_piece(is_first=False)
            self.finishes()

    # The habits

    def finishes(self):
        self.finish("done", "SITREP: All done.\n\nShall I commit?" if self.task.reports else "All done.")

    def asks(self):
        self.ask_question()

    def waits(self):
        self.finish("wait", "Half is done.\nSITREP-WAITING: for another task to name its field")

    def renames(self):
        self.leave_mark("renamed")
        self.writes()

    def writes(self):
        agents = json.loads((self.night / "comm/registry.json").read_text())["agents"]
        for address, entry in agents.items():
            if entry.get("root", "").endswith(f"-wt-{self.task.peer}"):
                self.send_note(address, to=self.task.peer)
        self.finishes()

    def writes_to_the_user(self):
        self.send_note("operator", to="user")
        self.finishes()

    def asks_by_mail(self):
        with self.history.without_kills():
            was_filed = self.run_command("ask", "@operator", "Which price list?")
        self.finish("question_by_mail" if was_filed else "done", "I have written to the user.")

    def send_note(self, address, to):
        note = f"note-{self.task.habit}-{self.name}"
        with self.history.without_kills():
            was_filed = "filed" in self.run_command("send", f"@{address}", note)
            self.record("files" if was_filed else "cannot_file", note=note, to=to)

    def leaves_a_command(self):
        command = [sys.executable, "-IS", "-c", _SERVER] if self.task.commits else ["sleep", "900"]
        null = subprocess.DEVNULL
        process = subprocess.Popen(command, stdin=null, stdout=null, stderr=null, start_new_session=True)
        self.record("leaves", pid=process.pid)
        self.finishes()

    def needs_permission(self):
        self.record("opens_dialog")
        signal.signal(signal.SIGWINCH, signal.SIG_IGN)  # or the input box would replace the dialog
        call = {"tool_name": "Bash", "tool_input": {"command": "make all"}}
        self.write_status("waiting", waitingFor="permission prompt")
        rule = "─" * os.get_terminal_size().columns
        report = "\033]7501;app=claude-code:state=blocked:kind=permission\a"
        os.write(1, f"\033[2J\033[H{rule}\n{_DIALOG}{report}".replace("\n", "\r\n").encode())
        hook = subprocess.Popen(["sot-tui", "hook", "ask"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        with hook.stdin:
            hook.stdin.write(self.encode_hook_input(hook_event_name="PermissionRequest", **call).encode())
        # A hook that has found no engine exits without an answer, and leaves the dialog to the keyboard.
        has_hook_answered = hook.stdout in select.select([0, hook.stdout], [], [])[0] and bool(hook.stdout.read())
        if not has_hook_answered and os.read(0, 64) == ESC.encode():
            raise Interrupted
        self.record("closes_dialog")
        self.show(state="working")
        if "mail" in self.hook("after-tool", **call):  # the Stop hook does not announce it again
            self.read_mail()
        hook.wait()
        self.finishes()

    def hangs(self):
        self.pause(None)

    def crashes(self):
        self.record("exits", pid=os.getpid(), has_crashed=True)
        os._exit(1)

    def meets_a_limit(self):
        self.fail("limit", "You've hit your session limit", quotaLimits={"resetsAt": int(time.time()) + LIMIT_SECS})

    def meets_an_expired_login(self):
        (self.night / "logged-out").touch()
        self.answer("")

    # The work

    def write_piece(self, *, is_first):
        if self.task.work == "changes_nothing":
            return
        with self.history.without_kills():
            piece = f"{self.name}-{len(self.recall('writes_piece')) + 1}.txt"
            Path(piece).write_text(f"{piece}\n")
            if is_first and self.task.work == "conflicts":
                Path("shared.txt").write_text(f"{self.name}\n")
            elif is_first and self.task.work in _MARKS:
                Path(f"{self.name}.{_MARKS[self.task.work]}").write_text(f"{self.name}\n")
            elif not is_first:
                for mark in (*Path().glob("*.broken"), *Path().glob("*.uses"), *Path().glob(f"{self.name}.pair")):
                    mark.unlink()
            self.record("writes_piece", piece=piece)
            if self.task.commits:
                self.commit(f"Write {piece}")

    def catch_up(self, prompt):
        """Run the merge or rebase that a prompt asks for."""
        if match := re.search(r"`git (merge|rebase) ([^`]+)`", prompt):
            with self.history.without_kills():
                self.commit(f"Save {self.name} {time.time()}")
                self.record("resolves", files=list_files(), method=match[1])
                if git(match[1], "-X", "ours", *match[2].split()).returncode:
                    git(match[1], "--abort")

    def commit(self, subject):
        git("add", "--all")
        if git("commit", "-m", subject).returncode == 0:
            self.record("commits", commit=git("rev-parse", "HEAD").stdout.strip(), subject=subject)

    def read_mail(self):
        with self.history.without_kills():
            mail = self.run_command("poll")
            self.record("reads", notes=re.findall(r"note-[\w-]+", mail), has_answer=ANSWER in mail)
        if renamers := re.findall(r"note-renames-(\w+)", mail):
            self.record("uses_new_name", renamer=renamers[0])
            self.leave_mark("uses")

    def leave_mark(self, ending):
        with self.history.without_kills():
            Path(f"{self.name}.{ending}").write_text(f"{self.name}\n")
            if self.task.commits:
                self.commit(f"Write {self.name}.{ending} {time.time()}")

    def has_answer(self):
        return any(event.has_answer for event in self.recall("reads"))

    def pause(self, secs):
        if select.select([0], [], [], secs)[0] and os.read(0, 64) == ESC.encode():
            raise Interrupted

    # The end of a turn

    def ask_question(self):
        ending = "\n`SITREP-QUESTION: I need to know which stays`" if self.task.reports else " Should I remove both?"
        self.finish("question", f"There are two price lists.{ending}")

    def finish(self, outcome, answer):
        with self.history.without_kills():
            self.record("ends", outcome=outcome, files=list_files())
            self.log("assistant", answer, stop_reason="end_turn")
        is_held = False
        while "mail" in self.hook("stop-gently", last_assistant_message=answer, stop_hook_active=is_held):
            self.read_mail()
            is_held = True
        if outcome == "question_by_mail" and self.has_answer():
            self.finishes()
        else:
            self.show(state="done")

    def fail(self, outcome, error, **fields):
        with self.history.without_kills():
            self.record("ends", outcome=outcome)
            self.log("assistant", error, {"isApiErrorMessage": True, **fields})
        self.hook("failure", last_assistant_message=error)
        self.show(state="error")

    def hook(self, event, **fields):
        return self.run_command("hook", event, stdin_text=self.encode_hook_input(**fields))

    def encode_hook_input(self, **fields):
        transcript = str(self.folder / self.transcript_name)
        return json.dumps({"session_id": self.id, "cwd": os.getcwd(), "transcript_path": transcript, **fields})

    def run_command(self, *words, stdin_text=""):
        return subprocess.run(["sot-tui", *words], input=stdin_text, capture_output=True, text=True, check=False).stdout


def git(*words):
    return subprocess.run(["git", *words], stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)


def list_files(folder="."):
    return sorted(name for name in os.listdir(folder) if name != ".git")
