"""How a hook's stdin and transcript become one event."""

import json
import os
from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.notify import event as events, hook, text, transcript
from sot_tui.notify.event import NotifyEvent
from tests.notify.stand_ins import home
from tests.support.fake_system import JumpingClock

__all__ = ["home"]

PI = {
    "schema_version": 1,
    "harness": "pi",
    "session_id": "s1",
    "hook_event_name": "TurnComplete",
    "completion_id": "c1",
    "cwd": "/w/project",
    "message": "question",
    "last_assistant_message": "answer",
}
STOP = {"hook_event_name": "Stop", "session_id": "s1", "cwd": "/w/project", "last_assistant_message": "hook text"}


def prepared(said: object, harness: str = "") -> NotifyEvent:
    return hook.build_event_from_hook_payload(
        get_current_comm_home(), hook.parse_notify_hook_payload(json.dumps(said).encode(), harness)
    )


def refusal(data: bytes, harness: str = "") -> str:
    with pytest.raises(hook.InvalidHookPayload) as caught:
        hook.parse_notify_hook_payload(data, harness)
    return caught.value.message


def user(said: object, **more: object) -> dict[str, object]:
    return {"type": "user", "message": {"role": "user", "content": said}, **more}


def assistant(said: str, uuid: object = "u1", name: object = "m1") -> dict[str, object]:
    content = [{"type": "text", "text": said}] if said else [{"type": "tool_use", "name": "Bash"}]
    return {"type": "assistant", "uuid": uuid, "message": {"role": "assistant", "id": name, "content": content}}


def goal(**flags: object) -> dict[str, object]:
    return {"type": "attachment", "attachment": {"type": "goal_status", **flags}}


def written(folder: Path, *records: object, end: str = "\n") -> str:
    path = folder / "transcript.jsonl"
    path.write_text("\n".join(json.dumps(record) for record in records) + end, encoding="utf-8")
    return str(path)


def test_native_stop_is_parsed_in_full_and_unknown_fields_are_ignored() -> None:
    said = {**STOP, "transcript_path": "/t", "agent_id": "a", "agent_type": "b", "x": {"session_id": 7, "y": [1]}}
    got = hook.parse_notify_hook_payload(json.dumps(said).encode(), "claude-code")
    assert (got.harness, got.session_id, got.transcript_path, got.agent_type) == ("claude-code", "s1", "/t", "b")


@pytest.mark.parametrize("session", ["", ".", "abc/", "sess..evil", "sess/../evil", None])
def test_session_id_that_could_be_a_path_is_refused(session: object) -> None:
    assert refusal(json.dumps({**STOP, "session_id": session}).encode()) == "invalid session_id"


def test_native_payload_without_an_event_or_session_is_unsupported() -> None:
    assert refusal(b'{"type":"future-event","thread-id":"thread-1"}') == "unsupported notification type"


def test_unknown_harness_is_refused() -> None:
    with pytest.raises(hook.InvalidHookPayload, match="unknown harness"):
        hook.validate_agent_name("codex")
    assert refusal(json.dumps({**PI, "harness": "codex"}).encode()) == "unsupported canonical schema"
    assert refusal(json.dumps(PI).encode(), "claude-code") == "harness mismatch"
    assert refusal(json.dumps(STOP).encode(), "pi") == "Pi payload must be canonical"


@pytest.mark.parametrize("rest", [b'{"session_id":"other"}', b"garbage", b"\xff\xfe", b"\n"])
def test_only_the_first_value_on_stdin_counts(rest: bytes) -> None:
    assert hook.parse_notify_hook_payload(json.dumps(STOP).encode() + rest).session_id == "s1"


@pytest.mark.parametrize(
    "changed",
    [
        *({"schema_version": value} for value in (0, 2, "1", None, True, 1.0)),
        *({"harness": value} for value in ("", None, "x", 7)),
        {"hook_event_name": "Stop"},
    ],
)
def test_canonical_payload_with_a_wrong_version_harness_or_event_is_refused(changed: dict[str, object]) -> None:
    refusal(json.dumps({**PI, **changed}).encode())


