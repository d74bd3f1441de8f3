"""Reads what an agent would ask the user: a login, trust, first questions, and permissions. It never writes."""

import json
import os
import re
import sys
from collections.abc import Mapping, Sequence
from glob import glob

from sot_tui.agents import arguments, claude, codex, gemini
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value
from sot_tui.base import paths, toml_file
from sot_tui.base.disk import Disk
from sot_tui.base.text import sanitize_line
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.agents.sessions.codex_settings import ThreadMode

_MAX_BYTES = 1 << 26
_CLAUDE_STOPS = {
    **dict.fromkeys(("default", "manual"), "asks before edits and commands that you have not allowed"),
    "acceptEdits": "asks before commands that you have not allowed",
    "plan": "waits for you to approve its plan",
    **dict.fromkeys(("auto", "dontAsk"), ""),
}
_CLAUDE_UNCHECKED = "bypassPermissions"
_CODEX_UNCHECKED = "--yolo --dangerously-bypass-approvals-and-sandbox"
_CLAUDE_LOGIN_VARIABLE = re.compile(r"ANTHROPIC_(API_KEY|AUTH_TOKEN|PROFILE)|CLAUDE_CODE_(OAUTH_TOKEN|USE_\w+)")


def read_settings(path: str) -> object:
    """Return a file's contents: empty if it is missing, and None if it cannot be read."""
    if path.endswith(".toml"):
        table, error = toml_file.read_toml(path, Disk())
        return None if error else table or {}
    try:
        return json.loads(Disk().read_with_size_limit(path, _MAX_BYTES))
    except FileNotFoundError:
        return {}
    except OSError, ValueError, RecursionError:
        return None


def _list_settings_files(table: AgentDefinition, environ: Mapping[str, str], folder: str) -> list[str]:
    """Return the paths of the agent's settings, the one that counts most first."""
    files = [f"{table.config_folder(environ)}/{name}" for name in table.settings]
    files += [f"{folder}/{name}" for name in table.project_settings]
    files += [path for pattern in table.managed_settings for path in sorted(glob(pattern))]
    return files[::-1]


def _list_settings(table: AgentDefinition, environ: Mapping[str, str], folder: str, *keys: str) -> list[object]:
    """Return a setting's value in each of the agent's files, the one that counts most first."""
    return [get_nested_value(read_settings(path), *keys) for path in _list_settings_files(table, environ, folder)]


def _find_setting(table: AgentDefinition, environ: Mapping[str, str], folder: str, *keys: str) -> object:
    return next(filter(None, _list_settings(table, environ, folder, *keys)), "")


def _find_option(table: AgentDefinition, argv: Sequence[str], names: str) -> str:
    given = [argument for argument in arguments.parse_arguments(table, argv) if argument.matches_any_option(names)]
    return given[-1].value.rpartition("=")[2].strip("\"' ") if given else ""


def _read_claude_state(environ: Mapping[str, str]) -> object:
    return read_settings(f"{environ.get(claude.TABLE.folder_variable) or paths.home_folder(environ)}/.claude.json")


def lacks_claude_login(environ: Mapping[str, str], folder: str) -> bool:
    table = claude.TABLE
    if sys.platform == "darwin":  # the login is in the keychain
        return False
    names = [name for name, value in environ.items() if value]
    for variables in _list_settings(table, environ, folder, "env"):
        names += variables if isinstance(variables, dict) else ()
    return not (
        os.path.lexists(f"{table.config_folder(environ)}/.credentials.json")
        or any(map(_CLAUDE_LOGIN_VARIABLE.fullmatch, names))
        or _find_setting(table, environ, folder, "apiKeyHelper")
        or get_nested_value(_read_claude_state(environ), "primaryApiKey")
    )


