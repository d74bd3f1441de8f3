"""`sot-tui hook EVENT`: the command that agents run on their events, with one JSON object on stdin.

A hook does nothing unless its session has joined (WRK-16), and leaves the comm home untouched if its process is denied
an identity (SUB-12). Errors never stop the agent's turn: the exit code is 0, stdout has only the output that the agent
expects, and the error is one line on stderr. Only `ask` and `watch` work without a join. Only `bell` exits with 2, when
there is new mail.
"""

from __future__ import annotations

import os

from sot_tui.agents import catalog, codex
from sot_tui.agents.claude import ASK_TOOL
from sot_tui.base import options, paths, typed_values
from sot_tui.base.errors import Exit, SotError, Unheard
from sot_tui.base.jsonline import compact
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm.home import home_here
from sot_tui.hooks import hook_input
from sot_tui.hooks.hook_input import Unfit
from sot_tui.session import scratch
from sot_tui.verbs.shared.console import failed, say, tell

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.agents.doors.bell_files import Bell
    from sot_tui.comm.home import Home
    from sot_tui.hooks.hook_input import Input
    from sot_tui.session.identity import Context

USAGE = """\
Examples:
  echo '{"prompt":"go"}' | sot-tui hook prompt    what Claude Code runs when you submit a prompt
  sot-tui hooks install                           set up your agents to run these hooks

Usage: sot-tui hook EVENT [--agent claude|codex|gemini|copilot] < INPUT
       sot-tui hook stop --notify < INPUT

Events:
  session-start, prompt      a session or a turn starts
  session-end                a session ends; it leaves if it joined by itself (see sot-tui setup)
  blocked, permission        the agent asks a question, or asks for permission
  ask                        like permission, but waits for an answer from the dashboard
  form                       an MCP server opens a form: passes its words to the dashboard
  subagent                   a command is about to run: keeps sub-agents away from messages, then like allow-poll
  allow-poll                 lets the agent read its own messages without asking
  heartbeat                  a tool has run
  after-tool, tool-failed    like heartbeat, and announces new messages
  mail                       only announces new messages
  watch, bell                names the file that signals new messages; that file changed (exit code 2 if there are any)
  stop, stop-gently          the turn is about to end; stop-gently reports new messages as a note, not as an error
  interrupt, failure         you stopped the turn, or an error ended it

--notify also sends a push when the turn ends (see sot-tui notify). SOT_COMM_HOOKS=off disables the hooks.
"""

_TOLD_AS = {
    "session-start": ("SessionStart",),
    "session-end": ("SessionEnd",),
    "allow-poll": ("PreToolUse",),
    "prompt": ("UserPromptSubmit",),
    "blocked": ("PreToolUse",),
    "subagent": ("PreToolUse",),
    "permission": ("PermissionRequest",),
    "heartbeat": ("PostToolUse", "PostToolUseFailure"),
    "stop": ("Stop",),
    "stop-gently": ("Stop",),
    "interrupt": ("Interrupt",),
    "failure": ("StopFailure",),
    "ask": ("PermissionRequest",),
    "form": ("Elicitation",),
    "after-tool": ("PostToolUse",),
    "tool-failed": ("PostToolUseFailure",),
    "mail": ("BeforeAgent", "PostToolUse"),
    "watch": ("SessionStart", "CwdChanged"),
    "bell": ("FileChanged",),
}
"""The agents' own names for each event. Input that names a different event is ignored."""

_NOTIFY = "--notify"
_STOPS = frozenset({"stop", "stop-gently"})

_WAKE = 2
"""The exit code that makes the agent start a turn."""


class _Call(NamedTuple):
    event: str
    agent: str
    input: Input
    session: str


