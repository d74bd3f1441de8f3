"""What `info` and `doctor` say of the notifier: real commands beside a real daemon and a real topic."""

import json
import os
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import pytest

from sot_tui.cli import dispatch
from sot_tui.comm.home import get_current_comm_home
from sot_tui.notify import (
    decision_feed,
    decision_log,
    engine_pushes,
    listening_socket,
    notifier_status,
    settings as configured,
    socket_lines as frames,
)
from sot_tui.notify.decision_feed import LoggedPushDecision, PushOutcome
from sot_tui.notify.decision_log import DecisionLogEntry
from tests.notify.notifyd_process import ACCEPTED, LONG_TIMEOUT_COMMAND, Notifyd
from tests.notify.ntfy import ScriptedNtfy
from tests.notify.sample_events import PI_TURN, fields, line
from tests.notify.test_quiet import around_now, base, settings
from tests.support.polling import until


def ran(*words: str, **more: str) -> str:
    """Return what a command prints, run in this process with more in its environment."""
    with pytest.MonkeyPatch.context() as patch, tempfile.TemporaryFile("w+", encoding="utf-8") as out:
        for name, value in more.items():
            patch.setenv(name, value)
        ours = os.dup(1)
        try:
            os.dup2(out.fileno(), 1)
            dispatch.main(list(words))
        finally:
            os.dup2(ours, 1)
            os.close(ours)
        out.seek(0)
        return out.read()


def info(**more: str) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(ran("info", "--json", **more))["notifier"]
    return found


def findings(**more: str) -> dict[str, tuple[str, str]]:
    found = json.loads(ran("doctor", "--json", **more))["findings"]
    return {one["what"]: (one["level"], one["fact"]) for one in found if one["what"] in {"pushes", "quiet hours"}}


@pytest.mark.slow
def test_unconfigured_notifier_is_reported_as_such_and_is_healthy() -> None:
    found = info()
    assert found == {
        "sender": False,
        "disabled": False,
        "socket": f"{os.environ['XDG_RUNTIME_DIR']}/steward/notifyd.sock",
        "served_by": None,
        "quiet_hours": None,
        "quiet_now": False,
        "held": 0,
        "last": None,
        "serving": [],
    }
    assert "phone notifications       off: no topic is configured\n" in ran("info")
    assert "phone notifications       switched off ($STEWARD_NTFY_DISABLED)\n" in ran(
        "info", STEWARD_NTFY_DISABLED="true"
    )
    assert findings() == {"pushes": ("ok", "off: no topic is configured")}


def test_status_in_quiet_hours_says_who_serves_what_is_held_and_how_many(topic: ScriptedNtfy) -> None:
    hours = around_now(quiet_now=True)
    settings(f'quiet_hours = "{hours}"\n')
    daemon = Notifyd(topic.url)
    try:
        assert daemon.answer(line(fields(PI_TURN))) == ACCEPTED
        found = info(STEWARD_NTFY_URL=topic.url)
        assert found["served_by"] == {"pid": daemon.process.pid, "what": "notifyd"}
        assert (found["quiet_hours"], found["quiet_now"], found["held"]) == (hours, True, 1)
        assert found["last"]["result"] == "held back"
        words = ran("info", STEWARD_NTFY_URL=topic.url)
        assert f"served by                 the notifyd (pid {daemon.process.pid})\n" in words
        assert f"quiet hours               {hours}, now; 1 held back\n" in words
        assert topic.url not in words
        told = findings(STEWARD_NTFY_URL=topic.url)
        assert told["quiet hours"] == ("ok", f"{hours}, now; 1 held back")
        start = f"on; sent by the notifyd, pid {daemon.process.pid}; last one: held back at "
        assert told["pushes"][1].startswith(start)
    finally:
        daemon.kill()
    assert info(STEWARD_NTFY_URL=topic.url)["served_by"] is None  # its record stands, and it does not live


def test_last_push_is_the_last_one_chosen_for_sending_even_if_other_lines_follow() -> None:
    home = get_current_comm_home()

    def log(outcome: str, reason: str, error: str = "", *, dry_run: bool = False) -> None:
        entry = DecisionLogEntry(outcome, reason, composition_error=error, dry_run=dry_run)
        assert decision_log.append_decision_log_entry(
            home, base(), engine_pushes.make_placeholder_event_for_log(engine_pushes.MAIL, "k"), entry
        )

    def last() -> tuple[str, str] | None:
        found = notifier_status._read_last_push_result(home, f"{base()}/{decision_log.FILE_NAME}")
        return None if found is None else (found.result, found.reason)

    assert last() is None
    log("silent", "agent context")
    assert last() is None
    log("send", "root completion (enrichment disabled: composer unavailable)")
    assert last() == ("sent", "root completion")
    log("send", "permission prompt (send failed)")
    log("silent", "session end")
    log("send", "root completion (enrichment skipped: dry run)", "dry run")
    log("send", "permission prompt", dry_run=True)
    with open(f"{base()}/{decision_log.FILE_NAME}", "ab") as file:
        file.write(b'{"outcome":"send","reason":"tor')
    assert last() == ("not delivered", "permission prompt")


