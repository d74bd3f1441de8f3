"""From a tap on a push button to the answer in the asker's inbox, and what listening for taps costs meanwhile."""

from __future__ import annotations

import importlib
import subprocess
import time
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING

from bench.shared.measure import Figure, needs
from bench.verbs import COMMAND, prepare, run
from sot_tui.notify.phone.listener import PhoneTapListener
from sot_tui.notify.settings import PushTarget

if TYPE_CHECKING:
    from collections.abc import Iterator

_IDLE_SECS = 2.0


def figures(folder: Path) -> Iterator[Figure]:
    """Yield two figures, with a real daemon and the tests' ntfy server."""
    needs("/proc/self/schedstat")
    ntfy, here, rounds = importlib.import_module("tests.asking.ntfy_server"), folder / "project", count()
    with ntfy.serving() as server:
        environ = {**prepare(folder), "STEWARD_NTFY_URL": server.url, "XDG_RUNTIME_DIR": str(folder / "run")}
        (folder / "run").mkdir(0o700)
        phone, inbox = ntfy.Phone(server.url), folder / "comm/inbox/asker.jsonl"
        run(environ, here, "join", "--name", "asker")
        inbox.touch()

        def tap() -> float:
            run(environ, here, "ask", "@operator", words := f"round {next(rounds)}?", "--choice", "yes")
            push, size, began = phone.gets(words), inbox.stat().st_size, time.perf_counter()
            phone.tap(push, "yes")
            while inbox.stat().st_size == size:
                time.sleep(0.001)
            return time.perf_counter() - began

        run(environ, here, "notify", "answers", "on")
        with subprocess.Popen([Path(COMMAND).with_name("sotd"), "run"], env=environ, stderr=subprocess.DEVNULL) as sotd:
            try:
                ntfy.until(lambda: "operator-" in (folder / "comm/registry.json").read_text())
                ntfy.until(lambda: list(folder.glob("run/sot/**/*.sock")))
                yield Figure("push button, tap to answer", tap, None, 1, "<= 2000 ms")
            finally:
                sotd.terminate()
        listener = PhoneTapListener(PushTarget(server.url, ""), lambda *_: None, lambda _: None)
        listener.start()
        yield Figure("listening for taps, of a core", lambda: _share(listener), None, 1, "<= 0.01 %", rounds=3)
        listener.stop()


def _share(listener: PhoneTapListener) -> float:
    taken = Path(f"/proc/self/task/{listener.native_id}/schedstat")
    before = int(taken.read_text().split()[0])
    time.sleep(_IDLE_SECS)
    return (int(taken.read_text().split()[0]) - before) / 1e9 / _IDLE_SECS
