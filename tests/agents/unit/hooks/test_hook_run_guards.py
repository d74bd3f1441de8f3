"""What a running hook may approve, announce or answer, and when it must keep still."""

import json
import os
import socket
import tracemalloc
from pathlib import Path

import pytest

from sot_tui.agents import claude, codex, poll_command
from sot_tui.agents.doors import mail_signals
from sot_tui.agents.sessions import handle_links
from sot_tui.base import paths, program
from sot_tui.comm import questions
from sot_tui.hooks import (
    hook_events,
    hook_input,
    mail_notice,
    permission_hook,
    poll_permission,
    stop_feedback,
    turn_end,
    turn_report,
)
from sot_tui.hooks.hook_input import HookInput
from sot_tui.session import turns
from sot_tui.wire import hook_to_engine
from tests.support.joined_session import KEY, JoinedSession
from tests.support.state_scene import NOW, StateScene

pytestmark = pytest.mark.guard


@pytest.fixture
def scene(tmp_path, monkeypatch):
    return StateScene(tmp_path, monkeypatch)


@pytest.fixture
def agent(scene):
    """Run the hook below a Claude Code with pid 500."""
    scene.processes.add(500, "claude")
    scene.processes.run_below(500)


# -- reading mail without a prompt ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("fields", "is_approved"),
    [
        ({}, True),
        ({"tool_name": "mcp__remote__bash"}, False),
        ({"agent_id": "a"}, False),
        ({"agentId": "a"}, False),
        ({"tool_input": {"command": "sot-tui poll", "dangerouslyDisableSandbox": True}}, False),
        ({"tool_input": {"command": "rm x; sot-tui poll"}}, False),
    ],
)
def test_approval_when_it_is_not_the_main_agents_plain_poll_then_none_is_given(fields, is_approved):
    event = HookInput({"tool_name": "Bash", "tool_input": {"command": "sot-tui poll"}, **fields})
    assert bool(poll_permission.build_auto_approval_for_mail_poll(event, os.environ)) == is_approved


@pytest.mark.parametrize(
    ("path", "variables", "names"),
    [
        ("/own:/state/sot/tui/bin", {}, ["sot-tui poll", "comm-poll.sh"]),
        ("/own:/state/sot/tui/bin", {program.BIN_VARIABLE: "/other/sot-tui"}, ["sot-tui poll"]),
        ("/own:/other", {}, ["sot-tui poll"]),
        ("/other:/own", {}, []),
        ("bin:/own", {}, []),
        ("/project/bin:/own", {}, []),
    ],
)
def test_poll_by_name_when_it_could_run_another_program_then_it_is_not_allowed(monkeypatch, path, variables, names):
    environ = {"HOME": "/nowhere", "XDG_STATE_HOME": "/state", "PATH": path, **variables}
    script = f"{paths.tui_state_folder(environ)}/bin/comm-poll.sh"
    installed = {"/own/sot-tui", "/other/sot-tui", "/other/comm-poll.sh", script}  # a real folder may be below /tmp
    monkeypatch.chdir("/")
    monkeypatch.setattr(program, "stable_executable_path", lambda _: "/own/sot-tui")
    monkeypatch.setattr(program, "find_on_path", lambda name, env: "".join(installed & {f"{env['PATH']}/{name}"}))
    assert poll_command.list_auto_approvable_poll_commands(environ, "/project") == ["/own/sot-tui poll", *names]
    assert poll_command.list_auto_approvable_poll_commands(environ, "/own") == []


def test_poll_when_a_link_leads_into_the_workspace_then_it_is_not_allowed(monkeypatch):
    links = {"/own/sot-tui": "/real/project/sot-tui", "/project": "/real/project"}
    with monkeypatch.context() as patch:  # a real folder may be below /tmp
        patch.setattr(program, "stable_executable_path", lambda _: "/own/sot-tui")
        patch.setattr(os.path, "realpath", lambda path: links.get(path, path))
        allowed = poll_command.list_auto_approvable_poll_commands({"PATH": "/own"}, "/project")
    assert allowed == []


def test_poll_command_when_our_path_has_shell_signs_then_it_is_quoted(monkeypatch):
    monkeypatch.setattr(program, "stable_executable_path", lambda _: "/my tools/sot-tui")
    assert poll_command.build_absolute_poll_command({}) == "'/my tools/sot-tui' poll"


