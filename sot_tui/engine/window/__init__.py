"""How a dashboard window reaches an engine: it either runs one itself or connects to another process."""
