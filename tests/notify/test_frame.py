"""Valid and invalid requests, and the lines that answer them."""

import json

import pytest
from msgspec.structs import asdict

from sot_tui.notify import event as events, socket_lines as frames
from sot_tui.notify.event import NotifyEvent
from sot_tui.notify.socket_lines import NotifyRequestFrame
from tests.notify.sample_events import IDLE, PERMISSION_REQUEST, PI_TURN, SESSION_END, STOP, fields, line

STRINGS = [name for name in NotifyEvent.__struct_fields__ if name not in {"version", "goal_active"}]
REFERENCE = (
    b'{"event":{"version":1,"harness":"pi","session_id":"session-1","kind":"completion","source_event":"TurnComplete",'
    b'"cwd":"/home/u/project","completion_id":"completion-1","user":"user","assistant":"assistant",'
    b'"notification_type":"","message":"","agent_id":"","agent_type":"","goal_active":false},"workspace":"earth:3"}\n'
)


def refused(data: bytes) -> None:
    with pytest.raises(frames.InvalidNotifyRequest) as caught:
        frames.decode_request_frame(data)
    assert caught.value.message == "notify: invalid frame"


def spoiled(**changed: object) -> bytes:
    said = fields()
    said["event"].update(changed)
    return line(said)


def test_frame_survives_a_round_trip_and_holds_nothing_else() -> None:
    """NFY-01, NFR-11: the old `hook_input` format is rejected."""
    written = frames.encode_request_frame(NotifyRequestFrame(PI_TURN, "earth:3", True))
    assert frames.decode_request_frame(written) == NotifyRequestFrame(PI_TURN, "earth:3", True)
    for word in (b"hook_input", b"transcript_path", b"environ", b"parent_pid"):
        assert word not in written
    refused(line({"hook_input": {"session_id": "s"}, "workspace": ""}))


def test_encoded_frame_matches_the_reference_bytes() -> None:
    assert frames.encode_request_frame(NotifyRequestFrame(PI_TURN, "earth:3")) == REFERENCE


@pytest.mark.parametrize(
    "event", [PI_TURN, STOP, STOP.replace(goal_active=True), PERMISSION_REQUEST, SESSION_END, IDLE]
)
@pytest.mark.parametrize("dry_run", [False, True])
def test_frame_of_any_legal_shape_survives_a_round_trip(event: NotifyEvent, dry_run: bool) -> None:
    assert frames.decode_request_frame(
        frames.encode_request_frame(NotifyRequestFrame(event, "", dry_run))
    ) == NotifyRequestFrame(event, "", dry_run)


def test_frame_with_an_extra_key_is_rejected() -> None:
    """NFR-05, NFR-06: a request may omit `dry_run` and nothing else."""
    refused(line(fields(future=1)))
    assert frames.decode_request_frame(line(fields(dry_run=False))).dry_run is False


@pytest.mark.parametrize("name", ["event", "workspace", *NotifyEvent.__struct_fields__])
def test_frame_with_any_key_missing_is_rejected(name: str) -> None:
    """NFR-07: `workspace` and the event's fields may be empty but not missing."""
    said = fields()
    del (said if name in said else said["event"])[name]
    refused(line(said))


def test_frame_with_a_duplicate_workspace_is_rejected() -> None:
    refused(REFERENCE.replace(b'"workspace":"earth:3"', b'"workspace":"earth:3","workspace":"earth:3"'))


def test_frame_with_a_case_alias_of_a_key_is_rejected() -> None:
    refused(line(fields(Workspace="earth:3")))


def test_event_with_an_unknown_duplicate_or_aliased_key_is_rejected() -> None:
    refused(spoiled(future=1))
    refused(spoiled(Version=1))
    refused(REFERENCE.replace(b'"version":1', b'"version":1,"version":1'))


def test_two_objects_on_one_line_are_rejected() -> None:
    """NFR-01, NFR-10: a line must hold a single JSON object, encoded as UTF-8."""
    refused(REFERENCE[:-1] + REFERENCE)
    refused(REFERENCE[:-1] + REFERENCE[:-1] + b"\n")


@pytest.mark.parametrize("data", [b"[]\n", b"null\n", b"1\n", b'""\n', b"\n", b" \n", b"{}\n"])
def test_frame_that_is_not_an_object_with_the_keys_is_rejected(data: bytes) -> None:
    refused(data)


@pytest.mark.parametrize("value", [[], None, "x", 1])
def test_event_that_is_not_an_object_is_rejected(value: object) -> None:
    refused(line({"event": value, "workspace": ""}))