# -- announcing mail --------------------------------------------------------------------------------------------------


def announce(scene, **fields):
    return mail_notice.mark_mail_announced_if_notice_due(scene.home, "h", HookInput({"session_id": "s", **fields}))


@pytest.mark.usefixtures("agent")
def test_mail_when_the_hook_is_a_subagents_or_follows_esc_then_it_waits_for_the_next(scene):
    scene.write_inbox("h", "hi")
    events = [{"agent_id": "a"}, {"agentId": "a"}, {"is_interrupt": True}, {"session_id": ""}, {}, {}]
    assert [announce(scene, **fields) for fields in events] == [False, False, False, False, True, False]


@pytest.mark.usefixtures("agent")
@pytest.mark.parametrize("is_child", [True, False])
def test_mail_when_it_is_another_agents_then_it_is_not_announced(scene, is_child):
    scene.write_inbox("h", "hi")
    handle_links.link_handle_to_session(scene.home, os.environ, "h", "owner", joins=True)
    scene.processes.add(501, "codex", parent=500 * is_child)
    scene.processes.run_below(501)
    assert not announce(scene)


@pytest.mark.usefixtures("agent")
def test_mail_when_it_cannot_be_marked_as_announced_then_it_is_not(scene):
    scene.write_inbox("h", "hi")
    scene.write(scene.home.state_folder)
    assert not announce(scene)


@pytest.mark.usefixtures("agent")
def test_clear_when_mail_was_announced_and_a_turn_interrupted_then_both_are_remembered(scene):
    scene.write_inbox("h", "hi")
    mail_notice.set_up_new_mail_signal_file(scene.home, scene.environ, HookInput({"session_id": "s"}))
    mail_signals.get_mail_signal_file(scene.home, scene.environ, "s").create_flag_file(mail_signals.TURN)
    assert announce(scene)
    mail_notice.set_up_new_mail_signal_file(
        scene.home, scene.environ, HookInput({"session_id": "t", "source": "clear"})
    )
    assert not announce(scene, session_id="t")
    assert mail_signals.get_mail_signal_file(scene.home, scene.environ, "t").has_flag_file(mail_signals.TURN)


def test_mail_when_an_agent_started_our_terminal_or_the_conversation_is_another_then_it_is_announced(scene):
    scene.write_inbox("h", "hi")
    scene.processes.add(498, "codex")
    scene.processes.add(499, "sot-capsule", parent=498)
    scene.processes.add(500, "claude", parent=499)
    scene.processes.run_below(500)
    for name in ("s", "t"):
        event = HookInput({"session_id": name, "source": "resume"})
        mail_notice.set_up_new_mail_signal_file(scene.home, scene.environ, event)
        assert announce(scene, session_id=name)


# -- permission requests ----------------------------------------------------------------------------------------------


def set_status(scene, status, since=0):
    stored = {"sessionId": "s", "status": status, "statusUpdatedAt": (NOW + since) * 1000}
    scene.write(".claude/sessions/500.json", stored)


def watch(scene, table=claude.TABLE, **tool_input):
    signal_file = mail_signals.get_mail_signal_file(scene.home, scene.environ, "s")
    signal_file.create(500)
    event = HookInput({"tool_name": "Bash", "tool_input": tool_input})
    return permission_hook.PermissionDialogWatcher(scene.home, scene.environ, table, signal_file, event)


CLOSINGS = {
    "the agent exits": lambda scene, _: scene.processes.end(500),
    "the agent goes on": lambda scene, _: set_status(scene, "busy", 5),
    "its state is lost": lambda scene, _: (scene.user_home / ".claude/sessions/500.json").unlink(),
    "the call finishes": lambda scene, dialog: mail_signals.get_mail_signal_file(
        scene.home, scene.environ, "s"
    ).delete_flag_file(dialog.mark),
    "the plan changes": lambda scene, _: scene.write("plan.md", "Another plan"),
    "the plan is removed": lambda scene, _: (scene.user_home / "plan.md").unlink(),
}


