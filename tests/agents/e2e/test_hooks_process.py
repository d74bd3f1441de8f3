"""The hooks as real processes, as an agent runs them: any input, any state of the comm home, many at once, killed."""

import json
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest

from sot_tui.agents.catalog import WITH_HOOKS
from sot_tui.base import process_proof
from tests.notify import ntfy
from tests.protocol.e2e.test_verbs_process import beneath
from tests.support.e2e.cli_sandbox import COMMAND, CliSandbox
from tests.support.forking.preloaded import open_filled_stdin
from tests.support.isolation import SYSTEM_PATH
from tests.support.programs import QUOTED_COMMAND
from tests.support.sweeps import sweep

pytestmark = pytest.mark.e2e

EVENTS = ("session-start", "prompt", "blocked", "subagent", "permission", "heartbeat", "stop")
OLD = "2026-01-02T03:04:05Z"
MAIL = b'{"from":"beta-box","to":"alpha-box","msg":"x"}\n'
HELD = "New sot-comm mail for @alpha-box — run comm-poll.sh now, act on it, then end the turn."
GOOD: dict[str, dict[str, Any]] = {
    "session-start": {"hook_event_name": "SessionStart", "source": "startup"},
    "prompt": {"hook_event_name": "UserPromptSubmit", "prompt": "go"},
    "blocked": {"tool_name": "AskUserQuestion", "tool_use_id": "t", "tool_input": {"questions": [{"question": "q?"}]}},
    "subagent": {"tool_name": "Bash", "tool_input": {"command": "ls"}},
    "permission": {"hook_event_name": "PermissionRequest", "tool_name": "Bash"},
    "heartbeat": {"hook_event_name": "PostToolUse", "tool_name": "Bash"},
    "stop": {"hook_event_name": "Stop", "stop_hook_active": False},
    "stop-gently": {"hook_event_name": "Stop", "background_tasks": []},
    "interrupt": {"hook_event_name": "Interrupt"},
    "failure": {"hook_event_name": "StopFailure", "last_assistant_message": "API Error: 400"},
    "ask": {"tool_name": "Bash"},
    "after-tool": {"tool_name": "Bash"},
    "tool-failed": {"tool_name": "Bash"},
    "watch": {"source": "startup"},
    "form": {"hook_event_name": "Elicitation"},
    "bell": {},
}


def run(box: CliSandbox, event: str, given: object = None, *words: str, **more: Any) -> tuple[int, bytes, bytes]:
    """Run a hook with its usual input, or another one."""
    body = given if isinstance(given, bytes) else json.dumps(GOOD[event] if given is None else given).encode()
    return box.run("hook", event, *words, body=body, **more)


def start(box: CliSandbox, event: str) -> subprocess.Popen[bytes]:
    with open_filled_stdin(json.dumps(GOOD[event]).encode()) as stdin:
        return box.start("hook", event, stdin=stdin)


def fed(box: CliSandbox, command: list[str], given: object, **environ: str) -> subprocess.CompletedProcess[bytes]:
    """Run a command line that leads to the installed command, with a hook's input."""
    with open_filled_stdin(json.dumps(given).encode()) as stdin:
        return subprocess.run(
            command, stdin=stdin, cwd=box.work, env=box.env | environ, capture_output=True, check=False
        )


def listing(folder: Path) -> dict[str, tuple[int, bytes]]:
    """Return every file below a folder with its mode and what is in it."""
    found = {}
    for path in sorted(folder.rglob("*")):
        found[str(path.relative_to(folder))] = (path.stat().st_mode, path.read_bytes() if path.is_file() else b"")
    return found


@pytest.fixture
def hooked(joined: CliSandbox) -> CliSandbox:
    """Return the box with a turn running in alpha's session."""
    joined.env["CLAUDE_CODE_SESSION_ID"] = "sess-1"
    assert run(joined, "prompt") == (0, b"", b"")
    return joined


def age(box: CliSandbox) -> dict[str, Any]:
    """Let alpha's turn be a machine's of an hour ago, so that any stamp shows; return its entry."""
    book = box.read_registry()
    book["agents"]["alpha-box"].update(floor="machine", status_at=OLD, last_seen=OLD)
    box.comm.joinpath("registry.json").write_text(json.dumps(book))
    return entry(box)


def entry(box: CliSandbox) -> dict[str, Any]:
    found: dict[str, Any] = box.read_registry()["agents"]["alpha-box"]
    return found


