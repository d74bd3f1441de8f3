"""A stand-in for ssh that runs the remote command on this computer, and delays both directions of its traffic.

Usage: `slow_ssh.py FOLDER [OPTION ...] HOST COMMAND`. The command gets the environment in `FOLDER/HOST/environ.json`.
All traffic is appended to `FOLDER/HOST/traffic`, so that file's size is the byte count. For a host without a folder,
it hangs until its input is closed.
"""

import json
import os
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from queue import SimpleQueue
from threading import Thread
from typing import IO

DELAY_MS = 50
"""The delay in each direction."""
ENVIRON_FILE = "environ.json"
TRAFFIC_FILE = "traffic"
_CHUNK = 1 << 16


def main() -> int:
    """Relay one session, and return the remote command's exit code."""
    folder = Path(sys.argv[1], sys.argv[-2])
    command = sys.argv[-1]
    if not folder.exists():
        sys.stdin.buffer.read()
        return 255
    environ = json.loads((folder / ENVIRON_FILE).read_text())
    pipe = subprocess.PIPE
    with (
        (folder / TRAFFIC_FILE).open("ab", buffering=0) as traffic,
        subprocess.Popen(command, shell=True, env=environ, cwd=environ["HOME"], stdin=pipe, stdout=pipe) as remote,
    ):
        assert remote.stdin is not None
        assert remote.stdout is not None
        Thread(target=_relay_with_delay, args=(sys.stdin.fileno(), remote.stdin, traffic), daemon=True).start()
        _relay_with_delay(remote.stdout.fileno(), sys.stdout.buffer, traffic)
    return remote.returncode


def _relay_with_delay(source: int, target: IO[bytes], traffic: IO[bytes]) -> None:
    """Copy until the source ends. Reading goes on while a chunk waits, so the delays of chunks do not add up."""
    in_flight: SimpleQueue[tuple[float, bytes]] = SimpleQueue()

    def receive() -> None:
        while chunk := os.read(source, _CHUNK):
            in_flight.put((time.monotonic() + DELAY_MS / 1000, chunk))
            traffic.write(chunk)
        in_flight.put((0.0, b""))

    Thread(target=receive, daemon=True).start()
    with suppress(BrokenPipeError), target:
        for due, chunk in iter(in_flight.get, (0.0, b"")):
            time.sleep(max(0.0, due - time.monotonic()))
            target.write(chunk)
            target.flush()


if __name__ == "__main__":
    sys.exit(main())
