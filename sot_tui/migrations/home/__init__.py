"""The migrations of a home: the state root, the terminals' definitions, and what setup installed for the agents."""
