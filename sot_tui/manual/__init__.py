"""Shell completion and the man page, both made from the table of verbs and the help of each."""
