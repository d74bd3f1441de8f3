"""Conversations in both agents' formats, made from the recorded ones.

`python -m bench.shared.transcripts HOME [COUNT]` fills a folder with 20,000 of them, 2.4 GB.
"""

from __future__ import annotations

import itertools
import json
import os
import random
import re
import sys
import time
import uuid
from functools import cache
from pathlib import Path

RECORDED = Path(__file__).parents[2] / "tests" / "data" / "conversations"
EVERY, SOME, OLDEST = "everywhere", "Sometimes", "zebrafish"
"""Words that `fill` puts into every conversation, every hundredth, and the oldest."""
_PADDING = "These instructions tell the agent how to use its tools, and nobody said them. "


@cache
def _pieces(agent: str) -> list[str]:
    text = next(RECORDED.glob(f"{agent}-*.jsonl")).read_text(encoding="utf-8")
    text = re.sub(r"PAD(\d+)", lambda pad: (_PADDING * (int(pad[1]) // 70 + 1))[: int(pad[1])], text)
    text = re.sub(r'(?<="timestamp":")[^"]+', "STAMP", text)
    return re.split(r"(ASKED|SECOND|ANSWERED|MAILED|NAMED|SESSION|FOLDER|BRANCH|STAMP)", text)


def write(home: Path, agent: str, folder: Path | str, asked: str, at: float = 1.7e9, **said: str) -> Path:
    """Write one conversation that begins at a moment, with a record each second; return its file."""
    said = {"session": str(uuid.uuid4()), "folder": str(folder), "asked": asked, "branch": "main", **said}
    values = {key.upper(): json.dumps(value, ensure_ascii=False)[1:-1] for key, value in said.items()}
    stamps = (time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(second)) for second in itertools.count(int(at)))
    pieces = list(_pieces(agent))
    pieces[1::2] = [next(stamps) if key == "STAMP" else values.get(key, key.title()) for key in pieces[1::2]]
    if agent == "claude":
        begin = f".claude/projects/{re.sub(r'[^A-Za-z0-9]', '-', str(folder))}/"
    else:
        begin = time.strftime(".codex/sessions/%Y/%m/%d/rollout-%Y-%m-%dT%H-%M-%S-", time.gmtime(at))
    path = home / f"{begin}{said['session']}.jsonl"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(pieces), encoding="utf-8")
    os.utime(path, (at + 60, at + 60))
    return path


def fill(home: Path, count: int = 20_000) -> None:
    """Write a year of conversations in 200 projects, of made-up words that are as unevenly used as real ones."""
    chance = random.Random(1)
    words = ["".join(chance.choices("etaoinshrdlcumwfgyp", k=chance.randint(3, 10))) for _ in range(30_000)]
    weights = list(itertools.accumulate(1 / rank for rank in range(1, len(words) + 1)))
    for number in range(count):
        asked, second, answer = (" ".join(chance.choices(words, cum_weights=weights, k=k)) for k in (30, 20, 120))
        second += f" {EVERY}" + f" {SOME}" * (number % 100 == 50) + f" {OLDEST}" * (number == count - 1)
        agent, at = ("claude", "codex")[number % 2], time.time() - 100 - number * 1500
        write(home, agent, f"/src/project{number // 2 % 200}", asked, at, second=second, answered=answer)


if __name__ == "__main__":
    fill(Path(sys.argv[1]), *map(int, sys.argv[2:]))
