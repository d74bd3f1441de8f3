"""`sot-tui hook EVENT`: what an agent runs at its events, with one JSON object on stdin.

A hook does nothing unless its session has joined (WRK-16), and leaves the comm home untouched if its process is denied
an identity (SUB-12). Whatever is wrong, the agent's turn goes on: the exit code is 0, nothing stands on stdout but what
the agent's protocol asks for, and a fault is one line on stderr. Only `ask` and `watch` work without a join, and only a
bell with mail behind it exits with 2.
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
"""The events, and what the agents call each; an input that says it is another one is not acted on."""

_NOTIFY = "--notify"
_STOPS = frozenset({"stop", "stop-gently"})

_WAKE = 2
"""The exit code by which a hook begins a turn."""


class _Call(NamedTuple):
    """One call of a hook."""

    event: str
    agent: str
    input: Input
    session: str
    """The session's key."""


def main(argv: list[str]) -> int:
    """Act on an event; the exit code is 0, or 1 for words that name no event (2 would hold the agent up)."""
    if _is_off() and _NOTIFY not in argv:
        return Exit.OK
    given = options.read(argv, USAGE)
    values, words, wrong = given.values, given.words, given.wrong
    agent = values.get("--agent", catalog.DEFAULT.key)
    if wrong or len(words) != 1 or words[0] not in _TOLD_AS or agent not in catalog.HOOKED:
        return failed(f"sot-tui hook: {wrong or 'no such event'}; sot-tui hook --help lists them")
    if given.has(_NOTIFY) and not (words[0] in _STOPS and catalog.HOOKED[agent].push_hooks):
        return failed("sot-tui hook: only Claude Code's stop is notified of; sot-tui hook --help says more")
    goes_on = _guarded(words[0], lambda: _act(words[0], agent, notify=given.has(_NOTIFY)))
    return _WAKE if goes_on and words[0] == "bell" else Exit.OK


def _is_off() -> bool:
    return typed_values.truth(os.environ.get("SOT_COMM_HOOKS")) is False


def _guarded(event: str, act: Callable[[], bool]) -> bool:
    """Do it, and say in one line what went wrong: the agent's turn goes on."""
    try:
        return act()
    except Unheard:
        pass  # the agent does not listen any more
    except SotError as error:
        tell(f"sot-tui hook {event}: {error.sentence}")
    except Exception as error:  # noqa: BLE001  (the agent's turn goes on, whatever is wrong with this program)
        tell(f"sot-tui hook {event}: {type(error).__name__}: {error}")
    return False


def _act(event: str, agent: str, *, notify: bool) -> bool:
    home = home_here()
    data = hook_input.receive(0, home.clock)
    if not notify and _is_superseded(home, event, agent):
        return False
    held = not _is_off() and _guarded(event, lambda: _does_hold(home, event, agent, data))
    # A turn that goes on for new mail is not over: what is pushed is its end, once.
    if notify and not held and isinstance(data, bytes):
        from sot_tui.verbs.notify import push  # noqa: PLC0415  (each hook loads what it needs)

        push(data, "claude-code")
    return held


def _is_superseded(home: Home, event: str, agent: str) -> bool:
    """Tell whether this hook came with a row's start command, and an installed one now does its job."""
    if "SOT_WORKSPACE_ID" not in os.environ or not (event == "stop-gently" or "CLAUDE_PLUGIN_ROOT" in os.environ):
        return False
    from sot_tui.hooks import installed_hooks  # noqa: PLC0415  (each hook loads what it needs)

    return installed_hooks.supersede(home, catalog.HOOKED[agent], os.environ, event)


def _is_set_up(agent: str) -> bool:
    """Tell whether the user has run `setup` for this agent's account."""
    from sot_tui.hooks import plugin  # noqa: PLC0415  (each hook loads what it needs)

    return plugin.is_installed(catalog.HOOKED[agent].folder_in(os.environ))