@pytest.mark.usefixtures("agent")
@pytest.mark.parametrize("close", CLOSINGS.values(), ids=CLOSINGS)
def test_dialog_when_what_was_asked_is_gone_then_it_takes_no_answer(scene, close):
    set_status(scene, "waiting")
    dialog = watch(scene, planFilePath=str(scene.write("plan.md", "The plan")), plan="The plan")
    assert dialog.wait_for_dialog()
    assert dialog.is_dialog_open()
    close(scene, dialog)
    assert not dialog.is_dialog_open()


def test_dialog_when_no_agent_is_found_then_it_takes_no_answer(scene):
    assert not watch(scene, codex.TABLE).is_dialog_open()


@pytest.fixture
def engine(monkeypatch):
    """Return the engine's end of the one connection that the hook can make."""
    near, far = socket.socketpair()
    connections = iter([near])
    monkeypatch.setattr(hook_to_engine, "connect_to_engine", lambda *_: next(connections, None))
    with near, far:
        yield far


def forward(scene, dialog):
    answers = []
    permission_hook.forward_permission_request(scene.home, scene.environ, dialog, answers.append)
    return answers


@pytest.mark.usefixtures("agent")
def test_answer_when_it_is_printed_then_the_engine_is_told(scene, engine):
    set_status(scene, "waiting")
    engine.sendall(b"yes\n")
    assert forward(scene, watch(scene)) == [b"yes\n"]
    assert engine.recv(1 << 16).endswith(hook_to_engine.ANSWER_CONFIRMED)


@pytest.mark.usefixtures("agent")
@pytest.mark.shorten(hook_to_engine, LINE_BYTES=1000)
@pytest.mark.parametrize(
    ("argv", "status", "since", "command", "most_secs"),
    [
        (["claude"], "busy", 1, "ls", 0),
        (["claude"], "busy", -1, "ls", 4),
        (["claude"], "waiting", 0, "x" * 1000, 0),
        (["codex", "app-server"], "waiting", 0, "ls", 0),
    ],
    ids=["answered already", "no dialog", "too long", "its server asks"],
)
def test_request_when_the_hook_cannot_answer_it_then_it_is_not_offered(
    scene, engine, argv, status, since, command, most_secs
):
    scene.processes.add(500, *argv)
    set_status(scene, status, since)
    engine.sendall(b"yes\n")
    assert forward(scene, watch(scene, command=command)) == []
    assert scene.clock.now() <= NOW + most_secs
    with pytest.raises(BlockingIOError):
        engine.recv(1, socket.MSG_DONTWAIT)


@pytest.mark.usefixtures("agent")
@pytest.mark.parametrize(("table", "closes_after", "most_secs"), [(codex.TABLE, 100, 11), (claude.TABLE, 1, 2)])
def test_hook_when_the_engine_dies_in_an_answer_then_it_prints_nothing_and_ends(
    scene, engine, table, closes_after, most_secs
):
    def close_dialog_in_time(_):
        assert scene.clock.now() < NOW + most_secs
        if scene.clock.now() > NOW + closes_after:
            set_status(scene, "busy", closes_after)

    set_status(scene, "waiting")
    scene.clock.on_sleep = close_dialog_in_time
    engine.sendall(b"ye")
    engine.shutdown(socket.SHUT_WR)
    assert forward(scene, watch(scene, table)) == []


# -- the end of a turn ------------------------------------------------------------------------------------------------


@pytest.fixture
def session(comm_home):
    joined = JoinedSession(comm_home.parent)
    joined.enable_inbox_locks()
    return joined


def receive_question(session):
    frame = {"from": "peer", "to": "h", "msg": "[question 00000001] Which?"}
    Path(session.home.inbox_path("h")).write_text(json.dumps(frame) + "\n")


def count_replies(session):
    path = Path(session.home.inbox_path("peer"))
    return path.read_text().count(questions.NO_ANSWER) if path.exists() else 0


def test_question_when_ignored_then_the_agent_is_reminded_once_and_the_asker_told(session):
    receive_question(session)
    session.assert_turn_ends(notified_after_turn=True)
    assert count_replies(session) == 0, "the agent has not heard of it yet"
    session.assert_turn_continues()
    reminder = session.assert_turn_continues(held_before=True)
    assert "00000001" in reminder
    assert "Which?" not in reminder, "an agent trusts a hook more than mail"
    session.assert_turn_ends(held_before=True)
    assert count_replies(session) == 1


