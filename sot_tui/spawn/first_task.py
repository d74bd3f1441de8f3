"""Delivers the task of `spawn --task` to the new agent: as a prompt from the user, or as mail from an agent."""

from collections.abc import Mapping

from sot_tui.agents import abilities, catalog, custom_agents
from sot_tui.base.clock import wait_until
from sot_tui.base.errors import SotError
from sot_tui.client import routes, terminal_requests
from sot_tui.comm import registry
from sot_tui.identity import session_identity
from sot_tui.identity.session_identity import SessionIdentity
lazy from sot_tui.comm.home import CommHome

_POLL_SECS = 0.2


def warn_of_unread_task(home: CommHome, environ: Mapping[str, str], agent: str, *, is_mail: bool) -> tuple[str, ...]:
    """Return a warning if the task can only be mailed to an agent that is never woken. The protocol allows that."""
    if agent in catalog.BUILT_IN:
        return ()
    definition = custom_agents.load_agent_definitions(home.disk, environ).tables.get(agent)
    if definition is None or abilities.is_woken_by_typing(definition):
        return ()
    if not is_mail and not abilities.explain_why_task_is_refused(definition, environ):
        return ()
    limit = abilities.explain_limit(definition)
    return (f"warning: {definition.name} {limit}. It gets the task only if it joins and polls by itself.",)


def queue_task_as_prompt(daemon: terminal_requests.DaemonRequestSettings, row: str, task: str) -> None:
    """Queue the task as the user's first prompt; raises SotError. Repeating this does not queue it twice."""
    prompt_id = f"first-task-{row}"[-64:]
    try:
        terminal_requests.run_engine_command(
            daemon, "send_prompt", to=f"row:{row}", text=task, id=prompt_id, first_task=True
        )
    except terminal_requests.TerminalRequestFailure as failure:
        caveat = " (it may be queued all the same)" if failure.outcome_unknown else ""
        raise SotError(failure.message + caveat) from failure


def send_task_as_mail(
    daemon: terminal_requests.DaemonRequestSettings,
    context: SessionIdentity,
    handle: str,
    task: str,
    non_user_reason: str,
    timeout: float,
) -> None:
    """Send a new agent its first task as a message from this session. Raises SotError.

    `non_user_reason` explains why the task cannot be sent as a prompt. A new address accepts mail only once its agent
    has registered or the daemon has marked it as running, so this waits up to `timeout` seconds.
    """
    if session_identity.explain_why_cannot_send(context):
        raise SotError(
            f"only the user can give a prompt ({non_user_reason}), and this process has no address to send mail from "
            "(run `sot-tui join`)"
        )
    wait_until(
        daemon.home.clock, lambda: not _is_preregistered_but_not_started(daemon.home, handle), timeout, _POLL_SECS
    )
    outcome = routes.send_message(daemon.home, context.name, context.project.repo, handle, task)
    if isinstance(outcome, routes.SendFailure):
        raise SotError(outcome.message)


def _is_preregistered_but_not_started(home: CommHome, handle: str) -> bool:
    snapshot = registry.read_registry(home)
    entry = None if isinstance(snapshot, registry.RegistryReadFailed) else snapshot.entry(handle)
    return entry is not None and not entry.get("last_seen")