# -- what an agent sees -----------------------------------------------------------------------------------------------


def test_each_hook_of_a_turn_stamps_and_only_a_held_turn_prints_output(hooked: CliSandbox) -> None:
    assert entry(hooked)["state"] == "working"
    assert run(hooked, "heartbeat") == (0, b"", b"")
    assert run(hooked, "blocked") == (0, b"", b"")
    assert (entry(hooked)["state"], entry(hooked)["summary"]) == ("blocked", "q?")
    answered = {"tool_name": "AskUserQuestion", "tool_use_id": "t"}
    assert run(hooked, "heartbeat", answered) == (0, b"", b"")
    assert entry(hooked)["state"] == "working"
    hooked.write_inbox(MAIL)
    code, out, err = run(hooked, "stop")
    assert (code, json.loads(out), err) == (0, {"decision": "block", "reason": HELD}, b"")
    assert out.count(b"\n") == 1
    assert run(hooked, "stop", {"stop_hook_active": True}) == (0, b"", b"")  # the same batch holds no second turn end
    assert run(hooked, "prompt") == (0, b"", b"")
    assert hooked.run("poll")[0] == 0
    last = {"stop_hook_active": True, "last_assistant_message": "SITREP: all is built"}
    assert run(hooked, "stop", last) == (0, b"", b"")
    assert (entry(hooked)["state"], entry(hooked)["summary"]) == ("done", "all is built")


def test_codex_permission_dialog_is_closed_at_once_by_the_next_tool(hooked: CliSandbox) -> None:
    codex = ("--agent", "codex")
    assert run(hooked, "heartbeat", None, *codex) == (0, b"", b"")
    assert run(hooked, "permission", None, *codex) == (0, b"", b"")
    assert (entry(hooked)["state"], entry(hooked)["summary"]) == ("blocked", "Allow Bash?")
    assert run(hooked, "heartbeat", None, *codex) == (0, b"", b"")
    assert entry(hooked)["state"] == "working"


def test_claude_permission_dialog_is_closed_by_its_own_tool_but_not_by_a_subagent_tool(hooked):
    def hook(event, **more):
        assert run(hooked, event, {**GOOD[event], "session_id": "s", **more}) == (0, b"", b"")
        return entry(hooked).get("dialog")

    assert [hook("prompt"), hook("heartbeat"), hook("permission", tool_name="AskUserQuestion")] == [None] * 3
    assert [hook("permission"), hook("heartbeat", agent_id="a1"), hook("heartbeat")] == [*["Allow Bash?"] * 2, None]


@pytest.mark.parametrize(
    ("declared", "state"), [("working", "idle"), ("waiting", "waiting"), ("blocked", "blocked"), ("done", "done")]
)
def test_interrupted_turn_is_not_marked_done_and_keeps_its_declared_state(hooked, declared, state):
    run(hooked, "prompt")
    hooked.run("status", declared, "these words")
    run(hooked, "permission")
    assert run(hooked, "interrupt", None, "--agent", "codex") == (0, b"", b"")
    assert (entry(hooked)["state"], entry(hooked)["summary"]) == (state, "these words")


def test_failed_turn_is_blocked_with_the_error_instead_of_done(hooked):
    run(hooked, "prompt")
    assert run(hooked, "failure") == (0, b"", b"")
    assert (entry(hooked)["state"], entry(hooked)["summary"]) == ("blocked", "API Error: 400")
    assert not entry(hooked).keys() & {"floor", "done"}


@pytest.mark.parametrize(
    ("event", "given", "key"),
    [
        ("stop-gently", "stop-gently", "hookSpecificOutput"),
        ("stop-gently", "stop", "decision"),
        ("stop", "stop-gently", "decision"),
    ],
)
def test_mail_holds_a_turn_with_a_note_only_where_that_is_requested_and_supported(hooked, event, given, key):
    hooked.write_inbox(b'{"from":"beta-box","to":"alpha-box","repo":"b","msg":"hi","ts":"2026-01-02T03:04:05Z"}\n')
    said = run(hooked, event, GOOD[given])[1]
    assert (next(iter(json.loads(said))), b"New sot-comm mail" in said) == (key, True)


