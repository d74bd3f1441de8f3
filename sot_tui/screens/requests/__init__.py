"""Shows what an agent asks, together with its answers."""
