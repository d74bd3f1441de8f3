"""Maps the name of each op to its handler (docs/reference/socket.md).

Any other op gets `unknown op: <op>`.
"""

from collections.abc import Awaitable, Callable, Mapping

from sot_tui.engine.control_socket.ops import about, mail, remote_verbs, terminal_relay, terminals, window_ops
lazy from sot_tui.engine.control_socket.ops.request import OpContext, OpReply, OpRequest

type Op = Callable[[OpContext, OpRequest], Awaitable[OpReply]]


def build_op_table() -> Mapping[str, Op]:
    return {
        "comm.file": mail.deliver_message_to_inbox,
        "agent.send": mail.broadcast_notice,
        "agent.join": terminals.assign_terminal_address,
        "workspace.list": terminals.list_rows,
        "workspace.create": terminals.create_row,
        "workspace.destroy": terminals.destroy_row,
        "workspace.activate": terminals.record_terminal_viewed,
        "pty.input": terminals.TerminalTypingHandler(),
        "pty.screen": terminals.read_row_screen,
        "ping": about.handle_ping,
        "version.query": about.get_daemon_info,
        "accounts.list": about.list_accounts,
        "fe.command.send": about.broadcast_command_to_frontends,
        "fe.presence": about.record_user_presence,
        "fe.sessions": about.record_displayed_sessions,
        "tui.fleet": window_ops.get_fleet,
        "tui.current": window_ops.get_current_fleet,
        "tui.rows": window_ops.get_terminals,
        "tui.needs": window_ops.get_agent_requests_awaiting_user,
        "tui.person": window_ops.get_user_reachability,
        "tui.window": window_ops.register_dashboard_connection,
        "tui.state": window_ops.get_fleet_delta,
        "tui.do": window_ops.run_command,
        "tui.more": window_ops.get_next_reply_part,
        "tui.agent": remote_verbs.get_agent_turn_status,
        "tui.project": remote_verbs.get_project_and_saved_arguments,
        "tui.follow": window_ops.start_pushing_fleet_changes,
        "tui.fate": window_ops.get_command_run_status,
        "tui.terminal": terminal_relay.open_terminal,
    }
