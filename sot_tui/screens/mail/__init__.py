"""Reading, searching and writing mail."""
