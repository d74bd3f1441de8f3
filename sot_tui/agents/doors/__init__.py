"""Programs that talk to Codex's server. `own_server` keeps its path, since an upgrade replaces it under the engine."""
