"""The sessions of this machine, in whatever terminal, as their agents write them down. Nothing of theirs is changed."""
