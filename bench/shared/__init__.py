"""What the parts of the bench share: fleets, terminals, the measuring and the table."""
