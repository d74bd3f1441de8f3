"""What differs between agents: one table for each, and the readers of what they write down."""
