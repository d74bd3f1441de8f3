"""Which turn an agent is in, when that is over, and the events that announce it."""
