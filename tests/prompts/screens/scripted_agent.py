"""An agent with pi's input box. It logs each prompt to PROMPTS, and works for as long as the file BUSY exists.

usage: scripted_agent.py PROMPTS BUSY
"""

import json
import os
import re
import select
import sys
import tty

log, busy_file = sys.argv[1:3]
tty.setraw(0)
typed = b""
drawn = None
while True:
    state = "working" if os.path.exists(busy_file) else "idle"
    columns = os.get_terminal_size().columns
    text = re.sub(rb"\x1b\[20[01]~", b"", typed).decode(errors="ignore").replace("\r", "\n")
    if typed.endswith(b"\x1b[201~\r"):
        with open(log, "a") as file:
            print(json.dumps(text.strip()), file=file)
        typed = b""
        text = ""
    if drawn != (state, text, columns):
        drawn = (state, text, columns)
        border = "─" * columns
        line = text.replace("\n", " ")[2 - columns :]
        screen = f"\x1b]7501;state={state}\x1b\\\x1b[?2004h\x1b[H\x1b[2J{border}\x1b[3;1H{border}\x1b[2;1H{line}"
        os.write(1, screen.encode())
    if select.select([0], [], [], 0.05)[0]:
        typed += os.read(0, 65536) or sys.exit()