@pytest.mark.parametrize("name", ["schema_version", "harness"])
def test_canonical_payload_missing_half_of_its_markers_is_refused(name: str) -> None:
    said = json.dumps({key: value for key, value in PI.items() if key != name}).encode()
    assert refusal(said) == "unsupported canonical schema"


def test_exact_spelling_wins_over_later_aliases_in_a_canonical_payload() -> None:
    said = b'{"schema_version":1,"Schema_Version":2,"harness":"pi","Harness":"codex","Session_ID":"x","session_id":"y",'
    got = hook.parse_notify_hook_payload(said + b'"hook_event_name":"TurnComplete","completion_id":"c"}')
    assert (got.harness, got.session_id) == ("pi", "y")


@pytest.mark.parametrize("name", ["x", "x" * 256, "é" * 128, "opaque/../completion"])
def test_pi_completion_id_within_its_limit_is_accepted(name: str) -> None:
    assert prepared({**PI, "completion_id": name}).completion_id == name


@pytest.mark.parametrize("name", ["", None, 42, "a\nb", "x" * 257, "é" * 127 + "€"])
def test_invalid_pi_completion_id_is_refused(name: object) -> None:
    refusal(json.dumps({**PI, "completion_id": name}).encode())


@given(st.dictionaries(st.sampled_from([*PI, "agent_id"]), st.one_of(st.text("S" * 3), st.none(), st.integers())))
def test_refusal_contains_nothing_from_the_payload(said: dict[str, object]) -> None:
    for data in (json.dumps({**PI, **said, "message": ["SECRET"]}).encode(), b'{"SECRET"', b'"SECRET"', b""):
        sentence = refusal(data)
        assert "SECRET" not in sentence
        assert len(sentence) <= 100


def test_stop_takes_its_id_from_the_answer_in_the_transcript(tmp_path: Path) -> None:
    """NFR-15: Claude's Stop hook finds the completion id in a single pass over the transcript."""
    said = {**STOP, "completion_id": "of the hook"}
    path = written(tmp_path, user("question"), assistant("answer", "assistant-uuid", "message-id"))
    got = prepared({**said, "transcript_path": path})
    assert (got.completion_id, got.user, got.assistant) == ("assistant-uuid", "question", "answer")
    path = written(tmp_path, user("question"), assistant("answer", None, "message-id"))
    assert prepared({**said, "transcript_path": path}).completion_id == "message-id"


def test_stop_with_an_unreliable_transcript_has_the_hooks_text_and_no_id(tmp_path: Path) -> None:
    """NFR-22: an event is still valid without a session id or a completion id."""
    (tmp_path / "empty").write_bytes(b"")
    (tmp_path / "half").write_bytes(b"{")
    (tmp_path / "folder").mkdir()
    (tmp_path / "no-ids").write_text(json.dumps(assistant("x", None, None)))
    (tmp_path / "tail").write_text(json.dumps(assistant("x")) + '\n{"type":')
    (tmp_path / "bytes").write_bytes(json.dumps(assistant("x")).replace("x", "\x01").encode().replace(b"u1", b"\xff"))
    os.mkfifo(tmp_path / "pipe")
    os.symlink("/etc/hostname", tmp_path / "link")
    for name in ("", "absent", "empty", "half", "folder", "no-ids", "tail", "bytes", "pipe", "link", "a\0b"):
        got = prepared({**STOP, "completion_id": "of the hook", "transcript_path": name and f"{tmp_path}/{name}"})
        assert (got.completion_id, got.user, got.assistant) == ("", "", "hook text"), name


def test_stop_degrades_to_the_hooks_text_if_a_user_record_comes_last(tmp_path: Path) -> None:
    path = written(tmp_path, user("old"), assistant("old answer"), user("new"))
    got = prepared({**STOP, "transcript_path": path, "last_assistant_message": "new answer"})
    assert (got.completion_id, got.assistant) == ("", "new answer")