def main(argv: list[str]) -> int:
    """Handle an event. Bad arguments exit with 1, because 2 would block the agent."""
    if _is_off() and _NOTIFY not in argv:
        return Exit.OK
    args = options.read(argv, USAGE)
    values, operands, error = args.values, args.words, args.wrong
    agent = values.get("--agent", catalog.DEFAULT.key)
    if error or len(operands) != 1 or operands[0] not in _TOLD_AS or agent not in catalog.HOOKED:
        return failed(f"sot-tui hook: {error or 'no such event'}; sot-tui hook --help lists them")
    if args.has(_NOTIFY) and not (operands[0] in _STOPS and catalog.HOOKED[agent].push_hooks):
        return failed("sot-tui hook: only Claude Code's stop is notified of; sot-tui hook --help says more")
    continues = _guarded(operands[0], lambda: _act(operands[0], agent, notify=args.has(_NOTIFY)))
    return _WAKE if continues and operands[0] == "bell" else Exit.OK


def _is_off() -> bool:
    return typed_values.truth(os.environ.get("SOT_COMM_HOOKS")) is False


def _guarded(event: str, action: Callable[[], bool]) -> bool:
    """Run `action`. If it raises, print one line to stderr and return False, so the agent's turn continues."""
    try:
        return action()
    except Unheard:
        pass  # the agent has closed our stdout
    except SotError as error:
        tell(f"sot-tui hook {event}: {error.sentence}")
    except Exception as error:  # noqa: BLE001  (a bug here must not stop the agent's turn)
        tell(f"sot-tui hook {event}: {type(error).__name__}: {error}")
    return False


def _act(event: str, agent: str, *, notify: bool) -> bool:
    home = home_here()
    data = hook_input.receive(0, home.clock)
    if not notify and _is_superseded(home, event, agent):
        return False
    held = not _is_off() and _guarded(event, lambda: _does_hold(home, event, agent, data))
    # Push only when the turn really ends, not when it continues for new mail.
    if notify and not held and isinstance(data, bytes):
        from sot_tui.verbs.notify import push  # noqa: PLC0415  (each event imports only what it needs)

        push(data, "claude-code")
    return held


def _is_superseded(home: Home, event: str, agent: str) -> bool:
    """Return whether this hook came from a row's start command, and an installed hook now replaces it."""
    if "SOT_WORKSPACE_ID" not in os.environ or not (event == "stop-gently" or "CLAUDE_PLUGIN_ROOT" in os.environ):
        return False
    from sot_tui.hooks import installed_hooks  # noqa: PLC0415  (each event imports only what it needs)

    return installed_hooks.supersede(home, catalog.HOOKED[agent], os.environ, event)


def _is_set_up(agent: str) -> bool:
    """Return whether the user has run `sot-tui setup` for this agent's account."""
    from sot_tui.hooks import plugin  # noqa: PLC0415  (each event imports only what it needs)

    return plugin.is_installed(catalog.HOOKED[agent].folder_in(os.environ))


def _allow_poll(agent: str, event: Input) -> None:
    if "poll" not in (event.below("tool_input").text("command") or event.below("toolArgs").text("command")):
        return
    from sot_tui.hooks import poll_permission  # noqa: PLC0415  (each event imports only what it needs)

    if (os.environ.get("SOT_WORKSPACE_ID") or _is_set_up(agent)) and (
        answer := poll_permission.decision(event, os.environ)
    ):
        _say_json(answer)


def _join_or_leave(home: Home, event: str, agent: str, payload: Input) -> bool:
    """Register a session in a plain terminal when it starts, and unregister it when it ends."""
    from sot_tui.session import terminal_join  # noqa: PLC0415  (each event imports only what it needs)

    if event == "session-end" and payload.text("reason") not in {"clear", "resume"}:
        terminal_join.leave(home, os.environ, _project_folder(os.environ))
    elif event == "session-start" and _is_set_up(agent):
        if payload.text("source") not in {"clear", "compact"}:  # it may have left on purpose
            tell(*terminal_join.join(home, os.environ, _project_folder(os.environ)))
        terminal_join.extend_path(home, os.environ)
    return False


