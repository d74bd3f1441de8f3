"""Claims: what is claimed, for how long, and who may release it."""

from threading import Barrier, Thread

from sot_tui.notify.claims import FinishedTurnKey, PushedTurnRegistry, make_finished_turn_key
from tests.notify.sample_events import PI_TURN
from tests.support.fake_system import JumpingClock

HOUR = 3600.0
K = FinishedTurnKey("pi", "s1", "completion", "x")


def test_claim_expires_after_a_day_and_a_duplicate_does_not_extend_it() -> None:
    """NCL-05, NCL-06: a claim lasts 24 hours, and duplicates do not extend it."""
    clock = JumpingClock()
    claims = PushedTurnRegistry(clock)
    first = claims.reserve_turn_unless_duplicate(K)
    assert first
    clock.advance(23.9 * HOUR)
    assert claims.reserve_turn_unless_duplicate(K) is None
    clock.advance(0.1 * HOUR)
    second = claims.reserve_turn_unless_duplicate(K)
    assert second
    assert second != first
    clock.advance(24 * HOUR)
    assert claims.reserve_turn_unless_duplicate(K)


def test_only_a_claims_own_token_releases_it_and_the_next_claim_starts_a_new_day() -> None:
    """NCL-09: a job whose delivery fails for good can release its own claim and no other."""
    clock = JumpingClock()
    claims = PushedTurnRegistry(clock)
    first = claims.reserve_turn_unless_duplicate(K)
    assert first is not None
    claims.release_turn_for_retry(K, first)
    clock.advance(HOUR)
    second = claims.reserve_turn_unless_duplicate(K)
    assert second is not None
    claims.release_turn_for_retry(K, first)
    assert claims.reserve_turn_unless_duplicate(K) is None
    clock.advance(23.9 * HOUR)
    assert claims.reserve_turn_unless_duplicate(K) is None
    clock.advance(0.1 * HOUR)
    assert claims.reserve_turn_unless_duplicate(K)


def test_full_registry_evicts_the_oldest_claim_and_a_duplicate_does_not_refresh_one() -> None:
    """NFY-01, NCL-06, NCL-07: beyond 10,000 claims, each new one displaces the oldest."""
    clock = JumpingClock()
    claims = PushedTurnRegistry(clock)
    keys = [K.replace(completion_id=str(number)) for number in range(10_001)]
    for key in keys[:2]:
        assert claims.reserve_turn_unless_duplicate(key)
        clock.advance(HOUR)
    assert claims.reserve_turn_unless_duplicate(keys[0]) is None
    for key in keys[2:]:
        assert claims.reserve_turn_unless_duplicate(key)
    assert len(claims) == 10_000
    assert claims.reserve_turn_unless_duplicate(keys[1]) is None
    assert claims.reserve_turn_unless_duplicate(keys[0])
    assert len(claims) == 10_000


def test_claims_of_different_sessions_or_harnesses_are_independent() -> None:
    """NCL-02, NCL-04: two events are duplicates only if harness, session and completion id all match."""
    claims = PushedTurnRegistry(JumpingClock())
    others = [K, K.replace(session_id="s2"), K.replace(harness="claude-code"), K.replace(completion_id="y")]
    assert all(claims.reserve_turn_unless_duplicate(key) for key in others)


def test_claim_key_does_not_depend_on_the_text() -> None:
    """NCL-02: changing the text does not change the claim's key."""
    assert make_finished_turn_key(PI_TURN) == make_finished_turn_key(
        PI_TURN.replace(assistant="else", user="", cwd="/")
    )


def test_exactly_one_of_many_racing_claims_on_a_key_wins() -> None:
    claims = PushedTurnRegistry(JumpingClock())
    start = Barrier(8)
    won = []

    def race() -> None:
        start.wait()
        if claims.reserve_turn_unless_duplicate(K):
            won.append(1)

    threads = [Thread(target=race) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(won) == 1
