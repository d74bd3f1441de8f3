"""Tells whether agents' hooks and push notifications still need to be set up on this machine."""

import os
import re
from collections.abc import Mapping

from sot_tui.agents import catalog
from sot_tui.agents.sessions.session import BY_SIGNAL_FILE, RESTART, SET_UP, Session
from sot_tui.hooks import install_targets
from sot_tui.hooks.install_targets import InstallTarget
from sot_tui.notify import settings
lazy from sot_tui.comm.home import CommHome


def find_accounts_without_hooks(home: CommHome, environ: Mapping[str, str], *, notify: bool) -> list[InstallTarget]:
    """Return the agents' settings folders that lack sot-tui's hooks.

    With `notify`, a folder also counts if it lacks only the hooks for phone notifications.
    """
    targets = install_targets.list_existing_targets(environ)
    return [target for target in targets if install_targets.lacks_hooks(home, target, notify=notify)]


def annotate_with_missing_setup_step(home: CommHome, environ: Mapping[str, str], session: Session) -> Session:
    """Return `session`, with `missing_step` set to what the user must do before the dashboard can answer it.

    The step is either to run setup or to restart the session. This applies only to a session that runs outside the
    dashboard and waits for an answer that a hook could give. Any other is returned unchanged, without reading a file.
    """
    definition = catalog.get_agent_definition(session.agent)
    if not session.report.is_blocked or session.row or session.elsewhere or not definition.is_answered_by_hook:
        return session
    account = {definition.folder_variable: session.account} if session.account or definition.accounts else {}
    target = install_targets.InstallTarget(definition, {**environ, **account})
    if install_targets.lacks_hooks(home, target, notify=False):
        # Setup is suggested only if it would install into this session's config folder.
        is_covered = any(
            os.path.realpath(known.folder) == os.path.realpath(target.folder)
            for known in install_targets.list_existing_targets(environ)
        )
        return session.replace(missing_step=SET_UP) if is_covered else session
    # A session's hooks create its signal file when it starts.
    return session if session.channel == BY_SIGNAL_FILE else session.replace(missing_step=RESTART)


def needs_push_setup(home: CommHome, environ: Mapping[str, str]) -> bool:
    return not (explain_why_push_setup_has_no_effect(environ) or settings.read_push_target(home, environ))


def explain_why_push_setup_has_no_effect(environ: Mapping[str, str]) -> str:
    """Return why saving an ntfy URL for push notifications would have no effect here; empty if it would work."""
    if settings.are_pushes_disabled(environ):
        return "Notifications are turned off here by STEWARD_NTFY_DISABLED"
    name = settings.find_env_var_overriding_topic(environ)
    if name == "SOT_WORKSPACE_ID":
        return "Set up notifications from a dashboard outside an agent's terminal"
    return f"Notifications are already set up by {name}. To try them, run sot-tui notify test" if name else ""


def is_ntfy_topic_url(text: str) -> bool:
    """Return whether a string is an ntfy address with a topic, such as `https://server/topic`."""
    return bool(re.fullmatch(r"https?://[^\s/]+/\S+", text))
