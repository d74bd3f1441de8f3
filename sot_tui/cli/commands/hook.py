"""`sot-tui hook EVENT`: the command that agents run on their events, with one JSON object on stdin.

A hook does nothing unless its session has joined the registry (WRK-16). Two events are exempt: `ask`, which waits for
an answer from the dashboard, and `watch`, which names the file that signals new mail. A process that fails the session
identity check leaves the message folder untouched (SUB-12).

Errors never stop the agent's turn: the error is one line on stderr, stdout has only what the agent expects, and the
exit code is 0. The `bell` event, sent when the signal file changes, exits with 2 to wake the agent if it has new
mail.
"""

import os
from collections.abc import Callable, Mapping
lazy import gc

from sot_tui.agents import catalog
from sot_tui.base import options, paths, user_input
from sot_tui.base.errors import ExitCode, SotError, StdoutWriteError
from sot_tui.base.jsonline import encode_compact
from sot_tui.base.records import Record
from sot_tui.cli.shared.console import print_stderr, report_failure, write_stdout
from sot_tui.comm import scratch
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.hooks import hook_input
from sot_tui.hooks.hook_input import ALLOWED_CHECK_VARIABLE, HookInput, InvalidHookInput
lazy from sot_tui.agents import conversations
lazy from sot_tui.agents.channels import commit_note, signal_files
lazy from sot_tui.agents.channels.signal_files import SignalFile
lazy from sot_tui.agents.sandboxes.git_guard import remove_stale_cherry_pick
lazy from sot_tui.agents.sessions import handle_links, linked_worktrees
lazy from sot_tui.cli.commands.notify import send_push_for_hook_input
lazy from sot_tui.client import hook_to_engine
lazy from sot_tui.comm.notice_claims import NOTICE
lazy from sot_tui.comm.registry import RegistryReadFailed
lazy from sot_tui.hooks import (
    heartbeat,
    hook_events,
    hook_server,
    installed_hooks,
    mail_notice,
    model_switch,
    permission_hook,
    plugin,
    poll_permission,
    refusals,
    subagent,
    task_briefing,
    turn_end,
)
lazy from sot_tui.hooks.approval import plan_mode
lazy from sot_tui.identity import entry_updates, server_thread, session_identity, start, terminal_join, turns
lazy from sot_tui.identity.session_identity import SessionIdentity

USAGE = """\
Examples:
  echo '{"prompt":"go"}' | sot-tui hook prompt    what Claude Code runs when you submit a prompt
  sot-tui hooks install                           set up your agents to run these hooks

Usage: sot-tui hook EVENT [--agent claude|codex|gemini|copilot] < INPUT
       sot-tui hook stop --notify < INPUT
       sot-tui hook serve

Events:
  session-start, prompt      a session or a turn starts
  session-end                a session ends; it leaves if it joined by itself (see sot-tui setup)
  blocked, permission        the agent asks a question, or asks for permission
  ask                        like permission, but waits for an answer from the dashboard
  form                       an MCP server opens a form: passes its words to the dashboard
  model                      you chose another model: keeps it for a restart
  subagent                   a command is about to run: keeps sub-agents away from messages, then like allow-poll
  allow-poll                 lets the agent read its messages, or run its plan's check, without asking
  own-tool                   one of our tools is about to run: keeps sub-agents away from it
  heartbeat                  a tool has run
  after-tool, tool-failed    like heartbeat, and announces new messages
  mail                       only announces new messages
  watch, bell                names the file that signals new messages; that file changed (exit code 2 if there are any)
  stop, stop-gently          the turn is about to end; stop-gently reports new messages as a note, not as an error
  interrupt, failure         you stopped the turn, or an error ended it

--notify also sends a push when the turn ends (see sot-tui notify). SOT_COMM_HOOKS=off disables the hooks.
serve is for Claude Code's plugin: it handles the events around tool calls in one process, until stdin closes.
"""

