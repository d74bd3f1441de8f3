"""Mail in the engine: filing it, relaying it between machines, and the user's own. `engine/wake/` tells agents."""
