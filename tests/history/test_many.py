"""A year of conversations and one huge file: every hit, in bounded memory. `bench/find.py` takes the times."""

import json
import subprocess
import sys

import pytest

from bench.shared import transcripts
from tests.support.e2e.cli_sandbox import COMMAND

pytestmark = [pytest.mark.bytes, pytest.mark.torture, pytest.mark.timeout(1800)]
_PEAK = "import os, sys; print(os.wait4(os.spawnv(os.P_NOWAIT, sys.argv[1], sys.argv[1:]), 0)[2][2], file=sys.stderr)"
"""A child of the tests' own process would begin with its peak."""


def find(*words):
    ran = subprocess.run([sys.executable, "-c", _PEAK, COMMAND, "find", *words], capture_output=True, check=True)
    assert int(ran.stderr) < (100e6 if sys.platform == "darwin" else 100e3)
    return ran.stdout


def test_find_searches_all_of_twenty_thousand_conversations_and_writes_only_the_index(home):
    transcripts.write_many_transcripts(home)
    huge = transcripts.write_transcript(home, "claude", "/p", "x")
    turns = huge.read_bytes()
    with huge.open("ab") as file:
        file.writelines([turns] * 3000 + [turns.replace(b"Second", transcripts.RARE_WORD.encode())])
    before = {path: path.stat().st_ctime_ns for path in home.rglob("*")}
    without_index = find(transcripts.RARE_WORD, "--json")
    find("--index")
    assert find(transcripts.RARE_WORD, "--json") == without_index
    for word, count in ((transcripts.OLDEST_WORD, 1), (transcripts.RARE_WORD, 201), (transcripts.COMMON_WORD, 20_000)):
        times = [hit["updated"] for hit in json.loads(find(word, "--json"))["hits"]]
        assert (len(times), times) == (count, sorted(times, reverse=True))
    assert {path: path.stat().st_ctime_ns for path in home.rglob("*")} == before
    assert sorted(path.name for path in home.parent.iterdir() if any(path.iterdir())) == ["home", "state"]
