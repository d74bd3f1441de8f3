"""How an agent talks through sot-tui: the commands, which names of our program are sure, and how it is briefed."""