def test_agent_is_told_to_deny_a_subagent_the_use_of_mail(box: CliSandbox) -> None:
    given = {"tool_name": "Bash", "agent_id": "a1", "tool_input": {"command": "comm-poll.sh"}}
    code, out, err = run(box, "subagent", given)
    assert (code, err) == (0, b"")
    decision = json.loads(out)["hookSpecificOutput"]
    assert (decision["hookEventName"], decision["permissionDecision"]) == ("PreToolUse", "deny")
    assert "`comm-poll.sh`" in decision["permissionDecisionReason"]
    assert run(box, "subagent") == (0, b"", b"")
    assert not box.comm.exists()


def test_joined_agent_is_told_who_it_is_at_session_start(hooked: CliSandbox) -> None:
    code, out, err = run(hooked, "session-start")
    assert (code, err) == (0, b"")
    assert out.startswith(b"You are @alpha-box, ")


# -- what is wrong ----------------------------------------------------------------------------------------------------

WRONG = {
    "nothing": b"",
    "text": b"not json",
    "nul": b"\0" * 5000,
    "list": b"[1]",
    "half": b'{"prompt":',
    "twice": b'{"prompt":"a","prompt":"b"}',
    "latin": b'{"prompt":"\xe9"}',
    "deep": b'{"prompt":' + b"[" * 100_000,
    "kinds": b'{"prompt":7,"tool_name":[],"tool_input":"x","stop_hook_active":"no","session_id":{},"agent_id":[1]}',
    "another event": b'{"hook_event_name":"SubagentStop","prompt":"x"}',
    "ten megabytes": b'{"prompt":"' + b"x" * 10_000_000,
    "thirty megabytes": b'{"prompt":"' + b"x" * 30_000_000 + b'"}',
}


@sweep(kind=WRONG, in_gate=[("half",), ("deep",), ("kinds",), ("another event",), ("thirty megabytes",)])
def test_bad_hook_input_lets_the_turn_go_on_and_prints_nothing(hooked: CliSandbox, kind: str) -> None:
    given = WRONG[kind]
    for event in EVENTS:
        if event == "stop" and given.startswith(b'{"prompt":7'):
            continue  # fields of another kind count as missing, and a stop needs none
        before = age(hooked)
        code, out, err = run(hooked, event, given)
        assert (code, out) == (0, b"") or (event == "session-start" and code == 0), event
        assert err.count(b"\n") <= 1, event
        if event in {"prompt", "stop"}:
            assert entry(hooked) == before, event


def test_hook_reads_ten_megabytes_of_input(hooked: CliSandbox) -> None:
    given = {"prompt": "go", "tool_response": "x" * 10_000_000}
    assert run(hooked, "prompt", given) == (0, b"", b"")
    assert run(hooked, "heartbeat", given) == (0, b"", b"")
    assert entry(hooked)["floor"] == "user"


@sweep(text=["", "broken", '{"agents":[]}', "{}{}"], in_gate=[("",), ('{"agents":[]}',)])
def test_hooks_leave_an_unreadable_registry_alone_and_let_the_turn_go_on(hooked: CliSandbox, text: str) -> None:
    registry = hooked.comm / "registry.json"
    registry.write_text(text)
    hooked.write_inbox(MAIL)
    assert b"once the registry can be read" in run(hooked, "stop")[1]  # mail holds it, once
    for event in EVENTS:
        code, out, err = run(hooked, event)
        assert (code, out) == (0, b""), event
        assert err.count(b"\n") <= 1
        if event in {"prompt", "stop"}:
            assert b"the registry could not be read" in err
    assert registry.read_text() == text


def test_hooks_report_an_invalid_variable_and_let_the_turn_go_on(hooked: CliSandbox) -> None:
    hooked.env["SOT_LOCK_WAIT_SECS"] = "soon"
    for event in ("prompt", "blocked", "permission", "stop"):
        code, out, err = run(hooked, event)
        assert (code, out) == (0, b""), event
        assert err.startswith(f"sot-tui hook {event}: SOT_LOCK_WAIT_SECS is not a number".encode()), err


