"""Maps each control socket op name to its handler (docs/reference/socket.md). Any other op gets `unknown op: <op>`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.engine.ops import about, mail, rows, window_ops

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping

    from sot_tui.engine.ops.request import Asked, Control, Reply

    Op = Callable[[Control, Asked], Awaitable[Reply]]


def ops() -> Mapping[str, Op]:
    return {
        "comm.file": mail.file,
        "agent.send": mail.send,
        "agent.join": rows.join,
        "workspace.list": rows.listed,
        "workspace.create": rows.create,
        "workspace.destroy": rows.destroy,
        "workspace.activate": rows.activate,
        "pty.input": rows.Typing(),
        "pty.screen": rows.screen,
        "ping": about.ping,
        "version.query": about.version,
        "accounts.list": about.accounts,
        "fe.command.send": about.command,
        "fe.presence": about.presence,
        "fe.sessions": about.sessions,
        "tui.fleet": window_ops.fleet,
        "tui.rows": window_ops.rows,
        "tui.needs": window_ops.needs,
        "tui.person": window_ops.reachable,
        "tui.window": window_ops.window,
        "tui.state": window_ops.state,
        "tui.do": window_ops.do,
        "tui.more": window_ops.more,
    }
