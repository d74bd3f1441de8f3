"""The accounts of an agent. Each has its own config folder, which a variable selects."""

from collections.abc import Mapping

from sot_tui.agents import catalog
from sot_tui.agents.definition import AgentDefinition, expand_home

DEFAULT_ACCOUNT = "default"
"""The account that an agent uses when nothing is set. An empty name leaves the choice to the user's shell."""


def get_account_config_folder(environ: Mapping[str, str], account: str) -> str:
    """Return the config folder of a Claude Code account."""
    if account == DEFAULT_ACCOUNT:
        return catalog.DEFAULT.default_folder(environ)
    return f"{expand_home(catalog.DEFAULT.accounts, environ)}/{account}"


def choose_account(definition: AgentDefinition, environ: Mapping[str, str], account: str) -> dict[str, str]:
    """Return an environment in which an agent uses the named account."""
    chosen = dict(environ)
    if account == DEFAULT_ACCOUNT and definition.accounts:
        chosen.pop(definition.folder_variable, None)  # even the default path would move its login
    elif account and definition.accounts:
        chosen[definition.folder_variable] = get_account_config_folder(environ, account)
    return chosen


def list_accounts(environ: Mapping[str, str]) -> list[tuple[str, str]]:
    """Return the name and folder of each Claude Code account on this machine, the default account first."""
    return [
        (DEFAULT_ACCOUNT, catalog.DEFAULT.default_folder(environ)),
        *catalog.list_account_folders(catalog.DEFAULT, environ).items(),
    ]
