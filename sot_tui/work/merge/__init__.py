"""Plans and performs the merge of an agent's branch (decision 0048)."""
