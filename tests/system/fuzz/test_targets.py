"""Any bytes at any reader: whole inputs with pieces put into them, for each reader of the table."""

import subprocess
import sys
import time

import pytest
from hypothesis import given, settings, strategies as st

from tests.system.fuzz.targets import SPECIAL_TOKENS, TARGETS

pytestmark = pytest.mark.bytes

SEED_SECS = 3.0
"""Of the processor, for one seed; each takes some hundredths."""

changes = st.lists(
    st.tuples(st.integers(0, 2000), st.integers(0, 9), st.sampled_from(SPECIAL_TOKENS) | st.binary(max_size=9)),
    max_size=5,
)


def changed(data: bytes, changes: list[tuple[int, int, bytes]]) -> bytes:
    """Return the data with some of it replaced: at each place so many bytes by a piece."""
    for place, count, piece in changes:
        at = place % (len(data) + 1)
        data = data[:at] + piece + data[at + count :]
    return data


@pytest.mark.parametrize("name", TARGETS)
@pytest.mark.parametrize("examples", [30, pytest.param(20_000, marks=[pytest.mark.torture, pytest.mark.timeout(3600)])])
def test_reader_keeps_its_guarantees_for_any_bytes(name: str, examples: int) -> None:
    target = TARGETS[name]
    for seed in target.seeds:
        began = time.process_time()
        target.check(seed)
        assert time.process_time() - began < SEED_SECS, seed[:100]

    @settings(max_examples=examples)
    @given(st.builds(changed, st.sampled_from((b"", *target.seeds)), changes))
    def keeps(data: bytes) -> None:
        target.check(data)

    keeps()


@pytest.mark.torture
@pytest.mark.parametrize("name", TARGETS)
def test_reader_keeps_its_guarantees_under_a_minute_of_coverage_guided_fuzzing(name: str) -> None:
    pytest.importorskip("atheris", reason="the fuzzer (`pip install --group fuzz`) is not installed")
    ran = subprocess.run([sys.executable, "-m", "tests.system.fuzz", name], capture_output=True, text=True, check=False)
    assert ran.returncode == 0, ran.stderr[-4000:]