def _does_hold(home: Home, event: str, agent: str, data: bytes | Unfit) -> bool:
    """Handle the hook's input. Return whether the agent must continue its turn or start a new one."""
    payload = data if isinstance(data, Unfit) else hook_input.read(data)
    if isinstance(payload, Unfit):
        tell(f"sot-tui hook {event}: its input is not the agent's: {payload.why}; nothing was done")
        return False
    event_name = payload.text("hook_event_name")
    if event_name and event_name not in _TOLD_AS[event]:
        return False
    if event == "prompt" and not payload.has_text("prompt"):
        tell("sot-tui hook prompt: there is no prompt in its input; nothing was done")
        return False
    if event in {"subagent", "allow-poll"}:
        _deny(payload)
        _allow_poll(agent, payload)
        return False
    if event in {"session-start", "session-end"} and not os.environ.get("SOT_WORKSPACE_ID"):
        _guarded(event, lambda: _join_or_leave(home, event, agent, payload))
    if event == "session-end":
        return False
    if agent == codex.TABLE.key:
        from sot_tui.session import codex_thread  # noqa: PLC0415  (each event imports only what it needs)

        codex_thread.own_environment(home, os.environ, payload.session)
    _guarded(event, lambda: _join_late(home, event))
    call = _Call(event, agent, payload, scratch.session_key(os.environ, payload.text("session_id")))
    return _by_protocol(home, call) if event == "heartbeat" else _at_doors(home, call)


def _join_late(home: Home, event: str) -> bool:
    """Retry a row's failed join once.

    Skipped for events that run alongside the start hook, and for `interrupt`, which has only three seconds.
    """
    row = os.environ.get("SOT_WORKSPACE_ID", "")
    if row and event not in {"session-start", "watch", "interrupt"} and scratch.exists(home, scratch.join_owed(row)):
        from sot_tui.session import greeting  # noqa: PLC0415  (as above)

        folder = os.environ.get("SOT_WORKSPACE_ROOT") or _project_folder(os.environ)
        tell(*greeting.join_late(home, os.environ, folder, row))
    return False


def _at_doors(home: Home, call: _Call) -> bool:
    """Handle an event's permission requests and mail notices, in addition to the protocol's status updates."""
    from sot_tui.agents.doors import bell_files  # noqa: PLC0415  (as above)
    from sot_tui.wire import hook_to_engine  # noqa: PLC0415  (as above)

    payload, state = call.input, hook_to_engine.state_of(home.procs.pid(), os.environ)
    bell, is_main = bell_files.of(home, state, payload.session), not payload.text("agent_id")
    if is_main and call.event in {"prompt", "after-tool"}:
        bell.mark(bell_files.TURN)
    match call.event:
        case "watch" if bell.path:
            from sot_tui.hooks import mail_notice  # noqa: PLC0415  (as above)

            _say_json(mail_notice.watch(home, state, payload))
        case "bell":
            signalled = payload.text("file_path") == bell.path and bell.hangs
            return signalled and not bell.has(bell_files.TURN) and _tell_of_mail(home, call)
        case "ask" | "form":
            _ask(home, call, state, bell)
        case "mail":
            _tell_of_mail(home, call)
        case "after-tool" | "tool-failed":
            bell.unmark(payload.tool_mark(os.environ))
            _by_protocol(home, call._replace(event="heartbeat"))
            _tell_of_mail(home, call)
        case _:
            held = _by_protocol(home, call)
            if is_main and not held and call.event in {*_STOPS, "failure"}:
                bell.unmark(bell_files.TURN)
            return held
    return False


def _ask(home: Home, call: _Call, state: Mapping[str, str], bell: Bell) -> None:
    from sot_tui.hooks import permission_hook  # noqa: PLC0415  (as above)

    table = catalog.HOOKED[call.agent]
    dialog = permission_hook.Dialog(home, os.environ, table, bell, call.input)
    if table in catalog.IN_CONTRACT and call.event == "ask":
        _guarded(call.event, lambda: _by_protocol(home, call._replace(event="permission")))
    permission_hook.ask(home, state, dialog, say)


