"""Decides whether a dashboard can restart now without disturbing the user or losing anything."""

from sot_tui.screens.base_screen import BaseScreen
from sot_tui.screens.upgrade.position import can_restore_screen, record_position
lazy from sot_tui.screens.app import SotApp

PAUSE_SECS = 5.0
"""How long there must be no input in the list or the grid."""
WRITING_PAUSE_SECS = 60.0
"""The same in a terminal or the prompt box. A writer stops to think, and keys typed during the restart are ignored."""
ABSENCE_SECS = 30 * 60.0
"""The same for any other screen or dialog. The restart closes it as quitting would, and its text stays as a draft."""


def is_good_moment(app: SotApp, idle_secs: float) -> bool:
    """Return whether the user has paused for long enough, and the window has finished what it was asked to do."""
    if idle_secs < _get_needed_pause_secs(app) or _has_running_job(app):
        return False
    drafts = app.dashboard.drafts
    unsaved = drafts.list_unsaved()
    for draft in unsaved:  # a save may have failed while the engine restarted
        drafts.sync_later(draft)
    return not unsaved


def _get_needed_pause_secs(app: SotApp) -> float:
    if not can_restore_screen(app):
        return ABSENCE_SECS
    position = record_position(app)
    return WRITING_PAUSE_SECS if position.in_terminal or position.prompt_recipients else PAUSE_SECS


def _has_running_job(app: SotApp) -> bool:
    screens = (screen for screen in app.screen_stack if isinstance(screen, BaseScreen))
    awaiting_user = {worker for screen in screens for worker in screen.workers_awaiting_user}
    has_worker = any(not worker.is_finished and worker not in awaiting_user for worker in app.workers)
    return has_worker or bool(app.dashboard.drafts.send_tasks or app.dashboard.decisions_being_sent)
