"""The list of agents: the first screen, and the narrow one beside other screens."""