def _allow_poll(agent: str, event: Input) -> None:
    if "poll" not in (event.below("tool_input").text("command") or event.below("toolArgs").text("command")):
        return
    from sot_tui.hooks import poll_permission  # noqa: PLC0415  (each hook loads what it needs)

    if (os.environ.get("SOT_WORKSPACE_ID") or _is_set_up(agent)) and (
        answer := poll_permission.decision(event, os.environ)
    ):
        _say_json(answer)


def _join_or_leave(home: Home, event: str, agent: str, given: Input) -> bool:
    """Give a session in a plain terminal an address of its own, or take it back."""
    from sot_tui.session import terminal_join  # noqa: PLC0415  (each hook loads what it needs)

    if event == "session-end" and given.text("reason") not in {"clear", "resume"}:
        terminal_join.leave(home, os.environ, _project_folder(os.environ))
    elif event == "session-start" and _is_set_up(agent):
        if given.text("source") not in {"clear", "compact"}:  # it may have left on purpose
            tell(*terminal_join.join(home, os.environ, _project_folder(os.environ)))
        terminal_join.extend_path(home, os.environ)
    return False


def _does_hold(home: Home, event: str, agent: str, data: bytes | Unfit) -> bool:
    """Act on what the agent says, and tell whether its turn is held, or one is to begin."""
    found = data if isinstance(data, Unfit) else hook_input.read(data)
    if isinstance(found, Unfit):
        tell(f"sot-tui hook {event}: its input is not the agent's: {found.why}; nothing was done")
        return False
    told_as = found.text("hook_event_name")
    if told_as and told_as not in _TOLD_AS[event]:
        return False
    if event == "prompt" and not found.has_text("prompt"):
        tell("sot-tui hook prompt: there is no prompt in its input; nothing was done")
        return False
    if event in {"subagent", "allow-poll"}:
        _deny(found)
        _allow_poll(agent, found)
        return False
    if event in {"session-start", "session-end"} and not os.environ.get("SOT_WORKSPACE_ID"):
        _guarded(event, lambda: _join_or_leave(home, event, agent, found))
    if event == "session-end":
        return False
    if agent == codex.TABLE.key:
        from sot_tui.session import codex_thread  # noqa: PLC0415  (each hook loads what it needs)

        codex_thread.own_environment(home, os.environ, found.session)
    _guarded(event, lambda: _join_late(home, event))
    call = _Call(event, agent, found, scratch.session_key(os.environ, found.text("session_id")))
    return _by_protocol(home, call) if event == "heartbeat" else _at_doors(home, call)


def _join_late(home: Home, event: str) -> bool:
    """In a row whose join has failed, try once more; not beside the start hook, nor in an interrupt's three seconds."""
    row = os.environ.get("SOT_WORKSPACE_ID", "")
    if row and event not in {"session-start", "watch", "interrupt"} and scratch.exists(home, scratch.join_owed(row)):
        from sot_tui.session import greeting  # noqa: PLC0415  (as above)

        folder = os.environ.get("SOT_WORKSPACE_ROOT") or _project_folder(os.environ)
        tell(*greeting.join_late(home, os.environ, folder, row))
    return False