@pytest.mark.parametrize("dead", [False, True])
def test_locked_registry_does_not_stop_the_turn_and_mail_still_holds_it(hooked: CliSandbox, dead: bool) -> None:
    hooked.env["SOT_LOCK_WAIT_SECS"] = "0"
    record = process_proof.build_record_for_this_process(process_proof.SystemProcessInfo(), fresh_reads=True)
    record = record.replace(pid="4194304") if dead else record
    hooked.comm.joinpath(".registry.lock").write_text(record.serialized_lock_file_line)
    for event in ("prompt", "blocked", "heartbeat", "permission"):
        code, out, _ = run(hooked, event)
        assert (code, out) == (0, b""), event
    hooked.write_inbox(MAIL)
    assert json.loads(run(hooked, "stop")[1])["reason"] == HELD
    assert run(hooked, "stop", {"stop_hook_active": True})[0] == 0


def test_unwritable_comm_home_does_not_stop_the_turn(hooked: CliSandbox) -> None:
    """Not even root writes where a file stands in the folder's place."""
    for name in ("state", ".registry.lock.tmp"):
        path = hooked.comm / name
        if path.is_dir():
            for below in path.iterdir():
                below.unlink()
            path.rmdir()
        path.write_text("in the way")
    hooked.write_inbox(MAIL)
    for event in EVENTS:
        assert run(hooked, event)[0] == 0, event


@pytest.mark.parametrize("closed", ["<&-", ">&-", "2>&-", "<&- >&- 2>&-", ">/dev/full"])
def test_hooks_exit_cleanly_if_a_stream_is_closed_or_full(hooked: CliSandbox, closed: str) -> None:
    hooked.write_inbox(MAIL)
    for event in EVENTS:
        code, _, err = run(hooked, event, redirections=closed)
        assert code == 0, (event, err)


def test_hold_that_could_not_be_printed_is_repeated_at_the_next_turn_end(hooked: CliSandbox) -> None:
    hooked.write_inbox(MAIL)
    command = ["sh", "-c", '"$0" hook stop >&-', COMMAND]
    assert fed(hooked, command, GOOD["stop"]).returncode == 0
    assert json.loads(run(hooked, "stop")[1])["reason"] == HELD


@pytest.mark.parametrize("words", [[], ["x"], ["stop", "more"], ["stop", "--agent", "vim"], ["--agent"]])
@pytest.mark.guard
def test_bad_hook_arguments_do_not_give_the_exit_code_that_blocks_an_agent(box: CliSandbox, words: list[str]) -> None:
    code, out, err = box.run("hook", *words, body=b"{}")
    assert (code, out, err.count(b"\n")) == (1, b"", 1)


def test_disabled_hooks_read_and_write_nothing(hooked: CliSandbox) -> None:
    hooked.write_inbox(MAIL)
    hooked.env["SOT_COMM_HOOKS"] = "off"
    before = listing(hooked.comm)
    for event in EVENTS:
        assert run(hooked, event) == (0, b"", b"")
    assert listing(hooked.comm) == before


# -- who may not ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("row", ["", "ws-stray-1"])
def test_hooks_of_a_refused_process_write_nothing_under_the_comm_home(hooked: CliSandbox, row: str) -> None:
    """SUB-14: below two agents, or in an unproven row, hooks leave the comm home untouched."""
    hooked.write_inbox(MAIL)
    hooked.comm.joinpath("state", "askq-t.marker").touch()
    before = listing(hooked.comm)
    for event in EVENTS:
        given = GOOD[event] if event != "heartbeat" else {"tool_name": "AskUserQuestion", "tool_use_id": "t"}
        command = [COMMAND, "hook", event]
        if not row:
            command = beneath("claude", "-p", beneath("codex", "exec", command))
        ran = fed(hooked, command, given, SOT_WORKSPACE_ID=row)
        assert (ran.returncode, ran.stdout, ran.stderr) == (0, b"", b""), event
    assert listing(hooked.comm) == before


def test_hooks_create_no_comm_home_if_nobody_has_joined_on_the_machine(box: CliSandbox) -> None:
    for event in EVENTS:
        assert run(box, event) == (0, b"", b"")
    assert not box.comm.exists()


def test_hook_still_acts_for_a_session_that_has_left_its_project_folder(hooked: CliSandbox) -> None:
    elsewhere = hooked.work.parent / "elsewhere"
    elsewhere.mkdir()
    hooked.write_inbox(MAIL)
    env = {**hooked.env, "CLAUDE_PROJECT_DIR": str(hooked.work)}
    _, out, _ = run(hooked, "stop", None, cwd=elsewhere, env=env)
    assert json.loads(out)["reason"] == HELD


# -- many at once, and killed -----------------------------------------------------------------------------------------


