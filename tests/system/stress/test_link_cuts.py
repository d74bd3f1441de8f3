"""A link that is cut again and again while messages are offered over it: every answer agrees with the inbox.

A real hub, a real link, a process in the place of ssh that is killed at any moment. Filed is there once; refused is not
there; what may still be filed is there once or not at all (RES-04, RT2-04).
"""

import asyncio
import json
import os
import random
import signal
from collections import Counter
from contextlib import suppress
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from sot_tui.comm.home import CommHome
from tests.protocol.contract.test_daemon_sentences import boxes, home_at, live
from tests.support.control_client import request_like_script
from tests.support.in_process_daemon import daemon
from tests.support.polling import eventually
from tests.system.unit.engine.test_link import Kept, kept, put_in_the_place_of_ssh

pytestmark = [pytest.mark.mail, pytest.mark.stress]

AT_ONCE = 16
CUTS = 25
LAB = """\
hub = "atlas"
[host.atlas]
daemon = true
[host.lab]
daemon = true
frontend = true
"""


async def test_each_answer_to_an_offer_agrees_with_the_inbox_despite_repeated_link_cuts(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    boxes(LAB)
    put_in_the_place_of_ssh(comm_home.parent / "bin", monkeypatch)
    monkeypatch.setattr("sot_tui.client.links.STABLE_CONNECTION_SECS", 0.0)
    agents: Any = {"far-lab": live(host="lab")}
    hub = home_at(comm_home / "hub")
    lab = home_at(comm_home / "lab", **agents)
    answers: dict[str, str] = {}
    numbers = count()
    over = asyncio.Event()

    def filed() -> int:
        return list(answers.values()).count("filed")

    async def send(path: str) -> None:
        while not over.is_set():
            text = f"m{next(numbers)}"
            message = {"from": "web-atlas", "to": "far-lab", "text": text, "broadcast": False}
            said = await request_like_script(path, "comm.file", message)
            answers[text] = "filed" if said == {"ok": True} else said["error"]
            if _kind(answers[text]) == "refused":
                await asyncio.sleep(0.02)  # the link comes back meanwhile

    async def cut(link: Kept) -> None:
        dice = random.Random(7)
        pids = Path(f"{os.environ['SAID']}.pids")
        for number in range(CUTS):
            goes_on = partial(lambda before: link.link.status().up and filed() > before, number)
            await eventually(goes_on)
            await asyncio.sleep(dice.uniform(0.0, 0.06))
            for pid in pids.read_text().splitlines()[-1].split():
                with suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)
            await eventually(lambda: not link.link.status().up)
        over.set()

    async with daemon(hub) as one:
        monkeypatch.setenv("PEER", one.path)
        async with kept(lab, "lab") as link:
            await eventually(lambda: link.link.status().up)
            await asyncio.gather(cut(link), *(send(one.path) for _ in range(AT_ONCE)))
            await eventually(lambda: link.link.status().up)
            last = {"from": "a", "to": "far-lab", "text": "last", "broadcast": False}
            assert await request_like_script(one.path, "comm.file", last) == {"ok": True}
            await eventually(lambda: not link.link._filing)
    there = Counter(_texts(lab, "far-lab"))
    assert there.pop("last") == 1
    kinds = Counter(_kind(said) for said in answers.values())
    for text, said in answers.items():
        if _kind(said) == "filed":
            assert there[text] == 1, (text, said)
        elif _kind(said) == "unknown":
            assert there[text] <= 1, (text, said)
        else:
            assert there[text] == 0, (text, said)
    assert kinds["filed"] >= CUTS, kinds
    assert kinds["unknown"], kinds


def _kind(said: str) -> str:
    if said == "filed":
        return said
    if said == "the daemon on lab did not answer within 3s; @far-lab may still be filed":
        return "unknown"
    # The last two come on a machine that has more to do than it can.
    assert said in {
        "no linked box knows that handle: far-lab; not linked: lab",
        "the inbox lock for @far-lab was held for 2s — nothing was appended",
        "this daemon was busy for 1s — nothing was appended",
    }, said
    return "refused"


def _texts(home: CommHome, handle: str) -> list[str]:
    return [json.loads(line)["msg"] for line in Path(home.inbox_path(handle)).read_bytes().splitlines()]