_AGENT_EVENT_NAMES = {
    "session-start": ("SessionStart",),
    "session-end": ("SessionEnd",),
    "allow-poll": ("PreToolUse",),
    "prompt": ("UserPromptSubmit",),
    "blocked": ("PreToolUse",),
    "subagent": ("PreToolUse",),
    "own-tool": ("PreToolUse",),
    "permission": ("PermissionRequest",),
    "heartbeat": ("PostToolUse", "PostToolUseFailure"),
    "stop": ("Stop",),
    "stop-gently": ("Stop",),
    "interrupt": ("Interrupt",),
    "failure": ("StopFailure",),
    "ask": ("PermissionRequest",),
    "form": ("Elicitation",),
    "model": ("PostModelSwitch",),
    "after-tool": ("PostToolUse",),
    "tool-failed": ("PostToolUseFailure",),
    "mail": ("BeforeAgent", "PostToolUse"),
    "watch": ("SessionStart", "CwdChanged"),
    "bell": ("FileChanged",),
}
"""The agents' own names for each event. Input that names a different event is ignored."""

_NOTIFY = "--notify"
_STOP_EVENTS = frozenset({"stop", "stop-gently"})

_WAKE_EXIT_CODE = 2
"""The exit code that makes the agent start a turn."""


class _HookInvocation(Record):
    """One run of a hook: our name for the event, the agent's key, its input, and its session id made safe for files."""

    event: str
    agent: str
    input: HookInput
    session: str

    @property
    def is_from_subagent(self) -> bool:
        return bool(self.input.get_str("agent_id"))  # only a sub-agent's events have this field


def main(argv: list[str]) -> int:
    """Run `sot-tui hook`: handle one event from an agent.

    Bad arguments exit with 1, because the usual 2 would block the agent.
    """
    if argv == ["serve"]:
        return _run_tool_hook_server()
    if _are_hooks_disabled() and _NOTIFY not in argv:
        return ExitCode.OK
    try:
        args = options.parse_args(argv, USAGE)
    except options.CommandLineError as error:
        return report_failure(f"sot-tui hook: {error.message}; sot-tui hook --help lists them")
    event = args.positionals[0] if len(args.positionals) == 1 else ""
    agent = args.values_by_option_name.get("--agent", catalog.DEFAULT.key)
    is_known = event in _AGENT_EVENT_NAMES and agent in catalog.WITH_HOOKS
    if not is_known:
        return report_failure("sot-tui hook: no such event; sot-tui hook --help lists them")
    notify = args.has_option(_NOTIFY)
    can_notify = event in _STOP_EVENTS and bool(catalog.WITH_HOOKS[agent].push_hooks)
    if notify and not can_notify:
        return report_failure("sot-tui hook: only Claude Code's stop is notified of; sot-tui hook --help says more")
    continues = _run_hook_action_reporting_errors(event, lambda: _run_hook(event, agent, notify=notify))
    return _WAKE_EXIT_CODE if continues and event == "bell" else ExitCode.OK


def _run_tool_hook_server() -> int:
    def run_hook(event: str, data: bytes) -> None:
        if not _are_hooks_disabled():
            _run_hook_action_reporting_errors(
                event, lambda: _handle_hook_input(get_current_comm_home(), event, catalog.DEFAULT.key, data)
            )

    gc.enable()  # subcommands start with it disabled, as most exit at once
    hook_server.serve_requests(run_hook)
    return ExitCode.OK


def _are_hooks_disabled() -> bool:
    return user_input.parse_bool(os.environ.get("SOT_COMM_HOOKS")) is False


def _run_hook_action_reporting_errors(event: str, action: Callable[[], bool | None]) -> bool:
    """Run `action`, and return whether it returned True. If it raises, print one line to stderr and return False."""
    try:
        return bool(action())
    except StdoutWriteError:
        pass  # the agent has closed our stdout
    except SotError as error:
        print_stderr(f"sot-tui hook {event}: {error.message}")
    except Exception as error:  # noqa: BLE001  (a bug here must not stop the agent's turn)
        print_stderr(f"sot-tui hook {event}: {type(error).__name__}: {error}")
    return False


