"""Mail in the engine: filing it, relaying it between machines, waking its recipients, and the user's own."""
