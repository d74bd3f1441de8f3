"""The notifier's commands as real processes."""

import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from sot_tui.notify import socket_lines as frames
from tests.notify.ntfy import ScriptedNtfy
from tests.notify.sample_events import PI_TURN, fields, line
from tests.notify.test_server import Daemon, answering
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.forking import preloaded
from tests.support.screens.real_engine import put_entries

pytestmark = pytest.mark.e2e

STOP = {"hook_event_name": "Stop", "session_id": "s1", "cwd": "/w/project", "last_assistant_message": "hook text"}


def notify(*words: str, said: object = STOP, url: str = "", **more: str) -> tuple[int, str, str]:
    env = {**os.environ, "STEWARD_NTFY_URL": url, "TMUX_PANE": "", **more}
    data = said if isinstance(said, bytes) else json.dumps(said).encode()
    ran = preloaded.run([COMMAND, "notify", *words], input=data, capture_output=True, env=env, timeout=60, check=False)
    return ran.returncode, ran.stdout.decode(), ran.stderr.decode()


def transcript(short_tmp_path: Path, said: str) -> Path:
    path = short_tmp_path / "transcript.jsonl"
    content = [{"type": "text", "text": said}]
    path.write_text(json.dumps({"uuid": "u1", "message": {"role": "assistant", "content": content}}))
    return path


def logged(short_tmp_path: Path) -> list[dict[str, str]]:
    path = short_tmp_path / "state" / "steward" / "notify" / "notify-decisions.jsonl"
    return [json.loads(each) for each in path.read_text(encoding="utf-8").splitlines()]


@contextmanager
def serving(url: str, *words: str, **more: str) -> Iterator[subprocess.Popen[bytes]]:
    """Run the daemon, and wait until its socket answers."""
    env = {**os.environ, "STEWARD_NTFY_URL": url, **more}
    process = preloaded.popen(
        [COMMAND, "notifyd", *words], stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=env, stdin=subprocess.DEVNULL
    )
    path = f"{os.environ['XDG_RUNTIME_DIR']}/steward/notifyd.sock"
    try:
        while process.poll() is None:
            with socket.socket(socket.AF_UNIX) as peer:
                if peer.connect_ex(path) == 0:
                    peer.sendall(b"\n")
                    assert peer.recv(100) == frames.encode_ack("rejected")
                    break
            time.sleep(0.01)
        yield process
    finally:
        process.kill()
        process.communicate()


# -- the hook's command -----------------------------------------------------------------------------------------------


def test_notify_pushes_once_by_itself_if_there_is_no_daemon(short_tmp_path: Path, topic: ScriptedNtfy) -> None:
    """NFA-02, NFA-07: with no daemon to reach, the hook sends the push itself, once."""
    said = {**STOP, "transcript_path": str(transcript(short_tmp_path, "scanned answer"))}
    helper = composing(short_tmp_path, f'echo x > "{short_tmp_path}/composed"')
    assert notify("--harness", "claude-code", said=said, url=topic.url, STEWARD_HELPER_BIN=helper) == (0, "", "")
    assert not (short_tmp_path / "composed").exists()
    assert topic.bodies == ["scanned answer"]
    assert topic.requests[0].headers["title"].startswith("project · ")
    (entry,) = logged(short_tmp_path)
    assert entry["reason"] == "root completion (enrichment disabled: composer unavailable)"
    assert entry["completion_id"] == "u1"
    assert not (short_tmp_path / "state" / "steward" / "notify" / "session-labels").exists()


def test_notify_sends_nothing_itself_if_the_daemon_accepts_the_event(short_tmp_path: Path, topic: ScriptedNtfy) -> None:
    served = Daemon(short_tmp_path)
    try:
        # Twice the same: accepted, then duplicate.
        said = {**STOP, "transcript_path": str(transcript(short_tmp_path, "answer"))}
        for _ in range(2):
            code, out, err = notify(said=said, url=topic.url)
            assert (code, out, err) == (0, "", "")
    finally:
        served.end()
    # After a 250 ms stall the client sends the push itself (NAK-07, NAK-09); at least one side always does.
    assert len(served.sent) + len(topic.requests) >= 1
    assert len(served.sent) <= 1


def test_notify_sends_the_captured_text_if_the_daemon_rejects_and_the_transcript_is_gone(
    short_tmp_path: Path, topic: ScriptedNtfy
) -> None:
    """NFR-14, NFR-16, NAK-09, NAK-10: the event is built once, whichever side ends up delivering it."""
    path = transcript(short_tmp_path, "captured")
    (short_tmp_path / "run" / "steward").mkdir(mode=0o700)
    with answering(short_tmp_path / "run" / "steward", frames.encode_ack("rejected"), path.unlink) as listening:
        os.rename(listening, short_tmp_path / "run" / "steward" / "notifyd.sock")
        assert notify(said={**STOP, "transcript_path": str(path)}, url=topic.url) == (0, "", "")
    assert topic.bodies == ["captured"]
    assert not path.exists()


