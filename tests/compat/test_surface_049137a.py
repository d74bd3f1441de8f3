"""The calls that 049137a added still work. Its older calls are compared in `test_surface_b0aee30.py`."""

import pytest

from tests.compat.packed_home import has_result, wait_for_agent
from tests.compat.release_049137a import BROKEN, COUPONS, ROUNDING, SHIP, SLOW, VAT
from tests.compat.surface import find_lost_facts_since, observe_call, observe_calls_in_order
from tests.support.polling import until

READING_CALLS = (
    "list --json",
    "needs --json",
    "finished --json",
    f"explain @{SLOW} --json",
    f"changes @{VAT} --json",
    *(f"wait @{handle} --check --timeout 0 --json" for handle in (BROKEN, ROUNDING, SHIP, VAT)),
    "--help-all",
)
WRITING_CALLS = (
    "spawn --tasks ~/TODO.md --dry-run",
    "spawn --tasks ~/spring.md --dry-run --run in-order --nested followers",
    "spawn --tasks ~/spring.md --dry-run --run phases --nested details",
    "spawn --tasks ~/spring.md --dry-run --run backwards",
    "spawn --tasks ~/spring.md --dry-run --skip 3 --keep 6",
    "spawn --tasks ~/spring.md --show 3",
    "spawn --tasks ~/spring.md --show 99",
    "spawn --tasks ~/spring.md --dry-run --time-limit soon",
    "spawn --tasks ~/spring.md --when 'at 02:00' --time-limit 90m --commands --yes",
    "spawn --task Seeds --when 'at 02:00' --time-limit 0 --yes",
    "despawn shop/audit --list",
    "despawn shop/gifts",
    f"merge @{COUPONS} @{SHIP} --commit --dry-run",
    "merge --passed --yes",
    "merge --undo --dry-run",
    "merge --undo --yes",
)


@pytest.fixture
def running(morning):
    morning.start()
    wait_for_agent(morning, VAT, lambda agent: has_result(agent) and agent["session"])
    return morning


def assert_reading_calls_lose_nothing():
    def lost():
        return find_lost_facts_since("049137a", "reading tasks", {line: observe_call(line) for line in READING_CALLS})

    until(lambda: not lost(), lost)  # some keys appear only once the daemon has read everything


def assert_writing_calls_lose_nothing(running):
    running.write("spring.md", "# Spring\n\n- [ ] Tulips\n  - [ ] Vases\n- [ ] Roses\n- [x] Snowdrops\n")
    assert find_lost_facts_since("049137a", "writing tasks", observe_calls_in_order(WRITING_CALLS)) == []


def test_commands_that_read_plan_and_land_tasks_keep_their_exit_codes_and_json_keys(running):
    assert_reading_calls_lose_nothing()
    assert_writing_calls_lose_nothing(running)
