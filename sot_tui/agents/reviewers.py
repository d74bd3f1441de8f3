"""How to run Claude Code and Codex as reviewers that cannot write, and how to read their answers.

Plan mode and `codex exec review` both obey settings that allow writing, so neither is used.
"""

from __future__ import annotations

import json
import os

from sot_tui.agents import claude, codex
from sot_tui.agents.sessions.session import get_nested_text, parse_json_object
from sot_tui.base import runner
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Container

_LIST_SECS = 60.0
_CLAUDE_OPTIONS = (
    "--print", "--output-format", "json", "--no-session-persistence", "--permission-mode", "dontAsk",
    "--tools", "Read,Grep,Glob", "--safe-mode", "--strict-mcp-config", "--setting-sources", "user",
)  # fmt: skip
_CODEX_OPTIONS = ("exec", "--json", "--ephemeral", "--skip-git-repo-check", "--sandbox", "read-only", "--ignore-rules")
"""A command that the user's rules allow would run outside the sandbox."""
_CODEX_FEATURES_OFF = ("hooks", "apps", "plugins", "multi_agent", "browser_use", "computer_use", "image_generation")
_CODEX_SETTINGS = (
    "approval_policy=never",
    "notify=[]",
    "web_search=disabled",
    *(f"features.{name}=false" for name in _CODEX_FEATURES_OFF),
)


class Reviewer(NamedTuple):
    build_arguments: Callable[[str, str], list[str]]
    """Takes the program and the path of a JSON schema, which lies in the folder where the reviewer will run."""
    extract_answer: Callable[[bytes], object]
    """Takes the program's output. Returns None if it has no answer, and raises RefusedError if it reports an error."""
    environment: tuple[tuple[str, str], ...] = ()


def _build_claude_arguments(_program: str, schema_path: str) -> list[str]:
    with open(schema_path, encoding="utf-8") as schema:
        return [*_CLAUDE_OPTIONS, "--json-schema", schema.read()]


def _extract_claude_answer(output: bytes) -> object:
    result = _parse_json(output)
    if isinstance(result, list) and result:  # with the setting `verbose`, every message is printed
        result = result[-1]
    if not isinstance(result, dict):
        return None
    if result.get("is_error") and "structured_output" not in get_nested_text(result, "subtype"):
        raise RefusedError(get_nested_text(result, "result") or get_nested_text(result, "subtype"))
    return result.get("structured_output")


def _build_codex_arguments(program: str, schema_path: str) -> list[str]:
    settings = [word for setting in _CODEX_SETTINGS for word in ("-c", setting)]
    # MCP servers run outside the sandbox, and Codex can only switch them off by name.
    listed = runner.run_program(
        [program, *settings, "mcp", "list", "--json"], _LIST_SECS, cwd=os.path.dirname(schema_path)
    )
    servers = _parse_json(listed.stdout)
    if listed.code or not isinstance(servers, list):
        raise RefusedError("its MCP servers could not be switched off, because `codex mcp list` failed")
    disabled = ",".join(json.dumps(get_nested_text(server, "name")) + "={enabled=false}" for server in servers)
    return [*_CODEX_OPTIONS, *settings, "-c", f"mcp_servers={{{disabled}}}", "--output-schema", schema_path, "-"]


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
    except (ValueError, RecursionError):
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