@pytest.mark.parametrize("name", [*STRINGS, "workspace"])
@pytest.mark.parametrize("value", [None, 7, True, [], {}])
def test_string_field_of_another_type_is_rejected(name: str, value: object) -> None:
    """NFR-08: a null or a value of the wrong type is rejected."""
    refused(line(fields(workspace=value)) if name == "workspace" else spoiled(**{name: value}))


@pytest.mark.parametrize("value", [None, "false", 0, 1])
def test_bool_field_of_another_type_is_rejected(value: object) -> None:
    refused(spoiled(goal_active=value))
    refused(line(fields(dry_run=value)))


@pytest.mark.parametrize("value", [None, "1", 2, 0, 1.0, True, -1, 10**400])
def test_version_other_than_the_integer_one_is_rejected(value: object) -> None:
    """NFR-08, NFR-12: the request's version is the number in `event.version`."""
    refused(REFERENCE.replace(b'"version":1', b'"version":' + json.dumps(value).encode()[:5000]))


@pytest.mark.parametrize("name", ["session_id", "completion_id", "agent_id", "user", "assistant", "message"])
@pytest.mark.parametrize("half", [r"\ud800", r"\udfff", r"\uD83Dx", r"\ud83dA"])
def test_string_with_half_a_surrogate_pair_is_rejected(name: str, half: str) -> None:
    """NFR-10: half of an escaped surrogate pair makes a request invalid."""
    said = fields(PERMISSION_REQUEST if name == "message" else PI_TURN)
    said["event"][name] = "@@"
    refused(line(said).replace(b"@@", half.encode()))


def test_surrogate_pair_in_a_completion_id_decodes_to_its_character() -> None:
    got = frames.decode_request_frame(REFERENCE.replace(b"completion-1", rb"pair-\ud83d\ude80"))
    assert got.event.completion_id == "pair-🚀"


@pytest.mark.parametrize("workspace", ["w" * 257, "a\nb", "a\udc80"])
def test_too_long_or_invalid_workspace_writes_nothing(workspace: str) -> None:
    assert (
        frames.decode_request_frame(frames.encode_request_frame(NotifyRequestFrame(PI_TURN, "w" * 256))).workspace
        == "w" * 256
    )
    with pytest.raises(frames.InvalidNotifyRequest):
        frames.encode_request_frame(NotifyRequestFrame(PI_TURN, workspace))
    refused(line(fields(workspace=workspace)))


