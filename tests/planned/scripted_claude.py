"""Stands in for Claude Code: runs each prompt as a shell command, heeds Esc, and keeps a session file and a log."""

import json
import os
import re
import select
import signal
import subprocess
import sys
import time
import tty
from datetime import UTC, datetime
from pathlib import Path


class Agent:
    def __init__(self):
        self.id = next(value for value in sys.argv if re.fullmatch(r"[0-9a-f-]{36}", value))
        self.began = time.time()
        self.folder = Path.home() / ".claude"
        self.transcript_name = f"projects/{re.sub(r'[^A-Za-z0-9]', '-', os.getcwd())}/{self.id}.jsonl"

    def open(self, name, mode):
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        return (self.folder / name).open(mode)

    def show(self, text="", state=""):
        signal.signal(signal.SIGWINCH, lambda *_: self.show(text))
        rule = "─" * os.get_terminal_size().columns
        report = state and f"\033]7501;app=claude-code:state={state}\a"
        os.write(1, f"\033[?2004h\033[2J\033[H{rule}\033[3;1H{rule}\033[2;1H❯\u00a0{text}{report}".encode())
        if state:
            self.write_status("busy" if state == "working" else "idle")

    def show_draft(self, text):
        self.show(text if text.isprintable() and len(text) < 70 else "[Pasted text #1]")

    def write_status(self, status, **more):
        session = {"sessionId": self.id, "cwd": os.getcwd(), "startedAt": self.began * 1000}
        with self.open(f"sessions/{os.getpid()}.json", "w") as file:
            json.dump({**session, "status": status, "statusUpdatedAt": time.time() * 1000, **more}, file)

    def log(self, role, text, record_fields=(), **more):
        message = {"role": role, "content": [{"type": "text", "text": text}], **more}
        now = datetime.fromtimestamp(time.time(), UTC)  # a night can set this clock
        record = {"type": role, "timestamp": now.isoformat(), "cwd": os.getcwd(), "message": message}
        with self.open(self.transcript_name, "a") as file:
            print(json.dumps(record | dict(record_fields), separators=(",", ":")), file=file)

    def take_turn(self, text):
        with open(Path.home() / "heard", "a") as heard:
            print(json.dumps(text), file=heard)
        self.log("user", text)
        self.show(state="working")
        null = subprocess.DEVNULL
        line = text.rpartition("Please run: ")[2]  # as a trial asks
        command = subprocess.Popen(["sh", "-c", line], stdin=null, stdout=null, stderr=null, process_group=0)
        while command.poll() is None:
            if select.select([0], [], [], 0.05)[0] and os.read(0, 64) == b"\x1b":
                os.killpg(command.pid, signal.SIGKILL)
                command.wait()
                self.log("user", "[Request interrupted by user]")
                self.show(state="idle")
                self.go_on_unasked()
                return
        answer = Path.home() / "answer"
        self.log("assistant", answer.read_text() if answer.exists() else "All done.", stop_reason="end_turn")
        self.show(state="done")

    def go_on_unasked(self):
        file = Path.home() / "next"
        if file.exists():
            text = file.read_text().strip()
            file.unlink()
            time.sleep(2)
            self.take_turn(text)

    def run(self):
        tty.setraw(0)
        self.show(state="idle")
        text = ""
        while keys := os.read(0, 65536).decode():
            if keys == "\r":
                self.take_turn(text)
                text = ""
            else:
                text += keys.replace("\033[200~", "").replace("\033[201~", "")
                self.show_draft(text)


if __name__ == "__main__":
    Agent().run()