def _run_hook(event: str, agent: str, *, notify: bool) -> bool:
    """Read the hook's input and handle it. Return True if the agent must keep working or be woken."""
    home = get_current_comm_home()
    data = hook_input.read_hook_input(0, home.clock)
    if not notify and _is_superseded_by_installed_hook(home, event, agent):
        return False
    if event in _STOP_EVENTS:
        _tidy_up_after_sandbox()
    continues = False
    if not _are_hooks_disabled():  # `--notify` sends its push even while the hooks are disabled
        continues = _run_hook_action_reporting_errors(event, lambda: _handle_hook_input(home, event, agent, data))
    # Push only when the turn really ends, not when it continues for new mail.
    should_push = notify and not continues
    if should_push and isinstance(data, bytes):
        send_push_for_hook_input(data, "claude-code")
    return continues


def _is_superseded_by_installed_hook(home: CommHome, event: str, agent: str) -> bool:
    """Return whether this hook should be skipped because the same hook is now installed in the agent's settings.

    This applies only to hooks that sot-tui passed on the agent's command line.
    """
    is_in_our_terminal = "SOT_WORKSPACE_ID" in os.environ
    may_be_from_command_line = event == "stop-gently" or "CLAUDE_PLUGIN_ROOT" in os.environ
    if not is_in_our_terminal or not may_be_from_command_line:
        return False
    return installed_hooks.is_hook_duplicated_in_user_settings(home, catalog.WITH_HOOKS[agent], os.environ, event)


def _is_plugin_installed(agent: str) -> bool:
    """Return whether the user has run `sot-tui setup` for this agent's account."""
    return plugin.is_plugin_installed(catalog.WITH_HOOKS[agent].config_folder(os.environ))


def _auto_approve_message_command(agent: str, payload: HookInput) -> None:
    """Approve a shell command without a dialog if `poll_permission` allows it.

    This applies only in our own terminals, or after the user has run `sot-tui setup`.
    """
    command = payload.get_object_field("tool_input").get_str("command")
    if not command:
        command = payload.get_object_field("toolArgs").get_str("command")
    # A cheap test first, since this runs before every shell command.
    if "poll" not in command and command != os.environ.get(ALLOWED_CHECK_VARIABLE):
        return
    if os.environ.get("SOT_WORKSPACE_ID") or _is_plugin_installed(agent):
        answer = poll_permission.build_auto_approval(payload, os.environ, agent)
        if answer:
            _print_json_line(answer)


def _answer_request_in_plan_mode(home: CommHome, call: _HookInvocation) -> bool:
    """Answer Claude Code's request for permission to talk, and return whether that is what it was."""
    is_planning = call.agent == catalog.DEFAULT.key and call.input.get_str("permission_mode") == "plan"
    if not (is_planning and os.environ.get("SOT_WORKSPACE_ID")):
        return False
    answer = plan_mode.answer_request(home, os.environ, call.input)
    if answer:
        _print_json_line(answer)
    return answer is not None


def _join_or_leave_external_session(home: CommHome, event: str, agent: str, payload: HookInput) -> None:
    """Register a session that runs outside the dashboard when it starts, and unregister it when it ends."""
    # `/clear` and `/resume` end a session too, but the same process goes on with another one and keeps its address.
    if event == "session-end" and payload.get_str("reason") not in {"clear", "resume"}:
        terminal_join.release_auto_joined_address(home, os.environ, _session_start_folder(os.environ))
    elif event == "session-start" and _is_plugin_installed(agent):
        # A session that is only cleared or compacted does not join again, because it may have left on purpose.
        if payload.get_str("source") not in {"clear", "compact"}:
            print_stderr(*terminal_join.join_if_unregistered(home, os.environ, _session_start_folder(os.environ)))
        terminal_join.add_commands_to_path(home, os.environ)


