"""`sot-tui send`: send a message to one agent or to all (VRB-07, DEL-11, RES-01, RES-02)."""

from __future__ import annotations

import os

from sot_tui.base import options, paths, saved_text, typed_values
from sot_tui.base.errors import Exit
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import names, registry
from sot_tui.comm.home import home_here
from sot_tui.comm.registry import Registry, Unread
from sot_tui.session import handle_spelling, identity, routes
from sot_tui.verbs.shared.console import answer, failed, misused, tell, who_am_i

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.session.identity import Context

USAGE = """\
Examples:
  sot-tui send @Docs-box 'the schema is on main'    send a message to one agent
  sot-tui send @Docs-box --file notes.md            send the text of a file (- reads stdin)
  sot-tui send --broadcast 'the build is green'     send to every other agent

Usage: sot-tui send @HANDLE MESSAGE... | @HANDLE --file PATH | --broadcast MESSAGE...

Options go before the message. Put -- before a message that starts with a dash.
Only the first word is the recipient, so a message can start with @.
"""

ALL = "--broadcast"

BODY_LIMIT = 64 << 20
"""Maximum message size in bytes. It stops reads from endless devices, and readers hold a whole line in memory."""


def main(argv: list[str]) -> int:
    """Send, and print `filed -> @h` or `FAILED -> @h: <reason>`. Exit codes: 0, 1 (failed), 2 (usage)."""
    args = options.read(argv, USAGE, text_after(argv))
    if args.wrong:
        return misused(USAGE, f"comm-send: {args.wrong}")
    if args.has(ALL) and (text_after(argv) or args.has("--file")):
        return misused(USAGE, "comm-send: one target, and a file for a handle only")
    if args.has(ALL):
        return deliver(ALL, " ".join(args.words))
    target, operands = recipient(args.words), args.words[1:]
    if not target:
        return failed("no target; use @name or --broadcast")
    if not args.has("--file"):
        return deliver(target, " ".join(operands))
    if operands or len(args.options) > 1:
        return misused(USAGE, "comm-send: --file takes one path, and no further words")
    return _send_file(target, typed_values.path(args.values["--file"], os.environ))


def text_after(argv: list[str]) -> int:
    """Return how many arguments precede the message: 1 for the recipient, or 0 for a broadcast."""
    return 0 if argv[:1] == [ALL] else 1


def recipient(operands: list[str]) -> str:
    """Return the first argument as `@handle`, or "".

    Without an `@` it could be message text, so it must then be a registered handle.
    """
    first = operands[0].strip() if operands else ""
    if not first or first.startswith("@"):
        return first
    snapshot = registry.read(home_here())
    return (
        f"@{first}"
        if isinstance(snapshot, Registry) and typed_values.handle(first, snapshot.agents) in snapshot.agents
        else ""
    )


def deliver(target: str, body: str) -> int:
    """Send `body` to `@handle` or `--broadcast` from this session's own handle."""
    home = home_here()
    caller = who_am_i(home)
    error = caller.refusal or identity.sender_fault(caller)
    if error or isinstance(caller.book, Unread):
        return failed(f"FAILED -> {target}: {error}")
    if not body:
        return failed(f"FAILED -> {target}: the message is empty")
    if not body.isascii() and body.encode("utf-8", "replace").decode() != body:
        tell("note: the message has bytes that are not UTF-8; each is sent as U+FFFD")
    sent = _broadcast(home, caller, caller.book, body) if target == ALL else _directed(home, caller, target, body)
    if sent or target == ALL:
        registry.touch(home, caller.name)
    return Exit.OK if sent else Exit.FAILED


def _directed(home: Home, caller: Context, target: str, body: str) -> bool:
    exact, listed = typed_values.handle(target), handle_spelling.listed(home, caller.book, target)
    is_local = listed.lower().endswith(f"-{names.host_piece(caller.handle_host).lower()}")
    if exact == listed or is_local or not os.path.lexists(paths.topology_file(os.environ)):
        return _file(home, caller, listed, body)
    sent = _file(home, caller, exact, body)  # another machine may have exactly this spelling
    if not sent:
        tell(f"note: did you mean @{listed}?")
    return sent


def _broadcast(home: Home, caller: Context, snapshot: Registry, body: str) -> bool:
    others = sorted(handle for handle in snapshot.agents if handle != caller.name)
    filed = sum(_file(home, caller, handle, body, broadcast=True) for handle in others)
    all_sent = filed == len(others)
    answer(f"Broadcast to {filed} agent(s)." if all_sent else f"Broadcast to {filed} of {len(others)} agent(s).")
    return all_sent


def _file(home: Home, caller: Context, handle: str, body: str, *, broadcast: bool = False) -> bool:
    if not names.is_file_safe(handle):
        tell(f"FAILED -> @{handle}: {names.not_a_handle(handle)}")
        return False
    outcome = routes.send(home, caller.name, caller.project.repo, handle, body, broadcast=broadcast)
    if outcome.note:
        tell(*outcome.note.split("\n"))
    if isinstance(outcome, routes.Failed):
        failed(outcome.sentence)
        return False
    answer(outcome.sentence if outcome.by_daemon else f"  {outcome.sentence}")
    return True


def _send_file(target: str, path: str) -> int:
    try:
        descriptor = 0 if path == "-" else os.open(path, os.O_RDONLY)
        with open(descriptor, "rb", closefd=path != "-") as file:
            body = file.read(BODY_LIMIT + 1)
    except OSError as error:
        return failed(f"FAILED -> {target}: {path} could not be read: {error.strerror}; nothing was sent")
    if len(body) > BODY_LIMIT:
        return failed(f"FAILED -> {target}: {path} holds more than {BODY_LIMIT >> 20} MiB; nothing was sent")
    try:
        text = saved_text.text(body)
    except ValueError as error:
        return failed(f"FAILED -> {target}: {'stdin' if path == '-' else path}: {error}; nothing was sent")
    return deliver(target, text)