def test_sixteen_concurrent_hooks_all_succeed_and_leave_the_registry_intact(hooked: CliSandbox) -> None:
    hooked.write_inbox(MAIL)
    events = [event for event in EVENTS if event != "session-start"] * 3
    running = [start(hooked, event) for event in events[:16]]
    ended = [(process.wait(timeout=60), process.stdout.read() if process.stdout else b"") for process in running]
    assert {code for code, _ in ended} == {0}
    assert sum(HELD.encode() in out for _, out in ended) >= 1
    assert set(hooked.read_registry()["agents"]) == {"alpha-box", "beta-box"}
    for path in hooked.comm.rglob("*"):
        assert path.stat().st_mode & 0o077 == 0, path
    for process in running:
        for stream in (process.stdout, process.stderr):
            if stream is not None:
                stream.close()


@pytest.mark.stress
def test_hooks_killed_at_any_instant_lose_no_mail_and_leave_the_registry_intact(hooked: CliSandbox) -> None:
    hooked.write_inbox(MAIL)
    for number in range(60):
        event = EVENTS[1 + number % 6]
        process = start(hooked, event)
        try:
            process.wait(timeout=number / 1000)
        except subprocess.TimeoutExpired:
            process.kill()
        process.wait(timeout=60)
        for stream in (process.stdout, process.stderr):
            if stream is not None:
                stream.close()
        assert set(hooked.read_registry()["agents"]) == {"alpha-box", "beta-box"}
    for path in hooked.comm.rglob("*"):
        assert path.stat().st_mode & 0o077 == 0, path
    for path in hooked.comm.joinpath("state").iterdir():
        path.unlink()  # what an earlier hold told is not what is asked here
    assert json.loads(run(hooked, "stop")[1])["reason"] == HELD
    assert hooked.run("poll")[1].count(b"\n") == 1


# -- the agents' settings ---------------------------------------------------------------------------------------------


@pytest.fixture
def agents(box: CliSandbox) -> CliSandbox:
    """Return a box on which a person uses both agents."""
    home = Path(box.env["HOME"])
    (home / ".claude").mkdir()
    (home / ".codex").mkdir()
    settings = {"model": "opus", "hooks": {"Stop": [{"hooks": [{"type": "command", "command": "mine"}]}]}}
    (home / ".claude" / "settings.json").write_text(json.dumps(settings, indent=2) + "\n")
    return box


def test_install_and_uninstall_restore_the_settings_byte_for_byte(agents: CliSandbox) -> None:
    home = Path(agents.env["HOME"])
    settings = home / ".claude" / "settings.json"
    codex = home / ".codex" / "hooks.json"
    before = settings.read_bytes()
    assert agents.run("hooks", "status")[0] == 1
    assert agents.run("hooks", "diff")[0] == 1
    assert settings.read_bytes() == before
    code, out, err = agents.run("hooks", "install")
    assert (code, err) == (0, b"")
    assert f"Claude Code: 13 hooks installed in {settings} (backup: {settings}.".encode() in out
    assert f"Codex: 5 hooks installed in {codex}\n".encode() in out
    there = settings.read_bytes()
    code, out, err = agents.run("hooks", "install")
    assert (code, out.count(b"already"), err) == (0, 2, b"")
    assert settings.read_bytes() == there
    assert agents.run("hooks", "status")[0] == 0
    assert agents.run("hooks", "diff") == (0, b"", b"")
    shown = json.loads(agents.run("hooks", "status", "--json")[1])["agents"]
    assert [(one["agent"], one["hooks"], one["missing"]) for one in shown] == [("claude", 13, []), ("codex", 5, [])]
    assert [one["skills"] for one in shown] == [{"sot-comm": "ours", "sot-session-start": "ours"}] * 2
    assert (home / ".codex/skills/sot-comm/SKILL.md").is_file()
    assert agents.run("hooks", "uninstall")[0] == 0
    assert settings.read_bytes() == before
    assert json.loads(codex.read_text()) == {}
    assert list(home.rglob("SKILL.md")) == []


