"""Resolves the name of a message's recipient to an address, before anything is filed.

`@operator` always means the user. Otherwise a real address wins over whatever the list calls an agent.
"""

import os
from collections.abc import Mapping

from sot_tui.base import config, paths, user_input
from sot_tui.base.errors import RefusedError
from sot_tui.comm import names
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.comm.registry import Registry
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.queries import agent_names
lazy from sot_tui.fleet.reading.current import read_fleet
lazy from sot_tui.fleet.user_marks import UserPreferencesFile


def is_operator_alias(name: str) -> bool:
    return user_input.parse_handle(name).lower() == "operator"


def read_user_address(home: CommHome, environ: Mapping[str, str]) -> str:
    """Return the user's own mail address. Raises RefusedError if the configured one is not valid."""
    host = names.get_configured_host_name(environ, home.procs)
    return names.resolve_users_own_handle(host, config.load_config(environ, home.disk).get_str("operator"))


def resolve_recipient(home: CommHome, environ: Mapping[str, str], snapshot: Registry, text: str) -> str:
    """Return the address that a name stands for, or else the name itself without its `@`.

    Raises RefusedError if it names several agents, or one that cannot get messages.
    """
    name = user_input.parse_handle(text)
    if is_operator_alias(name):
        return read_user_address(home, environ)
    if not name or _may_be_address(home, environ, snapshot, name):
        return name
    agent = _find_listed_agent(home, environ, snapshot, name)
    if agent and not agent.is_registered:
        raise RefusedError(f"{name} has no address; it gets one by running sot-tui join")
    return agent.address if agent else name


def _may_be_address(home: CommHome, environ: Mapping[str, str], snapshot: Registry, name: str) -> bool:
    """Return whether a name is, or on another machine could be, a real address, and so must be used as it is."""
    if not names.is_file_safe_handle(name):
        return False
    is_registered = name in snapshot.entries_by_handle or name.lower() in map(str.lower, snapshot.entries_by_handle)
    if is_registered or os.path.lexists(home.inbox_path(name)):
        return True
    # Only the hub knows the addresses on other machines.
    return bool(environ.get("SOT_RELAY_ENDPOINT")) or os.path.lexists(paths.hosts_file_path(environ))


def _find_listed_agent(home: CommHome, environ: Mapping[str, str], snapshot: Registry, name: str) -> AgentView | None:
    fleet = read_fleet(home, environ, snapshot, is_brief=True)
    try:
        return agent_names.resolve_agent(fleet, UserPreferencesFile(home, environ).read(), name)
    except agent_names.UnknownAgentError:
        return None
