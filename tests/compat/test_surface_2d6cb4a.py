"""The calls that 2d6cb4a added still work. Its older calls are compared in the files of b0aee30 and 049137a."""

from tests.compat.packed_home import wait_for_phases
from tests.compat.release_2d6cb4a import PHASES
from tests.compat.surface import find_lost_facts_since, observe_call, observe_calls_in_order
from tests.support.polling import until

READING_CALLS = (
    "list --json",
    "needs --json",
    "worktree-status --json",
    "explain @shop/banner --json",
    "explain Coupons --json",
    "changes @shop/vat --json",
    *(f"wait @shop/{name} --check --timeout 0 --json" for name in ("banner", "broken", "coupons", "prices", "vat")),
)
WRITING_CALLS = (
    "spawn --tasks ~/spring.md --dry-run --mode usual",
    "spawn --tasks ~/spring.md --dry-run --mode sandbox",
    "spawn --tasks ~/spring.md --dry-run --mode reckless",
    "spawn --tasks ~/spring.md --dry-run --mode usual --share-with nobody",
    "spawn --tasks ~/spring.md --when 'at 02:00' --mode usual --share-with codex --yes",
    "merge --undo @shop/vat --dry-run",
    "merge --undo @shop/vat --yes",
    "merge @shop/vat @shop/coupons --together --rebase",
    "merge @shop/vat @shop/coupons --together --dry-run",
    "merge @shop/vat @shop/coupons --together --yes",
    "join",
    "send @operator hello",
    "ask @operator --json 'Which list?'",
    "send @shop/broken hello",
)


def assert_reading_calls_lose_nothing(decided):
    def lost():
        observed = {line: observe_call(line) for line in READING_CALLS}
        return find_lost_facts_since("2d6cb4a", "reading decisions", observed)

    wait_for_phases(decided, **PHASES)
    until(lambda: not lost(), lost)  # some keys appear only once the daemon has read everything


def assert_writing_calls_lose_nothing(decided):
    decided.write("spring.md", "- [ ] Tulips\n- [ ] Roses\n")
    (decided.home / "hold").unlink()
    wait_for_phases(decided, to_review=["cart"], accepted=["coupons"], landing=["vat"])
    assert find_lost_facts_since("2d6cb4a", "sharing and combining", observe_calls_in_order(WRITING_CALLS)) == []


def test_commands_that_read_share_and_combine_tasks_keep_their_exit_codes_and_json_keys(decided):
    decided.start()
    assert_reading_calls_lose_nothing(decided)
    assert_writing_calls_lose_nothing(decided)
