"""Sends the test push for `notify test` and the dashboard. It ignores quiet hours."""

from collections.abc import Mapping

from sot_tui.notify import decision_log, engine_pushes, settings
from sot_tui.notify.decide import INFO, PushNotification
from sot_tui.notify.sender import PushSender
lazy from sot_tui.comm.home import CommHome


def send_test_push(
    home: CommHome, environ: Mapping[str, str], target: settings.PushTarget
) -> tuple[decision_log.PushSendResult, bool, str]:
    """Send a test push. Return the result, whether it was logged, and any rate limit warning."""
    host = settings.short_host_name(home)
    state_dir = settings.notify_state_dir(environ)
    notice = PushNotification(f"sot-tui · {host}", "A push for a test.", INFO)
    sender = PushSender.with_shared_rate_limit(home, state_dir, target, host)
    sent = sender.send(notice)
    logged = decision_log.log_engine_push_result(home, state_dir, engine_pushes.TEST, notice, sent)
    return sent, logged, sender.current_rate_limit_pause().format_warning(home.clock.now())