def test_status_calls_a_hook_in_another_form_outdated(agents: CliSandbox) -> None:
    hooks = Path(agents.env["HOME"]) / ".codex" / "hooks.json"
    agents.run("hooks", "install", "--agent", "codex")
    installed = json.loads(hooks.read_text())
    installed["hooks"]["Stop"][0]["hooks"][0]["timeout"] = 1
    hooks.write_text(json.dumps(installed))
    code, out, _ = agents.run("hooks", "status", "--agent", "codex")
    assert code == 1
    assert b"Codex: 5 of 5 hooks installed" in out
    assert b"  outdated: Stop" in out


def test_notifier_hooks_are_installed_on_request_or_for_a_topic_and_stay_until_removed(
    agents: CliSandbox,
) -> None:
    settings = Path(agents.env["HOME"]) / ".claude" / "settings.json"
    before = settings.read_bytes()
    bare = agents.run("hooks", "install")[1]
    assert (b"Claude Code: 13 hooks installed" in bare, b"notifications" in bare) == (True, False)
    six = settings.read_bytes()
    assert agents.run("hooks", "status", "--notify")[1].count(b"  missing: ") == 3
    code, out, err = agents.run("hooks", "install", "--notify")
    assert (code, err) == (0, b"")
    assert f"Claude Code: 15 hooks installed in {settings}".encode() in out
    assert b"for notifications, set STEWARD_NTFY_URL or STEWARD_NTFY_URL_FILE" in out
    assert b"its hooks cannot send phone notifications" in out
    eight = settings.read_bytes()
    for words in (["status"], ["diff"], ["install"]):  # once there, they are looked after
        assert agents.run("hooks", *words)[0] == 0
    assert settings.read_bytes() == eight
    assert agents.run("hooks", "uninstall", "--notify")[0] == 0
    assert settings.read_bytes() == six
    assert (Path(agents.env["HOME"]) / ".claude/skills/sot-comm/SKILL.md").is_file()
    agents.env["STEWARD_NTFY_URL"] = "http://127.0.0.1:1/x"
    assert agents.run("hooks", "status")[0] == 1
    shown = json.loads(agents.run("hooks", "status", "--json")[1])["agents"][0]
    assert (shown["hooks"], [(one["event"], one["verb"]) for one in shown["missing"]]) == (
        15,
        [("Stop", "hook"), ("Notification", "notify"), ("SessionEnd", "notify")],
    )
    assert b"only 12 of 15 installed in" in agents.run("doctor")[1]
    code, out, _ = agents.run("hooks", "install")
    assert (code, b"for notifications, set" in out, settings.read_bytes()) == (0, False, eight)
    assert agents.run("hooks", "uninstall")[0] == 0
    assert settings.read_bytes() == before


def test_notifier_hooks_are_not_installed_if_steward_already_runs(agents: CliSandbox) -> None:
    settings = Path(agents.env["HOME"]) / ".claude" / "settings.json"
    theirs = {"hooks": [{"type": "command", "command": "steward notify --harness claude-code", "timeout": 90}]}
    table = {"hooks": {event: [theirs] for event in ("Stop", "Notification", "SessionEnd")}}
    settings.write_text(json.dumps(table))
    code, out, _ = agents.run("hooks", "install", "--notify", "--agent", "claude")
    assert (code, b"another hook already sends notifications there" in out) == (0, True)
    assert settings.read_text().count(" notify ") == 3
    assert agents.run("hooks", "status", "--notify")[0] == 1  # codex has none of its hooks
    assert agents.run("hooks", "status", "--notify", "--agent", "claude")[0] == 0
    assert agents.run("hooks", "uninstall")[0] == 0
    assert json.loads(settings.read_text()) == table


def test_installed_notifier_hooks_push_once_for_a_claude_turn_and_not_for_a_subagent(
    agents: CliSandbox,
) -> None:
    """Each finished turn or need causes exactly one push; subagents cause none."""
    assert agents.run("hooks", "install", "--notify", "--agent", "claude")[0] == 0
    events = json.loads((Path(agents.env["HOME"]) / ".claude" / "settings.json").read_text())["hooks"]
    said = {"session_id": "s", "cwd": str(agents.work), "last_assistant_message": "built", "message": "Allow it?"}
    need = {"notification_type": "permission_prompt"}
    with ntfy.serving() as topic:
        agents.env["STEWARD_NTFY_URL"] = topic.url
        happened: list[tuple[str, dict[str, str]]] = [
            ("Stop", {}),
            ("Notification", need),
            ("Notification", {"notification_type": "idle_prompt"}),
            ("SessionEnd", {}),
            ("SubagentStop", {}),
            ("Stop", {"agent_id": "a1"}),
            ("Notification", {**need, "agent_type": "reviewer"}),
        ]
        for event, more in happened:
            given = {**said, "hook_event_name": event, **more}
            kind = more.get("notification_type", "")
            groups = [one for one in events.get(event, []) if re.fullmatch(one.get("matcher") or ".*", kind)]
            for command in [one["command"] for group in groups for one in group["hooks"] if one["command"] != "mine"]:
                ran = fed(agents, ["sh", "-c", command], given)
                assert (ran.returncode, ran.stdout, ran.stderr) == (0, b"", b""), command
    assert topic.bodies == ["built", "Allow it?"]
    assert [got.headers["priority"] for got in topic.requests] == ["4", "5"]