def _at_doors(home: Home, call: _Call) -> bool:
    """Do what the doors add to an event, around what the protocol asks for."""
    from sot_tui.agents.doors import bell_files  # noqa: PLC0415  (as above)
    from sot_tui.wire import hook_to_engine  # noqa: PLC0415  (as above)

    given, state = call.input, hook_to_engine.state_of(home.procs.pid(), os.environ)
    bell, is_main = bell_files.of(home, state, given.session), not given.text("agent_id")
    if is_main and call.event in {"prompt", "after-tool"}:
        bell.mark(bell_files.TURN)
    match call.event:
        case "watch" if bell.path:
            from sot_tui.hooks import mail_notice  # noqa: PLC0415  (as above)

            _say_json(mail_notice.watch(home, state, given))
        case "bell":
            rang = given.text("file_path") == bell.path and bell.hangs
            return rang and not bell.has(bell_files.TURN) and _tell_of_mail(home, call)
        case "ask" | "form":
            _ask(home, call, state, bell)
        case "mail":
            _tell_of_mail(home, call)
        case "after-tool" | "tool-failed":
            bell.unmark(given.tool_mark(os.environ))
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

    here = identity.who_am_i(home, os.environ, _project_folder(os.environ))
    if not here.name or isinstance(here.book, Unread):  # a poll would fail, and the mail would count as told
        return False
    from sot_tui.hooks import mail_notice  # noqa: PLC0415  (as above)
    from sot_tui.session.announced_mail import NOTICE  # noqa: PLC0415  (as above)

    if not mail_notice.is_due(home, here.name, call.input):
        return False
    if call.event == "bell":
        tell(NOTICE)
    else:
        _say_json(mail_notice.as_context(call.input))
    return True


def _by_protocol(home: Home, call: _Call) -> bool:
    """Keep the session's facts; tell whether its turn is held."""
    event, found = call.event, call.input
    if not os.path.isdir(home.path) and not (event == "session-start" and os.environ.get("SOT_WORKSPACE_ID")):
        return False  # nobody has joined on this box, and a hook is not what makes a comm home
    if event == "heartbeat" and found.text("tool_name") != ASK_TOOL:
        from sot_tui.hooks import heartbeat  # noqa: PLC0415  (each hook loads what it needs)

        if not heartbeat.is_due(home, call.session):
            return False
    return _for_session(home, call)


def _for_session(home: Home, call: _Call) -> bool:
    """Act for the session, if it has an identity and may have one; tell whether its turn is held."""
    from sot_tui.session import identity  # noqa: PLC0415  (as above)

    here = identity.who_am_i(home, os.environ, _project_folder(os.environ))
    if here.refusal:
        return False
    if here.name and here.self_file.shared and (call.event, call.agent) != ("stop", catalog.DEFAULT.key):
        from sot_tui.agents.sessions import handle_links  # noqa: PLC0415  (as above)

        if handle_links.is_anothers(home, os.environ, here.name):
            here = here._replace(name="")  # this session has not joined, and its turns are not that agent's
    if call.event == "session-start":
        _greet(home, here, call)
        _note_session(home, here, call)
        return False
    from sot_tui.comm.registry import Unread  # noqa: PLC0415  (as above)

    if here.name and isinstance(here.book, Unread):
        tell(f"sot-tui hook {call.event}: the registry could not be read ({here.book.why}); nothing was done")
        return call.event in _STOPS and _end_turn(home, here, call)
    if call.event != "heartbeat":
        _note_session(home, here, call)
    if call.event in _STOPS:
        return _end_turn(home, here, call)
    if fault := _stamp(home, here, call):
        tell(fault)
    return False


def _stamp(home: Home, here: Context, call: _Call) -> str:
    """Stamp what an event says; return what stderr is told."""
    from sot_tui.hooks import hook_events  # noqa: PLC0415  (as above)

    tool, is_main = call.input.text("tool_name"), not call.input.text("agent_id")
    match call.event:
        case "prompt":
            return hook_events.begin_turn(home, here, call.input.text("prompt"), call.session)
        case "blocked" if tool in {"", ASK_TOOL}:
            return hook_events.ask(home, here, call.input)
        case "permission" if tool != ASK_TOOL:
            return hook_events.show_dialog(home, here, call.input, call.session)
        case "interrupt" if is_main:
            return hook_events.interrupt(home, here)
        case "failure" if is_main:
            return hook_events.fail(home, here, call.input)
        case "heartbeat" if tool == ASK_TOOL:
            return hook_events.answer(home, here, call.input)
        case "heartbeat":
            hook_events.beat(home, here, call.session, resumes=is_main)
    return ""