def test_d1_character_at_the_cut_of_the_assistant_text_is_dropped_whole(tmp_path: Path) -> None:
    """NFR-17: long text is cut from the front, between characters."""
    for said, kept in (("é" * 1000 + "a", 1999), ("界" * 700, 1998), ("a" + "é" * 1000, 2000)):
        got = prepared({**STOP, "transcript_path": written(tmp_path, assistant(said))})
        assert text.utf8_size(got.assistant) == kept
        assert got.completion_id == "u1"


def test_d4_event_that_is_not_a_completion_drops_the_hooks_completion_id() -> None:
    said = {"hook_event_name": "Notification", "session_id": "s", "notification_type": "permission_prompt"}
    got = prepared({**said, "completion_id": "x", "message": "**Allow** `it`?"})
    assert (got.kind, got.completion_id, got.message) == ("input", "", "Allow it?")


@pytest.mark.parametrize(
    ("name", "kind"),
    [("SessionEnd", "cleanup"), ("SubagentStop", "ignored"), ("TurnComplete", "ignored"), ("Notification", "ignored")],
)
def test_native_event_that_is_not_a_completion_gets_its_own_kind(name: str, kind: str) -> None:
    got = prepared({"hook_event_name": name, "session_id": "s", "notification_type": "x", "message": "m"})
    assert (got.kind, got.source_event, got.user, got.assistant) == (kind, name, "", "")


@pytest.mark.parametrize("changed", [{"session_id": "s" * 257}, {"cwd": "a\nb"}, {"agent_id": "\x7f"}])
def test_invalid_metadata_gives_no_event(changed: dict[str, object]) -> None:
    """NFR-21: no metadata field may contain a control character."""
    with pytest.raises(events.InvalidNotifyEvent):
        prepared({**STOP, **changed})


def test_long_pi_texts_share_the_budget_and_no_transcript_is_read(tmp_path: Path) -> None:
    said = {
        **PI,
        "message": "u" * 9000,
        "last_assistant_message": "\ud800" + "a" * 99,
        "transcript_path": str(tmp_path),
    }
    got = prepared(said, "pi")
    assert (text.utf8_size(got.user), got.assistant[0]) == (8090, "\ufffd")
    assert got.kind == "completion"


def test_pi_line_as_documented_is_a_completion() -> None:
    page = (Path(__file__).parents[2] / "docs" / "internals" / "phone.md").read_text(encoding="utf-8")
    line = page.partition("```json\n")[2].partition("```")[0]
    got = hook.build_event_from_hook_payload(
        get_current_comm_home(), hook.parse_notify_hook_payload(line.encode(), "pi")
    )
    assert (got.kind, got.completion_id, got.assistant) == ("completion", "…", "…")


@pytest.mark.parametrize(
    ("flags", "active"),
    [
        ({"sentinel": True}, True),
        ({"sentinel": True, "failed": True}, True),
        ({"sentinel": True, "met": True}, False),
        ({"failed": True}, False),
        ({}, True),
        ({"met": True}, False),
    ],
)
def test_last_status_of_a_goal_decides_whether_it_is_active(
    tmp_path: Path, flags: dict[str, object], active: bool
) -> None:
    path = written(tmp_path, goal(met=active), assistant("x"), goal(**flags))
    got = transcript.scan_transcript(get_current_comm_home(), path)
    assert (got.goal_active, got.completion_id) == (active, "u1")


@pytest.mark.parametrize(
    ("content", "kept"),
    [
        ("plain", "plain"),
        ([{"type": "text", "text": "a"}, {"type": "text", "text": "b"}], "ab"),
        ([{"type": "text", "text": "a"}, {"type": "tool_result"}], "first"),
        ([{"type": "image"}], "first"),
        ("<command-name>x", "first"),
        ("<system-reminder>a\nb</system-reminder> word <system-reminder>c</system-reminder>", "word"),
        (" \n ", "first"),
    ],
)
def test_earlier_user_text_stays_if_a_record_has_none(tmp_path: Path, content: object, kept: str) -> None:
    path = written(tmp_path, user("first"), user(content), user("meta", isMeta=True), assistant("x"))
    assert transcript.scan_transcript(get_current_comm_home(), path).user == kept