def test_three_documented_commands_send_a_new_user_a_push_and_install_the_hooks(
    agents: CliSandbox,
) -> None:
    page = (Path(__file__).parents[3] / "docs" / "guide" / "phone.md").read_text(encoding="utf-8")
    lines = page.partition("## Set up notifications from a shell")[2].partition("\n## ")[0].splitlines()
    typed = [line for line in lines if line.startswith("    ")]
    assert len(typed) == 3
    with ntfy.serving() as topic:
        script = "\n".join(typed).replace("https://ntfy.sh/a-name-that-nobody-guesses", topic.url)
        assert topic.url in script
        env = {**agents.env, "PATH": f"{Path(COMMAND).parent}:{SYSTEM_PATH}"}
        ran = subprocess.run(["sh", "-ec", script], env=env, cwd=agents.work, capture_output=True, check=False)
    assert (ran.returncode, ran.stderr) == (0, b"")
    assert ran.stdout.startswith(b"delivered: the server answered 200\nClaude Code: ")
    assert b"\nClaude Code: 15 hooks installed in " in ran.stdout
    assert len(topic.requests) == 1


def test_turn_held_for_new_mail_is_pushed_only_when_it_ends(hooked: CliSandbox) -> None:
    """Each finished turn causes exactly one push, and a held turn has not finished."""
    end = {"hook_event_name": "Stop", "session_id": "s", "last_assistant_message": "first"}
    with ntfy.serving() as topic:
        hooked.env["STEWARD_NTFY_URL"] = topic.url
        hooked.write_inbox(MAIL)
        code, out, err = run(hooked, "stop", end, "--notify")
        assert (code, json.loads(out)["decision"], err) == (0, "block", b"")
        assert not topic.requests
        assert hooked.run("poll")[0] == 0
        last = {**end, "stop_hook_active": True, "last_assistant_message": "SITREP: all is built"}
        assert run(hooked, "stop", last, "--notify") == (0, b"", b"")
        assert topic.bodies == ["SITREP: all is built"]
        assert entry(hooked)["state"] == "done"
        hooked.env["SOT_COMM_HOOKS"] = "off"
        hooked.write_inbox(MAIL * 2)  # which would hold it
        assert run(hooked, "stop", {**end, "last_assistant_message": "off"}, "--notify") == (0, b"", b"")
        assert topic.bodies[1:] == ["off"]
        del hooked.env["SOT_COMM_HOOKS"]
        (hooked.comm / "registry.json").write_text("not a registry")
        assert b"once the registry can be read" in run(hooked, "stop", end, "--notify")[1]
        code, out, err = run(hooked, "stop", {**end, "last_assistant_message": "still"}, "--notify")
        assert (code, out) == (0, b"")
        assert topic.bodies[2:] == ["still"]


@pytest.mark.guard
def test_stop_hook_reports_a_missing_push_target_and_still_stamps(hooked: CliSandbox) -> None:
    said = b"steward notify: no ntfy URL configured, skipping\n"
    assert run(hooked, "stop", None, "--notify") == (0, b"", said)
    assert entry(hooked).get("floor") is None
    for words in (("prompt", "--notify"), ("stop", "--notify", "--agent", "codex")):
        code, out, err = hooked.run("hook", *words, body=b"{}")
        assert (code, out, err.count(b"\n")) == (1, b"", 1)


