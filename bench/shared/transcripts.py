"""Generates Claude Code and Codex transcripts from recorded ones.

`python -m bench.shared.transcripts HOME [COUNT]` fills a folder with 20,000 of them, 2.4 GB.
"""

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

RECORDINGS_FOLDER = Path(__file__).parents[2] / "tests" / "data" / "conversations"
COMMON_WORD = "everywhere"
RARE_WORD = "Sometimes"
OLDEST_WORD = "zebrafish"
"""Words that `write_many_transcripts` puts into every conversation, every hundredth, and the oldest."""
_PADDING = "These instructions tell the agent how to use its tools, and nobody said them. "


@cache
def _load_template(agent: str) -> list[str]:
    """Return an agent's recorded transcript, split so that the placeholders are at the odd indexes."""
    text = next(RECORDINGS_FOLDER.glob(f"{agent}-*.jsonl")).read_text(encoding="utf-8")
    text = re.sub(r"PAD(\d+)", lambda pad: (_PADDING * (int(pad[1]) // 70 + 1))[: int(pad[1])], text)
    text = re.sub(r'(?<="timestamp":")[^"]+', "STAMP", text)
    return re.split(r"(ASKED|SECOND|ANSWERED|MAILED|NAMED|SESSION|FOLDER|BRANCH|STAMP)", text)


def write_transcript(home: Path, agent: str, folder: Path | str, prompt: str, at: float = 1.7e9, **fields: str) -> Path:
    """Write a conversation that starts at time `at`, with one record a second, and return its path."""
    fields = {"session": str(uuid.uuid4()), "folder": str(folder), "asked": prompt, "branch": "main", **fields}
    values = {key.upper(): json.dumps(value, ensure_ascii=False)[1:-1] for key, value in fields.items()}
    timestamps = (time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(second)) for second in itertools.count(int(at)))
    pieces = list(_load_template(agent))
    pieces[1::2] = [next(timestamps) if key == "STAMP" else values.get(key, key.title()) for key in pieces[1::2]]
    if agent == "claude":
        prefix = f".claude/projects/{re.sub(r'[^A-Za-z0-9]', '-', str(folder))}/"
    else:
        prefix = time.strftime(".codex/sessions/%Y/%m/%d/rollout-%Y-%m-%dT%H-%M-%S-", time.gmtime(at))
    path = home / f"{prefix}{fields['session']}.jsonl"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(pieces), encoding="utf-8")
    os.utime(path, (at + 60, at + 60))
    return path


def write_many_transcripts(home: Path, count: int = 20_000) -> None:
    """Write a year of conversations in 200 projects. The words are random, with realistic (Zipf) frequencies."""
    rng = random.Random(1)
    words = ["".join(rng.choices("etaoinshrdlcumwfgyp", k=rng.randint(3, 10))) for _ in range(30_000)]
    weights = list(itertools.accumulate(1 / rank for rank in range(1, len(words) + 1)))
    for number in range(count):
        prompt, second, answer = (" ".join(rng.choices(words, cum_weights=weights, k=k)) for k in (30, 20, 120))
        second += f" {COMMON_WORD}" + f" {RARE_WORD}" * (number % 100 == 50) + f" {OLDEST_WORD}" * (number == count - 1)
        agent = ("claude", "codex")[number % 2]
        at = time.time() - 100 - number * 1500
        write_transcript(home, agent, f"/src/project{number // 2 % 200}", prompt, at, second=second, answered=answer)


if __name__ == "__main__":
    write_many_transcripts(Path(sys.argv[1]), *map(int, sys.argv[2:]))
