"""Mail in the engine: filing it for others, the links between machines, the person's own."""