def test_installed_hook_commands_work_when_the_agents_run_them(agents: CliSandbox) -> None:
    agents.join()
    assert agents.run("hooks", "install")[0] == 0
    home = Path(agents.env["HOME"])
    for file, agent in ((home / ".claude" / "settings.json", "claude"), (home / ".codex" / "hooks.json", "codex")):
        events = json.loads(file.read_text())["hooks"]
        for wanted in WITH_HOOKS[agent].hooks:
            (command,) = [
                one["command"]
                for group in events[wanted.event]
                if group.get("matcher", "") == wanted.matcher
                for one in group["hooks"]
                if one["command"].endswith(f" hook {wanted.words}")
            ]
            given = {**GOOD[wanted.words.split()[0]], "session_id": "s", "hook_event_name": wanted.event}
            ran = fed(agents, ["sh", "-c", command], given)
            assert (ran.returncode, ran.stderr) == (0, b""), command
    assert entry(agents)["state"] == "done"


@pytest.mark.guard
def test_install_skips_settings_that_are_not_json_and_still_sets_up_the_other_agent(
    agents: CliSandbox,
) -> None:
    settings = Path(agents.env["HOME"]) / ".claude" / "settings.json"
    settings.write_text("{ // mine\n}")
    code, out, err = agents.run("hooks", "install")
    assert code == 1
    assert err.startswith(f"Claude Code: {settings} is left alone: not JSON".encode())
    assert b"Codex: 5 hooks installed" in out
    assert settings.read_text() == "{ // mine\n}"
    assert agents.run("hooks", "status", "--json")[0] == 1


def test_install_creates_nothing_for_a_missing_agent_unless_it_is_named(box: CliSandbox) -> None:
    code, out, err = box.run("hooks", "install")
    assert (code, out, err.count(b"\n")) == (1, b"", 1)
    home = Path(box.env["HOME"])
    assert not list(home.iterdir())
    assert box.run("hooks", "install", "--agent", "claude")[0] == 0
    assert (home / ".claude" / "settings.json").stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("words", [[], ["x"], ["install", "x"], ["install", "--agent", "vi"], ["diff", "--json"]])
def test_hooks_command_lists_the_valid_arguments_when_given_wrong_ones(box: CliSandbox, words: list[str]) -> None:
    code, out, err = box.run("hooks", *words)
    assert (code, out) == (2, b"")
    assert b"Usage: sot-tui hooks" in err


def test_install_uses_the_link_on_the_search_path_or_else_the_path_of_the_program(
    agents: CliSandbox,
) -> None:
    settings = Path(agents.env["HOME"]) / ".claude" / "settings.json"

    def installed(path: str) -> str:
        agents.env["PATH"] = path
        assert agents.run("hooks", "install", "--agent", "claude")[0] == 0
        found: str = json.loads(settings.read_text())["hooks"]["Stop"][-1]["hooks"][0]["command"]
        assert len(json.loads(settings.read_text())["hooks"]["Stop"]) == 2
        return found

    guarded = "export PYTHONPATH= PYTHONHOME= PYTHONPYCACHEPREFIX=; test -x {0} || exit 0; exec {0} hook stop-gently"
    assert installed(SYSTEM_PATH) == guarded.format(QUOTED_COMMAND)
    own = str(Path(COMMAND).parent)
    other = agents.work / "bin"
    other.mkdir()
    (other / "sot-tui").symlink_to(COMMAND)
    linked = installed(f"{other}:{SYSTEM_PATH}")
    assert linked == guarded.format(other / "sot-tui")
    (other / "sot-tui").unlink()
    absent = fed(agents, ["sh", "-c", linked], {})
    assert (absent.returncode, absent.stdout, absent.stderr) == (0, b"", b"")
    (other / "sot-tui").write_text("#!/bin/sh\n")
    (other / "sot-tui").chmod(0o755)
    assert installed(f"{other}:{own}:{SYSTEM_PATH}") == guarded.format(QUOTED_COMMAND)


def test_uninstall_removes_the_extension_unless_the_user_changed_it(box):
    path = Path(box.env["HOME"], ".copilot/extensions/sot-tui/extension.mjs")
    install = ("hooks", "install", "--agent", "copilot")
    assert box.run(*install)[0] == 0
    text = path.read_text()
    assert f'["{COMMAND}"' in text
    assert text.splitlines()[-1].startswith("// ")
    assert (box.run("hooks", "uninstall")[0], path.exists()) == (0, False)
    box.run(*install)
    path.write_text("mine\n" + text)
    box.run(*install)
    box.run("hooks", "uninstall")
    assert path.read_text() == "mine\n" + text
