"""How to run Claude Code and Codex as reviewers that read only their folder, and how to read their answers.

Plan mode and `codex exec review` both obey settings that allow writing, so neither is used. What confines a reviewer
also drops the settings that choose its provider, so those are passed on. Where that cannot be done, it is refused.
"""

import json
import os
import re
import shlex
from collections.abc import Callable, Container, Mapping
from typing import Any

from sot_tui.agents import arguments, claude, codex, custom_agents, project_rules
from sot_tui.agents.adapters.permissions import does_claude_trust
from sot_tui.agents.installed import find_installed_program
from sot_tui.agents.project_rules import AgentInProject
from sot_tui.agents.sessions.session import get_nested_text, parse_json_object
from sot_tui.base import runner
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
lazy from sot_tui.base.disk import Disk

_LIST_SECS = 60.0
_CLAUDE_OPTIONS = (
    "--print", "--output-format", "json", "--no-session-persistence", "--permission-mode", "dontAsk",
    "--tools", "Read,Grep,Glob", "--safe-mode", "--strict-mcp-config", "--restricted",
)  # fmt: skip
_CLAUDE_LOGIN_COMMANDS = ("apiKeyHelper", "awsAuthRefresh", "awsCredentialExport", "gcpAuthRefresh")
_CLAUDE_LOGIN_KEYS = (*_CLAUDE_LOGIN_COMMANDS, "model", "modelOverrides", "forceLoginMethod", "forceLoginOrgUUID")
_CLAUDE_PROVIDER_VARIABLES = (
    r"(?i)(?:ANTHROPIC|CLAUDE|AWS|AZURE|GOOGLE|GCLOUD|CLOUD_ML|VERTEX|DISABLE)_|.*_(?:PROXY|CERT)"
)
_CLAUDE_RIGHTS = ("permissions", "hooks", "sandbox", "enabledPlugins", "extraKnownMarketplaces", "agent")
_CODEX_OPTIONS = ("exec", "--json", "--ephemeral", "--skip-git-repo-check", "--ignore-rules")
"""A command that the user's rules allow would run outside the sandbox."""
_CODEX_FEATURES_OFF = frozenset({
    "hooks", "apps", "plugins", "multi_agent", "multi_agent_v2", "browser_use", "computer_use", "image_generation",
    "view_image", "memories", "shell_snapshot", "js_repl", "goals",
})  # fmt: skip
_CODEX_SETTINGS = (
    "approval_policy=never", "notify=[]", "web_search=disabled", "allow_login_shell=false",
    "shell_environment_policy.inherit=core", "default_permissions=sot-tui-review",
    "agents.enabled=false",  # its listed models have sub-agents even without the features
)  # fmt: skip
"""Codex has no flags for these. Its commands must not inherit our variables, which may come from a denied `.env`."""
_SYSTEM_FOLDERS = ("/etc/", "/usr/", "/opt/", "/nix/")


class ReviewerStart(Record):
    agent: AgentInProject
    program: str
    schema_path: str
    """A JSON schema, which lies in the folder where the reviewer will run."""
    private_path: str
    """An empty file outside that folder, which only the user can read."""


class Reviewer(Record):
    build_arguments: Callable[[ReviewerStart], list[str]]
    """Raises RefusedError if the reviewer would have more rights than the agent has in the project."""
    extract_answer: Callable[[bytes], object]
    """Takes the program's output. Returns None if it has no answer, and raises RefusedError if it reports an error."""
    environment: tuple[tuple[str, str], ...] = ()


