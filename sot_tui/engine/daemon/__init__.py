"""Which process runs the engine: starting, stopping and replacing a daemon, and handing over to one."""