def lacks_codex_login(environ: Mapping[str, str], folder: str) -> bool:
    table = codex.TABLE
    # Another provider needs no such login, and a keyring cannot be read here.
    other_ways = ("model_provider", "profile", "cli_auth_credentials_store")
    return not (
        os.path.lexists(f"{table.config_folder(environ)}/auth.json")
        or any(_find_setting(table, environ, folder, key) for key in other_ways)
    )


def find_claude_first_question(environ: Mapping[str, str], folder: str) -> str:
    state = _read_claude_state(environ)
    servers = _list_new_mcp_servers(environ, folder, get_nested_value(state, "projects", folder))
    if servers:
        return f"whether to use the project's MCP server {sanitize_line(servers[0], 40)}"
    mode = _find_setting(claude.TABLE, environ, folder, "permissions", "defaultMode")
    is_disabled = _find_setting(claude.TABLE, environ, folder, "permissions", "disableAutoMode")
    if mode in ("", "auto") or is_disabled or get_nested_value(state, "hasSeenAutoDefaultNudge"):
        return ""
    return "whether to make auto mode your default"


def _list_new_mcp_servers(environ: Mapping[str, str], folder: str, project_state: object) -> list[str]:
    """List the project's servers that the user has neither accepted nor declined. An answer covers its worktrees."""

    def list_values(key: str) -> list[object]:
        # Older versions keep the answers in their state file.
        return [*_list_settings(claude.TABLE, environ, folder, key), get_nested_value(project_state, key)]

    servers = get_nested_value(read_settings(f"{folder}/.mcp.json"), "mcpServers")
    if not isinstance(servers, dict) or any(list_values("enableAllProjectMcpServers")):
        return []
    answers = (*list_values("enabledMcpjsonServers"), *list_values("disabledMcpjsonServers"))
    answered = [name for names in answers if isinstance(names, list) for name in names]
    return [name for name in servers if name not in answered]


def does_claude_trust(environ: Mapping[str, str], folder: str) -> bool | None:
    """Return whether Claude Code trusts a folder, itself or through a parent; None if its state cannot be read."""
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


def read_codex_permission_profile(environ: Mapping[str, str], folder: str) -> str:
    return str(_find_setting(codex.TABLE, environ, folder, "default_permissions"))


def find_codex_first_question(environ: Mapping[str, str], folder: str) -> str:
    """Find hooks that were never reviewed. One that has changed since its review is not noticed."""
    table = codex.TABLE
    if False in _list_settings(table, environ, folder, "features", "hooks"):
        return ""
    path = f"{table.config_folder(environ)}/{table.hooks_file}"
    events = get_nested_value(read_settings(path), "hooks")
    reviewed = get_nested_value(read_settings(f"{table.config_folder(environ)}/config.toml"), "hooks", "state")
    if not isinstance(events, dict):
        return ""
    keys = list(reviewed) if isinstance(reviewed, dict) else []
    for event in filter(events.get, events):
        # A review is stored under `FILE:event_name:GROUP:HOOK`.
        name = re.sub(r"(?<=.)(?=[A-Z])", "_", event).lower()
        if not any(f"/{table.hooks_file}:{name}:" in key for key in keys):
            return "you to review its new hooks"
    return ""


def build_codex_trust_arguments(environ: Mapping[str, str], repository: str, folders: Sequence[str]) -> tuple[str, ...]:
    # An answer that the user has given for one of the folders is never overridden.
    if read_codex_trust(environ, repository) != "trusted" or any(read_codex_trust(environ, path) for path in folders):
        return ()
    # An inline table, because Codex splits a key at every dot, even inside quotes.
    entries = (f'{json.dumps(path, ensure_ascii=False)}={{trust_level="trusted"}}' for path in dict.fromkeys(folders))
    return "-c", f"projects={{{','.join(entries)}}}"


