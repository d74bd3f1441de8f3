"""Searching conversations, with and without the index, compared with grep.

It uses 1,500 conversations. The targets are meant for `CONVERSATIONS=20000`, which takes minutes.
"""

import os
import subprocess
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from bench.shared import transcripts
from bench.shared.measure import Figure
from bench.verbs import COMMAND


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the time to the first hit and to the last, for a word that only the oldest conversation has."""
    count = int(os.environ.get("CONVERSATIONS", "1500"))
    transcripts.write_many_transcripts(folder, count)
    plain, indexed = ({"HOME": str(folder), "XDG_STATE_HOME": state} for state in (os.devnull, f"{folder}/state"))
    subprocess.run([COMMAND, "find", "--index"], env=indexed, capture_output=True, check=True)
    word = transcripts.OLDEST_WORD
    grep = partial(_time_command, ["grep", "-rilF", word, f"{folder}/.claude", f"{folder}/.codex"], {})
    for variant, environ in (("no index yet", plain), ("indexed", indexed)):
        name = f"find in {count:,} conversations, {variant}"
        ours = partial(_time_command, [COMMAND, "find", word], environ)
        yield Figure(f"{name}: first hit", partial(ours, read_all=False), None, 1, "<= 300 ms", rounds=3)
        yield Figure(f"{name}: all", ours, grep, 1, "<= 3000 ms", rounds=3, peer="grep -ril")


def _time_command(command: list[str], environ: dict[str, str], *, read_all: bool = True) -> float:
    began = time.perf_counter()
    with subprocess.Popen(command, env=environ, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        assert process.stdout.read(-1 if read_all else 1)
        return time.perf_counter() - began