def _handle_hook_input(home: CommHome, event: str, agent: str, data: bytes | InvalidHookInput) -> bool:
    """Handle the JSON that an agent sent to its hook. Return True if the agent must keep working or be woken."""
    payload = data if isinstance(data, InvalidHookInput) else hook_input.parse_hook_input(data)
    if isinstance(payload, InvalidHookInput):
        print_stderr(f"sot-tui hook {event}: its input is not the agent's: {payload.reason}; nothing was done")
        return False
    event_name = payload.get_str("hook_event_name")
    if event_name and event_name not in _AGENT_EVENT_NAMES[event]:
        return False
    if event == "prompt" and not payload.has_str("prompt"):
        print_stderr("sot-tui hook prompt: there is no prompt in its input; nothing was done")
        return False
    if event in {"subagent", "allow-poll", "own-tool"}:
        _deny_subagent_mail(payload)
        _auto_approve_message_command(agent, payload)
        return False
    if event in {"session-start", "session-end"} and not os.environ.get("SOT_WORKSPACE_ID"):
        _run_hook_action_reporting_errors(event, lambda: _join_or_leave_external_session(home, event, agent, payload))
    if event == "session-end":
        return False
    if catalog.get_agent_definition(agent).server_arguments:
        server_thread.set_thread_identity_in_env(home, os.environ, payload.session_id)
    _run_hook_action_reporting_errors(event, lambda: _retry_failed_terminal_registration(home, event))
    session = scratch.get_file_safe_session_id(os.environ, payload.get_str("session_id"))
    call = _HookInvocation(event, agent, payload, session)
    if event == "heartbeat":
        return _update_status_for_event(home, call)
    return _handle_hook_event(home, call)


def _retry_failed_terminal_registration(home: CommHome, event: str) -> None:
    """Try once more to register this agent terminal's messaging address, if that failed at startup.

    Does nothing for events that run alongside the start hook, or for `interrupt`, which has only three seconds.
    """
    row = os.environ.get("SOT_WORKSPACE_ID", "")
    if not row or event in {"session-start", "watch", "interrupt"}:
        return
    if scratch.file_exists(home, scratch.pending_join_marker_name(row)):
        folder = os.environ.get("SOT_WORKSPACE_ROOT") or _session_start_folder(os.environ)
        print_stderr(*start.retry_pending_registration(home, os.environ, folder, row))


def _handle_hook_event(home: CommHome, call: _HookInvocation) -> bool:
    """Handle one hook event: update the status, forward a permission request or notify of new mail.

    Return whether the agent must continue its turn or start a new one.

    `signal_file` is the file whose change signals new mail to this session, with the `bell` event. Its `TURN` flag is
    set while the main agent is in a turn, and each tool call that waits for permission has a flag of its own.
    """
    payload = call.input
    engine_environ = hook_to_engine.find_engine_environ_for_process(home.procs.pid(), os.environ)
    signal_file = signal_files.get_signal_file(home, engine_environ, payload.session_id)
    is_main = not call.is_from_subagent
    if is_main and call.event in {"prompt", "after-tool"}:
        signal_file.create_flag_file(signal_files.TURN)
        _pass_on_commit_note(call, signal_file)
    match call.event:
        case "watch" if signal_file.path:
            _print_json_line(mail_notice.set_up_signal_file(home, engine_environ, payload))
        case "bell":
            signalled = payload.get_str("file_path") == signal_file.path and signal_file.exists
            # During a turn, the notice comes after a tool call or at the turn's end instead.
            if signalled and not signal_file.has_flag_file(signal_files.TURN):
                return _notify_agent_of_new_mail(home, call)
        case "ask" if _answer_request_in_plan_mode(home, call):
            pass  # the user is not asked, so there is nothing to record
        case "ask" | "form":
            _forward_permission_request(home, call, engine_environ, signal_file)
        case "blocked" if _is_question(call) and _deny_unanswerable_question(payload):
            pass  # no dialog opens, so there is nothing to record
        case "model":
            _record_model_switch(home, call)
        case "mail":
            _notify_agent_of_new_mail(home, call)
        case "after-tool" | "tool-failed":
            signal_file.delete_flag_file(payload.tool_call_hash(os.environ))
            _update_status_for_event(home, call.replace(event="heartbeat"))
            _notify_agent_of_new_mail(home, call)
        case _:
            continues = _update_status_for_event(home, call)
            has_turn_ended = call.event in {*_STOP_EVENTS, "failure"} and not continues
            if is_main and has_turn_ended:
                signal_file.delete_flag_file(signal_files.TURN)
            return continues
    return False


