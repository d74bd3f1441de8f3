"""Runs a remote command and breaks the link at the first `tui.do`, in the way that the file `fault` names.

`request` loses the command, and `reply` loses its reply. If the file `stay-down` exists, the machine stays unreachable.
"""

import os
import subprocess
import sys
import threading
from pathlib import Path


def main(folder, command):
    server = subprocess.Popen(["sh", "-c", command], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    fault = ""

    def break_link():
        if (folder / "stay-down").exists():
            (folder / "down").touch()
        os._exit(255)

    def forward_replies():
        for line in server.stdout:
            if fault and b'"op":"tui.do"' in line:
                break_link()
            os.write(1, line)
        os._exit(255)

    threading.Thread(target=forward_replies).start()
    for line in sys.stdin.buffer:
        if b'"once"' in line and (folder / "fault").exists():
            fault = (folder / "fault").read_text()
            (folder / "fault").unlink()
            if fault == "request":
                break_link()
        server.stdin.write(line)
        server.stdin.flush()
    os._exit(255)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
