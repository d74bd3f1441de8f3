"""Plans and performs the merge of an agent's branch (docs/internals/merging.md)."""