def read_gemini_trust(environ: Mapping[str, str], folder: str) -> str | None:
    """Like `read_codex_trust`. Of the user's answers for this folder and those above it, the longest path decides."""
    own = gemini.TABLE.config_folder(environ)
    is_enabled = get_nested_value(read_settings(f"{own}/settings.json"), "security", "folderTrust", "enabled")
    if is_enabled is False or environ.get("GEMINI_CLI_TRUST_WORKSPACE") == "true":
        return "trusted"
    answers = read_settings(environ.get("GEMINI_CLI_TRUSTED_FOLDERS_PATH") or f"{own}/trustedFolders.json")
    if not isinstance(answers, dict):
        return None
    for path in sorted(answers, key=len, reverse=True):
        covered = os.path.realpath(os.path.dirname(path) if answers[path] == "TRUST_PARENT" else path)
        if f"{folder}/".startswith(f"{covered.rstrip('/')}/"):
            return "trusted" if answers[path] in ("TRUST_FOLDER", "TRUST_PARENT") else "untrusted"
    return ""


def build_gemini_trust_arguments(
    environ: Mapping[str, str], repository: str, folders: Sequence[str]
) -> tuple[str, ...]:
    is_answered = any(read_gemini_trust(environ, path) for path in folders)
    return ("--skip-trust",) if read_gemini_trust(environ, repository) == "trusted" and not is_answered else ()


def describe_gemini_stops(argv: Sequence[str]) -> str:
    if arguments.has_option_or_subcommand(gemini.TABLE, argv, gemini.TABLE.options.unchecked):
        return ""
    return "asks before commands that you have not allowed"


def _find_claude_mode(environ: Mapping[str, str], folder: str, argv: Sequence[str]) -> str:
    table = claude.TABLE
    if arguments.has_option_or_subcommand(table, argv, table.options.unchecked):
        return _CLAUDE_UNCHECKED
    mode = _find_option(table, argv, "--permission-mode")
    return mode or str(_find_setting(table, environ, folder, "permissions", "defaultMode"))


def is_claude_guarded(environ: Mapping[str, str], folder: str, argv: Sequence[str]) -> bool:
    return _find_claude_mode(environ, folder, argv) != _CLAUDE_UNCHECKED


def describe_claude_stops(environ: Mapping[str, str], folder: str, argv: Sequence[str]) -> str | None:
    table = claude.TABLE
    mode = _find_claude_mode(environ, folder, argv)
    if mode == _CLAUDE_UNCHECKED:
        is_accepted = _find_setting(table, environ, folder, "skipDangerousModePermissionPrompt")
        return "" if is_accepted else "asks you once to accept that it bypasses permissions"
    if mode in {"", "auto"} and _find_setting(table, environ, folder, "permissions", "disableAutoMode"):
        return f"has auto mode disabled, so it {_CLAUDE_STOPS['default']}"
    return _CLAUDE_STOPS.get(mode)


def _find_codex_approval_policy(environ: Mapping[str, str], folder: str, argv: Sequence[str]) -> str:
    policy = _find_option(codex.TABLE, argv, "-a --ask-for-approval -c=approval_policy --config=approval_policy")
    return policy or str(_find_setting(codex.TABLE, environ, folder, "approval_policy"))


def is_codex_guarded(environ: Mapping[str, str], folder: str, argv: Sequence[str]) -> bool:
    table = codex.TABLE
    if arguments.has_option_or_subcommand(table, argv, _CODEX_UNCHECKED):
        return False
    sandbox = _find_option(table, argv, "-s --sandbox -c=sandbox_mode --config=sandbox_mode")
    sandbox = sandbox or str(_find_setting(table, environ, folder, "sandbox_mode")) or "workspace-write"
    return ThreadMode(sandbox, _find_codex_approval_policy(environ, folder, argv), is_planning=False).is_guarded


def describe_codex_stops(environ: Mapping[str, str], folder: str, argv: Sequence[str]) -> str:
    never_asks = arguments.has_option_or_subcommand(codex.TABLE, argv, f"--approve-for-me {_CODEX_UNCHECKED}")
    if never_asks or _find_codex_approval_policy(environ, folder, argv) == "never":
        return ""
    return "asks before it leaves its sandbox, as for the network or a commit"