def test_earlier_assistant_text_stays_if_the_last_answer_only_calls_a_tool(tmp_path: Path) -> None:
    got = transcript.scan_transcript(
        get_current_comm_home(), written(tmp_path, assistant("words"), assistant("", "u2"), end="")
    )
    assert (got.assistant, got.completion_id) == ("words", "u2")


def test_overlong_line_makes_the_scan_unreliable_but_keeps_the_goal(tmp_path: Path) -> None:
    path = written(tmp_path, goal(), assistant("x"))
    with open(path, "a", encoding="utf-8") as file:
        file.write("x" * transcript.LINE_BYTES)
    assert transcript.scan_transcript(get_current_comm_home(), path) == transcript.TranscriptScanResult(
        goal_active=True
    )


def test_scan_that_runs_out_of_time_is_unreliable(tmp_path: Path) -> None:
    class Slow(JumpingClock):
        def monotonic(self) -> float:
            self.advance(15)
            return self.mono

    path = written(tmp_path, *[assistant("x")] * 9)
    assert transcript.scan_transcript(CommHome("/nowhere", clock=Slow()), path) == transcript.TranscriptScanResult()


@pytest.mark.parametrize(
    "line", ["[]", "1", '{"message":[]}', '{"message":{"role":1}}', '{"type":1}', '{"isMeta":"x"}', "[" * 9999]
)
def test_scan_with_an_invalid_last_record_is_unreliable(tmp_path: Path, line: str) -> None:
    path = written(tmp_path, assistant("x"), end=f"\n{line}\n")
    assert not transcript.scan_transcript(get_current_comm_home(), path).has_reliable_latest_messages
    with open(path, "a", encoding="utf-8") as file:
        file.write("null\n\n" + json.dumps({"type": "system"}) + "\r\n" + json.dumps(assistant("y", "u9")) + "\r\n")
    assert transcript.scan_transcript(get_current_comm_home(), path).completion_id == "u9"


@given(st.lists(st.one_of(st.binary(max_size=50), st.sampled_from([json.dumps(assistant("x")).encode(), b"null"]))))
def test_scan_returns_a_result_for_any_bytes(lines: list[bytes]) -> None:
    from tempfile import NamedTemporaryFile

    with NamedTemporaryFile() as file:
        file.write(b"\n".join(lines))
        file.flush()
        got = transcript.scan_transcript(get_current_comm_home(), file.name)
    assert text.utf8_size(got.assistant) <= transcript.ASSISTANT_BYTES


def answer(**fields):
    return json.dumps({"uuid": "a", "message": {"role": "assistant", "content": []}} | fields).encode() + b"\n"


@pytest.mark.guard
@pytest.mark.shorten(transcript, LINE_BYTES=100)
@pytest.mark.parametrize(
    ("data", "turn"),
    [
        (answer(), "a"),
        (answer(padding="x" * 100), ""),
        (answer(padding="x" * 100).strip(), ""),
        (answer() + b'{"type": "\xff"}\n', ""),
        (answer(uuid="a\x1b"), ""),
    ],
    ids=["whole", "huge line", "huge last line", "broken bytes", "invalid id"],
)
def test_unexpected_transcript_names_no_turn(tmp_path, data, turn):
    path = tmp_path / "log"
    path.write_bytes(data)
    assert transcript.scan_transcript(CommHome(str(tmp_path), clock=JumpingClock()), str(path)).completion_id == turn


@pytest.mark.guard
def test_transcript_that_links_out_of_its_folder_is_not_read(home, tmp_path):
    (tmp_path / "other").write_text('{"uuid": "a", "message": {"role": "assistant"}}\n')
    (tmp_path / "link").symlink_to(tmp_path / "other")
    assert [transcript.scan_transcript(home, f"{tmp_path}/{name}").completion_id for name in ("other", "link")] == [
        "a",
        "",
    ]


@pytest.mark.guard
def test_unusable_outside_input_is_refused_without_a_crash(home, tmp_path):
    (tmp_path / "turn").write_bytes(b'{"uuid": "a", "message": {"role": "assistant"}}\n{"type": "\xff"}\n')
    assert transcript.scan_transcript(home, f"{tmp_path}/turn").completion_id == ""
