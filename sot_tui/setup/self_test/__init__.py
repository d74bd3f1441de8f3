"""`doctor --self-test`: tests that the basic features work on this machine, using a temporary home folder."""
