"""Remote machines whose agents appear in the dashboard: the stored list, and how ssh reaches them."""
