"""The other machines whose agents are listed here: the stored list, and how ssh reaches them."""