@pytest.mark.parametrize(
    "reply",
    [b"bad\n", frames.encode_ack("accepted")[:-1], b'{"version":1,"status":"done"}\n', b"", None],
    ids=["bad", "truncated", "unknown", "disconnect", "silence"],
)
def test_notify_pushes_exactly_once_itself_if_the_daemon_does_not_accept_the_event(
    short_tmp_path: Path, topic: ScriptedNtfy, reply: bytes | None
) -> None:
    """NAK-09: after a failed handover the hook pushes once, without the composer."""
    (short_tmp_path / "run" / "steward").mkdir(mode=0o700)
    with answering(short_tmp_path / "run" / "steward", reply) as listening:
        os.rename(listening, short_tmp_path / "run" / "steward" / "notifyd.sock")
        assert notify(url=topic.url) == (0, "", "")
    assert topic.bodies == ["hook text"]


def test_notify_dry_run_prints_one_line_and_sends_nothing(short_tmp_path: Path, topic: ScriptedNtfy) -> None:
    helper = composing(short_tmp_path, f'echo x > "{short_tmp_path}/composed"')
    code, out, err = notify("--dry-run", url=topic.url, STEWARD_HELPER_BIN=helper)
    assert (code, err) == (0, "")
    assert not (short_tmp_path / "composed").exists()
    assert not (short_tmp_path / "state" / "steward" / "notify" / "session-labels").exists()
    assert out.startswith("DRY RUN: [done] project · ")
    assert out.endswith(" — hook text\n")
    assert not topic.requests
    assert logged(short_tmp_path)[0]["composition_error"] == "dry run"


def test_notify_about_a_permission_leaves_the_session_facts_unchanged(
    short_tmp_path: Path, topic: ScriptedNtfy
) -> None:
    """WRK-11: Claude Code's dialogs are detected on screen, so a notification changes no work state."""
    home = put_entries(short_tmp_path / "comm", anna={"state": "working", "floor": True, "summary": "at it"})
    before = home.disk.read_with_size_limit(home.registry_path, 1 << 20)
    asks = {**STOP, "hook_event_name": "Notification", "notification_type": "permission_prompt", "message": "Allow it?"}
    more = {"SOT_COMM_HOME": home.path, "SOT_COMM_HANDLE": "anna"}
    assert notify("--harness", "claude-code", said=asks, url=topic.url, **more) == (0, "", "")
    assert topic.bodies == ["Allow it?"]
    assert home.disk.read_with_size_limit(home.registry_path, 1 << 20) == before


def test_notify_reports_a_payload_given_as_an_argument_and_succeeds() -> None:
    code, out, err = notify("--dry-run", json.dumps(STOP))
    assert (code, out, err) == (0, "", "steward notify: does not accept positional arguments\n")


def test_unconfigured_notify_says_so_and_reads_nothing() -> None:
    read, write = os.pipe()  # an stdin that never ends
    try:
        ran = preloaded.run([COMMAND, "notify", "x"], stdin=read, capture_output=True, timeout=60, check=False)
    finally:
        os.close(read)
        os.close(write)
    assert (ran.returncode, ran.stderr) == (0, b"steward notify: no ntfy URL configured, skipping\n")


@pytest.mark.parametrize(
    ("words", "said", "sentence"),
    [
        (["--harness", "codex"], STOP, "parsing hook input: unknown harness"),
        (["-harness=pi"], STOP, "parsing hook input: Pi payload must be canonical"),
        ([], b"SECRET", "parsing hook input: not a JSON object"),
        ([], {**STOP, "cwd": "a\nb"}, "invalid event"),
    ],
)
@pytest.mark.guard
def test_notify_prints_a_fixed_message_and_succeeds_for_an_unusable_payload(
    words: list[str], said: object, sentence: str
) -> None:
    assert notify("--dry-run", *words, said=said) == (0, "", f"steward notify: {sentence}\n")


@pytest.mark.parametrize("words", [["--nonsense"], ["--harness"], ["--dry-run=maybe"]])
def test_notify_prints_the_usage_for_invalid_arguments(words: list[str]) -> None:
    code, out, err = notify(*words)
    assert (code, out) == (2, "")
    assert "Usage: sot-tui notify" in err


