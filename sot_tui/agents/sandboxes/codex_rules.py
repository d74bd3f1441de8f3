"""Tells whether one of the user's own rules may be against a `sot-tui` command that Codex asks to run."""

from __future__ import annotations

import os
import re
from glob import escape, glob

from sot_tui.agents import codex
from sot_tui.agents.channels.request_form import list_or_empty
from sot_tui.base import program
from sot_tui.base.disk import Disk
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from typing import Any

_MAX_BYTES = 1 << 24
_PLAIN_COMMAND = rf"{program.NAME}(?: [A-Za-z0-9@./_-]+)+"
_HARMLESS_LINE = r'\s*(?:#.*|host_executable\(.*\)|prefix_rule\(.*decision\s*=\s*"allow"\s*\))\s*'


def may_forbid_request(params: Mapping[str, Any], line: str, environ: Mapping[str, str], folder: str) -> bool:
    """Return whether a deny or ask rule may cover a request. Rules that cannot be read may."""
    proposed_rule = list_or_empty(params.get("proposedExecpolicyAmendment"))
    # Codex proposes a rule only where none of the user's rules matched.
    if not proposed_rule:
        return True
    # The model can choose the proposal, so it does not show that Codex has understood the line.
    if re.fullmatch(_PLAIN_COMMAND, line):
        return False
    # A rule for `sot-tui` can miss a full path, and a line that Codex could not split, as with a here-document.
    return any(map(_restricts_program, _iter_rule_files(environ, folder)))


def _iter_rule_files(environ: Mapping[str, str], folder: str) -> Iterator[str]:
    config_folders = [codex.TABLE.config_folder(environ), "/etc/codex"]
    while folder != os.path.dirname(folder):
        config_folders.append(f"{folder}/.codex")
        folder = os.path.dirname(folder)
    for config_folder in config_folders:
        yield from glob(f"{escape(config_folder)}/rules/*.rules")
    for pattern in codex.TABLE.managed_settings:
        yield from glob(pattern)


def _restricts_program(path: str) -> bool:
    """Return whether a file names this program anywhere but in a rule that plainly allows it."""
    try:
        text = Disk().read_with_size_limit(path, _MAX_BYTES).decode(errors="replace")
    except OSError:
        return True
    mentions = (line for line in text.splitlines() if program.NAME in line)
    return not all(re.fullmatch(_HARMLESS_LINE, line) for line in mentions)