def _pass_on_commit_note(call: _HookInvocation, signal_file: SignalFile) -> None:
    if call.event != "prompt":
        return
    if signal_file.has_flag_file(commit_note.FLAG):
        context = {"hookEventName": "UserPromptSubmit", "additionalContext": commit_note.TEXT}
        _print_json_line({"hookSpecificOutput": context})
        signal_file.delete_flag_file(commit_note.FLAG)


def _record_model_switch(home: CommHome, call: _HookInvocation) -> None:
    caller = session_identity.resolve_identity(home, os.environ, _session_start_folder(os.environ))
    if caller.row and not caller.refusal:
        model_switch.record_model_switch(home, paths.row_folder(os.environ, caller.row), call.agent, call.input)


def _forward_permission_request(
    home: CommHome, call: _HookInvocation, engine_environ: Mapping[str, str], signal_file: SignalFile
) -> None:
    definition = catalog.WITH_HOOKS[call.agent]
    dialog = permission_hook.PermissionDialogWatcher(home, os.environ, definition, signal_file, call.input)
    if definition in catalog.PROTOCOL_AGENTS and call.event == "ask":
        _run_hook_action_reporting_errors(
            call.event, lambda: _update_status_for_event(home, call.replace(event="permission"))
        )
    permission_hook.forward_permission_request(home, engine_environ, dialog, write_stdout)


def _notify_agent_of_new_mail(home: CommHome, call: _HookInvocation) -> bool:
    """Print a notice if the session has mail that it has not been told of. Return whether one was printed."""
    if not os.path.isdir(home.path):
        return False
    caller = session_identity.resolve_identity(home, os.environ, _session_start_folder(os.environ))
    # With an unreadable registry a poll would fail, yet the mail would stay claimed.
    if not caller.name or isinstance(caller.registry_snapshot, RegistryReadFailed):
        return False
    if not mail_notice.claim_mail_if_notice_is_due(home, caller.name, call.input):
        return False
    if call.event == "bell":
        print_stderr(NOTICE)
    else:
        _print_json_line(mail_notice.build_mail_notice_hook_output(call.input))
    return True


def _is_question(call: _HookInvocation) -> bool:
    tool = call.input.get_str("tool_name")
    return bool(tool) and tool == catalog.get_agent_definition(call.agent).question_tool


def _update_status_for_event(home: CommHome, call: _HookInvocation) -> bool:
    """Update the agent's status for a hook event. Return True if the agent must keep working instead of stopping."""
    event = call.event
    # Without a comm home, nobody has joined on this machine. Only a session that starts in our terminal may create it.
    may_create_home = event == "session-start" and bool(os.environ.get("SOT_WORKSPACE_ID"))
    if not os.path.isdir(home.path) and not may_create_home:
        return False
    if event == "heartbeat" and not _is_question(call) and not heartbeat.is_heartbeat_due(home, call.session):
        return False
    return _handle_session_event(home, call)


