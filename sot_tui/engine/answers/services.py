"""Registers the services that talk to agents' hooks and servers. They are imported late, after the first list."""

from collections.abc import Callable

from sot_tui.engine.answers.pending import PendingRequests
from sot_tui.engine.features import add_service
from sot_tui.engine.mail.unanswered import report_unanswered_questions
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals.services import TerminalServices
lazy from sot_tui.engine.answers.hook_requests import HookRequestHandler
lazy from sot_tui.engine.answers.hook_socket import HookSocketServer
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.wake.channel_notices import ChannelNoticeService
lazy from sot_tui.engine.wake.stalls import StalledMailWatch


async def _serve_hook_requests(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    terminals = core.get(TerminalServices)
    await terminals.loaded.wait()
    sessions = core.get(create_session_watcher)
    requests = HookRequestHandler(core, core.get(PendingRequests), sessions, lambda: terminals.rows)
    await HookSocketServer(core, requests, core.get(PromptDispatcher).plugins).run(mark_healthy)


async def _notify_agents_of_new_mail(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    """Notify agents of new mail through their channels."""
    terminals = core.get(TerminalServices)
    await terminals.loaded.wait()
    sessions = core.get(create_session_watcher)
    service = ChannelNoticeService(core, sessions, terminals.wake_pool.run, terminals.is_wake_blocked_in_users_absence)
    await service.run(mark_healthy)


async def _report_stalled_mail(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    terminals = core.get(TerminalServices)
    await terminals.loaded.wait()
    await StalledMailWatch(core, terminals).run(mark_healthy)


add_service("doors", _serve_hook_requests)
add_service("notices", _notify_agents_of_new_mail)
add_service("stalled mail", _report_stalled_mail)
add_service("questions", report_unanswered_questions)
