"""Runs a remote command, and breaks the link at the step that the file `cut` counts down to.

A step is a request to the daemon, or any other command as a whole, such as git's. `request` breaks the link before
the step arrives, and `reply` after it has had its effect. Only the steps that contain the file's text are counted.
"""

import fcntl
import os
import subprocess
import sys
import threading
from pathlib import Path


def take_step(folder, step):
    """Return the side that this step loses, or ""."""
    with (folder / "cut.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "cut").exists():
            return ""
        steps, side, text = (folder / "cut").read_text().split(" ", 2)
        if text not in step:
            return ""
        if int(steps) > 1:
            (folder / "cut").write_text(f"{int(steps) - 1} {side} {text}")
            return ""
        (folder / "cut").unlink()
        return side


def relay_to_daemon(folder, command):
    server = subprocess.Popen(["sh", "-c", command], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    side = ""

    def forward_replies():
        for line in server.stdout:
            if side and b'"op":"tui.do"' in line:
                break
            os.write(1, line)
        os._exit(255)

    threading.Thread(target=forward_replies).start()
    for line in sys.stdin.buffer:
        if b'"tui.do"' in line:
            side = take_step(folder, line.decode())
            if side == "request":
                break
        server.stdin.write(line)
        server.stdin.flush()
    os._exit(255)


def main(folder, command):
    if command.endswith("machine serve"):
        relay_to_daemon(folder, command)
    side = take_step(folder, command)
    code = 255 if side == "request" else subprocess.call(["sh", "-c", command])
    sys.exit(255 if side else code)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
