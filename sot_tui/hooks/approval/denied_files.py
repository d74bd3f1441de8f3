"""Keeps a message that needs no approval from carrying a file past a deny rule."""

from __future__ import annotations

import os
import re

from sot_tui.agents import catalog, conversations
from sot_tui.agents.definition import expand_home
from sot_tui.agents.project_rules import DeniedFiles
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work.reviews.reviewer_run import locate_agent

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.agent_view import AgentView


def check_message(
    home: CommHome, environ: Mapping[str, str], sender: AgentView, recipient: AgentView, text: str
) -> None:
    """Raise RefusedError if the user must approve a message. The error ends a sentence after "because"."""
    own_environ = dict(environ)
    definition = catalog.get_agent_definition(recipient.kind)
    account = recipient.session.account if recipient.session else ""
    conversations.set_config_folder_variable(definition, own_environ, account or definition.default_folder(environ))
    row = recipient.row
    arguments = (
        conversations.read_extra_arguments(home, paths.row_folder(environ, row.id), recipient.kind) if row else ()
    )
    denied = DeniedFiles(locate_agent(recipient.kind, own_environ, arguments, recipient.work_folder), only_own=True)
    for word in re.findall(r"[\w~./-]+", text):
        name = expand_home(word.rstrip("."), environ)
        if name in denied and os.path.lexists(os.path.join(sender.work_folder, name)):
            raise RefusedError(f"it names {name}, which {recipient.mention} may not read")
