"""An agent that reads its keys late and draws late, by a seed. It logs to `agent.log` in its folder.

Ctrl+U empties its field, and Ctrl+X fetches a draft from an editor with a window of its own. Now and then it takes the
Enter after a paste for a line break.
"""

import json
import os
import random
import re
import select
import termios
import time
import tty
from pathlib import Path

DELAYS = (0, 0, 0, 0.3, 1, 3, 7)
KEYS = re.compile(r"(?s)\x1b\[200~(.*?)\x1b\[201~|(.)")


def log(**event):
    with Path("agent.log").open("a") as file:
        print(json.dumps(event), file=file)


class Agent:
    def __init__(self):
        self.chance = random.Random(Path.cwd().name)
        self.line_mode = termios.tcgetattr(0)
        self.line_mode[3] &= ~termios.ECHO
        self.field = ""
        self.turns = 0
        self.follows_paste = False

    def draw(self, title="ready"):
        rule = "─" * os.get_terminal_size().columns
        text = self.field.replace("\n", "\r\n  ")
        screen = f"{self.turns} turns\r\n{rule}\r\n> {text}\x1b7\r\n{rule}\x1b8"
        os.write(1, f"\x1b[?2004h\x1b]0;{title}\a\x1b[H\x1b[J{screen}".encode())

    def submit(self):
        log(submitted=self.field.strip())
        if "[sot-comm]" in self.field:
            home = Path(os.environ["SOT_COMM_HOME"])
            name = os.environ["SOT_COMM_NAME"]
            count = (home / f"inbox/{name}.jsonl").read_text().count("\n")
            (home / f"read/{name}.cursor").write_text(str(count))
        self.field = ""
        self.turns += 1
        time.sleep(self.chance.choice(DELAYS))
        self.draw("busy")
        time.sleep(0.5)

    def edit(self):
        termios.tcsetattr(0, termios.TCSANOW, self.line_mode)
        time.sleep(self.chance.uniform(2, 12))
        self.field += Path("edited").read_text()
        tty.setraw(0, termios.TCSANOW)
        self.draw()

    def take(self, pasted, key):
        if pasted:
            log(pasted=pasted, behind=self.field)
            self.field += pasted.replace("\r", "\n")
        elif key == "\r" and self.follows_paste and self.chance.random() < 0.2:
            self.field += "\n"
        elif key == "\r":
            self.submit()
        elif key == "\x15":
            self.field = ""
        elif key == "\x18":
            self.edit()
        else:
            self.field += key
        self.follows_paste = bool(pasted)

    def run(self):
        tty.setraw(0)
        os.set_blocking(0, False)
        self.draw()
        while True:
            select.select([0], [], [])
            time.sleep(self.chance.choice(DELAYS))
            try:
                data = os.read(0, 4096).decode()
            except BlockingIOError:
                continue
            for pasted, key in KEYS.findall(data):
                self.take(pasted, key)
            time.sleep(self.chance.choice(DELAYS))
            self.draw()


if __name__ == "__main__":
    Agent().run()
