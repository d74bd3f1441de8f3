"""The door: from the words of the command line to the verb, or to the dashboard when there are none.

Nothing is imported before it is called: a verb is started by every hook of every session, and pays for what stands
here. Every fault that a verb lets through ends here as one sentence and an exit code, never as a traceback.
"""

from __future__ import annotations

import gc
import os
import sys
from contextlib import suppress

VERBS = {
    "join": "register this session so it can send and receive messages",
    "send": "send a message to one agent, or to all",
    "prompt": "give an agent a prompt, or queue it",
    "poll": "show new messages and mark them as read",
    "list": "list the agents and what they are doing",
    "explain": "show the evidence for an agent's status",
    "changes": "show an agent's branch and changed files",
    "needs": "list the requests that are waiting for you",
    "ask": "ask an agent or the user a question",
    "answer": "answer a request or a question",
    "wait": "wait for an answer, or until an agent is done",
    "away": "turn away mode on or off",
    "find": "search all past conversations",
    "finished": "list the work finished today and this week",
    "status": "report what this session is doing",
    "leave": "unregister this session, or one that no longer exists",
    "relay": "send a message through the hub",
    "spawn": "start an agent in a project",
    "despawn": "stop an agent and remove it from the list",
    "probe": "start a shell in a scratch folder",
    "session-start": "join at the start of a session",
    "setup": "set up the agents in your other terminals",
    "hook": "handle an agent's event (agents run this themselves)",
    "prompt-channel": "carry prompts to Claude Code (its plugin runs this)",
    "hooks": "install, check or remove the agents' hooks",
    "context": "show this session's name, project and files",
    "self-audit": "find identity files that name the wrong project",
    "lock-clear": "remove a registry lock whose owner has died",
    "merge": "merge an agent's branch, and clean up",
    "worktree-new": "create a git worktree and start an agent in it",
    "worktree-clean": "remove worktrees that have been merged",
    "worktree-status": "show each worktree's changes and agent",
    "worktree-sync": "remind agents whose worktree is behind, or merge",
    "install": "install the protocol's scripts (comm-poll.sh, ...)",
    "service": "run the daemon as a systemd or launchd service",
    "notify": "send a push notification for an agent's event",
    "notifyd": "run the push notifier on its own",
    "session-metadata": "print the title used in a session's pushes",
    "doctor": "check your setup and suggest fixes",
    "info": "show all paths and settings",
    "web": "serve the dashboard to a browser on this machine",
    "screen": "replay a recording and show the status detected in it",
    "record": "record the terminal of an agent or a program",
    "completion": "print the Tab completion script for bash, zsh or fish",
    "man": "show the manual",
}
"""The verbs, each a module of the same name in `verbs/` unless it is one of `ELSEWHERE`, and what each is for."""
_FOLDERS = {
    "ask": "questions",
    "wait": "questions",
    "changes": "worktree",
    "merge": "worktree",
    "find": "history",
    "finished": "history",
    "setup": "installing",
    "install": "installing",
}
"""The folders below `verbs` of those whose names do not say it."""
ELSEWHERE = {
    "screen": "sot_tui.engine.screen_verb",
    "record": "sot_tui.engine.record_verb",
    "web": "sot_tui.web",
    "completion": "sot_tui.manual.completion",
    "man": "sot_tui.manual.man",
}
"""The verbs that no session calls, and that load what no session's may."""

NEVER_UPGRADE = {"hook", "notify", "notifyd", "prompt-channel", "session-start", "session-metadata", "status"}
NEVER_UPGRADE |= {"completion", "man", "doctor", "info", "service", "screen"}
"""The verbs that leave an older daemon alone: those that hooks and shells run, and those that only inspect."""

READ_ONLY = "--readonly"
"""What opens a dashboard that only looks."""
INTERRUPTED = 130
"""Exit code after Ctrl-C, as shells have it."""
PIPE_CLOSED = 141
"""Exit code when the reader of the output went away, as shells have it."""

