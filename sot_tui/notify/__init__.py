"""Phone notifications: the notify control protocol, from an agent's hook to the push that is sent."""