def _tell_of_mail(home: Home, call: _Call) -> bool:
    if not os.path.isdir(home.path):
        return False
    from sot_tui.comm.registry import Unread  # noqa: PLC0415  (as above)
    from sot_tui.session import identity  # noqa: PLC0415  (as above)

    caller = identity.who_am_i(home, os.environ, _project_folder(os.environ))
    if not caller.name or isinstance(caller.book, Unread):  # a poll would fail, yet the mail would count as announced
        return False
    from sot_tui.hooks import mail_notice  # noqa: PLC0415  (as above)
    from sot_tui.session.announced_mail import NOTICE  # noqa: PLC0415  (as above)

    if not mail_notice.is_due(home, caller.name, call.input):
        return False
    if call.event == "bell":
        tell(NOTICE)
    else:
        _say_json(mail_notice.as_context(call.input))
    return True


def _by_protocol(home: Home, call: _Call) -> bool:
    """Update the session's status as the protocol requires. Return whether its turn must continue."""
    event, payload = call.event, call.input
    if not os.path.isdir(home.path) and not (event == "session-start" and os.environ.get("SOT_WORKSPACE_ID")):
        return False  # nobody has joined on this machine, and a hook must not create the comm home
    if event == "heartbeat" and payload.text("tool_name") != ASK_TOOL:
        from sot_tui.hooks import heartbeat  # noqa: PLC0415  (each event imports only what it needs)

        if not heartbeat.is_due(home, call.session):
            return False
    return _for_session(home, call)


def _for_session(home: Home, call: _Call) -> bool:
    """Handle the event unless the session is refused an identity. Return whether its turn must continue."""
    from sot_tui.session import identity  # noqa: PLC0415  (as above)

    caller = identity.who_am_i(home, os.environ, _project_folder(os.environ))
    if caller.refusal:
        return False
    if caller.name and caller.self_file.shared and (call.event, call.agent) != ("stop", catalog.DEFAULT.key):
        from sot_tui.agents.sessions import handle_links  # noqa: PLC0415  (as above)

        if handle_links.is_anothers(home, os.environ, caller.name):
            caller = caller._replace(name="")  # this session has not joined; the name belongs to another agent
    if call.event == "session-start":
        _greet(home, caller, call)
        _note_session(home, caller, call)
        return False
    from sot_tui.comm.registry import Unread  # noqa: PLC0415  (as above)

    if caller.name and isinstance(caller.book, Unread):
        tell(f"sot-tui hook {call.event}: the registry could not be read ({caller.book.why}); nothing was done")
        return call.event in _STOPS and _end_turn(home, caller, call)
    if call.event != "heartbeat":
        _note_session(home, caller, call)
    if call.event in _STOPS:
        return _end_turn(home, caller, call)
    if error := _stamp(home, caller, call):
        tell(error)
    return False


def _stamp(home: Home, caller: Context, call: _Call) -> str:
    """Record the event in the registry. Return an error message for stderr, or ""."""
    from sot_tui.hooks import hook_events  # noqa: PLC0415  (as above)

    tool, is_main = call.input.text("tool_name"), not call.input.text("agent_id")
    match call.event:
        case "prompt":
            return hook_events.begin_turn(home, caller, call.input.text("prompt"), call.session)
        case "blocked" if tool in {"", ASK_TOOL}:
            return hook_events.ask(home, caller, call.input)
        case "permission" if tool != ASK_TOOL:
            return hook_events.show_dialog(home, caller, call.input, call.session)
        case "interrupt" if is_main:
            return hook_events.interrupt(home, caller)
        case "failure" if is_main:
            return hook_events.fail(home, caller, call.input)
        case "heartbeat" if tool == ASK_TOOL:
            return hook_events.answer(home, caller, call.input)
        case "heartbeat":
            hook_events.beat(home, caller, call.session, resumes=is_main)
    return ""


def _note_session(home: Home, caller: Context, call: _Call) -> None:
    """Record the conversation id for the session's handle and row, and the text of any open question."""
    from sot_tui.agents.sessions import handle_links  # noqa: PLC0415  (as above)

    session, asked = call.input.text("session_id"), None
    if call.event in {"blocked", "prompt"}:
        from sot_tui.hooks import hook_events  # noqa: PLC0415  (as above)

        if call.event == "blocked":
            asked = hook_events.question_in(call.input)
        elif hook_events.origin_of(call.input.text("prompt")) == "user":
            asked = ""
    if call.input.text("agent_id"):
        session = ""
    if caller.name:
        handle_links.note(home, os.environ, caller.name, session, asked)
    if caller.row:
        from sot_tui.agents import conversations  # noqa: PLC0415  (as above)

        folder = os.path.abspath(catalog.table_of(call.agent).folder_in(os.environ))
        conversations.follow(home, paths.row_folder(os.environ, caller.row), call.agent, session, folder)