_NO_WINDOWS = "sot-tui: Windows is not supported; it runs on Linux and macOS, and in WSL on this machine"
"""What is said at start where nothing here can work: no flock, no hard links' rules, no process tree that is read."""


def main(argv: list[str] | None = None) -> int:
    """Run the command and return its exit code; `argv` are its words.

    By default they are those of the process, which a verb then ends at once: nothing is left to be written by then, and
    taking the interpreter down in good order costs a fifth of a whole verb. For the same reason a verb collects no
    garbage while it runs.
    """
    if argv is not None:
        return _answered(argv)
    words = [*_called_as(sys.argv[0]), *sys.argv[1:]]
    if not words or words == [READ_ONLY]:
        return _answered(words)  # the dashboard runs long, and ends its threads itself
    gc.disable()
    code = _answered(words)
    for stream in (sys.stdout, sys.stderr):
        with suppress(AttributeError, OSError, ValueError):  # closed, or gone
            stream.flush()
    os._exit(code)


def _called_as(program: str) -> list[str]:
    """Return the verb that the name stands for under which this program was called: `comm-poll.sh` is `poll`."""
    if not os.path.basename(program).startswith("comm-"):
        return []
    from sot_tui.setup.scripts import verb_of

    verb = verb_of(program)
    return [verb] if verb else []


def _answered(argv: list[str]) -> int:
    """Run the command and turn whatever it lets through into a sentence and a code."""
    if os.name == "nt":
        print(_NO_WINDOWS, file=sys.stderr)
        return 1
    _reserve_standard_descriptors()
    try:
        return _run(_as_utf8(argv))
    except KeyboardInterrupt:
        return INTERRUPTED
    except Exception as error:  # noqa: BLE001  (the top of the process: a fault is one sentence, never a traceback)
        return _fault(error)


def _run(words: list[str]) -> int:
    if not words or words == [READ_ONLY]:
        return _dashboard(readonly=bool(words))
    from sot_tui.verbs.shared.console import ask, say, tell

    if words[0] == "help" and words[1:] and words[1] in VERBS:
        words = [words[1], "--help"]
    verb = words[0]
    if verb in VERBS:
        # Called by name, so that nothing but the one verb is loaded.
        module = __import__(module_of(verb), fromlist=["main"])
        text_after = module.text_after(words[1:]) if hasattr(module, "text_after") else None
        if ask(words[1:], module.USAGE, text_after):
            return 0
        if verb != "hook" and os.environ.get("CODEX_THREAD_ID"):
            from sot_tui.comm.home import home_here
            from sot_tui.session.codex_thread import before_verb, sandbox_notes

            tell(*sandbox_notes(home_here(), os.environ, verb))
            before_verb(home_here(), os.environ, verb)
        if verb not in NEVER_UPGRADE and (news := _upgrade_daemon()):
            tell(f"sot-tui: {news}")
        return int(module.main(words[1:]))
    if verb in {"-h", "--help", "help", "--help-all"}:
        from sot_tui.manual import overview

        # Scripts read the list of commands from --help, so only a terminal gets the short one.
        say(overview.short_help() if verb != "--help-all" and os.isatty(1) else overview.full_help())
        return 0
    if verb == "--version":
        say(_version() + "\n")
        return 0
    if verb == READ_ONLY:
        tell(f"sot-tui: {READ_ONLY} opens the dashboard and takes no arguments")
    else:
        tell(f"sot-tui: there is no command '{verb}'{_meant(verb)}; sot-tui --help-all lists them")
    return 2


def _upgrade_daemon() -> str | None:
    """Replace an older daemon, and return what to say. The usual case costs one small read."""
    if os.environ.get("SOT_WORKSPACE_ID"):
        return None
    from sot_tui.base import about, paths
    from sot_tui.base.errors import SotError

    try:
        with open(paths.daemon_lock(os.environ), "rb") as lock:
            is_current = lock.read(4096).split(b"\n")[3:4] == [about.version().encode()]
        if is_current and not os.path.exists(paths.upgrade_marker(os.environ)):
            return None
        from sot_tui.comm.home import home_here
        from sot_tui.wire import versions

        if not versions.is_upgrade_due(home := home_here(), os.environ):
            return None
    except (OSError, SotError):
        return None  # no engine has run yet, or the verb reports what is wrong
    from sot_tui.engine.upkeep import restart

    return restart.upgrade(home, os.environ)


