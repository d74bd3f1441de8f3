"""Finds an agent's adapter."""

from sot_tui.agents import claude, codex, gemini
from sot_tui.agents.adapters.claude import ClaudeAdapter
from sot_tui.agents.adapters.codex import CodexAdapter
from sot_tui.agents.adapters.gemini import GeminiAdapter
from sot_tui.agents.adapters.interface import AgentAdapter

_ADAPTERS = {claude.TABLE.key: ClaudeAdapter(), codex.TABLE.key: CodexAdapter(), gemini.TABLE.key: GeminiAdapter()}
_DEFAULT = AgentAdapter()


def get_adapter(agent: str) -> AgentAdapter:
    """Return the adapter for an agent's key. An agent without its own gets one with no capabilities."""
    return _ADAPTERS.get(agent, _DEFAULT)
