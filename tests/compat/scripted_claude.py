"""A program with Claude Code's input box. It logs each prompt in `~/heard`, and runs those that start with `run: `."""

import json
import os
import re
import signal
import subprocess
import tty
from pathlib import Path


def show(text, state=""):
    signal.signal(signal.SIGWINCH, lambda *_: show(text))
    rule = "─" * os.get_terminal_size().columns
    line = re.sub(r"/\S+\.png", "[Image #1]", text)
    if len(line) > 60 or "\n" in line:
        line = "[Pasted text #1]"
    report = state and f"\033]7501;app=claude-code:state={state}\a"
    os.write(1, f"\033[?2004h\033[2J\033[H{rule}\033[3;1H{rule}\033[2;1H❯\u00a0{line}{report}".encode())


def main():
    tty.setraw(0)
    text = ""
    show(text, "idle")
    while keys := os.read(0, 65536).decode():
        if keys != "\r":
            text += keys.replace("\033[200~", "").replace("\033[201~", "").replace("\r", "\n")
            show(text)
            continue
        with (Path.home() / "heard").open("a") as heard:
            print(json.dumps([Path.cwd().name, text]), file=heard)
        show("", "working")
        if text.startswith("run: "):
            subprocess.run(text.removeprefix("run: "), shell=True, capture_output=True, check=False)
        text = ""
        show(text, "done")


if __name__ == "__main__":
    main()