def module_of(verb: str) -> str:
    """Return the name of the module that is the verb."""
    verb = f"{_FOLDERS[verb]}.{verb}" if verb in _FOLDERS else verb
    return ELSEWHERE.get(verb, f"sot_tui.verbs.{verb.replace('worktree-', 'worktree.').replace('-', '_')}")


def _dashboard(*, readonly: bool) -> int:
    if not (os.isatty(0) and os.isatty(1)) and not os.environ.get("TEXTUAL_DRIVER"):
        from sot_tui.verbs.shared.console import tell

        tell("sot-tui: the dashboard needs a terminal; `sot-tui list` lists the agents, `sot-tui --help` says more")
        return 2
    import signal

    # Until the dashboard takes its signals. A KeyboardInterrupt that falls into an import's callback would be dropped.
    signal.signal(signal.SIGINT, lambda *_: os._exit(INTERRUPTED))
    gc.disable()  # until the first frame stands; what is loaded before it is no garbage
    from sot_tui.base import crash_log, lean_imports
    from sot_tui.base.errors import Refused, SotError
    from sot_tui.setup.libraries import conflict

    if why := conflict(pinned_only=True):
        raise Refused(why)
    try:
        lean_imports.for_dashboard()
        from sot_tui.screens.app import main as open_dashboard

        return open_dashboard(readonly=readonly)
    except SotError:
        raise
    except Exception as error:  # noqa: BLE001  (any crash, from the first import on)
        from sot_tui.verbs.shared.console import tell

        report = crash_log.report(os.environ, error)
        tell(*f"sot-tui: {conflict() or report}".splitlines())
        return 1


def _fault(error: Exception) -> int:
    from sot_tui.base.errors import Misuse, SotError, Unheard, told_by
    from sot_tui.verbs.shared.console import tell

    if isinstance(error, Unheard) and error.quiet:
        return PIPE_CLOSED
    if isinstance(error, SotError):
        tell(f"sot-tui: {error.sentence}")
        return 2 if isinstance(error, Misuse) else 1
    if isinstance(error, OSError) and error.strerror:
        tell(f"sot-tui: {told_by(error)}")
        return 1
    if os.environ.get("SOT_TRACEBACK"):
        raise error
    from sot_tui.setup.libraries import conflict

    why = conflict() or f"internal error: {type(error).__name__}: {error}"
    tell(f"sot-tui: {why} (SOT_TRACEBACK=1 shows where)")
    return 1


def _reserve_standard_descriptors() -> None:
    """Let no file that is opened later become stdin, stdout or stderr in the place of one that was closed.

    Each is filled by something that cannot be written (stdin: that is empty), so that a closed stdout stays one.
    """
    for descriptor in range(3):
        try:
            os.fstat(descriptor)
        except OSError:
            # The lowest free descriptor is taken, which is this one, as those below it are filled.
            os.open(os.devnull, os.O_RDONLY)
            os.set_inheritable(descriptor, True)


def _as_utf8(words: list[str]) -> list[str]:
    """Return the words as the UTF-8 text that their bytes are; only other bytes are read by the locale."""
    if sys.getfilesystemencoding() == "utf-8":
        return words
    found = list(words)
    for place, word in enumerate(words):
        with suppress(UnicodeError):
            found[place] = os.fsencode(word).decode()
    return found


def _meant(word: str) -> str:
    from difflib import get_close_matches

    close = get_close_matches(word, VERBS, n=1)
    return f", perhaps '{close[0]}'" if close else ""


def _version() -> str:
    from sot_tui.base.about import version
    from sot_tui.comm.home import PROTOCOL_VERSION

    return f"sot-tui {version()}, sot-comm protocol v{PROTOCOL_VERSION}"
