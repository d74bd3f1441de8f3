"""Sends the test push for `notify test` and the dashboard. It ignores quiet hours."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.notify import decision_log, engine_pushes, settings
from sot_tui.notify.decide import INFO, Notice
from sot_tui.notify.sender import Sender

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home


def push(home: Home, environ: Mapping[str, str], target: settings.Target) -> tuple[decision_log.Sent, bool, str]:
    """Send a test push. Return the result, whether it was logged, and any rate limit warning."""
    host, state_dir = settings.host(home), settings.state_base(environ)
    notice = Notice(f"sot-tui · {host}", "A push for a test.", INFO)
    sender = Sender.sharing(home, state_dir, target, host)
    sent = sender.send(notice)
    logged = decision_log.append_own(home, state_dir, engine_pushes.TEST, notice, sent)
    return sent, logged, sender.pause().sentence(home.clock.now())
