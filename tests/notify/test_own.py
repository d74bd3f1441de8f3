"""What the engine has to say by itself: which mail and which lock is news, once each, whatever the order of looks."""

import json

import pytest

from sot_tui.comm import frames
from sot_tui.comm.cursor import compute_line_checksum
from sot_tui.fleet.values.registry_lock import RegistryLockPhase, RegistryLockState
from sot_tui.notify import engine_pushes
from sot_tui.notify.decide import INFO
from sot_tui.notify.engine_pushes import InboxLineFingerprint, PushQueueState, ScannedInboxLine

NOW = 1_780_000_000.0
DEAD = RegistryLockState(
    RegistryLockPhase.HELD,
    record="lab pid 7 start 9",
    holder="lab pid 7 start 9",
    age_s=100,
    dead=True,
    verdict="it is dead",
    inspection_count=2,
    inspected_at=NOW,
)


def found(
    number: int, text: str = "hello", to: str = "me", sender: str = "anna", *, read: bool = False
) -> ScannedInboxLine:
    line = frames.encode_frame(sender, to, "r", f"{text} {number}", "2026-01-02T03:04:05Z").rstrip(b"\n")
    return ScannedInboxLine(InboxLineFingerprint(number, compute_line_checksum(line)), line, read)


def after(book: PushQueueState, *lines: ScannedInboxLine) -> PushQueueState:
    """Return the book after a look that found an inbox with these lines."""
    seen = book.mail.get("me", ())
    new = engine_pushes.find_new_inbox_lines(seen, lines)
    return engine_pushes.queue_mail_pushes(
        book, "me", lines if new is None else new, [one.at for one in lines], "box", NOW
    )


def test_mail_that_exists_at_the_first_check_is_not_pushed() -> None:
    assert after(PushQueueState(), *(found(number) for number in range(1, 500))).waiting == ()


def test_each_new_message_is_pushed_once_and_not_at_the_next_check() -> None:
    book = after(after(PushQueueState()), found(1), found(2, "ask\n# you"))
    assert [(push.title, push.body) for push in book.waiting] == [
        ("message from @anna · box", "hello 1"),
        ("message from @anna · box", "ask you 2"),
    ]
    assert {push.as_push_notification.urgency for push in book.waiting} == {INFO}
    assert after(book, found(1), found(2, "ask\n# you")) == book


def test_read_broadcast_own_or_torn_mail_is_not_pushed() -> None:
    torn = ScannedInboxLine(InboxLineFingerprint(4, "1-2"), b"{torn", read=False)
    book = after(after(PushQueueState()), found(1, read=True), found(2, to=""), found(3, sender="me"), torn)
    assert book.waiting == ()
    assert len(book.mail["me"]) == 4


def test_many_messages_at_once_give_one_push() -> None:
    book = after(after(PushQueueState()), *(found(number, sender=f"s{number % 2}") for number in range(1, 9)))
    assert [(push.title, push.body) for push in book.waiting] == [("8 messages · box", "From @s1, @s0")]


def test_after_the_last_line_is_rolled_back_only_the_next_message_is_pushed() -> None:
    """RT1-05: a failed write is rolled back, so the next message reuses its line number."""
    book = after(after(PushQueueState()), found(1), found(2))
    cut = after(book, found(1))
    assert cut.waiting == book.waiting
    again = after(cut, found(1), found(2, "another"))
    assert [push.body for push in again.waiting] == ["hello 1", "hello 2", "another 2"]


def test_mail_of_a_replaced_inbox_is_new() -> None:
    book = after(after(PushQueueState()), found(1), found(2)).replace(waiting=())
    assert (
        engine_pushes.find_new_inbox_lines(book.mail["me"], [found(1, "else")]) is None
    )  # so all of it has to be looked at
    assert [push.body for push in after(book, found(1, "else")).waiting] == ["else 1"]


def test_number_of_marks_stays_bounded_as_an_inbox_grows() -> None:
    book = after(PushQueueState(), *(found(number) for number in range(1, 200)))
    assert [mark.line for mark in book.mail["me"]] == list(range(200 - engine_pushes.MAX_MARKS, 200))
    assert [
        one.at.line
        for one in engine_pushes.find_new_inbox_lines(book.mail["me"], [found(number) for number in range(190, 203)])
        or ()
    ] == [
        200,
        201,
        202,
    ]