def _note_session(home: Home, here: Context, call: _Call) -> None:
    """Note which conversation this is, for its handle and its row, and what a dialog of it asks."""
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
    if here.name:
        handle_links.note(home, os.environ, here.name, session, asked)
    if here.row:
        from sot_tui.agents import conversations  # noqa: PLC0415  (as above)

        folder = os.path.abspath(catalog.table_of(call.agent).folder_in(os.environ))
        conversations.follow(home, paths.row_folder(os.environ, here.row), call.agent, session, folder)


def _project_folder(environ: Mapping[str, str]) -> str:
    """Return the folder the session was started in, which the agent may have left since: it is whose the session is."""
    from sot_tui.session import identity  # noqa: PLC0415  (as above)

    said = environ.get("CLAUDE_PROJECT_DIR", "")
    return said if said.startswith("/") and os.path.isdir(said) else identity.working_folder()


def _end_turn(home: Home, here: Context, call: _Call) -> bool:
    from sot_tui.agents.sessions import handle_links  # noqa: PLC0415  (as above)
    from sot_tui.comm.registry import Unread  # noqa: PLC0415  (as above)
    from sot_tui.hooks import turn_end  # noqa: PLC0415  (as above)
    from sot_tui.session import stamping, turns  # noqa: PLC0415  (as above)

    is_blind = bool(here.name) and isinstance(here.book, Unread)
    if stamping.entry_of(here) is None and not is_blind:
        turns.end(home, here.self_file)
        return False
    is_installed = call.event == "stop-gently" or call.agent != catalog.DEFAULT.key  # plain `stop` is the contract's
    end = turn_end.TurnEnd(
        call.session,
        call.input.is_true("stop_hook_active"),
        call.input.text("transcript_path"),
        call.input.text("last_assistant_message"),
        turn_end.cap_said(os.environ),
        _is_told_later(home, call),
        is_installed and handle_links.is_anothers(home, os.environ, here.name),
    )
    outcome = (turn_end.check_blind if is_blind else turn_end.check)(home, here, end)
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
    """Tell whether the engine queues the notice: Codex shows every held turn as "Blocked by hook"."""
    from sot_tui.wire import hook_to_engine  # noqa: PLC0415  (as above)

    is_codex = (call.event, call.agent) == ("stop-gently", codex.TABLE.key)
    return is_codex and hook_to_engine.connect(home, hook_to_engine.state_of(home.procs.pid(), os.environ)) is not None


def _holding(call: _Call, reason: str) -> dict[str, object]:
    """Return the answer that makes a turn go on. A Claude Code that lists no background tasks is too old for a note."""
    if call.event == "stop-gently" and "background_tasks" in call.input.fields:
        return {"hookSpecificOutput": {"hookEventName": "Stop", "additionalContext": reason}}
    return {"decision": "block", "reason": reason}


def _deny(event: Input) -> None:
    """Deny a subagent's command that uses mail; it has no need of a comm home or an identity."""
    from sot_tui.hooks import subagent  # noqa: PLC0415  (as above)

    why = subagent.denial(event)
    if why:
        decision = {"permissionDecision": "deny", "permissionDecisionReason": why}
        _say_json({"hookSpecificOutput": {"hookEventName": "PreToolUse", **decision}})


def _greet(home: Home, here: Context, call: _Call) -> None:
    """Tell a session that starts who it is; a row joins, and so does a session that was joined before it was started.

    After a compaction or a clear the session is the same, and its handle with it (CAS-02).
    """
    from sot_tui.session import greeting  # noqa: PLC0415  (as above)

    text = greeting.greet(home, here, os.environ, _project_folder(os.environ), call.input.text("source"))
    if text:
        say(text)


def _say_json(value: dict[str, object]) -> None:
    """Write one JSON object on a line, as the agents read it."""
    say(compact(value) + "\n")