@pytest.mark.parametrize(
    ("name", "limit"),
    [("session_id", 256), ("cwd", 4096), ("completion_id", 256), ("agent_id", 256), ("agent_type", 256)],
)
def test_metadata_is_accepted_at_its_limit_and_rejected_above_it(name: str, limit: int) -> None:
    """NFR-19, NFR-20, NFR-21: metadata has byte limits, such as 256 for an id and 4096 for `cwd`."""
    for value in ("x" * limit, "é" * (limit // 2)):
        assert asdict(frames.decode_request_frame(spoiled(**{name: value})).event)[name] == value
        refused(spoiled(**{name: value + "x"}))
    for control in ("\x00", "\x1f", "\x7f", "\x85", "\x9f"):
        refused(spoiled(**{name: f"a{control}b"}))


def test_texts_over_the_shared_budget_are_rejected() -> None:
    assert frames.decode_request_frame(spoiled(user="u" * 4096, assistant="a" * 4096))
    assert frames.decode_request_frame(spoiled(user="\n\x07" * 4096, assistant=""))
    refused(spoiled(user="u" * 4097, assistant="a" * 4096))


def test_ignored_event_is_accepted_at_its_limits_and_a_longer_message_is_rejected() -> None:
    event = IDLE.replace(source_event="e" * 128, notification_type="n" * 128, message="m" * 160)
    assert frames.decode_request_frame(line(fields(event))).event == event
    for more in (
        event.replace(message="m" * 161),
        event.replace(source_event="e" * 129),
        event.replace(notification_type="n" * 129),
    ):
        refused(line(fields(more)))


@pytest.mark.parametrize(
    "event",
    [
        PI_TURN.replace(goal_active=True),
        PI_TURN.replace(notification_type="x"),
        STOP.replace(message="x"),
        PERMISSION_REQUEST.replace(harness="pi"),
        PERMISSION_REQUEST.replace(completion_id="x"),
        PERMISSION_REQUEST.replace(user="x"),
        PERMISSION_REQUEST.replace(notification_type="idle_prompt"),
        PERMISSION_REQUEST.replace(message="**x**"),
        PERMISSION_REQUEST.replace(goal_active=True),
        SESSION_END.replace(message="x"),
        SESSION_END.replace(notification_type="x"),
        STOP.replace(kind="ignored"),
        IDLE.replace(source_event="Stop", notification_type="", message=""),
        IDLE.replace(source_event=""),
        PI_TURN.replace(harness=""),
        PI_TURN.replace(harness="codex"),
        PI_TURN.replace(kind="other"),
    ],
)
def test_event_of_an_invalid_shape_is_rejected(event: NotifyEvent) -> None:
    """NFR-10, NFR-13: a malformed event is neither decoded nor encoded."""
    refused(line(fields(event)))
    with pytest.raises(frames.InvalidNotifyRequest):
        frames.encode_request_frame(NotifyRequestFrame(event, ""))


@pytest.mark.parametrize(
    ("harness", "source", "kind"),
    [
        ("pi", "Stop", ""),
        ("pi", "SessionEnd", ""),
        ("pi", "Notification", "permission_prompt"),
        ("claude-code", "TurnComplete", ""),
        ("claude-code", "Notification", "idle_prompt"),
    ],
)
def test_ignored_event_is_accepted_if_its_triple_belongs_to_no_other_kind(harness: str, source: str, kind: str) -> None:
    event = IDLE.replace(harness=harness, source_event=source, notification_type=kind)
    assert frames.decode_request_frame(line(fields(event))).event == event


def test_completion_with_both_ids_empty_is_valid() -> None:
    """NFR-22: an event is still valid without a session id or a completion id."""
    assert frames.decode_request_frame(spoiled(session_id="", completion_id="")).event.completion_id == ""


def test_invalid_event_gives_a_fixed_error_message() -> None:
    with pytest.raises(events.InvalidNotifyEvent) as caught:
        events.validate_event(PI_TURN.replace(session_id="SECRET\n"))
    assert caught.value.message == "notify: invalid prepared event"


def test_line_length_limit_is_exact_to_the_byte() -> None:
    """NFR-01, NFR-02: the 64 KiB limit on a request counts its newline."""
    assert frames.decode_request_frame(REFERENCE[:-1].ljust(65535) + b"\n").event == PI_TURN
    refused(REFERENCE[:-1].ljust(65536) + b"\n")
    refused(REFERENCE[:-1])
    assert frames.decode_request_frame(b" \t\r" + REFERENCE).event == PI_TURN


@pytest.mark.parametrize("data", [b"\xef\xbb\xbf" + REFERENCE, REFERENCE.replace(b"user", b"\xed\xa0\x80"), b"\xff\n"])
@pytest.mark.slow
def test_line_with_invalid_utf8_or_a_byte_order_mark_is_rejected(data: bytes) -> None:
    """NFR-10: bytes that do not decode as UTF-8 are rejected."""
    refused(data)


def test_longest_legal_event_fits_in_a_line() -> None:
    event = STOP.replace(user="\x01" * 8192, assistant="", cwd="<" * 4096, session_id="s" * 256)
    assert frames.decode_request_frame(frames.encode_request_frame(NotifyRequestFrame(event, ""))).event == event


@pytest.mark.parametrize("status", ["accepted", "duplicate", "rejected"])
def test_ack_is_encoded_as_the_exact_bytes(status: str) -> None:
    """NAK-02: each answer is one JSON line with a version and a status."""
    assert frames.encode_ack(status) == b'{"version":1,"status":"%s"}\n' % status.encode()
    assert frames.decode_ack(frames.encode_ack(status)) == status


@pytest.mark.parametrize(
    "data",
    [
        b'{"version":1,"status":"accepted"}',
        b'{"version":1,"status":"done"}\n',
        b'{"version":2,"status":"accepted"}\n',
        b'{"version":1.0,"status":"accepted"}\n',
        b'{"version":true,"status":"accepted"}\n',
        b'{"version":1,"status":"accepted","x":1}\n',
        b'{"version":1,"version":1,"status":"accepted"}\n',
        b'{"version":1,"Version":1,"status":"accepted"}\n',
        b'{"version":1,"status":"accepted"}{"version":1,"status":"accepted"}\n',
        b"[]\n",
        b"null\n",
        b'{"version":"1","status":"accepted"}\n',
        b'{"version":null,"status":"accepted"}\n',
        b'{"version":1,"status":7}\n',
        b'{"version":1,"status":null}\n',
        b'{"version":1,"status":[]}\n',
        b'{"version":1,"status":"\\ud800"}\n',
        b'{"version":1,"status":"accepted"}'.ljust(256) + b"\n",
        b"",
    ],
)
def test_anything_but_a_valid_ack_is_refused(data: bytes) -> None:
    with pytest.raises(frames.InvalidAck) as caught:
        frames.decode_ack(data)
    assert caught.value.message == "notify: invalid ack"


def test_ack_padded_to_its_limit_is_read() -> None:
    """NAK-02: an answer and its newline must fit in 256 bytes."""
    assert frames.decode_ack(b'{"version":1,"status":"duplicate"}'.ljust(255) + b"\n") == "duplicate"