def _build_claude_arguments(start: ReviewerStart) -> list[str]:
    agent = start.agent
    definition = claude.TABLE
    given = agent.list_options(definition, "--setting-sources --restricted")
    if given:
        raise RefusedError(f"it is started with {given[0].option}, so its provider is not known")
    layers = [
        project_rules.load_settings(f"{definition.config_folder(agent.environ)}/{name}") for name in definition.settings
    ]
    for folder, original in zip(agent.folders, agent.originals, strict=True):
        layers += (_read_claude_provider(agent, folder, original, name) for name in definition.project_settings)
    settings: dict[str, Any] = {"env": {}}
    for layer in (*layers, *project_rules.list_claude_option_settings(agent)):
        # A later layer replaces each setting, but adds to the variables.
        variables = settings["env"] | _get_variables(layer)
        settings |= layer
        settings["env"] = variables
        # These commands may name scripts relative to the project, and the reviewer runs elsewhere.
    for key in settings.keys() & _CLAUDE_LOGIN_COMMANDS:
        settings[key] = f"cd {shlex.quote(agent.originals[-1])} && {settings[key]}"
    with open(start.private_path, "w", encoding="utf-8") as file:
        json.dump({key: value for key, value in settings.items() if key not in _CLAUDE_RIGHTS}, file)
    kept = (word for option in agent.list_options(definition, "--model --bare") for word in option.words)
    with open(start.schema_path, encoding="utf-8") as schema:
        return [*_CLAUDE_OPTIONS, *kept, "--settings", start.private_path, "--json-schema", schema.read()]


def _get_variables(settings: dict[str, Any]) -> dict[str, Any]:
    return settings["env"] if isinstance(settings.get("env"), dict) else {}


def _read_claude_provider(agent: AgentInProject, folder: str, original: str, name: str) -> dict[str, Any]:
    """Return what a settings file of the project says about the provider. The work itself may not choose one."""

    def select(path: str) -> dict[str, Any]:
        settings = project_rules.load_settings(path)
        env = {
            key: value for key, value in _get_variables(settings).items() if re.match(_CLAUDE_PROVIDER_VARIABLES, key)
        }
        selected = {key: settings[key] for key in settings.keys() & _CLAUDE_LOGIN_KEYS}
        if env:
            selected["env"] = env
        return selected

    provider = select(f"{original}/{name}")
    if select(f"{folder}/{name}") not in ({}, provider):
        raise RefusedError(f"{name} names another provider or model in this work than in {original}")
    is_trusted = any(does_claude_trust(agent.environ, place) for place in (folder, original))
    if provider.keys() - {"model"} and not is_trusted:
        raise RefusedError(f"{name} chooses its provider, but you have not trusted {original}. Run claude there once")
    return provider


def _extract_claude_answer(output: bytes) -> object:
    result = _parse_json(output)
    if isinstance(result, list) and result:  # with the setting `verbose`, every message is printed
        result = result[-1]
    if not isinstance(result, dict):
        return None
    if result.get("is_error") and "structured_output" not in get_nested_text(result, "subtype"):
        raise RefusedError(get_nested_text(result, "result") or get_nested_text(result, "subtype"))
    return result.get("structured_output")


