"""Checks the agents that are defined by a file, and says what each can do."""

import os
import shutil
from collections.abc import Mapping

from sot_tui.agents import abilities, catalog, custom_agents
from sot_tui.agents.installed import find_installed_program
from sot_tui.setup.doctor.finding import DoctorFinding, ok, warn
lazy from sot_tui.base.disk import Disk


def check_agent_files(disk: Disk, environ: Mapping[str, str]) -> list[DoctorFinding]:
    is_shipped_installed = any(shutil.which(key, path=environ.get("PATH")) for key in catalog.SHIPPED_FILES)
    if not (is_shipped_installed or os.path.lexists(catalog.custom_agents_folder(environ))):
        return []  # the TOML parser is slow to import
    loaded = custom_agents.load_agent_definitions(disk, environ)
    findings = [warn(f"definition of {key or 'agent'}", error) for key, error in loaded.errors.items()]
    for key, definition in loaded.tables.items():
        if key in catalog.BUILT_IN:
            continue
        what = f"definition of {key}"
        if not find_installed_program(definition, environ):
            if key not in catalog.SHIPPED_FILES:
                findings.append(warn(what, f"its program {definition.program} was not found"))
        elif abilities.takes_task(definition) or not abilities.wraps_built_in_agent(definition, environ):
            unseen = " or ".join(abilities.list_unrecognised_states(definition))
            caveat = f"; without a pattern for {unseen}, it must report that itself" if unseen else ""
            findings.append(ok(what, f"it {abilities.describe_abilities(definition)}{caveat}"))
    return findings