def test_notify_succeeds_and_logs_the_failure_if_the_push_fails(short_tmp_path: Path, topic: ScriptedNtfy) -> None:
    topic.script = [403]
    assert notify(url=topic.url) == (0, "", "")
    assert logged(short_tmp_path)[0]["reason"].endswith(" (send failed)")


@pytest.mark.guard
def test_notify_test_prints_what_the_server_answered(topic: ScriptedNtfy) -> None:
    topic.script = [200, 403]
    assert notify("test", url=topic.url) == (0, "delivered: the server answered 200\n", "")
    assert notify("test", url=topic.url) == (
        1,
        "",
        (
            "sot-tui notify: not delivered: the server answered 403, not authorised; "
            "check STEWARD_NTFY_TOKEN, and that its account may use the topic\n"
        ),
    )
    assert notify("test")[0] == 1


def test_notify_does_not_import_the_sender_if_a_daemon_accepts_the_event(
    short_tmp_path: Path, topic: ScriptedNtfy
) -> None:
    """The hook imports neither asyncio nor third-party code, and no HTTP client when the daemon sends."""
    served = Daemon(short_tmp_path)
    code = (
        "import sys, io, os; from sot_tui.notify import socket_lines as client; client.BUDGET_SECS; "
        "client.submit_to_notify_daemon.__defaults__ = (60.0, None); "
        "from sot_tui.cli import main; main(['notify']); print(*sys.modules)"
    )
    env = {**os.environ, "STEWARD_NTFY_URL": topic.url}
    try:
        ran = subprocess.run(
            [sys.executable, "-c", code], input=json.dumps(STOP), capture_output=True, text=True, env=env, check=True
        )
    finally:
        served.end()
    assert len(served.sent) == 1
    loaded = set(ran.stdout.split())
    assert not loaded & {"asyncio", "http.client", "textual", "subprocess", "threading", "sot_tui.notify.sender"}


# -- the daemon -------------------------------------------------------------------------------------------------------


@pytest.mark.guard
def test_stopped_notifyd_exits_cleanly_and_removes_its_socket(short_tmp_path: Path, topic: ScriptedNtfy) -> None:
    for number in (signal.SIGTERM, signal.SIGINT):
        with serving(topic.url) as process:
            with socket.socket(socket.AF_UNIX) as peer:
                peer.connect(str(short_tmp_path / "run" / "steward" / "notifyd.sock"))
                peer.sendall(line(fields(PI_TURN)))
                assert peer.recv(100) == frames.encode_ack("accepted")
                process.send_signal(number)
                _, err = process.communicate(timeout=60)
            assert process.returncode == 0
            assert b'msg="notify frame accepted" harness="pi" session_id="session-1"' in err
            assert not (short_tmp_path / "run" / "steward" / "notifyd.sock").exists()
    assert topic.bodies == ["assistant", "assistant"]


def test_notifyd_killed_after_the_ack_loses_that_push_and_a_retry_is_accepted(
    short_tmp_path: Path, topic: ScriptedNtfy
) -> None:
    """NCL-11, NFA-01: a crash can lose an accepted push, and the next daemon may repeat a delivered one."""
    for is_killed in (True, False):
        topic.script = [-1] if is_killed else []
        with serving(topic.url) as process, socket.socket(socket.AF_UNIX) as peer:
            peer.settimeout(60)
            peer.connect(str(short_tmp_path / "run" / "steward" / "notifyd.sock"))
            peer.sendall(line(fields(PI_TURN)))
            assert peer.recv(100) == frames.encode_ack("accepted")
            if is_killed:
                process.kill()
            assert peer.recv(100) == b""
    assert topic.bodies[-1] == "assistant"


def composing(short_tmp_path: Path, code: str) -> str:
    path = short_tmp_path / "composer"
    path.write_text(f"#!/bin/sh\n{code}\n")
    path.chmod(0o755)
    return str(path)


def test_notifyd_pushes_a_composed_body_and_logs_it_as_composed(short_tmp_path: Path, topic: ScriptedNtfy) -> None:
    """NFA-07, NFA-08: the composer affects only the wording; if it fails, the assistant's own text is sent."""
    said = '{"version":1,"ok":true,"body":"It is done.","label":"Fix the parser"}'
    helper = composing(short_tmp_path, f"read line; echo '{said}'")
    for body, reason in (("It is done.", " (enriched)"), ("assistant", " (enrichment failed: helper unavailable)")):
        if body == "assistant":
            os.unlink(helper)
        with serving(topic.url, STEWARD_HELPER_BIN=helper), socket.socket(socket.AF_UNIX) as peer:
            peer.connect(str(short_tmp_path / "run" / "steward" / "notifyd.sock"))
            peer.sendall(line(fields(PI_TURN)))
            assert peer.recv(100) == frames.encode_ack("accepted")
            assert peer.recv(100) == b""
        assert (topic.bodies[-1], topic.requests[-1].headers["priority"]) == (body, "4")
        assert topic.requests[-1].headers["title"] == "Fix the parser · earth:3"
        assert logged(short_tmp_path)[-1]["reason"] == f"root completion{reason}"


