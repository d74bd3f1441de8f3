"""Points the common toolchains at a task's own cache, since a sandbox cannot write to the user's.

Only caches that a tool must write and can refill offline are moved. Downloads, such as Go's modules or Playwright's
browsers, are still read where the set-up has put them, so `XDG_CACHE_HOME` stays as it is.
"""

from __future__ import annotations

_FOLDERS = {
    "UV_CACHE_DIR": "uv",
    "GOCACHE": "go",
    "GOLANGCI_LINT_CACHE": "golangci-lint",
    "STATICCHECK_CACHE": "staticcheck",
    "npm_config_cache": "npm",
    "CCACHE_DIR": "ccache",
}


def build_cache_variables(cache: str) -> dict[str, str]:
    """Only sandboxed commands may get these. A hook or an MCP server would run what the agent has put there."""
    variables = {name: f"{cache}/{folder}" for name, folder in _FOLDERS.items()}
    # After any edit of pyproject.toml, `uv run` would first download the project's build tools again.
    return variables | {"UV_NO_SYNC": "1"}
