"""One question to a daemon, one answer; and the machines that can be asked."""