@pytest.mark.parametrize("is_answered", [True, False])
def test_question_when_answered_or_another_agents_then_the_turn_just_ends(session, is_answered):
    receive_question(session)
    session.assert_turn_continues()
    Path(session.home.cursor_path("h")).write_text("1\n")
    Path(questions.reply_log_path(session.home, "h")).write_text("answer 00000001\n" * is_answered)
    session.assert_turn_ends(is_other_agents_handle=not is_answered)
    assert count_replies(session) == 0


def test_mail_when_another_agents_or_announced_later_then_it_holds_no_turn(session):
    session.write_inbox("peer")
    session.assert_turn_ends(is_other_agents_handle=True)
    session.assert_turn_ends(notified_after_turn=True)


def test_turn_when_the_registry_is_unreadable_then_only_its_own_mail_holds_it_and_only_once(session):
    def is_held(**fields):
        turn = turn_end.TurnEndEvent(KEY, held_before=False, transcript="", last_message="", **fields)
        outcome = turn_end.decide_turn_end_without_registry(session.home, session.who_am_i(), turn)
        if isinstance(outcome, turn_end.ContinueTurnDecision):
            turn_end.record_that_turn_was_extended(session.home, outcome)
        return isinstance(outcome, turn_end.ContinueTurnDecision)

    assert not is_held()
    session.write_inbox("peer")
    assert [is_held(is_other_agents_handle=True), is_held(), is_held()] == [False, True, False]
    session.end()
    assert is_held(), "the registry was readable in between"


def test_turn_when_interrupted_then_it_is_not_finished_work(session):
    session.register(floor="user")
    hook_events.record_interrupt(session.home, session.who_am_i())
    assert not session.own_entry.get("done")


@pytest.mark.parametrize(
    "end_turn",
    [hook_events.record_interrupt, lambda home, context: hook_events.record_turn_failure(home, context, HookInput({}))],
    ids=["interrupt", "failure"],
)
def test_turn_when_it_ends_early_and_the_registry_breaks_then_it_is_over_and_that_is_said(session, end_turn):
    session.prompt("go")
    context = session.who_am_i()
    session.registry("{")
    assert end_turn(session.home, context)
    assert turns.get_running_turn(session.home, context.self_file, KEY) is None


def test_tool_call_when_another_process_or_subagent_makes_the_same_then_it_has_another_mark():
    call = {"tool_name": "Bash", "tool_input": {"command": "ls"}}
    events = [call, call | {"agent_id": "a"}, call | {"tool_name": "Read"}, call | {"tool_input": {"command": "rm"}}]
    assert len({HookInput(event).tool_call_hash({"CLAUDE_PID": pid}) for event in events for pid in "12"}) == 8


def test_dialog_when_the_session_has_not_joined_then_the_registry_is_not_touched(session):
    session.write_registry({})
    context = session.who_am_i()
    session.registry("{")
    assert hook_events.record_permission_dialog(session.home, context, HookInput({}), KEY) == ""


def test_report_marker_when_not_written_by_the_agent_then_it_does_not_count(scene):
    record = {"type": "user", "isMeta": True, "message": {"role": "user", "content": "SITREP: done"}}
    assert turn_report.find_turn_report_marker(scene.home, str(scene.write("log", record)), "", "", ()) is None


@pytest.mark.shorten(hook_input, MAX_INPUT_BYTES=1 << 16)
def test_input_when_too_large_then_it_is_neither_used_nor_kept(scene):
    os.truncate(path := scene.write("input", "{}"), 64 << 20)
    tracemalloc.start()
    try:
        with path.open() as file:
            result = hook_input.read_hook_input(file.fileno(), scene.clock)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert isinstance(result, hook_input.InvalidHookInput)
    assert peak < 48 << 20


def test_notices_when_a_crash_tore_the_last_then_the_others_are_read(scene):
    scene.write(f"{scene.home.state_folder}/stop-feedback-s.jsonl", '"whole"', '"to')
    assert stop_feedback.read_stop_hook_notices(scene.home, "s") == ["whole"]