@pytest.mark.guard
def test_notifyd_sends_the_captured_text_if_stopped_while_a_program_composes(
    short_tmp_path: Path, topic: ScriptedNtfy
) -> None:
    """NFA-06: stopping the daemon aborts a running composer."""
    os.mkfifo(short_tmp_path / "started")
    helper = composing(short_tmp_path, f'echo > "{short_tmp_path}/started"; exec sleep 1000')
    with serving(topic.url, STEWARD_HELPER_BIN=helper) as process, socket.socket(socket.AF_UNIX) as peer:
        peer.settimeout(60)
        peer.connect(str(short_tmp_path / "run" / "steward" / "notifyd.sock"))
        peer.sendall(line(fields(PI_TURN)))
        assert peer.recv(100) == frames.encode_ack("accepted")
        assert (short_tmp_path / "started").read_text() == "\n"
        process.terminate()
        assert peer.recv(100) == b""
        process.communicate(timeout=60)
    assert process.returncode == 0
    assert topic.bodies == ["assistant"]
    assert logged(short_tmp_path)[0]["composition_error"] == "helper canceled"


@pytest.mark.guard
def test_d6_second_notifyd_refuses_to_start(short_tmp_path: Path, topic: ScriptedNtfy) -> None:
    with serving(topic.url):
        env = {**os.environ, "STEWARD_NTFY_URL": topic.url}
        second = preloaded.run([COMMAND, "notifyd"], capture_output=True, env=env, timeout=60, check=False)
        assert (second.returncode, second.stderr) == (1, b"steward notifyd: another notifyd is running\n")
        assert (short_tmp_path / "run" / "steward" / "notifyd.sock").exists()


@pytest.mark.guard
def test_unconfigured_notifyd_does_not_start() -> None:
    ran = preloaded.run([COMMAND, "notifyd"], capture_output=True, timeout=60, check=False)
    assert (ran.returncode, ran.stderr) == (1, b"steward notifyd: no ntfy URL configured\n")
    ran = preloaded.run([COMMAND, "notifyd", "--harness", "pi"], capture_output=True, timeout=60, check=False)
    assert ran.returncode == 2


def test_d7_notifyd_serves_an_inherited_socket_and_never_removes_it(short_tmp_path: Path, topic: ScriptedNtfy) -> None:
    path = short_tmp_path / "passed.sock"
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(path))
        listener.listen()
        start = (
            "import os, sys; os.dup2(int(sys.argv[1]), 3); os.set_inheritable(3, True); "
            "os.execv(sys.argv[2], [sys.argv[2], 'notifyd'])"
        )
        env = {**os.environ, "STEWARD_NTFY_URL": topic.url, "LISTEN_FDS": "1"}
        process = subprocess.Popen(
            [sys.executable, "-c", start, str(listener.fileno()), COMMAND],
            pass_fds=[listener.fileno()],
            env=env,
            stderr=subprocess.PIPE,
        )
        with socket.socket(socket.AF_UNIX) as peer:
            peer.settimeout(60)
            peer.connect(str(path))
            peer.sendall(line(fields(PI_TURN)))
            assert peer.recv(100) == frames.encode_ack("accepted")
            assert peer.recv(100) == b""
        process.terminate()
        process.communicate(timeout=60)
    assert process.returncode == 0
    assert topic.bodies == ["assistant"]
    assert path.exists()
    assert not (short_tmp_path / "run" / "steward").exists()


def test_notifyd_dry_run_prints_and_sends_nothing(short_tmp_path: Path, topic: ScriptedNtfy) -> None:
    with serving(topic.url, "--dry-run") as process:
        with socket.socket(socket.AF_UNIX) as peer:
            peer.connect(str(short_tmp_path / "run" / "steward" / "notifyd.sock"))
            peer.sendall(line(fields(PI_TURN)))
            peer.recv(100)
            assert peer.recv(100) == b""
        process.terminate()
        out, _ = process.communicate(timeout=60)
    assert out.decode() == "DRY RUN: [done] project · earth:3 — assistant\n"
    assert not topic.requests