def _handle_session_event(home: CommHome, call: _HookInvocation) -> bool:
    """Handle a hook event for an agent session. Return True if the agent must keep working instead of stopping.

    Does nothing if this process fails the session identity check.
    """
    caller = session_identity.resolve_identity(home, os.environ, _session_start_folder(os.environ))
    if caller.refusal:
        return False
    # All sessions outside our terminals read their name from one shared file, so the name may be another agent's.
    has_shared_name = bool(caller.name) and caller.self_file.shared
    is_protocol_stop_hook = call.event == "stop" and call.agent == catalog.DEFAULT.key
    may_be_foreign = has_shared_name and not is_protocol_stop_hook
    if may_be_foreign and handle_links.is_handle_used_by_other_agent(home, os.environ, caller.name):
        caller = caller.replace(name="")  # this session has not joined
    if call.event == "session-start":
        _greet_and_register_session(home, caller, call)
        _record_session_id_and_open_question(home, caller, call)
        return False
    if caller.name and isinstance(caller.registry_snapshot, RegistryReadFailed):
        print_stderr(
            f"sot-tui hook {call.event}: the registry could not be "
            f"read ({caller.registry_snapshot.why}); nothing was done"
        )
        if call.event in _STOP_EVENTS:
            return _handle_turn_end(home, caller, call)
        return False
    if call.event != "heartbeat":
        _record_session_id_and_open_question(home, caller, call)
    if call.event in _STOP_EVENTS:
        return _handle_turn_end(home, caller, call)
    error = _record_event_in_registry(home, caller, call)
    if error:
        print_stderr(error)
    return False


def _tidy_up_after_sandbox() -> None:
    root = os.environ.get("SOT_WORKSPACE_ROOT")
    if root and os.environ.get("SOT_TUI_SANDBOX"):
        remove_stale_cherry_pick(root)


def _record_event_in_registry(home: CommHome, caller: SessionIdentity, call: _HookInvocation) -> str:
    """Update the session's status in the registry for a hook event. Return an error message for stderr, or ""."""
    tool = call.input.get_str("tool_name")
    is_main = not call.is_from_subagent
    match call.event:
        case "prompt" if is_main:  # Codex also runs this hook for what an agent tells its sub-agent
            prompt = call.input.get_str("prompt")
            return hook_events.record_turn_start(home, caller, prompt, call.session, call.input.get_str("prompt_id"))
        case "blocked" if not tool or _is_question(call):
            return hook_events.record_question(home, caller, call.input)
        case "permission" if not _is_question(call):
            return hook_events.record_permission_dialog(home, caller, call.input, call.session)
        case "interrupt" if is_main:
            return hook_events.record_interrupt(home, caller)
        case "failure" if is_main:
            return hook_events.record_turn_failure(home, caller, call.input)
        case "heartbeat" if _is_question(call):
            return hook_events.record_question_answered(home, caller, call.input)
        case "heartbeat":
            hook_events.record_heartbeat(home, caller, call.session, resumes=is_main)
    return ""


def _record_session_id_and_open_question(home: CommHome, caller: SessionIdentity, call: _HookInvocation) -> None:
    """Record which conversation the agent is in, under both its address and its terminal.

    If the agent is waiting for the user's answer, the text of its question is recorded too.
    """
    session = call.input.get_str("session_id")
    # A question is stored when its dialog opens, and cleared by the user's next prompt. None keeps the stored one.
    asked = None
    is_own_prompt = call.event == "prompt" and not call.is_from_subagent
    if call.event == "blocked" or is_own_prompt:
        if call.event == "blocked":
            asked = hook_events.summarize_question(call.input)
        elif hook_events.classify_prompt_sender(call.input.get_str("prompt")) == "user":
            asked = ""
    worktree = None
    if call.is_from_subagent:  # a sub-agent may have a worktree of its own, which is not the session's
        session = ""
    elif working_folder := call.input.get_str("cwd"):
        worktree = linked_worktrees.find_linked_worktree(working_folder, caller.project.folder)
        if worktree == caller.project.folder:
            worktree = ""
    if caller.name:
        handle_links.link_handle_to_session(home, os.environ, caller.name, session, asked, worktree=worktree)
    if caller.row:
        config_folder = os.path.abspath(catalog.get_agent_definition(call.agent).config_folder(os.environ))
        conversations.store_reported_conversation_id(
            home, paths.row_folder(os.environ, caller.row), call.agent, session, config_folder
        )


def _session_start_folder(environ: Mapping[str, str]) -> str:
    """Return the folder in which the agent session started. It identifies the session even after a `cd`."""
    folder = environ.get("CLAUDE_PROJECT_DIR", "")
    return folder if folder.startswith("/") and os.path.isdir(folder) else session_identity.get_working_folder()


