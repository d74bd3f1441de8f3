"""An agent session's side of messaging: getting an address, sending messages and starting other agents."""
