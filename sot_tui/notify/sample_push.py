"""The test push, of `notify test` and of the dashboard. Quiet hours do not hold it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.notify import decision_log, engine_pushes, settings
from sot_tui.notify.decide import INFO, Notice
from sot_tui.notify.sender import Sender

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home


def push(home: Home, environ: Mapping[str, str], target: settings.Target) -> tuple[decision_log.Sent, bool, str]:
    """Send it; return what came of it, whether that was logged, and a sentence if the server limits us."""
    host, base = settings.host(home), settings.state_base(environ)
    notice = Notice(f"sot-tui · {host}", "A push for a test.", INFO)
    sender = Sender.sharing(home, base, target, host)
    sent = sender.send(notice)
    logged = decision_log.append_own(home, base, engine_pushes.TEST, notice, sent)
    return sent, logged, sender.pause().sentence(home.clock.now())
