"""The MCP server that gives Claude Code and Codex their tools to talk with (docs/internals/agent-integration.md)."""
