"""Stands in for Claude Code in a planned task. Each turn runs `sh ~/job NAME`, and answers with what that prints.

NAME is the task's short name. The agent runs the real hooks, keeps a conversation, and logs each prompt in `~/heard`.
"""

import json
import os
import subprocess
import sys
import tty
from pathlib import Path

from tests.planned import scripted_claude


class TaskAgent(scripted_claude.Agent):
    def run(self):
        tty.setraw(0)
        self.run_hook("session-start", source="resume" if "--resume" in sys.argv else "startup")
        self.show(state="idle")
        text = ""
        while keys := os.read(0, 65536).decode():
            text += keys.replace("\033[200~", "").replace("\033[201~", "")
            if keys.endswith("\r"):
                self.take_turn(text.strip())
                text = ""
            else:
                self.show_draft(text)

    def take_turn(self, text):
        folder = Path.cwd().name
        with (Path.home() / "heard").open("a") as heard:
            print(json.dumps([folder, text]), file=heard)
        self.log("user", text)
        self.show(state="working")
        self.run_hook("prompt", prompt=text)
        job = ["sh", Path.home() / "job", folder.removeprefix("shop-wt-")]
        answer = subprocess.check_output(job, stdin=subprocess.DEVNULL, text=True).strip()
        self.log("assistant", answer, stop_reason="end_turn")
        self.run_hook("stop-gently", last_assistant_message=answer)
        self.show(state="done")

    def run_hook(self, event, **fields):
        transcript = str(self.folder / self.transcript_name)
        payload = {"session_id": self.id, "cwd": os.getcwd(), "transcript_path": transcript, **fields}
        subprocess.run(["sot-tui", "hook", event], input=json.dumps(payload).encode(), capture_output=True, check=False)


def main():
    TaskAgent().run()