def _project_folder(environ: Mapping[str, str]) -> str:
    """Return the session's starting folder, which determines its identity even after a `cd`."""
    from sot_tui.session import identity  # noqa: PLC0415  (as above)

    folder = environ.get("CLAUDE_PROJECT_DIR", "")
    return folder if folder.startswith("/") and os.path.isdir(folder) else identity.working_folder()


def _end_turn(home: Home, caller: Context, call: _Call) -> bool:
    from sot_tui.agents.sessions import handle_links  # noqa: PLC0415  (as above)
    from sot_tui.comm.registry import Unread  # noqa: PLC0415  (as above)
    from sot_tui.hooks import turn_end  # noqa: PLC0415  (as above)
    from sot_tui.session import stamping, turns  # noqa: PLC0415  (as above)

    registry_unreadable = bool(caller.name) and isinstance(caller.book, Unread)
    if stamping.entry_of(caller) is None and not registry_unreadable:
        turns.end(home, caller.self_file)
        return False
    is_installed = (
        call.event == "stop-gently" or call.agent != catalog.DEFAULT.key
    )  # plain `stop` is the protocol's hook
    end = turn_end.TurnEnd(
        call.session,
        call.input.is_true("stop_hook_active"),
        call.input.text("transcript_path"),
        call.input.text("last_assistant_message"),
        turn_end.cap_said(os.environ),
        _is_told_later(home, call),
        is_installed and handle_links.is_anothers(home, os.environ, caller.name),
    )
    outcome = (turn_end.check_blind if registry_unreadable else turn_end.check)(home, caller, end)
    tell(*outcome.notes)
    if isinstance(outcome, turn_end.Hold):
        try:
            _say_json(_holding(call, outcome.reason))
        except Unheard:
            turn_end.untold(home, outcome)
            raise
        turn_end.told(home, outcome)
    return isinstance(outcome, turn_end.Hold)


def _is_told_later(home: Home, call: _Call) -> bool:
    """Return whether the engine will queue the mail notice. Codex shows every held turn as "Blocked by hook"."""
    from sot_tui.wire import hook_to_engine  # noqa: PLC0415  (as above)

    is_codex = (call.event, call.agent) == ("stop-gently", codex.TABLE.key)
    return is_codex and hook_to_engine.connect(home, hook_to_engine.state_of(home.procs.pid(), os.environ)) is not None


def _holding(call: _Call, reason: str) -> dict[str, object]:
    """Return the hook output that makes a turn continue.

    A Claude Code that sends no `background_tasks` field is too old to support `additionalContext` here.
    """
    if call.event == "stop-gently" and "background_tasks" in call.input.fields:
        return {"hookSpecificOutput": {"hookEventName": "Stop", "additionalContext": reason}}
    return {"decision": "block", "reason": reason}


def _deny(event: Input) -> None:
    """Deny a subagent's command if it uses mail. Works without a comm home or an identity."""
    from sot_tui.hooks import subagent  # noqa: PLC0415  (as above)

    reason = subagent.denial(event)
    if reason:
        decision = {"permissionDecision": "deny", "permissionDecisionReason": reason}
        _say_json({"hookSpecificOutput": {"hookEventName": "PreToolUse", **decision}})


def _greet(home: Home, caller: Context, call: _Call) -> None:
    """Print a starting session's identity. Rows, and sessions that had joined before, also join here.

    After a compaction or a clear, the session keeps its handle (CAS-02).
    """
    from sot_tui.session import greeting  # noqa: PLC0415  (as above)

    text = greeting.greet(home, caller, os.environ, _project_folder(os.environ), call.input.text("source"))
    if text:
        say(text)


def _say_json(value: dict[str, object]) -> None:
    say(compact(value) + "\n")
