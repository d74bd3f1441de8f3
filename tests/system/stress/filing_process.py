"""One process of the mail stress test: writes numbered messages, polls, writes the hub's record, or sends one message.

It uses the product as an agent's session does. Results go to a journal line by line, so that they survive `kill -9`.
The checker in test_filing.py reads the journals and inboxes, and shares no code with this program.
"""

import hashlib
import os
import random
import signal
import sys
import time
from pathlib import Path

from sot_tui.base.disk import Disk
from sot_tui.client import routes
from sot_tui.comm import frames, inbox, mounts
from sot_tui.comm.home import CommHome
from tests.support.mailbox import MachineWithId

INBOX_COUNT = 8
ALPHABET = 'abcdefghij klmnop\n\t"\\{}[]é🚢\x1b\x7f'
LARGE_EVERY = 60
DEATH_EVERY = 90
"""On average, one message in LARGE_EVERY is large, and one write in DEATH_EVERY kills the writer midway."""


class DiskThatDiesMidWrite(Disk):
    """The real disk. When `armed`, it kills this process partway through the next write."""

    armed = False

    def write(self, descriptor: int, data: bytes) -> None:
        if self.armed:
            os.write(descriptor, data[: random.randrange(1, len(data))])
            os.kill(os.getpid(), signal.SIGKILL)
        super().write(descriptor, data)


def writer(folder: str, journal: str, name: str, first: int, last: int) -> None:
    """Send the messages numbered `first` to `last - 1`, journaling each attempt before it and its result after it."""
    disk = DiskThatDiesMidWrite()
    home = CommHome(folder, disk, procs=MachineWithId())
    journal_file = os.open(journal, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
    for number in range(first, last):
        payload = "".join(random.choices(ALPHABET, k=random.randrange(300)))
        if not random.randrange(LARGE_EVERY):
            payload *= 1000
        encoded = payload.encode()
        handle = f"box{random.randrange(INBOX_COUNT)}"
        key = f"{name}-{number}"
        body = f"<<{key} {hashlib.sha256(encoded).hexdigest()} {len(encoded)} {payload}>>"
        os.write(journal_file, f"try {number}\n".encode())
        disk.armed = not random.randrange(DEATH_EVERY)
        sent = routes.send_message(home, name, "stress", handle, body)
        answer = "filed" if isinstance(sent, routes.SendSuccess) else "failed"
        os.write(journal_file, f"{answer} {key} {handle} {'cut' if sent.note else '-'}\n".encode())
        if answer == "failed" and "was held for" not in sent.message:
            sys.exit(sent.message)


def poller(folder: str, shown: str, stop: str, handles: list[str]) -> None:
    """Output each inbox's new messages and advance its cursor, until `stop` exists and a full pass finds none."""
    home = CommHome(folder, procs=MachineWithId())
    out = {handle: os.open(f"{shown}.{handle}", os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600) for handle in handles}
    while True:
        stopping = Path(stop).exists()
        quiet = True
        for handle in handles:
            batch = inbox.read_unread_batch(home, handle)
            if not isinstance(batch, inbox.UnreadMessageBatch):
                quiet = False
                continue
            if batch.note or batch.warning:
                sys.exit(batch.note or batch.warning)
            for line in batch.lines:
                text = frames.format_message_for_poll(line)
                os.write(out[handle], text if text is not None else b"(skipped)\n")
                quiet = False
            moved = inbox.save_read_position(home, handle, batch)
            if isinstance(moved, inbox.ReadPositionNotSaved):
                sys.exit(moved.message)
        if stopping and quiet:
            return
        if quiet:
            time.sleep(0.005)  # leaves the cores to the writers


if __name__ == "__main__":
    kind, *words = sys.argv[1:]
    if kind == "writer":
        writer(words[0], words[1], words[2], int(words[3]), int(words[4]))
    elif kind == "poller":
        poller(words[0], words[1], words[2], words[3:])
    elif kind == "record":
        mounts.write_lock_manager_file_if_hub(CommHome(words[0], procs=MachineWithId()), named_hub=True)
    else:
        outcome = routes.send_message(CommHome(words[0], procs=MachineWithId()), "w99", "stress", words[1], words[2])
        sys.stdout.write(f"{outcome.message}|{outcome.note}")
