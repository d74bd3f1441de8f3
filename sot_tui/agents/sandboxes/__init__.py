"""The vendors' own sandboxes, in which a planned task works without asking."""