def _build_codex_arguments(start: ReviewerStart) -> list[str]:
    def ask(*words: str) -> bytes:
        folder = os.path.dirname(start.schema_path)
        result = runner.run_program([start.program, *words], _LIST_SECS, cwd=folder, env=start.agent.environ)
        return b"" if result.code else result.stdout

    definition = codex.TABLE
    given = start.agent.list_options(definition, "--remote --cloud")
    if given:
        raise RefusedError(f"it is started with {given[0].option}, where it cannot be confined")
    own = start.agent.list_options(definition, "-c --config -p --profile -m --model --oss --local-provider")
    options = list(arguments.strip_permission_mode(definition, [word for option in own for word in option.words]))
    # Codex's sandbox runs Codex's own program, which a launcher or a version manager may keep anywhere.
    find_own = ("/bin/sh", "-c", 'readlink "$(command -v apply_patch)"; command -v rg; true')
    own_paths = os.fsdecode(ask("-c", 'default_permissions=":read-only"', "sandbox", "--", *find_own)).splitlines()
    # Codex makes no `apply_patch` link for a home in a temporary folder. Its bundled rg then leads to its package.
    programs = [os.path.realpath(start.program), *(path.removesuffix("/codex-path/rg") for path in own_paths)]
    known = set(os.fsdecode(ask("features", "list")).split())  # Codex refuses to disable an unknown feature
    settings = (*_CODEX_SETTINGS, _build_codex_profile(start.agent, programs))
    options += (word for setting in settings for word in ("-c", setting))
    options += (word for name in sorted(_CODEX_FEATURES_OFF & known) for word in ("--disable", name))
    # Prove that the sandbox works: it can read inside the copy, cannot read outside it, and cannot write.
    trial = ("/bin/sh", "-c", 'cat "$1" && ! cat "$2" && ! touch new', "sh", start.schema_path, start.private_path)
    if not known or not ask(*options, "sandbox", "--", *trial):
        raise RefusedError("its sandbox could not confine it to its copy. Try `codex sandbox -- true`, or update it")
    # MCP servers run outside the sandbox, and Codex can only switch them off by name.
    servers = _parse_json(ask(*options, "mcp", "list", "--json"))
    if not isinstance(servers, list):
        raise RefusedError("its MCP servers could not be switched off, because `codex mcp list` failed")
    disabled = ",".join(json.dumps(get_nested_text(server, "name")) + "={enabled=false}" for server in servers)
    return [*_CODEX_OPTIONS, *options, "-c", f"mcp_servers={{{disabled}}}", "--output-schema", start.schema_path, "-"]


def _build_codex_profile(agent: AgentInProject, programs: list[str]) -> str:
    """Build the reviewer's permission profile.

    `:minimal` allows the system's folders. A project or a denied file may be in one of them, so those are denied again.
    """
    denied = (rule.pattern for rule in project_rules.list_codex_rules(agent) if rule.denies)
    closed = (path for path in (*denied, *agent.folders, *agent.originals) if path.startswith(_SYSTEM_FOLDERS))
    access = dict.fromkeys(filter(os.path.exists, closed), "deny") | dict.fromkeys((":minimal", *programs), "read")
    entries = "".join(f'{json.dumps(path, ensure_ascii=False)}="{value}",' for path, value in access.items())
    return f'permissions.sot-tui-review={{filesystem={{{entries}":workspace_roots"={{"."="read"}}}}}}'


def _extract_codex_answer(output: bytes) -> object:
    for event in map(parse_json_object, reversed(output.splitlines())):
        if event.get("type") == "turn.failed":
            raise RefusedError(get_nested_text(event, "error", "message") or "its turn failed")
        if get_nested_text(event, "item", "type") == "agent_message":
            return _parse_json(str(event["item"].get("text")))
    return None


def _parse_json(text: str | bytes) -> object:
    try:
        return json.loads(text)
    except ValueError, RecursionError:
        return None


REVIEWERS = {
    # Without this variable, an `@path` anywhere in the diff attaches that file, wherever it is.
    claude.TABLE.key: Reviewer(
        _build_claude_arguments, _extract_claude_answer, (("CLAUDE_CODE_DISABLE_ATTACHMENTS", "1"),)
    ),
    codex.TABLE.key: Reviewer(_build_codex_arguments, _extract_codex_answer),
}
NO_REVIEWER = "A review needs Claude Code or Codex, and neither is installed"


def rank_reviewers(author: str, installed: Container[str]) -> list[str]:
    """Return the keys of the installed reviewers, beginning with one that did not write the work."""
    return sorted((key for key in REVIEWERS if key in installed), key=lambda key: key == author)


def choose_reviewer(disk: Disk, environ: Mapping[str, str], wanted: str, *, author: str) -> str:
    """Return the key of the wanted reviewer, or else of the best one. Raises RefusedError if it is not installed."""
    definitions = custom_agents.load_agent_definitions(disk, environ).tables
    installed = [key for key in REVIEWERS if find_installed_program(definitions[key], environ)]
    if not installed:
        raise RefusedError(NO_REVIEWER)
    if wanted and wanted not in installed:
        raise RefusedError(f"{definitions[wanted].name} is not installed")
    return wanted or rank_reviewers(author, installed)[0]
