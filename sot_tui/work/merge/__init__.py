"""Plans and performs the merge of an agent's branch (decisions 0048 and 0070)."""