def test_lock_held_too_long_is_pushed_once_until_it_has_been_free() -> None:
    book = engine_pushes.queue_push_if_registry_lock_stuck(PushQueueState(), DEAD.replace(age_s=89), "box", NOW)
    assert book == PushQueueState()
    book = engine_pushes.queue_push_if_registry_lock_stuck(book, DEAD, "box", NOW)
    assert [(push.title, push.body) for push in book.waiting] == [
        ("address book locked · box", "Held by lab pid 7 start 9 for 1m: it is dead")
    ]
    assert engine_pushes.queue_push_if_registry_lock_stuck(book, DEAD.replace(age_s=5000), "box", NOW + 4900) == book
    assert engine_pushes.queue_push_if_registry_lock_stuck(book, RegistryLockState(), "box", NOW) == book
    free = engine_pushes.queue_push_if_registry_lock_stuck(book, RegistryLockState(RegistryLockPhase.FREE), "box", NOW)
    assert len(engine_pushes.queue_push_if_registry_lock_stuck(free, DEAD, "box", NOW).waiting) == 2


@pytest.mark.parametrize(
    "phase", [RegistryLockPhase.UNPARSABLE, RegistryLockPhase.OLDER_VERSION, RegistryLockPhase.UNREADABLE]
)
def test_lock_with_an_unknown_holder_is_pushed_too(phase: RegistryLockPhase) -> None:
    strange = RegistryLockState(phase, age_s=100, inspection_count=2, inspected_at=NOW)
    grip = "Unreadable" if phase is RegistryLockPhase.UNREADABLE else "Held"
    assert (
        engine_pushes.queue_push_if_registry_lock_stuck(PushQueueState(), strange, "box", NOW).waiting[0].body
        == f"{grip} for 1m: its holder is not known"
    )


def test_failed_push_is_retried_with_backoff_and_dropped_after_a_day() -> None:
    book = after(after(PushQueueState()), found(1))
    now = NOW
    pauses = []
    while (push := engine_pushes.find_next_due_push(book, now)) is not None:
        assert engine_pushes.find_next_due_push(engine_pushes.mark_push_as_sending(book, push), now) is None
        book = engine_pushes.schedule_retry(engine_pushes.mark_push_as_sending(book, push), push, now)
        if book.waiting:
            assert engine_pushes.find_next_due_push(book, book.waiting[0].after - 0.001) is None
            pauses.append(book.waiting[0].after - now)
            now = book.waiting[0].after
    assert pauses[:6] == [30, 60, 120, 240, 480, 900]
    assert set(pauses[6:]) == {900}
    assert book.waiting == ()
    assert now - NOW >= engine_pushes.MAX_AGE_SECS


def test_delivered_push_is_removed_and_an_interrupted_one_is_not_resent() -> None:
    book = after(after(PushQueueState()), found(1), found(2))
    first, second = book.waiting
    assert engine_pushes.remove_push(engine_pushes.mark_push_as_sending(book, first), first).waiting == (second,)
    assert engine_pushes.drop_interrupted_pushes(engine_pushes.mark_push_as_sending(book, first)) == (
        book.replace(waiting=(second,)),
        1,
    )
    assert engine_pushes.drop_interrupted_pushes(book) == (book, 0)


def test_push_record_survives_a_round_trip() -> None:
    book = engine_pushes.queue_push_if_registry_lock_stuck(after(after(PushQueueState()), found(1)), DEAD, "box", NOW)
    assert (
        engine_pushes.decode_push_queue_state(json.loads(json.dumps(engine_pushes.encode_push_queue_state(book))))
        == book
    )


@pytest.mark.parametrize(
    "said",
    [
        None,
        [],
        {},
        {"mail": [], "lock": "", "waiting": []},
        {"mail": {"me": [[1]]}, "lock": "", "waiting": []},
        {"mail": {"me": [["1", "x"]]}, "lock": "", "waiting": []},
        {"mail": {}, "lock": 1, "waiting": []},
        {"mail": {}, "lock": "", "waiting": [{}]},
    ],
)
def test_invalid_push_record_is_refused(said: object) -> None:
    with pytest.raises((LookupError, TypeError, ValueError)):
        engine_pushes.decode_push_queue_state(said)


def test_waiting_pushes_stay_bounded_while_the_topic_is_down() -> None:
    book = after(PushQueueState())
    for number in range(1, 300):
        book = after(book, *(found(each) for each in range(max(1, number - 5), number + 1)))
    assert len(book.waiting) == engine_pushes.MAX_QUEUED
    assert book.waiting[-1].body == "hello 299"


def test_logged_engine_push_has_an_event_that_no_frame_would_accept() -> None:
    event = engine_pushes.make_placeholder_event_for_log(engine_pushes.MAIL, "k")
    assert (event.harness, event.source_event) == ("sot-tui", "Mail")
    assert event.user == event.assistant == event.message == ""
