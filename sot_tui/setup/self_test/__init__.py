"""`doctor --self-test`: proves the basic features on this machine, in a temporary home folder."""