PERMISSION = {
    "hook_event_name": "Notification",
    "notification_type": "permission_prompt",
    "session_id": "s",
    "message": "Allow it?",
    "cwd": "/work/project",
}
TURN = {"hook_event_name": "Stop", "session_id": "s", "last_assistant_message": "built", "cwd": "/work/project"}
WITHIN = {**TURN, "agent_id": "a"}


def hooked(payload: dict[str, str], *words: str, **more: str) -> None:
    subprocess.run(
        [*LONG_TIMEOUT_COMMAND, "notify", "--harness", "claude-code", *words],
        input=json.dumps(payload).encode(),
        env={**os.environ, **more},
        check=True,
        timeout=60,
    )


def decisions() -> list[LoggedPushDecision]:
    lines = Path(base(), decision_log.FILE_NAME).read_bytes().splitlines()
    return [one for line in lines if (one := decision_feed.parse_push_decision(line))]


@pytest.mark.parametrize("payload", [PERMISSION, TURN, WITHIN], ids=["need", "turn", "agent"])
@pytest.mark.parametrize("by", ["hook", "daemon"])
def test_dry_run_is_never_reported_as_a_push(payload: dict[str, str], by: str, topic: ScriptedNtfy) -> None:
    if by == "hook":
        hooked(payload, "--dry-run", STEWARD_NTFY_URL=topic.url)
    else:
        daemon = Notifyd(topic.url, words=("--dry-run",))
        try:
            hooked(payload, STEWARD_NTFY_URL=topic.url)
            until(lambda: os.path.exists(f"{base()}/{decision_log.FILE_NAME}"), "the decision")
        finally:
            daemon.end()
    assert [one.outcome for one in decisions()] == [PushOutcome.REHEARSED]
    assert topic.requests == []
    assert info(STEWARD_NTFY_URL=topic.url)["last"] is None
    assert findings(STEWARD_NTFY_URL=topic.url)["pushes"][1].endswith("last one: none")


def test_dry_run_requested_by_a_frame_is_reported_as_one(topic: ScriptedNtfy) -> None:
    """NFR-06: a request may omit `dry_run` and nothing else."""
    daemon = Notifyd(topic.url)
    try:
        assert (
            daemon.answer(frames.encode_request_frame(frames.NotifyRequestFrame(PI_TURN, "", dry_run=True))) == ACCEPTED
        )
    finally:
        daemon.end()
    assert [one.outcome for one in decisions()] == [PushOutcome.REHEARSED]


@pytest.mark.slow
def test_delivered_test_push_is_the_last_push(topic: ScriptedNtfy) -> None:
    assert ran("notify", "test", STEWARD_NTFY_URL=topic.url) == "delivered: the server answered 200\n"
    last = info()["last"]
    assert (last["result"], last["reason"]) == ("sent", "asked for as a test")
    topic.script = [403]
    ran("notify", "test", STEWARD_NTFY_URL=topic.url)
    assert info()["last"]["result"] == "not delivered"
    assert "not delivered" in findings(STEWARD_NTFY_URL=topic.url)["pushes"][1]


@pytest.mark.parametrize("words", ["", "12 99", "x 99 notifyd", "1 99 notifyd more", "12 99 notifyd"])
def test_nobody_serves_if_the_record_names_no_live_process(words: str, short_tmp_path: Path) -> None:
    (short_tmp_path / "s.lock").write_text(words)
    assert listening_socket.read_socket_owner(get_current_comm_home(), str(short_tmp_path / "s")) is None


def test_frame_cannot_pose_as_an_event_of_the_engine() -> None:
    """The engine's own events are no frames, so a frame cannot be one of them."""
    own_event = engine_pushes.make_placeholder_event_for_log(engine_pushes.MAIL, "k")
    with pytest.raises(frames.InvalidNotifyRequest):
        frames.decode_request_frame(line(fields(own_event)))


@pytest.mark.parametrize(
    ("variables", "told"),
    [
        ({"STEWARD_NTFY_URL": "https://ntfy.example/t"}, ()),
        ({"STEWARD_NTFY_URL": "x"}, ("STEWARD_NTFY_URL is no http or https address, so nothing can be sent",)),
        ({"STEWARD_NTFY_URL": "https://"}, ("STEWARD_NTFY_URL is no http or https address, so nothing can be sent",)),
        (
            {"STEWARD_NTFY_URL": "http://h/t", "STEWARD_NTFY_TOKEN_FILE": "/"},
            ("STEWARD_NTFY_TOKEN_FILE names a file that cannot be read or is empty, so it counts as none",),
        ),
        (
            {"STEWARD_NTFY_URL_FILE": "/nowhere/at/all"},
            ("STEWARD_NTFY_URL_FILE names a file that cannot be read or is empty, so it counts as none",),
        ),
        ({"STEWARD_NTFY_URL": "http://h/t", "STEWARD_NTFY_TOKEN": "t", "STEWARD_NTFY_TOKEN_FILE": "/"}, ()),
        ({}, ()),
    ],
)
def test_unusable_variable_is_named_without_revealing_a_secret(
    variables: dict[str, str], told: tuple[str, ...]
) -> None:
    assert configured.find_push_config_warnings(get_current_comm_home(), variables) == told
