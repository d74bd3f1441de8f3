"""Reads what Claude Code and Codex would ask the user: trust in a folder, and permissions. It never writes."""

from __future__ import annotations

import json
import os
from glob import glob

from sot_tui.agents import arguments, claude, codex
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value
from sot_tui.base import config, paths
from sot_tui.base.disk import Disk
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.agents.definition import AgentDefinition

_MAX_BYTES = 1 << 26
_CLAUDE_STOPS = {
    **dict.fromkeys(("default", "manual"), "asks before edits and commands that you have not allowed"),
    "acceptEdits": "asks before commands that you have not allowed",
    "plan": "waits for you to approve its plan",
    **dict.fromkeys(("auto", "dontAsk"), ""),
}


def read_settings(path: str) -> object:
    """Return a file's contents: empty if it is missing, and None if it cannot be read."""
    if path.endswith(".toml"):
        table, error = config.read_toml(path, Disk())
        return None if error else table or {}
    try:
        return json.loads(Disk().read_with_size_limit(path, _MAX_BYTES))
    except FileNotFoundError:
        return {}
    except (OSError, ValueError, RecursionError):
        return None


def _find_setting(table: AgentDefinition, environ: Mapping[str, str], folder: str, *keys: str) -> object:
    files = [f"{table.config_folder(environ)}/{name}" for name in table.settings]
    files += [f"{folder}/{name}" for name in table.project_settings]
    files += [path for pattern in table.managed_settings for path in sorted(glob(pattern))]
    return next(filter(None, (get_nested_value(read_settings(path), *keys) for path in reversed(files))), "")


def _find_option(table: AgentDefinition, argv: Sequence[str], names: str) -> str:
    given = [argument for argument in arguments.parse_arguments(table, argv) if argument.matches_any_option(names)]
    return given[-1].value.rpartition("=")[2].strip("\"' ") if given else ""


def _read_claude_state(environ: Mapping[str, str]) -> object:
    return read_settings(f"{environ.get(claude.TABLE.folder_variable) or paths.home_folder(environ)}/.claude.json")


def find_claude_first_question(environ: Mapping[str, str], folder: str) -> str:
    mode, is_disabled = (
        _find_setting(claude.TABLE, environ, folder, "permissions", key) for key in ("defaultMode", "disableAutoMode")
    )
    if mode in ("", "auto") or is_disabled or get_nested_value(_read_claude_state(environ), "hasSeenAutoDefaultNudge"):
        return ""
    return "whether to make auto mode your default"


def does_claude_trust(environ: Mapping[str, str], folder: str) -> bool | None:
    state = _read_claude_state(environ)
    if state is None:
        return None
    while get_nested_value(state, "projects", folder, "hasTrustDialogAccepted") is not True:
        if folder == "/" or os.path.lexists(f"{folder}/.git"):  # trust does not pass into a repository
            return False
        folder = os.path.dirname(folder)
    return True


def read_codex_trust(environ: Mapping[str, str], folder: str) -> str | None:
    """Return "trusted" or "untrusted", "" if the user was never asked, or None if that is unknown."""
    settings = read_settings(f"{codex.TABLE.config_folder(environ)}/config.toml")
    return None if settings is None else get_nested_text(settings, "projects", folder, "trust_level")


def build_codex_trust_arguments(environ: Mapping[str, str], repository: str, folders: Sequence[str]) -> tuple[str, ...]:
    if read_codex_trust(environ, repository) != "trusted" or any(read_codex_trust(environ, path) for path in folders):
        return ()
    # An inline table, because Codex splits a key at every dot, even inside quotes.
    entries = (f'{json.dumps(path, ensure_ascii=False)}={{trust_level="trusted"}}' for path in dict.fromkeys(folders))
    return "-c", f"projects={{{','.join(entries)}}}"


def describe_claude_stops(environ: Mapping[str, str], folder: str, argv: Sequence[str]) -> str | None:
    table = claude.TABLE
    mode = _find_option(table, argv, "--permission-mode")
    mode = mode or str(_find_setting(table, environ, folder, "permissions", "defaultMode"))
    if mode == "bypassPermissions" or arguments.has_option_or_subcommand(table, argv, table.options.unchecked):
        is_accepted = _find_setting(table, environ, folder, "skipDangerousModePermissionPrompt")
        return "" if is_accepted else "asks you once to accept that it bypasses permissions"
    if mode in {"", "auto"} and _find_setting(table, environ, folder, "permissions", "disableAutoMode"):
        return f"has auto mode disabled, so it {_CLAUDE_STOPS['default']}"
    return _CLAUDE_STOPS.get(mode)


def describe_codex_stops(environ: Mapping[str, str], folder: str, argv: Sequence[str]) -> str:
    table = codex.TABLE
    policy = _find_option(table, argv, "-a --ask-for-approval -c=approval_policy --config=approval_policy")
    never_asks = arguments.has_option_or_subcommand(
        table, argv, "--approve-for-me --yolo --dangerously-bypass-approvals-and-sandbox"
    )
    if never_asks or (policy or _find_setting(table, environ, folder, "approval_policy")) == "never":
        return ""
    return "asks before it leaves its sandbox, as for the network or a commit"
