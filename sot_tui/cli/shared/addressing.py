"""Turns the recipient that was typed for `send` or `ask` into the address to file under."""

import os
from contextlib import suppress

from sot_tui.base.errors import RefusedError
from sot_tui.comm import registry
from sot_tui.fleet.queries import recipients
from sot_tui.identity import operators
lazy from sot_tui.client.local_engine import BRIEF_SECS, LocalEngineClient
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.planned.siblings import find_own_task

USER_UNREACHABLE = "nobody is there: neither a dashboard nor the background service runs; nothing was sent"
EXCHANGE_ENDED = (
    "your exchange was ended, because it went on without any change to a file; nothing was sent. "
    "Finish your task, or ask @operator"
)


def resolve_address(home: CommHome, snapshot: registry.Registry, target: str) -> str:
    """Raises RefusedError with the reason why nothing can be sent there."""
    handle = recipients.resolve_recipient(home, os.environ, snapshot, target)
    is_alias = recipients.is_operator_alias(target)
    is_live = registry.is_entry_recently_seen(snapshot.entry(handle), home.clock.now())
    if not is_live and (is_alias or handle.startswith(operators.PREFIX)):
        is_live = handle == recipients.read_user_address(home, os.environ) and _ask_engine_to_join_user(home)
    # An agent may have taken the user's address while it was free.
    if is_alias and not (is_live and operators.is_operator_handle(home, handle)):
        raise RefusedError(USER_UNREACHABLE)
    if _has_exchange_ended(home, handle):
        raise RefusedError(EXCHANGE_ENDED)
    return handle


def _has_exchange_ended(home: CommHome, handle: str) -> bool:
    if not os.environ.get("SOT_WORKSPACE_ID"):
        return False
    task = find_own_task(home, os.environ)
    return task is not None and handle.lower() in map(str.lower, task.own.ended_exchanges)


def _ask_engine_to_join_user(home: CommHome) -> bool:
    """Return whether the user's address is live now. A machine that has never had a dashboard has none until then."""
    with suppress(RefusedError):
        return bool(LocalEngineClient(home, os.environ, BRIEF_SECS).send_request("tui.person", join=True).get("live"))
    return False