def _handle_turn_end(home: CommHome, caller: SessionIdentity, call: _HookInvocation) -> bool:
    """Run the Stop hook's decision (see `turn_end`). Return True if the agent was told to continue its turn."""
    registry_unreadable = bool(caller.name) and isinstance(caller.registry_snapshot, RegistryReadFailed)
    if entry_updates.get_own_registry_entry(caller) is None and not registry_unreadable:
        turns.record_turn_end(home, caller.self_file)
        return False
    # Plain `stop` is the protocol's own hook. sot-tui installs the others.
    is_installed = call.event == "stop-gently" or call.agent != catalog.DEFAULT.key
    end = turn_end.TurnEndEvent(
        session=call.session,
        held_before=call.input.is_field_true("stop_hook_active"),
        transcript=call.input.get_str("transcript_path"),
        last_message=call.input.get_str("last_assistant_message"),
        hold_limit=turn_end.read_max_stop_hook_continuations(os.environ),
        notified_after_turn=_will_engine_queue_mail_notice(home, call),
        is_other_agents_handle=(
            is_installed and handle_links.is_handle_used_by_other_agent(home, os.environ, caller.name)
        ),
    )
    decide = turn_end.decide_turn_end_without_registry if registry_unreadable else turn_end.decide_whether_turn_may_end
    outcome = decide(home, caller, end)
    print_stderr(*outcome.notes)
    if not isinstance(outcome, turn_end.ContinueTurnDecision):
        return False
    try:
        _print_json_line(_build_continue_turn_response(call, outcome.reason))
    except StdoutWriteError:
        turn_end.discard_unsent_notice_files(home, outcome)
        raise
    turn_end.record_that_turn_was_extended(home, outcome)
    return True


def _will_engine_queue_mail_notice(home: CommHome, call: _HookInvocation) -> bool:
    """Return whether the engine will tell the agent about new mail with a queued prompt, so this hook need not."""
    if call.event != "stop-gently" or not catalog.get_agent_definition(call.agent).shows_blocked_stop:
        return False
    engine_environ = hook_to_engine.find_engine_environ_for_process(home.procs.pid(), os.environ)
    return hook_to_engine.connect_to_engine(home, engine_environ) is not None


def _build_continue_turn_response(call: _HookInvocation, reason: str) -> dict[str, object]:
    """Return the hook output that makes the agent continue its turn, with `reason` as its instruction.

    The gentler form, `additionalContext`, needs a recent Claude Code, which is recognized by the `background_tasks`
    field in the hook's input. Otherwise the output blocks the stop.
    """
    if call.event == "stop-gently" and "background_tasks" in call.input.fields:
        return {"hookSpecificOutput": {"hookEventName": "Stop", "additionalContext": reason}}
    return {"decision": "block", "reason": reason}


def _deny_subagent_mail(payload: HookInput) -> None:
    """Block a subagent's call if it sends or reads mail.

    This works even if there is no message folder, or the session is not registered.
    """
    reason = subagent.subagent_denial_reason(payload)
    if reason:
        _print_json_line(refusals.deny_call(reason))


def _deny_unanswerable_question(payload: HookInput) -> bool:
    denial = refusals.deny_question(payload, os.environ)
    if denial:
        _print_json_line(denial)
    return denial is not None


def _greet_and_register_session(home: CommHome, caller: SessionIdentity, call: _HookInvocation) -> None:
    """Print a starting session's address and messaging instructions, registering the session first if needed.

    Only a session that runs in the dashboard, or was registered before, gets them. A session keeps its address when its
    context is compacted or cleared (CAS-02).
    """
    joined = start.join_at_start(home, caller, os.environ, caller.project.folder, call.input.get_str("source"))
    briefing = ""
    if caller.row or joined.handle:
        briefing = task_briefing.build_own_briefing(home, os.environ, call.agent, joined.handle)
    text = "".join(f"{line}\n" for line in joined.lines) + briefing
    if text:
        write_stdout(text)


def _print_json_line(value: dict[str, object]) -> None:
    write_stdout(encode_compact(value) + "\n")
